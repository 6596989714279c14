# SPDX-License-Identifier: MIT
"""How the result or the exception of a handler or a query becomes an answer."""

import concurrent.futures
import logging
import typing

from . import _native as lib
from ._explain import too_large
from ._handle import Handle
from ._threads import locked, pass_on_exit
from .results import Refused, failure, refusal_of, to_bytes

logger = logging.getLogger("zmqnet")


class Answer:
    """The answer to one message or query. `target` is the node for a message, and the log for a
    query. `source` is for errors, as in "the handler"."""

    def __init__(
        self, handle: Handle, target: lib.Node | lib.Raft, token: int, source: str
    ) -> None:
        self._handle = handle
        self._target = target
        self._token = token
        self._source = source

    def give(self, compute: typing.Callable[[], object]) -> None:
        """Send what `compute` returns or raises. A future is answered when it is done."""
        try:
            result = compute()
            if isinstance(result, concurrent.futures.Future):
                result.add_done_callback(lambda future: self.give(future.result))
                return
            code, reply = self._encode(result)
            if status := self._send(code, reply):
                if status == lib.ETOOBIG:
                    raise failure(status, too_large("reply", len(reply), self._handle.message_max))
                raise failure(status)
        except BaseException as error:  # also sys.exit(), which could end only this thread
            pass_on_exit(error)
            self.refuse(error)

    def refuse(self, error: BaseException) -> None:
        """A defect of the program is the sender's to know, and no reason to end."""
        try:
            if not isinstance(error, Refused):
                logger.error("%s has failed", self._source, exc_info=error)
                error = Refused(1, f"{type(error).__name__}: {error}")
            code, reply = refusal_of(error)
        except Exception:  # of the exception's own __str__(), for example
            logger.exception(
                "%s raised an exception that cannot be encoded, so the caller gets only its type",
                self._source,
            )
            code, reply = 1, type(error).__name__.encode()
        if self._send(code, reply) != 0:
            self._send(code, b"")  # an answer without a reply always fits

    def _encode(self, result: object) -> tuple[int, bytes]:
        return 0, b"" if result is None else to_bytes(result, f"the result of {self._source}")

    def _send(self, code: int, reply: bytes) -> int:
        """After the end the sender has its outcome already, and the answer is dropped."""
        with locked():
            if self._handle.why_closed:
                return 0
            status = self._target.answer(self._token, code, reply)
        return 0 if status == lib.ECLOSED else status
