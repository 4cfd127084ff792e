"""`actcd export`: print the keys below a prefix as a file for `actcd import`."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Final

from actcd.cli.client.errors import report
from actcd.cli.client.options import GLOBAL, HEX, WRITE_OUT, lasting_client_of
from actcd.cli.command import Command, Word
from actcd.cli.keys.file_writer import json_pieces, yaml_pieces
from actcd.cli.keys.present import read_prefix
from actcd.cli.keys.showing import keys_text
from actcd.cli.option import number_option, switch, write_out
from actcd.cli.tools.output import ProgressLine, put_warnings
from actcd.inputs.files import DATA_BYTES_MAX
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from actcd.cli.command import Invocation

_FORMAT = write_out("yaml", "json")
_REVISION = number_option("rev", "Export the keys of this revision; 0 is the latest")
_LEASED = switch("leased", "Also export keys that have a lease. An import creates them without one")


def _export(given: Invocation) -> None:
    """Read all keys before printing any, so that a failed read leaves an empty output."""
    with lasting_client_of(given) as client, ProgressLine() as progress:
        keys, revision = read_prefix(client, os.fsencode(given.word(0)), progress, given[_REVISION])
    chosen = [kv for kv in keys.values() if given[_LEASED] or not kv.lease]
    pieces = json_pieces if given[_FORMAT] == "json" else yaml_pieces
    size_bytes = sum(sys.stdout.buffer.write(piece.encode()) for piece in pieces((kv.key, kv.value) for kv in chosen))
    sys.stdout.flush()
    report(f"exported {keys_text(len(chosen))} of revision {revision}")
    if leased_count := len(keys) - len(chosen):
        report(f"left out {keys_text(leased_count)} with a lease: --leased exports such keys")
    if size_bytes > DATA_BYTES_MAX:
        put_warnings(f"import reads at most {DATA_BYTES_MAX >> 20} MiB: export smaller prefixes, or save a snapshot")


EXPORT = Command(
    "export",
    "Print the keys and values below a prefix as YAML or JSON, for 'actcd import'.\n\nThe keys are those of one "
    "revision, and sorted. Keys with a lease are left out, and counted on standard error.",
    _export,
    (Word("PREFIX", 'Export the keys that begin with it; "" exports all keys', kind=Input.PREFIX),),
    (_FORMAT, _REVISION, _LEASED),
    examples=("actcd export /config/ > config.yaml", "actcd export /config/ -w json > config.json"),
    shared=tuple(option for option in GLOBAL if option not in (WRITE_OUT, HEX)),
)
COMMANDS: Final = (EXPORT,)
