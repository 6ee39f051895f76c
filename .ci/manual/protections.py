"""The floors, pins, lists and attestation settings of the running nodes, which a procedure must preserve."""

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from . import members
from .hosts import Host

# The values that the nodes have for each protection. Nodes that agree contribute one value.
Protections = dict[str, set[str]]

PEER = re.compile(r"\b[0-9a-f]{64}\b")
READER = re.compile(r"#zipnet:reader .*")
ATTESTATION = ("ATTESTATION", "MANIFEST", "RELEASE_KEY", "COLLATERAL", "GATED_CLIENTS", "REQUIRE_COUNTERSIGNATURES")


def collect(machines: list[Host]) -> Protections:
    """Peers are named after their machines."""
    names = {
        PEER.findall(path.read_text())[0]: host.layout.host.removeprefix("new")
        for host in machines
        for pattern in ("*/*/node.env", ".local/state/zipnet/*/member/member.request")
        for path in host.layout.path("/root/").glob(pattern)
    }
    found: Protections = defaultdict(set)
    for host in machines:
        for unit in host.systemd.running():
            if "@" in unit:
                values = _of_node(unit.partition("@")[0].removeprefix("zipnet-"), host.systemd.started_with[unit])
            else:
                folder = members.folder(host, unit)
                values = _of_descriptor(folder / "descriptor.json", folder / "client")
            for key, value in values:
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
        text = Path(value).read_text() if value.startswith("/") else value
        return " ".join(PEER.findall(READER.sub("", text))) or "unset"

    yield from _of_descriptor(Path(setting("DESCRIPTOR")), Path(setting("STATE_DIR")))
    yield "attestation", " ".join(map(setting, ATTESTATION))
    if role != "client":
        yield "clients", peers("ALLOWED_CLIENTS")
        yield "pending", str(Path(setting("ALLOWED_CLIENTS")).read_text().count("#zipnet:pending "))
    if role != "aggregator":
        yield "participant-floor", setting("MIN_PARTICIPANTS")
        yield "server-floor", setting("MIN_SERVERS")
    if role == "server":
        yield "key-lifetime", setting("KEY_LIFETIME")
        yield "max-absent", setting("MAX_ABSENT")
        yield "servers", peers("ALLOWED_SERVERS")
        yield "aggregators", peers("AGGREGATOR")


def _of_descriptor(path: Path, state: Path) -> Iterator[tuple[str, str]]:
    descriptor = json.loads(path.read_text())
    for key in ("attestation", "client_settings", "min_operators", "min_participants", "min_servers", "private"):
        yield f"descriptor-{key}", str(descriptor.get(key))
    yield "pins", " ".join(_pins(descriptor, state / "statements"))


def _pins(descriptor: dict[str, Any], stored: Path) -> list[str]:
    """The servers of the newest statements that a node has, in its descriptor or in its state folder."""
    lines = stored.read_text().splitlines() if stored.exists() else []
    statements = sorted([*descriptor["statements"], *map(json.loads, lines)], key=lambda it: it["sequence"])
    newest = {it["operator"]: it for it in statements if it["instance"] == descriptor["instance"]}
    return [server for first in descriptor["statements"] for server in newest[first["operator"]]["servers"]]
