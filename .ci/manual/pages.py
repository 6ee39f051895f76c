"""Reads a procedure page.

The items of its numbered list are the steps. A step may contain:

- `console` blocks, which are executed. `server1$ command` names the hosts, and `$ command` continues on them. The lines
  below a command are its expected output;
- `sh` blocks, which are not executed. Each must begin with the comment `# not tested`;
- `Follow [title](page.md)`, which executes that page, or `Follow steps 1 to 3 of [title](page.md)`;
- `<!-- id id -->`, which claims these steps of the page's scenarios.
"""

import functools
import re
from dataclasses import dataclass, field

from markdown_it import MarkdownIt
from markdown_it.token import Token

from . import PAGES, Failure

PROMPT = re.compile(r"([a-z0-9,]*)\$ (.*)")
CLAIM = re.compile(r"<!--(.*?)-->", re.DOTALL)
FOLLOW = re.compile(r"Follow\s(?:steps\s1\sto\s(\d+)\sof\s+)?\[[^]]*]\(([a-z-]+)\.md\)")
UNTESTED = "# not tested"
PARTS = ("**Pause:**", "**What can go wrong:**", "**Going back:**")
# The fifth member is away.
GROUPS = {"servers": ["server1", "server2", "server3"], "members": ["member1", "member2", "member3", "member4"]}


@dataclass
class Command:
    text: str
    expected: list[str] = field(default_factory=list)


@dataclass
class Session:
    """Commands that run on each of the hosts in turn."""

    hosts: list[str]
    commands: list[Command] = field(default_factory=list)


@dataclass
class Follow:
    page: str
    last_step: int | None = None

    def load(self) -> "Page":
        """The page, with only the steps to follow."""
        page = load(self.page)
        return Page(page.name, page.text, page.steps[: self.last_step])


@dataclass
class Untested:
    text: str


Action = Session | Follow | Untested


@dataclass
class Step:
    number: int
    claims: list[str] = field(default_factory=list)
    actions: list[Action] = field(default_factory=list)


@dataclass
class Page:
    name: str
    text: str
    steps: list[Step]


def names() -> list[str]:
    return sorted(path.stem for path in PAGES.glob("*.md") if path.stem != "README")


def load(name: str) -> Page:
    return parse(name, (PAGES / f"{name}.md").read_text(encoding="utf-8"))


def parse(name: str, text: str) -> Page:
    steps: list[Step] = []
    in_list = False
    for token in MarkdownIt().parse(text):
        if token.level == 0 and token.type.startswith("ordered_list"):
            in_list = token.nesting == 1
        elif in_list and token.level == 1 and token.type == "list_item_open":
            steps.append(Step(len(steps) + 1))
        elif in_list:
            _add(steps[-1], token)
        elif token.type in ("fence", "code_block"):
            raise Failure(f"{name}: a code block outside the numbered steps would not be executed")
    for part in PARTS:
        if part not in text:
            raise Failure(f"{name}: the page lacks {part}")
    if found := re.search(r"\b(sed|zipnet init) ", text):
        raise Failure(f"{name}: independent operators must not need `{found[1]}`")
    return Page(name, text, steps)


def _add(step: Step, token: Token) -> None:
    if token.type in ("inline", "html_block"):
        step.claims += " ".join(CLAIM.findall(token.content)).split()
        step.actions += (Follow(page, int(last) if last else None) for last, page in FOLLOW.findall(token.content))
    elif token.type == "fence" and token.info == "console":
        step.actions += sessions(token.content)
    elif token.type == "fence" and token.info == "sh" and token.content.startswith(UNTESTED):
        step.actions.append(Untested(token.content))
    elif token.type in ("fence", "code_block"):
        raise Failure(f"a block must be `console`, or `sh` with `{UNTESTED}`:\n{token.content}")


def sessions(block: str) -> list[Session]:
    found: list[Session] = []
    for line in block.splitlines():
        prompt = PROMPT.fullmatch(line)
        if prompt and prompt[1]:
            found.append(Session(prompt[1].split(",")))
        if not found:
            raise Failure(f"a block must begin with a host: {line}")
        commands = found[-1].commands
        if prompt:
            commands.append(Command(prompt[2]))
        elif commands[-1].text.endswith("\\"):
            commands[-1].text += f"\n{line}"
        else:
            commands[-1].expected.append(line)
    return found


@functools.cache
def definitions() -> str:
    """The shell definitions that the index gives for all pages."""
    tokens = MarkdownIt().parse((PAGES / "README.md").read_text(encoding="utf-8"))
    return next(token.content for token in tokens if token.type == "fence" and token.info == "bash")


def machines(session: Session) -> list[str]:
    return [name for group in session.hosts for name in GROUPS.get(group, [group])]
