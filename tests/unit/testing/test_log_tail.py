"""A node's log in the report of a failed test: repeated lines are folded."""

from __future__ import annotations

import json

from actcd.testing.log_tail import LogTail


def line(message: str, **fields: object) -> bytes:
    """Return a line as a node logs it."""
    time = {"ts": "2026-01-02T03:04:05.678901Z"}
    return json.dumps({"level": "info", **time, "msg": message, **fields}, separators=(",", ":")).encode()


def test_noise_is_folded() -> None:
    """Repeated lines of a member without a majority, or of one that restarts, leave room for other lines."""
    log = LogTail()
    log.write(line("from the test before"))
    count = log.count
    log.write(line("refused a call", peer_id="66051e6f14ab21e2"))
    log.write(line("refused a call", peer_id="74d5957c8d52b599"))
    for term in range(300):
        log.write(line("raft event", event_kind="became pre candidate", term=term))
    log.write(line("effective configuration", settings={"name": "node1"}))
    log.write(line("crashed", error="x" * 5000, stacktrace="Traceback:\n  in a line"))
    *first, last = log.since(count)
    assert first == [
        "03:04:05.678 info  refused a call peer_id=66051e6f14ab21e2",
        "03:04:05.678 info  refused a call peer_id=74d5957c8d52b599",
        "03:04:05.678 info  raft event event_kind=became pre candidate term=299 (300 times)",
    ]
    assert last.endswith("x...\n  in a line")
    assert len(last) < 600
