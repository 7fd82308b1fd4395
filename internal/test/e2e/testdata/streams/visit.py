"""The visitors of TestAppSettings: visit.py PORT GRPC_PORT COUNT.

It prints "ready", and at the end the results of each kind of visit as JSON.
A visit is repeated only while the port is closed or answers 503, so the first answer of a new load balancer counts.
"""

import asyncio
import json
import sys
import time

import aiohttp
import grpc
import socketio

port = sys.argv[1]
count = int(sys.argv[3])
address = "127.0.0.1:" + port
grpc_address = "127.0.0.1:" + sys.argv[2]
NOT_SERVING = ("status: 503", "status code 503", "Connection refused", "Connect call failed")


def browser(service):
    return aiohttp.ClientSession(headers={"Host": service + ".test"}, cookie_jar=aiohttp.CookieJar(unsafe=True))


async def fetch(service, path):
    async with browser(service) as session, session.get("http://" + address + path) as response:
        if response.status != 200:
            raise RuntimeError(f"status: {response.status}")
        return await response.text()


async def report():
    return await fetch("reports", "/report")


async def event_stream():
    text = await fetch("events", "/events")
    return text.split()[-1]


async def socket_io():
    """Begins with polling, and upgrades to a WebSocket."""
    async with browser("chat") as session:
        client = socketio.AsyncClient(http_session=session, reconnection=False, handle_sigint=False)
        await client.connect("http://" + address, wait_timeout=5)
        try:
            if client.transport() != "websocket":
                raise RuntimeError("no upgrade")
            return await client.call("color", timeout=5)
        finally:
            await client.disconnect()


def channel():
    options = {"grpc.default_authority": "api.test", "grpc.use_local_subchannel_pool": 1, "grpc.enable_http_proxy": 0}
    return grpc.aio.insecure_channel(grpc_address, list(options.items()))


async def grpc_call():
    async with channel() as c:
        answer = await c.unary_unary("/shop.Stock/Get")(b"?")
        return answer.decode()


async def grpc_stream():
    async with channel() as c:
        answers = []
        try:
            async for answer in c.unary_stream("/shop.Stock/Watch")(b"?"):
                answers.append(answer)
        except grpc.RpcError as error:
            if not answers:
                raise
            return "cut off: " + error.details()
        return answers[-1].decode()


async def result_of(visit):
    deadline = time.monotonic() + 30
    not_serving = NOT_SERVING
    while True:
        try:
            return await asyncio.wait_for(visit(), 120)
        except Exception as error:
            text = error.details() if isinstance(error, grpc.RpcError) else f"{type(error).__name__}: {error}"
            if time.monotonic() > deadline or not any(words in text for words in not_serving):
                return text
            # The worker that answers 503 turns new calls away when the first reload replaces it.
            not_serving = (*NOT_SERVING, "GOAWAY received")
        await asyncio.sleep(0.1)


async def in_parallel(visit):
    return await asyncio.gather(*(result_of(visit) for _ in range(count)))


async def in_sequence(visit):
    return [await result_of(visit) for _ in range(count)]


async def main():
    print("ready", flush=True)
    kinds = {
        "gRPC call": in_sequence(grpc_call),
        "quiet gRPC stream": in_parallel(grpc_stream),
        "Socket.IO": in_sequence(socket_io),
        "90 s report": in_parallel(report),
        "quiet event stream": in_parallel(event_stream),
    }
    results = await asyncio.gather(*kinds.values())
    print(json.dumps(dict(zip(kinds, results))))


asyncio.run(main())
