"""The commands that start a server or check a configuration, one module each."""

import actcd.daemon  # noqa: F401 - before any compiled module is imported
