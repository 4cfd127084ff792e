"""Each reader of users' files gives the right value, or an error with the file's name and without its content."""

import json
import ssl
from pathlib import Path

import pyrage
import pytest

from actcd.archive.buckets.settings import CA_VARIABLE, private_ca
from actcd.archive.errors import ArchiveError
from actcd.archive.format.encryption import Identities
from actcd.config.bitnami import with_files_read
from actcd.config.errors import ConfigError
from actcd.config.load import load_file
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.root_password import read_root_password
from actcd.daemon.process.system import THIS_MACHINE
from actcd.extensions.schema_source import read_schema
from actcd.extensions.webhook import WebhookOptions
from actcd.inputs.files import NotText, as_text, read_bytes
from actcd.net.tls.decision import authorities_in
from actcd.net.tls.pem import Pair
from actcd.testing.seed import read_data
from tests.support.pki import Authority
from tests.unit.inputs.listed import loaded

SECRET = "c2VzYW1l" * 4
AGE_KEY = pyrage.x25519.Identity.generate()


@pytest.fixture(autouse=True)
def elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def root_password():
    return read_root_password(loaded("initial-root-password-file: ./given").config).reveal()


def webhook_keys():
    return WebhookOptions("http://localhost/", Path("given"), prefix="/").secrets()


def variable():
    return with_files_read({"ETCD_NAME_FILE": "./given"}, read_bytes)["ETCD_NAME"]


def decrypted():
    return Identities("./given").decrypt(pyrage.encrypt(b"x", [AGE_KEY.to_public()]), "")


TEXTS = {
    "a password": (root_password, SECRET, SECRET),
    "a password without Latin letters": (root_password, "\u043f\u0430\u0440\u043e\u043b\u044c", None),
    "a webhook's key": (webhook_keys, f"whsec_{SECRET}", [b"sesame" * 4]),
    "a variable": (variable, SECRET, SECRET),
    "a key of age": (decrypted, str(AGE_KEY), b"x"),
}
each_text = pytest.mark.parametrize(("read", "text", "value"), TEXTS.values(), ids=list(TEXTS))


@each_text
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_text_in_utf_8_has_its_value(read, text, value, encoding):
    Path("given").write_bytes(f"{text}\r\n".encode(encoding))
    assert read() == (value or text)


@each_text
@pytest.mark.parametrize("end", ["", "\r\n"])
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_text_in_another_encoding_is_refused_without_its_content(read, text, value, end, encoding):
    Path("given").write_bytes((text + end).encode(encoding))
    with pytest.raises((ArchiveError, BootstrapError, ConfigError, ValueError), match=r"given.* not UTF-8") as caught:
        read()
    assert text[-6:] not in str(caught.value).replace("\0", "")


def test_only_the_lowest_control_characters_are_no_text():
    assert as_text(b"\a\b\t\x1b") == "\a\b\t\x1b"
    for content in (b"a\0", b"a\6", b"a\xe9"):
        with pytest.raises(NotText) as caught:
            as_text(content)
        assert caught.value.__context__ is None, "a UnicodeDecodeError has the content"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("form", ["{key}: josé\r\n", '{{\r\n\t"{key}": "josé"\r\n}}'], ids=["YAML", "JSON"])
def test_the_parsers_of_yaml_and_json_decode_their_files(form, encoding):
    Path("given").write_bytes(form.format(key="name").encode(encoding))
    assert load_file("given", THIS_MACHINE).config.member.name == "josé"
    assert read_data("given") == {"name": "josé".encode()}
    Path("given").write_bytes(form.format(key="const").encode(encoding))
    assert read_schema(Path("given"))["const"] == "josé"


@pytest.mark.parametrize("encoding", ["latin-1", "utf-16-le", "utf-16-be"])
def test_a_configuration_that_the_parser_cannot_decode_is_refused(encoding):
    Path("given").write_bytes(f"name: a\ndiscovery-password: {SECRET}é\n".encode(encoding))
    with pytest.raises(ConfigError, match="given is not UTF-8 text") as caught:
        load_file("given", THIS_MACHINE)
    assert SECRET not in str(caught.value)


def test_a_lost_protection_is_found_in_utf_16():
    Path("given").write_text(json.dumps({"client-transport-security": {"client-cert-auht": True}}), "utf-16")
    with pytest.raises(ConfigError, match="client-cert-auth"):
        load_file("given", THIS_MACHINE)


def test_pem_may_have_any_bytes_around_its_blocks_as_in_etcd(tmp_path):
    authority = Authority(tmp_path)
    Path("given").write_bytes("\ufeff".encode() + b"# caf\xe9\n" + authority.pem.read_bytes() + b"\0")
    assert len(list(authorities_in(read_bytes("given")).parsed())) == 1


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le"])
def test_pem_in_another_encoding_is_refused(tmp_path, encoding):
    issued = Authority(tmp_path).issue("member")
    good = Pair(issued.pem.read_bytes(), issued.key.read_bytes())
    bad = Pair(*(each.decode().encode(encoding) for each in good))
    for pair in (good._replace(key=bad.key), good._replace(certificate=bad.certificate)):
        with pytest.raises(ValueError, match="not UTF-8"):
            pair.load_into(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
    with pytest.raises(ValueError, match="not UTF-8"):
        authorities_in(bad.certificate)
    Path("given").write_bytes(bad.certificate)
    with pytest.raises(ArchiveError, match=r"given .* not UTF-8"):
        private_ca({CA_VARIABLE: "given"}, "s3")
    Path("secret").write_text(f"whsec_{SECRET}")
    with pytest.raises(ValueError, match=r"given.* not UTF-8"):
        WebhookOptions("https://localhost/", Path("secret"), Path("given"), prefix="/")
