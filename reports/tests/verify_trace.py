#!/usr/bin/env python3
"""Verifies a trace of zipnet-sim with nothing but the standard library, and says what it is of.

The format is described in reports/format/src/trace.rs. Exit code 0: the file is what was written; 1: it is damaged, cut or
something else."""

import hashlib
import json
import struct
import sys
import zlib

MAGICS = (b"zipnet trace 1\n", b"zipnet trace 2\n")


def blocks(data):
    """Yields the text of each block; stops with an error at the first that is not what was written."""
    at = len(MAGICS[0])
    chain = hashlib.sha256(data[:at]).digest()
    while at < len(data):
        (length,) = struct.unpack_from("<I", data.ljust(at + 4, b"\0"), at)
        stream, end = data[at + 4 : at + 4 + length], data[at + 4 + length : at + 36 + length]
        chain = hashlib.sha256(chain + stream).digest()
        if chain != end:
            fail(f"damaged from byte {at} on")
        yield zlib.decompress(stream)
        at += 36 + length


def fail(reason):
    print(reason)
    raise SystemExit(1)


def main():
    with open(sys.argv[1], "rb") as file:
        data = file.read()
    if not data.startswith(MAGICS):
        fail("this is not a trace of version 1 or 2")
    lines = b"".join(blocks(data)).decode().splitlines()
    header, result = json.loads(lines[0]), json.loads(lines[-1])
    if result.get("kind") != "run":
        fail("the file ends before the run does")
    events = len(lines) - 2
    print(f"{header['scenario']} seed {header['seed']}, build {header['build']['binary'][:16]}")
    print(f"{events} events, {result['simulated_s']} s simulated: {result['verdict']}")


if __name__ == "__main__":
    main()
