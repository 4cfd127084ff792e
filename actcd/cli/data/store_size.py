"""The size of a restored or converted store, as commands report it."""

from __future__ import annotations

import sys
from typing import NamedTuple

from actcd.cli.tools.output import put_line
from actcd.core.alarms.quota import DEFAULT_QUOTA_BYTES
from actcd.core.sizes import human_size


class StoreSize(NamedTuple):
    counted_bytes: int
    """The size that the server compares with its quota. For etcd, it is that of the file."""
    files_bytes: int

    def __str__(self) -> str:
        return (
            f"{human_size(self.counted_bytes)} count against the quota; the store takes {human_size(self.files_bytes)}"
        )


def quota_warning(size: StoreSize, quota_bytes: int | None, quota_name: str) -> str:
    """Return a warning if the store leaves no room for writes in the quota; otherwise an empty string."""
    if quota_bytes is None or size.counted_bytes < quota_bytes:
        return ""
    return (
        f"the store exceeds {quota_name} of {human_size(quota_bytes)}, so its member would raise NOSPACE, which stops "
        f"the writes of the whole cluster. Set quota-backend-bytes well above {size.counted_bytes} before it starts"
    )


def put_size(size: StoreSize) -> None:
    """Print *size*, and a warning on standard error if it exceeds the default quota."""
    put_line(f"size: {size}")
    if warning := quota_warning(size, DEFAULT_QUOTA_BYTES, "the default quota"):
        sys.stderr.write(f"warning: {warning}\n")
