"""The code in the documentation works: these tests extract and run it."""

from __future__ import annotations

import ast
import json
import os
import re
import subprocess
import sys
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from tests.e2e.harness import LONG_TIMEOUTS, ROOT, Server, actcd, etcd_tool, running, wait_for
from tests.e2e.installation.code_blocks import blocks

if TYPE_CHECKING:
    from pathlib import Path


pytestmark = pytest.mark.e2e


def named(document: str, name: str) -> str:
    """Return the block whose first line names the file *name*, followed by the blocks that continue it."""
    found = blocks(document, "python")
    first = next(block for block in found if block.startswith(f"# {name}\n"))
    return "\n\n".join([first, *(block for block in found if block.startswith(f"# {name}, continued\n"))])


TUTORIAL = "adding-an-extension.md"


def test_the_documents_show_the_tested_examples_of_extensions() -> None:
    in_tutorial = [(TUTORIAL, name) for name in ("counter.py", "janitor.py", "teams.py")]
    for document, name in (("../README.md", "counter.py"), *in_tutorial):
        assert named(document, name) == f"# {name}\n" + (ROOT / "examples" / "extensions" / name).read_text()


PARAMETER_TYPES = {
    "request": "extension.Request",
    "write": "extension.Write",
    "changes": "extension.Changes",
    "writes": "list[client.Put | client.Delete]",
    "etcd_cluster": "testing.Cluster",
    "etcd": "testing.Node",
    "position": "str",
    "team": "str",
    "data": "bytes",
}
TYPED_OPTIONS = """
from typing import assert_type
from actcd.client import Queue
from janitor import Janitor

def check(janitor: Janitor, queue: Queue) -> None:
    assert_type(janitor.node.options.keep, int)
    assert_type(queue.get(), bytes)
    assert_type(queue.get(timeout=1), bytes | None)
"""


def annotated(source: str) -> str:
    """Return *source* with annotations, as its reader would add them."""
    tree = ast.parse(f"from actcd import client, extension, testing\n{source}")
    for function in (each for each in ast.walk(tree) if isinstance(each, ast.FunctionDef)):
        for parameter in (each for each in function.args.args if each.arg != "self"):
            parameter.annotation = ast.Constant(PARAMETER_TYPES[parameter.arg])
        has_result = any(isinstance(each, ast.Return) and each.value for each in ast.walk(function))
        function.returns = ast.Constant("object" if has_result else None)
    return ast.unparse(tree)


@pytest.mark.extended
@pytest.mark.long
def test_the_examples_of_extensions_pass_strict_mypy_and_pyright_once_they_are_annotated(tmp_path: Path) -> None:
    pages = (TUTORIAL, "extensions.md", "reference/extension.md")
    sources = {block.split()[1]: block for page in pages for block in blocks(page, "python")}
    sources["mirror.py"] = (ROOT / "examples" / "extensions" / "mirror.py").read_text()
    for name, source in sources.items():
        (tmp_path / name).write_text(annotated(source))
    (tmp_path / "typed_options.py").write_text(TYPED_OPTIONS)
    check_types(tmp_path)
    (tmp_path / "pyrightconfig.json").write_text(json.dumps({"extraPaths": [str(ROOT)]}))
    command = [sys.executable, "-m", "pyright", "--pythonpath", sys.executable]
    offline = os.environ | {"PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}  # otherwise it asks for its newest version
    checked = subprocess.run(command, cwd=tmp_path, env=offline, capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout + checked.stderr


@pytest.mark.extended
@pytest.mark.long
def test_all_examples_pass_strict_mypy_apart_from_annotations_and_the_names_of_earlier_ones(tmp_path: Path) -> None:
    docs = ROOT / "docs"
    for path in (*docs.glob("*.md"), *docs.glob("reference/*.md")):
        page = str(path.relative_to(docs))
        for number, block in enumerate(blocks(page, "python")):
            named_file = re.match(r"# (\w+\.py)\n", block)
            name = named_file[1] if named_file else f"{re.sub(r'[-/.]', '_', page)}_{number}.py"
            (tmp_path / name).write_text(block)
    check_types(
        tmp_path, *(f"--disable-error-code={code}" for code in ("no-untyped-def", "no-untyped-call", "name-defined"))
    )


def check_types(folder: Path, *options: str) -> None:
    command = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", f"--cache-dir={folder / 'cache'}"]
    files = map(str, folder.glob("*.py"))
    checked = subprocess.run([*command, *options, *files], cwd=ROOT, capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout + checked.stderr


def test_the_tutorial_of_extensions_works(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its modules, configuration and commands work in a real process, and print what it shows."""
    for name in ("counter.py", "janitor.py", "announcer.py"):
        (tmp_path / name).write_text(named(TUTORIAL, name))
    settings: dict[str, Any] = yaml.safe_load("".join(blocks(TUTORIAL, "yaml")))
    settings |= {"initial-root-password-file": str(tmp_path / "root-password"), "log-level": "info", "bcrypt-cost": 4}
    session = blocks(TUTORIAL, "console")[0].splitlines()
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    subprocess.run(["sh", "-c", blocks(TUTORIAL, "sh")[0].splitlines()[0]], cwd=tmp_path, check=True)
    with running(Server(actcd(), tmp_path / "server", settings)) as server:
        script = [
            f'exec 2>&1; actcd() {{ "{sys.executable}" -m actcd --endpoints 127.0.0.1:2379 "$@"; }}',
            blocks(TUTORIAL, "sh")[1],
            *(f'echo "$({command[2:]} 2>&1)"' for command in session[::2]),
        ]
        commands = "\n".join(script).replace("--endpoints 127.0.0.1:2379", f"--endpoints {server.endpoint}")
        commands = re.sub(r"127\.0\.0\.1:2379\b", server.endpoint, commands)
        printed = subprocess.check_output(
            ["sh", "-c", commands], env=os.environ | LONG_TIMEOUTS, text=True, timeout=200.0
        )
        assert printed.splitlines()[4:] == session[1::2]
        wait_for(lambda: "a counter has changed" in server.log_path.read_text(), 20.0, "the change is announced")


@pytest.mark.extended
def test_the_examples_of_embedding_run(tmp_path: Path) -> None:
    """The one that serves until Ctrl-C gets a free port and a time limit."""
    program = "\n".join(blocks("embedding.md", "python"))
    program = program.replace("port=2379", "port=0").replace("wait_until_stopped()", "wait_until_stopped(0.1)")
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    printed = subprocess.check_output(
        [sys.executable, "-c", program], cwd=tmp_path, env=environment, text=True, timeout=100.0
    )
    assert re.fullmatch(r"127\.0\.0\.1:\d+\nstart number 1\nhttp://127\.0\.0\.1:\d+\n3 members\n", printed)


@pytest.mark.parametrize(
    ("document", "name", "options", "outcome"),
    [
        ("../README.md", "test_orders.py", [], "2 passed"),
        pytest.param("testing.md", "test_shop.py", [], "7 passed", marks=pytest.mark.extended),
        pytest.param(
            "testing.md",
            "test_shop.py",
            ["--etcd-binary", etcd_tool("etcd")],
            "5 passed, 2 skipped",
            marks=pytest.mark.extended,
        ),
        pytest.param(
            "testing.md",
            "test_stock.py",
            [],
            "AssertionError: the slow shop and the quick shop held the lock /locks/tea at",
            marks=pytest.mark.extended,
        ),
    ],
)
def test_the_fixtures_of_the_plugin_work(
    document: str, name: str, options: list[str], outcome: str, tmp_path: Path
) -> None:
    """The document's suite passes in any order, with warnings as errors, and also with a real etcd."""
    (tmp_path / name).write_text(named(document, name))
    ran = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-W", "error", name, *options],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=100.0,
        check=False,
    )
    assert outcome in ran.stdout, ran.stdout + ran.stderr


def test_the_recipe_for_certificates_works(tmp_path: Path) -> None:
    """The commands make files with which a member serves a client that has a certificate, and no other."""
    [recipe] = blocks("securing.md", "sh", "Certificates of your own")
    subprocess.run(["sh", "-ec", recipe], cwd=tmp_path, check=True, capture_output=True)
    files = {name: str(tmp_path / name) for name in ("ca.pem", "server.pem", "server.key", "ann.pem", "ann.key")}
    security = {"cert-file": files["server.pem"], "key-file": files["server.key"], "trusted-ca-file": files["ca.pem"]}
    server = Server(actcd(), tmp_path, {"client-transport-security": {**security, "client-cert-auth": True}})
    url = f"https://127.0.0.1:{server.client_port}"
    server.settings |= {"listen-client-urls": url, "advertise-client-urls": url}
    shown = (f"--cacert={files['ca.pem']}", f"--cert={files['ann.pem']}", f"--key={files['ann.key']}")
    try:
        server.launch()
        for arguments, exit_code in ((shown, 0), (shown[:1], 1)):
            command = [
                *actcd().command,
                f"--endpoints={url}",
                "--dial-timeout=20s",
                *arguments,
                "put",
                "greeting",
                "hello",
            ]
            assert subprocess.run(command, cwd=ROOT, check=False, capture_output=True).returncode == exit_code
    finally:
        server.close()
