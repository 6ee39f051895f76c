#!/usr/bin/env python3
"""A second implementation of the vector in docs/protocol-coded.md, for the test vectors only.

    python3 zipnet_coded.py [directory of the vectors]

It uses the standard library only and shares no code with the crate. Where the page leaves the
algorithm open, it picks another one: random traces, and elimination by columns.
"""

import json
import pathlib
import random
import struct
import sys
from dataclasses import dataclass, field
from typing import Any

from zipnet_reference import blake3, derive, derive_extended, keyed, same

SUMS, ROWS, PIECES_MAX, ENTRIES_MAX, TAG_BYTES = 128, 480, 464, 127, 16
MODULUS = 1 << 64 | 0b11011

# Coefficients start with the constant term, and the last one is not zero.
Polynomial = list[int]


def mul(a: int, b: int) -> int:
    product = 0
    while b:
        if b & 1:
            product ^= a
        a, b = a << 1, b >> 1
        if a >> 64:
            a ^= MODULUS
    return product


def invert(a: int) -> int:
    """The extended Euclidean algorithm, on polynomials over GF(2)."""
    b, x, y = MODULUS, 1, 0
    while a != 1:
        if a.bit_length() < b.bit_length():
            a, b, x, y = b, a, y, x
        shift = a.bit_length() - b.bit_length()
        a, x = a ^ b << shift, x ^ y << shift
    return x


def add(p: Polynomial, q: Polynomial, factor: int = 1, shift: int = 0) -> Polynomial:
    """p + factor * x^shift * q."""
    total = p + [0] * (shift + len(q) - len(p))
    for place, coefficient in enumerate(q, shift):
        total[place] ^= mul(coefficient, factor)
    while total and not total[-1]:
        total.pop()
    return total


def remainder(p: Polynomial, q: Polynomial) -> Polynomial:
    inverse = invert(q[-1])
    while len(p) >= len(q):
        p = add(p, q, mul(p[-1], inverse), len(p) - len(q))
    return p


def gcd(p: Polynomial, q: Polynomial) -> Polynomial:
    while q:
        p, q = q, remainder(p, q)
    return p


def squarings(p: Polynomial, modulus: Polynomial) -> list[Polynomial]:
    """p, p^2, p^4 ... p^(2^64)."""
    powers = [remainder(p, modulus)]
    for _ in range(64):
        squared = [term for c in powers[-1] for term in (mul(c, c), 0)]
        powers.append(remainder(squared[:-1], modulus))
    return powers


def roots(p: Polynomial, rng: random.Random) -> list[int]:
    """The roots of a product of distinct linear factors."""
    if len(p) <= 2:
        return [mul(p[0], invert(p[1]))] if len(p) == 2 else []
    trace: Polynomial = []
    for power in squarings([0, rng.randrange(1, 1 << 64)], p)[:64]:
        trace = add(trace, power)
    return roots(gcd(p, trace), rng) + roots(gcd(p, add(trace, [1])), rng)


def sketch(entries: list[int]) -> list[int]:
    sums = [0] * SUMS
    for entry in entries:
        power, square = entry, mul(entry, entry)
        for place in range(SUMS):
            sums[place] ^= power
            power = mul(power, square)
    return sums


def read_sketch(odd: list[int]) -> list[int] | None:
    sums = [0]
    for k in range(1, 2 * SUMS + 1):
        sums.append(odd[k // 2] if k % 2 else mul(sums[k // 2], sums[k // 2]))
    # Berlekamp-Massey.
    current, previous, length, last, shift = [1], [1], 0, 1, 1
    for n in range(2 * SUMS):
        discrepancy = 0
        for place, coefficient in enumerate(current):
            discrepancy ^= mul(coefficient, sums[n + 1 - place])
        if discrepancy:
            corrected = add(current, previous, mul(discrepancy, invert(last)), shift)
            if 2 * length <= n:
                previous, length, last, shift = current, n + 1 - length, discrepancy, 0
            current = corrected
        shift += 1
    if length > ENTRIES_MAX:
        return None
    locator = current[::-1]
    powers = squarings([0, 1], locator)
    if powers[64] != powers[0]:
        return None
    entries = sorted(roots(locator, random.Random(0)))
    return entries if sketch(entries) == odd else None


def length_of(entry: int) -> int:
    return entry & 0xFFFF


@dataclass(frozen=True)
class Decoded:
    verdict: str
    entries: list[int] = field(default_factory=list)
    messages: dict[int, bytes] = field(default_factory=dict)


@dataclass(frozen=True)
class Round:
    row_bytes: int
    max_message_bytes: int
    header: bytes
    lots: range

    def pieces(self, entry: int) -> int:
        return -(-(TAG_BYTES + length_of(entry)) // self.row_bytes)

    def content(self, entry: int, message: bytes) -> bytes:
        """The pieces of a message, concatenated."""
        key = derive("zipnet v1 coded tag", self.header + struct.pack("<Q", entry))
        tag = keyed(key, message.ljust(self.max_message_bytes, b"\0"))[:TAG_BYTES]
        return (tag + message).ljust(self.pieces(entry) * self.row_bytes, b"\0")

    def columns(self, entry: int) -> list[int]:
        """For each piece, a number with one bit per row."""
        seed = self.header + struct.pack("<Q", entry)
        draws = derive_extended("zipnet v1 coded rows", seed, 18 * self.pieces(entry))
        columns = []
        for nine in struct.iter_unpack("<9H", draws):
            column = 0
            for draw in nine:
                column ^= 1 << ROWS * draw // 65536
            columns.append(column)
        return columns

    def encode(self, messages: list[tuple[int, bytes]]) -> bytes:
        size, rows = self.row_bytes, [0] * ROWS
        for entry, message in messages:
            content = self.content(entry, message)
            for number, column in enumerate(self.columns(entry)):
                piece = int.from_bytes(content[number * size :][:size], "big")
                for row in range(ROWS):
                    if column >> row & 1:
                        rows[row] ^= piece
        directory = struct.pack(f"<{SUMS}Q", *sketch([entry for entry, _ in messages]))
        return directory + b"".join(row.to_bytes(size, "big") for row in rows)

    def decode(self, vector: bytes) -> Decoded:
        entries = read_sketch(list(struct.unpack_from(f"<{SUMS}Q", vector)))
        if entries is None:
            return Decoded("unreadable")
        if any(length_of(x) > self.max_message_bytes or x >> 16 not in self.lots for x in entries):
            return Decoded("garbled")
        count = sum(map(self.pieces, entries))
        if count > PIECES_MAX:
            return Decoded("full", entries)

        # By highest row: a sum of columns, and the set of pieces whose columns it is the sum of.
        basis: dict[int, tuple[int, int]] = {}

        def reduce(column: int, pieces: int) -> tuple[int, int]:
            while known := basis.get(column.bit_length()):
                column, pieces = column ^ known[0], pieces ^ known[1]
            return column, pieces

        for number, column in enumerate(c for entry in entries for c in self.columns(entry)):
            rest, pieces = reduce(column, 1 << number)
            if rest:
                basis[rest.bit_length()] = rest, pieces
        # Each bit position within a row is a system of its own.
        size, body = self.row_bytes, vector[8 * SUMS :]
        solution = bytearray(count * size)
        for byte, bit in (divmod(position, 8) for position in range(8 * size)):
            side = sum((value >> bit & 1) << row for row, value in enumerate(body[byte::size]))
            rest, pieces = reduce(side, 0)
            if rest:
                return Decoded("garbled")
            for number in range(count):
                solution[number * size + byte] |= (pieces >> number & 1) << bit
        if len(basis) < count:
            return Decoded("full", entries)

        messages = {}
        for entry in entries:
            end = self.pieces(entry) * size
            content, solution = bytes(solution[:end]), solution[end:]
            message = content[TAG_BYTES:][: length_of(entry)]
            if content == self.content(entry, message):
                messages[entry] = message
        return Decoded("delivered", entries, messages)


def check(header: bytes, case: dict[str, Any]) -> None:
    name = case["name"]
    round_ = Round(case["row_bytes"], case["max_message_bytes"], header, range(*case["lots"]))
    pairs = (line.split(":") for line in case["written"])
    vector = bytearray(round_.encode([(int(x, 16), bytes.fromhex(text)) for x, text in pairs]))
    for offset in case["flipped"]:
        vector[offset] ^= 1
    same(f"{name}: hash", blake3(bytes(vector)), case["vector_blake3"])
    if "vector" in case:
        same(f"{name}: vector", bytes(vector), case["vector"])
    decoded = round_.decode(bytes(vector))
    same(f"{name}: verdict", decoded.verdict, case["verdict"])
    same(f"{name}: entries", [f"{x:016x}" for x in decoded.entries], case["entries"])
    delivered = [f"{x:016x}:{message.hex()}" for x, message in decoded.messages.items()]
    same(f"{name}: messages", delivered, case["delivered"])


def main() -> None:
    here = pathlib.Path(__file__).resolve().parent
    directory = pathlib.Path(sys.argv[1]) if len(sys.argv) > 1 else here.parent / "vectors"
    vectors = json.loads((directory / "coded.json").read_text(encoding="utf-8"))
    for case in vectors["cases"]:
        check(bytes.fromhex(vectors["header"]), case)
    print(f"all {len(vectors['cases'])} coded vectors match")


if __name__ == "__main__":
    main()
