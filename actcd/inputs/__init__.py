"""One reader for each kind of input that people type or save: paths, files, passwords and prefixes.

Settings, flags and the options of extensions declare their kind, and `kinds.read_input` selects the reader.
"""
