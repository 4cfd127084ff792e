"""Replication, failover and membership."""
