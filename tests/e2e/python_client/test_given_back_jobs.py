"""Neither close() nor a cancelled take() counts as an attempt, in whatever order their requests arrive."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress

import pytest

from actcd.client import AsyncClient, Client, Closed, LeaseLost, OutcomeUnknown
from actcd.client.aio.connections import Connections as AsyncConnections
from actcd.client.blocking.connections import Connections
from actcd.client.blocking.lease import Lease
from actcd.client.blocking.line import Line
from actcd.client.blocking.renewer import Renewer
from actcd.client.methods import REPEATABLE_TXN
from tests.e2e.python_client.queues import fail, finish, is_read
from tests.e2e.python_client.waiting import TTL_S, WAIT_S, block

pytestmark = pytest.mark.e2e

UNTRIED = (0, "", "")


@pytest.fixture(autouse=True)
def patient_close(monkeypatch):
    """A busy machine must not make close() give up."""
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.renewer.REVOKE_TIMEOUT_S", WAIT_S)


def records(other, name="q"):
    """Return the attempts, holder and error of each waiting job.  No key may have a lease any more."""
    assert [item.key for item in other.range(prefix="") if item.lease] == []
    return [job[1:] for job in other.queue(name).status().waiting]


def before_revocations(action):
    """Return a hook for `trace=`."""

    @contextmanager
    def trace(call):
        if call.method.endswith("LeaseRevoke"):
            action()
        yield

    return trace


class DelayedClaim:
    """A claim that reaches the server just before the revocation of its lease, as through a slow member."""

    def __init__(self, other):
        self._other = other
        self.request = None
        self.has_arrived = False
        self.trace = before_revocations(self._arrive)

    def _arrive(self):
        if self.request is not None and not self.has_arrived:
            self.has_arrived = True
            self._other.call("Txn", self.request)


@pytest.mark.parametrize("namespace", ["", "app/"])
@pytest.mark.parametrize("close_begins_after", ["_borrow", "_set_last_request"])
def test_a_claim_just_before_the_revocation_by_another_thread_counts_no_attempt(
    other, monkeypatch, close_begins_after, namespace
):
    def revoking():
        if threading.current_thread() is not threading.main_thread():
            is_revoking.set()
            assert may_revoke.wait(WAIT_S)

    def step_and_close(*arguments):
        step(*arguments)
        closing.append(pool.submit(client.close))
        assert is_revoking.wait(WAIT_S)

    def txn_and_revocation(connections, request, **options):
        answer = txn(connections, request, **options)
        if not is_read(request):
            may_revoke.set()
            closing[0].result()
        return answer

    other.queue(f"{namespace}q").put("a")
    client = Client(other.endpoints, timeout=WAIT_S, namespace=namespace, trace=before_revocations(revoking))
    is_revoking, may_revoke, closing = threading.Event(), threading.Event(), []
    step, txn = getattr(Lease, close_begins_after), Connections.txn
    with ThreadPoolExecutor(1) as pool, monkeypatch.context() as patch, ExitStack() as stack:
        stack.callback(may_revoke.set)
        patch.setattr(Lease, close_begins_after, step_and_close)
        patch.setattr(Connections, "txn", txn_and_revocation)
        with pytest.raises(Closed):
            finish(client.queue("q"))
    closing[0].result()
    assert records(other, f"{namespace}q") == [UNTRIED]


@pytest.mark.parametrize("candidates_count", [1, 3])
@pytest.mark.parametrize("error", [Closed, KeyboardInterrupt, OutcomeUnknown])
def test_a_delayed_claim_without_an_answer_counts_no_attempt(other, monkeypatch, error, candidates_count):
    """close() runs within the call, as in a signal handler.  Several jobs are tried after losing the first one."""

    def unanswered(connections, request, **options):
        if is_read(request) or connections.calls is not client._caller:
            return txn(connections, request, **options)
        if candidates_count > 1 and not request.failure:
            other.queue("q").get()
            return txn(connections, request, **options)
        claim.request = request
        stop.set()
        if error is Closed:
            client.close()
        raise error

    for value in range(candidates_count + (candidates_count > 1)):
        other.queue("q").put(value)
    claim, stop, txn = DelayedClaim(other), threading.Event(), Connections.txn
    monkeypatch.setattr(Connections, "txn", unanswered)
    with Client(other.endpoints, timeout=WAIT_S, trace=claim.trace) as client, suppress(error):
        finish(client.queue("q"), stop=stop)
    assert (claim.has_arrived, records(other)) == (True, [UNTRIED] * candidates_count)


@pytest.mark.parametrize("end", ["cancel", "close", "both"])
def test_a_delayed_claim_of_a_task_counts_no_attempt(other, monkeypatch, end):
    async def unanswered(connections, request, **options):
        if is_read(request):
            return await txn(connections, request, **options)
        claim.request = request
        is_sent.set()
        await connections.calls.closing.wait(0, None)
        raise OutcomeUnknown

    async def main():
        async with AsyncClient(other.endpoints, timeout=WAIT_S, trace=claim.trace) as client:
            taking = asyncio.create_task(block(client.queue("q").take(ttl=TTL_S)))
            await is_sent.wait()
            if end != "close":
                taking.cancel()
            if end != "cancel":
                await client.close()
            with pytest.raises(Closed if end == "close" else asyncio.CancelledError):
                await taking

    other.queue("q").put("a")
    claim, is_sent, txn = DelayedClaim(other), asyncio.Event(), AsyncConnections.txn
    monkeypatch.setattr(AsyncConnections, "txn", unanswered)
    asyncio.run(main())
    assert (claim.has_arrived, records(other)) == (True, [UNTRIED])


def test_close_repeats_a_refused_last_request_before_it_revokes(other, monkeypatch):
    def refused(line, method, payload, **options):
        return send(line, method, b"\xff" if method is REPEATABLE_TXN else payload, **options)

    send = Line.open
    monkeypatch.setattr(Line, "open", refused)  # only the requests that close() sends together
    with suppress(LeaseLost), ExitStack() as blocks, Client(other.endpoints, timeout=WAIT_S) as client:
        for value in range(3):
            client.queue("q").put(value)
            blocks.enter_context(client.queue("q").take(ttl=TTL_S))
    assert records(other) == [UNTRIED] * 3


def test_close_gives_back_the_job_of_a_dropped_block_whose_revocation_has_begun(other, monkeypatch):
    def slow_in_background(renewer, *arguments):
        if threading.current_thread() is not threading.main_thread():
            has_begun.set()
            assert client._caller.closing.wait(0, WAIT_S)
        revoke(renewer, *arguments)

    other.queue("q").put("a")
    has_begun, revoke = threading.Event(), Renewer._revoke
    monkeypatch.setattr(Renewer, "_revoke", slow_in_background)
    monkeypatch.setattr("actcd.client.blocking.renewer.POLL_S", 0.01)
    with Client(other.endpoints, timeout=WAIT_S) as client:
        client.queue("q").take(ttl=TTL_S).__enter__()  # nothing refers to the block or its job
        assert has_begun.wait(WAIT_S)
    assert records(other) == [UNTRIED]


@pytest.mark.parametrize("is_answered", [False, True])
@pytest.mark.parametrize(("work", "counts"), [(finish, []), (fail, [1])])
def test_a_close_within_the_end_of_a_block_keeps_its_result(other, monkeypatch, work, counts, is_answered):
    """close() runs within the call, as in a signal handler."""

    def interrupted(connections, request, **options):
        writes.extend([] if is_read(request) else [request])
        if len(writes) < 2:
            return txn(connections, request, **options)
        monkeypatch.setattr(Connections, "txn", txn)
        answer = txn(connections, request, **options) if is_answered else None
        client.close()
        return answer or txn(connections, request, **options)

    other.queue("q").put("a")
    client, writes, txn = Client(other.endpoints, timeout=WAIT_S), [], Connections.txn
    monkeypatch.setattr(Connections, "txn", interrupted)
    with suppress(LeaseLost):
        work(client.queue("q"))
    assert (len(writes), [attempts for attempts, _, _ in records(other)]) == (2, counts)
