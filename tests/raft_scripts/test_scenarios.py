"""Every scenario causes the events that are recorded in it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.raft_scripts.script import parse, run

SCENARIOS = sorted(Path(__file__).parent.glob("*.txt"))


@pytest.mark.parametrize("path", SCENARIOS, ids=lambda path: path.stem)
def test_scenario(path: Path, request: pytest.FixtureRequest) -> None:
    """The file describes the cluster's behaviour step by step, so a change of behaviour shows as a change of text."""
    text = path.read_text(encoding="utf-8")
    happened = "\n\n".join(block.text() for block in run(parse(text))) + "\n"
    if request.config.getoption("--rewrite", default=False):
        path.write_text(happened, encoding="utf-8")
    else:
        assert happened == text


def test_there_are_scenarios() -> None:
    """With a wrong path, the test above would have nothing to check."""
    assert len(SCENARIOS) > 15
