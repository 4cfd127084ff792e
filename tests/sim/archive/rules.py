"""The simulation in a bucket that limits versions, throttles and makes old objects cold.

Half of the seeds have Azure's rules: small objects become cold with the others and cannot be replaced then, and an
upload may be stored although it times out.

Hours and pages of listings are short here, so that writers and restores skip old changes while two stores compete.
"""

import random
from unittest.mock import patch

from actcd.archive.errors import ArchiveError, ColdObject
from actcd.archive.format.catalog import IDENTITY, parse
from actcd.archive.reading.archive import Archive
from actcd.archive.reading.copies import Copies
from actcd.archive.reading.verify import verify
from actcd.archive.timelines import recent, upkeep
from tests.sim.archive.bucket import TIMEOUT_S, Access
from tests.sim.archive.simulation import Simulation
from tests.support.last_states import LastStates

HOUR_MS = 120_000
MARGIN_MS = 30_000


class SimulationWithRules(Simulation):
    def __init__(self, seed, *, is_verbose=False):
        super().__init__(seed, is_verbose=is_verbose)
        chance = random.Random(f"{seed} rules")
        self.bucket.page_count = chance.choice((2, 5, 20))
        self.bucket.versions_max = chance.choice((None, chance.randrange(4, 30)))
        if chance.random() < 0.5:
            self.bucket.is_azure = True
            self.bucket.loses_response = lambda _: chance.random() < 0.02

    def run(self):
        with patch.object(upkeep, "HOUR_MS", HOUR_MS), patch.object(recent, "_MARGIN_MS", MARGIN_MS):
            super().run()

    def events(self):
        return (*super().events(), self.throttle, self.throttle, self.make_cold, self.make_cold, self.restart_writer)

    def _work(self):
        """The operator retrieves the object that a starting writer waits for. One that is writing gets no help."""
        for status in (each.status() for each in self.writers):
            if "begin a new timeline" in status.error or (IDENTITY in status.error and not status.writing):
                self._retrieve(status.error)
        super()._work()

    def _retrieve(self, error):
        named = {path for path in self.bucket.cold if path in error}
        self.bucket.cold -= named
        return named

    def _adopt(self):
        """The operator retrieves the descriptors that the command has to change."""
        while True:
            try:
                return super()._adopt()
            except ColdObject as error:
                if not self._retrieve(str(error)):
                    raise

    def throttle(self):
        """A restore outlasts throttling that is shorter than its timeout."""
        self.bucket.busy_until_s = self.now_s + self.chance.uniform(1, TIMEOUT_S - 1)
        waits = []
        Access(self.bucket, on_wait=waits.append).list()
        assert waits, "the reader has not said that it waits"

    def make_cold(self):
        """Cold objects are no damage, and no last state fails without naming them."""
        bucket = self.bucket
        was_intact = bucket.harmed_s is None and self._copied_s is None
        restorable = [number for number in bucket.stores if self._try(timeline=number)]
        age_s = self.chance.choice((100, 200, 400))
        moves_small_objects = self.chance.random() < 0.5 or bucket.is_azure
        for path in bucket.older_than(age_s):
            if parse(path) or moves_small_objects:
                bucket.cold.add(path)
                bucket.harmed_s = self.now_s
        for number in restorable if was_intact else ():
            archive = Archive(Access(bucket), timeline=number)
            copies = Copies(archive.objects, self._folder)
            faults = list(verify(archive.listing, number, copies, lambda *_: None, cold=set()))
            assert not faults, f"verify reports {faults}"
            try:
                self._restore(timeline=number)
            except ColdObject:
                pass
            except ArchiveError as error:
                raise AssertionError(f"cold storage is reported as: {error}") from error

    def check_recovery(self):
        self.bucket.loses_response = lambda _: False
        super().check_recovery()

    def check_restores(self):
        for number in (0, *self.bucket.stores):
            short, whole = (self._try(timeline=number, kind=kind) for kind in (LastStates, Archive))
            if short and whole and short.is_exact:  # a warning can be about a segment that only the whole listing has
                whole = whole._replace(is_exact=True)
            assert short == whole, f"the short listing gives {short}, and the whole one {whole}"
        super().check_restores()
