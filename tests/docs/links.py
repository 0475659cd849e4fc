# SPDX-License-Identifier: Apache-2.0
"""Finds links that lead nowhere. `links.py FOLDER` checks every page of an installed manual."""
import pathlib
import re
import sys

from page import Page


def broken_links(page):
    for link in re.findall(r"\]\(([^):]+)\)", page.prose):
        name, _, anchor = link.partition("#")
        target = page.path.parent / name if name else page.path
        if not target.exists() or (anchor and anchor not in Page(target).anchors()):
            yield f"broken link: {link}"


def main(folder):
    paths = sorted(pathlib.Path(folder).rglob("*.md"))
    problems = [f"{path}: {problem}" for path in paths for problem in broken_links(Page(path))]
    print(*problems, f"{len(paths)} pages, {len(problems)} broken links", sep="\n")
    return int(bool(problems) or not paths)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
