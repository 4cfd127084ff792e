"""A member serves its data with the protection that was asked for, or stops. `check-config` says so beforehand."""

import shutil
from contextlib import closing

import pytest

from actcd import Client
from actcd.client.errors import EtcdError
from tests.e2e.forked import run_command
from tests.e2e.harness import LONG_TIMEOUTS, START_TIMEOUT_S, actcd, wait_for
from tests.e2e.process.starts import Typed
from tests.e2e.releases import etcd
from tests.e2e.upgrades.released import COMMITS, release
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

PASSWORD_FILE = "initial-root-password-file"


@pytest.fixture
def member(tmp_path):
    with closing(Typed(actcd(), tmp_path)) as made:
        yield made


def test_a_misspelt_data_dir_does_not_start_an_empty_member(member, tmp_path):
    member.use({"data-dir": "data"}).value("kept")
    member.use({"data_dir": "data"}).assert_refused(f"no data in {tmp_path}/default.etcd", "data_dir, which names data")
    member.use({}, "--data-dir=data").assert_refused("--data-dir, which names data, is ignored")
    assert not (tmp_path / "default.etcd").exists()


@pytest.mark.extended
def test_an_ignored_data_dir_is_harmless_if_the_data_is_where_the_member_looks(member):
    assert member.use({}, ETCD_DATA_DIR="./default.etcd/").value("kept") is None
    assert member.use({"data_dir": "elsewhere"}).value() == "kept"
    assert member.use({"data-dir": "new"}, ETCD_DATA_DIR="without-data").value() is None
    assert member.use({"data-dir": "new"}, ETCD_DATA_DIR="default.etcd").value() is None


def test_an_ignored_data_dir_that_has_data_stops_a_member_whose_own_has_none(member, tmp_path):
    member.use({"data-dir": "real"}).value("kept")
    for settings, flags in (({}, ["--data-dir=real"]), ({"data_dir": "real"}, [])):
        member.use({"data-dir": "other", **settings}, *flags)
        member.assert_refused(f"no data in {tmp_path}/other", f"{tmp_path}/real has", "is ignored")
    member.use({"data-dir": "real"}).start()
    assert member.use({"data-dir": "other"}, "--data-dir=real").check()[0] == 1
    with closing(Typed(actcd(), tmp_path)) as other:
        assert other.use({"data-dir": "other"}, "--data-dir=real").check()[0] == 0, "another member runs there"


@pytest.mark.extended
def test_a_data_dir_in_the_home_folder_must_have_data(member, tmp_path):
    member.use({"data-dir": f"{tmp_path}/ann/data"}).value("kept")
    assert member.use({"data-dir": "~/data"}, HOME=f"{tmp_path}/ann").value() == "kept"
    member.use({"data-dir": "~/data"}, HOME=f"{tmp_path}/root").assert_refused(f"no data in {tmp_path}/root/data")


@pytest.mark.extended
def test_a_data_dir_that_is_named_like_a_variable_is_refused_unless_it_has_data(member, tmp_path):
    member.use({"data-dir": "${DATA}"}).assert_refused("not replaced")
    member.use({"data-dir": "./${DATA}"}).value("kept")
    assert member.use({"data-dir": "${DATA}"}).value() == "kept"


def test_a_changed_name_does_not_start_an_empty_member(member, tmp_path):
    member.use({"name": "old"}).value("kept")
    listed = {"name": "new", "members": f"new={member.peer_url}", "initial-advertise-peer-urls": None}
    for settings in ({"name": "new"}, listed):
        member.use(settings).assert_refused(f"no data in {tmp_path}/new.etcd", f"{tmp_path}/old.etcd may have")
    assert member.use({"name": "new", "data-dir": "old.etcd"}).value() == "kept"
    assert member.use({"name": "new"}).check()[0] == 1
    assert member.use({"name": "new", "data-dir": "new.etcd"}).check()[0] == 0


@pytest.mark.extended
def test_a_member_whose_data_is_in_its_working_directory_needs_its_data_dir(member, tmp_path):
    """The systemd unit has that working directory."""
    (tmp_path / "member/db").mkdir(parents=True)
    assert member.use({}).check()[0] == 0, "any project may have such folders"
    shutil.rmtree(tmp_path / "member")
    member.use({"data-dir": str(tmp_path)}).value("kept")
    member.use({}).assert_refused(f"no data in {tmp_path}/default.etcd", f"{tmp_path} may have")


@pytest.mark.extended
def test_a_cluster_on_this_machine_may_begin_beside_a_single_member(member):
    """The README runs `make run`, and then `make cluster`."""

    def check(host):
        seats = [f"a={member.peer_url}", f"b=http://{host}:1", f"c=http://{host}:2"]
        return member.use({"name": "a", "members": seats, "initial-advertise-peer-urls": None}).check()[1]

    member.use({"name": "a", "data-dir": "default.etcd"}).value("kept")
    assert "is valid" in check("127.0.0.1")
    assert "default.etcd may have" in check("192.0.2.1")
    member.use({"name": "a", "data-dir": "default.etcd"}).start()
    with Client(member.endpoint, timeout=START_TIMEOUT_S) as client:
        client.admin.add_member("http://127.0.0.1:1", learner=True)
    member.stop()
    assert "default.etcd may have" in check("127.0.0.1")


@pytest.mark.extended
def test_other_members_may_have_their_default_folders_in_the_same_place(member, tmp_path):
    member.use({"name": "a"}).start()
    with closing(Typed(actcd(), tmp_path)) as other:
        assert other.use({"name": "b"}).value() is None
    assert member.use({"name": "c"}).check()[0] == 1, "it is asked beside that very member"
    # At another address of this machine, a member has the same port.
    moved = f"http://127.0.0.2:{member.peer_port}"
    urls = dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), moved)
    assert member.use({"name": "c", **urls}).check()[0] == 0
    member.stop()
    assert member.use({"name": "c", **urls}).check()[0] == 1
    assert member.use({"name": "c", **urls, "initial-cluster": f"a={member.peer_url},c={moved}"}).check()[0] == 0


@pytest.mark.reference
def test_the_default_folder_of_an_etcd_counts_only_with_the_same_peer_port(member, tmp_path):
    with closing(Typed(etcd(), tmp_path)) as real:
        same = real.addresses()
        moved = {key: url.replace("127.0.0.1", "127.0.0.2") for key, url in same.items()}
        real.use({"name": "real"}).start()
        wait_for(lambda: member.use({"name": "new", **same}).check()[0] == 1, START_TIMEOUT_S, "the store is written")
        assert [member.use({"name": "new", **urls}).check()[0] for urls in ({}, moved)] == [0, 0]
        real.stop()
        assert [member.use({"name": "new", **urls}).check()[0] for urls in ({}, moved, same)] == [0, 1, 1]


@pytest.mark.parametrize("note", sampled(["", "\0\0", "a restore has replaced its cluster"], ""))
def test_any_mark_stops_a_member_until_a_new_cluster_is_forced(member, tmp_path, note):
    member.use({"data-dir": "data"}).value("kept")
    (tmp_path / "data/member/superseded").write_text(note)
    member.assert_refused("superseded keeps this member stopped")
    member.use({"data-dir": "data", "force-new-cluster": True}).value()
    assert member.use({"data-dir": "data"}).value() == "kept"


def test_an_empty_password_setting_serves_only_if_authentication_is_on(member, tmp_path):
    (tmp_path / "password").write_text("sesame")
    member.use({PASSWORD_FILE: None}).assert_refused("authentication is off")
    assert "ready to serve" not in member.log_tail()
    member.assert_refused("authentication is off")  # now with data
    member.use({PASSWORD_FILE: "password", "bcrypt-cost": 4}).start()
    member.stop()
    assert member.use({PASSWORD_FILE: ""}).check("--strict")[0] == 0
    member.start()
    with Client(member.endpoint, timeout=START_TIMEOUT_S) as client, pytest.raises(EtcdError, match="user name is"):
        client.get("key")


@pytest.mark.extended
def test_a_joining_member_with_an_empty_password_setting_follows_its_cluster(member, tmp_path):
    (tmp_path / "password").write_text("sesame")
    member.use({"name": "a", PASSWORD_FILE: "password", "bcrypt-cost": 4}).start()
    with closing(Typed(actcd(), tmp_path / "b")) as new:
        add = ["member", "add", "b", f"--peer-urls={new.peer_url}", f"--endpoints={member.endpoint}"]
        assert run_command([*add, "--user=root:sesame"], LONG_TIMEOUTS).returncode == 0
        cluster = {"initial-cluster": f"a={member.peer_url},b={new.peer_url}", "initial-cluster-state": "existing"}
        assert new.use({"name": "b", PASSWORD_FILE: "", **cluster}).check()[0] == 0
        new.start()


@pytest.mark.upgrade
@pytest.mark.parametrize("has_auth", [False, True])
def test_the_check_finds_the_refusals_beside_0_9_0(tmp_path, has_auth):
    (tmp_path / "password").write_text("sesame")
    with closing(Typed(release(COMMITS["0.9.0"]), tmp_path)) as old:
        old.use({"name": "old", PASSWORD_FILE: "password" * has_auth, "bcrypt-cost": 4}).start()
        login = {"user": "root", "password": "sesame"} if has_auth else {}
        with Client(old.endpoint, timeout=START_TIMEOUT_S, **login) as client:
            client.put("key", "kept")
            old.use({"name": "old", PASSWORD_FILE: ""})
            wait_for(lambda: old.check(program=actcd())[0] == (not has_auth), START_TIMEOUT_S, "the store is written")
            assert "old.etcd may have" in old.use({"name": "new"}).check(program=actcd())[1]
            assert client.get("key").text == "kept"
