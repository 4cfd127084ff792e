"""The boundaries of the readers, and the rules that only some inputs have."""

import gzip
import io
import math
import os
import tarfile
from codecs import BOM_UTF8
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from actcd.cli.client.program import run as run_client
from actcd.cli.command import BadArguments
from actcd.cli.parser import read
from actcd.cli.serve.arguments import parse
from actcd.cli.serve.declarations import GRPC_PROXY, read_start
from actcd.cli.tools.programs import TOOLS, program
from actcd.cli.tools.programs import run as run_tool
from actcd.config.extensions import ExtensionEntry
from actcd.config.grpc_proxy import ProxyFlags
from actcd.config.reload import reload
from actcd.daemon.bootstrap.root_password import read_root_password
from actcd.daemon.embed import ConfigError, Node, StartError
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions
from actcd.extension import ExtensionActor
from actcd.extensions.backup import BackupActor
from actcd.inputs import files, paths
from actcd.inputs.kinds import Input
from actcd.inputs.passwords import PASSWORD_BYTES_MAX, BadPassword, read_password
from actcd.inputs.pasted import LONG_DASHES
from actcd.testing.seed import read_data
from tests.unit.cli.command_tree import walk
from tests.unit.inputs.listed import entries, loaded


@pytest.fixture(autouse=True)
def elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))


def test_only_the_path_itself_keeps_a_folder_named_tilde_in_use(tmp_path):
    """Another program's `./~` must not lead a member away from its data in the home folder."""
    Path("~/certs").mkdir(parents=True)
    assert paths.read_data_path("~/data") == f"{tmp_path}/home/data"
    Path("~/data").symlink_to("/on/a/volume/that/is/not/mounted")
    assert paths.read_data_path("~/data") == "~/data"


def test_a_folder_named_tilde_gives_way_once_its_content_has_moved(tmp_path):
    at_home = tmp_path / "home/data"
    Path("~/data/member").mkdir(parents=True)
    at_home.mkdir(parents=True)
    assert paths.read_data_path("~/data") == "~/data"
    Path("~/data/member").rename(at_home / "member")
    assert paths.read_data_path("~/data") == str(at_home)


@pytest.mark.parametrize("home", ["", "/", "/nonexistent"])
def test_an_account_without_a_home_keeps_the_folder_named_tilde(home, monkeypatch):
    monkeypatch.setenv("HOME", home)
    assert "home folder is not known" in paths.path_fault("~/no such data")
    Path("~/no such data").mkdir(parents=True)
    assert (paths.read_data_path("~/no such data"), paths.path_fault("~/no such data")) == (
        "~/no such data",
        "",
    )


@pytest.mark.parametrize(
    ("here", "at_home", "is_refused"),
    [
        ("", "", False),
        ("", "x/file", False),
        ("other/file", "", False),
        ("x/file", "", True),
        ("x/file", "x/file", True),
        ("x", "", True),  # perhaps the mount point of a volume
        ("x", "x/file", False),  # its content has moved
    ],
)
def test_another_path_is_always_at_home_but_refused_if_files_would_be_left_behind(tmp_path, here, at_home, is_refused):
    Path("~", here).mkdir(parents=True)
    Path("home", at_home).mkdir(parents=True)
    assert paths.read_path("~/x", is_written=True) == f"{tmp_path}/home/x"
    assert bool(paths.tilde_fault("~/x")) == is_refused
    assert not paths.tilde_fault("./~/x")


def test_an_account_without_a_home_does_not_leave_files_behind_in_the_root_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", "/")
    assert paths.read_data_path(f"~{tmp_path}") == str(tmp_path)
    assert "home folder is not known" in paths.tilde_fault(f"~{tmp_path}")


def test_a_file_that_goes_missing_is_no_changed_setting(tmp_path):
    text = "initial-root-password-file: password\nauth-token: jwt,sign-method=HS256,priv-key=password"
    Path("password").touch()
    running = loaded(text).config
    Path("password").unlink()
    assert reload(running, loaded(text).config, str(tmp_path)).need_restart == ()
    assert len(reload(running, loaded(text.replace("password\n", "other\n")).config, str(tmp_path)).need_restart) == 1


def test_a_pipe_can_be_read_again_and_another_pipe_has_its_own_content():
    for content in (b"one", b"two"):
        reading, writing = os.pipe()
        with open(reading):  # noqa: PTH123
            os.write(writing, content)
            os.close(writing)
            assert [files.read_bytes(f"/dev/fd/{reading}") for _ in range(2)] == [content, content]


def test_a_member_names_a_flag_with_a_long_dash_without_its_value():
    lines = parse(["\u2013user=root:hunter2", "get", "k"], {}).lines
    assert ("type --user again" in lines[0], "hunter2" in "".join(lines)) == (True, False)


def test_a_folder_named_tilde_that_cannot_be_searched_stays_in_use(tmp_path, monkeypatch):
    def lstat(path):
        if path not in searchable:
            raise FileNotFoundError if "/home/" in path else PermissionError

    monkeypatch.setattr(os, "lstat", lstat)
    searchable = {"~"}
    assert paths.read_data_path("~/data") == "~/data"
    searchable = set()  # not even the working directory, as after sudo in root's home folder
    assert paths.read_data_path("~/data") == f"{tmp_path}/home/data"
    searchable = {"/"}
    assert paths.read_data_path("~/data", paths.working_folder()).endswith("/~/data")


def test_a_missing_file_to_read_stays_as_typed():
    """`shown_path` would show a password that stands in place of its file, if it were below a folder."""
    assert loaded("initial-root-password-file: hunter2").config.own.initial_root_password_file == "hunter2"


def test_a_node_resolves_its_paths_where_it_was_created(tmp_path, monkeypatch):
    backups = {"actor": BackupActor, "options": {"folder": "backups"}}
    node = Node("~/data", settings={"wal-dir": "~/wal"}, extensions=[backups])
    try:
        monkeypatch.chdir("/")
        config = node.config()
    finally:
        node.close()
    assert (config.member.data_dir, config.member.wal_dir) == (f"{tmp_path}/home/data", f"{tmp_path}/home/wal")
    assert find_extensions(config.own.extensions)[0].options.folder == f"{tmp_path}/backups"


def test_paths_above_the_working_directory_do_not_depend_on_it(tmp_path):
    """A deployment deletes its old releases, while a member that was started in one of them uses a shared folder."""
    Path("releases/1").mkdir(parents=True)
    Path("password").touch()
    os.chdir("releases/1")
    text = """
        data-dir: ../../data
        wal-dir: ./..//../link/../wal
        initial-root-password-file: ../../password
        auth-token: jwt,sign-method=HS256,priv-key=../../password
        extensions: [{actor: "actcd.extensions.archive:ArchiveActor", options: {to: ../../archive, work-dir: ..}}]
    """
    config = loaded(text).config
    options = find_extensions(config.own.extensions)[0].options
    assert (config.member.data_dir, config.member.wal_dir) == (f"{tmp_path}/data", f"{tmp_path}/link/../wal")
    assert config.own.initial_root_password_file == f"{tmp_path}/password"
    assert (options.to, Path(options.work_dir)) == (f"{tmp_path}/archive", tmp_path / "releases")
    Path("../../password").unlink()
    assert reload(config, loaded(text).config, paths.working_folder()).need_restart == ()


@pytest.mark.parametrize(
    ("text", "meant"),
    [("../../../x", "/x"), ("..x/y", "/a/b/..x/y"), ("/c/../x", "/c/../x"), (".//x", "/a/b/x"), ("../x/", "/a/x/")],
)
def test_only_leading_steps_up_are_resolved(text, meant):
    assert paths.read_path(text, "/a/b", is_written=True) == meant


def test_a_path_stays_relative_if_the_working_directory_was_removed():
    Path("gone").mkdir()
    os.chdir("gone")
    Path("../gone").rmdir()
    assert loaded("data-dir: data").config.member.data_dir == "data"


def test_an_impossible_user_name_has_no_home():
    assert "home folder is not known" in paths.path_fault("~a\0b/x")


def test_a_seed_file_that_is_no_text_is_named():
    Path("file").write_bytes(b"a: \xff")
    with pytest.raises(ValueError, match="file, line 1: it is not UTF-8"):
        read_data("file")


def test_a_file_may_reach_its_limit():
    Path("file").write_bytes(b"x" * (1 << 20))
    assert len(files.read_bytes("file", 1 << 20)) == 1 << 20
    assert len(files.read_rest(io.BytesIO(b"x" * (1 << 20)), "pipe", 1 << 20)) == 1 << 20
    Path("file").write_bytes(b"x" * ((1 << 20) + 1))
    for path in ("file", "/dev/zero"):
        with pytest.raises(OSError, match=f"the limit is 1,048,576 bytes: '{path}'"):
            files.read_bytes(path, 1 << 20)


def test_a_line_of_standard_input_has_a_limit(monkeypatch):
    monkeypatch.setattr(files, "DATA_BYTES_MAX", 5)
    lines = files.read_lines(io.BytesIO(BOM_UTF8 + b"a\nfour\nfive!\n"), "standard input")
    assert [next(lines), next(lines)] == [b"a\n", b"four\n"]
    with pytest.raises(OSError, match="too large"):
        next(lines)


PASSWORD = "s\u00e9 s\u010ame"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("form", ["{}", "{}\n", "{} \r\n", "\n\t{}\n\n", "{}\r"])
def test_one_file_gives_one_password(encoding, form):
    Path("file").write_bytes(form.format(PASSWORD).encode(encoding))
    assert read_root_password(loaded("initial-root-password-file: file").config).reveal() == PASSWORD
    with Path("file").open("rb") as piped:
        assert read_password(piped) == PASSWORD


def test_a_password_is_read_without_waiting_for_more():
    assert read_password(piped := io.BytesIO(b"a\nb\n")) == "a"
    assert piped.read() == b"b\n"


def test_a_password_has_a_limit():
    assert read_password(io.BytesIO(b"x" * PASSWORD_BYTES_MAX + b"\n"))
    for content in (b"x" * (PASSWORD_BYTES_MAX + 1), b"\n" * (PASSWORD_BYTES_MAX + 1)):
        with pytest.raises(BadPassword, match="more than 4096 bytes"):
            read_password(io.BytesIO(content))


@pytest.mark.parametrize(
    ("flag", "cause"),
    [("\u2013trusted-ca-file=ca.pem", "long dash"), ("--client-crl-file=crl.pem", "checks no client")],
)
def test_a_proxy_does_not_start_with_a_protection_that_it_would_ignore(flag, cause):
    start = ["start", "--cert-file=a.pem", "--key-file=a.key", flag]
    with pytest.raises(BadArguments, match=cause):
        read_start(GRPC_PROXY, ProxyFlags, start)
    assert read_start(GRPC_PROXY, ProxyFlags, [*start[:3], "--trusted-ca-file=ca.pem", "--client-crl-file=crl.pem"])


class Foreign(ExtensionActor):
    @dataclass(frozen=True)
    class Options:
        prefix: str = ""
        file: Path | None = None
        files: dict[str, frozenset[Path]] | None = None
        count: int | None = None
        share: float = 0.0
        either: int | str = 0


def foreign(**options):
    return find_extensions([ExtensionEntry(f"{__name__}:Foreign", options, working_dir="/work")])[0].options


def test_the_paths_and_numbers_of_any_extension_are_read_alike(tmp_path):
    assert (foreign(file="~/a").file, foreign(file="./s3:/a").file) == (tmp_path / "home/a", Path("s3:/a"))
    options = foreign(count="7", share="0.5", either="7", prefix="*")
    assert (options.count, options.share, options.either, options.prefix) == (7, 0.5, "7", "*")
    assert foreign(share=math.inf).share == math.inf


@pytest.mark.parametrize(
    "options",
    [{"file": "s3://a"}, {"files": {"a": ["a", "${B}"]}}, {"share": math.nan}, {"count": "1.5"}, {"count": True}],
)
def test_any_extension_is_refused_with_such_an_option(options):
    with pytest.raises(ExtensionLoadError, match=f"the option {next(iter(options))}"):
        foreign(**options)


def test_a_node_refuses_a_variable_in_its_paths_but_not_in_the_working_directory(tmp_path):
    Path("$HOME").mkdir()
    os.chdir("$HOME")
    with closing(Node("data", settings={"wal-dir": "./${WAL}"})) as node:
        assert node.config().member[1:3] == (f"{tmp_path}/$HOME/data", f"{tmp_path}/$HOME/${{WAL}}")
    for node in (Node("${DATA}"), Node(settings={"wal-dir": "s3://a"})):
        with closing(node), pytest.raises(ConfigError, match="-dir: "):
            node.start()
    with closing(Node("~/data")) as node, pytest.raises(StartError, match="write the whole path"):
        node.start()


def test_a_node_takes_a_path_object_as_it_is_unless_it_is_a_url(tmp_path):
    """Pathlib drops the `./` that forces a text."""
    backups = {"actor": BackupActor, "options": {"folder": Path("./a:b/$c")}}
    for given, meant in (("./w$x/e", "w$x/e"), (tmp_path / "w$x/e", "w$x/e"), ("~/w$x", "home/w$x")):
        with closing(Node(Path(given), settings={"wal-dir": Path("./${WAL}")}, extensions=[backups])) as node:
            config = node.config()
        assert [*map(Path, config.member[1:3])] == [tmp_path / meant, tmp_path / "${WAL}"]
        assert find_extensions(config.own.extensions)[0].options.folder == f"{tmp_path}/a:b/$c"
    with closing(Node(Path("s3://bucket/a"))) as node, pytest.raises(ConfigError, match="local folder"):
        node.config()


@pytest.mark.parametrize("name", ["etcdctl", "etcdutl", "actcd"])
def test_under_the_names_of_etcds_programs_no_path_or_prefix_is_refused(name, monkeypatch):
    monkeypatch.setattr("sys.argv", [f"/usr/bin/{name}"])
    for kinds, text in (
        ((Input.WRITTEN_PATH, Input.READ_PATH, Input.DATA_PATH), "backup:daily.db"),
        ((Input.PREFIX,), "/a/*"),
    ):
        for entry in (each for each in entries(*kinds) if each.place.startswith(("snapshot", "make-mirror"))):
            assert entry.give(text).value == (None if name == "actcd" else text), entry


def test_a_command_shows_a_refused_path_without_its_secrets():
    with pytest.raises(BadArguments, match=r" https://<redacted>@host/a\.db: a URL"):
        read(TOOLS["snapshot"], ["save", "https://joe:hunter2@host/a.db"])


def test_a_flag_with_a_long_dash_is_refused_by_every_command():
    for command, _ in list(walk(program(), "actcd"))[1:]:
        for name in (each.name for each in command.all_options if not command.commands):
            with pytest.raises(BadArguments, match=f"flag --{name} has a long dash .* or put -- before it"):
                read(command, [f"\u2013{name}=1"])


@pytest.mark.parametrize("dash", [*LONG_DASHES, "\u2014\u2014", "\u2013-"])
def test_only_a_word_that_is_a_flag_is_refused_for_its_dash(dash):
    (delete,) = (each for each in program().commands if each.name == "del")
    for word in (f"{dash}prefix", f"{dash}from{dash[0]}key", f"\u00a0{dash}prefix\r", "\u200b--prefix"):
        with pytest.raises(BadArguments, match="long dash"):
            read(delete, ["/a/", word])
    for words in (["/a/", "--", f"{dash}prefix"], ["/a/", f"{dash}prefixes"], ["/a/", " prefix"], ["/a/", dash]):
        assert read(delete, words)[1].word(1) == words[-1]


def tar_file():
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        archive.addfile(tarfile.TarInfo("snapshot.db"))
    return packed.getvalue()


@pytest.mark.parametrize("command", ["restore --data-dir=new", "restore --data-dir=new --skip-hash-check", "status"])
def test_what_is_given_in_place_of_a_snapshot_is_named(command, capsys):
    Path("folder").mkdir()
    Path("gz").write_bytes(gzip.compress(b"x" * 5000))
    Path("tar").write_bytes(tar_file())
    reading, writing = os.pipe()
    with open(reading), open(writing, "w"):  # noqa: PTH123
        for name, what in (("folder", "a folder"), ("gz", "gzip"), ("tar", "tar"), (f"/dev/fd/{reading}", "a pipe")):
            assert run_tool(TOOLS["snapshot"], [*command.split(), name]) == 1
            said = capsys.readouterr().err
            assert (what in said.partition("is not a snapshot")[2], "skip-hash" in said) == (True, False), said


def test_a_certificate_without_its_key_is_named(capsys):
    Path("cert.pem").write_text("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    assert run_client(["get", "k", "--cert=cert.pem", "--endpoints=unixs:///nowhere"], {})
    assert "cert.pem without a file for its key" in capsys.readouterr().err
