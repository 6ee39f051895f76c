"""Debian's Squid as an office's proxy, with the rules of its packaged configuration."""

import subprocess
from pathlib import Path

from .instance import listens, start, until
from .site import NODES

STOCK = Path("/etc/squid/squid.conf")
# The packaged file has this line where an administrator's rules go, after its own refusals.
LOCAL_RULES = "include /etc/squid/conf.d/*.conf"
# Squid gives up root, and may then be unable to enter the checkout.
SHARED = Path("/dev/shm")


def start_stock(port: int) -> str:
    """Starts a proxy with the one rule that every office adds, which admits its own network. Returns its URL."""
    start(Path(f"squid-{port}.log"), f"exec {_command(port, ['http_access allow localnet'])}")
    until("Squid listens", lambda: listens(port))
    return f"http://{NODES}:{port}"


def with_password(port: int, user: str, password: str) -> str:
    """The command for a proxy that asks for a password, and tunnels to every unprivileged port."""
    digest = subprocess.check_output(["openssl", "passwd", "-apr1", password], text=True)
    users = SHARED / f"squid-{port}.users"
    users.write_text(f"{user}:{digest}")
    users.chmod(0o644)

    rules = [
        "acl SSL_ports port 1025-65535",
        f"auth_param basic program /usr/lib/squid/basic_ncsa_auth {users}",
        "acl users proxy_auth REQUIRED",
        "http_access allow users",
    ]
    return _command(port, rules)


def _command(port: int, rules: list[str]) -> str:
    stock = [line for line in STOCK.read_text().splitlines() if line.startswith(("acl ", "http_access ", "include "))]
    assert "http_access deny CONNECT !SSL_ports" in stock and LOCAL_RULES in stock, f"{STOCK} is not Debian's"
    position = stock.index(LOCAL_RULES)

    settings = [
        f"http_port {NODES}:{port}",
        "visible_hostname proxy.test",
        "pid_filename none",
        "access_log none",
        "cache_log /dev/null",
        "netdb_filename none",
        "pinger_enable off",
    ]
    config = SHARED / f"squid-{port}.conf"
    config.write_text("\n".join([*stock[:position], *rules, *stock[position + 1 :], *settings, ""]))
    return f"squid -N -d 1 -n proxy{port} -f {config}"
