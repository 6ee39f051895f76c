"""Compiles a program that names every entry and every member."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from . import ROOT, Entry, Failure
from .workspace import Library, externs

# The program gives no type arguments. These errors ask for them, and so show that the item was found.
AMBIGUOUS = {"E0034", "E0282", "E0283", "E0284", "E0790"}


def breaks(entries: list[Entry], libraries: list[Library], scratch: Path) -> dict[str, str]:
    """The compiler's message for each name that it rejects."""
    lines = [("", "fn any<T>() -> T { unreachable!() }")]
    for number, entry in enumerate(entries):
        lines += [("", f"fn entry_{number}() {{"), (entry.path, _item(entry)), *_members(entry), ("", "}")]
    program = scratch / "released.rs"
    program.write_text("".join(f"{code}\n" for _, code in lines), encoding="utf-8")

    command = ["rustc", str(program), "--edition=2024", "--crate-type=lib", "--emit=metadata", f"--out-dir={scratch}"]
    command += ["--cap-lints=allow", "--error-format=json", *externs({it.name: it.compiled for it in libraries})]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    try:
        errors = [it for it in map(json.loads, ended.stderr.splitlines()) if it["level"].startswith("error")]
    except json.JSONDecodeError:
        errors = []
    if ended.returncode != (1 if errors else 0):
        raise Failure(f"rustc has ended with code {ended.returncode}:\n{ended.stderr[-2000:]}")

    found: dict[str, str] = {}
    for error in errors:
        if (error["code"] or {}).get("code") in AMBIGUOUS or error["message"].startswith("aborting due to"):
            continue
        places = [it["line_start"] for it in error["spans"] if it["is_primary"] and it["file_name"] == str(program)]
        if not places:
            raise Failure(error["rendered"])
        for place in places:
            found.setdefault(lines[place - 1][0], error["message"])
    return found


def _item(entry: Entry) -> str:
    path = _raw(entry.path)
    match entry.kind:
        # `self` selects the module if a function has the same name.
        case "mod" | "enum" | "trait":
            return f"use {path}::{{self as _}};"
        case "struct":
            return f"let it @ {path} {{ .. }} = any();"
        case "fn" | "const":
            return _value(path)
        case "use":
            return f"use {path} as _;"
    raise Failure(f"unknown kind in `{entry.line()}`")


def _members(entry: Entry) -> Iterator[tuple[str, str]]:
    for member in entry.members:
        name = f"{entry.path}::{member}"
        if member.startswith("."):
            yield entry.path + member, f"let _ = &it{_raw(member)};"
        elif member.startswith("type:"):
            yield name, f"let _: <_ as {_raw(entry.path)}>::{member.removeprefix('type:')};"
        elif variant := re.fullmatch(r"(.+)\{(.*)}", _raw(name)):
            fields = "".join(f"{field}: _, " for field in variant[2].split(",") if field)
            yield name, f"if let {variant[1]} {{ {fields}.. }} = any() {{}}"
        else:
            yield name, _value(_raw(name))


def _value(name: str) -> str:
    if function := re.fullmatch(r"(.+)\((\d+)\)", name):
        return f"let _: unsafe fn({'_, ' * int(function[2])}) -> _ = {function[1]};"
    return f"let _ = &{name};"


def _raw(name: str) -> str:
    """Makes every identifier a raw one, because some are keywords."""
    return re.sub(r"[^\W\d]\w*", r"r#\g<0>", name)
