"""actcd accepts each flag that the help of etcdctl 3.4 to 3.7 lists for a command."""

import re
import subprocess

import pytest

from actcd.cli.client import program
from actcd.cli.command import BadArguments
from actcd.cli.image.programs import actcd_arguments
from actcd.cli.names import is_for_client
from actcd.cli.parser import HelpWanted, read
from actcd.cli.tools.programs import TOOLS
from tests.e2e import releases
from tests.e2e.harness import etcd_tool

pytestmark = [pytest.mark.e2e, pytest.mark.reference]

NOT_COMPARED = {
    "check": "refused",
    "migrate": "in etcdctl 3.4 it converts v2 keys; ours is etcdutl's",
    **dict.fromkeys(("completion", "help", "options", "version"), "prints a fixed text"),
}
FLAG = re.compile(r"^ +(?:(-\w), )?(--\w[\w-]*)(=| \w)?", re.MULTILINE)
"""The short name, the name, and the beginning of a value, in either format of the help."""
VALUES = ("1", "1s", "json", "l", "ASCEND", "KEY")
"""Each flag that takes a value accepts one of these."""


def output_of(tool, *words):
    done = subprocess.run([tool, *words], env={"ETCDCTL_API": "3"}, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def commands_of(tool, *words):
    """Yield the words and the help of each command below *words*."""
    text = output_of(tool, *words, "--help")
    lists = "".join(re.findall(r"^[\w -]*commands:?\n((?:[ \t].*\n)+)", text, re.MULTILINE | re.IGNORECASE))
    names = {line.split()[0] for line in lists.splitlines()}
    if not names:
        yield words, text
    for name in sorted(names - NOT_COMPARED.keys()):
        yield from commands_of(tool, *words, name)


def is_accepted(*line):
    """Parse *line* as the link `etcdctl` does. A flag that wrongly takes a value swallows --help."""
    name, *rest = actcd_arguments(["etcdctl", *line, "--help"])
    try:
        return isinstance(read(program.load(name) if is_for_client([name, *rest]) else TOOLS[name], rest), HelpWanted)
    except BadArguments:
        return False


@pytest.mark.parametrize("release", ["3.4", "3.5.1", *releases.RELEASES])
def test_each_command_accepts_the_flags_of_etcdctl(release):
    older = {"3.4": releases.etcdctl_3_4, "3.5.1": lambda: etcd_tool("etcdctl")}
    tool = older[release]() if release in older else releases.tool("etcdctl", release)
    commands, shared = dict(commands_of(tool)), output_of(tool, "options")
    assert len(commands) > 40
    if "--data-dir" in commands["defrag",]:  # it selects another command of actcd
        commands["defrag", "--data-dir=data"] = commands["defrag",]
    refused = set()
    for words, text in commands.items():
        flags = {name: bool(value) for *names, value in FLAG.findall(text + shared) for name in names if name}
        assert (flags["--endpoints"], flags["-w"], flags["--hex"]) == (True, True, False), words
        for flag, has_value in flags.items():
            forms = [(f"{flag}={value}",) for value in VALUES] if has_value else [(flag,)]
            if not any(is_accepted(*words, *form) for form in forms):
                refused.add(" ".join([*words, flag]))
    assert sorted(refused) == []
