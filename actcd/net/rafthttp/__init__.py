"""etcd's peer protocol: raft messages over HTTP/1.1, on long-lived streams or as single POST requests."""
