"""Chooses a chain by its seed: the traits of its certificates, their issuers, and which are sent and trusted."""

from random import Random
from typing import NamedTuple

from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from tests.fuzz.chains import traits
from tests.fuzz.chains.encoding import DEFAULTS, TRUE, integer, key_of, signed
from tests.fuzz.chains.traits import HOST, LEAF_KEYS, MALFORMED, TRAITS

DOMAINS = ("test", "b.test", "B.Test", HOST, "c.b.test", "cb.test", "*.b.test", "c.test")
ODD_DOMAINS = ("", ".", ".b.test", "b.test.", "b..test", "*", "*c.b.test", "c d.test", "é.test", "10.1.2.3", "b.test\0")
MAILBOXES = ("a@", "a@", "b@", "A@", '"a"@', "\\a@", '"a b"@', "a b@", "a.@", "a..b@", "a@b@", "@", "")
ADDRESSES = ("10.1.2.3", "11.1.2.3", "::1", "::ffff:10.1.2.3")
NETWORKS = ("10.0.0.0/8", "10.1.2.3/32", "0.0.0.0/0", "::/0", "::1/128", "::ffff:10.0.0.0/104")
URI_PIECES = (*":/@?#%[]\\ \t^<.a1", "//", ":80", "%41", "%25", "%c3", "[::1]")
HOSTS = ("A.B.test.", "c.b.test", "d.c.b.test", "b.test", "10.1.2.3", "::1")


class Case(NamedTuple):
    shown: list[bytes]
    trusted: list[bytes]
    key: bytes
    host: str = HOST
    story: tuple[str, ...] = ()
    is_malformed: bool = False
    """Whether actcd may reject the chain although Go accepts it."""
    is_intricate: bool = False
    """Whether it has name constraints, or certificates beside its path. OpenSSL has its own rules for both."""


def plain(position):
    """Return the draft of a leaf for position 0, and otherwise of an authority."""
    own = traits.basic(TRUE) if position else traits.names()
    return DEFAULTS | traits.subject(b"holder %d" % position) | own | {"holder": position}


def straight(*changes):
    """Return a chain from the leaf to the trusted root, with one of the *changes* for each certificate."""
    drafts = [plain(position) | change for position, change in enumerate(changes)]
    chain = list(map(signed, drafts, [*drafts[1:], drafts[-1]], strict=False))
    key = key_of(drafts[0]).private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    return Case(chain[:-1] or chain, chain[-1:], key)


class Generator:
    def __init__(self, seed):
        self.random = Random(seed)
        self.story = []
        self.is_malformed = self.is_intricate = False
        self.host = HOST

    def case(self):
        random = self.random
        drafts = [plain(position) for position in range(random.choice((1, 2, 2, 3, 3, 3, 4, 5)))]
        self.story.append(f"{len(drafts)} certificates")
        if random.random() < 0.2:
            for draft in drafts:
                self.apply(draft, "RSA2048", TRAITS["RSA2048"])
        themes = [self.add_trait, self.add_names, self.add_policies, self.damage]
        for theme in random.choices(themes, (8, 4, 2, 2), k=random.choice((1, 1, 2, 3))):
            theme(drafts)
        case = straight(*drafts)
        self.is_intricate |= len({draft["subject"].lower() for draft in drafts}) < len(drafts)
        while random.random() < 0.3:
            self.rearrange(drafts, case.shown, case.trusted)
        return Case(
            case.shown, case.trusted, case.key, self.host, tuple(self.story), self.is_malformed, self.is_intricate
        )

    def apply(self, draft, title, change):
        self.story.append(f"{draft['holder']}: {title}")
        draft.update(change)

    def call(self, draft, trait, *arguments):
        self.apply(draft, f"{trait.__name__}{arguments}", trait(*arguments))

    def add_trait(self, drafts):
        draft = self.random.choice(drafts)
        title, change = self.random.choice([*TRAITS.items(), *MALFORMED.items()])
        if draft["holder"] or change.get("key", draft["key"]) in LEAF_KEYS:
            self.is_malformed |= title in MALFORMED
            self.apply(draft, title, change)

    def damage(self, drafts):
        """Change one byte of the subject or of an extension, before the certificate is signed."""
        random, draft = self.random, self.random.choice(drafts)
        self.add_trait([draft])
        field = random.choice(["subject", *(key for key in draft if key not in DEFAULTS and draft[key])])
        data = bytearray(draft[field])
        at = random.randrange(len(data))
        data[at] = random.choice((data[at] ^ 1 << random.randrange(8), random.randrange(256), 0))
        self.is_malformed = True
        self.apply(draft, f"{field} is {data.hex()}", {field: bytes(data)})

    def add_names(self, drafts):
        random = self.random
        kind = random.choice(("dns", "dns", "mail", "mail", "uri", "uri", "ip", "folder"))
        for draft in drafts:
            if random.random() < (0.15 if draft["holder"] else 1):
                self.call(draft, traits.names, self.name(kind))
            if random.random() < (1 / len(drafts) if draft["holder"] else 0.05):
                counts = random.choice(((1, 0), (2, 0), (0, 1), (0, 2), (1, 1)))
                trees = [[self.limit(kind) for _ in range(count)] for count in counts]
                self.call(draft, traits.limits, *trees, random.choice((b"", TRUE)))
                self.is_intricate = True
        if kind in {"dns", "ip"} and random.random() < 0.3:
            self.host = random.choice(HOSTS)

    def domain(self):
        return self.random.choice(DOMAINS if self.random.random() < 0.75 else ODD_DOMAINS)

    def name(self, kind):
        random, text = self.random, self.domain()
        if kind == "ip":
            text = random.choice(ADDRESSES)
        elif kind == "mail":
            text = random.choice(MAILBOXES) + text
        elif kind == "uri":
            pieces = [random.choice(("spiffe:", "https:", "")), "//", random.choice((text, text, "[::1]", "")), "/a"]
            while random.random() < 0.6:
                at = random.randrange(len(pieces) + 1)
                pieces[at : at + random.randrange(2)] = [random.choice(URI_PIECES)]
            text = "".join(pieces)
        return f"{kind}:{text}"

    def limit(self, kind):
        if kind == "mail" and self.random.random() < 0.5:
            return self.name(kind)
        if kind == "ip":
            return f"ip:{self.random.choice(NETWORKS)}"
        domain = self.domain()
        self.is_malformed |= kind == "dns" and "*" in domain
        return f"{kind}:{self.random.choice(('', '', '.'))}{domain}"

    def add_policies(self, drafts):
        random = self.random
        for draft in drafts:
            if random.random() < 0.9:
                self.call(draft, traits.policies, random.choice(("a", "b", "ab", "*", "*", "a*")))
            if random.random() < 0.5:
                self.call(draft, traits.policy_limits, random.choice((0, 0, 1, 2, 3)), random.choice((None, 0, 1)))
            if random.random() < 0.3:
                self.call(draft, traits.mappings, *random.choices(("ab", "ba", "aa", "a*", "*b"), (6, 6, 3, 1, 1), k=2))
            if random.random() < 0.2:
                self.call(draft, traits.any_policy_limit, random.randrange(3))
            if random.random() < 0.15:
                self.call(draft, traits.subject, b"holder %d" % (draft["holder"] + 1))

    def rearrange(self, drafts, shown, trusted):
        random = self.random
        how = random.choice(("shuffle", "omit", "repeat", "trust", "twin", "namesake", "cross-sign", "loop"))
        at = random.randrange(len(drafts))
        self.story.append(f"{how} {at}")
        self.is_intricate |= how in {"trust", "twin", "namesake", "cross-sign", "loop"}
        twin = drafts[at] | {"serial": integer(2)}
        if how == "shuffle":
            shown[1:] = random.sample(shown[1:], len(shown) - 1)
        elif how == "omit":
            del shown[at + 1 : at + 2]
        elif how == "repeat":
            shown.append(random.choice(shown + trusted))
        elif how == "trust":
            trusted[: random.randrange(2)] = [random.choice(shown)]
        elif how == "loop":
            shown.insert(1, signed(drafts[-1], twin))
        elif how == "cross-sign":
            root = plain(8)
            self.add_trait([twin, root])
            shown.insert(random.randint(1, len(shown)), signed(twin, root))
            trusted[: random.randrange(2)] = [signed(root, root)]
        else:
            if how == "namesake":
                twin["holder"] = 9
            self.add_trait([twin])
            if at + 1 < len(drafts):
                shown.insert(random.randint(1, len(shown)), signed(twin, drafts[at + 1]))
            else:
                trusted[: random.randrange(2)] = [signed(twin, twin)]
