"""A fault test on a cluster of containers. See docs/internals/testing.md."""

import subprocess
import time
from collections.abc import Callable


class Failure(Exception):
    """A promise did not hold, or the test could not go on."""


def attempt(*command: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
    # The timeout only ends a hang.
    return subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True, timeout=600)


def run(*command: object, stdin: str = "") -> str:
    """Returns the output of a command that must succeed."""
    result = attempt(*command, stdin=stdin)
    if result.returncode != 0:
        raise Failure(f"`{' '.join(result.args)}` exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout.strip()


def wait_for(what: str, lacking: Callable[[], list[str]]) -> None:
    """Waits until no node lacks `what`. The engine alone may wait a minute before it restarts a container."""
    patience = 180
    deadline = time.monotonic() + patience
    while nodes := lacking():
        if time.monotonic() > deadline:
            raise Failure(f"after {patience} s without a fault, {what} is still missing on {', '.join(nodes)}")
        time.sleep(0.5)
