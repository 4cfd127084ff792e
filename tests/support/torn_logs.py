"""Zeroes sectors of a log's first segment, as crashes and failing disks do, and checks how it is read."""

from itertools import compress, pairwise, product

from actcd.files.filesystem import SECTOR_SIZE_BYTES
from actcd.wal.replay import Replayer

ALL_SUBSETS_UP_TO = 5


def is_hole(data):
    replayer = Replayer(0, 0)
    replayer.read("segment", data, is_last=True)
    return replayer.torn is not None and replayer.torn.was_synced


def zeroed(data, sectors, synced=0):
    """Return *data* without what was written to the *sectors* after the offset *synced*."""
    left = bytearray(data)
    for sector in sectors:
        start, end = max(sector, synced), min(sector + SECTOR_SIZE_BYTES, len(data))
        left[start:end] = bytes(end - start)
    return bytes(left)


def check_torn_writes(data, synced, random):
    """Crash just before each sync. *synced* has the ends of the data at these syncs."""
    for start, end in pairwise(synced):
        sectors = range(start - start % SECTOR_SIZE_BYTES, end, SECTOR_SIZE_BYTES)
        if len(sectors) <= ALL_SUBSETS_UP_TO:
            losses = [list(compress(sectors, lost)) for lost in product((False, True), repeat=len(sectors))]
        else:
            losses = [[sector] for sector in sectors]
            losses += [random.sample(sectors, random.randint(2, len(sectors))) for _ in sectors]
        for lost in losses:
            assert not is_hole(zeroed(data[:end], lost, start)), (start, end, lost)


def check_holes(data, end):
    """Zero each sector between the segment's head and *end*."""
    sectors = range(SECTOR_SIZE_BYTES, end - SECTOR_SIZE_BYTES, SECTOR_SIZE_BYTES)
    assert sectors
    for sector in sectors:
        damaged = zeroed(data, [sector])
        assert damaged == data or is_hole(damaged), sector
