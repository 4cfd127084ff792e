"""The commands of the program ``actcd``.

Commands that use compiled modules import actcd.daemon first, which loads their library.  Client commands do without,
because that would be a fifth of their time.
"""
