# SPDX-License-Identifier: MIT
"""The web server of the licence server. Every machine runs this program."""

import asyncio
import logging
import os
import secrets
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Annotated
from urllib.parse import unquote

from fastapi import APIRouter, Body, Depends, FastAPI, Header, HTTPException, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import FileResponse, JSONResponse

import zmqnet
from licences import Event, Lease, Licences, Usage

# The password is not in the replicated data, because the page must work without a majority.
PASSWORD = os.environ["LICENCE_PASSWORD"]
DATA = Path(os.environ.get("LICENCE_DATA", "licences.data"))
BACKUPS = Path(os.environ.get("LICENCE_BACKUPS", "licences.backups"))

BODY_BYTES_MAX = 8192

service: zmqnet.AsyncService[Licences]


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    global service
    async with zmqnet.open(
        Licences,
        name=os.environ.get("LICENCE_MACHINE"),
        data_dir=DATA,
        listen=os.environ.get("LICENCE_LISTEN", "0.0.0.0:3264"),
        backups=zmqnet.BackupSchedule(BACKUPS),
        records_bytes_max=int(os.environ.get("LICENCE_STORE_MIB", 0)) << 20,
        wait=False,  # the page is needed most while the service is not ready
    ) as service:
        yield


def check_password(authorization: Annotated[str, Header()] = "") -> None:
    """A browser never adds this header by itself, so other sites cannot forge a request."""
    given = unquote(authorization.removeprefix("Bearer "))
    if not given or not secrets.compare_digest(given.encode(), PASSWORD.encode()):
        raise HTTPException(401, "The password is wrong.")


app = FastAPI(lifespan=lifespan, openapi_url=None)
admin = APIRouter(prefix="/admin", dependencies=[Depends(check_password)])
Text = Annotated[str, Body(embed=True, pattern=r"^[^\x00]*$")]
Number = Annotated[int, Body(embed=True)]


@app.middleware("http")
async def limit_body(
    request: Request, handle: Callable[[Request], Awaitable[Response]]
) -> Response:
    """FastAPI parses a body before it checks the password."""
    size = int(request.headers.get("content-length", 0))
    if size > BODY_BYTES_MAX or "transfer-encoding" in request.headers:
        return JSONResponse({"detail": "The request is too large."}, 413)
    return await handle(request)


@app.exception_handler(RequestValidationError)
async def refuse_input(request: Request, error: RequestValidationError) -> JSONResponse:
    return JSONResponse({"detail": error.errors()[0]["msg"]}, 422)


@app.exception_handler(zmqnet.Error)
async def to_http(request: Request, error: zmqnet.Error) -> JSONResponse:
    if isinstance(error, zmqnet.Refused):
        return JSONResponse({"detail": error.text}, error.code)
    detail = str(error)
    if not request.url.path.startswith("/admin/"):
        detail = "The server is not available. Try another machine."
    elif "zmqnet" in detail:  # the remedy needs a tool that only your support has
        logging.error("%s", error)
        detail = "Contact support. The log of this machine has the details."
    return JSONResponse({"detail": detail}, 504 if isinstance(error, zmqnet.Unknown) else 503)


# ---- for the licensed programs. Both requests are safe to repeat. ----


@app.put("/leases/{product:path}/{holder}")
async def take(product: str, holder: str) -> Lease:
    lease = await service.call(Licences.take, product, holder)
    if lease is None:
        raise HTTPException(503, "The server is new, or was recovered. Try again soon.")
    return lease


@app.delete("/leases/{product:path}/{holder}")
async def release(product: str, holder: str) -> None:
    await service.call(Licences.release, product, holder)


# ---- for the administrator ----


@admin.get("/login")
async def login() -> None:
    """Lets the page check the password, even if nothing else works."""


# ---- licences ----


@admin.get("/licences")
async def usage() -> list[Usage]:
    return await service.call(Licences.usage)


@admin.post("/set-licence")
async def set_licence(product: Text, seats: Number) -> None:
    await service.call(Licences.set_licence, product, seats)


@admin.post("/delete-licence")
async def delete_licence(product: Text) -> None:
    await service.call(Licences.delete_licence, product)


@admin.get("/events")
async def events(before: int | None = None) -> list[Event]:
    return await service.call(Licences.events, before)


@admin.post("/keep-events")
async def keep_events(rows: Number) -> None:
    await service.call(Licences.keep_events, rows)


# ---- health and machines ----


# A remedy is written for your support, and may name commands that the customer does not have.
@admin.get("/health", response_model_exclude={"problems": {"__all__": {"remedy"}}})
async def health() -> zmqnet.Health:
    return await service.health()


# Only the administrator can tell a new machine from one whose disk is missing.
@admin.post("/create")
async def create() -> None:
    await service.cluster.create()


@admin.post("/invite")
async def invite() -> str:
    return await service.cluster.invite()


@admin.post("/join")
async def join(token: Text, set_aside: Annotated[bool, Body()] = False) -> None:
    await service.cluster.join(token.strip(), set_aside=set_aside)


@admin.post("/remove")
async def remove(name: Text) -> None:
    await service.cluster.remove(name)


@admin.post("/meet")
async def meet(addresses: Text) -> None:
    await service.cluster.meet(*addresses.split())


@admin.post("/reset-clock")
async def reset_clock() -> None:
    await service.operator.reset_clock()


# ---- backups and recovery ----


@admin.get("/backups")
async def backups() -> list[zmqnet.BackupFile]:
    # JSON cannot contain a name that is not valid UTF-8.
    return [file for file in await service.operator.backups() if file.path.name.isprintable()]


async def listed_backup(path: Text) -> Path:
    """A request must not make the server read any other file."""
    if Path(path) not in [backup.path for backup in await backups()]:
        raise HTTPException(404, "There is no such backup on this machine.")
    return Path(path)


@admin.post("/back-up")
async def back_up() -> None:
    BACKUPS.mkdir(mode=0o700, exist_ok=True)
    await service.client.backup_async(BACKUPS / f"manual-{uuid.uuid4()}.backup")


@admin.post("/undelete")
async def undelete(path: Annotated[Path, Depends(listed_backup)]) -> list[str]:
    backup = await asyncio.to_thread(zmqnet.open_backup, Licences, path)
    return await service.call(Licences.undelete, backup.call(Licences.usage))


@admin.post("/restore")
async def restore(path: Annotated[Path, Depends(listed_backup)]) -> zmqnet.Recovery:
    return await service.cluster.recover(path)


@admin.post("/recover")
async def recover() -> zmqnet.Recovery:
    return await service.cluster.recover()


@app.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("admin.html"))


app.include_router(admin)
