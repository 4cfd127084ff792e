"""Read and write etcd's database files (bbolt), in which stores are transferred between servers."""
