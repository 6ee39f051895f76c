"""A group upgrades with a restart, by the steps of docs/procedures/upgrade-with-a-restart.md, and then goes back."""

import os
from pathlib import Path

from .instance import NODES, Instance, Member, until
from .site import Site

INSTALLED = Path("installed")


def install(programs: str) -> None:
    INSTALLED.unlink(missing_ok=True)
    INSTALLED.symlink_to(programs)


def converse(members: list[Member], topic: str, said: list[str]) -> None:
    """Every member writes once, and every page must then list all messages so far, each once."""
    for member in members:
        member.await_round()
    for number, member in enumerate(members):
        said.append(f"{topic} {number}")
        member.send(said[-1])

    for member in members:
        for text in said:
            member.await_message(text, seconds=240)
        assert sorted(member.messages()) == sorted(said), f"{member.folder} lists {member.messages()}"


def restart_nodes(instance: Instance, programs: str) -> None:
    for node in instance.nodes:
        node.terminate()
    for node in instance.nodes:
        node.wait()
    install(programs)
    instance.nodes = [instance.start_node(node) for node in NODES]


def restart_members(members: list[Member]) -> None:
    for member in members:
        member.stop()
        member.start()


def run(old: str, new: str) -> str:
    install(old)
    os.environ["PATH"] = f"{INSTALLED.absolute()}:{os.environ['PATH']}"
    instance = Instance("group", 4, "--layout coded")
    site = Site()
    members = [Member(instance, number + 1, site) for number in range(4)]
    said: list[str] = []
    converse(members, "before the upgrade", said)

    restart_nodes(instance, new)
    log = instance.folder / "aggregator-1.log"
    until("the aggregator names the old members", lambda: "must upgrade" in log.read_text())
    restart_members(members[:-1])
    converse(members[:-1], "while one member is late", said)
    restart_members(members[-1:])
    converse(members, "after the upgrade", said)

    restart_nodes(instance, old)
    restart_members(members)
    converse(members, "after going back", said)
    return f"after an upgrade and the way back, {len(members)} pages list all {len(said)} messages once"
