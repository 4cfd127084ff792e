"""A lock that does not protect, exposed by the recorded operations of its clients; and a correct one."""

import base64

import etcd3gw
import pytest


class Shop:
    """Your program: sells tea, in several processes at the same time."""

    def __init__(self, etcd):
        self.client = etcd3gw.client(port=etcd.port, api_path="/v3/")

    def sell(self, pack=lambda: None):
        """Take one from the stock; return whether that worked.  *pack* takes some time."""
        with self.client.lock("tea"):
            left = int(self.client.get("/stock/tea")[0])
            pack()
            self.client.put("/stock/tea", str(left - 1))
            return True


class CarefulShop(Shop):
    """The same, but it checks that it got the lock, and the write is conditional on still having it."""

    def sell(self, pack=lambda: None):
        lock = self.client.lock("tea")
        if not lock.acquire():
            return False
        left = int(self.client.get("/stock/tea")[0])
        pack()
        is_ours = {"key": encode(lock.key), "target": "VALUE", "value": encode(lock.uuid)}
        put = {"key": encode("/stock/tea"), "value": encode(str(left - 1))}
        done = self.client.transaction({"compare": [is_ours], "success": [{"request_put": put}]})
        lock.release()
        return "succeeded" in done


def encode(text):
    return base64.b64encode(text.encode()).decode()


def sell_in_two_shops(etcd, shop, meanwhile=lambda: None):
    """Let one shop sell while another one packs; return the recorded history."""
    etcd.put({"/stock/tea": "10"})
    with etcd.record() as history:
        slow, quick = shop(history.client("the slow shop")), shop(history.client("the quick shop"))

        def pack():
            meanwhile()
            quick.sell()

        slow.sell(pack)
    return history


def test_an_unchecked_lock(etcd):
    """`with client.lock()` continues even if the lock was not acquired."""
    history = sell_in_two_shops(etcd, Shop)
    with pytest.raises(AssertionError, match="the quick shop wrote /stock/tea while the slow shop held the lock"):
        history.locks_exclusive("/locks/", guards="/stock/")
    with pytest.raises(AssertionError, match="the slow shop overwrote what the quick shop had written"):
        history.no_lost_updates()
    assert etcd.dump("/stock/") == {"/stock/tea": "9"}  # although two were sold


def test_a_lock_that_the_store_checks(etcd):
    history = sell_in_two_shops(etcd, CarefulShop)
    assert history.locks_exclusive("/locks/", guards="/stock/")
    assert history.no_lost_updates()
    assert etcd.dump("/stock/") == {"/stock/tea": "9"}


@pytest.mark.parametrize(("shop", "is_right"), [(Shop, False), (CarefulShop, True)])
def test_who_packs_for_too_long_has_lost_the_lock(etcd, shop, is_right):
    history = sell_in_two_shops(etcd, shop, lambda: etcd.advance("1m"))
    if is_right:
        assert history.locks_exclusive("/locks/")
    else:
        with pytest.raises(AssertionError, match="the slow shop and the quick shop held the lock /locks/tea at once"):
            history.locks_exclusive("/locks/")
