"""Extensions, their workers and their program find each other, and what cannot work raises an error."""

import sys
import threading
from dataclasses import dataclass
from pathlib import Path

import pykka
import pytest

import actcd
from actcd.daemon.embed import ConfigError, StartError
from actcd.extension import ExtensionActor, SoftState
from actcd.testing import Cluster, ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, logged
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


class Tally(ExtensionActor):
    def on_start(self):
        self.count = 0

    def on_receive(self, message):
        return message(self)

    def add(self):
        self.count += 1
        return self.count


class Caller(ExtensionActor):
    def on_start(self):
        self.tally = self.node.extension("Tally").proxy()
        self.first = self.tally.add().get()

    def add(self):
        return self.tally.add().get()

    def add_every(self, interval_s):
        self.node.every(interval_s, self.add)


def entries(*kinds):
    return [{"actor": kind} for kind in kinds]


def test_references_and_proxies_outlive_restarts_and_fail_meanwhile():
    with Node(extensions=entries(Caller, Tally)) as node:
        caller, tally = node.extension("Caller").proxy(), node.extension("Tally")
        assert (caller.first.get(), caller.add().get()) == (1, 2), "it has reached a later entry from on_start"

        with pytest.raises(pykka.ActorDeadError):
            tally.ask(lambda _: sys.exit())
        wait_for(tally.is_alive, WAIT_S, "it is restarted")
        assert caller.add().get() == 1
        with pytest.raises(ExtensionError, match="SystemExit"):
            node.check_extensions()

        with node.kill(), pytest.raises(pykka.ActorDeadError, match="running extension Tally not found"):
            tally.ask(Tally.add)
        assert (caller.add().get(), tally.ask(Tally.add)) == (2, 3)


def test_a_job_is_repeated_while_another_extension_does_not_run():
    with Node(extensions=entries(Caller, Tally)) as node:
        node.extension("Tally").stop()
        caller = node.extension("Caller").proxy()
        caller.add_every(1).get()
        node.advance("2s")
        assert logged(node, "extension-attempt-failed")
        assert caller.first.get() == 1


class Leading(Tally):
    leader_only = True


def test_an_extension_of_the_leader_is_reached_only_there():
    with Cluster(extensions=entries(Leading)) as cluster:
        assert cluster.leader.extension("Leading").ask(Tally.add) == 1
        with pytest.raises(pykka.ActorDeadError):
            cluster.followers[0].extension("Leading").ask(Tally.add)


def test_a_program_can_ask_as_soon_as_start_returns():
    with actcd.Node(extensions=entries(Leading, Tally, Tally), settings={"dispatcher": "threads"}) as node:
        assert [node.extension(name).ask(Tally.add) for name in ("Leading", "Tally", "Tally-2")] == [1, 1, 1]


def test_what_cannot_work_names_the_alternative():
    for create in (Tally, Tally.start):
        with pytest.raises(TypeError, match=r"list it in `extensions`.*pykka\.ThreadingActor"):
            create()
    with Node(extensions=entries(Tally)) as node:
        with pytest.raises(LookupError, match=r"no extension 'Taly' \(known: Tally\)"):
            node.extension("Taly")
        tally = node.extension("Tally")
        for wait in (lambda own: own.actor_ref.ask(Tally.add), lambda _: tally.proxy().add().get()):
            with pytest.raises(RuntimeError, match="cannot wait for its own reply: call the method"):
                tally.ask(wait)


def test_an_ask_fails_when_its_member_is_killed():
    began, over = threading.Event(), threading.Event()
    with Node(extensions=entries(Tally)) as node:
        blocked = node.extension("Tally").ask(lambda _: (began.set(), over.wait(WAIT_S)), block=False)
        assert began.wait(WAIT_S)
        node.kill()
        with pytest.raises(pykka.ActorDeadError):
            blocked.get(timeout=0)
        over.set()


class Worker(pykka.ThreadingActor):
    use_daemon_thread = True

    def on_receive(self, message):
        return 2 * message


class Foreman(Tally):
    def on_start(self):
        self.worker = Worker.start()

    def teardown(self):
        self.worker.stop()


def test_workers_stop_with_their_extension_also_after_a_crash():
    with Node(extensions=entries(Foreman)) as node:
        foreman = node.extension("Foreman")
        first = foreman.ask(lambda own: own.worker)
        assert foreman.ask(lambda own: own.worker.ask(21)) == 42
        foreman.tell(lambda _: 1 // 0)
        assert first.actor_stopped.wait(WAIT_S)
        wait_for(foreman.is_alive, WAIT_S, "it is restarted")
        second = foreman.ask(lambda own: own.worker)
        with pytest.raises(ExtensionError, match="ZeroDivisionError"):
            node.check_extensions()
    assert not second.is_alive()


@pytest.mark.parametrize("on_stop_fails", [False, True])
def test_teardown_follows_an_overridden_on_stop(on_stop_fails):
    calls = []

    class Tidy(ExtensionActor):
        def on_stop(self):
            calls.append("on_stop")
            super().on_stop()
            assert not on_stop_fails

        def teardown(self):
            calls.append("teardown")

    class Forgetful(Tidy):
        def on_stop(self):
            calls.append("without super")

    with actcd.Node(extensions=entries(Tidy, Forgetful)) as node:
        assert node.extension("Tidy").stop()
        assert node.extension("Forgetful").stop()
    assert calls == ["on_stop", "teardown", "without super", "teardown"]


def test_a_proxy_finds_an_attribute_that_only_a_later_instance_has():
    with actcd.Node(extensions=entries(Tally)) as node:
        proxy = node.extension("Tally").proxy()
        node.stop()
        node.start()
        proxy.late = 3
        assert proxy.late.get() == 3
        assert not hasattr(proxy, "later")


def test_two_extensions_keep_proxies_of_each_other():
    with actcd.Node(extensions=entries(Tally, Tally)) as node:
        first, second = node.extension("Tally").proxy(), node.extension("Tally-2").proxy()
        first.other, second.other = second, first
        assert node.extension("Tally").proxy().other.get().add().get() == 1


def test_a_constructor_that_gets_its_own_proxy_by_name_fails_at_once():
    class Early(Tally):
        def __init__(self):
            super().__init__()
            with pytest.raises(RuntimeError, match=r"use self\.actor_ref\.proxy\(\)"):
                self.node.extension("Early").proxy()

    with Node(extensions=entries(Early)) as node:
        assert node.extension("Early").ask(lambda own: own.node.extension("Early").proxy()).add().get() == 1


class Classic(ExtensionActor):
    def __init__(self, dispatcher, node):
        super().__init__(dispatcher, node)
        self.kinds = []

    def handle(self, message):
        self.kinds.append(type(message))
        return self.kinds, self.actor_ref


def test_a_class_with_handle_hears_of_the_leader_and_its_late_messages_are_dropped():
    with Node(extensions=entries(Classic)) as node:
        kinds, own = node.extension("Classic").ask("hello")
        assert set(kinds) == {SoftState, str}
    own.tell(b"from a thread that has outlived it")
    assert bytes not in kinds


def test_a_program_passes_paths_dataclasses_and_local_classes(tmp_path):
    class Filer(Tally):
        @dataclass(frozen=True)
        class Options:
            folders: tuple[Path, ...]

    class Typed(Tally):
        def __init__(self, folder: Path, size: int = 3):
            super().__init__()
            self.given = folder, size

    options = Filer.Options((tmp_path,))
    given = [{"actor": Filer, "options": options}, {"actor": Typed, "options": {"folder": tmp_path}}]
    with Node(extensions=given, settings={"wal-dir": tmp_path / "log"}) as node:
        assert node.extension("Filer").ask(lambda own: own.node.options) == options
        assert node.extension("Typed").proxy().given.get() == (tmp_path, 3)
    for wrong, error, text in (
        ({}, StartError, "the option folder is missing"),
        ({"folder": tmp_path, "size": "three"}, StartError, "size must be a whole number"),
        ({"folder": threading.Event()}, ConfigError, "Event is no setting: pass texts"),
    ):
        with pytest.raises(error, match=text), Node(extensions=[{"actor": Typed, "options": wrong}]):
            pass
