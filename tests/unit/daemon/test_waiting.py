"""Waits that are cut into short ones, so that signals are handled."""

from unittest.mock import Mock

import pytest

from actcd.waiting import SIGNAL_POLL_S, wait_for_event


@pytest.mark.parametrize("timeout_s", [0, 0.1, SIGNAL_POLL_S, 1.2, 60])
def test_the_short_waits_add_up_to_the_timeout(timeout_s):
    event = Mock(**{"wait.return_value": False})
    assert not wait_for_event(event, timeout_s)
    waits_s = [call.args[0] for call in event.wait.call_args_list]
    assert sum(waits_s) == pytest.approx(timeout_s)
    assert max(waits_s) <= SIGNAL_POLL_S


@pytest.mark.parametrize("timeout_s", [None, 2.5 * SIGNAL_POLL_S, 60])
def test_the_wait_ends_with_the_event(timeout_s):
    assert wait_for_event(Mock(**{"wait.side_effect": [False, False, True]}), timeout_s)
