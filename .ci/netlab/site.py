"""A member's network: a namespace whose packets pass through this process, which can delay, drop and record them."""

import fcntl
import itertools
import os
import queue
import random
import socket
import struct
import subprocess
import threading
import time
from pathlib import Path
from typing import NamedTuple

NODES = "10.9.0.1"
NODES_NAME = "nodes.test"
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
IP_AND_UDP_HEADERS = 28

_numbers = itertools.count(1)


class Flow(NamedTuple):
    """Where a member has sent a packet."""

    protocol: int
    address: str
    port: int


def run(command: str) -> None:
    subprocess.run(command, shell=True, check=True)


def set_up_nodes() -> None:
    routes = subprocess.check_output("ip -4 route show table all; ip -6 route show table all", shell=True)
    assert not routes, "Tor must have no route outside; start this with .ci/networks"

    Path("hosts").write_text(f"127.0.0.1 localhost\n{NODES} {NODES_NAME}\n")
    # A lookup that the hosts file does not answer then shows as a packet.
    Path("resolv.conf").write_text(f"nameserver {NODES}\n")
    run("mount --bind hosts /etc/hosts && mount --bind resolv.conf /etc/resolv.conf")
    run(f"ip link set lo up && ip address add {NODES}/32 dev lo")
    # Sites reach each other through this namespace, which has no other routes.
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    # Squid keeps files there, which must not meet those of the machine's own.
    run("mount --types tmpfs shared /dev/shm")


class Site:
    def __init__(self, *, blocks_udp: bool = False, round_trip: float = 0, loss: float = 0) -> None:
        self.blocks_udp = blocks_udp
        # If set, UDP stops this many seconds after the last packet of a QUIC handshake.
        self.udp_lifetime: float | None = None
        self._last_handshake = 0.0
        self.round_trip = round_trip
        self.loss = loss
        self.flows: set[Flow] = set()
        # The IP bytes that the member has sent, and those that it was sent.
        self.bytes = [0, 0]

        holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE
        )
        assert holder.stdout is not None
        holder.stdout.readline()
        self.prefix = f"nsenter --target {holder.pid} --net --mount --wd=."

        number = next(_numbers)
        self.address = f"10.9.{number}.2"
        outer, inner = _open_tun(f"outer{number}"), _open_tun(f"inner{number}")
        run(f"ip link set inner{number} netns {holder.pid}")
        run(f"ip address add 10.9.{number}.1/24 dev outer{number} && ip link set outer{number} up")
        for command in [
            f"link set inner{number} addrgenmode none",
            f"address add {self.address}/24 dev inner{number}",
            f"link set inner{number} up",
            "link set lo up",
            f"route add default dev inner{number}",
        ]:
            run(f"{self.prefix} ip {command}")

        for direction, (source, target) in enumerate([(inner, outer), (outer, inner)]):
            under_way: queue.Queue[tuple[float, bytes]] = queue.Queue()
            threading.Thread(target=self._take, args=(direction, source, under_way), daemon=True).start()
            threading.Thread(target=_deliver, args=(under_way, target), daemon=True).start()

    def forget_names(self) -> None:
        run(f"{self.prefix} mount --bind /dev/null /etc/hosts")

    def throttle_udp(self) -> None:
        """Lets the member send 4 kB/s over UDP, which is enough for handshakes and keep-alives, but not for rounds."""
        rule = "meta l4proto udp limit rate over 4 kbytes/second drop"
        # A drop at the sender's own hook would fail its system call, which a distant router cannot do.
        chain = f"type filter hook prerouting priority 0; ip saddr {self.address} {rule};"
        table = f"table ip throttle-{self.address} {{ chain limited {{ {chain} }}; }}"
        subprocess.run(["nft", table], check=True)

    def _take(self, direction: int, source: int, under_way: "queue.Queue[tuple[float, bytes]]") -> None:
        while packet := os.read(source, 65_536):
            flow = _flow(packet)
            self.bytes[direction] += len(packet)
            if direction == 0:
                self.flows.add(flow)

            is_blocked = flow.protocol == socket.IPPROTO_UDP and self._blocks_datagram(packet)
            if not is_blocked and random.random() >= self.loss:
                under_way.put((time.monotonic() + self.round_trip / 2, packet))

    def _blocks_datagram(self, packet: bytes) -> bool:
        if self.udp_lifetime is None:
            return self.blocks_udp

        # Only the packets of a handshake have QUIC's long header.
        if packet[IP_AND_UDP_HEADERS] & 0x80:
            self._last_handshake = time.monotonic()
        return time.monotonic() > self._last_handshake + self.udp_lifetime


def _deliver(under_way: "queue.Queue[tuple[float, bytes]]", target: int) -> None:
    while True:
        due, packet = under_way.get()
        time.sleep(max(0, due - time.monotonic()))
        os.write(target, packet)


def _open_tun(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), TUN_WITHOUT_HEADER))
    return device


def _flow(packet: bytes) -> Flow:
    if packet[0] >> 4 != 4:
        return Flow(packet[6], socket.inet_ntop(socket.AF_INET6, packet[24:40]), 0)
    transport = packet[(packet[0] & 15) * 4 :]
    return Flow(packet[9], socket.inet_ntoa(packet[16:20]), int.from_bytes(transport[2:4]))
