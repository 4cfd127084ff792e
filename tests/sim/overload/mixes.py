"""Mixes of writing clients and the clusters that they use, derived from a seed."""

from dataclasses import dataclass, replace
from math import inf
from random import Random

WRITES_PER_S_MAX = 40
"""Of one client. Costs are scaled up instead, so that a run needs few messages."""

TROUBLE_S = 5.0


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
    portion: int = 0
    """A batch job: it sends this many writes at once, and the next portion when nine tenths are done."""
    killed_after_s: float | None = None
    """It leaves each call after this time, whatever its deadline."""


@dataclass(frozen=True)
class Fault:
    kind: str
    """The member's store "stalls", its process "pauses", or it "takes over" the leadership."""
    member: int
    begins_s: float
    lasts_s: float


@dataclass(frozen=True)
class Mix:
    writers: tuple[Writer, ...]
    syncs_s: tuple[float, ...] = (0.002,)
    """The duration of a sync of each member, the leader first."""
    distance_s: float = 0.0
    """Added to each message from and to the last member."""
    slowness: tuple[float, ...] = (1.0, 1.0, 1.0)
    """The factor by which each member needs longer to apply a write."""
    faults: tuple[Fault, ...] = ()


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


def with_trouble(seed):
    """Return a load without an end, and the same load with clients and faults that end within TROUBLE_S."""
    random = Random(f"trouble {seed}")
    members = random.choice((1, 1, 3))
    syncs_s = (random.choice((0.002, 0.02, 0.2)),) * members  # equal, so that any leader serves the same load
    timeout_s, home = random.choice((1.0, 2.0, 5.0, 5.0)), random.randrange(members)

    def member():
        return random.choice((home, random.randrange(members)))

    # Closed loops use all the time of their member. The others are faster, or they could never make up for a pause.
    busy = member()
    slowness = tuple(1.0 if each == busy else 0.7 for each in range(members))
    application = Writer(home, 0.0005, timeout_s, per_s=random.choice((10, 20)), connections=random.choice((1, 8)))
    neighbours = [
        Writer(busy, 0.05, random.choice((60.0, None)), portion=round(8 * timeout_s)),
        Writer(busy, 0.05, 60.0, workers=round(6 * timeout_s)),
        Writer(busy, random.choice((0.0005, 0.01)), 0.08, workers=2),
        Writer(member(), 0.03, timeout_s, per_s=10),
    ]
    load = tuple(replace(each, lasts_s=inf) for each in (application, *random.sample(neighbours, random.randint(1, 2))))
    clients = [
        Writer(member(), 0.05, timeout_s, workers=random.choice((20, 140)), lasts_s=0.0, killed_after_s=0.2),
        Writer(member(), 0.075, random.choice((0.2, timeout_s)), per_s=40, lasts_s=3.0),
        Writer(member(), 0.05, random.choice((0.08, 0.5)), workers=8, lasts_s=3.0),
        Writer(member(), 0.15, random.choice((12.0, 30.0)), per_s=40, lasts_s=3.0),
    ]
    passing = [replace(each, begins_s=random.uniform(0, 2)) for each in random.sample(clients, random.randint(1, 2))]
    kinds = random.sample(("stalls", "pauses", "takes over"), random.randint(0, 2))
    faults = [Fault(kind, member(), random.uniform(0, 2), random.uniform(0.5, 3)) for kind in kinds]
    fresh = Mix(load, syncs_s, slowness=slowness)
    return fresh, replace(fresh, writers=(*load, *passing), faults=tuple(faults))


def _writer(random, members, share_max):
    """Return a closed loop that keeps a backlog, or an open loop that takes at most *share_max* of the capacity."""
    kind = {
        "member": random.randrange(members),
        "timeout_s": random.choice((1.0, 2.0, 5.0, 5.0, 15.0, 60.0, None)),
        "size_bytes": random.choice((10, 10, 4000, 30_000)),
        "begins_s": random.choice((0.0, 0.0, 1.0)),
        "connections": random.choice((1, 1, 8)),
    }
    if random.random() < 0.5:
        return Writer(cost_s=random.choice((0.025, 0.06)), workers=random.choice((1, 4, 16, 32)), **kind)
    per_s = random.choice((10, WRITES_PER_S_MAX))
    return Writer(cost_s=random.choice((0.01, 0.5, 1.0)) * share_max / per_s, per_s=per_s, **kind)
