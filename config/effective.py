"""The effective configuration, which is logged at the start: every setting by the name of its flag."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.config.schema import DECLARED, Config

if TYPE_CHECKING:
    from collections.abc import Mapping

NOT_LOGGED: Final = frozenset({"discovery", "discovery-proxy", "extensions", "initial-root-password-file"})
"""Settings that may contain a token or a password, in addition to those marked as secret."""


def effective_config(config: Config) -> dict[str, object]:
    """Return the settings that may be logged: numbers and booleans as such, others in the flags' notation."""
    settings: dict[str, object] = {}
    for setting, section, _, attribute in DECLARED:
        if setting.secret or setting.name in NOT_LOGGED:
            continue
        value = getattr(getattr(config, section), attribute)
        if not value and setting.zero_means is not None:
            value = setting.zero_means
        settings[setting.name] = value if isinstance(value, bool | int | str) else str(setting.kind.to_text(value))
    return settings


def changed_settings(settings: Mapping[str, object]) -> dict[str, object]:
    """Return the *settings* of an effective configuration that differ from the defaults."""
    defaults = effective_config(Config())
    return {name: value for name, value in settings.items() if defaults.get(name) != value}
