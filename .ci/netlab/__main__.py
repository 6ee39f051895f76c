"""Sets up the nodes' network, and runs the checks or the measurements side by side."""

import sys
from concurrent.futures import ThreadPoolExecutor

from . import checks, measurements
from .site import set_up_nodes


def main() -> None:
    if sys.argv[1:] not in ([], ["measure"]):
        sys.exit("usage: .ci/networks [measure]")
    tasks = measurements.ALL if sys.argv[1:] else checks.ALL

    set_up_nodes()
    with ThreadPoolExecutor(len(tasks)) as pool:
        for running in [pool.submit(task) for task in tasks]:
            print(running.result(), flush=True)


main()
