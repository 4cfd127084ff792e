"""The environment of programs under test, in which no variable of the developer's shell leads to another cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.cli.client import options
from actcd.cli.cluster.settings import SHARED
from actcd.config import flags

if TYPE_CHECKING:
    from collections.abc import Mapping


def variables_for(endpoints: str, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the changes of *environ* for a test's cluster at *endpoints*. An empty value removes a variable."""
    names = [options.variable_of(option.name) for option in options.GLOBAL]
    names += [flags.variable_of(option.name) for option in SHARED]
    changes = {name: "" for name in names if environ.get(name)}
    # This one is replaced, but never added: etcdctl fails if it gets both a variable and its flag.
    if (name := options.variable_of(options.ENDPOINTS.name)) in changes:
        changes[name] = endpoints
    return {"ETCD_ENDPOINTS": endpoints, **changes}
