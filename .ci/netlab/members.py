"""The figures of members in a new deployment. Each measurement returns its result in words."""

import random
import statistics
import time
from collections.abc import Callable
from functools import partial

from .instance import DAEMONS, Instance, Member
from .site import Site

QUIET_SECONDS = 300
MESSAGES = 300
SECONDS_BETWEEN = 2
# No message waits for longer.
SECONDS_MAX = 330


def traffic_per_day(site: Site) -> float:
    before = sum(site.bytes)
    time.sleep(QUIET_SECONDS)
    return (sum(site.bytes) - before) * 86_400 / QUIET_SECONDS / 1e6


def waits(members: list[Member]) -> list[float]:
    """How long each single message takes to appear on the first member's page. A lost one is missing."""
    sent: dict[str, float] = {}
    waiting: dict[str, Member] = {}
    taken: list[float] = []
    due = time.monotonic()
    while len(sent) < MESSAGES or waiting and time.monotonic() < due + SECONDS_MAX:
        idle = [member for member in members if member not in waiting.values()]
        if len(sent) < MESSAGES and time.monotonic() >= due and idle:
            text = f"message {len(sent)} ".ljust(200, "x")
            sent[text], waiting[text] = time.monotonic(), random.choice(idle)
            waiting[text].send(text)
            due += SECONDS_BETWEEN

        for text in waiting.keys() & members[0].messages():
            taken.append(time.monotonic() - sent[text])
            del waiting[text]
        time.sleep(0.1)
    return taken


def defaults(name: str, clients: int) -> str:
    instance = Instance(name, clients - DAEMONS)
    counted, others = Site(), Site()
    members = [Member(instance, number + 1, others if number else counted) for number in range(clients - DAEMONS)]
    for member in members:
        member.await_round()
    time.sleep(30)

    megabytes = traffic_per_day(counted)
    taken = waits(members)
    error = statistics.stdev(taken) / len(taken) ** 0.5
    return (
        f"{name}: {megabytes:.1f} MB a day; {len(taken)} of {MESSAGES} messages landed, after "
        f"{statistics.mean(taken):.1f} s on average, with a standard error of {error:.1f} s, "
        f"and {max(taken):.0f} s at most"
    )


ALL: list[Callable[[], str]] = [partial(defaults, "twelve", 12), partial(defaults, "fifty", 50)]
