"""Gives settings by their names in config/schema.py, although files have other keys for many of them."""

import json

from actcd.config.load import load_file
from actcd.config.schema import BY_NAME
from actcd.daemon.process.system import THIS_MACHINE


def as_file(settings):
    """Return the content of a configuration file with *settings*."""
    content = {}
    for name, value in settings.items():
        *sections, key = BY_NAME[name].setting.file_path
        section = content
        for each in sections:
            section = section.setdefault(each, {})
        section[key] = value
    return json.loads(json.dumps(content, default=str))


def as_config(settings):
    return load_file(
        "settings", THIS_MACHINE._replace(read_bytes=lambda _: json.dumps(as_file(settings)).encode())
    ).config


def as_flags(settings):
    return [f"--{name}={value}" for name, value in settings.items()]
