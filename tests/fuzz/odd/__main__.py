"""python -m tests.fuzz.odd MINUTES [SEED]: runs one seed after the other. A seed also selects the mode."""

import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.fuzz.odd.run import MODES, run

REQUESTS = 3000

if __name__ == "__main__":
    end_s = time.monotonic() + 60 * float(sys.argv[1])
    seed = int(sys.argv[2]) if len(sys.argv) > 2 else int(time.time())
    while time.monotonic() < end_s:
        mode = MODES[seed % len(MODES)]
        print(f"seed {seed}, {mode}: ", end="", flush=True)
        with TemporaryDirectory() as folder:
            try:
                succeeded = run(mode, seed, REQUESTS, Path(folder))
            except Exception:
                print(f"failed\nreplay: make fuzz-odd SEED={seed} MINUTES=0.01", flush=True)
                raise
        print(f"ok; of {REQUESTS} requests, these succeeded: {dict(succeeded)}")
        seed += 1
