"""A private network of Debian's Tor: relays beside the nodes, and a client at a member's site."""

import re
import socket
import subprocess
from pathlib import Path

from .instance import start, until
from .site import NODES, Flow, Site

# A circuit needs three relays. Each of them is also a directory authority and an exit.
RELAYS = range(3)
FIRST_OR_PORT = 5000
FIRST_DIR_PORT = 5100
SOCKS_PORT = 9050
CONTROL_PORT = 9051
RESOLVER = "127.0.0.53"
FOLDER = Path("tor")
# This file replaces the machine's own settings.
EMPTY = FOLDER / "empty"
TOR = f"tor --defaults-torrc {EMPTY}"

RELAY_SETTINGS = f"""
SocksPort 0
Address {NODES}
ContactInfo nobody@nodes.test
AssumeReachable 1
AuthoritativeDirectory 1
V3AuthoritativeDirectory 1
ExitRelay 1
ExitPolicy accept *:*
ServerDNSDetectHijacking 0
TestingDirAuthVoteExit *
TestingDirAuthVoteGuard *
TestingV3AuthInitialVotingInterval 10
TestingV3AuthInitialVoteDelay 2
TestingV3AuthInitialDistDelay 2
V3AuthVotingInterval 20
V3AuthVoteDelay 4
V3AuthDistDelay 4
V3AuthNIntervalsValid 30
"""


class Tor:
    def __init__(self, site: Site) -> None:
        self.url = f"socks5h://127.0.0.1:{SOCKS_PORT}"
        # Where the site may send packets.
        self.flows = {Flow(socket.IPPROTO_TCP, NODES, FIRST_OR_PORT + number) for number in RELAYS}
        self._site = site
        FOLDER.mkdir(mode=0o700)
        EMPTY.touch()

        # An exit resolves names only with DNS. This server answers from the hosts file.
        dnsmasq = f"dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --bind-interfaces --listen-address {RESOLVER}"
        start(FOLDER / "dnsmasq.log", f"exec {dnsmasq}")
        resolver = FOLDER / "resolv.conf"
        resolver.write_text(f"nameserver {RESOLVER}\n")

        # These replace the public authorities and fallback directories.
        self._authorities = "\n".join(self._make_authority(number) for number in RELAYS)
        for number in RELAYS:
            ports = f"ORPort {NODES}:{FIRST_OR_PORT + number}\nDirPort {NODES}:{FIRST_DIR_PORT + number}"
            settings = f"Nickname relay{number}\n{ports}\nServerDNSResolvConfFile {resolver}{RELAY_SETTINGS}"
            self._start(f"relay{number}", settings)

        # The client keeps Tor's default rules for which streams share a circuit.
        self._start("client", f"SocksPort {SOCKS_PORT}\nControlPort {CONTROL_PORT}", site.prefix)
        # Only events say from which local port a stream has come.
        self._events = FOLDER / "events.out"

    def await_circuit(self) -> None:
        """Waits until the client is ready, and starts to record its streams."""
        log = FOLDER / "client.out"
        until("Tor has a circuit", lambda: "Bootstrapped 100%" in log.read_text(), 300)

        commands = FOLDER / "commands"
        commands.write_text("AUTHENTICATE\nSETEVENTS STREAM\n")
        curl = f"curl --silent --no-buffer telnet://127.0.0.1:{CONTROL_PORT}"
        start(self._events.with_suffix(".log"), f"exec {self._site.prefix} {curl} <{commands}")
        until("Tor reports its streams", lambda: self._events.read_text().count("250 OK") == 2)

    def await_circuits_of(self, pid: int) -> set[str]:
        """The circuits of the streams that a process has open, once there is one."""
        circuits: set[str] = set()

        def has_circuit() -> bool:
            circuits.update(self._circuits_of(pid))
            return bool(circuits)

        until(f"process {pid} has a stream on a circuit", has_circuit)
        return circuits

    def _circuits_of(self, pid: int) -> set[str]:
        ss = f"{self._site.prefix} ss --no-header --numeric --processes --tcp dport {SOCKS_PORT}"
        sockets = subprocess.check_output(ss, shell=True, text=True).splitlines()
        addresses = {line.split()[3] for line in sockets if f"pid={pid}," in line}

        events = self._events.read_text()
        opened = re.findall(r"^650 STREAM (\d+) NEW .* SOURCE_ADDR=(\S+)", events, re.MULTILINE)
        streams = {stream for stream, address in opened if address in addresses}
        connected = re.findall(r"^650 STREAM (\d+) SUCCEEDED (\d+) ", events, re.MULTILINE)
        return {circuit for stream, circuit in connected if stream in streams}

    def _make_authority(self, number: int) -> str:
        """Generates a relay's keys, and returns the line with which the others trust it."""
        data = FOLDER / f"relay{number}"
        keys = data / "keys"
        data.mkdir(mode=0o700)
        keys.mkdir(mode=0o700)
        directory = f"{NODES}:{FIRST_DIR_PORT + number}"

        certify = ["tor-gencert", "--create-identity-key", "--passphrase-fd", "0", "-a", directory]
        subprocess.run(certify, cwd=keys, input=b"\n", check=True, capture_output=True)
        certificate = (keys / "authority_certificate").read_text()
        (authority,) = re.findall(r"^fingerprint (\w+)$", certificate, re.MULTILINE)

        identify = f"{TOR} -f {EMPTY} --DataDirectory {data} --ORPort 1 --list-fingerprint"
        subprocess.run(identify, shell=True, check=True, capture_output=True)
        _, relay = (data / "fingerprint").read_text().split()
        return f"DirAuthority relay{number} orport={FIRST_OR_PORT + number} v3ident={authority} {directory} {relay}"

    def _start(self, name: str, settings: str, prefix: str = "") -> None:
        config = FOLDER / f"{name}.torrc"
        lines = ["TestingTorNetwork 1", f"DataDirectory {FOLDER / name}", self._authorities, settings, ""]
        config.write_text("\n".join(lines))
        start(FOLDER / f"{name}.log", f"exec {prefix} {TOR} -f {config}")
