# SPDX-License-Identifier: MIT
"""A reader who follows pages of the documentation, with an editor and one bash.

Of the fenced blocks of a page, the reader takes these, in order:

    after "create `FILE`:"      the block is the file
    after "append to `FILE`:"   it goes to the end of the file
    after "change `FILE`:"      it is a diff, whose hunks are separated by a line "@@"
    ```console                  "$ " begins a command, "> " continues it, and the rest is its output

A command has to exit with 0, or as its comment "# exit code N" says. If the page shows output, the real one has to be the
same, except for what VARYING lists; "..." stands for any text, and on a line of its own for any lines.

The commands run without a pause, as if the page had been pasted. So a page must show every wait that it needs.
"""

import contextlib
import dataclasses
import re
import signal

from support import env, ports
from support.proc import Proc
from support.wait import wait_until

# Reports whose details settle with time, as when a peer is first "connecting" and then "down". Only these commands are repeated until
# they match the page. If a later command depends on the state that a report shows, the page must wait for that state itself.
REPORTS = re.compile(r"zmqnet (status|trace \S+)( +#.*)?")
# `wait` passes on the exit code of the process.
KILLS = re.compile(r"kill .* && wait .*")
KILLED = (0, 128 + signal.SIGKILL, 128 + signal.SIGTERM)
# The shell reports the end of a job during whichever command happens to run.
JOB_NOTICES = re.compile(
    r"^(\[\d+\][-+ ]|\w+: line \d+: +\d+) +(Killed|Terminated|Done) .*\n", re.M
)

VARYING = [
    (r"[ \t]+", " "),
    (r"\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME"),
    (r"\b([0-9a-f]{16}(-\d+)?|[0-9a-f]{8})\b", "ID"),
    (r"-?\b[\d.]+ m?s\b", "DURATION"),
    (r"\b[\d.]+ (bytes|[KM]iB)\b", "SIZE"),
    (r"\b(term|entry|entries|token|byte|seed) \d+(\.\.\d+)?", r"\1 N"),
    (r"\btest-\d+\.txt", "test-N.txt"),
    (r"\w+ leads\b", "ONE leads"),
    (r"(\d+|-) (\d+|-) SIZE", "N N SIZE"),  # the table of `zmqnet status`
    (r"(?m)^ | $", ""),
]


@dataclasses.dataclass
class Block:
    section: str
    lead: str  # the text before it
    language: str
    text: str

    @property
    def edit(self):
        """The verb and the file, if the block is for the editor."""
        said = re.search(r"(create|append to|change) `([\w./]+)`:$", self.lead, re.I)
        return said and (said[1].lower(), said[2])


def blocks(page):
    """The fenced blocks of a page, whose path is relative to docs/."""
    section, found = "", []
    text = (env.ROOT / "docs" / page).read_text()
    # A match begins only behind a fence. Otherwise the text after the last block takes quadratic time.
    for lead, language, body in re.findall(
        r"(?:\A|(?<=```))(.*?)^```(\w*)\n(.*?)^```$", text, re.M | re.S
    ):
        section = [section, *re.findall(r"^## (.*)", lead, re.M)][-1]
        found.append(Block(section, " ".join(lead.split()), language, body))
    return found


def edited(verb, before, text):
    """What a file has after an edit."""
    if verb == "create":
        return text
    if verb == "append to":
        return before + "\n" + text
    for hunk in text.split("@@\n"):
        old, new = (
            "".join(line[1:] + "\n" for line in hunk.splitlines() if line[:1] != other)
            for other in "+-"
        )
        assert before.count(old) == 1, f"the file does not have this once:\n{old}"
        before = before.replace(old, new)
    return before


def commands(block):
    """Each command of a console block, with the output that the page shows."""
    found = re.findall(r"^\$ (.*\n(?:> .*\n)*)((?:(?!\$ ).*\n)*)", block.text, re.M)
    return [(command.replace("\n> ", "\n").rstrip(), shown) for command, shown in found]


def _steady(text):
    for pattern, word in VARYING:
        text = re.sub(pattern, word, text)
    return text


def _is_as_shown(output, shown):
    lines = [
        "(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + "\n"
        for line in _steady(shown).splitlines()
    ]
    return not shown or re.fullmatch("".join(lines), _steady(output))


class Reader(contextlib.AbstractContextManager):
    """Works in directory/work. Its ports are free ones, unless it has a network of its own: `prefix` is then the
    command that enters it."""

    def __init__(self, directory, extra_env, prefix=()):
        self.dir = directory / "work"
        self.dir.mkdir(parents=True)
        self._outputs = []
        self._ports = {}
        if not prefix:
            (http,) = ports.take(1, above=(1, 2))
            self._ports = {
                **dict(zip(range(3264, 3270), ports.take(6))),
                **{8080 + i: http + i for i in range(3)},
            }
        # If the tests are killed, so is the outer shell. The inner one then reads EOF, and takes its jobs along.
        self._shell = Proc([*prefix, "sh", "-c", "bash; :"], cwd=self.dir, extra_env=extra_env)
        self._shell.write("trap 'kill -9 0' EXIT\n")

    def follow(self, page, *sections):
        """Follow these sections of a page, or all of it."""
        taken = [block for block in blocks(page) if not sections or block.section in sections]
        assert taken and set(sections) <= {
            block.section for block in taken
        }, f"{page} has no blocks in {sections}"
        for block in taken:
            self._take(block)

    def with_ports(self, text):
        return re.sub(
            r"(?:(?<=:)|(?<=--port ))\d{4}\b",
            lambda port: str(self._ports.get(int(port[0]), port[0])),
            text,
        )

    def _take(self, block):
        text = self.with_ports(block.text)
        if block.edit:
            verb, file = block.edit
            path = self.dir / file
            path.write_text(edited(verb, path.read_text() if path.exists() else None, text))
        elif block.language == "console":
            for command, shown in commands(dataclasses.replace(block, text=text)):
                self._check(command, shown)

    def run(self, command):
        """The exit code and the output."""
        output = self.dir.parent / f"output-{len(self._outputs)}"
        self._outputs.append((command, output))
        self._shell.write(f"{{ {command}\n}} < /dev/null > {output} 2>&1\necho $?\n")
        wait_until(
            lambda: len(self._shell.out.all()) == len(self._outputs), 60, f"the end of `{command}`"
        )
        return int(self._shell.out.all()[-1]), output.read_text(errors="replace")

    def _check(self, command, shown):
        code = int(said[1]) if (said := re.search(r"# exit code (\d+)", command)) else 0
        codes = KILLED if KILLS.fullmatch(command) else (code,)

        real_code = output = None

        def passes():
            nonlocal real_code, output
            real_code, output = self.run(command)
            return real_code in codes and _is_as_shown(JOB_NOTICES.sub("", output), shown)

        what = f"`{command}` exits with {code}, and prints\n{shown}"
        try:
            if REPORTS.fullmatch(command):
                wait_until(passes, 10, what)
            else:
                assert passes(), what
        except AssertionError as error:  # the summary of a run shows only the message
            last = f"The last command that ended exited with {real_code}, and printed\n{output}"
            raise AssertionError(f"{error}\n{last}") from None

    def __exit__(self, kind, _value, _trace):
        self._shell.kill()
        if kind:
            following = [command for command, _ in self._outputs[1:]]
            for (command, output), next_command in zip(self._outputs, [*following, None]):
                if command != next_command:  # the last of a report's tries
                    print(f"$ {command}\n{output.read_text(errors='replace')}", end="")
            for path in sorted(self.dir.glob("*.log")):
                print(f"---- {path.name}\n{path.read_text(errors='replace')}")
