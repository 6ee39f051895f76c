"""Checks which functions the suites enter."""

from dataclasses import dataclass

from . import ROOT, say
from .sites import ENTRY, Site
from .suites import Run

UNSIMULATED = ROOT / ".ci/unsimulated.txt"


@dataclass(frozen=True)
class Place:
    """Selects functions by the start of their path, and by their name. An empty name matches all."""

    path: str
    function: str = ""

    def has(self, site: Site) -> bool:
        return site.file.startswith(self.path) and self.function in ("", site.function)

    def __str__(self) -> str:
        return f"{self.path} {self.function}".strip()


def places(lines: list[str]) -> list[Place]:
    """Reads lines of the form `PATH [FUNCTION...]`."""
    rows = [line.split() for line in lines if line.strip() and not line.startswith("#")]
    return [Place(path, function) for path, *functions in rows for function in functions or [""]]


def functions(sites: list[Site], runs: list[Run], exceptions: list[Place]) -> list[str]:
    """An error for each function that is neither entered nor listed, and for each needless exception."""
    entries = [site for site in sites if site.slots == [ENTRY]]
    missed = [entry for entry in entries if not any(run.slots >> entry.first & 1 for run in runs)]
    say(f"{len(entries) - len(missed)} of {len(entries)} functions are entered")

    unlisted = [entry for entry in missed if not any(place.has(entry) for place in exceptions)]
    needless = [place for place in exceptions if not any(place.has(entry) for entry in missed)]
    errors = [f"no simulation enters {entry.file} {entry.function}" for entry in unlisted]
    return errors + [f"needless exception in {UNSIMULATED.name}: {place}" for place in needless]
