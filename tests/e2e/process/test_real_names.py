"""Names and addresses with the real C library, each case on a host of its own that has only loopback."""

import os
import platform
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from actcd import Client
from actcd.net import dialing
from actcd.net.dns_srv import lookup_srv
from tests.e2e.harness import ROOT, Server, actcd, running_together
from tests.support.dns_server import FAILS, SILENT, serving
from tests.support.namespaces import namespace

pytestmark = pytest.mark.e2e


def on_own_host(case, folder, *arguments):
    """Call the function *case* in new namespaces, where the files of *folder* replace those of /etc."""
    command = namespace("--net", "--mount")
    if platform.libc_ver()[0] != "glibc" or not shutil.which("ip"):
        pytest.skip("needs namespaces, glibc and iproute2")
    mounts = "".join(
        f"mount --bind {path} /etc/{path.name} && " for path in (*folder.glob("*.conf"), *folder.glob("hosts"))
    )
    code = f"import sys, {__name__} as tests; tests.{case.__name__}(*sys.argv[1:])"
    shell = ["sh", "-c", f'{mounts}ip link set lo up && exec "$@"', "sh"]
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    subprocess.run([*command, *shell, sys.executable, "-c", code, *arguments], cwd=ROOT, env=environment, check=True)


def found(name):
    with dialing.look_up(name, 1) as lookup:
        lookup.wait(120)
        return sorted(address[4][0] for address in lookup.result())


def outlast(failure):
    zone = {"a.test": [], "a.test A": ["127.0.0.7"], "a.test AAAA": ["fd00::7"]}
    with serving(zone, 53):
        both = found("a.test")
        assert both == ["127.0.0.7", "fd00::7"]
        for ipv4, ipv6 in ((failure, failure), (failure, []), (failure, ["fd00::7"]), (["127.0.0.7"], failure)):
            zone |= {"a.test A": ipv4, "a.test AAAA": ipv6}
            assert found("a.test") == both, (ipv4, ipv6)
        zone["a.test AAAA"] = []
        assert found("a.test") == ["127.0.0.7"]
        zone.clear()
        for answer in (None, failure):
            zone["a.test"] = answer
            with pytest.raises(socket.gaierror):
                found("a.test")


@pytest.mark.parametrize("sources", ["files dns", "files dns files"])
@pytest.mark.parametrize("failure", [FAILS, pytest.param(SILENT, marks=pytest.mark.extended)])
def test_addresses_outlast_each_failure_until_the_name_is_gone(tmp_path, sources, failure):
    """Glibc reports the result of the last source.  On Red Hat's systems that is myhostname, with the same effect."""
    (tmp_path / "nsswitch.conf").write_text(f"hosts: {sources}\n")
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch .\noptions timeout:1 attempts:1\n")
    on_own_host(outlast, tmp_path, failure)


def forget():
    hosts, zone = Path("/etc/hosts"), {"a.test A": ["127.0.0.7"], "a.test AAAA": ["fd00::7"], "a.test.corp": FAILS}
    with serving(zone, 53):
        assert found("a.test") == ["127.0.0.7", "fd00::7"]
        hosts.write_text("127.0.0.7 b A.test\n")
        assert found("a.test") == ["127.0.0.7"]
        healthy, zone["a.test"] = {name: zone.pop(name) for name in ("a.test A", "a.test AAAA")}, FAILS
        hosts.write_text("127.0.0.7 b # a.test\n")
        with pytest.raises(socket.gaierror):
            found("a.test")
        zone |= healthy
        assert found("a.test") == ["127.0.0.7", "fd00::7"]
        zone.clear()
        zone["a.test.corp"] = FAILS
        with pytest.raises(socket.gaierror):
            found("a.test")


def test_neither_a_failing_search_domain_nor_dns_overrules_the_source_of_an_address(tmp_path):
    (tmp_path / "hosts").touch()
    (tmp_path / "nsswitch.conf").write_text("hosts: files dns files\n")
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch corp\noptions timeout:1 attempts:1\n")
    on_own_host(forget, tmp_path)


def search():
    """Each name has an address and an SRV record that show which one was found."""
    for settings in ("", "options ndots:5"):
        Path("/etc/resolv.conf").write_bytes(b"# B\xfcro\nnameserver a.test\nsearch one two\n" + settings.encode())
        for first in (None, [], FAILS):
            zone = {"_a._tcp.test.one": first}
            for number, name in enumerate(("_a._tcp.test", "_a._tcp.test.two"), 1):
                zone |= {f"{name} A": [f"127.0.0.{number}"], f"{name} SRV": [f"0 0 {number} a."]}
            with serving(zone, 53):
                assert f"127.0.0.{lookup_srv('a', 'test')[0].port}" == socket.gethostbyname("_a._tcp.test")


def test_srv_records_are_searched_in_the_order_of_the_c_library(tmp_path):
    (tmp_path / "nsswitch.conf").write_text("hosts: dns\n")
    (tmp_path / "resolv.conf").touch()
    on_own_host(search, tmp_path)


def meet(folder):
    subprocess.run(["ip", "address", "add", "fe80::1/64", "dev", "lo", "nodad"], check=True)
    members = [Server(actcd(), Path(folder, name), name=name) for name in "ab"]
    url = "http://[fe80::1%25lo]:{}".format
    for member in members:
        member.settings = {
            "listen-client-urls": f"http://[::]:{member.client_port}",
            "listen-peer-urls": f"http://[::]:{member.peer_port}",
            "advertise-client-urls": url(member.client_port),
            "initial-advertise-peer-urls": url(member.peer_port),
            "initial-cluster": ",".join(f"{each.name}={url(each.peer_port)}" for each in members),
            "feature-gates": "SetMemberLocalAddr=true",
        }
    with running_together(*members), Client(url(members[0].client_port), timeout=60) as client:
        client.sync_endpoints()
        assert client.put("a", "b")


def test_members_and_clients_reach_urls_with_the_zone_of_an_ipv6_address(tmp_path):
    if not Path("/proc/net/if_inet6").exists():
        pytest.skip("needs IPv6")
    on_own_host(meet, tmp_path, tmp_path)
