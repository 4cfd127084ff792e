"""Reads a few rows of a store whose member may be running, without changing one of its files.

LevelDB writes when it is opened, so it is opened in a temporary folder, with copies of the logs and the MANIFEST. Only
the tables of that MANIFEST are linked: LevelDB would write a new table through a link with a later number.
"""

from __future__ import annotations

from contextlib import closing, suppress
from pathlib import Path
from shutil import copyfile
from tempfile import TemporaryDirectory
from typing import Final

from actcd.storage import plyvel
from actcd.storage.leveldb_files import live_files, logs_in

ATTEMPTS: Final = 5
"""A running member may delete a file between two steps."""


def read_live_rows(store: Path, prefix: bytes) -> dict[bytes, bytes]:
    """Return the rows below *prefix*, by the rest of their keys. Raises OSError."""
    for _ in range(ATTEMPTS - 1):
        with suppress(OSError):
            return _read(store, prefix)
    return _read(store, prefix)


def _read(store: Path, prefix: bytes) -> dict[bytes, bytes]:
    with TemporaryDirectory() as folder:
        copy = Path(folder)
        for log in logs_in(store):  # first: a later MANIFEST has the tables that replace them
            copyfile(log, copy / log.name)
        try:
            manifest = Path(copyfile(store / "CURRENT", copy / "CURRENT").read_text("ascii").strip()).name
            for number in live_files(copyfile(store / manifest, copy / manifest))[1].table_sizes:
                (copy / f"{number:06}.ldb").symlink_to(store.absolute() / f"{number:06}.ldb")
            with closing(plyvel.DB(folder)) as database:
                rows = database.iterator(prefix=prefix, verify_checksums=True)
                return {key.removeprefix(prefix): value for key, value in rows}
        except (plyvel.Error, LookupError, ValueError) as error:
            raise OSError(f"cannot read the store {store}: {error}") from error
