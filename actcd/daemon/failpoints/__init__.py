"""Failpoints: named places at which a process under test crashes or waits on request, compatible with etcd's gofail."""
