"""A data directory as a restore leaves it."""

from actcd.archive.buckets.objects import Folder
from actcd.cli.client import program
from actcd.daemon.seats.folder import SeatFolder
from tests.support.archives import Source


def restored(tmp_path, *flags):
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.save()
    words = ["archive", "restore", source.objects.url, f"--data-dir={tmp_path / 'data'}", "--bump-revision=0"]
    assert program.run([*words, *flags], {}) == 0
    return SeatFolder(tmp_path / "data")
