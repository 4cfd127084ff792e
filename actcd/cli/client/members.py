"""`actcd member`, `move-leader` and `downgrade`: commands for the members of a cluster, its leader and its version."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final

from actcd.cli.client.calls import calling
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CallError, CommandError
from actcd.cli.client.kv import CONSISTENCY, hexadecimal
from actcd.cli.client.options import GLOBAL, client_of, print_options
from actcd.cli.client.printing import print_response
from actcd.cli.client.quoting import quote
from actcd.cli.command import Command, Word
from actcd.cli.option import switch, text_option
from actcd.client.blocking.admin import NO_LEADER_ENDPOINT
from actcd.client.methods import METHODS
from actcd.proto import rpc_pb2
from actcd.proto.rpc_pb2 import (
    DowngradeRequest,
    MemberAddRequest,
    MemberListRequest,
    MemberUpdateRequest,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.cli.command import Invocation

_MEMBER: Final = (Word("MEMBER_ID", "Member id in hexadecimal, from 'actcd member list'"),)
_VERSION: Final = (Word("VERSION", "Target release, one below the cluster's, such as 3.6"),)
_PEER_URLS = text_option("peer-urls", "URLs for the other members", placeholder="URL,...", is_needed=True)
_LEARNER = switch("learner", "Add it as a learner, which has no vote until it is promoted")


def _member_id(given: Invocation) -> int:
    return hexadecimal(given.word(0), "member ID arg", 64)


def _by_id(name: str, meaning: str, done: str) -> Command:
    """Return a command whose only argument is a member id."""
    method = f"Member{name.capitalize()}"
    request = getattr(rpc_pb2, f"{method}Request")
    run = calling(
        METHODS[method],
        lambda given: request(ID=_member_id(given)),
        f"Member {{request.ID:16x}} {done} cluster {{answer.header.cluster_id:16x}}",
    )
    return Command(name, meaning, run, _MEMBER, examples=(f"actcd member {name} 8e9e05c52164694d",), shared=GLOBAL)


def _add(given: Invocation) -> None:
    options, urls = print_options(given), given[_PEER_URLS]
    with client_of(given) as client:
        request = MemberAddRequest(peerURLs=urls.split(","), isLearner=given[_LEARNER])
        answer = client.call(METHODS["MemberAdd"], request)
    print_response(answer, options._replace(said=tuple(_added(answer, given.word(0), urls))))


def _added(answer: rpc_pb2.MemberAddResponse, name: str, urls: str) -> Iterator[str]:
    """Return the description of a new member, with the settings for its start."""
    member, how = answer.member, "as learner " if answer.member.isLearner else ""
    yield f"Member {member.ID:16x} added {how}to cluster {answer.header.cluster_id:16x}"
    cluster = [
        f"{name if each.ID == member.ID else each.name}={url}" for each in answer.members for url in each.peerURLs
    ]
    settings = {
        "ETCD_NAME": name,
        "ETCD_INITIAL_CLUSTER": ",".join(cluster),
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": urls,
        "ETCD_INITIAL_CLUSTER_STATE": "existing",
    }
    yield from ("", *(f"{variable}={quote(os.fsencode(value))}" for variable, value in settings.items()))


def _move_leader(given: Invocation) -> None:
    options, client, target = print_options(given), client_of(given), _member_id(given)
    try:
        with client:
            former = client.administer(lambda admin: admin.move_leader(target))
    except CallError as error:
        if not str(error).startswith(NO_LEADER_ENDPOINT):
            raise
        raise CommandError(f"{NO_LEADER_ENDPOINT} at [{' '.join(client.endpoints)}]", EXIT_BAD_ARGUMENTS) from error
    said = f"Leadership transferred from {former:x} to {target:x}"
    print_response(rpc_pb2.MoveLeaderResponse(), options._replace(said=(said,)))


def _downgrade(name: str, meaning: str, words: tuple[Word, ...] = _VERSION) -> Command:
    def request(given: Invocation) -> DowngradeRequest:
        return DowngradeRequest(action=name.upper(), version=given.word(0))

    said = f"Downgrade {name} success, cluster version {{answer.version}}"
    example = f"actcd downgrade {name}{' 3.6' if words else ''}"
    run = calling(METHODS["Downgrade"], request, said)
    return Command(name, meaning, run, words, examples=(example,), shared=GLOBAL)


MEMBER = Command(
    "member",
    "Manage the members of a cluster.",
    commands=(
        Command(
            "list",
            "Print id, state, name, peer URLs and client URLs of each member, and whether it is a learner.",
            calling(METHODS["MemberList"], lambda given: MemberListRequest(linearizable=given[CONSISTENCY] == "l")),
            (),
            (CONSISTENCY,),
            examples=("actcd member list -w table",),
            shared=GLOBAL,
        ),
        Command(
            "add",
            "Add a member to the cluster, and print the settings for its start.",
            _add,
            (Word("NAME", "Name of the new member"),),
            (_PEER_URLS, _LEARNER),
            examples=("actcd member add infra4 --peer-urls=http://10.0.0.4:2380 --learner",),
            shared=GLOBAL,
        ),
        _by_id("promote", "Promote a learner that has caught up to a voter.", "promoted in"),
        Command(
            "update",
            "Change the peer URLs of a member.",
            calling(
                METHODS["MemberUpdate"],
                lambda given: MemberUpdateRequest(ID=_member_id(given), peerURLs=given[_PEER_URLS].split(",")),
                "Member {request.ID:16x} updated in cluster {answer.header.cluster_id:16x}",
            ),
            _MEMBER,
            (_PEER_URLS,),
            examples=("actcd member update 8e9e05c52164694d --peer-urls=http://10.0.0.5:2380",),
            shared=GLOBAL,
        ),
        _by_id("remove", "Remove a member from the cluster, which stops it.", "removed from"),
    ),
)
MOVE_LEADER = Command(
    "move-leader",
    "Transfer the leadership to another member.\n\nThe current leader must be one of --endpoints.",
    _move_leader,
    _MEMBER,
    examples=("actcd move-leader 8e9e05c52164694d --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379",),
    shared=GLOBAL,
)
DOWNGRADE = Command(
    "downgrade",
    "Downgrade the cluster to the previous release.",
    commands=(
        _downgrade("validate", "Check whether a downgrade is possible."),
        _downgrade("enable", "Start a downgrade: members can then be replaced by those of the older release."),
        _downgrade("cancel", "Cancel a downgrade.", ()),
    ),
)
COMMANDS: Final = (MEMBER, MOVE_LEADER, DOWNGRADE)
