"""Arguments that are None or empty because a variable is not set, texts for bools, and sequences for pairs.

None turns off a protection, widens a deletion, or chooses another store in silence.  An argument that equals its
documented default means what the manual says.
"""

from contextlib import suppress
from types import SimpleNamespace

import pytest

import actcd  # noqa: F401 - the table uses these names
from actcd import testing  # noqa: F401
from actcd.archive import Archive, ArchiveError  # noqa: F401
from actcd.client import AsyncClient, Client, Delete, Get, Key, Put, Transaction, Unavailable  # noqa: F401
from actcd.client.log import warn_once
from actcd.proto import rpc_pb2 as rpc  # noqa: F401
from actcd.testing import pytest_plugin

ABSENT = "unix:///absent"
REFUSED = (TypeError, ValueError)


def warns(text):
    return SimpleNamespace(warning=text)


def endpoints(*given, **options):
    return Client(*given, ordered=True, **options).endpoints


def checks(form=Client, **options):
    return form("https://a", **options)._caller.settings.verify


def client():
    """A call that is not refused raises Unavailable."""
    return Client(ABSENT, timeout=0)


def node_maker(binary):
    options = {"--etcd-binary": binary}
    return pytest_plugin._make_node(SimpleNamespace(config=SimpleNamespace(getoption=options.get)))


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
    "client().admin.add_user('ann', '')": warns("empty password"),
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
    "endpoints('a', namespace=None)": warns("all keys of the store"),
    "client().admin.defragment(None)": REFUSED,
    "client().admin.defragment('')": REFUSED,
    # Deletions.
    "client().delete('/a', end='')": REFUSED,
    "client().txn(then=[Delete('/a', end=b'')])": REFUSED,
    "Delete('/a', end=None).request().range_end": b"",
    r"Delete('/a', end='\0').request().range_end": b"\0",
    "client().delete(prefix='')": warns("all keys"),
    "client().admin.grant_permission('role', 'read', prefix=b'')": warns("all keys"),
    "Delete(prefix='').request() == Delete('\\0', end='\\0').request()": True,
    "client().delete('')": REFUSED,
    "client().delete(None)": REFUSED,
    "client().delete(prefix=None)": REFUSED,
    "client().delete(('/a', '/b'))": REFUSED,
    "client().delete('/a', prefix='')": REFUSED,
    "client().queue('')": REFUSED,
    "client().queue(None)": REFUSED,
    "client().revoke_lease(None)": REFUSED,
    # Reads, watches and conditions.
    "Get('/a', end='').request().range_end": b"\0",
    "client().range('/a', end='')": warns("all later keys"),
    "Key('/a', end='')": warns("all later keys"),
    "AsyncClient(ABSENT).watch('/a', end='')": warns("all later keys"),
    "bool(client().range(prefix='/a'))": warns("always true"),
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
    "client().lock('')": warns("empty name"),
    "client().read_lock('')": warns("empty name"),
    "client().semaphore('', 2)": warns("empty name"),
    "client().election('')": warns("empty name"),
    "client().double_barrier('', 2)": warns("empty name"),
    "client().lock(None)": REFUSED,
    "client().lock('a', ttl=None).acquire()": REFUSED,
    "client().lock('a').acquire(1, blocking=None)": Unavailable,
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
def test_no_argument_is_misread(call, expected, caplog):
    warn_once.cache_clear()
    if isinstance(expected, type | tuple):
        with pytest.raises(expected):
            eval(call)
    elif isinstance(expected, SimpleNamespace):
        with suppress(Unavailable):
            eval(call)
        assert expected.warning in caplog.text
    else:
        assert eval(call) == expected
