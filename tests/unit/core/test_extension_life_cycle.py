"""The life cycle of an extension where events cross. The tests of ExtensionSupervisor have the usual orders."""

import pytest

from actcd.core.extension_faults import ERRORS_FOR_S, Cause, Fault
from actcd.core.extension_life_cycle import BACK_OFF_FIRST_S, LifeCycle, State


def crash(cycle, *, may_restart=True):
    cycle.begin(0, 0.0)
    cycle.note_crash("ValueError")
    cycle.stop()
    return cycle.end(0.0, may_restart=may_restart)


def test_a_changed_entry_ends_the_back_off_and_its_timer_does_not_end_the_next_one():
    cycle = LifeCycle()
    crash(cycle)
    cycle.reconfigure()
    assert cycle.may_begin(0)
    assert crash(cycle) == BACK_OFF_FIRST_S
    cycle.end_back_off(1)
    assert not cycle.may_begin(0)
    cycle.end_back_off(2)
    assert cycle.may_begin(0)


def test_a_lost_term_does_not_shorten_a_back_off():
    cycle = LifeCycle()
    crash(cycle)
    cycle.stand_by()
    assert not cycle.may_begin(3)


@pytest.mark.parametrize("note", [LifeCycle.note_quit, lambda cycle: cycle.note_crash("ValueError")])
def test_a_instance_that_was_stopping_anyway_does_not_hold_up_the_next_one(note):
    cycle = LifeCycle()
    cycle.begin(0, 0.0)
    cycle.stop()
    note(cycle)
    assert cycle.end(1.0, may_restart=True) is None
    assert (cycle.may_begin(0), cycle.fault(1.0)) == (True, None)


def test_a_crash_while_the_member_stops_causes_no_restart():
    cycle = LifeCycle()
    assert (crash(cycle, may_restart=False), cycle.state, cycle.restarts) == (None, State.STOPPED, 0)


def test_an_extension_is_unsettled_until_it_runs_and_after_a_failure():
    cycle, fault = LifeCycle(), Fault(Cause.ERRORING, "work")
    assert cycle.is_unsettled(0)
    cycle.begin(0, 0)
    assert cycle.is_unsettled(0)
    cycle.note_start()
    assert not cycle.is_unsettled(0)
    cycle.failures.note_failure(fault, 0, is_request=True)
    assert (cycle.is_unsettled(ERRORS_FOR_S - 1), cycle.is_unsettled(ERRORS_FOR_S)) == (True, False)
    cycle.failures.note_failure(fault, 0, is_request=False)
    assert cycle.is_unsettled(ERRORS_FOR_S)
    cycle.failures.note_success("work")
    assert not cycle.is_unsettled(0)
