from contextlib import suppress

import pytest

from actcd.testing import Cluster, ExtensionError, Node


def test_the_copy_catches_up_after_an_outage_and_a_new_leader(etcd):
    mirror = {"actor": "mirror:Mirror", "options": {"prefix": "/shop/", "to": [etcd.endpoint], "fence": "/fence"}}
    etcd.put({"/shop/left-over": "x"})
    with Cluster(extensions=[mirror], data={"/shop/tea": "3", "/shop/milk": "1"}) as source:
        with etcd.client.watch("/shop/coffee") as last_change:
            with etcd.refuse("Txn"):
                source.client.delete("/shop/milk")
                source.client.put("/shop/coffee", "4")
                source.leader.kill()
            assert last_change.next(timeout=60)
        assert etcd.dump("/shop/") == source.leader.dump("/shop/") == {"/shop/coffee": "4", "/shop/tea": "3"}


def test_a_fence_from_before_a_restore_is_reported(etcd):
    mirror = {"actor": "mirror:Mirror", "options": {"prefix": "/shop/", "to": [etcd.endpoint], "fence": "/fence"}}
    etcd.put({"/fence": f"{1000:020}/{1:020}"})
    with etcd.client.watch("/shop/tea") as copy, Node(extensions=[mirror], data={"/shop/tea": "3"}) as source:

        def wait_for_failure():
            for _ in range(600):
                assert not copy.next(timeout=0.1)
                source.check_extensions()

        with pytest.raises(ExtensionError, match="later term"):
            wait_for_failure()
        etcd.client.delete("/fence")
        assert copy.next(timeout=60)
        with suppress(ExtensionError):  # further attempts before the deletion
            source.check_extensions()


def test_a_held_lock_is_not_copied(etcd):
    mirror = {"actor": "mirror:Mirror", "options": {"prefix": "/shop/", "to": [etcd.endpoint], "fence": "/fence"}}
    with (
        etcd.client.watch("/shop/tea") as copy,
        Node(extensions=[mirror]) as source,
        source.client.lock("/shop/l", ttl=99),
    ):
        source.client.put("/shop/tea", "3")
        assert copy.next(timeout=60)
        assert etcd.dump("/shop/") == {"/shop/tea": "3"}
