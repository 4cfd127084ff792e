"""The store's files: LevelDB and the record log, which implement the interface in core/mvcc/backend.py.

Each lock names the fields that it guards. A thread takes them in this order: the gate, `_cleaning` (leveldb.py),
`_writing` (leveldb_writer.py), and then one of those of the record log, a cursor and the reserve.
"""
