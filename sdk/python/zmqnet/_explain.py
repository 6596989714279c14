# SPDX-License-Identifier: MIT
"""The messages of failed calls. The library reports only a code, so the values and the advice are
added here. Keep this file in step with explain.js in the Node.js package."""

import typing

from . import _native as lib
from .results import Error, Receipt, cause_text

SEE_STATUS = "health() reports the cause"
KEY_ADVICE = (
    "Check that this process uses the right key file, and the replicas' peers file. In a managed "
    "cluster, the client may have been revoked, and then needs a new grant"
)
ADVICE = {
    **{cause_text(cause): KEY_ADVICE for cause in range(lib.CAUSE_MESH, lib.CAUSE_NO_RIGHT)},
    cause_text(lib.CAUSE_NO_RIGHT): (
        'Use a key whose "may" in the peers file, or whose grant, allows this call'
    ),
    cause_text(lib.CAUSE_STRANGER): (
        "Give the mesh keys with `zmqnet keys init`, or admit every client with "
        '"security": "none" in the replicas\' peers file. Then restart the replicas'
    ),
    cause_text(lib.CAUSE_LEGACY): (
        "Retrying will not help. Set `via` to a replica that runs zmqnet, or leave `via` out"
    ),
}


class Facts(typing.NamedTuple):
    """What the caller knows about a call."""

    noun: str  # "message", "entry", "command", "query", "read" or "request"
    seconds: float = 0  # the timeout, or 0 to leave it out
    size: int = 0
    limit: int = lib.ENTRY_MAX
    target: str | None = None  # the replica, the log or the service
    is_service: bool = False
    own_name: str = ""  # empty at a client
    replicas: tuple[str, ...] = ()  # only for ENOPEER
    quorum: int = 0
    channel: int = 0


def explain(error: Error, facts: Facts, why: str = "") -> Error:
    """Replace the message of an error that was made from a code alone."""
    if error._is_generic:
        why = error.receipt.why if error.receipt else why
        text = mistake_text(error.status, facts) or outcome_text(error, facts, why)
        error.args = (text,)
    return error


def too_large(noun: str, size: int, limit: int) -> str:
    shown = f"{limit:,} bytes" if limit % (1 << 20) else f"{limit >> 20} MiB ({limit:,} bytes)"
    if size <= limit:
        shown += ", including a header"
    advice = "Split it into smaller calls"
    if noun in ("message", "reply"):
        advice = "Send less data, or raise `message_max` at both the sender and the receiver"
    elif limit < lib.ENTRY_MAX:
        advice = "Raise `message_max`"
    return f"the {noun} is {size:,} bytes, but the limit is {shown}. {advice}"


def log_title(facts: Facts) -> str:
    kind = "service" if facts.is_service else "replicated log"
    return f'the {kind} "{facts.target}"' if facts.target else f"the {kind}"


def mistake_text(status: int, facts: Facts) -> str:
    """For a call whose arguments are wrong. Returns "" for any other failure."""
    target, replicas = facts.target, facts.replicas
    if status == lib.ETOOBIG:
        return too_large(facts.noun, facts.size, facts.limit)
    if status == lib.ENOPEER and replicas:
        name = facts.own_name if target is None or target in replicas else target
        return f'the peers file lists no replica "{name}". Its replicas are {", ".join(replicas)}'
    if status == lib.ENOLOG and facts.is_service:
        return f"the replicas do not run {log_title(facts)}. Check its name and the peers file"
    if status == lib.ENOLOG:
        return (
            f"{log_title(facts)} was not found, or does not accept this {facts.noun}. If there are "
            "several logs, select one with `log`. Pass `shard_key` if and only if the log is "
            "sharded, and use a peers file with the same number of shards as the replicas. A log "
            "also rejects clients if `clients` is false, and queries if its state lacks `query`"
        )
    if status != lib.EINVAL or facts.is_service:
        return ""
    if facts.channel >= lib.CHANNEL_REPLICAS and not facts.own_name:
        return f"channel {facts.channel} is reserved for replicas. Use a channel below 127"
    if facts.quorum > 0:
        return (
            f"`quorum` is {facts.quorum}, but it can be at most the number of replicas in the "
            "peers file"
        )
    if facts.noun == "message" and facts.own_name and target is None:
        return "ask() at a replica needs the name of the replica to ask"
    if facts.noun == "request" and facts.own_name and target:
        return f'a replica cannot make this request to "{target}". Omit the name, or use a Client'
    if facts.noun == "read":
        return (
            f"this replica cannot read {log_title(facts)} locally, because the log is sharded or "
            "its state is not stored here. Use read(), or pass the name of a local shard as `log`"
        )
    if facts.noun in ("entry", "query") and target:
        return f'`log` must be at most 64 characters of A-Za-z0-9._-, not "{target}"'
    return ""


def outcome_text(error: Error, facts: Facts, why: str) -> str:
    noun, log, receipt = facts.noun, log_title(facts), error.receipt
    reasons = [why] if why else []
    if isinstance(receipt, Receipt) and receipt.via:
        failed = [d for d in receipt.deliveries.values() if d.outcome not in ("self", "acked")]
        if not why or any(d.why == why for d in failed):
            reasons = [f"{d.name}: {d.why or d.outcome}" for d in failed]
        else:
            reasons = [f"{receipt.via}: {why}"]
    elif noun == "request" and facts.target and why:
        reasons = [f"{facts.target}: {why}"]
    detail = f" ({'; '.join(reasons)})" if reasons else ""
    timeout = f" The timeout was {facts.seconds:g} s." if facts.seconds else ""
    advice = SEE_STATUS if noun == "request" else ADVICE.get(why, SEE_STATUS)

    if error.status == lib.ENOQUORUM and isinstance(receipt, Receipt):
        return (
            f"the quorum was not reached: {receipt.have} of {receipt.of} replicas acknowledged the "
            f"message, but the quorum is {receipt.need}{detail}. If you send it again, replicas "
            f"that have handled it will handle it twice. {SEE_STATUS}"
        )
    if error.status == lib.ECLUSTER and why == cause_text(lib.CAUSE_REMOVED):
        return (
            f"the {noun} was not run, because the machine no longer belongs to its cluster. Use "
            "another machine, or join this one with a new token"
        )
    texts = {
        lib.ENEVERSENT: f"the {noun} was never sent{detail}. {advice}",
        lib.EUNKNOWN: (
            f"the {noun} was not answered{detail}.{timeout} {unknown_advice(error, noun)}"
        ),
        lib.ENOLEADER: (
            f"{log} has no leader that could be reached, so the {noun} was not run.{timeout} "
            f"A majority of the members must be running and connected. {SEE_STATUS}"
        ),
        lib.EFULL: (
            f"the {noun} was not run, because a queue or a disk is full{detail}. Make fewer calls "
            f"at a time, or try again later. {SEE_STATUS}"
        ),
        lib.ECLOSED: f"the {noun} was not run, because the client or the replica is closing",
        lib.ESECURITY: (
            f"the {noun} was refused for security reasons{detail}. {KEY_ADVICE}. The tools and "
            'the calls of `operator` need a key with the right "operate"'
        ),
        lib.ECONFLICT: (
            f"the {noun} was not run, because the replicas have unrelated copies of {log}. Choose "
            f"one copy, and stop the replicas that have the other. {SEE_STATUS}"
        ),
        lib.ECLUSTER: (
            f"the {noun} was not run, because the machine is not set up, is joining a cluster, is "
            f"recovering, or has left its cluster. A new installation needs `zmqnet cluster "
            f"create`. {SEE_STATUS}"
        ),
        lib.EDIVERGED: (
            f"the {noun} was not run, because the replica's state of {log} has diverged, or "
            f"is disputed by another member. {SEE_STATUS}"
        ),
        lib.EAPPLY: (
            f"the replica could not run the {noun}, because its release does not fit the data, it "
            "has stopped applying entries, or a query failed there. The replica logs the cause. "
            f"{SEE_STATUS}"
        ),
        lib.EREPLY: (
            f"the {noun} was run, but its reply was lost, because the reply was too large or could "
            "not be encoded. Check the size and the type of the returned value"
        ),
        lib.EUNCHANGED: f"the answer to the query did not change within {facts.seconds:g} s",
    }
    generic = lib.error_text(error.status)
    return texts.get(error.status, f"the {noun} failed: {generic}{detail}")


def unknown_advice(error: Error, noun: str) -> str:
    if error.receipt and error.receipt.why == cause_text(lib.CAUSE_CRASHED):
        effect = "" if noun == "query" else "It may have taken effect. "
        return f"{effect}It may be what ended them, so do not repeat it in a loop. {SEE_STATUS}"
    if noun == "request":
        return f"It may still have been carried out. {SEE_STATUS}"
    if noun not in ("message", "entry", "command"):
        return SEE_STATUS
    text = "It may have taken effect, or may still do so"
    if noun == "command":
        return f"{text}. Repeating it is safe only if both calls use the same using(key=...)"
    has_expired = error.receipt and error.receipt.why == cause_text(lib.CAUSE_TOO_OLD)
    if getattr(error.receipt, "retry_token", None) and not has_expired:
        return f"{text}. To retry safely, pass this error to append() as `retry`"
    return f"{text}. Check for its effect before you send it again"
