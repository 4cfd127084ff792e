"""Messages to CorruptionActor."""

from __future__ import annotations

from actcd.actors.messages.common import MembershipUpdate, Reply, SoftState, Tick
from actcd.actors.messages.lease import AppliedIndex
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import ProposalsDropped, ReadIndexResult

CorruptionMessage = (
    SoftState | MembershipUpdate | Reply | ReadIndexResult | AppliedIndex | ProposalsDropped | Tick | Collect
)
