"""The states in which a power loss can leave a folder, built from the system calls of a real process.

strace records the calls. A file keeps its synced contents, and any prefix of its later changes, the last of which may
be torn. A folder keeps its synced entries, and any subset of the later changes to them.

An *image* is one such state. An extreme image keeps none of the unsynced changes, or all changes of one kind.
"""

import os
import re
import subprocess
from itertools import takewhile
from pathlib import Path

CALLS = "openat,write,pwrite64,ftruncate,fsync,fdatasync,?open,?rmdir," + ",".join(
    f"?{name},?{name}at" for name in ("mkdir", "rename", "link", "unlink")
)
HIDDEN_SYNCS = "io_uring_setup,io_setup"
"""These calls fail, because the record would lack the syncs that they allow. A member then syncs on a thread."""
_UNREAD = {"LOG", "LOG.old"}
"""LevelDB's messages for operators, which would only multiply the images."""
_LINE = re.compile(r"(\d+) +(?:<\.\.\. \w+ resumed>)?(.*?)( <unfinished \.\.\.>)?")
_CALL = re.compile(r"(\w+)\((.*)\) += (\d+).*")
"""A call that has succeeded."""
_ARGUMENT = re.compile(r'"([^"]*)"|(\w+)<([^>]*)>(?:\(deleted\))?|([^, ]+)')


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
        return [changed for changed in unsynced if not any(changed.values())]
    return list(takewhile(lambda change: change[1] is None, unsynced))


def only_names(node, unsynced):
    return unsynced if node.is_folder else []


def only_contents(node, unsynced):
    return [] if node.is_folder else unsynced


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


class Disk:
    """The folder *root*, which is empty at first, as the recorded calls change it."""

    def __init__(self, root):
        self._root = root
        self.top = Node(is_folder=True)
        self._open = {}
        """Node and offset by descriptor."""
        self._links = {}
        """The targets of the links in /proc/self/fd."""
        self._printed = b"0 "

    @property
    def promised(self):
        """The last number that the process has passed to promise()."""
        return int(self._printed.split()[-1])

    def images(self, record, *all_survivors):
        """Return each distinct image of all moments, with the last promise at which a power loss could leave it."""
        images, promises = [], {}
        for _ in self.replay(record):
            for survivors in all_survivors:
                if (image := self.top.image(survivors)) not in images:
                    images.append(image)
                promises[images.index(image)] = self.promised
        return [(images[at], promised) for at, promised in promises.items()]

    def replay(self, record):
        """Yield the name of each call after applying it. A sync covers the changes that ended before it began."""
        begun = {}
        for line in record.read_text().splitlines():
            thread, text, is_unfinished = _LINE.fullmatch(line).groups()
            start, counts = begun.pop(thread, None) or ("", self._change_counts())
            if is_unfinished:
                begun[thread] = text, counts
            elif (call := _CALL.fullmatch(start + text)) and self._apply(
                call[1], _ARGUMENT.findall(call[2]), int(call[3]), counts
            ):
                yield call[1]

    def _change_counts(self):
        return {node: len(node.changes) for node, _ in self._open.values() if node}

    def _apply(self, call, arguments, result, counts):
        paths, folder = [], b""
        for text, _, place, _ in arguments:
            folder = _decoded(place) or folder
            if text and "write" not in call:
                paths.append(self._resolved(Path(os.fsdecode(folder), os.fsdecode(_decoded(text)))))
        if call.startswith("open"):
            return self._opened(paths[0], "".join(each[3] for each in arguments), result)
        if paths:
            return self._renamed(call.removesuffix("at"), paths)
        descriptor = int(arguments[0][1])
        node, offset = self._open.get(descriptor, (None, 0))
        if descriptor == 1:
            self._printed += _decoded(arguments[1][0])
        elif node is None or not Path(os.fsdecode(folder)).is_relative_to(self._root):
            return False
        elif call == "write":
            node.changes.append((offset, _decoded(arguments[1][0])[:result]))
            self._open[descriptor] = node, offset + result
        elif call == "pwrite64":
            node.changes.append((int(arguments[3][3]), _decoded(arguments[1][0])[:result]))
        elif call == "ftruncate":
            node.changes.append((int(arguments[1][3]), None))
        else:
            node.synced_count = max(node.synced_count, counts.get(node, 0))
        return True

    def _resolved(self, path):
        return self._links.get(path) or self._links.get(path.parent, path.parent) / path.name

    def _opened(self, path, flags, descriptor):
        self._links[Path(f"/proc/self/fd/{descriptor}")] = path
        node = self._find(path)
        is_created = node is None and "O_CREAT" in flags and path.is_relative_to(self._root)
        if is_created:
            node = Node(is_folder=False)
            self._find(path.parent).name({path.name: node})
        elif node and "O_TRUNC" in flags:
            node.changes.append((0, None))
        self._open[descriptor] = node, 0
        return is_created

    def _renamed(self, call, paths):
        source, target = paths[0], paths[-1]
        folder = self._find(target.parent)
        if folder is None:
            return False
        node = Node(is_folder=True) if call == "mkdir" else self._find(source) if len(paths) == 2 else None
        if call == "rename" and source.parent == target.parent:
            folder.name({source.name: None, target.name: node})
            return True
        folder.name({target.name: node})
        if call == "rename":  # each of the two folders may lose its change
            self._find(source.parent).name({source.name: None})
        return True

    def _find(self, path):
        if not path.is_relative_to(self._root):
            return None
        node = self.top
        for name in path.relative_to(self._root).parts:
            node = node and node.entries.get(name)
        return node


def promise(number):
    """In the recorded process: state that everything up to *number* is durable."""
    os.write(1, b"%d " % number)


def can_record():
    try:
        return not subprocess.run(["strace", "true"], capture_output=True, check=False).returncode
    except FileNotFoundError:
        return False


def record_calls(command, record):
    """Run *command*, and write its calls to the file *record*."""
    options = ["-f", "-qq", "-y", "-xx", "-s", "10000000", "--seccomp-bpf"]
    options += ["-e", f"trace={CALLS},{HIDDEN_SYNCS}", "-e", f"inject={HIDDEN_SYNCS}:error=ENOSYS"]
    subprocess.run(["strace", *options, "-o", record, *command], check=True, stdout=subprocess.PIPE)


def _decoded(text):
    return bytes.fromhex(text.replace("\\x", "")) if text.startswith("\\x") else b""
