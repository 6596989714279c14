# SPDX-License-Identifier: MIT
"""The web server of the shop. Every worker runs this, and one of them is also the replica."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Annotated

from fastapi import Depends, FastAPI, Header, Query, Request
from fastapi.middleware.cors import CORSMiddleware
from fastapi.responses import FileResponse, JSONResponse
from fastapi.sse import EventSourceResponse

import zmqnet
from shop import Basket, Order, Overview, Shop

RESTOCK_SECONDS = 2


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[dict[str, object]]:
    stopping = stop_signal()
    async with zmqnet.open(Shop) as shop:

        async def restock(leadership: zmqnet.Leadership) -> None:
            while True:  # cancelled when the leadership ends
                if await shop.call(Shop.running_low):
                    await shop.call(Shop.restock, leadership.token)
                await asyncio.sleep(RESTOCK_SECONDS)

        shop.while_leading(restock)
        yield {"shop": shop, "stopping": stopping}


def stop_signal() -> asyncio.Event:
    """Set when the server begins to shut down. ASGI tells an application only after all responses
    have ended, and a stream of events never ends by itself."""
    loop, stopping = asyncio.get_running_loop(), asyncio.Event()

    def handle(of_server: Callable[..., object], *args: object) -> None:
        loop.call_soon_threadsafe(stopping.set)
        of_server(*args)

    for number in signal.SIGINT, signal.SIGTERM:
        if callable(of_server := signal.getsignal(number)):
            with suppress(ValueError):  # not in the main thread, as under a TestClient
                signal.signal(number, partial(handle, of_server))
    return stopping


async def get_shop(request: Request) -> zmqnet.AsyncService[Shop]:
    shop: zmqnet.AsyncService[Shop] = request.state.shop
    return shop


OpenShop = Annotated[zmqnet.AsyncService[Shop], Depends(get_shop)]

app = FastAPI(title="Shop", lifespan=lifespan)
# A page turns to the other servers when its own fails. With logins, list their origins here.
app.add_middleware(CORSMiddleware, allow_origins=["*"], allow_methods=["*"], allow_headers=["*"])


@app.exception_handler(zmqnet.Error)
async def to_http(request: Request, error: zmqnet.Error) -> JSONResponse:
    if isinstance(error, zmqnet.Refused):
        status = error.code  # the shop's codes, and zmqnet's own, are those of HTTP
    elif isinstance(error, zmqnet.Failed):
        status = 500  # it has met a bug, and has changed nothing
    elif isinstance(error, (zmqnet.Unknown, zmqnet.ReplyLost)):
        status = 504  # it may have run: retry with the same key
    else:
        status = 503  # it has not run
    return JSONResponse({"detail": str(error)}, status)


@app.post("/orders", status_code=201)
async def place_order(
    shop: OpenShop,
    basket: Basket,
    idempotency_key: Annotated[str, Header(min_length=1, max_length=255)],
) -> Order:
    return await shop.using(key=idempotency_key).call(Shop.place_order, basket)


@app.get("/orders")
async def list_orders(shop: OpenShop, start: Annotated[int, Query(ge=0)] = 0) -> list[Order]:
    return await shop.call(Shop.list_orders, start)


@app.get("/events", response_class=EventSourceResponse)
async def events(shop: OpenShop, request: Request) -> AsyncIterator[Overview]:
    watch = shop.watch(Shop.overview)
    stopping = asyncio.create_task(request.state.stopping.wait())
    stopping.add_done_callback(lambda _: watch.close())
    try:
        async for overview in watch:
            yield overview
    except zmqnet.Error:  # an outage, which the page notices because it gets no event
        pass
    finally:
        stopping.cancel()


@app.get("/servers")
async def servers() -> list[str]:
    """The URLs of the web servers of all replicas."""
    return os.environ.get("SHOP_SERVERS", "").split()


@app.get("/", include_in_schema=False)
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))
