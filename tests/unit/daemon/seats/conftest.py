"""Each log would reserve 64 MiB, and copies of it would be slow."""

import pytest


@pytest.fixture(autouse=True)
def no_preallocation(monkeypatch):
    monkeypatch.setattr("actcd.files.filesystem.preallocate", lambda *_: False)
