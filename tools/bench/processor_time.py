"""The processor time of other processes, which depends little on the machine's other work. Only for Linux."""

import resource
import time


def processor_s(pid: int) -> float:
    """Return the user and system time of all threads of a running process."""
    return time.clock_gettime(~pid << 3 | 2)  # the result of clock_getcpuclockid(3), which Python lacks


def children_s() -> float:
    """Return the time of all child processes that have ended and were waited for."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
