"""A plugin of pytest that puts each test in exactly one suite, by its marks alone. `--suite=NAME` runs one."""

from pathlib import Path

import pytest
from hypothesis import is_hypothesis_test

TESTS = Path(__file__).parents[1]

MARKS = {
    "deploy": "runs the files of deploy/ in namespaces",
    "image": "runs Compose files with the container image, as root",
    "console": "drives a browser",
    "lives": "takes a cluster through several disasters",
    "neighbours": "runs light clients beside a heavy one",
    "programs": "runs a program that stores its state in etcd",
    "archive": "needs an object store, or tests archives for minutes",
    "client": "tests the Python client as it is deployed",
    "upgrade": "needs the previous release of actcd from git's history",
    "reference": "needs another etcd than 3.5.1, Go's raft, or h2spec",
    "extended": "is too slow for each change, or needs a program of the system",
    "e2e": "starts processes on loopback",
}
"""The first of these marks that a test has is its suite. `make test-NAME` runs it."""
FAST = "fast"
"""The suite of the tests without any of these marks."""
DEFAULT = (FAST, "e2e")
"""The suites that CI runs for each change, and pytest without a selection."""

FOLDERS = {
    "deploy": {"deploy"},
    "image": {"image"},
    "console": {"console"},
    "mixed_raft": {"reference"},
    "e2e": set(MARKS) - {"deploy", "image", "console"},
}
"""The suites that a folder of tests may contain. Other suites do not import the folder, which saves seconds."""
ELSEWHERE = {FAST, "extended", "archive"}
LONG_FOLDERS = ("properties", "sim")
"""Simulations and property tests get the mark `long`, also those of Hypothesis in other folders."""


def suite_of(marks):
    return next((name for name in MARKS if name in marks), FAST)


def _suites_in(path):
    return FOLDERS.get(path.relative_to(TESTS).parts[0], ELSEWHERE)


def _selected(config):
    has_selection = config.args_source is config.ArgsSource.ARGS or config.option.markexpr
    return config.getoption("suite") or ([FAST, *MARKS] if has_selection else DEFAULT)


def pytest_addoption(parser):
    parser.addoption("--suite", action="append", choices=[FAST, *MARKS], help="run only the tests of this suite")


def pytest_configure(config):
    for name, meaning in MARKS.items():
        config.addinivalue_line("markers", f"{name}: {meaning} (make test-{name})")


def pytest_ignore_collect(collection_path, config):
    return (collection_path.parent == TESTS and _suites_in(collection_path).isdisjoint(_selected(config))) or None


def pytest_itemcollected(item):
    if is_hypothesis_test(item.obj) or any(item.path.is_relative_to(TESTS / folder) for folder in LONG_FOLDERS):
        item.add_marker("long")


def pytest_collection_modifyitems(config, items):
    suites = {item: suite_of({mark.name for mark in item.iter_markers()}) for item in items}
    for item, suite in suites.items():
        if item.path.is_relative_to(TESTS) and suite not in (allowed := _suites_in(item.path)):
            raise pytest.UsageError(f"{item.nodeid} is in the suite {suite}, but its folder is for {sorted(allowed)}")
    selected = _selected(config)
    config.hook.pytest_deselected(items=[item for item in items if suites[item] not in selected])
    items[:] = [item for item in items if suites[item] in selected]
