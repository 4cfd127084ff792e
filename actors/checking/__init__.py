"""The parts of CorruptionActor: one module for each check, and their shared code."""
