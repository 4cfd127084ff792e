"""The benchmark's chart as SVG: one bar for each factor, on a logarithmic scale. It is narrow enough for a phone."""

import math
from collections.abc import Mapping
from html import escape
from typing import Final

from tools.generated_text import notice

WIDTH: Final = 440
ROW_HEIGHT: Final = 34
TOP: Final = 34
MARGIN: Final = 52
"""Room beside the longest bars, for their numbers."""

STYLE: Final = """\
text { font: 13px system-ui, sans-serif; fill: #1f2933 } .paper { fill: #fff } line { stroke: #9aa5b1 }
.actcd { fill: #00796b } .etcd { fill: #b45309 } text.actcd, text.etcd { font-weight: 600 }
@media (prefers-color-scheme: dark) {
  text { fill: #e4e7eb } .paper { fill: #1e2129 } .actcd { fill: #4db6ac } .etcd { fill: #f0a94b }
}"""


def draw(factors: Mapping[str, float]) -> str:
    """Return the chart. A factor above 1 means that actcd is better."""
    logarithms = [math.log2(factor) for factor in factors.values()]
    left, right = -min([-1.0, *logarithms]), max([1.0, *logarithms])
    scale = (WIDTH - 2 * MARGIN) / (left + right)
    axis = round(MARGIN + left * scale)
    height = TOP + ROW_HEIGHT * len(factors) + 8
    lines = [
        f"<!-- {notice('docs/benchmark.json')} -->",
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}">',
        f"<style>\n{STYLE}\n</style>",
        f'<rect class="paper" width="{WIDTH}" height="{height}" rx="6"/>',
        f'<text class="etcd" x="{axis - 8}" y="20" text-anchor="end">← etcd better</text>',
        f'<text class="actcd" x="{axis + 8}" y="20">actcd better → (logarithmic)</text>',
    ]
    for number, (name, factor) in enumerate(sorted(factors.items(), key=lambda item: -item[1])):
        y, length = TOP + ROW_HEIGHT * number, max(1, round(abs(math.log2(factor)) * scale))
        winner, x, label_x, anchor = (
            ("actcd", axis, axis + length + 5, "start")
            if factor >= 1
            else ("etcd", axis - length, axis - length - 5, "end")
        )
        lead = max(factor, 1 / factor)
        lines += [
            f'<text x="8" y="{y + 12}">{escape(name)}</text>',
            f'<line x1="{axis}" x2="{axis}" y1="{y + 15}" y2="{y + 31}"/>',
            f'<rect class="{winner}" x="{x}" y="{y + 18}" width="{length}" height="10"/>',
            f'<text class="{winner}" x="{label_x}" y="{y + 28}" text-anchor="{anchor}">{lead:.1f}</text>',
        ]
    return "\n".join([*lines, "</svg>\n"])
