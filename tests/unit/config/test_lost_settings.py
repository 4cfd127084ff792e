"""Mistakes by which a running member would lose a setting are faults, and texts that only resemble them are not."""

import pytest

from actcd.config.file import read_file
from actcd.config.lost_settings import PROTECTED

ENTRY = "extensions:\n- actor: a:B\n"


@pytest.mark.parametrize("key", sorted(PROTECTED))
@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("KEY: 1\nKEY: 2", "KEY is given twice"),
        ('{\n\t"KEY": 1,\n\t"KEY": 2}', "KEY is given twice"),
        ("SHORT: 1", "did you mean KEY?"),
        ("SHORT: [a]\nKEY: [b]", "did you mean KEY?"),
        ("peer-transport-security:\n  KEY: 1", "without indentation"),
        ("name: a\n---\nKEY: 1", "remove the ---"),
    ],
)
def test_each_setting_is_protected(key, text, cause):
    (fault,) = read_file(text.replace("KEY", key).replace("SHORT", key[:-1]).encode()).faults
    assert cause.replace("KEY", key) in str(fault)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("  actor: c:D", "each extension begins with a dash"),
        ("  Actor: c:D", "each extension begins with a dash"),
        ("  guard: &g {timeout: 5s}\n- actor: c:D\nguard: *g", "belongs to an extension"),
        ("  options: &o {}\nextension: [{actor: c:D, options: *o}]", "did you mean extensions?"),
        ("  options: {schema: {properties: {axis: {enum: [x, y]}}}}", "YAML reads y as a boolean"),
        ("  options: {mode: 0700, schema: {enum: [12:30, 0700]}}", "YAML reads 0700 as a number"),
        ("require-login: true", "belongs to an extension"),
        ("  options: {prefix: a, prefix: b}", "prefix twice below options"),
    ],
)
def test_no_part_of_an_entry_is_lost(text, cause):
    (fault,) = read_file((ENTRY + text).encode()).faults
    assert cause in str(fault)


@pytest.mark.parametrize(
    "text",
    [
        "log-level: info\nlog-level: warn\nlog-levl: warn",
        "my-extensions: [&one {actor: a:B}]\nextensions: [*one]",
        f"---\n{ENTRY}---\n",
        ENTRY + "  options: {prune: yes, schema: {enum: [true, 'on'], properties: {id: {}, ID: {}}}}",
        "extensions:\n# - actor: a:B",
        f"x-{ENTRY}",
        f"guard: &g {{timeout: 5s}}\n{ENTRY}  guard: *g",
        f"extension-options: [&o {{a: 1}}]\n{ENTRY}  options: *o",
        "extension: &e {actor: a:B}\nextensions: [{<<: *e}]",
        "peers: [a]\nclients: [b]\nversions: [1]",
        "member-name: a\ncluster: b\nnew-cluster: true",
    ],
)
def test_innocent_files_pass(text):
    assert read_file(text.encode()).faults == ()
