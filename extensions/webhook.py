"""Posts the changes below a prefix to a URL, signed as Standard Webhooks specifies (docs/webhooks.md)."""

from __future__ import annotations

import hmac
import json
import re
import ssl
import urllib.request
from base64 import b64decode, b64encode
from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import sha256
from http.client import HTTPException
from pathlib import Path  # noqa: TC003 - the types of options are read at run time
from typing import Any
from urllib.parse import urlsplit

from prometheus_client import Counter, Gauge

from actcd.extension import Changes, ExtensionActor


@dataclass(frozen=True)
class WebhookOptions:
    prefix: str
    url: str
    secret_file: Path
    ca_file: Path | None = None
    timeout_s: float = 15.0
    cursor: str | None = None
    """The name of its position in the store. By default it follows from the URL."""
    reload_keys: bool = True
    """Whether a reload contains the keys."""

    def __post_init__(self) -> None:
        url = urlsplit(self.url)
        if not re.fullmatch(r"https?://[!-~]+", self.url) or not url.hostname or url.username or url.port == 0:
            raise ValueError("the option url must look like https://host/path: in ASCII, without spaces or a user")
        if not 0 < self.timeout_s <= 3600:
            raise ValueError("the option timeout-s must be above 0, and at most 3600")
        try:
            self.secrets()
            if self.ca_file is not None:
                ssl.create_default_context(cafile=self.ca_file)
        except OSError as error:
            raise ValueError(f"cannot read {error.filename or self.ca_file}: {error.strerror}") from None

    def secrets(self) -> list[bytes]:
        """Return the keys in the file, which has two while one replaces the other."""
        try:
            words = self.secret_file.read_text("utf-8-sig").split()
            keys = [b64decode(word.removeprefix("whsec_"), validate=True) for word in words]
        except ValueError:
            keys = []
        if not keys or not all(24 <= len(key) <= 64 for key in keys):
            raise ValueError(f"each line of {self.secret_file} must be whsec_ and 24 to 64 bytes in base64, in UTF-8")
        return keys


class WebhookActor(ExtensionActor):
    """Sends one request for each revision, and repeats it until the receiver accepts it.

    Owns: its cursor in the store. Tells: the receiver. Fails when: the file of secrets becomes invalid.
    """

    Options = WebhookOptions
    leader_only = True

    def setup(self) -> None:
        options = self._options = self.node.options
        self._opener = urllib.request.OpenerDirector()  # without the handler of redirects, which would drop the body
        self._opener.add_handler(urllib.request.ProxyHandler())
        self._opener.add_handler(urllib.request.HTTPHandler())
        self._opener.add_handler(
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=options.ca_file))
        )
        follower = self.node.follow(options.prefix, self._deliver, cursor=options.cursor or _digest(options.url))
        registry = self.node.registry
        self._deliveries = Counter("actcd_webhook_deliveries", "Requests that were accepted.", registry=registry)
        self._failures = Counter("actcd_webhook_failures", "Requests that have to be repeated.", registry=registry)
        lag = Gauge("actcd_webhook_lag_revisions", "Revisions since the oldest undelivered change.", registry=registry)
        lag.set_function(follower.lag_revisions)

    def _deliver(self, changes: Changes) -> None:
        kind = "keys.reloaded" if changes.is_reload else "keys.changed"
        data: dict[str, Any] = {"prefix": self._options.prefix, "revision": changes.revision}
        if self._options.reload_keys or not changes.is_reload:
            data["changes"] = [
                {
                    "type": "delete" if event.is_delete else "put",
                    **_field("key", event.key.encode("utf-8", "surrogateescape")),
                    **({} if event.is_delete else _field("value", event.value)),
                }
                for event in changes.events
            ]
        now = datetime.now(UTC)  # the receiver compares it with its own clock, also in tests that skip time
        body = json.dumps({"type": kind, "timestamp": now.isoformat(), "data": data}).encode()
        message_id = f"msg_{changes.revision}_{_digest(json.dumps([kind, data]))}"  # the same in each attempt
        with self._failures.count_exceptions():
            self._post(body, signed_headers(self._options.secrets(), message_id, int(now.timestamp()), body))
        self._deliveries.inc()

    def _post(self, body: bytes, headers: dict[str, str]) -> None:
        headers = {**headers, "content-type": "application/json", "user-agent": "actcd"}
        request = urllib.request.Request(self._options.url, body, headers)  # noqa: S310 - the options check the scheme
        try:
            with self._opener.open(request, timeout=self._options.timeout_s) as response:
                if not 200 <= response.status < 300:
                    raise OSError(f"the receiver has responded with {response.status}")
        except HTTPException as error:
            raise OSError(f"the receiver's response is invalid: {error!r}") from error


def signed_headers(keys: list[bytes], message_id: str, timestamp: int, body: bytes) -> dict[str, str]:
    content = f"{message_id}.{timestamp}.".encode() + body
    signatures = (f"v1,{b64encode(hmac.digest(key, content, 'sha256')).decode()}" for key in keys)
    return {"webhook-id": message_id, "webhook-timestamp": str(timestamp), "webhook-signature": " ".join(signatures)}


def _field(name: str, content: bytes) -> dict[str, str]:
    try:
        return {name: content.decode()}
    except UnicodeDecodeError:
        return {f"{name}_base64": b64encode(content).decode()}


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:16]
