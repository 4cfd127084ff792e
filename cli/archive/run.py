"""`actcd archive run`: records a cluster into an archive, beside any etcd."""

from __future__ import annotations

import signal
import socket
import threading
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ArchiveError
from actcd.archive.objects import open_objects
from actcd.archive.options import BASE_EVERY_S, EVERY_S, Options
from actcd.archive.recording import Recording
from actcd.archive.source import ClientSource
from actcd.cli.archive.common import place
from actcd.cli.client.connection import client_settings
from actcd.cli.client.errors import CommandError
from actcd.cli.client.options import (
    CACERT,
    CERT,
    COMMAND_TIMEOUT,
    DIAL_TIMEOUT,
    ENDPOINTS,
    INSECURE,
    KEY,
    PASSWORD,
    SKIP_VERIFY,
    USER,
    settings_of,
)
from actcd.cli.tools.commands import Command, Word, duration_option, text_option
from actcd.config.schema import Logging
from actcd.daemon.logging.logger import make_logger

if TYPE_CHECKING:
    from types import FrameType

    from actcd.cli.tools.commands import Given

TO = text_option("to", "The archive, if it is not given as a word", "", "URL")
EVERY = duration_option("every", "Changes reach the archive within this time", EVERY_S)
BASE_EVERY = duration_option(
    "base-every", "Time between copies of the whole store, from which restores start", BASE_EVERY_S
)
NAME = text_option(
    "name", "Name of this writer, of which an archive has one at a time; by default the host name", "", "NAME"
)
WORK_DIR = text_option("work-dir", "Folder for temporary files of the size of the store", "", "DIR")
METRICS = text_option("metrics", "Serve metrics for Prometheus at http://HOST:PORT/metrics", "", "HOST:PORT")


def _run(given: Given) -> None:
    url = given[TO] or place(given)[0]
    if given[EVERY] <= 0 or given[BASE_EVERY] <= 0:
        raise CommandError("--every and --base-every must be longer than 0")
    if given[WORK_DIR] and not Path(given[WORK_DIR]).is_dir():
        raise CommandError(f"--work-dir {given[WORK_DIR]} is not a folder")
    settings = client_settings(settings_of(given))
    options = Options(given[NAME] or socket.gethostname(), given[EVERY], given[BASE_EVERY], given[WORK_DIR])
    try:
        recording = Recording(ClientSource(settings), open_objects(url), options, make_logger(Logging()))
        if given[METRICS]:
            from actcd.cli.archive.metrics import serve_metrics

            serve_metrics(given[METRICS], recording)

        def stop(_number: int, _frame: FrameType | None) -> None:
            threading.Thread(target=recording.stop).start()  # the interrupted code may hold its locks

        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, stop)
        recording.run()
    except ArchiveError as error:
        raise CommandError(str(error)) from error


RUN: Final = Command(
    "run",
    "Record every change of a cluster, until it is interrupted.\n\nIt needs the rights of a client, and of root if "
    "authentication is on. Credentials of buckets are taken from the environment, such as AWS_ACCESS_KEY_ID.",
    _run,
    (Word("URL", "The archive: a folder, s3://BUCKET/PREFIX, gs:// or az://", optional=True),),
    (
        TO,
        EVERY,
        BASE_EVERY,
        NAME,
        WORK_DIR,
        METRICS,
        ENDPOINTS,
        USER,
        PASSWORD,
        CACERT,
        CERT,
        KEY,
        INSECURE,
        SKIP_VERIFY,
        DIAL_TIMEOUT,
        COMMAND_TIMEOUT,
    ),
    examples=(
        "actcd archive run --endpoints 10.0.0.1:2379,10.0.0.2:2379 --to s3://backups/etcd",
        "actcd archive run /backup/etcd",
    ),
)
