"""The gRPC proxy: serves etcd's API in front of a cluster, and reduces the watchers and reads that reach it."""
