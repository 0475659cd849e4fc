#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core
"""HEAD answers with the status and headers of GET, and without a body, on every route and for every role."""
import http.client
import io
import json
import pathlib
import re
import socket
import sys

import paths  # noqa: F401
from harness import PATIENCE_S, case, run_cases, same, serving
from sql_site import open_site

ROUTES = json.loads((pathlib.Path(__file__).resolve().parents[3] / "docs/openapi.json").read_text())["paths"]
READER, OPERATOR = "reader-0123456789", "operator-0123456789"


def describe(status, headers):
    """Lengths are left out, because times and counters in the bodies change."""
    left_out = "date", "content-length", "transfer-encoding", "connection"
    return status, {name: value for name, value in headers.items() if name.lower() not in left_out}


def get(port, path, headers, method="GET"):
    link = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    link.request(method, path, headers=headers)
    with link.getresponse() as answer:
        link.close()
        return answer.status, answer.headers


def head(port, path, headers):
    """A second request on the connection shows that nothing follows the first one's headers."""
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    with socket.create_connection(("127.0.0.1", port), PATIENCE_S) as link:
        link.sendall(f"HEAD {path} HTTP/1.1\r\nHost: localhost\r\n{lines}\r\n"
                     "GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
        answer = io.BytesIO(link.makefile("rb").read())
    status, found = int(answer.readline().split()[1]), http.client.parse_headers(answer)
    rest = answer.read()
    assert rest == b"" or rest.startswith(b"HTTP/1.1 200"), (path, rest[:100])
    return status, found


def serve(site):
    site.fill("t", "id int PRIMARY KEY", "n", rows=10)
    site.purge("t", "id > 5")
    tokens = pathlib.Path(site.data, "tokens")
    tokens.write_text(f"read:{READER}\noperate:{OPERATOR}\n")
    tokens.chmod(0o600)
    return serving("--data", site.data, "--tokens", tokens, "--no-catalog")


@case("sqlite")
def head_is_get_without_the_body(site):
    targets = [re.sub(r"\{\w+\}", "1", path) for path, methods in ROUTES.items() if "get" in methods]
    targets += ["/page/app.js", "/page/none.js", "/operations/9", "/operations?limit=x", "/operations?other=1",
                "/events?operation=1", "/events?operation=9", "/events?search=a", "/events?offset=x", "/plans"]
    statuses = set()
    with serve(site) as daemon:
        for headers in {}, {"api-key": READER}, {"api-key": OPERATOR}, {"Accept": "text/html"}, {"Origin": "http://x"}:
            for path in targets:
                expected = describe(*get(daemon.port, path, headers))
                same(describe(*head(daemon.port, path, headers)), expected, f"{path} {headers}")
                statuses.add(expected[0])
        same(statuses >= {200, 400, 401, 403, 404, 405}, True, statuses)
        same(head(daemon.port, "/page/app.js", {})[1]["Content-Length"],
             get(daemon.port, "/page/app.js", {})[1]["Content-Length"])


@case("sqlite")
def head_keeps_no_place_of_a_viewer(site):
    with serve(site) as daemon:
        same({head(daemon.port, "/events", {"api-key": READER})[0] for _ in range(300)}, {200})


@case("sqlite")
def allow_names_head_beside_get(site):
    with serve(site) as daemon:
        for path, allowed in ("/readyz", "GET, HEAD"), ("/operations", "POST, GET, HEAD"), ("/plans", "POST"):
            same(get(daemon.port, path, {"api-key": READER}, "PUT")[1]["Allow"], allowed)


sys.exit(run_cases(open_site))
