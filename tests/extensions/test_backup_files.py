"""The names of backup files, their schedule, and the choice of those to delete."""

import pytest

from actcd.extensions.backup_files import Backup, backups_in, due_in_s, expendable

HISTORY = "0123456890abcdef"
NAME = f"a.b-m.1-20231114T221320Z-{HISTORY}-rev7.db"


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(f"{NAME}.bak", id="a suffix"),
        pytest.param(f"{NAME}\n", id="a newline"),
        pytest.param(f"old-{NAME}", id="a longer prefix"),
        pytest.param(NAME.replace("a.b", "a_b"), id="another prefix"),
        pytest.param(NAME.replace("m.1", "m_1"), id="another member"),
        pytest.param(NAME.replace("m.1", "m.11"), id="a longer member"),
        pytest.param(NAME.replace("7.db", "8.DB"), id="upper case"),
        pytest.param(NAME.replace(".db", "_db"), id="no extension"),
        pytest.param(NAME.replace("rev7", "rev07"), id="a leading zero"),
        pytest.param(NAME.replace("7", "\N{FULLWIDTH DIGIT SEVEN}"), id="a digit that is not ASCII"),
        pytest.param(NAME.replace("def", "de"), id="a shorter history"),
        pytest.param(NAME.replace("def", "DEF"), id="a history in upper case"),
        pytest.param(NAME.replace(HISTORY, ""), id="an empty history"),
        pytest.param(NAME.replace("1114", "1411"), id="a date that does not exist"),
    ],
)
def test_a_name_that_only_resembles_ours_is_no_backup(tmp_path, name):
    for each in (name, NAME):
        (tmp_path / each).touch()
    assert backups_in(tmp_path, "a.b", "m.1") == [(1_700_000_000, tmp_path / NAME, 7, HISTORY)]


def test_a_name_of_an_earlier_release_is_a_backup_without_a_history(tmp_path):
    (path := tmp_path / "a.b-m.1-20231114T221320Z-rev7.db").touch()
    assert backups_in(tmp_path, "a.b", "m.1") == [(1_700_000_000, path, 7, "")]


def test_a_folder_or_a_link_with_such_a_name_is_no_backup(tmp_path):
    (tmp_path / NAME).touch()
    (tmp_path / NAME.replace("7", "8")).mkdir()
    (tmp_path / NAME.replace("7", "9")).symlink_to(NAME)
    assert [each.revision for each in backups_in(tmp_path, "a.b", "m.1")] == [7]


@pytest.mark.parametrize(("times_s", "due_s"), [([], 0), ([100, 900], 500), ([400], 0), ([1000], 600), ([1001], 0)])
def test_a_backup_is_due_an_interval_after_the_last_one_that_is_not_in_the_future(times_s, due_s):
    assert due_in_s([Backup(taken_s, None) for taken_s in times_s], 1000, 600) == due_s


@pytest.mark.parametrize(("taken_s", "removed_s"), [(1000, 900), (1001, 1001)])
def test_among_equal_revisions_a_date_after_the_newest_is_the_oldest(taken_s, removed_s):
    earlier = [Backup(900, None, 5), Backup(taken_s, None, 5)]
    assert expendable(earlier, Backup(1000, None, 5), 2, 0, 600) == [Backup(removed_s, None, 5)]
