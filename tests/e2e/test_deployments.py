"""What the shipped deployments rely on, without their tools. tests/deploy runs the deployments themselves."""

import json
from contextlib import closing

import pytest

from actcd.release import VERSION
from tests.e2e.seats import Seats

pytestmark = pytest.mark.e2e


def test_a_member_names_its_release(tmp_path):
    with closing(Seats(tmp_path)) as seats:
        seats.found("a")
        first = json.loads(seats["a"].log_path.read_text().splitlines()[0])
        (status,) = seats.status()["seats"]
        assert (first["version"], status["version"], status["commit"]) == (VERSION, VERSION, first["commit"])
        assert f'actcd_build_info{{commit="{first["commit"]}",version="{VERSION}"}} 1' in str(
            seats["a"].page("/metrics")
        )
