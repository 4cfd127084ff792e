"""Seeded changes of encoded messages: damage, and encodings on which protobuf libraries disagree."""

from actcd.core.wire.varint import field, read_varint, varint
from actcd.proto.rpc_pb2 import Compare, PutRequest, RequestOp, TxnRequest

NUMBERS = (
    *map(varint, (0, 1, 5, 0x7F, 0x80, 1 << 31, 1 << 32, 1 << 63, -1)),
    b"\x80\x00",
    b"\x81" + b"\x80" * 4 + b"\x00",
    b"\x80" * 9 + b"\x02",  # beyond 64 bits
    b"\xff" * 9 + b"\x7f",
    b"\x80" * 10 + b"\x00",
)
UNKNOWN_FIELDS = (
    b"\x78\x01",
    b"\x78" + b"\x80" * 9 + b"\x02",
    b"\x7a\x83\x80\x80\x80\x80\x00abc",  # a length of six bytes
    b"\xf8\x80\x80\x80\x80\x00\x01",  # a tag of six bytes
    b"\xf8\x80\x80\x80\x80\x01\x01",  # a number beyond 32 bits
    b"\x79" + bytes(8),
    b"\x7d" + bytes(4),
    b"\x7b\x08\x01\x7c",
    b"\x7b\x00\x00\x7c",  # field 0 in a group
    b"\x7b\x74",  # the end of another group
    b"\x7b" * 120 + b"\x7c" * 120,
    b"\x0d" + bytes(4),  # field 1 with another wire type
    b"\x15" + bytes(4),
)


def damaged(random, data):
    """Return *data* after a few changes of bytes."""
    changed = bytearray(data)
    for _ in range(random.choice((1, 1, 2, 4))):
        at = random.randint(0, len(changed))
        match random.randrange(6):
            case 0:
                changed[at : at + 1] = random.randbytes(1)
            case 1:
                del changed[at : at + random.choice((1, 2, len(changed)))]
            case 2:
                changed[at : at + random.randrange(2)] = random.choice(NUMBERS)
            case 3:
                changed[at:at] = changed[random.randint(0, at) : at]
            case 4:
                changed[at:at] = random.choice(UNKNOWN_FIELDS)
            case _ if at < len(changed):
                changed[at] ^= 1 << random.randrange(8)
    return bytes(changed)


def unusual(random, data, descriptor):
    """Return the message *data* with one odd field at some depth. All lengths around it stay right."""
    fields = list(_fields(data))
    inner = [at for at, (tag, _) in enumerate(fields) if descriptor.fields_by_number[tag >> 3].message_type]
    encoded = [field(varint(tag), value) if tag & 7 else varint(tag) + value for tag, value in fields]
    if inner and random.random() < 0.7:
        at = random.choice(inner)
        tag, value = fields[at]
        encoded[at] = field(varint(tag), unusual(random, value, descriptor.fields_by_number[tag >> 3].message_type))
    elif descriptor.fields and random.random() < 0.5:
        known = random.choice(descriptor.fields)
        if known.type in {known.TYPE_STRING, known.TYPE_BYTES, known.TYPE_MESSAGE}:
            encoded.append(field(varint(known.number << 3 | 2), b"" if known.message_type else b"k/\xff"))
        else:
            encoded.append(varint(known.number << 3) + random.choice(NUMBERS))
    else:
        encoded.insert(random.randint(0, len(encoded)), random.choice(UNKNOWN_FIELDS))
    return b"".join(encoded)


def nested(levels, key=b"k/0", value=b"deep", tail=b""):
    """Return a transaction of *levels*, in alternating branches, whose innermost puts *key*. *tail* ends the put."""
    put = PutRequest(key=key, value=value).SerializeToString() + tail
    data = field(b"\x12", field(b"\x12", put))
    fails = TxnRequest(
        compare=[Compare(key=key, target=Compare.VERSION, result=Compare.LESS, version=0)],
        success=[RequestOp(request_range={"key": key})],
    )
    for level in range(1, levels):
        op = field(b"\x22", data)
        data = fails.SerializeToString() + field(b"\x1a", op) if level % 7 == 3 else field(b"\x12", op)
    return data


def _fields(data):
    at = 0
    while at < len(data):
        tag, start = read_varint(data, at)
        size, at = read_varint(data, start)
        if tag & 7:
            start, at = at, at + size
        yield tag, data[start:at]
