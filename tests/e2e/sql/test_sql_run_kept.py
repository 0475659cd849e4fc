#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""Rows and values that depend on other rows or on an order are computed once, so batches change no result.

In the statements, ~ stands for the prefix of either set of tables.
"""
import json
import pathlib
import sys

import paths  # noqa: F401
from harness import BLOCKED, IS_LONG, KILLED, REFUSED, case, run_cases, start_over
from sql_site import open_site

SKIPPED = 14
ENGINES = ("sqlite", "postgres", "mariadb", "mysql")
TABLES = {
    "lists": ("id int PRIMARY KEY, size int, up int", "n, 0, nullif(n - 1, 0)", 9),
    "cards": ("id int PRIMARY KEY, list int, place int, score decimal(16, 8), note varchar(30),"
              " FOREIGN KEY (list) REFERENCES ~lists (id)", "n, n % 7 + 1, 61 - n, n * 3 % 17, NULL", 60),
    "slots": ("code varchar(9), part int, place int, PRIMARY KEY (code, part), UNIQUE (place)", "n % 3, n, n", 12),
}
RANKS = "(SELECT id, row_number() OVER (PARTITION BY list ORDER BY place) AS n FROM ~cards) r"
STANDARD = (
    f"UPDATE ~cards SET place = r.n, note = 'it''s; \\' FROM {RANKS} WHERE r.id = ~cards.id",
    "UPDATE ~cards SET score = score - (SELECT min(score) + 1 FROM ~cards), place = place + 1 WHERE id > 4",
    "UPDATE ~lists SET size = 1 + coalesce((SELECT u.size FROM ~lists u WHERE u.id = ~lists.up), 0) WHERE id > 0",
    "WITH RECURSIVE t(id, n) AS (SELECT 1, 5 UNION ALL SELECT l.id, n + 1 FROM ~lists l JOIN t ON t.id = l.up)"
    " UPDATE ~lists SET size = t.n FROM t WHERE t.id = ~lists.id RETURNING size",
    "UPDATE ~slots AS s SET place = place + 10 * (SELECT max(place) FROM ~slots) WHERE part > 2",
    "UPDATE ~cards AS c SET (place, note) = (SELECT max(place), 'x' FROM ~cards o WHERE o.list = c.list) WHERE id > 9",
)
MYSQL = (
    f"UPDATE ~cards JOIN {RANKS} USING (id) SET place = r.n, note = 'it\\'s; \\\\'",
    "DELETE l, c FROM ~lists l JOIN ~cards c ON c.list = l.id WHERE l.id < 4",
    "UPDATE ~cards SET note = 'first' WHERE list > 2 ORDER BY score DESC, id LIMIT 20",
    "UPDATE ~slots SET place = place + 1 WHERE place > 4 ORDER BY place DESC",
    "UPDATE ~cards a JOIN ~cards b ON a.id + b.id = 61 SET a.score = b.score / 7 WHERE a.id > 2",
    "UPDATE ~cards a JOIN ~cards b ON a.id + b.id = 61 SET a.score = b.place / 7 WHERE a.id > 2",
    "SET @n = 100; UPDATE ~cards SET place = (@n := @n + 1) WHERE id > 3 ORDER BY score, id",
    "UPDATE ~lists l JOIN ~cards c ON c.id = l.id SET l.size = c.list, c.note = l.up WHERE c.id > 2",
    "UPDATE ~cards SET place = place * 2, score = place WHERE id IN (SELECT id FROM ~lists)",
    "UPDATE ~lists l RIGHT JOIN ~cards c ON c.id = l.id SET c.note = ifnull(l.up, 'none') WHERE c.id < 50",
    "DELETE FROM ~cards ORDER BY score, id LIMIT 25",
    f"UPDATE ~cards JOIN {RANKS} USING (id) SET note = r.n / 7",
)
SQLITE = (
    "UPDATE ~lists SET size = 1 + (SELECT u.size FROM main.~lists u WHERE u.id = ~lists.up) WHERE id > 1",
)
FORMS = {"sqlite": STANDARD + SQLITE, "mariadb": MYSQL, "mysql": MYSQL, "postgres": (
    "WITH l AS (DELETE FROM ~lists WHERE id < 4 RETURNING id) DELETE FROM ~cards WHERE list IN (SELECT id FROM l)",
    "WITH d AS (DELETE FROM ~cards WHERE score > 5 RETURNING list)"
    " UPDATE ~lists SET size = size - (SELECT count(*) FROM d WHERE list = id) WHERE id > 1",
    "UPDATE ~lists l SET size = (SELECT length(~lists::text) FROM ~lists WHERE id = l.up) + length(l::text)"
    " WHERE id > 1",
    "WITH d AS (DELETE FROM ~cards WHERE score > 5 RETURNING 1) SELECT count(*) FROM d",
) + STANDARD}


def dump(prefix=""):
    return "".join(f"SELECT * FROM {prefix}{name} ORDER BY 1, 2;" for name in TABLES)


def create(site, prefix=""):
    site.sql("".join(f"DROP TABLE IF EXISTS {prefix}{name};" for name in reversed(TABLES)))
    for name, (columns, values, rows) in TABLES.items():
        site.fill(prefix + name, columns.replace("~", prefix), values, rows=rows)
    return site.sql(dump(prefix))


def run(site, sql, *words, accepted=("--accept", "tables-in-turn:lists"), **expected):
    return site.drover("sql", "run", "--url", site.url, "--yes", "--batch-max", "7", sql.replace("~", ""), *words,
                       *accepted, **expected)


def on_twin(site, sql):
    create(site, "twin_")
    checks = "SET foreign_key_checks = 0;" if site.dialect == "mariadb" else ""  # it deletes in the join's order
    site.sql(f"{checks} {sql.replace('~', 'twin_')};")
    return site.sql(dump("twin_"))


def ranks(site):
    return FORMS[site.kind][0] if site.dialect == "mariadb" else STANDARD[0]


@case(*ENGINES)
def tables_equal_their_twins(site):
    before = create(site)
    for sql in FORMS[site.kind]:
        said = run(site, sql)
        assert before != site.sql(dump()) == on_twin(site, sql), (sql, said)
        site.drover("rollback", "last", "--yes")
        assert site.sql(dump()) == before, sql


@case("postgres", long=ENGINES)
def ties_get_each_number_once(site):
    site.fill("t", "id int PRIMARY KEY, priority int, place int", "n, n % 3, NULL", rows=300)
    numbered = "(SELECT id, row_number() OVER (ORDER BY priority) AS n FROM t) r"
    run(site, f"UPDATE t JOIN {numbered} USING (id) SET place = n" if site.dialect == "mariadb" else
        f"UPDATE t SET place = n FROM {numbered} WHERE r.id = t.id")
    assert site.rows("t", columns="count(DISTINCT place)") == ["300"]


@case(*ENGINES)
def a_row_whose_input_has_changed_is_listed(site):
    """The last batch has no other rows. Neither a kill before a commit nor one after it lists a row twice."""
    stale = [30, 31, *range(54, 61)]
    for fault in ("erase.before@4=kill", "erase.after@4=kill")[:None if IS_LONG or site.kind == "sqlite" else 1]:
        start_over(site)
        create(site)
        run(site, ranks(site), fault="erase.after@1=kill", code=KILLED)
        site.sql(f"UPDATE cards SET place = place + 500 WHERE id IN ({str(stale)[1:-1]});"
                 "UPDATE cards SET score = 99 WHERE id = 40;")
        site.drover("run", "1", "--yes", fault=fault, code=KILLED)
        assert "drover archive conflicts 1" in site.drover("run", "1", "--yes", code=SKIPPED)
        listed = [json.loads(line) for line in site.drover("archive", "conflicts", "1").splitlines()]
        assert [line["key"]["id"] for line in listed] == stale, listed
        assert (site.items()["done"], site.items()["skipped"]) == (60 - len(stale), len(stale))
        assert site.rows("cards", "note IS NULL", "id") == sorted(map(str, stale))
        assert site.rows("cards", "place < 500 AND id = 40", "count(*)") == ["1"]
        site.drover("rollback", "1", "--yes")
        assert site.rows("cards", "place % 500 <> 61 - id OR note IS NOT NULL") == []
        assert site.drover("archive", "conflicts", "1") == ""


@case("sqlite", long=ENGINES)
def an_update_by_options_keeps_its_values_too(site):
    site.fill("t", "id int PRIMARY KEY, n int, hits int", "n, n, 0", rows=40)
    key = pathlib.Path(site.folder + ".key")
    site.drover("key", "create", key)
    site.drover("sql", "update", "--url", site.url, "--table", "t", "--where", "id > 5", "--batch-max", "7", "--yes",
                "--set", "n = n + 987654000 + (SELECT m FROM (SELECT max(n) m FROM t) d)", "--set", "hits = hits + 1",
                fault="erase.after@2=kill", code=KILLED)
    assert not any(b"987654079" in f.read_bytes() for f in pathlib.Path(site.data).rglob("*") if f.is_file())
    site.sql("UPDATE t SET hits = 10 WHERE id = 39;")
    site.drover("run", "1", "--yes")
    assert site.rows("t", "n = id + 987654040", "count(*)") == ["35"]
    assert site.rows("t", "hits > 1", "hits") == ["11"]


@case("sqlite", long=ENGINES)
def kept_values_go_with_keep_newest(site):
    create(site)
    site.drover("sql", "update", "--url", site.url, "--table", "cards", "--keep-newest", "3", "--newest-per", "list",
                "--newest-by", "place", "--allow-scan", "--yes",
                "--set", "score = id + (SELECT m FROM (SELECT max(score) + 84 m FROM cards) d)")
    assert site.rows("cards", "score = id + 100", "count(*), min(id)") == site.rows("cards", "id > 21", "count(*), 22")


@case("postgres", "mariadb")
def all_tables_of_a_statement_are_chosen_before_the_first_changes(site):
    sql = FORMS[site.kind][1]
    for fault in "child.planned@1=kill", "child.stored@1=kill", "child.planned@2=kill":
        start_over(site)
        before = create(site)
        run(site, sql, fault=fault, code=KILLED)
        site.drover("run", "1", "--yes")
        assert site.sql(dump()) == on_twin(site, sql), fault
        site.drover("rollback", "1", "--yes")
        assert site.sql(dump()) == before, fault


@case("mariadb", long=("mysql",))
def a_parent_that_stays_keeps_its_children(site):
    site.fill("posts", "id int PRIMARY KEY, kind int", "n, n % 2", rows=30)
    site.fill("meta", "id int PRIMARY KEY, post int, KEY (post)", "n, n % 32", rows=90)
    run(site, "DELETE m, p FROM posts p LEFT JOIN meta m ON (p.id = m.post) WHERE p.kind = 1", "--allow-scan",
        fault="erase.after@1=kill", code=KILLED)
    site.sql("UPDATE posts SET kind = 0 WHERE id = 29;")
    assert "drover.posts" in site.drover("run", "1", "--yes")  # the warning
    assert site.rows("posts", "id % 2 = 1", "id") == ["29"]
    assert site.rows("meta", "post % 2 = 1", "post") == ["29", "29", "31", "31"]


@case("sqlite")
def a_delete_of_marked_parents_warns_of_their_children(site):
    create(site)
    sql = "UPDATE lists SET size = 5 WHERE id = 9 OR id = 7; UPDATE lists SET up = NULL WHERE id > 6;" \
          "DELETE FROM lists WHERE size = 5"
    assert "--with-children" in run(site, sql, "--dry-run")
    assert "--with-children" in run(site, sql, code=BLOCKED)


@case("mariadb")
def what_the_plain_statement_could_not_do_is_refused(site):
    before = create(site)
    said = run(site, "DELETE l, c FROM lists l JOIN cards c ON c.list = l.id WHERE c.id < 4", code=REFUSED)
    assert "--with-children" in said
    assert "tables-in-turn:lists" in run(site, MYSQL[1], accepted=(), code=REFUSED)
    run(site, "UPDATE cards SET score = (SELECT max(score) FROM cards) / (id - 9) WHERE id > 1", code=REFUSED)
    assert "partners" in run(site, "UPDATE cards a JOIN cards b USING (list) SET a.place = b.place", code=REFUSED)
    assert site.sql(dump()) == before


@case("sqlite")
def another_limit_does_not_replace_an_unfinished_one(site):
    create(site)
    run(site, "DELETE FROM cards WHERE id > 0 ORDER BY id LIMIT 20", fault="erase.after@1=kill", code=KILLED)
    run(site, "DELETE FROM cards WHERE id > 0 ORDER BY id DESC LIMIT 5")
    assert json.loads(site.drover("--json", "status", "1"))["status"] != "stopped"
    site.drover("run", "1", "--yes")
    assert site.rows("cards", columns="min(id), max(id)") == ["21|55"]


@case("sqlite")
def the_plan_says_that_a_limit_applies_once(site):
    create(site)
    assert "loop" in run(site, "DELETE FROM cards WHERE id IN (SELECT id FROM cards ORDER BY id LIMIT 10)", "--dry-run")
    assert "loop" not in run(site, "DELETE FROM cards WHERE id NOT IN (SELECT id FROM cards LIMIT 10)", "--dry-run",
                             "--accept", "unchecked-rows:cards")


sys.exit(run_cases(open_site))
