"""The report and the page of a trace in a real browser. `.ci/pages` runs this."""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

from playwright.sync_api import Browser, Page, expect, sync_playwright

OUT = Path(os.environ["OUT"]).resolve()
SIMULATOR = Path(os.environ["BIN"]) / "zipnet-sim"
WIDTHS = (390, 1280)
MARKUP = "</script><img src=x onerror=alert(1)>"

FAILING = f"""
schema = 1
title = "A server stays down"
prose = "Rounds cannot continue."

[topology]
servers = 3
aggregators = 2
relays = ["aggregator-2"]
clients = 2

[[step]]
id = "healthy"
say = "A message is published."
do.publish = {{ node = "client-1", payload = "{MARKUP}" }}
until.rounds-finalized = {{ count = 3 }}

[[step]]
id = "crash"
say = "A server loses power, and rounds continue."
do.crash = {{ node = "server-3" }}
until.rounds-finalized = {{ count = 2, within = "15s" }}
"""

# The client waits long after the last round, and the lists of the servers differ.
WAITING = """
schema = 1
title = "A message does not land"
prose = "Rounds stall."

[hardened]
[topology]
servers = 3
aggregators = 1
clients = 3

[[step]]
id = "healthy"
say = "Rounds are finalized."
until.rounds-finalized = { count = 2 }

[[step]]
id = "mistakes"
say = "A list is changed on one server, and another server loses power."
do = [{ allow-clients = { node = "server-1", clients = ["client-1", "client-2"] } }, { crash = { node = "server-3" } }]

[[step]]
id = "publish"
say = "A message lands."
do.publish = { node = "client-2", payload = "hello" }
until.outcome = { node = "client-2", equals = "landed", within = "2m" }
"""


def seconds(page: Page) -> float:
    """The position of the slider on the time axis."""
    return float(page.get_by_role("slider").input_value()) / 1e9


class Pages(unittest.TestCase):
    browser: Browser

    @classmethod
    def setUpClass(cls):
        OUT.mkdir(parents=True)
        (OUT / "down.toml").write_text(FAILING)
        (OUT / "none.jsonl").touch()
        command = [SIMULATOR.resolve(), "run", "down.toml", "--builtin", "cold-start", "--seed", "0"]
        command += ["--previous", "none.jsonl", "--report", "report.html", "--traces", "traces"]
        done = subprocess.run(command, cwd=OUT, capture_output=True, text=True)
        assert done.returncode == 6, done.stdout + done.stderr
        (OUT / "waiting.toml").write_text(WAITING)
        command = [SIMULATOR.resolve(), "run", "waiting.toml", "--seed", "0"]
        command += ["--report", "waiting.html", "--traces", "traces"]
        done = subprocess.run(command, cwd=OUT, capture_output=True, text=True)
        assert done.returncode == 6, done.stdout + done.stderr
        playwright = sync_playwright().start()
        cls.addClassCleanup(playwright.stop)
        cls.browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), timeout=300_000)
        expect.set_options(timeout=60_000)

    def open(self, width: int, scripts: bool = True, report: str = "report.html") -> Page:
        """The report, in a window that records errors."""
        page = self.browser.new_page(viewport={"width": width, "height": 900}, java_script_enabled=scripts)
        errors: list[object] = []
        page.set_default_timeout(120_000)
        page.on("pageerror", lambda error: errors.append(error))
        page.on("console", lambda message: errors.append(message.text))
        self.addCleanup(lambda: self.assertEqual(errors, []))
        page.goto((OUT / report).as_uri())
        return page

    def open_trace(self, width: int, scripts: bool = True, report: str = "report.html") -> Page:
        page = self.open(width, scripts, report)
        page.get_by_role("link", name="Open its trace").click()
        expect(page.locator("#events li").first).to_be_attached()
        return page

    def assert_fits(self, page, name, width):
        page.screenshot(path=OUT / f"{name}-{width}.png", full_page=True)
        self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), width)

    def test_the_report_begins_with_its_failure(self):
        for width in WIDTHS:
            page = self.open(width)
            heading = page.get_by_role("heading", name="new timed out: crash in down")
            expect(heading).to_be_in_viewport()
            expect(page.get_by_text("agreement", exact=True)).to_be_hidden()
            self.assert_fits(page, "report", width)
            page.get_by_role("link", name="A server stays down").click()
            expect(page.get_by_role("cell", name="A message is published.")).to_be_visible()

    def test_a_found_event_shows_the_state_before_and_after_it(self):
        for width in WIDTHS:
            page = self.open_trace(width)
            events, changed = page.locator("#events button"), page.locator("#state tr.changed")
            page.get_by_role("searchbox").fill("SERVER-2 round-finalized")
            expect(events).to_have_count(3)
            events.nth(1).click()
            expect(page.locator("#state h3")).to_contain_text("server-2, event ")
            expect(changed.filter(has_text="last record").locator("td")).to_contain_text(["r1 ", "r2 "])
            self.assert_fits(page, "trace", width)

            page.keyboard.press("ArrowDown")
            expect(events.nth(2)).to_be_focused()
            expect(changed.filter(has_text="last record").locator("td")).to_contain_text(["r2 ", "r3 "])

            page.get_by_role("searchbox").fill("note kill")
            expect(changed.filter(has_text="process").locator("td")).to_have_text(["running", "crashed"])
            page.get_by_role("searchbox").fill("no such event")
            expect(events).to_have_count(0)

    def test_a_timeout_opens_at_its_step_and_at_the_stall_of_its_node(self) -> None:
        for width in WIDTHS:
            page = self.open_trace(width, report="waiting.html")
            step, event = page.locator("#steps [aria-current]"), page.locator("#events [aria-current]")
            expect(step).to_contain_text("publish failed")
            expect(step).to_be_in_viewport()
            expect(event).to_contain_text("client-2 stalled: ")
            expect(event).to_be_in_viewport()
            self.assertLess(seconds(page), 60)
            process = page.locator("#state tr").filter(has_text="process")
            expect(process.locator("td")).to_have_text(["running", "running"])
            expect(page.locator(".settings .changed")).to_contain_text("client-1..2 (lacks client-3)")
            expect(page.locator(".close")).to_contain_text("client-2 stalled: ")
            self.assert_fits(page, "timeout", width)

    def test_the_steps_and_the_time_axis_follow_the_keyboard(self) -> None:
        page = self.open_trace(1280, report="waiting.html")
        step, event = page.locator("#steps [aria-current]"), page.locator("#events [aria-current]")
        expect(page.locator("#failure")).to_be_enabled()
        page.locator("#failure").focus()
        page.keyboard.press("Tab")
        expect(page.get_by_role("slider", name="Time")).to_be_focused()
        page.keyboard.press("Home")
        expect(event).to_contain_text("0.000 s")
        times = []
        for _ in range(15):
            page.keyboard.press("ArrowRight")
            times.append(seconds(page))
        self.assertEqual(times, sorted(set(times)))
        expect(event).not_to_contain_text("0.000 s")

        page.keyboard.press("Tab")
        expect(step).to_be_focused()
        for key, name in [("Home", "healthy"), ("ArrowDown", "mistakes"), ("End", "publish"), ("ArrowUp", "mistakes")]:
            page.keyboard.press(key)
            expect(step.locator("b")).to_have_text(name)
            expect(step).to_be_focused()
            expect(event).to_contain_text(f"note step {name}")
        page.locator("#failure").press("Enter")
        expect(event).to_contain_text("client-2 stalled: ")

    def test_a_click_reaches_a_step_or_a_time_whatever_is_searched(self) -> None:
        for width in WIDTHS:
            page = self.open_trace(width)
            step, event = page.locator("#steps [aria-current]"), page.locator("#events [aria-current]")
            page.get_by_role("slider").click(position={"x": 30, "y": 10})
            expect(step.locator("b")).to_have_text("healthy")
            page.get_by_role("searchbox").fill("no such event")
            page.locator("#steps button").last.click()
            expect(event).to_contain_text("note step crash")
            page.locator(".whole .step").first.click()
            expect(event).to_contain_text("note step healthy")
            expect(event).to_be_in_viewport()

    def test_filters_and_numbers_reach_every_event(self):
        page = self.open_trace(1280)
        page.get_by_role("searchbox").fill("#500")
        expect(page.locator("#state h3")).to_contain_text("event 500 ·")
        page.get_by_role("searchbox").fill("delivered c")
        page.get_by_label("Messages, timers and disks").check()
        page.get_by_label("Node", exact=True).select_option("client-2")
        expect(page.locator("#state h3")).to_contain_text("client-2, event ")
        self.assertEqual(set(page.locator("#events b").all_text_contents()), {"client-2"})

    def test_the_text_of_a_trace_stays_text(self):
        page = self.open_trace(1280)
        page.get_by_role("searchbox").fill("onerror")
        expect(page.locator("#state")).to_contain_text(MARKUP)
        expect(page.locator("img")).to_have_count(0)

    def test_the_trace_is_readable_without_scripts(self):
        page = self.open_trace(390, scripts=False)
        expect(page.get_by_role("searchbox")).to_be_hidden()
        expect(page.locator("#steps [aria-current]")).to_contain_text("crash failed")
        expect(page.locator("#events li").last).to_contain_text("s ")
        expect(page.get_by_text("aggregator-2 (relay)")).to_be_visible()


if __name__ == "__main__":
    unittest.main()
