"""The commands of the program ``actcd``.

Commands that use compiled modules call use_compiled() first.  Client commands do without, because loading the library
would be a fifth of their time.
"""
