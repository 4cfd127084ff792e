"""Chains that show one rule each, by Go's verdict. CI checks actcd with them, and `make fuzz-chains` also Go.

Each has the changes of its certificates, from the leaf to the root.
"""

from tests.fuzz.chains.traits import (
    MALFORMED,
    TRAITS,
    any_policy_limit,
    limits,
    mappings,
    names,
    policies,
    policy_limits,
)

REQUIRED, RSA = policy_limits(0), TRAITS["RSA2048"]

BAD_LEAVES = (
    "version 4", "padded signature", "accent in type 18", "surrogates", "network as a name", "relative revocation list",
    "repeated policy", "malformed mappings", "large id of a use", "large id in the subject", "large id of an extension",
    "serial -5", "large id of an access", "large policy limit", "large limit of any policy", "critical key id",
    "accent in type 22",
)  # fmt: skip
BAD_AUTHORITIES = (
    "SECP256K1", "compressed point", "RSA key without parameters", "RSA key for PSS", "RSA with a large exponent",
    f"path length {2**63}", "two algorithms",
)  # fmt: skip
BAD_NAMES = (
    "dns:é.test", "uri:x://b.test./a", "uri:x://b.test:a", "uri:x://b.test/%", "uri::a", "uri:x://a b@b.test",
    "uri:x://[b.test]", "uri:x:\t", "uri:https://b.test:1:2",
)  # fmt: skip
GOOD_NAMES = (
    "dns:b.test.",
    "mail:nobody",
    "uri:spiffe://b.test/a%20b",
    "uri:urn:%",
    "uri:x://a:b@[::1]:80?%",
    "uri:/a",
)
BAD_LIMITS = ("dns:c.test.", "dns:.", "mail:a b@c.test", "uri:10.1.2.3", "uri:https://c..test")

REFUSED = {
    **{title: (TRAITS[title], {}) for title in BAD_LEAVES},
    **{title: ({}, TRAITS[title]) for title in BAD_AUTHORITIES},
    **{f"name {text}": (names(text), {}) for text in BAD_NAMES},
    **{f"constraint {text}": ({}, limits([], [text])) for text in BAD_LIMITS},
    **{title: (TRAITS[title], RSA) for title in ("PSS with SHA-224", "PSS with a long salt", "PSS with another mask")},
    **{title: (MALFORMED[title] | TRAITS["expired"], {}) for title in ("X.400 address", "unknown TLS feature")},
    "intermediate of version 1": ({}, MALFORMED["version 1 with extensions"], {}),
    "excluded mailbox in quotes": (names('mail:"a"@b.test'), limits([], ["mail:a@b.test"])),
    "no mailbox below constraints": (names("mail:b.test"), limits(["mail:b.test"])),
    "two domains in a mailbox below constraints": (names("mail:a@b@b.test"), limits(["dns:b.test"])),
    "no domain below constraints": (names("dns:a..b.test"), limits(["dns:b.test"])),
    "URI with an address below constraints": (names("uri:x://10.1.2.3:80"), limits(["dns:b.test"])),
    "URI with IPv6 below constraints": (names("uri:x://[::1]"), limits(["dns:b.test"])),
    "wildcard over an excluded URI": (names("uri:x://*.b.test"), limits([], ["uri:c.b.test"])),
    "partial wildcard over an excluded name": (names("dns:*c.b.test"), limits([], ["dns:c.b.test"])),
    "mapped address in a network of IPv6": (names("ip:::ffff:10.1.2.3"), limits(["ip:::/0"])),
    "mapped address in an excluded network": (names("ip:::ffff:10.1.2.3"), limits([], ["ip:10.0.0.0/8"])),
    "mapped network": ({}, limits([], ["ip:::ffff:10.0.0.0/104"])),
    "policy that was mapped away": (policies("a"), policies("a") | mappings("ab") | REQUIRED, {}),
    "mapping to any policy": ({}, policies("a") | mappings("a*"), {}),
    "forbidden mapping": (policies("ab"), policies("a") | mappings("ab"), policies("a") | policy_limits(0, 0), {}),
    "forbidden any policy": (policies("*"), policies("*") | any_policy_limit(0) | REQUIRED, {}),
    "policy that is required later": ({}, {}, policy_limits(2), {}),
}
ACCEPTED = {
    **{f"name {text}": (names(text), {}) for text in GOOD_NAMES},
    **{f"subject of type {tag}": (TRAITS[f"subject of type {tag}"], {}) for tag in (18, 19, 20, 22, 30)},
    **{title: (TRAITS[title], {}) for title in ("access", "revocation list", "long subject", "long country")},
    "PSS": (TRAITS["PSS with SHA-384"], RSA),
    "root of version 1": ({}, TRAITS["version 1"]),
    "called like its intermediate": (TRAITS["that subject in capitals"], {}, {}),
    "root with SHA-1": ({}, TRAITS["SHA1"]),
    "permitted mailbox in quotes": (names('mail:"a"@B.test'), limits(["mail:a@b.test"])),
    "folder below constraints of folders": (names("folder:a"), limits(["folder:a"])),
    "URI with a port": (names("uri:x://b.test:80"), limits(["uri:b.test"])),
    "URI with an odd host": (names("uri:x://]"), limits([], ["uri:b.test"])),
    "mapped policy": (policies("b"), policies("a") | mappings("ab") | REQUIRED, {}),
    "any policy within its limit": (policies("*"), policies("a") | any_policy_limit(1) | REQUIRED, {}),
    "policy that is not required yet": ({}, {}, policy_limits(3), {}),
}
