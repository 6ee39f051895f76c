"""Shows that the checks fail for pages that are wrong. These tests start no node."""

import asyncio
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from . import Failure, effort, output, pages, protections, rounds, scenarios
from .hosts import Host
from .layout import Layout, Network, reserve_network
from .scenarios import Scenario
from .staging import Staging
from .systemd import Systemd
from .traffic import Traffic, misread

PAGE = """
1. Stop it. <!-- down -->

   ```console
   server1$ systemctl stop $unit
   ```

2. Start it. <!-- up -->

   ```console
   server1$ systemctl start $unit
   ```

**Pause:** [none](../../scenarios/runbooks/a.toml) **What can go wrong:** **Going back:**
"""
STEPS = {"baseline": [], "down": ["stop"], "up": ["start"]}


def problems(text: str = PAGE, steps: dict[str, list[str]] = STEPS) -> str:
    scenario = Scenario("a.toml", "procedures/a", steps)
    return "\n".join(scenarios.differences(pages.parse("a", text), Staging(), [scenario]))


class Claims(unittest.TestCase):
    def test_a_matching_page_passes(self) -> None:
        self.assertEqual(problems(), "")

    def test_a_missing_claim_fails(self) -> None:
        self.assertIn("no step claims `up`", problems(PAGE.replace("<!-- up -->", "")))

    def test_an_unknown_claim_fails(self) -> None:
        self.assertIn("no step `on`", problems(PAGE.replace("<!-- up -->", "<!-- up on -->")))

    def test_another_command_fails(self) -> None:
        self.assertIn("no command for `stop`", problems(PAGE.replace("systemctl stop", "systemctl status")))

    def test_another_order_fails(self) -> None:
        self.assertIn("too early", problems(steps={"up": ["start"], "down": ["stop"]}))

    def test_a_new_verb_fails(self) -> None:
        self.assertIn("no command for `reboot`", problems(steps=STEPS | {"up": ["reboot"]}))

    def test_a_statement_must_be_signed_and_published(self) -> None:
        steps = STEPS | {"up": ["publish-statement"]}
        signed = PAGE.replace("systemctl start", "zipnet descriptor sign")
        self.assertIn("no command for `publish-statement`", problems(signed, steps))
        published = PAGE.replace("systemctl start", "zipnet deployment publish")
        self.assertEqual(problems(published, steps), "")

    def test_only_the_followed_steps_count(self) -> None:
        def following(steps: str) -> str:
            text = PAGE.replace("Start it.", f"Follow {steps}[it](restart-a-server.md).")
            return problems(text.replace("systemctl start", "true"))

        self.assertEqual(following(""), "")
        self.assertIn("no command for `start`", following("steps 1 to 2 of "))

    def test_a_scenario_without_a_page_fails(self) -> None:
        self.assertTrue(list(scenarios.orphans([Scenario("b.toml", "procedures/b", {})], ["a"])))

    def test_an_edit_with_sed_fails(self) -> None:
        with self.assertRaises(Failure):
            problems(PAGE.replace("systemctl stop", "sed -i d node.env; systemctl stop"))

    def test_a_block_that_is_silently_skipped_fails(self) -> None:
        with self.assertRaises(Failure):
            problems(PAGE.replace("console", "sh"))


class Preserved(unittest.TestCase):
    def test_a_node_without_the_list_of_the_others_fails(self) -> None:
        before, after = {"servers": {"a b"}}, {"servers": {"a b c", "unset"}}
        self.assertTrue(protections.differences(before, after, {"servers": ["a b c"]}))
        self.assertFalse(protections.differences(before, {"servers": {"a b c"}}, {"servers": ["a b c"]}))

    def test_a_change_that_is_not_intended_fails(self) -> None:
        self.assertTrue(protections.differences({"floor": {"10"}}, {"floor": {"2"}}, {}))

    def test_an_unknown_outcome_is_a_loss(self) -> None:
        messages = Traffic({"a": "landed", "b": "collided", "c": None, "d": "unknown"})
        self.assertEqual(messages.losses(), ["1 messages ended as unknown"])

    def test_a_long_pause_fails_although_rounds_resume(self) -> None:
        def found(*counts: int | None) -> list[str]:
            seen = rounds.Pauses()
            for count in counts:
                seen.record(count)
            return seen.problems()

        self.assertEqual(found(*[1] * 10, *[2] * 10, 3), [])
        self.assertEqual(found(*[1] * 11, 2, 3), ["no round was finalized for at least 10 s"])
        self.assertEqual(found(1, *[None, 1] * 5, 2), ["no round was finalized for at least 10 s"])

    def test_a_missing_and_a_repeated_message_fail(self) -> None:
        self.assertEqual(misread({"missing", "once"}, ["once", "twice", "twice", "other"]), ["missing", "twice"])

    def test_commands_count_on_every_machine_unless_they_copy(self) -> None:
        page = pages.parse(
            "a", PAGE.replace("server1$ systemctl stop", "servers$ cp a . && ./install && systemctl stop")
        )
        self.assertFalse(list(effort.problems(page, Staging(commands_max=7))))
        self.assertTrue(list(effort.problems(page, Staging(commands_max=6))))


class Output(unittest.TestCase):
    def test_lines_match_whole_and_in_order(self) -> None:
        self.assertEqual(output.match(["a …", "c"], "a  1\nb\nc\n"), {})
        self.assertIsNone(output.match(["c", "a …"], "a 1\nb\nc\n"))
        self.assertIsNone(output.match(["a"], "a 1\n"))

    def test_placeholders_are_captured(self) -> None:
        self.assertEqual(output.match(["peer=<id>@…"], "peer=0123abcd@host"), {"id": "0123abcd"})


class Networks(unittest.TestCase):
    def test_concurrent_pages_get_different_addresses(self) -> None:
        with reserve_network() as one, reserve_network() as other:
            self.assertNotEqual(one.address("server1"), other.address("server1"))


class Commands(unittest.IsolatedAsyncioTestCase):
    async def test_a_cancellation_at_the_end_of_a_command_is_not_lost(self) -> None:
        """The clients publish until they are cancelled, so the page would never end."""
        layout = Layout("client1", Path("/h"), Path("/b"), Network("127.1.0"))
        host, communicate = Host(layout, Systemd(layout, Path("/j"), {}), ""), asyncio.subprocess.Process.communicate

        async def cancel_at_the_end(shell: asyncio.subprocess.Process) -> tuple[bytes, bytes]:
            printed = await communicate(shell)
            task.cancel()
            return printed

        with mock.patch.object(asyncio.subprocess.Process, "communicate", cancel_at_the_end):
            task = asyncio.create_task(host.run("true", {}, Path("/")))
            await asyncio.wait([task])
        self.assertTrue(task.cancelled())


class Effort(unittest.TestCase):
    def test_the_commands_on_all_machines_of_an_operator_count(self) -> None:
        page = pages.load("start-an-instance")
        found = list(effort.excess(page, {"steps": [2], "operator": 1, "member": 1}))
        self.assertEqual(found, ["the owner of server1 runs 2 commands in steps [2]"])

    def test_a_secret_outside_its_machine_is_found(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "server1").mkdir()
            (folder / "server1/secret").write_text("1234\n")
            self.assertFalse(list(effort.leaks(folder)))
            (folder / "request").write_text("id 1234")
            self.assertTrue(list(effort.leaks(folder)))


class Paths(unittest.TestCase):
    def test_system_folders_are_redirected(self) -> None:
        layout = Layout("server1", Path("/h"), Path("/b"), Network("127.1.0"))
        self.assertEqual(layout.paths("/usr/bin/z >/etc/a x=/var/b new/etc/c"), "/b/z >/h/etc/a x=/h/var/b new/etc/c")

    def test_a_path_is_redirected_only_once(self) -> None:
        layout = Layout("server1", Path("/tmp/h"), Path("/b"), Network("127.1.0"))
        self.assertEqual(layout.paths(layout.paths("/etc/a")), "/tmp/h/etc/a")
