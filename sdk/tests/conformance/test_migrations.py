# SPDX-License-Identifier: MIT
"""A migration either stores a change or fails.

A case has the source of its migrations in each language, and either the changes to BEFORE or a
pattern for the error. programs/migrations.* define `orders`, the list `kept`, and the service."""

import json
import pathlib
import re
import typing

from support.mesh import Mesh

from .harness import start_program


def order(price: int, *tags: str) -> dict[str, object]:
    return {"price": price, "tags": list(tags)}


BEFORE = {
    "orders": {1: order(4), 2: order(5)},
    "pairs": {(1, 2): 3},
    "notes": ["a"],
    "remind": [{"tags": []}],
}
CENTS = {"orders": {1: order(400), 2: order(500)}}
TAGGED = {"orders": {1: order(4, "x"), 2: order(5)}}


class Case(typing.NamedTuple):
    """A source is one migration or a list of them, or None if the language has no such case."""

    python: str | list[str] | None
    node: str | list[str] | None
    expected: dict[str, object] | str
    applied_n: int = 0  # the migrations that the old release already has


def data_in(path: pathlib.Path) -> dict[str, object]:
    data = {}
    for line in map(json.loads, path.read_text().splitlines()):
        if line["type"] == "row":
            key = tuple(line["key"]) if type(line["key"]) is list else line["key"]
            data.setdefault(line["table"], {})[key] = line["value"]
        elif line["type"] == "field":
            data[line["name"]] = line["value"]
        elif line["type"] == "timer":
            data.setdefault(line["call"], []).append(line["args"])
    return data


def check(mesh: Mesh, language: str, *cases: Case) -> None:
    cases = [case for case in cases if getattr(case, language)]
    sources = [getattr(case, language) for case in cases]
    plan = [
        {"migrations": [source] if type(source) is str else source, "applied_n": case.applied_n}
        for source, case in zip(sources, cases, strict=True)
    ]
    (mesh.dir / "cases.json").write_text(json.dumps(plan))
    program = start_program(mesh, language, "migrations", "cases.json")
    assert program.wait(300) == 0, "\n".join(program.err.all()[-40:])
    wrong = []
    for number, (case, line) in enumerate(zip(cases, program.out.all(), strict=True)):
        outcome = json.loads(line) or data_in(mesh.dir / f"{number}.json")
        if type(case.expected) is str:
            is_right = type(outcome) is str and re.search(case.expected, outcome)
        else:
            is_right = outcome == {k: v for k, v in (BEFORE | case.expected).items() if v != {}}
        if not is_right:
            wrong.append(f"{sources[number]}\n    gives {outcome!s:.400}")
    assert not wrong, "\n".join(wrong)


def test_a_change_in_place_is_stored(mesh: Mesh, language: str) -> None:
    check(
        mesh,
        language,
        Case(
            "for row in orders.values(): row['price'] *= 100",
            "for (const row of orders.values()) row.price *= 100",
            CENTS,
        ),
        Case(
            "for key, row in list(orders.items()): row['price'] *= 100",
            "for (const [key, row] of [...orders]) row.price *= 100",
            CENTS,
        ),
        Case("orders[1]['tags'].append('x')", "orders.get(1).tags.push('x')", TAGGED),
        Case(
            "data.fields['notes'].append('b'); dict(data.fields)['notes'].append('c')",
            "data.fields.get('notes').push('b'); new Map(data.fields).get('notes').push('c')",
            {"notes": ["a", "b", "c"]},
        ),
        Case(
            "a, b = orders[1], orders[1]; a['price'] += 1; b['price'] += 1",
            "const [a, b] = [orders.get(1), orders.get(1)]; a.price++; b.price++",
            {"orders": {1: order(6), 2: order(5)}},
        ),
        Case(
            "orders.setdefault(3, dict(price=6, tags=[]))['tags'].append('x')",
            "const row = { price: 6, tags: [] }; orders.set(3, row); row.tags.push('x')",
            {"orders": {1: order(4), 2: order(5), 3: order(6, "x")}},
        ),
        Case(
            None,
            "orders.set(1, { m: new Map(), s: new Set() }).set(2, { d: new Date(0) });"
            "orders.get(1).m.set(1, 2); orders.get(1).s.add(3); orders.get(2).d.setTime(1000)",
            {
                "orders": {
                    1: {"m": {"$map": [[1, 2]]}, "s": {"$set": [3]}},
                    2: {"d": {"$date": "1970-01-01T00:00:01.000Z"}},
                }
            },
        ),
        # The functions that a migration passes may change and keep their arguments.
        Case(
            "orders.delete_where(lambda row: row['tags'].append('x') or row['price'] == 5)",
            "orders.deleteWhere((row) => row.tags.push('x') && row.price === 5)",
            {"orders": {1: order(4, "x")}},
        ),
        Case(
            "orders.update(lambda row: kept.append(row) or {**row}); kept[0]['tags'].append('x')",
            "orders.update((row) => (kept.push(row), { ...row })); kept[0].tags.push('x')",
            TAGGED,
        ),
        Case(
            "data.work('remind').discard(lambda args: args.update(tags=['x']))",
            "data.work('remind').discard((args) => void (args.tags = ['x']))",
            {"remind": [{"tags": ["x"]}]},
        ),
        # Later steps see the change.
        Case(
            "orders[1]['price'] = 7; orders.update(lambda row: dict(row, price=row['price'] + 1))",
            "orders.get(1).price = 7; orders.update((row) => ({ ...row, price: row.price + 1 }))",
            {"orders": {1: order(8), 2: order(6)}},
        ),
        Case(
            ["orders[1]['price'] = 7", "data.fields['total'] = orders[1]['price']"],
            ["orders.get(1).price = 7", "data.fields.set('total', orders.get(1).price)"],
            {"orders": {1: order(7), 2: order(5)}, "total": 7},
        ),
        Case(
            "row = orders[1]; data.rename_table('orders', 'archive'); row['tags'].append('x')",
            "const row = orders.get(1); data.renameTable('orders', 'archive'); row.tags.push('x')",
            {"orders": {}, "archive": TAGGED["orders"]},
        ),
        # A row that has been deleted or replaced does not come back.
        Case(
            "a, b = orders.values(); del orders[1]; orders[2] = 0; a['price'] = b['price'] = 9",
            "const [a, b] = orders.values(); orders.delete(1); orders.set(2, 0);"
            "a.price = b.price = 9",
            {"orders": {2: 0}},
        ),
        # A copied row is independent of its original when it is read again.
        Case(
            """
            for key, row in orders.items(): data.table('archive')[key] = row
            for row in orders.values(): row['price'] *= 100
            """,
            "for (const [key, row] of orders) data.table('archive').set(key, row);"
            "for (const row of orders.values()) row.price *= 100",
            CENTS | {"archive": BEFORE["orders"]},
        ),
        Case(
            "for row in orders.values(): row['tags'] = kept\norders[1]['tags'].append('x')",
            "for (const row of orders.values()) row.tags = kept; orders.get(1).tags.push('x')",
            TAGGED,
        ),
        Case(
            None,
            "for (const [key, n] of [...data.table('pairs')])"
            "    data.table('pairs').set(key.reverse(), n)",
            {"pairs": {(1, 2): 3, (2, 1): 3}},
        ),
    )


def test_a_change_that_cannot_be_stored_fails(mesh: Mesh, language: str) -> None:
    check(
        mesh,
        language,
        Case(
            "orders[1]['tags'] = {1}",
            "orders.get(1).tags = Symbol()",
            r"orders\[1\]\W+tags\W* is",
        ),
        Case(
            "orders.update(lambda row: row.update(price=1))",
            "orders.update((row) => void (row.price = 1))",
            "must return the row",
        ),
        Case(
            "orders.update(lambda row: row.setdefault('paid', False))",
            "orders.update((row) => (row.price *= 100))",
            "has changed its argument, but has returned",
        ),
        Case(
            "data.work('remind').update(lambda args: args.setdefault('to', {}))",
            "data.work('remind').update((args) => (args.to = {}))",
            "has changed its argument, but has returned",
        ),
        Case(
            "data.work('remind').update(lambda a: kept.append(a) or a); kept[0]['tags'] = ['x']",
            "data.work('remind').update((a) => (kept.push(a), a)); kept[0].tags = ['x']",
            "remind.* was changed after its function had returned",
        ),
        Case(
            "data.work('remind').update(lambda a: data.work('remind').set_timer('n', 1, a) or a)",
            "data.work('remind').update((a) => data.work('remind').discard() ?? a)",
            "during .* conversion",
        ),
        Case(
            ["kept.append(orders[1]['tags'])", "pass", "kept[0].append('x')"],
            ["kept.push(orders.get(1).tags)", "", "kept[0].push('x')"],
            r"migration 4 .*orders\[1\] was changed through a value from an earlier migration",
        ),
        Case(
            "row = orders[1]; orders.update(dict); row['price'] = 1",
            "const row = orders.get(1); orders.update((row) => ({ ...row })); row.price = 1",
            r"orders\[1\] was changed through an outdated value",
        ),
        Case(
            "row = {}\nfor key in 1, 2: row['price'] = key; orders[key] = row",
            "const row = {}; for (const key of [1, 2]) (row.price = key), orders.set(key, row)",
            r"orders\[2\] is the same object as orders\[1\]",
        ),
        Case(
            None,
            "for (const key of data.table('pairs').keys()) key[0] = 9",
            r"key of pairs\[\[1,2\]\] was changed",
        ),
        Case("data.fields.total = 1", "data.fields.total = 1", "total"),
        Case("data.orders = {}", "orders[1] = {}", "orders|set\\("),
        # Code that would not run, or would run too late.
        Case(
            "async def test(row): yield\norders.delete_where(test)",
            "orders.deleteWhere(function* () {})",
            "cannot wait",
        ),
        Case(
            "async def convert(row): return row\ndata.table('archive').update(convert)",
            "data.table('archive').update(async (row) => row)",
            "cannot wait",
        ),
        Case(
            "return map(dict.clear, orders.values())",
            "return orders.values().map((row) => (row.price = 0))",
            "has returned",
        ),
        Case(
            None,
            "orders.values().forEach(async (row) => (row.price = await 0))",
            "cannot wait",
        ),
    )


def test_a_misspelt_name_fails(mesh: Mesh, language: str) -> None:
    convert = "data.table('coupons').update(dict)", "data.table('coupons').update(Object)"
    drop = "data.drop_table('coupons')", "data.dropTable('coupons')"
    check(
        mesh,
        language,
        Case(
            ["data.table('order').update(dict)", "pass"],
            ["data.table('order').update(Object)", ""],
            'migration 2 uses the table "order".* Did you mean "orders"',
        ),
        Case(
            "data.table('archiv')[1] = 1",
            "data.table('archiv').set(1, 1)",
            'Did you mean "archive"',
        ),
        Case("data.table('notes').clear()", "data.table('notes').clear()", 'the table "notes"'),
        Case(*convert, 'the table "coupons"'),
        Case(
            "data.fields['totla'] = 1",
            "data.fields.set('totla', 1)",
            'the field "totla".* Did you mean "total"',
        ),
        Case(
            "if 'note' in data.fields: data.fields['note'].clear()",
            "if (data.fields.has('note')) data.fields.get('note').pop()",
            'Did you mean "notes"',
        ),
        Case(
            "data.work('remnd').update(dict)",
            "data.work('remnd').update(Object)",
            'the function "remnd".* Did you mean "remind"',
        ),
        # The customer has skipped the releases that had these names.
        Case(*drop, {}),
        Case(*map(list, zip(convert, drop, strict=True)), {}),
        Case(*map(list, zip(drop, convert, strict=True)), {}, applied_n=1),
        Case(
            f"{convert[0]}; data.rename_table('COUPONS'.lower(), 'archive')",
            f"{convert[1]}; data.renameTable('COUPONS'.toLowerCase(), 'archive')",
            {},
        ),
        Case(
            f"if data.table('coupons'): {drop[0]}",
            f"if (data.table('coupons').size) {drop[1]}",
            {},
        ),
        Case(
            "if 'note' in data.fields: del data.fields['note']",
            "if (data.fields.has('note')) data.fields.delete('note')",
            {},
        ),
        Case(
            "data.fields.get('discount'); data.work('expire').update(dict)",
            "data.fields.get('discount'); data.work('expire').update(Object)",
            {},
        ),
        Case(
            "data.work('reminds').update(dict); data.work('reminds').rename('remind')",
            "data.work('reminds').update(Object); data.work('reminds').rename('remind')",
            {},
        ),
    )


def test_a_large_table_needs_little_memory_and_loses_no_change(mesh: Mesh, language: str) -> None:
    """The rows have 50 MB. They all contain `kept`, which the migration holds throughout."""
    python = """
        big, tags, before = data.table('archive'), orders[1]['tags'], heap_mib()
        for key in range(500): big[key] = dict(n=[key], shared=kept, text='x' * 100_000)
        assert heap_mib() - before < 30
        %s
        held = [row['n'] for row in big.values() if row['n'][0] %% 100 == 0]
        for key, row in big.items(): row['n'].append(1); orders[key + 3] = row
        assert heap_mib() - before < 30
        for n in held: n.append(2)
        tags.append('x')
        data.fields['total'] = sum(sum(row['n'][1:]) for row in big.values())
        for key in big: del big[key], orders[key + 3]
    """
    node = """
        const [big, { tags }, before] = [data.table('archive'), orders.get(1), heapMib()];
        const checkHeap = () => { if (heapMib() - before >= 30) throw new Error('memory'); };
        for (let key = 0; key < 500; key++)
            big.set(key, { n: [key], shared: kept, text: 'x'.repeat(100000) });
        checkHeap();
        %s;
        const held = big.values().map((row) => row.n).filter((n) => n[0] %% 100 === 0).toArray();
        for (const [key, row] of big) row.n.push(1), orders.set(key + 3, row);
        checkHeap();
        for (const n of held) n.push(2);
        tags.push('x');
        data.fields.set('total', big.values().reduce((sum, { n }) => sum + n[1] + (n[2] ?? 0), 0));
        for (const key of big.keys()) big.delete(key), orders.delete(key + 3);
    """
    check(
        mesh,
        language,
        Case(python % "", node % "", TAGGED | {"total": 510}),
        Case(python % "kept.append(1); return", node % "kept.push(1); return", "many records"),
    )
