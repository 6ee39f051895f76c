"""The report and the page of a trace in a real browser. `.ci/pages` runs this."""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

from playwright.sync_api import expect, sync_playwright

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


class Pages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        OUT.mkdir(parents=True)
        (OUT / "down.toml").write_text(FAILING)
        (OUT / "none.jsonl").touch()
        command = [SIMULATOR.resolve(), "run", "down.toml", "--builtin", "cold-start", "--seed", "0"]
        command += ["--previous", "none.jsonl", "--report", "report.html", "--traces", "traces"]
        done = subprocess.run(command, cwd=OUT, capture_output=True, text=True)
        assert done.returncode == 6, done.stdout + done.stderr
        playwright = sync_playwright().start()
        cls.addClassCleanup(playwright.stop)
        cls.browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), timeout=300_000)
        expect.set_options(timeout=60_000)

    def open(self, width, scripts=True):
        """The report, in a window that records errors."""
        page = self.browser.new_page(viewport={"width": width, "height": 900}, java_script_enabled=scripts)
        errors = []
        page.set_default_timeout(120_000)
        page.on("pageerror", lambda error: errors.append(error))
        page.on("console", lambda message: errors.append(message.text))
        self.addCleanup(lambda: self.assertEqual(errors, []))
        page.goto((OUT / "report.html").as_uri())
        return page

    def open_trace(self, width, scripts=True):
        page = self.open(width, scripts)
        page.get_by_role("link", name="Open its trace").click()
        expect(page.locator("#events li").first).to_be_attached()
        return page

    def assert_fits(self, page, name, width):
        page.screenshot(path=OUT / f"{name}-{width}.png", full_page=True)
        self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), width)

    def test_the_report_begins_with_its_failure(self):
        for width in WIDTHS:
            page = self.open(width)
            heading = page.get_by_role("heading", name="new not-converged: crash in down")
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
        expect(page.locator("#events li").last).to_contain_text("s ")
        expect(page.get_by_text("aggregator-2 (relay)")).to_be_visible()


if __name__ == "__main__":
    unittest.main()
