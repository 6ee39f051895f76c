"""Reads staging.toml."""

import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypedDict

from .pages import Session, Step, sessions


class Limit(TypedDict):
    steps: list[int]
    operator: int
    member: int


@dataclass
class Staging:
    before: dict[str, str] = field(default_factory=dict)
    unclaimed: dict[str, str] = field(default_factory=dict)
    new_instance: str = ""
    scenarios_of: str = ""
    changes: dict[str, list[str]] = field(default_factory=dict)
    limits: list[Limit] = field(default_factory=list)
    commands_max: int = 0
    founds: bool = False
    is_routine: bool = False
    starts_log: bool = False

    def sessions(self, step: Step) -> list[Session]:
        """What happens before this step of the page."""
        keys = [str(step.number), *step.claims]
        return [session for key in keys for session in sessions(self.before.get(key, ""))]


def load(page: str) -> Staging:
    return Staging(**tomllib.loads(Path(__file__).with_name("staging.toml").read_text(encoding="utf-8")).get(page, {}))
