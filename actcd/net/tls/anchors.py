"""Which certificate OpenSSL must trust, so that it accepts a chain that chains.py has accepted.

If OpenSSL trusts the issuer, it still checks the leaf by its own rules, but one context serves all certificates of that
issuer.  If it trusts the leaf, it still checks the intermediates that were sent.  Pure.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from cryptography import x509
from cryptography.x509.oid import ExtensionOID

from actcd.net.tls.chains import USES

if TYPE_CHECKING:
    from actcd.net.tls.chains import Certificate, Chain, Use

_NETSCAPE_TYPE: Final = x509.ObjectIdentifier("2.16.840.1.113730.1.1")

_USUAL: Final = frozenset(
    (
        ExtensionOID.AUTHORITY_INFORMATION_ACCESS,
        ExtensionOID.AUTHORITY_KEY_IDENTIFIER,
        ExtensionOID.BASIC_CONSTRAINTS,
        ExtensionOID.CERTIFICATE_POLICIES,
        ExtensionOID.CRL_DISTRIBUTION_POINTS,
        ExtensionOID.EXTENDED_KEY_USAGE,
        ExtensionOID.KEY_USAGE,
        ExtensionOID.SUBJECT_ALTERNATIVE_NAME,
        ExtensionOID.SUBJECT_KEY_IDENTIFIER,
    )
)
"""Extensions whose effect in OpenSSL is checked here, or that have none.  It has its own rules for name constraints."""


class Anchor(NamedTuple):
    """The one certificate that a context trusts."""

    certificate: bytes
    """In DER."""
    ignores_purposes: bool = False
    """Whether OpenSSL's check of key usages must be off, because of the intermediates."""


def anchor_of(chain: Chain, use: Use) -> Anchor:
    """Return the issuer if OpenSSL accepts the leaf with it, and otherwise the leaf.

    A server that sends only its leaf is trusted by that leaf.  On a Python where `send_only_own_chain` has no effect,
    OpenSSL would append a trusted issuer to the client's own certificate.
    """
    leaf, *above = chain.certificates
    has_intermediates = len(chain.shown) > 1
    if above and _is_plain(leaf, use, above[0]):
        issuer = above[0]
        if has_intermediates or (use == "client" and _is_usual(leaf, issuer)):
            return Anchor(issuer.der)
    return Anchor(leaf.der, ignores_purposes=has_intermediates)


def _is_plain(leaf: Certificate, use: Use, issuer: Certificate) -> bool:
    """Whether OpenSSL, too, accepts the *leaf* for *use*, and its key identifier fits the *issuer*."""
    usage, uses = leaf.value(ExtensionOID.KEY_USAGE), leaf.value(ExtensionOID.EXTENDED_KEY_USAGE)
    named = leaf.value(ExtensionOID.AUTHORITY_KEY_IDENTIFIER)
    known = issuer.value(ExtensionOID.SUBJECT_KEY_IDENTIFIER)
    has_key_ids = named is not None and ExtensionOID.SUBJECT_KEY_IDENTIFIER in leaf.extensions
    return (
        (has_key_ids or _letters(leaf) != _letters(issuer))  # else OpenSSL takes the leaf for self-signed
        and (usage is None or usage.digital_signature)
        and (uses is None or USES[use] in uses)
        and (named is None or named.authority_cert_serial_number in {None, issuer.serial})
        and (named is None or known is None or named.key_identifier in {None, known.digest})
        and _NETSCAPE_TYPE not in leaf.extensions
    )


def _is_usual(leaf: Certificate, issuer: Certificate) -> bool:
    """Whether the two have nothing else for which OpenSSL may reject the link between them."""
    named = leaf.value(ExtensionOID.AUTHORITY_KEY_IDENTIFIER)
    return (
        _USUAL.issuperset((*leaf.extensions, *issuer.extensions))
        and ExtensionOID.BASIC_CONSTRAINTS in issuer.extensions
        and (named is None or named.authority_cert_issuer in (None, [x509.DirectoryName(issuer.issuer_name)]))
        and _letters(leaf) != _letters(issuer)  # OpenSSL would take the leaf for self-signed
    )


def _letters(certificate: Certificate) -> set[str]:
    """Return the values of the subject without case and spaces, which OpenSSL ignores when it compares names."""
    return {"".join(str(each.value).lower().split()) for each in certificate.subject_name}
