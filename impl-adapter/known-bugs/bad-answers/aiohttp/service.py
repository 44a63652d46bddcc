"""A gateway that spools each upload to a file, and passes one at a time on to an HTTP store."""

import asyncio
import tempfile

import aiohttp
from aiohttp import web


async def create_app() -> web.Application:
    session = aiohttp.ClientSession("http://origin:8000", timeout=aiohttp.ClientTimeout(total=2))
    uploading = asyncio.Lock()

    async def upload(request: web.Request) -> web.Response:
        with tempfile.TemporaryFile() as file:
            async for chunk in request.content.iter_any():
                file.write(chunk)
            file.seek(0)
            async with uploading, session.put(request.path, data=file) as response:
                return web.Response(status=response.status)

    async def download(request: web.Request) -> web.Response:
        async with session.get(request.path) as response:
            return web.Response(status=response.status, body=await response.read())

    @web.middleware
    async def report_errors(request: web.Request, handler: aiohttp.typedefs.Handler) -> web.StreamResponse:
        try:
            return await handler(request)
        except (aiohttp.ClientError, OSError) as error:
            return web.Response(status=500, text=repr(error))

    app = web.Application(middlewares=[report_errors])
    app.add_routes([web.put("/{key}", upload), web.get("/{key}", download)])
    return app


web.run_app(create_app(), port=8000)
