"""Runs the action that the command line describes.

Exit codes are etcd's: 2 for invalid flags, 1 for any other error or a crash, 0 for help.  A process that was stopped by
a signal ends with that signal.
"""

from __future__ import annotations

import gc
import os
import platform
import sys
from functools import partial
from io import TextIOWrapper
from typing import TYPE_CHECKING, NoReturn

from actcd.cli.names import is_named_etcd
from actcd.cli.serve.arguments import (
    CheckConfig,
    RefuseCommandLine,
    RunOldProxy,
    RunServer,
    RunTool,
    ShowHelp,
    ShowVersion,
    check_config,
    parse,
)
from actcd.cli.standard_output import EXIT_BROKEN_PIPE, end_output, give_up_output
from actcd.config.errors import EXIT_REFUSED
from actcd.config.load import Loaded
from actcd.core.secret import without_secrets
from actcd.core.version import CLUSTER_VERSION, SERVER_VERSION
from actcd.daemon.process.system import THIS_MACHINE
from actcd.release import COMMIT, VERSION

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.cli.serve.arguments import Command

EXIT_WAIT_S = 1.0
"""Time for check-config's orderly exit, which waits for any thread that an extension has started at its import."""


def main() -> NoReturn:
    """Run the command line, and exit."""
    if sys.flags.optimize:
        sys.exit("actcd does not run under python -O: its assertions protect your data")
    command = parse(sys.argv[1:], os.environ)
    act = action(command)
    if isinstance(command, RunTool) and isinstance(sys.stdout, TextIOWrapper) and not sys.stdout.isatty():
        sys.stdout.reconfigure(line_buffering=False)  # with PYTHONUNBUFFERED, `| head -1` would cut a short report off
    gc.freeze()
    gc.enable()
    try:
        sys.exit(end_output(act()))
    except BrokenPipeError:  # the reader, such as head, has left before the work was done
        give_up_output()
        sys.exit(EXIT_BROKEN_PIPE)


def action(command: Command) -> Callable[[], int]:
    """Return a function that executes *command* and returns the exit code.  All its imports are done here."""
    match command:
        case RunServer():
            from actcd.daemon.process.run import run as run_member  # import only what this command needs

            loaded = Loaded(command.config, command.notes, command.data_dir_choice)
            return _in_image(partial(run_member, loaded, command.path, sys.argv[1:]), command)
        case ShowHelp():
            return partial(end_output, 0, command.text)
        case ShowVersion():
            return partial(end_output, 0, version_text(as_etcd=is_named_etcd()))
        case CheckConfig():
            return partial(_check, command)
        case RunTool(name="gateway"):
            from actcd.cli.serve.gateway import run as run_gateway

            return partial(run_gateway, command.arguments)
        case RunTool(name="grpc-proxy"):
            from actcd.cli.serve.grpc_proxy import run as run_grpc_proxy

            return partial(run_grpc_proxy, command.arguments)
        case RunTool():
            from actcd.cli.tools import programs

            return partial(programs.run, programs.TOOLS[command.name], command.arguments)
        case RunOldProxy():
            from actcd.cli.serve.v2_proxy import run as run_old_proxy

            return _in_image(partial(run_old_proxy, command.config, command.notes), command)
        case RefuseCommandLine():
            return partial(_refuse, command)


def _in_image(run: Callable[[], int], command: RunServer | RunOldProxy) -> Callable[[], int]:
    """Return *run*. In a container of actcd's image, the result makes the image's preparations first."""
    container = THIS_MACHINE.container
    if container is None:
        return run
    from actcd.cli.image import health, volume
    from actcd.daemon.bootstrap.datadir import DataDirectoryError

    def prepare_and_run() -> int:
        try:
            volume.check_readable(volume.tls_files(command.config))
            if isinstance(command, RunServer):
                volume.prepare(command.config, container)
        except DataDirectoryError as error:
            return _refuse(RefuseCommandLine(EXIT_REFUSED, (str(error),)))
        health.record(command.config)
        return run()

    return prepare_and_run


def _check(command: CheckConfig) -> int:
    from threading import Timer  # only needed by this command

    report = check_config(command)
    exit_code = end_output(report.exit_code, *report.lines)
    deadline = Timer(EXIT_WAIT_S, os._exit, (exit_code,))
    deadline.daemon = True
    deadline.start()
    return exit_code


def _refuse(refused: RefuseCommandLine) -> int:
    print(without_secrets("\n".join(refused.lines)), file=sys.stderr)  # noqa: T201 - there is no logger yet
    return refused.exit_code


def version_text(*, as_etcd: bool = False) -> str:
    """Return the output of --version: our own version, and etcd's lines with Python instead of Go.

    "etcd Version" is the release with which this server is compatible.  Scripts for etcd read it from the first line.
    """
    own = f"actcd Version: {VERSION}"
    lines = (
        f"etcd Version: {SERVER_VERSION}",
        f"Git SHA: {COMMIT}",
        f"API Version: {CLUSTER_VERSION.rpartition('.')[0]}",
        f"Python Version: {platform.python_version()}",
        f"Python OS/Arch: {sys.platform}/{platform.machine()}",
    )
    return "\n".join((*lines, own) if as_etcd else (own, *lines))
