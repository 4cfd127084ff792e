"""The parts of the manual that `make docs` generates."""
