"""Unfinished work whose process was killed."""

import os

from actcd.files.unfinished import Unfinished


def abandoned(folder):
    work = Unfinished(folder)
    (work.path / "inner").mkdir(parents=True)
    os.close(work._descriptor)
    return work.path
