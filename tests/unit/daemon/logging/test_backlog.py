"""A log output whose reader is slow or has stalled."""

import asyncio
import io
import subprocess
import sys
import threading
import time
from unittest.mock import Mock

from actcd.config.schema import Logging
from actcd.daemon.logging import backlog, logger, text_stream
from actcd.daemon.logging.backlog import Backlog, finish_logs
from actcd.files import log_file


class Stalling(io.BytesIO):
    def __init__(self):
        super().__init__()
        self.is_entered, self.reads = threading.Event(), threading.Event()

    def write(self, line):
        self.is_entered.set()
        self.reads.wait()
        return super().write(line)


class Slow(io.BytesIO):
    def write(self, line):
        time.sleep(0.05)
        return super().write(line)


def notice(count):
    return b"(%d dropped)" % count


def test_the_oldest_lines_beyond_the_bound_are_replaced_by_their_number():
    output = Stalling()
    log = Backlog(output, notice, bytes_max=3)
    log.write(b"a")
    assert output.is_entered.wait(30)
    for line in b"b c d e f g h".split():
        log.write(line)
    output.reads.set()
    finish_logs()
    assert output.getvalue() == b"a(4 dropped)fgh"


def test_the_end_waits_for_a_slow_reader_however_long_it_takes(monkeypatch):
    monkeypatch.setattr(backlog, "STALL_S", 1.5)
    output = Slow()
    log = Backlog(output, notice)
    for number in range(40):
        log.write(bytes([number]))
    finish_logs()
    assert output.getvalue() == bytes(range(40))


def test_the_end_does_not_wait_for_later_lines():
    """After a crash, the other threads go on logging."""
    output, is_over = Slow(), threading.Event()
    log = Backlog(output, notice, bytes_max=5)

    def chatter():
        while not is_over.wait(0.001):
            log.write(b"x")

    log.write(b"a")
    thread = threading.Thread(target=chatter)
    thread.start()
    finish_logs()
    is_over.set()
    thread.join()
    assert output.getvalue().startswith(b"a")


def test_a_fatal_line_waits_for_the_output_except_on_a_loop(monkeypatch):
    waits = []
    monkeypatch.setattr(logger, "finish_logs", lambda: waits.append(1))
    log = logger.make_logger(Logging(), lambda *_: io.BytesIO())

    async def extension():
        log.critical("the member goes on")

    asyncio.run(extension())
    assert not waits
    log.critical("the process ends")
    assert waits


FORKING = """
import os, threading, warnings
from actcd.daemon.logging.backlog import Backlog

class Output:
    def write(self, line):
        if os.getpid() == parent:
            reads.wait()
        os.write(1, line)

    def flush(self):
        pass

warnings.simplefilter("ignore")
parent, reads, log = os.getpid(), threading.Event(), Backlog(Output(), bytes)
log.write(b"a")
log.write(b"b")
if os.fork():
    os.wait()
    reads.set()
else:
    log.write(b"child ")
"""


def test_a_forked_process_writes_its_own_lines_and_none_of_its_parent():
    assert subprocess.run([sys.executable, "-c", FORKING], capture_output=True, check=True).stdout == b"child ab"


def test_without_a_thread_the_caller_writes_its_lines(monkeypatch):
    monkeypatch.setattr(threading.Thread, "start", Mock(side_effect=RuntimeError("can't start new thread")))
    log = Backlog(output := io.BytesIO(), notice)
    log.write(b"a")
    log.write(b"b")
    assert output.getvalue() == b"ab"


def test_a_full_non_blocking_pipe_with_a_high_descriptor_gets_the_whole_line(monkeypatch):
    write = Mock(side_effect=[2, BlockingIOError, 2])
    monkeypatch.setattr(log_file, "os", Mock(write=write))
    text_stream.PipeStream(Mock(fileno=lambda: 5000)).write(b"line")
    assert [call.args[1] for call in write.mock_calls] == [b"line", b"ne", b"ne"]
