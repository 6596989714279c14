# SPDX-License-Identifier: MIT
"""Finds the expressions that scripts/check/tidy refuses. Each function yields (line, complaint).

C and JavaScript are scanned as tokens, before preprocessing. That needs no build, and covers the
bodies of macros and both branches of an #if.
"""

import ast
import re

NESTED = "a conditional expression inside another one: use if, or name the inner value"
ASSIGNED = "an assignment to a conditional expression: use if and else"
COMMA = "the comma operator outside the head of a for: write two statements"

TOKEN = re.compile(
    r"""
    (?P<skip> /\*.*?\*/ | //[^\n]* | \\\n )
  | (?P<directive> ^\#[ ]*(?: define[ ]+\w+(?:\([^)]*\))? | \w+ ) )
  | "(?:\\.|[^"\\\n])*" | '(?:\\.|[^'\\\n])*' | `(?:\\.|[^`\\])*`
  | (?: (?<=[(\[]) | (?<=[=,][ ]) ) /(?:\\.|[^/\\\n])+/
  | \w+ | \?\?=? | \?\. | => | -> | \+\+ | -- | [=!]==? | (?:<<|>>|[-+*/%&|^<>])= | \S | \n
""",
    re.X | re.S | re.M,
)
ASSIGNMENTS = set("= += -= *= /= %= &= |= ^= <<= >>=".split())
CONTROL = {"if", "for", "while", "switch"}
BEFORE_OPERAND = {"return", "case", "throw", "await", "sizeof"}
DECLARATION = re.compile(r"(struct|union|enum|const|let|import|export)\b|\w+ (\* )*\w")
CAST = re.compile(r"(\w+ )*(void|bool|char|short|int|long|unsigned|float|double|\w+_t)|.* \*")


def tokens(text):
    """Yields (line, token). The token "#" stands before and after a preprocessor directive."""
    line = 1
    in_directive = False
    for match in TOKEN.finditer(text):
        token = match.group()
        if match["directive"] or token == "\n" and in_directive:
            in_directive = token != "\n"
            yield line, "#"
        elif not match["skip"] and token != "\n":
            yield line, token
        line += token.count("\n")


class Group:
    """What stands between a pair of brackets: `items` are (line, token or Group)."""

    def __init__(self, bracket, stream):
        self.bracket = bracket
        self.items = []
        for line, token in stream:
            if bracket and token in (")", "]", "}"):
                break
            self.items.append((line, Group(token, stream) if token in ("(", "[", "{") else token))
        self.words = [getattr(item, "bracket", item) for _, item in self.items]

    def contains(self, token):
        return token in self.words or any(
            isinstance(item, Group) and item.contains(token) for _, item in self.items
        )


def is_declaration(statement):
    return DECLARATION.match(" ".join(statement)) and statement[0] not in BEFORE_OPERAND


def is_call(statement):
    """Does a parenthesis after these tokens open a list of arguments or parameters?"""
    last = statement[-1] if statement else ""
    return re.fullmatch(r"\w+|[(\[]|\?\.", last) and last not in CONTROL | BEFORE_OPERAND


def is_assigned(before, after):
    """Is the parenthesis between these tokens the base of a target, as in `*(...) = 1`?"""
    if re.search(r"(\+\+|--)( \*)*$", " ".join(before)):
        return True
    following = re.sub(r"^((->|\.) \w+ |\[ )*", "", " ".join(after)).partition(" ")[0]
    return following in ASSIGNMENTS | {"++", "--"}


def scan(group, is_c):
    statement = []  # its tokens so far; a group counts as its opening bracket
    own = inner = False  # the current expression has a `?`: of its own, inside brackets
    for i, (line, item) in enumerate(group.items):
        word = group.words[i]
        last = statement[-1] if statement else ""
        ends = word in (";", "#", "else", "do")
        if word == "?":
            if own or inner:
                yield line, NESTED
            own = True
        elif word == ":":
            ends = not own and not is_declaration(statement)  # a label
        elif word == "," or word in ASSIGNMENTS and not own:
            own = inner = False
        elif word == ";":
            if "," in statement and group.bracket != "(" and not is_declaration(statement):
                yield line, COMMA
        elif isinstance(item, Group):
            yield from scan(item, is_c)
            after = group.words[i + 1 :]
            if item.contains("?"):
                if own:
                    yield line, NESTED
                inner = True
            if word == "{":
                ends = item.contains(";") and {"struct", "union"}.isdisjoint(statement[-2:])
            elif word == "[":
                if is_c and "," in item.words:
                    yield line, COMMA
            elif not is_call(statement):
                ends = last in CONTROL
                is_list = last == "for" or after[:1] == ["=>"]
                if "," in item.words and not is_list:
                    yield line, COMMA
                if item.contains("?") and not ends and is_assigned(statement, after):
                    yield line, ASSIGNED
                if CAST.fullmatch(" ".join(item.words)) and not ends:
                    continue
            elif last == "__attribute__":
                continue
        statement.append(word)
        if ends:
            statement = []
            own = inner = False


def in_c(text):
    # Attributes are a list in double parentheses, which would read as a comma operator.
    text = text.replace("__attribute__((", "__attribute__(list(")
    return scan(Group("", tokens(text)), is_c=True)


def in_javascript(text):
    return scan(Group("", tokens(text)), is_c=False)


def in_python(text):
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.IfExp):
            if sum(isinstance(part, ast.IfExp) for part in ast.walk(node)) > 1:
                yield node.lineno, NESTED
        elif isinstance(node, (ast.Attribute, ast.Subscript)):
            if isinstance(node.ctx, ast.Store) and isinstance(node.value, ast.IfExp):
                yield node.lineno, ASSIGNED
