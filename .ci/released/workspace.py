"""The libraries that cargo has built. rustc and rustdoc use these files, so that no dependency is compiled again."""

import json
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from . import ROOT, Failure

# The flags of the stage `binaries` in .ci/run. Others would select other features.
BUILD = ("build", "--locked", "--workspace", "--bins", "--examples")
KINDS = {"lib", "rlib", "proc-macro"}


@dataclass
class Library:
    name: str
    source: Path
    compiled: Path
    # The compiled dependencies, by the names that the source uses.
    dependencies: dict[str, Path] = field(default_factory=dict)
    # What else is needed to compile the source.
    flags: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)


def externs(compiled: dict[str, Path]) -> list[str]:
    """The flags that make these crates available, and those that they depend on."""
    folders = sorted({f"-Ldependency={path.parent}" for path in compiled.values()})
    return [*folders, *(f"--extern={name}={path}" for name, path in compiled.items())]


def build() -> list[Library]:
    """Builds the workspace, and returns the libraries of its publishable packages."""
    messages = [json.loads(line) for line in _cargo(*BUILD, "--message-format=json-render-diagnostics").splitlines()]
    scripts = {it["package_id"]: it for it in messages if it["reason"] == "build-script-executed"}
    artifacts = [it for it in messages if it["reason"] == "compiler-artifact" and KINDS & {*it["target"]["kind"]}]
    # A package that a build script uses too is built twice. Only the copy for the libraries can be optimized.
    artifacts.sort(key=lambda it: (it["profile"]["opt_level"] != "0", len(it["features"])))
    built = {it["package_id"]: it for it in artifacts}

    metadata = json.loads(_cargo("metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"))
    dependencies = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    libraries = []
    for package in metadata["packages"]:
        key = package["id"]
        if key not in metadata["workspace_members"] or key not in built or package["publish"] == []:
            continue
        target, script = built[key]["target"], scripts.get(key, {})
        normal = [it for it in dependencies[key] if any(kind["kind"] is None for kind in it["dep_kinds"])]
        configuration = [*script.get("cfgs", []), *(f'feature="{name}"' for name in built[key]["features"])]
        library = Library(
            name=target["name"],
            source=Path(target["src_path"]),
            compiled=_file(built[key]),
            dependencies={it["name"]: _file(built[it["pkg"]]) for it in normal if it["pkg"] in built},
            flags=[f"--edition={target['edition']}", "--cfg=madsim", *(f"--cfg={it}" for it in configuration)],
            environment={
                "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
                "CARGO_PKG_NAME": package["name"],
                "CARGO_PKG_RUST_VERSION": package["rust_version"],
                "CARGO_PKG_VERSION": package["version"],
                "OUT_DIR": script.get("out_dir", ""),
                **dict(script.get("env", [])),
            },
        )
        libraries.append(library)
    return libraries


def _file(artifact: dict[str, Any]) -> Path:
    files = [Path(name) for name in artifact["filenames"]]
    return next((file for file in files if file.suffix == ".rlib"), files[0])


def _cargo(*arguments: str) -> str:
    ended = subprocess.run(["cargo", *arguments], cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if ended.returncode != 0:
        raise Failure(f"`cargo {arguments[0]}` has failed")
    return ended.stdout
