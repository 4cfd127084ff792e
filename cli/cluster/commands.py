"""The command `actcd cluster`, with `status` and `wait`."""

from __future__ import annotations

import sys
import time
from typing import TYPE_CHECKING

from actcd.cli.cluster.asking import ask_cluster, own_certificates
from actcd.cli.cluster.repair import REPAIRS
from actcd.cli.cluster.settings import SHARED, config_of
from actcd.cli.cluster.showing import status_json, status_text
from actcd.cli.tools.commands import (
    BadArguments,
    Command,
    duration_option,
    text_option,
    write_out,
)
from actcd.cli.tools.offline import NotUsable
from actcd.cli.tools.output import put_line
from actcd.core.printable import printable
from actcd.core.seats.status import why_not_stop
from actcd.core.seats.survey import names

if TYPE_CHECKING:
    from actcd.cli.tools.commands import Invocation

_WRITE_OUT = write_out("table", "json")
_SAFE_TO_STOP = text_option(
    "safe-to-stop", "Wait only until the others are a healthy majority without this seat", placeholder="NAME"
)
_TIMEOUT = duration_option("timeout", "How long to wait; 0 waits without limit", 0.0)


def _status(given: Invocation) -> None:
    config = config_of(given)
    _, found = ask_cluster(config)
    put_line(status_json(found) if given[_WRITE_OUT] == "json" else status_text(found, own_certificates(config)))
    if found.tolerance < 0:
        sys.stdout.flush()
        raise NotUsable("too few seats have answered" if found.is_unknown else "the cluster has no healthy majority")


def _wait(given: Invocation) -> None:
    name, began_s, shown = given[_SAFE_TO_STOP], time.monotonic(), ""
    config = config_of(given)
    while True:
        _, found = ask_cluster(config)
        if name and name not in {each.seat.name for each in found.seats}:
            raise BadArguments(f"{printable(name)} is not one of {names(each.seat for each in found.seats)}")
        reason = printable(why_not_stop(name, found) if name else found.waiting and f"it waits for {found.waiting}")
        if not reason:
            put_line(f"{name} can be stopped." if name else "The cluster is complete.")
            return
        if 0 < given[_TIMEOUT] <= time.monotonic() - began_s:
            raise NotUsable(f"timed out: {reason}")
        if reason != shown:
            shown = reason
            sys.stderr.write(f"{f'{name} is needed' if name else 'The cluster is not complete'}: {reason}.\n")
        try:
            config = config_of(given)  # the list may change meanwhile
        except BadArguments:
            continue


CLUSTER = Command(
    "cluster",
    "Show or repair a cluster that follows the list members.\n\nThe commands ask each seat at its peer URL, with "
    "the peer certificate of the configuration file, so they work without a majority.",
    commands=(
        Command(
            "status",
            "Show each seat, how many may fail, and what the cluster waits for.\n\nIt also shows the state of the "
            "archive, failing extensions, and certificates that expire soon. It fails unless it sees a healthy "
            "majority.",
            _status,
            options=(_WRITE_OUT,),
            shared=SHARED,
            examples=("actcd cluster status --config-file /etc/actcd/actcd.yaml",),
        ),
        Command(
            "wait",
            "Wait until the members are as listed and healthy, or until one can be stopped.",
            _wait,
            options=(_SAFE_TO_STOP, _TIMEOUT),
            shared=SHARED,
            examples=("actcd cluster wait --safe-to-stop b && systemctl restart actcd",),
        ),
        *REPAIRS,
    ),
)
