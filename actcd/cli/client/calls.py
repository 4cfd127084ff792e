"""Commands that consist of a single call.  They declare only the request and the output."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.cli.client.options import client_of, print_options
from actcd.cli.client.printing import print_response

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from google.protobuf.message import Message

    from actcd.cli.command import Invocation
    from actcd.client.methods import Method

    Said = str | Callable[[Any, Any], Iterable[str]] | None


def calling(
    method: Method, request_of: Callable[[Invocation], Message], said: Said = None
) -> Callable[[Invocation], None]:
    """Return the function of a command that sends one request by *method*, and prints the response.

    *said* produces the lines of the simple format from request and response: it is a function, or a text for
    str.format().  Without it, printing.py produces them.
    """

    def run(given: Invocation) -> None:
        options, request = print_options(given), request_of(given)
        with client_of(given) as client:
            answer = client.call(method, request)
        if isinstance(said, str):
            options = options._replace(said=(said.format(request=request, answer=answer),))
        elif said:
            options = options._replace(said=tuple(said(request, answer)))
        print_response(answer, options)

    return run
