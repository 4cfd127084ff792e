"""Runs a command that ends with its parent, even if that is killed: python -m actcd.cli.child COMMAND...

Its standard input must be a pipe or socket whose other end the parent keeps open.
"""

import os
from threading import Thread

from actcd.cli.__main__ import main


def _end_with_input() -> None:
    os.set_blocking(0, True)  # the parent may have a default timeout for sockets
    os.read(0, 1)
    os._exit(1)


if __name__ == "__main__":
    Thread(target=_end_with_input, name="Parent", daemon=True).start()
    main()
