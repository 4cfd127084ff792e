"""`actcd export` and `actcd import` at running members."""

import os
import pty
import shlex
import signal
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from actcd import Client
from actcd.cli.client import export, importing
from actcd.cli.client.connection import CommandClient
from actcd.cli.keys import present
from actcd.client import Put
from actcd.proto.rpc_pb2 import TxnRequest
from actcd.testing import Node
from tests.e2e.commands.client_runs import run_client
from tests.e2e.harness import LONG_TIMEOUTS, real_etcd
from tests.support.linux import needs_linux

pytestmark = pytest.mark.e2e

NOT_ATOMIC = "import is not atomic"


@pytest.fixture(scope="module")
def shared():
    with Node() as node:
        yield node


@pytest.fixture
def node(shared):
    shared.wipe()
    return shared


def run(member, line, stdin="", code=0):
    """Return the output of a command, and then its errors."""
    done = run_client(*shlex.split(line), stdin=stdin, ETCDCTL_ENDPOINTS=member.endpoint, **LONG_TIMEOUTS)
    assert done.returncode == code, done
    return done.stdout, done.stderr


def numbered(count, value="v"):
    return "".join(f"/a/{number:03}: {value}\n" for number in range(count))


def before_calls(monkeypatch, action):
    """Call *action* with each request of a command, before it is sent."""
    call = CommandClient.call
    monkeypatch.setattr(CommandClient, "call", lambda *given: (action(given[2]), call(*given))[1])


def after_the_preview(monkeypatch, action):
    monkeypatch.setattr(importing, "_confirm", lambda _: action())


@pytest.mark.parametrize("form", ["yaml", "json"])
def test_an_export_is_imported_below_another_prefix(node, form):
    keys = {b"mode": b"0700", b"text": b"a\n b\n", b"\xff\x1b\n": bytes(range(256)), b"empty": b""}
    for key, value in keys.items():
        revision = node.client.put(b"/a/" + key, value)
    node.put({"/b/mode": "0700", "/b/text": "old", "/b/surplus": "", "/b0": "outside", "/a0": "outside"})
    text, notes = run(node, f"export /a/ -w {form}")
    assert notes == f"exported 4 keys of revision {revision + 5}\n"
    line = "import - --prefix=/a/ --dest-prefix=/b/"
    before = node.revision
    preview, _ = run(node, f"{line} --prune --dry-run --yes --show-values", text)
    assert preview.splitlines()[:2] == ['+ /b/empty ""', '~ /b/text "old" -> "a\\n b\\n"']
    assert preview.splitlines()[3:] == ['- /b/surplus ""', "2 to add, 1 to change, 1 to delete, 1 unchanged"]
    assert preview.replace("\n", "").isprintable()
    assert "changed 3 keys in one transaction" in run(node, f"{line} --yes", text)[0]
    assert "changed 1 key in one transaction" in run(node, f"{line} --yes --prune", text)[0]
    assert run(node, f"{line} --prune", text) == ("0 to add, 0 to change, 0 to delete, 4 unchanged\n", "")
    assert (node.revision, node.client.get("/b/mode").version, node.dump("/b0")) == (before + 2, 1, {"/b0": "outside"})
    assert {os.fsencode(each.key)[3:]: each.value for each in node.client.range(prefix="/b/")} == keys
    run(node, "import - --prefix=/a/ --no-dest-prefix --yes", text)
    assert node.client.get("mode").text == "0700"
    assert "surplus" in run(node, f"export /b/ --rev={before}")[0]


def test_without_a_terminal_the_preview_has_only_keys(node):
    node.put({"/a/changed": "former", "/a/surplus": "pruned"})
    output, _ = run(node, "import - --prefix=/a/ --prune --yes", "/a/changed: newer\n/a/new: added\n")
    assert output.splitlines()[:3] == ["~ /a/changed", "+ /a/new", "- /a/surplus"]


def undo(output, *flags):
    """Run the command that an import has printed."""
    pipelines = [line.removesuffix(" &&") for line in output.splitlines() if line.startswith("  actcd ")]
    for export_line, import_line in (each.split(" | ") for each in pipelines):
        exported = run_client(*shlex.split(export_line)[1:], *flags, **LONG_TIMEOUTS)
        done = run_client(
            "import", "--yes", *flags, *shlex.split(import_line)[2:], stdin=exported.stdout, **LONG_TIMEOUTS
        )
        assert done.returncode == 0, (exported, done)


@pytest.mark.parametrize(
    ("flags", "text"),
    [
        ("--prefix=/a/ --prune", "/a/key: new\n/a/new: v\n"),
        ("--prefix=/a/ --dest-prefix=/empty/", "/a/key: v\n"),
        ("", "/a/key: new\n/b/new: v\nplain: v\n"),
        ("", "/a/k: v\n/a/k2: v\n"),
        ("", """'-it''s "a" *!/é': v\n'-it''s "a" *!/è': v\n"/${name}/\\n": v\n"""),
        ("", numbered(130)),
    ],
    ids=["pruned", "empty before", "no common prefix", "part of a name", "awkward", "not atomic"],
)
def test_the_printed_command_returns_to_the_state_before_an_import(node, monkeypatch, flags, text):
    node.put({"/a/key": "old", "/a/surplus": "old", "/a/k/below": "old"})
    with monkeypatch.context() as patch:
        after_the_preview(patch, lambda: node.put({"/a/t": "theirs"}))
        before, revision = node.dump() | {"/a/t": "theirs"}, node.revision + 1
        output, _ = run(node, f"import - {flags}", text)
    assert f"The revision before this import is {revision}." in output
    node.put(later := {"/other": "later"})
    undo(output)
    assert node.dump() == before | later


def test_the_exit_code_tells_drift_from_an_error(node, tmp_path):
    node.put(keys := {"/a/key": "v", "/a/surplus": "v"})
    line = "import - --prefix=/a/ --dry-run --exit-code"
    run(node, line, "/a/key: v\n")
    assert run(node, line, "/a/key: w\n", code=1) == ("~ /a/key\n0 to add, 1 to change, 0 to delete, 0 unchanged\n", "")
    run(node, f"{line} --prune --yes", "/a/key: v\n", code=1)
    run(node, line, "- a list\n", code=3)
    assert "absent" in run(node, f"import {tmp_path}/absent --dry-run --exit-code", code=2)[1]
    with node.refuse("Txn", "PERMISSION_DENIED"):
        run(node, line, "/a/key: v\n", code=2)
    assert node.dump() == keys


def test_the_cursors_of_extensions_are_touched_only_by_their_own_prefix(node):
    node.put(keys := {"/actcd/cursors/a": "2", "/actcd/cursors/b": "2", "/a": "v"})
    text, _ = run(node, "export /")
    assert "cursors" not in text
    run(node, "import - --prefix=/ --prune --yes", "/a: v\n/actcd/cursors/a: 1\n")
    assert node.dump() == keys
    assert run(node, "export /actcd/cursors/")[0].count("cursors") == 2
    run(node, "import - --prefix=/actcd/cursors/ --prune --yes", "/actcd/cursors/a: 1\n")
    assert node.dump() == {"/actcd/cursors/a": "1", "/a": "v"}


def test_keys_with_a_lease_are_touched_only_on_request(node):
    node.put({"/a/key": "v"})
    with node.client.lease(600) as lease:
        for key in ("/a/lock", "/a/service"):
            node.client.put(key, "held", lease=lease)
        text, notes = run(node, "export /a/")
        assert ("held" in text, "left out 2 keys with a lease" in notes) == (False, True)
        assert run(node, "export /a/ --leased")[0].count("held") == 2
        before, line = node.revision, "import - --prefix=/a/ --prune --yes"
        assert "keeping 2 keys with a lease" in run(node, line, text)[0]
        other = "/a/key: new\n/a/service: new\n"
        assert "~ /a/service has a lease" in run(node, line, other, code=1)[0]
        assert node.revision == before
        run(node, f"{line} --leased", other)
        assert node.dump() == {"/a/key": "new", "/a/service": "new"}
        assert node.client.get("/a/service").lease == lease.id


def test_a_dump_is_imported_without_its_leased_keys_unless_they_are_wanted(node):
    node.put({"/a/key": "v", "/a/empty": ""})
    with node.client.lease(600) as lease:
        node.client.put("/a/lock", "held", lease=lease)
        text, _ = run(node, "get /a/ --prefix -w json")
    line = "import - --prefix=/a/ --dest-prefix=/b/ --yes"
    assert "left out 1 key with a lease" in run(node, line, text)[1]
    assert node.dump("/b/") == {"/b/key": "v", "/b/empty": ""}
    assert run(node, f"{line} --leased", text)[1] == ""
    assert (node.dump("/b/lock"), node.client.get("/b/lock").lease) == ({"/b/lock": "held"}, 0)


@pytest.mark.parametrize(
    ("flags", "text", "code", "error"),
    [
        ("--prefix=/a/ --prune", "", 3, "standard input is empty"),
        ("--prefix=/a/ --prune --allow-empty", "", 3, "standard input is empty"),
        ("--prefix=/a/ --prune", "{}", 3, "the file has no keys"),
        ("", "/a/new: v\n/a/key: hal", 3, "ends within a line"),
        ("--prefix=/a/ --prune", "/a/new: v\n# a comm", 3, "ends within a line"),
        ("", "# actcd export:\n/a/new: v\n", 3, "line 2: the export is cut off"),
        ("", "/a/new: 1\n/a/b: 2\n/a/new: 1\n", 3, "line 3: the key /a/new is also in line 1"),
        ("", '{"/a/new": "1", "/a/new": "2"}', 3, "input: the key /a/new occurs twice"),
        ("--prefix=/a/", "/a/new: v\n/ab: v\n", 3, "line 2: the key /ab is not below the prefix /a/"),
        ("--prefix=/a/ --no-dest-prefix", "/a/: v\n", 3, "would be empty"),
        ("--prune", "/a/new: v\n", 128, "only below a prefix"),
        ("--prune --prefix=", "/a/new: v\n", 128, "only below a prefix"),
        ("--prune --prefix=/a/ --no-dest-prefix", "/a/new: v\n", 128, "only below a prefix"),
        ("--prefix=/a/ --dest-prefix=", "/a/new: v\n", 128, "--dest-prefix is empty"),
        ("--dest-prefix=/b --no-dest-prefix", "/a/new: v\n", 128, "exclude each other"),
        ("--prefix=/a/ --dest-prefix=/b", "/a/new: v\n", 128, "/a/new would become /bnew"),
        ("--prefix=/a/k --prune", "/a/k/new: v\n", 128, "would delete /a/key"),
        ("--exit-code", "/a/new: v\n", 128, "needs --dry-run"),
        ("-w json", "/a/new: v\n", 1, "unknown shorthand flag"),
        ("--hex", "/a/new: v\n", 1, "unknown flag"),
    ],
)
def test_a_bad_file_or_command_changes_nothing(node, flags, text, code, error):
    node.put({"/a/key": "v"})
    assert error in run(node, f"import - --yes {flags}", text, code)[1]
    assert node.dump() == {"/a/key": "v"}


def test_a_seeming_slip_is_made_on_request(node):
    node.put({"/d2/x": "v"})
    run(node, "import - --yes --prefix=/c/ --dest-prefix=/d --exact-prefixes", "/c/a: v\n")
    assert node.dump() == {"/d2/x": "v", "/da": "v"}
    run(node, "import - --yes --prefix=/d --prune --exact-prefixes", "/d/a: v\n")
    assert node.dump() == {"/d/a": "v"}


def test_a_large_import_names_the_remedy_for_a_value_that_is_too_large(node):
    error = run(node, "import - --yes", numbered(3) + f"/a/large: {'v' * 2_000_000}\n", code=1)[1]
    assert "wrote 3 of 4 keys. The keys that are listed above were not written: shorten the values that are" in error


def test_the_variables_of_refused_flags_are_ignored(node):
    assert "unknown flag: --hex" in run(node, "export /a/ --hex", code=1)[1]
    variables = {"ETCDCTL_ENDPOINTS": node.endpoint, "ETCDCTL_HEX": "true", "ETCDCTL_WRITE_OUT": "json"} | LONG_TIMEOUTS
    assert run_client("import", "-", "--yes", stdin="a: b\n", **variables).returncode == 0
    assert run_client("export", "a", **variables).stdout == '{\n  "a": "b"\n}\n'


@needs_linux
@pytest.mark.parametrize("size_bytes", [1, 500_000])
def test_a_full_output_is_reported_once(node, size_bytes):
    node.put({"/a/key": "v" * size_bytes})
    command = [sys.executable, "-m", "actcd.cli", "export", "/a/", f"--endpoints={node.endpoint}"]
    with Path("/dev/full").open("wb") as full:
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, env=os.environ | LONG_TIMEOUTS, check=False)
    assert (done.returncode, done.stderr.count(b"\n"), b"No space left" in done.stderr) == (1, 1, True)


def test_an_export_of_nothing_can_be_imported_and_prunes_on_request(node):
    text, _ = run(node, "export /a/")
    assert "0 to add" in run(node, "import - --prefix=/a/ --prune", text)[0]
    node.put({"/a/key": "v"})
    run(node, "import - --prefix=/a/ --prune --allow-empty --yes", text)
    assert node.dump() == {}


def test_a_missing_line_end_is_accepted_if_a_cut_would_do_no_harm_or_a_person_is_asked(node, monkeypatch):
    node.put({"/a/last": "v"})
    assert run(node, "import - --yes --prefix=/a/ --prune", "/a/first: v\n/a/last: v")[1] == ""
    after_the_preview(monkeypatch, lambda: None)
    run(node, "import -", "/a/last: new")
    assert node.dump() == {"/a/first": "v", "/a/last": "new"}


@pytest.mark.parametrize("is_piped", [False, True])
@pytest.mark.parametrize(("answer", "code"), [(b"Y\n", 0), (b"yes\n", 0), (b"\n", 1), (b"yo\n", 1), (b"\4", 1)])
def test_the_terminal_is_asked(node, tmp_path, monkeypatch, is_piped, answer, code):
    (tmp_path / "file").write_text("a: b\n")
    keyboard, descriptor = pty.openpty()
    with os.fdopen(keyboard, "wb", buffering=0) as typed, os.fdopen(descriptor) as terminal:
        typed.write(answer)
        if is_piped:
            monkeypatch.setattr(importing, "_TERMINAL", os.ttyname(descriptor))
        else:
            monkeypatch.setattr(importing, "sys", SimpleNamespace(stdin=terminal, stderr=sys.stderr))
        run(node, f"import {'-' if is_piped else tmp_path / 'file'}", "a: b\n", code)
    assert node.dump() == ({} if code else {"a": "b"})


def test_without_a_terminal_nothing_is_written(node, tmp_path, monkeypatch):
    (tmp_path / "file").write_text("a: b\n")
    monkeypatch.setattr(importing, "_TERMINAL", str(tmp_path / "absent"))
    for file, stdin in ((tmp_path / "file", "y\n"), ("-", "a: b\n")):
        preview, error = run(node, f"import {file}", stdin, code=1)
        assert ("+ a\n" in preview, "no terminal" in error, node.dump()) == (True, True, {})


@pytest.mark.parametrize("key", ["/a/000", "/a/001", "/a/surplus"], ids=["changed", "added", "deleted"])
def test_a_small_import_changes_nothing_if_one_of_its_keys_has_changed(node, monkeypatch, key):
    node.put(before := {"/a/000": "old", "/a/surplus": "old"})
    after_the_preview(monkeypatch, lambda: node.put({key: "theirs"}))
    output, _ = run(node, "import - --prefix=/a/ --prune", numbered(127), code=1)
    assert output.endswith(f"\nchanged since the preview: {key}\n")
    assert (NOT_ATOMIC in output, output.count("changed since")) == (False, 1)
    assert node.dump() == before | {key: "theirs"}


@pytest.mark.parametrize("count", [1, 200])
def test_a_key_that_appears_after_the_preview_is_not_pruned(node, monkeypatch, count):
    node.put({"/a/surplus": "v"})
    after_the_preview(monkeypatch, lambda: node.put({"/a/t": "theirs"}))
    run(node, "import - --prefix=/a/ --prune", numbered(count))
    assert (node.dump("/a/s"), node.dump("/a/t")) == ({}, {"/a/t": "theirs"})


def test_a_large_import_passes_a_changed_key_but_then_deletes_nothing(node, monkeypatch):
    node.put({"/a/surplus": "v"})
    line = "import - --prefix=/a/ --prune --yes"
    with monkeypatch.context() as patch:
        after_the_preview(patch, lambda: node.put({"/a/005": "theirs"}))
        output, error = run(node, line, numbered(200), code=1)
    assert output.endswith("changed meanwhile: /a/005\n")
    assert ("wrote 199 of 200 keys" in error, node.dump()["/a/005"], len(node.dump())) == (True, "theirs", 201)
    assert "1 to change, 1 to delete, 199 unchanged" in run(node, line, numbered(200))[0]


@pytest.mark.parametrize("code", [1, 5], ids=["outage", "signal"])
def test_an_interrupted_import_is_completed_by_running_it_again(node, monkeypatch, code):
    def interrupt(request):
        if isinstance(request, TxnRequest) and request.compare and request.compare[0].key == b"/a/128":
            node.refuse("Txn") if code == 1 else signal.raise_signal(signal.SIGINT)

    with monkeypatch.context() as patch:
        before_calls(patch, interrupt)
        assert "128 of 300 changes" in run(node, "import - --yes", numbered(300), code)[1]
    node.heal()
    assert "172 to add, 0 to change, 0 to delete, 128 unchanged" in run(node, "import - --yes", numbered(300))[0]
    assert len(node.dump()) == 300


@pytest.mark.parametrize(
    ("code", "error"),
    [("UNAVAILABLE", "All changes were made, or none"), ("RESOURCE_EXHAUSTED", "refused by the test")],
)
def test_other_errors_do_not_split_a_transaction(node, monkeypatch, code, error):
    after_the_preview(monkeypatch, lambda: node.refuse("Txn", code))
    output, errors = run(node, "import -", numbered(2), code=1)
    assert (error in errors, NOT_ATOMIC in output) == (True, False)


@pytest.mark.parametrize("is_etcd", [False, True])
def test_what_fits_the_default_limits_is_atomic_for_a_user_with_two_prefixes(make_server, is_etcd):
    server = make_server(real_etcd() if is_etcd else None, {"unsafe-no-fsync": True, "bcrypt-cost": 4})
    with Client(server.endpoint, timeout=60) as client:
        for name in ("root", "ann"):
            client.admin.add_user(name, "secret")
            client.admin.add_role(name)
            client.admin.grant_role(name, name)
        for prefix in ("/a/", "/z/"):
            client.admin.grant_permission("ann", "readwrite", prefix=prefix)
        client.admin.grant_permission("ann", "read", prefix="/r/")
        client.admin.enable_auth()
    line = "import - --yes --user=ann:secret"
    output, _ = run(server, line, "/a/new: v\n/z/new: v\n")
    undo(output, "--password=secret")
    assert ("secret" in output, "2 to add" in run(server, f"{line} --dry-run", "/a/new: v\n/z/new: v\n")[0]) == (
        False,
        True,
    )
    for text, is_atomic in (
        (numbered(127) + "/z/a: v\n", True),
        (numbered(129, "w"), False),
        (numbered(3, "x" * 522_000), True),
        (numbered(3, "y" * 525_000), False),
        (numbered(3, "z" * 800_000), False),
    ):
        output, _ = run(server, line, text)
        assert ("in one transaction" in output, NOT_ATOMIC not in output) == (is_atomic, is_atomic)
        assert "0 to add, 0 to change" in run(server, line, text)[0]
    assert "raise max-request-bytes" in run(server, line, numbered(1, "v" * 1_600_000), code=1)[1]
    for key, action in (("/b", "read"), ("/r/x", "write")):
        error = run(server, line, f"/a/new: v\n/a/next: v\n{key}: v\n/z/b: v\n/z/c: v\n", code=1)[1]
        assert f"permission denied (this user may not {action} {key})" in error
    assert "get that permission" in run(server, line, numbered(129, "u") + "/r/x: v\n", code=1)[1]
    assert "keys that begin with /a;" in run(server, "export /a --user=ann:secret", code=1)[1]
    assert "exported 129 keys" in run(server, "export /a/ --user=ann:secret")[1]


def test_the_limits_of_the_server_decide(monkeypatch):
    with Node(settings={"max-txn-ops": 500, "max-request-bytes": 20_000}) as node:
        before = node.revision
        assert "changed 300 keys in one transaction" in run(node, "import - --yes", numbered(300))[0]
        assert node.revision == before + 1
    with Node(settings={"max-txn-ops": 3}) as node:
        asked_at = []
        after_the_preview(monkeypatch, lambda: asked_at.append(len(node.dump())))
        assert "allows only smaller transactions" in run(node, "import -", numbered(20))[0]
        assert (asked_at, len(node.dump())) == ([0, 0], 20)


def test_a_refusal_says_what_was_written_and_quotes_the_value_only_on_request():
    options = {"prefix": "/a/", "schema": {"type": "integer"}}
    with Node(extensions=[{"actor": "actcd.extensions.schemas:SchemaActor", "options": options}]) as node:
        node.put(before := {"/a/surplus": "1"})
        line, wrong = "import - --yes --prefix=/a/ --prune", "/a/0: '\"secret: x\"'\n"
        output, error = run(node, line, numbered(5, "1") + wrong, code=1)
        assert "nothing was changed: SchemaActor refuses /a/0 (--show-values prints" in error
        assert ("secret" in output + error, node.dump()) == (False, before)
        assert "secret" in run(node, f"{line} --show-values", wrong, code=1)[1]
        output, error = run(node, line, numbered(130, "1") + wrong, code=1)
        assert "left out /a/0: SchemaActor refuses /a/0 (" in output
        assert "wrote 130 of 131 keys, and deleted 0 of 1. The keys that are listed above were not written, so" in error
        assert ("secret" in output + error, len(node.dump())) == (False, 131)
        assert "secret" in run(node, f"{line} --show-values", numbered(130, "2") + wrong, code=1)[0].splitlines()[-1]


def test_a_large_import_names_the_deletions_that_it_has_not_made(node, monkeypatch):
    node.put({"/a/surplus": "v", "/a/taken": "v"})
    after_the_preview(monkeypatch, lambda: node.put({"/a/taken": "theirs"}))
    output, error = run(node, "import - --prefix=/a/ --prune", numbered(130), code=1)
    assert output.endswith("changed meanwhile: /a/taken\n")
    assert "wrote 130 of 130 keys, and deleted 1 of 2. The keys that are listed above were not deleted: run" in error


@pytest.mark.parametrize("compactions_count", range(present.ATTEMPTS_MAX + 1))
def test_an_export_has_one_revision_or_prints_nothing(node, monkeypatch, compactions_count):
    monkeypatch.setattr(present, "_KEYS_PER_READ", 1)
    node.put({"/a/1": "0", "/a/2": "0"})
    values = iter(range(1, 99))

    def change(request):
        if request.revision:
            value = next(values)
            node.client.txn(then=[Put("/a/1", value), Put("/a/2", value)])
            if value <= compactions_count:
                node.client.compact(node.client.revision())

    before_calls(monkeypatch, change)
    fails = compactions_count == present.ATTEMPTS_MAX
    text, _ = run(node, "export /a/", code=int(fails))
    assert text == "" if fails else text.count(f'"{compactions_count}"') == 2


def test_an_export_that_is_too_large_for_an_import_says_so(node, monkeypatch):
    size_bytes = len(run(node, "export /a/")[0])
    for limit, warns in ((size_bytes, False), (size_bytes - 1, True)):
        monkeypatch.setattr(export, "DATA_BYTES_MAX", limit)
        assert ("import reads at most" in run(node, "export /a/")[1]) == warns
