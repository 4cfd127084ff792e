"""The locks of an archive's writers."""

from actcd.archive.timelines.writer_lock import WriterLock


def locks(objects, *names):
    return [WriterLock(objects, 1, name, f"process {number}") for number, name in enumerate(names)]


def takes(lock, now_s, archived=0, store=0):
    return lock.is_free(now_s, archived, store) and lock.take(now_s)
