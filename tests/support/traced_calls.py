"""Records the system calls of a real process with strace, and replays them into the model of power_loss.py."""

import os
import re
import subprocess
from pathlib import Path

from tests.support.power_loss import Node

CALLS = "openat,write,pwrite64,ftruncate,fsync,fdatasync,?open,?rmdir," + ",".join(
    f"?{name},?{name}at" for name in ("mkdir", "rename", "link", "unlink")
)
HIDDEN_SYNCS = "io_uring_setup,io_setup"
"""These calls fail, because the record would lack the syncs that they allow. A member then syncs on a thread."""
_LINE = re.compile(r"(\d+) +(?:<\.\.\. \w+ resumed>)?(.*?)( <unfinished \.\.\.>)?")
_CALL = re.compile(r"(\w+)\((.*)\) += (\d+).*")
"""A call that has succeeded."""
_ARGUMENT = re.compile(r'"([^"]*)"|(\w+)<([^>]*)>(?:\(deleted\))?|([^, ]+)')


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
