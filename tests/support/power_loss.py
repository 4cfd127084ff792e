"""The states in which a power loss can leave a folder, built from the system calls of a real process.

strace records the calls. A file keeps its synced contents, and any prefix of its later changes, the last of which may
be torn. A folder keeps its synced entries, and any subset of the later changes to them.
"""

import os
import re
import subprocess
from pathlib import Path

CALLS = "openat,write,pwrite64,ftruncate,fsync,fdatasync,?open,?rmdir," + ",".join(
    f"?{name},?{name}at" for name in ("mkdir", "rename", "link", "unlink")
)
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

    def write_image(self, path, random):
        durable, later = self.changes[: self.synced_count], self.changes[self.synced_count :]
        if self.is_folder:
            path.mkdir()
            share = random.choice((0, 0.5, 0.9, 1))
            entries = {}
            for changed in durable + [each for each in later if random.random() < share]:
                entries |= changed
            for name, node in entries.items():
                if node:
                    node.write_image(path / name, random)
            return
        kept = later[: random.choice((0, random.randint(0, len(later)), len(later) - 1, len(later)))]
        if kept and kept[-1][1] and random.random() < 0.2:
            kept[-1] = kept[-1][0], kept[-1][1][: random.randrange(len(kept[-1][1]))]
        with path.open("wb", buffering=0) as file:
            for at, data in durable + kept:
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
        self.printed = b""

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
                paths.append(Path(os.fsdecode(os.path.join(folder, _decoded(text)))))  # noqa: PTH118
        if call.startswith("open"):
            return self._opened(paths[0], "".join(each[3] for each in arguments), result)
        if paths:
            return self._renamed(call.removesuffix("at"), paths)
        descriptor = int(arguments[0][1])
        node, offset = self._open.get(descriptor, (None, 0))
        if descriptor == 1:
            self.printed += _decoded(arguments[1][0])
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

    def _opened(self, path, flags, descriptor):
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
        assert call != "rename" or source.parent == target.parent
        folder.name({source.name: None, target.name: node} if call == "rename" else {target.name: node})
        return True

    def _find(self, path):
        if not path.is_relative_to(self._root):
            return None
        node = self.top
        for name in path.relative_to(self._root).parts:
            node = node and node.entries.get(name)
        return node


def can_record():
    try:
        return not subprocess.run(["strace", "true"], capture_output=True, check=False).returncode
    except FileNotFoundError:
        return False


def record_calls(command, record):
    """Run *command*, and write its calls to the file *record*."""
    options = ["-f", "-qq", "-y", "-xx", "-s", "10000000", "-e", f"trace={CALLS}"]
    subprocess.run(["strace", *options, "-o", record, *command], check=True, stdout=subprocess.PIPE)


def _decoded(text):
    return bytes.fromhex(text.replace("\\x", "")) if text.startswith("\\x") else b""
