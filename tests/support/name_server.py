"""A name server for names that end in ``.test``, which can be silent, slow, or change its answers.

It replaces `socket.getaddrinfo`, because the system's resolver cannot be redirected without namespaces;
tests/e2e/process/test_real_names.py has the real one.  Its state is a file, so that child processes with its
`environment` see the same.
"""

import json
import os
import socket
import threading
import time
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace


class NameServer:
    def __init__(self, folder):
        folder.mkdir(parents=True, exist_ok=True)
        self._path = folder / "names.json"
        self._state = {"names": {}, "mood": "answers", "delay_s": 0}
        self._save()
        hook = f"import runpy\nrunpy.run_path({__file__!r})['install']({str(self._path)!r})\n"
        (folder / "sitecustomize.py").write_text(hook)
        self.environment = {"PYTHONPATH": os.pathsep.join(filter(None, [str(folder), os.environ.get("PYTHONPATH")]))}

    def publish(self, name, *addresses):
        """Give *name* these addresses, each an IP or IP:PORT.  Without any, it does not exist."""
        self._state["names"][name] = addresses
        self._save()

    def answer(self, delay_s=0):
        """Answer all questions, also the waiting ones."""
        self._save(mood="answers", delay_s=delay_s)

    def fall_silent(self):
        self._save(mood="silent")

    def fail(self):
        """Respond with SERVFAIL, which glibc can report as an unknown name."""
        self._save(mood="fails")

    def _save(self, **changes):
        self._state.update(changes)
        self._path.with_suffix(".new").write_text(json.dumps(self._state))
        self._path.with_suffix(".new").replace(self._path)

    @contextmanager
    def in_this_process(self):
        """Serve this process, which then knows no earlier answers."""
        from actcd.net import dns_query, lookups

        lookups._shared_question.cache_clear()
        original, records = install(self._path), dns_query.records
        try:
            yield self
        finally:
            self.fail()
            for thread in lookup_threads():
                thread.join()
            socket.getaddrinfo, dns_query.records = original, records


def lookup_threads():
    return [each for each in threading.enumerate() if each.name == "DNS lookup" and each.is_alive()]


def install(path):
    """Replace the resolver, and return the former one."""
    original, socket.getaddrinfo = socket.getaddrinfo, partial(_getaddrinfo, Path(path), socket.getaddrinfo)
    return original


def _getaddrinfo(path, original, host, port, *arguments, **options):
    if not str(host).endswith(".test") or options.get("flags", 0) & socket.AI_NUMERICHOST:
        return original(host, port, *arguments, **options)
    while (state := json.loads(path.read_text()))["mood"] == "silent":
        time.sleep(0.02)
    time.sleep(state["delay_s"])
    if state["mood"] == "fails" or not (addresses := state["names"].get(host)):
        from actcd.net import dns_query  # only now, because a program may have to import something else first

        dns_query.records = partial(_records, path)
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    parts = [address.partition(":") for address in addresses]
    return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (ip, int(own or port or 0))) for ip, _, own in parts]


def _records(path, name, kind):
    from actcd.net.dns_query import Unanswered

    if (state := json.loads(path.read_text()))["mood"] != "answers":
        raise Unanswered(f"lookup {name}: SERVFAIL")
    return [SimpleNamespace(address=each.partition(":")[0]) for each in state["names"].get(name, ()) if kind == "A"]
