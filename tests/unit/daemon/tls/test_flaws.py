"""`check-config` and a start name the member's own certificates that handshakes would reject. The start succeeds."""

import json
import ssl

import pytest
import structlog
from cryptography.hazmat.primitives import hashes
from structlog.testing import LogCapture

from actcd.cli.serve.check_config import findings
from actcd.config.flags import FlagValues
from actcd.config.load import load_file
from actcd.daemon.preflight import start_faults
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.tls.expiries import expiries
from actcd.daemon.tls.load import load_member_tls
from tests.support.certificates import BETWEEN, NET, ROOT, SERVER, Row, Spec, limited, make

USUAL = Row("usual", True)


def configure(folder, made, side="peer", names="abc"):
    files = dict(zip(("cert-file", "key-file", "trusted-ca-file"), made, strict=True))
    for name, content in files.items():
        (folder / name).write_bytes(content)
    peer, client = ("https" if side == each else "http" for each in ("peer", "client"))
    settings = {
        "name": "a",
        "data-dir": str(folder / "data"),
        "members": [f"{name}={peer}://127.0.0.1:{port}" for port, name in enumerate(names, 2380)],
        **dict.fromkeys(("listen-client-urls", "advertise-client-urls"), f"{client}://127.0.0.1:2379"),
        f"{side}-transport-security": {"client-cert-auth": True, **{name: str(folder / name) for name in files}},
    }
    (folder / "config").write_text(json.dumps(settings))
    return str(folder / "config")


def checked(path):
    return [
        each
        for each in findings(FlagValues({"config-file": path}), {}, THIS_MACHINE)
        if each[0] == "error" or "-file: " in each[1]
    ]


def started(path):
    """Return the loaded files, and the reasons of the warnings."""
    log, found = LogCapture(), load_file(path, THIS_MACHINE)
    assert start_faults(found) == []
    tls = load_member_tls(found.config, structlog.wrap_logger(None, [log], structlog.BoundLogger))
    return tls, [each["reason"] for each in log.entries]


@pytest.mark.parametrize(
    ("leaf", "authority", "reason"),
    [
        (Spec(is_pss=True, salt_bytes=64), Spec(is_ca=True, key="RSA1024"), "a salt of that length"),
        (Spec(digest=hashes.SHA224()), ROOT, "its signature must be"),
        (Spec(key="SECP256K1"), ROOT, "elliptic curve"),
        (Spec(uses=(SERVER,)), ROOT, "a client's certificate: x509: certificate specifies an incompatible key usage"),
        (Spec(), Spec(), "not authorized to sign"),
        (Spec(), Spec(name="old", is_ca=True, days=(-2, -1)), "'CN=old' is not accepted: certificate has expired"),
    ],
)
def test_a_certificate_that_peers_reject_fails_the_check_but_not_the_start(tmp_path, leaf, authority, reason):
    made = make(Row("own", False, leaf, (authority,)))
    path = configure(tmp_path, made)
    _, [warning] = started(path)
    assert reason in warning
    assert checked(path) == [("error", f"{tmp_path}/cert-file: {warning}")]
    assert [level for level, _ in checked(configure(tmp_path, made, names="a"))] == ["warning"]


@pytest.mark.parametrize("side", ["peer", "client"])
def test_a_valid_chain_has_no_flaw(tmp_path, side):
    assert checked(configure(tmp_path, make(Row("own", True, Spec(), (BETWEEN, ROOT))), side)) == []


@pytest.mark.parametrize(("side", "levels"), [("peer", ["warning"]), ("client", [])])
def test_the_other_side_may_trust_another_authority(tmp_path, side, levels):
    path = configure(tmp_path, make(USUAL._replace(twist="impostor")), side)
    assert [level for level, _ in checked(path)] == levels


def test_an_authority_that_cannot_be_parsed_is_skipped_unless_it_is_the_only_one(tmp_path):
    der = ssl.PEM_cert_to_DER_cert(
        make(Row("odd", True, Spec(), limited(permitted_subtrees=[NET]))).authorities.decode()
    )
    with_host_bits = ssl.DER_cert_to_PEM_cert(der.replace(b"\x0a\0\0\0\xff", b"\x0a\0\0\1\xff")).encode()
    made = make(USUAL)
    path = configure(tmp_path, made._replace(authorities=with_host_bits + made.authorities))
    tls, [warning] = started(path)
    assert warning.startswith("its certificate number 1 is skipped")
    assert checked(path) == [("warning", f"{tmp_path}/trusted-ca-file: {warning}")]
    assert "peer-trusted-ca-file" in {each.setting for each in expiries(tls)}
    [fault] = start_faults(load_file(configure(tmp_path, made._replace(authorities=with_host_bits)), THIS_MACHINE))
    assert "cannot read the trusted authorities" in fault
