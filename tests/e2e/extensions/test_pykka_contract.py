"""The same class bodies behave alike as Pykka's own actors, which are the control, and as extensions."""

import asyncio
import logging
import threading
from contextlib import ExitStack
from queue import SimpleQueue

import pykka
import pytest

from actcd import Node
from actcd.extension import ExtensionActor
from tests.e2e.extensions.helpers import WAIT_S

pytestmark = pytest.mark.e2e


class Ledger:
    def __init__(self):
        self.lines = []

    def count(self):
        return len(self.lines)


class Account:
    """Records its hooks in `journal`, which each test's subclass has."""

    def __init__(self, owner, balance=0):
        super().__init__()
        self.owner, self.balance = owner, balance
        self.ledger = pykka.traversable(Ledger())
        self._later = self.actor_ref.proxy()

    def on_start(self):
        self.journal.put("started")

    def on_receive(self, message):
        if isinstance(message, Exception):
            raise message
        if isinstance(message, threading.Event):
            return message.wait(WAIT_S)
        return self.deposit(message["amount"])

    def on_stop(self):
        self.journal.put("stopped")

    def on_failure(self, exception_type, exception_value, traceback):
        self.journal.put((exception_type, str(exception_value), traceback is not None))

    def deposit(self, amount):
        self.balance += amount
        self.ledger.lines.append(amount)
        return self.balance

    def deposit_later(self, amount):
        self._later.deposit(amount)
        return self.balance

    def thread(self):
        return threading.current_thread()

    def own_ref(self):
        return self.actor_ref

    def close(self):
        self.stop()


@pytest.fixture(params=["pykka", "loop", "threads"])
def start(request):
    """Start a class body with keyword arguments. The reference also has the `journal` of its class."""
    with ExitStack() as running:

        def start(body, **arguments):
            base = pykka.ThreadingActor if request.param == "pykka" else ExtensionActor
            kind = type(body.__name__, (body, base), {"journal": SimpleQueue()})
            if request.param == "pykka":
                ref = kind.start(**arguments)
                running.callback(ref.stop)
            else:
                settings = {"dispatcher": request.param, "unsafe-no-fsync": True, "log-level": "fatal"}
                node = Node(settings=settings, extensions=[{"actor": kind, "options": arguments}])
                ref = running.enter_context(node).extension(body.__name__)
            return ref

        yield start


@pytest.fixture
def account(start):
    ref = start(Account, owner="ann", balance=10)
    assert hook_of(ref) == "started"
    return ref


def hook_of(ref):
    return ref.actor_class.journal.get(timeout=WAIT_S)


def test_messages_asks_and_futures(account):
    account.tell({"amount": 1})
    assert account.ask({"amount": 2}) == 13

    go_on = threading.Event()
    blocked, after = account.ask(go_on, block=False), account.ask({"amount": 3}, block=False)
    with pytest.raises(pykka.Timeout):
        account.ask({"amount": 4}, timeout=0.01)
    go_on.set()
    assert pykka.get_all([blocked, after.map(str)], timeout=WAIT_S) == [True, "16"]

    with pytest.raises(KeyError, match="amount"):
        account.ask({})
    assert account.ask({"amount": 0}) == 20
    assert account.actor_class.journal.empty()


def test_proxies(account):
    proxy = account.proxy()
    assert (proxy.owner.get(), proxy.deposit(amount=5).get()) == ("ann", 15)
    proxy.balance = 100
    proxy.deposit.defer(1)
    assert proxy.deposit_later(2).get() == 101
    assert (proxy.balance.get(), proxy.ledger.count().get()) == (103, 3)
    assert proxy.thread().get() is proxy.thread().get() is not threading.current_thread()
    with pytest.raises(TypeError):
        proxy.deposit("much").get()
    with pytest.raises(AttributeError):
        proxy.withdraw(1)

    async def awaited():
        return await proxy.deposit(1)

    assert asyncio.run(awaited()) == 104


def test_a_stop_follows_earlier_messages_and_rejects_later_ones(account):
    proxy, go_on = account.proxy(), threading.Event()
    own = proxy.own_ref().get()
    account.tell(go_on)
    before, stopped = proxy.deposit(1), account.stop(block=False)
    after, stopped_twice = proxy.deposit(1), account.stop(block=False)
    go_on.set()
    assert (before.get(), stopped.get(), stopped_twice.get()) == (11, True, True)
    assert account.actor_class.journal.get_nowait() == "stopped"
    with pytest.raises(pykka.ActorDeadError):
        after.get()
    for ref in (account, own):
        assert (ref.is_alive(), ref.actor_stopped.is_set(), ref.stop()) == (False, True, False)
        for use in (ref.tell, ref.ask, lambda _, ref=ref: ref.proxy()):
            with pytest.raises(pykka.ActorDeadError):
                use({"amount": 1})


def test_an_actor_stops_itself(account):
    account.proxy().close()
    assert hook_of(account) == "stopped"
    assert not account.is_alive()


@pytest.mark.parametrize("how", ["tell", "defer"])
def test_an_exception_without_a_caller_ends_the_actor_by_on_failure(account, how, caplog):
    caplog.set_level(logging.CRITICAL, "pykka")
    own, go_on = account.proxy().own_ref().get(), threading.Event()
    account.tell(go_on)
    (account.tell if how == "tell" else account.proxy().on_receive.defer)(ValueError("overdrawn"))
    waiting = account.ask({"amount": 1}, block=False)
    go_on.set()
    assert hook_of(account) == (ValueError, "overdrawn", True)
    with pytest.raises(pykka.ActorDeadError):
        waiting.get()
    assert not own.is_alive()


class Unfit(Account):
    def on_start(self):
        self.journal.put(self.actor_ref)
        raise ValueError("no start")


def test_an_exception_in_on_start_ends_the_actor_without_further_hooks(start):
    ref = start(Unfit, owner="ann")
    with pytest.raises(pykka.ActorDeadError):
        hook_of(ref).ask({"amount": 1})
    journal = ref.actor_class.journal
    assert all(isinstance(journal.get(), pykka.ActorRef) for _ in range(journal.qsize())), "only restarts"


class Direct:
    def __init__(self):
        pykka.ThreadingActor.__init__(self)

    def on_stop(self):
        self.journal.put(self.actor_stopped.is_set() and not self.actor_ref.is_alive())


def test_a_constructor_may_call_that_of_pykka_by_name(start):
    ref = start(Direct)
    assert ref.stop()
    assert hook_of(ref)
