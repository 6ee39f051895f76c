"""The page of `zipnet join` in a real browser, against real nodes. `.ci/pages` runs this."""

import http.client
import http.server
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import threading
import time
import unittest
from pathlib import Path
from urllib.parse import urlsplit

from playwright.sync_api import Page, expect, sync_playwright

OUT = Path(os.environ["OUT"]).resolve() / "join"
BIN = Path(os.environ["BIN"]).resolve()
# Other tests use 127.0.0.1, so the ports of this address are free.
HOST = f"127.77.{os.getpid() >> 8 & 255}.{os.getpid() % 254 + 1}"
# Deadlines only end a hang.
PATIENCE_S = 240
MARKUP = "<img src=x onerror=alert(1)> <a href=//example.invalid>a</a> https://example.invalid/ &amp; \u202eb"
DESCRIPTOR = OUT / "group/descriptor.json"
SUSPENSION = Path(__file__).parent / "../tool/publishing/suspension.c"


def until(what, look):
    deadline = time.monotonic() + PATIENCE_S
    while not (found := look()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)
    return found


def zipnet(*arguments, home="operator", code=0, path=os.defpath):
    """Runs the command in a folder outside the checkout's sources, and returns all of its output."""
    environment = {"HOME": str(OUT / home), "PATH": path}
    done = subprocess.run([BIN / "zipnet", *arguments], cwd=OUT, env=environment, capture_output=True, text=True)
    assert done.returncode == code, f"{arguments} exited with {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def init(folder: str, *more: str, instance: str = "readers.club") -> None:
    servers = ",".join(f"{HOST}:{port}" for port in (4101, 4102, 4103))
    places = ["--servers", servers, "--aggregators", f"{HOST}:4104"]
    zipnet("init", folder, "--instance", instance, "--clients", "2", "--max-absent", "2", *places, *more)


def fingerprint_of(descriptor):
    return json.loads(zipnet("descriptor", "show", descriptor, "--format", "json"))["fingerprint"]


def mock_systemctl() -> Path:
    """Returns the folder to put on the PATH."""
    tools = OUT / "tools"
    tools.mkdir(exist_ok=True)
    (tools / "systemctl").write_text(SYSTEMCTL)
    (tools / "systemctl").chmod(0o755)
    return tools


def kept_messages(home):
    _, *lines = (OUT / home / ".local/state/zipnet/readers.club/member/conversation").read_text().splitlines()
    entries = [entry for line in lines for entry in json.loads(line).get("entries", [])]
    times = dict.fromkeys(["id", "arrived", "fetched", "after", "follows_absence"])
    return [entry | times for entry in entries if entry["kind"] == "message"]


class Program:
    """A process whose output goes to a file."""

    def __init__(self, test, name, command, folder=OUT, **variables):
        self.log = OUT / f"{name}.txt"
        with self.log.open("w") as log:
            environment = {"HOME": str(OUT / name), **variables}
            self.process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log)
        test.addCleanup(self.stop)

    def printed(self, pattern):
        def look():
            assert self.process.poll() is None, self.log.read_text()
            return re.search(pattern, self.log.read_text(), re.MULTILINE)

        return until(f"{pattern} in {self.log}", look)[1]

    def address(self):
        return self.printed(r"^  (http://\S+)\n")

    def stop(self):
        self.process.send_signal(signal.SIGCONT)
        self.process.terminate()
        return self.process.wait(PATIENCE_S)


class Join(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        OUT.mkdir(parents=True)
        init("group", "--round-period", "1s", "--send-delay", "1")
        playwright = sync_playwright().start()
        cls.addClassCleanup(playwright.stop)
        cls.browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), timeout=300_000)
        expect.set_options(timeout=PATIENCE_S * 1000)

    def node(self, name):
        command = [BIN / f"zipnet-{name.split('-')[0]}", "--config", "node.env"]
        faster = {"server": {}, "aggregator": {"ZIPNET_FOLD_DEADLINE": "300ms"}}
        variables = {"ZIPNET_LISTEN": f"{HOST}:0"} if "client" in name else faster[name.split("-")[0]]
        if "client" not in name:
            port = 4104 if "aggregator" in name else 4100 + int(name[-1])
            variables |= {"ZIPNET_LISTEN": f"{HOST}:{port}", "ZIPNET_METRICS": f"{HOST}:0"}
        return Program(self, name, command, OUT / "group" / name, **variables)

    def member(self, name: str, *more: str, **variables: str) -> Program:
        command = [BIN / "zipnet", "join", DESCRIPTOR, "--fingerprint", fingerprint_of(DESCRIPTOR), *more]
        return Program(self, name, command, **variables)

    def site(self, port: int) -> int:
        site = http.server.ThreadingHTTPServer(("127.0.0.1", port), Site)
        threading.Thread(target=site.serve_forever, daemon=True).start()
        self.addCleanup(site.server_close)
        self.addCleanup(site.shutdown)
        return site.server_port

    def open(self, address):
        """A window that fails the test on a script error, a dialog, or a request to another origin."""
        page = self.browser.new_page(viewport={"width": 1280, "height": 900})
        self.addCleanup(page.close)
        errors, origin = [], address.split("#")[0]
        page.set_default_timeout(PATIENCE_S * 1000)
        page.on("pageerror", lambda error: errors.append(error))
        page.on("dialog", lambda dialog: errors.append(dialog.message))
        page.on("request", lambda request: request.url.startswith(origin) or errors.append(request.url))
        self.addCleanup(lambda: self.assertEqual(errors, []))
        page.goto(address)
        return page

    def look(self, page, name):
        for width, scheme in ((390, "light"), (390, "dark"), (1280, "dark"), (1280, "light")):
            page.set_viewport_size({"width": width, "height": 900})
            page.emulate_media(color_scheme=scheme)
            page.screenshot(path=OUT / f"{name}-{width}-{scheme}.png", full_page=True)
            self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), width)
        self.assertNotRegex(page.inner_text("body"), r"(?i)\bsafe")
        self.assertLessEqual(page.locator(".notice:visible").count(), 1)

    def write(self, page, text):
        page.get_by_role("textbox", name="Write a message").fill(text)
        with page.expect_response("**/api/own") as answer:
            page.get_by_role("button", name="Send").click()
        if answer.value.status == http.HTTPStatus.CONFLICT:
            page.locator("#consent").click()
        expect(page.get_by_role("textbox", name="Write a message")).to_have_text("")

    def publish(self, page, text):
        """On a busy machine a round can be abandoned, and then the page must say that the message did not land."""
        for _ in range(5):
            newest = page.evaluate("Number(document.querySelector('#own li')?.dataset.id ?? 0)")
            self.write(page, text)
            page.wait_for_selector("#own li:first-child" + (f":not([data-id='{newest}'])" if newest else ""))
            state = page.locator("#own li").first.locator(".state")
            expect(state).not_to_contain_text("Waiting")
            if state.inner_text().startswith("Published in round"):
                return
        self.fail(state.inner_text())

    def test_two_members_join_and_exchange_messages(self):
        names = ["server-1", "server-2", "server-3", "aggregator-1", "client-1", "client-2"]
        nodes = {name: self.node(name) for name in names}
        alice, bob = self.member("alice"), self.member("bob")
        hers, his = self.open(alice.address()), self.open(bob.address())

        expect(hers.get_by_role("status")).to_have_text("Waiting to be admitted")
        expect(hers.locator("#knowledge")).to_contain_text("No confirmed round has arrived")
        expect(hers.locator("#audience")).to_contain_text("Members, operators and listed readers can read")
        expect(hers.locator("#floor")).to_contain_text("at least 2 participants")
        expect(hers.locator("#notice")).to_contain_text("Send the operators your request")
        self.look(hers, "waiting")
        self.check_waiting_messages()

        # One sends the file, and the other copies the request from the page.
        shutil.copy(alice.printed(r"^  (\S+\.request)$"), OUT / "alice.request")
        his.locator("#admission summary").click()
        (OUT / "bob.request").write_text(his.locator("#request").inner_text())
        for name in ("alice", "bob"):
            zipnet("deployment", "add", "group", "client", "--request", f"{name}.request")
        for page in (hers, his):
            expect(page.get_by_role("status")).to_have_text("Taking part in rounds")
            expect(page.locator("#admission")).to_be_hidden()
            expect(page.locator("#notice")).to_be_hidden()

        self.publish(hers, "Shall we meet on Thursday?")
        expect(his.locator("#entries .text").first).to_have_text("Shall we meet on Thursday?")
        self.publish(his, MARKUP)
        expect(hers.locator("#entries .text").first).to_have_text(MARKUP.replace("\u202e", ""))
        for page in (hers, his):
            expect(page.locator("a, img")).to_have_count(0)
        expect(hers.locator("#entries time").first).to_contain_text(time.strftime("%Y"))
        self.look(hers, "messages")
        hers.set_viewport_size({"width": 390, "height": 664})
        expect(hers.locator("#entries .text").first).to_be_in_viewport()

        self.check_typing(hers)
        self.check_other_origins(alice.address())
        self.assertIn(alice.address(), zipnet("join", DESCRIPTOR, home="alice"))

        # Bob's computer sleeps for longer than the nodes keep records in memory.
        def finalized():
            status = zipnet("status", "--state-dir", "group/aggregator-1/state", "--format", "json")
            return int(re.search(r'"finalized_count":(\d+)', status)[1])

        bob.process.send_signal(signal.SIGSTOP)
        his.evaluate("document.hasFocus = () => false")
        self.publish(hers, "Bob is asleep")
        before = finalized()
        until("rounds without Bob", lambda: finalized() > before + 100 or time.sleep(1))
        bob.process.send_signal(signal.SIGCONT)
        expect(his.locator("#entries .text").first).to_have_text("Bob is asleep")
        expect(his).to_have_title(re.compile(r"^\([1-5]\) zipnet"))
        expect(his.get_by_role("status")).to_have_text("Taking part in rounds")
        expect(his.locator("#entries .gap")).to_have_count(0)
        expect(his.locator("#entries .return").first).to_contain_text(re.compile("Bob is asleep.*between .* and "))
        self.look(his, "missed")

        # A newcomer gets the messages that only the history still has.
        grace = self.member("grace")
        shutil.copy(grace.printed(r"^  (\S+\.request)$"), OUT / "grace.request")
        zipnet("deployment", "add", "group", "client", "--request", "grace.request")
        oldest = self.open(grace.address()).locator("#entries .message").last
        expect(oldest).to_contain_text(re.compile("Shall we meet.*before "))
        self.assertEqual(grace.stop(), 0)

        # His program crashes, and the next one has the same conversation.
        texts = his.locator("#entries .text").all_inner_texts()
        bob.process.kill()
        bob.process.wait()
        bob = self.member("bob")
        his = self.open(bob.address())
        expect(his.get_by_role("status")).to_have_text("Taking part in rounds")
        expect(his.locator("#entries .text")).to_have_text(texts)
        expect(his.locator("#kept")).to_have_text("Kept on this computer for 7 days")

        nodes["server-3"].stop()
        expect(hers.get_by_role("status")).to_contain_text("Rounds have stalled")
        self.write(hers, "written during the stall")
        expect(hers.locator("#own li").first).to_contain_text("Waiting for its round")
        expect(hers.locator("#knowledge")).to_contain_text(re.compile(r"arrived (\d\d+ seconds|\d+ minutes) ago"))
        expect(hers.locator("#notice")).to_contain_text(re.compile("new descriptor.*discards any waiting messages"))
        self.look(hers, "stalled")

        # Bob's program stops while a message waits.
        expect(his.get_by_role("status")).to_contain_text("Rounds have stalled")
        self.write(his, "interrupted")
        expect(his.locator("#own li").first).to_contain_text("Waiting for its round")
        self.assertEqual(bob.stop(), 0)
        expect(his.locator("#own li").first).to_contain_text("Outcome unknown")
        his.get_by_role("textbox").fill("interrupted")
        his.get_by_role("button", name="Send").click()
        expect(his.locator("#refusal")).to_contain_text("no connection to the program. Nothing was sent.")

        self.node("server-3")
        expect(hers.get_by_role("status")).to_have_text("Taking part in rounds")
        expect(hers.locator("#own li").first).not_to_contain_text("Waiting")

        self.assertEqual(hers.evaluate("localStorage.length + sessionStorage.length + document.cookie.length"), 0)
        self.assertEqual(alice.stop(), 0)
        expect(hers.get_by_role("status")).to_have_text("No connection to the program")
        for file in [alice.log, *filter(Path.is_file, (OUT / "alice").rglob("*"))]:
            public = b"" if file.name == "conversation" else b"|thursday|during the stall"
            self.assertNotRegex(file.read_bytes(), b"(?i)landed|published" + public, file)

        # The author's and the other member's files have the same entries, apart from their times.
        kept = [kept_messages(name) for name in ("alice", "bob")]
        self.assertEqual(kept[0][: len(kept[1])], kept[1])
        self.assertIn("Bob is asleep", [entry["text"] for entry in kept[1]])

    def check_typing(self, page):
        """Typing sends nothing, and a message that is too long stays in the box."""
        requests = []
        page.on("request", lambda request: requests.append((request.method, urlsplit(request.url).path)))
        box = page.get_by_role("textbox", name="Write a message")
        expect(box).to_have_attribute("spellcheck", "false")
        box.press_sequentially("a draft")
        with page.expect_response("**/api/state/*"):
            box.fill("ä" * 513)
        expect(page.locator("#length")).to_have_text("Too long: 1026 of 1024 bytes")
        self.assertEqual([it for it in requests if not re.fullmatch(r"GET /api/state/\d+", " ".join(it))], [])
        page.get_by_role("button", name="Send").click()
        expect(page.locator("#refusal")).to_have_text("The message is too long. Nothing was sent.")
        expect(box).to_have_text("ä" * 513)

    def check_other_origins(self, address):
        parts = urlsplit(address)
        token = {"Authorization": f"Bearer {parts.fragment}"}

        def ask(method, path, headers):
            connection = http.client.HTTPConnection(parts.netloc, timeout=PATIENCE_S)
            connection.request(method, path, "intruder" if method == "POST" else None, headers)
            with connection.getresponse() as response:
                self.assertEqual(response.headers["Cache-Control"], "no-store")
                self.assertIn("default-src 'none'", response.headers["Content-Security-Policy"])
                self.assertEqual("zipnet-proof" in response.headers, headers == token)
                return response.status, response.read().decode()

        routes = ("GET /api/state/0", "POST /api/own", "DELETE /api/own/1")
        for method, path in map(str.split, routes):
            for headers, status in (
                ({}, 401),
                ({"Authorization": "Bearer " + "0" * 32}, 401),
                ({**token, "Host": f"example.invalid:{parts.port}"}, 403),
                ({"Host": "127.0.0.1:9090"}, 401),
                ({**token, "Origin": "http://127.0.0.1:1"}, 403),
                ({**token, "Origin": "null"}, 403),
            ):
                self.assertEqual(ask(method, path, headers)[0], status, (method, headers))
        self.assertEqual(ask("GET", "/", {})[0], 200)
        with self.assertRaises(ConnectionRefusedError):
            socket.create_connection((HOST, parts.port))

        # Another site tries in a real browser, although it knows the token.
        page = self.browser.new_page()
        page.goto(f"http://127.0.0.1:{self.site(0)}/")
        script = """async ([address, headers]) => {
            const frame = Object.assign(document.createElement("iframe"), { src: address });
            await new Promise((loaded) => { frame.onload = loaded; document.body.append(frame); });
            const tries = [
                fetch(new URL("/api/state/0", address), { headers }),
                fetch(new URL("/api/own", address), { method: "POST", body: "intruder", headers }),
                fetch(new URL("/api/own", address), { method: "POST", body: "intruder", mode: "no-cors" }),
            ];
            return (await Promise.allSettled(tries)).map((it) => it.status);
        }"""
        self.assertEqual(page.evaluate(script, [address, token]), ["rejected"] * 3)
        self.assertEqual(page.frames[1].locator("#phase").count(), 0)
        page.close()
        status, state = ask("GET", "/api/state/0", token)
        self.assertEqual(status, 200)
        self.assertIn("Thursday", state)
        self.assertNotIn("intruder", state)

    def test_a_long_conversation_is_listed_whole_and_can_be_deleted(self) -> None:
        """The folder is one of release 0.1.3, which has no stored period."""
        file = OUT / "heidi/.local/state/zipnet/readers.club/member/conversation"
        file.parent.mkdir(parents=True)
        common = {"arrived": int(time.time()) - 30 * 86_400, "kind": "message", "log": "01" * 32}
        entries = [common | {"id": index, "round": index + 1, "text": f"text {index}"} for index in range(10_000)]
        line = {"entries": entries, "positions": [f"{'01' * 32}:r10000:{'00' * 32}"]}
        file.write_text(f"zipnet conversation 1\n{json.dumps(line)}\n")

        page = self.open(self.member("heidi").address())
        texts = page.locator("#entries .text")
        expect(page.locator("#storage")).to_contain_text("begins to delete messages that are older than 7 days")
        self.assertEqual(texts.all_text_contents(), [entry["text"] for entry in reversed(entries)])
        # Each element that the browser watches or lays out adds to the cost of a key press.
        self.assertFalse(texts.last.evaluate("it => it.parentNode.checkVisibility({contentVisibilityAuto: true})"))

        zipnet("join", DESCRIPTOR, "--keep", "90d", home="heidi")
        expect(page.locator("#kept")).to_have_text("Kept on this computer for 90 days")
        expect(page.locator("#storage")).to_be_empty()
        zipnet("join", DESCRIPTOR, "--keep", "0s", home="heidi")
        expect(page.locator("#kept")).to_have_text("Not kept when the program stops")
        expect(texts).to_have_count(0)
        until("the file's removal", lambda: not file.exists())

    def test_a_member_starts_although_it_cannot_write(self) -> None:
        """Folders in the place of the temporary files make every replacement fail."""
        ivan = self.member("ivan")
        expect(self.open(ivan.address()).locator("#kept")).to_contain_text("7 days")
        ivan.stop()
        folder = OUT / "ivan/.local/state/zipnet/readers.club/member"
        names = ["conversation", "descriptor.json", "member.request", "page-address"]
        for name in names:
            (folder / f"{name}.unfinished").mkdir()

        address = self.member("ivan").address()
        page = self.open(address)
        expect(page.locator("#storage")).to_contain_text("not being saved")
        self.look(page, "not-saved")
        for name in names:
            (folder / f"{name}.unfinished").rmdir()
        expect(page.locator("#storage")).to_be_empty()
        self.assertIn(address, zipnet("join", DESCRIPTOR, home="ivan"))

    def test_a_local_instance_has_the_page(self):
        local = Program(self, "local", [BIN / "zipnet", "local", "--page", "--period", "500ms"])
        page = self.open(local.address())
        expect(page.locator("#entries")).to_contain_text("hello number 1")
        expect(page.get_by_role("status")).to_have_text("Taking part in rounds")
        self.publish(page, "hello from the page")
        expect(page.locator("#entries .text").first).to_have_text("hello from the page")
        local.printed("(hello from the page)")
        expect(page.locator("#audience")).to_contain_text("Anybody can read")
        self.publish(page, "The\u200b plant\u2060\U000e0041 closes. می\u200cروم")
        expect(page.locator("#removed")).to_contain_text("removed 3 hidden characters")
        local.printed("(The plant closes. می\u200cروم)$")
        self.look(page, "removed")

        # Neither the list nor the box's undo history keeps what the member wrote.
        page.get_by_role("textbox").press_sequentially("two")
        page.keyboard.press("Enter")
        page.keyboard.type("lines")
        expect(page.locator("#length")).to_contain_text("9 of")
        page.locator("#send").click()
        expect(page.locator("#own .text").first).to_have_js_property("textContent", "two\nlines")
        for keys in ["Control+z"] * 3 + ["Control+Shift+z"] * 3:
            page.keyboard.press(keys)
            expect(page.get_by_role("textbox")).to_be_empty()
        expect(page.locator("#own-section")).to_be_hidden()
        self.assertEqual(local.stop(), 0)

    def check_waiting_messages(self) -> None:
        """Erin is never admitted, so her messages stay in the queue."""
        library, hours = OUT / "suspension.so", OUT / "hours"
        subprocess.run(["cc", "-shared", "-fPIC", SUSPENSION, "-ldl", "-o", library], check=True)
        erin = self.member("erin", "--within", "2h", LD_PRELOAD=str(library), SUSPENDED=str(hours))
        page, tab = self.open(erin.address()), self.open(erin.address())
        expect(page.get_by_role("status")).to_contain_text("Waiting to")
        self.check_repeats(page, tab)

        states, box = page.locator("#own .state"), page.get_by_role("textbox")
        page.get_by_role("button", name="Withdraw").first.dblclick(delay=150)
        expect(states).to_contain_text(["Withdrawn", "Waiting"])
        expect(box).to_have_text("")

        hours.write_bytes(bytes(1))
        # After that hour, the withdrawn message is forgotten.
        expect(states).to_have_text([re.compile("your computer slept")])
        page.get_by_role("button", name="Edit").last.click()
        expect(box).to_have_text("the figures are wrong")
        page.locator("#send").click()
        expect(page.locator("#refusal")).to_contain_text("Do not send it again at once")
        self.look(page, "returned")
        self.assertEqual(erin.stop(), 0)

    def check_repeats(self, page: Page, tab: Page) -> None:
        """No gesture both raises the warning and consents, and consent permits one copy."""
        box, send, own = page.get_by_role("textbox"), page.locator("#send"), page.locator("#own li")
        box.fill("the figures are wrong")
        send.dblclick(delay=150)
        expect(own).to_have_count(1)
        send.click()
        expect(box).to_be_editable()
        expect(page.locator("#refusal")).to_be_empty()

        for window in (tab, page):
            window.get_by_role("textbox").fill("The  figures\u200b are wrong")
            window.locator("#send").click(click_count=3, delay=150)
            expect(window.locator("#refusal")).to_contain_text("You have sent this text before")
        for _ in range(3):
            page.keyboard.down("Enter")
            expect(box).to_be_editable()
        page.keyboard.up("Enter")
        expect(page.locator("#consent")).to_be_visible()
        expect(page.locator("#consent:hover, #consent:focus")).to_have_count(0)
        self.look(page, "repeat")
        expect(own).to_have_count(1)

        box.press("Space")
        expect(page.locator("#consent")).to_be_hidden()
        send.click()
        page.locator("#consent").dblclick(delay=150)
        expect(own).to_have_count(2)
        with tab.expect_response("**/api/own") as answer:
            tab.locator("#consent").click()
        self.assertEqual(answer.value.status, http.HTTPStatus.CONFLICT)

    def test_another_program_on_the_port_gets_no_draft(self) -> None:
        """The page's timers are paused, as in a hidden tab, so it never sees the port closed."""
        frank = self.member("frank")
        page = self.open(frank.address())
        page.get_by_role("textbox").fill("a secret")
        page.evaluate("new Promise((paused) => { window.setTimeout = () => paused(); })")
        methods = []
        page.on("request", lambda request: methods.append(request.method))
        frank.stop()
        self.site(urlsplit(page.url).port)
        for _ in range(2):
            page.locator("#send").click()
            expect(page.locator("#refusal")).to_contain_text("Nothing was sent")
        expect(page.locator("#notice")).to_contain_text("Another program answers")
        self.assertEqual(methods, ["GET"])

    def test_a_member_keeps_its_identity_and_refuses_another_descriptor(self):
        folder = OUT / "carol/.local/state/zipnet/readers.club/member"
        visits = []
        for _ in range(2):
            carol = self.member("carol")
            visits.append((urlsplit(carol.address()).fragment, (folder / "member.request").read_text()))
            self.assertEqual([path.stat().st_mode & 0o077 for path in (folder, *folder.glob("[sp]*"))], [0] * 3)
            carol.process.kill()
            carol.process.wait()
        self.assertNotEqual(visits[0][0], visits[1][0])
        self.assertEqual(visits[0][1], visits[1][1])

        # A secret that was restored with an editor gives the id that it has in `zipnet-client`.
        (folder / "secret").write_text("07" * 32 + "\r\n", encoding="utf-8-sig")
        environment = {"ZIPNET_INSTANCE": "readers.club", "ZIPNET_SECRET": "07" * 32}
        peer = subprocess.check_output([BIN / "zipnet-client", "keys", "id"], env=environment, text=True)
        carol = self.member("carol")
        carol.address()
        self.assertRegex((folder / "member.request").read_text(), rf"^zipnet-request-1 readers.club client-\w+\n{peer}")

        init("impostor")
        other = fingerprint_of("impostor/descriptor.json")
        arguments = ["join", "impostor/descriptor.json", "--fingerprint", f"{other[:32]} {other[32:]}"]
        self.assertIn("stop it or its service first", zipnet(*arguments, home="carol", code=1))
        self.assertEqual(carol.stop(), 0)
        self.assertIn("--send-delay=x is", zipnet("join", DESCRIPTOR, "--send-delay", "x", home="carol", code=78))
        self.assertIn("another fingerprint", zipnet("join", "impostor/descriptor.json", home="carol", code=1))
        self.assertIn("do not use it", zipnet("join", DESCRIPTOR, "--fingerprint", "0" * 64, home="carol", code=1))
        (folder / "secret").write_text("damaged")
        self.assertIn("restore it", zipnet("join", DESCRIPTOR, home="carol", code=1))
        self.assertEqual((folder / "secret").read_text(), "damaged")
        (folder / "secret").unlink()
        self.assertIn("restore it", zipnet("join", DESCRIPTOR, home="carol", code=1))

    def test_the_page_makes_the_browser_contact_no_other_host(self) -> None:
        """Only the browser's own log has the requests that it makes by itself. No name resolves, so none leaves."""

        def start(name: str, address: str) -> Program:
            flags = ["--headless", "--no-sandbox", "--remote-debugging-port=0", f"--user-data-dir={OUT / name}"]
            flags += ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server"]
            command = [shutil.which("chromium"), *flags, f"--log-net-log={OUT / name}.json", address]
            return Program(self, name, command, PATH=os.defpath)

        def requests(name: str) -> list[str]:
            log = OUT / f"{name}.json"
            return re.findall(r'"url":"https?://([^"]+)', log.read_text() if log.exists() else "")

        # This one starts earlier and stops later, so it makes all of the browser's usual requests.
        plain = start("plain-browser", f"http://127.0.0.1:{self.site(0)}/")
        browser = start("judys-browser", self.member("judy").address())
        until("many polls", lambda: sum("/api/state/" in it for it in requests("judys-browser")) > 40)
        browser.stop()
        time.sleep(10)
        plain.stop()

        usual, hosts = ({re.split("[/:]", it)[0] for it in requests(f"{who}-browser")} for who in ("plain", "judys"))
        self.assertEqual(hosts - usual, set())

    def test_the_service_runs_the_same_member(self):
        """A stand-in for systemctl runs the unit's command. systemd checks the unit, if it is installed."""
        home, tools = "dave 100%", mock_systemctl()
        arguments = ["join", DESCRIPTOR, "--install-service", "--send-delay", "1"]
        arguments += ["--fingerprint", fingerprint_of(DESCRIPTOR)]
        self.assertIn("leave out --install-service", zipnet(*arguments, home=home, code=1, path="/nonexistent"))
        printed = zipnet(*arguments, home=home, path=f"{tools}:{os.defpath}")
        self.addCleanup(os.kill, int((OUT / home / "pid").read_text()), signal.SIGTERM)
        page = self.open(re.search(r"http://\S+", printed)[0])
        expect(page.get_by_role("heading", level=1)).to_have_text("readers.club")
        [unit] = (OUT / home / ".config/systemd/user").iterdir()
        self.assertIn(f"disable --now {unit.stem}", printed)
        self.assertIn('"--send-delay" "1"', unit.read_text())
        self.assertNotIn("--keep", unit.read_text())
        if shutil.which("systemd-analyze"):
            done = subprocess.run(["systemd-analyze", "verify", shutil.copy(unit, tools)], capture_output=True)
            self.assertEqual((done.returncode, done.stderr), (0, b""))


SYSTEMCTL = """#!/bin/sh
[ "$1 $2 $3" = "--user enable --now" ] || exit 0
eval "set -- $(sed -n 's/^ExecStart=://; T; s/%%/%/g; p' "$4")"
"$@" >/dev/null 2>&1 &
echo $! >"$HOME/pid"
"""


class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<body>another site</body>")

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    unittest.main()
