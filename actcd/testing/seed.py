"""Initial data of a node: a snapshot, keys and values, or a file with them."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from actcd.cli.data.restore import RestoreOptions, restore
from actcd.core.progress import ignore_progress
from actcd.files.filesystem import UnsyncedFileSystem

if TYPE_CHECKING:
    from actcd.config.schema import Config

Data = Mapping[str, str | bytes] | str | Path
"""Keys and values, or the path of a YAML or JSON file with them."""


def read_data(data: Data) -> dict[str, str | bytes]:
    """Return the keys and values of *data*.  Raises OSError, yaml.YAMLError, or TypeError for other contents."""
    found = data if isinstance(data, Mapping) else yaml.safe_load(Path(data).read_text(encoding="utf-8")) or {}
    if not isinstance(found, Mapping):
        raise TypeError(f"{data} has no keys and values at its top level")
    for key, value in found.items():
        if not isinstance(key, str) or not isinstance(value, str | bytes):
            raise TypeError(f"keys and values must be strings (in YAML: in quotes), unlike {key!r}: {value!r}")
    return dict(found)


def restore_into(config: Config, snapshot: Path) -> None:
    """Create the data directory of *config* from *snapshot*.  Raises the exceptions of restore()."""
    clustering, data_dir = config.clustering, Path(config.member.data_dir)
    options = RestoreOptions(
        snapshot,
        config.member.name,
        data_dir,
        Path(config.member.wal_dir or data_dir / "member" / "wal"),
        clustering.initial_cluster,
        clustering.initial_cluster_token,
        clustering.initial_advertise_peer_urls,
        skip_hash_check=True,  # a copy of a store's database file does not end with a hash
    )
    restore(options, UnsyncedFileSystem(), ignore_progress)
