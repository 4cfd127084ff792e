"""Follows a program in this process, and shows the files that a kill or a power loss would leave at each moment.

Before each write, sync and change of names, the differences of the folder go into the model of power_loss.py.

LevelDB's own syncs are not observed. Its folder and its files count as synced, except its log, for which it guarantees
nothing. The folder of records beside them has only what was synced.
"""

import os
import shutil
from hashlib import sha256

from actcd.storage.leveldb import LevelDbBackend
from tests.support.power_loss import Move, Node, everything, half_of_the_contents, nothing, only_removals, write_image

_SYNCS = ("fsync", "fdatasync")
_CHANGES = ("pwrite", "ftruncate", "rename", "replace", "unlink", "rmdir", "mkdir")


class Moments:
    """Watches *folder*, and calls *look* with the name of each moment and a copy of its possible remains."""

    def __init__(self, folder, look, monkeypatch):
        self._count = 0
        self._folder = folder
        self._left = folder.with_name(f"{folder.name}.left")
        self._look = look
        self._nodes = {}
        """By inode."""
        self._contents = {}
        """The last seen contents of files, by node."""
        self._held = []
        """Open descriptors, so that no inode is reused."""
        self._seen = set()
        self._looking = False
        self._top = self._node(folder)
        self._notice_changes()
        for node in self._nodes.values():
            node.sync()
        for name in _SYNCS:
            monkeypatch.setattr(os, name, self._sync)
        for name in _CHANGES:
            monkeypatch.setattr(os, name, self._watched(getattr(os, name)))
        for name in ("write", "compact"):
            monkeypatch.setattr(LevelDbBackend, name, self._watched(getattr(LevelDbBackend, name)))

    def end(self):
        """Check all remains of the complete program, also those that an earlier moment has left. Then stop watching."""
        self._seen.clear()
        self._see()
        self._looking = True
        for descriptor in self._held:
            os.close(descriptor)

    def _watched(self, change):
        def watched(*args, **kwargs):
            if not self._looking:
                self._see()
            return change(*args, **kwargs)

        return watched

    def _sync(self, descriptor):
        """Record a sync, which needs no real disk here."""
        if not self._looking:
            self._see()
            if node := self._nodes.get(os.fstat(descriptor).st_ino):
                node.sync()

    def _node(self, path):
        inode = path.stat().st_ino
        if inode not in self._nodes:
            self._held.append(os.open(path, os.O_RDONLY))
            self._nodes[inode] = Node(is_folder=path.is_dir())
        return self._nodes[inode]

    def _notice_changes(self):
        nodes = {path: self._node(path) for path in (self._folder, *self._folder.rglob("*"))}
        below = {path: node for path, node in nodes.items() if node is not self._top}
        named = {node for path, node in below.items() if nodes[path.parent].entries.get(path.name) is not node}
        for path, node in nodes.items():
            if node.is_folder:
                _notice_names(node, {each.name: nodes[each] for each in nodes if each.parent == path}, named)
            else:
                content = path.read_bytes()
                _notice_content(node, self._contents.get(node, b""), content)
                self._contents[node] = content
        for path, node in nodes.items():
            is_leveldbs = path.with_name("CURRENT") in nodes and not node.is_folder and path.suffix != ".log"
            if is_leveldbs or path / "CURRENT" in nodes:
                node.sync()

    def _see(self):
        self._looking = True
        self._count += 1
        try:
            self._notice_changes()
            for survivors in (everything, nothing, half_of_the_contents, only_removals):
                write_image(self._top.image(survivors), self._left)
                content = _digest(self._left)
                if content not in self._seen:  # most moments leave the same files as an earlier one
                    self._seen.add(content)
                    self._look(f"moment {self._count}, where the disk keeps {survivors.__name__}", self._left)
                shutil.rmtree(self._left)
        finally:
            self._looking = False


def _notice_names(folder, entries, named):
    """Bring *folder* to these *entries*. The *named* nodes have just got a name, here or elsewhere."""
    for name, node in folder.entries.items():
        if name not in entries and node not in named:
            folder.name({name: None})
    names = [name for name in folder.entries | entries if folder.entries.get(name) is not entries.get(name)]
    if names:
        folder.name(Move({name: entries.get(name) for name in names}))


def _notice_content(file, old, new):
    if not old.startswith(new):
        at = len(old) if new.startswith(old) else 0
        file.changes.append((at, new[at:]))
    if len(new) < len(old):
        file.changes.append((len(new), None))


def _digest(folder):
    """Return a digest of everything that a start finds in *folder*."""
    digest = sha256()
    for path in sorted(folder.rglob("*")):
        digest.update(b"%b %d " % (bytes(path.relative_to(folder)), path.stat().st_size))
        digest.update(path.read_bytes() if path.is_file() else b"")
    return digest.digest()
