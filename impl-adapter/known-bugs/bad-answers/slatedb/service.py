"""A key-value store on SlateDB, which keeps all its data in S3."""

import asyncio
import os
import threading

from server import serve
from slatedb.uniffi import DbBuilder, DurabilityLevel, ObjectStore, ReadOptions

loop = asyncio.new_event_loop()
db = loop.run_until_complete(DbBuilder("db", ObjectStore.resolve(f"s3://{os.environ['AWS_BUCKET']}")).build())
DURABLE = ReadOptions(durability_filter=DurabilityLevel.REMOTE, dirty=False, cache_blocks=True)


async def handle(method: str, key: str, body: bytes) -> bytes | None:
    if method == "GET":
        return await db.get_with_options(key.encode(), DURABLE)
    write = await db.put(key.encode(), body)
    await write.await_durable()
    return b""


threading.Thread(target=loop.run_forever, daemon=True).start()
serve(lambda *request: asyncio.run_coroutine_threadsafe(handle(*request), loop).result())
