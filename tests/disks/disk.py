"""A disk that decides the result of each call that calls.c reports. It runs on a thread of the sweep.

After a failed sync, Linux treats the unwritten pages as clean. So their old contents return, either at once or at the
next reboot, unless the program writes to these pages again.
"""

import errno
import os
import re
import socket
import stat
import struct
from collections import Counter
from contextlib import contextmanager, suppress
from threading import RLock, Thread
from typing import NamedTuple

PAGE = 4096
REPLIES = {"kill": -1, "short": -2, "torn": -3, "garbled": -4, "evicted": errno.ENOSPC}
"""The faults beside the names of errors. "evicted" is a failed sync whose pages leave the cache at once."""
BAD_PAGE = -5
VOLUME = "/volume"
"""This folder is another file system."""


def kind_of(path):
    """Return a path without its numbers and random parts."""
    path = re.sub(r"-[0-9a-f]{8}-[0-9a-f]{16}", "", path)
    return re.sub(r"[a-f]*[0-9][0-9a-f]*", "#", path).replace(" (deleted)", "")


class Point(NamedTuple):
    fault: str
    call: str
    kind: str
    number: int
    """Of the calls with this name on this kind of file, from 1."""

    def __str__(self):
        return " ".join(map(str, self))


class _File:
    """The contents on the disk of those pages that differ in the cache."""

    def __init__(self, link):
        self.descriptor = os.open(link, os.O_RDWR)  # so that its inode is not used again
        self.dirty, self.lost = {}, {}

    def write(self, offset, size):
        for at in range(offset - offset % PAGE, offset + size, PAGE):
            self.dirty.setdefault(at, self.lost.pop(at, None) or os.pread(self.descriptor, PAGE, at).ljust(PAGE, b"\0"))

    def truncate(self, size):
        self.dirty, self.lost = ({at: old for at, old in it.items() if at < size} for it in (self.dirty, self.lost))

    def evict(self):
        while self.lost:
            at, old = self.lost.popitem()
            os.pwrite(self.descriptor, old[: max(0, os.fstat(self.descriptor).st_size - at)], at)


class Disk:
    """The folder *root*."""

    def __init__(self, root):
        self.root, self.address = root, root.with_name("socket")
        self._lock, self._files = RLock(), {}
        self.reset()
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._listener.bind(str(self.address))
        self._listener.listen()
        Thread(target=self._serve, daemon=True).start()

    def reset(self):
        with self._lock:
            while self._files:
                os.close(self._files.popitem()[1].descriptor)
            self.counts, self.has_failed, self.is_dead = Counter(), False, False
            self._point, self._gate, self._bad_pages = None, None, {}

    @contextmanager
    def failing(self, point, gate=""):
        """Count the calls from the first one whose path contains *gate*, and let that of *point* fail."""
        self._point, self._gate = point, gate
        try:
            yield
        finally:
            self._gate = None

    def make_unreadable(self, path, offset):
        with self._lock:
            self._bad_pages[self._file(path)] = offset - offset % PAGE

    @property
    def has_lost_pages(self):
        with self._lock:
            return any(file.lost for file in self._files.values())

    def reboot(self):
        with self._lock:
            for file in self._files.values():
                file.evict()

    def _serve(self):
        while True:
            with self._listener.accept()[0] as link, self._lock, suppress(OSError):  # its process may have been killed
                if request := link.recv(8192).decode().replace(str(self.root), ""):
                    *texts, offset, size = request.split("\t")
                    link.send(struct.pack("l", self._reply(*texts, int(offset), int(size))))

    def _reply(self, call, path, source, link, offset, size):
        if self.is_dead and call in {"read", "write", "sync"}:
            return errno.EIO
        if source and source.startswith(VOLUME) != path.startswith(VOLUME):
            return errno.EXDEV
        fault = self._fault(call, kind_of(path) or "/")
        file = self._file(link) if call in {"read", "map", "write", "truncate", "sync"} else None
        if call in {"read", "map"} and offset - PAGE < self._bad_pages.get(file, -PAGE) < offset + size:
            return errno.EIO if call == "read" else BAD_PAGE - self._bad_pages[file]
        if file and call == "write" and not fault.isupper():
            file.write(offset, min(size, 1 << 20))  # sendfile asks for more than there is
        elif file and call == "truncate" and not fault:
            file.truncate(offset)
        elif file and call == "sync" and fault != "kill":
            file.lost, file.dirty = file.lost | (file.dirty if fault else {}), {}
            if fault == "evicted":
                file.evict()
        return REPLIES.get(fault) or getattr(errno, fault, 0)

    def _fault(self, call, kind):
        if self._gate is None or not (self.counts or self._gate in kind):
            return ""
        self.counts[call, kind] += 1
        if self._point is None or self._point[1:] != (call, kind, self.counts[call, kind]):
            return ""
        self.has_failed = True
        return self._point.fault

    def _file(self, link):
        found = os.stat(link)  # noqa: PTH116
        if stat.S_ISREG(found.st_mode) and found.st_ino not in self._files:
            self._files[found.st_ino] = _File(link)
        return self._files.get(found.st_ino)
