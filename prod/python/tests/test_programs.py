"""Whole programs: the chat examples, Ctrl-C and interpreter exit."""

import signal
import subprocess
import sys
from pathlib import Path
from subprocess import PIPE, STDOUT

import pytest

CHAT = Path(__file__).parents[1] / "examples/chat.py"


@pytest.fixture(params=["python", "rust"])
def chat(request, binaries):
    return [sys.executable, CHAT] if request.param == "python" else [binaries / "examples/chat"]


def test_the_chat_escapes_messages_and_reports_errors(chat, descriptor):
    with subprocess.Popen([*chat, descriptor], stdin=PIPE, stdout=PIPE, stderr=STDOUT) as process:
        try:
            marker = str(process.pid).encode()
            process.stdin.write(b"x" * 9999 + b"\n" + b"\x1b[2J\xff chat " + marker + b"\r\n")
            process.stdin.close()
            output = b""
            while b" chat " + marker not in output:
                line = process.stdout.readline()
                assert line, output
                output += line
        finally:
            process.send_signal(signal.SIGINT)
    assert process.returncode == -signal.SIGINT
    assert b"9999 bytes exceed" in output
    assert b"\x1b" not in output


def test_the_chat_explains_bad_arguments(chat, tmp_path):
    for arguments, expected in [([], "usage: "), ([tmp_path / "absent.json"], "absent.json")]:
        result = subprocess.run([*chat, *arguments], capture_output=True, text=True)
        assert result.returncode == 1
        assert expected in result.stderr
        assert "Traceback" not in result.stderr


def program(body, descriptor):
    start = """
import asyncio, os, signal, sys, time, zipnet
config = zipnet.Config.from_descriptor(sys.argv[1])
quiet = {"on_warning": lambda _: None}
"""
    command = [sys.executable, "-c", start + body, descriptor]
    result = subprocess.run(command, capture_output=True, text=True, timeout=100)
    return result.returncode, result.stdout, result.stderr


def test_ctrl_c_interrupts_a_read(descriptor):
    body = """
async def main():
    async with zipnet.Reader(config, **quiet) as reader:
        asyncio.get_running_loop().call_later(0.1, os.kill, os.getpid(), signal.SIGINT)
        async for _ in reader:
            pass
try:
    asyncio.run(main())
except KeyboardInterrupt:
    print("interrupted")
"""
    assert program(body, descriptor) == (0, "interrupted\n", "")


def test_the_interpreter_exits_cleanly_with_open_clients(descriptor):
    body = """
async def main():
    global publisher, reader, tasks
    publisher = await zipnet.Publisher(config, **quiet).connect()
    reader = await zipnet.Reader(config, **quiet).connect()
    tasks = [asyncio.ensure_future(await publisher.send("unfinished"))]
    tasks += [asyncio.create_task(reader.status()) for _ in range(100)]
    await asyncio.sleep(0)
asyncio.run(main())
"""
    assert program(body, descriptor) == (0, "", "")


def test_exit_waits_for_a_thread_that_is_delivering_a_result(descriptor):
    body = """
import threading
delivering = threading.Event()
class SlowExit:
    def __del__(self, sleep=time.sleep):
        sleep(1)
def deliver_slowly(*arguments, **options):
    delivering.set()
    time.sleep(0.5)
async def main():
    reader = await zipnet.Reader(config, **quiet).connect()
    loop.call_soon_threadsafe = deliver_slowly
    sys.keep = reader, asyncio.create_task(reader.status()), SlowExit()
    await asyncio.sleep(0)
loop = asyncio.new_event_loop()
loop.run_until_complete(main())
delivering.wait()
"""
    assert program(body, descriptor)[0] == 0


def test_a_forked_child_gets_an_error_instead_of_hanging(descriptor):
    body = """
async def main():
    async with zipnet.Reader(config, **quiet):
        pass
asyncio.run(main())
if os.fork() == 0:
    asyncio.run(main())
os.wait()
"""
    assert "RuntimeError: zipnet was used before this process" in program(body, descriptor)[2]
