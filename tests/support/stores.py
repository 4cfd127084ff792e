"""Changes of a store in one line each."""


def put(store, *keys, value=b"v", lease=0):
    """Put *keys* in one revision."""
    transaction = store.transaction()
    for key in keys:
        transaction.put(key, value, lease)
    transaction.end()


def delete(store, key, range_end=b""):
    transaction = store.transaction()
    transaction.delete_range(key, range_end)
    transaction.end()


def compact(store, revision=0):
    """Compact at *revision* or at the latest one, to the end of the removal."""
    store.begin_compaction(revision or store.revision)
    while not store.compaction_step(1000):
        pass
