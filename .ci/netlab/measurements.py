"""The figures of members over TCP. Each measurement returns its result in words."""

import time
from collections.abc import Callable
from functools import partial

from .instance import DAEMONS, FAST, Instance, Member, until
from .site import Site

SECONDS = 300
SLOTS = "--layout slots --round-period 3s"
METERED = "--metered 60"
# A throttled member gets into single rounds by chance, so it is back only when it is in this many in a row.
STREAK = 5


def traffic(name: str, flags: str) -> str:
    instance = Instance(name, 2, flags)
    udp, tcp = Site(), Site(blocks_udp=True)
    started = time.monotonic()
    blocked = Member(instance, 1, tcp)
    blocked.await_route("over TCP")
    linked = time.monotonic() - started

    for member in [blocked, Member(instance, 2, udp)]:
        member.await_round()
    time.sleep(30)
    before = [sum(site.bytes) for site in (udp, tcp)]
    time.sleep(SECONDS - 30)
    over_udp, over_tcp = (sum(site.bytes) - bytes_before for site, bytes_before in zip((udp, tcp), before, strict=True))
    return f"{name}: a link over TCP after {linked:.1f} s, and {over_tcp / over_udp:.3f} times the bytes over UDP"


def throttle(name: str) -> int:
    """Throttles a member's UDP. Returns how many rounds pass until it is back, which must be over TCP."""
    instance = Instance(name, 1, FAST)
    site = Site()
    member = Member(instance, 1, site)
    member.await_route("over UDP")
    until("the member is in rounds", lambda: first_streak(instance, after=0) is not None)

    site.throttle_udp()
    last_before = max(instance.rounds())
    member.await_route("over TCP")
    until("the member is back in rounds", lambda: first_streak(instance, after=last_before) is not None)
    back = first_streak(instance, after=last_before)
    assert back is not None

    # Handshakes still pass the throttle, which must not take the member back to UDP.
    until("40 more rounds have finished", lambda: max(instance.rounds()) >= back + 40, SECONDS)
    assert "over TCP" in member.page()["route"], "the member has returned to throttled UDP"
    return back - last_before


def first_streak(instance: Instance, after: int) -> int | None:
    """The first later round from which the instance's only member is in every round of a streak."""
    present = {number for number, clients in instance.rounds().items() if number > after and clients > DAEMONS}
    starts = [number for number in present if present.issuperset(range(number, number + STREAK))]
    return min(starts, default=None)


def throttled(name: str) -> str:
    return f"{name}: with UDP limited to 4 kB/s, a member was back in rounds of 1 s after {throttle(name)} rounds"


def slow_path(name: str, round_trip: float, members: int, flags: str, fold_deadline: str = "") -> str:
    instance = Instance(name, members, flags, fold_deadline)
    site = Site(blocks_udp=True, round_trip=round_trip, loss=0.01)
    everybody = [Member(instance, number + 1, site) for number in range(members)]
    for member in everybody:
        member.await_route("over TCP")
    time.sleep(30)

    first = len(instance.participants())
    ends = time.monotonic() + SECONDS - 30
    landed = answer_at_once(everybody) if flags != SLOTS else ""
    time.sleep(max(0, ends - time.monotonic()))

    rounds = instance.participants()[first:]
    present, possible = sum(rounds) - DAEMONS * len(rounds), members * len(rounds)
    slow = sum("too slow for the group" in member.page()["advice"] for member in everybody)
    return (
        f"{name}: at {round_trip} s, members were in {present} of {possible} rounds ({present / possible:.1%}), and "
        f"{slow} of {members} pages say that the link is too slow{landed}"
    )


def answer_at_once(members: list[Member]) -> str:
    texts = {f"answer {number:02} ".ljust(200, "x") for number in range(len(members))}
    started = time.monotonic()
    for member, text in zip(members, texts, strict=True):
        member.send(text)
    until("all answers land", lambda: texts <= {it["text"] for it in members[0].page()["entries"]}, SECONDS)
    return f"; {len(texts)} answers at once all landed within {time.monotonic() - started:.0f} s"


ALL: list[Callable[[], str]] = [
    partial(traffic, "slots-vector", SLOTS),
    partial(traffic, "metered-vector", METERED),
    partial(throttled, "throttled"),
    partial(slow_path, "default-far", 1.5, 12, ""),
    partial(slow_path, "slots-near", 0.6, 4, SLOTS),
    partial(slow_path, "slots-far", 1.5, 4, SLOTS),
    partial(slow_path, "slots-far-patient", 1.5, 4, SLOTS, fold_deadline="6s"),
    partial(slow_path, "metered-far-patient", 1.5, 12, METERED, fold_deadline="6s"),
    partial(slow_path, "slots-far-4", 1.5, 4, SLOTS, fold_deadline="4s"),
    partial(slow_path, "metered-far-4", 1.5, 12, METERED, fold_deadline="4s"),
]
