"""The test suite: fast layers first, processes last."""

import os

# An exception in a call ends the member, so that no test, simulation or nemesis can overlook it.
os.environ.setdefault("ACTCD_FAIL_STOP", "1")
