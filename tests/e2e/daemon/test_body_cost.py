#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A body that would need too much memory is refused before it takes any, and real keys and points are not."""
import json
import pathlib
import re
import sys

import paths  # noqa: F401
from harness import IS_LONG, ask, case, run_cases, same, serving, skip, until
from sql_site import open_site


def compact(body):
    return json.dumps(body, separators=(",", ":"))


def peak_bytes(daemon):
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{daemon.pid}/status").read_text())[1]) * 1024


def erasure(text):
    return {"kind": "subject.erase", "people": [{"keys": "a"}], "map": text}


@case("sqlite")
def costly_shapes_are_refused(site):
    many = 700000
    nested = compact({"arguments": ["archive", "find", "--filter", compact([{}] * many), "keys"]})
    aliases = f"a: &a [{'{},' * 900}]\nb: [{'*a,' * 900}]"
    with serving("--data", site.data) as daemon:
        until(lambda: ask(daemon.port, "GET", "/readyz")[0] == 200)
        before = peak_bytes(daemon)
        for status, path, body in ((413, "/commands", compact({"keys": [[]] * many})),
                                   (413, "/plans", compact({"keys": [{}] * many})),
                                   (413, "/cleanup", compact({"what": [1] * 500000})),
                                   (413, "/collections/c/points", compact({"ids": [[[]]] * (many // 2)})),
                                   (413, "/commands", nested),
                                   (400, "/operations", compact(erasure("x:\n" + "- a\n" * (many // 2)))),
                                   (400, "/operations", compact(erasure(aliases)))):
            same(ask(daemon.port, "POST", path, body)[0], status, body[:60])
        if b"__asan_init" in pathlib.Path(f"/proc/{daemon.pid}/exe").read_bytes():
            skip("the memory of refused bodies", "a sanitizer keeps freed memory")
        else:
            assert peak_bytes(daemon) - before < 20 << 20, peak_bytes(daemon) - before


@case("sqlite")
def a_map_on_the_command_line_is_not_limited_like_a_body(site):
    site.fill("t", "id int PRIMARY KEY", "n", 3)
    path = pathlib.Path(site.folder + "-map.yaml")
    path.write_text(f"x-a: &a [{'{},' * 300}]\nx-b: [{'*a,' * 300}]\nidentities: [id]\nstores: {{s: '{site.url}'}}\n"
                    "version: 3\nplaces: {t: {store: s, find: {id: id}}}")
    site.drover("subject", "find", "--map", path, "id=1")


@case("sqlite")
def dense_keys_and_points_are_taken(site):
    count = 1000000 if IS_LONG else 120000
    site.fill("t", "a int, b int, PRIMARY KEY (a, b)", "n, n")
    job = {"kind": "sql.purge", "store": site.url, "table": "t", "keys": [[n % 9, n] for n in range(count)]}
    points = [{"id": n, "vector": [0, 1] * 256, "payload": {"a": 1}} for n in range(1200)]
    with serving("--data", site.data) as daemon:
        until(lambda: ask(daemon.port, "GET", "/readyz")[0] == 200)
        same(ask(daemon.port, "POST", "/plans", compact({"job": job}))[0], 200)
        same(ask(daemon.port, "PUT", "/collections/c", {"vectors": {"size": 512, "distance": "Dot"}})[0], 200)
        same(ask(daemon.port, "PUT", "/collections/c/points?wait=true", compact({"points": points}))[0], 200)


sys.exit(run_cases(open_site))
