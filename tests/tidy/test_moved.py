"""Former names of modules can still be imported."""

from importlib import import_module

import pytest

from actcd.moved import MOVED


@pytest.mark.parametrize(("former", "present"), [*MOVED.items(), ("actcd.daemon.client.kv", "actcd.cli.client.kv")])
def test_a_former_name_imports_the_present_module(former, present):
    assert import_module(former) is import_module(present)
