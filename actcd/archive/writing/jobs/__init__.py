"""The actors of a writer. WriterActor decides and makes no requests; each job is an actor that makes one kind of them.

    LockActor      lock.py      finds the store's timeline, and takes, renews or watches its lock
    WatchActor     receive.py   reads the changes
    UploadActor    upload.py    writes them as segments
    ProbeActor     probe.py     polls for what no watch reports
    BaseActor      bases.py     writes bases
    AuthActor      auth.py      writes users and roles
    UpkeepActor    maintain.py  checks that the timeline can be restored, and merges its segments
    PruneActor     prune.py     removes old segments, if that is configured

The first one lives as long as the writer, and the others for one session (session.py). Jobs share no state, and send
messages only to WriterActor. One that fails reports it and retries, while the others go on.
"""
