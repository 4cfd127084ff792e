"""The command `actcd cluster`, with `status` and `wait`."""

from __future__ import annotations

import sys
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.cli.cluster.asking import ask_cluster, own_certificates
from actcd.cli.cluster.repair import REPAIRS
from actcd.cli.cluster.settings import SHARED, config_of, with_flags
from actcd.cli.cluster.showing import failing_extensions, status_json, status_text
from actcd.cli.command import BadArguments, Command
from actcd.cli.data.errors import NotUsable
from actcd.cli.option import duration_option, text_option, write_out
from actcd.cli.tools.output import put_line, put_message, put_warnings
from actcd.core.printable import printable
from actcd.core.seats.status import why_not_stop
from actcd.core.seats.survey import names
from actcd.daemon.reload import NOTICED_WITHIN_S, POLL_INTERVAL_S

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.config.schema import Config
    from actcd.core.seats.status import Status

RENEWAL_S: Final = 10.0
"""How long `wait` tolerates unusable TLS files on this machine: a certificate and its key arrive one by one."""

_WRITE_OUT = write_out("table", "json")
_SAFE_TO_STOP = text_option(
    "safe-to-stop",
    "Wait only until this member could start again, and the others are a healthy majority without it",
    placeholder="NAME",
)
_TIMEOUT = duration_option("timeout", "How long to wait; 0 waits without limit", 0.0)


def _status(given: Invocation) -> None:
    config = config_of(given)
    _, found = ask_cluster(config)
    is_json = given[_WRITE_OUT] == "json"
    put_line(status_json(found) if is_json else with_flags(status_text(found, own_certificates(config)), given))
    if found.tolerance < 0:
        sys.stdout.flush()
        raise NotUsable("too few members have answered" if found.is_unknown else "the cluster has no healthy majority")


def _wait(given: Invocation) -> None:
    name, began_s, shown = given[_SAFE_TO_STOP], time.monotonic(), ""
    config = config_of(given)
    while True:
        asked_s = time.monotonic()
        found = _ask_patiently(config, min(RENEWAL_S, given[_TIMEOUT] or RENEWAL_S))
        if name and name not in {each.seat.name for each in found.seats}:
            raise BadArguments(f"{printable(name)} is not one of {names(each.seat for each in found.seats)}")
        incomplete = found.incomplete and f"it waits for {found.incomplete}"
        reason = with_flags(printable(why_not_stop(name, found) if name else incomplete), given)
        if name and not reason and asked_s < began_s + NOTICED_WITHIN_S:
            # A script may have changed the member's files just before this command.
            time.sleep(max(began_s + NOTICED_WITHIN_S - time.monotonic(), 0.0))
            continue
        if not reason:
            put_line(f"{name} can be stopped." if name else "The cluster is complete.")
            put_warnings(*map(printable, failing_extensions(found)))
            return
        if 0 < given[_TIMEOUT] <= time.monotonic() - began_s:
            raise NotUsable(f"timed out: {reason}")
        if reason != shown:
            shown = reason
            put_message(f"{f'{name} is needed' if name else 'The cluster is not complete'}: {reason}.")
        try:
            config = config_of(given)  # the list may change meanwhile
        except BadArguments:
            continue


def _ask_patiently(config: Config, patience_s: float) -> Status:
    end_s = time.monotonic() + patience_s
    while time.monotonic() < end_s:
        with suppress(NotUsable):
            return ask_cluster(config)[1]
        time.sleep(POLL_INTERVAL_S)
    return ask_cluster(config)[1]


CLUSTER = Command(
    "cluster",
    "Show or repair a cluster that follows the list members.\n\nThe commands ask each member at its peer URL, with "
    "the peer certificate of the configuration file, so they work without a majority.",
    commands=(
        Command(
            "status",
            "Show each member, how many may fail, and what the cluster waits for.\n\nIt also shows the state of the "
            "archive, extensions that fail or differ, and certificates that expire soon. It fails unless it sees a "
            "healthy majority.",
            _status,
            options=(_WRITE_OUT,),
            shared=SHARED,
            examples=("actcd cluster status --config-file /etc/actcd/actcd.yaml",),
        ),
        Command(
            "wait",
            "Wait until the members are as listed, healthy and with the same extensions, or until one can be stopped.",
            _wait,
            options=(_SAFE_TO_STOP, _TIMEOUT),
            shared=SHARED,
            examples=("actcd cluster wait --safe-to-stop b && systemctl restart actcd",),
        ),
        *REPAIRS,
    ),
)
