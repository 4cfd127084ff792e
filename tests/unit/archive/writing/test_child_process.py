"""The recording process beside a member: what happens when the member's extension ends."""

import threading
import weakref
from multiprocessing import Pipe

import pytest

from actcd.archive.writing.child_process import MemberSource, record
from actcd.archive.writing.messages import Answer, Start
from actcd.archive.writing.options import Options
from actcd.archive.writing.source import Borrowed, cluster_and_revision, watch
from actcd.client.errors import Unavailable

WAIT_S = 20.0


def test_responses_that_were_sent_before_the_end_are_processed_first():
    extension, line = Pipe()
    source = MemberSource(line)
    responses = iter(watch(source, 1))
    token = extension.recv().token
    extension.send([Answer(token, b"first"), Answer(token, b"last")])
    extension.close()
    receiving = threading.Thread(target=source.receive)
    receiving.start()

    for expected in (b"first", b"last"):
        assert next(responses) == expected
        receiving.join(0.1)
        assert receiving.is_alive(), "the reader is still processing the response"
    waiting = threading.Thread(target=list, args=(responses,))
    waiting.start()
    receiving.join(WAIT_S)
    assert not receiving.is_alive()

    source.close()
    waiting.join()
    source.fail_calls()
    with pytest.raises(Unavailable, match="has ended"):
        cluster_and_revision(source)
    line.close()


def test_the_streams_of_an_ended_session_are_freed_without_a_garbage_collection():
    extension, line = Pipe()
    with extension, line:
        source = Borrowed(MemberSource(line))
        stream = weakref.ref(watch(source, 1))
        source.close()
        assert stream() is None
        late = weakref.ref(watch(source, 1))
        assert late() is None


def test_a_recording_that_cannot_begin_sends_the_reason_to_the_extension():
    extension, line = Pipe()
    with extension:
        with line:
            extension.send(Start("${ARCHIVE_URL}", Options("writer")))
            record(line)
        assert "is no place for an archive" in extension.recv().reason
