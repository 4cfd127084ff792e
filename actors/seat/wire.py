"""Reports over HTTP, for the actor that has the peer connections. The route only reads, and shows no keys."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.seats.report import REPORT_PATH, NoReport, decode_answer, encode_report
from actcd.net.rafthttp.causes import CLOSED_AFTER_HANDSHAKE, TLS_FAILED
from actcd.net.rafthttp.client import PeerUnreachable
from actcd.services.http.status import JSON, NO_SNIFF, PLAIN

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.seats.report import Report
    from actcd.net.rafthttp.client import PeerClient
    from actcd.net.rpc import HttpRequest, HttpResponder

ASK_TIMEOUT_S: Final = 2.0


async def ask_seat(client: PeerClient, url: str) -> Report | NoReport:
    """Ask again before blaming the certificate for a closed connection: a seat that stops accepts no second one."""
    for _ in range(2):
        if (answer := await _ask_once(client, url)) != NoReport(CLOSED_AFTER_HANDSHAKE):
            return answer
    reason = f"{TLS_FAILED}: {CLOSED_AFTER_HANDSHAKE}; this member's certificate may lack its address"
    return NoReport(reason, has_tls_fault=True)


async def _ask_once(client: PeerClient, url: str) -> Report | NoReport:
    try:
        answer = await client.ask(url, "GET", REPORT_PATH, (), b"", ASK_TIMEOUT_S)
    except PeerUnreachable as error:
        return NoReport(str(error), has_tls_fault=TLS_FAILED in str(error))
    return decode_answer(answer.status, answer.body)


def serve_report(
    request: HttpRequest, responder: HttpResponder, describe: Callable[[Callable[[Report], None]], None]
) -> None:
    """Answer a request for REPORT_PATH. *describe* calls its argument with the report."""
    if request.method == "GET":
        describe(lambda report: responder.reply(200, [JSON, NO_SNIFF], encode_report(report)))
    else:
        responder.reply(405, [("allow", "GET"), PLAIN, NO_SNIFF], b"Method Not Allowed\n")
