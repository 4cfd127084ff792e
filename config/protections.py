"""Finds settings of security that are named without a value, as a template leaves them if its variable is unset."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.config.slips import ROOT_PASSWORD_FILE, doubtful_value
from actcd.config.tls import clients_side, peers_side

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from actcd.config.config_warnings import ConfigWarning
    from actcd.config.schema import Config

_ALWAYS: Final = {
    ROOT_PASSWORD_FILE: "authentication stays off",
    "auth-password-characters-min": "passwords of any length are accepted",
    "host-whitelist": "requests for any host name are answered",
}
_WITH_CLIENT_TLS: Final = {
    "client-cert-auth": "it does not ask for clients' certificates",
    "trusted-ca-file": "no CA of your own verifies clients",
    "client-crl-file": "revoked certificates are accepted",
    "client-transport-security.allowed-cn": "any common name is accepted",
    "client-cert-allowed-hostname": "any host name is accepted",
}
_WITH_PEER_TLS: Final = {
    "peer-client-cert-auth": "it does not ask for peers' certificates",
    "peer-trusted-ca-file": "no CA of your own verifies peers",
    "peer-crl-file": "revoked certificates are accepted",
    "peer-cert-allowed-cn": "any common name is accepted",
    "peer-cert-allowed-hostname": "any host name is accepted",
}
_WITH_ANY_TLS: Final = {"cipher-suites": "all cipher suites are offered", "tls-min-version": "TLS 1.2 is accepted"}


def lost_protections(config: Config, valueless: Mapping[str, str]) -> Iterator[ConfigWarning]:
    """Yield a warning for each protection in *valueless*, which has the keys of settings as typed, by their names.

    The settings of a side without TLS protect nothing, and etcd's sample file leaves them without values.
    """
    with_clients, with_peers = clients_side(config).has_certificate, peers_side(config).has_certificate
    results = {
        **_ALWAYS,
        **(_WITH_CLIENT_TLS if with_clients else {}),
        **(_WITH_PEER_TLS if with_peers else {}),
        **(_WITH_ANY_TLS if with_clients or with_peers else {}),
    }
    for name, key in valueless.items():
        if name in results:
            yield doubtful_value(key=key, reason=f"it has no value, so {results[name]}; give it one, or remove it")
