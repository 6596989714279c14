# SPDX-License-Identifier: MIT
"""The subcommands of `python -m zmqnet`. A module uses only later ones:

    serve     runs a replica
    data      export, import, shell and rehearse
    copies    a copy of the state in this process, from a backup
    target    finds the class and the running service, and sends requests to it

Only `serve` ever runs a timer or a task."""
