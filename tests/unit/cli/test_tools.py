"""Common parts of all tools (command line, help, completion, progress), and the tools that need no server."""

from __future__ import annotations

import shutil
import subprocess
import sys
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from actcd.cli.command import BadArguments, Command, Invocation, Word
from actcd.cli.data.convert import KEPT_BBOLT
from actcd.cli.names import TOOL_NAMES
from actcd.cli.option import choice_option, duration_option, number_option, switch, text_option
from actcd.cli.parser import HelpWanted, read
from actcd.cli.tools import programs
from actcd.cli.tools.output import QUIET_S, ProgressLine, progress_line, table
from actcd.cli.tools.programs import EXIT_BAD_ARGUMENTS, EXIT_FAILED, TOOLS
from actcd.config.schema import DECLARED
from actcd.core.mvcc.index.saving import REBUILD_MARK, SAVED_INDEX, encode_index
from actcd.core.mvcc.key_encoding import APPLIED_INDEX, Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import NO_NODE, Entry, EntryType, HardState
from actcd.core.types import Index, Term
from actcd.daemon.bootstrap.datadir import DataDirectoryError, identify
from actcd.files.filesystem import PosixFileSystem
from actcd.files.unfinished import Unfinished
from actcd.proto.raft_internal_pb2 import DowngradeVersionTestRequest, InternalRaftRequest
from actcd.proto.rpc_pb2 import AuthUserAddRequest, PutRequest
from actcd.storage.leveldb import open_leveldb
from actcd.wal.codec import Metadata
from actcd.wal.log import WriteAheadLog
from tests.unit.cli.command_tree import walk

if TYPE_CHECKING:
    from pathlib import Path

TEXT = text_option("text", "a text", "nothing")
NUMBER = number_option("number", "a number")
WAIT = duration_option("wait", "a time", 2.0)
LOUD = switch("loud", "a switch")
HOW = choice_option("how", "a choice", ("simple", "json"), short="w")


def ignore(_given: Invocation) -> None:
    """Do nothing."""


WORDS = (Word("A", "first"), Word("B", "last", optional=True))
TOOL = Command("tool", "Do it.\n\nIn full.", ignore, WORDS, (TEXT, NUMBER, WAIT, LOUD, HOW))


def given(*arguments: str) -> Invocation:
    asked = read(TOOL, arguments)
    assert not isinstance(asked, HelpWanted)
    return asked[1]


@pytest.mark.parametrize(
    "arguments",
    [
        ["a", "--text=t", "--number=7", "--wait=1m", "--loud", "-w", "json", "b"],
        ["-text", "t", "-number", "7", "--wait", "60s", "-loud=true", "--how=json", "a", "b"],
        ["--text", "t", "-w=json", "--loud=1", "a", "--number", "7", "--wait=60s", "--", "b"],
    ],
)
def test_flags_are_read_as_etcds_tools_read_them(arguments: list[str]) -> None:
    """Scripts for etcdutl pass flags in all of these forms, before and after the arguments."""
    read_ = given(*arguments)
    assert (read_.words, read_[TEXT], read_[NUMBER], read_[WAIT], read_[LOUD], read_[HOW]) == (
        ("a", "b"),
        "t",
        7,
        60.0,
        True,
        "json",
    )


def test_defaults() -> None:
    """Help shows the defaults."""
    read_ = given("a")
    assert (read_.word(1), read_[TEXT], read_[NUMBER], read_[WAIT], read_[LOUD], read_[HOW]) == (
        "",
        "nothing",
        0,
        2.0,
        False,
        "simple",
    )


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ([], "'actcd tool' needs A [B], 0 given"),
        (["a", "b", "c"], "needs A [B], 3 given"),
        (["a", "--nope"], "unknown flag: --nope"),
        (["a", "--text"], "flag needs an argument: --text"),
        (["a", "--number=-1"], 'invalid argument "-1" for "--number" flag: expected a whole number'),
        (["a", "--number=²"], "expected a whole number"),
        (["a", "--wait=soon"], 'invalid argument "soon" for "--wait" flag'),
        (["a", "--loud=perhaps"], "expected true or false"),
        (["a", "-w", "xml"], "expected one of simple, json"),
    ],
)
def test_invalid_arguments_are_rejected(arguments: list[str], text: str) -> None:
    """A misread flag would do something else than intended. Each error names the flag and the reason."""
    with pytest.raises(BadArguments) as refused:
        read(TOOL, arguments)
    assert text in str(refused.value)


def test_every_tool_is_known_by_its_name() -> None:
    """The command line knows the names without importing the tools."""
    assert TOOLS.keys() == TOOL_NAMES
    assert all(tool.name == name for name, tool in TOOLS.items())


def test_a_tool_imports_no_other_tool() -> None:
    """Users wait for the imports, and `actcd cluster` alone needs 300 more modules than a restore."""
    code = "import sys; from actcd.cli.tools.programs import TOOLS; TOOLS['snapshot']; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert not {
        "asyncio",
        "yaml",
        "actcd.client.blocking.caller",
        "actcd.cli.cluster",
        "actcd.cli.cert",
        "actcd.cli.tools.dev",
    } & set(loaded)


@pytest.mark.parametrize("name", list(TOOLS))
def test_help_names_every_flag_and_word(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """In an emergency, operators may have nothing but the help. It exits with 0 and shows examples."""
    for command, words in walk(TOOLS[name], name):
        assert programs.run(TOOLS[name], [*words[1:], "--help"]) == 0
        text = capsys.readouterr().out
        assert text.startswith(f"Usage: actcd {' '.join(words)}")
        assert all(option.spelled() in text and option.meaning[:30] in text for option in command.options)
        assert all(word.name in text for word in command.words)
        assert all(each.name in text for each in command.commands)
        assert command.commands or "Examples:" in text


@pytest.mark.parametrize("name", sorted(TOOLS.keys() - {"dev"}))
def test_a_tool_without_arguments_names_the_missing_ones(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The name alone does nothing. The exit code is etcdctl's for invalid arguments."""
    assert programs.run(TOOLS[name], []) == EXIT_BAD_ARGUMENTS
    assert "needed" in (text := capsys.readouterr().err) or "needs" in text or "not set" in text


def completion(shell: str, capsys: pytest.CaptureFixture[str]) -> str:
    assert programs.run(TOOLS["completion"], [shell]) == 0
    return capsys.readouterr().out


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (["snap"], {"snapshot"}),
        (["snapshot", ""], {"save", "status", "restore"}),
        (["snapshot", "status", "x", "--write-out", "j"], {"json"}),
        (["snapshot", "status", "x", "--write-out", "=", "ta"], {"table"}),
        (["dump-log", "--wal"], {"--wal-dir"}),
        (["--listen-client-u"], {"--listen-client-urls"}),
        (["completion", "b"], {"bash"}),
        (["gateway", "st"], {"start"}),
        (["gateway", "start", "--ret"], {"--retry-delay"}),
        (["grpc-proxy", "start", "--tls-min-version", ""], {"TLS1.2", "TLS1.3"}),
        (["help", "gat"], {"gateway"}),
        (["ge"], {"get"}),
        (["lease", "gr"], {"grant"}),
        (["lease", "grant", "--endp"], {"--endpoints"}),
        (["get", "-w", "f"], {"fields"}),
        (["defrag", "--clu"], {"--cluster"}),
        (["defrag", "--data"], {"--data-dir"}),
        (["--initial-cluster-state", "e"], {"existing"}),
    ],
)
def test_bash_completes(line: list[str], expected: set[str], capsys: pytest.CaptureFixture[str]) -> None:
    """A real bash runs the script. It offers commands, flags and values in the right places."""
    words = " ".join(f"'{word}'" for word in ("actcd", *line))
    program = f"{completion('bash', capsys)}\nCOMP_WORDS=({words}); COMP_CWORD={len(line)}; _actcd\n"
    program += 'printf "%s\\n" "${COMPREPLY[@]}"'
    done = subprocess.run(["bash"], input=program, capture_output=True, text=True, check=True, cwd="/", timeout=20)
    assert done.stderr == ""
    assert expected <= set(done.stdout.split()) <= expected | {"--help"}


@pytest.mark.parametrize("shell", ["zsh", "fish"])
def test_scripts_of_other_shells_are_valid(shell: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The script has every command and flag, and an installed shell finds no error in it."""
    script = completion(shell, capsys)
    dashes = "-l " if shell == "fish" else "--"
    for declared in DECLARED:
        setting = declared.setting
        assert (f"{dashes}{setting.name}" in script) == setting.flag, setting
    for tool in TOOLS.values():
        for command, words in walk(tool, tool.name):
            assert " ".join(words) in script
            assert all(f"{dashes}{option.name}" in script for option in command.options)
    if shutil.which(shell):
        subprocess.run([shell, "-n"], input=script, text=True, check=True, timeout=20)


class FakeTerminal:
    """A terminal that records its text."""

    def __init__(self, *, is_terminal: bool) -> None:
        self.text = ""
        self._is_terminal = is_terminal

    def write(self, text: str) -> None:
        self.text += text

    def flush(self) -> None:
        pass

    def isatty(self) -> bool:
        return self._is_terminal


@pytest.mark.parametrize("is_terminal", [True, False])
def test_progress_is_shown_on_a_terminal_only(is_terminal: bool) -> None:
    """A person sees a line that is updated and cleared at the end. A log file or a pipe gets nothing."""
    now_s = [0.0]
    terminal = FakeTerminal(is_terminal=is_terminal)
    with ProgressLine(terminal, lambda: now_s[0]) as progress:
        progress("records", 5)
        assert terminal.text == "", "a short task shows no progress"
        now_s[0] += QUIET_S
        progress("records", 500)
        progress("records", 501)
    assert terminal.text == ("\r\x1b[K500 records, 1,000/s\r\x1b[K" if is_terminal else "")


def test_short_stages_do_not_postpone_the_progress() -> None:
    now_s = [0.0]
    terminal = FakeTerminal(is_terminal=True)
    progress = ProgressLine(terminal, lambda: now_s[0])
    for stage in ("bytes copied", "bytes hashed"):
        now_s[0] += QUIET_S / 2
        progress(stage, 500)
    assert "500 B hashed" in terminal.text


def test_the_progress_fits_into_one_row(monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", "60")
    terminal = FakeTerminal(is_terminal=True)
    ProgressLine(terminal, iter([0.0, QUIET_S]).__next__)("revisions written", 1_000_000, 3_000_000)
    assert len(terminal.text.removeprefix("\r\x1b[K")) == 59


def test_a_known_end_has_a_bar() -> None:
    """The line shows the progress, the speed and the remaining time."""
    assert progress_line("bytes", 250_000, 1_000_000, 0.5) == (
        "[#######.......................]  25%  250 kB, 500 kB/s, 2 s left"
    )
    assert progress_line("bytes", 2_000_000, 1_000_000, 0.5).startswith("[##############################] 100%")


def test_tables_are_etcdctls() -> None:
    """Scripts cut these columns."""
    assert table(("A", "LONG"), [("1", "2"), ("345", "x")], left=(1,)) == (
        "+-----+------+\n|  A  | LONG |\n+-----+------+\n|   1 | 2    |\n| 345 | x    |\n+-----+------+"
    )


@pytest.fixture
def member(tmp_path: Path) -> Path:
    """Return a data directory with a put and a new user in the log. Only the put is applied."""
    data_dir = tmp_path / "data"
    (data_dir / "member" / "snap").mkdir(parents=True)
    requests = [
        InternalRaftRequest(put=PutRequest(key=b"ke\ny", value=b"hush")),
        InternalRaftRequest(auth_user_add=AuthUserAddRequest(name="u", password="hush", hashedPassword="hush")),
    ]
    wal = WriteAheadLog.create(data_dir / "member" / "wal", PosixFileSystem(), Metadata(1, 7))
    entries = [
        Entry(Term(1), Index(number), EntryType.NORMAL, request.SerializeToString())
        for number, request in enumerate(requests, 1)
    ]
    wal.append(entries, HardState(Term(1), NO_NODE, Index(2)))
    wal.close()
    with closing(open_leveldb(data_dir / "member" / "db")) as backend:
        store = Store.open(backend)
        transaction = store.transaction()
        transaction.put(b"ke\ny", b"hush")
        transaction.end()
        store.advance(2, 1)
        store.flush(sync=True)
    return data_dir


@pytest.mark.parametrize("how", ["simple", "json", "table"])
def test_values_and_secrets_stay_out_of_a_dump(member: Path, how: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Dumps are sent by mail. They have values only on request, and never passwords. A key cannot break a line."""
    assert programs.run(TOOLS["dump-log"], [str(member), "-w", how]) == 0
    assert programs.run(TOOLS["dump-db"], ["iterate-bucket", str(member), "key", "-w", how]) == 0
    shown = capsys.readouterr().out
    assert "hush" not in shown
    assert "aHVzaA==" not in shown
    assert ("a2UKeQ==" if how == "json" else "ke\\ny") in shown
    assert programs.run(TOOLS["dump-log"], [str(member), "-w", how, "--values"]) == 0
    shown = capsys.readouterr().out
    assert shown.count("aHVzaA==" if how == "json" else "hush") == 1
    assert shown.count("<hidden>") == 2


@pytest.mark.parametrize(
    ("arguments", "count"), [(["--start-index=2"], 1), (["--end-index=2"], 1), (["--entry-type=put,txn"], 1), ([], 2)]
)
def test_a_part_of_the_log(member: Path, arguments: list[str], count: int, capsys: pytest.CaptureFixture[str]) -> None:
    """Logs are long, so they can be filtered by index and kind."""
    assert programs.run(TOOLS["dump-log"], [str(member), *arguments]) == 0
    assert f"{count} entries shown, of 2" in capsys.readouterr().out


@pytest.mark.parametrize("saved_index", ["intact", "damaged", "missing", "doubted"])
def test_a_store_with_any_saved_index_is_read_without_a_change(member, tmp_path, capsys, saved_index):
    """A member would delete the files that a kill has left, and the row of an unusable index."""

    def files():
        return {path: path.is_file() and path.read_bytes() for path in member.rglob("*")}

    assert programs.run(TOOLS["hashkv"], [str(member)]) == 0
    whole, folder = capsys.readouterr().out, member / "member" / "db"
    with closing(open_leveldb(folder)) as backend:
        store = Store.open(backend)
        name = backend.save_index(encode_index(store.key_index, store.compaction.finished), 0)
        backend.write([(SAVED_INDEX, name), (REBUILD_MARK, b"" if saved_index == "doubted" else None)])
    for left in ("index-unfinished.keys", "index-0000000a.keys"):
        (folder / left).write_bytes(bytes(3 << 20))
    if saved_index == "damaged":
        (folder / name.decode()).write_bytes(b"damaged")
    elif saved_index == "missing":
        (folder / name.decode()).unlink()
    before = files()
    assert programs.run(TOOLS["hashkv"], [str(member)]) == 0
    assert capsys.readouterr().out == whole
    assert programs.run(TOOLS["snapshot"], ["save", str(tmp_path / "saved.db"), f"--data-dir={member}"]) == 0
    assert files() == before


def test_an_incomplete_store_is_rejected(member: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A member that was killed while it loaded a snapshot completes the store at its next start."""
    with closing(open_leveldb(member / "member" / "db")) as backend:
        backend.write([(APPLIED_INDEX, None)])
    assert programs.run(TOOLS["hashkv"], [str(member)]) == EXIT_FAILED
    assert "is incomplete: start its member" in capsys.readouterr().err


def storage_version(member: Path) -> bytes | None:
    with closing(open_leveldb(member / "member" / "db")) as backend:
        return Store.open(backend).bucket_get(Bucket.META, b"storageVersion")


def test_the_storage_version_goes_up_and_down(member: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """As in etcdutl migrate, 3.6 and later store the version, and 3.5 does not. An unknown version needs --force."""

    def migrate(version: str, *more: str) -> int:
        return programs.run(TOOLS["migrate"], [f"--data-dir={member}", f"--target-version={version}", *more])

    assert migrate("3.5") == 0
    assert capsys.readouterr().out == "storage version up-to-date: 3.5\n"
    assert migrate("3.7") == 0
    assert storage_version(member) == b"3.7.0"
    assert migrate("3.5") == 0
    assert storage_version(member) is None
    capsys.readouterr()
    assert migrate("3.9") == EXIT_FAILED
    assert 'version "3.9.0" is not supported' in capsys.readouterr().err
    assert migrate("3.9", "--force") == 0
    assert storage_version(member) == b"3.9.0"


def test_a_newer_log_prevents_a_downgrade(member: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """An older member would not understand the log, and so would diverge from the others."""
    wal, replay = WriteAheadLog.open(member / "member" / "wal", PosixFileSystem(), (Index(0), Term(0)))
    newer = InternalRaftRequest(downgrade_version_test=DowngradeVersionTestRequest(ver="3.6.0")).SerializeToString()
    wal.append([Entry(Term(1), Index(len(replay.entries) + 1), EntryType.NORMAL, newer)], None)
    wal.close()
    assert programs.run(TOOLS["migrate"], [f"--data-dir={member}", "--target-version=3.6"]) == 0
    assert programs.run(TOOLS["migrate"], [f"--data-dir={member}", "--target-version=3.5"]) == EXIT_FAILED
    assert "WAL contains newer entries" in capsys.readouterr().err
    assert storage_version(member) == b"3.6.0"


def test_a_torn_record_is_no_newer_entry(member: Path) -> None:
    """After a kill during a write, the member may be downgraded. Its next start would drop the torn record, too."""
    assert programs.run(TOOLS["migrate"], [f"--data-dir={member}", "--target-version=3.6"]) == 0
    wal, replay = WriteAheadLog.open(member / "member" / "wal", PosixFileSystem(), (Index(0), Term(0)))
    wal.append([Entry(Term(1), Index(len(replay.entries) + 1), EntryType.NORMAL, b"\x0a\x05hello" * 100)], None)
    wal.close()
    segment = max((member / "member" / "wal").glob("*.wal"))
    content = segment.read_bytes()
    torn_at = content.index(b"\x0a\x05hello") + 300
    segment.write_bytes(content[:torn_at] + bytes(len(content) - torn_at))
    assert programs.run(TOOLS["migrate"], [f"--data-dir={member}", "--target-version=3.5"]) == 0
    assert storage_version(member) is None


def test_force_ignores_an_unreadable_log(member: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A manual repair may have to change the version of the store first."""
    arguments = [f"--data-dir={member}", "--target-version=3.5"]
    assert programs.run(TOOLS["migrate"], [f"--data-dir={member}", "--target-version=3.6"]) == 0
    segment = min((member / "member" / "wal").glob("*.wal"))
    content = bytearray(segment.read_bytes())
    content[100] ^= 0xFF
    segment.write_bytes(content)
    assert programs.run(TOOLS["migrate"], arguments) == EXIT_FAILED
    assert "is corrupt at offset" in capsys.readouterr().err
    assert programs.run(TOOLS["migrate"], [*arguments, "--force"]) == 0
    assert storage_version(member) is None


def test_a_migration_in_place_may_be_interrupted_at_any_step(member: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Remains of an interrupted migration beside the current store are ignored."""

    def run(*words: str) -> str:
        assert programs.run(TOOLS[words[0]], list(words[1:])) == 0
        return capsys.readouterr().out

    before, folder = run("hashkv", str(member)), member / "member"
    shutil.copytree(folder / "db", member / "kept")
    remains = folder / Unfinished(member).path.name  # without its lock
    remains.write_bytes(b"half a file")
    assert "for etcd" in run("migrate", f"--data-dir={member}", "--to=etcd")
    assert not (folder / "db").exists()
    shutil.move(member / "kept", folder / "db")
    remains.mkdir()
    assert run("hashkv", str(member)) == before
    with pytest.raises(DataDirectoryError, match="--to actcd"):
        identify(member)
    assert "for actcd" in run("migrate", f"--data-dir={member}", "--to=actcd")
    assert run("hashkv", str(member)) == before
    assert sorted(path.name for path in folder.iterdir()) == ["db", KEPT_BBOLT, "lock", "snap", "wal"]
    assert list((folder / "snap").iterdir()) == []


def test_a_failed_migration_changes_nothing(member: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Without its log, the store does not belong to a member."""
    names = sorted(member.rglob("*"))
    arguments = [f"--data-dir={member}", "--to=etcd", f"--wal-dir={member / 'none'}"]
    assert programs.run(TOOLS["migrate"], arguments) == EXIT_FAILED
    assert "contains no log" in capsys.readouterr().err
    assert sorted(path for path in member.rglob("*") if path.name != "lock") == names


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["--target-version=3"], 'wrong target version format, expected "X.Y", got "3"'),
        (["--target-version=3.4"], 'target version "3.4" not supported. Minimal "3.5"'),
        ([], "one of --target-version and --to is needed"),
        (["--target-version=3.5", "--output-dir=x"], "--output-dir needs --to"),
    ],
)
def test_invalid_arguments_of_migrate(arguments: list[str], text: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The errors are etcdutl's, and come before anything is opened."""
    assert programs.run(TOOLS["migrate"], ["--data-dir=nowhere", *arguments]) == EXIT_BAD_ARGUMENTS
    assert text in capsys.readouterr().err


@pytest.mark.parametrize(
    "arguments",
    [
        ["hashkv", "{}"],
        ["dump-log", "{}"],
        ["dump-db", "list-bucket", "{}"],
        ["dump-db", "hash", "{}"],
        ["defrag", "--data-dir={}"],
        ["migrate", "--data-dir={}", "--target-version=3.6"],
        ["migrate", "--data-dir={}", "--to=actcd", "--output-dir={}.new"],
        ["snapshot", "status", "{}/none"],
    ],
)
def test_a_folder_without_data_is_rejected_and_unchanged(
    tmp_path: Path, arguments: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    """A mistyped path must neither be written to nor cause a traceback."""
    folder = tmp_path / "other"
    folder.mkdir()
    (folder / "precious").write_text("x")
    for path in (folder, tmp_path / "missing"):
        words = [word.format(path) for word in arguments]
        assert programs.run(TOOLS[words[0]], words[1:]) == EXIT_FAILED
        assert capsys.readouterr().err.startswith("Error: ")
    assert sorted(path.name for path in tmp_path.rglob("*")) == ["other", "precious"]


def test_defragmenting_etcds_data_is_rejected_with_advice(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Its file has another format, and etcd's own tool is available where etcd's data is."""
    (tmp_path / "member" / "snap").mkdir(parents=True)
    (tmp_path / "member" / "snap" / "db").write_bytes(b"bbolt")
    assert programs.run(TOOLS["defrag"], [f"--data-dir={tmp_path}"]) == EXIT_FAILED
    told = capsys.readouterr().err
    assert f"is etcd's: its store is the bbolt file {tmp_path}/member/snap/db" in told
    assert f"use 'etcdutl defrag --data-dir {tmp_path}'" in told
    assert (tmp_path / "member" / "snap" / "db").read_bytes() == b"bbolt"
