"""The commands that start a server or check a configuration, one module each."""

from actcd.compiled import use_compiled

use_compiled()  # before any compiled module is imported
