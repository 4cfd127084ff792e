import json
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from teams import TeamIndex, TeamPage

pytestmark = pytest.mark.etcd(extensions=[{"actor": TeamIndex}, {"actor": TeamPage}])


def team(node, name):
    with urlopen(f"{node.url}/team?name={name}") as response:
        return json.load(response)


def test_the_page_shows_users_in_their_current_team(etcd):
    etcd.put({"/users/ann": "red", "/users/bob": "red", "/users/eve": "red"})
    etcd.client.put("/users/bob", "blue")
    etcd.client.delete("/users/eve")
    etcd.catch_up()
    assert (team(etcd, "red"), team(etcd, "blue")) == (["/users/ann"], ["/users/bob"])


def test_the_index_is_rebuilt_after_a_restart(etcd):
    index = etcd.extension("TeamIndex").proxy()
    etcd.client.put("/users/ann", "red")
    etcd.restart()
    etcd.catch_up()
    assert index.keys_of("red").get() == ["/users/ann"]


def test_the_page_is_unavailable_without_the_index(etcd):
    etcd.extension("TeamIndex").stop()
    with pytest.raises(HTTPError, match="503") as refused:
        team(etcd, "red")
    refused.value.close()
