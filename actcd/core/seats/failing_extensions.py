"""The extensions of a member that do not do their work, from its metrics."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.extension_faults import Cause
from actcd.core.extension_life_cycle import State
from actcd.core.metrics import Distribution

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.core.metrics import Sample

_FAULTS: Final = {
    State.RUNNING.value: "has crashed recently",
    Cause.HANGING.value: "hangs",
    Cause.ERRORING.value: "keeps failing at its work",
}


class FailingExtension(NamedTuple):
    name: str
    state: str
    """As in /debug/vars. It is `running` for a while after each restart."""
    restarts: int

    @property
    def fault(self) -> str:
        """What is wrong, as the rest of a sentence about the extension."""
        return _FAULTS.get(self.state, "does not run")


def failing_extensions(samples: Sequence[Sample]) -> tuple[FailingExtension, ...]:
    def family(name: str) -> list[tuple[tuple[str, ...], float]]:
        found = [each for each in samples if each.family == f"actcd_extension_{name}"]
        return [(each.labels, each.value) for each in found if not isinstance(each.value, Distribution)]

    failing = {labels[0] for labels, value in family("failing") if value}
    restarts = {labels[0]: round(max(0, min(value, 1 << 32))) for labels, value in family("restarts_total")}
    return tuple(
        FailingExtension(name, state, restarts.get(name, 0)) for (name, state), _ in family("state") if name in failing
    )


def unsettled_extensions(samples: Sequence[Sample]) -> tuple[str, ...]:
    return tuple(each.labels[0] for each in samples if each.family == "actcd_extension_unsettled" and each.value)
