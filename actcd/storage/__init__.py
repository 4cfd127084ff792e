"""The store's files: LevelDB and the record log, which implement the interface in core/mvcc/backend.py.

Each lock names the fields that it guards. A thread takes them in this order: the gate, `_cleaning` (leveldb.py),
`_writing` (leveldb_batch_writer.py), `_using` (leveldb_rows.py), and then that of the record log or the reserve.
"""
