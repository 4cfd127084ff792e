"""A plugin of pytest: with `--strict-skips`, as in the release check, a skip fails unless it is listed here."""

import sys

import pytest

EXPECTED = (
    "this etcd may report progress before earlier events",  # 3.5.1; the same test runs with the newest etcd
    "this Python hides OpenSSL's functions",
    "this Python builds plyvel from source",  # Python 3.15
)
"""Beginnings of the reasons of skips that no installation or permission would prevent."""
EXPECTED_ON_MACOS = (
    "Linux and a C compiler are needed",
    "macOS has no fdatasync",
    "mounting is not permitted here",
    "needs Linux",
    "needs namespaces",
    "not on this kernel",
    "only root can give files away",
    "other systems have neither backend",
    "the recipe is for OpenSSL 3",
    "uses the ids of Linux's threads",
)


def pytest_addoption(parser):
    parser.addoption(
        "--strict-skips", action="store_true", help="fail on skips that tests/support/skips.py does not list"
    )


def _judged(report, config):
    if config.getoption("strict_skips") and report.skipped and not hasattr(report, "wasxfail"):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        if not reason.startswith(EXPECTED + (EXPECTED_ON_MACOS if sys.platform == "darwin" else ())):
            report.outcome, report.longrepr = "failed", f"unexpected skip: {reason}"
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    return _judged((yield), item.config)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    return _judged((yield), collector.config)
