"""Injects the faults of a seed while clients publish, and judges the result."""

import argparse
import shutil
import signal
import sys
import textwrap
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from . import Failure, attempt, run, wait_for
from .faults import FAULTS, Episode, schedule, stop
from .nodes import AGGREGATORS, ARCHIVES, CLIENTS, FLOOR, NODES, READERS, SERVERS, Cluster
from .verdict import Reading, count_exits, judge_exits
from .workload import Workload


class Test:
    def __init__(self, cluster: Cluster, zipnet: Path) -> None:
        self.cluster, self.zipnet = cluster, zipnet
        self.workload = Workload(cluster)
        self.began = time.monotonic()
        self.judged_exits = 0

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(textwrap.fill(f"{minutes:3}:{seconds:02} {text}", 80, subsequent_indent=" " * 7, break_on_hyphens=False))

    def reading(self, reader: str) -> Reading:
        return Reading.of((self.cluster.folder / reader / "records.jsonl").read_text())

    def archived(self, archive: str) -> int:
        position = attempt(self.zipnet, "archive", self.cluster.volume(archive) / "records", "--list").stdout
        return int(position.split(":")[1].lstrip("r")) if position else 0

    def await_messages(self, faults: dict[str, str]) -> None:
        """Every client must land a message that was handed to it after this call."""
        began = time.monotonic()

        def lacking() -> list[str]:
            self.check_exits(faults, is_over=False)
            return sorted(set(CLIENTS) - {it.client for it in self.workload.landed_since(began)})

        wait_for("a landed message", lacking)

    def await_readers(self) -> None:
        last = max(it.round for it in self.workload.landed_since(0))
        wait_for(f"r{last}", lambda: [it for it in READERS if max(self.reading(it).confirmed, default=0) < last])
        wait_for(f"r{last}", lambda: [it for it in ARCHIVES if self.archived(it) < last])

    def check_exits(self, faults: dict[str, str], is_over: bool = True) -> None:
        exits = self.cluster.exits()[self.judged_exits :]
        problems = list(judge_exits(exits, faults))
        if is_over:
            self.judged_exits += len(exits)
            problems += count_exits(exits, faults)
        if problems:
            raise Failure("\n".join(problems))

    def recover(self, faults: dict[str, str]) -> None:
        self.await_messages(faults)
        wait_for("a process", lambda: [node for node in faults if self.cluster.pid(node) == 0])
        self.await_readers()
        self.check_exits(faults)

    def inject(self, episode: Episode) -> None:
        self.say(f"for {episode.seconds} s: " + ", ".join(f"{kind} {node}" for node, kind in episode.faults.items()))
        with ExitStack() as stack:
            for node, kind in sorted(episode.faults.items(), key=lambda fault: fault[1] != "fill"):
                stack.enter_context(FAULTS[kind](self.cluster, node))
            time.sleep(episode.seconds)
        healed, earlier = time.monotonic(), len(self.cluster.exits())
        self.recover(episode.faults)
        # One process may still fail because of a write before the end of the fault.
        for (node, code), count in Counter(self.cluster.exits()[earlier:]).items():
            if count > 1:
                raise Failure(f"{node} exited {count} times with {code} after its fault had ended")
        self.say(f"recovered in {time.monotonic() - healed:.0f} s")

    def inject_episodes(self, seed: int, minutes: int, new_image: str | None) -> None:
        """Continues until the time is over and each kind of fault has occurred. It upgrades after one episode."""
        end = time.monotonic() + 60 * minutes
        for number, episode in enumerate(schedule(seed, 90 if minutes else 5)):
            if number >= 3 and time.monotonic() >= end:
                break
            if number == 1 and new_image:
                self.say("upgrade every node")
                self.cluster.upgrade(new_image)
                self.recover(dict.fromkeys(NODES, "stop"))
            self.inject(episode)

    def plant(self, defect: str) -> None:
        """Causes what a defective node would: a position that is saved too early, or state that does not open."""
        node = READERS[0] if defect == "lost-rounds" else SERVERS[0]
        self.say(f"plant {defect} on {node}")
        volume = self.cluster.volume(node)
        with stop(self.cluster, node):
            if defect == "lost-rounds":
                self.await_messages({node: "stop"})
                self.await_messages({node: "stop"})
                (volume / "position").write_bytes((self.cluster.volume(READERS[1]) / "position").read_bytes())
            else:
                for database in volume.glob("*.redb"):
                    database.write_bytes(bytes(4096))
        self.recover({node: "stop"})

    def judge(self) -> None:
        folder, messages = self.cluster.folder, self.workload.messages
        self.await_readers()
        self.check_exits({})
        self.cluster.compose("stop", *READERS, *ARCHIVES, *CLIENTS)
        self.cluster.compose("stop", *AGGREGATORS, *SERVERS)
        wait_for("an exit", lambda: sorted(set(NODES) - dict(self.cluster.exits()[self.judged_exits :]).keys()))
        self.check_exits(dict.fromkeys(NODES, "stop"))
        outcomes = Counter(it.outcome for it in messages).most_common()
        self.say("messages: " + ", ".join(f"{count} {outcome}" for outcome, count in outcomes))
        for reader in READERS:
            reading, broadcasts = self.reading(reader), folder / reader / "broadcasts.jsonl"
            if problems := [*reading.problems, *reading.count(messages)]:
                raise Failure("\n".join(f"{reader} {problem}" for problem in problems))
            broadcasts.write_text("\n".join(reading.lines) + "\n")
            logs = (folder / node for node in SERVERS + AGGREGATORS)
            # No server is in every roster.
            command = ["env", "DANGER_ZIPNET_TEST=true", self.zipnet, "audit", *logs]
            audit = run(*command, f"--broadcasts={broadcasts}", f"--min-participants={FLOOR}")
            self.say(f"{reader} read each landed message once; the audit {audit.splitlines()[-1]}")
        for archive in ARCHIVES:
            descriptor = f"--descriptor={folder}/deployment/descriptor.json"
            run(self.zipnet, "archive", self.cluster.volume(archive) / "records", "--verify", descriptor)
            self.say(f"{archive} is complete")


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/containers faults", description=__doc__)
    parser.add_argument("--seed", type=int, default=int(time.time()), help="by default a new one")
    parser.add_argument("--minutes", type=int, default=0, help="by default, each kind of fault occurs once, briefly")
    parser.add_argument("--plant", choices=["lost-rounds", "damaged-state"], help="a defect, instead of the faults")
    for name in ("--image", "--old-image", "--zipnet"):
        parser.add_argument(name, help=argparse.SUPPRESS)
    options = parser.parse_args()
    folder = Path("out/containers", options.plant or f"seed-{options.seed}").absolute()
    shutil.rmtree(folder, ignore_errors=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))

    layout = "coded" if options.seed % 2 else "slots"
    test = Test(Cluster(folder, options.old_image or options.image), Path(options.zipnet))
    test.say(f"seed {options.seed}, layout {layout}, logs in {folder.relative_to(Path.cwd())}")
    with test.cluster.running(layout):
        with test.workload.running():
            test.recover({})
            if options.plant:
                test.plant(options.plant)
            else:
                test.inject_episodes(options.seed, options.minutes, options.image if options.old_image else None)
        test.judge()
    if not options.plant:
        test.say(f"the network faults dropped {test.cluster.dropped_packets} packets")
        if not test.cluster.dropped_packets:
            raise Failure("the network faults had no effect")


try:
    main()
except Failure as failure:
    sys.exit(f"error: {failure}")
