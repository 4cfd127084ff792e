"""The tags that are written by hand are those of the .proto files."""

from actcd.core.apply.operations import OPERANDS
from actcd.core.wire import tags
from actcd.core.wire.varint import varint
from actcd.proto import raft_internal_pb2, rpc_pb2

MESSAGES = {**rpc_pb2.DESCRIPTOR.message_types_by_name, **raft_internal_pb2.DESCRIPTOR.message_types_by_name}
PREFIXES = {"InternalRaftRequest": "entry", "RequestOp": "op", "ResponseOp": "op"}


def tag_of(field):
    is_sized = field.type in {field.TYPE_BYTES, field.TYPE_STRING, field.TYPE_MESSAGE}
    return varint(field.number << 3 | (2 if is_sized else 0))


def test_each_tag_is_that_of_the_field_in_its_name():
    expected = {"compareoperands": {b"".join(tag_of(MESSAGES["Compare"].fields_by_name[name]) for name in OPERANDS)}}
    for name, message in MESSAGES.items():
        for field in message.fields:
            prefix, suffix = PREFIXES.get(name) or name.removesuffix("Request"), field.name
            if prefix == "op":
                suffix = suffix.partition("_")[2]
            elif name.endswith("Response") and suffix == "header":
                prefix = "response"
            expected.setdefault((prefix + suffix).replace("_", "").lower(), set()).add(tag_of(field))
    written = {name.replace("_", "").lower(): {tag} for name, tag in vars(tags).items() if name.isupper()}
    assert written == {name: expected.get(name) for name in written}
