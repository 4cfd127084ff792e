"""Fuzzing of the decoders that are written by hand."""
