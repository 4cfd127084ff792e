"""The process of a member: its start and end, threads, clock and resources."""
