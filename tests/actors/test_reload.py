"""ReloadActor: a member follows its configuration file, however the file is replaced."""

import pytest

from actcd.config.load import load_file
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.reload import POLL_INTERVAL_S, ConfigFile, ReloadActor, ReloadNow
from tests.actors.dispatcher import TestDispatcher
from tests.fakes import FakeMailbox

FIRST = "name: one\ndata-dir: data\n"
REFUSED = "the configuration file is refused; the old values stay"
NEEDS_RESTART = "changed settings take effect at the next start"


class Followed:
    """A file in the layout of a ConfigMap, and the actor that follows it."""

    def __init__(self, folder):
        self.folder, self.path = folder, folder / "actcd.yaml"
        self.swap_link(FIRST)
        self.path.symlink_to("..data/actcd.yaml")
        self.dispatcher, self.observer = TestDispatcher(), FakeMailbox()
        self.actor = self.dispatcher.spawn(
            ReloadActor,
            file=ConfigFile(str(self.path), load_file(str(self.path), THIS_MACHINE), THIS_MACHINE),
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
    assert followed.poll() == []
    return followed


@pytest.mark.parametrize("save", [Followed.swap_link, Followed.rename, Followed.overwrite, Followed.save_on_windows])
def test_a_setting_that_needs_a_restart_is_logged_once(file, save):
    save(file, FIRST + "snapshot-count: 5\n")
    assert [(line["event"], line["keys"]) for line in file.poll(6)] == [(NEEDS_RESTART, ["snapshot-count"])]
    assert file.observer.take() == []


def test_observers_get_new_limits_and_the_other_settings_of_the_start(file):
    file.rename(FIRST + "snapshot-count: 5\nlimits: [{prefix: a, keys: 1}]\n")
    file.poll(6)
    (update,) = file.observer.take()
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
    assert file.observer.take() == []


def test_a_request_is_answered_at_once_even_without_a_change(file):
    file.dispatcher.tell(file.actor, ReloadNow())
    assert [line["changed"] for line in file.dispatcher.logged("reloaded the configuration file")] == [[]]
    assert len(file.dispatcher.later) == 1
