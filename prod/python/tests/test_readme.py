"""The first script in the package's README."""

import asyncio
import re
import sys
from pathlib import Path

import zipnet

README = Path(__file__).parents[1] / "README.md"


async def test_the_script_of_the_readme_publishes_a_message(coded_config, tmp_path):
    script, *_ = re.findall(r"```python\n(.*?)```", README.read_text(encoding="utf-8"), re.DOTALL)
    # The instance of `coded_config`, in which messages cannot collide.
    descriptor = tmp_path / "run/descriptor.json"
    async with zipnet.Reader(coded_config) as reader:
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-c", script, descriptor, stdout=asyncio.subprocess.PIPE
        )
        output, _ = await process.communicate()
        assert (process.returncode, output) == (0, b"landed\n")
        messages = []
        while b"hello" not in messages:
            if isinstance(item := await anext(reader), zipnet.Broadcast):
                messages = [message.data for message in item.messages]
