"""Operations on stores and snapshots while the member does not run."""

from actcd.compiled import use_compiled

use_compiled()  # before any compiled module is imported
