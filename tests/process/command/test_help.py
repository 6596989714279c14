# SPDX-License-Identifier: MIT
"""Help, completion, version, and errors of the command line."""

import os
import re
import shlex

import pytest

from support import env
from support.proc import run, zmqnet

VERBS = [
    "serve",
    "up",
    "send",
    "query",
    "wait",
    "status",
    "bench",
    "check",
    "backup",
    "work",
    "retry",
    "discard",
    "resume",
    "reset-clock",
    "shorten-keys",
    "completion",
    "version",
    "help",
]


def header_version():
    return re.search(r'ZMQNET_VERSION "([^"]+)"', (env.ROOT / "include/zmqnet.h").read_text())[1]


@pytest.mark.quick
def test_help_fits_a_screen():
    done = zmqnet("help")
    assert done.code == 0 and done.err == "", done
    lines = done.out.splitlines()
    assert len(lines) <= 40 and max(map(len, lines)) <= 100
    for verb in VERBS:
        assert re.search(rf"\b{verb}\b", done.out), verb


def test_help_begins_with_three_examples():
    examples = [
        line for line in zmqnet("help").out.splitlines() if re.match(r"\s*(\$ )?zmqnet ", line)
    ][:3]
    assert len(examples) == 3
    for example in examples:
        verb = next(word for word in example.split() if word in VERBS)
        assert verb


@pytest.mark.parametrize("verb", VERBS)
def test_each_verb_has_a_help_page(verb):
    done = zmqnet("help", verb)
    assert done.code == 0 and done.err == "" and verb in done.out, done
    assert "\\n" not in done.out, "a line break was escaped"
    for flag in ("--help", "-h"):
        assert verb == "help" or zmqnet(verb, flag).out == done.out


def test_help_of_an_unknown_verb_suggests_a_known_one():
    done = zmqnet("help", "serv")
    assert done.code == 2 and "serve" in done.err, done


@pytest.mark.parametrize("args", [["version"], ["version", "--json"]], ids=" ".join)
def test_version_prints_the_version_of_the_header(args):
    done = zmqnet(*args)
    assert done.code == 0 and header_version() in done.out, done
    if "--json" in args:
        assert done.json["v"] == 1


@pytest.mark.parametrize("flag", ["--version", "-V"])
def test_the_version_option_prints_the_same_as_the_verb(flag):
    assert zmqnet(flag).out == zmqnet("version").out


@pytest.mark.parametrize("args", [["help"], ["help", "send"], ["completion", "bash"]], ids=" ".join)
def test_pages_can_be_printed_as_json(args):
    assert zmqnet(*args, "--json").json == {"v": 1, "text": zmqnet(*args).out}


@pytest.mark.parametrize(
    "variable, value, hint",
    [
        ("ZMQNET_VERBOSE", "loud", "a number"),
        ("ZMQNET_JSON", "maybe", "yes, true or on"),
    ],
)
def test_a_bad_variable_is_named_with_a_hint(variable, value, hint):
    done = zmqnet("version", extra_env={variable: value})
    assert done.code == 2 and variable in done.err and hint in done.err, done


def test_option_beats_a_bad_variable():
    done = zmqnet(
        "version",
        "--json=0",
        "--verbosity",
        "1",
        extra_env={"ZMQNET_JSON": "maybe", "ZMQNET_VERBOSITY": "loud"},
    )
    assert done.code == 0 and done.out.startswith("zmqnet "), done


@pytest.mark.parametrize(
    "args, texts",
    [
        (["send", "--timeot", "2s"], ["--timeot", "--timeout"]),
        (["completion", "csh"], ["csh", "bash"]),
    ],
    ids=lambda value: " ".join(value),
)
def test_usage_error_names_the_thing(args, texts):
    """In one line; tests/unit/tools/cli/test_options.c has all sentences."""
    done = zmqnet(*args)
    assert done.code == 2 and done.out == "", done
    lines = done.err.splitlines()
    assert len(lines) == 1, done
    for text in texts:
        assert text in lines[0], done


def test_a_usage_error_is_reported_as_json():
    done = zmqnet("send", "--json", "-n", "alpha", "-t", "2x", "hi")
    assert done.code == 2, done
    assert done.json["ok"] is False
    assert (done.json["error"]["code"], done.json["error"]["exit"]) == ("usage", 2)
    assert list(done.json["error"]) == ["code", "exit", "message", "hint"]


def completed(shell, *words):
    """What a shell offers in place of the last word. In a real one, because each splits a line in its own way."""
    script = zmqnet("completion", shell).out
    if shell == "bash":
        words = " ".join(map(shlex.quote, ("zmqnet",) + words))
        script += f"COMP_WORDS=({words}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); _zmqnet; printf '%s\\n' \"${{COMPREPLY[@]}}\""
    done = run("env", f"PATH={env.ZMQNET.parent}:{os.environ['PATH']}", shell, "-c", script)
    assert done.code == 0 and not done.err, done
    return done.out.split()


def test_completion_offers_verbs_options_and_values():
    assert completed("bash", "ser") == ["serve"]
    assert "--quorum" in completed("bash", "send", "--q")
    assert "--quorum" not in completed("bash", "serve", "--")
    assert completed("bash", "send", "--quorum", "=", "maj") == ["majority"]
    assert completed("bash", "send", "--quorum", "=") == ["all", "majority"]
    assert completed("bash", "query", "--w") == ["--watch"]
    assert completed("bash", "discard", "--state", "f") == ["failing", "future"]
    assert not completed("bash", "-p", "pe")  # a file
    for shell in "zsh", "fish":
        assert "zmqnet completion words -- " in zmqnet("completion", shell).out


def test_output_to_a_pipe_has_no_colour():
    for args in (["help"], ["status", "-p", env.ROOT / "peers.json"], ["wrong"]):
        done = zmqnet(*args)
        assert "\033" not in done.out + done.err, done
