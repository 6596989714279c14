# SPDX-License-Identifier: MIT
"""The C library: its structures and functions, as include/zmqnet.h and zmqnet_raft.h describe
them."""

import ctypes
import functools
import pathlib
from ctypes import (
    POINTER,
    c_bool,
    c_char,
    c_char_p,
    c_double,
    c_int,
    c_int32,
    c_size_t,
    c_uint,
    c_uint32,
    c_uint64,
    c_void_p,
)


class Sized(ctypes.Structure):
    """A structure that we fill in. Its size tells a later library which members we know."""

    def __init__(self, **members):
        super().__init__(size=ctypes.sizeof(self), **members)


class Id(ctypes.Structure):
    _fields_ = [("origin", c_uint64), ("seq", c_uint64)]


class Diag(ctypes.Structure):
    _fields_ = [("code", c_int), ("line", c_int), ("column", c_int), ("text", c_char * 512)]


class Message(ctypes.Structure):
    _fields_ = [
        ("from_", c_char_p),
        ("sender", c_int),
        ("id", Id),
        ("body", c_void_p),
        ("body_bytes", c_size_t),
        ("token", c_uint64),
    ]


class Delivery(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("outcome", c_int),
        ("rtt_us", c_uint32),
        ("code", c_int32),
        ("cause", c_int),
        ("reply", c_void_p),
        ("reply_bytes", c_size_t),
    ]


class Receipt(ctypes.Structure):
    _fields_ = [
        ("status", c_int),
        ("cause", c_int),
        ("id", Id),
        ("via", c_char_p),
        ("need", c_uint32),
        ("have", c_uint32),
        ("of", c_uint32),
        ("elapsed_us", c_uint64),
        ("attempts", c_uint32),
        ("follows", c_bool),
        ("peers_hash", c_uint64),
        ("config_differs", c_bool),
        ("deliveries_n", c_size_t),
        ("private_deliveries", c_void_p),
    ]


class Call(Sized):
    _fields_ = [
        ("size", c_size_t),
        ("timeout_ms", c_uint32),
        ("attempts", c_uint32),
        ("quorum", c_int),
        ("idempotent", c_bool),
        ("channel", c_uint),
        ("progress", c_void_p),
        ("progress_arg", c_void_p),
        ("follow_up", c_bool),
    ]


class Options(Sized):
    _fields_ = [
        ("size", c_size_t),
        ("name", c_char_p),
        ("via", c_char_p),
        ("key", c_char_p),
        ("listen", c_char_p),
        ("message_max", c_size_t),
        ("handler", c_void_p),
        ("handler_arg", c_void_p),
        ("log", c_void_p),
        ("log_arg", c_void_p),
        ("log_level", c_int),
        ("on_event", c_void_p),
        ("event_arg", c_void_p),
        ("on_reload", c_void_p),
        ("reload_arg", c_void_p),
        ("queued", c_bool),
    ]


class Item(ctypes.Structure):
    _fields_ = [("kind", c_int), ("status", c_int), ("arg", c_void_p), ("data", c_void_p)]


class Entry(ctypes.Structure):
    _fields_ = [
        ("index", c_uint64),
        ("id", Id),
        ("body", c_void_p),
        ("body_bytes", c_size_t),
        ("term", c_uint64),
        ("log_id", c_uint64),
        ("version", c_uint32),
    ]


class Query(ctypes.Structure):
    _fields_ = [
        ("body", c_void_p),
        ("body_bytes", c_size_t),
        ("token", c_uint64),
        ("version", c_uint32),
    ]


class LogEvent(ctypes.Structure):
    _fields_ = [("kind", c_int), ("fatal", c_bool), ("index", c_uint64), ("text", c_char_p)]


class Ticket(ctypes.Structure):
    _fields_ = [("id", Id), ("since", c_uint64)]


class LogCall(Sized):
    _fields_ = [("size", c_size_t), ("timeout_ms", c_uint32), ("retry", Ticket)]


class Result(ctypes.Structure):
    _fields_ = [
        ("status", c_int),
        ("cause", c_int),
        ("id", Id),
        ("index", c_uint64),
        ("code", c_int),
        ("reply", c_void_p),
        ("reply_bytes", c_size_t),
        ("ticket", Ticket),
    ]


REPLY = (POINTER(c_void_p), POINTER(c_size_t))
APPLY = ctypes.CFUNCTYPE(c_int, POINTER(Entry), *REPLY, c_void_p)
QUERY = ctypes.CFUNCTYPE(c_int, POINTER(Query), *REPLY, c_void_p)
SAVE = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p)
SAVE_BEGIN = ctypes.CFUNCTYPE(c_int, c_void_p)
LOAD = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p, c_void_p)
ON_EVENT = ctypes.CFUNCTYPE(None, POINTER(LogEvent), c_void_p)
READER = ctypes.CFUNCTYPE(None, c_int, c_void_p)


class LogOptions(Sized):
    _fields_ = [
        ("size", c_size_t),
        ("data_dir", c_char_p),
        ("name", c_char_p),
        ("program", c_char_p),
        ("version", c_uint32),
        ("announced_version", c_uint32),
        ("replace", c_bool),
        ("restore", c_char_p),
        ("apply", APPLY),
        ("query", QUERY),
        ("save", SAVE),
        ("save_begin", SAVE_BEGIN),
        ("sync", c_void_p),
        ("load", LOAD),
        ("digest", c_void_p),
        ("on_leadership", c_void_p),
        ("on_event", ON_EVENT),
        ("arg", c_void_p),
        ("clients", c_bool),
        ("apply_in_loop", c_bool),
        ("leases", c_bool),
        ("stop_on_difference", c_bool),
    ]


MESSAGES, RESULTS = 0, 1  # enum zmqnet_queue
MESSAGE, RECORD, RECEIPT, RESULT = 1, 2, 3, 4  # enum zmqnet_item_kind

NODE = c_void_p
OUT = POINTER(c_void_p)
BODY = (c_char_p, c_size_t)
DONE = (c_void_p, c_void_p)
CALL = (*BODY, POINTER(Call))
LOG_CALL = (*BODY, POINTER(LogCall))

# Each function returns an int, unless RETURNS says otherwise.
BLOCKING = {
    "zmqnet_peers_load": (c_char_p, OUT, POINTER(Diag), c_size_t, POINTER(c_size_t)),
    "zmqnet_raft_open_node": (OUT, c_void_p, POINTER(Options), c_char_p, POINTER(Diag)),
    "zmqnet_stop": (NODE, c_uint32),
    "zmqnet_close": (OUT,),
    "zmqnet_take": (NODE, c_int, c_void_p, c_size_t, c_int),
    "zmqnet_broadcast": (NODE, *CALL, OUT),
    "zmqnet_request": (NODE, c_char_p, *CALL, OUT),
    "zmqnet_raft_open": (OUT, NODE, POINTER(LogOptions), POINTER(Diag)),
    "zmqnet_raft_transfer_leadership": (c_void_p,),
    "zmqnet_raft_close": (OUT,),
    "zmqnet_raft_append": (c_void_p, *LOG_CALL, OUT),
    "zmqnet_raft_read": (c_void_p, POINTER(LogCall), READER, c_void_p),
    "zmqnet_raft_submit": (NODE, c_char_p, *LOG_CALL, OUT),
    "zmqnet_raft_query": (NODE, c_char_p, *LOG_CALL, OUT),
}
HTTP = {  # of a library of its own
    "zmqnet_http_open": (OUT, NODE, c_void_p, c_char_p, c_char_p, POINTER(Diag)),
    "zmqnet_http_close": (OUT,),
    "zmqnet_http_ready": (c_void_p, c_bool),
    "zmqnet_http_number": (c_void_p, c_char_p, c_char_p, c_double),
}
QUICK = {
    "zmqnet_error_text": (c_int,),
    "zmqnet_cause_text": (c_int,),
    "zmqnet_outcome_name": (c_int,),
    "zmqnet_peers_free": (OUT,),
    "zmqnet_item_free": (POINTER(Item),),
    "zmqnet_receipt_free": (OUT,),
    "zmqnet_result_free": (OUT,),
    "zmqnet_receipt_delivery": (c_void_p, c_size_t),
    "zmqnet_start": (NODE,),
    "zmqnet_fd": (NODE,),
    "zmqnet_process": (NODE,),
    "zmqnet_queue_fd": (NODE, c_int),
    "zmqnet_take": (NODE, c_int, c_void_p, c_size_t, c_int),
    "zmqnet_answer": (NODE, c_uint64, c_int, *BODY),
    "zmqnet_broadcast_async": (NODE, *CALL, *DONE),
    "zmqnet_request_async": (NODE, c_char_p, *CALL, *DONE),
    "zmqnet_raft_append_async": (c_void_p, *LOG_CALL, *DONE),
    "zmqnet_raft_submit_async": (NODE, c_char_p, *LOG_CALL, *DONE),
    "zmqnet_raft_query_async": (NODE, c_char_p, *LOG_CALL, *DONE),
}
RETURNS = {
    "zmqnet_error_text": c_char_p,
    "zmqnet_cause_text": c_char_p,
    "zmqnet_outcome_name": c_char_p,
    "zmqnet_receipt_delivery": POINTER(Delivery),
}


def _load():
    """The library beside this file, with the libraries that it needs, as in a wheel; or that of the
    system."""
    folder = pathlib.Path(__file__).parent / "lib"
    order = folder / "order"
    if not order.exists():
        return "libzmqnet.so.1"
    *needed, path = (str(folder / name) for name in order.read_text(encoding="utf-8").split())
    for other in needed:  # the linker then finds them by their names
        ctypes.CDLL(other)
    return path


class _Functions:
    """The functions by their names without "zmqnet_"."""

    def __init__(self, library, functions):
        for name, arguments in functions.items():
            function = library[name]
            function.argtypes = arguments
            function.restype = RETURNS.get(name, c_int)
            setattr(self, name.removeprefix("zmqnet_"), function)


_path = _load()
# These release the GIL.
blocking = _Functions(ctypes.CDLL(_path), BLOCKING)
# These hold the GIL, so no other thread can close the node meanwhile.
quick = _Functions(ctypes.PyDLL(_path), QUICK)

# For Options.on_reload.
reload_file = ctypes.cast(ctypes.CDLL(_path).zmqnet_reload_file, c_void_p).value


@functools.cache
def http():
    return _Functions(ctypes.CDLL("libzmqnet-http.so.1"), HTTP)


def error_text(code):
    return quick.error_text(code).decode()


def memory(address, size):
    return ctypes.string_at(address, size) if size else b""
