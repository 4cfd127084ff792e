"""Clients of Lock and Campaign, and the checks of their service.  All raise Failure."""

from __future__ import annotations

from functools import partial

from actcd.net.rpc import OK, Code, Status
from actcd.proto import rpc_pb2 as pb
from actcd.proto.election_pb2 import CampaignRequest, CampaignResponse
from actcd.proto.lock_pb2 import LockRequest, LockResponse
from actcd.testing.history.revisions import Failure
from tests.sim.connections import Call
from tests.sim.service.clients import DEADLINE_S

CANCELLED = Status(Code.CANCELLED)
CLEAN_UP_S = 1.0
"""Time in which a healthy member deletes the key of a call that has failed."""
NAME = b"lock"


class Contender:
    """Takes one lock again and again, by Lock or by Campaign, with a lease that outlasts the run.

    It gives up some calls.  Then, and after a failure, it either calls another member with the same lease, or waits for
    its key to be deleted.
    """

    def __init__(self, run, member, lease):
        self.acquired_count = 0
        self._run, self._home, self._lease = run, member, lease
        self._key = b"%b/%x" % (NAME, lease)
        self._failed_s = None
        self._call(member, is_retry=False)

    def check(self):
        run, home = self._run, self._home
        if self._failed_s is None:
            return
        if home.life != self._life or not home.running:
            self._retry()  # the clean-up has ended with the process
        elif home in run.sick:
            self._failed_s = run.now_s
        elif run.now_s > self._failed_s + CLEAN_UP_S + run.bound_at(home):
            if home.booted.applier.store.view().get(self._key) is not None:
                raise Failure(f"a failed call at {home.name} has left its key {self._key}")
            self._call(home, is_retry=False)

    def _retry(self):
        self._call(self._healthy(), is_retry=True)

    def _healthy(self):
        run = self._run
        healthy = [each for each in run.cluster.members if each not in run.sick | run.delayed]
        return run.random.choice(healthy or run.cluster.members)

    def _call(self, member, *, is_retry):
        run, since_s, is_lock = self._run, self._run.now_s, self._run.random.random() < 0.5
        self._failed_s, self._life = None, member.life

        def answered(status, message):
            if status is OK:
                self._hold(
                    LockResponse.FromString(message).header.revision
                    if is_lock
                    else CampaignResponse.FromString(message).leader.rev
                )
            elif not (status is CANCELLED or run.was_sick(member, since_s) or run.may_fail(member, status, since_s)):
                raise Failure(f"a call for a lock at {member.name} failed: {status.message}")
            elif is_retry or run.random.random() < 0.5:
                run.after(0.05, self._retry)
            else:
                self._failed_s = run.now_s

        method = "/v3lockpb.Lock/Lock" if is_lock else "/v3electionpb.Election/Campaign"
        request = (LockRequest if is_lock else CampaignRequest)(name=NAME, lease=self._lease)
        call = Call(run.cluster, member, method, "client", request.SerializeToString(), answered, 2 * DEADLINE_S)
        if not is_retry and run.random.random() < 0.4:
            run.after(run.random.choice((0.005, 0.3, 1.0, 3.0)), partial(call.expire, CANCELLED))

    def _hold(self, revision):
        run = self._run
        if run.lock_holder is not None:
            raise Failure(f"both {run.lock_holder} and {self._key} hold the lock")
        run.lock_holder = self._key
        self.acquired_count += 1

        def end():
            run.lock_holder = None
            self._unlock(revision, is_retry=False)

        run.after(run.random.uniform(0.1, 0.6), end)

    def _unlock(self, revision, *, is_retry):
        """Delete the key if it was created by *revision*, so that a late attempt does no harm."""
        run = self._run

        def answered(status, message):
            if status is not OK:
                run.after(0.1, partial(self._unlock, revision, is_retry=True))
            elif is_retry or any(
                op.response_delete_range.deleted for op in pb.TxnResponse.FromString(message).responses
            ):
                self._call(self._home, is_retry=False)
            else:
                raise Failure(f"the key {self._key} was deleted while its client held the lock")

        is_own = pb.Compare(
            result=pb.Compare.LESS, target=pb.Compare.CREATE, key=self._key, create_revision=revision + 1
        )
        request = pb.TxnRequest(
            compare=[is_own], success=[pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=self._key))]
        )
        Call(run.cluster, self._healthy(), "/etcdserverpb.KV/Txn", "client", request.SerializeToString(), answered)
