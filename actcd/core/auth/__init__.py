"""Users, roles and permissions, which are replicated, and login tokens."""
