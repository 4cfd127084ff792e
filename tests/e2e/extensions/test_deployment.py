"""The guide's steps for a second version fail no write, and the log and the metrics alone show each fault."""

import json
import re
import shlex
from contextlib import closing

import pytest
import yaml

from actcd.client import InvalidRequest
from tests.e2e.extensions.helpers import ask, receiving
from tests.e2e.forked import run_command
from tests.e2e.harness import ROOT, wait_for
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = [pytest.mark.e2e, pytest.mark.long]

GUIDE = (ROOT / "docs/extensions.md").read_text().partition("### Deploy a second version")[2].partition("\n### ")[0]
# The tests of the examples put their own `counter` on the path of members, where it would hide this one.
GUIDE = re.sub(r"\bcounter(?=[.:])", "deployed", GUIDE)
INSTALL, RESTART, ENTRY_LINES, FINISH = (
    block.splitlines() for block in re.findall(r"^    ```\w+\n(.*?)    ```", GUIDE, re.DOTALL | re.MULTILINE)
)
ENTRIES = yaml.safe_load("\n".join(ENTRY_LINES))["extensions"]

FIRST = (ROOT / "examples/extensions/counter.py").read_text()
SECOND = f"""from dataclasses import dataclass
{FIRST}
    @dataclass(frozen=True)
    class Options:
        digits_max: int{{default}}

    @guard("/counters/")
    def not_too_long(self, write):
        if len(write.value) > self.node.options.digits_max:
            raise Refused("too many digits")

    @guard("written/")
    def check_the_load(self, write): ...
"""
FAULTY = """import threading
from actcd.extension import ExtensionActor

class Hanging(ExtensionActor):
    def setup(self):
        self.node.every(0.5, self.wait_for_the_receiver)

    def wait_for_the_receiver(self):
        threading.Event().wait()

class Uploader(ExtensionActor):
    def setup(self):
        self.node.every(0.5, self.upload)

    def upload(self):
        raise ConnectionRefusedError("the receiver is down")

class Planner(ExtensionActor):
    def setup(self):
        self.node.every(0.5, lambda: [item.json() for item in self.client.range(prefix="/plans/")])
"""


@pytest.fixture
def seats(tmp_path):
    with closing(Seats(tmp_path, {"extensions": [{"actor": "deployed:Counter"}]})) as seats:
        for name in "abc":
            # The writes of the load have to pass a guard of both versions.
            source = f'{FIRST}\n    @guard("written/")\n    def check_the_load(self, write): ...\n'
            (seats[name].directory / "deployed.py").write_text(source)
        seats.found()
        yield seats


def follow(lines, seat, module=""):
    """Run commands of the guide for *seat*. The test does the work of `install` and systemd itself."""
    for line in lines:
        words = shlex.split(
            line.replace("/etc/actcd/actcd.yaml", str(seat.file)).replace("stop a", f"stop {seat.name}")
        )
        if words[1] == "install":
            (seat.directory / words[-2]).write_text(module)
        elif words[1:] == ["systemctl", "restart", "actcd"]:
            assert seat.stop() in {0, -15}
            seat.launch()
        else:
            done = run_command(words[words.index("/opt/actcd/bin/actcd") + 1 :], {})
            assert done.returncode == 0, done.stdout + done.stderr


def set_entries(seats, entries, names="abc"):
    for name in names:
        seats[name].settings["extensions"] = entries
    seats.write_list("abc", to=names)


@pytest.mark.parametrize("default", [" = 20", pytest.param("", marks=pytest.mark.extended)])
def test_a_second_version_with_a_new_option_is_deployed_under_writes(seats, default):
    with seats.writing("abc") as (acknowledged, errors):
        if not default:
            set_entries(seats, ENTRIES)
        for name in "abc":
            follow(INSTALL, seats[name], SECOND.replace("{default}", default))
        follow(RESTART, seats["a"])
        shown = re.search(r"says `(.+?)`", GUIDE)[1]
        seats.wait_until(lambda status: shown in status["waitingFor"], "the status names the difference")
        waited = seats["b"].command("wait", "--timeout=1s")
        assert (waited.returncode, "complete" in waited.stdout) == (1, False)
        for name in "bc":
            follow(RESTART, seats[name])
        for name in "abc":
            set_entries(seats, ENTRIES, name)
        for name in "abc":
            wait_for(lambda name=name: refuses(seats, name, "1234567"), PATIENCE_S, f"{name} has the option")
        follow(FINISH, seats["a"])
        count = len(acknowledged)
        wait_for(lambda: len(acknowledged) > count, PATIENCE_S, "the writes go on")
    assert errors == []
    assert all(set(acknowledged) <= seats.values(name).keys() for name in "abc")


BROKEN_JOB = """
    def setup(self):
        self.node.every(0.1, self.upload)

    def upload(self):
        raise ConnectionRefusedError("a wrong address")
"""


@pytest.mark.extended
def test_the_first_failure_of_a_second_version_stops_its_rollout(seats):
    follow(INSTALL, seats["a"], FIRST + BROKEN_JOB)
    follow(RESTART, seats["a"])
    seats["a"].wait_for_log("a wrong address")
    seats.wait_until(lambda status: "same extensions" in status["waitingFor"], "a is back")
    wait_for(
        lambda: "at its last attempt" in seats["b"].command("wait", "--safe-to-stop=b", "--timeout=3s").stderr,
        PATIENCE_S,
        "b is needed",
    )


def refuses(seats, name, value):
    with seats.client(name) as client:
        try:
            client.put("/counters/orders", value)
        except InvalidRequest as error:
            return "Counter refuses" in str(error)
    return False


def lines_of(seat, event, extension=None):
    found = (json.loads(line) for line in seat.log_path.read_text().splitlines() if line.endswith("}"))
    return [line for line in found if line.get("event") == event and line.get("extension") == extension]


@pytest.mark.extended
def test_the_log_and_the_metrics_show_each_fault(seats, tmp_path):
    a = seats[seats.status()["leader"]]
    b, c = (seats[name] for name in "abc" if name != a.name)

    def found(seat, event, extension=None):
        wait_for(lambda: lines_of(seat, event, extension), PATIENCE_S, f"{seat.name} logs {event} for {extension}")
        return lines_of(seat, event, extension)[-1]

    with receiving(tmp_path, "/plans/") as receiver, seats.client() as client:
        receiver.status = lambda: 500
        client.put("/plans/checkout", "{step: 10}")
        (a.directory / "faulty.py").write_text(FAULTY)
        faulty = [*({"actor": f"faulty:{name}"} for name in ("Hanging", "Uploader", "Planner")), receiver.entry]
        set_entries(seats, [*a.settings["extensions"], *(each | {"per-member": True} for each in faulty)], a.name)
        (b.directory / "secrets.py").write_text(FAULTY)
        set_entries(seats, [*b.settings["extensions"], {"actor": "secrets:Planner"}], b.name)
        set_entries(seats, [], c.name)

        assert found(a, "extensions-differ")["reason"] == f"Counter is missing on {c.name}"
        assert "secrets.py is hidden by the installed module" in found(b, "config-file-refused")["error"]
        assert "/plans/checkout" in found(a, "extension-failing", "Planner")["error"]
        hang = found(a, "extension-failing", "Hanging")
        assert (hang["handler"], "faulty.py" in hang["stacktrace"]) == ("wait_for_the_receiver", True)
        assert "the receiver is down" in found(a, "extension-failing", "Uploader")["error"]
        assert "responded with 500" in found(a, "extension-failing", "WebhookActor")["error"]

        metrics = ask(a, "/metrics")[1]
        failing = set(re.findall(r'^actcd_extension_failing{extension="(\w+)"} 1', metrics, re.MULTILINE))
        assert failing == {"Hanging", "Uploader", "Planner", "WebhookActor"}
        assert f'Counter is missing on {c.name}"}} 1' in metrics
        assert b.metric("actcd_config_file_refused") == 1
        wait_for(lambda: f"Hanging of {a.name} hangs" in a.command("status").stdout, PATIENCE_S, "the status agrees")
