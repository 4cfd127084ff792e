"""Keys and values of given sizes, which a client writes in transactions."""

from hashlib import shake_128
from typing import NamedTuple

from actcd.client import Put

LEASES_COUNT = 20
TRANSACTION_BYTES = 500_000


class Shape(NamedTuple):
    key_bytes: int
    value_bytes: int
    is_leased: bool = False

    def __str__(self):
        return f"{self.key_bytes}+{self.value_bytes}{'+lease' * self.is_leased}"

    def count_in(self, size_bytes):
        """Return about how many keys have this size together."""
        return int(size_bytes / (self.key_bytes + self.value_bytes + 38 + 2 * self.is_leased))

    def key(self, number):
        return shake_128(b"%d" % number).hexdigest(self.key_bytes // 2)

    def grant(self, client):
        for lease in range(LEASES_COUNT if self.is_leased else 0):
            client.grant_lease(3600, lease_id=1 + lease)

    def write(self, client, numbers):
        """Put the keys with these *numbers*."""
        step = min(TRANSACTION_BYTES // (self.key_bytes + self.value_bytes), 128)
        for first in range(0, len(numbers), step):
            client.txn(then=[self._put(number) for number in numbers[first : first + step]])

    def _put(self, number):
        return Put(self.key(number), bytes(self.value_bytes), lease=(1 + number % LEASES_COUNT) * self.is_leased)
