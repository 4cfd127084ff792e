"""With a thread for each actor, no two actors reach the same mutable object, unless SHARED gives the reason.

sharing.py finds the objects, inside a running member.
"""

import json
import threading
from contextlib import closing
from http.client import HTTPConnection

import pytest

from actcd import Client, Node
from actcd.net.ports import reserve_port
from tests.e2e.process.sharing import Inspector, shared
from tests.e2e.seats import PATIENCE_S, Seats
from tests.support.pki import Authority
from tests.support.samples import sampled
from tests.support.sources import needs_sources

pytestmark = pytest.mark.e2e

SHARED = {
    "a pinned view's keys and rows, which ApplyActor copies before a change": {
        "BlockList",
        "Generation",
        "KeyIndex",
        "LayeredReader",
        "View",
    },
    "the history, which is only appended to, or replaced": {
        "RecordReader",
        "RecordSegment",
        "Replacements",
        "StagedRecords",
    },
    "caches, in which any value is right": {"AuthRules", "RecordCache"},
    "a view's state of the store, which never changes": {"Rows", "SnapshotHandle", "StoreSnapshot"},
    "flags and tables that change by single operations": {"OpenSnapshots", "Quotas", "Reads", "RefusalGauge"},
    "objects with a lock": {"ClientTls", "Future", "Passwords", "ReserveFile", "ServerTls"},
    "objects that never change once they are in use": {"PosixFileSystem", "_Context"},
}
"""Classes by reason. The parts of such an object are covered by its reason."""

CLOSED = {
    "the runtime, which any thread may call": {"ThreadActorSystem", "Ticker", "_ActorRun", "_Logger"},
    "the ways to an extension, which may block": {
        "Directory",
        "ExtensionDispatcher",
        "ExtensionHost",
        "ExtensionInfo",
        "ExtensionMailbox",
        "NodeApi",
    },
    "settings, whose dictionaries never change": {"Config", "Extension", "ExtensionRoutes", "ExtensionSpec"},
}
"""Like SHARED, but a way through one of these does not count as sharing the object behind it."""

OWNERS = {
    "Applier": ["ApplyActor"],
    "Lessor": ["LeaseActor"],
    "RaftNode": ["RaftActor"],
    "Store": ["ApplyActor"],
    "WatchHub": ["WatchActor"],
    "WriteAheadLog": ["WalActor"],
}
"""No other actor reaches these, not even through a listed object."""

OPTIONAL_ACTORS = {"CertificateActor", "CompactorActor", "InitialRootActor", "ReloadActor", "SeatActor", "Inspector"}


def names_in(*tables):
    return {name for table in tables for names in table.values() for name in names}


def without_reason(found):
    listed = names_in(SHARED, CLOSED)
    return {name: owners for name, owners in found.items() if name.partition(".")[0] not in listed}


def inspect(member):
    asked = {"closed": sorted(names_in(CLOSED)), "owned": sorted(OWNERS)}
    with closing(HTTPConnection(member.endpoint, timeout=PATIENCE_S)) as connection:
        connection.request("POST", "/sharing", json.dumps(asked), {"content-type": "application/json"})
        return json.load(connection.getresponse())


@pytest.mark.long
@pytest.mark.parametrize("engine", sampled(("grpcio", "native"), "grpcio"))
def test_the_actors_of_a_member_with_all_features_share_only_the_listed_objects(tmp_path, engine):
    authority = Authority(tmp_path)
    issued = authority.issue("member")
    tls = {"cert-file": str(issued.pem), "key-file": str(issued.key), "trusted-ca-file": str(authority.pem)}
    (tmp_path / "password").write_text("secret")
    settings = {
        "dispatcher": "threads",
        "engine": engine,
        "peer-transport-security": tls,
        "initial-root-password-file": str(tmp_path / "password"),
        "bcrypt-cost": 4,
        "auto-compaction-retention": "1h",
    }
    login = {"user": "root", "password": "secret", "timeout": PATIENCE_S, "connect_timeout": PATIENCE_S}
    with closing(Seats(tmp_path, settings, scheme="https")) as seats, reserve_port() as reserved:
        secure_url = f"https://127.0.0.1:{reserved.getsockname()[1]}"
        member = seats["a"]
        member.environment = {"ACTCD_PURE": "1"}
        member.settings["listen-client-urls"] = f"http://{member.endpoint},{secure_url}"
        member.settings["client-transport-security"] = tls
        member.settings["limits"] = [{"prefix": "/", "keys": 100}]
        member.settings["extensions"] = [{"actor": f"{Inspector.__module__}:Inspector"}]
        seats.write_list("abc")
        seats.launch("abc")
        member.wait_until_ready(PATIENCE_S)
        member.wait_for_log("started an extension")
        with (
            Client(member.endpoint, **login) as plain,
            Client(secure_url, ca=authority.pem, cert=issued.pem, key=issued.key, **login) as secure,
            secure.watch("/a") as watch,
        ):
            plain.put("/a", "1", ttl=600)
            watch.next()
            secure.get("/a")
            member.page("/metrics")
            found = inspect(member)
    assert set(found["actors"]) >= OPTIONAL_ACTORS
    assert without_reason(found["shared"]) == {}
    assert found["owners"] == OWNERS


@needs_sources
def test_two_nodes_in_one_program_share_only_the_file_system():
    def actor_of(ref):
        return ref._actor if hasattr(ref, "_actor") else ref._actor_weakref()  # from Pykka 4.5 on

    def actors_of(node):
        return [vars(actor_of(ref)) for ref in node._host._refs]

    with Node() as one, Node() as other:
        assert set(shared([actors_of(one), actors_of(other)], names_in(CLOSED))) == {"PosixFileSystem"}


def test_a_list_is_found_behind_a_tuple_and_a_closure_but_not_behind_a_thread():
    common, passed = [], []
    one = {"pair": (common, "text"), "own": [], "thread": threading.Thread(args=[passed])}
    other = {"function": lambda: common, "own": [], "passed": passed}
    assert list(shared([one, other]).values()) == [["dict", "dict"]]
