"""Small file systems that a test mounts and fills."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import pytest

DISK_BYTES: Final = 160 << 20


@contextmanager
def small_disk(directory: Path, size_bytes: int = DISK_BYTES, files_max: int = 100_000) -> Iterator[Path]:
    """Mount a file system for the data, and unmount it at the end. Skips the test where that is not permitted."""
    directory.mkdir(parents=True)
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", f"size={size_bytes},nr_inodes={files_max}", "actcd-test", str(directory)],
        capture_output=True,
        text=True,
        check=False,
    )
    if mounted.returncode != 0:
        pytest.skip(f"mounting is not permitted here: {mounted.stderr.strip()}")
    try:
        yield directory
    finally:
        subprocess.run(["umount", "--lazy", str(directory)], check=True)


@contextmanager
def btrfs_quota(directory: Path, size_bytes: int = DISK_BYTES) -> Iterator[Path]:
    """Mount a btrfs subvolume with a quota on a disk that has much more space.

    Skips the test where that is not permitted.
    """
    directory.mkdir(parents=True)
    image = directory.with_suffix(".image")
    with image.open("wb") as file:
        file.truncate(2 << 30)
    data = directory / "subvolume"
    commands = (
        ("mkfs.btrfs", "--quiet", image),
        ("mount", "-o", "loop", image, directory),
        ("btrfs", "quota", "enable", directory),
        ("btrfs", "subvolume", "create", data),
        ("btrfs", "qgroup", "limit", str(size_bytes), data),
    )
    try:
        for command in commands:
            if shutil.which(command[0]) is None:
                pytest.skip(f"there is no {command[0]}: install btrfs-progs")
            made = subprocess.run(command, capture_output=True, text=True, check=False)
            if made.returncode != 0:
                pytest.skip(f"{command[0]} is not permitted here: {made.stderr.strip()}")
        yield data
    finally:
        subprocess.run(["umount", "--lazy", directory], check=False, capture_output=True)
        image.unlink()


@contextmanager
def thin_disk(directory: Path, pool: Path) -> Iterator[Path]:
    """Mount a file system whose free blocks take no space in *pool*, and provide its image.

    When the pool is full, writes succeed, and their syncs fail.
    """
    directory.mkdir()
    with small_disk(pool, 600 << 20):
        image = pool / "image"
        try:
            for command in (
                ("mkfs.ext4", "-qb4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "512M"),
                ("fallocate", "-l", "512M", image),
                ("mount", "-o", "loop", image, directory),
                ("fstrim", directory),
            ):
                if not shutil.which(command[0]) or subprocess.run(command, check=False).returncode:
                    pytest.skip(f"{command[0]} is missing, or not permitted here")
            yield image
        finally:
            subprocess.run(["umount", "--lazy", directory], check=False, capture_output=True)


def fill(directory: Path, step_bytes: int = 1 << 20) -> Path:
    """Write to one file until there is no space for the next step."""
    ballast = directory / "ballast"
    with ballast.open("ab", buffering=0) as file, suppress(OSError):
        while True:
            os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), step_bytes)
    return ballast
