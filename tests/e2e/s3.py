"""SeaweedFS, a server for S3 buckets, from `make test-archive` or the path."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Final

import pytest

from actcd.archive.buckets.objects import open_objects
from actcd.archive.errors import ArchiveError
from tests.e2e.harness import ROOT, reserve_port, wait_for

PATH: Final = os.pathsep.join((str(ROOT / "build" / "seaweedfs" / "bin"), os.environ["PATH"]))
PROGRAM: Final = shutil.which("weed", path=PATH)
KEY: Final = "tester"
SECRET: Final = "tester-secret"
BUCKETS: Final = ("backups", "others")
READY_S: Final = 60.0

needs_s3 = pytest.mark.skipif(PROGRAM is None, reason="there is no SeaweedFS: make test-archive")


class S3Server:
    """A server at *address*, which keeps its ports and data when it is restarted."""

    def __init__(self, folder: Path, address: str = "127.0.0.1") -> None:
        self._address = address
        self._folder = folder
        self._reserved = [reserve_port() for _ in range(8)]
        self._process: subprocess.Popen[bytes] | None = None
        identity = {
            "name": "tester",
            "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
            "actions": ["Admin", "Read", "Write", "List"],
        }
        folder.mkdir()
        (folder / "identities.json").write_text(json.dumps({"identities": [identity]}))

    @property
    def environment(self) -> dict[str, str]:
        """The settings with which a program finds the bucket."""
        return {
            "AWS_ENDPOINT": f"http://{self._address}:{self._ports[0]}",
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_REGION": "us-east-1",
        }

    @property
    def _ports(self) -> list[int]:
        return [each.getsockname()[1] for each in self._reserved]

    def start(self) -> None:
        """Start it, and wait until it stores objects."""
        names = (
            *("s3.port", "s3.port.grpc", "master.port", "master.port.grpc"),
            *("volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"),
        )
        options = {
            **dict(zip(names, self._ports, strict=True)),
            "dir": self._folder,
            "ip": self._address,
            "ip.bind": self._address,
            "master.telemetry": "false",
            "master.volumeSizeLimitMB": 64,
            "s3.port.iceberg": 0,
            "s3.config": self._folder / "identities.json",
        }
        assert PROGRAM is not None
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [PROGRAM, "server", "-filer", "-s3", *(f"-{name}={value}" for name, value in options.items())],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        wait_for(self._answers, READY_S, "the S3 server stores objects")

    @property
    def options(self) -> dict[str, str]:
        names = {f"aws_{each}" for each in ("endpoint", "access_key_id", "secret_access_key", "region")}
        return {name.lower(): value for name, value in self.environment.items() if name.lower() in names}

    def _answers(self) -> bool:
        try:
            for bucket in BUCKETS:  # the first object creates it
                open_objects(f"s3://{bucket}/", options=self.options).put("ready", b"")
        except ArchiveError:
            return False
        return True

    def kill(self) -> None:
        """Kill it."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def close(self) -> None:
        """Kill it, and release its ports."""
        self.kill()
        for each in self._reserved:
            each.close()
