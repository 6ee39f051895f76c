"""Uses the page that `zipnet join` serves, as a member's browser does."""

import asyncio
import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .hosts import Host


@dataclass(frozen=True)
class Browser:
    """Its address is valid for one run of the program. Afterwards, the methods raise `OSError`."""

    address: str

    @staticmethod
    def open(host: Host) -> "Browser":
        """Opens the page of the instance that the member has joined last."""
        for unit in reversed(host.systemd.running()):
            return Browser((folder(host, unit) / "page-address").read_text(encoding="utf-8").strip())
        raise ConnectionError(f"{host.layout.host} is away")

    async def send(self, text: str) -> None:
        await self._request("POST", "own", text)

    async def outcome(self, text: str) -> str | None:
        return next((own["outcome"] for own in (await self._state())["own"] if own["text"] == text), None)

    async def messages(self) -> list[str]:
        return [entry["text"] for entry in (await self._state())["entries"] if entry["kind"] == "message"]

    async def phase(self) -> str:
        return str((await self._state())["phase"])

    async def _state(self) -> Any:
        return json.loads(await self._request("GET", "state/0"))

    async def _request(self, method: str, route: str, body: str = "") -> str:
        url = urlsplit(self.address)
        headers = f"Host: {url.netloc}\r\nAuthorization: Bearer {url.fragment}\r\nContent-Length: {len(body)}"
        reader, writer = await asyncio.open_connection(url.hostname, url.port)
        try:
            writer.write(f"{method} /api/{route} HTTP/1.0\r\n{headers}\r\n\r\n{body}".encode())
            head, _, answer = (await reader.read()).decode().partition("\r\n\r\n")
        finally:
            writer.close()
        if not head.startswith("HTTP/1.0 2"):
            raise ConnectionError(answer)
        return answer


def folder(host: Host, unit: str) -> Path:
    """The member's folder that a service of `zipnet join` uses."""
    command = host.systemd.user_command(unit)
    return Path(command[command.index("--state-dir") + 1])
