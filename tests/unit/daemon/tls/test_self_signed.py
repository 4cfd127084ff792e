"""The errors of generated certificates."""

import ssl

import pytest
from structlog.testing import CapturingLogger

from actcd.daemon.tls.self_signed import SelfSignedError, self_signed


@pytest.mark.parametrize(("folder", "years"), [("file/peer", 1), ("peer", 10_000)])
def test_a_certificate_that_cannot_be_made_is_an_error(tmp_path, folder, years):
    (tmp_path / "file").touch()
    with pytest.raises(SelfSignedError, match=f"cannot make a certificate in .*{folder}: "):
        self_signed(tmp_path / folder, ["localhost"], years, CapturingLogger())


@pytest.mark.parametrize("version", [b"", b"\x02\x01\x07"])
def test_the_error_for_a_damaged_certificate_names_the_remedy(tmp_path, version):
    path, _ = self_signed(tmp_path, ["localhost"], 1, CapturingLogger())
    damaged = ssl.PEM_cert_to_DER_cert(path.read_text()).replace(b"\xa0\x03\x02\x01\x02", b"\xa0\x03" + version)
    path.write_text(ssl.DER_cert_to_PEM_cert(damaged))
    with pytest.raises(SelfSignedError, match=r"cert\.pem is damaged; remove it"):
        self_signed(tmp_path, ["localhost"], 1, CapturingLogger())
