# SPDX-License-Identifier: MIT
"""zmqnet.testing finds the usual mistakes of a state in Python, and blames no correct one."""

import re
import subprocess
import sys

import pytest

from support import env, python

pytestmark = [python.unsanitized, pytest.mark.limit(120)]

PROGRAM = """
import collections, concurrent.futures, dataclasses, datetime, decimal, json, pickle, random, sqlite3, threading, time, zmqnet.testing
class Stock:
    def __init__(self):
        self.goods, self.sales = {{}}, 0
    def apply(self, entry):
        name = entry.body.decode()
        self.goods[name] = self.goods.get(name, 0) + 1
        self.sales += 1
        return self.more(name)
    def more(self, name):
        pass
    def save(self):
        return json.dumps([self.goods, self.sales])
    def load(self, file):
        self.goods, self.sales = json.load(file)
class Tested(Stock):
{}
if __name__ == "__main__":
    zmqnet.testing.check(Tested, lambda random: str(random.randrange(9)), ignore=["cache"], seeds={})
"""

MISTAKES = {
    "clock": (
        "Likely cause: .*a clock",
        """
    def more(self, name):
        self.goods["day"] = str(datetime.date.today())""",
    ),
    "random number": (
        "Likely cause: .*a random number",
        """
    def more(self, name):
        return str(random.randrange(2))""",
    ),
    "field missing in save": (
        r"state\.sales is \d+ in one state .*`save` and `load`",
        """
    def load(self, file):
        self.goods, _ = json.load(file)""",
    ),
    "integer keys": (
        r"state\.goods\['?\d'?\] is .* missing in the other, which has state\.goods\[",
        """
    def apply(self, entry):
        self.goods[int(entry.body)] = 1""",
    ),
    "order of a set": (
        "the reply is .* PYTHONHASHSEED .* the order of a set",
        """
    def more(self, name):
        return " ".join(set(sorted(self.goods)))""",
    ),
    "misspelt name": (
        r"`apply` raises AttributeError for the entry b'7'.*\nTraceback(?s:.*)self\.god",
        """
    def more(self, name):
        if name == "7":
            self.god""",
    ),
    "exception in query": (
        "`query` raises KeyError for the query b",
        """
    def query(self, query):
        return str(self.goods[query.decode()])""",
    ),
    "exception in a later answer": (
        "`query` raises KeyError",
        """
    def query(self, query):
        answer = concurrent.futures.Future()
        answer.set_exception(KeyError())
        return answer""",
    ),
    "exception in digest": (
        "`digest` raises TypeError",
        """
    def digest(self):
        return hash(self.goods)""",
    ),
    "exception in save": (
        "`save` raises TypeError",
        """
    def save(self):
        return lambda file: json.dump(self.goods, file)""",
    ),
    "only refusals": (
        "refuses every entry.*closed",
        """
    def more(self, name):
        raise zmqnet.Refused(1, "closed")""",
    ),
}

CORRECT = {
    "pickle, sets and a cache": """
    def __init__(self):
        super().__init__()
        self.names, self.lock, self.cache, self.price = set(), threading.Lock(), None, decimal.Decimal(0)
    def more(self, name):
        self.names.add((name, "x"))
        self.cache, self.price = time.time(), self.price + 1
        if name == "0":
            raise zmqnet.Refused(400, "no such article")
        return str(10 // int(name))
    def query(self, query):
        return str(sorted(self.names))
    def save(self):
        copy = pickle.dumps((self.goods, self.sales, self.names, self.price))
        return lambda file: file.write(copy)
    def load(self, file):
        self.goods, self.sales, self.names, self.price = pickle.load(file)""",
    "the time of entries": """
    def apply(self, entry):
        assert entry.time_us >= max(self.sales, 1_700_000_000_000_000)
        self.goods[entry.body.decode()] = self.sales = entry.time_us
        return str(entry.time_us)""",
    "on disk": """
    def __init__(self):
        self.db = sqlite3.connect(zmqnet.testing.data_dir() / "db", isolation_level=None)
        self.db.executescript("PRAGMA synchronous = 0; CREATE TABLE IF NOT EXISTS s AS SELECT '0' log, 0 position, 0 n")
    def apply(self, entry):
        self.db.execute("UPDATE s SET log = ?, position = ?, n = n + ?", (str(entry.log_id), entry.index, int(entry.body)))
    def digest(self):
        return self.db.execute("SELECT n FROM s").fetchone()[0]
    def sync(self):
        return tuple(map(int, self.db.execute("SELECT log, position FROM s").fetchone()))
    def save(self):
        return json.dumps(self.db.execute("SELECT position, n FROM s").fetchone())
    def load(self, file):
        self.db.execute("UPDATE s SET log = ?, position = ?, n = ?", (str(file.log_id), *json.load(file)))
    def close(self):
        self.db.close()""",
}


def run(directory, *args):
    return subprocess.run(
        [sys.executable, *args],
        cwd=directory,
        env=env.clean(python.ENVIRONMENT),
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )


@pytest.mark.parametrize("mistake", MISTAKES)
@pytest.mark.slow
def test_it_finds(tmp_path, mistake):
    said, methods = MISTAKES[mistake]
    needs_snapshots = mistake in ("field missing in save", "integer keys", "exception in save")
    (tmp_path / "stock.py").write_text(PROGRAM.format(methods, 10 if needs_snapshots else 1))
    done = run(tmp_path, "stock.py")
    assert done.returncode == 1 and re.search(f"Failure: .*{said}", done.stdout), done.stdout


@pytest.mark.parametrize("state", CORRECT)
@pytest.mark.slow
def test_it_passes(tmp_path, state):
    (tmp_path / "stock.py").write_text(PROGRAM.format(CORRECT[state], 2))
    done = run(tmp_path, "stock.py")
    assert done.returncode == 0, done.stdout


@pytest.mark.slow
def test_the_test_of_the_readme(tmp_path):
    (tmp_path / "colours.py").write_text(python.readme("A replicated dict"))
    (tmp_path / "test_colours.py").write_text(python.readme("Test your state"))
    done = run(tmp_path, "-m", "pytest", "-q", "-p", "no:cacheprovider")
    assert done.returncode == 0 and "1 passed" in done.stdout, done.stdout


def test_a_service_is_sent_to_the_sandbox(tmp_path):
    (tmp_path / "shop.py").write_text(
        "import zmqnet.testing\nclass Shop:\n @zmqnet.command\n def f(self): ...\nzmqnet.testing.check(Shop)"
    )
    assert "Test it with zmqnet.testing.Sandbox" in run(tmp_path, "shop.py").stdout
