"""Write the documents that follow from the source and from the benchmark's data: `make generate` runs this."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from tools import genfeatures, gensample
from tools.bench import page, page_data
from tools.generated_text import filled, notice
from tools.manual import reference

ROOT: Final = Path(__file__).resolve().parents[1]
REFERENCE: Final = ROOT / "docs" / "reference"


def documents() -> Mapping[Path, str]:
    """Return the content that each document must have."""
    log_events = REFERENCE / "log-events.md"
    return {
        gensample.SAMPLE: gensample.sample(),
        genfeatures.PAGE: _marked("tools/etcd_3_7.json and the server's tables", genfeatures.page()),
        REFERENCE / "settings.md": _marked("config/schema.py", reference.settings()),
        REFERENCE / "commands.md": _marked("the commands in actcd/cli/", reference.commands()),
        REFERENCE / "metrics.md": _marked("services/http/metric_families.py", reference.metrics()),
        log_events: filled(log_events, {"rates": reference.rates(), "events": reference.log_events()}),
        **page.documents(page_data.load(page_data.SPEED), page_data.load(page_data.FAULTS)),
    }


def _marked(source: str, text: str) -> str:
    return f"<!-- {notice(source)} -->\n\n{text}"


if __name__ == "__main__":
    for path, content in documents().items():
        path.write_text(content)
