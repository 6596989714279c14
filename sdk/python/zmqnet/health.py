# SPDX-License-Identifier: MIT
"""The health report. The library writes it, and include/zmqnet_health.h lists the codes."""

import dataclasses
import typing


@dataclasses.dataclass
class Problem:
    """One problem of an installation. Act on `code`, because the wording may change."""

    code: str  # such as "no_majority". docs/guides/runbook.md explains each code
    machine: str  # the replica that has the problem, or ""
    log: str  # the log or the service that has the problem, or "" if it is not about one
    needs_person: bool  # the problem will not end unless somebody acts
    text: str  # a sentence for the users of your product, which never mentions zmqnet
    remedy: str  # for the operator: the technical details, and what to do
    action: str  # the remedy as a name, such as "start". docs/guides/health.md lists them
    fallback: str  # the action if a machine or a disk is lost for good, or "none"


@dataclasses.dataclass
class Machine:
    """A replica of the peers file, as a health report shows it."""

    name: str
    role: str  # "member", "learner", "observer", "witness" or "none"
    is_up: bool
    is_ready: bool
    is_leader: bool


@dataclasses.dataclass
class Health:
    """Whether an installation works, and what is wrong with it."""

    verdict: typing.Literal["healthy", "degraded", "unavailable"]
    summary: str  # for the users of your product: the consequence, and then the main causes
    needs_person: bool  # whether any problem does
    may_fail: int  # how many more machines may fail before writes stop
    members: dict[str, Machine]
    problems: list[Problem]  # the most important one first


def read_health(fields: dict[str, typing.Any]) -> Health:
    fields["members"] = {member["name"]: Machine(**member) for member in fields["members"]}
    fields["problems"] = [Problem(**problem) for problem in fields["problems"]]
    return Health(**fields)
