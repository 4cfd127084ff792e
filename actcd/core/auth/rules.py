"""The permissions of all users at one auth revision.

All permission checks are made here, for reads when they are served and for writes when they are applied, so that both
follow the same rules: section Auth of the etcd v3 API.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.auth.permissions import EVERYTHING, READ, WRITE, KeyRanges, Permission
from actcd.core.errors import AuthOldRevision, PermissionDenied, UserEmpty, UserNotFound

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

ROOT_USER = "root"
ROOT_ROLE = "root"

FIRST_REVISION = 1
"""The auth revision of a store whose auth state has never changed."""


class AuthInfo(NamedTuple):
    """The authenticated user of a request, and the age of its token."""

    user: str
    revision: int
    """The auth revision at which the token was created. Simple tokens always have the current one."""


ANONYMOUS = AuthInfo("", 0)
"""A request without token and client certificate."""


class User(NamedTuple):
    """A user as stored."""

    name: str
    password: bytes
    """The bcrypt hash as text. Empty for a user who cannot log in."""
    roles: tuple[str, ...] = ()
    """Sorted."""
    no_password: bool = False


class Role(NamedTuple):
    """A role as stored."""

    name: str
    permissions: tuple[Permission, ...] = ()
    """Sorted by key."""


class AuthRules:
    """Users, roles, and whether auth is enabled. Immutable, so threads can share it."""

    __slots__ = ("_ranges", "enabled", "revision", "roles", "users")

    def __init__(self, enabled: bool, revision: int, users: Mapping[str, User], roles: Mapping[str, Role]) -> None:
        self.enabled = enabled
        self.revision = revision
        self.users = users
        self.roles = roles
        # Filled on demand. Threads that do so at the same time compute equal values.
        self._ranges: dict[str, tuple[KeyRanges, KeyRanges]] = {}

    def is_root(self, identity: AuthInfo) -> bool:
        """Whether the user has the root role, which permits everything."""
        user = self.users.get(identity.user)
        return user is not None and ROOT_ROLE in user.roles

    def users_with_less(self, before: AuthRules) -> set[str]:
        """Return the users who may have lost a permission since *before*."""
        if self is before or not self.enabled:
            return set()
        kept = {
            name
            for name, old in before.roles.items()
            if (new := self.roles.get(name)) is old or (new and set(old.permissions) <= set(new.permissions))
        } | {ROOT_ROLE}
        return {
            name
            for name, old in before.users.items()
            if name not in self.users or not kept.intersection(self.users[name].roles).issuperset(old.roles)
        }

    def has_role(self, identity: AuthInfo, role: str) -> bool:
        """Whether the user has *role*."""
        user = self.users.get(identity.user)
        return user is not None and role in user.roles

    def check_root(self, identity: AuthInfo) -> None:
        """Require the root role. Raises UserEmpty, UserNotFound or PermissionDenied."""
        if not self.enabled:
            return
        if not identity.user:
            raise UserEmpty
        if identity.user not in self.users:
            raise UserNotFound
        if not self.is_root(identity):
            raise PermissionDenied

    def check_known(self, identity: AuthInfo) -> None:
        """Require an authenticated user. Raises UserEmpty."""
        if self.enabled and identity == ANONYMOUS:
            raise UserEmpty

    def check_key(self, identity: AuthInfo, key: bytes, range_end: bytes, access: int) -> None:
        """Require permission for *access*, READ or WRITE, to [key, range_end).

        Raises UserEmpty, AuthOldRevision or PermissionDenied.
        """
        if not self.enabled:
            return
        if identity.revision == 0:
            raise UserEmpty
        if identity.revision < self.revision:
            raise AuthOldRevision
        user = self.users.get(identity.user)
        if user is None:
            raise PermissionDenied(key)
        if ROOT_ROLE in user.roles:
            return
        if not self._ranges_of(user)[access].covers(key, range_end):
            raise PermissionDenied(key)

    def check_keys(self, identity: AuthInfo, keys: Iterable[bytes], access: int) -> None:
        """Require permission for *access* to each of *keys*. Raises the errors of check_key.

        Root is always permitted, even with an outdated token.
        """
        if self.enabled and not self.is_root(identity):
            for key in keys:
                self.check_key(identity, key, b"", access)

    def permitted(self, identity: AuthInfo, access: int) -> KeyRanges:
        """Return the keys that pass check_keys() for *access*, READ or WRITE."""
        if not self.enabled or self.is_root(identity):
            return KeyRanges([(EVERYTHING.key, EVERYTHING.range_end)])
        user = self.users.get(identity.user)
        if user is None or identity.revision < self.revision:
            return KeyRanges(())
        return self._ranges_of(user)[access]

    def decisive_keys(
        self, identity: AuthInfo, first_from: Callable[[bytes], bytes | None], access: int
    ) -> list[bytes]:
        """Return a sample of a large set of keys, which passes check_keys() exactly if the whole set does.

        If one key of a permitted range passes, all do. So the sample has the set's first key in each such range, and
        ends with the first forbidden key. *first_from* returns the set's first key at or after its argument, or None.
        """
        user, key = self.users.get(identity.user), first_from(b"")
        keys: list[bytes] = []
        while key is not None:
            keys.append(key)
            end = None if user is None else self._ranges_of(user)[access].end_of(key)
            key = None if end is None else first_from(end)
        return keys

    def _ranges_of(self, user: User) -> tuple[KeyRanges, KeyRanges]:
        ranges = self._ranges.get(user.name)
        if ranges is None:
            ranges = self._ranges[user.name] = self._merged(user)
        return ranges

    def _merged(self, user: User) -> tuple[KeyRanges, KeyRanges]:
        """Return the ranges that *user* may read and those that it may write."""
        granted = [
            permission
            for name in user.roles
            if (role := self.roles.get(name)) is not None
            for permission in role.permissions
        ]

        def ranges(access: int) -> KeyRanges:
            return KeyRanges((each.key, each.range_end) for each in granted if each.grants(access))

        return ranges(READ), ranges(WRITE)


NO_RULES = AuthRules(enabled=False, revision=FIRST_REVISION, users={}, roles={})
"""The rules of a store without auth, which permit everything."""
