"""Fair queueing of connections' input, with a clock that advances only while a connection works."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.net.fair_queue import ARRIVALS_WEIGHT_MAX, CREDIT_S, HANDSHAKING, NEW, TURN_S, FairQueue

if TYPE_CHECKING:
    from collections.abc import Sequence


class Clock:
    """A clock that connections advance by their work."""

    def __init__(self) -> None:
        self.now_s = 5.0

    def __call__(self) -> float:
        return self.now_s


class Connection:
    """A connection whose input takes these times, piece by piece."""

    def __init__(self, clock: Clock, log: list[Connection], pieces_s: Sequence[float] = ()) -> None:
        self.used_s = 0.0
        self.queued = False
        self.aborted = False
        self.pieces_s = list(pieces_s)
        self.spent_s = 0.0
        self._clock = clock
        self._log = log

    def proceed(self) -> bool:
        took_s = self.pieces_s.pop(0)
        self._clock.now_s += took_s
        self.spent_s += took_s
        self._log.append(self)
        return bool(self.pieces_s)

    def abort(self) -> None:
        self.aborted = True


class World:
    """A queue with its clock, and the order in which it served the connections."""

    def __init__(self) -> None:
        self.clock = Clock()
        self.queue = FairQueue(self.clock)
        self.served: list[Connection] = []

    def connection(self, *pieces_s: float) -> Connection:
        return Connection(self.clock, self.served, pieces_s)

    def fleet(self, count, *pieces_s):
        fleet = [self.connection(*pieces_s) for _ in range(count)]
        for each in fleet:
            each.used_s = NEW
        return fleet

    def turn(self, *came: Connection) -> float:
        """Queue input of these connections and run one turn of the loop. Return the time that input took in it."""
        began_s = self.clock.now_s
        for connection in came:
            self.queue.take(connection)
        self.queue.go_on()
        self.queue.begin_turn()
        return self.clock.now_s - began_s


def test_a_single_connection_is_served_immediately() -> None:
    """In this usual case, nothing is delayed."""
    world = World()
    connection = world.connection(0.001)
    world.queue.take(connection)
    assert world.served == [connection]
    assert not world.queue


def test_a_turn_is_bounded_however_many_connections_have_input() -> None:
    """Input of a thousand connections at once does not hold up the loop, which also runs raft and its ticks."""
    world = World()
    crowd = [world.connection(0.001) for _ in range(1000)]
    took_s = world.turn(*crowd)
    assert took_s <= TURN_S + 2 * 0.001
    while world.queue:
        assert world.turn() <= TURN_S + 0.001
    assert world.served == crowd


def test_small_senders_come_before_large_ones() -> None:
    """Behind a client that pipelines without end, another client waits for one turn, not for all of that input."""
    world = World()
    greedy = world.connection(*[0.002] * 1000)
    world.turn(greedy)
    for _ in range(20):
        small = world.connection(0.0001)
        world.queue.take(small)
        assert world.served[-1] is small
        world.turn()
    assert world.served.count(greedy) > 20


def test_a_pause_earns_no_credit() -> None:
    """After a long pause, a connection starts level with the others, so it cannot lock them out."""
    world = World()
    late = world.connection(*[0.001] * 1000)
    busy = [world.connection(*[0.001] * 1000) for _ in range(3)]
    world.turn(*busy)
    for _ in range(50):
        world.turn()
    before = [each.spent_s for each in busy]
    world.turn(late)
    for _ in range(50):
        world.turn()
    for each, before_s in zip(busy, before, strict=True):
        assert late.spent_s - (each.spent_s - before_s) <= CREDIT_S + 0.003


def test_new_connections_do_not_starve_old_ones() -> None:
    """A client that opens a connection for each request gets no larger share than existing connections."""
    world = World()
    greedy = world.connection(*[TURN_S / 5] * 1000)
    world.turn(greedy)
    before = world.served.count(greedy)
    for _ in range(100):
        world.turn(*(world.connection(TURN_S / 5) for _ in range(5)))
    assert world.served.count(greedy) >= before + 10


def test_a_connection_whose_protocol_raises_is_cut_and_the_others_go_on(contained) -> None:
    """As asyncio does with connections that it calls itself."""

    class Broken(Connection):
        def proceed(self) -> bool:
            raise ValueError

    world = World()
    broken, other = Broken(world.clock, world.served), world.connection(0.001)
    world.queue.put(broken)
    world.queue.put(other)
    world.queue.go_on()
    assert [type(error) for error in contained] == [ValueError]
    assert broken.aborted
    world.queue.go_on()
    assert world.served == [other]


pieces = st.lists(st.floats(0.00001, 0.004), min_size=1, max_size=30)


@given(st.lists(pieces, min_size=1, max_size=8))
def test_no_connection_has_more_than_its_share(inputs: list[list[float]]) -> None:
    """The times of two waiting connections differ by at most one piece of each. All input is handled, in order."""
    world = World()
    connections = [world.connection(*each) for each in inputs]
    for each in connections:
        world.queue.put(each)
    while world.queue:
        waiting = [each for each in connections if each.queued]
        for one in waiting:
            for other in waiting:
                assert one.spent_s - other.spent_s <= 0.004 + 1e-9
        assert world.turn() <= TURN_S + 0.004 + 1e-9
    assert [each.spent_s for each in connections] == pytest.approx([sum(each) for each in inputs])


def test_a_flood_gets_shorter_turns_than_a_crowd_of_single_requests() -> None:
    piece_s, flooded, crowded = TURN_S / 100, World(), World()
    assert flooded.turn(flooded.connection(*[piece_s] * 200)) < TURN_S / 4
    assert crowded.turn(*[crowded.connection(piece_s) for _ in range(200)]) >= TURN_S


@pytest.mark.parametrize("pieces_s", [(0.001,), (0.001, 0.0002), (0.0001, 0.0002, 0.0002)])
def test_a_fleet_of_new_connections_hardly_delays_a_connected_one(pieces_s):
    world = World()
    connected, fleet = world.connection(0.01), world.fleet(4000, *pieces_s)
    world.turn(connected)
    world.turn(*fleet)
    while world.queue:
        connected.pieces_s, began_s = [0.0001], world.clock()
        while connected.pieces_s:
            world.turn(connected)
        assert world.clock() - began_s < 0.1
    assert not any(each.pieces_s for each in fleet)


@pytest.mark.parametrize("busy_count", [1, ARRIVALS_WEIGHT_MAX])
def test_new_connections_get_half_of_the_time_beside_a_flood(busy_count):
    world = World()
    busy, fleet = [world.connection(*[0.001] * 2000) for _ in range(busy_count)], world.fleet(1000, 0.001)
    world.turn(*busy, *fleet)
    while fleet[-1].pieces_s:
        world.turn()
    assert sum(each.spent_s for each in busy) == pytest.approx(1.0, rel=0.2)


def test_a_new_connection_that_raises_does_not_hold_up_later_ones(contained):
    world = World()
    [broken], [later] = world.fleet(1), world.fleet(1, 0.001)
    world.turn(world.connection(TURN_S * 2), broken, later)
    world.turn()
    assert (broken.aborted, later.pieces_s, len(contained)) == (True, [], 1)


def test_begun_handshakes_and_light_clients_come_before_new_connections():
    world = World()
    light, fleet = world.connection(0.0001), world.fleet(100, 0.001)
    fleet[-1].used_s = HANDSHAKING
    world.turn(*fleet, light)
    world.turn()
    assert {light, fleet[-1]} <= set(world.served[:5])


def test_with_a_cpu_clock_a_pause_of_the_thread_does_not_starve_the_connection_that_it_interrupts():
    world = World()
    world.queue.cpu_time = lambda: len(world.served) * TURN_S
    interrupted, busy = world.connection(1.0, TURN_S), world.connection(*[TURN_S] * 100)
    world.queue.put(interrupted)
    world.queue.put(busy)
    for _ in range(10):
        world.turn()
    assert not interrupted.pieces_s
