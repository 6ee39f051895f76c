"""Builds the simulator from a copy of the source that has every probe."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import COPY, FOLDERS, ROOT, WORK, Failure, digest, say, sites, write
from .sites import Site

HERE = Path(__file__).parent
BINARY = WORK / "debug/zipnet-sim"
LOG = WORK / "errors.txt"
# The size of `SLOTS` in probe.rs.
SLOTS_MAX = 1 << 16
# With the tests of single nodes. A test target also makes cargo choose the features of `cargo test`, with which
# target/debug has the dependencies.
SIMULATOR = ["build", "--workspace", "--bin", "zipnet-sim", "--test", "nodes"]
OWNERSHIP_ERRORS = ("E0381", "E0382", "E0499", "E050", "E0597", "E0713", "E0716")

Spans = dict[str, list[tuple[range, Site]]]


@dataclass
class Build:
    sites: list[Site]
    # Digests of what each slot means, and of the binary.
    layout: str
    binary: str


def build() -> Build:
    """Compiles until every probe that causes an error is dropped. An interrupted build continues where it was."""
    files = read_repository()
    found = {name: sites.find(name, files[name]) for folder in FOLDERS for name in crate(files, f"{folder}/src/lib.rs")}
    number([site for file in found.values() for site in file])
    # A probe stays dropped until its file changes.
    keys = {name: digest(name, files[name], (HERE / "sites.py").read_bytes()) for name in found}
    memory = WORK / "dropped.json"
    dropped: list[str] = json.loads(memory.read_text()) if memory.exists() else []

    def key(site: Site) -> str:
        return f"{keys[site.file]} {site.name(site.slots[0])}"

    reuse_dependencies()
    while True:
        kept = {name: [site for site in file if key(site) not in dropped] for name, file in found.items()}
        spans = write_copy(files, kept)
        _, errors = cargo(SIMULATOR)
        if not errors:
            break
        causes = {key(site) for error in errors for site in causes_of(error, spans)}
        if not causes:
            raise Failure("the copy does not compile:\n" + "".join(error["rendered"] for error in errors))
        say(f"dropping {len(causes)} probes that do not compile; see {LOG.relative_to(ROOT)}")
        with LOG.open("a") as log:
            log.writelines(error["rendered"] for error in errors)
        dropped += causes
        write(memory, json.dumps(dropped).encode())
    probes = [site for file in kept.values() for site in file]
    say(f"the simulator has {len(probes)} probes; {sum(map(len, found.values())) - len(probes)} did not compile")
    layout = digest(*(f"{site.first} {site.name(site.slots[0])}" for site in probes))
    return Build(probes, layout, digest(BINARY.read_bytes()))


def read_repository() -> dict[str, bytes]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout.split("\0")
    # Cargo finds the original's configuration above the copy, and would add the flags of a second one.
    return {name: (ROOT / name).read_bytes() for name in names if (ROOT / name).is_file() and ".cargo/" not in name}


def crate(files: dict[str, bytes], name: str) -> Iterator[str]:
    """A file, and the files of its modules."""
    yield name
    for module in sites.modules(files[name]):
        yield from crate(files, f"{name.removesuffix('.rs').removesuffix('/lib')}/{module}.rs")


def number(probes: list[Site]) -> None:
    free = 0
    for site in probes:
        site.first, free = free, free + len(site.slots)
    if free > SLOTS_MAX:
        raise Failure(f"the probes need {free} slots; raise SLOTS_MAX, and the size in probe.rs")


def reuse_dependencies() -> None:
    """Starts from the ordinary build. Sharing its folder would replace its crates with instrumented ones."""
    compiled = ROOT / "target/debug/build"
    if compiled.is_dir() and not BINARY.parent.exists():
        shutil.copytree(compiled, BINARY.parent / "build", ignore=shutil.ignore_patterns("zipnet*"))


def write_copy(originals: dict[str, bytes], kept: dict[str, list[Site]]) -> Spans:
    files, spans = dict(originals), {}
    for name, probes in kept.items():
        module = "crate::probe" if name.startswith("core/protocol/") else "zipnet_core::probe"
        files[name], ranges = sites.instrument(files[name], probes, module)
        spans[name] = list(zip(ranges, probes, strict=True))
    files["core/protocol/src/probe.rs"] = (HERE / "probe.rs").read_bytes()
    files["core/protocol/src/lib.rs"] += b"pub mod probe;\n"
    for name, old, new in [
        ("sim/src/main.rs", b"fn main(", b"fn plain_main("),
        ("sim/Cargo.toml", b"zipnet-sim-cli.workspace", b"zipnet-core.workspace = true\nzipnet-sim-cli.workspace"),
        ("Cargo.toml", b"[workspace.lints.rust]\n", b'[workspace.lints.rust]\nwarnings = "allow"\n'),
    ]:
        if files[name].count(old) != 1:
            raise Failure(f"expected `{old.decode().strip()}` once in {name}")
        files[name] = files[name].replace(old, new)
    files["sim/src/main.rs"] += (HERE / "main.rs").read_bytes()
    for path in COPY.rglob("*"):
        if path.is_file() and str(path.relative_to(COPY)) not in files:
            path.unlink()
    for name, content in files.items():
        write(COPY / name, content)
    return spans


def cargo(arguments: list[str]) -> tuple[list[Any], list[Any]]:
    """Compiles in the copy. Returns all that cargo reports, and the compiler's errors."""
    command = ["cargo", *arguments, "--locked", "--target-dir", str(WORK), "--message-format", "json"]
    # Without a commit in the binary, results stay valid across commits that do not change it.
    environment = os.environ | {"SOURCE_COMMIT": ""}
    done = subprocess.run(command, cwd=COPY, env=environment, stdout=subprocess.PIPE, text=True)
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    messages = [line["message"] for line in lines if "message" in line]
    errors = [message for message in messages if message["level"] == "error"]
    if done.returncode != 0 and not errors:
        raise Failure(f"cargo ended with exit code {done.returncode}")
    return lines, errors


def causes_of(error: Any, spans: Spans) -> list[Site]:
    """The probes to drop for an error, judged by the places that it names, or else by those of its notes."""
    for message in (error, *error["children"]):
        for file in dict.fromkeys(place["file_name"] for place in message["spans"]):
            places = [place for place in message["spans"] if place["file_name"] == file]
            first, last = min(place["byte_start"] for place in places), max(place["byte_end"] for place in places)
            probes = [(span, site) for span, site in spans.get(file, []) if span.start < last and first < span.stop]
            # If a statement may be skipped, a move or an assignment in it may be too. The errors are then around it.
            skipped = [site for _, site in probes if site.slots[0].change == "deleted"]
            if skipped and (not error["code"] or error["code"]["code"].startswith(OWNERSHIP_ERRORS)):
                return skipped
            # A probe comes before those that it contains, so the last one is the innermost.
            around = [site for span, site in probes if span.start <= first and last <= span.stop]
            if causes := around[-1:] or [site for _, site in probes]:
                return causes
    return []
