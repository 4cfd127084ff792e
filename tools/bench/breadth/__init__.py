"""The processor time of every feature at two sizes, beside etcd: `python -m tools.bench.breadth`."""
