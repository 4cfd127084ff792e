"""python -m tests.support.go_skips FILE: fails if the events of `go test -json` in FILE have an unexpected skip."""

import json
import re
import sys
from pathlib import Path

EXPECTED = re.compile(r"k8s\.io/apiserver/pkg/storage/(cacher TestLists/[^/]+/List|etcd3 TestWatch/WatchResync)/")
"""Kubernetes leaves out the cases that apply only with, or only without, its watch cache, whatever the server."""


def unexpected_skips(lines):
    """An event without a test is that of a package without tests."""
    events = [json.loads(line) for line in lines]
    skipped = [f"{each['Package']} {each['Test']}" for each in events if each["Action"] == "skip" and "Test" in each]
    return [name for name in skipped if not EXPECTED.match(name)]


if __name__ == "__main__":
    names = unexpected_skips(Path(sys.argv[1]).read_bytes().splitlines())
    sys.exit("\n".join(f"unexpected skip: {name}" for name in names) or None)
