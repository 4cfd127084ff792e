"""The Auth service.

All requests go through raft, and are checked when they are applied.  Passwords are hashed and verified here, before
that, on another thread.  Therefore neither the log nor the loop waits for a hash, and the log never contains a
password.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.core.apply.entry_kinds import METRIC_LABELS
from actcd.core.errors import AuthFailed, AuthNotEnabled, EtcdError, NameTooLong, NoPasswordUser, UserEmpty
from actcd.core.wire import tags
from actcd.core.wire.varint import field
from actcd.proto import rpc_pb2 as pb
from actcd.proto.paths import PATHS
from actcd.proto.raft_internal_pb2 import InternalAuthenticateRequest
from actcd.services.decode import decode, decode_entry, reencode
from actcd.services.errors import status_of
from actcd.services.interceptors.auth import CallWrapper, is_root, require

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from actcd.net.rpc import Call, UnaryMethod
    from actcd.services.server import EtcdServer

_NAME_SIZE_BYTES_MAX = 32768
"""Names are keys in bbolt files. A longer one would make each snapshot fail, and would end members that run etcd."""


PROPOSED = (
    *("AuthEnable", "AuthDisable", "AuthStatus"),
    *("UserDelete", "UserGet", "UserGrantRole", "UserRevokeRole", "UserList"),
    *("RoleList", "RoleAdd", "RoleDelete", "RoleGet", "RoleGrantPermission", "RoleRevokePermission"),
)
"""Methods whose request is proposed unchanged."""


class AuthService:
    """Handles etcdserverpb.Auth for one listener."""

    def __init__(self, node: EtcdServer) -> None:
        self._node = node

    def methods(self) -> dict[str, UnaryMethod]:
        """Return every method by its full path."""
        tag_of = {label: tag for tag, label in METRIC_LABELS.items()}
        labels = {name: "Auth" + name.removeprefix("Auth") for name in PROPOSED}
        proposed = {
            PATHS[name]: partial(self._propose, getattr(pb, f"{label}Request"), tag_of[label])
            for name, label in labels.items()
        }
        return {
            **proposed,
            PATHS["Authenticate"]: self.authenticate,
            # Hashing is expensive, so callers without the permission are rejected before it.
            PATHS["UserAdd"]: require(self._node, is_root, self.user_add),
            PATHS["UserChangePassword"]: require(self._node, is_root, self.user_change_password),
        }

    def _propose(self, kind: type[Message], field_tag: bytes, call: Call, payload: bytes) -> None:
        request = decode_entry(call, kind, field_tag, payload)
        if isinstance(request, pb.AuthRoleAddRequest) and len(request.name.encode()) > _NAME_SIZE_BYTES_MAX:
            call.fail(status_of(NameTooLong()))
        elif request is not None:
            self._node.writes.propose(call, field_tag, reencode(request))

    # -- passwords ---------------------------------------------------------------------------------------------------

    def user_add(self, call: Call, payload: bytes) -> None:
        """Add a user, with or without a password."""
        request = decode_entry(call, pb.AuthUserAddRequest, tags.ENTRY_AUTH_USER_ADD, payload)
        if request is None:
            return
        if not request.name:
            call.fail(status_of(UserEmpty()))  # before the password is checked, as in etcd
        elif len(request.name.encode()) > _NAME_SIZE_BYTES_MAX:
            call.fail(status_of(NameTooLong()))
        elif request.options.no_password:
            request.ClearField("password")
            request.ClearField("hashedPassword")
            self._node.writes.propose(call, tags.ENTRY_AUTH_USER_ADD, reencode(request))
        else:
            self._propose_hashed(call, tags.ENTRY_AUTH_USER_ADD, request)

    def user_change_password(self, call: Call, payload: bytes) -> None:
        request = decode_entry(call, pb.AuthUserChangePasswordRequest, tags.ENTRY_AUTH_USER_CHANGE_PASSWORD, payload)
        if request is None:
            return
        if self._node.passwords.takes_empty and not (request.password or request.hashedPassword):
            # An empty hash matches no password.  As in etcd, the user is locked out instead of open to everyone.
            self._node.writes.propose(call, tags.ENTRY_AUTH_USER_CHANGE_PASSWORD, reencode(request))
        else:
            self._propose_hashed(call, tags.ENTRY_AUTH_USER_CHANGE_PASSWORD, request)

    def _propose_hashed(
        self, call: Call, field_tag: bytes, request: pb.AuthUserAddRequest | pb.AuthUserChangePasswordRequest
    ) -> None:
        """Propose *request* with a hash in place of its password.  A request that contains only a hash keeps it."""
        passwords, password = self._node.passwords, request.password
        if request.hashedPassword and not password:
            self._node.writes.propose(call, field_tag, reencode(request))
            return
        try:
            passwords.check_new(request.name, password)
        except EtcdError as error:
            call.fail(status_of(error))
            return
        request.ClearField("password")

        def with_hash(hashed: object) -> None:
            assert isinstance(hashed, str), type(hashed)
            request.hashedPassword = hashed
            self._node.writes.propose(call, field_tag, reencode(request))

        self._node.hash_password(call, lambda: passwords.hash(password), with_hash)

    # -- authentication ----------------------------------------------------------------------------------------------

    def authenticate(self, call: Call, payload: bytes) -> None:
        """Verify a password, and reply with a token."""
        request = decode(call, pb.AuthenticateRequest, payload)
        if request is not None:
            # The latest password counts, at every member.
            self._node.reads.read(call, lambda _view: self.check_password(call, request.name, request.password))

    def check_password(self, call: Call, name: str, password: str) -> None:
        """Verify *password* against the current hash, and log in the user if it is right."""
        passwords, rules = self._node.passwords, self._node.auth
        user = rules.users.get(name)
        if not rules.enabled or user is None or user.no_password:
            error = AuthNotEnabled() if not rules.enabled else AuthFailed() if user is None else NoPasswordUser()
            if rules.enabled:
                passwords.note_failure(name, call.peer, "unknown user" if user is None else "the user has no password")
            call.fail(status_of(error))
            return
        hashed = user.password
        login = _Login(self, self._node, call, name, password, rules.revision)
        if passwords.is_known_right(password, hashed):
            login.propose()
            return

        def with_verdict(right: object) -> None:
            if right:
                login.propose()
            else:
                passwords.note_failure(name, call.peer, "invalid password")
                call.fail(status_of(AuthFailed()))

        def verify() -> bool:  # an earlier job may have confirmed the password by now
            return passwords.is_known_right(password, hashed) or passwords.is_right(password, hashed)

        self._node.hash_password(call, verify, with_verdict)


class _Login(CallWrapper):
    """A login whose password was verified at one auth revision.  It receives the result of its log entry."""

    def __init__(
        self, service: AuthService, node: EtcdServer, call: Call, name: str, password: str, revision: int
    ) -> None:
        super().__init__(call)
        self._service = service
        self._node = node
        self._name = name
        self._password = password
        self._revision = revision
        self._word = ""

    def propose(self) -> None:
        """Propose the login."""
        self._word = self._node.tokens.make_word()
        body = InternalAuthenticateRequest(name=self._name, simple_token=self._word).SerializeToString()
        self._node.writes.propose(self, tags.ENTRY_AUTHENTICATE, body, as_caller=False)

    def reply(self, message: bytes) -> None:
        """Reply with the token.  If auth has changed since the password was verified, verify it again instead."""
        if self._node.auth.revision != self._revision:
            self._service.check_password(self._call, self._name, self._password)
        elif self._word:
            self._call.reply(message)
        else:
            self._sign(message)

    def _sign(self, header: bytes) -> None:
        def with_token(token: object) -> None:
            if isinstance(token, EtcdError):
                self._call.fail(status_of(token))
            else:
                assert isinstance(token, str), type(token)
                self._call.reply(header + field(b"\x12", token.encode()))

        self._node.hash_password(self._call, lambda: self._node.tokens.sign(self._name, self._revision), with_token)
