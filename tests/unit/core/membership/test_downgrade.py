"""Downgrades: valid targets, when the cluster version falls, and when a downgrade is complete."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from actcd.core.errors import (
    ClusterVersionUnavailable,
    DowngradeInProcess,
    EtcdError,
    InvalidDowngradeTargetVersion,
    WrongDowngradeVersionFormat,
)
from actcd.core.membership.downgrade import (
    Downgrade,
    downgrade_to_keep,
    is_complete,
    previous_minor,
    validate_downgrade_target,
    version_to_lower_to,
)
from actcd.core.membership.version import Version
from actcd.core.types import Term
from actcd.core.wire import tags
from actcd.proto.membership_pb2 import ClusterVersionSetRequest, DowngradeInfoSetRequest
from actcd.proto.rpc_pb2 import DowngradeRequest, DowngradeResponse
from actcd.services.rpc.maintenance import MaintenanceService
from tests.support.entries import Log, make_applier
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall

if TYPE_CHECKING:
    from actcd.core.apply.applier import Applier

ON, OFF = Downgrade("3.4.0"), Downgrade()


@pytest.mark.parametrize("text", ["3.4", "3.4.0", "3.4.99"])
def test_the_release_before_is_allowed_whatever_its_patch(text: str) -> None:
    """Operators give the version that they are going to install."""
    assert validate_downgrade_target(text, "3.5.0", OFF) == Version(3, 4)


@pytest.mark.parametrize(
    ("text", "version", "current", "error"),
    [
        ("", "3.5.0", OFF, WrongDowngradeVersionFormat),
        ("3", "3.5.0", OFF, WrongDowngradeVersionFormat),
        ("v3.4", "3.5.0", OFF, WrongDowngradeVersionFormat),
        ("3.3", "3.5.0", OFF, InvalidDowngradeTargetVersion),
        ("3.5", "3.5.0", OFF, InvalidDowngradeTargetVersion),
        ("3.6", "3.5.0", OFF, InvalidDowngradeTargetVersion),
        ("3.4", "", OFF, ClusterVersionUnavailable),
        ("3.4", "3.5.0", ON, DowngradeInProcess),
        ("2.9", "3.0.0", OFF, InvalidDowngradeTargetVersion),
    ],
)
def test_others_are_refused_in_etcds_order(text: str, version: str, current: Downgrade, error: type[EtcdError]) -> None:
    """A member that is two releases older could not read what this one writes."""
    with pytest.raises(error):
        validate_downgrade_target(text, version, current)


def test_a_lone_member_may_take_the_next_step() -> None:
    """It works at each level without a restart, but not below the oldest one."""
    step = Downgrade("3.6.0")
    assert validate_downgrade_target("3.5", "3.6.0", step, is_alone=True) == Version(3, 5)
    assert version_to_lower_to("3.6.0", [Version(3, 7, 4)], Downgrade("3.5.0")) == "3.5.0"
    for version, current in (("3.7.0", step), ("3.5.0", Downgrade("3.5.0"))):
        target = str(previous_minor(Version.parse(version)))
        with pytest.raises(DowngradeInProcess):
            validate_downgrade_target(target, version, current, is_alone=True)


@pytest.mark.parametrize(
    ("version", "kept"),
    [("3.5.0", "3.5.0"), ("3.6.0", "3.6.0"), ("3.7.0", ""), ("3.8.0", ""), ("3.4.0", ""), ("", ""), ("x", "")],
)
def test_the_version_of_taken_over_data_is_kept(version: str, kept: str) -> None:
    """Only where the server that it comes from could take it back."""
    assert downgrade_to_keep(version, "3.7.0") == Downgrade(kept)


def test_the_version_falls_once_and_only_with_all_members_known() -> None:
    """A member that does not respond may run a release that cannot follow."""
    new, old = Version(3, 5, 9), Version(3, 4, 20)
    assert version_to_lower_to("3.5.0", [new, new], ON) == "3.4.0"
    assert version_to_lower_to("3.5.0", [new, None], ON) is None
    assert version_to_lower_to("3.4.0", [new, old], ON) is None
    assert version_to_lower_to("", [new], ON) is None


def test_it_is_over_when_all_run_the_target() -> None:
    """From then on, the cluster version may rise with the members."""
    assert is_complete([Version(3, 4, 1), Version(3, 4, 20)], ON)
    assert not is_complete([Version(3, 4, 1), Version(3, 5, 1)], ON)
    assert not is_complete([Version(3, 4, 1), None], ON)
    assert not is_complete([], ON)


def test_a_downgrade_survives_a_restart_in_etcds_format() -> None:
    """Members of etcd and actcd find the downgrade in their stores. Etcd 3.5.1 proposes the same entry."""
    applier, log = make_applier(), Log()

    def apply(**fields: Any) -> Applier:
        entry, _ = log.request(**fields)
        applier.apply([entry], Term(1))
        applier.store.flush()
        return make_applier(applier.store.backend)

    apply(cluster_version_set=ClusterVersionSetRequest(ver="3.5.0"))
    restarted = apply(downgrade_info_set=DowngradeInfoSetRequest(enabled=True, ver="3.4.0"))
    assert restarted.cluster.downgrade == ON
    outcomes = applier.take_effects().outcomes
    assert DowngradeResponse.FromString(bytes(outcomes[-1][1])).version == "3.5"
    assert ON.to_json() == b'{"target-version":"3.4.0","enabled":true}'
    assert apply(downgrade_info_set=DowngradeInfoSetRequest()).cluster.downgrade == OFF


@pytest.mark.parametrize("text", [b"", b"{", b"[]", b"3", b'{"target-version":"x","enabled":true}'])
def test_a_malformed_record_is_no_downgrade(text: bytes) -> None:
    """A damaged record must not keep a member from starting."""
    assert Downgrade.from_json(text) == OFF


def called(action: int, version: str = "", *, on: bool = False) -> tuple[FakeNode, FakeCall]:
    node, call = FakeNode(), FakeCall()
    node.status.cluster_version = "3.5.0"
    node.status.downgrade = ON if on else OFF
    MaintenanceService(node).downgrade(call, DowngradeRequest(action=action, version=version).SerializeToString())
    node.run_reads()
    return node, call


def test_validate_changes_nothing() -> None:
    """The response has the cluster version, or the reason why the target is invalid."""
    node, call = called(DowngradeRequest.VALIDATE, "3.4.0")
    assert DowngradeResponse.FromString(call.answer or b"").version == "3.5"
    assert node.proposed == []
    _, refused = called(DowngradeRequest.VALIDATE, "3.3.0")
    assert refused.status is not None
    assert refused.status.message == "etcdserver: invalid downgrade target version"


def test_enable_and_cancel_go_through_the_log() -> None:
    """All members must know of the downgrade. Cancelling none succeeds, as in etcd since 3.6."""
    node, _ = called(DowngradeRequest.ENABLE, "3.4.7")
    [proposed] = node.proposed
    assert proposed.tag == tags.ENTRY_DOWNGRADE_INFO_SET
    assert DowngradeInfoSetRequest.FromString(proposed.body) == DowngradeInfoSetRequest(enabled=True, ver="3.4.0")
    node, _ = called(DowngradeRequest.CANCEL, on=True)
    assert DowngradeInfoSetRequest.FromString(node.proposed[0].body) == DowngradeInfoSetRequest()
    node, call = called(DowngradeRequest.CANCEL)
    assert node.proposed == []
    assert DowngradeResponse.FromString(call.answer or b"").version == "3.5"


def test_an_action_of_the_future_is_refused() -> None:
    """The error is etcd's."""
    _, call = called(9)
    assert call.status is not None
    assert call.status.message == "etcdserver: unknown method"
