"""Settings and errors that need no instance."""

import asyncio
import pickle
import socket
import sys
import threading
from importlib import metadata
from pathlib import Path

import pytest

import zipnet

PEER = "ab" * 32


@pytest.fixture
def silent_address():
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{silent.getsockname()[1]}"


@pytest.mark.parametrize("content", [None, b"", b"{", b"\xff\xfe", b'{"format": "other"}'])
def test_a_bad_descriptor_is_named(tmp_path, content):
    path = tmp_path / "bad.json"
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(zipnet.ConfigError, match=r"bad\.json"):
        zipnet.Config.from_descriptor(path)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("bootstrap", ["nonsense"]),
        ("servers", [PEER[1:]]),
        ("min_servers", 0),
        ("min_participants", -1),
        ("cadence", 2**32),
        ("send_delay", -1),
        ("send_delay", 1001),
        ("listen", "7000"),
        ("connect_timeout", float("nan")),
        ("secret", ""),
        ("archives", ["\udcff"]),
    ],
)
def test_a_bad_option_is_named(name, value):
    with pytest.raises(zipnet.ConfigError, match=name):
        zipnet.Config("acme.test", **{name: value})


def test_an_unknown_option_is_rejected():
    with pytest.raises(TypeError, match="pins"):
        zipnet.Config("acme.test", pins=[PEER])


def test_options_add_to_the_environment(monkeypatch):
    monkeypatch.setenv("ZIPNET_INSTANCE", "acme.test")
    added = zipnet.Config.from_env(cadence=3).warnings
    assert len(added) == len(zipnet.Config.from_env().warnings) + 1
    assert any("ZIPNET_CADENCE" in it.text for it in added)


def test_a_position_is_read_as_editors_save_it():
    position = zipnet.Position(PEER, 7, "cd" * 32)
    assert zipnet.Position.parse(f"\ufeff{position}\r\n") == position
    with pytest.raises(zipnet.ConfigError, match="invalid position"):
        zipnet.Position.parse("r7")


def test_stretching_a_secret_releases_the_gil():
    thread = threading.Thread(
        target=zipnet.Config, args=["acme.test"], kwargs={"secret": "a long passphrase"}
    )
    interval = sys.getswitchinterval()
    # Now this thread runs again only if the other one releases the GIL or ends.
    sys.setswitchinterval(1000)
    try:
        thread.start()
        assert thread.is_alive()
    finally:
        sys.setswitchinterval(interval)
        thread.join()


@pytest.mark.parametrize("client", [zipnet.Publisher, zipnet.Reader])
async def test_a_connect_timeout_is_typed_and_warnings_are_logged(client, silent_address, caplog):
    peers = {"bootstrap": [f"{PEER}@{silent_address}"], "servers": [PEER.upper()]}
    config = zipnet.Config("acme.test", secret="short", connect_timeout=0.2, **peers)
    with pytest.raises(zipnet.ConnectTimeoutError, match=r"^no node of instance acme") as raised:
        await client(config).connect()
    assert pickle.loads(pickle.dumps(raised.value)).answered is False
    assert any(it.name == "zipnet" and "ZIPNET_SECRET" in it.message for it in caplog.records)


async def test_a_reader_needs_a_descriptor_or_pins():
    with pytest.raises(zipnet.ConfigError, match="forged"):
        await zipnet.Reader(zipnet.Config("acme.test")).connect()


async def test_connecting_can_be_cancelled(silent_address):
    config = zipnet.Config("acme.test", bootstrap=[f"{PEER}@{silent_address}"], connect_timeout=600)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.2), zipnet.Publisher(config):
            pytest.fail("connected to a silent socket")
    await asyncio.sleep(0)
    assert asyncio.all_tasks() == {asyncio.current_task()}


async def test_a_port_in_use_is_typed_and_a_failing_handler_is_logged(silent_address, caplog):
    config = zipnet.Config("acme.test", secret="short", servers=[PEER], listen=silent_address)
    with pytest.raises(zipnet.StartupError):
        await zipnet.Reader(config, on_warning=lambda _: 1 / 0).connect()
    assert "ZeroDivisionError" in caplog.text


async def test_sending_needs_a_connection():
    with pytest.raises(zipnet.ClosedError, match="async with"):
        await zipnet.Publisher(zipnet.Config("acme.test")).send("hello")


def test_another_send_delay_than_the_descriptors_is_an_error() -> None:
    path = Path(__file__).parents[2] / "tests/fixtures/descriptor-3.json"
    assert not zipnet.Config.from_descriptor(path, send_delay=3).warnings
    with pytest.raises(zipnet.ConfigError, match="expected 3, as in the descriptor"):
        zipnet.Config.from_descriptor(path, send_delay=0)


def test_the_layout_sets_the_message_limit():
    assert zipnet.Config("acme", layout="coded", max_message_bytes=4096).payload_bytes == 4096
    with pytest.raises(zipnet.ConfigError, match="ZIPNET_ROW_BYTES"):
        zipnet.Config("acme", row_bytes=64)


@pytest.mark.parametrize("name", ["bootstrap", "servers", "archives", "relays", "archive_wait"])
def test_a_value_of_the_wrong_type_names_its_option(name):
    with pytest.raises(TypeError, match=f"^{name}: "):
        zipnet.Config("acme.test", **{name: "text"})


def test_the_package_has_its_licenses():
    assert {"LICENSE-APACHE", "LICENSE-MIT"} <= {file.name for file in metadata.files("zipnet")}


def test_a_wrong_proxy_is_refused_without_showing_its_password():
    zipnet.Config("acme.test", proxy="socks5://me:hunter2@127.0.0.1:9050")
    for url in ("", "socks4://me:hunter2@proxy.example:9050"):
        with pytest.raises(zipnet.ConfigError, match="PROXY") as raised:
            zipnet.Config("acme.test", proxy=url)
        assert "hunter2" not in str(raised.value)
