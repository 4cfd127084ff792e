"""The model of a power loss for real folders. memory_filesystem.py has the one for a disk in memory.

A file keeps its synced contents, and any prefix of its later changes, the last of which may be torn. A folder keeps its
synced entries, and any subset of the later changes to them.

An *image* is one such state. An extreme image keeps none of the unsynced changes, or all changes of one kind.
traced_calls.py fills the model from another process, and crash_points.py from this one.
"""

import os
from itertools import takewhile

_UNREAD = {"LOG", "LOG.old"}
"""LevelDB's messages for operators, which would only multiply the images."""


class Move(dict):
    """A change of a folder whose removed entries get another name in the same step. So it is no deletion."""


class Node:
    """A file or a folder: its changes in order, of which the first *synced_count* are durable."""

    def __init__(self, *, is_folder):
        self.is_folder = is_folder
        self.changes = []
        self.synced_count = 0
        self.entries = {}

    def name(self, changed):
        """Set or remove entries of a folder in one step."""
        self.changes.append(changed)
        self.entries = {name: node for name, node in {**self.entries, **changed}.items() if node}

    def sync(self):
        self.synced_count = len(self.changes)

    def image(self, survivors):
        """Return a folder as a dict, and a file as its changes. *survivors* selects among a node's unsynced changes."""
        changes = self.changes[: self.synced_count] + survivors(self, self.changes[self.synced_count :])
        if not self.is_folder:
            return changes
        entries = {name: node for changed in changes for name, node in changed.items()}
        return {name: node.image(survivors) for name, node in entries.items() if node and name not in _UNREAD}


def everything(_node, unsynced):
    """The state after a kill."""
    return unsynced


def nothing(_node, _unsynced):
    return []


def only_removals(node, unsynced):
    """Deletions and truncations survive, without the data that has made them safe."""
    if node.is_folder:
        return [changed for changed in unsynced if not any(changed.values()) and not isinstance(changed, Move)]
    return list(takewhile(lambda change: change[1] is None, unsynced))


def only_names(node, unsynced):
    return unsynced if node.is_folder else []


def only_contents(node, unsynced):
    return [] if node.is_folder else unsynced


def half_of_the_contents(node, unsynced):
    """Each file keeps the first half of its unsynced bytes."""
    if node.is_folder:
        return []
    kept, left_bytes = [], sum(len(data or b"") for _, data in unsynced) // 2
    for at, data in unsynced:
        if len(data or b"") > left_bytes:
            return [*kept, (at, data[:left_bytes])]
        kept.append((at, data))
        left_bytes -= len(data or b"")
    return kept


def at_random(random, node, unsynced):
    if node.is_folder:
        share = random.choice((0, 0.5, 0.9, 1))
        return [each for each in unsynced if random.random() < share]
    kept = unsynced[: random.choice((0, random.randint(0, len(unsynced)), len(unsynced) - 1, len(unsynced)))]
    if kept and kept[-1][1] and random.random() < 0.2:
        kept[-1] = kept[-1][0], kept[-1][1][: random.randrange(len(kept[-1][1]))]
    return kept


def write_image(image, path):
    if isinstance(image, dict):
        path.mkdir()
        for name, each in image.items():
            write_image(each, path / name)
        return
    with path.open("wb", buffering=0) as file:
        for at, data in image:
            if data is None:
                file.truncate(at)
            else:
                os.pwrite(file.fileno(), data, at)
