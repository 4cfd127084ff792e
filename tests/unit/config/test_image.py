"""The defaults of the image, and Bitnami's variables."""

import pytest

from actcd.config.bitnami import CONFIG_FILE
from actcd.config.errors import ConfigError
from actcd.config.flags import read_flags
from actcd.config.image import Container
from actcd.config.load import SystemInfo, load, load_file
from actcd.daemon.bootstrap.root_password import STAYS_OPEN, read_root_password

ADDRESS = "--listen-client-urls=http://0.0.0.0:2379"
OPEN = "ALLOW_NONE_AUTHENTICATION=yes"


def machine(environ, volumes=(), files=None, working_dir="/"):
    files = files or {}

    def read_bytes(path):
        if path not in files:
            raise FileNotFoundError(path)
        return files[path].encode()

    container = Container(environ, frozenset({"/", "/var/lib/actcd", *volumes}), files.__contains__, working_dir)
    return SystemInfo(read_bytes, lambda: None, container=container)


def loaded(words="", **container):
    """*words* are flags and variables."""
    flags = [word for word in words.split() if word.startswith("-")]
    environ = dict(word.split("=", 1) for word in words.split() if word not in flags)
    return load(read_flags(flags), environ, machine(environ, **container))


@pytest.mark.parametrize(
    ("words", "container", "data_dir"),
    [
        ("", {}, "/var/lib/actcd"),
        ("ETCD_DATA_DIR=", {"working_dir": "/app", "volumes": ["/app"]}, "/var/lib/actcd"),
        ("--name=a", {"working_dir": "/app", "volumes": ["/app"], "files": {"/app/a.etcd/member": ""}}, "/app/a.etcd"),
        ("--data-dir=/flag", {}, "/flag"),
        ("ETCD_DATA_DIR=/variable", {}, "/variable"),
        ("ETCD_CFG_DATA_DIR=/variable", {}, "/variable"),
        ("", {"volumes": ["/bitnami"]}, "/bitnami/etcd/data"),
        ("", {"volumes": ["/bitnami/etcd/data"]}, "/bitnami/etcd/data"),
        ("", {"volumes": ["/bitnami/etcd"], "files": {"/var/lib/actcd/member": ""}}, "/var/lib/actcd"),
        ("", {"volumes": ["/default.etcd"]}, "/default.etcd"),
        ("ETCD_NAME_FILE=n", {"volumes": ["/var/lib/etcd"], "files": {"n": "a\r\n"}}, "/var/lib/etcd/a.etcd"),
        ("", {"files": {CONFIG_FILE: "data-dir: /file"}}, "/file"),
        ("--config-file=f", {"files": {"f": "# the defaults"}}, "/var/lib/actcd"),
        ("--config-file=f", {"files": {"f": "# the defaults"}, "working_dir": "/app"}, "default.etcd"),
    ],
)
def test_the_data_directory_follows_settings_then_data_then_volumes(words, container, data_dir):
    assert loaded(f"{words} {OPEN}", **container).config.member.data_dir == data_dir


@pytest.mark.parametrize(
    ("words", "host"),
    [("", "0.0.0.0"), ("--listen-client-urls=http://10.0.0.1:1", "10.0.0.1"), ("--config-file=f", "localhost")],
)
def test_it_listens_on_all_addresses_unless_a_flag_or_a_file_decides(words, host):
    assert loaded(f"{words} {OPEN}", files={"f": "# the defaults"}).config.member.listen_client_urls[0].host == host


@pytest.mark.parametrize("words", ["", "--name=a", "ETCD_LISTEN_CLIENT_URLS=", "ETCD_ADVERTISE_CLIENT_URLS=http://a:1"])
def test_the_default_address_is_refused_without_a_password(words):
    with pytest.raises(ConfigError, match=f"all addresses.* ETCD_ROOT_PASSWORD, or set {OPEN}"):
        loaded(words)


@pytest.mark.parametrize(
    "words",
    [
        OPEN,
        "ALLOW_NONE_AUTHENTICATION_FILE=yes",
        "ETCD_ROOT_PASSWORD=sesame",
        "ETCD_ROOT_PASSWORD_FILE=f",
        "--initial-root-password-file=f",
        "--listen-client-urls=http://0.0.0.0:2379",
        "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379",
        "ETCD_CFG_LISTEN_CLIENT_URLS=http://0.0.0.0:2379",
        "--config-file=f",
    ],
)
def test_a_password_a_permission_or_an_address_of_the_user_lets_it_start(words):
    files = {"f": "listen-client-urls: http://0.0.0.0:2379", "yes": "yes\n"}
    assert loaded(words, files=files).config.member.listen_client_urls[0].host == "0.0.0.0"


@pytest.mark.parametrize(
    ("words", "files"),
    [
        ("", {"/var/lib/actcd/member": ""}),
        (f"ALLOW_NONE_AUTHENTICATION=no {ADDRESS}", {"/var/lib/actcd/member": ""}),
        ("--initial-cluster-state=existing", {}),
        ("--name=a --members=a=http://a:2380", {}),
    ],
)
def test_a_member_that_may_have_authentication_is_refused_only_if_that_is_off(words, files):
    """InitialRootActor decides, as for an empty initial-root-password-file."""
    config = loaded(words, files=files).config
    assert not read_root_password(config)
    assert OPEN in STAYS_OPEN[config.own.initial_root_password_file]


def test_the_password_counts_beside_a_file_and_a_reload_finds_no_change(monkeypatch):
    monkeypatch.setenv("ETCD_ROOT_PASSWORD", "sesame\r")
    files = {CONFIG_FILE: "name: a"}
    found = loaded("ETCD_ROOT_PASSWORD=sesame ALLOW_NONE_AUTHENTICATION=yes", files=files)
    assert read_root_password(found.config).reveal() == "sesame"
    assert "sesame" not in repr(found)
    assert load_file(CONFIG_FILE, machine({"ETCD_ROOT_PASSWORD": "sesame"}, files=files)).config == found.config


@pytest.mark.parametrize(
    "words",
    [
        "ALLOW_NONE_AUTHENTICATION=no",
        "ETCD_ROOT_PASSWORD=",
        "ETCD_ROOT_PASSWD=sesame",
        "ETCD_START_FROM_SNAPSHOT=YES",
        "ETCD_DISASTER_RECOVERY=true",
        "ETCD_ON_K8S=1",
        "ETCD_CFG_CA_FILE=ca",
        "ETCD_CFG_CLIENT_CERT_AUTH=true --config-file=f",
        "ETCD_CLIENT_CERT_AUTH_FILE=missing",
    ],
)
def test_a_variable_about_access_or_data_is_not_ignored(words):
    with pytest.raises(ConfigError) as refused:
        loaded(words, files={"f": "# the defaults"})
    (fault,) = refused.value.faults
    assert str(fault).startswith(words.split("=")[0])
    assert "sesame" not in str(fault)


@pytest.mark.parametrize(
    "words",
    [
        'ALLOW_NONE_AUTHENTICATION="Yes" ETCD_ROOT_PASSWORD=',
        "ALLOW_NONE_AUTHENTICATION=no ETCD_INITIAL_ROOT_PASSWORD_FILE=f",
        "ETCD_START_FROM_SNAPSHOT=no ETCD_ON_K8S=false BITNAMI_DEBUG=true",
        "MYSQL_ROOT_PASSWORD=a DB_ROOT_PASSWORD=b TIDB_ROOT_PASSWORD_FILE=c ROOT_PASSWORD=d",
    ],
)
def test_harmless_variables_pass_silently(words):
    assert loaded(f"{words} {ADDRESS}").notes == loaded(ADDRESS).notes


@pytest.mark.parametrize("others", [{}, {"ALLOW_NONE_AUTHENTICATION": "yes"}])
@pytest.mark.parametrize("name", ["\ufeffETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD ", '"ETCD_ROOT_PASSWORD_FILE'])
def test_stray_characters_around_the_name_do_not_leave_the_member_open(name, others):
    environ = {name: "sesame", **others}
    with pytest.raises(ConfigError, match="remove the characters around the name") as refused:
        load(read_flags([]), environ, machine(environ))
    assert "sesame" not in str(refused.value)


def test_outside_the_image_the_password_is_left_to_the_scripts_of_bitnami():
    environ = {"ETCD_ROOT_PASSWORD": "sesame", "ETCD_ON_K8S": "yes"}
    outside = machine(environ)._replace(container=None)
    assert not load(read_flags([]), environ, outside).config.own.initial_root_password_file
