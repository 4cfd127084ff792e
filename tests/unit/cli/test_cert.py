"""`actcd cert`: the files that it writes, keeps and refuses to touch."""

import datetime as dt
import os
import re
import shutil
import ssl
import subprocess
from contextlib import suppress
from pathlib import Path
from unittest.mock import Mock

import pytest
import structlog
from cryptography.hazmat.primitives.serialization import Encoding, pkcs12

from actcd.cli.cert import authority
from actcd.cli.tools.programs import TOOLS, run
from actcd.config.load import load_file
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.tls.load import check_files, load_member_tls
from actcd.daemon.tls.x509 import validity_of
from actcd.net.tls.context import TlsConfigurationError
from tests.e2e.harness import ROOT
from tests.support import certificates
from tests.support.pki import Authority

LISTED = "members:\n" + "".join(f"- {name}=https://{name}.example.org:2380\n" for name in "abc")
SECTIONS = f"""{LISTED}listen-client-urls: https://0.0.0.0:2379
client-transport-security:
  cert-file: installed/member.pem
  key-file: installed/member.key
peer-transport-security:
  cert-file: installed/member.pem
  key-file: installed/member.key
  trusted-ca-file: installed/ca.pem
  client-cert-auth: true
  allowed-cn: [actcd-peer]
"""
A, ROOTS = Path("certs/a.example.org/member.pem"), Path("certs/users/root.pem")


@pytest.fixture
def cert(tmp_path, monkeypatch, capsys):
    """Run the command in an empty folder with a file that has the sections for TLS. Return its output."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ETCD_CONFIG_FILE", "actcd.yaml")
    Path("actcd.yaml").write_text(SECTIONS)

    def command(*arguments, code=0):
        assert run(TOOLS["cert"], arguments) == code
        return "".join(capsys.readouterr())

    return command


def contents():
    return {path: path.read_bytes() for path in Path("certs").rglob("*") if path.is_file()}


def changed(before):
    return sorted(str(path.relative_to("certs")) for path, data in contents().items() if before.get(path) != data)


def holder(path):
    return authority.holder_of(Path(path).read_bytes())


def handshake(host, client):
    """Connect to a's certificate with Python's rules on both sides."""
    ends, to_server, to_client = [], ssl.MemoryBIO(), ssl.MemoryBIO()
    for purpose, own, wiring in (
        (ssl.Purpose.SERVER_AUTH, client, (to_client, to_server, False, host)),
        (ssl.Purpose.CLIENT_AUTH, A, (to_server, to_client, True)),
    ):
        context = ssl.create_default_context(purpose, cafile="certs/ca.pem")
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        context.load_cert_chain(own, own.with_suffix(".key"))
        ends.append(context.wrap_bio(*wiring))
    for end in ends * 2:
        try:
            end.do_handshake()
        except ssl.SSLWantReadError:
            continue
    assert all(end.getpeercert() for end in ends)


def test_the_first_run_says_where_each_file_goes_and_keeps_keys_private(cert):
    output = cert("--user", "root")
    assert "  certs/b.example.org/member.key goes to installed/member.key\n" in output
    assert "Warning" not in output
    assert [path.stat().st_mode & 0o777 for path in contents() if path.suffix == ".key"] == [0o600] * 5
    assert holder(A) == ("actcd-peer", ["a.example.org", "localhost", "127.0.0.1", "::1"])
    assert holder(ROOTS) == ("root", [])


def test_a_list_alone_gets_the_line_to_add_and_root_with_its_variables(cert):
    Path("actcd.yaml").write_text(LISTED)
    output = cert()
    assert "Warning" not in output
    assert (
        "  needs certs/ca.pem and the folder certs/b.example.org in the folder certs beside its actcd.yaml\n" in output
    )
    line, variables = re.search(r"Add this line.*\n  (.*)\n.*\n(?s:(.*))", output).groups()
    shell = f"{variables}echo $ETCDCTL_ENDPOINTS; ls $ETCDCTL_CACERT $ETCDCTL_CERT $ETCDCTL_KEY"
    endpoints = subprocess.check_output(["sh", "-ec", shell], text=True).split()[0]
    assert endpoints == ",".join(f"https://{name}.example.org:2379" for name in "abc")
    Path("actcd.yaml").write_text(LISTED + line)
    assert "Add this line" not in cert()
    check_files(load_file("actcd.yaml", THIS_MACHINE._replace(host_name=lambda: "b")).config)


def test_the_setting_names_the_folder_and_a_renewal_includes_root(cert):
    Path("etc").mkdir()
    Path("etc/my.yaml").write_text(f"{LISTED}certificates: pki\nlisten-client-urls: https://0.0.0.0:443")
    assert "ENDPOINTS=https://a.example.org:443," in cert("--config-file=etc/my.yaml")
    assert (Path("etc/pki/users/root.key").exists(), Path("certs").exists()) == (True, False)
    assert "The user root: renewed" in cert("--config-file=etc/my.yaml", "--renew")


def test_a_member_without_its_files_names_the_command(cert):
    Path("actcd.yaml").write_text(f"{LISTED}certificates: certs")
    cert()
    shutil.rmtree("certs/a.example.org")
    configs = {name: load_file("actcd.yaml", THIS_MACHINE._replace(host_name=name.lower)).config for name in "abx"}
    with pytest.raises(TlsConfigurationError, match=r"lacks \S*/a.example.org/member.pem, .*`actcd cert --config-file"):
        check_files(configs["a"])
    assert configs["x"].security == configs["b"].security, "a command without a seat takes the files that are there"


def test_a_command_without_a_seat_names_a_missing_file_instead_of_waiting(cert, capsys):
    assert run(TOOLS["cluster"], ["wait", "--timeout=1s"]) == 1
    assert "installed/" in capsys.readouterr().err


def test_strict_verification_accepts_members_and_users_but_no_other_host(cert):
    cert("--user", "root")
    handshake("a.example.org", ROOTS)
    handshake("127.0.0.1", Path("certs/b.example.org/member.pem"))
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake("b.example.org", ROOTS)


def admitting(client, allowed="[]"):
    """Return the sides of a's listeners that accept the certificate *client*."""
    side = f"cert-file: {A}, key-file: {A.with_suffix('.key')}, trusted-ca-file: certs/ca.pem, client-cert-auth: true"
    Path("a.yaml").write_text(
        "name: a\nmembers: a=https://a.example.org:2380\nlisten-client-urls: https://127.0.0.1:2379\n"
        f"client-transport-security: {{{side}}}\npeer-transport-security: {{{side}, allowed-cn: {allowed}}}"
    )
    tls = load_member_tls(load_file("a.yaml", THIS_MACHINE).config, structlog.get_logger())
    context, found = ssl.create_default_context(cafile="certs/ca.pem"), []
    context.load_cert_chain(client, client.with_suffix(".key"))
    for name in ("clients", "peers"):
        to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
        server = getattr(tls, name).context().wrap_bio(to_server, to_client, server_side=True)
        with suppress(ssl.SSLError):
            for end in (context.wrap_bio(to_client, to_server, server_hostname="localhost"), server) * 2:
                with suppress(ssl.SSLWantReadError):
                    end.do_handshake()
            found.append(name)
    return found


def test_the_peer_port_rejects_a_user_unless_allowed_cn_names_it(cert):
    cert("--user", "root")
    assert admitting(ROOTS) == admitting(ROOTS, "[actcd-peer]") == ["clients"]
    assert admitting(ROOTS, "[root]") == admitting(A) == ["clients", "peers"]


def test_the_peer_port_accepts_another_tools_certificate_that_is_only_for_clients(cert):
    """A member may show such a one as its client-cert-file."""
    cert()
    leaf = certificates.Spec(is_ca=False, usage=("digital_signature",), uses=(certificates.CLIENT,), issuer="key")
    certificate, key, trusted = certificates.make(certificates.Row("", True, leaf))
    Path("other.pem").write_bytes(certificate)
    Path("other.key").write_bytes(key)
    Path("certs/ca.pem").write_bytes(Path("certs/ca.pem").read_bytes() + trusted)
    assert admitting(Path("other.pem")) == ["clients", "peers"]


@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_openssl_accepts_a_user_only_as_a_client(cert):
    cert("--user", "root")
    verify = ["openssl", "verify", "-x509_strict", "-CAfile", "certs/ca.pem", "-purpose"]
    cases = [(use, path) for path in (A, ROOTS) for use in ("sslclient", "sslserver")]
    assert [subprocess.run([*verify, *case], check=False).returncode == 0 for case in cases] == [1, 1, 1, 0]


def test_a_second_run_adds_only_new_members_and_they_get_the_earlier_hosts(cert):
    cert("--host", "LB.example.org.")
    before = contents()
    assert cert().count("unchanged") == 4
    Path("actcd.yaml").write_text(
        SECTIONS.replace("- c=", "- d=https://10.0.0.4:2380\n- e=https://[fd00::5]:2380\n- c=")
    )
    cert()
    assert changed(before) == [f"{host}/member.{end}" for host in ("10.0.0.4", "fd00__5") for end in ("key", "pem")]
    assert holder("certs/fd00__5/member.pem").hosts == ["fd00::5", "localhost", "127.0.0.1", "::1", "lb.example.org"]


@pytest.mark.parametrize("flags", [("--renew",), ("--host=10.0.0.9",)])
def test_a_renewal_replaces_only_the_members_certificates(cert, flags):
    cert("--user", "root", "--host", "lb.example.org")
    before = contents()
    cert(*flags)
    assert changed(before) == [f"{name}.example.org/member.pem" for name in "abc"]
    handshake("lb.example.org", ROOTS)


def test_a_deleted_key_is_replaced_with_its_certificate(cert):
    cert("--user", "root")
    before = contents()
    ROOTS.with_suffix(".key").unlink()
    cert("--user", "root")
    assert changed(before) == ["users/root.key", "users/root.p12", "users/root.pem"]
    handshake("localhost", ROOTS)


def test_an_expired_certificate_is_renewed_and_none_outlasts_the_ca(cert):
    cert()
    ca = authority.Authority(Path("certs/ca.pem").read_bytes(), Path("certs/ca.key").read_bytes())
    A.write_bytes(ca.sign(holder(A), A.with_suffix(".key").read_bytes(), 0))
    assert cert("--days", "9" * 20).count("renewed") == 1
    assert validity_of(A.read_bytes())[1] == ca.until > dt.datetime.now(dt.UTC)


@pytest.mark.parametrize(
    ("damage", "error"),
    [
        ({"ca.key": None}, "ca.key is missing"),
        ({"ca.pem": None}, "ca.pem is missing"),
        ({"ca.key": None, "ca.pem": None}, "ca.key is missing"),
        ({"ca.key": b""}, "not an unencrypted"),
        ({"ca.pem": b"text"}, "cannot use certs/ca.pem"),
        ({"ca.key": authority.new_key()}, "does not belong"),
        ({"ca.key": (key := authority.new_key()), "ca.pem": authority.new_authority(key)}, "is not signed by"),
        ({"a.example.org/member.pem": b""}, "cannot use certs/a.example.org/member.pem"),
    ],
    ids=range(8),
)
def test_a_damaged_folder_is_left_as_it_is(cert, damage, error):
    cert()
    for name, content in damage.items():
        Path("certs", name).unlink()
        if content is not None:
            Path("certs", name).write_bytes(content)
    before = contents()
    assert error in cert("--renew", code=1)
    assert contents() == before


@pytest.mark.parametrize(
    "flag",
    [
        *(f"--user={name}" for name in ("../ca", "root:sesame", "actcd-peer", "x" * 65, "a\nb")),
        *(f"--host={name}" for name in ("..", "https://lb", "b\u00fccher.example")),
        "--days=0",
        "--config-file=missing",
        f"--config-file={ROOT}/config/single-node.yaml",
    ],
    ids=range(11),
)
def test_a_bad_argument_writes_nothing(cert, flag):
    assert "sesame" not in cert(flag, code=128)
    assert not Path("certs").exists()


def test_missing_settings_and_another_installed_ca_are_pointed_out(cert):
    shutil.copy(Authority(Path("installed").absolute()).pem, "other.pem")
    Path("actcd.yaml").write_text("members: a=http://a:2380\npeer-transport-security: {trusted-ca-file: other.pem}")
    output = cert()
    for text in ("named by no setting", "begin with https://", "needs cert-file", "has another CA"):
        assert text in output


def test_a_renewal_in_the_wrong_folder_creates_no_ca(cert):
    assert "has no CA" in cert("--renew", code=1)
    assert not Path("certs").exists()


def test_a_renewal_names_the_users_that_it_leaves_out(cert):
    cert("--user", "root,ann")
    assert "Not renewed: ann.\n" in cert("--renew", "--user", "root")


def test_a_ca_that_shortens_certificates_is_pointed_out(cert, monkeypatch):
    monkeypatch.setattr(authority, "AUTHORITY_DAYS", 5)
    cert()
    assert "Warning: the CA expires on" in cert("--renew")


@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_a_ca_without_key_usage_is_pointed_out(cert):
    Path("certs").mkdir()
    recipe = "openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=ca -keyout certs/ca.key -out certs/ca.pem"
    subprocess.run(recipe.split(), check=True, capture_output=True)
    assert "has no key usage" in cert()


def test_a_members_certificate_is_rejected_as_a_ca(cert):
    cert()
    Path("other").mkdir()
    shutil.copy(A, "other/ca.pem")
    shutil.copy(A.with_suffix(".key"), "other/ca.key")
    assert "is not a CA's" in cert("--dir", "other", code=1)


@pytest.mark.parametrize("written_count", range(4))
def test_a_run_can_be_repeated_after_ctrl_c(cert, monkeypatch, written_count):
    with monkeypatch.context() as patch, suppress(KeyboardInterrupt):
        patch.setattr("os.fchmod", Mock(side_effect=[*[None] * written_count, KeyboardInterrupt]))
        run(TOOLS["cert"], ())
    assert not A.exists()
    cert("--user", "root")
    handshake("a.example.org", ROOTS)


def test_a_user_does_not_overwrite_another_whose_name_differs_in_case(cert):
    cert("--user", "root")
    for end in ("pem", "key"):
        with suppress(FileExistsError):  # the file system ignores case
            Path(f"certs/users/Root.{end}").symlink_to(f"root.{end}")
    assert "belongs to another user" in cert("--user", "Root", code=1)


def test_the_flags_of_a_user_are_quoted_for_the_shell(cert):
    assert "--key 'certs/users/Ann Lee.key'\n" in cert("--user", "Ann Lee")


def test_a_members_own_file_adds_its_advertised_name_but_not_its_host_to_the_others(cert):
    urls = "https://b.example.org:2379,https://Public.example.org:2379"
    Path("actcd.yaml").write_text(f"{SECTIONS}name: b\nadvertise-client-urls: {urls}\n")
    cert("--host", "[fd00::9]")
    assert holder(A).hosts == ["a.example.org", "localhost", "127.0.0.1", "::1", "public.example.org", "fd00::9"]


def test_an_address_of_ipv4_is_never_written_as_ipv6(cert):
    cert("--host", "::ffff:10.0.0.9")
    assert holder(A).hosts[-1] == "10.0.0.9"
    assert cert("--host", "::ffff:10.0.0.9").count("unchanged") == 4


def test_a_host_is_removed_by_deleting_the_members_certificates(cert):
    cert("--host", "typo.example.org")
    for path in Path("certs").glob("*/member.pem"):
        path.unlink()
    cert()
    assert "typo.example.org" not in holder(A).hosts


def test_a_read_only_folder_is_reported_with_the_certificates_name(cert, monkeypatch):
    cert()
    monkeypatch.setattr("os.replace", Mock(side_effect=PermissionError(13, "Permission denied", ".x1")))
    assert f"{A}: Permission denied" in cert("--renew", code=1)


def test_the_file_for_browsers_is_private_and_follows_a_renewal(cert):
    cert("--user=root")
    cert("--user=root", "--renew")
    path = ROOTS.with_suffix(".p12")
    key, certificate, _ = pkcs12.load_key_and_certificates(path.read_bytes(), authority.IMPORT_WORD.encode())
    assert (certificate.public_bytes(Encoding.PEM), certificate.public_key()) == (ROOTS.read_bytes(), key.public_key())
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("setting", "added", "warning"),
    [
        ("peer-transport-security: {allowed-hostname: [peers.example.org]}", ["peers.example.org"], ""),
        ("peer-transport-security: {allowed-hostname: [b, c]}", [], "a.example.org until allowed-hostname"),
        ("client-transport-security: {allowed-cn: [ann]}", [], "root until allowed-cn"),
        ("client-transport-security: {allowed-hostname: [app]}", [], "root: client-transport-security"),
    ],
)
def test_allowed_names_are_heeded_or_warned_of(cert, setting, added, warning):
    Path("actcd.yaml").write_text(f"members: a=http://a.example.org:1,b=http://b:1,c=http://c:1\n{setting}")
    assert (f"members reject {warning}" in cert("--user=root")) == bool(warning)
    assert set(holder(A).hosts) == {"a.example.org", "localhost", "127.0.0.1", "::1", *added}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_root_gives_the_service_its_files_but_no_key_of_the_ca_or_of_a_user(cert):
    os.chown(".", 2379, 2379)
    cert("--user=root")
    kept = {path.name for path in Path("certs").rglob("*") if path.stat().st_uid == 0}
    assert kept == {"ca.key", "users", "root.key", "root.p12", "root.pem"}


def test_overlapping_first_runs_leave_a_usable_ca(cert, monkeypatch):
    """Another run stores its key just before this one."""
    link = os.link

    def lose_race(part, path):
        path.write_bytes(authority.new_key())
        link(part, path)

    with monkeypatch.context() as patch:
        patch.setattr("os.link", lose_race)
        assert "ca.key: File exists" in cert(code=1)
    cert("--user", "root")
    handshake("a.example.org", ROOTS)
    assert not list(Path("certs").glob("*.part"))
