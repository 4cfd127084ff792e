"""The sweep of disk faults; see __main__.py."""
