"""Errors of an archive. Their texts name the object, the cause and the remedy."""

from __future__ import annotations


class ArchiveError(Exception):
    """The archive cannot be used as requested."""


class ObjectsError(ArchiveError):
    """The folder or bucket refused a request, or did not respond. Repeating the request may help."""


class NoSuchObject(ObjectsError):
    """There is no object of this name."""


class ObjectExists(ObjectsError):
    """An object of this name exists, and was not replaced."""


class MissingPackages(ArchiveError):
    """The packages of the extra ``archive`` are not installed."""


class DamagedSegment(ArchiveError):
    """A segment is not as it was written: it is cut off, or a checksum does not match."""
