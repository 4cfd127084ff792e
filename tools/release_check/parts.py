"""The parts of the release check. Each is a target of the Makefile."""

from math import ceil
from typing import Final, NamedTuple

from tools.pythons import MINORS


class Part(NamedTuple):
    name: str
    arguments: str
    """The target, and its variables."""
    processors: float
    """How many processors the part keeps busy. Parts run together as long as the machine has enough."""
    budget: tuple[str, int] | None = None
    """For a part with fresh seeds: the variable that sets its length, and the value at scale 1."""
    needs: tuple[str, ...] = ()
    """Targets that several parts need, and must not build at the same time."""
    reads_documents: bool = False

    def command(self, scale: float, seed: int) -> list[str]:
        words = ["make", *self.arguments.split()]
        if self.budget:
            variable, usual = self.budget
            amount = f"{usual * scale:g}" if variable == "MINUTES" else ceil(usual * scale)
            words += [f"{variable}={amount}", f"FROM={seed}"]
        return words


ETCD: Final = ("reference",)
KUBERNETES: Final = ("build/deploy/bin/helm",)
THREADS: Final = "ACTCD_TEST_DISPATCHER=threads"
PYTHONS: Final = [Part(f"python-3.{minor}", f"test-pythons PYTHONS=3.{minor}", 2) for minor in MINORS]

PARTS: Final = (
    Part("check", "check", 2, reads_documents=True),
    Part("smoke", "test-smoke", 2, reads_documents=True),
    Part("e2e", "test-e2e", 2, reads_documents=True),
    Part("deploy", "test-deploy NO_IMAGE=1", 1, needs=(*KUBERNETES, "build/seaweedfs/bin/weed")),
    Part("image", "test-image", 1, needs=ETCD + KUBERNETES),
    Part("upgrade", "test-upgrade", 1),
    Part("sim", "sim", 1, ("MINUTES", 3)),
    Part("sim-service", "sim-service", 1, ("MINUTES", 3)),
    Part("sim-catch-up", "sim-catch-up", 1, ("MINUTES", 2)),
    Part("sim-overload", "sim-overload", 1, ("MINUTES", 3)),
    Part("sim-seats", "sim-seats", 1, ("MINUTES", 3)),
    Part("sim-archive", "sim-archive", 1, ("MINUTES", 3)),
    Part("sim-proxy", "sim-proxy", 1, ("MINUTES", 1)),
    Part("sim-threads", f"sim {THREADS}", 1, ("MINUTES", 1)),
    Part("nemesis", "nemesis", 1, ("MINUTES", 4)),
    Part("nemesis-threads", f"nemesis {THREADS}", 1, ("MINUTES", 2)),
    Part("nemesis-etcd", "nemesis PROGRAMS=actcd,actcd,etcd-3.7", 1, ("MINUTES", 1), ETCD),
    Part("nemesis-proxy", "nemesis THROUGH=grpc-proxy", 1, ("MINUTES", 2)),
    Part("nemesis-gateway", "nemesis THROUGH=gateway", 1, ("MINUTES", 1)),
    Part("nemesis-extensions", "nemesis-extensions", 1, ("MINUTES", 1)),
    Part("nemesis-locks", "nemesis-locks", 1, ("MINUTES", 2)),
    Part("nemesis-queues", "nemesis-queues", 1, ("MINUTES", 2)),
    Part("agreement", "agreement", 1, ("ROUNDS", 30), ETCD),
    Part("fuzz-chains", "fuzz-chains", 1, ("SEEDS", 3000)),
    Part("fuzz-decoders", "fuzz-decoders", 1, ("FUZZ_S", 60)),
    Part("fuzz-odd", "fuzz-odd", 1, ("MINUTES", 3)),
    Part("client", "test-client", 1, needs=ETCD),
    Part("console", "test-console", 1),
    Part("interop", "interop", 1),
    Part("examples", "examples", 1),
    Part("docs", "docs", 1, reads_documents=True),
    Part("fuzz-requests", "fuzz-requests", 2, ("SEEDS", 6)),
    Part("fuzz-wire", "fuzz-wire", 2, ("EXAMPLES", 2000)),
    Part("threads", "test-threads", 2),
    Part("grpcio", "test-grpcio", 2),
    Part("reference", "test-reference", 2, needs=ETCD),
    Part("extended", "test-extended", 2),
    Part("disks-members", "test-disks SCENARIOS=members", 2),
    Part("disks-commands", "test-disks SCENARIOS=commands", 2),
    Part("programs", "test-programs", 2, needs=ETCD + KUBERNETES),
    Part("archive", "test-archive", 2, needs=ETCD),
    Part("neighbours", "test-neighbours", 2, needs=ETCD),
    Part("lives", "test-lives", 2, ("SEEDS", 6)),
    Part("age", "age", 2, ("MINUTES", 60)),
    *PYTHONS,
)
"""In the order in which they start."""
GROUPS: Final = {"pythons": [part.name for part in PYTHONS], "disks": ["disks-members", "disks-commands"]}
"""Names that select several parts."""
