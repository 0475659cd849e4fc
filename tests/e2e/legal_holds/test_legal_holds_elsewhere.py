#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A legal hold is known to other installations, and keeps the relatives of its rows."""
import json
import pathlib
import sys

import paths  # noqa: F401
from legal_holds_site import open_site
from harness import ALL, BLOCKED, KILLED, REFUSED, case, run_cases, run_drover

USUAL = "sqlite", "postgres", "mariadb"


def as_colleague(s, *words, code=0):
    return run_drover(s.data + "-other", *words, code=code).stderr


@case(*USUAL, long=ALL)
def another_installation_is_refused_until_the_release(s):
    s.shop("a")
    s.accounts("free", 20)
    s.hold("secret-case", "a_orders", "id = 41377 OR id = 7")
    for table, options in ("a_orders", ()), ("a_items", ()), ("a_accounts", ("--with-children",)):
        said = as_colleague(s, *s.job(table, "id < 9"), *options, code=REFUSED)
        assert "legal hold secret-case" in said and "41377" not in said, said
    as_colleague(s, "sql", "run", "--url", s.url, "DELETE FROM a_notes WHERE id < 9", "--yes", code=REFUSED)
    as_colleague(s, *s.job("free", "id < 9"))
    if s.kind != "postgres":
        s.drover(*s.job("drover_holds", "id <> ''"), "--allow-all", code=REFUSED)
    s.drover("legal-hold", "release", "secret-case")
    as_colleague(s, *s.job("a_items", "id < 9"))
    assert (len(s.ids("a_orders")), len(s.ids("a_items")), len(s.ids("free"))) == (50, 92, 12)


@case(*USUAL, long=ALL)
def a_plan_that_is_older_than_the_hold_deletes_nothing(s):
    s.shop("a")
    s.accounts("t", 20)
    for table, kind in ("t", "sql.purge"), ("a_accounts", "sql.purge-family"):
        job = pathlib.Path(f"{s.data}-{table}.json")
        job.write_text(json.dumps({"kind": kind, "store": s.url, "table": table, "where": "id < 9"}))
        as_colleague(s, "plan", job, "--save")
    before = s.ids("t"), s.ids("a_items")
    s.hold("late", "t", "id = 3")
    s.hold("later", "a_items", "id > 0", "--without-children")
    for op, name in ("1", "late"), ("2", "later"):
        assert f"legal hold {name}," in as_colleague(s, "run", op, "--yes", code=BLOCKED)
    assert (s.ids("t"), s.ids("a_items")) == before
    s.drover("legal-hold", "release", "late")
    as_colleague(s, "quarantine", "retry", "1", "--yes")
    as_colleague(s, "run", "1")
    assert s.ids("t") == list(range(9, 21))


@case("sqlite", long=USUAL)
def a_mark_without_its_hold_is_removed_only_by_name(s):
    s.accounts("t", 20)
    add = "legal-hold", "add", "lost", "--url", s.url, "--table", "t", "--where", "id = 3", "--note", "case 17"
    s.drover(*add, fault="legal.marked=kill", code=KILLED)
    s.drover(*s.job("t", "id < 9"), code=REFUSED)
    s.drover(*add)
    s.reset()
    assert "drover legal-hold release lost" in s.drover(*s.job("t", "id < 9"), code=REFUSED)
    s.drover("legal-hold", "release", "lost", "--url", s.url, code=REFUSED)
    s.drover("legal-hold", "release", "lost", "--url", s.url, "--yes")
    s.drover(*s.job("t", "id < 9"))
    assert s.ids("t") == list(range(9, 21))


@case("postgres")
def a_hold_that_cannot_leave_a_mark_needs_a_decision(s):
    s.admin("CREATE SCHEMA closed; CREATE TABLE closed.t (id int PRIMARY KEY); INSERT INTO closed.t VALUES (1);"
            "GRANT USAGE ON SCHEMA closed TO drover; GRANT ALL ON closed.t TO drover;")
    assert "--accept unmarked-hold" in s.hold("h", "t", None, "--database", "closed", code=REFUSED)
    assert s.json("legal-hold", "list")["legal_holds"] == []
    assert s.hold("h", "t", None, "--database", "closed", "--accept", "unmarked-hold")["items"] == 1


@case(*USUAL, long=ALL)
def a_held_order_keeps_its_lines_and_its_owners_name(s):
    s.fill("owners", "id INT PRIMARY KEY, name VARCHAR(20)", "n, 'somebody'", 3)
    s.fill("bills", "id INT PRIMARY KEY, owner INT NOT NULL, FOREIGN KEY (owner) REFERENCES owners(id)", "n, n", 3)
    s.fill("parts", "id INT PRIMARY KEY, bill INT NOT NULL, FOREIGN KEY (bill) REFERENCES bills(id)", "n, n", 3)
    s.hold("whole", "bills", "id = 1")
    s.hold("bare", "bills", "id = 2", "--without-children")
    s.drover(*s.job("parts", "id < 9"), "--allow-all")
    s.drover("sql", "update", "--url", s.url, "--table", "owners", "--set", "name = 'nobody'", "--where", "id < 9",
             "--allow-all", "--yes")
    assert (s.ids("parts"), s.ids("owners", "name = 'somebody'")) == ([1], [1])


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
