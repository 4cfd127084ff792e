"""Our own questions to name servers: the search order, resolv.conf, and which answers replace the last one."""

import socket
from types import SimpleNamespace

import pytest

from actcd.client import srv
from actcd.net import dialing, dns_query, lookups
from actcd.net.dns_query import LookupFailed, Unanswered
from tests.support.dns_server import FAILS, SILENT, serving, use


@pytest.fixture
def resolv_conf(tmp_path):
    return tmp_path / "resolv.conf"


@pytest.fixture
def zone(monkeypatch, resolv_conf):
    records = {}
    lookups._shared_question.cache_clear()
    monkeypatch.setattr(dns_query, "_sources", {})
    monkeypatch.setattr(dns_query, "HOSTS", resolv_conf.with_name("hosts"))
    resolv_conf.write_text("search .\n")
    with serving(records) as address:
        use(address, monkeypatch, resolv_conf)
        yield records


def found(name):
    return [each.address for each in dns_query.records(name, "A")]


@pytest.mark.parametrize("first", [None, [], FAILS, pytest.param(SILENT, marks=pytest.mark.long)])
def test_the_search_continues_behind_a_domain_without_records(zone, resolv_conf, first):
    resolv_conf.write_text("search one\noptions ndots:5 timeout:1\n")
    zone |= {"a.test.one": first, "a.test": ["10.0.0.1"]}
    assert found("a.test") == ["10.0.0.1"]


@pytest.mark.parametrize(
    ("name", "settings", "last_byte"),
    [
        ("a.test", "search one two", 0),
        ("a.test", "search one two\noptions ndots:2", 1),
        ("a.test.", "search one two\noptions ndots:2", 0),
        ("a.test", "search one\ndomain two\noptions ndots:2", 2),
        ("a.test", "search none two\noptions ndots:2", 2),
        ("a.test", f"search {'x' * 62}.{'x' * 62}.{'x' * 62}.{'x' * 62} two\noptions ndots:2", 2),
    ],
)
def test_a_name_with_enough_dots_is_asked_before_the_search_domains(zone, resolv_conf, name, settings, last_byte):
    resolv_conf.write_text(settings)
    zone |= {"a.test": ["10.0.0.0"], "a.test.one": ["10.0.0.1"], "a.test.two": ["10.0.0.2"]}
    assert found(name) == [f"10.0.0.{last_byte}"]


@pytest.mark.parametrize("failing", ["a.test", "a.test.one", "a.test.two"])
def test_records_are_denied_only_if_no_name_of_the_search_fails(zone, resolv_conf, failing):
    resolv_conf.write_text("search one two\n")
    assert found("a.test") == []
    zone[failing] = FAILS
    with pytest.raises(Unanswered, match=r"lookup a\.test: .*SERVFAIL"):
        found("a.test")


def test_only_the_name_that_had_the_records_must_deny_them(zone, resolv_conf):
    resolv_conf.write_text("search one two\n")
    zone |= {"a.test": FAILS, "a.test.one": ["10.0.0.1"], "a.test.two": FAILS}
    assert found("a.test") == ["10.0.0.1"]
    zone |= {"a.test": None, "a.test.one": FAILS, "a.test.two": None}
    with pytest.raises(Unanswered):
        found("a.test")
    zone |= {"a.test": FAILS, "a.test.one": None, "a.test.two": FAILS}
    assert found("a.test") == []


@pytest.mark.parametrize("line", [b"nameserver dns.test", b"nameserver", b"# B\xfcro", b"search a..b", b"\xff\0 x"])
def test_odd_lines_are_skipped_and_changes_take_effect(resolv_conf, monkeypatch, line):
    monkeypatch.setattr(dns_query, "RESOLV_CONF", resolv_conf)
    assert dns_query.system_resolver().nameservers == ["127.0.0.1"]
    resolv_conf.write_bytes(line)
    assert dns_query.system_resolver().nameservers == ["127.0.0.1"]
    resolv_conf.write_bytes(b"search one # B\xfcro\n" + line + b"\nnameserver 127.0.0.2\n")
    resolver = dns_query.system_resolver()
    assert (resolver.nameservers, list(map(str, resolver.search))) == (["127.0.0.2"], ["one."])


def test_the_sources_of_only_the_latest_names_are_kept(zone, monkeypatch):
    monkeypatch.setattr(dns_query, "NAMES_MAX", 2)
    for name in "abac":
        dns_query.note_answer(name, name)
    assert list(dns_query._sources) == ["a", "c"]
    zone["d.test"] = ["10.0.0.1"]
    found("d.test")
    assert list(dns_query._sources) == ["c", "d.test"]


def result(lookup):
    with lookup:
        lookup.wait(60)
        return lookup.result()


@pytest.mark.parametrize(
    ("answer", "ipv4", "ipv6", "used"),
    [
        ([], FAILS, FAILS, ["10.0.0.1", "fd00::1"]),
        ([], FAILS, [], ["10.0.0.1", "fd00::1"]),
        ([], [], FAILS, ["10.0.0.1", "fd00::1"]),
        ([], ["10.0.0.1"], [], ["10.0.0.1", "fd00::1"]),  # the name server has just recovered
        ([], None, None, []),
        ([], [], [], []),
        ([], ["10.0.0.2"], [], []),
        (["fd00::1"], FAILS, ["fd00::1"], ["10.0.0.1", "fd00::1"]),
        (["fd00::1"], [], FAILS, ["fd00::1"]),
        (["10.0.0.2"], FAILS, FAILS, ["10.0.0.2"]),  # from a new line in /etc/hosts
    ],
)
def test_addresses_are_forgotten_only_if_the_name_server_denies_them(zone, monkeypatch, answer, ipv4, ipv6, used):
    """*answer* is the result of the C library, and *ipv4* and *ipv6* are those of the name server."""
    answers = [["10.0.0.1", "fd00::1"], answer]

    def getaddrinfo(_host, port, **_options):
        if not (hosts := answers.pop(0)):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET6 if ":" in each else socket.AF_INET, 1, 6, "", (each, port)) for each in hosts]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    zone |= {"a.test A": ipv4, "a.test AAAA": ipv6}
    result(dialing.look_up("a.test", 1))
    try:
        addresses = result(dialing.look_up("a.test", 1))
    except socket.gaierror:
        addresses = []
    assert [each[4][0] for each in addresses] == used


def test_srv_records_are_forgotten_only_if_the_name_server_denies_them(zone):
    def urls(secure, plain):
        zone.update({"_etcd-client-ssl-x._tcp.test": secure, "_etcd-client-x._tcp.test": plain})
        return [each.url for each in result(srv.look_up(SimpleNamespace(srv_domain="test", srv_name="x")))]

    a, b = ["0 0 1 a."], ["0 0 1 b."]
    assert urls(a, FAILS) == ["https://a.:1"]
    assert urls(b, FAILS) == ["https://b.:1"]  # a kind that has never had records hides no change
    assert urls(FAILS, a) == urls(FAILS, FAILS) == urls(FAILS, None) == ["https://b.:1"]
    assert urls(None, a) == urls(None, FAILS) == ["http://a.:1"]
    for answer in (None, FAILS):
        with pytest.raises(LookupFailed):
            urls(answer, answer)
