"""Proxies between clients and members."""
