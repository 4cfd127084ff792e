"""The end of a certificate's validity, and when it needs attention."""

from __future__ import annotations

from typing import Final, NamedTuple

from actcd.core.metrics import Sample

NOTICE_S_MAX: Final = 14 * 86_400
NOTICE_SHARE_MAX: Final = 0.2
"""The longest notice, as a fraction of the certificate's lifetime.

Tools renew short-lived certificates when a third remains, which must raise no alert.
"""


class Expiry(NamedTuple):
    setting: str
    """The setting that names the file, such as peer-cert-file."""
    since_s: int
    until_s: int
    """The start and the end of the validity, in seconds since 1970."""

    def is_near(self, now_s: float) -> bool:
        """Return whether it is time to warn. The alert in deploy/chart/alerts/ has the same condition."""
        return self.until_s - now_s < min(NOTICE_S_MAX, NOTICE_SHARE_MAX * (self.until_s - self.since_s))

    def samples(self) -> list[Sample]:
        return [
            Sample("actcd_certificate_expiry_timestamp_seconds", self.until_s, (self.setting,)),
            Sample("actcd_certificate_validity_seconds", self.until_s - self.since_s, (self.setting,)),
        ]
