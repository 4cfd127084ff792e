"""Reads an archive through the short listing of its writers, to show that this has all of the last state."""

from actcd.archive.errors import DamagedSegment
from actcd.archive.format.catalog import NotCovered
from actcd.archive.reading.archive import Archive
from actcd.archive.reading.listing import Listing
from actcd.archive.timelines.lineage import ChoiceNeeded
from actcd.archive.timelines.recent import list_recent


class _RecentListing(Listing):
    is_whole = False

    def refresh(self):
        if self.is_whole:
            super().refresh()
        else:
            self._use(list_recent(self.objects, self.catalog))

    def again(self, read):
        try:
            return super().again(read)
        except (DamagedSegment, NotCovered) as error:
            if isinstance(error, ChoiceNeeded) or self.is_whole:
                raise
        self.is_whole = True  # an older base and its changes may lead to the same state
        self.refresh()
        return super().again(read)


class LastStates(Archive):
    def __init__(self, objects, *, timeline=0):
        self.objects, self.listing = objects, _RecentListing(objects, timeline)
