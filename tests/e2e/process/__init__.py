"""A member as a process: its configuration, environment, signals and threads."""
