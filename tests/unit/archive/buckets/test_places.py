"""The place of an archive is what was meant, or is refused: a mistyped bucket never becomes a new local folder."""

import pytest

from actcd.actors.extensions.option_files import recording
from actcd.archive.buckets.objects import open_objects
from actcd.archive.buckets.places import Place, read_place
from actcd.archive.errors import ArchiveError
from actcd.extensions.archive import ArchiveOptions

URL = "s3://backups/etcd"


@pytest.fixture(autouse=True)
def elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", "/home/joe")


@pytest.mark.parametrize(
    "text", [f"\u201c{URL}\u201d", f"'{URL}'", f" {URL}", f"\ufeff{URL}\r\n", f"\u00a0{URL}", "S3://backups/etcd"]
)
def test_a_pasted_bucket_is_that_bucket(text):
    assert read_place(text) == Place(URL)
    assert ArchiveOptions(text).to == URL


@pytest.mark.parametrize("text", ["~/backup", "file:~/backup", '"/home/joe/backup" '])
def test_a_folder_is_read_as_by_a_shell(text):
    assert read_place(text).folder == "/home/joe/backup"


@pytest.mark.parametrize("text", ["backup", "s3/etcd", "./host:a", "../a b", "/backup/12:00", "/mnt/c$/etcd"])
def test_other_folders_are_taken_as_they_are(text):
    assert read_place(text) == Place(text, text)


@pytest.mark.parametrize(
    "text",
    [
        *("${ARCHIVE_URL}", "$URL", "$(URL)", "%URL%", "{{ .Values.url }}", "s3://<bucket>/etcd", "/backup/${NAME}"),
        *("backup-host:/etcd", "joe@192.0.2.1:etcd", "\\\\host\\etcd", "file://host/etcd", "~no-such-user/a", '""'),
        *("s3:/backups", "s3//backups", "s3;//backups", f"to={URL}", f"/data/{URL}", "backups.s3.amazonaws.com/etcd"),
    ],
)
def test_other_mistakes_are_refused(text):
    with pytest.raises(ArchiveError, match="is no place for an archive"):
        read_place(text)


@pytest.mark.parametrize("text", ["${ARCHIVE_URL}", "s3:/backups", "backup-host:/etcd"])
def test_an_existing_archive_in_such_a_folder_opens_only_with_a_dot_before_it(text, tmp_path):
    (tmp_path / text).mkdir(parents=True)
    (tmp_path / text / "archive.json").write_text("{}")
    with pytest.raises(ValueError, match=r"\./"):
        ArchiveOptions(text)
    with recording(str(tmp_path)):
        assert open_objects(ArchiveOptions(f"./{text}").to).get("archive.json") == b"{}"


def test_an_archive_below_a_folder_named_tilde_is_not_left_behind(tmp_path):
    (tmp_path / "~/backup").mkdir(parents=True)
    (tmp_path / "~/backup/archive.json").write_text("{}")
    with pytest.raises(ValueError, match="below a folder that is named ~"):
        ArchiveOptions("~/backup")
    assert open_objects(ArchiveOptions("./~/backup").to).get("archive.json") == b"{}"


@pytest.mark.parametrize("text", ["s3://id:hunter2/b@$c@backups/etcd", f"{URL}?sig=hunter2"])
def test_a_url_with_credentials_is_refused_without_them(text):
    with pytest.raises(ArchiveError, match="give them in the environment") as refused:
        read_place(text)
    assert "hunter2" not in str(refused.value)
