"""`make release-check`: runs every suite, simulation and fuzzer, and records on which source each has passed."""
