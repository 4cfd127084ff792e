"""Rows are read from the files of an open LevelDB, which stay as they are."""

from contextlib import closing

import pytest

from actcd.storage import live_rows, plyvel
from actcd.storage.live_rows import read_live_rows


@pytest.fixture
def database(tmp_path):
    with closing(plyvel.DB(str(tmp_path), create_if_missing=True)) as opened:
        for key in (b"Aold", b"Agone", b"Bother"):
            opened.put(key, b"in a table")
        opened.compact_range()
        opened.put(b"Anew", b"in the log")
        opened.delete(b"Agone")
        yield opened


@pytest.mark.usefixtures("database")
def test_no_file_changes_not_even_a_table_that_is_still_being_written(tmp_path):
    newest = max(int(each.stem) for each in tmp_path.iterdir() if each.stem.isdigit())
    for number in range(newest + 1, newest + 9):
        (tmp_path / f"{number:06}.ldb").write_bytes(b"unfinished")
    before = {each: each.read_bytes() for each in tmp_path.iterdir()}
    assert read_live_rows(tmp_path, b"A") == {b"old": b"in a table", b"new": b"in the log"}
    assert {each: each.read_bytes() for each in tmp_path.iterdir()} == before


def test_a_merge_during_the_reading_leads_to_another_attempt(tmp_path, database, monkeypatch):
    def merge_after(manifest):
        monkeypatch.undo()
        database.compact_range()
        return live_rows.live_files(manifest)

    monkeypatch.setattr(live_rows, "live_files", merge_after)
    assert read_live_rows(tmp_path, b"A").keys() == {b"old", b"new"}


@pytest.mark.usefixtures("database")
def test_a_missing_table_is_an_error(tmp_path):
    next(tmp_path.glob("*.ldb")).unlink()
    with pytest.raises(OSError, match="cannot read the store"):
        read_live_rows(tmp_path, b"A")
