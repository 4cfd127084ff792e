"""The defaults of the container image.

They are not variables of the image, because a variable conflicts with its flag, and cannot depend on the volumes.
"""

from __future__ import annotations

from pathlib import PurePath
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.config.bitnami import password_source
from actcd.config.schema import DEFAULT_NAME, ROOT_PASSWORD_FILE

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

OWN_DATA_DIR: Final = "/var/lib/actcd"
_CLIENT_URLS: Final = {"listen-client-urls": "http://0.0.0.0:2379", "advertise-client-urls": "http://localhost:2379"}


class Container(NamedTuple):
    """The container of the image in which this process runs."""

    environ: Mapping[str, str]
    mount_points: frozenset[str]
    exists: Callable[[str], bool]
    working_dir: str = "/"

    def is_on_volume(self, path: str) -> bool:
        full = PurePath(self.working_dir, path)
        return any(full.is_relative_to(point) for point in self.mount_points - {"/"})

    def foreign_data_dirs(self, name: str) -> list[str]:
        """Return those default data directories of Bitnami's and etcd's images that are on a volume."""
        paths = ("/bitnami/etcd/data", f"/var/lib/etcd/{name}.etcd", f"/{name}.etcd")
        return [path for path in paths if self.is_on_volume(path)]

    def defaults(self, given: Mapping[str, object], *, in_file: bool) -> dict[str, str]:
        """Return values for the settings that *given* lacks.

        A file keeps etcd's addresses, so that it opens no port that it does not name.  With a working directory of the
        user's choice, it also keeps etcd's data directory.
        """
        found = {} if in_file else dict(_CLIENT_URLS)
        if not in_file or self.working_dir == "/":
            found["data-dir"] = self._data_dir(str(given.get("name") or DEFAULT_NAME))
        if source := password_source(self.environ):
            found[ROOT_PASSWORD_FILE] = source
        return {name: text for name, text in found.items() if given.get(name, "") == ""}

    def _data_dir(self, name: str) -> str:
        """Prefer a directory with data, and then a foreign volume: the engine creates ours without being asked."""
        foreign = self.foreign_data_dirs(name)
        in_working_dir = str(PurePath(self.working_dir, f"{name}.etcd"))  # etcd's default
        used = [path for path in (OWN_DATA_DIR, *foreign, in_working_dir) if self.exists(f"{path}/member")]
        return (used or foreign or [OWN_DATA_DIR])[0]
