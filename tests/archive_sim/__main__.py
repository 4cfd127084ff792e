"""Run a range of seeds, and print those that fail."""

import sys
import traceback

from tests.archive_sim.simulation import Simulation

numbers = [int(each) for each in sys.argv[1:] if each != "-v"] or [0, 50]
failed = []
for seed in range(numbers[0], numbers[-1] + (len(numbers) == 1)):
    try:
        Simulation(seed, is_verbose="-v" in sys.argv).run()
    except Exception as error:  # noqa: BLE001 - reported
        failed.append(seed)
        print(f"seed {seed}: {error if isinstance(error, AssertionError) else traceback.format_exc()}")
print(f"failed: {failed}" if failed else "all seeds passed")
sys.exit(bool(failed))
