"""Failpoints from the environment, with gofail's variables GOFAIL_HTTP and GOFAIL_FAILPOINTS."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.daemon.failpoints.http_server import serve
from actcd.daemon.failpoints.injection import FailpointInjector
from actcd.daemon.failpoints.registry import Failpoints
from actcd.daemon.failpoints.terms import FailpointTermsError
from actcd.daemon.server import StartError

if TYPE_CHECKING:
    from collections.abc import Mapping

    import structlog


def failpoints_from_environment(
    environment: Mapping[str, str], logger: structlog.stdlib.BoundLogger
) -> FailpointInjector:
    """Create the failpoints, and serve them over HTTP if an address is set.  Raises StartError."""
    address = environment.get("GOFAIL_HTTP", "")
    try:
        points = Failpoints(environment.get("GOFAIL_FAILPOINTS", ""))
        if address:
            serve(points, address)
    except (FailpointTermsError, OSError, ValueError) as error:
        raise StartError(f"cannot create the failpoints of GOFAIL_HTTP and GOFAIL_FAILPOINTS: {error}") from error
    logger.warning("this process has failpoints: every client of their address can end it", address=address)
    return FailpointInjector(points)
