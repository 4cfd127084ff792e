"""WorkerActor: runs long jobs outside of the loop."""

from __future__ import annotations

from typing import final

from actcd.actors.messages.common import Reply
from actcd.actors.messages.worker import Work
from actcd.actors.runtime.actor import NodeActor
from actcd.core.errors import EtcdError, without_traceback
from actcd.core.mvcc.backend import JobCancelled


@final
class WorkerActor(NodeActor[Work]):
    """Runs jobs that block on its own thread, such as writes of the store and password hashes.

    Owns: nothing. Tells: the senders of jobs. Fails when: a job raises anything but an EtcdError or
    JobCancelled.
    """

    def handle(self, message: Work) -> None:
        try:
            outcome = message.job()
        except EtcdError as error:
            outcome = without_traceback(error)
        except JobCancelled:
            return
        message.reply_to.tell(Reply(message.token, outcome))
