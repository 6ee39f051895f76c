"""Measures in the simulator how long rounds pause, and writes that into a page."""

import itertools
import json
import re
import statistics
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path

from . import PAGES
from .pages import Page

SEEDS = 5
FIGURE = re.compile(r"\[\d+ s median, \d+ s maximum]\((\.\./\.\./scenarios/runbooks/([\w-]+\.toml))\)")


def write(page: Page, simulator: Path, scenarios: Path) -> None:
    def figure(link: re.Match[str]) -> str:
        gaps = _measure(simulator, scenarios / link[2])
        print(f"{link[2]}: {', '.join(f'{gap:.1f} s' for gap in sorted(gaps))}", flush=True)
        return f"[{statistics.median(gaps):.0f} s median, {max(gaps):.0f} s maximum]({link[1]})"

    # The page is read again, in case it was edited while earlier pages were measured.
    path = PAGES / f"{page.name}.md"
    figures = {link[1]: figure(link) for link in FIGURE.finditer(page.text)}
    text = FIGURE.sub(lambda link: figures.get(link[1], link[0]), path.read_text(encoding="utf-8"))
    path.write_text(text, encoding="utf-8")


def _measure(simulator: Path, scenario: Path) -> list[float]:
    def call(*arguments: str | Path) -> str:
        return subprocess.run([simulator, *arguments], check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout

    with tempfile.TemporaryDirectory() as folder:
        options = ["--recommended", f"--seeds={SEEDS}", "--check-determinism=0", "--trace-all"]
        call("run", scenario, *options, "--traces", folder)
        return [
            longest_gap(call("export", trace, "--to=ndjson").splitlines()) for trace in Path(folder).glob("*.trace")
        ]


def longest_gap(events: Iterable[str]) -> float:
    """The longest time in seconds between two finalized rounds that ends after the step `baseline`."""
    finalized: dict[tuple[str, str], int] = {}
    began = None
    for event in map(json.loads, events):
        if event.get("name") == "round-finalized":
            finalized.setdefault((event["fields"]["log"], event["fields"]["round"]), event["nanos"])
        elif began is None and event["kind"] == "note" and re.match(r"step (?!baseline)", event["detail"]):
            began = event["nanos"]
    times = itertools.pairwise(finalized.values())
    return max(later - earlier for earlier, later in times if later > (began or 0)) / 1e9
