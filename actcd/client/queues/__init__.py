"""The pure parts of queues: their keys, what a read of them shows, and what a client remembers of it."""
