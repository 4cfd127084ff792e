"""The errors of a member with an alarm."""

from typing import Final

FULL: Final = "RESOURCE_EXHAUSTED: etcdserver: mvcc: database space exceeded"
CORRUPT: Final = "DATA_LOSS: etcdserver: corrupt cluster"
