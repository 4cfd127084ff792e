"""Steps that the tests of queues share."""

from contextlib import suppress

from tests.e2e.python_client.waiting import TTL_S


def fail(queue, **options):
    with suppress(ZeroDivisionError), queue.take(timeout=0, ttl=TTL_S, **options) as job:
        raise ZeroDivisionError
    return job and (job.text, job.attempt)


def finish(queue, timeout=0, **options):
    with queue.take(timeout=timeout, ttl=TTL_S, **options) as job:
        return job and (job.text, job.attempt)


def is_read(request):
    return all(each.HasField("request_range") for each in request.success)


def claim(job, kind="held"):
    return f"{job.key}.{kind}/{job.key.rpartition('/')[2]}"


def lease_of(client, job):
    return client.get(claim(job)).lease


def counts(queue):
    """Return the numbers of waiting, paused, held and failed jobs."""
    return tuple(map(len, queue.status()))


def end_pause(client, queue):
    """End the pause of the only paused job, and return its seconds."""
    (job,) = queue.status().paused
    lease = client.get(claim(job, "idle")).lease
    ttl_s = client.lease_info(lease).ttl
    client.revoke_lease(lease)
    return ttl_s
