# SPDX-License-Identifier: Apache-2.0
"""Draws named points as SVG, in panels side by side. drover's points are blue."""
from typing import Iterator

WIDTH, HEIGHT, MARGIN, TICKS = 460, 360, 45, 6
Points = dict[str, tuple[float, float]]


def choose_step(most: float) -> int:
    return int(next(n * 10 ** e for e in range(9) for n in (1, 2, 3, 4, 5) if n * 10 ** e * TICKS >= most))


def draw_panel(title: str, points: Points, x_name: str) -> Iterator[str]:
    x_step, y_step = (choose_step(1.1 * max(values)) for values in zip(*points.values()))
    dx, dy, bottom = (WIDTH - 2 * MARGIN) // TICKS, (HEIGHT - 2 * MARGIN) // TICKS, HEIGHT - MARGIN
    yield f'<text x="{MARGIN}" y="25" font-weight="bold">{title}</text>'
    yield f'<text x="{WIDTH // 2}" y="{HEIGHT - 10}" text-anchor="middle">{x_name}</text>'
    for i in range(TICKS + 1):
        yield (f'<path d="M{MARGIN} {bottom - i * dy}h{TICKS * dx}M{MARGIN + i * dx} {bottom}v-{TICKS * dy}"'
               f' stroke="#ddd"/><text x="{MARGIN + i * dx}" y="{bottom + 16}" text-anchor="middle">{i * x_step}</text>'
               f'<text x="{MARGIN - 6}" y="{bottom - i * dy + 4}" text-anchor="end">{i * y_step}</text>')
    for name, (x, y) in points.items():
        yield (f'<g transform="translate({MARGIN + x / x_step * dx:.0f} {bottom - y / y_step * dy:.0f})"'
               f' fill="{"#05b" if name.startswith("drover") else "#666"}">'
               f'<circle r="4"/><text x="7" y="4">{name}</text></g>')


def scatter(panels: dict[str, Points], x_name: str, y_name: str) -> str:
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH * len(panels)}" height="{HEIGHT}"'
             ' font-family="sans-serif" font-size="11">', '<rect width="100%" height="100%" fill="white"/>']
    for i, (title, points) in enumerate(panels.items()):
        lines += [f'<g transform="translate({i * WIDTH})">', *draw_panel(f"{title}: {y_name}", points, x_name), "</g>"]
    return "\n".join([*lines, "</svg>\n"])
