#!/usr/bin/env python3
"""Has Spin judge a trace by rounds.pml. This file only translates: every rule is in the model.

usage: check.py FILE    (what `zipnet-sim export --to ndjson` wrote)
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

# For each name of an effect: its event in the model, and the fields that it must have, as `field` or `field:sort`.
# The header becomes h, and the other values a to e, in this order. Values of one sort are numbered together.
FINALIZED = ("Finalized", "header servers previous:digest aggregate:digest record:digest")
REPORTS = {
    "booting": ("Started", ""),
    "opened": ("Stored", "store"),
    "leader": ("Led", "term store"),
    "entry-applied": ("Applied", "index:position entry"),
    "round-opened": ("Opened", "header log round previous:digest servers min_participants:count"),
    "header-signed": ("Signed", "header"),
    "round-live": ("Live", "header"),
    "sealed": ("Sealed", "header servers request"),
    "aggregate-applied": ("Aggregated", "header index:position aggregate:digest participants:count"),
    "partial-made": ("Unblinded", "header aggregate:digest participants:count floor:count"),
    "disclaimed": ("Disclaimed", "header"),
    "partial-applied": ("Counted", "header aggregate:digest server"),
    "round-finalized": FINALIZED,
    "round-applied": FINALIZED,
    "record-seen": ("Confirmed", "header record:digest"),
    "published": ("Landed", "request round"),
}
# The entry at index 0, instead of `Applied`.
FOUNDED = ("Founded", "digest:group")
# A run may do without `Disclaimed` and `Landed`. The edits in .ci/monitor fail if they are no longer recognized.
REQUIRED = {kind for kind, _ in [FOUNDED, *REPORTS.values()]} - {"Disclaimed", "Landed"}
NUMBERS = {"term", "position", "round", "count"}
ARRAYS = ["term", "position", "round", "node", "request", "group", "log", "header", "store"]

Json = dict[str, Any]
# A number, an identifier, the nodes of a set of servers, or none.
Value = int | str | list[str] | None


class Report(NamedTuple):
    """An event that the model knows, with the sort of each value."""

    at: int
    kind: str
    node: str | None
    values: list[tuple[str, Value]]


class Unjudged(Exception):
    """Why the trace is neither accepted nor refused."""


def main(path: str) -> int:
    events = read(path)
    reports = parse(events)
    verdict, at = spin(translate(reports, len(events)))
    if verdict != "accepted":
        event = events[at]
        print(f"{path}: refused by {verdict} at event {at}\n  {event['node']} {json.dumps(event['fields'])}")
        return 1
    missing = REQUIRED - {report.kind for report in reports}
    if "Finalized" in missing:
        raise Unjudged("no round was finalized")
    if missing:
        raise Unjudged(f"no event was recognized as {', '.join(sorted(missing))}")
    # Notes have no fields. This one is the simulator's fixed mark for the end.
    if not any(event["kind"] == "note" and event.get("detail") == "procedure done" for event in events):
        raise Unjudged("the trace ends before its procedure does")
    print(f"{path}: accepted, {len(reports)} of {len(events)} events judged")
    return 0


def read(path: str) -> list[Json]:
    events: list[Json] = []
    with open(path, encoding="utf-8-sig") as lines:
        for number, line in enumerate(lines, 1):
            if line.isspace():
                continue
            try:
                event = json.loads(line)
                at, kind = event["event"], event["kind"]
            except (ValueError, KeyError, TypeError, RecursionError) as error:
                raise Unjudged(f"cannot parse line {number}: {error!r}") from error
            if at != len(events):
                raise Unjudged(f"the trace is abridged: expected event {len(events)}, found {at!r}")
            if kind == "effect" and "fields" not in event:
                raise Unjudged(f"event {at} has no fields: traces of format 1 must be recorded again")
            events.append(event)
    return events


def parse(events: list[Json]) -> list[Report]:
    """Returns the events that the model knows."""
    # Fields name servers by their peer ids, and the model by their nodes.
    nodes: dict[str, str] = {}
    reports = []
    for at, name, node, fields in effects(events):
        try:
            if name == "spawning":
                nodes[identifier(fields["peer"])] = node
            elif known := recognize(name, fields):
                kind, wanted = known
                pairs = [(word.split(":")[0], word.split(":")[-1]) for word in wanted.split()]
                reports.append(Report(at, kind, node, [(sort, value(fields, field, sort)) for field, sort in pairs]))
        except KeyError as error:
            raise Unjudged(f"cannot parse event {at}: `{name}` has no field {error}") from error
        except TypeError as error:
            raise Unjudged(f"cannot parse event {at}: in `{name}`, {error}") from error
    for report in reports:
        for _, peers in report.values:
            if isinstance(peers, list):
                peers[:] = [nodes.get(peer, peer) for peer in peers]
    return reports


def effects(events: list[Json]) -> Iterator[tuple[int, str, str, Json]]:
    """Yields number, name, node and fields. What a server reads again from its log counts like the first report."""
    for at, event in enumerate(events):
        if event["kind"] != "effect":
            continue
        name, node, fields = event.get("name"), event.get("node"), event["fields"]
        if name == "read-again" and isinstance(fields, dict):
            again = fields.get("again")
            # The fields that no log line has stand beside `again`.
            name, fields = (again.get("event"), fields | again) if isinstance(again, dict) else (None, None)
        if not (isinstance(name, str) and isinstance(node, str) and isinstance(fields, dict)):
            raise Unjudged(f"cannot parse event {at}: expected a name, a node and fields, found {event}")
        yield at, name, node, fields


def recognize(name: str, fields: Json) -> tuple[str, str] | None:
    """Returns the event of the model and its fields, if the effect is one."""
    if name == "leader" and fields["leader"] is None:
        return None
    if name == "record-seen" and not typed(fields["confirmed"], bool):
        return None
    if name == "published" and typed(fields["outcome"], str) != "landed":
        return None
    if name == "entry-applied" and typed(fields["index"], int) == 0:
        return FOUNDED
    return REPORTS.get(name)


def value(fields: Json, field: str, sort: str) -> Value:
    if sort == "entry":
        return f"{count(fields['term'])} {identifier(fields['digest'])}"
    found = fields[field]
    if sort in NUMBERS:
        return count(found)
    if sort == "request":
        return None if found is None else str(count(found))
    if sort == "server":
        return [identifier(found)]
    if sort == "servers":
        return [identifier(peer) for peer in typed(found, list)]
    # Zeros stand for none, such as the record before the first.
    return found if identifier(found).strip("0") else None


def typed(found: Any, expected: type) -> Any:
    if type(found) is not expected:
        raise TypeError(f"expected {expected.__name__}, found {found!r}")
    return found


def count(found: Any) -> int:
    # Spin would cut a larger number to its 32 bits.
    if not 0 <= typed(found, int) < 2**31 - 1:
        raise TypeError(f"expected a number that Spin can hold, found {found}")
    return int(found)


def identifier(found: Any) -> str:
    if not re.fullmatch("[0-9a-f]+", typed(found, str)):
        raise TypeError(f"expected hexadecimal digits, found {found!r}")
    return str(found)


def translate(reports: list[Report], end: int) -> str:
    """Returns the text of trace.pml."""
    names: dict[str, dict[str, int]] = defaultdict(dict)
    largest: dict[str, int] = defaultdict(int)

    def number(sort: str, found: Value) -> int:
        if found is None:
            return 0
        if isinstance(found, list):
            return sum({1 << server(node) for node in found})
        if isinstance(found, str):
            found = names[sort].setdefault(found, len(names[sort]) + 1)
        largest[sort] = max(largest[sort], found)
        return found

    def server(node: str | None) -> int:
        if (bit := number("node", node)) > 30:
            raise Unjudged("a set has room for only 30 servers")
        return bit

    # Servers get the lowest numbers, which are their bits.
    for report in reports:
        if report.kind == "Stored":
            server(report.node)
    sends = []
    for at, kind, node, values in [*reports, Report(end, "End", None, [])]:
        first = [at, kind, number("node", node), number("header", dict(values).get("header"))]
        rest = [number(sort, found) for sort, found in values if sort != "header"]
        sends.append(f"events ! {', '.join(map(str, first + rest + [0] * (5 - len(rest))))};")
    sizes = [f"#define {sort.upper()}S {largest[sort] + 1}" for sort in ARRAYS]
    return "\n".join([*sizes, "active proctype source() {", *sends, "}", ""])


def spin(trace: str) -> tuple[str, int]:
    """Returns `accepted` or the broken rule, and the number of the event."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(Path(__file__).with_name("rounds.pml"), folder)
        Path(folder, "trace.pml").write_text(trace)
        command = ["spin", "-T", "-B", "-n1", "rounds.pml"]
        run = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    # Spin goes on after some errors, so a verdict counts only if nothing was printed before it.
    verdict = re.match(r"([a-z-]+) (\d+)\n", run.stdout)
    if not verdict or (verdict[1] == "accepted" and run.returncode):
        raise Unjudged(f"Spin gave no verdict (exit code {run.returncode}): {(run.stderr + run.stdout)[:500]}")
    return verdict[1], int(verdict[2])


if __name__ == "__main__":
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        sys.exit(2)
    try:
        sys.exit(main(sys.argv[1]))
    except (Unjudged, OSError, UnicodeError) as error:
        print(f"{sys.argv[1]}: not judged: {error}")
        sys.exit(3)
