"""All access to the internals of Python's ssl and of OpenSSL, for what ssl has no public interface.

The functions that call OpenSSL read its pointer from the memory of a context.  They do nothing on a Python whose layout
is unknown, or that does not export OpenSSL's functions.
"""

from __future__ import annotations

import _ssl
import ssl
import sys
from functools import cache
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from ctypes import CDLL, c_void_p

_PYTHON_MAX: Final = (3, 15)
"""The newest CPython in which the first field of an SSLContext is known to be the pointer to OpenSSL's context."""

_PURPOSE_ANY: Final = 7
"""OpenSSL's X509_PURPOSE_ANY."""
_CTRL_MODE: Final = 33
_MODE_NO_AUTO_CHAIN: Final = 8

if TYPE_CHECKING:
    _Unpatched = ssl.SSLContext
else:
    _Unpatched = next(each for each in ssl.SSLContext.__mro__ if each.__base__ is _ssl._SSLContext)  # noqa: SLF001


def _setting(name: str) -> Any:
    """Return a property of contexts.  Python's own setter recurses for ever once ssl.SSLContext is replaced."""
    return property(vars(_Unpatched)[name].fget, vars(_ssl._SSLContext)[name].__set__)  # noqa: SLF001


class StandardContext(_Unpatched):
    """Python's own context, even if truststore, gevent or eventlet replaces ssl.SSLContext, now or later.

    truststore's class forwards to a second context, which would have neither our hook nor our sessions.
    """

    options = _setting("options")
    verify_flags = _setting("verify_flags")
    verify_mode = _setting("verify_mode")
    minimum_version = _setting("minimum_version")
    maximum_version = _setting("maximum_version")


def inspect_messages(context: ssl.SSLContext, inspect: Callable[[Any, str, int, int, int, bytes], None]) -> None:
    """Call *inspect* with each message of a handshake.  No other hook runs before a certificate is verified."""
    # Private, but present since Python 3.8.  The property of ssl.SSLContext would also convert the arguments of each
    # call to enums, which is slow.
    vars(_ssl._SSLContext)["_msg_callback"].__set__(context, inspect)  # noqa: SLF001


def ignore_purposes(context: ssl.SSLContext) -> None:
    """Stop OpenSSL from checking the key usages of the other side's chain.  All other checks remain.

    Only for a context that trusts a single certificate, whose chain chains.py has accepted.
    """
    if library := openssl():
        library.X509_STORE_set_purpose(library.SSL_CTX_get_cert_store(_pointer(context)), _PURPOSE_ANY)


def send_only_own_chain(context: ssl.SSLContext) -> None:
    """Stop OpenSSL from adding trusted certificates to those of this side's file.

    The other side would look up their serials in its revocation list.  A session keeps the mode of its first context.
    """
    if library := openssl():
        library.SSL_CTX_ctrl(_pointer(context), _CTRL_MODE, _MODE_NO_AUTO_CHAIN, None)


def name_authorities(context: ssl.SSLContext, certificates: Iterable[bytes]) -> None:
    """List the subjects of these *certificates*, in DER, when a client is asked for its own.  That trusts none."""
    if library := openssl():
        from ctypes import byref, c_char_p

        for der in certificates:
            if parsed := library.d2i_X509(None, byref(c_char_p(der)), len(der)):
                library.SSL_CTX_add_client_CA(_pointer(context), parsed)
                library.X509_free(parsed)
        library.ERR_clear_error()  # the next call of ssl on this thread would report it


@cache
def openssl() -> CDLL | None:
    """Return the OpenSSL that ssl uses, or None if this Python gives no access to it."""
    if sys.implementation.name != "cpython" or sys.version_info[:2] > _PYTHON_MAX:
        return None
    try:
        from ctypes import CDLL, c_int, c_long, c_void_p

        library = CDLL(getattr(_ssl, "__file__", None))  # a built-in module has no file
        for function, result, arguments in (
            (library.TLS_client_method, c_void_p, ()),
            (library.SSL_CTX_get_ssl_method, c_void_p, (c_void_p,)),
            (library.SSL_CTX_get_cert_store, c_void_p, (c_void_p,)),
            (library.X509_STORE_set_purpose, c_int, (c_void_p, c_int)),
            (library.d2i_X509, c_void_p, (c_void_p, c_void_p, c_long)),
            (library.SSL_CTX_add_client_CA, c_int, (c_void_p, c_void_p)),
            (library.SSL_CTX_ctrl, c_long, (c_void_p, c_int, c_long, c_void_p)),
            (library.X509_free, None, (c_void_p,)),
            (library.ERR_clear_error, None, ()),
        ):
            function.restype, function.argtypes = result, arguments
    except ImportError, OSError, AttributeError:
        return None
    return library if _is_used_by_ssl(library) else None


def _is_used_by_ssl(library: CDLL) -> bool:
    """Whether a context of ssl points into *library*.  If Python hides its OpenSSL, the process may export another.

    The check is safe with any OpenSSL, because it only reads one of the context's first fields.
    """
    context = StandardContext(ssl.PROTOCOL_TLS_CLIENT)
    return bool(library.SSL_CTX_get_ssl_method(_pointer(context)) == library.TLS_client_method())


def _pointer(context: ssl.SSLContext) -> c_void_p:
    from ctypes import c_void_p

    return c_void_p.from_address(id(context) + object.__basicsize__)
