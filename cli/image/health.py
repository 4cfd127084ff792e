"""The image's health check.  The member records how to reach it, because the check does not see its flags."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.config.schema import Config

CHECK: Final = ("endpoint", "health", "--login-optional")
_RECORD: Final = Path("/dev/shm/actcd-health")  # noqa: S108 - the container's own, and writable with a read-only root


def record(config: Config) -> None:
    """Write the flags for the check.  If that fails, it uses the default endpoint."""
    url = min(config.member.listen_client_urls, key=lambda url: url.scheme != "http")
    flags = {"endpoints": str(url).replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//127.0.0.1:")}
    if url.scheme in {"https", "unixs"}:
        flags["insecure-skip-tls-verify"] = "true"  # the certificate need not name the local address
        if config.security.trusted_ca_file:
            flags |= {"cert": config.security.cert_file, "key": config.security.key_file}
    with suppress(OSError):
        _RECORD.write_text(json.dumps(flags), "utf-8")


def check_arguments(environ: Mapping[str, str]) -> list[str]:
    """Return the check's command line.  The variables of etcdctl take precedence."""
    flags = {}
    if not environ.get("ETCDCTL_ENDPOINTS"):
        with suppress(OSError, ValueError):
            flags = json.loads(_RECORD.read_bytes())
    unset = [name for name in flags if not environ.get(f"ETCDCTL_{name.upper().replace('-', '_')}")]
    return [*CHECK, *(f"--{name}={flags[name]}" for name in unset)]
