"""The entry point of the program ``actcd``."""

from __future__ import annotations

import gc
import os
import signal
import sys
from importlib.util import LazyLoader, find_spec, module_from_spec
from io import TextIOWrapper
from typing import NoReturn

from actcd.cli.names import command_first, is_for_client
from actcd.cli.process import prepare_process
from actcd.cli.signals import end_on


def main() -> NoReturn:
    """Import the program and run it.

    The garbage collector is disabled until everything is imported: it would find almost nothing, and take a tenth of
    the start.
    """
    gc.disable()
    prepare_process()
    if os.environ.get("ACTCD_IMAGE") or sys.argv[0].endswith(("/etcdctl", "/etcdutl")):
        from actcd.cli.image.programs import actcd_arguments

        sys.argv[1:] = actcd_arguments(sys.argv)
    sys.argv[1:] = command_first(sys.argv[1:])
    if is_for_client(sys.argv[1:]):
        # SIGINT and SIGPIPE end client commands silently, as with etcdctl.
        for number in (signal.SIGINT, signal.SIGPIPE):
            end_on(number)
        os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # the command reports gRPC's errors itself
        _import_when_used("google.protobuf.internal.python_message")  # protobuf imports it, but uses its C code
        from actcd.cli.client.program import main as run_client  # after GRPC_VERBOSITY is set

        run_client()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper) and stream.encoding.lower() != "utf-8":
            stream.reconfigure(errors="backslashreplace")  # accented names, where the locale is ASCII
    from actcd.cli.serve.main import main as run  # after the collector is disabled

    run()


def _import_when_used(name: str) -> None:
    """Let the module *name*, if it exists, run only when one of its attributes is used."""
    if name not in sys.modules and (found := find_spec(name)) and found.loader:
        found.loader = LazyLoader(found.loader)
        module = sys.modules[name] = module_from_spec(found)
        found.loader.exec_module(module)
        package, _, last = name.rpartition(".")
        setattr(sys.modules[package], last, module)  # otherwise "from package import" would inspect it


if __name__ == "__main__":
    main()
