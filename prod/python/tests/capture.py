"""Run a command beside a SOCKS proxy, and print as JSON where it has sent packets.

It needs a network namespace of its own, in which every address is local, so nothing leaves it.
"""

import json
import select
import socket
import subprocess
import sys
import time
from ipaddress import ip_address

PROXY = ("127.0.0.1", 9050)
ALL_PROTOCOLS = 3
TCP, SYN = 6, 2
# A program that asks the proxy again has been through its first dials, and through any fallback.
WATCHED_S = 1.2


def destination(frame):
    """Return the address of an IP packet, unless it only continues a TCP connection."""
    packet = frame[14:]
    if packet[0] >> 4 == 4:
        protocol, address, payload = packet[9], packet[16:20], packet[(packet[0] & 15) * 4 :]
    else:
        protocol, address, payload = packet[6], packet[24:40], packet[40:]
    if protocol == TCP and payload[13] & 0x3F != SYN:
        return None
    return str(ip_address(address)), int.from_bytes(payload[2:4])


def refuse(connection):
    """Read a SOCKS request, and return its password and its target."""

    def read(count):
        return connection.recv(count, socket.MSG_WAITALL)

    assert 2 in read(read(2)[1]), "it offers no password"
    connection.sendall(b"\5\2")
    read(read(2)[1])
    password = read(read(1)[0]).decode()
    connection.sendall(b"\1\0")
    is_name = read(4)[3] == 3
    host = read(read(1)[0]).decode() if is_name else str(ip_address(read(4)))
    read(2)
    connection.sendall(b"\5\2\0\1" + bytes(6))
    return password, host


def main():
    for command in ("link set lo up", "route add local default dev lo"):
        subprocess.run(["ip", *command.split()], check=True)
    subprocess.run(["ip", "-6", "route", "add", "local", "default", "dev", "lo"], check=False)
    capture = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
    proxy = socket.create_server(PROXY)

    program = subprocess.Popen(sys.argv[1:], stdin=subprocess.PIPE, stdout=sys.stderr)
    direct, requests, until = set(), [], time.monotonic() + 60
    while time.monotonic() < until and not direct:
        has_ended = program.poll() is not None
        ready = select.select([capture, proxy], [], [], 0.02)[0]
        if capture in ready and (found := destination(capture.recv(65536))) not in (None, PROXY):
            direct.add(found)
        if proxy in ready:
            with proxy.accept()[0] as connection:
                requests.append(refuse(connection))
            until = min(until, time.monotonic() + WATCHED_S)
        if has_ended and not ready:
            break
    print(json.dumps({"direct": sorted(direct), "requests": requests, "code": program.poll()}))
    program.kill()


main()
