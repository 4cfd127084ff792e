"""Messages to CompactorActor."""

from __future__ import annotations

from actcd.actors.messages.common import Reply, SoftState, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import Completed, ProposalsDropped

CompactorMessage = SoftState | Reply | Completed | ProposalsDropped | Tick | Collect
