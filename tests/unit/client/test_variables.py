"""The source of a client's endpoints is also the source of its CA, certificate and login."""

import os

import pytest

from actcd.client.settings import read_settings
from tests.support.pki import Authority

LOGIN = {"ETCDCTL_USER": "root:sesame"}
LISTED = {"ETCDCTL_ENDPOINTS": "prod:1", **LOGIN}


@pytest.fixture
def read(monkeypatch):
    def settings(environ, endpoints=None, user=None, password=None, ca=None, cert=None, **more):
        for name in [each for each in os.environ if each.startswith("ETCD")]:
            monkeypatch.delenv(name)
        for name, text in environ.items():
            monkeypatch.setenv(name, text)
        return read_settings(endpoints, user, password, 1, 1, ca, cert, None, "", verify=True, **more)

    return settings


@pytest.mark.parametrize(
    ("environ", "code", "expected"),
    [
        ({}, {}, ("127.0.0.1:2379", "", "")),
        (LOGIN, {}, ("127.0.0.1:2379", "root", "sesame")),
        (LISTED, {}, ("prod:1", "root", "sesame")),
        ({**LISTED, "ETCD_ENDPOINTS": " "}, {}, ("prod:1", "root", "sesame")),
        ({**LISTED, "ETCD_ENDPOINTS": "prod:1"}, {}, ("prod:1", "root", "sesame")),
        ({**LOGIN, "ETCD_ENDPOINTS": "dev:1"}, {}, ("dev:1", "root", "sesame")),
        ({**LISTED, "ETCD_ENDPOINTS": "dev:1"}, {}, ("dev:1", "", "")),
        ({**LOGIN, "ETCDCTL_DISCOVERY_SRV": "prod", "ETCD_ENDPOINTS": "dev:1"}, {}, ("dev:1", "", "")),
        ({**LISTED, "ETCDCTL_DISCOVERY_SRV": "example.org"}, {}, ("example.org", "root", "sesame")),
        ({"ETCDCTL_USER": "a:b", "ETCDCTL_PASSWORD": "c"}, {}, ("127.0.0.1:2379", "a:b", "c")),
        ({"ETCDCTL_PASSWORD": "c"}, {}, ("127.0.0.1:2379", "", "")),
        ({**LISTED, "ETCDCTL_AUTH_JWT_TOKEN": "t"}, {}, ("prod:1", "", "t")),
        (LISTED, {"endpoints": "prod:1"}, ("prod:1", "", "")),
        (LISTED, {"srv_domain": "example.org"}, ("example.org", "", "")),
        (LISTED, {"user": "ann:own"}, ("prod:1", "ann", "own")),
        (LISTED, {"token": "own"}, ("prod:1", "", "own")),
        ({**LISTED, "ETCDCTL_INSECURE_TRANSPORT": "false"}, {}, ("https://prod:1", "root", "sesame")),
        ({**LISTED, "ETCDCTL_INSECURE_SKIP_TLS_VERIFY": "T"}, {}, ("https://prod:1", "root", "sesame")),
    ],
)
def test_a_login_goes_only_to_its_own_endpoints(read, environ, code, expected):
    found = read(environ, **code)
    assert (found.srv_domain or str(*found.endpoints), found.user, found.password or found.token) == expected
    assert found.verify


def test_any_credential_in_the_code_turns_off_all_of_the_environment_but_not_its_tls(read, tmp_path, monkeypatch):
    authority = Authority(tmp_path)
    authority.issue("root")
    files = {"CACERT": "~/ca.pem", "CERT": "~/root.pem", "KEY": "./root.key"}
    monkeypatch.chdir(tmp_path)
    environ = {"HOME": str(tmp_path), **LISTED, **{f"ETCDCTL_{name}": path for name, path in files.items()}}
    found = read(environ)
    assert [found.ca, found.cert, found.key] == [str(tmp_path / path[2:]) for path in files.values()]
    found = read(environ, ca=authority.pem)
    assert (found.cert, found.key, found.user) == (None, None, "")
    found = read(environ, user="ann:own")
    assert (found.ca, found.cert, str(*found.endpoints)) == (None, None, "https://prod:1")
    assert str(*read(environ, "dev:1").endpoints) == "dev:1"


def test_records_without_tls_get_no_login_if_commands_would_ignore_them(read):
    environ = {**LOGIN, "ETCDCTL_DISCOVERY_SRV": "example.org"}
    assert (read(environ).uses_tls, read({**environ, "ETCDCTL_INSECURE_DISCOVERY": "0"}).uses_tls) == (False, True)


def test_a_user_without_a_password_names_its_variable(read):
    with pytest.raises(ValueError, match="ETCDCTL_USER has no password"):
        read({"ETCDCTL_USER": "root"})


def test_a_password_in_the_code_is_not_for_the_user_of_the_environment(read):
    with pytest.raises(ValueError, match="a password belongs to a user"):
        read(LISTED, password="own")
