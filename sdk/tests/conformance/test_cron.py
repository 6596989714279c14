# SPDX-License-Identifier: MIT
"""Cron expressions and their time zones: docs/reference/cron.md. The unit test of
src/service/core/cron.c checks the rules themselves. Here they meet each package's real zones."""

import datetime
import itertools
import zoneinfo
from random import Random

import pytest

from .harness import LANGUAGES, CallError, Driver
from .work import DAY, HOUR, NOTE, noted, seconds_of, service

pytestmark = pytest.mark.limit(120)

BERLIN = "Europe/Berlin"  # in 2030, its clocks change at 01:00 UTC on 31 March and on 27 October
LORD_HOWE = "Australia/Lord_Howe"  # its clocks change by half an hour
# The expression, the zone, the start, and the next runs. Times are in UTC, by default in 2030.
SCHEDULES = [
    ("0 3 * * *", None, "01-01T03:00", "01-02T03:00 01-03T03:00"),
    ("@weekly", None, "01-01T00:00", "01-06T00:00 01-13T00:00"),
    ("0 8-12/4 * feb 7", None, "01-01T00:00", "02-03T08:00 02-03T12:00 02-10T08:00"),
    # Either field of the day suffices, unless one of them begins with `*`.
    ("0 0 9 * fri", None, "01-01T00:00", "01-04T00:00 01-09T00:00 01-11T00:00"),
    ("0 0 1-7 * */7", None, "01-01T00:00", "01-06T00:00 02-03T00:00"),
    ("0 0 */2 * mon", None, "01-01T00:00", "01-07T00:00 01-21T00:00 02-11T00:00"),
    # A fixed time runs once.
    ("30 2 * * *", BERLIN, "03-30T00:00", "03-30T01:30 03-31T01:00 04-01T00:30"),
    ("0 3 * * *", BERLIN, "03-30T00:00", "03-30T02:00 03-31T01:00 04-01T01:00"),
    ("0,30 2 * * *", BERLIN, "03-31T00:00", "03-31T01:00 04-01T00:00 04-01T00:30"),
    ("30 2 * * *", BERLIN, "10-26T00:00", "10-26T00:30 10-27T00:30 10-28T01:30"),
    ("0 2 * * *", BERLIN, "10-26T12:00", "10-27T00:00 10-28T01:00"),
    ("0 3 * * *", BERLIN, "10-26T00:00", "10-26T01:00 10-27T02:00 10-28T02:00"),
    ("30 2 * * *", BERLIN, "10-27T01:10", "10-28T01:30"),  # starts in the repeated hour
    ("15 2 * * *", LORD_HOWE, "10-05T00:00", "10-05T15:30 10-06T15:15"),
    ("45 1 * * *", LORD_HOWE, "04-06T00:00", "04-06T14:45 04-07T15:15"),
    # Midnight is skipped in Santiago.
    ("0 0 * * *", "America/Santiago", "09-07T00:00", "09-07T04:00 09-08T04:00 09-09T03:00"),
    # A wildcard follows the clock.
    ("30 * * * *", BERLIN, "03-31T00:00", "03-31T00:30 03-31T01:30 03-31T02:30"),
    ("30 * * * *", BERLIN, "10-27T00:00", "10-27T00:30 10-27T01:30 10-27T02:30"),
    ("*/30 2 * * *", BERLIN, "03-30T12:00", "04-01T00:00"),
    ("*/30 2 * * *", BERLIN, "10-26T12:00", "10-27T00:00 10-27T00:30 10-27T01:00 10-27T01:30"),
    ("*/30 3 * * *", LORD_HOWE, "10-05T10:00", "10-05T16:00 10-05T16:30"),
    # Samoa skipped 30 December 2011.
    ("0 12 * * *", "Pacific/Apia", "2011-12-29T00:00", "2011-12-29T22:00 2011-12-30T22:00"),
]


def with_cron(cron, zone=None):
    options = {"cron": cron, "program": NOTE} | ({} if zone is None else {"timezone": zone})
    return service(periodic={"report": options})


def runs_of(driver, cron, zone, start, seconds):
    """The times of the runs, or the text of the refusal."""
    time = datetime.datetime.fromtimestamp(start, datetime.UTC).isoformat()
    try:
        driver.sandbox(with_cron(cron, zone), time=time)
    except CallError as error:
        return error.text
    driver.ask("advance", seconds=seconds)
    return noted(driver)


def instant(text):
    return seconds_of(f"{text if text[4] == '-' else '2030-' + text}:00Z")


@pytest.fixture
def both(mesh):
    """runs_of() for both packages, which must agree."""
    drivers = [Driver(mesh, language) for language in LANGUAGES]

    def agreed(*schedule):
        in_python, in_node = (runs_of(driver, *schedule) for driver in drivers)
        assert in_python == in_node, schedule
        return in_python

    return agreed


def test_a_cron_expression_follows_the_clocks_of_its_zone(driver):
    for cron, zone, start, runs in SCHEDULES:
        start, runs = instant(start), [instant(run) for run in runs.split()]
        assert runs_of(driver, cron, zone, start, runs[-1] - start) == runs, (cron, zone)


def test_a_deploy_moves_the_next_run_to_its_new_schedule(driver):
    driver.sandbox(with_cron("0 3 * * *")).ask("advance", seconds=HOUR)
    driver.sandbox(with_cron("0 5 * * *")).ask("advance", seconds=DAY)
    assert noted(driver) == [instant("01-01T05:00")]


def test_both_packages_refuse_an_expression_with_the_same_words(both):
    for cron, reason in [
        ("", "five fields"),
        ("* * * * * *", "five fields"),
        ("@reboot", "@hourly"),
        ("60 * * * *", "from 0 to 59"),
        ("0 0 L * *", '"L"'),
        ("0 0 * * 5#2", '"5#2"'),
        ("0 0 * * mö", '"mö"'),
        ("5/10 * * * *", "5-59/10"),
        ("0 0 * * sat-sun", "7 for Sunday"),
        ("0 0 30 2 *", "never matches"),
        ("* 2 25-31 3 */7", "never matches"),  # only the hour that Berlin skips
    ]:
        text = both(cron, BERLIN, instant("01-01T00:00"), 0)
        assert f'"{cron}"' in text and reason in text


def test_both_packages_accept_the_same_time_zones(both):
    start = instant("2020-01-01T00:00")
    of_three_letters = "CET EET EST GMT HST MET MST PRC ROC ROK UCT UTC WET"
    others = "utc europe/berlin US/EASTERN Asia/Kolkata Asia/Calcutta Etc/GMT+5 EST5EDT GB NZ-CHAT"
    for zone in f"{of_three_letters} {others}".split():
        [run] = both("0 3 * * *", zone, start, DAY)
        assert start < run <= start + DAY
    of_files = "localtime posixrules Factory posix/Europe/Berlin right/UTC zone.tab Europe ../UTC"
    of_icu = "PST bst SystemV/EST5 US/Pacific-New Canada/East-Saskatchewan Etc/Unknown +01:00 -05"
    strays = "", " UTC", "Europe/Atlantis", "build/etc/localtime", "Asia/\N{KELVIN SIGN}olkata"
    for zone in *strays, *of_files.split(), *of_icu.split():
        assert f'"{zone}" is not a time zone' in both("0 3 * * *", zone, start, 0)


# ---- random expressions ----

# Years in the past, on which all versions of the time zone database agree.
CHANGING_ZONES = {
    BERLIN: 2021,
    LORD_HOWE: 2021,
    "America/St_Johns": 2010,  # changes at 00:01
    "America/Havana": 2021,  # repeats midnight
    "America/Sao_Paulo": 2017,  # skips midnight, and goes back to the previous day
    "Antarctica/Troll": 2021,  # two hours
    "Antarctica/Casey": 2019,  # three hours
    "Pacific/Apia": 2011,  # a whole day
}


def changes_of(name, year):
    """The last whole hour before each change of the zone's clocks, in local time."""
    zone, start = zoneinfo.ZoneInfo(name), int(instant(f"{year}-01-01T00:00"))
    hours = [datetime.datetime.fromtimestamp(start + HOUR * i, zone) for i in range(365 * 24)]
    return [a for a, b in itertools.pairwise(hours) if a.utcoffset() != b.utcoffset()]


def draw_field(draw, low, high, near, names=""):
    """Prefers the values around `near`, so that the expression matches close to the change."""

    def value():
        return low + (near - low + draw.randint(-1, 2)) % (high - low + 1)

    def spelt(number):
        words = names.split()[number - low :]
        return draw.choice([str.lower, str.upper])(words[0]) if words else str(number)

    def term():
        first, last = sorted([value(), draw.choice([value(), draw.randint(low, high)])])
        step = f"/{draw.randint(1, high // 2)}"
        return draw.choice(
            [spelt(value()), f"{first}-{spelt(last)}", f"{first}-{last}{step}", f"*{step}"]
        )

    return ",".join(term() for _ in range(draw.randint(1, 3)))


def draw_expression(draw, time):
    days = [
        draw_field(draw, 1, 31, time.day),
        draw_field(draw, 1, 12, time.month, "jan feb mar apr may jun jul aug sep oct nov dec"),
        draw_field(draw, 0, 7, time.isoweekday(), "sun mon tue wed thu fri sat"),
    ]
    minute = draw_field(draw, 0, 59, draw.choice([0, 30]))
    hour = draw.choice(["*", *[draw_field(draw, 0, 23, time.hour + 1)] * 5])
    return " ".join([minute, hour, *(draw.choice(["*", field]) for field in days)])


@pytest.mark.parametrize("seed", [1, 2])
def test_both_packages_agree_on_random_expressions_when_the_clocks_change(both, seed):
    draw, running_n = Random(seed), 0
    changes = [time for zone in CHANGING_ZONES.items() for time in changes_of(*zone)]
    for time in changes * 4:
        start = time.timestamp() - draw.randint(-2 * HOUR, 6 * HOUR)
        runs = both(draw_expression(draw, time), time.tzinfo.key, start, 12 * HOUR)
        assert isinstance(runs, list) or "never matches" in runs
        running_n += isinstance(runs, list) and len(runs) > 0
    assert running_n > len(changes), "too few expressions have run"
