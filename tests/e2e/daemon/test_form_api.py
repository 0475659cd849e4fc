#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""test_form_api.py BUILD [NAME]: what a form gets from the API: the terminal's questions, and a store's names."""
import contextlib
import json
import sqlite3
import sys

import paths  # noqa: F401
from client_lib import Checks, run_tests
from harness import ask, wait_for

check = Checks()
SHOP = """CREATE TABLE customers (id INTEGER PRIMARY KEY, email TEXT, joined TIMESTAMP);
CREATE TABLE orders (id INTEGER PRIMARY KEY, customer_id INTEGER NOT NULL REFERENCES customers);
CREATE INDEX by_customer ON orders (customer_id);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400)
INSERT INTO orders SELECT i, i % 10 FROM n;
INSERT INTO customers SELECT DISTINCT customer_id, 'c' || customer_id, NULL FROM orders;"""


def create(folder, name, script):
    with contextlib.closing(sqlite3.connect(folder.path / name)) as db:
        db.executescript(script)
    return f"sqlite:{folder.path}/{name}"


@contextlib.contextmanager
def serving(folder, **config):
    folder.write("config.json", {"named_stores_only": False, **config})
    lines = "".join(f"{role}:{role}:{role}=0123456789abcdef\n" for role in ("read", "operate", "admin"))
    (folder.path / folder.write("tokens", lines)).chmod(0o600)
    with folder.daemon("--no-catalog", "--tokens", "tokens", "--config", "config.json") as port:
        def call(path, body=None, role="operate"):
            status, text = ask(port, "GET" if body is None else "POST", path, body,
                               {"Authorization": f"Bearer {role}=0123456789abcdef"})
            return json.loads(text) if status < 300 else status
        yield call


def test_the_questions_are_those_of_the_terminal(folder):
    options = {"url": create(folder, "shop.db", SHOP), "table": "customers", "where": "id = 1"}
    words = [f"--{name}={value}" for name, value in options.items()]
    asked_at_start = folder.run("sql", "purge", *words, "--with-children").stderr
    folder.json("sql", "purge", *words, "--with-children")
    asked_at_rollback = folder.run("rollback", "1").stderr
    with serving(folder) as call:
        form = {"kind": "sql.purge", "options": {**options, "where": "id = 2", "with-children": True}}
        question = call("/plans", form)["question"]
        check.that(question["text"] in asked_at_start and "40 rows" in question["text"], question["text"])
        check.same((question["name"], question["answers"]), ("customers", ["main.customers", "customers"]), "answers")
        stored = call("/plans", {**form, "keep": True})["id"]
        check.same(call(f"/operations/{stored}/question", role="read"), question, "the stored plan")
        check.that(call("/operations/1/question?before=rollback")["text"] in asked_at_rollback, asked_at_rollback)
        restore = call("/plans", {"kind": "archive.restore", "name": "1", "options": {"table": "customers"},
                                  "match": ["email=c1"]})
        check.same(restore["question"]["name"], None, "a small restore needs no name")
        check.same((call("/operations/1/question?before=x"), call("/operations/9/question")), (400, 404), "mistakes")


def test_a_form_is_read_like_a_command(folder):
    options = {"url": create(folder, "shop.db", SHOP), "table": "orders", "where": "id < 9"}
    with serving(folder) as call:
        for span, count in (("90", 1), ("90s", 0)):
            plan = call("/plans", {"kind": "sql.purge", "options": {**options, "run-time": span, "rate": "5k"}})
            check.same([w["code"] for w in plan["warnings"]].count("read_as"), count, f"warnings about {span}")
        for name in (["-"], 7):
            check.same(call("/plans", {"kind": "sql.run", "name": name, "options": {"url": options["url"]}}), 400, name)


def test_a_daemon_refuses_unknown_spellings_and_names_its_version(folder):
    url = create(folder, "shop.db", SHOP)
    folder.json("sql", "purge", "--url", url, "--table", "orders", "--where", "id < 9")
    with folder.daemon("--no-catalog") as port:
        for words in ["stop", "--now", "1"], ["rollback", "--to=1", "1"], ["cleanup", "--state"], ["table", "hold"]:
            status, text = ask(port, "POST", "/commands", {"arguments": [*words, "--yes"]})
            check.that(status == 400 and "check that the client" in text, text)  # wording: the only sign
        form = {"kind": "tenant.drop", "options": {"url": url, "database": "main", "collection": "orders"}}
        check.same(ask(port, "POST", "/plans", form)[0], 400, "an unknown option does not widen the job")
    check.same(folder.json("status", "1")["status"], "done", "the operation")


def test_a_blocked_operation_has_its_error(folder):
    job = {"kind": "sql.purge", "store": create(folder, "shop.db", SHOP), "table": "orders", "where": "id < 9"}
    with serving(folder) as call:
        check.same(call("/plans", {"job": job, "keep": True})["last_error"], None, "before")
        create(folder, "shop.db", "CREATE TRIGGER no BEFORE DELETE ON orders BEGIN SELECT raise(ABORT, 'no'); END")
        call("/operations/1/resume", {})
        wait_for("the block", lambda: call("/operations/1")["status"] == "blocked")
        check.same(call("/operations/1")["last_error"],
                   call("/operations/1/steps?status=failed")["steps"][0]["last_error"], "that of its step")


def test_tables_and_columns_are_listed_for_those_who_may_plan(folder):
    shop = create(folder, "shop.db", SHOP)
    many = create(folder, "many.db", f"BEGIN; {''.join(f'CREATE TABLE t{n} (a);' for n in range(2001))} COMMIT")
    with serving(folder, stores={"shop": {"url": shop}}) as call:
        check.same(call("/stores/tables", {"store": shop}),
                   {"tables": ["customers", "orders"], "columns": [], "more": False}, "tables")
        for table in ("customers", "main.customers"):
            columns = call("/stores/tables", {"store": "shop", "table": table})["columns"]
            check.same([(c["name"], c["class"]) for c in columns],
                       [("id", "number"), ("email", "text"), ("joined", "time")], table)
        listed = call("/stores/tables", {"store": many, "table": "t999"})
        check.same((len(listed["tables"]), listed["more"], len(listed["columns"])), (2000, True, 1), "the limit")
        check.same(call("/stores/tables", {"store": shop}, "read"), 403, "a reader")
        for store in (f"sqlite:{folder.path}/data/queue.db", f"sqlite:{folder.path}/none.db", "unknown"):
            planned = call("/plans", {"job": {"kind": "sql.purge", "store": store, "table": "t", "where": "id = 1"}})
            check.same((call("/stores/tables", {"store": store}), planned >= 400), (planned, True), store)


if __name__ == "__main__":
    sys.exit(run_tests(globals()))
