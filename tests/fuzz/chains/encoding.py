"""Writes certificates byte by byte, because libraries refuse to write odd ones.

A draft is a dict. Its keys are those of DEFAULTS, and the object ids of extensions. Bytes are DER.
"""

import datetime as dt
from functools import cache
from ipaddress import ip_address, ip_network

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

NULL, TRUE, FALSE = b"\x05\x00", b"\x01\x01\xff", b"\x01\x01\x00"


def element(tag, *parts):
    content = b"".join(parts)
    size = len(content).to_bytes(2).removeprefix(b"\0")
    return bytes([tag] if len(content) < 128 else [tag, 128 + len(size)]) + size + content


def sequence(*parts):
    return element(0x30, *parts)


def integer(value, tag=2):
    return element(tag, value.to_bytes(value.bit_length() // 8 + 1, signed=True))


def oid(text):
    first, second, *rest = map(int, text.split("."))
    encoded = bytearray()
    for arc in (40 * first + second, *rest):
        encoded += bytes(128 | arc >> shift & 127 for shift in range(70, 0, -7) if arc >> shift) + bytes([arc & 127])
    return element(6, encoded)


def attribute(value, tag=12, kind="2.5.4.3"):
    return sequence(oid(kind), element(tag, value))


def name(*attributes):
    return sequence(*(element(0x31, each) for each in attributes))


def general_name(text):
    """Encode "dns:a.test", "ip:10.0.0.0/8" and so on."""
    kind, _, value = text.partition(":")
    if kind == "ip" and "/" in value:
        return element(0x87, ip_address(value.split("/")[0]).packed, ip_network(value, strict=False).netmask.packed)
    if kind == "ip":
        return element(0x87, ip_address(value).packed)
    if kind == "folder":
        return element(0xA4, name(attribute(value.encode())))
    return element({"mail": 0x81, "dns": 0x82, "uri": 0x86, "raw-ip": 0x87, "id": 0x88}[kind], value.encode())


def extension(kind, value, critical=b""):
    return {kind: sequence(oid(kind), critical, element(4, value))}


DEFAULTS = {
    "version": element(0xA0, integer(2)),
    "serial": integer(1),
    "since": -1,  # days from now, or DER
    "until": 1,
    "subject": b"",
    "issuer": None,  # the signer's subject
    "key": "SECP256R1",
    "holder": 0,  # drafts with the same holder and kind of key share the key
    "key_form": "",
    "digest": "SHA256",
    "pss": None,  # the digest of the mask, and the bytes of salt
    "parameters": None,  # of the signature's algorithm, instead of the usual ones
    "inner_algorithm": None,
    "unique_ids": b"",
    "has_extensions": True,
    "signed_suffix": b"",
    "padding_bits": 0,
    "trailer": b"",
}
DIGESTS = {  # the digest's id, and the ends of the ids of its signatures with RSA and ECDSA
    "SHA1": ("1.3.14.3.2.26", "5", "1"),
    "SHA224": ("2.16.840.1.101.3.4.2.4", "14", "3.1"),
    "SHA256": ("2.16.840.1.101.3.4.2.1", "11", "3.2"),
    "SHA384": ("2.16.840.1.101.3.4.2.2", "12", "3.3"),
    "SHA512": ("2.16.840.1.101.3.4.2.3", "13", "3.4"),
}
PKCS1 = "1.2.840.113549.1.1."


def key_of(draft):
    return _key(draft["key"], draft["holder"])


@cache
def _key(kind, holder):
    if kind == "RSA with a large exponent":
        usual, e = _key("RSA1024", holder).private_numbers(), 2**32 + 15
        p, q = usual.p, usual.q
        d = pow(e, -1, (p - 1) * (q - 1))
        public = rsa.RSAPublicNumbers(e, p * q)
        return rsa.RSAPrivateNumbers(p, q, d, d % (p - 1), d % (q - 1), usual.iqmp, public).private_key()
    if kind.startswith("RSA"):
        return rsa.generate_private_key(65537, int(kind[3:]))
    if kind == "Ed25519":
        return ed25519.Ed25519PrivateKey.from_private_bytes(holder.to_bytes(32))
    if kind == "Ed448":
        return ed448.Ed448PrivateKey.from_private_bytes(holder.to_bytes(57))
    return ec.derive_private_key(1000 + holder, getattr(ec, kind)())


def _key_info(draft):
    key, form = key_of(draft).public_key(), draft["key_form"]
    if form == "compressed" and draft["key"] == "SECP256R1":
        algorithm = sequence(oid("1.2.840.10045.2.1"), oid("1.2.840.10045.3.1.7"))
        return sequence(algorithm, element(3, b"\0", key.public_bytes(Encoding.X962, PublicFormat.CompressedPoint)))
    if form in {"bare", "pss"} and isinstance(key, rsa.RSAPublicKey):
        algorithm = sequence(oid(PKCS1 + ("1" if form == "bare" else "10")))
        return sequence(algorithm, element(3, b"\0", key.public_bytes(Encoding.DER, PublicFormat.PKCS1)))
    return key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)


def _scheme(draft, key):
    """Return the id and the parameters of the signature's algorithm, and the arguments of `key.sign`."""
    digest, (digest_id, with_rsa, with_ec) = getattr(hashes, draft["digest"])(), DIGESTS[draft["digest"]]
    if isinstance(key, ec.EllipticCurvePrivateKey):
        return f"1.2.840.10045.4.{with_ec}", b"", [ec.ECDSA(digest)]
    if not isinstance(key, rsa.RSAPrivateKey):
        return "1.3.101.112" if isinstance(key, ed25519.Ed25519PrivateKey) else "1.3.101.113", b"", []
    if draft["pss"] is None:
        return PKCS1 + with_rsa, NULL, [padding.PKCS1v15(), digest]
    mask, salt_bytes = draft["pss"]
    parameters = sequence(
        element(0xA0, sequence(oid(digest_id), NULL)),
        element(0xA1, sequence(oid(PKCS1 + "8"), sequence(oid(DIGESTS[mask][0]), NULL))),
        element(0xA2, integer(salt_bytes)),
    )
    return PKCS1 + "10", parameters, [padding.PSS(padding.MGF1(getattr(hashes, mask)()), salt_bytes), digest]


def _time(value):
    if isinstance(value, bytes):
        return value
    return element(0x17, f"{dt.datetime.now(dt.UTC) + dt.timedelta(days=value):%y%m%d%H%M%SZ}".encode())


def signed(draft, signer):
    """Return the certificate in DER."""
    kind, parameters, arguments = _scheme(draft, key_of(signer))
    algorithm = sequence(oid(kind), parameters if draft["parameters"] is None else draft["parameters"])
    extensions = b"".join(value for key, value in draft.items() if key not in DEFAULTS)
    body = sequence(
        draft["version"],
        draft["serial"],
        draft["inner_algorithm"] or algorithm,
        draft["issuer"] or signer["subject"],
        sequence(_time(draft["since"]), _time(draft["until"])),
        draft["subject"],
        _key_info(draft),
        draft["unique_ids"],
        element(0xA3, sequence(extensions)) if extensions and draft["has_extensions"] else b"",
    )
    for _ in range(50):  # bits that are declared as padding must be zero, and each ECDSA signature differs
        signature = key_of(signer).sign(body + draft["signed_suffix"], *arguments)
        if signature[-1] % 2 ** draft["padding_bits"] == 0:
            break
    return sequence(body, algorithm, element(3, bytes([draft["padding_bits"]]), signature)) + draft["trailer"]
