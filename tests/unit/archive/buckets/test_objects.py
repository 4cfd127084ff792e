"""Objects of an archive behave alike in a folder and in a bucket."""

import os
import time

import pytest
from obstore.store import MemoryStore

from actcd.archive.buckets.objects import TIDY_EVERY_S, Bucket, Folder, open_objects
from actcd.archive.errors import ArchiveError, NoSuchObject, ObjectExists, ObjectsError
from actcd.archive.format.catalog import BASE, Entry
from actcd.archive.writing.snapshots import SegmentFile
from actcd.files.checksums import ScratchFile
from tests.support.abandoned import abandoned
from tests.support.listings import assert_lists_in_pages


@pytest.fixture(params=["folder", "bucket"])
def objects(request, tmp_path):
    return Folder(tmp_path / "archive") if request.param == "folder" else Bucket(MemoryStore(), "memory:")


def test_objects_are_written_read_and_deleted(objects, tmp_path):
    assert objects.list() == []
    source = ScratchFile(tmp_path)
    source.append(b"from a file")
    objects.put("a/one", b"12345")
    objects.put("a/two", source)
    objects.put("b", b"")
    objects.put("b", b"replaced")
    assert sorted(objects.list()) == [("a/one", 5), ("a/two", 11), ("b", 8)]
    assert sorted(objects.list("a")) == [("a/one", 5), ("a/two", 11)]
    assert objects.get("a/two") == b"from a file"
    assert objects.get_range("a/one", 1, 3) == b"234"
    assert objects.size("b") == 8
    objects.delete(["a/one", "missing"])
    assert [path for path, _ in objects.list("a")] == ["a/two"]


def test_a_new_object_replaces_none(objects):
    objects.put_new("archive.json", b"first")
    with pytest.raises(ObjectExists, match=r"archive\.json exists"):
        objects.put_new("archive.json", b"second")
    assert objects.get("archive.json") == b"first"


def test_a_missing_object_is_named(objects):
    for request in (objects.get, objects.size, lambda path: objects.get_range(path, 0, 1)):
        with pytest.raises(NoSuchObject, match="0001/x does not exist"):
            request("0001/x")


@pytest.mark.parametrize("url", ["{}", "file:{}", "file://{}", "file://localhost{}"])
def test_a_folder_is_named_by_its_path_or_a_url(url, tmp_path):
    folder = tmp_path / "with space"
    open_objects(url.format(str(folder).replace(" ", "%20" if "file" in url else " "))).put("x", b"1")
    assert (folder / "x").read_bytes() == b"1"
    assert (folder / "x").stat().st_mode & 0o777 == 0o600


def test_a_folder_that_cannot_be_written_is_an_error(tmp_path):
    (tmp_path / "file").write_text("")
    with pytest.raises(ObjectsError, match=r"file: x: File exists"):
        Folder(tmp_path / "file").put("x", b"")
    with pytest.raises(ObjectsError, match="Not a directory"):
        Folder(tmp_path / "file").list()


@pytest.mark.parametrize("url", ["", "ftp://host/x", "s3:", "http://host/x"])
def test_other_places_are_rejected(url):
    with pytest.raises(ArchiveError, match=r"is no place for an archive|cannot be used"):
        open_objects(url)


@pytest.mark.parametrize("size", [50_000, 11 << 20], ids=["at-once", "in-parts"])
def test_a_base_whose_temporary_file_is_damaged_is_not_uploaded(objects, tmp_path, size):
    made = SegmentFile(Entry(1, 2, 0, 1, BASE), None, ScratchFile(tmp_path))
    made.file.append(b"x" * size)
    objects.put("intact", made.file)
    assert objects.get("intact") == b"x" * size
    os.pwrite(made.file._temporary.fileno(), b"y", made.file.append(b"x"))
    with pytest.raises(OSError, match="other bytes"):
        made.upload(objects)
    assert (objects.list(), made.file.closed) == ([("intact", size)], True)


def test_writes_remove_abandoned_work_from_all_folders_once_an_hour(tmp_path, monkeypatch):
    base, folder = tmp_path / "1/base", Folder(tmp_path)
    base.mkdir(parents=True)
    abandoned(base)
    folder.put("2/changes/a", b"")
    assert not any(base.iterdir())
    later = abandoned(base)
    folder.put("2/changes/b", b"")
    assert later.exists()
    monkeypatch.setattr("actcd.archive.buckets.objects.monotonic", lambda: time.monotonic() + TIDY_EVERY_S)
    folder.put("2/changes/c", b"")
    assert not any(base.iterdir())


def test_objects_are_listed_in_pages(objects):
    assert_lists_in_pages(objects)
