"""What a member without UDP, or with a proxy, can rely on. Each check returns what it has seen."""

import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from .instance import Instance, Member, get, start, until
from .site import NODES, NODES_NAME, Flow, Site

FAST = "--round-period 1s --send-delay 0"
PASSWORD = "pass-4f1c"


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
    assert "zipnet_" in get(f"http://127.0.0.1:{instance.aggregator_port}/metrics")
    public = subprocess.run(["curl", "--silent", "--noproxy", "*", f"{NODES}:{instance.aggregator_port}/metrics"])
    assert public.returncode != 0, "the metrics are served at the public address"

    site.blocks_udp = False
    member.await_route("over UDP")
    member.send("returned")
    member.await_message("returned")

    site.blocks_udp = True
    member.await_route("over TCP")
    return "passed: without UDP, a member uses TCP, returns to UDP, and falls back again"


def with_only_handshakes() -> str:
    instance = Instance("handshakes", 2, FAST)
    site = Site()
    site.udp_lifetime = 0.5
    member = take_part(instance, site, "over TCP")

    # A probe after 30 s would succeed, and must not take the member back to UDP.
    site.flows.clear()
    time.sleep(35)
    assert Flow(socket.IPPROTO_UDP, NODES, instance.aggregator_port) not in site.flows, site.flows
    member.await_round()
    return "passed: where UDP stops after its handshake, a member stays with TCP"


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
    Path("tinyproxy.conf").write_text(f"Port 3128\nListen {NODES}\nTimeout 600\nBasicAuth me {PASSWORD}\n")
    return through_proxy("http", 3128, "tinyproxy -d -c tinyproxy.conf")


ALL: list[Callable[[], str]] = [without_udp, with_only_handshakes, through_socks, through_http]
