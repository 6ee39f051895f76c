"""Checks what a page asks of independent operators and members: few commands, and no secret but the committee's."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from .pages import Page, Session, machines
from .staging import Limit, Staging


def commands(session: Session) -> int:
    """Handing over a file does not count, and a chain counts as its parts."""
    return sum(not part.startswith("cp ") for command in session.commands for part in command.text.split(" && "))


def total(page: Page) -> int:
    """The commands on all machines together."""
    sessions = (action for step in page.steps for action in step.actions if isinstance(action, Session))
    return sum(commands(session) * len(machines(session)) for session in sessions)


def problems(page: Page, staging: Staging) -> Iterator[str]:
    if 0 < staging.commands_max < total(page):
        yield f"{page.name}: {total(page)} commands are more than {staging.commands_max}"
    yield from (f"{page.name}: {text}" for limit in staging.limits for text in excess(page, limit))


def excess(page: Page, limit: Limit) -> Iterator[str]:
    """The operator of server1 also runs aggregator1."""
    counts: Counter[str] = Counter()
    for step in page.steps:
        for session in (it for it in step.actions if isinstance(it, Session) and step.number in limit["steps"]):
            for host in machines(session):
                counts[host.replace("aggregator", "server")] += commands(session)
    for host, count in counts.items():
        if count > (limit["member"] if host.startswith(("member", "client")) else limit["operator"]):
            yield f"the owner of {host} runs {count} commands in steps {limit['steps']}"


def leaks(folder: Path) -> Iterator[str]:
    """Each machine is a subfolder. Files are handed over in the folder itself."""
    # The state folders change while the programs run.
    files = {
        path: path.read_bytes()
        for path in folder.rglob("*")
        if "var" not in path.relative_to(folder).parts and "/member/client/" not in str(path) and path.is_file()
    }
    secrets = [
        path for path in files if path.name == "secret" or path.suffix == ".secret" or path.name == "operator.key"
    ]
    if not secrets:
        yield "the page has created no secret"
    for secret in secrets:
        machine = folder / secret.relative_to(folder).parts[0]
        for path in (path for path, content in files.items() if files[secret].strip() in content):
            if machine not in path.parents:
                yield f"{secret} is also in {path}"
