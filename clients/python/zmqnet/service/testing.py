# SPDX-License-Identifier: MIT
"""The first half of zmqnet.testing.check() for a service.

Hypothesis makes calls from the schema, and gives them to two replicas, of which one comes back from
a snapshot before each call. It shortens a sequence that fails. If none does, the calls go on to the
simulator and the other hash seeds, as the entries of any State would."""

from __future__ import annotations

import contextlib
import datetime
import functools
import io
import math
import traceback
import warnings

from pydantic_core import from_json, to_json

from .._simulation import REPLAY_UNIX_S, difference, observe
from ..results import Refused
from ..state import Entry
from .definition import Definition
from .describe import FORMATS, Codec
from .machine import Machine
from .schema import Json, Mismatch, Type
from .snapshot import Unrestorable

try:
    import hypothesis
    from hypothesis import strategies as st
except ImportError:
    raise ImportError("check() of a service needs Hypothesis: pip install hypothesis") from None

EXAMPLES = 10  # for each of the `seeds` of check()
SHRINKS_MAX = 300  # examples after the first that fails; Hypothesis alone may take minutes
CALLS_MAX = 25  # of an example
ITEMS_MAX = 4
NUMBER_MAX = 1000  # unless a constraint says more: a command may loop that often
STEPS_S = [1, 1, 1, 1, 100, 10_000, 1_000_000]  # of the time between two calls
WORDS = ["a", "b", "c"]  # calls find more if they often meet
TIMES = {
    datetime.datetime: st.datetimes(
        datetime.datetime(2000, 1, 1),
        datetime.datetime(2100, 1, 1),
        timezones=st.just(datetime.timezone.utc),
    ),
    datetime.date: st.dates(datetime.date(2000, 1, 1), datetime.date(2100, 1, 1)),
    datetime.timedelta: st.timedeltas(datetime.timedelta(0), datetime.timedelta(NUMBER_MAX)),
}


define = functools.lru_cache(1)(Definition)


class Subject(Machine):
    """A service whose own schema is in effect."""

    def __init__(self, cls: type) -> None:
        own = define(cls)
        super().__init__(own, is_strict=True)
        self.apply(Entry(0, "", to_json({"schema": own.schema.data}), 0, 0, own.version))

    def __zmqnet_observed__(self) -> Json:
        """As JSON, where 0 and 0.0, or two objects for UTC, are the same."""
        schema, state = self.definition.schema, self.contents.state
        return {
            name: schema.project(
                from_json(codec.encode(getattr(state, name), "none")), schema.fields[name]
            )
            for name, codec in self.definition.codecs.items()
        }

    def run(self, name: str, entry: Entry) -> Json:
        """{"result": ...} or {"refusal": ...}"""
        try:
            is_command = name in self.definition.commands
            return {
                "result": from_json(self.apply(entry) if is_command else self.query(entry.body))
            }
        except Refused as refused:
            return {"refusal": f"{refused.code} {refused.text}"}

    def observe(self) -> dict[str, str]:
        return observe(self, frozenset())


class Arguments:
    """Strategies for JSON of the schema's types."""

    def __init__(self, definition: Definition) -> None:
        self._schema = definition.schema
        self._signatures = {**definition.commands, **definition.queries}
        self._classes = {**{name: cls for cls, name in FORMATS.items()}, **definition.classes}
        self._made: dict[str, st.SearchStrategy[Json]] = {}

    def of(self, type_: Type) -> st.SearchStrategy[Json]:
        if reference := type_.get("$ref"):
            made = st.deferred(lambda: self.of(self._schema.resolve(type_)))
            return self._made.setdefault(reference, made)
        if "anyOf" in type_:
            return st.one_of([self.of(member) for member in type_["anyOf"]])
        if "enum" in type_:
            return st.sampled_from(type_["enum"])
        if "format" in type_:
            return self._formatted(type_["format"])
        if "properties" in type_:
            fields = {name: self.of(field) for name, field in type_["properties"].items()}
            required = {name: fields.pop(name) for name in type_["required"]}
            return st.fixed_dictionaries(required, optional=fields)
        if "prefixItems" in type_:
            return st.tuples(*map(self.of, type_["prefixItems"])).map(list)
        return self._plain(type_)

    def _plain(self, type_: Type) -> st.SearchStrategy[Json]:
        kind, least = type_.get("type"), type_.get("minLength", 0)
        most = min(type_.get("maxLength", math.inf), least + ITEMS_MAX)
        if kind == "array":
            return st.lists(self.of(type_["items"]), min_size=least, max_size=most)
        if kind == "object":
            keys = self.of(type_.get("propertyNames", {"type": "string"}))
            values = self.of(type_["additionalProperties"])
            return st.dictionaries(keys, values, min_size=least, max_size=most)
        if kind == "string" and "pattern" in type_:
            return st.from_regex(type_["pattern"], fullmatch=True)
        if kind == "string":
            words = st.sampled_from(WORDS).map(lambda word: word * max(least, 1))
            text = st.text(min_size=least, max_size=most)
            return st.integers(0, 3).flatmap(lambda i: words if i < 3 else text)
        if kind in ("integer", "number"):
            return numbers(type_)
        if kind in ("null", "boolean"):
            return st.none() if kind == "null" else st.booleans()
        words = self.of({"type": "string"})
        return words | st.integers(0, 9) | st.none() | st.dictionaries(words, words, max_size=2)

    def _formatted(self, name: str) -> st.SearchStrategy[Json]:
        if name in ("integer", "number", "boolean"):  # as the key of a dict
            return self.of({"type": name}).map(lambda key: to_json(key).decode())
        if name == "decimal":
            return st.decimals(-NUMBER_MAX, NUMBER_MAX, places=2).map(str)
        cls = self._classes[name]
        codec, values = Codec(cls), TIMES[cls] if cls in TIMES else st.from_type(cls)
        return values.map(lambda value: from_json(codec.encode(value)))

    def echo(self, name: str, args: Json, earlier: Json, result: Json) -> Json:
        """The arguments, with what an earlier call has got or returned, wherever that fits. So
        confirm(seat, id) can follow hold(seat), which has returned the id."""
        named = {**earlier, **(result if isinstance(result, dict) else {})}
        methods = {**self._schema.commands, **self._schema.queries}
        echoed = dict(args)
        for parameter, type_ in methods[name]["args"]["properties"].items():
            for value in [named[parameter]] if parameter in named else leaves(result):
                with contextlib.suppress(Mismatch, ValueError):
                    self._schema.check(value, type_)
                    self._signatures[name].args.decode(to_json({parameter: value}))
                    echoed[parameter] = value
                    break
        return echoed


def leaves(value: Json) -> list[Json]:
    if isinstance(value, (list, dict)):
        items = value.values() if isinstance(value, dict) else value
        return [leaf for item in items for leaf in leaves(item)]
    return [] if value is None else [value]


def numbers(type_: Type) -> st.SearchStrategy[Json]:
    low, high = type_.get("minimum"), type_.get("maximum")
    if "exclusiveMinimum" in type_:
        low = math.nextafter(type_["exclusiveMinimum"], math.inf)
    if "exclusiveMaximum" in type_:
        high = math.nextafter(type_["exclusiveMaximum"], -math.inf)
    low = min(high or 0, 0) - NUMBER_MAX if low is None else low
    high = max(low, 0) + NUMBER_MAX if high is None else high
    step = type_.get("multipleOf", 1)
    first, last = math.ceil(low / step), math.floor(high / step)
    if first > last:
        return st.floats(low, high)
    near = min(max(first, 0), last)
    whole = st.integers(near, min(near + ITEMS_MAX, last)) | st.integers(first, last)
    multiples = whole.map(lambda n: n * step)
    return multiples if type_["type"] == "integer" else multiples | st.floats(low, high)


class Found(Exception):
    """What is wrong with the class."""


class Enough(BaseException):
    """Hypothesis lets this pass."""


class Search:
    """Afterwards `problem` says what is wrong, or the calls are in `entries` and `queries`."""

    def __init__(self, cls: type, seed: int, seeds: int) -> None:
        self.definition = definition = define(cls)
        self.problem = ""
        self.entries: list[bytes] = []
        self.queries: list[bytes] = []
        self._shrinks = 0
        self._unreached = {*definition.commands, *definition.queries}  # they have only refused
        self._change_and_refuse: set[str] = set()
        self._arguments = Arguments(definition)
        methods = {**definition.schema.commands, **definition.schema.queries}
        self._calls = st.one_of(
            [st.tuples(st.just(name), self._arguments.of(m["args"])) for name, m in methods.items()]
        )
        settings = hypothesis.settings(
            max_examples=EXAMPLES * seeds,
            database=None,
            deadline=None,
            report_multiple_bugs=False,
            suppress_health_check=list(hypothesis.HealthCheck),
        )

        @hypothesis.seed(seed)
        @settings
        @hypothesis.given(st.data())
        def search(data: st.DataObject) -> None:
            self._example(data)

        try:
            search()
        except (Exception, Enough):  # also Flaky: a class that reads a clock need not fail twice
            if not self.problem:
                raise
            return
        for name in sorted(self._unreached):
            warnings.warn(f"`{name}` has accepted no call, so it is hardly tested", stacklevel=3)
        for name in sorted(self._change_and_refuse):
            warnings.warn(f"`{name}` refuses after a change, which stays", stacklevel=3)

    def _example(self, data: st.DataObject) -> None:
        self._shrinks += bool(self.problem)
        if self._shrinks > SHRINKS_MAX:
            raise Enough
        steady, restored = Subject(self.definition.cls), Subject(self.definition.cls)
        calls: list[str] = []
        accepted: list[tuple[Json, Json]] = []  # arguments and results
        time_s = REPLAY_UNIX_S
        # A flag before each call, unlike a count, lets Hypothesis drop one from the middle.
        while len(calls) < CALLS_MAX and data.draw(st.integers(0, CALLS_MAX)):
            name, args = data.draw(self._calls)
            back = data.draw(st.sampled_from([0, 0, 0, 1, 1, 2, 3]))
            if 0 < back <= len(accepted):
                args = self._arguments.echo(name, args, *accepted[-back])
            calls.append(f"{name}({', '.join(f'{key}={value!r}' for key, value in args.items())})")
            body = to_json({"call": name, "args": args})
            (self.entries if name in self.definition.commands else self.queries).append(body)
            time_s += data.draw(st.sampled_from(STEPS_S))
            entry = Entry(len(calls), f"1-{len(calls)}", body, 1, 1, 1, time_s * 1_000_000)
            try:
                outcome = self._step(steady, restored, name, entry)
            except Found as found:
                text = "\n    ".join([f"{found}\nThe calls:", *calls])
                self.problem = min(text, self.problem or text, key=len)
                raise
            if "result" in outcome:
                self._unreached.discard(name)
                accepted.append((args, outcome["result"]))

    def _step(self, steady: Subject, restored: Subject, name: str, entry: Entry) -> Json:
        """Returns the outcome of the call. Raises Found."""
        before = steady.observe()
        try:
            outcome, other = steady.run(name, entry), restored.run(name, entry)
        except Exception as error:
            frames = error.__traceback__
            while frames and frames.tb_frame.f_globals.get("__package__") == __package__:
                frames = frames.tb_next
            trace = "".join(traceback.format_exception(type(error), error, frames)).rstrip()
            raise Found(f"`{name}` fails. To refuse a call, raise zmqnet.Refused\n{trace}")
        try:
            snapshot = steady.save()
        except Unrestorable as error:
            raise Found(f"a snapshot would change the state: {error}")

        after = steady.observe()
        if before != after and name in self.definition.queries:
            raise Found(f"the query `{name}` changes the state: {difference(before, after)}")
        if before != after and "refusal" in outcome:
            self._change_and_refuse.add(name)
        ours = {**observe(outcome, frozenset(), "the call"), **after}
        theirs = {**observe(other, frozenset(), "the call"), **restored.observe()}
        if ours != theirs:
            raise Found(
                f"two replicas differ: {difference(ours, theirs)}. Likely cause: a clock, a random "
                "number, a global variable, or the order of a set"
            )
        assert isinstance(snapshot, bytes)
        restored.load(io.BytesIO(snapshot))
        return outcome
