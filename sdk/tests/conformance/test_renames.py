# SPDX-License-Identifier: MIT
"""A rename that a release does not declare would hide data, so that release is refused."""

import json

import pytest

from support.wait import wait_until

from .harness import CallError, Driver, op

pytestmark = pytest.mark.limit(120)


def shop(*names, row=("note",), **more):
    """The names that begin with "last" are ordinary fields, and the others are tables. The fields
    in `row` have defaults, because Node.js knows no other fields of a row."""
    table = {
        "key": "int",
        "row": {"n": "int"} | dict.fromkeys(row, "str"),
        "defaults": dict.fromkeys(row, ""),
    }
    return {
        "tables": {name: table for name in ("stock", *names) if not name.startswith("last")},
        "fields": {name: ["int", 0] for name in names if name.startswith("last")},
        **more,
    }


OLD = shop("last_id", "orders")
FILL = op.do(op.assign(op.state(), "last_id", 7), op.set("orders", 1, {"n": 1, "note": "rush"}))
DATA = op.list(op.field(op.state(), "last_id"), op.get("orders", 1))
FILLED = [7, {"n": 1, "note": "rush"}]
# By the name whose data each release would hide.
RENAMED = {
    "last_id": shop("last_order", "orders"),
    "orders": shop("last_id", "sales"),
    "orders[].note": shop("last_id", "orders", row=["remark"]),
}
SALES = RENAMED["orders"]


def filled(driver):
    driver.command(FILL)
    return driver


def refusal(call, *args, **members):
    with pytest.raises(CallError, match="is new, and") as raised:
        call(*args, **members)
    return raised.value.text


def test_an_undeclared_rename_is_refused_with_both_remedies(driver):
    filled(driver.sandbox(OLD))
    for hidden, release in RENAMED.items():
        text = refusal(driver.sandbox, release)
        old = hidden.rpartition(".")[2]
        new = {"last_id": "last_order", "orders": "sales", "note": "remark"}[old]
        python = f'{new}: Annotated[..., zmqnet.StoredAs("{old}")]', f'zmqnet.Removed("{hidden}")'
        node = f'storedAs: {{ {new}: "{old}" }}', f'removed: ["{hidden}"]'
        assert all(code in text for code in (python if driver.language == "python" else node)), text
        assert driver.query(DATA) == FILLED
    refusal(driver.sandbox, shop("orders", "ids"))  # a field has become a table
    assert driver.sandbox(SALES | {"stored_as": {"sales": "orders"}}).query(op.size("sales")) == 1


def test_a_name_without_data_may_be_replaced(driver):
    driver.sandbox(OLD).sandbox(shop("last_order", "sales", row=["remark"]))
    driver.command(op.set("stock", 1, {"n": 1, "remark": '"tag":'}))
    driver.sandbox(shop(row=["remark", "tag"])).sandbox(shop(row=["remark", "label"]))


def test_a_removal_and_a_later_addition_need_no_declaration(driver):
    filled(driver.sandbox(OLD))
    driver.sandbox(shop("orders", row=[])).sandbox(shop("orders", "last_order", row=["remark"]))
    assert driver.sandbox(OLD).query(DATA) == FILLED
    refusal(driver.sandbox, shop("orders", "last_sale"))  # the rollback has declared it again


def test_a_declared_removal_keeps_the_data_for_a_rollback(driver):
    filled(driver.sandbox(OLD))
    new = shop("orders", "sales", row=["remark"], removed=["last_id", "orders[].note"])
    refusal(driver.sandbox, new | {"removed": ["last_id", "stock[].note"]})
    driver.sandbox(new).command(op.set("sales", 1, {"n": 2, "remark": "paid"}))
    for _ in range(2):
        assert driver.sandbox(OLD).query(DATA) == FILLED
        assert driver.sandbox(new).query(op.size("sales")) == 1
    driver.sandbox({"tables": {}, "fields": {"x": ["int", 0]}, "removed": ["orders", "sales"]})
    with pytest.raises(CallError, match=r"TypeError: .*declares orders as removed, but"):
        driver.sandbox(OLD | {"removed": ["orders"]})


def test_the_result_of_a_migration_is_checked(driver):
    def migrating(release, *moves):
        return release | {"version": 2, "moves": moves}

    filled(driver.sandbox(OLD))
    for release in RENAMED.values():
        assert "Nothing was changed" in refusal(driver.sandbox, migrating(release))
    assert "sails" in refusal(driver.sandbox, migrating(SALES, ["table", "orders", "sails"]))
    with pytest.raises(CallError, match="last_odrer"):
        driver.sandbox(migrating(RENAMED["last_id"], ["field", "last_id", "last_odrer"]))
    everything = shop("last_order", "sales", row=["remark"])
    moves = ["table", "orders", "sales"], ["field", "last_id", "last_order"]
    assert "sales[].note" in refusal(driver.sandbox, migrating(everything, *moves))
    assert driver.query(DATA) == FILLED

    driver.sandbox(migrating(everything, *moves, ["row", "note", "remark", "sales"]))
    assert driver.query(op.get("sales", 1)) == {"n": 1, "remark": "rush"}
    refusal(driver.sandbox, migrating(shop("last_sale", "sales", row=["remark"])))


def test_a_migration_accepts_earlier_and_declared_removals(driver):
    filled(driver.sandbox(OLD)).sandbox(shop("last_id", "orders", row=[]))
    moves = [["table", "orders", "sales"]]
    new = shop("sales", row=["remark"], version=2, moves=moves, removed=["last_id"])
    assert driver.sandbox(new).query(op.size("sales")) == 1


@pytest.mark.parametrize("version", [1, 2])
def test_the_tools_agree_with_a_deploy(mesh, driver, version):
    filled(driver.sandbox(OLD)).ask("save", path="releases/1.json")
    driver.sandbox(shop("last_id")).ask("save", path="later/2.json")
    new = SALES | {"version": version}
    refusal(driver.ask, "check_upgrades", service=new, directory="releases")
    refusal(driver.ask, "rehearse", service=new, source="releases/1.json")
    problems = driver.ask("rehearse", service=new, source="later/2.json")["problems"]
    assert len(problems) == 1 and "Suite.orders is stored, but" in problems[0]

    new["removed"] = ["orders"]
    driver.ask("check_upgrades", service=new, directory="releases")
    assert driver.ask("rehearse", service=new, source="releases/1.json")["problems"] == []

    # 0.5.0 has not stored which of its names the last release declares.
    header, *lines = (mesh.dir / "later/2.json").read_text().splitlines()
    header = {name: value for name, value in json.loads(header).items() if name != "declared"}
    (mesh.dir / "older.json").write_text("\n".join([json.dumps(header), *lines, ""]))
    driver.ask("rehearse", service=SALES | {"version": version}, source="older.json")


def test_a_worker_is_refused_before_it_takes_the_replica(mesh, language):
    def start(service, **options):
        return Driver(mesh, language).start(service, **options)

    running = filled(start(OLD).ready())
    running.ask("lead")
    wait_until(lambda: "leading" in running.proc.err.text(), 60, "the job starts")
    for release in SALES, RENAMED["orders[].note"]:
        refusal(start(release).ready)
    assert running.ask("is_replica") and running.query(DATA) == FILLED
    assert running.proc.err.all().count("leading") == 1

    running.ask("backup", path="last.backup")
    refusal(start(SALES, data_dir="restored", restore="last.backup").ready)
    done = mesh.zmqnet("export", "--backup", "last.backup", "last.jsonl")
    assert done.code == 0, done.err
    refusal(running.ask, "rehearse", service=SALES, source="last.jsonl")

    running.command(op.clear("orders"))
    assert start(SALES).ready().query(op.size("sales")) == 0


def test_a_rolling_deploy_reports_a_refusal_and_accepts_the_correction(mesh, language):
    replicas = {name: Driver(mesh, language) for name in mesh.names}

    def restart(name, service, **options):
        replicas[name].close()
        return replicas[name].start(service, name=name, data_dir=name, **options).ready()

    for replica in [one.start(OLD, name=name, data_dir=name) for name, one in replicas.items()]:
        replica.ready()
    filled(replicas["alpha"])
    replicas["charlie"].close()  # so the refused replica stays, because its vote is needed
    restart("bravo", SALES, wait=False)
    mesh.reports("release_refused", remedy="sales is new, and")
    assert replicas["alpha"].query(DATA) == FILLED

    new = SALES | {"removed": ["orders"]}
    replicas["charlie"].start(new, name="charlie", data_dir="charlie").ready()
    for name, release in ("bravo", OLD), ("alpha", new), ("bravo", new):
        restart(name, release)
    assert replicas["alpha"].query(op.size("sales")) == 0
