"""The profile that AWS_PROFILE names. obstore does not read AWS' files, so botocore resolves its settings and keys."""

from __future__ import annotations

from contextlib import closing
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final

from actcd.archive.buckets.settings import ENDPOINT_VARIABLES
from actcd.archive.errors import ArchiveError, MissingPackages

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_KEYS_CACHED: Final = timedelta(minutes=6)
"""obstore asks again five minutes before this time has passed, so once a minute."""


def profile_settings(name: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the region and endpoint of a profile, unless obstore finds them in *environment*. Raises ArchiveError."""
    try:
        from botocore.exceptions import BotoCoreError
        from botocore.session import Session
    except ImportError:
        raise MissingPackages("AWS_PROFILE needs botocore: pip install 'actcd[archive,aws-profiles]'") from None
    session = Session(profile=name)
    settings = {}
    try:
        region = session.get_config_variable("region")
        if region and not environment.get("AWS_REGION"):
            settings["region"] = region
        if not any(map(environment.get, ENDPOINT_VARIABLES["s3"])):
            endpoint = _endpoint(session)
            # obstore addresses Amazon itself, also if the bucket is a part of the host's name.
            if endpoint != _endpoint(session, ignore_configured_endpoint_urls=True):
                settings["endpoint"] = endpoint
    except (BotoCoreError, ValueError) as error:
        raise ArchiveError(f"AWS_PROFILE cannot be used: {error}") from error
    return settings


def _endpoint(session: Any, **options: bool) -> str:
    """Return the URL that a client of S3 would use. Without keys or automatic defaults, this makes no request."""
    from botocore import UNSIGNED
    from botocore.config import Config

    config = Config(signature_version=UNSIGNED, defaults_mode="legacy", **options)
    with closing(session.create_client("s3", config=config)) as client:
        return str(client.meta.endpoint_url)


def profile_credentials(name: str) -> Callable[[], dict[str, Any]]:
    """Return obstore's provider of the current keys of a profile. The provider raises PermissionError."""
    from botocore.credentials import RefreshableCredentials
    from botocore.exceptions import BotoCoreError, ClientError
    from botocore.session import Session

    source: Any = None

    def credentials() -> dict[str, Any]:
        nonlocal source
        try:
            if not isinstance(source, RefreshableCredentials) or source.refresh_needed():
                source = Session(profile=name).get_credentials()  # a session reads its files only once
            keys = source and source.get_frozen_credentials()
        except (BotoCoreError, ClientError) as error:
            raise PermissionError(f"the profile {name} gives no credentials: {error}") from error
        if not keys:
            raise PermissionError(f"the profile {name} has no credentials")
        return {
            "access_key_id": keys.access_key,
            "secret_access_key": keys.secret_key,
            "token": keys.token,
            "expires_at": datetime.now(UTC) + _KEYS_CACHED,
        }

    return credentials
