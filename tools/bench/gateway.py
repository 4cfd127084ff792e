"""The JSON gateway over HTTP/1.1, as Patroni and APISIX use it."""

import json
from base64 import b64encode
from collections.abc import Mapping
from typing import Final

from tools.bench import h2load, load
from tools.bench.rows import SECONDS_MIN, Bench, Row

CONNECTIONS_COUNT: Final = 50
KEY: Final = b64encode(b"/service/postgres/leader").decode()
BODIES: Final = {"put": {"key": KEY, "value": b64encode(load.VALUE).decode()}, "range": {"key": KEY}}
UNITS: Final[Mapping[str, str]] = {f"JSON gateway, {name}, {CONNECTIONS_COUNT} connections": "/s" for name in BODIES}


def row() -> Row:
    return Row("gateway", UNITS, _measure)


def _measure(bench: Bench) -> Mapping[str, float]:
    options = ["--h1", f"--clients={CONNECTIONS_COUNT}", "--header=content-type: application/json"]
    seconds, url = max(bench.seconds, SECONDS_MIN), f"http://{bench.server.endpoint}/v3/kv/"
    rates = [
        h2load.post(url + name, json.dumps(body).encode(), options, seconds, bench.directory).requests_per_s
        for name, body in BODIES.items()
    ]
    return dict(zip(UNITS, rates, strict=True))
