"""A webhook accepts the same certificates of its receiver on every version of Python."""

import ssl
from contextlib import suppress

import pytest

from actcd.extensions.webhook import WebhookOptions
from tests.support.certificates import BETWEEN, ROOT, Row, Spec, make, showing

SHOP = Spec(dns=("shop.test",))


@pytest.mark.parametrize(
    "row",
    [
        Row("authority without key usage and identifiers", True, SHOP),
        Row("only the intermediate is trusted", True, SHOP, (BETWEEN, ROOT), trusted=(1,)),
        Row("other authority", False, SHOP, twist="impostor"),
        Row("other name", False, Spec(dns=("other.test",))),
        Row("expired", False, Spec(dns=SHOP.dns, days=(-2, -1))),
    ],
    ids=lambda row: row.title,
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_the_receiver_is_verified(row, encoding, tmp_path):
    made = make(row)
    (tmp_path / "ca.pem").write_text(made.authorities.decode(), encoding)
    (tmp_path / "secret").write_text("whsec_" + "A" * 32, encoding)
    options = WebhookOptions("https://shop.test/", tmp_path / "secret", tmp_path / "ca.pem", prefix="/")
    request, response = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = options.tls.wrap_bio(response, request, server_hostname="shop.test")
    server = showing(made, tmp_path, ssl.PROTOCOL_TLS_SERVER).wrap_bio(request, response, server_side=True)
    for end in (client, server):
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    if row.accepted:
        client.do_handshake()
        assert client.getpeercert()["subjectAltName"] == (("DNS", "shop.test"),)
    else:
        with pytest.raises(ssl.SSLCertVerificationError):
            client.do_handshake()
