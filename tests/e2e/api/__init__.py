"""etcd's API over gRPC and HTTP, mostly compared with etcd."""
