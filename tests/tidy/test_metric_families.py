"""The table of metrics matches the code that counts them."""

from __future__ import annotations

import re

from actcd.services.http.metric_families import FAMILIES
from tests.tidy.sources import modules

COUNTERS = ("core", "services", "actors", "proxy", "daemon", "cli", "archive")
NAME = re.compile(r'"((?:etcd|actcd|grpc_server|os_fd|promhttp|process_network|process_virtual)_[a-z_]+)"')


def test_the_code_names_exactly_the_declared_families() -> None:
    """A sample without a family would break the page. A family without samples would promise a missing metric."""
    code = "\n".join(
        path.read_text() for layer in COUNTERS for path in modules(layer) if path.name != "metric_families.py"
    )
    named = {name for name in NAME.findall(code) if not name.endswith("_")}
    assert named == FAMILIES.keys(), "declare each metric in services/http/metric_families.py"


def test_families_are_sorted() -> None:
    assert list(FAMILIES) == sorted(FAMILIES), "keep FAMILIES in alphabetical order"
