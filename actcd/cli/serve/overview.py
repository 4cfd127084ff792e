"""`actcd --help`: the commands in groups, on one screen of 80 columns and 24 lines."""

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

{_LISTED}

Commands that are also in etcdctl have its flags, variables and output. They
work on the member on this machine, or with --endpoints on any cluster.

  actcd help COMMAND   explains a command; cert secures a cluster
  actcd help flags     lists the flags of a member

Extensions in FILE add a backup (see archive), a console, and your own actors.
The manual is in the source's folder docs: begin with tutorial.md."""
