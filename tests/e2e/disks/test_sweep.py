"""A fixed sample of `make test-disks`. Each point must be reached."""

import platform
import shutil
import subprocess
import sys

import pytest

from tests.e2e.harness import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.long]

SAMPLE = {
    "damage-running": ["zeroed-0 first /a/member/db/records/#-#.index", "unreadable-50 last /a/member/db/#.ldb"],
    "damage-before-commands": ["unreadable-50 last /a/member/wal/#-#.wal", "deleted-0 first /a/member/db/#.log"],
    "damage-leader": ["unreadable-50 last /volume/#-#.wal"],
    "rotation": [
        "ENOSPC sync /a/member/db/#.log 1",
        "evicted sync /a/member/db/records/#-#.records 1",
        "EIO write /a/member/db/#.log 1",
    ],
    "large-deletion": ["ENOSPC write /a/member/db/records/#-#.records 3"],
    "save-index": ["kill rename /a/member/db/index-#.keys 1"],
    "second-conversion": ["kill rename /a/member/db/MANIFEST-# 1", "EIO read /a/member/db/.actcd-work.part/CURRENT 4"],
    "conversion": ["EIO access /a/member/db/CURRENT 2"],
    "restore-to-volumes": ["kill mkdir /a/member/snap 1", "kill rename /a/member/db 1", "garbled read /s.db 4"],
    "cluster-recover": ["kill rename /a/recovered 1"],
    "archive-run": ["kill rename /saved/#/base/#-#-#T#Z.seg 1"],
    "cert": ["kill link /certs/ca.pem 1"],
}


@pytest.mark.parametrize("scenario", SAMPLE)
def test_a_sample_of_the_sweep(scenario):
    if platform.libc_ver()[0] != "glibc" or shutil.which("cc") is None:
        pytest.skip("Linux and a C compiler are needed to make calls fail")
    points = [f"--point={each}" for each in SAMPLE[scenario]]
    subprocess.run([sys.executable, "-m", "tests.disks", scenario, *points], cwd=ROOT, check=True)
