#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A daemon is closed from its first start, and the values in conditions are row data."""
import contextlib
import re
import sqlite3
import sys

import paths  # noqa: F401
from client_lib import run_tests
from fake_clock import later
from harness import INPUT, KILLED, REFUSED, ask, listening, must, reserve_port, same, until

READER, OPERATOR, SUPPORT = "reader-0123456789", "operator-0123456789", "support-0123456789"
VALUES = "ann@example.com", "O'Brien", "7700123", "bob@example.com", "Wanda", "cy@example.com", "dee@example.com"


def sql(folder, script):
    with contextlib.closing(sqlite3.connect(folder.path / "app.db")) as db:
        db.executescript(script)


def as_token(token):
    return {"Authorization": f"Bearer {token}"}


def write_tokens(folder):
    folder.write("tokens", f"read:screen:{READER}\noperate:cron:{OPERATOR}\nread+rows:support:{SUPPORT}\n")
    (folder.path / "tokens").chmod(0o600)
    folder.write("config.json", {"stores": {"app": f"sqlite:{folder.path}/app.db"}})
    return "--no-catalog", "--tokens", "tokens", "--config", "config.json"


def test_only_the_owner_uses_a_daemon_without_options(folder):
    port, log = reserve_port(), folder.path / "serve.log"
    log.touch(0o600)
    job = {"kind": "sql.purge", "store": f"sqlite:{folder.path}/app.db", "table": "visits", "where": "id < 9"}
    command = [folder.program, "serve", "--no-catalog", "--listen", f"127.0.0.1:{port}"]
    with log.open("a") as errors, listening(command, port, cwd=folder.path, env=folder.env, stderr=errors):
        until(lambda: "#token=" in log.read_text())
        file = folder.path / "data/owner.token"
        token = file.read_text().strip()
        same((file.stat().st_mode & 0o777, re.findall(r"/#token=(\w+)", log.read_text())), (0o600, [token]))
        same([ask(port, "POST", "/operations", job, headers)[0] for headers in ({}, as_token(READER))], [401, 401])
        same(ask(port, "GET", "/operations", headers=as_token(token))[0], 200)
        purge = "sql", "purge", "--url", job["store"], "--table", "visits", "--where", "id < 9", "--yes"
        same(folder.run(*purge).returncode, 0)
        same(folder.run("status", "--server", f"http://localhost:{port}").returncode, 0)
        must(folder.run("status", "--server", f"http://localhost:{port}", "--data", "other").returncode, "a stranger")


def test_no_token_crosses_a_network_in_clear(folder):
    served = folder.run("serve", "--no-catalog", "--listen", "0.0.0.0:0")
    sent = folder.run("status", "--server", "http://drover.invalid", env={"DROVER_TOKEN": READER})
    for done in served, sent:
        same((done.returncode, "--allow-plain-http" in done.stderr), (REFUSED, True), done.stderr)


def test_only_admin_names_another_store(folder):
    job = {"kind": "sql.purge", "table": "visits", "where": "id < 9"}
    stores = ("app", f"sqlite:{folder.path}/app.db", f"sqlite:{folder.path}/n1.db",
              f"postgres://app@127.0.0.1:{reserve_port()}/shop?password_env=HOME")
    with folder.daemon(*write_tokens(folder)) as port:
        same([ask(port, "POST", "/plans", {"job": job | {"store": store}}, as_token(OPERATOR))[0] for store in stores],
             [200, 200, 403, 403])


def use_every_kind_of_condition(folder):
    sql(folder, """
        CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, name TEXT, account INT);
        CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT NOT NULL REFERENCES users);
        INSERT INTO users VALUES (1, 'ann@example.com', 'a', 1), (2, 'x', 'O''Brien', 1), (3, 'y', 'c', 7700123),
            (4, 'bob@example.com', 'd', 1), (5, 'cy@example.com', 'e', 1), (6, 'dee@example.com', 'f', 1);
        INSERT INTO orders VALUES (1, 1), (2, 3);""")
    url = "--url", f"sqlite:{folder.path}/app.db"
    folder.json("sql", "purge", *url, "--table", "users", "--with-children",
                "--where", "/* Wanda's ticket */ name = 'dir\\' OR email = 'ann@example.com' -- Wanda's wish")
    folder.json("tenant", "drop", *url, "--tenant", "account=7700123")
    sql(folder, "DROP TABLE orders")
    folder.json("sql", "purge", *url, "--table", "users", "--where", "name IN ('O''Brien', 'z') OR id BETWEEN 5 AND 5")
    folder.json("restore", "3", "email=cy@example.com")
    folder.json("sql", "run", *url, "UPDATE users SET name = 'Wanda' WHERE email = 'bob@example.com'")
    folder.json("purge", *url, "--database", "main", "--collection", "users", "--allow-scan",
                "--filter", '{"email": "dee@example.com"}')


def values_in(text):
    return [value for value in VALUES if value.split("'")[-1].lower() in text.lower()]


def test_a_token_without_rows_sees_no_value(folder):
    use_every_kind_of_condition(folder)
    details = "", "/plan", "/steps", "/explain", "/question", "/certificate", "/certificate?format=html", "/archive"
    pages = [f"/operations/{number}{detail}" for number in range(1, 8) for detail in details]
    pages += ["/operations", "/events", "/events?folded=1", "/audit", "/history", "/health"]
    commands = [("status",), *((word, str(number), *more) for word in ("explain", "report", "steps")
                               for number in (2, 5) for more in ((), ("--json",)))]

    def read(token):
        texts = [ask(port, "GET", page, headers=as_token(token))[1] for page in pages]
        runs = [folder.run(*words, "--server", f"http://127.0.0.1:{port}", env={"DROVER_TOKEN": token})
                for words in commands]
        return "".join(texts + [run.stdout + run.stderr for run in runs])

    def search(token):
        return "sql.purge" in ask(port, "GET", "/operations?search=ann%40ex", headers=as_token(token))[1]

    with folder.daemon(*write_tokens(folder)) as port:
        hidden = read(READER)
        same((values_in(hidden), values_in(read(SUPPORT))), ([], list(VALUES)))
        must("name IN ([hidden], [hidden]) OR id BETWEEN [hidden] AND [hidden]" in hidden, "the condition's form")
        same((search(READER), search(SUPPORT)), (False, True))


def test_the_values_leave_with_the_archive(folder):
    def stored():
        files = (path for path in (folder.path / "data").rglob("*") if path.is_file())
        return values_in("".join(path.read_text("latin-1") for path in files))

    use_every_kind_of_condition(folder)
    cleanup = "cleanup", "--archives", "--yes"
    same((folder.run(*cleanup, env=later(20)).returncode, stored()), (0, list(VALUES)))
    killed = folder.run(*cleanup, env=later(31) | {"DROVER_FAULT": "literals.expiring@2=kill"})
    same((killed.returncode, folder.run(*cleanup, env=later(31)).returncode, stored()), (KILLED, 0, []))
    must("email = [hidden]" in (folder.path / "data/certificates/op-1.html").read_text(), "the certificate")
    copied = folder.run("sql", "purge", "--url", "sqlite:app.db", "--table", "users", "--where", "email <> [hidden]")
    same(copied.returncode, INPUT)


def test_a_certificate_loses_its_values_before_its_operation_goes_and_the_audit_stays(folder):
    sql(folder,
        "CREATE TABLE users (id INTEGER PRIMARY KEY, team TEXT); INSERT INTO users VALUES (1, 'Wanda'), (2, '')")
    folder.json("tenant", "drop", "--url", "sqlite:app.db", "--tenant", "team=Wanda", "--irreversible")
    folder.json("legal-hold", "add", "case", "--url", "sqlite:app.db", "--table", "users", "--note", "a dispute")
    same(folder.run("cleanup", "--queue", "--yes", env=later(8)).returncode, 0)
    must("team = [hidden]" in (folder.path / "data/certificates/op-1.json").read_text(), "the certificate")
    for words, is_kept in ((), True), (("--older-than", "30d"), False):
        same(folder.run("cleanup", "--all", "--yes", *words, env=later(500)).returncode, 0)
        with contextlib.closing(sqlite3.connect(folder.path / "data/queue.db")) as queue:
            same(bool(queue.execute("SELECT 1 FROM audit WHERE what LIKE '%a dispute%'").fetchall()), is_kept)


def test_a_stopped_job_does_not_go_on_without_its_values(folder):
    purge = "purge", "--url", "sqlite:app.db", "--database", "main", "--collection", "visits", "--irreversible", "--yes"
    killed = folder.run(*purge, "--filter", '{"id": {"lt": 50}}', env={"DROVER_FAULT": "erase.before=kill"})
    same(killed.returncode, KILLED)
    for words in ("stop", "1"), ("archive", "expire", "1"):
        same(folder.run(*words, "--yes").returncode, 0)
    same(folder.run("resume", "1", "--yes").returncode, REFUSED)


if __name__ == "__main__":
    sys.exit(run_tests(globals(), is_counted=True))
