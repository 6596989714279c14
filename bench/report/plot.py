# SPDX-License-Identifier: MIT
"""Draws bars and curves in SVG."""

import collections
import math

PANEL, GAP, MARGIN = 300, 24, 16  # widths
NAME, FIGURE = 62, 66  # widths beside a bar, for the name and the figure
TOP, ROW, BAR = 62, 30, 20  # heights
FIRST, OTHERS = "#1f4e9c", "#9aa7b8"

CHART, CHART_HEIGHT, AXIS = (
    380,
    240,
    76,
)  # the area of curves, and the room for the ticks to its left
COLOURS = (FIRST, "#c4620a")

# Axes are logarithmic. ticks: {value: text}, ascending; the first and the last are the ends of the axis.
Axis = collections.namedtuple("Axis", "title ticks")


def _text(x, y, text, style=""):
    return f'<text x="{x:g}" y="{y:g}" {style}>{text}</text>'


def _svg(width, height, parts):
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height:g}" '
            f'width="{width}" height="{height:g}" font-family="sans-serif" font-size="13">',
            '<rect width="100%" height="100%" fill="white"/>',
            *parts,
            "</svg>",
            "",
        ]
    )


def _panel(left, title, hint, bars):
    """bars: (name, value or None, the text of the figure)."""
    most = max((value for _, value, _ in bars if value), default=1)
    parts = [_text(left, 24, title, 'font-weight="bold"'), _text(left, 42, hint, 'fill="#666"')]
    for i, (name, value, figure) in enumerate(bars):
        y, x = TOP + i * ROW, left + NAME
        width = (value or 0) / most * (PANEL - NAME - FIGURE)
        parts += [
            _text(left, y + 15, name),
            f'<rect x="{x}" y="{y}" width="{width:.1f}" height="{BAR}" '
            f'fill="{OTHERS if i else FIRST}"/>',
            _text(x + width + 6, y + 15, figure),
        ]
    return parts


def bars(panels):
    """panels: (title, hint, bars) from left to right. Every bar begins at zero and has a figure at the end."""
    width = 2 * MARGIN + len(panels) * PANEL + (len(panels) - 1) * GAP
    height = TOP + max(len(rows) for _, _, rows in panels) * ROW + MARGIN / 2
    return _svg(
        width,
        height,
        [
            part
            for i, panel in enumerate(panels)
            for part in _panel(MARGIN + i * (PANEL + GAP), *panel)
        ],
    )


def log_axis(title, values, text):
    powers = range(math.floor(math.log10(min(values))), math.floor(math.log10(max(values))) + 2)
    return Axis(title, {10**power: text(10**power) for power in powers})


def _share(axis, value):
    low, *_, high = map(math.log, axis.ticks)
    return (math.log(value) - low) / (high - low)


def _chart(left, title, across, up, lines):
    """lines: {name: [(x, y, lowest y, highest y)]}"""

    def x(value):
        return round(left + CHART * _share(across, value), 1)

    def y(value):
        return round(bottom - CHART_HEIGHT * _share(up, value), 1)

    bottom = TOP + CHART_HEIGHT
    parts = [
        _text(left, 24, title, 'font-weight="bold"'),
        _text(left, 44, up.title, 'fill="#666"'),
        _text(left + CHART / 2, bottom + 40, across.title, 'text-anchor="middle" fill="#666"'),
    ]
    for value, text in across.ticks.items():
        parts += [
            f'<path d="M{x(value)} {TOP}V{bottom}" stroke="#ddd"/>',
            _text(x(value), bottom + 18, text, 'text-anchor="middle"'),
        ]
    for value, text in up.ticks.items():
        parts += [
            f'<path d="M{left} {y(value)}h{CHART}" stroke="#ddd"/>',
            _text(left - 6, y(value) + 4, text, 'text-anchor="end"'),
        ]
    for i, (name, points) in enumerate(lines.items()):
        colour, corners = COLOURS[i], " ".join(f"{x(at)},{y(value)}" for at, value, _, _ in points)
        parts += [
            _text(left + CHART, 24 + 20 * i, f"● {name}", f'text-anchor="end" fill="{colour}"'),
            f'<polyline points="{corners}" fill="none" stroke="{colour}" stroke-width="2"/>',
        ]
        for at, value, lowest, highest in points:
            parts += [
                f'<path d="M{x(at)} {y(lowest)}V{y(highest)}" stroke="{colour}" stroke-width="3" opacity="0.3"/>',
                f'<circle cx="{x(at)}" cy="{y(value)}" r="2.5" fill="{colour}"/>',
            ]
    return parts


def curves(charts):
    """charts: (title, horizontal axis, vertical axis, lines) from left to right."""
    step = AXIS + CHART + GAP
    return _svg(
        len(charts) * step + MARGIN,
        TOP + CHART_HEIGHT + 54,
        [part for i, chart in enumerate(charts) for part in _chart(AXIS + i * step, *chart)],
    )
