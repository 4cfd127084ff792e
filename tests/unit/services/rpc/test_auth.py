"""The Auth service: which requests are proposed, and the steps of a login."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, Any

import bcrypt
import pytest
import structlog
from google.protobuf.message_factory import GetMessageClass

from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules, User
from actcd.core.errors import InvalidAuthToken, VerifyOnly
from actcd.core.wire.varint import field
from actcd.net.rpc import Code, Status
from actcd.proto import rpc_pb2 as pb
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.services.rpc.auth import PROPOSED, AuthService
from actcd.services.tokens.passwords import Passwords
from actcd.services.tokens.provider import NopTokenProvider, StatelessTokenProvider
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall

if TYPE_CHECKING:
    from google.protobuf.message import Message

PREFIX = "/etcdserverpb.Auth/"
RIGHT = "right"
HASH = bcrypt.hashpw(RIGHT.encode(), bcrypt.gensalt(4, prefix=b"2a"))
ROOT = AuthInfo("root", 5)
FAILED = "etcdserver: authentication failed, invalid user ID or password"


def rules(revision: int = 5, *, enabled: bool = True, password: bytes = HASH) -> AuthRules:
    """Return rules with root, a user, and a user without a password."""
    users = [User("root", HASH, ("root",)), User("joe", password), User("ghost", b"", no_password=True)]
    return AuthRules(enabled, revision, {user.name: user for user in users}, {})


class Signing(StatelessTokenProvider):
    """A TokenProvider whose tokens show user and revision."""

    def sign(self, user: str, revision: int) -> str:
        if user == "root":
            raise VerifyOnly
        return f"signed for {user} at {revision}"

    def identify(self, token: str, rules: AuthRules, now_s: float) -> AuthInfo | None:
        raise NotImplementedError

    def tick(self, now_s: float) -> None:
        pass


class Service:
    """An AuthService with its node."""

    def __init__(self) -> None:
        self.node = FakeNode()
        self.node.auth, self.node.identity = rules(), ROOT
        self.methods = AuthService(self.node).methods()

    def call(self, method: str, request: Message) -> FakeCall:
        call = FakeCall()
        self.methods[PREFIX + method](call, request.SerializeToString())
        return call

    def log_in(self, name: str, password: str) -> FakeCall:
        """Send a login, up to the point where the password would be hashed."""
        call = self.call("Authenticate", pb.AuthenticateRequest(name=name, password=password))
        self.node.run_reads()
        return call

    def proposal(self) -> Any:
        """Return the latest proposal, decoded."""
        newest = self.node.proposed[-1]
        return InternalRaftRequest.FromString(field(newest.tag, newest.body))


@pytest.fixture
def service() -> Service:
    return Service()


@pytest.mark.parametrize("method", PROPOSED)
def test_administration_is_proposed_as_it_came(service: Service, method: str) -> None:
    """Each request has its own field in the entry, with the caller's name. Applying it decides."""
    kind = GetMessageClass(pb.DESCRIPTOR.services_by_name["Auth"].methods_by_name[method].input_type)
    assert not service.call(method, kind()).done
    [proposed] = service.node.proposed
    entry = InternalRaftRequest.FromString(field(proposed.tag, proposed.body))
    assert [each.message_type for each, _ in entry.ListFields()] == [kind.DESCRIPTOR]
    assert proposed.as_caller


@pytest.mark.parametrize("method", ["UserAdd", "UserChangePassword"])
def test_a_password_is_hashed_before_it_is_proposed(service: Service, method: str) -> None:
    """The log is on every disk and in every backup, so it must not contain passwords."""
    kind: Any = pb.AuthUserAddRequest if method == "UserAdd" else pb.AuthUserChangePasswordRequest
    service.call(method, kind(name="new", password="clear", hashedPassword="c3R1ZmY="))
    assert not service.node.proposed
    service.node.run_hashes()
    assert b"clear" not in service.node.proposed[-1].body
    entry = service.proposal()
    request = entry.auth_user_add if method == "UserAdd" else entry.auth_user_change_password
    hashed = base64.b64decode(request.hashedPassword)
    assert hashed.startswith(b"$2a$04$")  # in Go's format, with the configured cost
    assert bcrypt.checkpw(b"clear", hashed)


def test_a_given_hash_is_kept(service: Service) -> None:
    """When users are moved from another cluster, only their hashes are known."""
    service.call("UserAdd", pb.AuthUserAddRequest(name="new", hashedPassword="aGFzaA=="))
    assert service.proposal().auth_user_add == pb.AuthUserAddRequest(name="new", hashedPassword="aGFzaA==")


def test_a_user_without_password_costs_no_hash(service: Service) -> None:
    """A password that is given anyway is dropped."""
    service.call("UserAdd", pb.AuthUserAddRequest(name="new", password="p", options={"no_password": True}))
    assert service.proposal().auth_user_add == pb.AuthUserAddRequest(name="new", options={"no_password": True})
    assert not service.node.hashes


@pytest.mark.parametrize(
    ("password", "text"),
    [("", "etcdserver: password is too short"), ("ä" * 37, "bcrypt: password length exceeds 72 bytes")],
)
def test_rejected_passwords(service: Service, password: str, text: str) -> None:
    """Empty passwords are rejected, and so are those longer than bcrypt supports."""
    call = service.call("UserAdd", pb.AuthUserAddRequest(name="new", password=password))
    assert call.status is not None
    assert call.status.message == text
    assert not service.node.proposed
    assert not service.node.hashes


def test_an_empty_password_is_valid_without_a_minimum_length(service: Service) -> None:
    """This is as in etcd. The log warns that anyone can log in as that user."""
    with structlog.testing.capture_logs() as log:
        service.node.passwords = Passwords(4, 0, bytes, structlog.get_logger())
        service.call("UserAdd", pb.AuthUserAddRequest(name="new"))
    service.node.run_hashes()
    assert bcrypt.checkpw(b"", base64.b64decode(service.proposal().auth_user_add.hashedPassword))
    assert [(line["log_level"], line["user_name"]) for line in log] == [("warning", "new")]
    service.call("UserChangePassword", pb.AuthUserChangePasswordRequest(name="joe"))
    assert not service.proposal().auth_user_change_password.hashedPassword  # joe can no longer log in


@pytest.mark.parametrize("identity", [ANONYMOUS, AuthInfo("joe", 5), InvalidAuthToken()])
def test_only_root_causes_a_hash(service: Service, identity: AuthInfo | InvalidAuthToken) -> None:
    """A hash costs as much as a hundred puts. Only callers who may add users may cause one."""
    service.node.identity = identity
    assert service.call("UserAdd", pb.AuthUserAddRequest(name="new", password="p")).done
    assert service.call("UserChangePassword", pb.AuthUserChangePasswordRequest(name="joe", password="p")).done
    assert not service.node.hashes


def test_a_right_password_is_proposed_as_a_login(service: Service) -> None:
    """The proposal has a random word, but no password and no caller: there is no token yet."""
    call = service.log_in("joe", RIGHT)
    service.node.run_hashes()
    login = service.proposal().authenticate
    assert (login.name, login.password, len(login.simple_token)) == ("joe", "", 16)
    assert not service.node.proposed[-1].as_caller
    service.node.proposed[-1].call.reply(b"answer of the log")
    assert call.answer == b"answer of the log"


def test_each_login_has_another_word(service: Service) -> None:
    """Two logins of one user have different tokens."""
    words = set()
    for _ in range(2):
        service.log_in("joe", RIGHT)
        service.node.run_hashes()
        words.add(service.proposal().authenticate.simple_token)
    assert len(words) == 2


@pytest.mark.parametrize(
    ("name", "password", "status"),
    [
        ("joe", "wrong", Status(Code.INVALID_ARGUMENT, FAILED)),
        ("joe", "", Status(Code.INVALID_ARGUMENT, FAILED)),
        ("none", RIGHT, Status(Code.INVALID_ARGUMENT, FAILED)),
        ("ghost", "", Status(Code.UNKNOWN, "auth: authentication failed, password was given for no password user")),
    ],
)
def test_a_wrong_login_is_never_proposed(service: Service, name: str, password: str, status: Status) -> None:
    """Guessing passwords must not fill the log."""
    call = service.log_in(name, password)
    service.node.run_hashes()
    assert call.status == status
    assert not service.node.proposed


def test_logging_in_while_auth_is_off(service: Service) -> None:
    """Clients that always send a password continue without a token after this error."""
    service.node.auth = rules(enabled=False)
    call = service.log_in("joe", RIGHT)
    assert call.status == Status(Code.FAILED_PRECONDITION, "etcdserver: authentication is not enabled")


def test_a_correct_password_is_not_hashed_again(service: Service) -> None:
    """Frequent logins would otherwise cost a hash each. A changed password has another hash."""
    service.log_in("joe", RIGHT)
    service.node.run_hashes()
    service.log_in("joe", RIGHT)
    assert not service.node.hashes
    assert len(service.node.proposed) == 2
    service.log_in("joe", "wrong")
    assert len(service.node.hashes) == 1
    service.node.auth = rules(password=bcrypt.hashpw(b"other", bcrypt.gensalt(4)))
    service.log_in("joe", RIGHT)
    assert len(service.node.hashes) == 2


def test_a_login_is_checked_again_after_a_change_of_the_password(service: Service) -> None:
    """The password was changed before the login was applied, so the old password must not get a token."""
    call = service.log_in("joe", RIGHT)
    service.node.run_hashes()
    service.node.auth = rules(6, password=bcrypt.hashpw(b"other", bcrypt.gensalt(4)))
    service.node.proposed[-1].call.reply(b"a token for the old password")
    assert not call.done
    service.node.run_hashes()
    assert call.status == Status(Code.INVALID_ARGUMENT, FAILED)


def test_a_login_goes_on_after_a_change_that_does_not_concern_it(service: Service) -> None:
    """The login is then proposed again."""
    call = service.log_in("joe", RIGHT)
    service.node.run_hashes()
    service.node.auth = rules(6)
    service.node.proposed[-1].call.reply(b"first")
    assert len(service.node.proposed) == 2
    service.node.proposed[-1].call.reply(b"second")
    assert call.answer == b"second"


def test_a_signed_token_is_made_after_the_log_agreed(service: Service) -> None:
    """The token has the revision at which the password was checked, so that later changes make it outdated."""
    service.node.tokens = Signing()
    call = service.log_in("joe", RIGHT)
    service.node.run_hashes()
    assert service.proposal().authenticate.simple_token == ""
    service.node.proposed[-1].call.reply(service.node.header())
    service.node.run_hashes()
    assert call.answer is not None
    answer = pb.AuthenticateResponse.FromString(call.answer)
    assert (answer.token, answer.header.member_id) == ("signed for joe at 5", service.node.member_id)


def test_a_token_that_cannot_be_signed(service: Service) -> None:
    """With the public key alone, a member can verify tokens but not sign them."""
    service.node.tokens = Signing()
    call = service.log_in("root", RIGHT)
    service.node.run_hashes()
    service.node.proposed[-1].call.reply(service.node.header())
    service.node.run_hashes()
    assert call.status == Status(Code.UNKNOWN, "auth: token signing attempted with verify-only key")
    service.node.tokens = NopTokenProvider()
    call = service.log_in("joe", RIGHT)
    service.node.run_hashes()
    service.node.proposed[-1].call.reply(service.node.header())
    service.node.run_hashes()
    assert call.status == Status(Code.INVALID_ARGUMENT, FAILED)


def test_a_refused_login_fails_its_call(service: Service) -> None:
    """Errors from the log or the node reach the client."""
    call = service.log_in("joe", RIGHT)
    service.node.run_hashes()
    service.node.proposed[-1].call.fail(Status(Code.UNAVAILABLE, "no leader"))
    assert call.status == Status(Code.UNAVAILABLE, "no leader")
