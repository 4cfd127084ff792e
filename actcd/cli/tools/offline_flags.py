"""The flags that the tools for a stopped member's data have in common."""

from actcd.cli.option import duration_option, text_option, without_effect, write_out
from actcd.inputs.kinds import Input

LOCK_TIMEOUT = duration_option(
    "timeout", "How long to wait for another process that uses the data; 0 waits without limit", 2.0
)
WAL_DIR = text_option(
    "wal-dir", "Directory of its log; DATA-DIR/member/wal if not given", "", "DIR", kind=Input.DATA_PATH
)
UTL_FORMATS = ("simple", "json", "fields", "table", "protobuf")
"""etcdutl accepts these for each command."""
UNUSED_FORMAT = without_effect(write_out(*UTL_FORMATS))
