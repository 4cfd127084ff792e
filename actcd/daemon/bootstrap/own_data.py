"""Keeps a member from starting empty while its data may be in another folder."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.config.urls import parse_url
from actcd.core.membership.member import MalformedMember, member_from_json
from actcd.core.mvcc.key_encoding import Bucket
from actcd.daemon.bootstrap.datadir import DataDirectoryError
from actcd.storage.live_rows import read_live_rows

if TYPE_CHECKING:
    from actcd.config.load import Loaded
    from actcd.config.schema import Config


def expect_own_data(loaded: Loaded) -> None:
    """Raise DataDirectoryError if the data directory has no member, and another one may have been meant."""
    config, choice = loaded.config, loaded.data_dir_choice
    data_dir = Path(config.member.data_dir)
    if _has_member(data_dir):
        return
    if choice.objection:
        raise DataDirectoryError(f"there is no data in {data_dir}, and {choice.objection}")
    for other in sorted(data_dir.parent.glob("*.etcd")) if choice.is_default else ():
        if _has_member(other) and _may_be_own(other, config):
            raise DataDirectoryError(
                f"there is no data in {data_dir}, but {other} may have this member's, from before a change of its "
                "name: set data-dir to the folder that you mean"
            )


def _has_member(data_dir: Path) -> bool:
    return os.path.isdir(data_dir / "member")  # noqa: PTH112 - which raises no errors


def _may_be_own(data_dir: Path, config: Config) -> bool:
    """Whether the member of a default data directory had this one's peer port. Its host may have been renamed, too."""
    name = data_dir.name.removesuffix(".etcd")
    if name in {each.name for each in config.seats.members} | {each.name for each in config.clustering.initial_cluster}:
        return False  # another member of this cluster
    ports = {url.port for url in config.clustering.initial_advertise_peer_urls}
    try:
        members = [*map(member_from_json, read_live_rows(data_dir / "member" / "db", Bucket.MEMBERS.prefix).values())]
        owners = [each for each in members if each.name == name] or members  # it may have run under its new name
        return any(parse_url(url).port in ports for each in owners for url in each.peer_urls)
    except (OSError, ValueError, MalformedMember):  # such as a directory of etcd
        return True
