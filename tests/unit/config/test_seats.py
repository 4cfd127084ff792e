"""The setting `members`, as people write it."""

import pytest

from actcd.config.errors import ConfigError
from actcd.config.flags import FlagValues
from actcd.config.load import SystemInfo, load

LIST = "members:\n- a=https://a.example.org:2380\n- b=https://b.example.org:2380\n- c=https://c.example.org:2380\n"
PLAIN = LIST.replace("https", "http")


def loaded(text, host="a", flags=None, environ=None):
    machine = SystemInfo(lambda _path: text.encode(), lambda: None, lambda: host)
    return load(FlagValues({"config-file": "f", **(flags or {})}), environ or {}, machine).config


@pytest.mark.parametrize(
    "text",
    [
        "members: [c=http://c.example.org:2380, a=http://a.example.org:2380, b=http://b.example.org:2380]",
        "members: a=http://a.example.org:2380, b=http://b.example.org:2380,c=http://c.example.org:2380,",
        PLAIN.replace("=", " = ").replace(":2380", ":2380/"),
        PLAIN.replace("=", ": "),
        PLAIN.replace("=", ": ").replace("- ", "  "),
        PLAIN.replace("members:", "members: |").replace("- ", "  "),
        PLAIN.replace("\n", "\r\n").replace("http", "HTTP"),
    ],
)
def test_all_forms_give_the_same_list(text):
    assert loaded(text).seats == loaded(PLAIN).seats


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (PLAIN + "- d=http://d:2380\n", "has 4 members, but needs an odd number"),
        (PLAIN.replace("c=", "a="), "names a twice (line 4)"),
        (PLAIN.replace("c.example", "A.example"), "a and c have the same address"),
        (PLAIN.replace("b=", ""), "is not a name with its URL"),
        (PLAIN.replace("b=http://", "b="), "URL scheme must be"),
        (PLAIN.replace("b.example.org", "0.0.0.0"), "cannot connect to"),
        (PLAIN.replace("b.example.org", "${HOST}"), "cannot connect to"),
        (PLAIN + "- 7\n", "expected entries such as"),
        (PLAIN + "".join(f"- m{it}=http://m:{it}\n" for it in range(1, 99)), "more than 9 members (line 11)"),
        (PLAIN + "force-new-cluster: true\n", "members replaces force-new-cluster"),
        (PLAIN + "initial-cluster-state: new\n", "members replaces initial-cluster-state"),
    ],
)
def test_a_bad_list_is_refused_with_its_cause(text, cause):
    with pytest.raises(ConfigError) as refused:
        loaded(text)
    assert cause in str(refused.value)


@pytest.mark.parametrize("host", ["b", "B", "b.example.org", "b.localdomain"])
def test_a_member_finds_its_seat_by_its_host_name(host):
    config = loaded(PLAIN + "listen-client-urls: http://0.0.0.0:2379\n", host)
    urls = (
        config.member.listen_peer_urls,
        config.clustering.initial_advertise_peer_urls,
        config.clustering.advertise_client_urls,
    )
    assert (config.member.name, config.member.data_dir) == ("b", "b.etcd")
    assert [str(url) for (url,) in urls] == [
        "http://0.0.0.0:2380",
        "http://b.example.org:2380",
        "http://b.example.org:2379",
    ]


def test_members_on_one_machine_share_a_file():
    text = "members: [a=http://127.0.0.1:2380, b=http://127.0.0.1:22380, c=http://127.0.0.1:32380]"
    for config in (loaded(text, flags={"name": "b"}), loaded(text, environ={"ETCD_NAME": "b"})):
        urls = (*config.member.listen_peer_urls, *config.member.listen_client_urls)
        assert list(map(str, urls)) == ["http://127.0.0.1:22380", "http://127.0.0.1:22379"]


def test_without_the_list_the_name_beside_a_file_is_ignored():
    assert loaded("data-dir: d", flags={"name": "b"}).member.name == "default"
