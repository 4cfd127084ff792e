"""Why a member cannot use its data. The texts are for the operator."""

from __future__ import annotations


class BootstrapError(Exception):
    """The data is unusable."""


class InconsistentData(BootstrapError):
    """Parts of the data are missing, or do not match."""
