"""`actcd archive`. Each module declares one or a few of its subcommands."""

from __future__ import annotations

from typing import Final

from actcd.compiled import use_compiled

use_compiled()  # before any compiled module is imported

from actcd.cli.archive.browse import DIFF, GET, HISTORY, LIST
from actcd.cli.archive.drill import DRILL
from actcd.cli.archive.restore import RESTORE
from actcd.cli.archive.restore_keys import RESTORE_KEYS
from actcd.cli.archive.run import ADD_BASE, ADOPT, RUN
from actcd.cli.archive.upkeep import PRUNE, VERIFY
from actcd.cli.command import Command
from actcd.cli.tools.global_flags import with_global_flags

ARCHIVE = Command(
    "archive",
    "Write, restore, search and check the archive of a cluster, which contains every change.",
    commands=(
        *(RUN, ADD_BASE, ADOPT),
        *map(with_global_flags, (LIST, GET, HISTORY, DIFF, RESTORE, RESTORE_KEYS, PRUNE, VERIFY, DRILL)),
    ),
)
COMMANDS: Final = (ARCHIVE,)
