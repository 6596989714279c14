# SPDX-License-Identifier: MIT
"""The web server of the licence server. Every machine runs this program."""

import asyncio
import logging
import math
import os
import secrets
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated
from urllib.parse import unquote

from fastapi import APIRouter, Body, Depends, FastAPI, Header, HTTPException, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import FileResponse, JSONResponse
from pydantic import StringConstraints

import zmqnet
from licences import LEASE_SECONDS, Event, Lease, Licences, Rows, Seats, Usage
from messages import BAD_FIELDS, explain

# The password is not in the replicated data, because the page must work without a majority.
PASSWORD = os.environ["LICENCE_PASSWORD"]
DATA = Path(os.environ.get("LICENCE_DATA", "licences.data"))
BACKUPS = Path(os.environ.get("LICENCE_BACKUPS", "licences.backups"))

BODY_BYTES_MAX = 8192
SETTINGS_SECONDS = 2  # the health must not wait long for a query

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
        # Every recovery ends with a new leader, even one that your support has started.
        service.while_leading(lambda _: service.call(Licences.notice_recovery))
        yield


def check_password(authorization: Annotated[str, Header()] = "") -> None:
    """A browser never adds this header by itself, so other sites cannot forge a request."""
    given = unquote(authorization.removeprefix("Bearer "))
    if not given or not secrets.compare_digest(given.encode(), PASSWORD.encode()):
        raise HTTPException(401, "The password is wrong.")


app = FastAPI(lifespan=lifespan, openapi_url=None)
admin = APIRouter(prefix="/admin", dependencies=[Depends(check_password)])
Text = Annotated[str, Body(embed=True, pattern=r"^[^\x00]*$")]
Product = Annotated[str, StringConstraints(strip_whitespace=True, min_length=1, max_length=200)]
MachineName = Annotated[str, Body(pattern=r"^[A-Za-z0-9._-]{0,64}$")]
Consent = Annotated[bool, Body()]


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
    field = error.errors()[0]["loc"][-1]
    return JSONResponse({"detail": BAD_FIELDS.get(field, "The request is not valid.")}, 422)


@app.exception_handler(zmqnet.Error)
async def to_http(request: Request, error: zmqnet.Error) -> JSONResponse:
    if isinstance(error, zmqnet.Refused):
        return JSONResponse({"detail": error.text}, error.code)
    detail = "The server is not available. Try another machine."
    if request.url.path.startswith("/admin/"):
        detail = explain(request.url.path.removeprefix("/admin/"), error.name)
        if request.method == "POST":
            logging.error("%s: %s", request.url.path, error)  # for your support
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
async def set_licence(product: Annotated[Product, Body()], seats: Annotated[Seats, Body()]) -> None:
    await service.call(Licences.set_licence, product, seats)


@admin.post("/delete-licence")
async def delete_licence(product: Text) -> None:
    await service.call(Licences.delete_licence, product)


@admin.get("/events")
async def events(before: int | None = None) -> list[Event]:
    return await service.call(Licences.events, before)


@admin.post("/keep-events")
async def keep_events(rows: Annotated[Rows, Body(embed=True)]) -> None:
    await service.call(Licences.keep_events, rows)


# ---- health and machines ----


@dataclass
class Overview(zmqnet.Health):
    machine: str  # the machine that serves this page
    # These are None while the data cannot be read.
    wait_seconds: int | None = None  # for which seats are still refused
    audit_rows: int | None = None


def seconds_left(waiting_since: datetime | None) -> int:
    """Only an estimate, because this machine's clock may differ from the log's time."""
    if waiting_since is None:
        return 0
    left = LEASE_SECONDS - (datetime.now(UTC) - waiting_since).total_seconds()
    return min(max(math.ceil(left), 1), LEASE_SECONDS)


# A remedy is written for your support, and may name commands that the customer does not have.
@admin.get("/health", response_model_exclude={"problems": {"__all__": {"remedy"}}})
async def health() -> Overview:
    report = await service.health()
    overview = Overview(**vars(report), machine=await service.operator.machine_name())
    if report.verdict != "unavailable":
        with suppress(zmqnet.Error):
            settings = await service.using(timeout=SETTINGS_SECONDS).call(Licences.settings)
            overview.wait_seconds = seconds_left(settings.waiting_since)
            overview.audit_rows = settings.audit_rows
    return overview


# Only the administrator can tell a new machine from one whose disk is missing.
@admin.post("/create")
async def create() -> None:
    await service.cluster.create()


@admin.post("/invite")
async def invite() -> str:
    return await service.cluster.invite()


@admin.post("/join")
async def join(token: Text, name: MachineName = "", set_aside: Consent = False) -> None:
    await service.cluster.join(token.strip(), name or None, set_aside=set_aside)


@admin.post("/remove")
async def remove(name: Text) -> None:
    await service.cluster.remove(name)


@admin.post("/meet")
async def meet(addresses: Text) -> None:
    await service.cluster.meet(*addresses.replace(",", " ").split())


@admin.post("/reset-clock")
async def reset_clock() -> None:
    await service.operator.reset_clock()


# ---- backups and recovery ----


@admin.get("/backups")
async def backups() -> list[zmqnet.BackupFile]:
    # JSON cannot contain a name that is not valid UTF-8.
    return [file for file in await service.operator.backups() if file.path.name.isprintable()]


@admin.get("/damaged-backups")
async def damaged_backups() -> list[datetime]:
    """Returns the times of the files that backups() omits, because it cannot read them."""

    async def readable() -> set[str]:
        return {file.path.name for file in await service.operator.backups()}

    def times_of_others(names: set[str]) -> dict[str, float]:
        times = {}
        for path in BACKUPS.glob("[!.]*.backup"):
            with suppress(FileNotFoundError):  # the schedule has just deleted it
                if path.name not in names:
                    times[path.name] = path.stat().st_mtime
        return times

    times = await asyncio.to_thread(times_of_others, await readable())
    damaged = times.keys() - await readable()  # a backup may have been written meanwhile
    return sorted((datetime.fromtimestamp(times[name], UTC) for name in damaged), reverse=True)


async def listed_backup(path: Text) -> zmqnet.BackupFile:
    """A request must not make the server read any other file."""
    for backup in await backups():
        if backup.path == Path(path):
            return backup
    raise HTTPException(404, "There is no such backup on this machine.")


Backup = Annotated[zmqnet.BackupFile, Depends(listed_backup)]


@admin.post("/back-up")
async def back_up() -> None:
    BACKUPS.mkdir(mode=0o700, exist_ok=True)
    await service.client.backup_async(BACKUPS / f"manual-{uuid.uuid4()}.backup")


@admin.post("/undelete")
async def undelete(backup: Backup) -> list[str]:
    earlier = await asyncio.to_thread(zmqnet.open_backup, Licences, backup.path)
    return await service.call(Licences.undelete, earlier.call(Licences.usage))


async def recover_from(path: Path | None, set_aside: bool = False) -> zmqnet.Recovery:
    recovery = await service.cluster.recover(path, set_aside=set_aside)
    # The leader's job does the same, but the page may ask for the health before that job has run.
    with suppress(zmqnet.Error):
        await service.call(Licences.notice_recovery)
    return recovery


@admin.post("/restore")
async def restore(backup: Backup, accept_foreign: Consent = False) -> zmqnet.Recovery:
    if backup.is_foreign and not accept_foreign:
        raise HTTPException(409, explain("restore", "EHASDATA"))
    return await recover_from(backup.path, set_aside=accept_foreign)


@admin.post("/recover")
async def recover() -> zmqnet.Recovery:
    return await recover_from(None)


# ---- the page. A browser must not keep the script of an earlier release. ----


def page_file(name: str) -> FileResponse:
    return FileResponse(Path(__file__).with_name(name), headers={"Cache-Control": "no-cache"})


@app.get("/")
async def page() -> FileResponse:
    return page_file("admin.html")


@app.get("/admin.css")
async def style() -> FileResponse:
    return page_file("admin.css")


@app.get("/admin.js")
async def script() -> FileResponse:
    return page_file("admin.js")


app.include_router(admin)
