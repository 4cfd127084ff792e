"""The number of examples per property: 100 with a fixed seed, or ACTCD_EXAMPLES with any seed (make fuzz-wire)."""

import os

from hypothesis import settings

if count := int(os.environ.get("ACTCD_EXAMPLES", "0")):
    settings.register_profile("long", max_examples=count, derandomize=False)
    settings.load_profile("long")
