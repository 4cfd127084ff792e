"""The messages of a member that has no data, beside an archive."""

import pytest
import structlog

from actcd.archive.buckets.objects import Folder
from actcd.extension import Founding, FoundingRefused
from actcd.extensions.archive_start import guard_founding
from tests.support.archives import Source


def refusal(tmp_path, wal_dir, member_count=1):
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.save()
    data_dir = tmp_path / "data"
    folders = data_dir, data_dir / "member" / "restoring", tmp_path / wal_dir / "restoring"
    founding = Founding(member_count, ["--name=a"], *folders, lambda: False, structlog.get_logger())
    with pytest.raises(FoundingRefused) as refused:
        guard_founding(founding, source.objects.url, restores=False, bump=0)
    return str(refused.value)


def test_the_command_restores_the_log_to_a_folder_of_its_own(tmp_path):
    assert f"--wal-dir={tmp_path / 'log'} " in refusal(tmp_path, "log")


def test_a_member_of_several_names_the_way_without_a_restore(tmp_path):
    message = refusal(tmp_path, "data/member/wal", member_count=3)
    assert "actcd member add" in message
    assert "--wal-dir" not in message
