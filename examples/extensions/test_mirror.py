from actcd.testing import Cluster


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
