"""Settings of buckets that obstore does not take from the environment itself: profiles, a private CA, the timeout."""

from __future__ import annotations

import re
import ssl
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from actcd.archive.errors import ArchiveError, MissingPackages
from actcd.config.durations import parse_duration_s
from actcd.config.errors import BadValue
from actcd.inputs.files import read_utf8
from actcd.inputs.paths import read_path

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

TIMEOUT_VARIABLE: Final = "ACTCD_ARCHIVE_TIMEOUT"
CA_VARIABLE: Final = "ACTCD_ARCHIVE_CACERT"
_ENDPOINTS: Final = {
    "s3": ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT", "AWS_ENDPOINT_URL"),
    "az": ("AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"),
    "gs": ("GOOGLE_BASE_URL",),
}
_IN_HEADERS: Final = ("AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_REGION", "AWS_DEFAULT_REGION")
_URL: Final = r"(?i)https?://([!-~]*@)?([\w.-]+|\[[\da-f:.]+\])(:(?P<port>\d{0,5}))?(/[!-~]*)?"
_PROFILE_CACHED: Final = timedelta(minutes=6)
"""obstore asks again five minutes before this time has passed, so once a minute."""


def timeout_of(environment: Mapping[str, str], default_s: float) -> float:
    """Return the time limit of a request in seconds. Raises ArchiveError."""
    text = environment.get(TIMEOUT_VARIABLE, "").strip()
    try:
        timeout_s = parse_duration_s(text) if text else default_s
    except BadValue:
        timeout_s = 0
    if timeout_s <= 0:
        raise ArchiveError(f"{TIMEOUT_VARIABLE} is {text!r}: expected a duration such as 90s")
    return timeout_s


def private_ca(environment: Mapping[str, str], scheme: str) -> dict[str, str]:
    """Return obstore's client options for additional trusted certificates. Raises ArchiveError."""
    names = (CA_VARIABLE, "AWS_CA_BUNDLE") if scheme == "s3" else (CA_VARIABLE,)
    name = next((each for each in names if environment.get(each)), "")
    if not name:
        return {}
    try:
        text = read_utf8(read_path(environment[name], is_written=False)).decode("ascii", "ignore")
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=text)
    except (ssl.SSLError, ValueError) as error:
        raise ArchiveError(f"{name}: {environment[name]} contains no certificate in PEM format") from error
    except OSError as error:
        raise ArchiveError(f"{name}: {environment[name]} cannot be read: {error.strerror}") from error
    return {"root_certificate": text}


def open_endpoint(environment: Mapping[str, str], scheme: str, options: Mapping[str, str]) -> str:
    """Return the endpoint if it is another host that is reached without TLS; otherwise an empty string.

    Raises ValueError for the settings with which obstore would panic, and print Rust's message, at the first request.
    """
    for name in _IN_HEADERS if scheme == "s3" else ():
        if not environment.get(name, "").isprintable():
            raise ValueError(f"check that the credentials have no line break: {name} has one")
    settings = {name: environment.get(name, "") for name in _ENDPOINTS[scheme]}
    settings |= {name.upper(): value for name, value in options.items()}
    name = next(filter(settings.get, ("ENDPOINT", *_ENDPOINTS[scheme])), "")
    if not name:
        return ""
    if not (found := re.fullmatch(_URL, settings[name])) or int(found["port"] or 0) > 65535:
        raise ValueError(f"check that the endpoint is a URL such as https://host:9000: {name} is not")
    parts = urlsplit(settings[name])
    host = parts.hostname or ""
    try:
        is_local = ip_address(host).is_loopback
    except ValueError:
        is_local = host == "localhost"
    return f"http://{parts.netloc.rpartition('@')[2]}" if parts.scheme == "http" and not is_local else ""


def aws_profile(environment: Mapping[str, str]) -> tuple[dict[str, str], Callable[[], Any] | None]:
    """Return the settings of AWS_PROFILE, and a function that returns its credentials. Raises ArchiveError.

    Keys in the environment take precedence, as in AWS' own tools.
    """
    name = environment.get("AWS_PROFILE", "")
    if not name or environment.get("AWS_ACCESS_KEY_ID"):
        return {}, None
    try:
        from botocore.credentials import RefreshableCredentials
        from botocore.exceptions import BotoCoreError, ClientError
        from botocore.session import Session
    except ImportError:
        raise MissingPackages("AWS_PROFILE needs botocore: pip install 'actcd[archive,aws-profiles]'") from None
    try:
        found = Session(profile=name).get_scoped_config()
    except BotoCoreError as error:
        raise ArchiveError(f"AWS_PROFILE cannot be used: {error}") from error
    settings = {}
    if found.get("region") and not (environment.get("AWS_REGION") or environment.get("AWS_DEFAULT_REGION")):
        settings["region"] = found["region"]
    if found.get("endpoint_url") and not any(map(environment.get, _ENDPOINTS["s3"])):
        settings["endpoint"] = found["endpoint_url"]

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
            "expires_at": datetime.now(UTC) + _PROFILE_CACHED,
        }

    return settings, credentials
