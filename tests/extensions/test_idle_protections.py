"""A guard or an option that would protect nothing is refused, and the forms that resemble it are not."""

from contextlib import nullcontext
from functools import wraps

import pytest

from actcd.actors.extensions.declarations import DeclarationError, read_declarations
from actcd.actors.extensions.options import OptionsError, copy_of, read_options
from actcd.config.errors import ConfigError
from actcd.config.limits import read_limits
from actcd.config.load import SystemInfo, load_file
from actcd.extension import ExtensionActor, guard
from actcd.extensions.archive import ArchiveOptions
from actcd.extensions.schemas import SchemaActor, SchemaOptions
from actcd.extensions.webhook import WebhookOptions
from tests.support.pki import Authority


def hiding(method):
    return lambda self, argument: method(self, argument)  # noqa: PLW0108 - the wrapper is the subject


def wrapping(method):
    return wraps(method)(hiding(method))


def guarding(*decorators, base=ExtensionActor):
    """Return a class whose method has two decorators, the outer one first. All these classes have the same name."""
    outer, inner = (*[lambda method: method] * 2, *decorators)[-2:]

    class Guarding(base):
        @outer
        @inner
        def check(self, _write):
            pass

    return Guarding


def prefixes_of(make):
    return [prefix for prefix, _ in read_declarations(make, None).guards]


@pytest.mark.parametrize("prefix", ["/a/*", "/${NAME}/", "/a/\n", "\u201c/a/\u201d"])
def test_a_prefix_that_would_miss_its_keys_is_refused_except_in_bytes(prefix):
    with pytest.raises(DeclarationError, match="the guard check would miss its keys"):
        prefixes_of(guarding(guard(["/b/", prefix])))
    assert prefixes_of(guarding(guard(["", "$SYS/", prefix.encode()]))) == [b"", b"$SYS/", prefix.encode()]


def test_a_real_star_is_written_with_a_backslash():
    typed, meant = r"/skydns/\*/", b"/skydns/*/"
    options = read_options(SchemaOptions, {"prefix": typed, "schema": {"type": "object"}})
    assert prefixes_of(guarding(guard(typed))) == [read_declarations(SchemaActor, options).guards[0][0]] == [meant]
    assert [limit.subject for limit in read_limits([{"prefix": typed, "keys": 1}])] == [meant]


def test_a_hidden_guard_is_refused_also_in_a_base_class_and_over_an_inherited_one():
    over_inherited = guarding(hiding, guard("/a/"), base=guarding(guard("/b/")))
    for make in (over_inherited, type("Sub", (guarding(hiding, guard("/a/")),), {})):
        with pytest.raises(DeclarationError, match="hides the guard or route check"):
            prefixes_of(make)


def test_guards_that_only_resemble_a_hidden_one_are_accepted():
    for decorators in ((wrapping, guard("/a/")), (guard("/a/"), hiding), (staticmethod, guard("/a/"))):
        assert prefixes_of(guarding(*decorators)) == [b"/a/"]
    hidden = guarding(hiding, guard("/a/"))
    assert prefixes_of(guarding()) == [], "a later class of the same name"
    assert prefixes_of(guarding(guard("/b/"), base=hidden)) == [b"/b/"]


@pytest.mark.parametrize(
    ("given", "fault"),
    [
        ({}, None),
        ({"encrypt-to": []}, "nothing would be encrypted"),
        ({"encrypt-to": None}, "must be a list"),
        ({"encrypt-to": [""]}, "cannot be read"),
        ({"prune": True, "keep-days": 0}, None),
        ({"prune": True, "keep-days": float("nan")}, "must be a number"),
    ],
)
def test_an_archive_refuses_empty_keys_and_a_retention_that_is_no_number(given, fault):
    with pytest.raises(OptionsError, match=fault) if fault else nullcontext():
        assert copy_of(read_options(ArchiveOptions, {"to": "/archive", **given})).encrypt_to == ()


def test_a_webhook_reports_all_keys_only_with_their_option(tmp_path):
    (tmp_path / "secret").write_text("whsec_" + "A" * 32)
    given = {"url": "http://a/", "secret-file": f"{tmp_path}/secret"}
    assert read_options(WebhookOptions, {**given, "all-keys": True}).prefix == ""
    for keys in ({}, {"prefix": ""}, {"prefix": "/a/", "all-keys": True}):
        with pytest.raises(OptionsError, match="all-keys"):
            read_options(WebhookOptions, given | keys)


def test_the_authority_of_a_webhook_needs_tls(tmp_path):
    (tmp_path / "secret").write_text("whsec_" + "A" * 32)
    given = {"prefix": "/a/", "secret-file": f"{tmp_path}/secret", "ca-file": str(Authority(tmp_path / "pki").pem)}
    assert read_options(WebhookOptions, {**given, "url": "https://a/"}).ca_file
    with pytest.raises(OptionsError, match="protects nothing without TLS"):
        read_options(WebhookOptions, {**given, "url": "http://a/"})


def test_a_keyword_that_an_inline_schema_repeats_is_refused():
    text = "extensions: [{actor: 'a:B', options: {schema: {required: [a], required: [b]}}}]"
    with pytest.raises(ConfigError, match="required twice"):
        load_file("file", SystemInfo(lambda _path: text.encode(), lambda: None))
