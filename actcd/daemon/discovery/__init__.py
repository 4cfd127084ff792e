"""Discovery: how the members of a new cluster find each other."""
