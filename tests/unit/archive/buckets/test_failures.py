"""The refusals of S3, Google Cloud Storage and Azure: a server on loopback sends them, and obstore reports them.

obstore gives a type to a status only for some requests, and not for listings, Azure's deletions or Google's last
request of an upload in parts. So each response is tried with each request that can get it.
"""

import json
import os
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

import pytest

from actcd.archive.buckets import objects as module
from actcd.archive.buckets.objects import open_objects
from actcd.archive.errors import Busy, ColdObject, Denied, NoSuchObject, ObjectExists, ObjectsError

LARGE = bytes((5 << 20) + 1)
"""Is uploaded in two parts."""
REQUESTS = {
    "list": lambda objects: objects.list(),
    "size": lambda objects: objects.size("a"),
    "get": lambda objects: objects.get("a"),
    "range": lambda objects: objects.get_range("a", 0, 1),
    "put": lambda objects: objects.put("a", b"1"),
    "create": lambda objects: objects.put_new("a", b"1"),
    "part": lambda objects: objects.put("a", LARGE),
    "complete": lambda objects: objects.put("a", LARGE),
    "delete": lambda objects: objects.delete(["a"]),
    "batch": lambda objects: objects.delete(["a"]),
}
"""On Azure, `batch` is refused as a whole, and `delete` within a batch that succeeds."""
READS, REPLACES = "get range", "put part complete"
WITH_BODY = f"list {READS} {REPLACES} create delete"
ALL = f"{WITH_BODY} size"

CREDENTIALS, PROTECTED = (Denied, "refuses access: check the credentials"), (Denied, ": a is protected by the bucket")
BUSY, COLD = (Busy, "is busy or failing"), (ColdObject, ": a is in cold storage")
EXISTS, MISSING = (ObjectExists, ": a exists"), (NoSuchObject, ": a does not exist")
NO_BUCKET, OTHER = (ObjectsError, "its bucket does not exist"), (ObjectsError, "cannot be reached")

RESPONSES = [
    ("s3", 403, "AccessDenied", ALL, CREDENTIALS),
    ("s3", 400, "ExpiredToken", WITH_BODY, CREDENTIALS),
    ("s3", 400, "InvalidToken", "put", CREDENTIALS),
    ("s3", 503, "SlowDown", ALL, BUSY),
    ("s3", 500, "InternalError", "get put", BUSY),
    ("s3", 200, "SlowDown", "complete", BUSY),
    ("s3", 200, "InternalError", "complete", BUSY),
    ("s3", 400, "RequestTimeout", "put part create", BUSY),
    ("s3", 409, "OperationAborted", "put create delete", BUSY),
    ("s3", 409, "ConditionalRequestConflict", "create", BUSY),
    ("s3", 412, "PreconditionFailed", "create", EXISTS),
    ("s3", 403, "InvalidObjectState", READS, COLD),
    ("s3", 404, "NoSuchKey", f"{READS} size", MISSING),
    ("s3", 404, "NoSuchUpload", "part complete", OTHER),
    ("s3", 404, "NoSuchBucket", WITH_BODY, NO_BUCKET),
    ("s3", 400, "InvalidArgument", "list get put", OTHER),
    ("gs", 401, "AuthenticationRequired", ALL, CREDENTIALS),
    ("gs", 403, "AccessDenied", ALL, CREDENTIALS),
    ("gs", 429, "SlowDown", ALL, BUSY),
    ("gs", 408, "RequestTimeout", "put part", BUSY),
    ("gs", 503, "ServiceUnavailable", "list get put complete", BUSY),
    ("gs", 403, "RetentionPolicyNotMet", "put complete delete", PROTECTED),
    ("gs", 403, "ObjectUnderActiveHold", "put complete delete", PROTECTED),
    ("gs", 412, "PreconditionFailed", "create", EXISTS),
    ("gs", 404, "NoSuchKey", f"{READS} size", MISSING),
    ("gs", 404, "NoSuchUpload", "part complete", OTHER),
    ("gs", 404, "NoSuchBucket", WITH_BODY, NO_BUCKET),
    ("az", 401, "InvalidAuthenticationInfo", f"{ALL} batch", CREDENTIALS),
    ("az", 403, "AuthorizationPermissionMismatch", f"{ALL} batch", CREDENTIALS),
    ("az", 503, "ServerBusy", f"{ALL} batch", BUSY),
    ("az", 500, "OperationTimedOut", f"{ALL} batch", BUSY),
    ("az", 409, "BlobImmutableDueToPolicy", f"{REPLACES} delete", PROTECTED),
    ("az", 409, "BlobImmutableDueToPolicy", "create", EXISTS),
    ("az", 409, "BlobImmutableDueToLegalHold", f"{REPLACES} delete", PROTECTED),
    ("az", 409, "SnapshotsPresent", "delete", PROTECTED),
    ("az", 412, "LeaseIdMissing", f"{REPLACES} delete", PROTECTED),
    ("az", 409, "BlobAlreadyExists", "create", EXISTS),
    ("az", 412, "ConditionNotMet", "create", EXISTS),
    ("az", 409, "BlobArchived", f"{READS} {REPLACES}", COLD),
    ("az", 409, "BlobArchived", "create", EXISTS),
    ("az", 409, "BlobBeingRehydrated", f"{READS} put", COLD),
    ("az", 404, "BlobNotFound", f"{READS} size", MISSING),
    ("az", 404, "ContainerNotFound", f"list {READS} {REPLACES} create batch", NO_BUCKET),
    ("az", 409, "ContainerBeingDeleted", "list get put create batch", NO_BUCKET),
]


class Refusal(NamedTuple):
    request: str
    status: int
    code: str
    details: str = ""


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request, status, code, details = self.server.refusal
        body = f"<Error><Code>{code}</Code><Message>The reason.\nRequestId:1</Message></Error>"
        if details:
            body = f"<Error><Code>{code}</Code><Message>A phrase.</Message><Details>{details}</Details></Error>"
        kind, query = "application/xml", self.path.partition("?")[2]
        is_part = "partNumber" in query or "blockid" in query
        if query.startswith("uploads"):
            status, body = 200, "<Result><UploadId>1</UploadId></Result>"
        elif (request == "complete" and is_part) or (request == "put" and self.command == "HEAD"):
            status, body = 200, ""
        elif request == "delete" and "comp=batch" in query:
            part = f"Content-Type: application/http\r\nContent-ID: 0\r\n\r\nHTTP/1.1 {status} The reason.\r\n\r\n{body}"
            status, body, kind = 202, f"--part\r\n{part}\r\n--part--\r\n", "multipart/mixed; boundary=part"
        self.send_response(status)
        headers = {"Content-Type": kind, "Content-Length": str(len(body)), "ETag": '"1"'}
        for name, value in {**headers, "Last-Modified": self.date_time_string()}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body.encode())

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve  # noqa: N815

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as made:
        made.handle_error = lambda *_: None  # a refused part cancels the other one
        thread = threading.Thread(target=made.serve_forever, args=(0.01,))
        thread.start()
        yield made
        made.shutdown()
        thread.join()


@pytest.fixture
def bucket(server, monkeypatch):
    """Return a function that opens the server as a bucket of a cloud. Explicit keys keep obstore from seeking any."""
    for name in [each for each in os.environ if each.startswith(("AWS_", "GOOGLE_", "AZURE_", "ACTCD_ARCHIVE"))]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(module, "RETRIES_MAX", 0)
    endpoint = f"http://127.0.0.1:{server.server_port}"
    key = {"gcs_base_url": endpoint, "disable_oauth": True, "client_email": "", "private_key": "", "private_key_id": ""}
    options = {
        "s3": {"endpoint": endpoint, "access_key_id": "key", "secret_access_key": "secret"},
        "gs": {"service_account_key": json.dumps(key)},
        "az": {"endpoint": endpoint, "account_name": "tester", "account_key": "a2V5"},
    }
    return lambda cloud, prefix="etcd": open_objects(f"{cloud}://backups/{prefix}", options=options[cloud])


def error_of(request, objects):
    try:
        REQUESTS[request](objects)
    except ObjectsError as error:
        return error
    return None


@pytest.mark.parametrize(("cloud", "status", "code", "requests", "expected"), RESPONSES)
def test_a_response_gives_the_same_error_in_each_request(server, bucket, cloud, status, code, requests, expected):
    objects, (kind, text) = bucket(cloud), expected
    wrong = {}
    for request in requests.split():
        server.refusal = Refusal(request, status, code)
        error = error_of(request, objects)
        if type(error) is not kind or text not in str(error) or "\n" in str(error):
            wrong[request] = error
    assert not wrong


@pytest.mark.parametrize("code", ["AccessDenied", "RetentionPolicyNotMet"])
def test_googles_details_are_shown(server, bucket, code):
    """They name the missing permission, the account, or the end of a retention."""
    for request in ("list", "get", "put", "complete", "delete"):
        server.refusal = Refusal(request, 403, code, "The account lacks a permission.")
        assert str(error_of(request, bucket("gs"))).endswith(f"{code}: A phrase. The account lacks a permission.")


@pytest.mark.parametrize(("cloud", "code"), [("s3", "NoSuchKey"), ("gs", "NoSuchKey"), ("az", "BlobNotFound")])
def test_deleting_a_missing_object_succeeds(server, bucket, cloud, code):
    server.refusal = Refusal("delete", 404, code)
    assert error_of("delete", bucket(cloud)) is None


@pytest.mark.parametrize("prefix", ["Immutable", "BlobArchived", "NoSuchBucket"])
def test_the_name_of_an_archive_does_not_change_its_errors(server, bucket, prefix):
    server.refusal = Refusal("get", 503, "ServerBusy")
    assert type(error_of("get", bucket("az", prefix))) is Busy


@pytest.mark.parametrize(
    ("cloud", "status", "code"),
    [("gs", 403, "RetentionPolicyNotMet"), ("az", 409, "BlobImmutableDueToPolicy"), ("az", 409, "BlobArchived")],
)
def test_a_repeated_upload_of_a_segment_succeeds_although_it_cannot_be_replaced(server, bucket, cloud, status, code):
    """The first attempt was stored, but answered with a timeout."""
    server.refusal = Refusal("put", status, code)
    bucket(cloud).put_segment("a", b"1")
    with pytest.raises(ObjectsError):
        bucket(cloud).put("a", b"1")
