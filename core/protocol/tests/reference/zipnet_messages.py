#!/usr/bin/env python3
"""The second half of the reference: messages, signatures, and the committee's state machine.

    python3 zipnet_messages.py [directory of the vectors [directory of the vectors of links]]
    python3 zipnet_messages.py audit FILE           audits a round that `zipnet parts` exported
    python3 zipnet_messages.py links FILE           checks only the vectors of links

Like the first half, it is written from docs/protocol.md, uses only the standard library and shares no code with the
crate. It decodes and encodes every message, verifies every signature, and applies a log entry by entry. With `audit`,
an auditor checks that a record follows from the commands of its round.
"""

import hashlib
import json
import pathlib
import sys

from zipnet_reference import (
    P, blake3, broadcast_slots, checkpoint, derive, keyed, merkle_root, message_tree, round_checkpoint, same, u32,
    u64, unhex, vector, x25519, xor)


class Refused(Exception):
    """Bytes or values that the specification does not allow."""


def need(condition, what):
    if not condition:
        raise Refused(what)


# --- ed25519, from RFC 8032, and strict --------------------------------------------------------------------------------

L = 2 ** 252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, P - 2, P) % P
ROOT_OF_MINUS_ONE = pow(2, (P - 1) // 4, P)
NEUTRAL = (0, 1, 1, 0)


def add(one, other):
    (x1, y1, z1, t1), (x2, y2, z2, t2) = one, other
    a, b = (y1 - x1) * (y2 - x2) % P, (y1 + x1) * (y2 + x2) % P
    c, d = 2 * t1 * t2 * D % P, 2 * z1 * z2 % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % P, g * h % P, f * g % P, e * h % P


def times(scalar, point):
    total = NEUTRAL
    while scalar:
        if scalar & 1:
            total = add(total, point)
        point = add(point, point)
        scalar >>= 1
    return total


def equal(one, other):
    (x1, y1, z1, _), (x2, y2, z2, _) = one, other
    return (x1 * z2 - x2 * z1) % P == 0 and (y1 * z2 - y2 * z1) % P == 0


def decompress(data):
    """The point, or None if the bytes are not the canonical form of one."""
    number = int.from_bytes(data, "little")
    sign, y = number >> 255, number & (1 << 255) - 1
    if y >= P:
        return None
    square = (y * y - 1) * pow(D * y * y + 1, P - 2, P) % P
    x = pow(square, (P + 3) // 8, P)
    if (x * x - square) % P:
        x = x * ROOT_OF_MINUS_ONE % P
    if (x * x - square) % P or (x == 0 and sign):
        return None
    if x & 1 != sign:
        x = P - x
    return x, y, 1, x * y % P


BASE = decompress((4 * pow(5, P - 2, P) % P).to_bytes(32, "little"))


def verify(peer, digest, signature):
    """Verifies a signature on a 32-byte digest. Refuses points of small order, non-canonical encodings and unreduced
    scalars."""
    key, point, scalar = decompress(peer), decompress(signature[:32]), int.from_bytes(signature[32:], "little")
    if key is None or point is None or scalar >= L:
        return False
    if any(equal(times(8, it), NEUTRAL) for it in (key, point)):
        return False
    challenge = int.from_bytes(hashlib.sha512(signature[:32] + peer + digest).digest(), "little") % L
    return equal(times(scalar, BASE), add(point, times(challenge, key)))


# --- The wire format, section 7 ----------------------------------------------------------------------------------------
#
# A type is a pair of functions: one decodes a value from the front of some bytes, and the other encodes a value.

def fixed(length):
    def read(data):
        need(len(data) >= length, "it ends early")
        return data[:length], data[length:]
    return read, bytes


def number(bits):
    def read(data):
        value = 0
        for used, byte in enumerate(data):
            value |= (byte & 0x7F) << (7 * used)
            if byte < 0x80:
                need(value < 1 << bits, "a number is too large")
                need(byte or not used, "a number has more bytes than it needs")
                return value, data[used + 1:]
            need(7 * used < bits, "a number is too large")
        raise Refused("it ends early")

    def write(value):
        out = bytearray()
        while value > 0x7F:
            out.append(value & 0x7F | 0x80)
            value >>= 7
        return bytes(out) + bytes([value])
    return read, write


def below(limit):
    """An enumeration: a number below `limit`."""
    read_number, write = number(32)

    def read(data):
        value, rest = read_number(data)
        need(value < limit, "there is no such kind")
        return value, rest
    return read, write


def optional(kind):
    def read(data):
        some, data = fixed(1)[0](data)
        need(some in (b"\0", b"\1"), "neither a value nor none")
        return kind[0](data) if some == b"\1" else (None, data)
    return read, lambda value: b"\0" if value is None else b"\1" + kind[1](value)


def listed(kind, most):
    def read(data):
        count, data = NUMBER[0](data)
        need(count <= most, "a list is too long")
        values = []
        for _ in range(count):
            value, data = kind[0](data)
            values.append(value)
        return values, data
    return read, lambda values: NUMBER[1](len(values)) + b"".join(kind[1](value) for value in values)


def rising(kind, field):
    """A list that is strictly sorted by `field`."""
    read_list, write = listed(kind, 256)

    def read(data):
        values, data = read_list(data)
        need(all(a[field] < b[field] for a, b in zip(values, values[1:])), "a list is not in its order")
        return values, data
    return read, write


def read_body(data):
    length, data = NUMBER[0](data)
    need(length <= 1 << 26, "a vector is too long")
    return fixed(length)[0](data)


def read_bitmap(data):
    places, data = SHORT[0](data)
    bits, data = read_body(data)
    need(places <= 1 << 18, "a bitmap has too many places")
    need(len(bits) <= (places + 7) // 8, "a bitmap has more bytes than its places need")
    need(not bits or bits[-1] != 0, "a bitmap ends with a zero byte")
    whole = bits.ljust((places + 7) // 8, b"\0")
    need(places % 8 == 0 or whole[-1] >> places % 8 == 0, "a bitmap has a bit behind its last place")
    return (places, whole), data


NUMBER, SHORT, BOOL = number(64), number(32), below(2)
ID, SIGNATURE, ROLE, STANDING = fixed(32), fixed(64), below(3), below(3)
BODY = read_body, lambda value: NUMBER[1](len(value)) + value
BITMAP = read_bitmap, lambda value: SHORT[1](value[0]) + BODY[1](value[1].rstrip(b"\0"))


def ones(bitmap):
    places, bits = bitmap
    return [place for place in range(places) if bits[place // 8] >> place % 8 & 1]


def record_of(name, *fields):
    """Fields one after the other, by name."""
    def read(data):
        value = {"": name}
        for field, kind in fields:
            value[field], data = kind[0](data)
        if name in DIGESTS:
            DIGESTED.append(value)
        return value, data
    return read, lambda value: b"".join(kind[1](value[field]) for field, kind in fields)


def choice(*kinds):
    """A kind byte, then the fields of that kind."""
    read_kind, write_kind = below(len(kinds))

    def read(data):
        kind, data = read_kind(data)
        value, rest = kinds[kind][0](data)
        return (kind, value), rest
    return read, lambda value: write_kind(value[0]) + kinds[value[0]][1](value[1])


FLOORS = record_of("floors", ("participants", SHORT), ("servers", optional(SHORT)))
BOOT = record_of("boot", ("key", ID), ("signature", SIGNATURE))
BUNDLE = record_of("bundle", ("peer", ID), ("role", ROLE), ("instance", ID), ("epoch", NUMBER), ("round_key", ID),
                   ("floors", optional(FLOORS)), ("boot", optional(BOOT)), ("signature", SIGNATURE))
ROSTERED = record_of("rostered", ("peer", ID), ("epoch", NUMBER), ("round_key", ID), ("boot", optional(BOOT)))
PREVIOUS = record_of("previous", ("round", NUMBER), ("record", ID), ("state", ID))
HEADER = record_of("header", ("log", ID), ("round", NUMBER), ("nonce", ID), ("group", ID),
                   ("num_slots", SHORT), ("slot_bytes", SHORT), ("tag_len", SHORT), ("previous", PREVIOUS),
                   ("servers", listed(ROSTERED, 256)), ("version", NUMBER), ("clients", SHORT), ("root", ID),
                   ("least", SHORT), ("aggregator", ID))
HEADER_SIGNATURE = record_of("header signature", ("log", ID), ("round", NUMBER), ("header", ID), ("server", ID),
                             ("refused", BITMAP), ("signature", SIGNATURE))
ENVELOPE = record_of("envelope", ("log", ID), ("round", NUMBER), ("header", ID), ("epoch", NUMBER), ("body", BODY),
                     ("signature", SIGNATURE))
AGGREGATE = record_of("aggregate", ("log", ID), ("round", NUMBER), ("header", ID), ("participants", BITMAP),
                      ("body", BODY), ("signature", SIGNATURE))
PARTIAL = record_of("partial", ("log", ID), ("round", NUMBER), ("header", ID), ("aggregate", ID), ("server", ID),
                    ("body", BODY), ("signature", SIGNATURE))
RECORD = record_of("record", ("log", ID), ("round", NUMBER), ("header", ID), ("participants", BITMAP),
                   ("servers", listed(ID, 256)), ("broadcast", BODY), ("size", NUMBER), ("root", ID),
                   ("previous", ID), ("aggregate", ID),
                   ("partials", listed(ID, 256)), ("index", NUMBER), ("chain", ID))
RECORD_SIGNATURE = record_of("record signature", ("log", ID), ("round", NUMBER), ("record", ID), ("size", NUMBER),
                             ("root", ID), ("server", ID), ("signature", SIGNATURE))
DISCLAIMER = record_of("disclaimer", ("log", ID), ("round", NUMBER), ("header", ID), ("server", ID),
                       ("signature", SIGNATURE))
ANNOUNCEMENT = record_of("announcement", ("log", ID), ("server", ID), ("epoch", NUMBER), ("counter", NUMBER),
                         ("standing", STANDING), ("signature", SIGNATURE))
TESTIMONY = record_of("testimony", ("log", ID), ("server", ID), ("epoch", NUMBER), ("witness", ID),
                      ("signature", SIGNATURE))
APPROVAL = record_of("approval", ("log", ID), ("bundle", BUNDLE), ("server", ID), ("signature", SIGNATURE))
GONE = record_of("gone", ("client", ID), ("epoch", NUMBER))
BATCH = record_of("batch", ("log", ID), ("counter", NUMBER), ("register", listed(BUNDLE, 1024)),
                  ("expire", listed(GONE, 1024)), ("signature", SIGNATURE))
REFUSAL = record_of("refusal", ("log", ID), ("server", ID), ("counter", NUMBER), ("client", ID), ("epoch", NUMBER),
                    ("refuse", BOOL), ("signature", SIGNATURE))
PROOF = record_of("proof", ("place", SHORT), ("bundle", BUNDLE), ("path", listed(ID, 18)))

REASONS = (
    "wrong-log log-started wrong-group wrong-instance params-mismatch wrong-round wrong-header wrong-aggregate "
    "wrong-registry wrong-previous wrong-length wrong-role malformed bad-signature weak-key stale-epoch stale-counter "
    "duplicate equivocation not-registered not-voter not-in-roster unsorted-roster wrong-roster roster-too-small "
    "below-floor too-few-participants not-live no-round aggregate-in refused-client not-aggregator "
    "aggregator-not-configured unknown-record retired barred too-many foreign-key already-promised not-in-registry "
    "pin-missing stopping unfit-server wrong-time").split()
REASON = below(len(REASONS))

COMMAND = choice(
    record_of("start log", ("log", ID)), HEADER, HEADER_SIGNATURE, AGGREGATE, PARTIAL, RECORD_SIGNATURE,
    record_of("register server", ("bundle", BUNDLE), ("announcement", ANNOUNCEMENT)), ANNOUNCEMENT, ANNOUNCEMENT,
    TESTIMONY, APPROVAL, BATCH, REFUSAL)
SIGNATURES = listed(HEADER_SIGNATURE, 256)
MESSAGE = choice(
    COMMAND, BUNDLE, record_of("bundle refused", ("reason", REASON), ("last", optional(BUNDLE))),
    record_of("live", ("header", HEADER), ("signatures", SIGNATURES)),
    record_of("live for", ("header", HEADER), ("signatures", SIGNATURES), ("place", optional(PROOF))),
    ENVELOPE, AGGREGATE, record_of("applied", ("round", NUMBER), ("header", ID)),
    record_of("registry", ("log", ID), ("version", NUMBER), ("counter", NUMBER), ("clients", listed(BUNDLE, 1 << 18))),
    record_of("registry changed", ("version", NUMBER), ("batch", BATCH)), record_of("registry wanted"),
    record_of("record and signatures", ("record", RECORD), ("signatures", listed(RECORD_SIGNATURE, 256))),
    record_of("record signed", ("signatures", listed(RECORD_SIGNATURE, 256))),
    record_of("records wanted", ("from", NUMBER)), record_of("testify wanted", ("server", ID)),
    record_of("retired", ("announcements", listed(ANNOUNCEMENT, 256))),
    record_of("disclaimed", ("disclaimers", listed(DISCLAIMER, 256))),
    record_of("declined", ("round", NUMBER), ("header", ID), ("reason", REASON)),
    record_of("turnout", ("round", NUMBER), ("header", ID), ("envelopes", SHORT), ("absent", SHORT),
              ("declined", rising(record_of("decliners", ("reason", REASON), ("clients", SHORT)), "reason"))))


def whole(kind, data):
    """Decodes a value, and refuses trailing bytes."""
    value, rest = kind[0](data)
    need(not rest, "bytes stand behind its end")
    return value


def decode(kind, data):
    need(len(data) >= 2, "it has no version and kind")
    need(data[0] == 1, "another version")
    value = whole(kind, data[1:])
    same("the only encoding", b"\1" + kind[1](value), data.hex())
    return value


# --- Digests and signatures, section 6 ---------------------------------------------------------------------------------

def place(value):
    return value["log"] + u64(value["round"]) + value["header"]


def bits(bitmap):
    return u32(bitmap[0]) + bitmap[1]


def count(values):
    return u64(len(values))


def boot_fields(boot):
    return b"\0" if boot is None else b"\1" + boot["key"] + boot["signature"]


def bundle_fields(it):
    floors, boot = it["floors"], it["boot"]
    out = it["peer"] + bytes([it["role"]]) + it["instance"] + u64(it["epoch"]) + it["round_key"]
    if floors is None:
        out += b"\0"
    elif floors["servers"] is None:
        out += b"\1" + u32(floors["participants"])
    else:
        out += b"\2" + u32(floors["participants"]) + u32(floors["servers"])
    return out + boot_fields(boot)


def header_fields(it):
    previous = it["previous"]
    roster = b"".join(s["peer"] + u64(s["epoch"]) + s["round_key"] + boot_fields(s["boot"]) for s in it["servers"])
    return (it["log"] + u64(it["round"]) + it["nonce"] + it["group"] + u32(it["num_slots"]) + u32(it["slot_bytes"])
            + u32(it["tag_len"]) + u64(previous["round"]) + previous["record"] + previous["state"]
            + count(it["servers"]) + roster + u64(it["version"]) + u32(it["clients"]) + it["root"] + u32(it["least"])
            + it["aggregator"])


def record_fields(it):
    return (place(it) + bits(it["participants"]) + count(it["servers"]) + b"".join(it["servers"])
            + vector(it["broadcast"]) + u64(it["size"]) + it["root"]
            + it["previous"] + it["aggregate"] + count(it["partials"])
            + b"".join(it["partials"]) + u64(it["index"]) + it["chain"])


def batch_fields(it):
    return (it["log"] + u64(it["counter"]) + count(it["register"]) + b"".join(digest(b) for b in it["register"])
            + count(it["expire"]) + b"".join(gone["client"] + u64(gone["epoch"]) for gone in it["expire"]))


# Per kind of value: its context, its fields, and its signer (a field, a peer that the caller supplies, or None).
DIGESTS = {
    "bundle": ("bundle", bundle_fields, "peer"),
    "header": ("round header", header_fields, None),
    "header signature": ("header signature", lambda it: place(it) + it["server"] + bits(it["refused"]), "server"),
    "envelope": ("envelope", lambda it: place(it) + u64(it["epoch"]) + vector(it["body"]), "client"),
    "aggregate": ("aggregate", lambda it: place(it) + bits(it["participants"]) + vector(it["body"]), "aggregator"),
    "partial": ("partial", lambda it: place(it) + it["aggregate"] + it["server"] + vector(it["body"]), "server"),
    "record": ("broadcast record", record_fields, None),
    "disclaimer": ("disclaimer", lambda it: place(it) + it["server"], "server"),
    "announcement": ("server announcement",
                     lambda it: it["log"] + it["server"] + u64(it["epoch"]) + u64(it["counter"])
                     + bytes([it["standing"]]), "server"),
    "testimony": ("dead server testimony",
                  lambda it: it["log"] + it["server"] + u64(it["epoch"]) + it["witness"], "witness"),
    "approval": ("aggregator approval", lambda it: it["log"] + digest(it["bundle"]) + it["server"], "server"),
    "batch": ("client batch", batch_fields, "aggregator"),
    "refusal": ("client refusal",
                lambda it: it["log"] + it["server"] + u64(it["counter"]) + it["client"] + u64(it["epoch"])
                + bytes([it["refuse"]]), "server"),
    "peer entry": ("peer entry",
                   lambda it: it["peer"] + it["instance"] + bytes([it["role"]]) + u64(it["sequence"])
                   + (b"\0" if it["address"] is None else b"\1" + vector(it["address"])), "peer"),
}

# The decoded values that have a digest, in the order in which their encodings ended.
DIGESTED = []


def digest(value):
    context, fields, _ = DIGESTS[value[""]]
    return derive("zipnet v1 " + context, fields(value))


def is_signed(value, **others):
    if value[""] == "record signature":
        text = round_checkpoint(*(value[field] for field in ("log", "round", "record", "size", "root")))
        return verify(value["server"], text.encode(), value["signature"])
    signer = DIGESTS[value[""]][2]
    who = value[signer] if signer in value else others[signer]
    return verify(who, digest(value), value["signature"])


# --- Auditing a record -------------------------------------------------------------------------------------------------

def roster_of(header):
    return [server["peer"] for server in header["servers"]]


def tree_of(it):
    return {"size": it["size"], "root": it["root"]}


def live(header, signatures):
    """The clients that some server refuses, if every server of the roster has signed exactly this header."""
    roster = roster_of(header)
    need(roster and roster == sorted(set(roster)), "the roster is empty or not in rising order")
    need([signed["server"] for signed in signatures] == roster, "the signatures are not those of the roster")
    refused = set()
    for signed in signatures:
        need(place(signed) == header["log"] + u64(header["round"]) + digest(header), "another header was signed")
        need(signed["refused"][0] == header["clients"], "the refusals are over another client set")
        need(len(list(ones(signed["refused"]))) <= most_kept_out(header["clients"]), "a server refuses too many")
        need(is_signed(signed), "a header signature does not verify")
        refused |= set(ones(signed["refused"]))
    return refused


def chain(start, entries):
    for index, entry in entries:
        start = derive("zipnet v1 log chain", start + u64(index) + vector(entry))
    return start


def audit(record, signatures, header, header_signatures, aggregate, partials, entries):
    """Checks that a record follows from these parts, relying only on their signatures. Returns whether the whole roster
    signed it. `entries` has the (index, bytes) of every command since the previous record."""
    roster = roster_of(header)
    refused = live(header, header_signatures)
    at = header["log"] + u64(header["round"]) + digest(header)
    need(place(record) == at and record["servers"] == roster, "the record is of another header")
    need(place(aggregate) == at and is_signed(aggregate, aggregator=header["aggregator"]), "the aggregate is not good")
    participants = ones(aggregate["participants"])
    need(aggregate["participants"] == record["participants"], "other participants")
    need(record["participants"][0] == header["clients"], "the participants are over another client set")
    need(len(participants) >= header["least"] and not refused & set(participants), "not these participants")
    need(record["aggregate"] == digest(aggregate), "another aggregate")
    need([partial["server"] for partial in partials] == roster, "the partials are not those of the roster")
    for partial in partials:
        need(place(partial) == at and partial["aggregate"] == record["aggregate"], "a partial of something else")
        need(is_signed(partial), "a partial's signature does not verify")
    need(record["partials"] == [digest(partial) for partial in partials], "other partials")
    bodies = [aggregate["body"]] + [partial["body"] for partial in partials]
    length = header["num_slots"] * header["slot_bytes"]
    need(all(len(body) == length for body in bodies), "a vector of another length")
    need(record["broadcast"] == xor(bodies), "the broadcast is not what its parts make")
    params = header["num_slots"], header["slot_bytes"], header["tag_len"]
    need(tree_of(record) == message_tree(params, record["header"], record["broadcast"]), "a tree of other messages")
    need(record["previous"] == header["previous"]["record"], "another record before it")
    need(entries[-1][0] == record["index"], "made by another entry")
    need(record["chain"] == chain(record["previous"], entries), "the entries are not those of the log")
    for signed in signatures:
        need((signed["log"], signed["round"], signed["record"]) == (record["log"], record["round"], digest(record)),
             "another record was signed")
        need(tree_of(signed) == tree_of(record), "other messages were signed")
        need(signed["server"] in roster and is_signed(signed), "a record signature does not verify")
    return sorted({signed["server"] for signed in signatures}) == roster


# --- The machine, section 9 --------------------------------------------------------------------------------------------

def mapped(key, kind):
    """A map: pairs of key and value, keys rising. States are only written here."""
    return None, lambda value: NUMBER[1](len(value)) + b"".join(key[1](k) + kind[1](value[k]) for k in sorted(value))


# A set: its elements, rising.
SET = None, lambda value: NUMBER[1](len(value)) + b"".join(sorted(value))
SERVER = record_of("server", ("bundle", BUNDLE), ("counter", NUMBER), ("standing", STANDING), ("testimonies", SET),
                   ("refusal_counter", NUMBER))
CANDIDATE = record_of("candidate", ("bundle", BUNDLE), ("approvals", SET))
REGISTRY = record_of("clients", ("version", NUMBER), ("counter", NUMBER), ("bundles", listed(BUNDLE, 1 << 18)))
APPLIED = record_of("applied aggregate", ("digest", ID), ("participants", BITMAP), ("body", BODY))
OPEN = record_of("open round", ("header", HEADER), ("digest", ID), ("clients", REGISTRY),
                 ("signatures", mapped(ID, HEADER_SIGNATURE)), ("refused", optional(BITMAP)),
                 ("aggregate", optional(APPLIED)), ("partials", mapped(ID, ID)))
KEPT = record_of("kept record", ("record", RECORD), ("digest", ID), ("signatures", mapped(ID, RECORD_SIGNATURE)))

# The state, in the order in which snapshots hold it.
STATE_FIELDS = [
    ("log", optional(ID)), ("voters", SET), ("servers", mapped(ID, SERVER)), ("retired", SET),
    ("farewells", listed(ANNOUNCEMENT, 16)), ("aggregator", optional(BUNDLE)), ("replaced", mapped(ID, BUNDLE)),
    ("candidates", mapped(ID, CANDIDATE)), ("clients", REGISTRY), ("refusals", mapped(ID, SET)),
    ("barred", mapped(ID, mapped(ID, NUMBER))), ("opened", NUMBER), ("open", optional(OPEN)), ("previous", PREVIOUS),
    ("records", listed(KEPT, 8)), ("chain", ID)]

REGISTERED, DEPARTED, LEAVING = range(3)


def is_majority(some, everybody):
    return 2 * len(some & everybody) > len(everybody)


def most_kept_out(clients):
    return max(16, clients // 4)


class Machine:
    """Applies a log. Each command is validated in the specified order before it changes anything."""

    def __init__(self, instance, group, params, voters):
        self.instance, self.group, self.params = instance, group, params
        empty = {"version": 0, "counter": 0, "bundles": []}
        self.state = {
            "log": None, "voters": voters, "servers": {}, "retired": set(), "farewells": [], "aggregator": None,
            "replaced": {}, "candidates": {}, "clients": empty, "refusals": {}, "barred": {}, "opened": 0, "open": None,
            "previous": {"round": 0, "record": bytes(32), "state": bytes(32)}, "records": [], "chain": bytes(32)}

    def enter(self, index, entry):
        """Returns the record that the entry finalized, if any. Raises the reason if the entry is refused."""
        self.state["chain"] = chain(self.state["chain"], [(index, entry)])
        try:
            kind, value = decode(COMMAND, entry)
        except Refused:
            raise Refused("malformed") from None
        need(kind == 0 or value.get("announcement", value)["log"] == self.state["log"], "wrong-log")
        apply = (self.start, self.open, self.sign, self.aggregate, lambda it: self.partial(index, it), self.sign_record,
                 self.register, lambda it: self.announce(it, DEPARTED), lambda it: self.announce(it, LEAVING),
                 self.testify, self.approve, self.change, self.refuse)[kind]
        return apply(value)

    def start(self, value):
        need(self.state["log"] is None, "log-started")
        self.state["log"] = value["log"]

    # Servers.

    def check_bundle(self, bundle):
        need(bundle["instance"] == self.instance, "wrong-instance")
        need(any(x25519(bytes(32), bundle["round_key"])), "weak-key")
        need((bundle["floors"] is None) == (bundle["role"] != 0) and is_signed(bundle), "bad-signature")

    def register(self, value):
        bundle, announcement, peer = value["bundle"], value["announcement"], value["bundle"]["peer"]
        need(bundle["role"] == 0 and bundle["floors"] and announcement["standing"] == REGISTERED, "wrong-role")
        need((announcement["server"], announcement["epoch"]) == (peer, bundle["epoch"]), "malformed")
        need(peer not in self.state["retired"], "retired")
        need(peer in self.state["voters"], "not-voter")
        known = self.state["servers"].get(peer)
        if known:
            need(bundle["epoch"] > known["bundle"]["epoch"], "stale-epoch")
            need(announcement["counter"] > known["counter"], "stale-counter")
            need(known["standing"] != LEAVING, "retired")
        self.check_bundle(bundle)
        need(is_signed(announcement), "bad-signature")
        self.state["servers"][peer] = {
            "bundle": bundle, "counter": announcement["counter"], "standing": REGISTERED, "testimonies": set(),
            "refusal_counter": known["refusal_counter"] if known else 0}
        self.interrupt(peer)

    def announce(self, announcement, standing):
        peer, server = announcement["server"], self.state["servers"].get(announcement["server"])
        need(announcement["standing"] == standing, "malformed")
        need(server, "not-registered")
        need(server["standing"] != standing, "duplicate")
        need(announcement["epoch"] == server["bundle"]["epoch"], "stale-epoch")
        need(announcement["counter"] > server["counter"], "stale-counter")
        need(is_signed(announcement), "bad-signature")
        before = server["standing"]
        server.update(counter=announcement["counter"], standing=standing)
        if standing == LEAVING:
            self.state["farewells"] = (self.state["farewells"] + [announcement])[-16:]
        else:
            self.interrupt(peer)
        if before != REGISTERED:
            self.retire(peer)

    def testify(self, testimony):
        peer, witness = testimony["server"], testimony["witness"]
        others = self.state["voters"] - self.state["retired"] - {peer}
        server = self.state["servers"].get(peer)
        need(witness in others, "not-voter")
        need(server, "not-registered")
        need(testimony["epoch"] == server["bundle"]["epoch"], "stale-epoch")
        need(witness not in server["testimonies"], "duplicate")
        need(is_signed(testimony), "bad-signature")
        server["testimonies"].add(witness)
        if is_majority(server["testimonies"], others):
            self.interrupt(peer)
            self.retire(peer)

    def interrupt(self, server):
        """Ends the refusals of a server, and the round if it waits for this server's partial."""
        self.withdraw(server, list(self.state["refusals"]))
        now = self.state["open"]
        if now and server in roster_of(now["header"]) and server not in now["partials"]:
            self.state["open"] = None

    def retire(self, server):
        del self.state["servers"][server]
        self.state["retired"].add(server)

    # The aggregator and the clients.

    def approve(self, approval):
        it, bundle, server = self.state, approval["bundle"], approval["server"]
        peer, current, electorate = bundle["peer"], it["aggregator"], it["voters"] - it["retired"]
        last = current if current and current["peer"] == peer else it["replaced"].get(peer)
        candidate = it["candidates"].get(peer)
        again = candidate and candidate["bundle"] == bundle
        need(bundle["role"] == 1, "wrong-role")
        need(server in electorate, "not-voter")
        need(bundle != last and not (again and server in candidate["approvals"]), "duplicate")
        need(not last or bundle["epoch"] > last["epoch"], "stale-epoch")
        need(not candidate or bundle["epoch"] >= candidate["bundle"]["epoch"], "stale-epoch")
        self.check_bundle(bundle)
        approved = [known for known, it_has in it["candidates"].items() if server in it_has["approvals"]]
        need(peer in approved or len(approved) < 8, "too-many")
        need(is_signed(approval), "bad-signature")
        kept = {known: dict(it_has, approvals=it_has["approvals"] & electorate)
                for known, it_has in it["candidates"].items()}
        it["candidates"] = {known: it_has for known, it_has in kept.items() if it_has["approvals"]}
        approvals = (it["candidates"].get(peer, {"approvals": set()})["approvals"] if again else set()) | {server}
        it["candidates"][peer] = {"bundle": bundle, "approvals": approvals}
        if not is_majority(approvals, electorate):
            return
        it.update(aggregator=bundle, candidates={})
        it["replaced"].pop(peer, None)
        if current and current["peer"] != peer:
            it["replaced"][current["peer"]] = current
            if it["open"] and not it["open"]["aggregate"]:
                it["open"] = None

    def change(self, batch):
        clients, aggregator = self.state["clients"], self.state["aggregator"]
        known = {bundle["peer"]: bundle for bundle in clients["bundles"]}
        need(aggregator, "not-aggregator")
        need(batch["counter"] == clients["counter"] + 1, "stale-counter")
        need(len(known) + len(batch["register"]) <= 1 << 18, "too-many")
        need(is_signed(batch, aggregator=aggregator["peer"]), "bad-signature")
        for bundle in batch["register"]:
            need(bundle["role"] == 2, "wrong-role")
            need(bundle["peer"] not in known or bundle["epoch"] > known[bundle["peer"]]["epoch"], "stale-epoch")
            need(not self.is_barred(bundle["peer"]), "barred")
            self.check_bundle(bundle)
        gone = [(each["client"], each["epoch"]) for each in batch["expire"]]
        kept = {peer: bundle for peer, bundle in known.items() if (peer, bundle["epoch"]) not in gone}
        kept.update((bundle["peer"], bundle) for bundle in batch["register"])
        self.state["clients"] = {"version": clients["version"] + 1, "counter": batch["counter"],
                                 "bundles": [kept[peer] for peer in sorted(kept)]}

    def is_barred(self, client):
        it = self.state
        floor = max((server["bundle"]["floors"]["participants"] for server in it["servers"].values()), default=0)
        waits = any(until > it["opened"] for until in it["barred"].get(client, {}).values())
        return client in it["refusals"] or waits and len(it["clients"]["bundles"]) >= floor

    def kept_out(self, server):
        it = self.state
        return ({client for client, servers in it["refusals"].items() if server in servers}
                | {client for client, bars in it["barred"].items() if bars.get(server, 0) > it["opened"]})

    def refuse(self, refusal):
        it, client, peer = self.state, refusal["client"], refusal["server"]
        server, clients = it["servers"].get(peer), it["clients"]
        need(server and server["standing"] != DEPARTED, "not-registered")
        need(refusal["counter"] > server["refusal_counter"], "stale-counter")
        need(is_signed(refusal), "bad-signature")
        if refusal["refuse"]:
            epochs = {bundle["peer"]: bundle["epoch"] for bundle in clients["bundles"]}
            need(client in epochs, "not-in-registry")
            need(refusal["epoch"] == epochs[client], "stale-epoch")
            need(len(self.kept_out(peer) | {client}) <= most_kept_out(len(epochs)), "too-many")
            it["refusals"].setdefault(client, set()).add(peer)
            bars = {who: {by: until for by, until in bars.items() if until > it["opened"]}
                    for who, bars in it["barred"].items()}
            bars.setdefault(client, {})[peer] = it["opened"] + 16
            it["barred"] = {who: left for who, left in bars.items() if left}
            left = [bundle for bundle in clients["bundles"] if bundle["peer"] != client]
            it["clients"] = dict(clients, version=clients["version"] + 1, bundles=left)
        else:
            self.withdraw(peer, [client])
        server["refusal_counter"] = refusal["counter"]

    def withdraw(self, server, clients):
        for client in clients:
            left = self.state["refusals"].pop(client, set()) - {server}
            if left:
                self.state["refusals"][client] = left

    def client_set(self):
        clients = self.state["clients"]
        root = merkle_root([(digest(bundle), bundle["signature"]) for bundle in clients["bundles"]])
        return clients["version"], len(clients["bundles"]), root

    # Rounds.

    def open(self, header):
        it, peers = self.state, roster_of(header)
        present = {peer: server["bundle"] for peer, server in it["servers"].items() if server["standing"] != DEPARTED}
        keys = {peer: (bundle["epoch"], bundle["round_key"], bundle["boot"]) for peer, bundle in present.items()}
        need(header["group"] == self.group, "wrong-group")
        need([header["num_slots"], header["slot_bytes"], header["tag_len"]] == self.params, "params-mismatch")
        need(header["round"] == it["opened"] + 1, "wrong-round")
        need((header["version"], header["clients"], header["root"]) == self.client_set(), "wrong-registry")
        need(it["aggregator"] and header["aggregator"] == it["aggregator"]["peer"], "not-aggregator")
        need(peers and peers == sorted(set(peers)), "unsorted-roster")
        need(all(keys.get(each["peer"]) == (each["epoch"], each["round_key"], each["boot"]) for each in header["servers"]),
             "wrong-roster")
        floors = [bundle["floors"]["servers"] for bundle in present.values()]
        need(len(peers) >= max(len(present) if floor is None else floor for floor in floors), "roster-too-small")
        need(header["least"] >= max(present[peer]["floors"]["participants"] for peer in peers), "below-floor")
        need(header["clients"] >= header["least"], "too-few-participants")
        it.update(opened=header["round"], open={
            "header": header, "digest": digest(header), "clients": it["clients"], "signatures": {}, "refused": None,
            "aggregate": None, "partials": {}})

    def current(self, value):
        now = self.state["open"]
        need(now, "no-round")
        need(value["round"] == now["header"]["round"], "wrong-round")
        need(value["header"] == now["digest"], "wrong-header")
        return now, now["header"]

    def sign(self, signed):
        now, header = self.current(signed)
        need(signed["server"] in roster_of(header), "not-in-roster")
        need(signed["server"] not in now["signatures"], "duplicate")
        need(signed["refused"][0] == header["clients"], "wrong-length")
        named = {now["clients"]["bundles"][place]["peer"] for place in ones(signed["refused"])}
        kept_out = self.kept_out(signed["server"])
        most = most_kept_out(header["clients"])
        need(len(named) <= most and (named <= kept_out or len(named | kept_out) <= most), "too-many")
        need(is_signed(signed), "bad-signature")
        now["signatures"][signed["server"]] = signed
        if len(now["signatures"]) == len(header["servers"]):
            refused = live(header, [now["signatures"][server] for server in roster_of(header)])
            now["refused"] = header["clients"], b"".join(
                bytes([sum(1 << bit for bit in range(8) if first + bit in refused)])
                for first in range(0, header["clients"], 8))

    def aggregate(self, aggregate):
        now, header = self.current(aggregate)
        places, participants = aggregate["participants"][0], ones(aggregate["participants"])
        need(now["refused"], "not-live")
        need(not now["aggregate"], "aggregate-in")
        need((len(aggregate["body"]), places) == (self.vector_bytes(), header["clients"]), "wrong-length")
        need(not set(participants) & set(ones(now["refused"])), "refused-client")
        need(len(participants) >= header["least"], "too-few-participants")
        need(is_signed(aggregate, aggregator=header["aggregator"]), "bad-signature")
        now["aggregate"] = {
            "digest": digest(aggregate), "participants": aggregate["participants"], "body": aggregate["body"]}

    def vector_bytes(self):
        return self.params[0] * self.params[1]

    def partial(self, index, partial):
        now, header = self.current(partial)
        applied, servers = now["aggregate"], roster_of(header)
        need(partial["server"] in servers, "not-in-roster")
        need(applied and partial["aggregate"] == applied["digest"], "wrong-aggregate")
        need(partial["server"] not in now["partials"], "duplicate")
        need(len(partial["body"]) == self.vector_bytes(), "wrong-length")
        need(is_signed(partial), "bad-signature")
        applied["body"] = xor([applied["body"], partial["body"]])
        now["partials"][partial["server"]] = digest(partial)
        if len(now["partials"]) < len(servers):
            return None
        record = {
            "": "record", "log": header["log"], "round": header["round"], "header": now["digest"],
            "participants": applied["participants"], "servers": servers, "broadcast": applied["body"],
            "previous": self.state["previous"]["record"], "aggregate": applied["digest"],
            "partials": [now["partials"][server] for server in servers], "index": index, "chain": self.state["chain"]}
        record.update(message_tree(self.params, record["header"], record["broadcast"]))
        named = digest(record)
        kept = {"record": record, "digest": named, "signatures": {}}
        self.state.update(open=None, chain=named, records=(self.state["records"] + [kept])[-8:])
        self.state["previous"] = {"round": record["round"], "record": named, "state": self.digest(record, named)}
        return record

    def sign_record(self, signed):
        kept = next((kept for kept in self.state["records"] if kept["digest"] == signed["record"]), None)
        need(kept, "unknown-record")
        need(signed["round"] == kept["record"]["round"], "wrong-round")
        need(signed["server"] in kept["record"]["servers"], "not-in-roster")
        need(signed["server"] not in kept["signatures"], "duplicate")
        need(tree_of(signed) == tree_of(kept["record"]) and is_signed(signed), "bad-signature")
        kept["signatures"][signed["server"]] = signed

    def snapshot(self):
        return b"".join(kind[1](self.state[name]) for name, kind in STATE_FIELDS)

    def digest(self, record, named):
        it = self.state
        version, clients, root = self.client_set()
        fields = dict(STATE_FIELDS)
        out = b"".join(fields[name][1](it[name]) for name in (
            "log", "voters", "servers", "retired", "farewells", "aggregator", "replaced", "candidates"))
        out += NUMBER[1](version) + SHORT[1](clients) + root + NUMBER[1](it["clients"]["counter"])
        out += b"".join(fields[name][1](it[name]) for name in ("refusals", "barred", "opened"))
        return derive("zipnet v1 committee state", vector(out + NUMBER[1](record["round"]) + named))



# --- Links, section 13 -------------------------------------------------------------------------------------------------

TEXT = BODY
STORED = record_of("stored peer", ("peer", ID), ("store", NUMBER))
HELLO = record_of("hello", ("wire_version", fixed(1)), ("role", ROLE), ("instance", ID), ("universe", ID),
                  ("group_proof", optional(ID)), ("num_slots", SHORT), ("slot_bytes", SHORT), ("tag_len", SHORT),
                  ("machine_signature", ID), ("log", optional(ID)), ("has_records", BOOL), ("steadfast", BOOL),
                  ("store", optional(NUMBER)), ("address", optional(TEXT)), ("incarnation", fixed(16)),
                  ("succession", fixed(32)), ("attestation", optional(BODY)))
ENTRY = record_of("peer entry", ("peer", ID), ("instance", ID), ("role", ROLE), ("address", optional(TEXT)),
                  ("sequence", NUMBER), ("signature", SIGNATURE))
KNOWN = record_of("known", ("peer", ID), ("sequence", NUMBER))
REFUSALS = (
    "malformed universe instance wire-version parameters machine-signature role group-proof attestation retired "
    "duplicate-identity two-logs myself not-listed").split()
FAREWELLS = "departing leaving spare replaced yielding".split()
FRAMES = {
    1: HELLO, 2: below(len(REFUSALS)), 3: NUMBER, 4: NUMBER, 5: below(len(FAREWELLS)), 6: listed(KNOWN, 256),
    7: listed(ENTRY, 64), 8: record_of("welcome"),
    9: record_of("members", ("log", optional(ID)), ("index", NUMBER), ("voters", listed(STORED, 1024))),
    10: record_of("reach", ("servers", listed(ID, 1024))),
    11: record_of("quotes wanted", ("clients", listed(ID, 64))),
    12: record_of("quote", ("client", ID), ("quote", BODY)),
    13: record_of("checkpoint", ("process", NUMBER), ("file", SHORT), ("size", NUMBER), ("root", ID),
                  ("signature", SIGNATURE))}

BLANK = record_of("nothing")
VOTE = record_of("vote", ("term", NUMBER), ("node", STORED), ("committed", BOOL))
POSITION = record_of("position", ("term", NUMBER), ("index", NUMBER))
VOTERS = listed(STORED, 1024)
MEMBERSHIP = record_of("membership", ("configs", listed(VOTERS, 2)), ("nodes", VOTERS))
LOG_ENTRY = record_of("entry", ("at", POSITION), ("payload", choice(BLANK, BODY, MEMBERSHIP)))
BALLOT = record_of("ballot", ("vote", VOTE), ("last", optional(POSITION)), ("transfer", BOOL))
META = record_of("meta", ("last", optional(POSITION)), ("membership_at", optional(POSITION)), ("membership", MEMBERSHIP))
REQUEST = choice(
    record_of("append", ("vote", VOTE), ("prev", optional(POSITION)), ("entries", listed(LOG_ENTRY, 1024)),
              ("commit", optional(POSITION))),
    BALLOT, BALLOT, record_of("snapshot", ("vote", VOTE), ("meta", META), ("state", BODY)),
    record_of("transfer", ("from", VOTE), ("to", STORED), ("last", optional(POSITION))))
REPLY = choice(
    BLANK, optional(POSITION), BLANK, VOTE,
    record_of("voted", ("vote", VOTE), ("granted", BOOL), ("last", optional(POSITION))), VOTE, BLANK,
    record_of("vote changed", ("expected", VOTE), ("actual", VOTE)),
    record_of("log behind", ("expected", optional(POSITION)), ("actual", optional(POSITION))), BLANK)
CONSENSUS = choice(record_of("request", ("number", NUMBER), ("request", REQUEST)),
                   record_of("reply", ("number", NUMBER), ("reply", REPLY)))


def check_links(v):
    sender, receiver = unhex(v["sender"]), unhex(v["receiver"])
    key = derive("zipnet v1 group proof", unhex(v["committee_secret"]))
    entries = []
    for case in v["frames"]:
        data = unhex(case["frame"])
        same("version of a frame", data[0], 1)
        kind = FRAMES[data[1]]
        value = whole(kind, data[2:])
        same(case["why"], kind[1](value), data[2:].hex())
        refuses("a byte more", lambda: whole(kind, data[2:] + b"\0"))
        if data[1] == 1:
            proof = keyed(key, unhex(v["exporter"]) + bytes([value["role"]]) + sender + receiver)
            same("group proof", value["group_proof"] == (proof if value["role"] == 0 else None), True)
            if value["attestation"] is not None:
                boot_key, signature = value["attestation"][:32], value["attestation"][32:96]
                link = unhex(v["exporter"]) + bytes([value["role"]]) + sender + receiver
                same("evidence", verify(boot_key, derive("zipnet v1 boot link", link), signature), True)
                same("its quote", value["attestation"][96:], b"a quote".hex())
        if data[1] == 7:
            entries += value
        if data[1] == 13:
            origin = f"audit/{sender.hex()}/{value['process']:016x}/{value['file']}"
            text = checkpoint(origin, value["size"], value["root"])
            same("a checkpoint's signature", verify(sender, text.encode(), value["signature"]), True)
    same("entries", [digest(entry).hex() for entry in entries], v["entry_digests"])
    for entry in entries:
        same("an entry's signature", is_signed(entry), True)
        same("an entry of another sequence", is_signed(dict(entry, sequence=0)), False)
    for case in v["consensus"]:
        data = unhex(case["message"])
        same(case["why"], decode(CONSENSUS, data)[0] in (0, 1), True)
        refuses("a byte less", lambda: decode(CONSENSUS, data[:-1]))
    same("announcement", b"\1" + sender + u64(v["incarnation"]) + bytes(2) + receiver + u64(0) + b"\6",
         v["announcement"])
    founders = v["founders"]
    known = b"".join(unhex(voter["peer"]) + u64(voter["store"]) for voter in founders["voters"])
    known = unhex(founders["group"]) + u64(len(founders["voters"])) + known
    for voter in founders["voters"]:
        store = derive("zipnet v1 founder store", known + unhex(voter["peer"]) + u64(voter["store"]))
        same("founder store", int.from_bytes(store[:8], "little"), voter["founder"])
    succession = v["succession"]
    same("succession", derive("zipnet v1 succession", unhex(succession["next"])).hex(), succession["this"])


# --- The vectors -------------------------------------------------------------------------------------------------------

def refuses(what, attempt):
    try:
        attempt()
    except Refused:
        return
    sys.exit(f"{what}: it was not refused")


def check_messages(v):
    same("reasons", REASONS, v["reasons"] + v["reasons_of_link_3"])
    people = {name: unhex(v[name]) for name in ("client", "aggregator")}
    for name, kind in (("message", MESSAGE), ("command", COMMAND)):
        for number_, case in enumerate(v[name + "s"]):
            DIGESTED.clear()
            data = unhex(case[name])
            value = decode(kind, data)
            same(f"kind of a {name}", value[0], number_)
            same(f"digests of {name} {number_}", [digest(it).hex() for it in DIGESTED], case["digests"])
            for it in DIGESTED:
                if DIGESTS[it[""]][2] is None:
                    continue
                same(f"a signature in {name} {number_}", is_signed(it, **people), True)
                broken = dict(it, signature=bytes([it["signature"][0] ^ 1]) + it["signature"][1:])
                same(f"a broken signature in {name} {number_}", is_signed(broken, **people), False)
            refuses("a byte more", lambda: decode(kind, data + b"\0"))
            refuses("a byte less", lambda: decode(kind, data[:-1]))
    for case in v["refused"]:
        kind = MESSAGE if "message" in case else COMMAND
        refuses(case["why"], lambda: decode(kind, unhex(case.get("message", case.get("command")))))


def root_by_path(leaf, at, width, path):
    path = list(path)
    while width > 1:
        if at & 1:
            leaf = derive("zipnet v1 registry node", path.pop(0) + leaf)
        elif at + 1 < width:
            leaf = derive("zipnet v1 registry node", leaf + path.pop(0))
        at, width = at // 2, (width + 1) // 2
    need(not path, "the path is too long")
    return leaf


def check_proofs(v):
    for case in v["registries"]:
        places = case["places"]
        same("order of clients", sorted(it["client"] for it in places), [it["client"] for it in places])
        bundles = [(unhex(it["bundle_digest"]), unhex(it["bundle_signature"])) for it in places]
        same(case["why"], merkle_root(bundles), case["root"])
        for at, (it, bundle) in enumerate(zip(places, bundles)):
            leaf = derive("zipnet v1 registry leaf", b"".join(bundle))
            path = [unhex(step) for step in it["path"]]
            same(case["why"] + ", by a path", root_by_path(leaf, at, len(places), path), case["root"])
            refuses("a longer path", lambda: root_by_path(leaf, at, len(places), path + [leaf]))


def check_machine(v):
    machine = Machine(unhex(v["instance"]), unhex(v["group"]), v["params"], {unhex(voter) for voter in v["voters"]})
    expected, since = list(v["records"]), []
    for case in v["entries"]:
        index, entry = case["index"], unhex(case["bytes"])
        since.append((index, entry))
        record, refused = None, None
        try:
            record = machine.enter(index, entry)
        except Refused as reason:
            refused = str(reason)
        same(f"why entry {index} is refused", refused, case["refused"])
        same(f"hash of the snapshot after entry {index}", blake3(machine.snapshot()), case["snapshot"])
        if record is None:
            continue
        case = expected.pop(0)
        same("record digest", digest(record), case["digest"])
        same("state digest", machine.state["previous"]["state"], case["state"])
        check_parts(record, decode(MESSAGE, unhex(case["message"]))[1], since)
        since = []
    same("records that were not made", expected, [])
    same("snapshot", machine.snapshot(), v["snapshot"])


def parts_of(published, entries):
    """Picks the arguments of `audit` from the commands since the previous record, which include refused ones. It takes
    the parts that the record names, and otherwise the first valid one."""
    record, values = published["record"], {kind: [] for kind in (1, 2, 3, 4)}
    for _, entry in entries:
        try:
            kind, value = decode(COMMAND, entry)
        except Refused:
            continue
        values.get(kind, []).append(value)
    headers = [it for it in values[1] if digest(it) == record["header"]]
    need(headers, "the header is not among the entries")
    aggregates = [it for it in values[3]
                  if digest(it) == record["aggregate"] and is_signed(it, aggregator=headers[0]["aggregator"])]
    need(aggregates, "the aggregate is not among the entries")
    signatures = {it["server"]: it for it in reversed(values[2]) if it["header"] == record["header"] and is_signed(it)}
    partials = {digest(it): it for it in values[4] if is_signed(it)}
    need(set(record["partials"]) <= set(partials), "a partial is not among the entries")
    return {
        "record": record, "signatures": published["signatures"], "header": headers[0],
        "header_signatures": [signatures[server] for server in sorted(signatures)], "aggregate": aggregates[0],
        "partials": [partials[named] for named in record["partials"]], "entries": entries}


def opens_coded_round(entry):
    try:
        (kind, value), _ = COMMAND[0](entry[1:])
    except Refused:
        return False
    return kind == 1 and value["num_slots"] == 0


def audit_file(path):
    """Audits a file that `zipnet parts` exported, and reports the result."""
    v = json.loads(pathlib.Path(path).read_text(encoding="utf-8"))
    need(v["format"] == "zipnet parts 1", "another format")
    kind, published = decode(MESSAGE, unhex(v["message"]))
    need(kind == 11, "no record")
    entries = [(entry["index"], unhex(entry["bytes"])) for entry in v["entries"]]
    if any(opens_coded_round(entry) for _, entry in entries):
        sys.exit("not audited: this program does not support the coded layout; use zipnet-sim conform")
    given = parts_of(published, entries)
    confirmed = audit(**given)
    record = published["record"]
    print(f"record {digest(record).hex()} of r{record['round']} is what its parts make; "
          f"{len(ones(record['participants']))} participants, {len(record['servers'])} servers, "
          f"{len(entries)} entries, {'confirmed' if confirmed else 'not all have signed'}")


def check_parts(made, published, entries):
    """Checks that the published record, and no altered one, follows from the parts in the log."""
    same("published record", published["record"], made)
    given = parts_of(published, entries)
    header, aggregate = given["header"], given["aggregate"]
    same("confirmed", audit(**given), True)
    params = header["num_slots"], header["slot_bytes"], header["tag_len"]
    messages = [payload for _, payload in broadcast_slots(params, digest(header), made["broadcast"])]
    same("messages", messages, [b"hello".ljust(params[1] - params[2], b"\0")])

    flipped = bytes([made["broadcast"][0] ^ 1]) + made["broadcast"][1:]
    changes = [
        ("record", dict(made, broadcast=flipped)), ("record", dict(made, chain=bytes(32))),
        ("record", dict(made, previous=bytes([1]) * 32)), ("record", dict(made, index=made["index"] + 1)),
        ("record", dict(made, partials=made["partials"][::-1])), ("header", dict(header, nonce=bytes(32))),
        ("header_signatures", given["header_signatures"][1:]), ("aggregate", dict(aggregate, body=flipped)),
        ("partials", given["partials"][1:]), ("partials", [dict(it, body=flipped) for it in given["partials"]]),
        ("entries", entries[1:]), ("entries", entries[:-1]),
        ("signatures", [dict(it, record=bytes(32)) for it in published["signatures"]])]
    for name, value in changes:
        refuses("a record with another " + name, lambda: audit(**dict(given, **{name: value})))


def compact(message, v):
    size = v["slot_bytes"]
    broadcast = decode(MESSAGE, message)[1]["record"]["broadcast"]
    slots = [broadcast[at:at + size] for at in range(0, len(broadcast), size)]
    occupied = sum(1 << at for at, slot in enumerate(slots) if any(slot))
    packed = occupied.to_bytes((v["num_slots"] + 7) // 8, "little") + b"".join(filter(any, slots))
    before, after = message[2:].split(number(32)[1](len(broadcast)) + broadcast)
    return bytes([1, 139]) + before + packed + after


def check_compact(v):
    same("a compact record", compact(unhex(v["record"]), v), v["compact"])


def shortest_places(bitmap):
    present = sorted(ones(bitmap))
    forms = [b"\0" + BITMAP[1](bitmap)]
    for kind, places in (b"\1", present), (b"\2", sorted(set(range(bitmap[0])) - set(present))):
        gaps = [place - before - 1 for before, place in zip([-1, *places], places)]
        forms.append(kind + SHORT[1](bitmap[0]) + listed(SHORT, 1 << 18)[1](gaps))
    return min(forms, key=len)


def check_abridged(v):
    for vector in v["messages"]:
        kind, it = decode(MESSAGE, unhex(vector["message"]))
        signed, rest = it["signatures"], dict(it, signatures=[])
        if kind == 4:
            roster, rest["header"] = listed(ROSTERED, 256)[1](it["header"]["servers"]), dict(it["header"], servers=[])
            parts = NUMBER[1](len(signed)) + b"".join(BITMAP[1](one["refused"]) + one["signature"] for one in signed)
        elif kind == 11:
            record, by_server = it["record"], {one["server"]: one["signature"] for one in signed}
            roster, rest["record"] = listed(ID, 256)[1](record["servers"]), dict(record, servers=[], participants=(0, b""))
            parts = shortest_places(record["participants"]) + signed[0]["record"]
            parts += listed(optional(SIGNATURE), 256)[1]([by_server.get(server) for server in record["servers"]])
        else:
            roster, rest["signatures"] = listed(ID, 256)[1]([one["server"] for one in signed[1:]]), signed[:1]
            parts = listed(SIGNATURE, 256)[1]([one["signature"] for one in signed[1:]])
        rest = b"\1" + MESSAGE[1]((kind, rest))
        tail = BODY[1](parts) + (compact(rest, v) if kind == 11 else rest)
        same("an abridged message", bytes([1, 192 + kind, 0]) + BODY[1](roster) + tail, vector["first"])
        same("one without its roster", bytes([1, 192 + kind, 1]) + blake3(roster)[:4] + tail, vector["again"])


def check_signatures():
    """Checks signature verification against external test vectors."""
    key = unhex("fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025")
    good = unhex("6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac"
                 "18ff9b538d16f290ae67f760984dc6594a7c15e9716ed28dc027beceea1ec40a")
    same("the third test of RFC 8032", verify(key, unhex("af82"), good), True)
    more = (int.from_bytes(good[32:], "little") + L).to_bytes(32, "little")
    same("a scalar that is not reduced", verify(key, unhex("af82"), good[:32] + more), False)
    same("base point", equal(times(L, BASE), NEUTRAL), True)
    small = decompress(unhex("ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f"))
    same("a point of order two", equal(times(2, small), NEUTRAL), True)
    same("a form that is not canonical", decompress((P + 1).to_bytes(32, "little")), None)


def main():
    here = pathlib.Path(__file__).resolve().parent
    if sys.argv[1:2] == ["audit"]:
        try:
            return audit_file(sys.argv[2])
        except Refused as reason:
            sys.exit(f"it is not what it says: {reason}")
    if sys.argv[1:2] == ["links"]:
        return check_links(json.loads(pathlib.Path(sys.argv[2]).read_text(encoding="utf-8")))
    directory = pathlib.Path(sys.argv[1]) if len(sys.argv) > 1 else here.parent / "vectors"

    def load(name):
        return json.loads((directory / name).read_text(encoding="utf-8"))

    check_signatures()
    check_messages(load("messages.json"))
    check_compact(load("compact.json"))
    check_abridged(load("abridged.json"))
    check_proofs(load("proofs.json"))
    check_machine(load("machine.json"))
    if len(sys.argv) > 2:
        directory = pathlib.Path(sys.argv[2])
        check_links(load("links.json"))
    print("every message was read and every record audited")


if __name__ == "__main__":
    main()
