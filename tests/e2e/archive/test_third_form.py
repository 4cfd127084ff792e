"""An archive of the third form can always be read.

Its file must never be made again. It is encrypted. 0.10.0 began it, and 0.11.0 continued the same chain from revision
6, with a further base, and a restart of its writer.
"""

import json
from base64 import b64decode
from pathlib import Path

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.digests import CONTENT, halves
from actcd.archive.reading.archive import Archive
from tests.e2e.archive.commands import run

pytestmark = pytest.mark.e2e

KEPT = json.loads(Path(__file__).with_name("archive_of_the_third_form.json").read_text())


def test_each_revision_is_read_verified_and_restored(tmp_path):
    objects, key = Folder(tmp_path / "archive"), tmp_path / "key"
    key.write_text(KEPT["identity"])
    for path, text in KEPT["objects"].items():
        objects.put(path, b64decode(text))
    states = {int(revision): keys for revision, keys in KEPT["states"]["1"].items()}
    archive = Archive(objects, identity=key)
    assert {at: {item.key: item.text for item in archive.range(at=at)} for at in states} == states
    assert run("verify", objects.url, f"--identity={key}") == 0
    assert run("restore", objects.url, f"--identity={key}", f"--data-dir={tmp_path / 'restored'}") == 0
    segments = [objects.segment(path) for path in KEPT["objects"] if path.endswith(".seg")]
    assert {(it.format, bool(halves(it.digests(0, 99), CONTENT))) for it in segments} == {(2, True), (3, False)}
