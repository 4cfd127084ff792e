"""Corrects how mypyc's C code treats the weak references to an object, such as Pykka's to each actor.

An object only lists its weak references, but mypyc counts the first one as owned.  When the object ends, that reference
is freed under its real owner, and the process crashes later.  The rewritten code clears them, as the interpreter does.
"""

from __future__ import annotations

import re
from typing import Final

_LIST: Final = r"(\*\(\(PyObject \*\*\)\(\(char \*\)self \+ sizeof\(PyObject \*\) \+ sizeof\(\w+\)\)\))"
_VISIT: Final = re.compile(rf"Py_VISIT\({_LIST}\);")
_CLEAR: Final = re.compile(rf"Py_CLEAR\({_LIST}\);")


def clear_instead_of_release(code: str) -> str:
    """Return the C *code* in which no object owns its weak references."""
    # The garbage collector calls the same function for an object that still has references, but clears these itself.
    clear = r"if (Py_REFCNT(self) == 0 && \1 != NULL) PyObject_ClearWeakRefs((PyObject *)self);"
    return _CLEAR.sub(clear, _VISIT.sub("", code))
