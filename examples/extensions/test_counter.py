import json
from concurrent.futures import ThreadPoolExecutor
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

from actcd.client import InvalidRequest

pytestmark = pytest.mark.etcd(extensions=[{"actor": "counter:Counter"}])


def add_one(node):
    with urlopen(f"{node.url}/counters/visits", b"") as response:
        return json.load(response)["count"]


def test_clients_of_all_members_get_different_numbers(etcd_cluster):
    with ThreadPoolExecutor(6) as clients:
        assert sorted(clients.map(add_one, etcd_cluster.nodes * 5)) == list(range(1, 16))


def test_only_numbers_can_be_put(etcd):
    etcd.client.put("/counters/visits", 41)
    with pytest.raises(InvalidRequest, match="a counter is a whole number"):
        etcd.client.put("/counters/visits", "many")
    assert add_one(etcd) == 42


@pytest.mark.etcd(auth=True)
def test_a_client_without_a_login_is_refused(etcd):
    with pytest.raises(HTTPError, match="401") as refused:
        add_one(etcd)
    refused.value.close()
    assert etcd.dump() == {}
