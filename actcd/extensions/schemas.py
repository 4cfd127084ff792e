"""Refuses values below a prefix that do not match a JSON Schema (docs/schemas.md)."""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path  # noqa: TC003 - the types of options are read at run time
from typing import Annotated, Any, Final, Literal

from actcd.extension import ExtensionActor, Refused, Write, guard
from actcd.extensions.schema_checks import Checker, schema_fault, validator_of
from actcd.extensions.schema_source import read_schema
from actcd.inputs.kinds import Input

IDLE_S: Final = 60.0
"""An unused process ends after this long, so that many schemas need little memory."""


@dataclass(frozen=True)
class SchemaOptions:
    prefix: Annotated[str, Input.PREFIX]
    schema: Annotated[dict[str, object] | Path, Input.READ_PATH]
    """The schema itself, or its file in JSON or YAML."""
    format: Literal["json", "yaml"] = "json"
    max_bytes: int = 64 * 1024
    """Larger values are refused unread, because other writes wait during a check."""

    def __post_init__(self) -> None:
        try:
            fault = schema_fault(json.dumps(self.content))
        except ValueError as error:
            fault = str(error)
        if fault:
            name = "" if isinstance(self.schema, dict) else f" {self.schema}"
            raise ValueError(f"the schema{name} is invalid: {fault}")

    @cached_property
    def content(self) -> dict[str, Any]:
        return read_schema(self.schema)

    @cached_property
    def validator(self) -> Any:
        """The library's validator, for other programs and subclasses. Its checks have no time limit."""
        return validator_of(self.content)


class SchemaActor(ExtensionActor):
    """Checks puts. Deletions pass.

    Owns: a process for checks that may take long. Tells: nobody. Fails when: never.
    """

    Options = SchemaOptions

    def setup(self) -> None:
        self._checker.tend()
        self.node.every(IDLE_S, self._checker.tend)

    def teardown(self) -> None:
        self._checker.close()

    @cached_property
    def _checker(self) -> Checker:
        return Checker(self.node.options.content, self.node.options.format)

    @guard(lambda options: options.prefix.encode("utf-8", "surrogateescape"))  # it is checked already
    def check(self, write: Write) -> None:
        options: SchemaOptions = self.node.options
        if write.is_delete or write.keeps_value:
            return
        if len(write.value) > options.max_bytes:
            raise Refused(f"the value has {len(write.value)} bytes, and max-bytes is {options.max_bytes}")
        if fault := self._checker.fault(write.text, self.node.is_write_pending):
            raise Refused(fault)
