"""A slip that would delete or permit more than was meant is an error, except under the name etcdctl."""

import shlex

import pytest

from actcd.cli.client import kv
from actcd.client import Permission
from actcd.testing import Node
from tests.e2e.commands.client_runs import named_etcdctl, run_client, told
from tests.e2e.harness import LONG_TIMEOUTS

pytestmark = pytest.mark.e2e

KEYS = {"a": "", "ab": "", "b": ""}
ALL_KEYS = "--all-keys"
SLIPS = [
    ("del '' --prefix", "", ALL_KEYS),
    ("del '' --from-key", "", ALL_KEYS),
    ("role grant-permission some read '' --from-key", "", ALL_KEYS),
    ("del a b", "", "all keys from a up to before b: add --range"),
    ("txn", '\ndel "" --prefix\n\n\n', ALL_KEYS),
    ("txn", "\ndel a b\n\n\n", "add --range"),
    ("role grant-permission some read '' --prefix", "", ALL_KEYS),
    ("role revoke-permission all '' --prefix", "", ALL_KEYS),
    ("role grant-permission some read '' m", "", ALL_KEYS),
    ("role grant-permission some read a ''", "", "leave it out for one key"),
    ("del --range a ''", "", "leave it out for one key"),
    ("user add new:", "", "--no-password"),
    ("user add new --interactive=false", "\n", "--no-password"),
    ("user passwd ann --interactive=false", "", "--no-password"),
]


@pytest.fixture(scope="module")
def shared():
    with Node(settings={"bcrypt-cost": 4}) as node:
        yield node


@pytest.fixture
def node(shared):
    admin = shared.client.admin
    for name in admin.users():
        admin.delete_user(name)
    for name in admin.roles():
        admin.delete_role(name)
    admin.add_user("ann", "secret")
    admin.add_role("some")
    admin.add_role("all")
    admin.grant_permission("all", "read", "\0", end="\0")
    shared.put(KEYS)
    return shared


def run(node, line, stdin=""):
    return run_client(*shlex.split(line), stdin=stdin, ETCDCTL_ENDPOINTS=node.endpoint, **LONG_TIMEOUTS)


def state_of(node):
    return node.dump(), told("auth", "status", ETCDCTL_ENDPOINTS=node.endpoint)


@pytest.mark.parametrize(("line", "stdin", "advice"), SLIPS)
def test_a_slip_changes_nothing_except_under_the_name_etcdctl(node, line, stdin, advice, monkeypatch):
    before = state_of(node)
    done = run(node, line, stdin)
    assert (done.returncode, done.stdout, state_of(node)) == (128, "", before)
    assert advice in done.stderr
    monkeypatch.setattr(kv, "SECOND_THOUGHT_S", 0.01)
    with named_etcdctl():
        done = run(node, line, stdin)
    assert (done.returncode, "will be deleted in 0.01 seconds" in done.stderr) == (0, line == "del a b")
    assert state_of(node) != before


@pytest.mark.parametrize(
    ("line", "stdin", "left"),
    [
        ("del --all-keys", "", []),
        ("del ab --from-key", "", ["a"]),
        ("txn", "\ndel --all-keys\n\n\n", []),
        ("get '' --from-key", "", list(KEYS)),
        ("del a b --range", "", ["b"]),
        ("del a --prefix", "", ["b"]),
        ("del a", "", ["ab", "b"]),
        ("txn", "\ndel a b --range\n\n\n", ["b"]),
        ("get '' --prefix", "", list(KEYS)),
    ],
)
def test_the_explicit_forms_work(node, line, stdin, left):
    done = run(node, line, stdin)
    assert (done.returncode, done.stderr, list(node.dump())) == (0, "", left)


@pytest.mark.parametrize(
    ("line", "what"),
    [
        ("lock '' true", "name"),
        ("elect '' me", "name"),
        ("elect '' --listen", "name"),
        ("user add new --new-user-password ''", "password"),
        ("make-mirror unix:///absent --prefix '' --surplus-keys=delete", "prefix"),
    ],
)
def test_other_empty_words_are_refused(node, line, what):
    done = run(node, line)
    assert (done.returncode, f"the {what} is empty" in done.stderr) == (128, True)


def test_a_grant_replaces_the_permission_for_its_range(node):
    for line in ("read a", "readwrite a --prefix", "read a --prefix", "read a --prefix"):
        assert run(node, f"role grant-permission some {line}").stdout == "Role some updated\n"
    assert node.client.admin.permissions("some") == [Permission("read", "a", ""), Permission("read", "a", "b")]


def test_a_permission_for_all_keys_is_the_one_of_etcdctl(node):
    assert run(node, "role grant-permission some read --all-keys").returncode == 0
    assert node.client.admin.permissions("some") == node.client.admin.permissions("all")
    assert run(node, "role revoke-permission all --all-keys").returncode == 0
    assert node.client.admin.permissions("all") == []
