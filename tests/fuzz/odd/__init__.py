"""Odd input for every method and route of a running member. Any answer is right, and any stack trace is a bug."""
