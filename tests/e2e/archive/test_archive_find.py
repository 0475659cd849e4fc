#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""archive show, archive find and --sample on SQL databases.
test_archive_find.py BUILD [--long] [NAME...]; see support/harness.py."""
import json
import pathlib
import shutil
import sys
from datetime import datetime, timezone

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, DAMAGED, INPUT, NOT_FOUND, REFUSED, USAGE, case, run_cases

SOME = ("sqlite", "postgres", "mariadb")


def answer(db, *args, code=0):
    return json.JSONDecoder().raw_decode(db.drover("--json", *args, code=code))[0]


def ids(rows):
    return [row["row"]["id"] for row in rows]


def purge_again(db, table, where, *options):
    """Keeps the data folder."""
    db.drover("sql", "purge", "--url", db.url, "--table", table, "--where", where, "--allow-scan", "--yes", *options)


def make_family(db, name):
    db.fill(name, "id int PRIMARY KEY, v int", "n, n", 30)
    db.fill(f"{name}_kids", f"id int PRIMARY KEY, p int NOT NULL, FOREIGN KEY (p) REFERENCES {name} (id)",
            "n, n % 30 + 1", 90)


@case("sqlite", long=ALL)
def show_lists_tables_and_chooses_rows(db):
    db.fill("shown", "id int PRIMARY KEY, v int, note varchar(9)", "n, n % 7, NULL")
    db.purge("shown", "id <= 450", "--note", "old ones")
    shown = answer(db, "archive", "show", "1")
    [table] = shown["tables"]
    assert (table["table"], table["rows"], table["key"]) == ("shown", 450, ["id"])
    assert [column["name"] for column in table["columns"]] == ["id", "v", "note"]
    assert (ids(shown["rows"]), shown["more"], shown["gaps"], shown["note"]) == ([*range(1, 21)], True, [], "old ones")
    whole = answer(db, "archive", "show", "1", "--limit", "450")
    assert (ids(whole["rows"]), whole["more"]) == ([*range(1, 451)], False)
    chosen = answer(db, "archive", "show", "1", "--filter", '{"v": 3, "id": {"gt": 420}}')
    assert ids(chosen["rows"]) == [423, 430, 437, 444]
    assert ids(answer(db, "archive", "show", "1", "--key", "7", "--key", "451", "--key", "300")["rows"]) == [7, 300]
    assert "colour" in db.drover("archive", "show", "1", "--filter", '{"colour": 1}', code=INPUT)
    assert "seven" in db.drover("archive", "show", "1", "--filter", '{"v": "seven"}', code=INPUT)
    assert "others" in db.drover("archive", "show", "1", "--table", "others", code=NOT_FOUND)


@case("sqlite")
def all_rows_come_once_over_many_pages(db):
    db.fill("paged", "id int PRIMARY KEY, v text", "n, iif(n % 5000, 'x', hex(zeroblob(1500000)))", 25000)
    db.purge("paged", "id > 1", batch=3000)
    rows = answer(db, "archive", "show", "1", "--limit", "0")["rows"]
    assert ids(rows) == [*range(2, 25001)] and len(rows[4998]["row"]["v"]) == 3000000
    assert max(map(len, db.drover("archive", "show", "1", "--key", "5000").splitlines())) < 2100


@case("sqlite")
def a_terminal_gets_no_control_characters(db):
    db.fill("noisy", 'id int PRIMARY KEY, "a\x1b[2J" text',
            "n, char(27, 91, 155, 0, 10, 8238) || CAST(x'ff' AS text)", 3)
    said = db.purge("noisy", "id < 3", "--dry-run", "--sample", "2")
    db.purge("noisy", "id < 3")
    said += db.drover("archive", "show", "1") + db.drover("archive", "find", "--key", "1")
    assert not set(said) & set("\x1b\x9b\x00\u202e"), said


@case("sqlite")
def an_archive_is_read_without_its_data_folder(db):
    db.fill("bare", "id int PRIMARY KEY", "n", 30)
    db.purge("bare", "id < 9", "--note", "kept")
    copy = shutil.copytree(f"{db.data}/archive/op-1", f"{db.data}-copy")
    for name in pathlib.Path(db.data).glob("queue.db*"):
        name.unlink()
    assert len(answer(db, "archive", "show", "1")["rows"]) == 8
    assert ids(answer(db, "archive", "find", "--key", "3")["found"]) == [3]
    shutil.rmtree(db.data)
    shown = answer(db, "archive", "show", copy)
    assert (len(shown["rows"]), shown["note"], shown["gaps"]) == (8, "kept", [])
    assert ids(answer(db, "archive", "find", copy, "--table", "bare", "--key", "3")["found"]) == [3]
    pathlib.Path(copy, "manifest.json").unlink()
    assert [gap["code"] for gap in answer(db, "archive", "show", copy)["gaps"]] == ["no_manifest"]
    db.drover("archive", "show", "1", code=NOT_FOUND)
    assert not pathlib.Path(db.data).exists()


@case("sqlite")
def damage_costs_its_frame_and_is_not_a_success(db):
    db.fill("hurt", "id int PRIMARY KEY, v text", "n, hex(randomblob(200))")
    db.purge("hurt", "id <= 500", "--batch-min", "100")
    [segment] = pathlib.Path(db.data, "archive/op-1").glob("*.dra")
    data = bytearray(segment.read_bytes())
    data[len(data) // 2] ^= 1
    segment.write_bytes(data)
    shown = answer(db, "archive", "show", "1", "--limit", "0", code=DAMAGED)
    lost = sorted(set(range(1, 501)) - set(ids(shown["rows"])))
    assert len(lost) == 100 and [gap["code"] for gap in shown["gaps"]] == ["damaged"]
    assert answer(db, "archive", "find", "--table", "hurt", "--key", str(lost[0]), code=DAMAGED)["found"] == []
    segment.unlink()
    assert answer(db, "archive", "find", "--table", "hurt", "--key", "1", code=DAMAGED)["found"] == []


@case("sqlite", long=ALL)
def find_names_each_operation_that_deleted_a_row(db):
    make_family(db, "found")
    begin = datetime.now(timezone.utc).replace(microsecond=0)
    db.purge("found", "id IN (4, 5)", "--with-children")
    db.sql("INSERT INTO found VALUES (4, 99);")
    purge_again(db, "found_kids", "id = 4 OR id = 7")
    purge_again(db, "found", "id = 4")
    purge_again(db, "found_kids", "id = 8", "--irreversible")
    result = answer(db, "archive", "find", "--table", "found", "--key", "4")
    assert [(hit["operation"], hit["row"]["v"]) for hit in result["found"]] == [(3, 99), (1, 4)]
    assert all(begin <= datetime.fromisoformat(hit["deleted_at"]) <= datetime.now(timezone.utc)
               for hit in result["found"])
    assert (result["searched"], result["without_archive"], result["more"]) == (2, 1, False)
    anywhere = answer(db, "archive", "find", "--key", "4", "--limit", "2")
    assert (len(anywhere["found"]), anywhere["more"]) == (2, True)
    children = answer(db, "archive", "find", "--table", "found_kids", "--filter", '{"p": 5}')
    assert sorted(ids(children["found"])) == [4, 34, 64]
    assert answer(db, "archive", "find", "--table", "found", "--key", "6")["found"] == []
    assert "fuond" in db.drover("archive", "find", "--table", "fuond", "--key", "4", code=NOT_FOUND)
    assert "colour" in db.drover("archive", "find", "--table", "found", "--filter", '{"colour": 4}', code=INPUT)
    db.drover("archive", "find", "--table", "found", code=USAGE)
    assert [row["table"] for row in answer(db, "archive", "show", "1", "--limit", "3")["rows"]] == [
        "found", "found", "found_kids"]
    db.drover("archive", "show", "4", code=REFUSED)
    db.drover("archive", "expire", "3", "--yes")
    db.drover("archive", "show", "3", code=REFUSED)


def sample(db, table, where, count, *options):
    said = db.purge(table, where, *options, "--dry-run", "--json", "--sample", str(count))
    return json.JSONDecoder().raw_decode(said)[0]["sample"]["rows"]


@case(*SOME, long=ALL)
def a_sample_shows_selected_rows_and_deletes_nothing(db):
    make_family(db, "seen")
    db.fill("seen_keyless", "id int", "n % 10", 30)
    whole = db.rows("seen"), db.rows("seen_kids"), db.rows("seen_keyless")
    assert ids(sample(db, "seen_kids", "id % 20 = 0", 3)) == [20, 40, 60]
    assert ids(sample(db, "seen_kids", "id % 20 = 0", 9, "--irreversible")) == [20, 40, 60, 80]
    assert sample(db, "seen_kids", "id < 0", 3) == []
    assert ids(sample(db, "seen", "v > 26", 3, "--with-children")) == [27, 28, 29]
    assert ids(sample(db, "seen_keyless", "id = 3", 2, "--allow-no-key")) == [3, 3]
    dropped = answer(db, "sql", "purge", "--url", db.url, "--table", "seen_kids", "--mode", "drop", "--irreversible",
                     "--dry-run", "--sample", "2")
    assert ids(dropped["sample"]["rows"]) == [1, 2]
    db.purge("seen_kids", "id < 9", "--sample", "3", code=USAGE)
    db.purge("seen_kids", "id < 9", "--dry-run", "--sample", "1001", code=USAGE)
    assert whole == (db.rows("seen"), db.rows("seen_kids"), db.rows("seen_keyless"))
    assert not pathlib.Path(db.data).exists()


@case("sqlite")
def a_sample_is_spread_over_the_tables(db):
    other = open_site("sqlite", pathlib.Path(db.folder).parent.joinpath("spread").as_posix())
    pathlib.Path(other.folder).parent.mkdir()
    for name, rows in (("a", 50), ("b", 1), ("c", 50)):
        other.fill(name, "id int PRIMARY KEY, tenant int", "n, 1", rows)
    other.sql("INSERT INTO a VALUES (99, 2);")
    for options in (("--database", "main"), ("--tenant", "tenant=1")):
        plan = answer(other, "tenant", "drop", "--url", other.url, *options, "--dry-run", "--sample", "7")
        assert {table["table"]: table["rows"] for table in plan["sample"]["tables"]} == {"a": 3, "b": 1, "c": 3}


sys.exit(run_cases(open_site))
