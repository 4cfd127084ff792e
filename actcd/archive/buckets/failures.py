"""Translates the errors of obstore, most of which differ only in their texts, to those of the archive.

tests/unit/archive/buckets/test_failures.py has the responses of the three clouds.
"""

from __future__ import annotations

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

from actcd.archive.errors import Busy, ColdObject, Denied, Disconnected, NoSuchObject, ObjectExists, ObjectsError

if TYPE_CHECKING:
    from collections.abc import Iterator

_ANSWER = re.compile(r"<Code>(.*?)</Code>\s*<Message>(.*?)</Message>", re.DOTALL)
"""The error in a response of any of the three clouds."""
_DETAILS = re.compile(r"<Details>(.+?)</Details>", re.DOTALL)
"""Google's reason. Its message is a fixed phrase for each code."""
_ENDPOINT = re.compile(r"(https?://[^/\s]+)")
_CAUSE = re.compile(r'(?:message|error|Error)[:(] ?"(.*?)"')
_STATUS = re.compile(r"(?:status code: |\(code: )(\d{3})\b")
"""The second form is that of a deletion on Azure, which is a part of a batch, and has no code."""
_CODE = re.compile(r"<Code>(.*?)</Code>")
_DISCONNECTED = re.compile(r"HTTP error: ")

_COLD = {"InvalidObjectState", "BlobArchived", "BlobBeingRehydrated"}
_MISSING_BUCKET = {"NoSuchBucket", "ContainerNotFound", "ContainerBeingDeleted"}
_BUSY = {408, 429, 500, 502, 503, 504}
_BUSY_CODES = {"SlowDown", "InternalError", "RequestTimeout", "OperationAborted", "ConditionalRequestConflict"}
"""S3 also sends these with the status 200, 400 or 409."""
_DENIED = {401, 403}
_DENIED_CODES = {"ExpiredToken", "InvalidToken"}
"""S3 sends these with the status 400."""
_CONFLICT = {409, 412}
"""obstore reports these as an existing object, for any request. Azure also uses them for immutable and leased blobs."""
_RETAINED_CODES = {"RetentionPolicyNotMet", "ObjectUnderActiveHold"}
"""Google sends these with the status 403."""


@contextmanager
def translated(url: str, path: str = "", *, creates: bool = False) -> Iterator[None]:
    """Raise ObjectsError if a request for the object *path* in the bucket at *url* fails.

    Only a request that *creates* the object, and would not replace one, can fail with ObjectExists.
    """
    from obstore import exceptions

    try:
        yield
    except (exceptions.BaseError, OSError, ValueError) as error:
        raise _translate(error, url, path, creates=creates) from error
    except BaseException as error:
        if type(error).__name__ != "PanicException":  # a panic in Rust, whose class cannot be imported
            raise
        raise ObjectsError(
            f"{url} cannot be used: check that the endpoint is a URL such as https://host:9000, and that the "
            f"credentials have no line break: {error}"
        ) from error


def _translate(error: Exception, url: str, path: str, *, creates: bool) -> ObjectsError:
    """Decide by the response's status and code. The rest of the text has names that the user has chosen."""
    from obstore import exceptions

    text, where = str(error), f"{url}: {path}" if path else url
    status = int(found[1]) if (found := _STATUS.search(text)) else 0
    code = found[1] if (found := _CODE.search(text)) else ""
    if code in _MISSING_BUCKET or "The specified bucket does not exist" in text:
        return ObjectsError(f"{url} cannot be used: its bucket does not exist. Create it first")
    if status in _BUSY or code in _BUSY_CODES:
        return Busy(f"{url} is busy or failing: {summary(error)}")
    if creates and isinstance(error, exceptions.AlreadyExistsError | exceptions.PreconditionError):
        return ObjectExists(f"{where} exists")
    if code in _COLD:
        return ColdObject.of(url, path)
    if isinstance(error, FileNotFoundError | exceptions.NotFoundError) and code != "NoSuchUpload":
        return NoSuchObject(f"{where} does not exist")
    if status in _CONFLICT or code in _RETAINED_CODES:
        return Denied(f"{where} is protected by the bucket: {summary(error)}")
    denials = (exceptions.UnauthenticatedError, exceptions.PermissionDeniedError, PermissionError)
    if isinstance(error, denials) or status in _DENIED or code in _DENIED_CODES:
        return Denied(f"{url} refuses access: check the credentials: {summary(error)}")
    kind = Disconnected if _DISCONNECTED.search(text) else ObjectsError
    return kind(f"{url} cannot be reached: {summary(error)}")


def summary(error: Exception) -> str:
    """Return the cause of an error of obstore, which prints a tree of them in many lines."""
    text = str(error)
    if answer := _ANSWER.search(text):
        reason = " ".join((answer[2], *_DETAILS.findall(text)[:1]))
        return f"{answer[1]}: {reason}".partition("\n")[0]  # Azure adds lines with the request's id and time
    endpoint, causes = _ENDPOINT.search(text), _CAUSE.findall(text)
    first = text.partition("\n")[0].rpartition(" - ")[2] or type(error).__name__
    return ": ".join((*(endpoint.groups() if endpoint else ()), causes[-1] if causes else first))
