"""What a seat does with the data directory that it finds, before a member runs."""

import time
from contextlib import ExitStack, closing, contextmanager
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import structlog

from actcd.actors.messages.seat import Decided
from actcd.config.schema import Config
from actcd.core.seats.own_step import Become, MoveAside, Start
from actcd.core.seats.report import State
from actcd.daemon.bootstrap.datadir import DataDirectoryError, take
from actcd.daemon.bootstrap.errors import InconsistentData
from actcd.daemon.seats import process
from actcd.daemon.seats.folder import SeatFolder


def test_the_lock_ends_a_seat_unless_a_command_has_just_begun_a_hold(tmp_path, monkeypatch):
    folder, log = SeatFolder(tmp_path), structlog.get_logger()
    config = Config(member=Config().member._replace(data_dir=str(tmp_path)))
    seat = process.SeatProcess(config, log, Mock(came=Mock(side_effect=[False, False, True])), None, None)

    def take_after_the_command(*arguments, **options):
        command.enter_context(folder.hold())
        return take(*arguments, **options)

    with closing(take(folder.path, folder.wal, log, durable=False)), ExitStack() as command:
        with pytest.raises(DataDirectoryError, match="in use"):
            seat.run()
        monkeypatch.setattr(process, "take", take_after_the_command)
        seat.run()
        assert folder.is_held


def states_in_lobby(folder, monkeypatch, *steps):
    """Run a seat that takes *steps*, and is then stopped. Return its state before each, and after the last."""
    states = []

    @contextmanager
    def lobby(_config, seat, _file, host, _logger):
        states.append(seat.own.state)
        if len(states) <= len(steps):
            host.tell(Decided(steps[len(states) - 1], seat.own))
        host.end()
        yield

    monkeypatch.setattr(process, "lobby", lobby)
    (folder.member / "db").mkdir(parents=True, exist_ok=True)
    config = Config(member=Config().member._replace(data_dir=str(folder.path)))
    stop = SimpleNamespace(came=lambda: len(states) > len(steps), wakes=lambda _: None)
    process.SeatProcess(config, structlog.get_logger(), stop, None, None).run()
    return states


@pytest.mark.parametrize("state", [State.DAMAGED, State.SUPERSEDED])
def test_a_seat_that_must_not_serve_knows_that_after_a_restart(tmp_path, monkeypatch, state):
    folder = SeatFolder(tmp_path)
    assert states_in_lobby(folder, monkeypatch, Become(state, "a reason")) == [State.STARTING, state]
    assert states_in_lobby(folder, monkeypatch) == [state]


def test_damage_that_a_start_has_found_counts_as_a_rebuild_when_it_is_moved_aside(tmp_path, monkeypatch):
    """Otherwise a seat with a bad disk would be rebuilt again and again."""

    def launch(*_):
        raise InconsistentData("a damaged store")

    folder = SeatFolder(tmp_path)
    monkeypatch.setattr(process, "launch", launch)
    states = states_in_lobby(folder, monkeypatch, Start(()), MoveAside("it is damaged"))
    assert states == [State.STARTING, State.DAMAGED, State.EMPTY]
    assert folder.was_rebuilt(time.time())
