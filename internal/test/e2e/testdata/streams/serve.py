"""A host of TestAppSettings: serve.py COLOR HTTP_PORT GRPC_PORT. Each answer is the color."""

import asyncio
import sys

import grpc
import socketio
from aiohttp import web

REPORT_SECONDS = 90
QUIET_SECONDS = 70

color, http_port, grpc_port = sys.argv[1:]


async def report(request):
    await asyncio.sleep(REPORT_SECONDS)
    return web.Response(text=color)


async def events(request):
    response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
    await response.prepare(request)
    await response.write(b"data: hello\n\n")
    await asyncio.sleep(QUIET_SECONDS)
    await response.write(f"data: {color}\n\n".encode())
    return response


async def get(request, context):
    return color.encode()


async def watch(request, context):
    yield b"hello"
    await asyncio.sleep(QUIET_SECONDS)
    yield color.encode()


async def main():
    methods = {"Get": grpc.unary_unary_rpc_method_handler(get), "Watch": grpc.unary_stream_rpc_method_handler(watch)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("shop.Stock", methods)])
    server.add_insecure_port("127.0.0.1:" + grpc_port)
    await server.start()

    app = web.Application()
    app.add_routes([web.get("/report", report), web.get("/events", events)])
    chat = socketio.AsyncServer(async_mode="aiohttp")
    chat.on("color", lambda session: color)
    chat.attach(app)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", int(http_port)).start()
    await server.wait_for_termination()


asyncio.run(main())
