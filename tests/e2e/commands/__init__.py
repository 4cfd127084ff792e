"""The command line of actcd, and etcdctl."""
