"""The actors of a member. A small one is a module; a large one is a package of actor.py and its parts.

messages/ declares the messages of each actor, and runtime/ delivers them. docs/internals/actors.md lists all actors.
"""
