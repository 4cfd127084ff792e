"""Lists every input from its declaration, each with a function that gives it a text as a user would."""

import dataclasses
import json
import pkgutil
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from typing import NamedTuple, get_type_hints

import actcd.extensions
from actcd.actors.extensions.options import declared_kinds
from actcd.cli.command import BadArguments
from actcd.cli.parser import read
from actcd.cli.tools.programs import program
from actcd.config.errors import ConfigError
from actcd.config.flags import read_flags
from actcd.config.load import load
from actcd.config.schema import DECLARED
from actcd.config.value_types import LOG_OUTPUTS, TOKEN_OPTIONS
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions
from actcd.extension import ExtensionActor
from actcd.inputs.kinds import Input
from tests.unit.cli.command_tree import walk


class Outcome(NamedTuple):
    value: object = None
    refusal: str = ""


class Entry(NamedTuple):
    place: str
    """Such as `flag`, `file`, a command, or an extension."""
    name: str
    kind: Input
    give: object
    """Returns the Outcome of a text."""


def loaded(text="", flags=(), environ=None):
    """Load a member's flags and variables, or else a file with *text*."""
    machine = THIS_MACHINE._replace(read_bytes=lambda _path: text.encode(), default_host=lambda: None)
    return load(read_flags(["--config-file=actcd.yaml"] if text else flags), environ or {}, machine)


def nested(values):
    """Return the text of a file with *values* by the settings' names. They are inserted as they are."""
    paths = {each.setting.name: each.setting.file_path for each in DECLARED}
    root = {}
    for name in values:
        *above, key = paths[name]
        inner = root
        for step in above:
            inner = inner.setdefault(step, {})
        inner[key] = f"@{name}@"
    text = json.dumps(root)
    for name, value in values.items():
        text = text.replace(f'"@{name}@"', value)
    return f"---\n{text}"


def _companions(name):
    """Return the settings without which *name* is refused."""
    if name.endswith(("cert-file", "key-file")):
        side = "peer-" if name.startswith("peer-") else ""
        return {f"{side}{each}-file": "x" for each in ("cert", "key", "client-cert", "client-key")}
    if name.endswith(("ca-file", "crl-file")):
        side, listener = ("peer-", "peer") if name.startswith("peer-") else ("", "client")
        urls = {f"listen-{listener}-urls": "https://127.0.0.1:1", "advertise-client-urls": "https://127.0.0.1:1"}
        return {f"{side}{each}-file": "x" for each in ("cert", "key", "trusted-ca")} | urls
    return {"members": "a=https://a:2380"} if name == "certificates" else {}


def _give_setting(declared, place, text):
    setting, kind = declared.setting, declared.setting.kind
    token = "jwt,sign-method=HS256,priv-key="
    values = _companions(setting.name) | {setting.name: token + text if kind is TOKEN_OPTIONS else text}
    try:
        if place == "flag":
            config, *_ = loaded(flags=[f"--{name}={value}" for name, value in values.items()])
        elif place == "variable":
            config, *_ = loaded(environ={f"ETCD_{k.upper().replace('-', '_')}": v for k, v in values.items()})
        else:
            quote = str if kind.input in {Input.NUMBER, Input.DURATION} else partial(json.dumps, ensure_ascii=False)
            config, *_ = loaded(nested({k: quote([v] if kind is LOG_OUTPUTS else v) for k, v in values.items()}))
    except ConfigError as refused:
        return Outcome(refusal=str(refused))
    value = getattr(getattr(config, declared.section), declared.attribute)
    value = value[0] if kind is LOG_OUTPUTS else value.removeprefix(token) if kind is TOKEN_OPTIONS else value
    return Outcome(value)


def _settings():
    for declared in DECLARED:
        setting = declared.setting
        places = ["flag", "variable"] * setting.flag + ["file"] * bool(setting.file_path)
        for place in () if setting.kind.is_switch or "|" in setting.kind.name else places:
            yield Entry(place, setting.name, setting.kind.input, partial(_give_setting, declared, place))


def line_for(command, declaration, text):
    """Return the shortest arguments of *command* in which an option or a word of it has *text*."""
    flags = [f"--{each.name}=1" for each in command.all_options if each.is_needed and each is not declaration]
    if declaration in command.words:
        count = max(command.words.index(declaration) + 1, sum(not each.optional for each in command.words))
    else:
        count = sum(not each.optional for each in command.words)
        flags.append(f"--{declaration.name}={text}")
    return [*flags, "--", *(text if each is declaration else (*each.choices, "1")[0] for each in command.words[:count])]


def _give_argument(command, declaration, text):
    try:
        _, given = read(command, line_for(command, declaration, text))
    except BadArguments as refused:
        return Outcome(refusal=str(refused))
    value = given.word(command.words.index(declaration)) if declaration in command.words else given[declaration]
    return Outcome(value)


@cache
def arguments():
    """Return each command with its name, and each of its options and words. Shared ones appear with one command."""
    found = {}
    for command, (_, *path) in list(walk(program(), "actcd"))[1:]:
        for each in (*command.all_options, *command.words):
            if not each.choices and not getattr(each, "is_switch", False) and getattr(each, "has_effect", True):
                found.setdefault(id(each), (command, " ".join(path), each))
    return list(found.values())


def _commands():
    for command, path, each in arguments():
        yield Entry(path, each.name, each.kind, partial(_give_argument, command, each))


REQUIRED = {
    "ArchiveActor": {"to": "archive"},
    "AuditActor": {"path": "audit.jsonl"},
    "BackupActor": {"folder": "backups"},
    "SchemaActor": {"prefix": "/a/", "schema": "needed.json"},
    "WebhookActor": {"prefix": "/a/", "url": "http://localhost/", "secret_file": "needed.secret"},
}
NEEDED_FILES = {"needed.json": "{}", "needed.secret": "whsec_" + "A" * 32}


def _give_option(actor, name, kind, text):
    value = text if kind in {Input.NUMBER, Input.DURATION} else json.dumps(text, ensure_ascii=False)
    options = {key: json.dumps(each) for key, each in REQUIRED.get(actor.__name__, {}).items()} | {name: value}
    written = ", ".join(f"{key}: {each}" for key, each in options.items())
    try:
        config, *_ = loaded(f"extensions: [{{actor: '{actor.__module__}:{actor.__name__}', options: {{{written}}}}}]")
        (extension,) = find_extensions(config.own.extensions)
    except (ConfigError, ExtensionLoadError) as refused:
        return Outcome(refusal=str(refused))
    value = getattr(extension.options, name)
    return Outcome(str(value) if isinstance(value, Path) else value)


def _extensions():
    found = pkgutil.walk_packages(actcd.extensions.__path__, "actcd.extensions.")
    for module in (import_module(each.name) for each in found):
        for actor in vars(module).values():
            if isinstance(actor, type) and issubclass(actor, ExtensionActor) and actor.__module__ == module.__name__:
                kinds, hints = declared_kinds(actor.Options), get_type_hints(actor.Options)
                for name in (each.name for each in dataclasses.fields(actor.Options) if hints[each.name] is not bool):
                    kind = kinds.get(name, Input.NUMBER if hints[name] is int else Input.TEXT)
                    yield Entry(actor.__name__, name, kind, partial(_give_option, actor, name, kind))


@cache
def entries(*kinds):
    return [each for each in (*_settings(), *_commands(), *_extensions()) if each.kind in kinds]
