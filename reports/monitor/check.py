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
from pathlib import Path

# For each event of the model: how to recognize the report, and the fields that it must then have, in order.
# `<sort>` takes a value and `…` skips text. The header becomes h, and the other values a to e.
REPORTS = {
    "Started": ("Booting", ""),
    "Stored": ("Opened", "store: <store>"),
    "Led": ("Leader(?!.*leader: None)", "term: <term>…store: <store>"),
    "Founded": ("Applied(?= { index: 0,)", "digest: <group>"),
    "Applied": ("Applied", "index: <position>, <entry>"),
    "Opened": (
        "RoundOpened",
        "log: <log>, round: <round>…record: <digest>…servers: <servers>…min_participants: <count>…digest: <header>",
    ),
    "Signed": ("HeaderSigned", "header: <header>"),
    "Live": ("HeaderLive", "header: <header>"),
    "Sealed": ("Sealed", "header: <header>…servers: <servers>, request: <request>"),
    "Aggregated": (
        "AggregateApplied",
        "index: <position>…header: <header>, aggregate: <digest>, participants: <count>",
    ),
    "Unblinded": ("PartialMade", "header: <header>, aggregate: <digest>, participants: <count>, floor: <count>"),
    "Disclaimed": ("Disclaimed", "header: <header>"),
    "Counted": ("PartialApplied", "header: <header>, aggregate: <digest>, server: <servers>"),
    "Finalized": (
        "RoundFinalized",
        "header: <header>…servers: <servers>…previous: <digest>, aggregate: <digest>…digest: <digest>",
    ),
    "Confirmed": ("RecordSeen(?!.*confirmed: false)", "header: <header>…digest: <digest>, confirmed: true"),
    "Landed": ("Published(?=.*Landed)", "request: <request>, outcome: Landed, round: <round>"),
}
# A run may do without these. The edits in .ci/monitor fail if they are no longer recognized.
OPTIONAL = {"Disclaimed", "Landed"}
NUMBERS = {"term", "position", "round", "count"}
VALUES = {
    # One server, or a list of them in which boot keys are lists too.
    "servers": r"(\[(?=[^]]*PeerId)(?:[^][]|\[[^]]*\])*\]|PeerId\([^)]+\))",
    "entry": r"(term: \d+, digest: Digest\(\w+\))",
    "request": r"(?:Some\()?(None|RequestId\(\d+\))",
    **{sort: r"(?:\w+\()?(\d+)\)?" for sort in NUMBERS},
}
ARRAYS = ["term", "position", "round", "node", "request", "group", "log", "header", "store"]


class Unjudged(Exception):
    """Why the trace is neither accepted nor refused."""


def main(path):
    events = read(path)
    reports = list(parse(events))
    verdict, at = spin(translate(reports, len(events)))
    if verdict != "accepted":
        print(f"{path}: refused by {verdict} at event {at}\n  {events[at]['node']} {events[at]['detail']}")
        return 1
    missing = REPORTS.keys() - OPTIONAL - {kind for _, kind, _ in reports}
    if "Finalized" in missing:
        raise Unjudged("no round was finalized")
    if missing:
        raise Unjudged(f"no event was recognized as {', '.join(sorted(missing))}")
    if not any(event["detail"] == "procedure done" for event in events):
        raise Unjudged("the trace ends before its procedure does")
    print(f"{path}: accepted, {len(reports)} of {len(events)} events judged")
    return 0


def read(path):
    events = []
    for at, line in enumerate(Path(path).read_text(encoding="utf-8").splitlines()):
        try:
            event = json.loads(line)
            events.append({"node": event.get("node"), "kind": event["kind"], "detail": event["detail"]})
            if event["event"] != at:
                raise Unjudged(f"the trace is abridged: expected event {at}, found {event['event']}")
        except (ValueError, KeyError, AttributeError) as error:
            raise Unjudged(f"cannot parse line {at + 1}: {error!r}") from error
    return events


def parse(events):
    """Yields the number, the kind and the (sort, text) pairs of each event that the model knows."""
    kinds = "|".join(f"(?P<{kind}>{name})" for kind, (name, _) in REPORTS.items())
    recognize = re.compile(rf"(?:\w+\()*(?:{kinds}) ")
    patterns = {
        kind: re.sub(r"<(\w+)>", lambda sort: VALUES.get(sort[1], r"\w+\((\w+)\)"), fields).replace("…", ".*? ")
        for kind, (_, fields) in REPORTS.items()
    }
    for at, event in enumerate(events):
        if event["kind"] == "effect" and (known := recognize.match(event["detail"])):
            kind = known.lastgroup
            fields = REPORTS[kind][1]
            found = re.search(patterns[kind], event["detail"])
            if not found or not event["node"]:
                raise Unjudged(f"cannot parse event {at}: expected a node and `{fields}`, found {event}")
            yield at, kind, [("node", event["node"]), *zip(re.findall(r"<(\w+)>", fields), found.groups())]


def translate(reports, end):
    """Returns the text of trace.pml."""
    names = defaultdict(dict)
    largest = defaultdict(int)

    def number(sort, text):
        if sort == "servers":
            return sum({1 << server(name) for name in re.findall(r"PeerId\((.+?)\)", text)})
        if re.fullmatch("None|0+", text):
            return 0
        value = int(text) if sort in NUMBERS else names[sort].setdefault(text, len(names[sort]) + 1)
        largest[sort] = max(largest[sort], value)
        return value

    def server(name):
        if (bit := number("node", name)) > 30:
            raise Unjudged("a set has room for only 30 servers")
        return bit

    # Servers get the lowest numbers, which are their bits.
    for _, kind, values in reports:
        if kind == "Stored":
            server(dict(values)["node"])
    sends = []
    for at, kind, values in [*reports, (end, "End", [("node", "None")])]:
        header = number("header", dict(values).get("header", "None"))
        node, *rest = (number(sort, text) for sort, text in values if sort != "header")
        fields = [at, kind, node, header, *rest] + [0] * (5 - len(rest))
        sends.append(f"events ! {', '.join(map(str, fields))};")
    sizes = [f"#define {sort.upper()}S {largest[sort] + 1}" for sort in ARRAYS]
    return "\n".join([*sizes, "active proctype source() {", *sends, "}", ""])


def spin(trace):
    """Returns `accepted` or the broken rule, and the number of the event."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(Path(__file__).with_name("rounds.pml"), folder)
        Path(folder, "trace.pml").write_text(trace)
        run = subprocess.run(["spin", "-T", "-B", "-n1", "rounds.pml"], cwd=folder, capture_output=True, text=True)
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
