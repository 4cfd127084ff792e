"""Client commands such as `actcd put` and `get`, for any etcd, with etcdctl's names, output and exit codes."""
