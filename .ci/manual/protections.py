"""The floors, pins, lists and attestation settings of the running nodes, which a procedure must preserve."""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from .hosts import Host

# The values that the nodes have for each protection. Nodes that agree contribute one value.
Protections = dict[str, set[str]]

PEER = re.compile(r"\b[0-9a-f]{64}\b")
ATTESTATION = ("ATTESTATION", "MANIFEST", "RELEASE_KEY", "COLLATERAL", "GATED_CLIENTS", "REQUIRE_COUNTERSIGNATURES")


def collect(machines: Iterable[Host], folder: Path) -> Protections:
    """Peers are named after their folders in the deployments below `folder`."""
    names = {PEER.findall(path.read_text())[0]: path.parent.name for path in folder.glob("*/*/node.env")}
    found: Protections = defaultdict(set)
    for host in machines:
        for unit in host.systemd.running():
            role = unit.partition("@")[0].removeprefix("zipnet-")
            for key, value in _of_node(role, host.systemd.started_with[unit]):
                words = {names.get(word, word) for word in value.split()}
                found[key].add(" ".join(sorted(words)))
    return dict(found)


def differences(before: Protections, after: Protections, intended: dict[str, list[str]]) -> list[str]:
    expected = before | {key: set(values) for key, values in intended.items()}
    return [
        f"{key}: expected {sorted(expected.get(key, []))}, found {sorted(after.get(key, []))}"
        for key in sorted(expected.keys() | after.keys())
        if expected.get(key) != after.get(key)
    ]


def _of_node(role: str, environment: dict[str, str]) -> Iterator[tuple[str, str]]:
    def setting(name: str) -> str:
        return environment.get(f"ZIPNET_{name}") or "unset"

    def peers(name: str) -> str:
        value = setting(name)
        return " ".join(PEER.findall(Path(value).read_text() if value.startswith("/") else value)) or "unset"

    descriptor = json.loads(Path(setting("DESCRIPTOR")).read_text())
    yield "attestation", " ".join([str(descriptor.get("attestation")), *map(setting, ATTESTATION)])
    yield "operator-floor", str(descriptor["min_operators"])
    yield "pins", " ".join(_pins(descriptor, Path(setting("STATE_DIR")) / "statements"))
    if role != "client":
        yield "clients", peers("ALLOWED_CLIENTS")
    if role != "aggregator":
        yield "participant-floor", setting("MIN_PARTICIPANTS")
        yield "server-floor", f"{descriptor.get('min_servers')} {setting('MIN_SERVERS')}"
        yield "key-lifetime", setting("KEY_LIFETIME")
    if role == "client":
        yield "descriptor-floor", str(descriptor["min_participants"])
    if role == "server":
        yield "max-absent", setting("MAX_ABSENT")
        yield "servers", peers("ALLOWED_SERVERS")
        yield "aggregators", peers("AGGREGATOR")


def _pins(descriptor: dict[str, Any], stored: Path) -> list[str]:
    """The servers of the newest statements that a node has, in its descriptor or in its state folder."""
    lines = stored.read_text().splitlines() if stored.exists() else []
    statements = sorted([*descriptor["statements"], *map(json.loads, lines)], key=lambda it: it["sequence"])
    newest = {it["operator"]: it for it in statements if it["instance"] == descriptor["instance"]}
    return [server for statement in newest.values() for server in statement["servers"]]
