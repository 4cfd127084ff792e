"""The command `actcd snapshot save|status|restore`.

Flags and formats are those of etcdctl and etcdutl.  The operations are in cli/data/snapshot_save.py,
storage/bbolt/status.py and cli/data/restore.py.
"""

from __future__ import annotations

import json
import signal
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.cli.client.errors import CommandError
from actcd.cli.data.restore import restore
from actcd.cli.tools.commands import (
    BadArguments,
    Command,
    Word,
    duration_option,
    number_option,
    switch,
    text_option,
    write_out,
)
from actcd.cli.tools.offline import NotUsable
from actcd.cli.tools.output import Progress, put_line, table
from actcd.cli.tools.restoring import BUMP_FLAGS, MEMBER_FLAGS, put_restored, restore_options
from actcd.core.sizes import human_size
from actcd.files.filesystem import PosixFileSystem
from actcd.storage.bbolt.status import read_status

if TYPE_CHECKING:
    from actcd.cli.tools.commands import Invocation
    from actcd.storage.bbolt.status import Status

DEFAULT_ENDPOINT = "127.0.0.1:2379"

_WRITE_OUT = write_out("simple", "json", "fields", "table")
_ENDPOINTS = text_option("endpoints", "Address of the member", DEFAULT_ENDPOINT, "HOST:PORT")
_CACERT = text_option("cacert", "Certificate authority of the member, a PEM file; enables TLS", "", "FILE")
_CERT = text_option("cert", "Client certificate, a PEM file", "", "FILE")
_KEY = text_option("key", "Private key of the client certificate, a PEM file", "", "FILE")
_INSECURE = switch("insecure-transport", "No TLS unless the scheme or another option asks for it", default=True)
_SKIP_VERIFY = switch("insecure-skip-tls-verify", "Do not verify the certificate of the member; for tests only")
_USER = text_option("user", "User name, with the password after a colon or in --password", "", "NAME[:PASSWORD]")
_PASSWORD = text_option("password", "The password of --user")
_DIAL_TIMEOUT = duration_option("dial-timeout", "Timeout of the connection attempt", 2.0)
_COMMAND_TIMEOUT = duration_option("command-timeout", "Time limit of the whole command; none if not given", None)
_DATA_DIR = text_option("data-dir", "Read this data directory of a stopped member instead of an endpoint", "", "DIR")
_WAL_DIR = text_option("wal-dir", "With --data-dir: the directory of the log, if it is elsewhere", "", "DIR")
_END_INDEX = number_option("end-index", "With --data-dir: leave out this entry of the log, and all later ones")

_SKIP_HASH = switch("skip-hash-check", "Accept a file without a hash, such as a copied database")
_MEMORY_MAP = text_option(
    "initial-memory-map-size", "Accepted for compatibility with etcdutl; has no effect", "", "BYTES"
)


def format_status(status: Status, how: str) -> str:
    """Return *status* in a format of etcdutl: simple, json, fields or table."""
    if how == "json":
        named = {
            "hash": status.hash,
            "revision": status.revision,
            "totalKey": status.key_count,
            "totalSize": status.size_bytes,
            "version": status.version,
        }
        return json.dumps(named, separators=(",", ":"))
    if how == "fields":
        names = ("Hash", "Revision", "Keys", "Size", "Version")
        values = (*status[:4], json.dumps(status.version))
        return "\n".join(f'"{name}" : {value}' for name, value in zip(names, values, strict=True))
    row = (
        f"{status.hash:x}",
        str(status.revision),
        str(status.key_count),
        human_size(status.size_bytes),
        status.version,
    )
    if how == "table":
        return table(("HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"), [row])
    return ", ".join(row)


def _save(given: Invocation) -> None:
    signal.signal(signal.SIGINT, signal.default_int_handler)  # so that an interruption removes the incomplete file
    if given[_DATA_DIR]:
        _save_directory(given)
    elif given[_WAL_DIR] or given[_END_INDEX]:
        raise BadArguments("--wal-dir and --end-index need --data-dir")
    else:
        _download(given)


def _save_directory(given: Invocation) -> None:
    from actcd.cli.data.recover import save_stopped, shortcomings  # imports the start of a member
    from actcd.daemon.seats.folder import SeatFolder

    folder, path = SeatFolder(given[_DATA_DIR], given[_WAL_DIR]), Path(given.words[0])
    if path.is_dir() or not path.parent.is_dir():
        raise BadArguments(f"{path} must be a file in a folder that exists")
    own_wal = SeatFolder(folder.path).wal
    if any(own_wal.glob("*.wal")) and own_wal.resolve() != folder.wal.resolve():  # as each folder in aside/ has
        raise BadArguments(
            f"{folder.path} has its own log: leave out --wal-dir. If {own_wal} is an outdated copy, move it away"
        )
    try:
        saved = save_stopped(folder, path, end_index=given[_END_INDEX])
    except (NotUsable, OSError) as error:
        raise CommandError(str(error)) from error
    except KeyboardInterrupt:
        raise CommandError("interrupted") from None
    put_line(f"Snapshot saved at {given.words[0]}")
    log = "log" if saved.lacking else "whole log"
    put_line(f"It has revision {saved.revision}, and the {log} up to entry {saved.last_index}.")
    for sentence in shortcomings(saved, folder):
        put_line(sentence)


def _download(given: Invocation) -> None:
    from actcd.cli.client.options import settings_of  # imports the client, which only this command needs
    from actcd.cli.data.snapshot_save import save

    if "," in given[_ENDPOINTS] or not given[_ENDPOINTS].strip():
        raise BadArguments("snapshot must be requested to one selected node, not multiple ones: give one endpoint")
    with Progress() as progress:
        version = save(Path(given.words[0]), settings_of(given), given[_COMMAND_TIMEOUT], progress)
    put_line(f"Snapshot saved at {given.words[0]}")
    if version:
        put_line(f"Server version {version}")


def _status(given: Invocation) -> None:
    with Progress() as progress:
        status = read_status(Path(given.words[0]), progress)
    put_line(format_status(status, given[_WRITE_OUT]))


def _restore(given: Invocation) -> None:
    options = restore_options(given, Path(given.words[0]), skip_hash_check=given[_SKIP_HASH])
    with Progress() as progress:
        restored = restore(options, PosixFileSystem(), progress)
    put_restored(given.words[0], options, restored)


_FILE = Word("FILE", "The snapshot")

SNAPSHOT = Command(
    "snapshot",
    "Save, check and restore snapshots.\n\nSnapshots have etcd's format, so they can be exchanged with etcdctl and "
    "etcdutl.",
    commands=(
        Command(
            "save",
            "Save a snapshot of a running or a stopped member.\n\nWrites continue during a download. The file gets its "
            "final name only when it is complete and its hash is correct.\n\nWith --data-dir, the log is applied to a "
            "temporary copy beside FILE. If an entry cannot be applied, the snapshot has the state before it, and the "
            "command names the entries that it lacks.",
            _save,
            (_FILE,),
            (
                _ENDPOINTS,
                _CACERT,
                _CERT,
                _KEY,
                _INSECURE,
                _SKIP_VERIFY,
                _USER,
                _PASSWORD,
                _DIAL_TIMEOUT,
                _COMMAND_TIMEOUT,
                _DATA_DIR,
                _WAL_DIR,
                _END_INDEX,
            ),
            examples=(
                "actcd snapshot save backup.db",
                "actcd snapshot save backup.db --endpoints https://10.0.0.1:2379 --cacert ca.pem --user root:secret",
                "actcd snapshot save rescued.db --data-dir default.etcd",
            ),
        ),
        Command(
            "status",
            "Check a snapshot completely, and print a summary.",
            _status,
            (_FILE,),
            (_WRITE_OUT,),
            examples=("actcd snapshot status backup.db -w table",),
        ),
        Command(
            "restore",
            "Create the data directory of a new cluster from a snapshot.\n\nFor several members, run it once for "
            "each member, with its --name and URLs and the same --initial-cluster. An existing directory is never "
            "changed.",
            _restore,
            (_FILE,),
            (
                *MEMBER_FLAGS,
                _SKIP_HASH,
                *BUMP_FLAGS,
                _MEMORY_MAP,
            ),
            examples=(
                "actcd snapshot restore backup.db --data-dir new.etcd",
                "actcd snapshot restore backup.db --data-dir new.etcd --bump-revision 1000000000 --mark-compacted",
            ),
        ),
    ),
)
