"""The jobs of a session (archive/session.py). Each has a thread of its own, and they have only shared.py in common."""
