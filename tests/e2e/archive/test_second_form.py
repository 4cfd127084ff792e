"""An archive of the second form can always be read. test_bad_days.py has one of the first form.

Its file must never be made again. 0.1.0 wrote timeline 1. After a restore of revision 4, 0.9.0 wrote timeline 2:
encrypted, to a bucket that replaces no object, and whose descriptors then became cold.
"""

import json
from base64 import b64decode
from pathlib import Path

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.errors import ColdObject
from actcd.archive.reading.archive import Archive
from actcd.archive.timelines.addresses import read_peer_urls
from actcd.archive.timelines.claims import Claims
from actcd.archive.timelines.identity import read_identity
from actcd.archive.timelines.origin import read_origin
from tests.e2e.archive.commands import run
from tests.e2e.archive.restores import restore
from tests.e2e.harness import actcd, running

pytestmark = pytest.mark.e2e

KEPT = json.loads(Path(__file__).with_name("archive_of_the_second_form.json").read_text())


class ColdDescriptors(Folder):
    def get(self, path, *arguments):
        if f"{path}.copies/000001" in KEPT["objects"]:
            raise ColdObject.of(self.url, path)
        return super().get(path, *arguments)


def filled(objects):
    for path, text in KEPT["objects"].items():
        objects.put(path, b64decode(text))
    return objects


@pytest.mark.parametrize("timeline", KEPT["states"])
def test_each_revision_is_read_and_restored(tmp_path, timeline):
    objects, key = filled(Folder(tmp_path / "archive")), tmp_path / "key"
    key.write_text(KEPT["identity"])
    objects.delete(["0002/members.json"])  # a restore would connect to its address
    states = {int(revision): keys for revision, keys in KEPT["states"][timeline].items()}
    archive = Archive(objects, timeline=int(timeline), identity=key)
    assert {at: {item.key: item.text for item in archive.range(at=at)} for at in states} == states
    assert run("verify", objects.url, f"--identity={key}") == 0
    restored = restore(objects.url, (tmp_path / "member", actcd()), f"--timeline={timeline}", f"--identity={key}")
    with running(restored) as server, Client(server.endpoint, timeout=60) as client:
        found = {at: {item.key: item.text for item in client.range(prefix="", revision=at)} for at in states}
    assert found == states


@pytest.mark.parametrize("kind", [Folder, ColdDescriptors])
def test_the_descriptors_their_copies_and_the_locks_are_read(tmp_path, kind):
    objects = filled(kind(tmp_path))
    first, second = read_origin(objects, 1), read_origin(objects, 2)
    assert (first.is_restored, second.is_restored, second.is_adopted) == (False, True, True)
    assert read_identity(objects).owner_id == second.cluster_id == 0xD0C8FED36C992818
    assert (read_peer_urls(objects, 1), read_peer_urls(objects, 2)) == ((), ("http://127.0.0.1:24414",))
    claims = [Claims(objects, timeline).read() for timeline in (1, 2)]
    assert [(claim.renewals, claim.progress.revision) for claim in claims] == [(3, 7), (2, 10)]
