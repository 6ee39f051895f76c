"""What a member without UDP, or with a proxy, can rely on. Each check returns what it has seen."""

import itertools
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from . import squid
from .instance import FAST, Instance, Member, get, start, until
from .measurements import throttle
from .site import NODES, NODES_NAME, Flow, Site
from .tor import Tor

PASSWORD = "pass-4f1c"
THROTTLED_ROUNDS_MAX = 10


def take_part(instance: Instance, site: Site, route: str, **variables: str) -> Member:
    """A member catches up on a message from before its first start, and publishes one."""
    earlier = Member(instance, 1, Site())
    earlier.await_round()
    earlier.send("before")
    earlier.await_message("before")

    member = Member(instance, 2, site, **variables)
    member.await_route(route)
    member.await_round()
    member.await_message("before")
    member.send("after")
    earlier.await_message("after")
    return member


def without_udp() -> str:
    instance = Instance("blocked", 2, FAST)
    site = Site(blocks_udp=True)
    member = take_part(instance, site, "over TCP")
    metrics = instance.setting("aggregator-1", "ZIPNET_METRICS")
    assert "zipnet_" in get(f"http://{metrics}/metrics")
    # A port that is forwarded to the node arrives on loopback.
    for host in [NODES, "127.0.0.1"]:
        public = subprocess.run(
            ["curl", "--silent", "--noproxy", "*", f"{host}:{instance.aggregator_port}/metrics"], capture_output=True
        )
        assert public.returncode != 0, f"the metrics are served on the public port of {host}"

    # A member keeps a route that works, so only its next dial tries UDP again.
    site.blocks_udp = False
    member.stop()
    member.start()
    member.await_route("over UDP")
    member.send("returned")
    member.await_message("returned")

    site.blocks_udp = True
    member.await_route("over TCP")
    return "passed: without UDP, a member uses TCP, also if UDP stops while it runs"


def with_only_handshakes() -> str:
    instance = Instance("handshakes", 2, FAST)
    site = Site()
    site.udp_lifetime = 0.5
    member = take_part(instance, site, "over TCP")

    # Another handshake over UDP would succeed, so the member must not try one while TCP works.
    site.flows.clear()
    time.sleep(35)
    assert Flow(socket.IPPROTO_UDP, NODES, instance.aggregator_port) not in site.flows, site.flows
    member.await_round()
    return "passed: where UDP stops after its handshake, a member stays with TCP"


def with_throttled_udp() -> str:
    rounds = throttle("throttled")
    assert rounds <= THROTTLED_ROUNDS_MAX, f"with throttled UDP, a member was back only after {rounds} rounds"
    return f"passed: with throttled UDP, a member is back over TCP after {rounds} rounds"


def through_proxy(scheme: str, port: int, command: str) -> str:
    log = Path(f"{scheme}-proxy.log")
    proxy = start(log, f"exec {command}")
    instance = Instance(scheme, 2, FAST)
    site = Site()
    site.forget_names()
    url = f"{scheme}://me:{PASSWORD}@{NODES}:{port}"
    member = take_part(instance, site, "through your proxy", ZIPNET_PROXY=url)

    # The proxy variables, which would exempt this archive, do not apply.
    archive = instance.folder / "archive.log"
    start(archive, f"exec python3 -u -m http.server {port + 1} --directory /dev/null")
    until("the archive listens", lambda: archive.with_suffix(".out").read_text())
    tail = f"zipnet tail --descriptor {instance.descriptor} --offline --archive http://{NODES_NAME}:{port + 1}"
    start(instance.folder / "tail.log", f"exec {site.prefix} {tail}", ZIPNET_PROXY=url, no_proxy="*")
    until("the archive is asked", lambda: "GET /" in archive.read_text())

    # The member restarts without the setting, while the proxy is down.
    proxy.kill()
    member.stop()
    member.start()
    cause = f"{NODES}:{port} does not answer"
    until("the member names the proxy as the cause", lambda: cause in member.log.read_text())
    time.sleep(5)
    start(log, f"exec {command}")
    member.await_round()

    assert site.flows == {Flow(socket.IPPROTO_TCP, NODES, port)}, site.flows
    for output in [*instance.folder.glob("*.log"), *instance.folder.glob("*.out")]:
        assert PASSWORD not in output.read_text(), output
    return f"passed: a member sends only to its {scheme} proxy, also while that is down"


def through_socks() -> str:
    return through_proxy("socks5", 1080, f"microsocks -i {NODES} -p 1080 -u me -P {PASSWORD}")


def through_http() -> str:
    return through_proxy("http", 3128, squid.with_password(3128, "me", PASSWORD))


def through_stock_squid() -> str:
    instance = Instance("office", 2, FAST, port=443)
    site = Site()
    take_part(instance, site, "through your proxy", ZIPNET_PROXY=squid.start_stock(3130))
    assert site.flows == {Flow(socket.IPPROTO_TCP, NODES, 3130)}, site.flows
    return "passed: a member reaches nodes on port 443 through Squid with its stock rules"


def refused_by_stock_squid() -> str:
    instance = Instance("refused", 1, FAST)
    site = Site()
    member = Member(instance, 1, site, ZIPNET_PROXY=squid.start_stock(3131))
    until("the top of the page has Squid's answer", lambda: "403 Forbidden" in member.headline())

    headline = member.headline()
    assert "443" in headline, f"the page does not name the port that would work: {headline}"
    assert "password" not in headline + member.log.read_text(), f"Squid asked for no password: {headline}"
    assert site.flows == {Flow(socket.IPPROTO_TCP, NODES, 3131)}, site.flows
    return "passed: where Squid refuses the nodes' port, the page has its answer and a next step"


def through_tor() -> str:
    site = Site()
    site.forget_names()
    tor = Tor(site)
    instance = Instance("onion", 3, FAST)
    tor.await_circuit()

    first = take_part(instance, site, "through your proxy", ZIPNET_PROXY=tor.url)
    second = Member(instance, 3, site, ZIPNET_PROXY=tor.url)
    second.await_round()

    tail = f"exec {site.prefix} zipnet tail --descriptor {instance.descriptor} --format json"
    secret = str(instance.folder / "server-1/secret")
    reader = start(instance.folder / "tail.log", tail, ZIPNET_PROXY=tor.url, ZIPNET_SECRET_FILE=secret)
    until("the reader prints a round", (instance.folder / "tail.out").read_text)

    # This server never answers, so the stream stays open.
    with socket.create_server((NODES, 0)) as silent:
        address = f"http://{NODES}:{silent.getsockname()[1]}"
        curl = start(instance.folder / "curl.log", f"exec {site.prefix} curl --proxy {tor.url} {address}")
        programs = {"member-2": first.process, "member-3": second.process, "tail": reader, "curl": curl}
        circuits = {name: tor.await_circuits_of(process.pid) for name, process in programs.items()}

    for one, other in itertools.combinations(circuits, 2):
        assert circuits[one].isdisjoint(circuits[other]), f"{one} and {other} share a circuit: {circuits}"
    assert site.flows <= tor.flows, site.flows
    return "passed: through Tor, two members, a reader and curl each have their own circuits"


ALL: list[Callable[[], str]] = [
    without_udp,
    with_only_handshakes,
    with_throttled_udp,
    through_socks,
    through_http,
    through_stock_squid,
    refused_by_stock_squid,
    through_tor,
]
