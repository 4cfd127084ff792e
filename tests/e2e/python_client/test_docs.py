"""docs/client.md, run as it stands there."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.harness import ROOT, Server

pytestmark = pytest.mark.e2e


def test_the_code_of_the_page_runs(member: Server, tmp_path: Path) -> None:
    """One after the other, as a reader types them, with warnings as errors."""
    blocks = re.findall(r"^```python\n(.*?)^```$", (ROOT / "docs" / "client.md").read_text(), re.MULTILINE | re.DOTALL)
    program = "\n".join(blocks).replace("127.0.0.1:2379", member.endpoint)
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", program],
        cwd=tmp_path,
        env={"ETCD_ENDPOINTS": member.endpoint},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith("blue\nblue\n/stock/tea 2\n")
    assert "\n/stock/offer of 2 at revision" in done.stdout
    assert (tmp_path / "backup.db").exists()
    assert done.stdout.endswith(f"/etcdserverpb.KV/Range at {member.endpoint}\n")
    assert "/config/color blue\n" in done.stdout
