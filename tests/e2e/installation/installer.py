"""Runs uv."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path


def uv(*command: str) -> subprocess.CompletedProcess[str]:
    """Run uv, which creates an environment within seconds."""
    environment = {**os.environ, "ACTCD_PURE": "1"}
    path = Path(sys.executable).with_name("uv")
    return subprocess.run([path, *command], env=environment, capture_output=True, text=True, check=False)
