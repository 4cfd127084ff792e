"""Mixes of writing clients and the clusters that they use, derived from a seed."""

from dataclasses import dataclass
from random import Random

WRITES_PER_S_MAX = 40
"""Of one client. Costs are scaled up instead, so that a run needs few messages."""


@dataclass(frozen=True)
class Writer:
    member: int
    """0 is the leader."""
    cost_s: float
    """The time that a member needs to apply one write."""
    timeout_s: float | None
    size_bytes: int = 10
    workers: int = 0
    """A closed loop: each worker waits for its answer."""
    per_s: float = 0.0
    """An open loop: writes begin at this rate, whatever becomes of the earlier ones."""
    begins_s: float = 0.0
    lasts_s: float = 5.0
    connections: int = 1
    hides_timeout: bool = False
    """Whether it leaves after its timeout without sending a deadline, as clients of the JSON gateway do."""


@dataclass(frozen=True)
class Mix:
    writers: tuple[Writer, ...]
    syncs_s: tuple[float, ...] = (0.002,)
    """The duration of a sync of each member, the leader first."""
    distance_s: float = 0.0
    """Added to each message from and to the last member."""
    slowness: tuple[float, ...] = (1.0, 1.0, 1.0)
    """The factor by which each member needs longer to apply a write."""


def from_seed(seed):
    """Return a mix near the capacity. Of two seeds, one has an additional client that fails by its own impatience."""
    random = Random(f"mix {seed}")
    members = random.choice((1, 3, 3))
    syncs_s = [random.choice((0.002, 0.002, 0.02, 0.2)) for _ in range(members)]
    count = random.randint(2, 3)
    writers = [_writer(random, members, 0.9 / count) for _ in range(count)]
    if seed % 2:
        cost_s, share = random.choice((0.0, 0.01, 0.05)), random.choice((0.05, 0.3, 0.7))
        per_s = min(share / cost_s, WRITES_PER_S_MAX) if cost_s else 10
        writers.append(Writer(random.randrange(members), cost_s, random.choice((0.002, 0.05, 0.2)), per_s=per_s))
    return Mix(tuple(writers), tuple(syncs_s), random.choice((0.0, 0.0, 0.05, 0.15)) if members > 1 else 0.0)


def _writer(random, members, share_max):
    """Return a closed loop that keeps a backlog, or an open loop that takes at most *share_max* of the capacity."""
    kind = {
        "member": random.randrange(members),
        "timeout_s": random.choice((1.0, 2.0, 5.0, 5.0, 60.0, None)),
        "size_bytes": random.choice((10, 10, 4000, 30_000)),
        "begins_s": random.choice((0.0, 0.0, 1.0)),
        "connections": random.choice((1, 1, 8)),
    }
    if random.random() < 0.5:
        return Writer(cost_s=random.choice((0.025, 0.06)), workers=random.choice((1, 4, 16, 32)), **kind)
    per_s = random.choice((10, WRITES_PER_S_MAX))
    return Writer(cost_s=random.choice((0.01, 0.5, 1.0)) * share_max / per_s, per_s=per_s, **kind)
