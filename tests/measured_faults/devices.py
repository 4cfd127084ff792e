"""The processes behind the disks and links of machines.py.  Each reads its settings as lines of JSON."""

import ctypes
import errno
import heapq
import itertools
import json
import os
import random
import select
import socket
import stat
import struct
import sys
import time
from pathlib import Path
from typing import ClassVar

LIBC = ctypes.CDLL(None, use_errno=True)


class _Server:
    """Reads from a device, and writes to it later."""

    def __init__(self, device):
        self.device = device
        self.due = []  # a heap of (time, serial number, data to write)
        self.serial = itertools.count()
        self.settings = {}
        self.counts = {}

    def later(self, when, data):
        heapq.heappush(self.due, (when, next(self.serial), data))

    def count(self, name, amount=1):
        self.counts[name] = self.counts.get(name, 0) + amount

    def serve(self):
        buffer = memoryview(bytearray(1 << 19))
        os.set_blocking(self.device, False)
        while True:
            wait = max(0, self.due[0][0] - time.monotonic()) if self.due else None
            ready = select.select([0, self.device], [], [], wait)[0]
            if 0 in ready:
                if not (line := sys.stdin.readline()):
                    return
                if (settings := json.loads(line)) is not None:
                    self.change(settings)
                os.write(1, json.dumps(self.counts).encode() + b"\n")
            try:
                if self.device in ready:
                    self.take(bytes(buffer[: os.readv(self.device, [buffer])]))
                while self.due and self.due[0][0] <= time.monotonic():
                    os.write(self.device, heapq.heappop(self.due)[2])
            except FileNotFoundError, BlockingIOError:
                pass  # the request was withdrawn
            except OSError as error:
                if error.errno in (errno.ENODEV, errno.ECONNABORTED):
                    return  # unmounted
                raise


class _Router(_Server):
    QUEUE_S = 0.1

    def change(self, settings):
        self.settings.update(settings)

    def take(self, packet):
        pair, now = f"{socket.inet_ntoa(packet[12:16])} {socket.inet_ntoa(packet[16:20])}", time.monotonic()
        link = self.settings.get(pair)
        if link is None or random.random() < link.get("loss", 0) or link.get("free", 0) > now + self.QUEUE_S:
            return
        link["free"] = max(now, link.get("free", 0)) + len(packet) / link.get("bytes_per_s", 1e12)
        self.count(pair, len(packet))
        if packet[9] == socket.IPPROTO_TCP and packet[33] & 0x12 == 0x02:
            self.count("connections")
        self.later(link["free"] + link.get("delay_s", 0), packet)


class _FileSystem(_Server):
    """Speaks version 7.26 of the kernel's protocol (linux/fuse.h).  A node's number is that of its inode behind."""

    OPERATIONS: ClassVar = {
        1: "lookup",
        3: "getattr",
        4: "setattr",
        9: "mkdir",
        10: "unlink",
        11: "rmdir",
        12: "rename",
        13: "link",
        14: "open",
        15: "read",
        16: "write",
        17: "statfs",
        18: "nothing",
        20: "sync",
        26: "init",
        27: "opendir",
        28: "readdir",
        29: "releasedir",
        30: "sync",
        35: "create",
        43: "fallocate",
    }
    UNANSWERED: ClassVar = {2, 36, 42}

    def __init__(self, device, folder):
        super().__init__(device)
        self.nodes = {1: os.open(folder, os.O_RDONLY)}  # descriptors by node
        self.listings = {}  # the entries of open folders, by handle
        self.held = []  # the responses to operations that hang
        self.free = 0  # the time at which all reads and writes so far have ended

    def change(self, settings):
        self.settings = settings
        while self.held:
            self.later(0, self.held.pop(0))

    def take(self, request):
        _, code, unique, node = struct.unpack_from("IIQQ", request)
        if code in self.UNANSWERED:
            return
        name, body, error, when = self.OPERATIONS.get(code), b"", errno.ENOSYS, 0
        try:
            if name:
                body, error = getattr(self, name)(self.nodes.get(node), request[40:]) or b"", 0
        except OSError as failure:
            error = failure.errno
        if name == "sync":
            when = time.monotonic() + self.settings.get("sync_s", 0)
        elif name in ("read", "write"):
            (size,) = struct.unpack_from("I", request, 56)
            self.count(name + "_bytes", size)
            cost = max(1 / self.settings.get("iops", 1e12), size / self.settings.get("bytes_per_s", 1e15))
            when = self.free = max(self.free, time.monotonic()) + cost
        answer = struct.pack("IiQ", 16 + len(body), -error, unique) + body
        self.held.append(answer) if name in self.settings.get("hangs", ()) else self.later(when, answer)

    def attributes(self, s):
        times = [int(s.st_mtime)] * 3
        return struct.pack(
            "6Q10I", s.st_ino, s.st_size, s.st_blocks, *times, 0, 0, 0, s.st_mode, s.st_nlink, 0, 0, 0, 4096, 0
        )

    def init(self, _, body):
        return struct.pack("4I2H2I36x", 7, 26, 1 << 17, 1 | 1 << 5, 16, 12, 1 << 18, 1)  # parallel reads, large writes

    def lookup(self, folder, body):
        name = body.split(b"\0")[0]
        found = os.stat(name, dir_fd=folder)
        if found.st_ino not in self.nodes:
            self.nodes[found.st_ino] = os.open(
                name, os.O_RDONLY if stat.S_ISDIR(found.st_mode) else os.O_RDWR, dir_fd=folder
            )
        return struct.pack("4Q2I", found.st_ino, 0, 60, 60, 0, 0) + self.attributes(found)

    def getattr(self, node, _):
        return struct.pack("QII", 60, 0, 0) + self.attributes(os.fstat(node))

    def setattr(self, node, body):
        valid, size, mode = struct.unpack_from("I12xQ44xI", body)
        if valid & 1:
            os.fchmod(node, stat.S_IMODE(mode))
        if valid & 8:
            os.ftruncate(node, size)
        return self.getattr(node, b"")

    def mkdir(self, folder, body):
        os.mkdir(body[8:-1], struct.unpack_from("I", body)[0], dir_fd=folder)
        return self.lookup(folder, body[8:])

    def create(self, folder, body):
        os.close(os.open(body[16:-1], os.O_CREAT | os.O_RDWR, 0o600, dir_fd=folder))
        return self.lookup(folder, body[16:]) + struct.pack("QII", 0, 2, 0)

    def open(self, node, _):
        is_image = Path(f"/proc/self/fd/{node}").readlink().name == "image"
        return struct.pack("QII", 0, 1 if is_image else 2, 0)  # an image has no cache of its own; others keep theirs

    def unlink(self, folder, body):
        os.unlink(body[:-1], dir_fd=folder)

    def rmdir(self, folder, body):
        os.rmdir(body[:-1], dir_fd=folder)

    def rename(self, folder, body):
        os.rename(
            *body[8:].split(b"\0")[:2], src_dir_fd=folder, dst_dir_fd=self.nodes[struct.unpack_from("Q", body)[0]]
        )

    def link(self, folder, body):
        os.link(f"/proc/self/fd/{self.nodes[struct.unpack_from('Q', body)[0]]}", body[8:-1], dst_dir_fd=folder)
        return self.lookup(folder, body[8:])

    def read(self, node, body):
        _, offset, size = struct.unpack_from("QQI", body)
        return os.pread(node, size, offset)

    def write(self, node, body):
        return struct.pack("II", os.pwrite(node, body[40:], struct.unpack_from("QQ", body)[1]), 0)

    def fallocate(self, node, body):
        _, offset, size, mode = struct.unpack_from("QQQI", body)
        if mode & 0x12:  # a hole, or zeros
            LIBC.fallocate(node, 3, ctypes.c_int64(offset), ctypes.c_int64(size))
        elif not mode and os.fstat(node).st_size < offset + size:
            os.ftruncate(node, offset + size)

    def statfs(self, node, _):
        return struct.pack("5Q4I24x", *[1 << 22] * 5, 4096, 255, 4096, 0)

    def opendir(self, folder, _):
        handle = next(self.serial)
        self.listings[handle] = [(e.name.encode(), e.inode(), 4 if e.is_dir() else 8) for e in os.scandir(folder)]
        return struct.pack("QII", handle, 0, 0)

    def readdir(self, _, body):
        (handle, offset, size), listed = struct.unpack_from("QQI", body), b""
        for after, (name, inode, kind) in enumerate(self.listings[handle][offset:], offset + 1):
            entry = struct.pack("QQII", inode, after, len(name), kind) + name + bytes(-len(name) % 8)
            if len(listed + entry) > size:
                break
            listed += entry
        return listed

    def releasedir(self, _, body):
        del self.listings[struct.unpack_from("Q", body)[0]]

    def nothing(self, *_):
        pass

    sync = nothing


if __name__ == "__main__":
    {"disk": _FileSystem, "links": _Router}[sys.argv[1]](int(sys.argv[2]), *sys.argv[3:]).serve()
