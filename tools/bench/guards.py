"""What a guard costs: puts that it checks, and puts and reads of other keys, beside a server without extensions."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace
from statistics import fmean
from typing import Final

from actcd.extension import ExtensionActor, Write, guard
from actcd.proto.rpc_pb2 import PutRequest, RangeRequest
from tests.e2e.harness import Server, running
from tools.bench.rows import PUT, Bench, Row

REPEATS_COUNT: Final = 5
"""The servers alternate, because the speed of a shared machine varies by more than a guard of other keys costs."""
SCHEMA: Final = {"type": "object", "properties": {"port": {"type": "integer"}, "name": {"type": "string"}}}
REFERRING: Final = {"$defs": {"document": SCHEMA}, "$ref": "#/$defs/document"}
"""A child process checks the values of a schema with a reference."""
EXTENSIONS: Final = [
    {"actor": "tools.bench.guards:Accepting"},
    {"actor": "actcd.extensions.schemas:SchemaActor", "options": {"prefix": "schema/", "schema": SCHEMA}},
    {"actor": "actcd.extensions.schemas:SchemaActor", "options": {"prefix": "ref/", "schema": REFERRING}},
]
DOCUMENT: Final = b'{"port": 80, "name": "'.ljust(len(PUT.value) - 2, b"x") + b'"}'
READ: Final = RangeRequest(key=PUT.key)
WITHOUT: Final = "without a guard"
BESIDE: Final = "beside a guard of another prefix"

Load = tuple[str, PutRequest | RangeRequest]


class Accepting(ExtensionActor):
    @guard("guarded/")
    def check(self, write: Write) -> None:
        """Accept *write*."""


def rows() -> list[Row]:
    """Return the rows, which have no figures for etcd."""
    return [
        _row(
            "guarded writes",
            ("through a guard that accepts all", PutRequest(key=b"guarded/put", value=PUT.value)),
            ("through a schema", PutRequest(key=b"schema/put", value=DOCUMENT)),
            ("through a schema behind a $ref", PutRequest(key=b"ref/put", value=DOCUMENT)),
        ),
        _row("beside a guard", (WITHOUT, PUT), (BESIDE, PUT), (WITHOUT, READ), (BESIDE, READ)),
    ]


def _row(name: str, *loads: Load) -> Row:
    figures = {
        f"{'range' if request is READ else 'put'}, {clients}, {how}": (how, request, count)
        for count, clients in ((1, "1 client"), (100, "100 clients"))
        for how, request in loads
    }

    def measure(bench: Bench) -> Mapping[str, float]:
        program, rates = bench.server.program, defaultdict(list)
        if program.name == "etcd":
            return {}
        with (
            running(Server(program, bench.directory / name / "without")) as plain,
            running(Server(program, bench.directory / name / "with", {"extensions": EXTENSIONS})) as guarded,
        ):
            for figure, (how, request, count) in list(figures.items()) * REPEATS_COUNT:
                at = replace(bench, server=plain if how == WITHOUT else guarded)
                run = (
                    at.drive("KV/Range", READ, count) if request is READ else at.drive_writes("KV/Put", request, count)
                )
                rates[figure].append(run.requests_per_s)
        return {figure: fmean(found) for figure, found in rates.items()}

    return Row(name, dict.fromkeys(figures, "/s"), measure)
