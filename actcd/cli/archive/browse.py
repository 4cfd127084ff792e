"""`actcd archive list`, `get`, `history` and `diff`: read an archive without restoring it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.archive.moments import milliseconds, show_moment
from actcd.archive.reading.points import missing
from actcd.cli.archive.common import (
    AT,
    IDENTITY,
    REVISION,
    TIMELINE,
    URL,
    described,
    filled_option,
    moment,
    opened,
    other_timelines,
    place,
    print_note,
    reported,
    time_in,
)
from actcd.cli.archive.points import noted_points
from actcd.cli.archive.showing import (
    change_fields,
    change_line,
    difference_text,
    item_fields,
    put_json,
)
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CommandError
from actcd.cli.client.options import HEX, WRITE_OUT, print_options
from actcd.cli.client.printing import print_response
from actcd.cli.command import Command, Word
from actcd.cli.option import switch, text_option, write_out
from actcd.cli.tools.output import put_line, table
from actcd.client.items import encode
from actcd.core.sizes import human_size
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import RangeResponse, ResponseHeader

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.archive.reading.archive import Moment
    from actcd.archive.timelines.lineage import Line
    from actcd.cli.command import Invocation
    from actcd.client.items import Item

_KEY = Word("KEY", "The key, any text")
_HEAD = ("TIMELINE", "FIRST REVISION", "LAST REVISION", "FIRST TIME", "LAST TIME", "BASES", "SIZE")
_TEXT_OR_JSON = write_out("simple", "json")
_TABLE_OR_JSON = write_out("table", "json")
_PREFIX = switch("prefix", "All keys that begin with KEY")
_VALUES_ONLY = switch("print-value-only", "Print only values (with --write-out=simple)")
_BELOW = text_option("prefix", "Only keys that begin with this text", "", "KEY")
_FROM = filled_option("from", "The earlier moment: a time or a revision", "MOMENT", is_needed=True)
_TO = filled_option("to", "The later moment; by default, the last one in the archive", "MOMENT")


def _list(given: Invocation) -> None:
    url, _ = place(given)
    with reported():
        archive = opened(url, given)
        spans = archive.spans()
        newest = archive.listing.candidates[-1]
        notes = [note for line in archive.listing.lines for note in _notes(line, is_last=line is newest)]
    if given[_TABLE_OR_JSON] == "json":
        put_json([span._asdict() for span in spans])
        return
    rows = [
        (
            *map(str, span[:3]),
            *(show_moment(milliseconds(time)) for time in (span.first_time, span.last_time)),
            str(span.base_count),
            human_size(span.size_bytes),
        )
        for span in spans
    ]
    put_line(table(_HEAD, rows))
    for note in notes:
        put_line(note)


def _notes(line: Line, *, is_last: bool) -> Iterator[str]:
    name = f"timeline {line.number}"
    if line.timeline.bases:
        began, complete = show_moment(line.began_ms), show_moment(line.complete_ms)
        yield f"{name} began at {began}, and is complete until {complete}"
    if line.is_dismissed:
        yield f"{name} is read only with --timeline, because an earlier one was adopted"
    for first, last in line.timeline.gaps:
        yield f"{name}: revisions {first} to {last} cannot be restored"
    for fault in missing(line.timeline):
        yield f"{name}: {fault}"
    if is_last and (doubt := line.doubt()):
        yield f"{doubt}: restores need --timeline"


def _get(given: Invocation) -> None:
    url, (key,) = place(given, 1)
    options = print_options(given)._replace(values_only=given[_VALUES_ONLY])
    if options.values_only and options.how != "simple":
        raise CommandError("print-value-only is only for `--write-out=simple`", EXIT_BAD_ARGUMENTS)
    with reported():
        archive = opened(url, given)
        (point,) = noted_points(archive, moment(given))
        if given[_PREFIX]:
            items = archive.range(key, at=point)
        else:
            item = archive.get(key, at=point)
            items = [] if item is None else [item]
    answer = RangeResponse(header=ResponseHeader(revision=point.revision), kvs=map(_wire, items), count=len(items))
    print_response(answer, options)


def _wire(item: Item) -> KeyValue:
    return KeyValue(
        key=encode(item.key),
        create_revision=item.create_revision,
        mod_revision=item.mod_revision,
        version=item.version,
        value=item.value,
        lease=item.lease,
    )


def _history(given: Invocation) -> None:
    url, (key,) = place(given, 1)
    with reported():
        archive = opened(url, given)
        changes = list(archive.history(key))
    if others := other_timelines(archive):
        print_note(others)
    if given[_TEXT_OR_JSON] == "json":
        put_json([change_fields(change) for change in changes])
        return
    for change in changes:
        put_line(change_line(change))


def _diff(given: Invocation) -> None:
    url, _ = place(given)
    with reported():
        archive = opened(url, given)
        first, last = noted_points(archive, _moment(given[_FROM]), _moment(given[_TO]))
        found = archive.diff(first, last, given[_BELOW])
    if given[_TEXT_OR_JSON] == "json":
        put_json([{"before": item_fields(each.before), "after": item_fields(each.after)} for each in found])
        return
    put_line(f"from {described(first)} to {described(last)}: {len(found)} keys differ")
    for each in found:
        put_line(difference_text(each))


def _moment(text: str) -> Moment | None:
    """Return a revision if *text* is a number, and otherwise a time."""
    return int(text) if text.isascii() and text.isdigit() else time_in(text) if text else None


LIST = Command(
    "list",
    "Show which revisions and times an archive contains.\n\nEach line is a range without gaps. A new timeline begins "
    "when the cluster is restored, or starts empty.",
    _list,
    (URL,),
    (TIMELINE, _TABLE_OR_JSON),
    examples=("actcd archive list s3://backup/etcd",),
)
GET = Command(
    "get",
    "Print a key and its value as of any archived moment.\n\nThe output is that of 'actcd get'.",
    _get,
    (URL, _KEY),
    (AT, REVISION, _PREFIX, _VALUES_ONLY, TIMELINE, IDENTITY, WRITE_OUT, HEX),
    examples=(
        'actcd archive get s3://backup/etcd /config/color --at "10 minutes ago"',
        "actcd archive get s3://backup/etcd /config/ --prefix --revision 1234",
    ),
)
HISTORY = Command(
    "history",
    "Print all changes of a key, also those that the cluster has compacted.",
    _history,
    (URL, _KEY),
    (TIMELINE, IDENTITY, _TEXT_OR_JSON),
    examples=("actcd archive history s3://backup/etcd /config/color",),
)
DIFF = Command(
    "diff",
    "Print the keys that differ between two moments: + for new keys, - for deleted ones, ~ for changed ones.",
    _diff,
    (URL,),
    (_FROM, _TO, _BELOW, TIMELINE, IDENTITY, _TEXT_OR_JSON),
    examples=('actcd archive diff s3://backup/etcd --prefix /config/ --from "2026-12-23 10:15" --to "1 hour ago"',),
)
