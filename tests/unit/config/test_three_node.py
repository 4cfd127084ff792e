"""The three files of the example without a list form one cluster and share no port or directory."""

from __future__ import annotations

from pathlib import Path

import pytest

from actcd.config.load import SystemInfo, load_file
from actcd.config.validation import validate_bootstrap
from actcd.core.membership.member import Member

FOLDER = Path(__file__).resolve().parents[3] / "config" / "three-node"
MACHINE = SystemInfo(read_bytes=lambda path: Path(path).read_bytes(), default_host=lambda: None)
CONFIGS = [load_file(str(path), MACHINE).config for path in sorted(FOLDER.glob("*.yaml"))]


def test_there_are_three() -> None:
    """A cluster of two does not survive the loss of a member."""
    assert [config.member.name for config in CONFIGS] == ["node1", "node2", "node3"]


@pytest.mark.parametrize("config", CONFIGS, ids=lambda config: config.member.name)
def test_each_may_found_the_cluster(config: object) -> None:
    """A new user's first start must succeed."""
    found = next(each for each in CONFIGS if each is config)
    assert validate_bootstrap(found, lambda host: host) == ()


def test_all_derive_the_same_ids() -> None:
    """Members compute each other's ids from the initial cluster and its token, so all files must have the same."""
    founded = {
        tuple(
            Member.new(each.name, map(str, each.peer_urls), config.clustering.initial_cluster_token).id
            for each in config.clustering.initial_cluster
        )
        for config in CONFIGS
    }
    assert len(founded) == 1


def test_nothing_is_shared_on_one_machine() -> None:
    """Each member has its own directories and ports."""
    own = [
        (config.member.data_dir, *map(str, config.member.listen_client_urls), *map(str, config.member.listen_peer_urls))
        for config in CONFIGS
    ]
    places = [place for each in own for place in each]
    assert len(places) == len(set(places)) == 9
