"""Former names of modules can still be imported."""

from importlib import import_module

import pytest

from actcd.moved import FORMER, MOVED


@pytest.mark.parametrize(
    ("former", "present"),
    [
        *MOVED.items(),
        ("actcd.archive.jobs.lock", "actcd.archive.writing.jobs.lock"),
        ("actcd.daemon.client.kv", "actcd.cli.client.kv"),
        ("actcd.actors.serving.reads", "actcd.actors.serve.reads"),
    ],
)
def test_a_former_name_imports_the_present_module(former, present):
    assert import_module(former) is import_module(present)


def test_a_package_has_the_names_of_its_former_module():
    assert import_module("actcd.actors.apply").ApplyActor is import_module("actcd.actors.apply.actor").ApplyActor
    assert import_module("actcd.archive.reading").Archive is import_module("actcd.archive").Archive


def test_no_further_path_is_added():
    """Internal paths are not promised, and each former one has to be kept for ever."""
    assert len(MOVED) + len(FORMER) == 90
