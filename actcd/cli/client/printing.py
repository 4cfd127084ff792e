"""Prints responses in etcdctl 3.7's formats: simple, json, protobuf, fields, and tables of members and endpoints.

Keys and values are bytes, so the output is written as bytes, too.
"""

from __future__ import annotations

import sys
from binascii import b2a_base64, hexlify
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from google.protobuf.message import Message

from actcd.cli.client.errors import EXIT_BAD_FEATURE, CommandError
from actcd.cli.client.quoting import quote
from actcd.cli.names import has_etcds_name
from actcd.cli.tools.output import table
from actcd.core.printable import printable_lines, without_controls
from actcd.core.sizes import human_size
from actcd.proto import rpc_pb2
from actcd.proto.kv_pb2 import KeyValue

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from actcd.proto.kv_pb2 import Event

Line = bytes | str

_HTML_ESCAPES: Final = {code: f"\\u{code:04x}" for code in map(ord, "<>&\u2028\u2029")}
"""Go's encoder escapes these characters for use in HTML."""
_EVENTS: Final = ("PUT", "DELETE")
_MEMBERS_HEAD: Final = ("ID", "STATUS", "NAME", "PEER ADDRS", "CLIENT ADDRS", "IS LEARNER")
_STATUS_HEAD: Final = (
    *("ENDPOINT", "ID", "VERSION", "STORAGE VERSION", "DB SIZE", "IN USE", "PERCENTAGE NOT IN USE", "QUOTA"),
    *("IS LEADER", "IS LEARNER", "RAFT TERM", "RAFT INDEX", "RAFT APPLIED INDEX", "ERRORS"),
    *("DOWNGRADE TARGET VERSION", "DOWNGRADE ENABLED"),
)
_HEALTH_HEAD: Final = ("ENDPOINT", "HEALTH", "TOOK", "ERROR")
_HASH_HEAD: Final = ("ENDPOINT", "HASH", "HASH REVISION")


class EndpointStatus(NamedTuple):
    """The status of one endpoint."""

    endpoint: str
    status: rpc_pb2.StatusResponse


class EndpointHash(NamedTuple):
    """The hash of an endpoint's keys."""

    endpoint: str
    made: rpc_pb2.HashKVResponse


class EndpointHealth(NamedTuple):
    """The health of one endpoint."""

    endpoint: str
    took: str
    error: str = ""
    """Empty if it is healthy."""


Response = rpc_pb2.WatchResponse | Any  # any response of the API, or a list of results by endpoint


class PrintOptions(NamedTuple):
    """Output options."""

    how: str = "simple"
    in_hex: bool = False
    values_only: bool = False
    with_keys: bool = False
    """Whether the keys of a lease were requested."""
    said: tuple[str, ...] | None = None
    """Lines of the simple format, for commands whose response alone does not describe the effect."""


def print_response(answer: Response, options: PrintOptions) -> None:
    """Print *answer* and flush the output.  Raises CommandError if the format does not support it."""
    lines = list(_FORMATS[options.how](answer, options))
    out, end = sys.stdout.buffer, b"" if options.how == "protobuf" else b"\n"
    encode = _for_terminal if out.isatty() else _for_programs
    for line in lines:
        out.write(encode(line) + end)
    out.flush()


def _for_programs(line: Line) -> bytes:
    return line.encode(errors="surrogateescape") if isinstance(line, str) else line


def _for_terminal(line: Line) -> bytes:
    """Escape control characters: other users have chosen the names, keys and values in *line*."""
    if isinstance(line, str):
        return printable_lines(line).encode()
    return line if has_etcds_name() else without_controls(line).encode()


def _simple(answer: Response, options: PrintOptions) -> Iterator[Line]:
    if options.said is not None:
        yield from options.said
        return
    match answer:
        case rpc_pb2.PutResponse():
            yield "OK"
            if answer.HasField("prev_kv"):
                yield from _pair(answer.prev_kv, options)
        case rpc_pb2.RangeResponse():
            for kv in answer.kvs:
                yield from _pair(kv, options)
        case rpc_pb2.DeleteRangeResponse():
            yield str(answer.deleted)
            for kv in answer.prev_kvs:
                yield from _pair(kv, options)
        case rpc_pb2.TxnResponse():
            yield "SUCCESS" if answer.succeeded else "FAILURE"
            for each in answer.responses:
                yield ""
                yield from _simple(getattr(each, each.WhichOneof("response")), options)
        case rpc_pb2.WatchResponse():
            for event in answer.events:
                yield _EVENTS[event.type]
                if event.HasField("prev_kv"):
                    yield from _pair(event.prev_kv, options)
                yield from _pair(event.kv, options)
        case rpc_pb2.LeaseGrantResponse():
            yield f"lease {answer.ID:016x} granted with TTL({answer.TTL}s)"
        case rpc_pb2.LeaseKeepAliveResponse():
            yield f"lease {answer.ID:016x} keepalived with TTL({answer.TTL})"
        case rpc_pb2.LeaseTimeToLiveResponse():
            yield _time_to_live(answer, options)
        case rpc_pb2.LeaseLeasesResponse():
            yield f"found {len(answer.leases)} leases"
            yield from (f"{lease.ID:016x}" for lease in answer.leases)
        case rpc_pb2.AlarmResponse():
            yield from (f"memberID:{each.memberID} alarm:{_alarm(each)} " for each in answer.alarms)
        case rpc_pb2.MemberListResponse():
            yield from (", ".join(row) for row in _member_rows(answer))
        case [EndpointStatus(), *_]:
            yield from (", ".join(row) for row in _status_rows(answer))
        case [EndpointHash(), *_]:
            yield from (", ".join(row) for row in _hash_rows(answer))
        case [EndpointHealth(), *_]:
            for each in answer:
                if not each.error:
                    yield f"{each.endpoint} is healthy: successfully committed proposal: took = {each.took}"


def _pair(kv: KeyValue, options: PrintOptions) -> Iterator[Line]:
    if not options.values_only:
        yield _escaped(kv.key) if options.in_hex else kv.key
    yield _escaped(kv.value) if options.in_hex else kv.value


def _escaped(value: bytes) -> bytes:
    digits, text = hexlify(value), bytearray(rb"\x00") * len(value)
    text[2::4], text[3::4] = digits[::2], digits[1::2]
    return bytes(text)


def _time_to_live(answer: rpc_pb2.LeaseTimeToLiveResponse, options: PrintOptions) -> bytes:
    if answer.grantedTTL == 0 and answer.TTL == -1:
        return b"lease %016x already expired" % answer.ID
    line = b"lease %016x granted with TTL(%ds), remaining(%ds)" % (answer.ID, answer.grantedTTL, answer.TTL)
    return line + b", attached keys([%s])" % b" ".join(answer.keys) if options.with_keys else line


def _alarm(alarm: rpc_pb2.AlarmMember) -> str:
    return rpc_pb2.AlarmType.Name(alarm.alarm) if alarm.alarm in rpc_pb2.AlarmType.values() else str(alarm.alarm)


def _member_rows(answer: rpc_pb2.MemberListResponse) -> Iterator[tuple[str, ...]]:
    for member in answer.members:
        state = "started" if member.name else "unstarted"
        urls = (",".join(member.peerURLs), ",".join(member.clientURLs))
        yield f"{member.ID:x}", state, member.name, *urls, _text(member.isLearner)


def _status_rows(statuses: list[EndpointStatus]) -> Iterator[tuple[str, ...]]:
    for endpoint, status in statuses:
        free = 100 - status.dbSizeInUse * 100 // status.dbSize if status.dbSize else 0
        yield (
            endpoint,
            f"{status.header.member_id:x}",
            status.version,
            status.storageVersion,
            human_size(status.dbSize),
            human_size(status.dbSizeInUse),
            f"{free}%",
            human_size(status.dbSizeQuota),
            _text(status.leader == status.header.member_id),
            _text(status.isLearner),
            str(status.raftTerm),
            str(status.raftIndex),
            str(status.raftAppliedIndex),
            ", ".join(status.errors),
            status.downgradeInfo.targetVersion,
            _text(status.downgradeInfo.enabled),
        )


def _hash_rows(hashes: list[EndpointHash]) -> Iterator[tuple[str, ...]]:
    return ((endpoint, str(made.hash), str(made.hash_revision)) for endpoint, made in hashes)


def _tables(answer: Response, _look: PrintOptions) -> Iterator[Line]:
    match answer:
        case rpc_pb2.MemberListResponse():
            yield table(_MEMBERS_HEAD, list(_member_rows(answer)))
        case [EndpointStatus(), *_]:
            yield table(_STATUS_HEAD, list(_status_rows(answer)))
        case [EndpointHash(), *_]:
            yield table(_HASH_HEAD, list(_hash_rows(answer)))
        case [EndpointHealth(), *_]:
            yield table(
                _HEALTH_HEAD, [(each.endpoint, _text(not each.error), each.took, each.error) for each in answer]
            )
        case _:
            raise _unsupported("table")


def _unsupported(how: str) -> CommandError:
    return CommandError(f"{how} not supported as output format", EXIT_BAD_FEATURE)


def _fields(answer: Response, options: PrintOptions) -> Iterator[Line]:
    match answer:
        case [EndpointStatus(), *_]:
            for endpoint, status in answer:
                yield from _status_fields(endpoint, status, options)
            return
        case [EndpointHash(), *_]:
            for endpoint, made in answer:
                yield from _header_fields(made.header, options)
                yield from (f'"Endpoint" : {quote(endpoint.encode())}', f'"Hash" : {made.hash}')
                yield from (f'"HashRevision" : {made.hash_revision}', "")
            return
        case [EndpointHealth(), *_]:
            for endpoint, took, error in answer:
                yield from (f'"Endpoint" : {quote(endpoint.encode())}', f'"Health" : {_text(not error)}')
                yield from (f'"Took" : {took}', f'"Error" : {error}', "")
            return
    yield from _header_fields(answer.header, options)
    match answer:
        case rpc_pb2.PutResponse():
            if answer.HasField("prev_kv"):
                yield from _kv_fields("Prev", answer.prev_kv, options)
        case rpc_pb2.RangeResponse():
            for kv in answer.kvs:
                yield from _kv_fields("", kv, options)
            yield f'"More" : {_text(answer.more)}'
            yield f'"Count" : {answer.count}'
        case rpc_pb2.DeleteRangeResponse():
            yield f'"Deleted" : {answer.deleted}'
            for kv in answer.prev_kvs:
                yield from _kv_fields("Prev", kv, options)
        case rpc_pb2.TxnResponse():
            yield f'"Succeeded" : {_text(answer.succeeded)}'
            for each in answer.responses:
                yield from _fields(getattr(each, each.WhichOneof("response")), options)
        case rpc_pb2.WatchResponse():
            for event in answer.events:
                yield from _event_fields(event, options)
        case rpc_pb2.LeaseGrantResponse() | rpc_pb2.LeaseKeepAliveResponse():
            yield from (_id_field(answer.ID, options), f'"TTL" : {answer.TTL}')
        case rpc_pb2.LeaseTimeToLiveResponse():
            yield from (_id_field(answer.ID, options), f'"TTL" : {answer.TTL}', f'"GrantedTTL" : {answer.grantedTTL}')
            yield from (f'"Key" : {quote(key)}' for key in answer.keys)
        case rpc_pb2.LeaseLeasesResponse():
            yield from (_id_field(lease.ID, options) for lease in answer.leases)
        case rpc_pb2.AlarmResponse():
            for alarm in answer.alarms:
                yield from (f'"MemberID" : {_member_id(alarm.memberID, options)}', f'"AlarmType" : {_alarm(alarm)}', "")
        case rpc_pb2.MemberListResponse():
            for member in answer.members:
                yield f'"ID" : {_member_id(member.ID, options)}'
                yield f'"Name" : {quote(member.name.encode())}'
                yield from (f'"PeerURL" : {quote(url.encode())}' for url in member.peerURLs)
                yield from (f'"ClientURL" : {quote(url.encode())}' for url in member.clientURLs)
                yield from (f'"IsLearner" : {_text(member.isLearner)}', "")
        case rpc_pb2.AuthRoleListResponse():
            yield " ".join(('"Roles" :', *(quote(role.encode()) for role in answer.roles)))
        case rpc_pb2.AuthRoleGetResponse():
            for granted in answer.perm:
                yield f'"PermType" :  {granted.Type.Name(granted.permType)}'
                yield from (f'"Key" : {quote(granted.key)}', f'"RangeEnd" : {quote(granted.range_end)}')
        case _ if len(answer.DESCRIPTOR.fields) > 1:  # it has fields besides the header
            raise _unsupported("fields")


def _header_fields(header: rpc_pb2.ResponseHeader, options: PrintOptions) -> Iterator[Line]:
    yield f'"ClusterID" : {_member_id(header.cluster_id, options)}'
    yield f'"MemberID" : {_member_id(header.member_id, options)}'
    if header.revision:
        yield f'"Revision" : {header.revision}'
    yield f'"RaftTerm" : {header.raft_term}'


def _kv_fields(prefix: str, kv: KeyValue, options: PrintOptions) -> Iterator[Line]:
    yield f'"{prefix}Key" : {quote(kv.key)}'
    yield f'"{prefix}CreateRevision" : {kv.create_revision}'
    yield f'"{prefix}ModRevision" : {kv.mod_revision}'
    yield f'"{prefix}Version" : {kv.version}'
    yield f'"{prefix}Value" : {quote(kv.value)}'
    yield f'"{prefix}Lease" : {f"{kv.lease:016x}" if options.in_hex else kv.lease}'


def _event_fields(event: Event, options: PrintOptions) -> Iterator[Line]:
    yield f'"Type" : {_EVENTS[event.type]}'
    if event.HasField("prev_kv"):
        yield from _kv_fields("Prev", event.prev_kv, options)
    yield from _kv_fields("", event.kv, options)


def _status_fields(endpoint: str, status: rpc_pb2.StatusResponse, options: PrintOptions) -> Iterator[Line]:
    yield from _header_fields(status.header, options)
    yield f'"Version" : {quote(status.version.encode())}'
    yield f'"StorageVersion" : {quote(status.storageVersion.encode())}'
    yield f'"DBSize" : {status.dbSize}'
    yield f'"DBSizeInUse" : {status.dbSizeInUse}'
    yield f'"DBSizeQuota" : {status.dbSizeQuota}'
    yield f'"Leader" : {status.leader}'
    yield f'"IsLearner" : {_text(status.isLearner)}'
    yield f'"RaftIndex" : {status.raftIndex}'
    yield f'"RaftAppliedIndex" : {status.raftAppliedIndex}'
    yield f'"Errors" : [{" ".join(status.errors)}]'
    yield f'"Endpoint" : {quote(endpoint.encode())}'
    yield f'"DowngradeTargetVersion" : {quote(status.downgradeInfo.targetVersion.encode())}'
    yield f'"DowngradeEnabled" : {_text(status.downgradeInfo.enabled)}'
    yield ""


def _id_field(lease_id: int, options: PrintOptions) -> str:
    return f'"ID" : {f"{lease_id:016x}" if options.in_hex else lease_id}'


def _member_id(member_id: int, options: PrintOptions) -> str:
    return f"{member_id:x}" if options.in_hex else str(member_id)


def _text(value: bool) -> str:
    return str(value).lower()


def _json(answer: Response, options: PrintOptions) -> Iterator[Line]:
    yield "".join(_json_pieces(_named(answer, options)))


def _json_pieces(value: object) -> Iterator[str]:
    """Yield *value* as JSON.  Keys and values are most of it, and as Base64 they need no search for escapes."""
    if isinstance(value, KeyValue):
        fields = (
            f',"key":"{_base64(key)}"' if (key := value.key) else "",
            f',"create_revision":{created}' if (created := value.create_revision) else "",
            f',"mod_revision":{modified}' if (modified := value.mod_revision) else "",
            f',"version":{version}' if (version := value.version) else "",
            f',"value":"{_base64(content)}"' if (content := value.value) else "",
            f',"lease":{lease}' if (lease := value.lease) else "",
        )
        yield f"{{{''.join(fields)[1:]}}}"
    elif isinstance(value, dict):
        yield "{"
        for at, (name, each) in enumerate(value.items()):
            yield f',"{name}":' if at else f'"{name}":'
            yield from _json_pieces(each)
        yield "}"
    elif isinstance(value, list):
        yield "["
        for at, each in enumerate(value):
            yield "," if at else ""
            yield from _json_pieces(each)
        yield "]"
    else:
        import json  # short commands start faster without it

        yield json.dumps(value, ensure_ascii=False).translate(_HTML_ESCAPES)


def _named(answer: Response, options: PrintOptions) -> object:
    """Return *answer* as JSON types and KeyValues.  Most names are those of the API, some of etcd's Go client."""
    match answer:
        case [EndpointStatus(), *_]:
            return [{"Endpoint": endpoint, "Status": _message(status)} for endpoint, status in answer]
        case [EndpointHash(), *_]:
            return [{"Endpoint": endpoint, "HashKV": _message(made)} for endpoint, made in answer]
        case [EndpointHealth(), *_]:
            return [
                {"endpoint": endpoint, "health": not error, "took": took} | ({"error": error} if error else {})
                for endpoint, took, error in answer
            ]
        case rpc_pb2.LeaseGrantResponse():
            return _message(answer.header) | {"ID": answer.ID, "TTL": answer.TTL, "Error": answer.error}
        case rpc_pb2.LeaseKeepAliveResponse():
            return _message(answer.header) | {"ID": answer.ID, "TTL": answer.TTL}
        case rpc_pb2.LeaseTimeToLiveResponse():
            lease = {"id": answer.ID, "ttl": answer.TTL, "granted-ttl": answer.grantedTTL}
            return _message(answer.header) | lease | {"keys": [_base64(key) for key in answer.keys] or None}
        case rpc_pb2.LeaseLeasesResponse():
            return _message(answer.header) | {"leases": [{"id": lease.ID} for lease in answer.leases]}
        case rpc_pb2.WatchResponse():
            return {
                "Header": _message(answer.header),
                "Events": [_message(event) for event in answer.events] or None,
                "CompactRevision": answer.compact_revision,
                "Canceled": answer.canceled,
                "Created": answer.created,
                "CancelReason": answer.cancel_reason,
            }
        case Message() if options.in_hex and "members" in answer.DESCRIPTOR.fields_by_name:
            named = _message(answer)
            new = [named["member"]] if "member" in named else []
            for holder, names in (
                (named["header"], ("cluster_id", "member_id")),
                *((each, ("ID",)) for each in (*new, *named["members"])),
            ):
                holder.update({name: f"{holder[name]:x}" for name in names})
            return named
    return _message(answer)


def _message(message: Message) -> dict[str, Any]:
    """Return the fields of *message* that are set, with the names of Go's encoder."""
    named: dict[str, Any] = {}
    for field, value in message.ListFields():
        if field.message_type is KeyValue.DESCRIPTOR:
            named[field.name] = value[:] if field.is_repeated else value
        elif field.message_type is not None:
            named[field.name] = [_message(each) for each in value] if field.is_repeated else _message(value)
        elif isinstance(value, bytes):
            named[field.name] = _base64(value)
        else:
            named[field.name] = list(value) if field.is_repeated else value
    return {"Response": named} if isinstance(message, rpc_pb2.ResponseOp) else named


def _protobuf(answer: Response, _options: PrintOptions) -> Iterator[Line]:
    if isinstance(answer, list):
        raise _unsupported("protobuf")
    yield answer.SerializeToString()


def _base64(value: bytes) -> str:
    return b2a_base64(value, newline=False).decode()


_FORMATS: Final[dict[str, Callable[[Response, PrintOptions], Iterable[Line]]]] = {
    "simple": _simple,
    "json": _json,
    "fields": _fields,
    "table": _tables,
    "protobuf": _protobuf,
}
FORMATS: Final = tuple(_FORMATS)
