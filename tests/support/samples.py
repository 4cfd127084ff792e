"""Selects the variants of a slow test that `make test-all` runs. `make test-extended` runs the others."""

import pytest


def sampled(values, *sample):
    """Return *values* as parameters of a test. Those that are not in *sample* are marked `extended`."""
    return [value if value in sample else pytest.param(value, marks=pytest.mark.extended) for value in values]
