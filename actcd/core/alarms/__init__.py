"""Alarms, disk space, and the quota."""
