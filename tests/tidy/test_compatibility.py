"""The page on compatibility with etcd 3.7 matches the code."""

from __future__ import annotations

import json

from tools.genfeatures import ETCD, ETCDCTL, NOT_YET, SECTIONS, WORKS, section


def test_a_section_has_each_difference_once_and_then_the_names_that_work():
    rows = [("get --a", WORKS), ("get --b", NOT_YET), ("get --c", WORKS), ("put", NOT_YET), ("--d", WORKS)]
    assert section("Flags", "flag", rows).endswith(
        "| --- |\n| `get --b`, `put` | not yet |\n\nThe others work: `get --a --c`, `--d`.\n"
    )


def test_every_flag_of_etcdctl_and_etcdutl_is_accepted_or_its_command_is_refused():
    listed = json.loads(ETCD.read_text())
    rows = [row for key, _, _, rows in SECTIONS if key.startswith(("etcd", "global")) for row in rows(listed[key])]
    assert [name for name, state in rows if state == NOT_YET] == []
    assert {name.split()[0] for name, state in rows if state == ETCDCTL} == {"check"}
