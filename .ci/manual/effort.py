"""Checks what a page asks of independent operators and members: few commands, and no secret but the committee's."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from .pages import Page, Session, machines
from .staging import Limit


def excess(page: Page, limit: Limit) -> Iterator[str]:
    """Handing over a file does not count. The operator of server1 also runs aggregator1."""
    counts: Counter[str] = Counter()
    for step in page.steps:
        for session in (it for it in step.actions if isinstance(it, Session) and step.number in limit["steps"]):
            for host in machines(session):
                counts[host.replace("aggregator", "server")] += sum(
                    not it.text.startswith("cp ") for it in session.commands
                )
    for host, count in counts.items():
        if count > (limit["member"] if host.startswith("client") else limit["operator"]):
            yield f"the owner of {host} runs {count} commands in steps {limit['steps']}"


def leaks(folder: Path) -> Iterator[str]:
    """Each machine is a subfolder. Files are handed over in the folder itself."""
    files = {
        path: path.read_bytes()
        for path in folder.rglob("*")
        if "var" not in path.relative_to(folder).parts and path.is_file()
    }
    secrets = [path for path in files if path.name == "secret" or path.suffix == ".key"]
    if not secrets:
        yield "the page has created no secret"
    for secret in secrets:
        machine = folder / secret.relative_to(folder).parts[0]
        for path in (path for path, content in files.items() if files[secret].strip() in content):
            if machine not in path.parents:
                yield f"{secret} is also in {path}"
