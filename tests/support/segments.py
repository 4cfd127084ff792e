"""Segments of an archive in memory."""

from actcd.archive.format.segment import Segment


def segment_in(data, name="segment"):
    return Segment(lambda at, size: data[at : at + size], len(data), name)
