"""Publishing and reading against `zipnet local`."""

import asyncio
import contextlib
import itertools

import pytest

import zipnet


async def confirmed(reader):
    async for item in reader:
        if isinstance(item, zipnet.Broadcast) and item.confirmed:
            return item
    pytest.fail("the reader ended")


async def test_a_published_message_is_read(config):
    async with (
        zipnet.Publisher(config, wait_ready=True) as publisher,
        zipnet.Reader(config) as reader,
    ):
        sent = await (await publisher.send("grüße"))
        assert sent.outcome is zipnet.Outcome.LANDED
        while (broadcast := await confirmed(reader)).round < sent.round:
            pass
        assert (broadcast.round, broadcast.participants) == (sent.round, sent.participants)
        [message] = [it for it in broadcast.messages if it.data == "grüße".encode()]
        assert message.padded == message.data.ljust(config.payload_bytes, b"\0")
        status = await publisher.status()
        assert status.last_round >= sent.round
        assert status.route == "udp"
    with pytest.raises(zipnet.ClosedError):
        await publisher.send("late")


async def test_a_coded_instance_delivers_exact_bytes(coded_config):
    async with (
        zipnet.Publisher(coded_config, wait_ready=True) as publisher,
        zipnet.Reader(coded_config) as reader,
    ):
        for data in (bytes(range(256)) + bytes(100), b""):
            sent = await (await publisher.send(data))
            assert sent.outcome is zipnet.Outcome.LANDED
            while (broadcast := await confirmed(reader)).round < sent.round:
                pass
            assert (data, data) in [(it.data, it.padded) for it in broadcast.messages]
            assert broadcast.decoding == zipnet.Decoding(zipnet.Verdict.DELIVERED, False, False)


async def test_bad_messages_are_rejected(config):
    limit = config.payload_bytes
    async with zipnet.Publisher(config) as publisher:
        with pytest.raises(zipnet.MessageTooLongError) as raised:
            await publisher.send(bytearray(limit + 1))
        assert (raised.value.size, raised.value.limit) == (limit + 1, limit)
        with pytest.raises(TypeError):
            await publisher.send(5)


async def test_a_reader_resumes_after_a_saved_position(config):
    # The position is a recent one, because the oldest records are about to be evicted.
    async with zipnet.Publisher(config) as publisher, zipnet.Reader(config) as reader:
        sent = await (await publisher.send("recent"))
        while (last := await confirmed(reader)).round < sent.round:
            pass
    async with zipnet.Reader(config, after=zipnet.Position.parse(str(last.position))) as reader:
        first = await anext(reader)
    assert first.previous == last.digest
    assert first.position.follows(last.position)


async def test_doubts_are_yielded_and_iteration_continues(descriptor):
    absent = "ab" * 32
    async with zipnet.Reader(zipnet.Config.from_descriptor(descriptor, servers=[absent])) as reader:
        doubts = [await anext(reader), await anext(reader)]
    assert all(isinstance(it, zipnet.Doubt) for it in doubts)
    assert "pin-missing" in [it.reason for it in doubts if isinstance(it, zipnet.Refused)]


async def test_cancelled_reads_lose_nothing(config):
    broadcasts, cancelled = {}, 0
    async with zipnet.Reader(config) as reader:
        # Cancels reads at every stage, including after the item has arrived.
        for steps in itertools.cycle(range(8)):
            read = asyncio.ensure_future(anext(reader))
            for _ in range(steps):
                await asyncio.sleep(0.001 if steps % 2 else 0)
            read.cancel()
            try:
                item = await read
            except asyncio.CancelledError:
                cancelled += 1
                continue
            if isinstance(item, zipnet.Broadcast):
                broadcasts[item.round] = item
            if len(broadcasts) >= 6:
                break
    assert cancelled
    assert all(b.previous == a.digest for a, b in itertools.pairwise(broadcasts.values()))


async def test_a_receipt_survives_a_timeout(config):
    async with zipnet.Publisher(config) as publisher:
        receipt = await publisher.send(b"patient")
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(0):
                await receipt
        delivery = await receipt
        assert delivery.round is not None
    assert await receipt == delivery


async def test_a_queued_message_is_withdrawn(config):
    async with zipnet.Publisher(config) as publisher:
        receipts = [await publisher.send(f"message {number}") for number in range(8)]
        receipts[-1].withdraw()
        assert (await receipts[-1]).outcome is zipnet.Outcome.DROPPED


async def test_closing_early_resolves_receipts_and_warns(config):
    notices = []
    async with zipnet.Publisher(config, on_warning=notices.append) as publisher:
        await (await publisher.send("first"))
        receipts = [await publisher.send(f"message {number}") for number in range(8)]
    assert (await receipts[-1]).outcome is zipnet.Outcome.DROPPED
    assert "short-lived" in [it.name for it in notices]


async def test_status_and_close_work_during_a_read(config):
    async def drain():
        return [item async for item in reader]

    async with zipnet.Reader(config) as reader:
        first = await confirmed(reader)
        reading = asyncio.create_task(drain())
        assert (await reader.status()).last_round >= first.round
    assert isinstance(await reading, list)
    with pytest.raises(zipnet.ClosedError):
        await reader.status()
