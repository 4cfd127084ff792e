"""The program actcd with a thread that reports on its objects: `python -P probe.py ARGUMENTS`.

The thread answers one word on each connection to the port AGE_PROBE_PORT, in JSON. This file imports nothing from the
tests, so that the Python of an earlier release can run it.
"""

import asyncio
import gc
import json
import os
import socket
import sys
import threading
import time
from collections import Counter
from itertools import chain, starmap
from types import FrameType, FunctionType, MethodType


def name_of(thing):
    if isinstance(thing, FrameType):
        return f"frame {thing.f_code.co_qualname}"
    return thing.__qualname__ if isinstance(thing, FunctionType | MethodType) else type(thing).__qualname__


def on_cycles(garbage):
    """Return *garbage* without the objects that only hang from a cycle."""
    targets = {id(each): {id(target) for target in gc.get_referents(each)} for each in garbage}
    while leaves := [key for key, found in targets.items() if targets.keys().isdisjoint(found)]:
        for key in leaves:
            del targets[key]
    return [each for each in garbage if id(each) in targets]


def all_types():
    """Return the type of each object, without a switch of threads.

    A thread that is building a tuple would fail while the list of all objects refers to it.
    """
    gc.disable()
    types = list(map(type, chain.from_iterable(starmap(gc.get_objects, [()]))))
    gc.enable()
    return types


class Probe:
    def __init__(self):
        self._began_s = self._pause_s = 0.0

    def time_collection(self, phase, _info):
        if phase == "start":
            self._began_s = time.thread_time()
        else:
            self._pause_s = max(self._pause_s, time.thread_time() - self._began_s)

    def timed(self, run_callback):
        def run(handle):
            began_s = time.thread_time()
            run_callback(handle)
            self._pause_s = max(self._pause_s, time.thread_time() - began_s)

        return run

    def garbage(self):
        """Turn the collector off, and count the objects on cycles that became unreachable since the last call."""
        gc.disable()
        gc.set_debug(gc.DEBUG_SAVEALL)
        gc.collect()
        found = Counter(map(name_of, on_cycles(gc.garbage)))
        gc.set_debug(0)
        gc.garbage.clear()
        gc.collect()
        gc.set_debug(gc.DEBUG_SAVEALL)  # for a collection that the program starts itself
        return found

    def census(self):
        """Count the objects. The pause is the processor time of the longest callback or collection since last time."""
        pause_s, self._pause_s = self._pause_s, 0.0
        objects = Counter()
        for kind, count in Counter(all_types()).items():
            objects[kind.__qualname__] += count
        collected = gc.get_stats()[2]["collected"]
        return {"objects": objects, "collected": collected, "blocks": sys.getallocatedblocks(), "pause_s": pause_s}

    def members(self):
        """Count the members in memory by their Applier, including frozen ones. No collection runs for this."""
        gc.unfreeze()
        count = sum(kind.__qualname__ == "Applier" for kind in all_types())
        gc.freeze()
        return count

    def serve(self, listener):
        while True:
            with listener.accept()[0] as link:
                link.sendall(json.dumps(getattr(self, link.recv(100).decode())()).encode())


if __name__ == "__main__":
    from actcd.cli.__main__ import main

    probe = Probe()
    gc.callbacks.append(probe.time_collection)
    asyncio.Handle._run = probe.timed(asyncio.Handle._run)
    listener = socket.create_server(("127.0.0.1", int(os.environ["AGE_PROBE_PORT"])))
    threading.Thread(target=probe.serve, args=[listener], daemon=True).start()
    main()
