"""An anonymous chat. It runs until Ctrl-C, because leaving early would reveal an author."""

import asyncio
import sys
from pathlib import Path
from signal import SIG_DFL, SIGINT, signal

import zipnet


async def write(publisher: zipnet.Publisher) -> None:
    async with asyncio.TaskGroup() as outcomes:
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            try:
                outcomes.create_task(report(await publisher.send(line.rstrip(b"\r\n"))))
            except zipnet.SendError as error:
                print(error, file=sys.stderr)


async def report(receipt: zipnet.Receipt) -> None:
    if (outcome := (await receipt).outcome) is not zipnet.Outcome.LANDED:
        print("outcome:", outcome, file=sys.stderr)


async def read(reader: zipnet.Reader) -> None:
    async for item in reader:
        if isinstance(item, zipnet.Doubt):
            print("doubt:", item, file=sys.stderr)
        else:
            for message in item.messages:  # repr escapes control characters.
                print(repr(message.data.decode(errors="replace")), flush=True)


async def chat(config: zipnet.Config) -> None:
    async with zipnet.Publisher(config) as publisher, zipnet.Reader(config) as reader:
        await asyncio.gather(write(publisher), read(reader))


signal(SIGINT, SIG_DFL)  # Otherwise Ctrl-C would wait for the thread that reads input.
try:
    path = sys.argv[1] if len(sys.argv) > 1 else sys.exit("usage: chat.py DESCRIPTOR [SECRET_FILE]")
    secret = Path(sys.argv[2]).read_text().strip() if len(sys.argv) > 2 else None
    asyncio.run(chat(zipnet.Config.from_descriptor(path, secret=secret)))
except (zipnet.ZipnetError, OSError) as error:
    sys.exit(f"error: {error}")
