"""The release of etcd that a member reports."""

import re

import pytest

from actcd.config.schema import BY_NAME
from actcd.config.value_types import LEVEL
from actcd.core.version import CLUSTER_VERSION, RELEASES, SERVER_VERSION, release_of
from tests.tidy.sources import ROOT


@pytest.mark.parametrize("level", list(RELEASES))
def test_every_level_can_be_chosen(level: str) -> None:
    """YAML reads an unquoted level as a number. Each level has a release, which becomes the cluster version."""
    assert LEVEL.from_file(float(level)) == LEVEL.from_text(level) == level
    assert release_of(RELEASES[level]) == f"{level}.0"


def test_the_default_is_the_latest_release() -> None:
    """An upgrade enables the features of the new release."""
    assert RELEASES[str(BY_NAME["emulated-version"].setting.default)] == SERVER_VERSION
    assert release_of(SERVER_VERSION) == CLUSTER_VERSION


def test_each_level_reports_the_release_that_it_is_tested_against() -> None:
    modules = {path.parent.name: path.read_text() for path in ROOT.glob("tools/reference/*/go.mod")}
    tested = {level: set(re.findall(r"go\.etcd\.io/etcd/\S+/v3 v(\S+)", text)) for level, text in modules.items()}
    assert tested == {level: {release} for level, release in RELEASES.items()}
