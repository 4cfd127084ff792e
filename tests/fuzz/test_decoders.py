"""Seeded inputs for the decoders that are written by hand. `make fuzz` runs the same checks under atheris."""

from random import Random

import pytest

from actcd.core.raft.messages import Entry, EntryType
from actcd.net.rafthttp import stream_codec
from actcd.net.rafthttp.messages import EntryEncoder
from tests.fuzz.decoders import APPEND, DECODERS
from tests.fuzz.mutations import damaged, unusual

INPUTS = 1500
LONG_BYTES = 300_000


@pytest.mark.parametrize("name", DECODERS)
def test_a_decoder_agrees_with_protobuf_on_changed_input(name):
    decoder, random = DECODERS[name], Random(name)
    for sample in decoder.samples:
        decoder.run(sample)
    for _ in range(INPUTS):
        data = random.choice(decoder.samples)
        is_message = decoder.descriptor is not None and random.random() < 0.5
        decoder.run(unusual(random, data, decoder.descriptor) if is_message else damaged(random, data))


@pytest.mark.parametrize("name", DECODERS)
def test_an_endless_number_at_any_place_takes_linear_time(name):
    decoder = DECODERS[name]
    sample = decoder.samples[0]
    for at in {*range(min(len(sample), 20)), *range(max(len(sample) - 12, 0), len(sample))}:
        decoder.run(sample[:at] + b"\xff" * LONG_BYTES)


@pytest.mark.parametrize("name", DECODERS)
def test_many_small_fields_take_linear_time(name):
    decoder = DECODERS[name]
    for piece in (decoder.samples[0], decoder.samples[0][:1] + b"\x00"):
        decoder.run(piece * (30_000 // len(piece)))


def test_a_frame_of_many_entries_that_arrives_in_pieces_takes_linear_time():
    encoder = stream_codec.MsgAppV2Encoder(EntryEncoder())
    entries = tuple(Entry(3, 302 + each, EntryType.NORMAL, b"") for each in range(12_000))
    DECODERS["append_stream"].run(encoder.encode(APPEND) + encoder.encode(APPEND._replace(index=301, entries=entries)))
