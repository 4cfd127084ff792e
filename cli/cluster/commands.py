"""The commands `actcd cluster status`, `wait`, `recover` and `rejoin`."""

from __future__ import annotations

import os
import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from actcd.cli.cluster.asking import ask_cluster
from actcd.cli.cluster.showing import status_json, status_text
from actcd.cli.data.convert import give_to_owner
from actcd.cli.data.recover import recover
from actcd.cli.tools.commands import (
    BadArguments,
    Command,
    duration_option,
    number_option,
    switch,
    text_option,
    write_out,
)
from actcd.cli.tools.offline import Kind, NotUsable, Place, lock_store
from actcd.cli.tools.output import Progress, put_line
from actcd.config.errors import ConfigError
from actcd.config.flags import FlagValues
from actcd.config.load import load
from actcd.core.printable import printable
from actcd.core.seats.recovery import Refused, check_rejoin, plan_recovery
from actcd.core.seats.status import why_not_stop
from actcd.core.seats.survey import names
from actcd.daemon.bootstrap.storage import BootstrapError
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.seats.folder import SeatFolder

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.cli.tools.commands import Given
    from actcd.config.schema import Config

STOP_TIMEOUT_S: Final = 60.0
"""Time for the member to stop when a command holds its data."""

_CONFIG_FILE = text_option(
    "config-file", "The members' configuration file; by default ETCD_CONFIG_FILE", placeholder="FILE"
)
_MEMBERS = text_option("members", "The list, as name=URL,name=URL, if there is no file and no peer TLS")
_NAME = text_option("name", "This machine's seat, if that is not its host name")
_SHARED = (_CONFIG_FILE, _MEMBERS, _NAME)
_WRITE_OUT = write_out("table", "json")
_SAFE_TO_STOP = text_option(
    "safe-to-stop", "Wait only until the others are a healthy majority without this seat", placeholder="NAME"
)
_TIMEOUT = duration_option("timeout", "How long to wait; 0 waits without limit", 0.0)
_YES = switch("yes", "Do not ask for a confirmation")
_BUMP = number_option(
    "bump-revision", "Revisions to skip, so that clients which saw lost ones read everything again", 10**9
)


def _config(given: Given, *, is_local: bool = False) -> Config:
    """Return the configuration. *is_local*: the command works on this machine's seat."""
    flags = {option.name: given[option] for option in _SHARED if given[option]}
    try:
        config = load(FlagValues(flags), os.environ, THIS_MACHINE).config
    except ConfigError as error:
        raise BadArguments("; ".join(map(str, error.faults))) from error
    listed = config.seats.members
    if not listed:
        raise BadArguments(
            "these commands need the list members: give the members' file with --config-file. For a cluster without "
            "the list, use `actcd status --cluster` and `actcd member list`"
        )
    if is_local and config.member.name not in {seat.name for seat in listed}:
        name = printable(config.member.name)
        raise BadArguments(f"{name} is not one of {names(listed)}: run this on a member's machine, or give --name")
    return config


def _status(given: Given) -> None:
    _, found = ask_cluster(_config(given))
    put_line(status_json(found) if given[_WRITE_OUT] == "json" else status_text(found))
    if found.tolerance < 0:
        sys.stdout.flush()
        raise NotUsable("the cluster has no healthy majority")


def _wait(given: Given) -> None:
    name, began_s, shown = given[_SAFE_TO_STOP], time.monotonic(), ""
    config = _config(given)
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
            config = _config(given)  # the list may change meanwhile
        except BadArguments:
            continue


def _recover(given: Given) -> None:
    config = _config(given, is_local=True)
    name = config.member.name
    survey, found = ask_cluster(config)
    put_line(status_text(found))
    with _refusals():
        plan = plan_recovery(name, survey)
    put_line(f"\nThis gives up the cluster {plan.source.cluster_id:x}, and founds a new one from the data of {name}.")
    for warning in plan.warnings:
        put_line(printable(warning))
    _confirm(given, name)
    with _refusals():
        plan_recovery(name, ask_cluster(config)[0])  # members may have returned while a person read this
    with _held(config) as folder, _refusals(), Progress() as progress:
        restored = recover(config, folder, given[_BUMP], progress)
    for note in restored.notes:
        put_line(f"Note: {note}.")
    put_line(
        f"Recovered {restored.key_count} keys as the cluster {restored.cluster_id:x}, at revision {restored.revision}. "
        f"{name} starts now, and empty seats join it. Its earlier data will be in {folder.path / 'aside'}."
    )


def _rejoin(given: Given) -> None:
    config = _config(given, is_local=True)
    name = config.member.name
    with _refusals():
        check_rejoin(name, ask_cluster(config)[1])
    put_line(f"This moves the data of {name} aside. It then gets the data of the others, as a new member.")
    _confirm(given, name)
    with _refusals():
        check_rejoin(name, ask_cluster(config)[1])
    with _held(config) as folder:
        aside = folder.move_aside(time.time())
        give_to_owner(folder.path, aside.parent)
    put_line(f"The data is in {aside}. Delete it when it is no longer needed.")


def _confirm(given: Given, name: str) -> None:
    if given[_YES]:
        return
    sys.stdout.flush()
    if sys.stdin is None or not sys.stdin.isatty():
        raise NotUsable("nothing was changed; repeat the command with --yes")
    sys.stderr.write(f"Type {name} to continue: ")
    sys.stderr.flush()
    if sys.stdin.readline().strip() != name:
        raise NotUsable("nothing was changed")


@contextmanager
def _held(config: Config) -> Iterator[SeatFolder]:
    """Stop this machine's member for the time of the context, and lock its data."""
    folder = SeatFolder(config.member.data_dir, config.member.wal_dir)
    if not folder.has_data:
        raise NotUsable(f"{folder.path.absolute()} has no data: run this on the member's machine, and in its folder")
    with folder.hold(), lock_store(Place(Kind.LEVELDB, folder.member / "db", folder.path), STOP_TIMEOUT_S, change=True):
        yield folder


@contextmanager
def _refusals() -> Iterator[None]:
    try:
        yield
    except (Refused, BootstrapError) as error:
        sys.stdout.flush()
        raise NotUsable(printable(str(error))) from error


CLUSTER = Command(
    "cluster",
    "Show or repair a cluster that follows the list members.\n\nThe commands ask each seat at its peer URL, with "
    "the peer certificate of the configuration file, so they work without a majority.",
    commands=(
        Command(
            "status",
            "Show each seat, how many may fail, and what the cluster waits for.\n\nIt fails without a healthy "
            "majority.",
            _status,
            options=(_WRITE_OUT,),
            shared=_SHARED,
            examples=("actcd cluster status --config-file /etc/actcd/actcd.yaml",),
        ),
        Command(
            "wait",
            "Wait until the members are as listed and healthy, or until one can be stopped.",
            _wait,
            options=(_SAFE_TO_STOP, _TIMEOUT),
            shared=_SHARED,
            examples=("actcd cluster wait --safe-to-stop b && systemctl restart actcd",),
        ),
        Command(
            "recover",
            "Found a new cluster from this seat's data, after a majority has lost its own.\n\nRun it on the machine of "
            "a running member. It shows what may be lost, and asks before it acts. It needs free space of twice the "
            "data's size.",
            _recover,
            options=(_YES, _BUMP),
            shared=_SHARED,
            examples=("actcd cluster recover --config-file /etc/actcd/actcd.yaml",),
        ),
        Command(
            "rejoin",
            "Move this seat's data aside, so that it gets the data of the others.\n\nIt is refused unless the others "
            "are a healthy majority.",
            _rejoin,
            options=(_YES,),
            shared=_SHARED,
            examples=("actcd cluster rejoin --config-file /etc/actcd/actcd.yaml",),
        ),
    ),
)
