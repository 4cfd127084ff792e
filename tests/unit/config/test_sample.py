"""The generated sample file and the file that ``make run`` uses."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from actcd.config.file import read_file
from actcd.config.load import SystemInfo, load_file
from actcd.config.schema import DECLARED, Config
from tools.gensample import SAMPLE, sample

SINGLE_NODE = SAMPLE.with_name("single-node.yaml")


def machine_with(text: str) -> SystemInfo:
    return SystemInfo(read_bytes=lambda _path: text.encode(), default_host=lambda: None)


def uncommented() -> str:
    """Return the sample with every key set, as its header explains."""
    return re.sub(r"^#(?! \S|\n)", "", sample(), flags=re.MULTILINE)


@pytest.mark.parametrize("text", [sample(), uncommented()], ids=["as it is", "every key set"])
def test_sample_loads_as_the_defaults(text: str) -> None:
    """The sample shows the defaults, so it changes nothing, as it is or with all its keys set."""
    loaded = load_file("sample", machine_with(text.replace("\ncertificates: certs", "")))  # which needs a list
    example = "" if text == sample() else "initial-root-password-file: /etc/actcd/root-password"  # it has no default
    assert loaded.config == load_file("nothing", machine_with(f"# nothing\n{example}")).config
    assert not [note for note in loaded.notes if "key" in note.fields]


def test_sample_holds_every_key() -> None:
    values = read_file(uncommented().encode())
    assert values.by_name.keys() == {each.setting.name for each in DECLARED if each.setting.file_path}
    assert values.faults == ()


def test_single_node_file_loads_without_a_warning() -> None:
    """The first file that new users start causes no warnings."""
    loaded = load_file(str(SINGLE_NODE), SystemInfo(lambda path: Path(path).read_bytes(), lambda: None))
    assert loaded.notes == ()
    assert loaded.config.member.data_dir == "default.etcd"
    assert [(url.host, url.port) for url in loaded.config.member.listen_client_urls] == [("127.0.0.1", 2379)]
    assert [member.name for member in loaded.config.clustering.initial_cluster] == [loaded.config.member.name]


def test_defaults_are_a_config() -> None:
    """Config() has the defaults of the schema, before directories and URLs are derived."""
    assert Config().member.heartbeat_interval_ms == 100
    assert Config().own.engine == "native"
