#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""test_password_leaks.py BUILD [--long]: gives malformed URLs to commands, files and routes, and looks for the
password.

Every URL names a loopback port of ours on which nothing listens, or a host that cannot exist.
A short run gives each place a few of the forms, in turn.
"""
import itertools
import json
import re
import shlex
import sys
import urllib.parse

import paths  # noqa: F401
from client_lib import Checks, reserve_port, run_tests
from harness import IS_LONG, ask, wait_for

check = Checks()
FORMS_PER_PLACE = 5
HOST = f"127.0.0.1:{reserve_port()}"
SECRET = re.compile("heron|otter", re.IGNORECASE)
TAILS = {"postgres": "/shop", "mysql": "/shop", "redis": "/0", "manticore": "", "http": "/",
         "mongodb": "/?serverSelectionTimeoutMS=20"}
SIGNS = ["", *"@/:?#% '\"\\&,", "@otter.invalid/", "@otter.invalid?", "-otter" * 30]
FORMS = [f"{{scheme}}://app:heron{sign}otter@{{host}}{{tail}}" for sign in SIGNS] + [
    "{SCHEME}://app:heron/otter@{host}{tail}", "x{scheme}://app:heron@otter@{host}{tail}",
    "app:heron otter@{host}{tail}", " {scheme}://app:heron@{host}{tail}",
    "{scheme}:/app:heron@{host}{tail}", "{scheme}//app:heron@{host}{tail}", "{scheme}:app:heron@{host}{tail}",
    "{scheme}://app:heron", "{scheme}://app:heron/otter", "{scheme}://app:heron{host}{tail}", "redis://heron@{host}",
    "{scheme}://app:heron@{host}:x{tail}", "{scheme}://app:heron@{host},{host}{tail}",
    "{scheme}://{host}/0?password=heron&otter", "redis://{host}/0?sentinel=main&sentinel_password=heron@otter",
    "host=127.0.0.1 port={port} password='heron otter' dbname=shop", "host=127.0.0.1 password=heron otter",
    "jdbc:{scheme}://{host}{tail}?user=app@corp&password=heron@otter", "jdbc:{scheme}://app:heron?otter@{host}{tail}",
    "{scheme}+driver://app:heron@otter@{host}{tail}", "{scheme}://app@{host}{tail}?sslpassword=heron&sslkey=none",
    "jdbc:{scheme}://{host}{tail}?trustStorePassword=heron"]

PURGE = "sql purge --table visits --where id=1"
SQLITE_PURGE = "sql purge --url sqlite:app.db"
CREATE = "table create t --columns 'id BIGINT PRIMARY KEY' --shards 1 --rf 1"
DROP = f"mongodb drop --url mongodb://{HOST}{TAILS['mongodb']}"
TOKENS = "tokenserver purge master --oneshot"
# The schemes that a place expects, and the command. URL stands for the URL.
COMMANDS = [
    ("postgres mysql", f"{PURGE} --url URL"), ("postgres mysql", f"{PURGE} --with-children --url URL --json"),
    ("postgres", f"{PURGE} --url postgres://{HOST}/shop --replica URL"),
    ("mysql mongodb", "tenant drop --database shop --url URL"),
    ("redis", "redis purge-stats --service 7 --url URL --report report.json"),
    ("redis", f"redis purge-stats --service 7 --url redis://{HOST} --url URL"),
    ("mongodb", "mongodb drop --database shop --url URL"), ("mongodb", f"{DROP} --database shop --config-url URL"),
    ("mongodb", f"{DROP} --database shop --status-database s --status-url URL"),
    ("postgres mysql manticore", f"{CREATE} --node URL"), ("postgres", f"{CREATE} --node sqlite:n1.db --router URL"),
    ("mysql", "table rebalance made --add URL"), ("postgres", "table rebalance made --remove URL"),
    ("postgres", "table node-failover made --node n1 --url URL"),
    ("postgres mysql", f"{TOKENS} --url URL"), ("http", "collection list --server URL"),
    ("http", f"{PURGE} --url sqlite:app.db --server URL"),
    ("postgres", "serve --listen 127.0.0.1:0 --points-store URL --grpc-listen none"),
    # the wrong place
    ("postgres", "URL"), ("postgres", "sql purge URL"), ("redis", "run URL"), ("mysql", "status URL"),
    ("postgres", "status --config URL"), ("postgres", "status --data URL"), ("redis", f"{PURGE} --rate URL"),
    ("postgres", f"{SQLITE_PURGE} --where id=1 --table URL"),
    ("postgres", f"{SQLITE_PURGE} --table visits --where URL"),
    ("mongodb", f"{DROP} --database URL"), ("redis", f"redis purge-stats --url redis://{HOST} --service URL"),
    ("postgres", f"{CREATE} --node sqlite:n1.db --dry-run --note URL"),
    ("postgres", "serve --listen URL"), ("postgres", "table status URL"),
    ("postgres", "purge --filter URL --url sqlite:app.db"),
]
JOBS = [
    ("postgres", {"kind": "sql.purge", "store": "URL", "table": "visits", "where": "id = 1"}),
    ("redis", {"kind": "redis.purge-stats", "store": "URL", "services": ["7"]}),
    ("mongodb", {"kind": "mongodb.drop", "store": "URL", "database": "shop"}),
    ("mysql", {"kind": "table.create", "table": "t", "columns": "id BIGINT PRIMARY KEY", "shards": 1, "rf": 1,
               "nodes": ["URL"]}),
    ("postgres", {"kind": "URL"}),
    ("postgres", {"kind": "tenant.drop", "store": "sqlite:app.db", "database": "d", "URL": 1}),
]
turns = itertools.count()


def urls_for(schemes):
    for scheme in schemes.split():
        for _ in range(len(FORMS) if IS_LONG else FORMS_PER_PLACE):
            form = FORMS[next(turns) * 7 % len(FORMS)]
            yield form.format(scheme=scheme, SCHEME=scheme.upper(), host=HOST, port=HOST.split(":")[1],
                              tail=TAILS[scheme])


def look(what, text):
    found = [line for line in text.splitlines() if SECRET.search(line)]
    check.that(text and not found, f"{what}\n     | {found[0] if found else 'no output'}")


def run(folder, *words, env=()):
    done = folder.run(*words, "--yes", "--log-level", "debug", env=env)
    look(shlex.join(words), done.stdout + done.stderr)
    check.that(done.returncode >= 0, f"{words} crashed")


def texts_of(job, url):
    """The job with the URL in it: escaped, and pasted in as it is, which may break the JSON."""
    return sorted({json.dumps(job).replace("URL", pasted) for pasted in (json.dumps(url)[1:-1], url)})


def test_commands(folder):
    folder.json(*shlex.split(CREATE.replace(" t ", " made ")), "--node", "n1=sqlite:n1.db")
    for schemes, command in COMMANDS:
        for url in urls_for(schemes):
            run(folder, *(url if word == "URL" else word for word in shlex.split(command)))
    for url in urls_for("mysql"):
        run(folder, *TOKENS.split(), env={"SYNC_TOKENSERVER__DATABASE_URL": url})


def test_files(folder):
    for schemes, job in JOBS:
        for text in (text for url in urls_for(schemes) for text in texts_of(job, url)):
            run(folder, "run", folder.write("job.json", text))
    config = {"mongo_uri": "URL", "tenant_db_name": "shop"}
    for text in (text for url in urls_for("mongodb") for text in texts_of(config, url)):
        run(folder, "mongodb", "drop", "--config", folder.write("drop.json", text))


def test_hooks_and_reasons(folder):
    for n, url in enumerate(urls_for("http"), 1):
        config = folder.write("hooks.json", {"notify": {"webhook": url, "command": url}})
        run(folder, *SQLITE_PURGE.split(), "--table", "visits", "--where", f"id = {n}", "--config", config)
    job = folder.write("job.json", {**JOBS[0][1], "store": "sqlite:app.db", "where": "id = 99"})
    op = str(folder.json("submit", job)["operation"])
    for url in urls_for("postgres"):
        run(folder, "pause", op, "--note", url)
        run(folder, "resume", op)
    run(folder, "audit")


def test_routes(folder):
    config = folder.write("stats.json", {"redis_stats": {"store": f"redis://heron@{HOST}"}})
    with folder.daemon("--config", config, "--log-level", "debug") as port:
        wait_for("the catalog", lambda: ask(port, "GET", "/readyz")[0] == 200)
        look("the configured store", ask(port, "DELETE", "/services/7/stats")[1])
        for schemes, job in JOBS:
            for text in (text for url in urls_for(schemes) for text in texts_of(job, url)):
                look(f"POST /operations {text}", ask(port, "POST", "/operations", text)[1])
        for url in urls_for("postgres"):
            form = {"kind": "sql.purge", "options": {"url": url, "table": "visits", "where": "id = 1"}}
            look(f"POST /plans {url}", ask(port, "POST", "/plans", form)[1])
        name = urllib.parse.quote(f"postgres://app:heron@{HOST}/shop", safe="")
        for path in (f"/collections/{name}", f"/tables/{name}", f"/operations?{name}"):
            look(f"GET {path}", ask(port, "GET", path)[1])
    look("serve.log", (folder.path / "serve.log").read_text())


if __name__ == "__main__":
    assert len(FORMS) % 7 != 0, "the turns must reach every form"
    sys.exit(run_tests(globals()))
