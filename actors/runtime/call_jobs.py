"""Jobs of the scheduler and of workers that belong to one call. Their exceptions fail only that call."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.actors.runtime.scheduler import READING, Scheduler
from actcd.core.errors import Canceled, EtcdError
from actcd.core.mvcc.backend import JobCancelled
from actcd.net.supervision import Owner, contain, owner, run

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.steps import Client, Steps


def supervised_steps[T](of: Owner | None, steps: Steps[T]) -> Steps[T]:
    """Run a job of the scheduler for the owner *of*.  After a contained exception, its result is Canceled."""
    try:
        return (yield from steps)
    except EtcdError:
        raise
    except Exception as error:  # noqa: BLE001 - the boundary
        contain(of, error)
    raise Canceled


def run_for_call(scheduler: Scheduler, client: Client, steps: Steps[None], then: Callable[[], None]) -> None:
    """Run *steps* like a long read of *client*, and call *then* afterwards, both for the owner of the running code."""
    of = owner()
    scheduler.run(supervised_steps(of, steps), lambda _: None if client.done else run(of, then), READING, client)


class WorkerJob:
    """A job for another thread.  If it raises, the call that has created it fails, and *then* is not called."""

    def __init__(self, job: Callable[[], object], then: Callable[[Any], None]) -> None:
        self._job = job
        self._then = then
        self._owner = owner()
        self._error: Exception | None = None

    def work(self) -> object:
        """Run on the other thread; return the outcome for `end`."""
        try:
            return self._job()
        except EtcdError, JobCancelled:
            raise  # WorkerActor expects these
        except Exception as error:  # noqa: BLE001 - the boundary
            self._error = error
            return None

    def end(self, outcome: object) -> None:
        error, self._error = self._error, None
        if error is None:
            run(self._owner, self._then, outcome)
        else:
            contain(self._owner, error)
