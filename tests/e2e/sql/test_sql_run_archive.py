#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)'
"""The status, the archive and a restore of a file cover all its statements, by line."""
import json
import pathlib
import sys

import paths  # noqa: F401
from harness import KILLED, ask_json, case, run_cases, run_drover, serving
from sql_site import open_site

ENGINES = ("sqlite", "postgres", "mariadb", "mysql")
INPUT, REFUSED, BLOCKED, NOT_FOUND, SKIPPED = 4, 3, 9, 11, 14
FILE = """UPDATE orders SET price = price * 100 WHERE id <= 4;
UPDATE orders SET state = 'late' WHERE id BETWEEN 3 AND 5;

DELETE FROM orders WHERE id IN (4, 9);
DELETE FROM logs WHERE id < 5;
DELETE FROM orders WHERE id = 10;"""


def create(site):
    site.fill("orders", "id int PRIMARY KEY, price int, state varchar(9)", "n, n, 'new'", 12)
    site.fill("logs", "id int PRIMARY KEY, note varchar(9)", "n, 'seen'", 12)
    return contents(site)


def contents(site):
    return site.rows("orders"), site.rows("logs")


def run(site, text=FILE, *options):
    return site.drover("sql", "run", text, "--url", site.url, "--yes", "--allow-scan", *options)


def answer(site, *words, code=0):
    return json.loads(run_drover(site.data, "--json", *words, code=code).stdout)


def lines_and_keys(rows):
    return [(row["part"], row["key"]) for row in rows]


@case(*ENGINES)
def the_result_counts_held_rows_by_line(site):
    create(site)
    site.drover("legal-hold", "add", "case-7", "--url", site.url, "--table", "logs", "--where", "id = 1",
                "--note", "audit", "--yes")
    result = answer(site, "sql", "run", FILE, "--url", site.url, "--yes", "--allow-scan")
    expected = [("line 1", 4, 0), ("line 2", 3, 0), ("line 4", 2, 0), ("line 5", 3, 1), ("line 6", 1, 0)]
    for found in result, answer(site, "status", "last"), answer(site, "report", "1"):
        assert [(part["title"], part["done"], part["held"]) for part in found["by_part"]] == expected
        assert found.get("items", found)["held"] == 1
    assert answer(site, "status")[-1]["items"]["held"] == 1
    assert "line 5" in site.drover("status", "1")


@case("sqlite")
def the_result_counts_skipped_rows_by_line(site):
    create(site)
    ranks = ("UPDATE orders SET price = r.n FROM (SELECT id, row_number() OVER (ORDER BY price DESC) n FROM orders) r"
             " WHERE r.id = orders.id;\nDELETE FROM logs WHERE id < 5;")
    site.drover("sql", "run", ranks, "--url", site.url, "--yes", "--batch-max", "4", fault="erase.after@1=kill",
                code=KILLED)
    site.sql("UPDATE orders SET price = 500 WHERE id = 11;")
    result = answer(site, "run", "1", code=SKIPPED)
    assert [(part["done"], part["skipped"]) for part in result["by_part"]] == [(11, 1), (4, 0)]
    assert result["items"]["skipped"] == 1
    assert json.loads(site.drover("archive", "conflicts", "1"))["key"] == {"id": 11}


@case("sqlite")
def erased_people_are_left_out(site):
    create(site)
    run(site)
    places = pathlib.Path(site.folder + "-map.json")
    places.write_text(json.dumps({"version": 3, "identities": ["number"], "stores": {"shop": site.url},
                                  "places": {"orders": {"store": "shop", "find": [{"id": "number"}]}}}))
    site.drover("key", "create", site.folder + ".key")
    site.drover("subject", "erase", "--map", places, "number=3", "--yes")
    shown = answer(site, "archive", "show", "1", "--table", "orders")
    assert {row["key"] for row in shown["rows"]} == {"1", "2", "4", "5", "9", "10"}
    assert [gap["code"] for gap in shown["gaps"]] == ["erased"]


@case(*ENGINES)
def show_and_export_have_all_statements(site):
    create(site)
    run(site)
    shown = answer(site, "archive", "show", "last")
    assert len(shown["rows"]) == 14
    assert {table["table"]: table["rows"] for table in shown["tables"]} == {
        "orders-line-1": 4, "orders-line-2": 3, "orders-line-4": 3, "logs": 4}
    rows = answer(site, "archive", "show", "1", "--table", "orders", "--key", "4")["rows"]
    assert lines_and_keys(rows) == [("line 1", "4"), ("line 2", "4"), ("line 4", "4")]
    assert lines_and_keys(answer(site, "archive", "show", "1", "price=400")["rows"]) == [("line 4", "4")]
    site.drover("archive", "show", "1", "missing=1", code=INPUT)

    lines = run_drover(site.data, "archive", "export", "1", "--table", "orders", "--key", "3").stdout.splitlines()
    assert [json.loads(line) for line in lines] == [{"id": 3, "price": 3, "price_after": 300},
                                                    {"id": 3, "state": "new", "state_after": "late"}]
    folder = pathlib.Path(site.folder + "-export")
    site.drover("archive", "export", "1", "--format", "csv", "--output", folder)
    assert {file.name: len(file.read_text().splitlines()) - 1 for file in folder.iterdir()} == {
        "orders-line-1.csv": 4, "orders-line-2.csv": 3, "orders-line-4.csv": 3, "logs.csv": 4}


@case(*ENGINES)
def a_restored_row_is_as_it_was_before_the_file(site):
    before = create(site)
    run(site)
    changed = contents(site)
    site.drover("restore", "1", "--key", "4", "--yes", code=INPUT)  # both tables have that key
    site.drover("restore", "1", "--table", "orders", "--key", "4", "--key", "77", "--yes", code=NOT_FOUND)
    site.drover("restore", "1", "--max-items", "13", "--yes", code=REFUSED)
    site.drover("restore", "1", "--table", "orders", "--into", "old", "--yes", code=INPUT)
    site.drover("restore", "1", "--dry-run", "--sample", "5")
    site.drover("restore", "1", "--table", "orders-line-4", "--into", "old", "--yes")
    assert (contents(site), site.rows("old", columns="id")) == (changed, ["10", "4", "9"])

    site.drover("restore", "1", "--table", "orders", "--key", "4", "--key", "5", "--yes")
    assert site.rows("orders", "price = id AND state = 'new' AND id <= 5", "id") == ["4", "5"]
    site.drover("restore", "1", "note=seen", "--yes")
    assert site.rows("logs") == before[1]


@case(*ENGINES)
def a_whole_restore_survives_a_kill(site):
    before = create(site)
    run(site)
    site.drover("restore", "1", "--yes", fault="child.stored@3=kill", code=KILLED)
    assert answer(site, "run", "last")["items"]["done"] == 14
    assert contents(site) == before
    site.drover("rollback", "7", "--yes", code=REFUSED)


@case("sqlite")
def a_misfit_does_not_keep_other_statements_from_being_restored(site):
    before = create(site)
    run(site)
    site.sql("ALTER TABLE logs DROP COLUMN note;")
    assert answer(site, "restore", "1", "--yes", code=BLOCKED)["items"]["misfits"] == 4
    assert site.rows("orders") == before[0]


@case("sqlite")
def a_row_comes_back_with_its_children(site):
    create(site)
    site.fill("items", "id int PRIMARY KEY, owner int NOT NULL REFERENCES orders (id)", "n, n", 12)
    site.sql("CREATE INDEX by_owner ON items (owner);")
    run(site, "UPDATE orders SET price = 0 WHERE id < 4;\nDELETE FROM orders WHERE id < 3;", "--with-children")
    assert lines_and_keys(answer(site, "archive", "show", "1", "id=1")["rows"]) == [("line 1", "1"), ("line 2", "1")]
    site.drover("restore", "1", "id=1", "--yes")
    assert (site.rows("orders", "id = 1"), site.rows("items", "id < 3", "id")) == (["1|1|new"], ["1"])


@case("sqlite")
def lists_stay_short_however_long_the_file_is(site):
    site.fill("orders", "id int PRIMARY KEY, price int", "n, n", 60)
    said = run(site, "\n".join(f"UPDATE orders SET price = 0 WHERE id = {n};" for n in range(1, 61)))
    assert len(said.splitlines()) < 45
    assert len(site.drover("status").splitlines()) == len(site.drover("archive", "list").splitlines()) == 2
    assert [table["part_count"] for table in answer(site, "archive", "show", "1")["tables"]] == [60]
    site.drover("archive", "verify", "last")


@case("sqlite")
def a_daemon_pages_through_all_statements(site):
    create(site)
    run(site)
    with serving("--data", site.data, "--allow-rows") as daemon:
        port = daemon.port
        rows, page = [], {"next": None}
        while not rows or page["next"]:
            page = ask_json(port, "/operations/1/archive/rows", {"limit": 3} | (
                {"after": page["next"]} if rows else {}))
            rows += page["rows"]
        assert lines_and_keys(rows) == lines_and_keys(answer(site, "archive", "show", "1")["rows"])
        assert len(ask_json(port, "/operations/1")["by_part"]) == 5
        assert ask_json(port, "/operations/4")["part"] == "line 4"


sys.exit(run_cases(open_site))
