"""The replicated state of auth: users, roles, and whether auth is enabled.

ApplyActor owns it, and only entries change it, so each method is a pure function of the state and its arguments.
Passwords are already hashed. AuthBackend stores each change. The rules and error texts are those of the etcd v3 API,
section Auth.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from typing import TYPE_CHECKING, Protocol

from actcd.core.auth.permissions import Permission, is_valid_range
from actcd.core.auth.rules import FIRST_REVISION, ROOT_ROLE, ROOT_USER, AuthRules, Role, User
from actcd.core.errors import (
    InvalidAuthManagement,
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
    from collections.abc import Iterable


class AuthBackend(Protocol):
    """Persists the state of auth."""

    def put_user(self, user: User, /) -> None:
        """Store *user*, and replace any of the same name."""

    def delete_user(self, name: str, /) -> None:
        """Delete a user."""

    def put_role(self, role: Role, /) -> None:
        """Store *role*, and replace any of the same name."""

    def delete_role(self, name: str, /) -> None:
        """Delete a role."""

    def put_enabled(self, enabled: bool, /) -> None:
        """Store whether auth is enabled."""

    def put_revision(self, revision: int, /) -> None:
        """Store the auth revision."""


class AuthStore:
    """Users, roles and their permissions. Belongs to ApplyActor."""

    def __init__(
        self, records: AuthBackend, enabled: bool, revision: int, users: Iterable[User], roles: Iterable[Role]
    ) -> None:
        """Create it from the stored state. A *revision* of 0 means that there is none."""
        self._records = records
        self._users = {user.name: user for user in users}
        self._roles = {role.name: role for role in roles}
        self.enabled = enabled
        """Whether permissions are checked."""
        self._revision = revision or FIRST_REVISION
        self._rules: AuthRules | None = None

    @property
    def rules(self) -> AuthRules:
        """The current rules. Each change results in a new object, which is created on first use."""
        if self._rules is None:
            self._rules = AuthRules(self.enabled, self._revision, dict(self._users), dict(self._roles))
        return self._rules

    # -- enabling and disabling ---------------------------------------------------------------------------------------

    def enable(self) -> None:
        """Check permissions from now on. Raises RootUserNotExist or RootRoleNotExist."""
        if self.enabled:
            return
        root = self._users.get(ROOT_USER)
        if root is None:
            raise RootUserNotExist
        if ROOT_ROLE not in root.roles:
            raise RootRoleNotExist
        self.enabled = True
        self._records.put_enabled(True)
        self._rules = None

    def disable(self) -> bool:
        """Stop checking permissions. Return False if auth was disabled already."""
        if not self.enabled:
            return False
        self.enabled = False
        self._records.put_enabled(False)
        self._commit()
        return True

    # -- users -------------------------------------------------------------------------------------------------------

    def user(self, name: str) -> User:
        """Return the user called *name*. Raises UserNotFound."""
        try:
            return self._users[name]
        except KeyError:
            raise UserNotFound from None

    def user_names(self) -> list[str]:
        """Return the names of all users, sorted."""
        return sorted(self._users)

    def add_user(self, name: str, password: bytes, no_password: bool) -> None:
        """Add a user without roles.  Raises UserEmpty or UserAlreadyExists."""
        if not name:
            raise UserEmpty
        if name in self._users:
            raise UserAlreadyExists
        self._put_user(User(name, b"" if no_password else password, no_password=no_password))

    def delete_user(self, name: str) -> None:
        """Delete a user. Raises InvalidAuthManagement for root while auth is enabled, or UserNotFound."""
        if self.enabled and name == ROOT_USER:
            raise InvalidAuthManagement
        self.user(name)
        del self._users[name]
        self._records.delete_user(name)
        self._commit()

    def change_password(self, name: str, password: bytes) -> None:
        """Change a user's password. A user without a password stays so. Raises UserNotFound."""
        user = self.user(name)
        self._put_user(user._replace(password=b"" if user.no_password else password))

    def grant_role(self, name: str, role: str) -> None:
        """Grant a role to a user, who may already have it. Raises UserNotFound or RoleNotFound.

        The root role can be granted before it exists.
        """
        user = self.user(name)
        if role != ROOT_ROLE:
            self.role(role)
        if role not in user.roles:
            self._put_user(user._replace(roles=tuple(sorted((*user.roles, role)))))

    def revoke_role(self, name: str, role: str) -> None:
        """Revoke a user's role.

        Raises InvalidAuthManagement for the root role of root while auth is enabled, UserNotFound or RoleNotGranted.
        """
        if self.enabled and (name, role) == (ROOT_USER, ROOT_ROLE):
            raise InvalidAuthManagement
        user = self.user(name)
        if role not in user.roles:
            raise RoleNotGranted
        self._put_user(_without(user, role))

    # -- roles -------------------------------------------------------------------------------------------------------

    def role(self, name: str) -> Role:
        """Return the role called *name*. Raises RoleNotFound."""
        try:
            return self._roles[name]
        except KeyError:
            raise RoleNotFound from None

    def role_names(self) -> list[str]:
        """Return the names of all roles, sorted."""
        return sorted(self._roles)

    def add_role(self, name: str) -> None:
        """Add a role without permissions.  Raises RoleEmpty or RoleAlreadyExists."""
        if not name:
            raise RoleEmpty
        if name in self._roles:
            raise RoleAlreadyExists
        self._put_role(Role(name))

    def delete_role(self, name: str) -> None:
        """Delete a role, and revoke it from all users.

        Raises InvalidAuthManagement for the root role while auth is enabled, or RoleNotFound.
        """
        if self.enabled and name == ROOT_ROLE:
            raise InvalidAuthManagement
        self.role(name)
        del self._roles[name]
        self._records.delete_role(name)
        for user in [user for user in self._users.values() if name in user.roles]:
            left = self._users[user.name] = _without(user, name)
            self._records.put_user(left)
        self._commit()

    def grant_permission(self, name: str, permission: Permission) -> None:
        """Add a permission to a role, or change the type of the permission for the same range.

        As in etcd, only the first permission that starts with the same key is compared. So a second permission for the
        range of a later one can be added, and both apply until the range is revoked.

        Raises InvalidAuthManagement for an empty range, or RoleNotFound.
        """
        if not is_valid_range(permission.key, permission.range_end):
            raise InvalidAuthManagement
        role = self.role(name)
        permissions = list(role.permissions)
        at = bisect_left(permissions, permission.key, key=_key_of)
        if at < len(permissions) and permissions[at][1:] == permission[1:]:
            permissions[at] = permission
        else:
            permissions.insert(bisect_right(permissions, permission.key, key=_key_of), permission)
        self._put_role(Role(name, tuple(permissions)))

    def revoke_permission(self, name: str, key: bytes, range_end: bytes) -> None:
        """Revoke a role's permission for exactly this range. Raises RoleNotFound or PermissionNotGranted."""
        role = self.role(name)
        left = tuple(each for each in role.permissions if each[1:] != (key, range_end))
        if len(left) == len(role.permissions):
            raise PermissionNotGranted
        self._put_role(Role(name, left))

    # -- changes -----------------------------------------------------------------------------------------------------

    def _put_user(self, user: User) -> None:
        self._users[user.name] = user
        self._records.put_user(user)
        self._commit()

    def _put_role(self, role: Role) -> None:
        self._roles[role.name] = role
        self._records.put_role(role)
        self._commit()

    def _commit(self) -> None:
        self._revision += 1
        self._records.put_revision(self._revision)
        self._rules = None


def _without(user: User, role: str) -> User:
    return user._replace(roles=tuple(each for each in user.roles if each != role))


def _key_of(permission: Permission) -> bytes:
    return permission.key
