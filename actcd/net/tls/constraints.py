"""Limits that authorities set for the certificates below them: names (RFC 5280, 4.2.1.10) and policies (6.1).

Pure, and as strict as Go's library.  A chain begins with the other side's certificate, and has passed syntax.py.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from cryptography import x509
from cryptography.x509.oid import ExtensionOID

from actcd.net.tls.certificates import address_in
from actcd.net.tls.name_syntax import host_in, is_domain, mailbox_in
from actcd.net.tls.syntax import mappings_in, policy_ids

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from actcd.net.tls.chains import Certificate

KNOWN_NAMES: Final = (x509.DNSName, x509.RFC822Name, x509.UniformResourceIdentifier, x509.IPAddress)
"""Go ignores the other kinds of names."""

_ANY_POLICY: Final = bytes.fromhex("551d2000")


def names_permitted(chain: Sequence[Certificate]) -> str | None:
    """Return why a name in the *chain* is not permitted by an authority above it, or None."""
    for position, authority in enumerate(chain):
        limits = authority.value(ExtensionOID.NAME_CONSTRAINTS)
        if limits is None:
            continue
        for certificate in chain[:position]:
            for name in certificate.value(ExtensionOID.SUBJECT_ALTERNATIVE_NAME) or ():
                if isinstance(name, KNOWN_NAMES) and (reason := _fault(name, limits)) is not None:
                    return reason
    return None


def _fault(name: x509.GeneralName, limits: x509.NameConstraints) -> str | None:
    try:
        domain = _domain_of(name)
    except ValueError as error:
        return str(error)
    permitted = _of_kind(name, limits.permitted_subtrees)
    if permitted and not any(_matches(name, domain, limit, permits=True) for limit in permitted):
        return f"{name.value!r} is not permitted by any constraint"
    if any(_matches(name, domain, limit, permits=False) for limit in _of_kind(name, limits.excluded_subtrees)):
        return f"{name.value!r} is excluded"
    return None


def _domain_of(name: x509.GeneralName) -> str:
    """Return the domain in lower case; empty for an IP address.  Raises ValueError if there is none to compare."""
    if isinstance(name, x509.IPAddress):
        return ""
    if isinstance(name, x509.RFC822Name):
        return mailbox_in(name.value)[1]
    domain: str = name.value
    if isinstance(name, x509.UniformResourceIdentifier):
        place = host_in(name.value)
        domain, colon, port = place.partition(":")
        if not place or ":" in port or (colon and "]" in place) or address_in(domain) is not None:
            raise ValueError(f"URI {name.value!r} has no host name that can be compared")
    if not is_domain(domain):
        raise ValueError(f"cannot parse dnsName {domain!r}")
    return domain.lower()


def _of_kind(name: x509.GeneralName, subtrees: Iterable[x509.GeneralName] | None) -> list[Any]:
    return [limit.value for limit in subtrees or () if type(limit) is type(name)]


def _matches(name: x509.GeneralName, domain: str, limit: Any, *, permits: bool) -> bool:
    if isinstance(name, x509.IPAddress):
        return name.value in limit
    if isinstance(name, x509.RFC822Name) and "@" in limit:
        return mailbox_in(name.value) == mailbox_in(limit)
    return _is_below(domain, limit.lower()) or (not permits and _may_be(domain, limit.lower()))


def _is_below(name: str, limit: str) -> bool:
    """Whether *name* is in the domain *limit*.  With a leading period, the domain itself is not."""
    return not limit or name == limit or name.endswith(limit if limit.startswith(".") else f".{limit}")


def _may_be(pattern: str, excluded: str) -> bool:
    """Whether a wildcard covers the *excluded* name."""
    return pattern.startswith("*") and "." in pattern and excluded.partition(".")[2] == pattern.partition(".")[2]


def policies_permitted(chain: Sequence[Certificate]) -> bool:
    """Whether a policy is valid through the whole *chain*, if an authority requires one.

    Every policy is acceptable, so the last level of the RFC's tree suffices.
    """
    valid = {_ANY_POLICY}
    has_policies = True
    # The number of further certificates that may lack a policy, map policies, and use "any policy".
    implicit_left = mapping_left = any_left = len(chain)
    for certificate in reversed(chain[:-1]):
        is_leaf = certificate is chain[0]
        is_counted = is_leaf or certificate.subject != certificate.issuer
        policies = certificate.value(ExtensionOID.CERTIFICATE_POLICIES)
        named = set(policy_ids(policies) if policies else ())
        has_policies &= bool(named)
        inherited = valid if _ANY_POLICY in named and (any_left > 0 or not is_counted) else set()
        valid = inherited | ((named if _ANY_POLICY in valid else named & valid) - {_ANY_POLICY})
        mappings = certificate.value(ExtensionOID.POLICY_MAPPINGS)
        if mappings is not None and has_policies and not is_leaf:
            pairs = mappings_in(mappings.public_bytes())
            allowed = pairs if mapping_left > 0 else []
            if any(_ANY_POLICY in pair for pair in allowed):
                return False
            mapped = {new for old, new in allowed if old in valid or _ANY_POLICY in valid}
            valid = (valid - {old for old, _ in pairs}) | mapped
        if is_counted:
            implicit_left, mapping_left, any_left = implicit_left - 1, mapping_left - 1, any_left - 1
        if (limits := certificate.value(ExtensionOID.POLICY_CONSTRAINTS)) is not None:
            implicit_left = _at_most(implicit_left, limits.require_explicit_policy)
            mapping_left = _at_most(mapping_left, limits.inhibit_policy_mapping)
        if (limit := certificate.value(ExtensionOID.INHIBIT_ANY_POLICY)) is not None:
            any_left = min(any_left, limit.skip_certs)
    return implicit_left > 0 or bool(valid)


def _at_most(count: int, limit: int | None) -> int:
    return count if limit is None else min(count, limit)
