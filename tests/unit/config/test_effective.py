"""The configuration in the log of a start: all settings except secrets."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from actcd.config.effective import NOT_LOGGED, effective_config
from actcd.config.schema import BY_NAME, Config, Logging
from actcd.daemon.logging.logger import make_logger

if TYPE_CHECKING:
    import pytest


def test_every_setting_except_secrets_is_logged() -> None:
    """Support asks for the configuration first. Passwords and tokens must not be in it."""
    config = Config()
    clustering = config.clustering._replace(discovery_password="hidden", discovery_user="joe:hidden")
    told = effective_config(config._replace(clustering=clustering))
    assert BY_NAME.keys() - told.keys() == NOT_LOGGED | {name for name, each in BY_NAME.items() if each.setting.secret}
    assert "hidden" not in str(told)


def test_terminals_show_only_changed_settings(capsys: pytest.CaptureFixture[str]) -> None:
    """The whole configuration would take 30 lines. It is in logs in JSON."""
    settings = effective_config(Config()._replace(member=Config().member._replace(name="n1")))
    for log_format in ("console", "json"):
        logger = make_logger(Logging(log_format=log_format, log_outputs=("stderr",)))
        logger.info("effective configuration", settings=settings)
    console, whole = capsys.readouterr().err.splitlines()
    assert console.endswith('\teffective configuration\t{"settings": {"name": "n1"}}')
    assert json.loads(whole)["settings"].keys() == settings.keys()


def test_numbers_and_effective_defaults_are_logged() -> None:
    """As in etcd, the log shows the effective default instead of 0."""
    told = effective_config(Config())
    assert told["snapshot-catchup-entries"] == 5000
    assert told["quota-backend-bytes"] == 2 * 1024**3
    assert told["strict-reconfig-check"] is True
    assert told["listen-client-urls"] == "http://localhost:2379"
