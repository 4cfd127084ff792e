"""Apply committed entries, and serve reads: requests in, encoded responses out."""
