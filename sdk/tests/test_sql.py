# SPDX-License-Identifier: MIT
"""SQL on the data of services in Python and Node.js, through sql() and export() of the packages.
tests/process/command/test_export.py tests what does not depend on a package."""

import collections
import contextlib
import dataclasses
import datetime as dt
import enum
import importlib.util
import itertools
import json
import os
import random
import signal
import sqlite3
import subprocess
import sys
import typing
import uuid
from decimal import Context, Decimal

import pytest

from support import env, nodejs, proc, python
from support.wait import wait_until

zmqnet = python.import_package()
pytestmark = pytest.mark.limit(120)

from zmqnet.service import exchange  # noqa: E402
from zmqnet.tools import copies  # noqa: E402

UTC = dt.UTC
PATH = f"{env.ZMQNET.parent}{os.pathsep}{os.environ['PATH']}"


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    """Nothing may remain in $TMPDIR."""
    for name in [name for name in os.environ if name.startswith("ZMQNET_")]:
        monkeypatch.delenv(name)
    (tmp_path / "tmp").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))
    monkeypatch.setenv("PATH", PATH)
    monkeypatch.chdir(tmp_path)
    yield
    assert os.listdir(tmp_path / "tmp") == []


def start(cls, directory="data", **options):
    return zmqnet.open(cls, data_dir=directory, timeout=60, run_timeout=60, **options)


def rows(source, query, *values):
    return [tuple(row.values()) for row in zmqnet.sql(source, query, *values)]


def rows_in_file(path, query):
    with contextlib.closing(sqlite3.connect(path)) as database:
        return database.execute(query).fetchall()


def zone(**offset):
    return dt.timezone(dt.timedelta(**offset))


# ---- the same results as in Python ----


@pytest.mark.quick
def test_joins_and_sums_over_the_shop_agree_with_python():
    spec = importlib.util.spec_from_file_location("sql_shop", env.ROOT / "examples/shop/shop.py")
    example = sys.modules["sql_shop"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(example)
    Shop, draw = example.Shop, random.Random(1)
    by_item = """SELECT item, count(*), sum(total), sum(quantity * price), delivered - stock
                 FROM orders JOIN products ON products._key = item GROUP BY item ORDER BY item"""

    with start(Shop) as shop:
        assert dict(rows(shop, "SELECT _key, price FROM products")) == example.PRICES  # a default
        for _ in range(90):
            customer, item = draw.choice(["Ada", "Bob", "O'Éa"]), draw.choice([*example.PRICES])
            basket = example.Basket(customer=customer, item=item, quantity=draw.randint(1, 5))
            shop.call(Shop.place_order, basket)
            shop.call(Shop.restock, 1 << 40)
        orders = shop.call(Shop.list_orders, 0)
        expected = []
        for item in sorted(example.PRICES):
            own = [order for order in orders if order.item == item]
            total = sum(order.total for order in own)
            expected.append((item, len(own), total, total, sum(order.quantity for order in own)))
        assert rows(shop, by_item) == expected
        zmqnet.export(shop, "shop.db")
        assert rows_in_file("shop.db", by_item) == expected

        since, spent = orders[40].time, collections.Counter()
        for order in orders:
            spent[order.customer] += order.total * (order.time >= since)
        by_customer = "SELECT customer, sum(total) FROM orders WHERE time >= ? GROUP BY customer"
        assert dict(rows(shop, by_customer, since)) == spent
        assert rows(shop, "SELECT _key FROM orders WHERE id = ?", orders[7].id) == [(7,)]


@dataclasses.dataclass
class Sale:
    price: Decimal
    quantity: int
    time: dt.datetime


@dataclasses.dataclass
class Ledger:
    sales: zmqnet.Table[int, Sale] = zmqnet.table()

    @zmqnet.command
    def add(self, sales: list[Sale]) -> None:
        self.sales.update(dict(enumerate(sales, len(self.sales))))


def test_decimals_and_times_sum_and_sort_as_in_python():
    draw = random.Random(2)
    sales = [
        Sale(
            Decimal(draw.randint(-(10**7), 10**8)).scaleb(-draw.choice([0, 2, 2, 3])),
            draw.randint(1, 9),
            dt.datetime(draw.choice([2, 1900, 1969, 2000, 2100, 9998]), 3, 1, tzinfo=UTC)
            + dt.timedelta(seconds=draw.randint(-90_000, 90_000), microseconds=draw.choice([0, 1])),
        )
        for _ in range(5000)
    ]
    for sale in sales:
        sale.time = sale.time.astimezone(zone(seconds=draw.choice([0, 19800, -43200, 3601])))
    prices = [sale.price for sale in sales]
    total, revenue = sum(prices), sum(sale.price * sale.quantity for sale in sales)

    with start(Ledger) as ledger:
        ledger.call(Ledger.add, sales)
        ledger.client.backup("backup")
        ledger.call(Ledger.add, [Sale(Decimal("0.1234567890123456789"), 1, sales[0].time)])
        exact = rows(ledger, "SELECT decimal_sum(json_extract(_json, '$.price')) FROM sales")
        assert exact == [(str(Context(prec=60).add(total, Decimal("0.1234567890123456789"))),)]

    sums = "SELECT sum(price), sum(price * quantity), decimal_sum(price) FROM sales"
    [(found, found_revenue, text)] = rows("backup", sums)
    assert (Decimal(str(found)), Decimal(str(found_revenue))) == (total, revenue)
    assert Decimal(text) == total
    *_, in_binary = itertools.accumulate(map(float, prices))
    assert found != in_binary  # so this data does need decimal sums
    moving = rows("backup", "SELECT sum(price) OVER (ORDER BY _key ROWS 2 PRECEDING) FROM sales")
    assert moving == [(float(sum(prices[max(i - 2, 0) : i + 1])),) for i in range(len(prices))]

    for column in "price", "time":
        order = sorted(range(len(sales)), key=lambda i: getattr(sales[i], column))
        query = f"SELECT _key FROM sales ORDER BY {column}, _key"
        assert rows("backup", query) == [(i,) for i in order]
    assert rows("backup", "SELECT time FROM sales") == [
        (str(sale.time.astimezone(UTC).replace(tzinfo=None)),) for sale in sales
    ]
    below = f"SELECT count(*) FROM sales WHERE price <= {prices[0]} AND price <= ?"
    assert rows("backup", below, prices[0]) == [(sum(p <= prices[0] for p in prices),)]


# ---- numbers that neither an INTEGER nor a REAL preserves ----


@dataclasses.dataclass
class Account:
    balance: Decimal
    fee: Decimal
    inside: dict[str, Decimal | int]


THIRD = Decimal(1) / 3
BALANCES = {
    1: Decimal("10"),
    -(2**70): Decimal("9.5"),
    2**63: THIRD,
    2**63 + 1: Decimal("12345678901234567.89"),
    2**63 + 2: Decimal("12345678901234567.88"),
    10**30: Decimal("-1.0000000000000000000001"),
    20: Decimal("-1"),
    3: Decimal("1E-350"),
}


@dataclasses.dataclass
class Bank:
    total: int = 2**64 + 1
    accounts: zmqnet.Table[int, Account] = zmqnet.table()

    @zmqnet.command
    def fill(self) -> None:
        for key, balance in BALANCES.items():
            inside = {"id": key, "balance": balance, "n": key % 3}
            self.accounts[key] = Account(balance, Decimal("0.1"), inside)


@pytest.fixture
def bank():
    with start(Bank) as service:
        service.call(Bank.fill)
        service.client.backup("backup")
    return "backup"


def exact(found):
    return [tuple(Decimal(str(cell)) for cell in row) for row in found]


def test_long_numbers_are_returned_exactly(bank, caplog):
    expected = sorted(BALANCES.items())
    found = rows(bank, "SELECT _key, balance FROM accounts ORDER BY _key")
    assert exact(found) == expected and {type(key) for key, _ in found} == {int}
    assert (dict(found)[1], dict(found)[2**63]) == (10.0, str(THIRD))
    nested = "SELECT json_extract(inside, '$.id'), json_extract(inside, '$.balance') FROM accounts"
    assert exact(rows(bank, nested)) == expected
    assert exact(rows(bank, "SELECT value FROM _fields WHERE name = 'total'")) == [(2**64 + 1,)]
    assert exact(rows(bank, "SELECT ?, ?", 2**64 + 1, THIRD)) == [(2**64 + 1, THIRD)]
    totals = "SELECT min(balance), max(balance), max(_key), sum(_key), sum(fee) FROM accounts"
    assert exact(rows(bank, totals)) == [
        (min(BALANCES.values()), max(BALANCES.values()), 10**30, sum(BALANCES), Decimal("0.8"))
    ]
    assert not caplog.text
    query = "SELECT _key, balance FROM accounts WHERE balance = ?"
    table = proc.run(env.ZMQNET, "sql", "--backup", bank, query, "12345678901234567.89", cwd=".")
    assert table.out.split()[2:] == [str(2**63 + 1), "12345678901234567.89"]

    zmqnet.export(bank, "bank.db")
    assert exact(rows_in_file("bank.db", "SELECT _key, balance FROM accounts")) == expected
    assert exact(rows_in_file("bank.db", nested)) == expected
    assert rows_in_file("bank.db", "SELECT count(*) FROM _fields") == [(1,)]
    short = "SELECT balance FROM accounts WHERE _key IN (1, 20) AND balance < 11 ORDER BY balance"
    assert rows_in_file("bank.db", short) == [(-1.0,), (10.0,)]


def test_long_numbers_are_compared_as_numbers(bank):
    def keys(clauses, *values):
        return [key for (key,) in rows(bank, f"SELECT _key FROM accounts a {clauses}", *values)]

    def where(test):
        return sorted(key for key, balance in BALANCES.items() if test(key, balance))

    assert keys("ORDER BY balance") == sorted(BALANCES, key=BALANCES.get)
    for condition, values, test in [
        ("balance > 9.6", [], lambda _, b: b > 9.6),
        ("balance IN (10, -1.00)", [], lambda _, b: b in (10, -1)),
        ("balance / 4 = 2.5", [], lambda _, b: b == 10),
        ("? < a.balance", [THIRD], lambda _, b: THIRD < b),
        ("balance BETWEEN ? AND ?", [0, THIRD], lambda _, b: 0 <= b <= THIRD),
        ("_key = ?", [2**63 + 1], lambda k, _: k == 2**63 + 1),
        ("_key >= '9223372036854775809'", [], lambda k, _: k > 2**63),
        ("_key = (SELECT max(_key) FROM accounts)", [], lambda k, _: k == 10**30),
        ("fee < ? AND fee * 4 > ?", [THIRD, THIRD], lambda *_: True),
        ("json_extract(inside, '$.id') = ?", [2**63 + 2], lambda k, _: k == 2**63 + 2),
        ("json_extract(inside, '$.n') > 1", [], lambda k, _: k % 3 > 1),
        ("coalesce(balance, 0) + 0 > 1", [], lambda _, b: b > 1),
        ("coalesce(balance, 0) IS NOT NULL", [], lambda *_: True),
        ("0 + balance > 9.6 AND (0) + balance > 9.6", [], lambda _, b: b > 9.6),
        ("fee + balance > 9.7 AND +balance * 1 > 9.6", [], lambda _, b: b > 9.6),
    ]:
        assert keys(f"WHERE {condition} ORDER BY 1", *values) == where(test), condition
    short = "WHERE _key IN (1, 20) GROUP BY _key HAVING sum(balance) < 11 ORDER BY sum(balance)"
    assert keys(short) == [20, 1]


def test_a_query_fails_instead_of_rounding_or_comparing_text(bank):
    for query in [
        "SELECT 1 FROM accounts GROUP BY fee HAVING max(balance) > 5",
        "SELECT max(a.balance) AS most FROM accounts a GROUP BY _key ORDER BY most",
        'SELECT fee, min("Balance") FROM accounts GROUP BY _key ORDER BY 2 DESC',
        "SELECT sum(balance) FROM accounts GROUP BY _key ORDER BY 1",
        "SELECT 1 FROM accounts WHERE 5 < (coalesce(balance, 0))",
        "SELECT 1 FROM accounts WHERE ifnull(balance, 0) = 10",
        "SELECT 1 FROM accounts ORDER BY CASE WHEN fee THEN balance END",
        "SELECT max(balance, 5) FROM accounts",
        "SELECT 1 FROM (SELECT balance b FROM accounts) WHERE ifnull(b, 0) BETWEEN 1 AND 2",
        "SELECT lag(balance) OVER (ORDER BY _key) > 5 FROM accounts",
        "SELECT (SELECT balance FROM accounts) > 5",
        "SELECT balance FROM accounts UNION SELECT 5 ORDER BY 1",
        "SELECT 1, fee FROM accounts UNION SELECT 2, balance FROM accounts ORDER BY fee",
        "SELECT 1 FROM (SELECT 5 AS n UNION ALL SELECT balance FROM accounts) WHERE n > 9",
        "WITH m(x) AS (SELECT max(balance) FROM accounts) SELECT x > 5 FROM m",
        "SELECT 1 FROM accounts WHERE json_extract(inside, '$.balance') < 1",
        "SELECT max(value) FROM accounts, json_each(inside)",
        "SELECT 1 FROM _fields WHERE value < 1e30",
        "SELECT 1 FROM accounts WHERE _key = 9223372036854775809",
        "SELECT json_extract(_json, '$.inside.id') FROM accounts",
        "SELECT _key % 10 FROM accounts",
        "SELECT 1 & max(a._key) FROM accounts a",
        "SELECT CAST(_key AS INTEGER) FROM accounts",
        "SELECT 1 FROM accounts WHERE +balance > 10",
        "SELECT 1 FROM accounts a WHERE 10 < + +(a.balance)",
    ]:
        with pytest.raises(zmqnet.Error, match="more than 15 digits"):
            pytest.fail(f"{query} returns {rows(bank, query)}")


def test_a_star_does_not_hide_long_numbers(bank):
    union = "SELECT balance FROM accounts UNION ALL SELECT 5"
    stars = "SELECT * FROM accounts UNION ALL SELECT * FROM accounts"
    for query in [
        f"SELECT * FROM ({union}) ORDER BY 1",
        f"SELECT t.* FROM ({union}) t ORDER BY 1",
        f"WITH t AS ({union}) SELECT 0, * FROM t ORDER BY 1, 2",
        "SELECT * FROM (SELECT max(balance) FROM accounts GROUP BY _key) ORDER BY 1",
        "SELECT * FROM (SELECT balance FROM accounts) UNION SELECT 5 ORDER BY 1",
        f"{stars} ORDER BY 1",
        f"{stars} ORDER BY balance",
        f"SELECT * FROM ({stars}) ORDER BY 1",
        f"SELECT 1 FROM ({stars}) WHERE balance > 5",
    ]:
        with pytest.raises(zmqnet.Error, match="more than 15 digits"):
            pytest.fail(f"{query} returns {rows(bank, query)}")
    for query in [
        "SELECT * FROM accounts ORDER BY 1",
        "SELECT * FROM (SELECT _key FROM accounts) ORDER BY 1",
        "SELECT * FROM accounts WHERE _key <= (SELECT max(_key) FROM accounts) ORDER BY 1",
    ]:
        assert [row[0] for row in rows(bank, query)] == sorted(BALANCES), query
    assert len(rows(bank, f"{stars} WHERE balance > 9.6")) == len(BALANCES) + 3


def test_a_whole_decimal_equals_an_integer_of_64_bits():
    numbers = [2**62 + 1, -(2**63), 2**63 - 1, 1234567890123450000, 7]

    @dataclasses.dataclass
    class Wholes:
        ints: zmqnet.Table[int, int] = zmqnet.table()
        short: zmqnet.Table[int, Decimal] = zmqnet.table()
        nested: zmqnet.Table[int, list[Decimal]] = zmqnet.table()

        @zmqnet.command
        def fill(self) -> None:
            for n in numbers:
                self.ints[n] = n
                self.nested[n] = [Decimal(n)]
            self.short[1] = Decimal(1234567890123450000)

    with start(Wholes) as service:
        service.call(Wholes.fill)
        service.client.backup("backup")
    for n in numbers:
        for value in [Decimal(n), Decimal(f"{n}.00"), Decimal(n).normalize()]:
            assert rows("backup", "SELECT _key FROM ints WHERE _value = ?", value) == [(n,)]
    wide = Decimal(2**62 + 1)
    for query, value, expected in [
        ("count(*) FROM ints WHERE _value - 1 = ? - 1", wide, 1),
        ("count(*) FROM ints WHERE _value = ?", Decimal(2**63), 0),
        ("count(*) FROM short WHERE _value = ?", Decimal(1234567890123450000), 1),
        ("count(*) FROM nested WHERE json_extract(_value, '$[0]') = ?", wide, 1),
        ("7 / ?", Decimal(2), 3.5),
        ("7 / ? > 0", wide, 1),
    ]:
        assert rows("backup", f"SELECT {query}", value) == [(expected,)], query


# ---- types, defaults and names ----


class Colour(enum.Enum):
    RED = "red"
    BLUE = "blue"


@dataclasses.dataclass
class Line:
    price: Decimal
    until: dt.datetime | None = None


@dataclasses.dataclass
class Card:
    kind: typing.Literal["card"]
    detail: str


@dataclasses.dataclass
class Cash:
    kind: typing.Literal["cash"]
    detail: Decimal


NOON = dt.datetime(2030, 1, 1, 12, tzinfo=zone(hours=2))
# The type, the value, and what SQL shows.
CELLS = {
    "flag": (bool, True, 1),
    "lowest": (int, -(2**63), -(2**63)),
    "huge": (int, 2**70 + 1, 2**70 + 1),
    "third": (float, 1 / 3, 1 / 3),
    "infinite": (float, float("-inf"), float("-inf")),
    "nan": (Decimal, Decimal("NaN"), "NaN"),
    "whole": (Decimal, Decimal("5E+1"), 50.0),
    "digits": (str, "1.50", "1.50"),
    "text": (str, 'é\0"\\\n\u2028😀', 'é\0"\\\n\u2028😀'),
    "blank": (str, "", ""),
    "data": (bytes, b"\xfb\xff\0", b"\xfb\xff\0"),
    "no_data": (bytes, b"", b""),
    "none": (int | None, None, None),
    "either": (int | str, "7", "7"),
    "colour": (Colour, Colour.BLUE, "blue"),
    "id": (uuid.UUID, uuid.UUID(int=1), str(uuid.UUID(int=1))),
    "day": (dt.date, dt.date(2030, 1, 2), "2030-01-02"),
    "local": (dt.datetime, dt.datetime(2030, 1, 2, 3, 4, 5, 60), "2030-01-02 03:04:05.000060"),
    "clock": (dt.time, dt.time(0, 30, tzinfo=zone(hours=1)), "23:30:00"),
    "long": (dt.timedelta, dt.timedelta(days=400, seconds=3661.5), 400 * 86400 + 3661.5),
    "negative": (dt.timedelta, dt.timedelta(seconds=-0.25), -0.25),
    "lines": (
        list[Line],
        [Line(Decimal("1.10"), NOON)],
        '[{"price":1.10,"until":"2030-01-01 10:00:00"}]',
    ),
    "tag": (dict[str, str], {"$date": "x"}, '{"$date":"x"}'),
}
Cells = dataclasses.make_dataclass("Cells", [(name, cell[0]) for name, cell in CELLS.items()])


@dataclasses.dataclass
class Types:
    count: int = 3
    rates: dict[int, Decimal] = dataclasses.field(default_factory=dict)
    cells: zmqnet.Table[tuple[dt.datetime, bytes], Cells] = zmqnet.table()
    payments: zmqnet.Table[str, Card | Cash] = zmqnet.table()
    anything: zmqnet.Table[int, typing.Any] = zmqnet.table()

    @zmqnet.command
    def fill(self) -> None:
        self.rates[10] = Decimal("0.19")
        self.cells[NOON, b"\0"] = Cells(*(cell[1] for cell in CELLS.values()))
        self.payments.update(a=Card("card", "1.50"), b=Cash("cash", Decimal("1.50")))
        self.anything[2**64 + 1] = {"a": [1]}
        for n in range(20):  # they are due at the same time, so only their serials order them
            zmqnet.enqueue(Types.mail, n)
        zmqnet.set_timer("é", NOON, Types.fill)

    @zmqnet.task()
    def mail(task: zmqnet.Task, n: int) -> None:
        pass


def test_every_type_has_a_column_and_its_exact_json(caplog):
    with start(Types, paused=True) as types:
        for key in "b", "a":
            types.using(key=key).call(Types.fill)
        types.client.backup("backup")
    [row] = zmqnet.sql("backup", "SELECT * FROM cells")
    assert {name: repr(row[name]) for name in CELLS} == {n: repr(c[2]) for n, c in CELLS.items()}
    assert (row["_key1"], row["_key2"]) == ("2030-01-01 10:00:00", b"\0")
    assert json.loads(row["_json"])["huge"] == 2**70 + 1 and "rounded" not in caplog.text
    assert rows("backup", "SELECT detail FROM payments") == [("1.50",), (1.5,)]
    assert rows("backup", "SELECT _key, _value FROM rates") == [(10, 0.19)]
    assert rows("backup", "SELECT _key_json, _value FROM anything") == [
        (str(2**64 + 1), '{"a":[1]}')
    ]
    assert rows("backup", "SELECT value FROM _fields ORDER BY name") == [(3,), ('{"10":0.19}',)]
    assert rows("backup", "SELECT key, code FROM _idempotency_keys") == [("a", 0), ("b", 0)]
    assert rows("backup", "SELECT id, call, state, due FROM _work WHERE kind = 'timer'") == [
        ("timer:é", "fill", "pending", "2030-01-01 10:00:00")
    ]
    for name in CELLS.keys() - {"lines", "tag", "nan"}:
        query = f"SELECT count(*) FROM cells WHERE {name} IS ?"
        assert rows("backup", query, CELLS[name][1]) == [(1,)], name

    zmqnet.export("backup", "all.jsonl")
    with open("all.jsonl", "rb") as file:
        expected = exchange.lines_of(copies.read_backup("backup", "Types").read())
        assert list(file) == [line + b"\n" for line in expected]


def release(item_fields, line_fields):
    Part = dataclasses.make_dataclass("Part", [("n", int), *line_fields])
    Item = dataclasses.make_dataclass("Item", [("parts", list[Part]), *item_fields])

    @dataclasses.dataclass
    class Store:
        items: zmqnet.Table[int, Item] = zmqnet.table()

        @zmqnet.command
        def add(self) -> None:
            self.items[len(self.items)] = Item([Part(1)])

    return Store


@dataclasses.dataclass
class Baskets:
    prices: zmqnet.Table[int, list[Decimal]] = zmqnet.table()

    @zmqnet.command
    def fill(self) -> None:
        self.prices[1] = [Decimal("7"), Decimal("0.5")]


def test_a_nested_whole_decimal_is_not_divided_as_an_integer():
    with start(Baskets) as baskets:
        baskets.call(Baskets.fill)
        query = "SELECT value / 2 FROM prices, json_each(_value)"
        assert rows(baskets, query) == [(3.5,), (0.25,)]


def test_absent_fields_get_the_defaults_with_which_they_were_added():
    first = release([], [])
    second = release([("fee", Decimal, Decimal("2.5"))], [("unit", str, "kg")])
    for cls in first, second:
        with start(cls) as store:
            store.call(cls.add)
            found = rows(store, "SELECT * FROM items")
    parts = '[{"n":1,"unit":"kg"}]'
    assert found == [
        (0, parts, 2.5, "0", '{"parts":[{"n":1}]}'),
        (1, parts, 2.5, "1", f'{{"parts":{parts},"fee":"2.5"}}'),
    ]


def test_an_export_says_which_idempotency_keys_are_older_than_a_migration():
    def till(since):
        @dataclasses.dataclass
        class Till:
            total: int = 0

            @zmqnet.command(since=since)
            def add(self) -> None:
                self.total += 1

            if since:
                cents = zmqnet.migration(since)(lambda data: None)

        return Till

    for key, cls in ("old", till(None)), ("new", till(2)):
        with start(cls) as service:
            service.using(key=key).call(cls.add)
            exported = proc.run(env.ZMQNET, "--data", "data", "export", "-", cwd=os.getcwd()).jsons
    keys = {line["key"]: line.get("version") for line in exported if "hashes" in line}
    assert (exported[0]["version"], keys) == (2, {"old": 1, "new": None})


def test_hostile_names_never_hide_other_data(caplog):
    def stored_as(names, cls):
        return [(f"f{i}", typing.Annotated[cls, zmqnet.StoredAs(n)]) for i, n in enumerate(names)]

    columns = {"a": "a", "A": "A_3", "a_2": "a_2", "_KEY": "_KEY_2", "_json": "_json_2"}
    columns |= {name: name for name in ("select", "rowid", 'x"); DROP TABLE t; --', "é", "É")}
    tables = {"t": "t", "T": "T_2", "_work": "_work_2", "sqlite_master": "_sqlite_master"}
    tables |= {"a\0b\x1b": "a?b?", '"; --': '"; --'}
    Row = dataclasses.make_dataclass("Row", stored_as(columns, int))

    def fill(self) -> None:
        for i in range(len(tables)):
            getattr(self, f"f{i}")[i] = Row(*range(len(columns)))

    fields = [(*field, zmqnet.table()) for field in stored_as(tables, zmqnet.Table[int, Row])]
    Names = dataclasses.make_dataclass("Names", fields, namespace={"fill": zmqnet.command(fill)})
    with start(Names) as names:
        names.call(Names.fill)
        for i, table in enumerate(tables.values()):
            [row] = zmqnet.sql(names, 'SELECT * FROM "{}"'.format(table.replace('"', '""')))
            assert list(row.items())[:-2] == [("_key", i), *zip(columns.values(), range(99))]
    assert "T is the table T_2" in caplog.text and "field A of t is the column A_3" in caplog.text


def test_errors_and_timeouts_become_exceptions():
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT max(i) FROM n"
    with start(Ledger) as ledger:
        with pytest.raises(zmqnet.Error, match="no such table: typo. To list") as raised:
            zmqnet.sql(ledger, "SELECT * FROM typo")
        assert raised.value.name == "EINVAL"
        with pytest.raises(zmqnet.Unknown):
            zmqnet.sql(ledger, endless, timeout=0.2)
        with pytest.raises(TypeError):
            zmqnet.sql(ledger, "SELECT ?", [1])
        large = "é\0\n" * (1 << 20)
        assert rows(ledger, f"SELECT ?, ? -- {'x' * (1 << 20)}", large, large.encode()) == [
            (large, large.encode())
        ]
        assert rows(ledger, "-- a comment\nSELECT ?, ?, ?", "--json", "1", -1) == [
            ("--json", "1", -1)
        ]
    with pytest.raises(zmqnet.NeverSent):
        zmqnet.export(ledger, "file")
    assert not os.path.exists("file")


# Stands in for the command. It fills both of its outputs before it reads, or ends without reading.
COMMAND = f"""#!{sys.executable}
import json, sys
if "--backup=early" in sys.argv:
    sys.exit("it has ended early")
print("x" * (1 << 20), file=sys.stderr, flush=True)
print(json.dumps({{"row": {{"text": "x" * (1 << 20)}}}}), flush=True)
print(json.dumps({{"row": {{"text": " ".join(sys.argv)}}}}))
print(json.dumps({{"row": {{"text": json.load(sys.stdin)[1][:6]}}}}))
print(json.dumps({{"ok": True, "warnings": []}}))
"""
CALLERS = {
    "python": """
import zmqnet
ask = lambda source: zmqnet.sql(source, "SELECT 'secret', ?", "secret" * (1 << 20))
print(*[row["text"] for row in ask("late")[1:]], sep="\\n")
try:
    ask("early")
except zmqnet.Error as error:
    print(error)
""",
    "node": """
import { sql } from "zmqnet";
const ask = (source) => sql(source, "SELECT 'secret', ?", ["secret".repeat(1 << 20)]);
for (const row of (await ask("late")).slice(1)) console.log(row.text);
await ask("early").catch((error) => console.log(error.message));
""",
}


@pytest.mark.parametrize("language", CALLERS)
def test_a_query_and_its_values_go_through_a_pipe(tmp_path, language):
    (tmp_path / "zmqnet").write_text(COMMAND)
    (tmp_path / "zmqnet").chmod(0o700)
    command, directory = [sys.executable, "-P", "-c"], tmp_path
    if language == "node":
        command, directory = ["node", "--input-type=module", "-e"], nodejs.tree()
    variables = python.ENVIRONMENT | {"PATH": f"{tmp_path}{os.pathsep}{PATH}"}
    done = proc.run(*command, CALLERS[language], cwd=directory, extra_env=variables, seconds=90)
    assert done.code == 0, done
    arguments, value, error = done.out.splitlines()
    assert " sql " in arguments and "secret" not in arguments and value == "secret"
    assert "has ended with the code 1. it has ended early" in error


def test_the_columns_of_a_service_in_nodejs_are_inferred():
    variables = {name: os.environ[name] for name in ("PATH", "TMPDIR")}
    done = proc.run("node", nodejs.program("sql_of_a_service.mjs"), extra_env=variables, seconds=90)
    assert (done.code, done.out) == (0, "done\n"), done


# ---- a large service ----

LARGE_ROWS = 60_000  # of 1 KB
MEMORY_MAX = 24 << 20


@dataclasses.dataclass
class Large:
    texts: zmqnet.Table[int, str] = zmqnet.table()

    @zmqnet.command
    def fill(self) -> None:
        self.texts.update({len(self.texts) + i: "x" * 1000 for i in range(1000)})


def test_a_large_export_streams_shows_its_progress_and_survives_signals():
    with start(Large) as large:
        for _ in range(LARGE_ROWS // 1000):
            large.call(Large.fill)
        large.client.backup("backup")

    limited = "prlimit", f"--data={MEMORY_MAX}", env.ZMQNET, "--backup", "backup"
    for args in (
        ["export", "out.db"],
        ["export", "out.jsonl"],
        ["sql", "SELECT * FROM texts ORDER BY -_key"],
    ):
        done = proc.run(*limited, *args, seconds=60)
        assert done.code == 0 and done.err.count(" records (") == 3, (done.code, done.err)
    assert len(done.out.splitlines()) == 1 + LARGE_ROWS
    assert rows_in_file("out.db", "SELECT count(*) FROM texts") == [(LARGE_ROWS,)]

    # Standard error is a full pipe, so the command stops at its first report of progress.
    os.mkdir("out")
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        reader, writer = os.pipe2(os.O_NONBLOCK)
        os.write(writer, bytes(1 << 20))
        os.set_blocking(writer, True)
        command = ["env", "--default-signal", env.ZMQNET, "export", "--backup", "backup", "out/db"]
        with subprocess.Popen(command, stderr=writer) as process:
            try:
                wait_until(lambda: os.listdir("out"), 60, "the temporary file exists")
            finally:
                process.send_signal(number)
        os.close(reader), os.close(writer)
        assert (process.returncode, os.listdir("out")) == (128 + number, [])
