"""Records the executed lines of a process. Imports little, because every process loads it.

coverage.py writes its data when a process ends, but tests kill most members, and make their disks fail. Here each line
is one byte of a file that all processes have mapped, so they hold no descriptor, and have nothing to save.
"""

from __future__ import annotations

import marshal
import mmap
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType


def start(index_path: str, marks_path: str) -> None:
    """Record from now on. The index maps the name of each source file to the offset of its marks."""
    monitoring, tool = sys.monitoring, sys.monitoring.COVERAGE_ID
    if monitoring.get_tool(tool):  # Python reads the .pth files of a virtual environment twice
        return
    try:
        with open(index_path, "rb") as index, open(marks_path, "r+b") as file:  # noqa: PTH123
            offsets = marshal.load(index)
            marks = mmap.mmap(file.fileno(), 0, trackfd=False)
    except OSError:  # a test runs this process as another user, or on a read-only file system
        return

    def on_start(code: CodeType, _offset: int) -> object:
        if code.co_filename in offsets:
            monitoring.set_local_events(tool, code, monitoring.events.LINE)
        return monitoring.DISABLE

    def on_line(code: CodeType, line: int) -> object:
        marks[offsets[code.co_filename] + line] = 1
        return monitoring.DISABLE

    monitoring.use_tool_id(tool, __name__)
    monitoring.register_callback(tool, monitoring.events.PY_START, on_start)
    monitoring.register_callback(tool, monitoring.events.LINE, on_line)
    monitoring.set_events(tool, monitoring.events.PY_START)
