"""Auth across actors: rules and tokens reach listeners, watchers and leases in time."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.actors.messages.apply import ObserveAuth, ObserveOutcomes
from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import AuthUpdate, Completed, Published, ReadIndexResult, TokensUsed
from actcd.actors.messages.watch import WatchRequestReceived
from actcd.actors.messages.worker import Work
from actcd.actors.serve.authenticator import TOKENS_TICK_S, TOKENS_WAITING_MAX
from actcd.actors.serve.password_hashing import HASHES_WAITING_MAX
from actcd.core.auth.rules import ANONYMOUS, NO_RULES, AuthInfo
from actcd.core.auth.tokens import TokenAssigned, TokensDropped
from actcd.core.types import Index, LeaseId
from actcd.core.wire import tags
from actcd.net.rpc import Code
from actcd.proto.raft_internal_pb2 import InternalAuthenticateRequest, InternalRaftRequest
from actcd.proto.rpc_pb2 import (
    AuthEnableRequest,
    AuthUserAddRequest,
    AuthUserGrantRoleRequest,
    WatchCreateRequest,
    WatchRequest,
)
from actcd.services.rpc.watch import WatchStream
from tests.actors.apply_rig import Guarded, Machine, rules
from tests.actors.lease_rig import A, Leases
from tests.actors.serve_rig import OWNER, TIMEOUT_S, failure
from tests.actors.watch_rig import ONE, Watching
from tests.support.fakes import FakeCall

if TYPE_CHECKING:
    from collections.abc import Iterator

EMPTY = (Code.INVALID_ARGUMENT, "etcdserver: user name is empty")
INVALID_TOKEN = (Code.UNAUTHENTICATED, "etcdserver: invalid auth token")


def call(token: str | None = None) -> FakeCall:
    """Return a call with *token*."""
    made = FakeCall()
    made.metadata = {} if token is None else {"token": [token]}
    return made


@pytest.fixture
def listener() -> Iterator[Guarded]:
    made = Guarded()
    yield made
    made.loop.close()


def test_a_proposal_has_the_callers_name(listener: Guarded) -> None:
    """Every member checks the user in the entry."""
    listener.propose(call(Guarded.TOKEN))
    assert listener.headers() == [("joe", 5)]
    listener.tell(AuthUpdate(rules(6), ()))
    listener.propose(call(Guarded.TOKEN))
    assert listener.headers()[-1] == ("joe", 6)  # a simple token is as new as the rules


def test_while_auth_is_off_tokens_are_ignored(listener: Guarded) -> None:
    """Clients may keep sending old tokens."""
    listener.tell(AuthUpdate(rules(6, enabled=False), [TokensDropped(None)]))
    listener.propose(call("nonsense"))
    assert listener.headers() == [("", 0)]


def test_an_invalid_token_is_rejected_immediately(listener: Guarded) -> None:
    """The request is not proposed."""
    refused = call("other.3")
    listener.propose(refused)
    assert failure(refused) == INVALID_TOKEN
    assert listener.headers() == []


def test_anonymous_callers_are_rejected_by_the_clusters_current_rules(listener: Guarded) -> None:
    """The check uses a read index, because auth may have just been disabled through another member."""
    refused, late = call(), call()
    listener.propose(refused)
    assert not refused.done
    listener.end_read_round()
    assert failure(refused) == EMPTY
    listener.propose(late)
    listener.tell(AuthUpdate(rules(6, enabled=False), ()))
    listener.end_read_round()
    assert not late.done
    assert listener.headers() == [("", 0)]


def test_login_and_auth_status_need_no_user(listener: Guarded) -> None:
    """All other requests need a user."""
    listener.turn(
        lambda: listener.actor.writes.propose(call("nonsense"), tags.ENTRY_AUTHENTICATE, b"", as_caller=False)
    )
    listener.turn(lambda: listener.actor.writes.propose(call(), tags.ENTRY_AUTH_STATUS, b""))
    assert listener.headers() == [("", 0), ("", 0)]


def test_a_token_from_a_later_entry_is_waited_for(listener: Guarded) -> None:
    """A client may log in at one member and continue at another that is slightly behind."""
    early = call("new.6")
    listener.propose(early)
    listener.publish(applied=6, commit=7)
    assert not early.done
    assert listener.headers() == []
    listener.tell(AuthUpdate(rules(), [TokenAssigned("new.6", "joe")]))
    listener.publish(applied=7, commit=7)
    assert listener.headers() == [("joe", 5)]


def test_a_token_beyond_the_committed_log_is_rejected_when_that_is_applied(listener: Guarded) -> None:
    """As after a restore. A token within the committed log is still waited for."""
    stale, early = call("old.900"), call("new.6")
    listener.propose(stale, early)
    listener.tell(ReadIndexResult(listener.rounds()[-1], Index(7)))
    assert not stale.done
    listener.tell(AuthUpdate(rules(), [TokenAssigned("new.6", "joe")]))
    listener.publish(applied=7, commit=7)
    assert failure(stale) == INVALID_TOKEN
    assert listener.headers() == [("joe", 5)]


def test_many_watches_can_wait_for_one_token(listener: Guarded) -> None:
    """Clients may send all their create requests at once."""
    stream = call("new.6")
    handler = WatchStream(listener.actor, stream)
    create = WatchRequest(create_request=WatchCreateRequest(key=b"a")).SerializeToString()
    listener.turn(lambda: [handler.on_message(create) for _ in range(2000)])
    listener.tell(AuthUpdate(rules(), [TokenAssigned("new.6", "joe")]))
    listener.publish(applied=7, commit=7)
    assert len(listener.watch.of(WatchRequestReceived)) == 2000


def test_a_token_with_an_invented_index_times_out(listener: Guarded) -> None:
    """Anyone can invent an index, so the wait has a deadline, and the number of waiting calls is limited."""
    made_up = call("new.99999999")
    listener.propose(made_up)
    listener.pass_time(TIMEOUT_S / 2)
    assert not made_up.done
    listener.pass_time(TIMEOUT_S / 2 + 0.1)
    assert failure(made_up) == INVALID_TOKEN
    many = [call("new.99999999") for _ in range(TOKENS_WAITING_MAX + 1)]
    listener.propose(*many)
    assert [each.done for each in many] == [False] * TOKENS_WAITING_MAX + [True]


def test_anonymous_callers_cannot_raise_the_alarm() -> None:
    """A request above the remaining quota raises an alarm that stops all writes, so its sender must be identified."""
    listener = Guarded(quota_bytes=1000)
    refused, full = call(), call(Guarded.TOKEN)
    listener.grow(2000, refused)
    assert failure(refused) == EMPTY
    assert listener.proposed() == []
    listener.grow(2000, full)
    assert failure(full) == (Code.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
    assert len(listener.proposed()) == 1
    listener.loop.close()


def test_listeners_share_the_use_of_tokens(listener: Guarded) -> None:
    """Listeners report used tokens once per second. Without use there is no message."""
    listener.apply.take()
    listener.pass_time(TOKENS_TICK_S)
    assert listener.apply.of(TokensUsed) == []
    listener.propose(call(Guarded.TOKEN))
    used_s = listener.dispatcher.clock.now_s
    listener.pass_time(TOKENS_TICK_S)
    assert listener.apply.of(TokensUsed) == [TokensUsed({Guarded.TOKEN: used_s})]
    listener.pass_time(250.0)
    listener.tell(TokensUsed({Guarded.TOKEN: listener.dispatcher.clock.now_s}))
    listener.pass_time(250.0)
    listener.propose(call(Guarded.TOKEN))
    assert listener.headers() == [("joe", 5)] * 2
    listener.pass_time(301.0)
    refused = call(Guarded.TOKEN)
    listener.propose(refused)
    assert failure(refused) == INVALID_TOKEN


def test_a_certificate_identifies_its_user_if_configured(listener: Guarded) -> None:
    """This needs client-cert-auth, and a call without a token that does not come through a gateway."""
    received: list[object] = []

    def identify(asking: FakeCall) -> object:
        listener.turn(lambda: listener.actor.identify(asking, received.append, received.append))
        return received.pop()

    with_certificate, gateway, with_token = call(), call(), call(Guarded.TOKEN)
    for each in (with_certificate, gateway, with_token):
        each.common_name = "root"
    gateway.metadata = {"grpcgateway-accept": ["*/*"]}
    assert identify(with_certificate) == ANONYMOUS
    listener.actor._authenticator._client_cert_auth = True
    assert identify(with_certificate) == AuthInfo("root", 5)
    assert identify(gateway) == ANONYMOUS
    assert identify(with_token) == AuthInfo("joe", 5)


def test_the_queue_of_passwords_is_bounded(listener: Guarded) -> None:
    """Hashing is slow on purpose. Above a minute's worth of work, passwords are rejected."""
    received: list[object] = []
    listener.turn(*[lambda: listener.actor.hash_password(call(), lambda: "hash", received.append)] * HASHES_WAITING_MAX)
    refused = call()
    listener.turn(lambda: listener.actor.hash_password(refused, lambda: "hash", received.append))
    assert failure(refused) == (Code.UNKNOWN, "etcdserver: too many requests")
    [*_, work] = listener.hasher.of(Work)
    listener.tell(Reply(work.token, work.job()))
    assert received == ["hash"]
    taken = call()
    listener.turn(lambda: listener.actor.hash_password(taken, lambda: "hash", received.append))
    assert not taken.done


# -- other actors -----------------------------------------------------------------------------------------------------


def test_rules_and_tokens_are_sent_before_outcomes_and_views() -> None:
    """A client may use its token as soon as it has the response. Revoked permissions apply before the next read."""
    machine = Machine()
    machine.tell(ObserveAuth(machine.listener), ObserveOutcomes(OWNER, machine.listener))
    assert [type(message) for message in machine.journal] == [AuthUpdate]
    assert machine.of(AuthUpdate)[0].rules.enabled is False
    machine.journal.clear()
    log = machine.log
    root, _ = log.request(auth_user_add=AuthUserAddRequest(name="root"))
    grant, _ = log.request(auth_user_grant_role=AuthUserGrantRoleRequest(user="root", role="root"))
    enable, _ = log.request(auth_enable=AuthEnableRequest())
    machine.apply(root, grant, enable)
    [told] = machine.of(AuthUpdate)
    assert (told.rules.enabled, told.rules.revision, list(told.tokens)) == (True, 3, [])
    assert machine.journal.index(told) == 0
    machine.journal.clear()
    login, _ = log.request(authenticate=InternalAuthenticateRequest(name="root", simple_token="word"))
    machine.apply(login)
    [again] = machine.of(AuthUpdate)
    assert list(again.tokens) == [TokenAssigned("word.3", "root")]
    machine.journal.clear()
    machine.apply(log.put(b"k"))
    assert machine.of(AuthUpdate) == []
    machine.tell(TokensUsed({"word.3": 1.0}))
    assert machine.of(TokensUsed) == [TokensUsed({"word.3": 1.0})]
    assert machine.of(Published) == []
    assert machine.of(Completed) != []


def test_expired_leases_are_revoked_with_roots_rights() -> None:
    """Their keys may belong to any user."""
    leases = Leases()
    leases.dispatcher.tell(leases.actor, AuthUpdate(rules(8), ()), TokensUsed({}))
    leases.lead((A, 2))
    leases.pass_time(10.0)
    [proposal] = leases.raft.of(Propose)
    [(_, data)] = proposal.proposals
    entry = InternalRaftRequest.FromString(data)
    assert (entry.header.username, entry.header.auth_revision) == ("root", 8)
    assert LeaseId(entry.lease_revoke.ID) == A


def test_watchers_end_with_the_permission_to_read() -> None:
    """Watchers end immediately with a reason. Those created while auth was off continue."""
    watching = Watching()
    watching.begin()
    watching.create(watch_id=1)
    watching.tell(AuthUpdate(rules(), ()))
    for watch_id, key in ((2, b"a"), (3, b"b")):
        create = WatchRequest(create_request=WatchCreateRequest(key=key, watch_id=watch_id))
        watching.tell(WatchRequestReceived(watching.listener, ONE, create.SerializeToString(), "joe"))
    assert [answer.canceled for answer in watching.sent()] == [False] * 3
    watching.tell(AuthUpdate(rules(6, keys=(b"a",)), ()))
    [ended] = watching.sent()
    assert (ended.watch_id, ended.canceled) == (3, True)
    assert ended.cancel_reason == "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    watching.tell(watching.write(b"b", b"a"), TokensUsed({}), Tick(0.0))
    assert [(answer.watch_id, answer.events[0].kv.key) for answer in watching.sent()] == [(1, b"a"), (2, b"a")]
    watching.tell(AuthUpdate(NO_RULES, ()))
    assert watching.sent() == []


def test_a_watch_is_checked_again_after_a_change_of_the_rules() -> None:
    """The rules changed between the listener's check and the creation of the watcher."""
    watching = Watching()
    watching.begin()
    watching.tell(AuthUpdate(rules(keys=()), ()))
    create = WatchRequest(create_request=WatchCreateRequest(key=b"a"))
    watching.tell(WatchRequestReceived(watching.listener, ONE, create.SerializeToString(), "joe"))
    [refused] = watching.sent()
    assert (refused.created, refused.canceled, refused.watch_id) == (True, True, -1)


def test_an_invalid_start_is_reported_before_a_missing_permission() -> None:
    """As in etcd, a negative start revision is checked before the permission."""
    watching = Watching()
    watching.begin()
    create = WatchRequest(create_request=WatchCreateRequest(key=b"a", start_revision=-1))
    watching.tell(WatchRequestReceived(watching.listener, ONE, create.SerializeToString(), "joe", "denied"))
    [refused] = watching.sent()
    assert refused.cancel_reason == "etcdserver: mvcc: required revision has been compacted"
