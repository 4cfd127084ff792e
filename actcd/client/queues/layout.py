"""The keys of a queue.

A job's value is written once, and stays at its key until the job is done.  It is given out unless it has a *claim*:

    NAME/ID              the value, as in Go's recipe
    NAME/ID.held/NUMBER  the claim of a held job, which is empty
    NAME/ID.idle/NUMBER  that of a paused or failed one
    NAME/~claims/ID      the kind of the claim.  Here claims can be counted, which lets a search skip them
    NAME/~attempts/ID    the record of the attempts, which outlasts the claim
    NAME/~attempts/ID+   shows that the job was paused after the death of its holder
    NAME/~attempts/xHEX  the fence of lease HEX: no job can be taken with it.  It lasts until that lease is revoked

Both keys of a claim have one lease.  That is the consumer's while the job is held, and one that nobody renews while it
is paused.  So a consumer's death and the end of a pause are the same event, and no client's clock matters.  Only the
claim of a failed job needs no lease.

All keys are below the name, because a user may have no other permission.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.items import encode, name_of

if TYPE_CHECKING:
    from actcd.client.items import Text

FIRST: Final = b"0"
END: Final = b":"
"""All ids begin with a digit, so they are within these bounds."""
DEATH: Final = b"+"
_CLAIMS: Final = (b".held/", b".idle/")
_TIME: Final = re.compile(rb"\d{19}")
"""The id in a plain queue: the nanoseconds since 1970."""
_RANK: Final = re.compile(rb"\d{5}/\d{16}")
"""The id in a priority queue: the priority, and a number that is higher than those before it."""
NUMBER_STEP: Final = 1000
"""The distance of the numbers in a priority queue.  Go's producers overwrite the key after the last one that they have
read, so that key is left to them."""


class JobKeys(NamedTuple):
    """The keys of one job, or the bounds that an id has among each kind of keys."""

    value: bytes
    kind: bytes
    record: bytes

    @property
    def claims(self) -> tuple[bytes, bytes]:
        """The claims of a held job and of an idle one.

        They end with the value's number, because Go's producers count on from the last key of any form.
        """
        number = self.value.rpartition(b"/")[2]
        return self.value + _CLAIMS[0] + number, self.value + _CLAIMS[1] + number

    @property
    def death(self) -> bytes:
        """The key that a consumer puts when it finds the holder dead.  The record stays, for a holder that is not."""
        return self.record + DEATH


class Layout(NamedTuple):
    """The keys of one queue."""

    prefix: bytes
    has_priorities: bool

    @property
    def id_bytes(self) -> int:
        """The length of an id."""
        return 22 if self.has_priorities else 19

    def keys(self, job_id: bytes) -> JobKeys:
        """Return the keys for *job_id*."""
        prefix = self.prefix
        return JobKeys(prefix + job_id, prefix + b"~claims/" + job_id, prefix + b"~attempts/" + job_id)

    def fence(self, lease_id: int) -> bytes:
        """Return the key that stops a delayed claim with this lease.  It sorts behind all records that are read."""
        return self.keys(b"x%x" % lease_id).record

    def is_id(self, text: bytes) -> bool:
        """Whether *text* has the form of an id."""
        return (_RANK if self.has_priorities else _TIME).fullmatch(text) is not None

    def id_of(self, key: bytes) -> bytes | None:
        """Return the id of the job whose value has *key*; None for any other key."""
        job_id = key.removeprefix(self.prefix)
        return job_id if job_id != key and self.is_id(job_id) else None

    def id_of_claim(self, key: bytes) -> bytes | None:
        """Return the id of the job whose claim has *key*; None for any other key."""
        job_id = self.id_of(key[: len(self.prefix) + self.id_bytes])
        return job_id if job_id is not None and key in self.keys(job_id).claims else None

    def keys_of(self, key: Text) -> JobKeys:
        """Return the keys of the job whose value has *key*; raises ValueError."""
        if (job_id := self.id_of(encode(key))) is None:
            raise ValueError(f"{name_of(encode(key))} is not the key of a job in {name_of(self.prefix[:-1])}")
        return self.keys(job_id)

    def end_after(self, job_id: bytes) -> bytes:
        """Return the bound of the ids that are added behind *job_id*: the end of its priority, or of the queue."""
        return job_id[:5] + b"/" + END if self.has_priorities else END

    def age(self, revision: int) -> int:
        """Return what *revision* contributes to the order of jobs.  That of a priority queue is the order of ids."""
        return 0 if self.has_priorities else revision


def layout_of(name: Text, *, has_priorities: bool) -> Layout:
    """Return the keys of the queue *name*; raises ValueError."""
    if not encode(name):
        raise ValueError("a queue needs a name: without one, get() would take values directly below '/'")
    return Layout(encode(name) + b"/", has_priorities)


def number_after(last: int, now_ns: int) -> int:
    """Return the number of a new job in a priority queue, in which *last* is the highest one, or 0.

    It follows the clock, so that it seldom comes after a number that was just removed, and that Go may have read.
    """
    return (max(last + 1, now_ns // 1000) // NUMBER_STEP + 1) * NUMBER_STEP
