"""I/O of the two forms of the client: sockets, clocks and background work."""
