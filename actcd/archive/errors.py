"""Errors of an archive. Their texts name the object, the cause and the remedy."""

from __future__ import annotations

from actcd.core.secret import without_secrets


class ArchiveError(Exception):
    """The archive cannot be used as requested."""

    def __str__(self) -> str:
        """Omit keys and passwords, which may have been given in place of a path, or within an endpoint."""
        return without_secrets(super().__str__())


class ObjectsError(ArchiveError):
    """The folder or bucket refused a request, or did not respond. Repeating the request may help."""


class NoSuchObject(ObjectsError):
    """There is no object of this name."""


class ObjectExists(ObjectsError):
    """An object of this name exists, and was not replaced."""


class Denied(ObjectsError):
    """The credentials or the bucket's rules do not permit this request."""


class Busy(ObjectsError):
    """The server throttles requests, or reports a failure of its own."""


class Disconnected(ObjectsError):
    """The connection was refused, or ended without a complete response."""


class Unreadable(ArchiveError):
    """An object exists, but its contents cannot be read. That should fail only those who need them."""


class ColdObject(Unreadable, ObjectsError):
    """An object is in a storage class such as Glacier, from which the bucket has to retrieve it first."""

    @classmethod
    def of(cls, url: str, *paths: str) -> ColdObject:
        """Return the error that names these objects."""
        verb, them = ("is", "it") if len(paths) == 1 else ("are", "them")
        return cls(f"{url}: {', '.join(paths)} {verb} in cold storage: have the bucket retrieve {them} first")


class MissingKey(ArchiveError):
    """A segment is encrypted, and the reader has no matching secret key."""


class MissingPackages(ArchiveError):
    """The packages of the extra ``archive`` are not installed, or Python was built without zstd."""


class DamagedSegment(Unreadable):
    """A segment is not as it was written: it is cut off, or a checksum does not match."""


class OtherHistory(ArchiveError):
    """The store does not continue the timeline, for example because an older state was restored."""


class BrokenTimeline(OtherHistory):
    """The timeline cannot be continued even by its own store, for example because two stores have written it."""
