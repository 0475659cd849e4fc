# SPDX-License-Identifier: Apache-2.0
"""Draws named points as SVG, in panels side by side. drover's points are blue."""
from typing import Iterator

WIDTH, HEIGHT, MARGIN, TICKS, LINE = 460, 450, 45, 6, 12
Points = dict[str, tuple[float, float]]


def choose_step(most: float) -> int:
    return int(next(n * 10 ** e for e in range(9) for n in range(1, 10) if n * 10 ** e * TICKS >= most))


def draw_panel(title: str, points: Points, x_name: str) -> Iterator[str]:
    x_step, y_step = (choose_step(1.1 * max(values)) for values in zip(*points.values()))
    dx, dy, bottom = (WIDTH - 2 * MARGIN) // TICKS, (HEIGHT - 2 * MARGIN) // TICKS, HEIGHT - MARGIN
    yield f'<text x="{MARGIN}" y="25" font-weight="bold">{title}</text>'
    yield f'<text x="{WIDTH // 2}" y="{HEIGHT - 10}" text-anchor="middle">{x_name}</text>'
    for i in range(TICKS + 1):
        yield (f'<path d="M{MARGIN} {bottom - i * dy}h{TICKS * dx}M{MARGIN + i * dx} {bottom}v-{TICKS * dy}"'
               f' stroke="#ddd"/><text x="{MARGIN + i * dx}" y="{bottom + 16}" text-anchor="middle">{i * x_step}</text>'
               f'<text x="{MARGIN - 6}" y="{bottom - i * dy + 4}" text-anchor="end">{i * y_step}</text>')
    placed = [(round(bottom - y / y_step * dy), round(MARGIN + x / x_step * dx), name)
              for name, (x, y) in points.items()]
    label_y = HEIGHT
    for y, x, name in sorted(placed, reverse=True):  # from below, so that each label can move above the last
        label_y = min(y, label_y - LINE)
        label_x = LINE + max(other_x for other_y, other_x, _ in placed if label_y - LINE < other_y < y + LINE)
        yield (f'<g fill="{"#05b" if name.startswith("drover") else "#666"}">'
               f'<path d="M{x} {y}L{label_x} {label_y}" stroke="#aaa"/><circle cx="{x}" cy="{y}" r="4"/>'
               f'<text x="{label_x + 2}" y="{label_y + 4}">{name}</text></g>')


def scatter(panels: dict[str, Points], x_name: str, y_name: str) -> str:
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH * len(panels)}" height="{HEIGHT}"'
             ' font-family="sans-serif" font-size="11">', '<rect width="100%" height="100%" fill="white"/>']
    for i, (title, points) in enumerate(panels.items()):
        lines += [f'<g transform="translate({i * WIDTH})">', *draw_panel(f"{title}: {y_name}", points, x_name), "</g>"]
    return "\n".join([*lines, "</svg>\n"])
