"""Clusters of our raft core and go.etcd.io/raft, on random schedules."""
