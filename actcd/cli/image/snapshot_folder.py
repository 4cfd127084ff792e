"""The place of a snapshot that has only a name, as in `etcdctl snapshot save backup.db`.

The image's working directory is /, as in etcd's image, so relative paths to data and certificates keep their meaning.
Only root can write there, and no image can change the permissions of its /.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from actcd.files.status import exists

_FOLDERS: Final = ("/tmp", "/var/lib/actcd")  # noqa: S108 - the container's own. The volume serves a read-only root


def located(name: str, *, is_new: bool = False) -> str:
    """Return the path of the snapshot *name*.  That is *name* itself, except in the image's default directory."""
    if not os.environ.get("ACTCD_IMAGE") or "/" in name.removeprefix("./") or Path.cwd() != Path("/"):
        return name
    paths = [name, *(str(Path(folder, name)) for folder in _FOLDERS)]
    # hides errors: the usual folders may belong to other users
    usable = (path for path in paths if (os.access(Path(path).parent, os.W_OK) if is_new else os.access(path, os.F_OK)))
    return name if exists(name) else next(usable, name)
