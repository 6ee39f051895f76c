"""Publishes numbered messages through every client, and records what their authors were told."""

import itertools
import re
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from . import attempt
from .nodes import CLIENTS, Cluster
from .verdict import Message


class Workload:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.messages: list[Message] = []
        self.is_over = threading.Event()

    @contextmanager
    def running(self) -> Iterator[None]:
        with ThreadPoolExecutor(len(CLIENTS)) as pool:
            authors = pool.map(self.publish, CLIENTS)
            try:
                yield
            finally:
                self.is_over.set()
            # This raises the errors of the threads.
            list(authors)

    def publish(self, client: str) -> None:
        for number in itertools.count(1):
            text, began = f"message {number} of {client}", time.monotonic()
            result = attempt(
                "docker", "exec", self.cluster.container(client), "zipnet", "publish", "--within=20s", text
            )
            told = re.match(r"(landed|collided|dropped|unknown)(?: round=r(\d+))?", result.stdout)
            outcome, round = told.groups("0") if told else ("unanswered", "0")
            self.messages.append(Message(text, client, began, outcome, int(round)))
            if self.is_over.wait(1):
                return

    def landed_since(self, began: float) -> list[Message]:
        return [it for it in self.messages if it.outcome == "landed" and it.began >= began]
