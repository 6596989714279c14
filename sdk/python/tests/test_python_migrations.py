# SPDX-License-Identifier: MIT
"""Migrations in a sandbox: what they see and may do, their validation, `since`, and the tools that try them."""

import datetime
import json
import re
import sys
import textwrap

import pytest
from test_python_sandbox import define, do, look, put_row, records, row_release, rows, send

from support import python

zmqnet = python.import_package()

from zmqnet import Failed, Refused  # noqa: E402
from zmqnet.service import layout  # noqa: E402
from zmqnet.testing import Sandbox, check_upgrades  # noqa: E402


def migration(code, version=2):
    """For the argument `more` of row_release(). In `code`, `t` is the table."""
    body = textwrap.indent(textwrap.dedent(code), "  ")
    table = "  t = data.table('t')\n" if re.search(r"\bt[.[)]", code) else ""
    return f"\n @zmqnet.migration({version})\n def to_{version}(data):\n{table}{body}\n"


def data_of(sandbox):
    return {key: value for key, value in records(sandbox).items() if key[:1] in b"fti"}


def fields_of(sandbox):
    return json.loads(records(sandbox)[layout.SCHEMA])["fields"]


def priced(more=""):
    sandbox = Sandbox(row_release("name: str; price: str = '0'", more))
    put_row(sandbox, 0, "tea", "1.5"), put_row(sandbox, 1, "rum", "n/a")
    return sandbox


CENTS = "t.update(lambda row: dict(row, price=round(100 * float(row['price']%s))))"
CORRECT_CENTS = migration(CENTS % ".replace('n/a', '9')")


@pytest.mark.quick
def test_a_migration_that_raises_changes_nothing_and_its_correction_runs_once():
    old = priced("i = zmqnet.index(t, lambda r: r.price)")
    before = data_of(old)
    with pytest.raises(Failed, match=r"migration 2.*to_2 at t\[1\]: ValueError: .*'n/a'") as failed:
        old.upgrade(row_release("name: str; price: int", migration(CENTS % "")))
    assert data_of(old) == before and type(failed.value.__cause__) is ValueError
    assert rows(old) == {0: ("tea", "1.5"), 1: ("rum", "n/a")}

    corrected = row_release(
        "name: str; price: int", "i = zmqnet.index(t, lambda r: -r.price)" + CORRECT_CENTS
    )
    new = old.upgrade(corrected).upgrade(corrected)
    assert look(new, lambda s: [row.price for row in s.i.range()]) == [900, 150]
    with pytest.raises(zmqnet.Error, match="version 2"):
        new.upgrade(row_release("name: str; price: str = '0'"))
    with pytest.raises(Refused, match="version 2"):
        do(old, lambda s: s.t.clear())


def numbered(*versions):
    code = "data.fields['ran'] = [*data.fields.get('ran', ()), %d]"
    migrations = "".join(migration(code % version, version) for version in versions)
    return define("class S:\n ran: list[int] = field(default_factory=list)" + migrations)


def test_migrations_run_in_order_but_not_in_a_new_service():
    upgraded = Sandbox(numbered()).upgrade(numbered(3, 2)).upgrade(numbered(3, 4))
    assert look(upgraded, lambda s: s.ran) == [2, 3, 4]
    assert look(Sandbox(numbered(2, 3)), lambda s: s.ran) == []
    with pytest.raises(zmqnet.Error, match="version 1"):
        Sandbox(numbered()).upgrade(numbered(3))


def test_a_migration_sees_exactly_what_is_stored_and_unchanged_rows_keep_their_bytes():
    old = Sandbox(row_release("a: int; f: float; gone: str = ''", "n: int = 0\n m: int = 0"))
    put_row(old, 0, 2**80, 1e-7, "kept")
    do(old, lambda s: setattr(s, "m", 1))
    for row in "a: int; f: float", "a: int; f: float; b: int = 3":
        old = old.upgrade(row_release(row, "n: int = 0\n m: int = 0"))
    code = """
        assert dict(t) == {0: dict(a=2**80, f=1e-7, gone="kept")} and dict(data.fields) == dict(m=1)
        t.update(lambda row: row)
    """
    before = data_of(old)
    new = old.upgrade(row_release("a: int; f: float; b: int = 3", migration(code)))
    assert data_of(new) == before

    # What remains keeps its name and its type, and what never had data is forgotten.
    assert list(fields_of(new)) == ["t", "m"]
    with pytest.raises(zmqnet.Error, match="gone is stored as string"):
        new.upgrade(row_release("a: int; f: float; gone: int = 0", migration("pass")))
    assert (
        rows(new.upgrade(row_release("a: int; f: float; gone: str = ''", migration("pass"))))[0][2]
        == "kept"
    )


@pytest.mark.parametrize(
    "code, why",
    [
        ("t.update(lambda row: None)", r"t\[0\].*must return the row"),
        ("t[0] = dict(name=decimal.Decimal(1))", r"t\[0\]\['name'\] is Decimal.*not plain JSON"),
        ("t[0] = dict(name=math.nan)", "not plain JSON"),
        ("t[0] = {1: 2}", "key that is not a str"),
        ("t[0] = dict(name='x' * 2**20)", "1 MiB"),
        ("t[0] = dict(name=1)", r"t\[0\].name must be str"),
        ("t[0] = dict(price='1')", r"t\[0\].name is missing"),
        ("t['0'] = dict(name='')", r't\["0"\] has a key that must be int'),
        ("t[7] = dict(name='tea')", "name must be unique"),
        ("data.fields['n'] = 'x'", "n must be int"),
        ("data.fields['t'] = []", "t is a table, but also an ordinary field"),
        ("data.create_table('n'); data.table('n')[1] = 1", "n is an ordinary field, but also a"),
        ("data.create_table('t', key=bytes)", "encoded in another way"),
        ("data.table('u')[1] = 1; data.rename_table('t', 'u')", "the table u has rows"),
        ("zmqnet.context()", "only while a service runs a call"),
        ("sys.exit()", "SystemExit"),
        ("return {}", "has returned a value"),
    ],
)
def test_a_mistake_in_a_migration_is_named(code, why):
    old, more = priced(), "n: int = 0\n i = zmqnet.index(t, lambda r: r.name, unique=True)"
    before = data_of(old)
    with pytest.raises(Failed, match=why):
        old.upgrade(row_release("name: str; price: str = '0'", more + migration(code)))
    assert data_of(old) == before and len(rows(old)) == 2


def test_a_loop_visits_only_the_rows_that_existed_when_it_began():
    code = """
        for key, row in t.items():
            t[2 * key + 2] = t.pop(key)
        t.delete_where(lambda row: row["name"] == "tea")
    """
    new = priced().upgrade(row_release("name: str; price: str = '0'", migration(code)))
    assert rows(new) == {4: ("rum", "n/a")}


def test_the_type_of_a_key_changes_through_another_table():
    code = """
        data.create_table("new", key=tuple[datetime.datetime, int])
        for key, row in t.items():
            data.table("new")[f"2030-01-01T00:00:00+0{key}:00", key] = row
        data.drop_table("t")
        data.rename_table("new", "t")
    """
    table = "t: Table[tuple[datetime.datetime, int], R] = zmqnet.table()"
    later = migration("t['2029-01-01T00:00:00Z', 5] = dict(name='jam')", 3)
    row = "name: str; price: str = '0'"
    second, third = (row_release(row, migration(code) + more, table) for more in ("", later))
    stepwise, skipping = priced().upgrade(second).upgrade(third), priced().upgrade(third)
    assert [row[0] for row in rows(skipping).values()] == ["jam", "rum", "tea"]
    assert data_of(stepwise) == data_of(skipping)
    forgetful = migration(
        code.replace('data.create_table("new", key=tuple[datetime.datetime, int])', "pass")
    )
    with pytest.raises(Failed, match="not encoded as tuple.*create_table"):
        priced().upgrade(row_release(row, forgetful, table))


def test_what_a_skipped_release_has_added_reads_as_empty():
    code = """
        assert not data.table("u") and "n" not in data.fields
        data.rename_table("u", "v")
        data.drop_table("w")
        data.create_table("v", key=int)
        data.table("v")[1] = 2
    """
    last = row_release(
        "name: str; price: str = '0'", "v: Table[int, int] = zmqnet.table()" + migration(code)
    )
    between = row_release(
        "name: str; price: str = '0'", "n: int = 0\n u: Table[int, int] = zmqnet.table()"
    )
    stepwise, skipping = priced().upgrade(between).upgrade(last), priced().upgrade(last)
    assert data_of(stepwise) == data_of(skipping) and fields_of(stepwise) == fields_of(skipping)


def test_a_migration_must_fill_a_field_whose_default_changes():
    old = priced().upgrade(row_release("name: str; price: str = '0'; on: bool = False"))
    row = "name: str; price: str = '0'; on: bool = True"
    with pytest.raises(Failed, match=r"t\[0\].on is not stored.* from false to true"):
        old.upgrade(row_release(row, migration("pass")))
    new = old.upgrade(row_release(row, migration("t.update(lambda row: {'on': False, **row})")))
    assert rows(new)[0] == ("tea", "1.5", False)


@pytest.mark.parametrize("is_written", [True, False])
def test_a_later_release_may_reuse_the_name_of_a_field_that_a_migration_has_deleted(is_written):
    old = Sandbox(define("class S:\n keep: int = 0\n limit: int = 5"))
    if is_written:
        do(old, lambda s: setattr(s, "limit", 7))
    deletes = migration("data.fields.pop('limit', None)")
    new = old.upgrade(define("class S:\n keep: int = 0\n limit: str = 'none'" + deletes))
    assert look(new, lambda s: s.limit) == "none"


PLAIN = "name: str; price: str = '0'"
BASIC, PRO = (f"{PLAIN}; tier: str = '{tier}'" for tier in ("basic", "pro"))
COPY = "for key, row in data.table('%s').items(): data.table('%s')[str(key)] = dict(FILL, **row)\n"


@pytest.mark.parametrize(
    "name, code",
    [
        ("t", COPY % ("t", "u") + "data.drop_table('t'); data.rename_table('u', 't')"),
        ("t", "data.rename_table('t', 'u')\n" + COPY % ("u", "t") + "data.drop_table('u')"),
        ("u", COPY % ("t", "u") + "data.drop_table('t')"),
        ("u", COPY % ("t", "u") + "t.clear()"),
        ("u", COPY % ("t", "u")),
    ],
)
def test_copied_rows_keep_the_defaults_of_their_old_table(name, code):
    def upgraded(row, fill="{}"):
        table = f"{name}: Table[str, R] = zmqnet.table()"
        new = row_release(row, migration(code.replace("FILL", fill)), table)
        return priced().upgrade(row_release(BASIC)).upgrade(new)

    with pytest.raises(Failed, match=r'\["0"\].tier is not stored.* from "basic" to "pro"'):
        upgraded(PRO)
    for new in upgraded(BASIC), upgraded(PRO, "dict(tier='basic')"):
        assert look(new, lambda s: getattr(s, name)["0"].tier) == "basic"


# ---- stored work, and calls ----

REFUNDS = """
class S:
 paid: list[int] = field(default_factory=list)

 @zmqnet.command(since={since})
 def {name}(self, amount: int) -> int:
  self.paid.append(amount)
  return amount

 @zmqnet.query(since={since})
 def total(self) -> int:
  return sum(self.paid)
"""


def refunds(code=None, name="refund", since=None):
    return define(REFUNDS.format(name=name, since=since) + (migration(code) if code else ""))


def with_timers():
    sandbox = Sandbox(cls := refunds())
    do(sandbox, lambda _: [zmqnet.set_timer(str(n), n, cls.refund, n) for n in (1, 2, 3)])
    return sandbox


def test_an_async_test_deletes_no_row():
    code = "async def test(row): return False\nt.delete_where(test)"
    with pytest.raises(Failed, match="cannot wait"):
        priced().upgrade(row_release("name: str; price: str = '0'", migration(code)))


def test_a_migration_converts_discards_and_renames_stored_work():
    code = """
        data.work("refund").discard(lambda args: args["amount"] == 2)
        data.work("refund").update(lambda args: dict(amount=100 * args["amount"]))
        data.work("refund").set_timer("4", 4, dict(amount=400))
        data.work("refund").rename("repay")
    """
    new = with_timers().upgrade(refunds(code, "repay", since=2))
    assert [(item["id"], item["call"]) for item in new.work()] == [
        (f"timer:{n}", "repay") for n in (1, 3, 4)
    ]
    new.advance(datetime.timedelta(seconds=4))
    assert look(new, lambda s: s.paid) == [100, 300, 400]


@pytest.mark.parametrize(
    "code, options, why",
    [
        ("pass", dict(since=2), "refund"),
        ("pass", dict(name="repay"), "refund"),
        ("data.work('refund').discard(lambda args: args['amount'] == 2)", dict(since=2), "older"),
        ("data.work('refund').rename('repay')", dict(name="repay", since=2), "older"),
        ("data.work('refund').discard(lambda args: (x for x in ()))", {}, "True or False"),
        ("data.work('refund').update(lambda args: None)", {}, "must return the arguments"),
        (
            "data.work('refund').update(lambda args: {})",
            {},
            "timer:1 could not run: refund.amount is missing",
        ),
    ],
)
def test_stored_work_that_the_release_would_misread_fails_the_migration(code, options, why):
    old = with_timers()
    with pytest.raises(Failed, match=why):
        old.upgrade(refunds(code, **options))
    old.advance(3)
    assert look(old, lambda s: s.paid) == [1, 2, 3]


def test_a_call_is_refused_if_its_caller_means_something_else(tmp_path):
    old = Sandbox(old_class := refunds())
    assert old.using(key="k").call(old_class.refund, 1) == 1
    call = {"call": "refund", "args": {"amount": 1}}
    code, text = send(old, {**call, "version": 2, "since": 2})
    assert code == 501 and "the data still has version 1" in text
    assert send(old, {**call, "version": 2}) == (0, "1")

    new = old.upgrade(new_class := refunds("pass", since=2))
    code, text = send(new, call)
    assert code == 501 and "Upgrade the caller" in text
    assert new._send(b'{"call":"total"}', False, 0)[0] == 501
    assert send(new, {**call, "version": -1})[0] == 400
    assert (new.call(new_class.refund, 100), new.call(new_class.total)) == (100, 102)

    new.save(tmp_path / "saved.json")
    loaded = zmqnet.service.backups.read_source(tmp_path / "saved.json", "S")
    for sandbox in new, Sandbox._on(loaded, new_class):
        with pytest.raises(Refused) as refused:
            sandbox.using(key="k").call(new_class.refund, 1)
        assert refused.value.code == 410


# ---- check_upgrades() and rehearse() ----


def test_check_upgrades_names_the_problem_of_each_release(tmp_path):
    row = "name: str; price: int"
    with pytest.raises(AssertionError, match="no saved release"):
        check_upgrades(row_release(row), tmp_path / "releases")
    priced().save(tmp_path / "releases/1.json")
    noted = priced().upgrade(row_release("name: str; price: str = '0'; note: str = ''"))
    put_row(noted, 1, "rum", "2", "strong")
    noted.save(tmp_path / "releases/2.json")

    def problems(cls, **options):
        with pytest.raises(AssertionError) as error:
            check_upgrades(cls, tmp_path / "releases", **options)
        return [
            line.removeprefix(f"{tmp_path}/releases/") for line in str(error.value).splitlines()[1:]
        ]

    assert ["price is stored as string" in line for line in problems(row_release(row))] == [
        True
    ] * 2
    failed, unknown = problems(row_release(row, migration(CENTS % "")))
    assert failed.startswith("1.json") and "ValueError" in failed
    assert unknown.startswith("2.json: S.t[].note is stored, but the class does not have it")
    check_upgrades(row_release(row, CORRECT_CENTS), tmp_path / "releases", unused=["S.t[].note"])


@pytest.mark.parametrize("more", ["", migration("pass")], ids=["additive", "migration"])
def test_check_upgrades_finds_a_default_that_only_a_skipped_release_had(tmp_path, more):
    row = "name: str; price: str = '0'; on: "
    priced().save(tmp_path / "1.json")
    Sandbox(row_release(row + "bool = False")).save(tmp_path / "2.json")
    with pytest.raises(AssertionError, match=r"1.json: .* 2.json, .*S.t\[\].on has changed"):
        check_upgrades(row_release(row + "bool = True", more), tmp_path)
    check_upgrades(row_release(row + "Annotated[bool, IfAbsent(False)] = True", more), tmp_path)


@pytest.mark.parametrize("before", ["", migration("pass")], ids=["same version", "later version"])
def test_check_upgrades_migrates_old_rows_that_have_passed_through_a_later_release(
    tmp_path, before
):
    def renaming(code):
        rename = migration(f"{code}; data.rename_table('t', 'u')", 3 if before else 2)
        return row_release(PRO, before + rename, "u: Table[int, R] = zmqnet.table()")

    priced().save(tmp_path / "1.json")
    Sandbox(row_release(BASIC, before)).save(tmp_path / "2.json")
    with pytest.raises(AssertionError, match=r'1.json: by way of 2.json, .*from "basic" to "pro"'):
        check_upgrades(renaming("pass"), tmp_path)
    check_upgrades(renaming("t.update(lambda row: {'tier': 'basic', **row})"), tmp_path)


@pytest.mark.parametrize("more", ["", migration("pass")])
def test_a_rehearsal_reports_a_table_that_the_release_lacks(tmp_path, more, caplog):
    priced("n: int = 0").save(path := tmp_path / "1.json")
    cls = define("class S:\n n: int = 0" + more)
    result = zmqnet.rehearse(cls, path)
    assert "S.t is stored" in result.problems[0] and "can read all" not in str(result)
    assert ("the table t has rows" in caplog.text) == (result.to_version == 2)
    assert not zmqnet.rehearse(cls, path, unused=["S.t"]).problems


def paying(card, bank="", more=""):
    """The records are nested in a list, a union and an ordinary field."""
    source = f"@dataclass\nclass Card:\n kind: typing.Literal['card'] = 'card'; {card}\n"
    source += f"@dataclass\nclass Bank:\n kind: typing.Literal['bank'] = 'bank'; {bank}\n"
    union = "Card | Bank" if bank else "Card"
    return define(f"{source}class S:\n paid: list[{union}] = field(default_factory=list)\n {more}")


def test_an_undeclared_rename_in_a_nested_record_is_refused():
    sandbox = Sandbox(paying("note: str = ''"))
    do(sandbox, lambda s: s.paid.append(sys.modules["release"].Card(note="gift")))
    sandbox = sandbox.upgrade(paying("note: str = ''", "iban: str = ''"))  # a record without note
    for more in "", migration("pass").replace("t = data.table('t')", "pass"):
        with pytest.raises(zmqnet.Error, match=r'S.paid\[\].memo is new.*Removed\("paid\[\].note"'):
            sandbox.upgrade(paying("memo: str = ''", "iban: str = ''; note: str = ''", more))
    sandbox = sandbox.upgrade(paying("pass", "iban: str = ''; bic: str = ''"))
    assert look(sandbox.upgrade(paying("note: str = ''")), lambda s: s.paid[0].note) == "gift"


def test_copied_rows_may_keep_a_removed_field_but_not_a_renamed_one():
    copy = migration("for key, row in t.items(): data.table('u')[key] = row\ndata.drop_table('t')")

    def copying(row):
        return row_release(row, copy, "u: Table[int, R] = zmqnet.table()")

    sandbox = priced()
    with pytest.raises(Failed, match=r"S.u\[\].cost is new, and this release lacks S.u\[\].price"):
        sandbox.upgrade(copying("name: str; cost: str = '0'"))
    sandbox = sandbox.upgrade(row_release("name: str"))
    assert look(sandbox.upgrade(copying("name: str; cost: str = '0'")), lambda s: len(s.u)) == 2


def test_a_rehearsal_reports_the_costs_and_applies_the_size_limit(tmp_path):
    priced().save(path := tmp_path / "1.json")
    grow = migration("t.update(lambda row: dict(row, name='x' * 100_000))")
    cls = row_release("name: str; price: str = '0'", grow)
    result = zmqnet.rehearse(cls, path)
    assert (result.from_version, result.to_version, result.migrations) == (1, 2, {2: "to_2"})
    assert result.bytes_before < 200_000 < result.bytes_after and not result.problems
    with pytest.raises(Failed, match="the deploy would fail.*would grow.*limit is 100000 bytes"):
        zmqnet.rehearse(cls, path, records_bytes_max=100_000)
    shrink = migration("t.update(lambda row: dict(row, name=''))", 3)
    with pytest.raises(Failed, match="the deploy would fail.*far more than their limit"):
        zmqnet.rehearse(row_release(PLAIN, grow + shrink), path, records_bytes_max=20_000)
    indexed = row_release(PLAIN, "i = zmqnet.index(t, lambda r: r.price)")
    full = zmqnet.rehearse(indexed, path, records_bytes_max=2 * result.bytes_before)
    limit = full.bytes_after - 1  # a new index may exceed it, so that a release can purge the store
    assert not zmqnet.rehearse(indexed, path, records_bytes_max=limit).problems
    with pytest.raises(Failed, match="the deploy would fail.*ValueError"):
        zmqnet.rehearse(row_release("name: str; price: int", migration(CENTS % "")), path)
