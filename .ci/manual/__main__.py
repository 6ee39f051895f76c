"""The command line."""

import argparse
import asyncio
import shutil
import signal
import sys
import time
from pathlib import Path

from . import ROOT, Failure, effort, pages, scenarios, staging
from .execute import execute
from .pages import Page

# This only ends a hang.
PAGE_SECONDS = 900


async def execute_all(chosen: list[Page], binaries: Path, results: Path, jobs: int, has_default_timing: bool) -> int:
    """Returns the number of pages that failed."""
    places = asyncio.Semaphore(jobs)
    # SIGTERM cleans up as Ctrl-C does.
    if main_task := asyncio.current_task():
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, main_task.cancel)

    async def passes(page: Page) -> bool:
        async with places:
            began = time.monotonic()
            shutil.rmtree(results / page.name, ignore_errors=True)
            try:
                async with asyncio.timeout(PAGE_SECONDS):
                    summary = await execute(page, binaries, results / page.name, has_default_timing)
            except (Failure, TimeoutError) as failure:
                reason = str(failure) or f"it did not end within {PAGE_SECONDS} s"
                print(f"FAIL {page.name}: {reason}\nsee {results / page.name}", flush=True)
                return False
            print(f"PASS {page.name} ({time.monotonic() - began:.0f} s{summary})", flush=True)
            return True

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(passes(page)) for page in chosen]
    return sum(not task.result() for task in tasks)


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/procedures", description="Check and execute docs/procedures.")
    parser.add_argument("page", nargs="*", help="the name of a page, such as add-a-server (default: all)")
    parser.add_argument("--bin", type=Path, required=True, help="the folder with the binaries")
    parser.add_argument("--out", type=Path, default=ROOT / "out/procedures", help="for transcripts and journals")
    parser.add_argument("--runbooks", type=Path, default=ROOT / "scenarios/runbooks", help="the scenarios")
    parser.add_argument("--jobs", type=int, default=4, help="how many pages run at a time (default: 4)")
    parser.add_argument("--default-timing", action="store_true", help="do not shorten rounds and gossip cycles")
    options = parser.parse_args()
    for name in set(options.page) - set(pages.names()):
        parser.error(f"there is no page {name}")
    chosen = [pages.load(name) for name in options.page or pages.names()]
    binaries = options.bin.resolve()
    if not (binaries / "zipnet").is_file():
        parser.error(f"{binaries} has no binaries: run `cargo build --workspace`, or set BIN")

    runbooks = scenarios.load(options.runbooks)
    problems = list(scenarios.orphans(runbooks, pages.names()))
    for page in chosen:
        problems += scenarios.differences(page, staging.load(page.name), runbooks)
        problems += effort.problems(page, staging.load(page.name))
    if problems:
        raise Failure("\nFAIL ".join(problems))

    failed = asyncio.run(execute_all(chosen, binaries, options.out.resolve(), options.jobs, options.default_timing))
    print(f"{len(chosen) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(f"FAIL {failure}")
    except (KeyboardInterrupt, asyncio.CancelledError):
        sys.exit(130)
