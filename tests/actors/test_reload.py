"""ReloadActor: a member follows its configuration file, however the file is replaced."""

import os
import shutil
import sys
from dataclasses import dataclass
from unittest.mock import Mock

import pytest

from actcd.actors.messages.seat import Waiting
from actcd.config.load import load_file
from actcd.daemon import unit_status
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.reload import POLL_INTERVAL_S, RECHECK_POLLS, ReloadActor, ReloadNow, followed_file
from actcd.extension import ExtensionActor, read_option_file
from actcd.services.tokens import jwt
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox
from tests.support.pki import Authority
from tests.unit.config.refusals import checked

FIRST = "name: one\ndata-dir: data\n"
REFUSED = "the configuration file is refused; the old values stay"
TLS = "listen-peer-urls: https://localhost:2380\n"
CANNOT_START = "this member could not start again"
REAL = object()
CAN_START = "this member could start again"
NEEDS_RESTART = "changed settings take effect at the next start"


class CheckHere:
    """Like FreshCheck, but in this process. tests/e2e/extensions/test_new_code.py has the real one."""

    def __init__(self, followed):
        self._followed, self.is_cancelled = followed, False
        followed.checks.append(self)

    def result(self):
        return (
            "; ".join(errors_of_check_config(self._followed))
            if self._followed.verdict is REAL
            else self._followed.verdict
        )

    def cancel(self):
        self.is_cancelled = True


class Followed:
    """A file in the layout of a ConfigMap, and the actor that follows it."""

    def __init__(self, folder):
        self.folder, self.path = folder, folder / "actcd.yaml"
        self.swap_link(FIRST)
        self.path.symlink_to("..data/actcd.yaml")
        self.dispatcher, self.observer = TestDispatcher(), FakeMailbox()
        self.checks, self.verdict = [], REAL
        self.file = followed_file(str(self.path), load_file(str(self.path), THIS_MACHINE), [])
        self.actor = self.dispatcher.spawn(
            ReloadActor,
            file=self.file._replace(check=lambda: CheckHere(self)),
            observers=[self.observer],
            later=self.dispatcher.later,
            logger=self.dispatcher.logger,
        )

    def swap_link(self, text):
        version = self.folder / f"..{len(list(self.folder.iterdir()))}"
        version.mkdir()
        (version / "actcd.yaml").write_text(text)
        (self.folder / "..next").symlink_to(version.name)
        (self.folder / "..next").replace(self.folder / "..data")

    def rename(self, text):
        (self.folder / "new").write_text(text)
        (self.folder / "new").replace(self.path)

    def overwrite(self, text):
        self.path.write_text(text)

    def save_on_windows(self, text):
        self.path.write_bytes(text.replace("\n", "\r\n").encode("utf-16"))

    def updates(self):
        """Return the updates since the last call, without those that only announce a check."""
        return [each for each in self.observer.take() if not each.is_checking]

    def poll(self, count=3):
        """Return the lines that are logged during *count* readings."""
        self.dispatcher.log.entries.clear()
        for _ in range(count):
            self.dispatcher.later.advance(POLL_INTERVAL_S)
            self.dispatcher.run()
        return self.dispatcher.log.entries


@pytest.fixture
def file(tmp_path):
    followed = Followed(tmp_path)
    assert (followed.poll(), followed.checks) == ([], []), "the files of the start need no check"
    return followed


@pytest.mark.parametrize("save", [Followed.swap_link, Followed.rename, Followed.overwrite, Followed.save_on_windows])
def test_a_setting_that_needs_a_restart_is_logged_once(file, save):
    save(file, FIRST + "snapshot-count: 5\n")
    assert [(line["event"], line["keys"]) for line in file.poll(6)] == [(NEEDS_RESTART, ["snapshot-count"])]
    assert file.updates() == []


def test_observers_get_new_limits_and_the_other_settings_of_the_start(file):
    file.rename(FIRST + "snapshot-count: 5\nlimits: [{prefix: a, keys: 1}]\n")
    file.poll(6)
    (update,) = file.updates()
    assert (update.config.member.snapshot_count, update.config.own.limits[0].name) == (10_000, "prefix a")


def test_a_file_that_is_being_written_is_not_loaded(file):
    file.path.unlink()
    assert file.poll(1) == []
    for text in ("", "name: [", "name: o"):
        file.overwrite(text)
        assert file.poll(1) == []
    file.overwrite(FIRST)
    assert file.poll() == []


@pytest.mark.parametrize(
    ("content", "error"),
    [
        (b"name: one\n\nsnapshot-count: many\n", 'found the text "many" (line 3)'),
        (b"name: one\nclient-transport-security:\n  auto-tls: 3\n", "(line 3)"),
        (b'{\n"name": "one",\n"snapshot-count": []\n}', "(line 3)"),
        (b"name: one\nsnapshot-count: [\n", "yaml: line 2"),
        (b"\n", "the file is empty"),
        (b"name: \xff", "not UTF-8"),
        (None, "no such file"),
    ],
)
def test_a_bad_file_is_logged_once_with_its_cause(file, content, error):
    file.path.unlink()
    if content is not None:
        file.path.write_bytes(content)
    (line,) = file.poll(6)
    assert line["event"] == REFUSED
    assert error in line["error"]
    (refused,) = file.updates()
    assert error in refused.refusal
    file.overwrite(FIRST)
    file.poll()
    assert file.updates() == [refused._replace(refusal="")]


class Reader(ExtensionActor):
    @dataclass
    class Options:
        file: str

        def __post_init__(self):
            self.number = int(read_option_file(self.file))


def test_a_named_file_may_arrive_late_and_change_and_only_its_entry_is_loaded_again(file):
    def after(text):
        (file.folder / "late").write_text(text)
        file.poll(8)
        (update,) = file.updates()
        return update

    (file.folder / "early").write_text("0")
    entries = [{"actor": f"{__name__}:Reader", "options": {"file": str(file.folder / it)}} for it in ("early", "late")]
    file.rename(f"{FIRST}extensions: {entries}")
    assert [line["event"] for line in file.poll(12)] == [REFUSED]
    assert "late: No such file" in file.updates()[0].refusal
    updates = [after(text) for text in ("1", "2", "two", "3")]
    assert [(it.extensions[1].options.number, bool(it.refusal)) for it in updates] == [(1, 0), (2, 0), (2, 1), (3, 0)]
    assert updates[0].extensions[0] is updates[-1].extensions[0]
    (file.folder / "late").unlink()
    file.poll(8)
    assert "late: No such file" in file.updates()[0].refusal


def test_a_module_is_found_beside_the_file_even_if_it_arrives_late(file, monkeypatch):
    monkeypatch.setattr(sys, "path", sys.path.copy())
    file.rename(FIRST + 'extensions: [{actor: "beside_the_file:Mine"}]')
    assert f"is installed, or in {file.folder}" in file.poll()[0]["error"]
    (file.folder / "beside_the_file.py").write_text("from actcd.extension import *\nclass Mine(ExtensionActor): ...")
    file.poll(4)
    del sys.modules["beside_the_file"]
    assert [each.name for each in file.updates()[-1].extensions] == ["Mine"]


def test_a_request_is_answered_at_once_even_without_a_change(file):
    file.dispatcher.tell(file.actor, ReloadNow())
    assert [line["changed"] for line in file.dispatcher.logged("reloaded the configuration file")] == [[]]
    assert len(file.dispatcher.later) == 1


def secured(folder):
    """Write a certificate and its key. Return the settings that name them, and another such pair."""
    authority = Authority(folder / "pki")
    first, second = authority.issue("first"), authority.issue("second")
    return f"{FIRST}peer-transport-security: {{cert-file: {first.pem}, key-file: {first.key}}}\n" + TLS, first, second


def errors_of_check_config(file):
    return [line.removeprefix("error: ") for line in checked(file.path).lines if "error" in line]


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        (TLS + "peer-transport-security: {cert-file: missing.pem, key-file: missing.key}", "open missing.pem"),
        ("initial-root-password-file: /dev/null", "is empty"),
        ("auth-token: jwt,priv-key=/missing/key,sign-method=RS256", "priv-key"),
        ("log-outputs: [/missing/log]", "does not exist"),
        ("members: other=http://127.0.0.1:1234", "is not in members"),
    ],
)
def test_a_fault_of_the_next_start_is_reported_as_by_check_config_and_new_limits_still_apply(file, line, cause):
    file.rename(f"{FIRST}{line}\nlimits: [{{prefix: a, keys: 1}}]\n")
    (logged,) = [each["error"] for each in file.poll(12) if each["event"] == CANNOT_START]
    (update,) = file.updates()
    assert cause in logged
    assert [update.refusal] == [logged] == errors_of_check_config(file)
    assert update.config.own.limits[0].name == "prefix a"
    file.rename(FIRST)
    file.poll()
    assert file.updates()[-1].refusal == ""


def test_a_certificate_without_its_key_is_a_fault_only_until_the_key_arrives(file):
    text, first, second = secured(file.folder)
    file.rename(text)
    file.poll(6)
    shutil.copy(second.pem, first.pem)
    file.poll(2)
    assert str(first.pem) in file.updates()[0].refusal
    shutil.copy(second.key, first.key)
    file.poll(2)
    assert [update.refusal for update in file.updates()] == [""]


def test_a_certificate_that_is_followed_by_its_key_at_once_is_no_fault(file):
    text, first, second = secured(file.folder)
    file.rename(text)
    file.poll(6)
    shutil.copy(second.pem, first.pem)
    assert file.poll(1) == []
    shutil.copy(second.key, first.key)
    assert (file.poll(6), file.updates()) == ([], [])


def test_a_password_file_that_is_deleted_later_is_a_fault(file):
    (password := file.folder / "password").write_text("sesame")
    file.rename(f"{FIRST}initial-root-password-file: {password}")
    file.poll(6)
    password.unlink()
    assert [line["event"] for line in file.poll(12)] == [CANNOT_START]
    password.write_text("sesame")
    assert [line["event"] for line in file.poll(12)] == [CAN_START]


def test_a_password_from_a_pipe_is_not_read_again(file):
    os.mkfifo(pipe := file.folder / "pipe")
    file.rename(f"{FIRST}initial-root-password-file: {pipe}")
    assert [line["event"] for line in file.poll(6)] == [NEEDS_RESTART]


def test_a_password_from_an_inherited_descriptor_is_not_read_again(file):
    with (file.folder / "consumed").open("w+") as consumed:
        file.rename(f"{FIRST}initial-root-password-file: /dev/fd/{consumed.fileno()}")
        assert [line["event"] for line in file.poll(6)] == [NEEDS_RESTART]


def test_traffic_in_a_named_pipe_does_not_delay_a_reload(file):
    os.mkfifo(pipe := file.folder / "pipe")
    file.rename(text := f"{FIRST}initial-root-password-file: {pipe}\n")
    file.poll(6)
    file.rename(text + "limits: [{prefix: a, keys: 1}]")
    for _ in range(3):
        pipe.unlink()
        os.mkfifo(pipe)
        os.link(pipe, file.folder / f"kept{_}")  # so that each pipe has another inode
        file.poll(1)
    assert file.updates()[-1].config.own.limits


@pytest.mark.parametrize("is_members_user", [False, True])
def test_an_unwritable_log_is_a_fault_only_for_the_members_user(file, monkeypatch, is_members_user):
    (data := file.folder / "data").mkdir()
    monkeypatch.setattr(os, "access", lambda path, _mode: is_members_user and path == str(data))
    file.rename(f"data-dir: {data}\nlog-outputs: [{file.folder}/log]")
    assert bool(errors_of_check_config(file)) == is_members_user


@pytest.mark.parametrize("step", ["load_file", "stamps"])
def test_an_exception_in_the_check_is_a_fault_for_as_long_as_it_lasts(file, monkeypatch, step):
    file.rename(FIRST + "# changed")
    with monkeypatch.context() as patches:
        patches.setattr(f"actcd.daemon.reload.{step}", lambda *_: 1 / 0)
        assert [line["event"] for line in file.poll(12)] == [CANNOT_START]
    file.poll(RECHECK_POLLS + 2)
    assert [bool(update.refusal) for update in file.updates()] == [True, False]


def test_a_lasting_fault_parses_an_unchanged_key_once(file, monkeypatch):
    key = Authority(file.folder).issue("tokens").key
    monkeypatch.setattr(jwt, "load_pem_private_key", parse := Mock(wraps=jwt.load_pem_private_key))
    file.rename(f"{FIRST}auth-token: jwt,sign-method=ES256,priv-key={key}\ninitial-root-password-file: missing")
    assert CANNOT_START in [line["event"] for line in file.poll(20)]
    assert parse.call_count == 1


def test_new_limits_apply_at_once_and_the_member_is_not_safe_to_stop_until_the_check_ends(file):
    file.verdict = None
    file.rename(FIRST + "limits: [{prefix: a, keys: 1}]")
    file.poll(10)
    update = file.observer.take()[-1]
    assert (len(update.config.own.limits), update.is_checking, len(file.checks)) == (1, True, 1)
    file.verdict = ""
    file.poll(1)
    assert file.observer.take() == [update._replace(is_checking=False)]


def test_a_check_is_cancelled_by_a_newer_file_by_its_time_limit_and_by_the_stop(file):
    file.verdict = None
    for text in ("# one", "# two"):
        file.rename(FIRST + text)
        file.poll(2)
    assert file.poll(RECHECK_POLLS - 1) == []
    assert [each.is_cancelled for each in file.checks] == [True, False]
    assert "has not ended within 30 s" in file.poll(1)[0]["error"]
    file.poll(RECHECK_POLLS)
    file.dispatcher.stop(file.actor)
    assert [each.is_cancelled for each in file.checks] == [True, True, True]


def test_a_file_that_only_newer_modules_accept_needs_a_restart_and_does_not_prevent_it(file):
    file.verdict = ""
    file.rename(FIRST + "limits: [{prefix: a, keys: 1}]\nengine: of-a-later-release")
    assert [(line["event"], "engine" in line["reason"]) for line in file.poll(12)] == [(NEEDS_RESTART, True)]
    assert file.updates() == [], "it has neither a refusal nor new limits"


def test_a_change_between_the_start_and_the_first_reading_is_checked(tmp_path):
    file = Followed(tmp_path)
    file.verdict = "a module is broken"
    file.rename(FIRST + "# the same settings")
    assert [line["event"] for line in file.poll()] == [CANNOT_START]


def test_a_lasting_fault_costs_one_check_in_thirty_seconds_and_valid_files_none(file):
    for text, count in ((FIRST + "engine: none", 3), (FIRST, 1)):
        file.checks.clear()
        file.rename(text)
        file.poll(2 * RECHECK_POLLS + 4)
        assert len(file.checks) == count


def test_systemd_shows_a_wait_and_a_refusal_until_they_end(file, monkeypatch):
    status, sent = unit_status.UnitStatus(), []
    monkeypatch.setattr(unit_status, "notify_status", sent.append)
    status.tell(Waiting("b"))
    for text in ("", FIRST):
        file.rename(text)
        file.poll()
        status.tell(*file.updates())
    status.clear()
    file.rename("")
    (fault,) = errors_of_check_config(file)
    assert sent == ["waiting for b", f"waiting for b; could not start again: {fault}", "waiting for b", ""]


@pytest.mark.parametrize("text", ["# managed by ansible\n", "---\n# nothing\n", "Error: template failed\n"])
def test_a_file_that_loses_all_its_settings_is_refused_and_fails_a_strict_check(file, text):
    file.rename(good := FIRST + "limits: [{prefix: a, keys: 1}]")
    file.poll(6)
    file.updates()
    file.rename(text)
    assert [line["event"] for line in file.poll(RECHECK_POLLS + 6)] == [REFUSED]
    (update,) = file.updates()
    assert (len(update.config.own.limits), "no setting" in update.refusal) == (1, True)
    assert (checked(file.path).exit_code, checked(file.path, "--strict").exit_code) == (0, 1)
    file.rename(good)
    file.poll(6)
    assert file.updates() == [update._replace(refusal="")]


def test_a_file_that_loses_its_data_dir_is_refused(file):
    """The next start would begin empty in the default folder."""
    file.rename("name: one\n")
    assert [line["event"] for line in file.poll(RECHECK_POLLS + 6)] == [REFUSED]
    (update,) = file.updates()
    assert "no data-dir any more" in update.refusal
    file.rename("name: one\ndata-dir: one.etcd\n")
    assert NEEDS_RESTART in [line["event"] for line in file.poll(6)]
    assert file.updates() == [update._replace(refusal="")]


def test_a_data_dir_that_names_the_default_folder_may_be_removed(tmp_path, monkeypatch):
    monkeypatch.setitem(globals(), "FIRST", "name: one\ndata-dir: ./one.etcd/\n")
    file = Followed(tmp_path)
    file.rename("name: one\n")
    assert REFUSED not in [line["event"] for line in file.poll(6)]


def test_a_member_that_has_started_with_only_comments_follows_its_file(tmp_path, monkeypatch):
    monkeypatch.setitem(globals(), "FIRST", "#name: default\n")
    file = Followed(tmp_path)
    file.rename("# edited\n")
    assert (file.poll(6), file.updates()) == ([], [])
