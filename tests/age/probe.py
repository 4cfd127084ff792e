"""The program actcd with a thread that reports on its objects: `python -P probe.py ARGUMENTS`.

The thread answers one word on each connection to the port AGE_PROBE_PORT, in JSON. This file imports nothing from the
tests, so that the Python of an earlier release can run it.
"""

import gc
import json
import os
import socket
import sys
import threading
import time
from collections import Counter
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


class Probe:
    def __init__(self):
        self._began_s = self._pause_s = 0.0

    def time_collection(self, phase, _info):
        if phase == "start":
            self._began_s = time.thread_time()
        else:
            self._pause_s = max(self._pause_s, time.thread_time() - self._began_s)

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
        """Count the objects, and return the processor time of the longest collection since the last call."""
        pause_s, self._pause_s = self._pause_s, 0.0
        objects = Counter()
        for kind, count in Counter(map(type, gc.get_objects())).items():
            objects[kind.__qualname__] += count
        return {"objects": objects, "blocks": sys.getallocatedblocks(), "pause_s": pause_s}

    def serve(self, listener):
        while True:
            with listener.accept()[0] as link:
                link.sendall(json.dumps(getattr(self, link.recv(100).decode())()).encode())


if __name__ == "__main__":
    from actcd.cli.__main__ import main

    probe = Probe()
    gc.callbacks.append(probe.time_collection)
    listener = socket.create_server(("127.0.0.1", int(os.environ["AGE_PROBE_PORT"])))
    threading.Thread(target=probe.serve, args=[listener], daemon=True).start()
    main()
