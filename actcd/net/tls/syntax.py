"""Finds the faults for which Go does not parse a certificate, although `cryptography` does.  Pure.

Go ends a handshake in which it receives such a certificate, even if the chain does not need it.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtensionOID

from actcd.net.tls.certificates import address_in
from actcd.net.tls.name_syntax import host_in, is_domain, mailbox_in

if TYPE_CHECKING:
    from collections.abc import Iterable

_OID, _SEQUENCE, _VERSION = 0x06, 0x30, 0xA0
_RSA: Final = bytes.fromhex("2a864886f70d010101")
RSA_KEY: Final = b"\x06\x09" + _RSA + b"\x05\x00"
"""The algorithm of an RSA key that is not restricted to PSS."""
_CURVES: Final = frozenset(map(bytes.fromhex, ("2b81040021", "2a8648ce3d030107", "2b81040022", "2b81040023")))
"""The object ids of P-224, P-256, P-384 and P-521."""
_STRINGS: Final = {
    12: re.compile(rb"(?s).*"),  # UTF8String, which cryptography checks
    18: re.compile(rb"[0-9 ]*"),  # NumericString
    19: re.compile(rb"[A-Za-z0-9 &'()*+,./:=?-]*"),  # PrintableString
    20: re.compile(rb"(?s).*"),  # T61String
    22: re.compile(rb"[\0-\x7f]*"),  # IA5String
    30: re.compile(rb"(?s)(?:(?![\xd8-\xdf]|\xfd[\xd0-\xef]|\xff[\xfe\xff])..)*"),  # BMPString, of characters only
}
_LARGE_ARC: Final = re.compile(rb"[\x88-\xff][\x80-\xff]{3}|[\x80-\xff]{5}")
"""A number of more than 31 bits in an encoded object id."""
_NEVER_CRITICAL: Final = (
    ExtensionOID.AUTHORITY_INFORMATION_ACCESS,
    ExtensionOID.AUTHORITY_KEY_IDENTIFIER,
    ExtensionOID.SUBJECT_KEY_IDENTIFIER,
)


class Fields(NamedTuple):
    """Fields of a certificate as they were encoded, without their tags and lengths.  `cryptography` normalizes them."""

    signed_algorithm: bytes
    issuer: bytes
    subject: bytes
    key_algorithm: bytes
    key: bytes
    algorithm: bytes
    signature: bytes


def elements(der: bytes) -> list[tuple[int, bytes]]:
    """Return the tags and contents of consecutive DER elements.  Raises ValueError."""
    found, position = [], 0
    while position < len(der):
        tag, size = der[position : position + 2]
        position += 2
        if size >= 0x80:
            digits = der[position : position + size - 0x80]
            position += size - 0x80
            size = int.from_bytes(digits, "big")
            _require(size >= 0x80 and digits[0] != 0, "length")
        _require(position + size <= len(der) and tag & 0x1F != 0x1F, "element")
        found.append((tag, der[position : position + size]))
        position += size
    return found


def _contents(der: bytes) -> list[bytes]:
    return [content for _, content in elements(der)]


def fields_of(der: bytes) -> Fields:
    """Split a certificate that `cryptography` has parsed.  Raises ValueError."""
    [certificate] = _contents(der)
    signed, algorithm, signature = _contents(certificate)
    _, signed_algorithm, issuer, _, subject, key_info, *_ = (each for tag, each in elements(signed) if tag != _VERSION)
    key_algorithm, key = _contents(key_info)
    return Fields(signed_algorithm, issuer, subject, key_algorithm, key, algorithm, signature)


def mappings_in(der: bytes) -> list[tuple[bytes, bytes]]:
    """Return the pairs of encoded ids in policyMappings, which `cryptography` does not parse.  Raises ValueError."""
    [(tag, pairs)] = elements(der)
    _require(tag == _SEQUENCE, "policy mappings")
    found = []
    for tag, pair in elements(pairs):
        (first, issuers), (second, subjects) = elements(pair)
        _require((tag, first, second) == (_SEQUENCE, _OID, _OID), "policy mappings")
        found.append((issuers, subjects))
    return found


def policy_ids(policies: x509.CertificatePolicies) -> list[bytes]:
    """Return the encoded ids of the *policies*."""
    listed = x509.ExtendedKeyUsage(each.policy_identifier for each in policies)  # a plain sequence of ids
    return _contents(_contents(listed.public_bytes())[0])


def check_syntax(fields: Fields, key: object, extensions: Iterable[x509.Extension[Any]]) -> None:
    """Raise ValueError if Go would not parse the certificate."""
    _require(fields.signed_algorithm == fields.algorithm, "signature algorithm: it differs from the signed one")
    _require(not _LARGE_ARC.search(_contents(fields.algorithm)[0]), "signature algorithm")
    algorithm = _contents(fields.key_algorithm)
    _require(fields.key.startswith(b"\0"), "public key")  # no bits of padding
    _require(algorithm[0] != _RSA or fields.key_algorithm == RSA_KEY, "parameters of an RSA key")
    if isinstance(key, ec.EllipticCurvePublicKey):
        _require(algorithm[-1] in _CURVES, "elliptic curve: it must be P-224, P-256, P-384 or P-521, by name")
        _require(fields.key.startswith(b"\0\4"), "public key: its point must be uncompressed")
    for part in _contents(fields.issuer + fields.subject):
        for attribute in _contents(part):
            (_, kind), (tag, text) = elements(attribute)
            _require(tag in _STRINGS, "type of a value in the subject or issuer")  # Go 1.27 ignores such a value
            _require(_STRINGS[tag].fullmatch(text), "string in the subject or issuer")
            _require(not _LARGE_ARC.search(kind), "object id in the subject or issuer")
    for extension in extensions:
        _check_extension(extension)


def _check_extension(extension: x509.Extension[Any]) -> None:
    value, ids = extension.value, [extension.oid]
    counts: list[int | None] = []
    _require(not (extension.critical and extension.oid in _NEVER_CRITICAL), "critical extension")
    match extension.oid:
        case ExtensionOID.SUBJECT_ALTERNATIVE_NAME:
            for name in value:
                _check_name(name)
        case ExtensionOID.NAME_CONSTRAINTS:
            for limit in (*(value.permitted_subtrees or ()), *(value.excluded_subtrees or ())):
                _check_limit(limit)
        case ExtensionOID.EXTENDED_KEY_USAGE:
            ids += value
        case ExtensionOID.AUTHORITY_INFORMATION_ACCESS:
            ids += [each.access_method for each in value]
        case ExtensionOID.CRL_DISTRIBUTION_POINTS:
            _require(all(each.relative_name is None for each in value), "CRL distribution point")
        case ExtensionOID.CERTIFICATE_POLICIES:
            _require(len({each.policy_identifier for each in value}) == len(value), "policies: one is repeated")
        case ExtensionOID.POLICY_MAPPINGS:
            mappings_in(value.public_bytes())
        case ExtensionOID.BASIC_CONSTRAINTS:
            counts = [value.path_length]
        case ExtensionOID.POLICY_CONSTRAINTS:
            counts = [value.require_explicit_policy, value.inhibit_policy_mapping]
        case ExtensionOID.INHIBIT_ANY_POLICY:
            counts = [value.skip_certs]
    _require(all((count or 0) < 1 << 63 for count in counts), "number of certificates")
    for oid in ids:
        first, second, *rest = map(int, oid.dotted_string.split("."))
        _require(max([40 * first + second, *rest]) < 1 << 31, "object id in an extension")


def _check_name(name: x509.GeneralName) -> None:
    if isinstance(name, x509.UniformResourceIdentifier):
        host_in(name.value)
    elif isinstance(name, x509.IPAddress):
        _require(not hasattr(name.value, "netmask"), "IP address")
        _check_not_mapped(name.value)
    elif isinstance(name.value, str):
        _require(name.value.isascii(), "alternative name: it must be in ASCII")


def _check_limit(limit: x509.GeneralName) -> None:
    value = limit.value
    if isinstance(limit, x509.IPAddress):
        _require(hasattr(value, "netmask"), "IP constraint")
        _check_not_mapped(value.network_address)
    elif isinstance(limit, x509.RFC822Name) and "@" in value:
        mailbox_in(value)
    elif isinstance(value, str):
        is_address = isinstance(limit, x509.UniformResourceIdentifier) and address_in(value) is not None
        _require(value != "." and is_domain(value.removeprefix(".")) and not is_address, f"name constraint {value!r}")


def _check_not_mapped(address: object) -> None:
    """Refuse an IPv4 address in the form of IPv6. It would stand for that host, but escape the constraints for IPv4."""
    _require(getattr(address, "ipv4_mapped", None) is None, f"address {address}: write it as IPv4")


def _require(is_valid: object, part: str) -> None:
    if not is_valid:
        raise ValueError(f"invalid {part}")
