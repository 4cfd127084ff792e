"""Accelerated ageing: traffic that comes and goes, and a probe that shows what it leaves in a process."""
