"""The cluster of the previous release's tutorial changes to the setting `certificates`, one member at a time."""

import subprocess
from contextlib import ExitStack, closing

import pytest
import yaml

from actcd import Client
from tests.e2e.client_writer import ClientWriter
from tests.e2e.forked import run_command
from tests.e2e.harness import ROOT, Server, actcd, reserve_neighbours
from tests.e2e.upgrades.released import PREVIOUS, release

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade]

SECTIONS = ("client-transport-security", "peer-transport-security", "initial-root-password-file")


def test_each_member_changes_while_a_client_writes(tmp_path):
    old, certs = release(PREVIOUS), tmp_path / "certs"
    page = subprocess.check_output(["git", "show", f"{PREVIOUS}:docs/tutorial.md"], cwd=ROOT, text=True)
    text = page.split("```yaml")[1].partition("```")[0].replace(" certs/", f" {certs}/")
    given = yaml.safe_load(text.replace(" root-password", f" {tmp_path}/root-password"))
    (tmp_path / "root-password").write_text("sesame")
    with ExitStack() as stack:
        ports = {name: stack.enter_context(reserve_neighbours()) for name in "abc"}
        listed = {"members": [f"{name}=https://127.0.0.1:{pair[1]}" for name, pair in ports.items()]}
        urls = {name: f"https://127.0.0.1:{pair[0]}" for name, pair in ports.items()}
        sections = {key: given[key] for key in SECTIONS}
        (common := tmp_path / "actcd.yaml").write_text(yaml.safe_dump(listed | sections))
        subprocess.run([*old.command, "cert", f"--config-file={common}", "--user=root"], cwd=tmp_path, check=True)

        def start(name, program, settings):
            member = stack.enter_context(closing(Server(program, tmp_path / name)))
            member.config = lambda: {"name": name, "data-dir": str(member.data_dir), **listed, **settings}
            member.launch()
            return member

        def wait():
            done = run_command(["cluster", "wait", f"--config-file={common}", "--timeout=2m"], {})
            assert done.returncode == 0, done

        def client(names):
            files = {"ca": certs / "ca.pem", "cert": certs / "users/root.pem", "key": certs / "users/root.key"}
            return Client([urls[name] for name in names], timeout=60, **files)

        members = {name: start(name, old, sections | {"listen-client-urls": urls[name]}) for name in urls}
        wait()
        with ClientWriter(lambda: "abc", client) as writer:
            for name, member in members.items():
                member.stop()
                start(name, actcd(), {"certificates": str(certs)})
                wait()
            writer.assert_nothing_is_lost()
