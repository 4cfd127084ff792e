"""The command that undoes an import. tests/e2e/commands/test_import.py runs it."""

import shlex

import pytest

from actcd.cli.client.importing import IMPORT
from actcd.cli.keys.plan import Change
from actcd.cli.keys.undoing import undo_text
from actcd.cli.parser import read
from actcd.proto.kv_pb2 import KeyValue


def changed(key, lease=0):
    return Change(key, b"new", lease, KeyValue())


def added(key):
    return Change(key, b"new", 0, None)


def lines(*changes, flags=""):
    return undo_text(read(IMPORT, ["file", *flags.split()])[1], changes, 7).splitlines()


def test_both_commands_have_the_flags_of_the_connection_but_no_password_and_no_yes():
    flags = "--endpoints=h:1 --user=ann:secret --password=secret --cacert=ca --yes --leased --dest-prefix=/d/"
    kept = "--endpoints=h:1 --user=ann --cacert=ca"
    assert lines(changed(b"/a/1"), changed(b"/a/2"), flags=flags) == [
        "The revision before this import is 7. To return to it:",
        f"  actcd export /a/ {kept} --rev=7 | actcd import - {kept} --prefix=/a/",
    ]


@pytest.mark.parametrize(
    ("changes", "flags"),
    [
        ([changed(b"/a/1"), added(b"/a/2")], "--prefix=/a/ --prune"),
        ([added(b"/a/1"), added(b"/a/2")], "--prefix=/a/ --prune --allow-empty"),
        ([changed(b"/a/1"), added(b"/a/12")], "--prefix=/a/1 --prune --exact-prefixes"),
    ],
)
def test_only_added_keys_make_it_delete(changes, flags):
    assert lines(*changes)[1].endswith(f"import - {flags}")


@pytest.mark.parametrize(
    ("keys", "prefixes"),
    [
        ([b"/app/a", b"/auth/b", b"/app/b"], ["/app/", "/auth/b"]),
        ([b"/%d/" % number for number in range(5)], [f"/{number}/" for number in range(5)]),
        ([b"/%d/" % number for number in range(5)] + [b"user:1"], ["/", "user:1"]),
        (["/a/é".encode(), "/a/è".encode()], ["/a/"]),
        ([b"/a/*\x1bb"], [r"/a/\*"]),
        ([b"/a/{{name}}"], ["/a/{"]),
        ([b"k" * 201], ["k" * 200]),
    ],
)
def test_the_prefixes_are_long_and_few_and_can_be_pasted(keys, prefixes):
    commands = lines(*map(changed, keys))[1:]
    assert [shlex.split(each)[2] for each in commands] == prefixes
    assert [each.endswith(" &&") for each in commands] == [True] * (len(prefixes) - 1) + [False]


def test_keys_that_it_cannot_return_are_mentioned():
    assert lines(changed(b"\xff")) == [
        "The revision before this import is 7.",
        'No command line can name the key "\\xff", so it stays changed.',
    ]
    assert lines(changed(b"/a", lease=1))[2].startswith("Keys with a lease stay changed")


def test_a_login_from_the_variable_stays_there_with_its_password(monkeypatch):
    monkeypatch.setenv("ETCDCTL_USER", "ann:secret")
    assert "--user" not in lines(changed(b"/a/1"), flags="--user=ann:secret")[1]
    assert "--user=bob" in lines(changed(b"/a/1"), flags="--user=bob:other")[1]
