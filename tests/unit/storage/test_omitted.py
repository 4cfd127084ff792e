"""Passes over the record log that leave out records."""

from array import array
from itertools import combinations
from types import SimpleNamespace

from actcd.storage.records.omitted import Omitted
from tests.support.sources import needs_sources

FILES = [[(5, 0), (5, 2), (6, 1), (8, 0)], [(9, 0), (10, 0)]]
STORED = [place for places in FILES for place in places]
MISSING = [(4, 0), (7, 0), (11, 0)]


def pieces_without(places):
    """Return the items of each piece of two frames, and the pieces that were read. A frame has two items."""
    omitted, pieces, read = Omitted(iter(places)), [], []
    for frames in FILES:
        first = frames[0][0]
        segment = SimpleNamespace(first=first, keys=array("Q", [main - first << 32 | at for main, at in frames]))

        def items(begin, end, frames=frames):
            read.append(len(pieces))
            return [item for frame in frames[begin:end] for item in frame]

        for begin in range(0, len(frames), 2):
            pieces.append(omitted.drop(items, segment, begin, begin + 2))  # noqa: PERF401 - items() reads the list
    return pieces, read


@needs_sources
def test_exactly_the_omitted_records_are_dropped_and_only_pieces_with_others_are_read():
    candidates = sorted(STORED + MISSING)
    for count in range(len(candidates) + 1):
        for places in combinations(candidates, count):
            pieces, read = pieces_without(places)
            kept = [item for frame in STORED if frame not in places for item in frame]
            assert [item for piece in pieces for item in piece] == kept
            assert read == [at for at, piece in enumerate(pieces) if piece]
