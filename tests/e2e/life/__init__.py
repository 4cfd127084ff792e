"""A cluster's whole life with everything on: one bad day after another, each handled as docs/recovery.md says."""
