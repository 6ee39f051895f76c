"""Checks that a page has the operator's actions of its scenarios, in their order."""

import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .pages import Follow, Page, Session, Step
from .staging import Staging

# Verbs for what happens to an operator. They need no command.
EVENTS = {"crash", "partition", "heal", "wait"}
COMMANDS = {
    "start": r"systemctl (start|restart|enable --now)|image boot| --start|restarted zipnet-|--install-service",
    "stop": r"systemctl (stop|restart|disable --now)|restarted zipnet-|deployment retire",
    "restart": r"systemctl (--user )?restart|restarted zipnet-|--install-service",
    # In scenarios, an upgrade also sets the round parameters.
    "upgrade": r"apt (install|upgrade)|image boot|IMAGE=/|deployment set .*--row-bytes",
    "wipe": r"deployment retire|(mv|rm -r) /var/lib/private/zipnet/",
    "retire": r"deployment retire",
    "retire dead": r"zipnet retire --dead",
    "refuse": r"zipnet refuse \$",
    "refuse withdraw": r"zipnet refuse --withdraw",
    "approve": r"zipnet approve",
    "admit": r"zipnet-tdx manifest sign|install .* release-manifest\.json",
    "publish": r"zipnet publish",
    "publish-statement": r"deployment publish ",
    "set-descriptor": r"(deployment apply|zipnet join) .*--fingerprint",
    "change-address": r"mv \$dir ",
    "allow-clients": r"updated allowed-clients",
    "allow-servers": r"updated allowed-servers",
    "set-env ZIPNET_NEW_LOG": r"new-log\.conf",
    "set-env ZIPNET_RELAYS": r"updated ZIPNET_RELAYS|--relays ",
    "set-env ZIPNET_RELAY_OF": r"zipnet deployment add \S+ relay",
    "set-env ZIPNET_COMMITTEE_SECRET": r"cp \S+ \$conf\.committee-secret",
}


@dataclass
class Scenario:
    file: str
    runbook: str
    # The verbs of each step, by its id, in the order of the file.
    steps: dict[str, list[str]]


def load(folder: Path) -> list[Scenario]:
    return [parse(path.name, path.read_text(encoding="utf-8")) for path in sorted(folder.glob("*.toml"))]


def parse(file: str, text: str) -> Scenario:
    table = tomllib.loads(text)
    steps = {step["id"]: list(_verbs(step.get("do", []))) for step in table["step"]}
    return Scenario(file, table.get("runbook", ""), steps)


def _verbs(do: Any) -> Iterator[str]:
    for action in do if isinstance(do, list) else [do]:
        for verb, arguments in action.items():
            if verb == "set-env":
                yield from (f"set-env {variable}" for variable in arguments["env"])
            elif verb not in EVENTS:
                yield " ".join([verb, *(flag for flag in ("dead", "withdraw") if arguments.get(flag))])


def orphans(scenarios: list[Scenario], names: list[str]) -> Iterator[str]:
    for scenario in scenarios:
        if scenario.runbook not in (f"procedures/{name}" for name in names):
            yield f"{scenario.file}: `runbook = {scenario.runbook!r}` names no page in docs/procedures"


def differences(page: Page, staging: Staging, scenarios: list[Scenario]) -> Iterator[str]:
    own = [scenario for scenario in scenarios if scenario.runbook == f"procedures/{staging.scenarios_of or page.name}"]
    if not own:
        yield f"{page.name}: no scenario names this page"
    claims = {claim: step for step in page.steps for claim in step.claims}
    for claim in [*claims, *staging.unclaimed]:
        if not any(claim in scenario.steps for scenario in own):
            yield f"{page.name}: its scenarios have no step `{claim}`"
    for claim in staging.before.keys() - claims.keys() - {str(step.number) for step in page.steps}:
        yield f"{page.name}: staging.toml prepares `{claim}`, which no step claims"
    for scenario in own:
        if f"/scenarios/runbooks/{scenario.file})" not in page.text:
            yield f"{page.name}: no link to {scenario.file}"
        yield from (f"{page.name}: {text} of {scenario.file}" for text in _compare(claims, staging, scenario))


def _compare(claims: dict[str, Step], staging: Staging, scenario: Scenario) -> Iterator[str]:
    reached = 0
    for name, verbs in scenario.steps.items():
        step = claims.get(name)
        if step is None:
            if verbs and name not in staging.unclaimed:
                yield f"no step claims `{name}`"
            continue
        if step.number < reached:
            yield f"step {step.number} comes too early for `{name}`"
        reached = max(reached, step.number)
        # Staged commands count only for the scenario step that they stand for.
        commands = "\n".join([*_commands(step), staging.before.get(name, "")])
        for verb in verbs:
            if not re.search(_pattern(verb), commands):
                yield f"step {step.number} has no command for `{verb}` in `{name}`"


def _pattern(verb: str) -> str:
    if verb in COMMANDS:
        return COMMANDS[verb]
    # A new verb matches nothing until it is in the table.
    variable = verb.removeprefix("set-env ")
    return rf"\b{variable}=|updated {variable}\b" if verb.startswith("set-env ") else "(?!)"


def _commands(step: Step) -> Iterator[str]:
    for action in step.actions:
        if isinstance(action, Session):
            yield from (line for command in action.commands for line in [command.text, *command.expected])
        elif isinstance(action, Follow):
            for followed in action.load().steps:
                yield from _commands(followed)
        else:
            yield action.text
