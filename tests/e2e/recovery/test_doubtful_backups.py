"""`actcd cluster restore --yes` refuses a doubtful backup, and names the flag that allows it."""

from contextlib import closing

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.moments import show_moment
from actcd.core.mvcc.key_encoding import Bucket
from actcd.daemon.seats.folder import Ids, SeatFolder
from actcd.proto.rpc_pb2 import CORRUPT, AlarmMember
from tests.e2e.seats import Seats
from tests.support.archives import Source, time_of

pytestmark = [pytest.mark.e2e, pytest.mark.long]

OWN, OTHER = 0xA1, 0xB2


@pytest.fixture
def seat(tmp_path):
    """A stopped seat of the cluster OWN."""
    with closing(Seats(tmp_path)) as seats:
        seats.write_list("a")
        folder = SeatFolder(seats["a"].data_dir)
        folder.member.mkdir(parents=True)
        folder.keep(Ids.CLUSTER, OWN)
        yield seats["a"]


def archive_of(cluster_id, folder, *, is_corrupt=False):
    source = Source(Folder(folder / "archive"), cluster_id=cluster_id)
    if is_corrupt:
        source.store.bucket_put(Bucket.ALARM, AlarmMember(alarm=CORRUPT).SerializeToString(), b"")
    source.write((b"a", b"1"))
    source.save()
    return source.objects.url


@pytest.mark.parametrize(
    ("cluster_id", "is_corrupt", "refused", "text", "allowed"),
    [
        (OTHER, False, [], "add --from-cluster=b2", "--from-cluster=b2"),
        (OWN, False, ["--from-cluster=b2"], "of the cluster a1, but", "--from-cluster=00A1"),
        (OWN, True, [], "--accept-corrupt", "--accept-corrupt"),
        (OWN, False, [f"--at={show_moment(time_of(9))}"], "--revision=2", "--at=now"),
    ],
    ids=["foreign", "wrong id", "corrupt", "after the end"],
)
def test_nothing_changes_without_the_flag(seat, tmp_path, cluster_id, is_corrupt, refused, text, allowed):
    archive, recovered = archive_of(cluster_id, tmp_path, is_corrupt=is_corrupt), SeatFolder(seat.data_dir).recovered
    done = seat.command("restore", archive, "--yes", *refused)
    assert (done.returncode, text in done.stderr, recovered.exists()) == (1, True, False), done
    done = seat.command("restore", archive, "--yes", allowed)
    assert (done.returncode, recovered.exists()) == (0, True), done
    assert "connection refused" not in done.stdout + done.stderr
