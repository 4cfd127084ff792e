"""The setting `limits`, as people type it."""

import pytest

from actcd.config.errors import ConfigError
from actcd.config.limits import read_limits, write_limits
from actcd.config.load import SystemInfo, load_file
from actcd.core.usage.limits import Limit


def limits_in(text):
    return load_file("file", SystemInfo(lambda _path: text.encode(), lambda: None)).config.own.limits


def test_each_kind_of_limit():
    limits = limits_in(
        """limits:
        - {prefix: /a/, bytes: 1.5 GB, keys: 1e4}
        - {Prefix: /a/, bytes: 64Mi, Report-Only: yes}
        - {prefix: "", keys: 0}
        - {prefix: /h/, History-Bytes: 2 gb}
        - {user: bätch, requests-per-second: 0.5, bytes-per-second: "10kb"}
        - {address: " 10.1.2.3/16", requests-per-second: "20"}
        - {address: "0::1", bytes-per-second: 1000}
        - {address: "::ffff:10.0.0.0/104", bytes-per-second: 1}
        """
    )
    assert limits == (
        Limit("prefix", b"/a/", 10_000, 1_500_000_000),
        Limit("prefix", b"/a/", None, 64 << 20, report_only=True),
        Limit("prefix", b"", 0, None),
        Limit("prefix", b"/h/", None, None, history_bytes_max=2_000_000_000),
        Limit("user", "bätch".encode(), 0.5, 10_000),
        Limit("address", b"10.1.0.0/16", 20, None),
        Limit("address", b"::1", None, 1000),
        Limit("address", b"10.0.0.0/8", None, 1),
    )
    assert read_limits(write_limits(limits)) == limits
    assert limits_in("limits:\n") == ()
    assert limits_in("limits: [{prefix: !!binary AP8=, keys: 1}]")[0].name == "prefix \\x00\\xff"


@pytest.mark.parametrize(
    ("entry", "cause", "line"),
    [
        ("prefix: /b/\n  history: 5", "did you mean history-bytes?", 4),
        ("prefix: /b/\n  history-bytes: -1", "history-bytes must be a size", 4),
        ("user: ann\n  history-bytes: 5", "has no key history-bytes", 4),
        ("/b/", "expected keys and values", 3),
        ("keys: 5", "exactly one of prefix, user and address", 3),
        ("prefix: /b/", "expected keys or bytes", 3),
        ("prefix: /a/\n  bytes: 5", "prefix /a/ has a limit already", 3),
        ("prefix: /b/\n  byte: 5", "no key byte; did you mean bytes?", 4),
        ("prefix: /b/\n  bytes: lots", "a size such as", 4),
        ("prefix: /b/\n  bytes:", "a size such as", 4),
        ("prefix: /b/\n  keys: -1", "keys must be a number", 4),
        ("prefix: /b/\n  keys: .nan", "keys must be a number", 4),
        ("prefix: /b/\n  keys: yes", "keys must be a number", 4),
        ("prefix: /b/\n  keys: 5MB", "keys must be a number", 4),
        ("prefix: /b/\n  keys: 10.000", "without a dot", 4),
        ("prefix: /b/\n  bytes: '1.500'", "without a dot", 4),
        ("{prefix: /b/, keys: 100,000}", "without commas", 3),
        ("{prefix: /b/, bytes: 1,5GB}", "without commas", 3),
        ("{prefix:/b/, keys:1}", "space after the colon of prefix:/b/", 3),
        ("prefix: \u201c/b/\u201d\n  keys: 1", "curly quotes", 3),
        ("prefix: /b/\u00a0\n  keys: 1", "unusual space", 3),
        ("prefix: /b/*\n  keys: 1", "no wildcards", 3),
        ("keys: 1\n  prefix: 2024", "put it into quotes", 4),
        ("user: b\n  keys: 1", "it has requests-per-second", 4),
        ("user: b\n  requests-per-second: 0", "above 0", 4),
        ("user: b\n  requests-per-second: 1\n  report-only: maybe", "true or false", 5),
        ("address: 10.0.0.1:2379\n  requests-per-second: 1", "without a port", 3),
    ],
)
def test_a_bad_limit_is_refused_with_its_line(entry, cause, line):
    with pytest.raises(ConfigError) as refused:
        limits_in(f"limits:\n- {{prefix: /a/, keys: 1}}\n- {entry}\n")
    text = str(refused.value)
    assert text.startswith("limits, entry 2: ")
    assert cause in text
    assert text.endswith(f"(line {line})")


@pytest.mark.parametrize(
    ("text", "cause", "line"),
    [
        (
            "limits:\n- prefix: /a/\n  keys: 1\n  prefix: /b/\n  bytes: 2",
            "prefix twice; each limit begins with a dash",
            4,
        ),
        ("limits:\n- {prefix: /a/, keys: 1}\nLimits:\n- {prefix: /b/, keys: 1}", "limits is given twice", 3),
        ("limits:\n- prefix: /a/\n  keys: 1\nreport-only: true", "report-only belongs to a limit", 4),
        ("name: a\nlimit:\n- {prefix: /a/, keys: 1}", "did you mean limits?", 2),
    ],
)
def test_a_slip_that_would_drop_a_limit_is_refused_with_its_line(text, cause, line):
    with pytest.raises(ConfigError) as refused:
        limits_in(text)
    assert cause in str(refused.value)
    assert str(refused.value).endswith(f"(line {line})")


def test_other_repeated_and_unknown_keys_are_accepted_beside_limits():
    assert len(limits_in("name: a\nx-limits: &all [{prefix: a, keys: 1}]\nlimits: *all\nname: b")) == 1


def test_too_many_limits_are_refused():
    with pytest.raises(ConfigError, match="the maximum is 1000"):
        limits_in('{"limits": [' + ",".join(["{}"] * 1001) + "]}")
