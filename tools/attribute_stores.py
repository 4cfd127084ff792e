"""Makes the attribute assignments in mypyc's C code safe for threads and finalizers.

mypyc releases the old value of an attribute, and then stores the new one.  Releasing a value can run a finalizer or
release the GIL, as unmapping or closing a file does.  Code that reads the attribute in between gets freed memory, and
the process crashes.  The interpreter stores first and releases afterwards, and so does the rewritten code.
"""

from __future__ import annotations

import re
from typing import Final

_STORE: Final = re.compile(
    r"""
    ^(?P<release>
        (?P<check>\ +if\ \(.+->[\w.]+\ !=\ \w+\)\ \{\n)?  # unless the attribute is always set
        (?:\ +CPy\w*_DECREF\w*\(.+->[\w.]+\);\n)+  # a tuple has a line for each item
        (?(check)\ +\}\n)
    )
    \ +(?P<attribute>\S.*->\w+)\ =\ (?P<value>\w+);$
    """,
    re.MULTILINE | re.VERBOSE,
)


def store_before_release(code: str) -> str:
    """Return the C *code* with each assignment to an attribute before the release of its old value."""
    return _STORE.sub(_reorder, code)


def _reorder(store: re.Match[str]) -> str:
    attribute = store["attribute"]
    release = store["release"].replace(attribute, "replaced")
    return f"{{ __typeof__({attribute}) replaced = {attribute};\n{attribute} = {store['value']};\n{release}}}"
