# SPDX-License-Identifier: MIT
"""A value is preserved or refused, also when a service moves to the other language."""

import json

import hypothesis
import pytest
from hypothesis import strategies as st

from support import env
from support.mesh import Mesh
from support.services import as_operator
from support.wait import wait_until

from .harness import LANGUAGES, CallError, Driver, op

ID = 1234567890123456789
# Node.js would round the first, would write the second with other digits, and would write the third
# with the same digits although it holds another number.
LARGE_INTEGERS = [ID, 2**60, 1234567890123456800, -(10**30)]
HALVES = ["\ud83d", "a\ude00", "\\\ud83d\U0001f600"]
HALF = "half of a surrogate pair"
VALUE = op.var("value")
NOTE = op.field(op.state(), "note")


def service(key="str", value="any", default=None, **more):
    row = {"value": value, "visits": "int"}
    fields = {"note": [value if value == "any" else f"{value}?", default]}
    return {"tables": {"rows": {"key": key, "row": row, **more}}, "fields": fields}


def put(value, key="a"):
    return op.set("rows", key, {"value": value, "visits": 0})


def get(key="a"):
    return op.field(op.get("rows", key), "value")


def visit(key="a"):
    return op.assign(op.get("rows", key), "visits", 1)


def note(value):
    return op.assign(op.state(), "note", value)


def literal(value):
    return op.json(json.dumps(value))


def call_of(program, value=None, **members):
    return {
        "call": "relay",
        "args": {"program": json.dumps(program, separators=",:"), "value": value},
        **members,
    }


def fails(text, kind=None):
    return pytest.raises(CallError, match=f"(?s)^{kind or ''}.*{text}")


def options_of(name):
    return dict(peers="peers.json", name=name, data_dir=name, timeout=50)


def open_all(mesh, language, described):
    drivers = [Driver(mesh, language) for _ in mesh.names]
    for name, driver in zip(mesh.names, drivers):
        driver.send("open", service=described, options=options_of(name))
    for driver in drivers:
        driver.receive()
    return drivers


class Site:
    """One replica, which either language can run."""

    def __init__(self, mesh):
        self.mesh = mesh
        self._drivers = {language: Driver(mesh, language) for language in LANGUAGES}
        self._running = None

    def run(self, language, described):
        if self._running:
            self._running.close()
            self._running = None
        self._running = self._drivers[language].open(described, **options_of("alpha"))
        return self._running

    def client(self, language, described):
        return self._drivers[language].open(described, peers="peers.json", timeout=50)


@pytest.fixture
def site():
    if env.sanitizers():
        pytest.skip("interpreters cannot load a sanitized library")
    with Mesh(1, run=0) as mesh:
        yield Site(mesh)


def other(language):
    return LANGUAGES[1 - LANGUAGES.index(language)]


def load(site, *lines, header=None):
    def ask(request, **members):
        code, reply = as_operator(site.mesh, {"admin": request, "id": "i", **members})
        if code:
            raise CallError("Refused", code, reply)
        return json.loads(reply)

    while not ask("begin_import", header=header):
        pass
    ask("import", text="".join(json.dumps(line) + "\n" for line in lines))
    ask("finish_import")


def header_of(site):
    schema = site.mesh.zmqnet("query", "-t", "50s", '{"schema": null}').json
    return {"type": "schema", **{name: schema[name] for name in ("format", "version", "fields")}}


def row_line(value, key="a"):
    return {"type": "row", "table": "rows", "key": key, "value": {"value": value, "visits": 0}}


# ---- one language ----

TEXTS = st.text(st.characters(exclude_categories=["Cs"]), max_size=5) | st.sampled_from(
    ["$map", "$$date", "\\ud800", '"$', "NaN", "1234567890123456789", "\0\n\u2028"]
)
INTEGERS = st.integers(1 - 2**53, 2**53 - 1)
FLOATS = st.floats(allow_nan=False, allow_infinity=False).filter(bool)  # the drivers print -0 as 0
JSON = st.recursive(
    st.none() | st.booleans() | INTEGERS | FLOATS | TEXTS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=3),
    max_leaves=8,
)
examples = hypothesis.settings(
    max_examples=40,
    derandomize=True,
    database=None,
    deadline=None,
    suppress_health_check=list(hypothesis.HealthCheck),
)


def meaning(value):
    """JSON has only one kind of number, but true is not 1."""
    return json.dumps(json.loads(json.dumps(value), parse_int=float), sort_keys=True)


def test_plain_json_survives_a_call_a_record_and_a_result(driver):
    driver.sandbox(service())

    @examples
    @hypothesis.given(st.lists(JSON, min_size=5, max_size=5), TEXTS)
    def check(values, key):
        driver.relay(values, put(VALUE, key), note(VALUE))
        copies = driver.relay(None, op.list(get(key), NOTE))
        assert meaning(copies) == meaning([values, values])
        assert key in driver.query(op.keys(op.search("rows", key)))

    check()


@pytest.mark.quick
def test_half_of_a_surrogate_pair_is_refused_where_it_enters(driver):
    driver.sandbox(service())
    for half in HALVES:
        for value in half, [{half: 1}]:
            with fails(HALF, "TypeError"):
                driver.relay(value, None)
            with fails(f"the result.*{HALF}", "Failed"):
                driver.relay(None, literal(value))
            with fails(f"rows.*{HALF}", "Failed"):
                driver.command(put(literal(value)))
            with fails(f"note.*{HALF}", "Failed"):
                driver.command(note(literal(value)))
        for program in put(1, half), op.has("rows", half), op.first_of("rows", half):
            with fails(f"rows.*{HALF}", "Failed"):
                driver.command(program)
        with fails(HALF, "(Value|Type|Range)Error"):
            driver.command(None, key=half)
        with fails(f"the text of the refusal has {HALF}", "Failed"):
            driver.command(op.refuse(7, half), key="k")
        with fails(f"note.*{HALF}", "TypeError"):
            driver.sandbox(service(default=half))
        driver.sandbox(service())
    assert driver.query(op.list(op.size("rows"), NOTE)) == [0, None]


def test_a_replica_refuses_half_of_a_pair_from_any_client(site, language):
    driver = site.run(language, service())
    for body in call_of(None, "\ud83d"), call_of(None, {"\ud83d": 1}), call_of(None, key="\ud83d"):
        with fails(HALF, "Refused") as caught:
            driver.raw("append", body)
        assert caught.value.code == 400
    assert driver.raw("append", call_of(VALUE, "\U0001f600")) == "\U0001f600"
    with fails(f"line 1.*{HALF}", "Refused"):
        load(site, row_line("\ud83d"))


def test_an_import_does_not_change_the_type_of_a_default(site, language):
    site.run(language, service(value="int", default=0, defaults={"visits": 0}))
    with fails("line 1: note (must be int|would change from a number to a string)", "Refused"):
        load(site, {"type": "field", "name": "note", "value": "5"})
    with fails(r"line 1: rows\[.a.\].visits (must be int|would change from a number)", "Refused"):
        load(site, row_line(1) | {"value": {"value": 1, "visits": True}})
    load(site, {"type": "field", "name": "note", "value": None}, row_line(1))


def test_the_optional_names_of_a_call_may_be_anything(site, language):
    driver = site.run(language, service())
    names = [f"{n:x}" for n in range(50_000)]
    call = call_of(1, optional=[[], {}, None, *names])
    call["args"].update(dict.fromkeys(names, 0))
    assert driver.raw("append", json.dumps(call, separators=",:").encode()) == 1


# ---- from Python to Node.js ----


@pytest.mark.parametrize("kind", ["int", "any"])
def test_node_refuses_the_large_integers_of_python(site, kind):
    described = service(value=kind)
    puts = [put(number, str(number)) for number in (*LARGE_INTEGERS, 2**53 - 1)]
    site.run("python", described).command(*puts, note(ID))

    node = site.run("node", described)
    for number in LARGE_INTEGERS:
        with fails(rf'rows\["{number}"\] has the integer {number}', "Failed"):
            node.command(visit(str(number)))
    with fails(f"note has the integer {ID}", "Failed"):
        node.query(NOTE)
    with fails("has the integer", "Failed"):
        node.command(put(2.0**60))
    node.command(visit(str(2**53 - 1)))

    numbers = [*LARGE_INTEGERS, 2**53 - 1]
    found = site.run("python", described).query(op.list(NOTE, *(get(str(n)) for n in numbers)))
    assert found == [ID, *numbers]


def test_node_refuses_large_integers_in_keys_and_index_builds(site):
    described = service(key=["str", "int"], value="int")
    keys = [op.key(str(number), number) for number in LARGE_INTEGERS]
    site.run("python", described).command(*(put(ID, key) for key in keys))
    node = site.run("node", described)
    for number in LARGE_INTEGERS:
        with fails(f"a stored key of rows has the integer {number}", "Failed"):
            node.query(op.keys(op.search("rows", str(number))))
    with fails("an index cannot be built.*has the integer"):
        site.run(
            "node", described | {"indexes": {"by_value": {"table": "rows", "fields": ["value"]}}}
        )


def test_node_refuses_a_dict_that_looks_like_a_tag(site):
    update = {"$set": ["a", "a"]}
    site.run("python", service()).command(put(literal(update)), note(1.0))
    node = site.run("node", service())
    with fails(r'rows\["a"\].*a dict in Python', "Failed"):
        node.query(get())
    with fails("a dict in Python", "Failed"):
        node.command(put(op.time(0), "b"))
    assert node.command(NOTE) == 1
    assert repr(site.run("python", service()).query(op.list(get(), NOTE))) == repr([update, 1.0])


@pytest.mark.parametrize("default", [ID, 2**70 + 1, -0.0])
def test_node_does_not_round_a_default_of_python(site, default):
    site.run("python", service(default=default))
    with fails("the stored schema of note has a default"):
        site.run("node", service())
    assert repr(site.run("python", service(default=default)).query(NOTE)) == repr(default)


def test_a_leader_in_node_does_not_round_the_schema_of_a_new_release(mesh):
    nodes = open_all(mesh, "node", {"tables": service()["tables"]})
    nodes[0].command(put(1))
    nodes[2].close()
    nodes[0].command(put(2))  # so that the replica in Python cannot win an election

    Driver(mesh, "python").open(service(default=ID), **options_of(mesh.names[2]))
    assert str(ID) in mesh.zmqnet("query", '{"schema": null}').out
    nodes[0].command(put(3))


def test_a_client_in_node_refuses_a_result_that_it_would_round(site):
    python, node = site.run("python", service()), site.client("node", service())
    assert node.raw("append", call_of(op.json(str(2**60)))).bit_length() == 61  # an integer
    assert float(node.relay(None, op.json(str(2**60)))) == 2**60
    for number in ID, 1234567890123456800, -(10**30):
        with fails(f"its result has the integer {number}", "ReplyLost"):
            node.relay(None, op.json(str(number)))
    node.close()

    python.relay(None, op.json(str(ID)), key="k")
    node = site.run("node", service())
    assert node.raw("append", call_of(op.do(op.json(str(ID))), key="k")) == ID
    with fails(f"its result has the integer {ID}", "ReplyLost"):
        node.relay(None, op.json(str(ID)), key="k")


def test_a_large_number_keeps_its_value_in_a_call_to_node(site):
    site.run("node", service())
    python = site.client("python", service())
    for number in 2**60, 2.0**60, 10**20, 1e22, -(2**53) - 2:
        assert python.relay(number, VALUE) == number
    for number in ID, 1234567890123456800:
        with fails("rounded value", "Refused"):
            python.relay(number, VALUE)


def test_node_does_not_import_what_it_would_misread(site):
    site.run("python", service(value="int"))
    header = header_of(site)
    node = site.run("node", service())
    for number in LARGE_INTEGERS:
        for line in row_line(number), row_line(0, number):
            with fails("line 1.*round", "Refused"):
                load(site, line, header=header)
    header["fields"]["times"] = json.loads(json.dumps(header["fields"]["rows"]))
    header["fields"]["times"]["type"][0]["key"] = [{"kind": "date-time"}]
    with fails("times was created by Python", "Refused"):
        load(site, row_line(0, "2030-01-01T00:00:00Z") | {"table": "times"}, header=header)


# ---- from Node.js to Python ----


def test_python_refuses_the_tags_of_node(site):
    site.run("node", service()).command(put(op.time(0)), note(op.list(op.bytes("00"))))
    for _ in range(2):  # the second start finds the types of Python in the schema
        python = site.run("python", service())
        with fails(r'rows\["a"\].*a tagged value in Node.js', "Failed"):
            python.query(get())
        with fails("note.*a tagged value in Node.js", "Failed"):
            python.query(NOTE)
        with fails("a tagged value in Node.js", "Failed"):
            python.command(put(literal({"$set": []}), "b"))
    assert site.run("node", service()).query(get()) == ["time", 0]


@pytest.mark.parametrize("kind", ["float", "int", "any"])
def test_the_large_numbers_of_node_keep_their_values(site, kind):
    site.run("node", service()).command(put(1e20, "exact"), put(2.0**60, "inexact"))
    python = site.run("python", service(value=kind))
    assert python.command(visit("exact"), get("exact")) == 1e20
    if kind == "float":
        assert python.command(visit("inexact"), get("inexact")) == 2**60
    else:
        with fails(r'rows\["inexact"\].*another number in Node.js', "Failed"):
            python.query(get("inexact"))
    found = site.run("node", service()).query(op.list(get("exact"), get("inexact")))
    assert list(map(float, found)) == [1e20, 2.0**60]


def test_old_rows_keep_the_defaults_of_node(site):
    site.run("node", service(defaults={"visits": 5})).command(op.set("rows", "a", {"value": 1}))
    for language in "python", "node":
        with fails("has changed from 5 to 6"):
            site.run(language, service(defaults={"visits": 6}))
        driver = site.run(language, service(defaults={"visits": 5}))
        assert driver.query(op.get("rows", "a")) == {"value": 1, "visits": 5}


def test_an_old_record_with_half_of_a_pair(site):
    """0.4.0 stored such records, and only the import of an export can still create one."""
    node = site.run("node", service())
    field = {"type": "field", "name": "note", "value": "\ud83d"}
    load(site, row_line("\ud83d"), field, header=header_of(site))
    assert node.command(visit(), op.list(get(), NOTE)) == ["\ud83d", "\ud83d"]

    python = site.run("python", service())
    with fails(rf'the stored rows\["a"\] has {HALF}', "Failed"):
        python.query(get())
    with fails(f"the stored note has {HALF}", "Failed"):
        python.query(NOTE)
    indexes = {"by_visits": {"table": "rows", "fields": ["visits"]}}
    with fails(rf'rows\["a"\] has {HALF}'):
        site.run("python", service() | {"indexes": indexes})


# ---- in both directions ----


def test_keys_that_the_languages_encode_differently_prevent_the_start(site, language):
    keys = {"times": "time", "blobs": "bytes", "prices": "decimal", "pairs": ["str", "float"]}
    tables = {name: {"key": key, "row": {"n": "int"}} for name, key in keys.items()}
    site.run(language, {"tables": service()["tables"] | tables}).command(put(1))
    for name, table in tables.items():
        with fails(f"Suite.{name} was created by .* would not find its rows"):
            site.run(other(language), {"tables": service()["tables"] | {name: table}})
    assert site.run(other(language), service()).query(get()) == 1


def test_the_other_language_does_not_write_a_key_that_it_could_not_read(site, language):
    site.run(language, service(key="int"))
    with fails("has the integer", "Failed"):
        site.run(other(language), service(key="int")).command(put(1, ID))


def test_a_row_is_not_deleted_without_its_entry_in_an_index_of_the_other_language(mesh, language):
    """A rolling deploy, in which one replica that declares the index has stopped."""
    old = service(value="time") | {"indexes": {"by": {"table": "rows", "fields": ["value"]}}}
    drivers = open_all(mesh, language, old)
    drivers[0].command(put(op.time(0)))
    for name, driver in list(zip(mesh.names, drivers))[:2]:
        driver.close()
        new = Driver(mesh, other(language)).open(service(), **options_of(name))
    drivers[2].close()
    with fails("which only (Python|Node.js) can sort", "Failed"):
        new.command(op.delete("rows", "a"))


def test_plain_json_moves_to_the_other_language_and_back(site, language):
    values = [
        None,
        True,
        -(2**53) + 1,
        0.1,
        5e-324,
        1e300,
        "é\0\U0001f600",
        {"$set": 1, "$": [{}]},
    ]
    site.run(language, service()).relay(values, put(VALUE, "é"), note(VALUE))
    for each in other(language), language:
        found = site.run(each, service()).relay(None, visit("é"), op.list(get("é"), NOTE))
        assert meaning(found) == meaning([values, values])
