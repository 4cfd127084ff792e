"""Fuzzes the decoders of tests/fuzz/decoders.py with atheris, which follows their coverage.

    python -m tests.fuzz -max_total_time=60      options are libFuzzer's; a failing input is saved in build/fuzz/
    python -m tests.fuzz build/fuzz/crash-...    repeats one input

The first byte of an input selects the decoder.
"""

import sys
from pathlib import Path

import atheris

with atheris.instrument_imports(include=["actcd"]):
    from tests.fuzz.decoders import DECODERS

FOLDER = Path("build/fuzz")
LISTED = list(DECODERS.values())


def run(data):
    if data:
        LISTED[data[0] % len(LISTED)].run(data[1:])


def main():
    corpus = FOLDER / "corpus"
    corpus.mkdir(parents=True, exist_ok=True)
    for number, (name, decoder) in enumerate(DECODERS.items()):
        for at, sample in enumerate(decoder.samples):
            (corpus / f"{name}-{at}").write_bytes(bytes((number,)) + sample)
    inputs = [str(corpus)] if all(each.startswith("-") for each in sys.argv[1:]) else []
    atheris.Setup([*sys.argv, f"-artifact_prefix={FOLDER}/", *inputs], run)
    atheris.Fuzz()


main()
