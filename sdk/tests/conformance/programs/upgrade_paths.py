# SPDX-License-Identifier: MIT
"""Takes a sandbox along each path of the plan in the argument (test_upgrades.py), and saves it."""

import json
import pathlib
import sys
import types

from zmqnet.testing import Sandbox


def migrate(data, operations):
    for operation, name, *more in operations:
        if operation == "rename_table":
            data.rename_table(name, *more)
        elif operation == "drop_table":
            data.drop_table(name)
        elif operation == "raise_setting":
            data.fields[name] = data.fields.get(name, *more) + 1
        elif operation == "change_argument":
            data.work("fire").update(lambda args: {more[0]: 10 * args[name]})
        elif operation == "deduplicate":
            seen = set()
            data.table(name).delete_where(
                lambda row: row.get(*more) in seen or seen.add(row.get(*more))
            )
        else:
            data.table(name).update(lambda row: convert(row, operation, *more))


def convert(row, operation, field, other=None):
    if operation == "fill":
        row.setdefault(field, other)
    elif operation in ("to_str", "to_int"):
        row[field] = (str if operation == "to_str" else int)(row[field])
    elif field in row:
        value = row.pop(field)
        if operation == "rename_field":
            row[other] = value
    return row


def load(name, source):
    module = sys.modules[name] = types.ModuleType(name)
    exec(source, vars(module))
    return module.App


for seed, history in json.loads(pathlib.Path(sys.argv[1]).read_text()).items():
    apps = [load(f"release_{seed}_{i}", source) for i, source in enumerate(history["releases"])]
    for number, path in enumerate(history["paths"]):
        print("seed", seed, "path", [release for release, _ in path], file=sys.stderr)
        sandbox = None
        for release, calls in path:
            app = apps[release]
            sandbox = sandbox.upgrade(app) if sandbox else Sandbox(app)
            for name, args in calls:
                sandbox.call(getattr(app, name), **args)
        sandbox.save(f"{seed}-{number}.json")
        sandbox.advance(60)
        print(sandbox.call(app.show))
