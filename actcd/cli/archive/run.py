"""`actcd archive run`, `base` and `adopt`: record a cluster into an archive, beside any etcd."""

from __future__ import annotations

import os
import signal
import socket
import sys
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.archive.buckets.objects import open_objects
from actcd.archive.buckets.places import read_place
from actcd.archive.errors import ArchiveError
from actcd.archive.format.catalog import IDENTITY
from actcd.archive.timelines.retention import Policy
from actcd.archive.writing.on_demand import add_base
from actcd.archive.writing.options import BASE_EVERY_S, EVERY_S, Options
from actcd.archive.writing.recording import Recording, read_clocks
from actcd.archive.writing.source import ClientSource
from actcd.archive.writing.takeover import adopt
from actcd.cli.archive.common import KEEP_FLAGS, checked_url, filled_option, objects_at, place, reported
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CommandError
from actcd.cli.client.options import CONNECTION, client_of
from actcd.cli.command import Command, Word
from actcd.cli.option import duration_option, switch, text_option
from actcd.cli.tools.output import put_line
from actcd.client.errors import EtcdError
from actcd.config.schema import Logging
from actcd.core.sizes import human_size
from actcd.daemon.logging.logger import make_logger
from actcd.files.status import is_folder
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from types import FrameType

    from actcd.cli.command import Invocation

TO = text_option("to", "The archive, if it is not given as a word", "", "URL", kind=Input.PLACE)
EVERY = duration_option("every", "Changes reach the archive within this time", EVERY_S)
BASE_EVERY = duration_option(
    "base-every", "Time between copies of the whole store, from which restores start", BASE_EVERY_S
)
NAME = text_option(
    "name", "Name of this writer, of which an archive has one at a time; by default the host name", "", "NAME"
)
WORK_DIR = text_option(
    "work-dir", "Folder for temporary files of the size of the store", "", "DIR", kind=Input.WRITTEN_PATH
)
METRICS = text_option("metrics", "Serve metrics for Prometheus at http://HOST:PORT/metrics", "", "HOST:PORT")
ENCRYPT_TO = filled_option("encrypt-to", "Public keys of age, or files with them, separated by commas", "KEY")
PRUNE = switch("prune", "Remove old segments each hour, as 'actcd archive prune' does with the same --keep flags")
_URL = Word("URL", "The archive: a folder, s3://BUCKET/PREFIX, gs:// or az://", optional=True, kind=Input.PLACE)


def _options(given: Invocation) -> Options:
    if given[EVERY] <= 0 or given[BASE_EVERY] <= 0:
        raise CommandError("--every and --base-every must be longer than 0")
    if given[WORK_DIR] and not is_folder(Path(given[WORK_DIR])):
        raise CommandError(f"--work-dir {given[WORK_DIR]} is not a folder")
    policy = Policy(*(given[each] for each in KEEP_FLAGS))
    if policy != Policy() and not given[PRUNE]:
        raise CommandError("the --keep flags need --prune", EXIT_BAD_ARGUMENTS)
    keys = tuple(given[ENCRYPT_TO].split(",")) if given[ENCRYPT_TO] else ()
    name = given[NAME] or socket.gethostname()
    return Options(name, given[EVERY], given[BASE_EVERY], given[WORK_DIR], keys, policy if given[PRUNE] else None)


def _url(given: Invocation) -> str:
    return checked_url(given[TO]) if given[TO] else place(given)[0]


def _base(given: Invocation) -> None:
    url, options = _url(given), _options(given)
    with reported(EtcdError), closing(ClientSource(client_of(given).complete_settings())) as source:
        entry = add_base(source, objects_at(url), options, lambda: read_clocks().wall_ms)
    put_line(f"archived revision {entry.last_revision} in timeline {entry.timeline}: {human_size(entry.size_bytes)}")


def _adopt(given: Invocation) -> None:
    url, _ = place(given)
    with reported(EtcdError), closing(ClientSource(client_of(given).complete_settings())) as source:
        number = adopt(source, objects_at(url), read_clocks().wall_ms)
    put_line(
        f"this cluster continues the archive with timeline {number}, which restores take by default. Members notice "
        "that within a minute; start `actcd archive run` again if it has ended"
    )


def warn_of_other_owner(url: str) -> None:
    """Warn root before it writes to another user's archive, because a writer keeps its files."""
    _, folder = read_place(url)
    with suppress(OSError):
        if folder and not os.geteuid() and (owner := Path(folder, IDENTITY).stat().st_uid):
            sys.stderr.write(
                f"warning: this archive belongs to the user {owner}, who cannot read the files that root adds; "
                "run the command as that user\n"
            )


def _run(given: Invocation) -> None:
    url, options = _url(given), _options(given)
    settings = client_of(given).complete_settings()
    try:
        warn_of_other_owner(url)
        recording = Recording(ClientSource(settings), open_objects(url), options, make_logger(Logging()))
        if given[METRICS]:
            from actcd.cli.archive.metrics import serve_metrics

            serve_metrics(given[METRICS], recording)

        def stop(_number: int, _frame: FrameType | None) -> None:
            recording.stop()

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
    (_URL,),
    (TO, EVERY, BASE_EVERY, NAME, WORK_DIR, METRICS, ENCRYPT_TO, PRUNE, *KEEP_FLAGS, *CONNECTION),
    examples=(
        "actcd archive run --endpoints 10.0.0.1:2379,10.0.0.2:2379 --to s3://backups/etcd",
        "actcd archive run /backup/etcd",
    ),
)
ADD_BASE: Final = Command(
    "base",
    "Add a copy of the whole store to its archive now, for example before an upgrade.\n\nIt needs the same rights as "
    "'actcd archive run', and works beside the writer.",
    _base,
    (_URL,),
    (TO, WORK_DIR, ENCRYPT_TO, *CONNECTION),
    examples=("actcd archive base s3://backups/etcd --endpoints 10.0.0.1:2379",),
)
ADOPT: Final = Command(
    "adopt",
    "Declare a running cluster the one whose history an archive continues.\n\nUse it if the archive refuses a cluster "
    "that has replaced its own, or if restores ask for --timeline although the cluster has the wanted data. Earlier "
    "timelines remain. It is refused while another cluster is being archived there.",
    _adopt,
    (_URL,),
    CONNECTION,
    examples=("actcd archive adopt s3://backups/etcd --endpoints 10.0.0.1:2379",),
)
