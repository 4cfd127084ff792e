"""Checks the limits of a transaction in JSON before it is converted, which takes microseconds for each operation.

The rules are those of core/apply/validation.py.  Values of other types are left to the conversion, which rejects them.
"""

from __future__ import annotations

from actcd.core.errors import TXN_LEVELS_MAX, NestedTooDeeply, TooManyOps
from actcd.services.gateway.json_values import JsonFault


def check_txn_limits(txn: object, ops_max: int, levels_max: int = TXN_LEVELS_MAX) -> None:
    """Raise JsonFault if the parsed JSON *txn* has too many operations or levels."""
    if not levels_max:
        raise JsonFault(NestedTooDeeply.text)
    if not isinstance(txn, dict):
        return
    compares, success, failure = (_list(txn.get(name)) for name in ("compare", "success", "failure"))
    count = max(len(compares), len(success), len(failure))
    if count > ops_max:
        raise JsonFault(TooManyOps.text)
    for op in success + failure:
        if op and isinstance(op, dict) and (nested := op.get("request_txn") or op.get("requestTxn")):
            check_txn_limits(nested, ops_max - count, levels_max - 1)


def _list(value: object) -> list[object]:
    return value if isinstance(value, list) else []
