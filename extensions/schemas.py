"""Refuses values below a prefix that do not match a JSON Schema (docs/schemas.md)."""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, Final, Literal

import yaml

from actcd.extension import ExtensionActor, Refused, Write, guard
from actcd.extensions.documents import read_json, read_yaml

try:
    from jsonschema import Draft202012Validator, SchemaError
    from jsonschema.exceptions import best_match
    from jsonschema.validators import validator_for
    from referencing import Registry, Resource
    from referencing.exceptions import Unresolvable
    from referencing.jsonschema import DRAFT202012
except ImportError as missing:
    raise ImportError("schemas need the library jsonschema: install actcd with the extra [schemas]") from missing

REASON_CHARACTERS_MAX: Final = 300


@dataclass(frozen=True)
class SchemaOptions:
    prefix: str
    schema: dict[str, object] | Path
    """The schema itself, or its file in JSON or YAML."""
    format: Literal["json", "yaml"] = "json"
    max_bytes: int = 64 * 1024
    """Larger values are refused unread, because parsing takes the member's processor time."""

    def __post_init__(self) -> None:
        try:
            _ = self.validator
        except SchemaError as error:
            raise ValueError(f"the schema is invalid: {error.json_path}: {error.message}") from None
        except (OSError, ValueError, yaml.YAMLError) as error:
            raise ValueError(f"the schema cannot be used: {error}") from None

    @cached_property
    def validator(self) -> Any:
        schema: Any = self.schema
        if isinstance(schema, Path):
            schema = (json.loads if schema.suffix.lower() == ".json" else yaml.safe_load)(schema.read_bytes())
        if not isinstance(schema, dict):
            raise ValueError("it is not an object")  # noqa: TRY004 - the file's content is wrong
        _check_is_json(schema, "$")
        kind = validator_for(schema, Draft202012Validator)
        kind.check_schema(schema)
        root = Resource.from_contents(schema, DRAFT202012)
        _check_references(root, Registry().resolver_with_root(root))
        return kind(schema, registry=Registry())  # an empty registry fetches nothing


class SchemaActor(ExtensionActor):
    """Checks puts. Deletions pass.

    Owns: nothing. Tells: nobody. Fails when: never.
    """

    Options = SchemaOptions

    @guard(lambda options: options.prefix)
    def check(self, write: Write) -> None:
        options: SchemaOptions = self.node.options
        if write.is_delete or write.keeps_value:
            return
        if len(write.value) > options.max_bytes:
            raise Refused(f"the value has {len(write.value)} bytes, and max-bytes is {options.max_bytes}")
        try:
            document = (read_json if options.format == "json" else read_yaml)(write.text)
            error = best_match(options.validator.iter_errors(document))
        except RecursionError:
            raise Refused("the value is nested too deeply") from None
        except (ValueError, OverflowError) as fault:
            raise Refused(f"the value is not valid {options.format.upper()}: {fault}") from None
        if error is not None:
            reason = error.message  # begins with the wrong value, which may be long
            cut = "..." if len(reason) > REASON_CHARACTERS_MAX else ""
            raise Refused(f"{error.json_path}: {cut}{reason[-REASON_CHARACTERS_MAX:]}")


def _check_is_json(part: object, path: str) -> None:
    """Refuse the names and values that only YAML has. No document matches them, so their rules would never apply."""
    if isinstance(part, dict):
        for name, inner in part.items():
            if type(name) is not str:
                raise ValueError(f"{path}: YAML reads a name as {name}: put names such as on, y and 404 in quotes")
            _check_is_json(inner, f"{path}.{name}")
    elif isinstance(part, list):
        for position, inner in enumerate(part):
            _check_is_json(inner, f"{path}[{position}]")
    elif part is not None and not isinstance(part, str | int | float):
        raise ValueError(f"{path}: YAML reads {part} as a {type(part).__name__}: put it in quotes")


def _check_references(resource: Resource[Any], resolver: Any) -> None:
    if isinstance(resource.contents, dict):
        for reference in filter(None, map(resource.contents.get, ("$ref", "$dynamicRef"))):
            try:
                resolver.lookup(reference)
            except Unresolvable:
                raise ValueError(f"it does not contain {reference}, and other documents are not loaded") from None
    for inner in resource.subresources():
        _check_references(inner, resolver.in_subresource(inner))
