"""Machines in network namespaces, with disks and links that fall ill on demand.

A Disk is a FUSE file system that delays its answers, which works for any way to sync.  As a volume, it holds only an
image with a real ext4, so the kernel decides which calls block.  Links is a router that delays, limits and drops IP
packets.  Each is a process (devices.py).
"""

import ctypes
import fcntl
import json
import os
import struct
import subprocess
import sys
from pathlib import Path

from tests.measured_faults import devices
from tests.measured_faults.devices import LIBC


def run(*words):
    subprocess.run([str(word) for word in words], check=True, stdout=subprocess.DEVNULL)


def enter_namespaces():
    """Start this program again with a network, mounts and processes of its own.  All of them end with it."""
    if os.getpid() != 1 or not os.environ.pop("SICK_INSIDE", ""):
        kept = {k: v for k, v in os.environ.items() if not k.lower().endswith("_proxy") and not k.startswith("ETCD_")}
        flags = ["--net", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvpe("unshare", ["unshare", *flags, sys.executable, *sys.orig_argv[1:]], {**kept, "SICK_INSIDE": "1"})
    run("ip", "link", "set", "lo", "up")
    for name, value in {"ip_forward": 1, "conf/all/rp_filter": 0, "conf/default/rp_filter": 0}.items():
        Path("/proc/sys/net/ipv4", name).write_text(str(value))


def machine(number):
    """Create a network namespace.  Return its address, and the words that run a command in it."""
    holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep 600"], stdout=subprocess.PIPE)
    holder.stdout.readline()
    inside, net, wire = ["nsenter", f"--net=/proc/{holder.pid}/ns/net"], f"10.99.{number}", f"wire{number}"
    here = f"link add {wire} type veth peer name eth0 netns {holder.pid}\n"
    here += f"addr add {net}.1/24 dev {wire}\nlink set {wire} up\n"
    there = f"link set lo up\naddr add {net}.2/24 dev eth0\nlink set eth0 up\nroute add default via {net}.1\n"
    subprocess.run(["ip", "-batch", "-"], input=here, text=True, check=True)
    subprocess.run([*inside, "ip", "-batch", "-"], input=there, text=True, check=True)
    return f"{net}.2", inside


class _Remote:
    def _start(self, kind, descriptor, *words):
        # Mounts of its own, so that its end never has to wait for a volume that it serves.
        command = [
            "unshare",
            "--mount",
            sys.executable,
            "-BSP",
            devices.__file__,
            kind,
            str(descriptor),
            *map(str, words),
        ]
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=[descriptor],
            bufsize=0,
            start_new_session=True,
        )
        os.close(descriptor)
        self._order(None)

    def _order(self, settings):
        self._process.stdin.write(json.dumps(settings).encode() + b"\n")
        return json.loads(self._process.stdout.readline())

    def counts(self):
        return self._order(None)


class Disk(_Remote):
    def __init__(self, folder, volume=False):
        behind, self.path = folder / "behind", folder / "fuse"
        behind.mkdir()
        self.path.mkdir()
        device = os.open("/dev/fuse", os.O_RDWR)
        if LIBC.mount(b"sick", bytes(self.path), b"fuse", 0, b"fd=%d,rootmode=40000,user_id=0,group_id=0" % device):
            raise OSError(ctypes.get_errno(), "cannot mount a FUSE file system")
        self._start("disk", device, behind)
        if volume:
            run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", "-N", "4096", behind / "image", "4G")
            image, self.path = self.path / "image", folder / "ext4"
            self.path.mkdir()
            run("mount", "-o", "loop", image, self.path)

    def set(self, **settings):
        """sync_s: of each sync.  iops, bytes_per_s: of reads and writes.  hangs: of "sync", "read", "write"."""
        self._order(settings)


class Links(_Remote):
    def __init__(self):
        device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(device, 0x400454CA, struct.pack("16sH22x", b"sick", 0x1001))  # TUNSETIFF: IP packets, no header
        run("ip", "link", "set", "sick", "txqueuelen", "10000", "up")
        run("ip", "route", "add", "default", "dev", "sick", "table", "7")
        self._start("links", device)
        self._diverted = set()

    def set(self, pairs, **settings):
        """For packets between these (from, to): delay_s, bytes_per_s, loss (0 to 1).  None: heal."""
        self._order({f"{a.address} {b.address}": settings for a, b in pairs})
        rules = {f"rule add iif wire{a.number} to {b.address} table 7\n" for a, b in pairs} - self._diverted
        if rules:
            self._diverted |= rules
            subprocess.run(["ip", "-batch", "-"], input="".join(rules), text=True, check=True)


def evict(pid, folder):
    """Take the files below *folder* out of the page cache, also those that *pid* has mapped."""
    for last in (False, True):
        for path in folder.rglob("*"):
            try:
                descriptor = os.open(path, os.O_RDONLY)
            except FileNotFoundError:
                continue
            os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED) if last else os.fsync(descriptor)
            os.close(descriptor)
        if not last:
            process = LIBC.syscall(434, pid, 0)  # pidfd_open, which some builds of Python lack
            for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
                if str(folder) in line:
                    low, high = (int(x, 16) for x in line.split()[0].split("-"))
                    span = struct.pack("QQ", low, min(high - low, 1 << 30))
                    LIBC.syscall(440, process, span, ctypes.c_size_t(1), 21, 0)  # process_madvise, MADV_PAGEOUT
            os.close(process)
