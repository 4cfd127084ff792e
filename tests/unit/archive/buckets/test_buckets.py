"""Buckets with restrictions and settings, played by a small S3 server on loopback; and folders without hard links."""

import errno
import os
import ssl
import threading
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import pytest
import structlog
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from actcd.archive.buckets import objects as module
from actcd.archive.buckets import retries
from actcd.archive.buckets.objects import Folder, open_objects
from actcd.archive.buckets.profiles import profile_credentials, profile_settings
from actcd.archive.buckets.settings import open_endpoint
from actcd.archive.errors import ArchiveError, Busy, Denied, ObjectExists, ObjectsError
from actcd.extension import Founding, FoundingRefused
from actcd.extensions.archive_start import guard_founding

URL = "s3://backups/etcd"


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        server, body = self.server, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        server.requests.append(self.headers)
        status, data = server.refusal(self) or (200, server.objects.get(self.path))
        if status != 200:
            data = f"<Error><Code>Refused</Code><Message>{data}</Message></Error>".encode()
        elif self.command == "PUT":
            server.objects[self.path], data = body, b""
        elif data is None:
            status, data = 404, b""
        self.send_response(status)
        for name, value in {"ETag": '"1"', "Content-Length": str(len(data))}.items():
            self.send_header(name, value)
        self.send_header("Last-Modified", self.date_time_string())
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else data)

    do_GET = do_HEAD = do_PUT = do_DELETE = serve  # noqa: N815

    def log_message(self, *_):
        pass


@contextmanager
def serving(monkeypatch, context=None):
    for name in [each for each in os.environ if each.startswith(("AWS_", "ACTCD_ARCHIVE"))]:
        monkeypatch.delenv(name)
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.objects, server.requests, server.refusal = {}, [], lambda _: None
        server.handle_error = lambda *_: None
        if context is not None:
            server.socket = context.wrap_socket(server.socket, server_side=True)
        endpoint = f"http{'s' if context else ''}://127.0.0.1:{server.server_port}"
        settings = {"ENDPOINT": endpoint, "ACCESS_KEY_ID": "key", "SECRET_ACCESS_KEY": "secret"}
        # Without keys, nothing but this server may be asked for some.
        for name, value in {**settings, "METADATA_ENDPOINT": endpoint, "EC2_METADATA_DISABLED": "true"}.items():
            monkeypatch.setenv(f"AWS_{name}", value)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setattr(module, "RETRIES_MAX", 0)
    with serving(monkeypatch) as found:
        yield found


def assert_creates_once(objects):
    objects.put_new("archive.json", b"first")
    with pytest.raises(ObjectExists):
        objects.put_new("archive.json", b"second")
    assert objects.get("archive.json") == b"first"


@pytest.mark.parametrize("status", [400, 501])
def test_a_server_that_rejects_conditions_gets_plain_uploads(server, status):
    server.refusal = lambda request: "If-None-Match" in request.headers and (status, "If-None-Match is unsupported")
    assert_creates_once(open_objects(URL))


def test_a_folder_needs_no_hard_links(tmp_path, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EPERM, "no hard links")

    monkeypatch.setattr(Path, "hardlink_to", refuse)
    assert_creates_once(Folder(tmp_path))
    assert [each.name for each in tmp_path.iterdir()] == ["archive.json"]


def test_temporary_names_differ_although_process_ids_are_equal(tmp_path):
    def rename_after_another_writer(part, path):
        Folder(tmp_path).put("a", b"two")
        part.replace(path)

    Folder(tmp_path)._write("a", b"one", rename_after_another_writer)
    assert Folder(tmp_path).get("a") == b"one"


def test_a_bucket_with_object_lock_gets_checksums(server):
    text = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters"
    server.refusal = lambda request: "x-amz-checksum-sha256" not in request.headers and (400, text)
    objects = open_objects(URL)
    objects.put("a", b"1")
    objects.put("large", bytes(module.LARGE_BYTES))
    assert (len(server.objects), len(server.requests)) == (2, 3)


def test_a_denied_deletion_is_told_from_an_outage(server):
    server.refusal = lambda request: request.command == "DELETE" and (403, "Access Denied")
    with pytest.raises(Denied, match="Access Denied"):
        open_objects(URL).delete(["a"])


def test_keys_on_the_server_are_requested(server, monkeypatch):
    monkeypatch.setenv("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms")
    monkeypatch.setenv("AWS_SSE_KMS_KEY_ID", "alias/backups")
    open_objects(URL).put("a", b"1")
    assert server.requests[0]["x-amz-server-side-encryption-aws-kms-key-id"] == "alias/backups"


def test_a_profile_gives_credentials_and_the_region(server, monkeypatch, tmp_path):
    pytest.importorskip("botocore")
    (tmp_path / "config").write_text("[profile backup]\nregion = eu-north-1\n")
    (tmp_path / "keys").write_text("[backup]\r\naws_access_key_id = OFPROFILE\r\naws_secret_access_key = x\r\n")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "keys"))
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    monkeypatch.setenv("AWS_PROFILE", "backup")
    open_objects(URL).put("a", b"1")
    assert "Credential=OFPROFILE/" in server.requests[0]["Authorization"]
    assert "/eu-north-1/" in server.requests[0]["Authorization"]
    (tmp_path / "keys").write_text("[backup]\naws_access_key_id = OFPROFILE\n")
    with pytest.raises(Denied, match=r"the profile backup gives no credentials: .*aws_secret_access_key"):
        open_objects(URL).get("a")
    monkeypatch.setenv("AWS_PROFILE", "other")
    with pytest.raises(ArchiveError, match=r"AWS_PROFILE cannot be used: .*other"):
        open_objects(URL)


@pytest.mark.parametrize(
    ("name", "value", "text"),
    [
        ("ENDPOINT", "127.0.0.1:{port}", "check that the endpoint is a URL"),
        ("ENDPOINT", "http://[127.0.0.1:{port}", "check that the endpoint is a URL"),
        ("ENDPOINT", "http://127.0.0.1:{port}\r", "AWS_ENDPOINT is"),
        ("ENDPOINT", "http://127.0.0.1:65536", "AWS_ENDPOINT is not$"),
        ("ACCESS_KEY_ID", "key\n", "no line break"),
        ("VIRTUAL_HOSTED_STYLE_REQUEST", "maybe", '"maybe" as boolean'),
    ],
)
def test_a_malformed_setting_is_an_error_of_the_archive(server, monkeypatch, capfd, name, value, text):
    monkeypatch.setenv(f"AWS_{name}", value.format(port=server.server_port))
    with pytest.raises(ArchiveError, match=f"{URL} cannot be used: .*{text}"):
        open_objects(URL).get("a")
    assert "panicked" not in capfd.readouterr().err


def test_a_silent_server_is_given_up_after_the_timeout(server, monkeypatch):
    answers = threading.Event()
    server.refusal = lambda _: answers.wait() and None
    monkeypatch.setenv("ACTCD_ARCHIVE_TIMEOUT", "50ms")
    try:
        with pytest.raises(ObjectsError, match="cannot be reached"):
            open_objects(URL).get("a")
    finally:
        answers.set()
    monkeypatch.setenv("ACTCD_ARCHIVE_TIMEOUT", "soon")
    with pytest.raises(ArchiveError, match="ACTCD_ARCHIVE_TIMEOUT is 'soon': expected a duration"):
        open_objects(URL)


def test_a_private_ca_is_trusted_on_request(monkeypatch, tmp_path):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=bucket")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    names = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    certificate = builder.add_extension(names, critical=False).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    (tmp_path / "ca").write_bytes(certificate.public_bytes(pem))
    (tmp_path / "key").write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "ca", tmp_path / "key")
    (tmp_path / "saved").write_bytes(b"\xef\xbb\xbf" + certificate.public_bytes(pem).replace(b"\n", b"\r\n"))
    monkeypatch.setattr(module, "RETRIES_MAX", 0)
    with serving(monkeypatch, context) as server:
        with pytest.raises(ObjectsError, match="cannot be reached"):
            open_objects(URL).put("a", b"1")
        monkeypatch.setenv("AWS_CA_BUNDLE", str(tmp_path / "saved"))
        open_objects(URL).put("a", b"1")
        assert list(server.objects.values()) == [b"1"]
        for path, text in (("key", "contains no certificate"), ("missing", "cannot be read")):
            monkeypatch.setenv("ACTCD_ARCHIVE_CACERT", str(tmp_path / path))
            with pytest.raises(ArchiveError, match=text):
                open_objects(URL)


@pytest.mark.parametrize(
    ("endpoint", "is_open"),
    [("http://s3.test:9000", True), ("https://s3.test", False), ("http://localhost:1", False), ("http://[::1]", False)],
)
def test_plain_http_to_another_host_is_noticed(endpoint, is_open):
    assert open_endpoint({"AWS_ENDPOINT": endpoint}, "s3", {}) == (endpoint if is_open else "")
    assert open_endpoint({}, "az", {"endpoint": endpoint}) == (endpoint if is_open else "")


def test_a_segment_that_must_not_be_replaced_counts_as_written(server):
    """The response to the first attempt may have been lost."""
    objects = open_objects(URL)
    objects.put_segment("a", b"1")
    server.refusal = lambda request: request.command == "PUT" and (403, "retained")
    objects.put_segment("a", b"1")
    with pytest.raises(Denied):
        objects.put_segment("b", b"1")


PLAIN = "endpoint_url = {endpoint}\n"
SERVICES = "endpoint_url = http://127.0.0.1:1\nservices = own\n[services own]\ns3 =\n  endpoint_url = {endpoint}\n"


@pytest.fixture
def write_profile(server, monkeypatch, tmp_path):
    """Return a function that writes the profile with more lines. The environment has keys, but no endpoint."""
    pytest.importorskip("botocore")
    endpoint = os.environ["AWS_ENDPOINT"]
    monkeypatch.delenv("AWS_ENDPOINT")
    monkeypatch.setenv("AWS_PROFILE", "backup")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "keys"))
    usual = "[profile backup]\nregion = eu-north-1\naws_access_key_id = OFPROFILE\naws_secret_access_key = x\n"
    return lambda lines: (tmp_path / "config").write_text(usual + lines.format(endpoint=endpoint))


@pytest.mark.parametrize("lines", [PLAIN, SERVICES])
@pytest.mark.parametrize("key", ["OFPROFILE", "OFVARIABLE", "OFOPTION"])
def test_the_endpoint_and_region_of_a_profile_count_with_keys_from_anywhere(
    server, write_profile, monkeypatch, lines, key
):
    write_profile(lines)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "OFVARIABLE")
    if key == "OFPROFILE":
        monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    options = {"access_key_id": key, "secret_access_key": "x"} if key == "OFOPTION" else {}
    objects = open_objects(URL, options=options)
    assert objects._store.config["endpoint"].endswith(f":{server.server_port}"), "no request may go elsewhere"
    objects.put("a", b"1")
    [request] = server.requests
    assert f"Credential={key}/" in request["Authorization"]
    assert "/eu-north-1/" in request["Authorization"]


@pytest.mark.parametrize(
    ("lines", "environment", "names"),
    [
        pytest.param("", {}, {"region"}, id="Amazon is left to obstore"),
        pytest.param(PLAIN + "ignore_configured_endpoint_urls = true\n", {}, {"region"}, id="switched off"),
        pytest.param(PLAIN + "defaults_mode = auto\n", {}, {"region", "endpoint"}, id="automatic defaults"),
        pytest.param(PLAIN, {"AWS_ENDPOINT": "http://127.0.0.1:1"}, {"region"}, id="a variable's endpoint wins"),
        pytest.param(PLAIN, {"AWS_REGION": "eu-west-1"}, {"endpoint"}, id="a variable's region wins"),
    ],
)
def test_the_settings_that_a_profile_gives(server, write_profile, lines, environment, names):
    write_profile(lines)
    assert set(profile_settings("backup", environment)) == names
    assert not server.requests


@pytest.mark.parametrize("lines", ["services = missing\n", "endpoint_url = no URL\n"])
def test_a_profile_with_an_unusable_endpoint_is_refused(write_profile, lines):
    write_profile(lines)
    with pytest.raises(ArchiveError, match="AWS_PROFILE cannot be used"):
        open_objects(URL)


def test_keys_that_are_renewed_in_the_file_of_a_profile_are_used(server, monkeypatch, tmp_path):
    pytest.importorskip("botocore")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "keys"))
    (tmp_path / "keys").write_text("[backup]\n")
    credentials = profile_credentials("backup")
    for key in ("FIRST", "SECOND"):
        (tmp_path / "keys").write_text(f"[backup]\naws_access_key_id = {key}\naws_secret_access_key = x\n")
        assert credentials()["access_key_id"] == key
    assert not server.requests


@pytest.mark.parametrize("status", [429, 500, 503])
def test_a_reader_waits_for_a_busy_server_and_a_writer_does_not(server, monkeypatch, status):
    monkeypatch.setattr(retries, "_FIRST_PAUSE_S", 0.001)
    open_objects(URL).put("a", b"1")
    server.refusal = lambda _: len(server.requests) < 6 and (status, "SlowDown")
    with pytest.raises(Busy):
        open_objects(URL).get("a")
    notes = []
    assert open_objects(URL, on_wait=notes.append).get("a") == b"1"
    assert notes == [f"waiting up to 30 s, because {URL} is busy or failing: Refused: SlowDown"]


def test_a_stop_ends_the_wait_of_a_member_without_data(server, tmp_path):
    server.refusal = lambda _: (503, "SlowDown")
    founding = Founding(1, [], tmp_path, tmp_path, tmp_path, lambda: len(server.requests) > 1, structlog.get_logger())
    with pytest.raises(FoundingRefused, match="the member is stopping"):
        guard_founding(founding, URL, restores=False, bump=0)
    assert len(server.requests) == 2


def test_a_reader_waits_for_a_lost_connection_only_after_a_first_response(server, monkeypatch):
    def drop(_request):
        if len(server.requests) in {1, 3}:
            raise ConnectionError

    monkeypatch.setattr(retries, "_FIRST_PAUSE_S", 0.001)
    server.refusal = drop
    objects = open_objects(URL, on_wait=lambda _: None)
    with pytest.raises(ObjectsError, match="cannot be reached"):
        objects.get("a")
    objects.put("a", b"1")
    assert objects.get("a") == b"1"


@pytest.mark.parametrize(("names", "request_count"), [("abcdef", 4), ("ebfadc", 6)])
def test_a_throttled_listing_is_complete_and_resumes_if_it_is_sorted(server, monkeypatch, names, request_count):
    def respond(request):
        if len(server.requests) == 3:
            return 503, "SlowDown"
        query = dict(parse_qsl(urlsplit(request.path).query))
        found = [name for name in names if f"etcd/{name}" > query.get("start-after", "")]
        start = int(query.get("continuation-token", 0))
        fields = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>"
        body = "".join(f"<Contents><Key>etcd/{name}</Key>{fields}</Contents>" for name in found[start : start + 2])
        if found[start + 2 :]:
            body += f"<NextContinuationToken>{start + 2}</NextContinuationToken>"
        return 200, f"<ListBucketResult>{body}</ListBucketResult>".encode()

    monkeypatch.setattr(retries, "_FIRST_PAUSE_S", 0.001)
    server.refusal = respond
    objects = open_objects(URL, on_wait=lambda _: None)
    objects.page_count = 2
    assert objects.list() == [(name, 1) for name in names]
    assert len(server.requests) == request_count
