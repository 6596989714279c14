# SPDX-License-Identifier: MIT
"""use: asyncio_client.py PEERS REPLICA SECONDS. One client of the Python package, with 27 broadcasts open. Prints how many end
in a second."""
import asyncio
import sys
import time

import zmqnet

OPEN, WARMUP_SECONDS, BODY = 27, 1, bytes(32)


async def rate(mesh, seconds):
    begin = time.monotonic()

    async def caller():
        calls = 0
        while time.monotonic() < begin + seconds:
            await mesh.send_async(BODY)
            calls += 1
        return calls

    calls = sum(await asyncio.gather(*(caller() for _ in range(OPEN))))
    return calls / (time.monotonic() - begin)


async def main(peers, via, seconds):
    with zmqnet.Client(peers, via=via) as mesh:
        await rate(mesh, WARMUP_SECONDS)
        print(await rate(mesh, float(seconds)))


asyncio.run(main(*sys.argv[1:]))
