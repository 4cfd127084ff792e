"""A protection that is asked for applies to a listener, or the configuration is refused."""

import json

import pytest

from actcd.cli.serve.arguments import RefuseCommandLine, RunOldProxy, RunServer, parse
from actcd.config.load import SystemInfo
from actcd.config.protections import Request
from actcd.config.schema import DECLARED, NO_PASSWORD_FILE

CERT = "{side}-transport-security:\n  cert-file: a.pem\n  key-file: a.key\n"
HTTPS = "listen-{side}-urls: https://127.0.0.1:1\n"
TLS = HTTPS + CERT
CHECKED = TLS + "  trusted-ca-file: ca.pem\n  client-cert-auth: true\n"
SIDES = pytest.mark.parametrize(("side", "start"), [("client", ""), ("peer", "peer-")])


def started(text, *flags, host_name="a", **environ):
    machine = SystemInfo(lambda _path: text.encode(), lambda: None, lambda: host_name)
    return parse([*["--config-file=f"] * (text is not None), *flags], environ, machine)


def refusal(*arguments, **environ):
    command = started(*arguments, **environ)
    assert isinstance(command, RefuseCommandLine), command
    assert all(len(line) <= 240 for line in command.lines), "two lines of a terminal"
    return "\n".join(command.lines)


@SIDES
@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (CERT + "  client-cert-auth: true", "has https"),
        (CERT + "  trusted-ca-file: ca.pem", "has https"),
        ("{side}-transport-security:\n  allowed-cn: [a]", "has https"),
        (TLS + "  allowed-cn: [a]", "no certificate is required"),
        (TLS + "  allowed-hostname: [a]", "no certificate is required"),
        (TLS + "  crl-file: crl.pem", "no certificate is required"),
        (TLS + "client-cert-auth: true", "is ignored"),
        (TLS + "{start}trusted-ca-file: ca.pem", "is ignored"),
        (TLS + "  {start}client_cert_auth: yes", "is ignored"),
        (TLS + "  client-cert-auht: true", "is ignored"),
        (TLS + "  ca-file: ca.pem", "is ignored"),
        (TLS + "  client-cert-auth: true\n  client-cert-auth: false", "is ignored"),
        (CHECKED + "  cert-allowed-cn: [a]", "is ignored"),
        (CHECKED + "  client-crl-file: crl.pem", "is ignored"),
        (CHECKED + CERT, "is ignored"),
        (TLS + "---\n" + CHECKED, "is ignored"),
        ("{side}_transport_security:\n  client-cert-auth: true", "is ignored"),
    ],
)
def test_a_check_of_certificates_without_effect_is_refused(side, start, text, cause):
    found = refusal(text.format(side=side, start=start))
    assert (cause in found, f"check no {side}" in found, "(line " in found) == (True, True, True), found


@SIDES
@pytest.mark.parametrize(
    "text",
    [
        CERT,
        TLS + "  client-cert-auth: false\n  trusted-ca-file:\n  crl-file: ''\n  allowed-cn: []",
        TLS + "{start}client-cert-auth: false\n{start}trusted-ca-file: ~\n{start}cert-file: a.pem",
        TLS + "  client-cert-file: b.pem\n  client-key-file: b.key",
        TLS + "  x-allowed-cn: [a]\nx-client-cert-auth: true\nx-{side}-transport-security: {{client-cert-auth: true}}",
        CHECKED + "  allowed-cn: [a]\n  crl-file: crl.pem",
        CHECKED + "{start}client-cert-auth: true",
        CHECKED.replace("https://127.0.0.1:1", "http://127.0.0.1:2,https://127.0.0.1:1"),
        TLS + "  trusted-ca-file: ca.pem\n  allowed-cn: [a]",
        HTTPS + "tls: &tls {{cert-file: a, key-file: b, client-cert-auth: true}}\n{side}-transport-security: *tls",
    ],
)
def test_a_healthy_file_that_resembles_these_starts(side, start, text):
    assert isinstance(started(text.format(side=side, start=start)), RunServer)


@SIDES
def test_a_flag_or_variable_beside_a_file_is_refused_unless_the_file_has_the_protection(side, start):
    variable = f"ETCD_{start.upper().replace('-', '_')}TRUSTED_CA_FILE"
    assert "in f, once" in refusal(TLS.format(side=side), f"--{start}client-cert-auth")
    assert variable in refusal(TLS.format(side=side), **{variable: "ca.pem"})
    assert isinstance(started(TLS.format(side=side), f"--{start}client-cert-auth=false", **{variable: ""}), RunServer)
    assert isinstance(started(CHECKED.format(side=side), f"--{start}client-cert-auth", **{variable: "x"}), RunServer)


def test_every_setting_that_lists_or_verifies_is_refused_beside_a_file():
    words = ("allowed", "trusted", "crl", "cert-auth", "whitelist", "password-")
    for setting in (each.setting for each in DECLARED if any(word in each.setting.name for word in words)):
        assert (
            "is ignored" in refusal("name: a", **{setting.variable.replace(".", "_"): "1"})
            if setting.flag
            else Request(setting.file_key, "1", 1).meant
        )


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("CLIENT_CERT_AUHT", "CLIENT_CERT_AUTH"),
        ("CLIENT_CRT_AUTH", "CLIENT_CERT_AUTH"),
        ("CLIENTCERT_AUTH", "CLIENT_CERT_AUTH"),
        ("PER_CLIENT_CERT_AUTH", "PEER_CLIENT_CERT_AUTH"),
        ("TRUSTED_CA_FILES", "TRUSTED_CA_FILE"),
        ("PEER_TRASTED_CA_FILE", "PEER_TRUSTED_CA_FILE"),
        ("HOST_WHITE_LIST", "HOST_WHITELIST"),
    ],
)
def test_a_misspelt_variable_is_refused_with_the_name_of_its_setting(typed, meant):
    found = refusal(None, **{f"ETCD_{typed}": "true"})
    assert ("is ignored" in found, f"spell it ETCD_{meant}," in found) == (True, True), found
    assert ("check no peer" in found) == meant.startswith("PEER")


@pytest.mark.parametrize("text", [None, "name: a"])
def test_the_variables_of_other_programs_are_no_requests(text):
    names = """CERT_PATH CLIENT_CERT_PATH PEER_CERT_PATH CLIENT_CERT_DATA CLIENT_CA_FILE CA_CERT CACERT CA_CERT_FILE
        CERT KEY AUTH CA_FILE PEER_CA_FILE CLIENT_CERT TRUSTED_CA CLIENT_AUTH CLIENT_AUTH_ENABLED CLIENT_AUTH_USER
        CERT_AUTH CLIENT_AUTH_PASSWORD CLIENT_CRT_FILE PEER_CRT_FILE CRT_FILE CLIENT_CA CLIENT_CA_CERT TLS_CA_FILE
        SSL_CA_FILE DATA DATA_PATH DATA_DISK CERT_DIR CA_DIR HOST HOSTS HOSTNAME HOST_LIST CLIENT_PORT
        CLIENT_PORT_2379_TCP_ADDR CLIENT_SERVICE_HOST PEER_SERVICE_PORT ROOT_PASSWORD ROOT_PASSWORD_FILE
        PASSWORD_FILE"""
    for name in names.split():
        command = started(text, **{f"ETCD_{name}": "/a"})
        assert isinstance(command, RunServer), command
        assert command.data_dir_choice == started(text).data_dir_choice, name


def test_a_line_without_indentation_may_have_belonged_to_the_peers():
    text = CHECKED.format(side="client") + TLS.format(side="peer") + "client-cert-auth: true"
    assert "below peer-transport-security" in refusal(text)


@pytest.mark.parametrize("key", ["listen-client-http-urls", "listen-metrics-urls"])
def test_any_listener_for_clients_counts(key):
    assert isinstance(started(CHECKED.format(side="client").replace("listen-client-urls", key)), RunServer)


def test_the_peers_of_a_list_are_judged_by_the_own_seat():
    text = CHECKED.removeprefix(HTTPS).format(side="peer") + "members: a=http://a:1,b=https://b:1,c=https://c:1"
    assert "would check no peer" in refusal(text)
    assert isinstance(started(text, host_name="b"), RunServer)
    assert isinstance(started(text, host_name="the-operators-laptop"), RunServer)


def test_the_clients_of_a_list_are_judged_once_their_urls_are_known():
    """The tutorial creates the certificates from the common part of the members' files."""
    text = CHECKED.removeprefix(HTTPS).format(side="client") + "members: a=http://a:1\n"
    assert isinstance(started(text, host_name="laptop"), RunServer)
    assert "would check no client" in refusal(text)
    assert "would check no client" in refusal(text + "listen-client-urls: http://0.0.0.0:2", host_name="laptop")


def test_allowed_peers_need_a_required_certificate_also_in_a_cluster_with_tls():
    text = TLS.format(side="peer") + "  allowed-cn: [b]\ninitial-cluster: b=https://b:1"
    assert "no certificate is required" in refusal(text)


def test_a_ca_also_serves_to_connect_to_peers():
    text = CERT.format(side="peer") + "  trusted-ca-file: ca.pem\n"
    assert isinstance(
        started(text + "  allowed-cn: [b]\ninitial-cluster: default=http://localhost:2380,b=https://b:1"), RunServer
    )
    assert isinstance(started(text + "  client-cert-auth: true\nproxy: 'on'"), RunOldProxy)


def test_a_password_setting_without_a_value_still_asks_for_authentication():
    key, variable = "initial-root-password-file", {"ETCD_INITIAL_ROOT_PASSWORD_FILE": ""}
    forms = [started(f"{key}:"), started(f"{key}: ''"), started(None, f"--{key}="), started(None, **variable)]
    forms += [started("name: a", f"--{key}="), started("name: a", **variable)]
    assert {each.config.own.initial_root_password_file for each in forms} == {NO_PASSWORD_FILE}
    assert started(f"{key}: p", **variable).config.own.initial_root_password_file == "p"
    assert started("name: a").config.own.initial_root_password_file == ""


def test_a_shortest_password_without_a_value_is_refused():
    assert "any length" in refusal("auth-password-characters-min:")
    assert "any length" in refusal(None, ETCD_AUTH_PASSWORD_CHARACTERS_MIN="")
    assert isinstance(started("auth-password-characters-min: 0"), RunServer)


@pytest.mark.parametrize("text", ["", " \n", "---\n", "null\n", "{}"])
def test_an_empty_file_is_refused_but_not_one_of_comments(text):
    assert "the file is empty" in refusal(text)
    assert isinstance(started(f"#name: a\n{text}"), RunServer)


@pytest.mark.parametrize("value", ['"*"', '["*"]', '["*", "*"]', "[]", '[""]', '" * "', '"*,"', '\n- "*"'])
def test_every_form_of_a_list_that_allows_all_hosts_is_accepted(value):
    assert isinstance(started(f"host-whitelist: {value}"), RunServer)
    assert isinstance(started("name: a", ETCD_HOST_WHITELIST="*, *"), RunServer)
    assert "is ignored" in refusal(f"host_whitelist: ['', a]\nhost-whitelist: {value}")


@pytest.mark.parametrize(("name", "encoding"), [("a", "utf-8"), ("\N{ROCKET}", "utf-8"), ("a", "utf-16-le")])
def test_a_misspelt_protection_is_refused_also_in_json_that_is_no_yaml(name, encoding, tmp_path):
    def parsed(**more):
        path = tmp_path / "actcd.json"
        path.write_text(json.dumps({"name": "a", "data-dir": str(tmp_path / name), **more}), encoding)
        return parse(["--config-file", str(path)], {})

    assert isinstance(parsed(), RunServer)
    refusal = parsed(**{"client-transport-security": {"client-cert-autth": True}})
    assert isinstance(refusal, RefuseCommandLine)
    assert "client-cert-autth is ignored" in "".join(refusal.lines)
