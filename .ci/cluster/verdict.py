"""Judges a run by what authors were told, what readers printed, and how processes ended. It does no I/O."""

import json
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from .nodes import STARTED


@dataclass(frozen=True)
class Message:
    text: str
    client: str
    began: float
    outcome: str
    round: int


@dataclass
class Reading:
    """The output of all processes of one reader."""

    records: dict[int, Any] = field(default_factory=dict)
    confirmed: set[int] = field(default_factory=set)
    lines: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    @staticmethod
    def of(output: str) -> "Reading":
        reading = Reading()
        for process in output.split(f"\n{STARTED}\n"):
            # A reader that resumes may repeat the last confirmed round, and those after a provisional one.
            provisional = reading.records.keys() - reading.confirmed
            oldest = min([max(reading.confirmed, default=0), *provisional])
            repeatable = {round for round in reading.confirmed if round >= oldest}
            # A kill may cut off the last line.
            for line in process.split("\n")[:-1]:
                reading.lines.append(line)
                reading.problems.extend(reading.take(json.loads(line), repeatable))
        return reading

    def take(self, record: Any, repeatable: set[int]) -> Iterator[str]:
        if "gap" in record:
            yield f"reported a gap from r{record['gap']['from']}, although an archive should have those rounds"
            return
        round, last = record["round"], next(reversed(self.records.values()), {"round": 0, "digest": "0" * 64})
        if round not in self.records and record["previous"] != last["digest"]:
            yield f"left out rounds between r{last['round']} and r{round}"
        first = self.records.setdefault(round, record)
        if (first["digest"], first["slots"]) != (record["digest"], record["slots"]):
            yield f"printed two different records of r{round}"
        if record["confirmed"]:
            if round in self.confirmed and round not in repeatable:
                yield f"printed r{round} twice"
            repeatable.discard(round)
            self.confirmed.add(round)

    def count(self, messages: list[Message]) -> Iterator[str]:
        """Compares the messages that it printed with those that were sent."""
        rounds_of = defaultdict(list)
        for round, record in self.records.items():
            for slot in record["slots"]:
                rounds_of[slot.get("text") or slot["hex"]].append(round)
        for message in messages:
            rounds = rounds_of.pop(message.text, [])
            allowed = {"landed": [message.round], "dropped": [], "collided": []}.get(message.outcome, rounds[:1])
            if rounds != allowed:
                yield f"read the {message.outcome} '{message.text}' in the rounds {rounds} instead of {allowed}"
            elif message.outcome == "landed" and message.round not in self.confirmed:
                yield f"never confirmed r{message.round}, in which '{message.text}' landed"
        for text, rounds in rounds_of.items():
            yield f"read '{text}' in r{rounds[0]}, which nobody sent"


def judge_exits(exits: list[tuple[str, int]], faults: dict[str, str]) -> Iterator[str]:
    """The engine restarts a node after any exit, which would hide crashes and the codes that stop it under systemd."""
    for node, code in exits:
        fault = faults.get(node, "none")
        # An archive or a reader exits with 1 if it is stopped while it catches up.
        stopped = [0, 1] if node.startswith(("archive", "reader")) else [0]
        if code not in {"kill": [137], "fill": [1], "stop": stopped}.get(fault, []):
            yield f"{node} exited with {code}, which its fault ({fault}) does not explain"


def count_exits(exits: list[tuple[str, int]], faults: dict[str, str]) -> Iterator[str]:
    """A kill or a stop ends exactly one process. With none, the fault or the engine's events are missing."""
    for node, fault in faults.items():
        count = sum(ended == node for ended, _ in exits)
        if fault in ("kill", "stop") and count != 1:
            yield f"{node} exited {count} times after one {fault}"
