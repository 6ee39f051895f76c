import itertools
import json
import unittest

from .faults import FAULTS, schedule
from .verdict import Message, Reading, count_exits, judge_exits

RESTART = "\nstarted\n"


def line(round, *texts, confirmed=True):
    digests = {"digest": f"{round:064}", "previous": f"{round - 1:064}"}
    slots = [{"text": text} for text in texts]
    return json.dumps({"round": round, "confirmed": confirmed, "slots": slots} | digests) + "\n"


def problems(lines, outcome="landed"):
    reading = Reading.of(RESTART + "".join(lines))
    return [*reading.problems, *reading.count([Message("a", "client-1", 0, outcome, 1)])]


class Verdict(unittest.TestCase):
    def test_a_reader_may_confirm_late_and_repeat_its_last_round_after_a_kill(self):
        lines = [line(1, "a", confirmed=False), line(1, "a"), line(2)[:20], RESTART, line(1, "a"), line(2)]
        self.assertEqual(problems(lines), [])

    def test_each_broken_promise_is_reported(self):
        for lines, outcome, words in [
            ([], "landed", "[] instead of [1]"),
            ([line(1), line(2, "a")], "landed", "[2] instead of [1]"),
            ([line(1, "a", "a")], "landed", "[1, 1] instead of [1]"),
            ([line(1, "a"), line(2, "a")], "unknown", "[1, 2] instead of [1]"),
            ([line(1, "a")], "dropped", "[1] instead of []"),
            ([line(1, "a", confirmed=False)], "landed", "never confirmed r1"),
            ([line(1, "a", "b")], "landed", "nobody sent"),
            ([line(2)], "unknown", "between r0 and r2"),
            ([line(1, "a"), RESTART, line(3)], "landed", "between r1 and r3"),
            ([line(1, "a"), line(1, "a")], "landed", "r1 twice"),
            ([line(1, "a"), line(2), RESTART, line(1, "a")], "landed", "r1 twice"),
            ([line(1, "a"), RESTART, line(1)], "landed", "two different records"),
            ([line(1, "a"), '{"gap": {"from": 2}}\n'], "landed", "a gap from r2"),
        ]:
            with self.subTest(words):
                [problem] = problems(lines, outcome)
                self.assertIn(words, problem)

    def test_an_exit_needs_a_fault_that_explains_its_code(self):
        for fault, code, count in [("kill", 137, 0), ("kill", 65, 1), ("fill", 1, 0), ("stop", 137, 1), ("loss", 0, 1)]:
            self.assertEqual(len(list(judge_exits([("server-1", code)], {"server-1": fault}))), count)

    def test_a_stop_ends_exactly_one_process(self):
        counts = [len(list(count_exits([("reader-1", 1)] * times, {"reader-1": "stop"}))) for times in range(3)]
        self.assertEqual(counts, [1, 0, 1])


class Schedule(unittest.TestCase):
    def test_a_seed_repeats_and_begins_with_every_kind_of_fault(self):
        for seed in range(100):
            one, other = (list(itertools.islice(schedule(seed, 90), 3)) for _ in range(2))
            self.assertEqual(one, other)
            self.assertEqual({kind for episode in one for kind in episode.faults.values()}, set(FAULTS))
