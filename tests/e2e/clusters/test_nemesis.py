"""Real servers under faults with reads, writes and watches: all responses must fit one history.

`make nemesis MINUTES=...` runs it for longer. tests/sim/test_history.py shows that the checks detect violations.
"""

from pathlib import Path

import pytest

from tests.e2e.harness import actcd, on_threads, with_grpcio
from tests.nemesis.run import run

pytestmark = pytest.mark.e2e

SECONDS = 20.0


@pytest.mark.long
@pytest.mark.timeout(300)
def test_guarantees_hold_under_faults(tmp_path: Path) -> None:
    """Under faults, responses are linearizable, no acknowledged write is lost, and watches are complete.

    All members are equal after the faults have ended. One of them has a thread for each actor.
    """
    verdict = run(tmp_path, programs=[actcd(), on_threads(), actcd()], seed=1, seconds=SECONDS, say=print)
    assert verdict.answered > 100, "a run without traffic shows nothing"
    assert verdict.revision > 30, "a run without writes shows nothing"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_guarantees_hold_in_a_cluster_with_threads_and_grpcio(tmp_path: Path) -> None:
    verdict = run(tmp_path, programs=[with_grpcio(on_threads())] * 3, seed=2, seconds=SECONDS, say=print)
    assert verdict.answered > 100
    assert verdict.revision > 30
