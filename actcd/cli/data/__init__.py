"""Operations on stores and snapshots while the member does not run."""

import actcd.daemon  # noqa: F401 - before any compiled module is imported
