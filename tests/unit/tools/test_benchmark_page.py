"""The benchmark's page treats gains and losses alike, and its rows can be measured one at a time."""

import re
import shutil
from functools import partial
from math import inf

import pytest

from tests.e2e.harness import Program
from tests.measured_faults import table
from tools.bench import page, page_data, page_run, rounds
from tools.bench.page_data import FAULTS, SPEED, Figure, load, record


@pytest.fixture
def data(tmp_path):
    return shutil.copyfile(SPEED, tmp_path / "data.json")


@pytest.mark.parametrize(
    ("small", "large", "is_decided"),
    [
        ([1, 2, 3, 4, 5], [2, 3, 4, 5, 6], True),  # although the ranges overlap
        ([0] * 5, [inf] * 5, True),
        ([1, 1, 1, 1, 9], [8] * 5, False),
        ([1, 1, 1, 1, 8], [8] * 5, False),
        ([1] * 4, [8] * 4, False),
    ],
)
def test_a_program_is_ahead_if_it_wins_each_of_five_rounds(small, large, is_decided):
    winners = [Figure("", "", unit, *pair).winner for unit in ("s", "/s") for pair in ((small, large), (large, small))]
    assert winners == (["actcd", "etcd", "etcd", "actcd"] if is_decided else [""] * 4)


@pytest.mark.parametrize("values", [(1, 2), (2, 1), (2, 2)])
def test_the_page_shows_each_figure_and_lists_each_loss(data, monkeypatch, values):
    def measure(plan, count, _seconds):
        return {
            program.name: {name: [value] * count for name in row.units}
            for (program, [row]), value in zip(plan.items(), values, strict=True)
        }

    monkeypatch.setattr(rounds, "measure", measure)
    monkeypatch.setattr(rounds, "etcd", lambda: Program("etcd", ("etcd",)))
    record(data, page_run.ROWS, partial(page_run.measure, rounds_count=5), "3.7.4")
    documents = page.documents(load(data), load(FAULTS))
    text = documents[page.GUIDE] + documents[page.TABLES]
    for figure in load(data).figures:
        if figure.name not in page.FLOORS:
            assert f"| {figure.name.removeprefix('3 members, ')} | {figure.unit} | {values[0]} | {values[1]} |" in text
            if figure.winner == "etcd":
                reasons = (topic.reason for topic in page.TOPICS if re.search(topic.pattern, figure.name))
                assert next((f"2.0 times). {each}" for each in reasons), f"*{figure.name}*") in text
            else:
                assert f"*{figure.name}*" not in text
    assert ("(2.0 times)" in text) == (values[0] != values[1])


@pytest.mark.parametrize(("error", "saved"), [(SystemExit, ["mutex", "threads"]), (KeyboardInterrupt, ["mutex"])])
def test_finished_rows_are_kept_when_another_one_fails(data, error, saved):
    def measure(row):
        if row == "watch":
            raise error
        return [Figure(row, "new", "s", [1], [2])]

    with pytest.raises(error):
        record(data, ["mutex", "watch", "threads"], measure, "3.7.4")
    figures = load(data).figures
    assert [each.row for each in figures if each.name == "new"] == saved
    assert [each for each in figures if each.name != "new"] == [
        each for each in load(SPEED).figures if each.row not in saved
    ]


def test_a_fault_that_timed_out_is_shown_as_such(tmp_path, monkeypatch):
    data = shutil.copyfile(FAULTS, tmp_path / "faults.json")
    monkeypatch.setattr(table, "play", lambda took, _: {"caught_up_s": took, "sick.put": {"failed": 0}})
    record(data, ["thin-link-snapshot"], partial(table.measure, ("not in time", 9.5), 1), "3.7.4")
    text = page.documents(load(SPEED), load(data))[page.TABLES]
    assert "| time to catch up | s | timed out | 9.5 |" in text


def test_the_readme_has_both_programs_headline_figures_and_the_losses():
    speed = load(SPEED)
    figures = [each._replace(actcd=[2] * 5, etcd=[1] * 5) for each in speed.figures]
    text = page.documents(speed._replace(figures=figures), load(FAULTS))[page.README]
    assert text.count(" | 2 | 1 | ") == 3
    assert re.search(r"(?m)^etcd is ahead in \[\d+ areas\].*: [^;]+; [^;]+; [^;]+ \(2.0 times\)\.$", text)


@pytest.mark.parametrize(("lead", "shown"), [(1.04, "1.04"), (1.06, "1.1"), (2.69, "2.7"), (3.2, "3"), (13.35, "13")])
def test_the_readme_names_etcds_largest_lead_first_and_rounds_it(lead, shown):
    speed = load(SPEED)
    leads = {"^memory, empty": lead, "^count of": 1.01}
    figures = [each._replace(actcd=[1] * 5, etcd=[1] * 5) for each in speed.figures]
    for pattern, factor in leads.items():
        figures = [each._replace(actcd=[factor] * 5) if re.search(pattern, each.name) else each for each in figures]
    text = page.documents(speed._replace(figures=figures), load(FAULTS))[page.README]
    assert "etcd is ahead in [2 areas]" in text
    assert f": the memory of an empty member ({shown} times); counts at old revisions" in text


def test_the_page_quotes_a_restore_together_with_its_start():
    speed = load(SPEED)
    figures = [
        each._replace(actcd=[2 if "first start" in each.name else 9] * 5, etcd=[1] * 5) for each in speed.figures
    ]
    text = page.documents(speed._replace(figures=figures), load(FAULTS))[page.GUIDE]
    assert "a restore with its first start** (2.0 times)" in text


def test_the_readme_shows_the_paired_factor_and_not_the_ratio_of_the_medians():
    speed = load(SPEED)
    figures = [each._replace(actcd=[2, 6, 8], etcd=[1, 2, 4]) for each in speed.figures]
    text = page.documents(speed._replace(figures=figures), load(FAULTS))[page.README]
    assert re.findall(r"\| 6 \| 2 \| (.*) \|", text) == ["2.0", "2.0", "0.5"]


def test_each_table_names_the_releases_that_it_shows():
    speed, faults = (
        each._replace(rows=dict.fromkeys(each.rows, page_data.Conditions("", "8.0.0 (abc)", "3.7.4", 5, 2, "")))
        for each in (load(SPEED), load(FAULTS))
    )
    speed.rows["mutex"] = speed.rows["mutex"]._replace(actcd="9.0.0 (def)")
    readme, _, text, _ = page.documents(speed, faults).values()
    assert re.findall(r"\| actcd (8.*?) \|", readme + text) == ["8.0.0", "8.0.0", "8.0.0 or 9.0.0", *["8.0.0"] * 4]
    assert "`mutex` had 5 rounds of actcd 9.0.0" in text
    assert "All other rows had 5 rounds of actcd 8.0.0" in text


def test_a_misspelt_row_is_answered_with_the_names():
    with pytest.raises(SystemExit, match="cluster, pods"):
        page_data.select(list(page_run.ROWS), "mutx")
