"""TLS in a process that has patched Python, or has loaded a second OpenSSL."""

import os
import re
import shutil
import ssl
from pathlib import Path

import pytest

from actcd.client.tls import TlsFiles, make_context
from actcd.net.tls import internals, pem
from tests.support.linux import needs_linux


def test_a_pipe_ends_although_os_close_is_deferred(monkeypatch):
    monkeypatch.setattr(os, "close", lambda _: None)
    with pem.in_memory(b"key") as path:
        reading = int(Path(path).name)
        os.set_blocking(reading, False)
        assert [os.read(reading, 10), os.read(reading, 10)] == [b"key", b""]


def test_a_context_is_configured_after_its_class_was_replaced(monkeypatch):
    monkeypatch.setattr(ssl, "SSLContext", type("Replacement", (ssl.SSLContext,), {}))
    context = make_context(TlsFiles())
    assert (context.verify_mode, context.minimum_version) == (ssl.CERT_REQUIRED, ssl.TLSVersion.TLSv1_2)


@needs_linux
def test_only_the_openssl_of_ssl_is_used(monkeypatch, tmp_path):
    """Even a copy of the same version is another library."""
    loaded = re.search(r"/\S+/libssl\.so\S*", Path("/proc/self/maps").read_text())
    if loaded is None:
        pytest.skip("this Python hides OpenSSL's functions")
    assert internals.openssl() is not None
    monkeypatch.setattr("_ssl.__file__", str(shutil.copy(loaded[0], tmp_path / "other.so")), raising=False)
    assert internals.openssl.__wrapped__() is None
