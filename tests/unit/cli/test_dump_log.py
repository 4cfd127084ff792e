"""`actcd dump-log` tells a hole from a torn write as a start does."""

import pytest

from actcd.cli.tools import programs
from actcd.cli.tools.dump_log import DUMP_LOG
from tests.support.memory_filesystem import MemoryFileSystem
from tests.support.torn_logs import is_hole, zeroed
from tests.unit.wal.logs import FIRST_NAME, content, entry, new_log, state, written_bytes


@pytest.mark.parametrize(
    ("first", "is_synced", "has_hole"),
    [
        pytest.param(11, True, True, id="new entries"),
        pytest.param(6, True, True, id="entries that replace uncommitted ones"),
        pytest.param(4, True, False, id="a copy of committed entries"),
        pytest.param(6, False, False, id="the last write"),
    ],
)
def test_zeros_fail_the_command_only_if_they_were_synced(tmp_path, first, is_synced, has_hole):
    """The log has ten entries, of which five are committed. Of two further entries, the first has a sector of zeros."""
    fs = MemoryFileSystem()
    log = new_log(fs, segment_size_bytes=1 << 14)
    log.append([entry(index) for index in range(1, 11)], state(5))
    sector = (written_bytes(fs) // 512 + 1) * 512
    log.append([entry(index, term=2, size=1100) for index in (first, first + 1)], state(5, term=2))
    if is_synced:
        log.append([], state(6, term=2))
    log.close()
    (tmp_path / FIRST_NAME).write_bytes(data := zeroed(content(fs, FIRST_NAME), [sector]))
    assert bool(programs.run(DUMP_LOG, [str(tmp_path)])) is is_hole(data) is has_hole
