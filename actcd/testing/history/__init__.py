"""Checks whether the responses that clients got are consistent with the history of the keys.

Pure.  The simulation and the nemesis tests check the store with it; test suites check the programs that use a store.
"""
