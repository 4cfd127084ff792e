"""Quotas of btrfs, read from files like those of the kernel."""

import os
from types import SimpleNamespace

import pytest

from actcd.files.btrfs_quota import left_bytes

SYSTEM = "4e1d4673-9f55-445a-9f61-2d185f6f2d7b"
DATA = SimpleNamespace(f_fsid=0xC03A6821D17C6B6B)
"""What statvfs() returned for subvolume 256 of this file system."""


@pytest.fixture
def mounted(tmp_path):
    """Other folders there are not file systems."""
    (tmp_path / "features").mkdir()
    return tmp_path


def set_quota(mounted, **numbers):
    group = mounted / SYSTEM / "qgroups" / "0_256"
    group.mkdir(parents=True)
    kernel = dict.fromkeys(("limit_flags", "max_referenced", "referenced", "max_exclusive", "exclusive"), 0)
    reserved = dict.fromkeys(("rsv_data", "rsv_meta_pertrans", "rsv_meta_prealloc"), 0)
    for name, number in {**kernel, **reserved, **numbers}.items():
        (group / name).write_text(f"{number}\n")


@pytest.mark.parametrize(
    ("numbers", "left"),
    [
        ({"limit_flags": 1, "max_referenced": 100, "referenced": 30}, 70),
        ({"limit_flags": 1, "max_referenced": 100, "referenced": 30, "rsv_data": 20, "rsv_meta_pertrans": 5}, 45),
        ({"limit_flags": 1, "max_referenced": 100, "referenced": 130}, 0),
        ({"limit_flags": 3, "max_referenced": 100, "max_exclusive": 50, "exclusive": 10}, 40),
        ({"limit_flags": 0, "max_referenced": 100}, None),
    ],
)
def test_the_space_left_by_the_smallest_limit(mounted, numbers, left):
    set_quota(mounted, **numbers)
    assert left_bytes(DATA, mounted) == left


def test_other_file_systems_have_no_such_quota(mounted, tmp_path):
    set_quota(mounted, limit_flags=1, max_referenced=100)
    assert left_bytes(SimpleNamespace(f_fsid=1), mounted) is None
    assert left_bytes(os.statvfs(tmp_path), tmp_path / "missing") is None
