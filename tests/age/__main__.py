"""Ages three members with TLS, users and an archive, and fails if anything goes on growing. Linux only.

Each round has some seconds of churn, an election, and a measurement of the idle members.
"""

import argparse
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.age import growth, traffic
from tests.age.churn import Churn
from tests.age.probed import add_probe
from tests.e2e.life.site import PASSWORD, Site

NAMES = "abc"
CHURN_S, REST_S = 6, 1.5
ROUNDS_MIN = 12
SETTINGS = {
    "enable-grpc-gateway": True,
    "auth-token-ttl": 15,
    "snapshot-count": 1000,
    "snapshot-catchup-entries": 500,
    "max-wals": 1,
    "auto-compaction-retention": "5s",
}
"""With these, all that is kept for a while reaches its full size during the warm-up."""


def age(stack, options):
    """Return the figures of each round for each member, and the counts of all that has passed through them."""
    folder = Path(stack.enter_context(TemporaryDirectory(prefix="actcd-age-")))
    site = stack.enter_context(Site(folder, restores_on_start=False))
    seats = site.seats("cluster", NAMES)
    for name in NAMES:
        seats[name].settings |= SETTINGS
    probes = {name: add_probe(stack, seats[name], options.python) for name in NAMES}
    ids, tls = seats.found(NAMES), traffic.trusting(site.authority.pem)
    targets = [traffic.Target.of(seats[name], tls).as_root(PASSWORD) for name in NAMES]
    traffic.prepare(targets[0])
    churns = [stack.enter_context(Churn(target, 3 * options.seed + at)) for at, target in enumerate(targets)]
    pool, rounds = stack.enter_context(ThreadPoolExecutor(len(churns))), {name: [] for name in NAMES}
    end_s = time.monotonic() + 60 * options.minutes
    while (number := len(rounds["a"])) < ROUNDS_MIN or time.monotonic() < end_s:
        list(pool.map(lambda churn: churn.run(CHURN_S), churns))
        for churn in churns:  # only the leader obeys
            churn.target.post("maintenance/transfer-leadership", targetID=int(ids[NAMES[number % 3]], 16))
        time.sleep(REST_S)
        for name in NAMES:
            rounds[name].append(growth.measure(seats[name], probes[name]("census")))
        sizes = (
            "{memory in MiB:.0f} + {archive writer's memory in MiB:.0f} MiB".format_map(rounds[name][-1])
            for name in NAMES
        )
        print(f"round {number + 1}, member + writer:", ", ".join(sizes), flush=True)
    churns[0].log_in()
    terms = Counter(terms=int(churns[0].target.post("maintenance/status")["raftTerm"]))
    return rounds, sum((churn.counts for churn in churns), terms)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--python", default=sys.executable, help="runs the members, with the actcd that it has")
    with ExitStack() as stack:
        rounds, counts = age(stack, parser.parse_args())
    grown = set()
    for member, figures in (rounds | {"*": growth.of_cluster(rounds.values())}).items():
        for name, levels in growth.levels(figures).items():
            if is_growing := growth.grows(name, *levels):
                grown.add(name)
            if is_growing or name in growth.NOISE:
                print(f"{member}  {name:40}", *(f"{level:12,.1f}" for level in levels), "GROWS" * is_growing)
    passed = ", ".join(f"{count:,} {name}" for name, count in sorted(counts.items()))
    if counts["failed"] * 5 > counts["calls"]:
        sys.exit(f"too many calls have failed: {passed}")
    if grown:
        sys.exit(f"after {passed}, these grow: {'; '.join(sorted(grown))}")
    print(f"no figure rises steadily beyond its noise after {passed}")


if __name__ == "__main__":
    main()
