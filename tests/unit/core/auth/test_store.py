"""Administration of auth: its effects, its errors, and which requests count as changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.core.auth.auth_store import AuthStore
from actcd.core.auth.permissions import READ, READWRITE, WRITE, Permission
from actcd.core.auth.rules import ANONYMOUS, AuthInfo, Role, User
from actcd.core.errors import (
    AuthOldRevision,
    EtcdError,
    InvalidAuthManagement,
    PermissionDenied,
    PermissionNotGranted,
    RoleAlreadyExists,
    RoleEmpty,
    RoleNotFound,
    RoleNotGranted,
    RootRoleNotExist,
    RootUserNotExist,
    UserAlreadyExists,
    UserEmpty,
    UserNotFound,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    Change = Callable[[AuthStore], object]


REVISION = 8
"""The auth revision of the store that filled() returns."""


class Records:
    """An AuthBackend in dictionaries."""

    def __init__(self) -> None:
        self.users: dict[str, User] = {}
        self.roles: dict[str, Role] = {}
        self.enabled = False
        self.revision = 0

    def put_user(self, user: User, /) -> None:
        self.users[user.name] = user

    def delete_user(self, name: str, /) -> None:
        del self.users[name]

    def put_role(self, role: Role, /) -> None:
        self.roles[role.name] = role

    def delete_role(self, name: str, /) -> None:
        del self.roles[name]

    def put_enabled(self, enabled: bool, /) -> None:
        self.enabled = enabled

    def put_revision(self, revision: int, /) -> None:
        self.revision = revision


def open_store(records: Records) -> AuthStore:
    """Return an AuthStore with the contents of *records*."""
    return AuthStore(records, records.enabled, records.revision, records.users.values(), records.roles.values())


def filled(*, enabled: bool = True) -> tuple[AuthStore, Records]:
    """Return a store with root, a user, the user's role, and a role without users."""
    records = Records()
    store = open_store(records)
    store.add_user("root", b"hash", no_password=False)
    store.grant_role("root", "root")
    store.add_user("user", b"hash", no_password=False)
    store.add_role("role")
    store.add_role("spare")
    store.grant_permission("role", Permission(READ, b"k"))
    store.grant_role("user", "role")
    if enabled:
        store.enable()
    return store, records


CHANGES: dict[str, Change] = {
    "add user": lambda store: store.add_user("new", b"hash", no_password=False),
    "delete user": lambda store: store.delete_user("user"),
    "change password": lambda store: store.change_password("user", b"other"),
    "grant role": lambda store: store.grant_role("user", "spare"),
    "grant the root role, which is not there": lambda store: store.grant_role("user", "root"),
    "revoke role": lambda store: store.revoke_role("user", "role"),
    "add role": lambda store: store.add_role("new"),
    "delete role": lambda store: store.delete_role("role"),
    "grant permission": lambda store: store.grant_permission("role", Permission(WRITE, b"w")),
    "grant it again": lambda store: store.grant_permission("role", Permission(READ, b"k")),
    "revoke permission": lambda store: store.revoke_permission("role", b"k", b""),
    "disable": lambda store: store.disable(),
}
NO_CHANGES: dict[str, Change] = {
    "grant a role that is held": lambda store: store.grant_role("user", "role"),
    "enable again": lambda store: store.enable(),
}


@pytest.mark.parametrize("name", [*CHANGES, *NO_CHANGES])
def test_the_auth_revision_counts_changes(name: str) -> None:
    """Each change makes all older signed tokens invalid, so a request that changes nothing must not count."""
    store, records = filled()
    before, rules = store.rules.revision, store.rules
    (CHANGES | NO_CHANGES)[name](store)
    counted = int(name in CHANGES)
    assert store.rules.revision == before + counted
    assert records.revision == before + counted
    assert (store.rules is rules) is not counted


@pytest.mark.parametrize("name", [*CHANGES, *NO_CHANGES])
def test_a_restarted_member_knows_every_change(name: str) -> None:
    """A restarted member must know the same users, roles and revision."""
    store, records = filled()
    (CHANGES | NO_CHANGES)[name](store)
    again = open_store(records)
    assert again.rules.users == store.rules.users
    assert again.rules.roles == store.rules.roles
    assert (again.rules.revision, again.enabled) == (store.rules.revision, store.enabled)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (lambda store: store.add_user("", b"", no_password=True), UserEmpty),
        (lambda store: store.add_user("user", b"", no_password=True), UserAlreadyExists),
        (lambda store: store.delete_user("none"), UserNotFound),
        (lambda store: store.delete_user("root"), InvalidAuthManagement),
        (lambda store: store.change_password("none", b""), UserNotFound),
        (lambda store: store.grant_role("none", "role"), UserNotFound),
        (lambda store: store.grant_role("user", "none"), RoleNotFound),
        (lambda store: store.revoke_role("none", "role"), UserNotFound),
        (lambda store: store.revoke_role("user", "spare"), RoleNotGranted),
        (lambda store: store.revoke_role("root", "root"), InvalidAuthManagement),
        (lambda store: store.user("none"), UserNotFound),
        (lambda store: store.role("none"), RoleNotFound),
        (lambda store: store.add_role(""), RoleEmpty),
        (lambda store: store.add_role("role"), RoleAlreadyExists),
        (lambda store: store.delete_role("none"), RoleNotFound),
        (lambda store: store.delete_role("root"), InvalidAuthManagement),
        (lambda store: store.grant_permission("none", Permission(READ, b"k")), RoleNotFound),
        (lambda store: store.grant_permission("role", Permission(READ, b"")), InvalidAuthManagement),
        (lambda store: store.grant_permission("role", Permission(READ, b"b", b"a")), InvalidAuthManagement),
        (lambda store: store.revoke_permission("none", b"k", b""), RoleNotFound),
        (lambda store: store.revoke_permission("role", b"k", b"l"), PermissionNotGranted),
    ],
)
def test_a_refusal_changes_nothing(change: Change, error: type[EtcdError]) -> None:
    """Every member rejects the same requests, without a trace."""
    store, records = filled()
    before = store.rules
    with pytest.raises(error):
        change(store)
    assert store.rules is before
    assert records.revision == before.revision


def test_enabling_needs_a_root_that_can_undo_it() -> None:
    """Without a root user, auth could never be administered again."""
    store = open_store(Records())
    with pytest.raises(RootUserNotExist):
        store.enable()
    store.add_user("root", b"hash", no_password=False)
    with pytest.raises(RootRoleNotExist):
        store.enable()
    store.grant_role("root", "root")
    store.enable()
    assert store.enabled


def test_root_may_be_touched_while_auth_is_off() -> None:
    """Only enabled auth needs a root user."""
    store, _ = filled(enabled=False)
    store.revoke_role("root", "root")
    store.delete_user("root")
    assert store.user_names() == ["user"]


def test_a_deleted_role_is_revoked_from_its_users() -> None:
    """A role that is created again under the same name has no users."""
    store, _ = filled()
    store.delete_role("role")
    assert store.user("user").roles == ()
    store.add_role("role")
    assert store.user("user").roles == ()


def test_a_user_without_password_never_gets_one() -> None:
    """The user logs in with a certificate. A password would be a second way in."""
    store, _ = filled()
    store.add_user("ghost", b"hash", no_password=True)
    store.change_password("ghost", b"hash")
    assert store.user("ghost") == User("ghost", b"", no_password=True)


def test_a_grant_on_the_same_range_changes_its_type() -> None:
    """A grant with fewer rights must remove the others."""
    store, _ = filled()
    store.grant_permission("role", Permission(READWRITE, b"a", b"c"))
    store.grant_permission("role", Permission(READWRITE, b"k", b"m"))
    store.grant_permission("role", Permission(WRITE, b"k"))
    store.grant_permission("role", Permission(READ, b"a", b"c"))
    assert store.role("role").permissions == (
        Permission(READ, b"a", b"c"),
        Permission(WRITE, b"k"),
        Permission(READWRITE, b"k", b"m"),
    )


def test_a_second_range_from_the_same_key_is_added() -> None:
    """As in etcd, which compares with the first permission on the key only: the earlier grant still counts."""
    store, _ = filled()
    for permission in (Permission(WRITE, b"a", b"c"), Permission(READWRITE, b"a"), Permission(READ, b"a")):
        store.grant_permission("role", permission)
    assert store.role("role").permissions[:3] == (
        Permission(WRITE, b"a", b"c"),
        Permission(READWRITE, b"a"),
        Permission(READ, b"a"),
    )
    store.revoke_permission("role", b"a", b"")
    assert store.role("role").permissions[:2] == (Permission(WRITE, b"a", b"c"), Permission(READ, b"k"))


def test_names_come_sorted() -> None:
    """All members return the same order, however the names were added."""
    store = open_store(Records())
    for name in ("b", "ä", "a", "Z"):
        store.add_user(name, b"", no_password=True)
        store.add_role(name)
    assert store.user_names() == store.role_names() == ["Z", "a", "b", "ä"]
    for role in ("b", "a"):
        store.grant_role("Z", role)
    assert store.user("Z").roles == ("a", "b")


@pytest.mark.parametrize(
    ("identity", "root", "own", "other"),
    [
        (ANONYMOUS, UserEmpty, UserEmpty, UserEmpty),
        (AuthInfo("root", REVISION), None, None, None),
        (AuthInfo("root", 1), None, AuthOldRevision, AuthOldRevision),
        (AuthInfo("user", REVISION), PermissionDenied, None, PermissionDenied),
        (AuthInfo("user", REVISION - 1), PermissionDenied, AuthOldRevision, AuthOldRevision),
        (AuthInfo("user", REVISION + 1), PermissionDenied, None, PermissionDenied),
        (AuthInfo("gone", REVISION), UserNotFound, PermissionDenied, PermissionDenied),
        (AuthInfo("user", 0), PermissionDenied, UserEmpty, UserEmpty),
    ],
)
def test_checks_by_identity(
    identity: AuthInfo, root: type[EtcdError] | None, own: type[EtcdError] | None, other: type[EtcdError] | None
) -> None:
    """Administration checks only the role. Access to keys checks the age of the token, too, and first."""
    rules = filled()[0].rules
    assert rules.revision == REVISION
    checks: list[tuple[Callable[[], None], type[EtcdError] | None]] = [
        (lambda: rules.check_root(identity), root),
        (lambda: rules.check_key(identity, b"k", b"", READ), own),
        (lambda: rules.check_key(identity, b"other", b"", READ), other),
    ]
    for check, error in checks:
        if error is None:
            check()
        else:
            with pytest.raises(error):
                check()


def test_while_auth_is_off_everybody_passes() -> None:
    rules = filled(enabled=False)[0].rules
    rules.check_root(ANONYMOUS)
    rules.check_known(ANONYMOUS)
    rules.check_key(ANONYMOUS, b"k", b"", WRITE)
    rules.check_keys(ANONYMOUS, [b"k"], WRITE)


def test_keys_of_a_lease_are_open_to_root_with_an_old_token() -> None:
    """Root may change the keys of a lease with an old token, as in etcd."""
    rules = filled()[0].rules
    rules.check_keys(AuthInfo("root", 1), [b"any"], WRITE)
    rules.check_keys(AuthInfo("user", rules.revision), [b"k"], READ)
    with pytest.raises(PermissionDenied):
        rules.check_keys(AuthInfo("user", rules.revision), [b"k", b"other"], READ)
