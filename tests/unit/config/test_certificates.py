"""The setting `certificates`: what follows from it, and what is refused beside it."""

import pytest

from actcd.config.errors import ConfigError
from actcd.config.load import SystemInfo, load_file
from actcd.config.tls import clients_side, peers_side

LIST = "members: [a=https://A.example.org.:2380, b=https://127.0.0.1:22380, 'c=https://[fd00:0::5]:7001']\n"
SECURE = f"{LIST}data-dir: d\ncertificates: certs\n"


def loaded(text, name="a", path="/etc/actcd/actcd.yaml"):
    return load_file(path, SystemInfo(lambda _: text.encode(), lambda: None, lambda: name, working_dir=lambda: "/srv"))


@pytest.mark.parametrize(
    ("name", "folder", "listens", "advertises"),
    [
        ("a", "a.example.org", "https://0.0.0.0:2379", "https://A.example.org.:2379"),
        ("b", "127.0.0.1", "https://127.0.0.1:22379", "https://127.0.0.1:22379"),
        ("c", "fd00__5", "https://0.0.0.0:7000", "https://[fd00:0::5]:7000"),
    ],
)
def test_each_member_finds_its_files_and_addresses(name, folder, listens, advertises):
    config, notes, _ = loaded(SECURE, name)
    stem = f"/etc/actcd/certs/{folder}/member"
    for side in (clients_side(config), peers_side(config)):
        assert (side.cert_file, side.key_file) == (f"{stem}.pem", f"{stem}.key")
        assert (side.trusted_ca_file, side.client_cert_auth) == ("/etc/actcd/certs/ca.pem", True)
    assert (peers_side(config).allowed_cn, config.requires_users, notes) == (("actcd-peer",), True, ())
    urls = (*config.member.listen_client_urls, *config.clustering.advertise_client_urls)
    assert list(map(str, urls)) == [listens, advertises]


def test_a_command_without_a_seat_gets_no_note_about_urls():
    assert loaded(SECURE, "laptop").notes == ()


@pytest.mark.parametrize(
    ("path", "value", "folder"),
    [("f.yaml", "certs", "/srv/certs"), ("etc/f.yaml", "./certs/", "/srv/etc/certs"), ("etc/f.yaml", "/pki", "/pki")],
)
def test_a_relative_folder_begins_beside_the_file(path, value, folder):
    assert loaded(f"{LIST}certificates: {value}", path=path).config.security.certificates == folder


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (SECURE.replace("b=https", "b=http"), "members has http://127.0.0.1:22380"),
        (SECURE + "listen-client-urls: https://0.0.0.0:2379,http://127.0.0.1:2378", "has http://127.0.0.1:2378"),
        (SECURE + "listen-client-urls: unix:///run/actcd", "write unixs://"),
        (SECURE + "listen-client-http-urls: http://127.0.0.1:1", "requires TLS"),
        (SECURE + "advertise-client-urls: http://a:2379", "requires TLS"),
        (SECURE + "listen-peer-urls: http://0.0.0.0:2380", "requires TLS"),
        *(
            (f"{SECURE}{side}-transport-security: {{{line}}}", "would replace a check")
            for side in ("client", "peer")
            for line in ("client-cert-auth: false", "trusted-ca-file: /etc/ssl/other.pem")
        ),
        (SECURE + "peer-transport-security: {allowed-cn: [actcd-peer, root]}", "would replace a check"),
        (SECURE + "peer-transport-security: {allowed-hostname: [a]}", "would replace a check"),
        ("certificates: certs", "needs the list members"),
        (LIST, "add the line `certificates: certs`"),
        *(
            (f"members: [a=http://a:2380]\n{line}", "neither TLS nor authentication")
            for line in (
                "certificates:",
                "certificates: ''",
                "certificate: certs",
                "---\ncertificates: certs",
                "peer-transport-security: {certificates: c}",
            )
        ),
    ],
)
def test_whatever_would_weaken_or_lose_the_setting_is_refused(text, cause):
    with pytest.raises(ConfigError) as refused:
        loaded(text)
    assert cause in str(refused.value)
    assert "no effect" not in str(refused.value), "no fault is about the implied settings"


@pytest.mark.parametrize(
    "more",
    [
        "listen-metrics-urls: http://127.0.0.1:2381",
        "listen-client-urls: https://10.0.0.1:443,unixs:///run/actcd",
        "client-transport-security: {cert-file: /public.pem, key-file: /public.key, crl-file: /crl, allowed-cn: [x]}",
        "peer-transport-security: {client-cert-auth: true, allowed-cn: [actcd-peer], auto-tls: false}",
        "peer-transport-security: {trusted-ca-file: /etc/actcd/certs/ca.pem, cert-file: '', allowed-cn: []}",
        "initial-root-password-file: /etc/actcd/password",
    ],
)
def test_settings_that_add_to_it_or_repeat_it_are_accepted(more):
    config = loaded(SECURE + more).config
    assert peers_side(config) == peers_side(loaded(SECURE).config)
    assert clients_side(config).requires_certificates
    assert ("public" in clients_side(config).cert_file) == ("public" in more)
