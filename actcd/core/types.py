"""Distinct types for the numbers of a replicated store.

They are plain ints at run time. The types let mypy detect, for example, a term that is passed as an index.
"""

from __future__ import annotations

from typing import NewType

Term = NewType("Term", int)
"""A raft term. 0 before the first election, then increasing."""

Index = NewType("Index", int)
"""A position in the raft log. The first entry has index 1."""

Revision = NewType("Revision", int)
"""A main revision of the store. An empty store is at 1, and the first write creates 2."""

MemberId = NewType("MemberId", int)
"""An unsigned 64-bit member id. 0 means no member."""

LeaseId = NewType("LeaseId", int)
"""A signed 64-bit lease id. 0 means no lease."""

RequestId = NewType("RequestId", int)
"""An unsigned 64-bit id of a proposal. core/request_id.py explains its parts."""
