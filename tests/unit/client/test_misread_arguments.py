"""Arguments that are None or empty because a variable is not set, texts for bools, and sequences for pairs.

None turns off a protection, widens a deletion, or chooses another store in silence.  An argument that equals its
documented default means what the manual says.
"""

import re
from types import SimpleNamespace

import pytest

import actcd  # noqa: F401 - the table uses these names
from actcd import testing  # noqa: F401
from actcd.archive import Archive, ArchiveError  # noqa: F401
from actcd.client import AsyncClient, Client, Delete, Get, Key, Put, Transaction, Unavailable  # noqa: F401
from actcd.client.durations import wait_limit_s  # noqa: F401
from actcd.proto import rpc_pb2 as rpc  # noqa: F401
from actcd.testing import pytest_plugin

ABSENT = "unix:///absent"
REFUSED = (TypeError, ValueError)


def refused(text):
    """An error whose message has this text, which names the explicit form."""
    return SimpleNamespace(text=text)


ALL_KEYS = refused(r"'\0' and end='\0'")


def endpoints(*given, **options):
    return Client(*given, ordered=True, **options).endpoints


def checks(form=Client, **options):
    return form("https://a", **options)._caller.settings.verify


def client():
    """A call that is not refused raises Unavailable."""
    return Client(ABSENT, timeout=0)


def node_maker(binary):
    return pytest_plugin._node_maker(None, SimpleNamespace(etcd_binary=binary))


TABLE = {
    # The check of certificates.
    "checks(verify=None)": True,
    "checks(AsyncClient, verify=None)": True,
    "checks(verify='')": True,
    "checks(verify='false')": True,
    "checks(verify=False)": False,
    "checks(verify=0)": False,
    "checks(server_name=None)": True,
    "endpoints('a', verify=None)": ["https://a:2379"],
    "checks(ca='')": REFUSED,
    "checks(ca=b'')": REFUSED,
    "checks(cert='')": REFUSED,
    "checks(key='')": REFUSED,
    # Users.
    "checks(user='', password='secret')": REFUSED,
    "checks(user='ann', password=None)": REFUSED,
    "client().admin.add_user('ann', '')": refused("pass None"),
    "client().admin.change_password('ann', '')": refused("add_user"),
    "client().admin.change_password('ann', None)": refused("add_user"),
    "client().admin.add_user('ann', None)": Unavailable,
    "client().admin.grant_permission('role', 'read', '/a', end='')": REFUSED,
    "client().admin.grant_permission('role', 'read', '')": REFUSED,
    "client().admin.grant_permission('role', 'read', prefix=None)": REFUSED,
    "client().admin.revoke_permission('role', '/a', end=b'')": REFUSED,
    # The store.
    "endpoints(('a', 12379))": ["a:12379"],
    "endpoints(['a', '12379'])": ["a:12379"],
    "endpoints(('https://a', 12379))": ["https://a:12379"],
    "endpoints(('::1', 12379))": ["[::1]:12379"],
    "endpoints(('[::1]', 12379))": ["[::1]:12379"],
    "endpoints(('a', 'b'))": ["a:2379", "b:2379"],
    "endpoints(('a:1', ''))": ["a:1"],
    "endpoints(['a', ''])": ["a:2379"],
    "endpoints(('a', ''))": REFUSED,
    "endpoints(('a', None))": REFUSED,
    "endpoints(('', 12379))": REFUSED,
    "endpoints((None, 12379))": REFUSED,
    "endpoints(('a:1', 2))": REFUSED,
    "endpoints(('a,b', 2))": REFUSED,
    "endpoints(('a', 'b', 12379))": REFUSED,
    "endpoints([('a', 12379)])": REFUSED,
    "endpoints('a,12379')": REFUSED,
    "endpoints(12379)": REFUSED,
    "endpoints('12379')": REFUSED,
    "endpoints('a:')": REFUSED,
    "endpoints('a:None')": REFUSED,
    "endpoints('')": REFUSED,
    "endpoints([None])": REFUSED,
    "endpoints('a', namespace=None)": refused("namespace=''"),
    "client().admin.defragment(None)": REFUSED,
    "client().admin.defragment('')": REFUSED,
    # Deletions.
    "client().delete('/a', end='')": REFUSED,
    "client().txn(then=[Delete('/a', end=b'')])": REFUSED,
    "Delete('/a', end=None).request().range_end": b"",
    r"Delete('/a', end='\0').request().range_end": b"\0",
    "client().delete(prefix='')": ALL_KEYS,
    "client().admin.grant_permission('role', 'read', prefix=b'')": ALL_KEYS,
    "client().admin.revoke_permission('role', prefix='')": ALL_KEYS,
    "client().txn(then=[Delete(prefix=b'')])": ALL_KEYS,
    r"client().delete('\0', end='\0')": Unavailable,
    "client().delete(prefix='/')": Unavailable,
    "client().delete('')": REFUSED,
    "client().delete(None)": REFUSED,
    "client().delete(prefix=None)": REFUSED,
    "client().delete(('/a', '/b'))": REFUSED,
    "client().delete('/a', prefix='')": REFUSED,
    "client().queue('')": REFUSED,
    "client().queue(None)": REFUSED,
    "client().revoke_lease(None)": REFUSED,
    # Reads, watches and conditions.
    "Get('/a', end='').request()": refused("all later keys"),
    "client().count(prefix='')": Unavailable,
    "Key('/a').value > 100": refused("9 > 100"),
    "100 > Key('/a').value": refused("9 > 100"),
    "(Key('/a').value > '100').value": b"100",
    "(Key('/a').value == 100).value": b"100",
    "wait_limit_s(-1)": None,
    "wait_limit_s(-1.0)": -1.0,
    "wait_limit_s(-2)": -2,
    "client().range('/a', end='')": refused("all later keys"),
    "Key('/a', end='')": refused("all later keys"),
    "AsyncClient(ABSENT).watch('/a', end='')": refused("all later keys"),
    "bool(client().range(prefix='/a'))": refused("count"),
    "client().get('/a', local='false')": REFUSED,
    "client().txn(when=None)": REFUSED,
    "client().txn(when=[None])": REFUSED,
    # Writes and leases.
    "client().call('Put', rpc.PutRequest(), repeatable='false')": REFUSED,
    "client().stream('Put', rpc.PutRequest(), repeatable='false')": REFUSED,
    "client().put('/a', 1, lease=None)": Unavailable,
    "client().create('/a', 1, lease=None)": Unavailable,
    "Put('/a', lease=None).encoded().request_put.lease": 0,
    "Transaction(None).put('/a', 1, lease=None)": None,
    "client().put('/a', 1, lease='')": REFUSED,
    "client().put('/a', 1, ttl='')": REFUSED,
    "client().put('/a', None)": REFUSED,
    "client().put('/a', keep_value='false')": REFUSED,
    "client().admin.add_member('http://a:1', learner='false')": REFUSED,
    "client().keep_lease(None)": REFUSED,
    # Recipes.
    "client().lock('')": refused("name is empty"),
    "client().read_lock('')": refused("name is empty"),
    "client().semaphore('', 2)": refused("name is empty"),
    "client().election('')": refused("name is empty"),
    "client().double_barrier('', 2)": refused("name is empty"),
    "client().lock(None)": REFUSED,
    "client().lock('a', ttl=None).acquire()": REFUSED,
    "client().lock('a').acquire(1, blocking=None)": Unavailable,
    "client().lock('a').acquire(-1, blocking=False)": Unavailable,
    "client().lock('a').acquire(1, blocking=False)": REFUSED,
    "client().semaphore('a', '')": REFUSED,
    "client().cache('/a', wait=None)": Unavailable,
    "client().register('/a', wait='')": Unavailable,
    # Nodes, fixtures and archives.  renew() removes a node's directory.
    "actcd.Node('')": REFUSED,
    "testing.Node('')": REFUSED,
    "testing.ProcessNode(['etcd'], '')": REFUSED,
    "actcd.Node(settings={'data-dir': ''})": REFUSED,
    "actcd.Node(settings={'data-dir': None})": REFUSED,
    "actcd.Node(port='2379')": REFUSED,
    "testing.Node(data=None)": REFUSED,
    "testing.Node(data='')": OSError,
    "node_maker('')": pytest.UsageError,
    "Archive('')": ArchiveError,
    "Archive(None)": REFUSED,
}


@pytest.mark.parametrize(("call", "expected"), TABLE.items(), ids=TABLE)
def test_no_argument_is_misread(call, expected):
    if isinstance(expected, type | tuple):
        with pytest.raises(expected):
            eval(call)
    elif isinstance(expected, SimpleNamespace):
        with pytest.raises(REFUSED, match=re.escape(expected.text)):
            eval(call)
    else:
        assert eval(call) == expected
