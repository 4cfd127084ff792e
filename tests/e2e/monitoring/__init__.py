"""Metrics, traces, status pages and the console."""
