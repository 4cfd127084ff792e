"""The events of a life, and what is promised after each."""

import gc
import random
import shlex
import threading
import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from itertools import count
from typing import NamedTuple

import pytest

from actcd.archive import Archive, ArchiveError
from actcd.client.errors import EtcdError
from tests.e2e import full_stores
from tests.e2e.cluster import BEHIND_ENTRIES
from tests.e2e.harness import actcd, wait_for
from tests.e2e.life.site import PATIENCE_S, Site, firing
from tests.e2e.upgrades.released import PREVIOUS, release


class Moment(NamedTuple):
    time: str
    written: frozenset
    """Keys of the running client that the cluster had at least."""
    days: frozenset
    """Keys of the checks, which it had exactly."""


def until(condition, what):
    """Wait for a condition that is costly to check."""
    wait_for(lambda: condition() or time.sleep(0.5), PATIENCE_S, what)


def _ballast_in(items):
    return {each.key: each.value for each in items if each.key.startswith(full_stores.BALLAST)}


class Life(ExitStack):
    """One client writes and watches from the founding on, and is never created again."""

    def __init__(self, folder, seed, *, is_full=False):
        super().__init__()
        # The status runs in this process. Its loop can end before asyncio has closed a TLS connection.
        self.enter_context(warnings.catch_warnings())
        warnings.filterwarnings("ignore", "unclosed (transport|<socket)", ResourceWarning)
        self.callback(gc.collect)
        self.chance, self.numbers = random.Random(seed), count()
        self.restores_on_start = self.chance.random() < 0.5
        self.site = self.enter_context(Site(folder, restores_on_start=self.restores_on_start, is_full=is_full))
        self.seats = self.site.seats("production", "abcde")
        self.written, self.days, self.moments, self.revision = set(), set(), [], 0
        self.ballast = {}

    def choose(self, event_count):
        events = [self.lose_a_disk, self.lose_the_majority, self.lose_all_disks, self.restore_a_moment]
        events += [self.restore_a_snapshot, self.meet_a_late_member, self.drill, self.resize, self.undo_a_restore]
        first = [self.upgrade] if self.chance.random() < 0.3 else []
        if self.site.is_full:
            first.append(self.return_by_snapshot)
        return first + self.chance.choices(events, k=event_count - len(first))

    def run(self, events):
        """A life with an upgrade begins with the previous release."""
        if self.upgrade in events:
            released = self.site.program(release(PREVIOUS))
            for name in "abc":
                self.seats[name].program = released
        self.seats.found("abc")
        for seat in self.seats.by_name.values():
            seat.settings["found-cluster"] = "never"
        self.seats.write_list("abc")
        if self.site.is_full:
            with self.site.client(self.listed) as client:
                self.ballast = full_stores.fill(client)
        self._start_client()
        self.check()
        for event in events:
            print(f"{datetime.now(UTC):%T} {event.__name__}")
            event()
            self.check()

    @property
    def listed(self):
        return [self.seats[name] for name in self.seats.listed]

    def _start_client(self):
        client = self.enter_context(self.site.client(self.seats.by_name.values(), timeout_s=30.0))
        self.cache, ended = self.enter_context(client.cache(prefix="day/")), threading.Event()

        def write():
            while not ended.wait(0.2):
                key, written = f"written/{next(self.numbers)}", self.written  # a restore ends the promise
                with suppress(EtcdError):
                    client.put(key, "x", timeout=5.0)
                    written.add(key)

        thread = threading.Thread(target=write)
        thread.start()
        self.callback(thread.join)
        self.callback(ended.set)

    def check(self):
        self.seats.complete()
        before = len(self.written)
        until(lambda: len(self.written) > before, "the client writes")
        day, written = self._put_day(), frozenset(self.written)
        if self.site.is_full:
            with self.site.client(self.listed) as client:
                full_stores.expect_nearly_full(full_stores.sizes_bytes(client))
        for seat in self.listed:
            with self.site.client([seat]) as client:
                self._check_keys(client.range(prefix=""), written)
                with pytest.raises(EtcdError, match="space exceeded"):
                    client.put("limited/key", "x" * 2000)
        until(lambda: set(self.cache) == self.days, "the client's watch has the keys")
        until(lambda: {day, *written} <= {each.key for each in self._archived()}, f"{day} is archived")
        self._check_keys(self._archived(), written)
        self.moments.append(Moment(datetime.now(UTC).isoformat(), written, frozenset(self.days)))
        self.site.run("archive", "verify", self.site.archive)
        until(lambda: not firing(self.seats), "no alert fires")
        if self.listed[0].program == self.site.program(actcd()):
            self.seats.wait_until(
                lambda status: [it["fault"] for it in status["archives"]] == [""], "it shows no fault"
            )

    def _put_day(self):
        day = f"day/{next(self.numbers)}"

        def is_written():
            with suppress(EtcdError), self.site.client(self.listed) as client:  # a busy machine has elections
                earlier, self.revision = self.revision, client.put(day, "x")
                assert self.revision > earlier
                return True

        until(is_written, f"{day} is written")
        self.days.add(day)
        return day

    def _check_keys(self, items, written):
        items = list(items)
        is_ballast_intact = _ballast_in(items) == self.ballast  # pytest would take minutes to show a difference
        assert is_ballast_intact
        keys = {each.key for each in items} - self.ballast.keys()
        assert written - keys == set()
        assert {key for key in keys if not key.startswith("written/")} == self.days

    def _archived(self):
        try:
            return Archive(self.site.archive, identity=self.site.identity).range()
        except ArchiveError as error:
            print(error)
            return []

    def _return_to(self, moment):
        self.written, self.days = set(moment.written), set(moment.days)

    def _wipe(self, seats):
        for seat in seats:
            seat.kill()
        for seat in seats:
            seat.wipe()
            seat.launch()

    def _restore(self, seats, *arguments):
        names = {seat.name for seat in seats}
        self.seats.wait_until(lambda status: names <= {it["name"] for it in status["seats"] if "id" in it}, "they run")
        return self.site.cluster(self.chance.choice(seats), "restore", *arguments, "--yes")

    # -- events ------------------------------------------------------------------------------------------------------

    def upgrade(self):
        self._restart_each_as(actcd())

    def roll_back(self):
        """The previous release refuses this store, so each seat returns with an empty volume."""
        self._restart_each_as(release(PREVIOUS), is_wiped=True)

    def _restart_each_as(self, program, *, is_wiped=False):
        for seat in self.listed:
            self.site.cluster(seat, "wait", "--safe-to-stop", seat.name)
            seat.stop()
            if is_wiped:
                seat.wipe()
            seat.program = self.site.program(program)
            seat.launch()
            if is_wiped:
                self.seats.complete()

    def return_by_snapshot(self):
        """A member is switched off until the others have dropped the entries that it lacks."""
        away, *others = self.chance.sample(self.listed, len(self.listed))
        away.kill()
        installed_count = away.log_path.read_text().count("applied a snapshot")
        self._put_day()
        with self.site.client(others) as client, ThreadPoolExecutor(20) as pool:
            list(pool.map(client.delete, ["missing"] * BEHIND_ENTRIES))
        away.environment = self.site.environment | full_stores.SLOW_INSTALLATION
        away.launch()
        away.environment = self.site.environment
        until(lambda: away.log_path.read_text().count("applied a snapshot") > installed_count, "it has the snapshot")
        with self.site.client([away]) as client:
            client.get("missing")  # waits for the entries after the snapshot
        full_stores.expect_no_alarm(self.listed)

    def lose_a_disk(self):
        self._wipe([self.chance.choice(self.listed)])

    def lose_the_majority(self):
        survivor = self.chance.choice(self.listed)
        self._wipe([seat for seat in self.listed if seat is not survivor])
        self.seats.wait_until(lambda status: "run `actcd cluster recover`" in status["waitingFor"], "it advises")
        until(lambda: "actcd_cluster_failure_tolerance" in firing(self.seats), "the alert fires")
        self._return_to(self.moments[-1])
        self.site.cluster(survivor, "recover", "--yes")

    def lose_all_disks(self):
        self._wipe(self.listed)
        self._return_to(self.moments[-1])
        if not self.restores_on_start:
            self.seats.wait_until(lambda status: "actcd cluster restore" in status["waitingFor"], "it advises")
            self._restore(self.listed, self.site.archive)

    def restore_a_moment(self):
        moment = self.chance.choice(self.moments)
        self._put_day()
        self._restore(self.listed, self.site.archive, "--at", moment.time)
        self._return_to(moment)

    def restore_a_snapshot(self):
        path = str(self.site.folder / f"snapshot-{next(self.numbers)}")
        self.site.save(self.chance.choice(self.listed), path)
        self._put_day()
        self._restore(self.listed, path)
        self._return_to(self.moments[-1])

    def undo_a_restore(self):
        """The last line of a restore brings back the writes from before it."""
        self._put_day()
        before = Moment("", frozenset(self.written), frozenset(self.days))
        output = self._restore(self.listed, self.site.archive, "--at", self.moments[0].time)
        self._put_day()
        self.site.run(*shlex.split(output.splitlines()[-1])[1:], "--yes")
        self._return_to(before)

    def meet_a_late_member(self):
        """It is switched off while the others lose their disks, and are restored."""
        late, *others = self.chance.sample(self.listed, len(self.listed))
        moment = self.chance.choice(self.moments)
        late.kill()
        self._wipe(others)
        self._restore(others, self.site.archive, "--at", moment.time)
        self._return_to(moment)
        self._put_day()
        late.launch()

    def drill(self):
        """A copy with the same settings, also those of the archive, runs at other addresses."""
        copy = self.site.seats(f"drill-{next(self.numbers)}", "a")
        copy.write_list("a")
        copy.launch("a")
        if not self.restores_on_start:
            copy["a"].wait_for_log("actcd cluster restore")
            assert "becomes a copy" in self.site.cluster(copy["a"], "restore", self.site.archive, "--yes")
        copy["a"].wait_for_log("is the archive of cluster")
        copy.wait_until(lambda status: any(it["fault"] for it in status["archives"]), "its status shows that")
        with self.site.client([copy["a"]]) as client:
            self._check_keys(client.range(prefix=""), self.moments[-1].written)
            client.put("drill", "x")
        copy["a"].kill()

    def resize(self):
        grows = len(self.listed) == 3
        self.seats.write_list("abcde" if grows else "abc")
        if grows:
            self.seats.launch("de")
        else:
            self.site.cluster(self.seats["a"], "wait")
            for name in "de":
                self.seats[name].wipe()
