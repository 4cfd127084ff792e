"""Configuration files, URLs and levels in the forms in which people write them, next to etcd 3.7.

Both read the table of `config_table.py`. The real etcd starts in a network of its own, where its default ports are
free.
"""

import json
import shutil
import subprocess
import tempfile
from pathlib import Path
from threading import Timer
from typing import Any

import pytest

from actcd.cli.serve.arguments import RefuseCommandLine, parse
from actcd.config.effective import effective_config
from actcd.config.load import SystemInfo
from tests.e2e.config_table import FILES, FLAGS, REFUSED
from tests.e2e.releases import missing, tool

pytestmark = pytest.mark.e2e

OWN_NETWORK = ("unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$0" "$@"')
COMPARED = (
    "name",
    "initial-cluster",
    "initial-cluster-token",
    "initial-advertise-peer-urls",
    "listen-peer-urls",
    "max-wals",
    "pre-vote",
    "quota-backend-bytes",
)
"""Settings that etcd logs at its start."""
START_TIMEOUT_S = 20.0
OUR_OWN = {
    "---\n": REFUSED,  # a failed template would start an open member without its data
    "quota-backend-bytes: '5'": {"quota-backend-bytes": 5},  # as templates write numbers
}
"""Files that actcd reads differently on purpose."""


def has_own_network() -> bool:
    """Whether this user can create a network namespace."""
    tools = shutil.which("unshare") and shutil.which("ip")
    return bool(tools) and subprocess.run([*OWN_NETWORK, "true"], check=False, capture_output=True).returncode == 0


def changes(settings: dict[str, Any] | None, defaults: dict[str, Any]) -> dict[str, Any] | None:
    """Return the settings that differ from the defaults; None for none at all."""
    if settings is None:
        return None
    changed = {name: settings[name] for name in COMPARED if settings[name] != defaults[name]}
    if settings["initial-cluster"] == f"{settings['name']}=http://localhost:2380":
        changed.pop("initial-cluster", None)  # derived from the name
    return changed


def read_by_us(arguments: list[str]) -> dict[str, Any] | None:
    read = parse(arguments, {}, SystemInfo(lambda path: Path(path).read_bytes(), lambda: None))
    return None if isinstance(read, RefuseCommandLine) else effective_config(read.config)


def read_by_etcd(arguments: list[str], folder: Path) -> dict[str, Any] | None:
    """Return the settings that etcd logs at its start; None if it exits before."""
    command = [*OWN_NETWORK, tool("etcd", "3.7"), *arguments]
    empty = tempfile.mkdtemp(dir=folder)  # with the data of an earlier start, etcd ignores some settings
    with subprocess.Popen(command, cwd=empty, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as started:
        timer = Timer(START_TIMEOUT_S, started.kill)
        timer.start()
        try:
            for line in started.stderr:
                if b'"msg":"starting an etcd server"' in line:
                    logged = json.loads(line)
                    lists = {name: ",".join(value) for name, value in logged.items() if isinstance(value, list)}
                    return logged | lists
        finally:
            timer.cancel()
            started.kill()
    return None


DEFAULTS = read_by_us([])


@pytest.mark.parametrize("text", FILES, ids=repr)
def test_a_file_has_the_settings_that_etcd_reads(text: str, tmp_path: Path) -> None:
    """Every form that etcd accepts is accepted with the same result, and every other form is refused."""
    (tmp_path / "etcd.yaml").write_bytes(text.encode())
    assert changes(read_by_us(["--config-file", str(tmp_path / "etcd.yaml")]), DEFAULTS) == (FILES | OUR_OWN)[text]


@pytest.mark.parametrize("flag", FLAGS)
def test_a_flag_has_the_value_that_etcd_reads(flag: str) -> None:
    """Empty values, capitals and URLs have the same meaning as for etcd."""
    assert changes(read_by_us([flag]), DEFAULTS) == FLAGS[flag]


@pytest.mark.reference
@pytest.mark.skipif(bool(missing("3.7")), reason=missing("3.7"))
@pytest.mark.skipif(not has_own_network(), reason="cannot create a network namespace")
def test_the_table_is_etcds(tmp_path: Path) -> None:
    """The real etcd reads each file and flag as the table says."""
    file = tmp_path / "etcd.yaml"
    cases = [(text, ["--config-file", str(file)], wanted) for text, wanted in FILES.items()]
    cases += [(flag, [flag], wanted) for flag, wanted in FLAGS.items()]
    defaults = read_by_etcd([], tmp_path)
    different = {}
    for text, arguments, wanted in cases:
        file.write_bytes(text.encode())
        if (found := changes(read_by_etcd(arguments, tmp_path), defaults)) != wanted:
            different[text] = found
    assert different == {}
