"""The environment of programs under test, in which no variable of the developer's shell leads to another cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.cli.client import options
from actcd.cli.cluster.settings import SHARED
from actcd.client.variables import ENDPOINTS, variable_of
from actcd.config import flags

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.testing.node import Node


def variables_for(nodes: Sequence[Node], environ: Mapping[str, str]) -> dict[str, str]:
    """Return the changes of *environ* that describe a test's *nodes*. An empty value removes a variable."""
    endpoints = ",".join(node.url for node in nodes)
    names = [variable_of(option.name) for option in options.GLOBAL]
    names += [flags.variable_of(option.name) for option in SHARED]
    changes = {name: "" for name in names if environ.get(name)}
    # This one is replaced, but never added: etcdctl fails if it gets both a variable and its flag.
    if (name := variable_of(options.ENDPOINTS.name)) in changes:
        changes[name] = endpoints
    credentials = {options.CACERT: nodes[0].cacert, options.USER: nodes[0].user}
    changes |= {variable_of(option.name): str(value) for option, value in credentials.items() if value}
    return {ENDPOINTS: endpoints, **changes}
