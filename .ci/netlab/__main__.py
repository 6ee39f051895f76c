"""Sets up the nodes' network, and runs the checks or the measurements side by side."""

import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from . import checks, measurements, members, upgrade
from .site import set_up_nodes


def main() -> None:
    tasks: list[Callable[[], str]]
    match sys.argv[1:]:
        case []:
            tasks = checks.ALL
        case ["measure"]:
            tasks = measurements.ALL
        case ["members"]:
            tasks = members.ALL
        case ["upgrade", old, new]:
            tasks = [partial(upgrade.run, old, new)]
        case _:
            sys.exit("usage: .ci/networks [measure | members | upgrade OLD NEW]")

    set_up_nodes()
    with ThreadPoolExecutor(len(tasks)) as pool:
        results = [pool.submit(report, task) for task in tasks]
    if not all(result.result() for result in results):
        sys.exit("error: not everything passed; the logs are in out/networks")


def report(task: Callable[[], str]) -> bool:
    """Prints the task's result or its failure, so that one failure hides no other. Returns whether it passed."""
    try:
        print(task(), flush=True)
    except Exception:
        traceback.print_exc()
        return False
    return True


main()
