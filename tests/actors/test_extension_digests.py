"""Which differences between two members' extensions count, and that no secret does."""

import sys
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from actcd.config.extensions import ExtensionEntry, GuardPolicy
from actcd.core.seats.extension_digests import ExtensionDigest, difference
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions
from actcd.extension import ExtensionActor

SOURCE = "from actcd.extension import ExtensionActor\nclass Rotator(ExtensionActor): ...\n"


@dataclass
class Database:
    url: str = ""
    password: str = ""


class Shop(ExtensionActor):
    @dataclass
    class Options:
        prefix: str = ""
        wait_s: float = 1
        folder: Path | None = None
        zone: str = field(default="", compare=False)
        word: str = field(default="", repr=False)
        api_key: str = ""
        pin: int = 0
        key: str = ""
        key_prefix: str = ""
        shipping_author: str = ""
        database: Database | None = None
        headers: dict[str, str] = field(default_factory=dict)
        tags: frozenset[str] = frozenset()


def digest(options, actor=f"{__name__}:Shop", **more):
    return find_extensions([ExtensionEntry(actor, options, **more)])[0].digest


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ({"prefix": "/a/"}, {"prefix": "/b/"}, False),
        ({"wait-s": 2}, {}, False),
        ({"wait-s": 1}, {}, True),
        ({"headers": {}}, {}, True),
        ({"key": "/a"}, {"key": "/b"}, False),
        ({"key-prefix": "/a/"}, {"key-prefix": "/b/"}, False),
        ({"shipping-author": "a"}, {"shipping-author": "b"}, False),
        ({"database": {"url": "pg://a/db"}}, {"database": {"url": "pg://b/db"}}, False),
        ({"headers": {"accept": "a"}}, {"headers": {"accept": "b"}}, False),
        ({"wait-s": 2, "tags": ["a", "b"]}, {"tags": ["b", "a"], "wait_s": "2.0"}, True),
        ({"folder": "/mnt/a"}, {}, True),
        ({"zone": "a"}, {"zone": "b"}, True),
        ({"word": "a", "api-key": "a", "pin": 1}, {"word": "b", "api-key": "b", "pin": 2}, True),
        ({"database": {"password": "a"}}, {"database": {"password": "b"}}, True),
        ({"database": {"url": "pg://u:a@h/db?x=a"}}, {"database": {"url": "pg://u:b@h/db?x=b"}}, True),
        ({"headers": {"Authorization": "a"}}, {"headers": {"Authorization": "b"}}, True),
    ],
)
def test_options_count_unless_they_are_secret_or_belong_to_the_host(one, other, is_same):
    assert (digest(one) == digest(other)) == is_same


def test_the_hosts_options_of_actcds_own_extensions_do_not_count():
    for actor, one, other in (
        ("console.actor:ConsoleActor", {"hosts": ["a"], "cert-file": "/a"}, {"hosts": ["b"]}),
        ("backup:BackupActor", {"folder": "/a", "start-anew": True}, {"folder": "/b"}),
        ("archive:ArchiveActor", {"to": "/a", "restore-on-start": True}, {"to": "/b"}),
    ):
        assert digest(one, f"actcd.extensions.{actor}") == digest(other, f"actcd.extensions.{actor}")


def test_a_schema_in_the_entry_and_the_guards_policy_count():
    def of(kind, **more):
        return digest({"prefix": "/a/", "schema": {"type": kind}}, "actcd.extensions.schemas:SchemaActor", **more)

    assert len({of("object"), of("array"), of("object", guard=GuardPolicy(report_only=True))}) == 3


def test_the_content_of_a_schemas_file_counts_and_its_path_does_not(tmp_path):
    def of(name, kind):
        (tmp_path / name).write_text(f"type: {kind}")
        return digest({"prefix": "/a/", "schema": str(tmp_path / name)}, "actcd.extensions.schemas:SchemaActor")

    assert of("a.yaml", "object") == of("b.yaml", "object") != of("a.yaml", "array")


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    yield tmp_path
    sys.modules.pop("rotation", None)


def test_the_line_ends_and_the_byte_order_mark_of_a_module_do_not_count(folder):
    def of(**saving):
        sys.modules.pop("rotation", None)
        (folder / "rotation.py").write_text(SOURCE, **saving)
        return digest({}, "rotation:Rotator", folder=str(folder))

    assert of() == of(encoding="utf-8-sig", newline="\r\n")


def test_the_digest_of_a_module_is_that_of_the_running_code(folder):
    (folder / "rotation.py").write_text(SOURCE)
    first = digest({}, "rotation:Rotator", folder=str(folder))
    (folder / "rotation.py").write_text(f"{SOURCE}VERSION = 2\n")
    assert digest({}, "rotation:Rotator", folder=str(folder)) == first
    del sys.modules["rotation"]
    second = digest({}, "rotation:Rotator", folder=str(folder))
    assert (second.entry == first.entry, second.module == first.module) == (True, False)


@pytest.mark.parametrize(
    ("path", "module"), [("secrets.py", "secrets"), ("time.py", "time"), ("queue/__init__.py", "queue.jobs")]
)
def test_a_module_that_an_installed_one_hides_is_reported_as_that(folder, path, module):
    (folder / path).parent.mkdir(exist_ok=True)
    (folder / path).write_text(SOURCE)
    with pytest.raises(ExtensionLoadError, match=f"{folder / path} is hidden by the installed module"):
        digest({}, f"{module}:Rotator", folder=str(folder))


def test_an_installed_version_that_hides_the_file_causes_a_warning(folder):
    for name in ("installed", "beside"):
        (folder / name).mkdir()
        (folder / name / "rotation.py").write_text(SOURCE)
    sys.path.append(str(folder / "installed"))
    entries = [ExtensionEntry("rotation:Rotator", folder=str(folder / name)) for name in ("installed", "beside")]
    assert [len(each.notes) for each in find_extensions(entries)] == [0, 1]


OLD, NEW, OTHER = (ExtensionDigest("Feed", *parts) for parts in (("e", "old"), ("e", "new"), ("other", "old")))


@pytest.mark.parametrize(
    ("a", "b", "c", "text"),
    [
        ([OLD, OTHER], [OTHER, OLD], [OLD, OTHER], ""),
        ([OLD], [OLD], [], "Feed is missing on c"),
        ([OLD], [NEW], [OLD], "Feed has another module on b than on a, c"),
        ([OLD], [OLD], [OLD, OLD], "Feed has another entry on c than on a, b"),
        ([], [OLD], [OTHER], "Feed is missing on a; Feed has another entry on b than on c"),
    ],
)
def test_a_difference_names_the_extension_and_the_members(a, b, c, text):
    assert difference({"a": a, "b": b, "c": c}) == text
