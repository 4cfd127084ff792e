"""Translates the errors of obstore, most of which differ only in their texts, to those of the archive."""

from __future__ import annotations

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

from actcd.archive.errors import Busy, ColdObject, Denied, Disconnected, NoSuchObject, ObjectExists, ObjectsError

if TYPE_CHECKING:
    from collections.abc import Iterator

_ANSWER = re.compile(r"<Code>(.*?)</Code>\s*<Message>(.*?)</Message>", re.DOTALL)
"""The error in a response of S3 and Azure."""
_ENDPOINT = re.compile(r"(https?://[^/\s]+)")
_CAUSE = re.compile(r'(?:message|error|Error)[:(] ?"(.*?)"')
_DENIED = re.compile(r"status code: 40[13] |Immutab")
_BUSY = re.compile(r"status code: (?:408|429|50[0234]) ")
_DISCONNECTED = re.compile(r"HTTP error: ")
_COLD = re.compile(r"InvalidObjectState|BlobArchived|BlobBeingRehydrated")
_MISSING_BUCKET = re.compile(r"NoSuchBucket|ContainerNotFound|The specified bucket does not exist")


@contextmanager
def translated(url: str, path: str = "") -> Iterator[None]:
    """Raise ObjectsError if a request for the object *path* in the bucket at *url* fails."""
    from obstore import exceptions

    try:
        yield
    except (exceptions.BaseError, OSError, ValueError) as error:
        raise _of_object(error, url, path) or _of_bucket(error, url) from error
    except BaseException as error:
        if type(error).__name__ != "PanicException":  # a panic in Rust, whose class cannot be imported
            raise
        raise ObjectsError(
            f"{url} cannot be used: check that the endpoint is a URL such as https://host:9000, and that the "
            f"credentials have no line break: {error}"
        ) from error


def _of_object(error: Exception, url: str, path: str) -> ObjectsError | None:
    from obstore import exceptions

    where = f"{url}: {path}" if path else url
    if _COLD.search(str(error)):
        return ColdObject.of(url, path)
    if _MISSING_BUCKET.search(str(error)):
        return ObjectsError(f"{url} cannot be used: its bucket does not exist. Create it first")
    if isinstance(error, FileNotFoundError | exceptions.NotFoundError):
        return NoSuchObject(f"{where} does not exist")
    if isinstance(error, exceptions.AlreadyExistsError | exceptions.PreconditionError):
        return ObjectExists(f"{where} exists")
    return None


def _of_bucket(error: Exception, url: str) -> ObjectsError:
    from obstore import exceptions

    denials = (exceptions.UnauthenticatedError, exceptions.PermissionDeniedError, PermissionError)
    if isinstance(error, denials) or _DENIED.search(str(error)):
        return Denied(f"{url} refuses access: check the credentials: {summary(error)}")
    if _BUSY.search(str(error)):
        return Busy(f"{url} is busy or failing: {summary(error)}")
    kind = Disconnected if _DISCONNECTED.search(str(error)) else ObjectsError
    return kind(f"{url} cannot be reached: {summary(error)}")


def summary(error: Exception) -> str:
    """Return the cause of an error of obstore, which prints a tree of them in many lines."""
    text = str(error)
    if answer := _ANSWER.search(text):
        return f"{answer[1]}: {answer[2]}".partition("\n")[0]  # Azure adds lines with the request's id and time
    endpoint, causes = _ENDPOINT.search(text), _CAUSE.findall(text)
    first = text.partition("\n")[0].rpartition(" - ")[2] or type(error).__name__
    return ": ".join((*(endpoint.groups() if endpoint else ()), causes[-1] if causes else first))
