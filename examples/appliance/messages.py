# SPDX-License-Identifier: MIT
"""What the administrator reads when a request fails.

The library's messages are written for you, and name options and files. So the server logs them,
and chooses a sentence by the error's code. include/zmqnet_cluster.h lists the codes of each call.
"""

BAD_FIELDS = {
    "product": "The name of a product must have 1 to 200 characters.",
    "seats": "A licence must have 0 to 1,000 seats.",
    "rows": "The audit trail must keep 100 to 1,000,000 events.",
    "name": "The name of a machine may have up to 64 letters, digits, dots and hyphens.",
}

NOT_SERVING = "This machine cannot do that at the moment. The top of this page says why."
NO_SPACE = "The disk of this machine has no room for a recovery. Enlarge the disk."

# By the route and the error's code.
OF_ROUTE = {
    "create": {
        "ESTATE": "This machine has belonged to an installation. Join it, or restore a backup.",
    },
    "invite": {
        "ECONFIG": "The installation has no room for another machine.",
        "EFULL": "Too many tokens are unused. Use one of them, or try again in an hour.",
    },
    "join": {
        "EINVAL": "That is not a complete token. Copy it again.",
        "ESECURITY": "That token has expired, or was already used. Get a new token.",
        "ENEVERSENT": "No machine of that installation answers. Check the network.",
        "ESTATE": "This machine cannot join now. If it still belongs to an installation with "
        "other machines, remove it there first.",
        "ECONFIG": "That installation already has a machine of this name, or runs another version. "
        "If this machine has lost its data, first remove it at another machine. Otherwise enter a "
        "new name for this machine, or install the same version.",
        "EHASDATA": "This machine already has data. To join anyway, tick “Set this machine's "
        "licences aside”.",
    },
    "remove": {
        "ENOPEER": "That machine does not belong to the installation.",
        "ENOQUORUM": "Too few working machines would remain. Nothing was changed. First solve the "
        "problems at the top of this page.",
        "ESTATE": "The installation cannot work without that machine, or this machine no longer "
        "belongs to the installation. Nothing was changed.",
    },
    "meet": {
        "EINVAL": "Enter 1 to 16 addresses, such as 192.0.2.7 or host.example.com.",
        "ENOPEER": "At one of these addresses, no machine of this installation answers.",
    },
    "recover": {
        "ESTATE": "The installation needs no recovery, or this machine cannot start one now. "
        "Nothing was changed. Follow the advice at the top of this page.",
        "ECONFIG": "No running machine has data that this version can use. Restore a backup.",
        "ENOSPACE": NO_SPACE,
    },
    "restore": {
        "ESTATE": NOT_SERVING,
        "ECONFIG": "That backup is damaged, needs another version, or is of another installation, "
        "which only a single machine can restore. Nothing was changed.",
        "EHASDATA": "That backup is of another installation. Nothing was changed.",
        "ENOSPACE": NO_SPACE,
    },
    "back-up": {"ESYSTEM": "The backup cannot be written. Check the disk of the backups."},
    "undelete": {"ECONFIG": "That backup is damaged, or needs another version."},
}

OF_ANY_ROUTE = {
    "EUNKNOWN": "That has not finished in time, but may still succeed. Check before you repeat it.",
    "ENOQUORUM": "Too few machines are working. Nothing was changed.",
    "ENOLEADER": NOT_SERVING,
    "ENEVERSENT": NOT_SERVING,
    "ECLUSTER": NOT_SERVING,
    "ENOSPACE": "There is no room for more data. Follow the advice at the top of this page.",
}


def explain(route: str, code: str) -> str:
    known = OF_ANY_ROUTE | OF_ROUTE.get(route, {})
    return known.get(code, "That has failed. Contact support, who can read this machine's log.")
