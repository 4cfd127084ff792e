"""Finds slips in settings: texts that can be read, but hardly mean what their author meant."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.config.config_warnings import ConfigWarning, nearest
from actcd.config.errors import Fault

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

DOUBTFUL = "a value is probably not read as it was meant"
ROOT_PASSWORD_FILE: Final = "initial-root-password-file"  # noqa: S105 - the name of a setting


def doubtful_value(**fields: object) -> ConfigWarning:
    return ConfigWarning("warning", DOUBTFUL, fields)


def lost_root_password(keys: Iterable[str], likeness_min: float) -> Iterator[Fault]:
    """Yield a fault for each of the ignored *keys* or variables that was meant to turn authentication on."""
    for key in keys:
        name = key.rpartition(".")[2].removeprefix("ETCD_").lower().replace("_", "-")
        if nearest(name, [ROOT_PASSWORD_FILE], likeness_min):
            meant = "ETCD_INITIAL_ROOT_PASSWORD_FILE" if key.isupper() else f"{ROOT_PASSWORD_FILE}, without indentation"
            yield Fault(key, None, f"{key} is no setting, so authentication would stay off; did you mean {meant}?")
