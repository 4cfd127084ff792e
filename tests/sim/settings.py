"""Settings of a run, derived from its seed: the size of the cluster, and the rates of faults.

Each seed disables some kinds of faults completely, because many bugs need one frequent fault rather than all faults
rarely.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from random import Random

SAFETY_S = 30.0
"""Duration of the phase with faults, in virtual seconds."""

FAULTS_PER_S = (0.2, 0.4, 0.8)
"""Total rate of faults.  A cluster that is never available cannot reveal anything."""

LIVENESS_S = 60.0
"""Time limit for the recovery after the faults have ended.  Elections, retries and leases take some time, but never
more."""


STALLS_SHARE = 0.3
"""Fraction of the seeds with disks that hang."""

BACKGROUND_SHARE = 0.6
"""Fraction of the seeds in which the kernel syncs the log in the background, as on most machines."""


THINKS_AMONG_MANY_S = 0.05
"""Lowest pause of clients with five members, where each request causes a message to every member."""

STRICT_SHARE = 0.3
CHANGING_SHARE = 0.3
"""Fraction of the seeds with several members in which the membership changes."""
SHRINKING_SHARE = 0.5


AUTHENTICATES_SHARE = 0.3
"""Fraction of the seeds with authentication."""


BATTERY_SHARE = 0.8
"""Fraction of the seeds in which machines know the date when they start."""


@dataclass(frozen=True, slots=True)
class Settings:
    """All settings that differ between seeds.  Rates are per virtual second, for the whole cluster."""

    members: int
    clients: int
    watchers: int
    think_s: float
    """Mean pause of a client between two operations."""
    hop_s: float
    """Longest delay of a message between two actors of a member."""
    sync_s: float
    """Mean duration of a sync."""
    background_sync: bool
    """Whether the kernel syncs in the background, when the actors use that."""
    latency_s: float
    drop_rate: float
    duplicate_rate: float
    in_order: bool
    """Whether messages between two members keep their order, as on a stream."""
    lease_checkpoint_s: float
    """Interval at which the remaining times of long leases are replicated."""
    lease_ttls_s: tuple[int, ...]
    grants: float
    """Fraction of requests that grant a lease, in addition to the usual ones."""
    clock_rates: tuple[float, ...]
    """Rate of each member's clock."""
    knows_date: bool
    """Whether the date advances while a member is down.  If not, it is the same at each start."""
    snapshot_count: int
    catch_up_entries: int
    """Log entries that a leader keeps for slow followers.  Followers that are further behind get a snapshot."""
    check_s: float
    """Mean time that a member needs to create or verify a snapshot, which may contain the writes of hours."""
    max_snapshots: int
    max_wals: int
    changes_members: bool
    shrinks: bool
    """Whether changes of members go down to two voters during the faults, and to one after them."""
    changes_strictly: bool
    """Whether members are added only if all others have been connected for some time.  With faults, that is rare."""
    authenticates: bool
    segment_size_bytes: int
    rows_per_step: int
    """Scales down the limits of long work, because clients use few keys.  0 keeps the real ones."""
    unsaved_changes: int
    """A member saves its key index after about this many changes."""
    faults: tuple[tuple[str, float], ...]
    """Kinds of faults, with their rates."""


def from_seed(seed: int) -> Settings:
    """Return the settings of *seed*."""
    random = Random(f"settings {seed}")
    members = random.choice((1, 3, 3, 3, 5))
    kinds = [
        "kill",
        "power",
        "pause",
        "slow_disk",
        "full_disk",
        "sync_error",
        "all_down",
        "clock_jump",
    ]
    if members > 1:
        kinds += [
            "partition",
            "isolate_leader",
            "isolate_leader",
            "one_way",
            "kill_leader",
            "transfer",
            "comeback",
        ]
    chosen = random.sample(kinds, random.randint(1, 5))
    rate = random.choice(FAULTS_PER_S) / len(chosen)
    # From a separate source of randomness, so that older seeds still cause the same run.
    if Random(f"stalls {seed}").random() < STALLS_SHARE:
        chosen.append("stall_disk")
    if Random(f"store {seed}").random() < STALLS_SHARE:
        chosen.append("stall_store")
    disks, leases = Random(f"disks {seed}"), Random(f"leases {seed}")
    skewed = random.random() < 0.5
    return Settings(
        members=members,
        clients=random.randint(2, 8),
        watchers=random.randint(1, 3),
        think_s=max(random.choice((0.01, 0.05, 0.2)), THINKS_AMONG_MANY_S if members > 3 else 0.0),
        hop_s=random.choice((0.0, 0.0005, 0.003)),
        sync_s=random.choice((0.0001, 0.003, 0.02)),
        background_sync=Random(f"background sync {seed}").random() < BACKGROUND_SHARE,
        latency_s=random.choice((0.0005, 0.003, 0.02)),
        drop_rate=random.choice((0.0, 0.01, 0.1)),
        duplicate_rate=random.choice((0.0, 0.02)),
        in_order=random.random() < 0.5,
        clock_rates=tuple(random.uniform(0.8, 1.2) if skewed else 1.0 for _ in range(members)),
        knows_date=Random(f"batteries {seed}").random() < BATTERY_SHARE,
        lease_checkpoint_s=leases.choice((1.0, 6.0)),
        lease_ttls_s=leases.choice(((1, 2, 4), (2, 8, 12))),
        grants=leases.choice((0.0, 0.15)),
        snapshot_count=disks.choice((10, 50, 200, 10_000)),
        catch_up_entries=disks.choice((5, 30, 100)),
        check_s=Random(f"checks {seed}").choice((0.0, 0.1, 3.0)),
        max_snapshots=disks.choice((1, 2, 5)),
        max_wals=disks.choice((1, 2, 5)),
        changes_members=members > 1 and Random(f"membership {seed}").random() < CHANGING_SHARE,
        shrinks=Random(f"shrinks {seed}").random() < SHRINKING_SHARE,
        changes_strictly=Random(f"strictly {seed}").random() < STRICT_SHARE,
        authenticates=Random(f"authenticates {seed}").random() < AUTHENTICATES_SHARE,
        segment_size_bytes=random.choice((4096, 65536)),
        rows_per_step=Random(f"steps {seed}").choice((0, 1, 1, 2, 3)),
        unsaved_changes=Random(f"indexes {seed}").choice((5, 30, 200)),
        faults=tuple((kind, rate) for kind in chosen),
    )


def dispatcher() -> str:
    """Return the setting `dispatcher` of all members, which ACTCD_TEST_DISPATCHER selects."""
    return os.environ.get("ACTCD_TEST_DISPATCHER") or "loop"
