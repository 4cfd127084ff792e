"""The image's health check.  A member or proxy records how to reach it, because the check does not see its flags."""

from __future__ import annotations

import json
import os
import re
import socket
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NoReturn

from actcd.inputs.addresses import split_host_port

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.config.schema import Config

CHECK: Final = ("endpoint", "health", "--login-optional")
_RECORD: Final = Path("/dev/shm/actcd-health")  # noqa: S108 - the container's own, and writable with a read-only root
_GATEWAY: Final = "gateway"
_EVERYWHERE: Final = re.compile(r"^(\w+://)?(?:0\.0\.0\.0|\[::\]|)(?=:\d+$)")
_CONNECT_TIMEOUT_S: Final = 5.0


def record(config: Config) -> None:
    """Record the client URL of a member's configuration."""
    url, tls = min(config.member.listen_client_urls, key=lambda url: url.scheme != "http"), config.security
    record_url(str(url), *((tls.cert_file, tls.key_file) if tls.trusted_ca_file else ()))


def record_url(url: str, cert: str = "", key: str = "") -> None:
    """Record a listener with etcd's API, and the client certificate that it accepts."""
    flags = {"endpoints": _reachable(url)}
    if url.startswith(("https:", "unixs:")):
        flags["insecure-skip-tls-verify"] = "true"  # the certificate need not name the local address
        if cert:
            flags |= {"cert": cert, "key": key}
    _write(flags)


def record_gateway(address: str) -> None:
    """Record the listener of a gateway.  It knows neither the members' protocol nor a certificate for them."""
    _write({_GATEWAY: _reachable(address)})


def _reachable(address: str) -> str:
    return _EVERYWHERE.sub(r"\g<1>127.0.0.1", address)


def _write(flags: Mapping[str, str]) -> None:
    """Write the record in the image.  If that fails, the check uses the default endpoint."""
    if os.environ.get("ACTCD_IMAGE"):
        with suppress(OSError):
            _RECORD.write_text(json.dumps(flags), "utf-8")


def check_arguments(environ: Mapping[str, str]) -> list[str]:
    """Return the check's command line, or check a gateway and exit.  The variables of etcdctl take precedence."""
    flags = {}
    if not environ.get("ETCDCTL_ENDPOINTS"):
        with suppress(OSError, ValueError):
            flags = json.loads(_RECORD.read_bytes())
    if _GATEWAY in flags:
        _check_gateway(flags[_GATEWAY])
    unset = [name for name in flags if not environ.get(f"ETCDCTL_{name.upper().replace('-', '_')}")]
    # The failure of another member must not count for this container.
    return [*CHECK, "--cluster=false", "--discovery-srv=", *(f"--{name}={flags[name]}" for name in unset)]


def _check_gateway(address: str) -> NoReturn:
    try:
        socket.create_connection(split_host_port(address), _CONNECT_TIMEOUT_S).close()
    except OSError as error:
        sys.exit(f"{address} is unhealthy: {error.strerror or error}")
    sys.stdout.write(f"{address} is healthy: the gateway accepts connections\n")
    sys.exit(0)
