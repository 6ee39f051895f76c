"""The faults, and the schedule that a seed gives. Each fault lasts until its context ends."""

import errno
import itertools
import os
import re
import shutil
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random

from . import Failure, run
from .nodes import AGGREGATORS, ARCHIVES, CLIENTS, NODES, READERS, SERVERS, Cluster


def running_pid(cluster: Cluster, node: str) -> int:
    pid = cluster.pid(node)
    if pid == 0:
        raise Failure(f"{node} has stopped without a fault")
    return pid


@contextmanager
def kill(cluster: Cluster, node: str) -> Iterator[None]:
    """The engine restarts the node, which it would not do after `docker kill`."""
    os.kill(running_pid(cluster, node), signal.SIGKILL)
    yield


@contextmanager
def stop(cluster: Cluster, node: str) -> Iterator[None]:
    run("docker", "stop", cluster.container(node))
    yield
    run("docker", "start", cluster.container(node))


@contextmanager
def pause(cluster: Cluster, node: str) -> Iterator[None]:
    """`docker pause` hangs the engine if it freezes a `docker exec` that is just starting."""
    pid = running_pid(cluster, node)
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@contextmanager
def dropping(cluster: Cluster, node: str, **conditions: str) -> Iterator[None]:
    """Drops the packets that match a condition at these hooks, in the node's own network namespace."""
    chains = "".join(
        f"chain {hook} {{ type filter hook {hook} priority 0; ip daddr != 127.0.0.0/8 {condition} counter drop; }}\n"
        for hook, condition in conditions.items()
    )
    with open(f"/proc/{running_pid(cluster, node)}/ns/net") as namespace:
        nft = ("nsenter", f"--net=/proc/{os.getpid()}/fd/{namespace.fileno()}", "nft")
        run(*nft, "--file", "-", stdin=f"table ip fault {{\n{chains}}}\n")
        yield
        cluster.dropped_packets += sum(map(int, re.findall(r"packets (\d+)", run(*nft, "list table ip fault"))))
        run(*nft, "delete table ip fault")


@contextmanager
def isolate(cluster: Cluster, node: str) -> Iterator[None]:
    with dropping(cluster, node, input="", output=""):
        yield


@contextmanager
def one_way(cluster: Cluster, node: str) -> Iterator[None]:
    with dropping(cluster, node, input=""):
        yield


@contextmanager
def partition(cluster: Cluster, node: str) -> Iterator[None]:
    """Cuts the node off from every second other node, so that the rest still reach both sides."""
    others = [other for other in NODES if other != node][::2]
    addresses = ", ".join(filter(None, map(cluster.address, others)))
    with dropping(cluster, node, input=f"ip saddr {{ {addresses} }}", output=f"ip daddr {{ {addresses} }}"):
        yield


@contextmanager
def loss(cluster: Cluster, node: str) -> Iterator[None]:
    with dropping(cluster, node, input="numgen random mod 100 < 25"):
        yield


@contextmanager
def fill(cluster: Cluster, node: str) -> Iterator[None]:
    """Only a node that writes can notice, so rounds go on for a while before the episode's other faults begin."""
    filler = cluster.volume(node) / "filler"
    with filler.open("wb", buffering=0) as file:
        end = time.monotonic() + 5
        while time.monotonic() < end or shutil.disk_usage(filler).free:
            try:
                file.write(bytes(1 << 20))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                time.sleep(0.1)
    yield
    filler.unlink()


@contextmanager
def move(cluster: Cluster, node: str) -> Iterator[None]:
    """The running node gets another address, and keeps its name."""
    ends = (cluster.name, cluster.container(node))
    run("docker", "network", "disconnect", *ends)
    run("docker", "network", "connect", f"--ip={cluster.spare_addresses.pop()}", f"--alias={node}", *ends)
    yield


FAULTS = {
    it.__name__.replace("_", "-"): it for it in (kill, stop, pause, isolate, one_way, partition, loss, fill, move)
}


@dataclass(frozen=True)
class Episode:
    """Faults that overlap, by node."""

    faults: dict[str, str]
    seconds: int


def schedule(seed: int, longest: int) -> Iterator[Episode]:
    """Each episode has three kinds of faults, so the first three episodes have all nine."""
    random = Random(seed)
    kinds = (kind for _ in itertools.count() for kind in random.sample(list(FAULTS), len(FAULTS)))
    while True:
        faults: dict[str, str] = {}
        for kind in itertools.islice(kinds, 3):
            roles = (SERVERS, SERVERS, SERVERS, AGGREGATORS, AGGREGATORS, CLIENTS, ARCHIVES, READERS)
            nodes = random.choice([free for role in roles if (free := [it for it in role if it not in faults])])
            # Rounds are lost for good if no archive runs for long.
            hits_all = random.random() < 0.25 and nodes != ARCHIVES
            faults |= dict.fromkeys(nodes if hits_all else [random.choice(nodes)], kind)
        # In 90 s, the nodes drop rounds that a reader then needs from an archive.
        seconds = random.choice([2, 5, 5, 12, 12, 12, 25, 25, 40, 90])
        yield Episode(faults, min(seconds, 25 if faults.keys() >= set(ARCHIVES) else seconds, longest))
