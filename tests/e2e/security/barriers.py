"""The settings and flags that keep callers out, each with a caller that it refuses. test_barriers.py connects."""

from ssl import TLSVersion
from typing import NamedTuple


class Barrier(NamedTuple):
    """One rule, and its name for a member's clients, for its peers, and at grpc-proxy; None where it does not exist."""

    client: str
    peer: str
    flag: str | None
    value: object
    """In texts, {} is the folder with the side's certificates, or in lists the side's name."""
    refused: dict | None = None
    """The only difference between a refused caller and an accepted one. None for a setting that all callers need."""


SUITE = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
IDENTITY = (
    Barrier("cert-file", "peer-cert-file", "cert-file", "{}/good.pem"),
    Barrier("key-file", "peer-key-file", "key-file", "{}/good.key"),
)
GROUPS = {
    "own CA": (
        *IDENTITY,
        Barrier("trusted-ca-file", "peer-trusted-ca-file", "trusted-ca-file", "{}/ca.pem", {"shows": None}),
        Barrier("trusted-ca-file", "peer-trusted-ca-file", "trusted-ca-file", "{}/ca.pem", {"shows": "foreign"}),
        Barrier("client-crl-file", "peer-crl-file", "client-crl-file", "{}/crl", {"shows": "revoked"}),
        Barrier("client-transport-security.allowed-cn", "peer-cert-allowed-cn", None, ["a", "{}"], {"shows": "cn"}),
        Barrier(*["tls-min-version"] * 3, "TLS1.3", {"version": TLSVersion.TLSv1_2}),
    ),
    "system's CA": (
        *IDENTITY,
        Barrier("client-cert-auth", "peer-client-cert-auth", None, True, {"shows": None}),
        Barrier("client-cert-auth", "peer-client-cert-auth", None, True, {"shows": "foreign"}),
        Barrier("client-cert-allowed-hostname", "peer-cert-allowed-hostname", None, ["a", "{}"], {"shows": "host"}),
        Barrier(*["tls-max-version"] * 3, "TLS1.2", {"version": TLSVersion.TLSv1_3}),
        Barrier("cipher-suites", "cipher-suites", "listen-cipher-suites", [SUITE], {"ciphers": "ECDHE+AES256"}),
    ),
}
"""The barriers of a group share a server. Those of different groups exclude or hide each other."""

HEADERS = {
    "host-whitelist": ("Host", "127.0.0.1", "other.test", 421),
    "cors": ("Origin", "http://good.test", "http://other.test", 403),
}
"""Barriers for browsers: the header, its accepted value, a refused one, and the status of the refusal."""

BARRIERS = [each for group in GROUPS.values() for each in group]
SETTINGS = {name for each in BARRIERS for name in (each.client, each.peer)} | HEADERS.keys()
FLAGS = {each.flag for each in BARRIERS if each.flag}
