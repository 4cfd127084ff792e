"""The ways in which a certificate can differ from a plain one. Each trait is a part of a draft (encoding.py)."""

from tests.fuzz.chains.encoding import (
    DIGESTS,
    FALSE,
    NULL,
    TRUE,
    attribute,
    element,
    extension,
    general_name,
    integer,
    name,
    oid,
    sequence,
)

HOST = "a.b.test"
KEY_ID, USAGE, NAMES, BASIC, LIMITS, LISTS, POLICIES, ISSUER_ID = (
    f"2.5.29.{each}" for each in (14, 15, 17, 19, 30, 31, 32, 35)
)
ACCESS, UNKNOWN = "1.3.6.1.5.5.7.1.1", "1.3.6.1.4.1.55555.1"
LARGE_ID = f"1.3.{2**31}"
USES = {"server": "1.3.6.1.5.5.7.3.1", "client": "1.3.6.1.5.5.7.3.2", "any": "2.5.29.37.0", "other": UNKNOWN}
POLICY_IDS = {"*": "2.5.29.32.0", "a": f"{UNKNOWN}.1", "b": f"{UNKNOWN}.2"}


def basic(*parts):
    return extension(BASIC, sequence(*parts), TRUE)


def uses(*kinds):
    return extension("2.5.29.37", sequence(*(oid(USES.get(kind, kind)) for kind in kinds)))


def names(*texts):
    """The alternative names *texts*, beside that of the host."""
    return extension(NAMES, sequence(*map(general_name, (f"dns:{HOST}", *texts))))


def limits(permitted=(), excluded=(), critical=b""):
    trees = {0xA0: permitted, 0xA1: excluded}
    parts = [element(tag, *(sequence(general_name(each)) for each in texts)) for tag, texts in trees.items() if texts]
    return extension(LIMITS, sequence(*parts), critical)


def policies(letters):
    return extension(POLICIES, sequence(*(sequence(oid(POLICY_IDS[each])) for each in letters)))


def mappings(*pairs):
    return extension("2.5.29.33", sequence(*(sequence(*(oid(POLICY_IDS[each]) for each in pair)) for pair in pairs)))


def policy_limits(explicit=None, mapping=None):
    counts = {0x80: explicit, 0x81: mapping}
    return extension("2.5.29.36", sequence(*(integer(n, tag) for tag, n in counts.items() if n is not None)), TRUE)


def any_policy_limit(count):
    return extension("2.5.29.54", integer(count), TRUE)


def subject(*arguments):
    return {"subject": name(attribute(*arguments))}


URL = general_name("uri:http://b.test/a")
OCSP = sequence(sequence(oid("1.3.6.1.5.5.7.48.1"), URL))
LEAF_KEYS = ("SECP224R1", "SECP256R1", "SECP384R1", "SECP521R1", "RSA1024", "RSA2048", "Ed25519")
"""Go can show a certificate only with these."""

TRAITS = {
    "expired": {"since": -2, "until": -1},
    "not yet valid": {"since": 1, "until": 2},
    "ends before it begins": {"since": 1, "until": -1},
    "never expires": {"until": element(0x18, b"99991231235959Z")},
    "since 1950": {"since": element(0x17, b"500101000000Z")},
    "until 1950": {"until": element(0x17, b"500101000000Z")},
    "long form of an early year": {"since": element(0x18, b"20000101000000Z")},
    "fraction of a second": {"since": element(0x18, b"20000101000000.5Z")},
    "leap second": {"since": element(0x17, b"161231235960Z")},
    "30 February": {"since": element(0x17, b"000230000000Z")},
    **{f"usage {bits}": extension(USAGE, element(3, bytes.fromhex(bits))) for bits in ("0780", "0204", "0186", "0520")},
    **{f"for {kinds}": uses(*kinds.split()) for kinds in (*USES, "server client", "other any")},
    "large id of a use": uses("any", LARGE_ID),
    "Netscape type": extension("2.16.840.1.113730.1.1", element(3, b"\x04\x10")),
    "authority": basic(TRUE),
    "no authority": basic(),
    "no basic constraints": {BASIC: b""},
    **{f"path length {length}": basic(TRUE, integer(length)) for length in (-1, 0, 1, 2, 2**31, 2**63)},
    "version 1": {"version": b"", "has_extensions": False},
    "version 4": {"version": element(0xA0, integer(3))},
    **{f"serial {serial}": {"serial": integer(serial)} for serial in (0, -5, 2**170)},
    "padded serial": {"serial": element(2, b"\0\1")},
    "unique ids": {"unique_ids": element(0x81, b"\0a") + element(0x82, b"\0b")},
    **{
        kind: {"key": kind}
        for kind in (*LEAF_KEYS, "SECP256K1", "BrainpoolP256R1", "Ed448", "RSA with a large exponent")
    },
    "compressed point": {"key": "SECP256R1", "key_form": "compressed"},
    "RSA key without parameters": {"key": "RSA2048", "key_form": "bare"},
    "RSA key for PSS": {"key": "RSA2048", "key_form": "pss"},
    **{digest: {"digest": digest} for digest in DIGESTS},
    "PSS": {"pss": ("SHA256", 32)},
    "PSS with SHA-384": {"pss": ("SHA384", 48), "digest": "SHA384"},
    "PSS with SHA-224": {"pss": ("SHA224", 28), "digest": "SHA224"},
    "PSS with a long salt": {"pss": ("SHA256", 40)},
    "PSS with another mask": {"pss": ("SHA384", 32)},
    "signature without parameters": {"parameters": b""},
    "two algorithms": {"inner_algorithm": sequence(oid("1.2.840.10045.4.3.4"))},
    "wrong signature": {"signed_suffix": b"x"},
    "padded signature": {"padding_bits": 1},
    "trailing bytes": {"trailer": NULL},
    "other issuer": {"issuer": name(attribute(b"other"))},
    "issuer in another string type": {"issuer": name(attribute(b"holder 1", 19))},
    "issuer in capitals": {"issuer": name(attribute(b"HOLDER 1"))},
    "subject of the first authority": subject(b"holder 1"),
    "that subject in capitals": subject(b"HOLDER 1"),
    "no subject": {"subject": name()},
    "long subject": subject(b"n" * 70),
    "long country": subject(b"Utopia", 19, "2.5.4.6"),
    "two values in a part of the subject": {"subject": name(attribute(b"a") + attribute(b"b"))},
    "large id in the subject": subject(b"a", 12, LARGE_ID),
    **{f"subject of type {tag}": subject(b"12", tag) for tag in (18, 19, 20, 22, 30)},
    **{f"accent in type {tag}": subject("é".encode(), tag) for tag in (12, 18, 19, 20, 22)},
    "surrogates": subject("\U0001f511".encode("utf-16-be"), 30),
    "broken UTF-8": subject(b"\xff"),
    "printable underscore": subject(b"a_b", 19),
    "no names": {NAMES: b""},
    "critical names of another kind": extension(NAMES, sequence(general_name("folder:a")), TRUE),
    "network as a name": names("ip:10.0.0.0/8"),
    "short address": names("raw-ip:abc"),
    "empty name constraints": limits(),
    "key id": extension(KEY_ID, element(4, b"id")),
    "critical key id": extension(KEY_ID, element(4, b"id"), TRUE),
    "issuer's key id": extension(ISSUER_ID, sequence(element(0x80, b"other"))),
    "critical issuer's key id": extension(ISSUER_ID, sequence(element(0x80, b"id")), TRUE),
    "issuer's serial": extension(ISSUER_ID, sequence(element(0xA1, general_name("folder:a")), integer(9, 0x82))),
    "access": extension(ACCESS, OCSP),
    "critical access": extension(ACCESS, OCSP, TRUE),
    "large id of an access": extension(ACCESS, sequence(sequence(oid(LARGE_ID), URL))),
    "revocation list": extension(LISTS, sequence(sequence(element(0xA0, element(0xA0, URL)))), TRUE),
    "relative revocation list": extension(LISTS, sequence(sequence(element(0xA0, element(0xA1, attribute(b"a")))))),
    "unknown extension": extension(UNKNOWN, NULL),
    "critical unknown extension": extension(UNKNOWN, NULL, TRUE),
    "large id of an extension": extension(LARGE_ID, NULL),
    "repeated extension": {UNKNOWN: extension(UNKNOWN, NULL)[UNKNOWN] * 2},
    "repeated policy": policies("aa"),
    "malformed mappings": extension("2.5.29.33", NULL),
    "large policy limit": policy_limits(2**63),
    "large limit of any policy": any_policy_limit(2**63),
}

OTHER_TYPES = {
    **{f"subject of type {tag}": subject(b"12", tag) for tag in (2, 4, 26)},
    "universal string": subject(b"\0\0\0a", 28),
    "bit string": subject(b"\0a", 3, "2.5.4.45"),
}
"""Go 1.27 ignores these values, and earlier releases refuse them. So does actcd, which might take one for a user."""

MALFORMED = {
    **OTHER_TYPES,
    "empty names": extension(NAMES, sequence()),
    "signature with null parameters": {"parameters": NULL},
    "version 1 with extensions": {"version": b""},
    "version 2": {"version": element(0xA0, integer(1)), "has_extensions": False},
    "time without seconds": {"since": element(0x17, b"0001010000Z")},
    "time with a zone": {"since": element(0x17, b"000101000000+0100")},
    "year 0": {"since": element(0x18, b"00000101000000Z")},
    "explicitly no authority": basic(FALSE),
    "explicitly not critical": extension(UNKNOWN, NULL, FALSE),
    "path length without an authority": basic(integer(0)),
    "no usage": extension(USAGE, element(3, b"\0")),
    "empty uses": uses(),
    "encipher only, without agreement": extension(USAGE, element(3, b"\x00\x85")),
    "printable asterisk": subject(b"*.b.test", 19),
    "Latin-1": subject(b"\xe9", 20),
    "unsorted subject": {"subject": name(attribute(b"b") + attribute(b"a"))},
    "X.400 address": extension(NAMES, sequence(general_name(f"dns:{HOST}"), element(0xA3, sequence()))),
    "network with host bits": limits(["ip:10.1.2.3/8"]),
    "malformed names of the issuer": extension("2.5.29.18", NULL),
    "unknown TLS feature": extension("1.3.6.1.5.5.7.1.24", sequence(integer(99))),
}
"""Go reads these, but `cryptography` or OpenSSL does not. actcd may reject them (docs/reference/security.md)."""
