"""The process of a member: wiring, start, stop, crash."""

from actcd.compiled import use_compiled

use_compiled()  # before any compiled module is imported
