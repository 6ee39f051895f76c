"""Lists every path by which a program can name an item, from rustdoc's JSON output."""

import json
import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import ROOT, Entry, Failure
from .workspace import Library, externs

# The JSON format is unstable, so a new toolchain may need changes here.
UNSTABLE = ("-Zunstable-options", "--output-format=json", "--document-hidden-items", "--document-private-items")
# All other kinds are listed as `use`.
KINDS = {"module": "mod", "struct": "struct", "enum": "enum", "trait": "trait", "constant": "const", "static": "const"}


@dataclass
class Item:
    crate: "Crate"
    data: dict[str, Any]

    @property
    def name(self) -> str:
        return str(self.data["name"])

    @property
    def kind(self) -> str:
        return str(next(iter(self.data["inner"])))

    @property
    def inner(self) -> Any:
        return self.data["inner"][self.kind]

    def children(self, keys: list[int | None]) -> list["Item"]:
        return [Item(self.crate, self.crate.index[str(key)]) for key in keys if str(key) in self.crate.index]

    def public(self, keys: list[int | None]) -> list["Item"]:
        return [child for child in self.children(keys) if child.data["visibility"] == "public"]


class Crate:
    def __init__(self, file: Path) -> None:
        data = json.loads(file.read_text(encoding="utf-8"))
        self.index: dict[str, dict[str, Any]] = data["index"]
        self.root = Item(self, self.index[str(data["root"])])
        # Where each item that this crate mentions is defined. Other crates know an item only by this.
        self.origins = {key: (it["kind"], *it["path"]) for key, it in data["paths"].items()}


def entries(libraries: list[Library], scratch: Path) -> dict[str, list[Entry]]:
    """The sorted entries of each library."""
    crates = {library.name: _document(library, scratch) for library in libraries}
    defined = {
        origin: Item(crate, crate.index[key])
        for name, crate in crates.items()
        for key, origin in crate.origins.items()
        if origin[1] == name and key in crate.index
    }

    def resolve(use: Item) -> Item | None:
        """Returns None for the items of other projects."""
        key = str(use.inner["id"])
        if key in use.crate.index:
            return Item(use.crate, use.crate.index[key])
        origin = use.crate.origins.get(key)
        return defined[origin] if origin and origin[1] in crates else None

    def names(module: Item) -> Iterator[tuple[str, Item | None]]:
        if module.kind == "enum":
            yield from ((variant.name, None) for variant in module.children(module.inner["variants"]))
            return
        children = module.public(module.inner["items"])
        globs = [it for it in children if it.kind == "use" and it.inner["is_glob"]]
        own = [
            (it.inner["name"], resolve(it)) if it.kind == "use" else (it.name, it) for it in children if it not in globs
        ]
        yield from (it for it in own if it[0] != "_")
        # Any item of the module itself hides one of a glob import.
        hidden = {name for name, _ in own} | {it.name for it in module.children(module.inner["items"])}
        for source in filter(None, map(resolve, globs)):
            yield from (it for it in names(source) if it[0] not in hidden)

    def walk(path: str, item: Item | None) -> Iterator[Entry]:
        if item is None:
            yield Entry(path, "use")
        elif item.kind == "function":
            yield Entry(path + _parameters(item), "fn")
        else:
            yield Entry(path, KINDS.get(item.kind, "use"), tuple(sorted(set(_members(item)))))
        if item and item.kind == "module":
            for name, child in names(item):
                yield from walk(f"{path}::{name}", child)

    return {name: sorted(set(walk(name, crate.root))) for name, crate in crates.items()}


def _members(item: Item) -> Iterator[str]:
    associated = []
    if item.kind == "struct":
        yield from (f".{field.name}" for field in item.public(_fields(item)))
    if item.kind == "enum":
        for variant in item.children(item.inner["variants"]):
            yield f"{variant.name}{{{','.join(field.name for field in variant.children(_fields(variant)))}}}"
    if item.kind in ("struct", "enum"):
        inherent = [block for block in item.children(item.inner["impls"]) if block.inner["trait"] is None]
        associated = [member for block in inherent for member in block.public(block.inner["items"])]
    if item.kind == "trait":
        associated = item.children(item.inner["items"])
    for member in associated:
        match member.kind:
            case "function":
                yield member.name + _parameters(member)
            case "assoc_type":
                yield f"type:{member.name}"
            case _:
                yield member.name


def _fields(item: Item) -> list[int | None]:
    """The fields of a struct or a variant."""
    match item.inner["kind"]:
        case {"tuple": keys} | {"plain": {"fields": keys}} | {"struct": {"fields": keys}}:
            return list(keys)
    return []


def _parameters(function: Item) -> str:
    return f"({len(function.inner['sig']['inputs'])})"


def _document(library: Library, scratch: Path) -> Crate:
    command = [
        "rustdoc",
        str(library.source),
        f"--crate-name={library.name}",
        "--crate-type=lib",
        f"--out-dir={scratch}",
    ]
    command += ["--cap-lints=allow", *UNSTABLE, *library.flags, *externs(library.dependencies)]
    environment = {**os.environ, **library.environment, "RUSTC_BOOTSTRAP": "1"}
    if subprocess.run(command, cwd=ROOT, env=environment, check=False).returncode != 0:
        raise Failure(f"rustdoc has failed for {library.name}")
    return Crate(scratch / f"{library.name}.json")
