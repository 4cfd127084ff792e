"""Generated certificates for --auto-tls and --peer-auto-tls: encryption without authentication.

They are kept in the data directory, and used again while both files exist.  Their format and location are etcd's.
"""

from __future__ import annotations

import datetime as dt
from typing import TYPE_CHECKING

from actcd.files.owners import as_owner, make_folder
from actcd.files.replace import replacing
from actcd.files.status import exists

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    import structlog


class SelfSignedError(Exception):
    """The certificate could not be generated.  The text is for the operator."""


def self_signed(
    folder: Path,
    hosts: Iterable[str],
    validity_years: int,
    logger: structlog.stdlib.BoundLogger,
    model: Path | None = None,
) -> tuple[Path, Path]:
    """Return the paths of the certificate and its key in *folder*.  If one is missing, generate both for *hosts*.

    Creates *folder* and its parent if they are missing.  Root writes as the owner of *model*.  Raises SelfSignedError.
    """
    from actcd.daemon.tls.x509 import issue  # slow to import and rarely needed

    certificate, key = folder / "cert.pem", folder / "key.pem"
    try:
        if exists(certificate) and exists(key):
            _check(certificate, logger)
            return certificate, key
        for directory in (folder.parent, folder):
            make_folder(directory, model)
        made, made_key, until = issue(list(dict.fromkeys(hosts)), validity_years)
        logger.warning("automatically generate certificates", certificate_validity_bound_not_after=until.isoformat())
        for path, content in ((key, made_key), (certificate, made)):
            with as_owner(model, folder) as place, replacing(place / path.name) as file:
                file.write(content)
    except (OSError, ValueError, OverflowError) as error:
        raise SelfSignedError(f"cannot make a certificate in {folder}: {error}") from error
    logger.info("created cert file", path=str(certificate))
    logger.info("created key file", path=str(key))
    return certificate, key


def _check(path: Path, logger: structlog.stdlib.BoundLogger) -> None:
    from actcd.daemon.tls.x509 import validity_of

    try:
        since, until = validity_of(path.read_bytes())
    except ValueError as error:
        raise SelfSignedError(
            f"the generated certificate {path} is damaged; remove it and its key to generate a new one"
        ) from error
    now = dt.datetime.now(dt.UTC)
    if now < since:
        logger.warning(
            "the generated certificate is not valid yet, because the clock was set back; remove it and its key to "
            "generate a new one",
            path=str(path),
            not_before=since.isoformat(),
        )
    if until < now:
        logger.warning(
            "the generated certificate has expired; remove it and its key to generate a new one",
            path=str(path),
            not_after=until.isoformat(),
        )
