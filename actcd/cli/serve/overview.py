"""The first screen of `actcd --help`: the commands in groups."""

from __future__ import annotations

from typing import Final

GROUPS: Final = {
    "Keys": "put get del ls watch txn lease lock elect",
    "State and load": "status endpoint du top",
    "Cluster": "cluster member move-leader downgrade",
    "Maintenance": "check-config compaction defrag alarm",
    "Backups": "snapshot archive export import make-mirror",
    "Access": "cert auth user role",
    "Data at rest": "migrate hashkv dump-db dump-log",
    "Proxies": "gateway grpc-proxy",
    "Other": "dev completion version help",
}

_LISTED: Final = "\n".join(f"  {title:17}{', '.join(names.split())}" for title, names in GROUPS.items())

OVERVIEW: Final = f"""\
Usage: actcd --config-file FILE   start a member of an etcd v3 cluster
       actcd [flags]              the same, with flags or ETCD_* variables
       actcd COMMAND [flags]      run a command

Commands:
{_LISTED}

Commands that are also in etcdctl have its flags and output. They work on the
member on this machine, or with --endpoints on any cluster.

  actcd help COMMAND   explains a command
  actcd help flags     lists the flags of a member"""
