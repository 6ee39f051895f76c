"""The `systemctl` and `journalctl` of a host: passes its arguments to the runner, which owns the processes.

It runs hundreds of times, and importing `socket` or `json` would be most of its cost.
"""

import _socket
import sys

if __name__ == "__main__":
    runner = _socket.socket(_socket.AF_UNIX)
    runner.connect(sys.argv[1])
    runner.sendall("\0".join(sys.argv[2:]).encode() + b"\n")
    (code,) = runner.recv(1)
    while text := runner.recv(65536):
        sys.stdout.buffer.write(text)
    sys.exit(code)
