"""A seat that finds its data directory locked."""

from contextlib import ExitStack, closing
from unittest.mock import Mock

import pytest
import structlog

from actcd.config.schema import Config
from actcd.daemon.bootstrap.datadir import DataDirectoryError, take
from actcd.daemon.seats import process
from actcd.daemon.seats.folder import SeatFolder


def test_the_lock_ends_a_seat_unless_a_command_has_just_begun_a_hold(tmp_path, monkeypatch):
    folder, log = SeatFolder(tmp_path), structlog.get_logger()
    config = Config(member=Config().member._replace(data_dir=str(tmp_path)))
    seat = process.SeatProcess(config, log, Mock(came=Mock(side_effect=[False, False, True])), None, None)

    def take_after_the_command(*arguments, **options):
        command.enter_context(folder.hold())
        return take(*arguments, **options)

    with closing(take(folder.path, folder.wal, log, durable=False)), ExitStack() as command:
        with pytest.raises(DataDirectoryError, match="in use"):
            seat.run()
        monkeypatch.setattr(process, "take", take_after_the_command)
        seat.run()
        assert folder.is_held
