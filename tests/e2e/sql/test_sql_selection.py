#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Which rows `sql purge` means: what one DELETE in the server's own client would remove, or a list of keys."""
import contextlib
import json
import pathlib
import shutil
import sqlite3
import sys

import paths  # noqa: F401
from sql_site import open_site
from client_lib import Folder
from harness import ALL, DROVER, EARLY, INNODB, INPUT, KILLED, NOT_FOUND, POOLS, REFUSED, SERVERS, case, run_cases

SOME = ("sqlite", "mariadb", "postgres")
CHILDREN = "--with-children"


def ids(db, table, where="1 = 1"):
    return {int(n) for n in db.sql(f"SELECT id FROM {table} WHERE {where}\n;").split()}


def count(db, table):
    return db.number(f"SELECT count(*) FROM {table}")


def purge_there_and_back(db, table, where, *options, wanted=None, batch=100):
    """Without `wanted`, the server's client says which rows are meant."""
    before = db.rows(table)
    wanted = ids(db, table, where) if wanted is None else wanted
    kept = ids(db, table) - wanted
    assert wanted and kept, where
    said = db.purge(table, where, *options, batch=batch)
    assert ids(db, table) == kept, f"{where}\n{said}"
    db.drover("rollback", "1", "--yes")
    assert db.rows(table) == before
    return said


def ask_queue(db, query):
    with contextlib.closing(sqlite3.connect(f"{db.data}/queue.db")) as queue:
        return queue.execute(query).fetchone()[0]


def stored_job(db):
    return json.loads(ask_queue(db, "SELECT request_json FROM texts"))


def interrupt(db, table, where, *options):
    """Kills a purge after its first batch."""
    point = "family.committed" if CHILDREN in options else "erase.after"
    db.purge(table, where, *options, batch=20, fault=f"{point}=kill", code=KILLED)


def unchecked(table):
    return "--accept", f"unchecked-rows:{table}"


def first(table, order, rows):
    return f"id IN (SELECT id FROM (SELECT id FROM {table} ORDER BY {order} LIMIT {rows}) chosen)"


def random_of(db):
    return {"sqlite": "abs(random() % 100) < 40", "postgres": "random() < 0.4"}.get(db.dialect, "rand() < 0.4")


# ---- keys that are fixed once ----

@case(*ALL, long=POOLS)
def an_expression_that_reads_its_table_is_evaluated_once(db):
    db.fill("oldest", "id int PRIMARY KEY, at int", "n, (n * 7) % 600")
    db.sql("CREATE VIEW oldest_limit AS SELECT min(at) + 150 AS upto FROM oldest;")
    purge_there_and_back(db, "oldest", first("oldest", "at", 200), batch=50)
    purge_there_and_back(db, "oldest", "at < (SELECT upto FROM oldest_limit) AND id > 9", *unchecked("oldest"),
                         batch=50)
    purge_there_and_back(db, "oldest", "at < 300 AND (SELECT count(*) FROM oldest) > 590", CHILDREN,
                         *unchecked("oldest"), batch=20)
    purge_there_and_back(db, "oldest", "at < (SELECT avg(at) FROM oldest)", "--dest", db.url, "--into", "older",
                         *unchecked("oldest"))
    assert count(db, "older") == 0


@case(*SERVERS)
def so_is_a_function_that_reads_it(db):
    db.fill("called", "id int PRIMARY KEY, at int", "n, n")
    if db.dialect == "postgres":
        db.sql("CREATE FUNCTION is_early(t int) RETURNS boolean LANGUAGE plpgsql IMMUTABLE"
               " AS 'BEGIN RETURN t < (SELECT min(at) + 120 FROM called); END';")
    else:
        db.admin("CREATE FUNCTION is_early(t int) RETURNS boolean READS SQL DATA"
                 " RETURN t < (SELECT min(at) + 120 FROM called);")
    purge_there_and_back(db, "called", "is_early(at)", *unchecked("called"), batch=50)


@case(*ALL)
def a_killed_run_deletes_the_random_rows_that_were_planned(db):
    for table, options in (("drawn", ()), ("drawn_parents", (CHILDREN,))):
        db.fill(table, "id int PRIMARY KEY", "n")
        interrupt(db, table, random_of(db), *options)
        planned = db.items()["estimated"]
        assert 150 < planned < 330 and count(db, table) > 600 - planned
        db.drover("run", "1", "--yes")
        assert count(db, table) == 600 - planned == 600 - db.items()["done"]


@case(*SOME, long=ALL)
def a_fixed_row_stays_if_the_application_changes_why_it_was_chosen(db):
    for table, options in (("touched", ()), ("touched_parents", (CHILDREN,))):
        db.fill(table, "id int PRIMARY KEY, at int, state int, note int", "n, n, 0, 0")
        db.sql(f"CREATE TABLE {table}_uses (id int);")
        interrupt(db, table, f"state = 0 AND at < (SELECT min(at) + 200 FROM {table})"
                  f" AND NOT EXISTS (SELECT 1 FROM {table}_uses u WHERE u.id = {table}.id)", *options)
        db.sql(f"UPDATE {table} SET at = 900 WHERE id = 150; UPDATE {table} SET state = 1 WHERE id = 151;"
               f"INSERT INTO {table}_uses VALUES (152); UPDATE {table} SET note = 1 WHERE id = 153;"
               f"UPDATE {table} SET at = 100 WHERE id = 500;")
        db.drover("run", "1", "--yes")
        assert ids(db, table) == {150, 151, 152, *range(201, 601)}


@case(*SOME, long=ALL)
def a_subquery_on_a_child_table_is_not_affected_by_the_purge(db):
    db.fill("owners", "id int PRIMARY KEY", "n", 120)
    db.fill("owned", "id int PRIMARY KEY, up int NOT NULL, FOREIGN KEY (up) REFERENCES owners(id)", "n, n % 100 + 1",
            200)
    purge_there_and_back(db, "owners", "id <= 80 AND (SELECT count(*) FROM owned) > 190", CHILDREN,
                         *unchecked("owners"), batch=10)
    for where in ("id <= 90 AND (SELECT max(o.id) FROM owned o WHERE o.up = owners.id) <= 200",
                  "id <= 90 AND NOT EXISTS (SELECT 1 FROM owned WHERE up = owners.id AND owned.id > 200)"):
        interrupt(db, "owners", where, CHILDREN)
        db.sql("INSERT INTO owned VALUES (999, 85);")
        db.drover("run", "1", "--yes")
        assert ids(db, "owners") == {85, *range(91, 121)}
        db.drover("rollback", "1", "--yes")
        db.sql("DELETE FROM owned WHERE id = 999;")


@case(*SOME, long=ALL)
def a_second_reset_column_of_a_child_needs_no_decision_unless_it_is_read(db):
    db.fill("hosts", "id int PRIMARY KEY", "n", 120)
    db.fill("calls", "id int PRIMARY KEY, up int, via int, FOREIGN KEY (up) REFERENCES hosts(id) ON DELETE SET NULL,"
            " FOREIGN KEY (via) REFERENCES hosts(id) ON DELETE SET NULL", "n, n, 121 - n", 30)
    idle = "NOT EXISTS (SELECT * FROM calls c WHERE c.up = hosts.id AND c.id > 10{})"
    assert "unchecked-rows" in db.purge("hosts", idle.format(" AND c.via > 0"), CHILDREN, code=REFUSED)
    if db.kind == "postgres":
        for reading in " AND c IS NOT NULL", " AND c.* IS NOT NULL", " AND to_jsonb(c) IS NOT NULL":
            assert "unchecked-rows" in db.purge("hosts", idle.format(reading), CHILDREN, code=REFUSED)
        db.sql("ALTER TABLE calls ADD direct boolean GENERATED ALWAYS AS (via IS NULL) STORED;")
        assert "unchecked-rows" in db.purge("hosts", idle.format(" AND NOT c.direct"), CHILDREN, code=REFUSED)
        db.sql("ALTER TABLE calls DROP direct;")
    interrupt(db, "hosts", idle.format(""), CHILDREN)
    db.sql("UPDATE calls SET up = 115 WHERE id = 30;")
    db.drover("run", "1", "--yes")
    assert ids(db, "hosts") == {115, *range(11, 31)}


@case(*ALL)
def a_table_without_a_key_is_fixed_by_whole_rows(db):
    db.fill("loose", "id int, at int, note varchar(9)", "n % 40, n % 40, NULL", 80)
    purge_there_and_back(db, "loose", "at < (SELECT min(at) + 10 FROM loose)", "--allow-no-key",
                         *unchecked("loose"), batch=7)
    if db.kind == "sqlite":
        db.purge("loose", "rowid IN (SELECT rowid FROM loose ORDER BY at LIMIT 21)", batch=7)
        assert count(db, "loose") == 59
    else:
        db.purge("loose", random_of(db), "--allow-no-key", code=REFUSED)
        assert count(db, "loose") == 80


@case(*SOME, long=ALL)
def odd_keys_of_several_columns_fill_several_slices(db):
    text = "concat('a''\\\\', n % 600)" if db.dialect == "mariadb" else "'a''\\' || (n % 600) || '\\'"
    due = 2700 if db.dialect == "postgres" else 700
    where = f"at < (SELECT min(at) + {due} FROM pairs)"
    db.fill("pairs", "name varchar(20), id int, at int, PRIMARY KEY (name, id)", f"{text}, n, n", due + 200)
    purge_there_and_back(db, "pairs", where, batch=300)
    assert stored_job(db)["slices"] > 1
    db.purge("pairs", where, batch=300, fault="erase.after@3=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    assert ids(db, "pairs") == set(range(due + 1, due + 201)) and db.items()["done"] == due


@case(*SOME, long=ALL)
def a_tree_is_cut_across_slices(db):
    rows = 2600 if db.dialect == "postgres" else 600
    db.fill("tree", "part int, id int, up int, PRIMARY KEY (part, id), UNIQUE (id),"
            " FOREIGN KEY (up) REFERENCES tree(id)",
            f"n, n, CASE WHEN n BETWEEN {rows - 49} AND {rows - 20} THEN n - {rows - 50} END", rows)
    purge_there_and_back(db, "tree", f"id < (SELECT min(id) + {rows - 10} FROM tree)", batch=600)
    assert stored_job(db)["slices"] > 1


@case("mariadb", "postgres", long=SERVERS)
def keys_of_any_type_are_fixed_in_another_time_zone(db):
    columns, values = {
        "postgres": ("u uuid, b bytea, t timestamptz, d numeric(30, 2), j json, PRIMARY KEY (t, u, b, d)",
                     "md5(n::text)::uuid, int4send(n), to_timestamp(n * 1800), n + 1e20, '{}'"),
        "mariadb": ("e enum('z', 'a'), b binary(2), t timestamp(3), l varchar(4) CHARACTER SET latin1, j json,"
                    " PRIMARY KEY (t, e, b, l)", "n % 2 + 1, unhex(hex(n + 48)), from_unixtime(n * 1800), 'é', '{}'")
    }[db.dialect]
    db.fill("typed", f"id int, {columns}", f"n, {values}", 40)
    purge_there_and_back(db, "typed", "j IS NULL OR id < (SELECT min(id) + 25 FROM typed)", "--where-timezone",
                         "+05:30", *unchecked("typed"), batch=7)


@case("sqlite", "postgres", long=ALL)
def an_expression_that_the_purge_cannot_change_is_not_fixed(db):
    db.fill("steady", "id int PRIMARY KEY, name varchar(9)", "n, 'a'", 50)
    db.fill("steady_gone", "id int PRIMARY KEY", "n", 9)
    purge_there_and_back(db, "steady", "lower(name) = 'a' AND id IN (SELECT id FROM steady_gone)")
    assert "slices" not in stored_job(db)


@case(*SOME, long=ALL)
def a_table_that_is_emptied_meanwhile_selects_no_more(db):
    db.fill("files", "id int PRIMARY KEY", "n", 300)
    db.fill("uses", "id int PRIMARY KEY", "n", 200)
    interrupt(db, "files", "id NOT IN (TABLE uses)" if db.kind == "postgres" else "id NOT IN (SELECT id FROM uses)")
    db.sql("DELETE FROM uses; INSERT INTO uses VALUES (300);")
    db.drover("run", "1", "--yes")
    assert ids(db, "files") == {*range(1, 201), 300}


@case(*SOME, long=ALL)
def the_limit_that_the_plan_names_holds_after_a_kill(db):
    db.fill("grown", "id int PRIMARY KEY, selected_at int", "n, CASE WHEN n <= 120 THEN 1 END")
    assert "pauses above 180" in db.purge("grown", "selected_at = 1", "--dry-run")
    db.purge("grown", "selected_at = 1", fault="erase.after=kill", code=KILLED)
    db.sql("UPDATE grown SET selected_at = 1;")
    for left in 420, 330:
        db.drover("run", "1", "--yes", code=EARLY)
        assert count(db, "grown") == left


@case(*INNODB)
def a_text_is_not_taken_for_a_number(db):
    db.fill("coded", "id int PRIMARY KEY, code varchar(9), n int",
            "n, CASE WHEN n < 4 THEN n - 1 ELSE 'paid' END, 0", 9)
    db.fill("other", "id int PRIMARY KEY", "n", 12)
    code = INPUT if db.kind == "mysql" else REFUSED
    for where in "code = 0", "code = n":
        db.purge("coded", where, code=code)
    db.purge("other", "id IN (SELECT id FROM coded WHERE code = 0)", code=code)
    db.fill("blocks", "id int PRIMARY KEY, expiry varbinary(14)", "n, IF(n = 1, 'infinity', 20200101000000 + n)", 9)
    db.purge("blocks", "expiry < 20200101000005", code=code)
    db.drover("sql", "update", "--url", db.url, "--table", "coded", "--where", "code = 0", "--set", "n = 1", "--yes",
              code=INPUT)
    assert len(ids(db, "coded", "n = 0")) == 9
    if db.kind == "mariadb":
        db.purge("coded", "code = 0 AND code <> 'paid'")
        db.purge("coded", "code = 0", "--accept", "texts-as-numbers:coded")
        assert ids(db, "coded") == {2, 3}


@case("mariadb")
def texts_of_rows_that_a_subquery_passes_over_need_no_decision(db):
    db.fill("options", "id int PRIMARY KEY, name varchar(40) UNIQUE, value text",
            "n, concat(if(n % 2, 'cache_', 'until_'), (n + 1) div 2), if(n % 2, if(n < 9, '', 'abc'), n * 300000000)",
            12)
    due = ("name LIKE 'cache%' AND EXISTS (SELECT 1 FROM options b WHERE b.value < 1700000000"
           " AND b.name = concat('until_', substring(options.name, 7)))")
    db.sql("UPDATE options SET value = 'never' WHERE name = 'until_6';")
    said = db.purge("options", due, code=REFUSED)
    assert "texts-as-numbers" in said and "undated-rows" not in said
    db.sql("UPDATE options SET value = 4000000000 WHERE name = 'until_6';")
    db.purge("options", due, "--accept", "unchecked-rows:options")
    assert ids(db, "options") == set(range(1, 13)) - {1, 3}


@case("postgres", "mariadb")
def only_a_value_with_two_readings_needs_a_decision(db):
    db.fill("doubt", "id int PRIMARY KEY, kind varchar(9), note varchar(9), at date", "n, 'a', 'b', NULL", 9)
    clear, unclear, name = {"postgres": ("kind = '1.2.10'", "at < '1.2.10'", "two-digit-years"),
                            "mariadb": ('"kind" = \'b\'', 'kind = "note"', "quoted-names")}[db.dialect]
    db.purge("doubt", f"id = 1 OR {clear}")
    assert name in db.purge("doubt", f"id = 2 OR {unclear}", code=REFUSED)


# ---- lists ----

def purge_listed(db, table, content, *options, **expected):
    path = pathlib.Path(db.folder + "-keys.csv")
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    shutil.rmtree(db.data, ignore_errors=True)
    said = db.drover("sql", "purge", "--url", db.url, "--table", table, "--keys-from", path, "--yes", *options,
                     **expected)
    path.unlink()
    return said


@case(*ALL, long=POOLS)
def a_long_list_is_purged_without_its_file(db):
    db.fill("listed", "id int PRIMARY KEY, kind int", "n * 9, n % 2", 900)
    listed = "".join(f"{n}\n" for n in (*range(7000, 0, -1), 9, 2 ** 40))
    purge_listed(db, "listed", listed, "--where", "kind = 1", "--batch-max", "200", fault="erase.after@2=kill",
                 code=KILLED)
    db.drover("run", "1", "--yes")
    assert ids(db, "listed") == {n * 9 for n in range(1, 901) if n % 2 == 0 or n * 9 > 7000}
    db.drover("rollback", "1", "--yes")
    db.fill("listed_parts", "id int PRIMARY KEY, up int NOT NULL, FOREIGN KEY (up) REFERENCES listed(id)",
            "n, n * 90", 80)
    purge_listed(db, "listed", listed)
    assert count(db, "listed") == 900 - 777 + 77
    db.drover("rollback", "1", "--yes")
    purge_listed(db, "listed", listed, CHILDREN, fault="family.committed=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    assert (count(db, "listed"), count(db, "listed_parts")) == (900 - 777, 3)


@case("sqlite")
def files_are_read_as_spreadsheets_save_them(db):
    db.fill("sheet", "id integer PRIMARY KEY, user_id int", "n, n", 9)
    table = 'name;ID\r\n"Doe; ""J""\r\nDr.";2\r\n;\r\nZoë;"3"\r\n'
    for content, *options in (("2\n3",), ("\ufeffid\r\n2\r\n\r\n 3 \r\n",), (table,), (table.encode("utf-16"),),
                              (table.encode("cp1252"),), ("sep=|\nname|id\na|2\nb|3\n",), ("Order number\n2.0\n003\n",),
                              ('Export of 2024\n\nuser_id\tid\n7\t="2"\n8\t3\nuser_id\tid\n',),
                              ("7,2\n8,3\n", "--keys-column", "id=2"), ("a,Nr\n7,2\n8,3\n", "--keys-column", "id=nr"),
                              (" id \n----\n  2\n  3\n(2 rows)\n\n",), ("# old, unused\n2 # Ann\n# 4\n3\n",),
                              (" a | id\n---+---\n 7 |  2\n 8 |  3\n(2 rows)\n",), ("2, 3, 1042\n",),
                              ("+----+\n| id |\n+----+\n|  2 |\n|  3 |\n+----+\n2 rows in set (0.00 sec)\n",),
                              ("user_id\n2\n3\n", "--keys-column", "user_id", "--allow-scan")):
        said = purge_listed(db, "sheet", content, *options)
        assert ids(db, "sheet") == {1, *range(4, 10)}, (content, said)
        db.drover("rollback", "1", "--yes")
    for content, named in (("id\n2\n1.2E+15\n", "line 3"), ("2\n1,234\n", "line 2"), ("2\n3x\n", "line 2"),
                           ("7,2\n8,3\n", "--keys-column"), ("user_id\n2\n", "--keys-column user_id"),
                           ("1,234\n", "line 1"), ("7, 2\n8, 3\n", "line 1"), ("#2\n#3\n", "line 1"),
                           ("4\n#3\n", "line 2"),
                           ('a,id\n"b,2\n', "line 2"), ("a,id\nb,2\nc,3,4\n", "line 3"), ("id,id\n2,3\n", "line 1")):
        assert named in purge_listed(db, "sheet", content, code=INPUT), content
    purge_listed(db, "sheet", "2\n", "--keys-column", "user_id", code=REFUSED, fault="plan.light_scan=limit:1")
    for content in ("", "id\r\n", "77\n"):
        purge_listed(db, "sheet", content, "--where", "id > 1")
        purge_listed(db, "sheet", content, CHILDREN)
    assert count(db, "sheet") == 9


@case(*ALL)
def a_value_with_many_rows_does_not_hide_one_without_any(db):
    db.fill("shared_by", "id int PRIMARY KEY, owner varchar(9)",
            "n, CASE n WHEN 1 THEN 'a ' WHEN 2 THEN 'b' ELSE 'c' END", 9)
    options = "--keys-column", "owner", "--allow-scan"
    assert " 1 of the 3 " in purge_listed(db, "shared_by", "b\nc\nnobody\n", *options)
    assert " of the 1 " not in purge_listed(db, "shared_by", '"a "\n', *options, "--allow-all")
    assert count(db, "shared_by") == 0


@case("sqlite")
def one_warning_about_a_list_does_not_hide_another(db):
    db.fill("doubted", "id integer PRIMARY KEY", "n", 9)
    rounded = "".join(f"{10 ** 17 + n * 1000}\n" for n in range(1, 30))
    for warning, content in (("heading", f"Number\n{rounded}"),
                             ("skipped", "id,name\n,nobody\n" + rounded.replace("\n", ",x\n"))):
        purge_listed(db, "doubted", content, code=REFUSED)
        said = purge_listed(db, "doubted", content, "--accept", "rounded-ids:doubted", "--dry-run")
        assert warning in said and "rounded" in said, said


@case(*ALL)
def listed_keys_stay_text_and_may_have_several_columns(db):
    db.sql("CREATE TABLE named (name varchar(20), id int, PRIMARY KEY (name, id));"
           "INSERT INTO named VALUES ('it''s', 1), ('it''s', 2), ('0', 3), ('x', 3), ('a?b', 4);")
    purge_listed(db, "named", "id,name\n1,it's\n3,0\n4,a?b\n5,') OR ('1'='1\n6,\\\n")
    assert db.rows("named") == ["it's|2", "x|3"] or db.rows("named") == ["it's\t2", "x\t3"]


@case("sqlite", long=ALL)
def a_job_lists_its_keys_and_cannot_name_a_file(db):
    db.fill("jobbed", "id int PRIMARY KEY", "n", 9)
    path = pathlib.Path(db.folder + "-job.json")
    job = {"kind": "sql.purge", "store": db.url, "table": "jobbed"}
    shutil.rmtree(db.data, ignore_errors=True)
    for keys, code in (({"keys_from": str(path)}, INPUT), ({"listed_keys": 2, "where": "id < 5"}, INPUT),
                       ({"keys": [1.5]}, INPUT), ({"keys": []}, 0), ({"keys": [2, "3", [4]]}, 0)):
        path.write_text(json.dumps(job | keys))
        db.drover("run", path, "--yes", code=code)
    assert ids(db, "jobbed") == {1, *range(5, 10)}
    assert ask_queue(db, "SELECT count(*) FROM slices") == 1
    db.drover("archive", "expire", "1", "--yes")
    assert ask_queue(db, "SELECT count(*) FROM slices") == 0
    for options in ((), (CHILDREN,)):
        purge_listed(db, "jobbed", f"{5 + len(options)}\n", "--irreversible", *options)
        assert ask_queue(db, "SELECT count(*) FROM slices") == 0
    assert ids(db, "jobbed") == {1, 7, 8, 9}


@case("sqlite", "postgres")
def keys_and_computed_values_leave_the_state_when_no_step_can_need_them(db):
    db.fill("ranked", "id int PRIMARY KEY, place int", "n, 0", 9)
    whole = db.rows("ranked")
    purge_listed(db, "ranked", "3\n")
    db.drover("rollback", "last", "--yes")
    assert ask_queue(db, "SELECT count(*) FROM slices") == 0
    db.drover("sql", "run", "--url", db.url, "--yes", "--allow-all", "--allow-scan",
              "UPDATE ranked SET place = r.n FROM (SELECT id, row_number() OVER (ORDER BY id DESC) AS n FROM ranked) r"
              " WHERE r.id = ranked.id")
    assert db.rows("ranked") != whole and ask_queue(db, "SELECT count(*) FROM slices") == 0
    db.drover("rollback", "last", "--yes")
    assert db.rows("ranked") == whole


@case("sqlite")
def a_daemon_takes_a_list_above_the_usual_limit_of_a_body(db):
    db.fill("served", "id integer PRIMARY KEY", "n", 9)
    with Folder(DROVER, pathlib.Path(db.data + "-daemon")).daemon("--no-catalog") as port:
        purge_listed(db, "served", "id,note\n" + "".join(f"{n},{'x' * 2000}\n" for n in range(5, 1000)),
                     "--server", f"http://127.0.0.1:{port}")
    assert ids(db, "served") == {1, 2, 3, 4}


@case(*ALL)
def an_expression_may_name_thousands_of_ids(db):
    db.fill("many", "id int PRIMARY KEY", "n * 100")
    purge_there_and_back(db, "many", f"id IN ({', '.join(map(str, range(30000, 35000)))})")


# ---- the client's reading ----

def fill_texts(db, table):
    db.fill(table, "id int PRIMARY KEY, a varchar(9), b varchar(9), c$d int", "n, n % 10, n, n", 40)
    backslash = "char(92)" if db.dialect != "postgres" else "chr(92)"
    joined = f"concat('x', {backslash})" if db.kind != "sqlite" else f"'x' || {backslash}"
    db.sql(f"UPDATE {table} SET a = {joined} WHERE id = 7; UPDATE {table} SET a = 'it''s' WHERE id = 8;"
           f"UPDATE {table} SET a = 'x_' WHERE id = 9; UPDATE {table} SET a = 'b' WHERE id = 10;")


@case(*ALL)
def comments_and_quotes_mean_what_they_mean_in_the_client(db):
    fill_texts(db, "worded")
    own = {"sqlite": ("`id` < 3 OR [a] = 'x\\' /* /* */", "a LIKE 'x\\_' ESCAPE '\\' OR id = 1--1"),
           "postgres": ("a IN ($$it's$$, $t$x\\$t$) /* /* ) */ OR true */", "a IN (E'it\\'s', 'x\\') OR id # 1 = 2"),
           "mariadb": ("`a` IN ('it\\'s', \"x\\\\\") # OR 1", "id = 1--1 /*! OR id = 5 */ /*!99999 OR 1 */",
                       'a = "it\'s" OR a = "x_"')}
    db.shell += ["--comments"] if db.dialect == "mariadb" else []
    for where in own[db.dialect]:
        purge_there_and_back(db, "worded", where)
    purge_there_and_back(db, "worded", "c$d < 4 -- it's ) OR (1 = 1\n; -- end", CHILDREN, wanted={1, 2, 3})
    for where in ("id = 1; DELETE FROM worded", "id = 1) OR (1 = 1", "id = 1 /* ", "-- id = 1", "id /**/) OR (1=1 --"):
        db.purge("worded", where, code=INPUT)
    assert count(db, "worded") == 40


@contextlib.contextmanager
def sql_mode(db, mode):
    before = db.sql("SELECT @@global.sql_mode;").strip()
    db.admin(f"SET GLOBAL sql_mode = '{mode}';")
    try:
        yield
    finally:
        db.admin(f"SET GLOBAL sql_mode = '{before}';")


@case(*INNODB)
def the_servers_sql_mode_applies(db):
    fill_texts(db, "moded")
    for mode, where in (("", "id = 3 || id = 4"), ("HIGH_NOT_PRECEDENCE", "NOT id - 5 AND id < 9 AND a IS NOT NULL"),
                        ("PIPES_AS_CONCAT", "a || '-' || b = '3-13' OR lower(moded.a)||(b || '') IN ('4' || '4')"),
                        ("NO_BACKSLASH_ESCAPES", "a = 'x\\' OR id = 1"),
                        ("NO_BACKSLASH_ESCAPES", "a LIKE 'x\\_' OR id = 1"),
                        ("ANSI", '"a" || "b" = \'33\'')):
        with sql_mode(db, mode):
            purge_there_and_back(db, "moded", where)
    with sql_mode(db, "PIPES_AS_CONCAT"):
        db.purge("moded", "-id || a = '-33'", code=INPUT)


@case(*INNODB)
def double_quotes_stay_a_name_where_they_were_one(db):
    fill_texts(db, "quoted")
    assert "`name`" in db.purge("quoted", 'a = "b"', code=REFUSED)
    purge_there_and_back(db, "quoted", 'a = "b"', "--accept", "quoted-names", wanted=set(range(1, 7)))
    db.purge("quoted", '"renamed" <> 5 AND id < 9', code=NOT_FOUND)


@case(*INNODB)
def a_text_that_is_compared_with_a_number_does_what_delete_does(db):
    fill_texts(db, "coded")
    for mode in ("STRICT_TRANS_TABLES", ""):
        with sql_mode(db, mode):
            try:
                db.sql("BEGIN; DELETE FROM coded WHERE a = 0; ROLLBACK;")
            except RuntimeError:
                db.purge("coded", "a = 0", code=INPUT)
                assert count(db, "coded") == 40
            else:
                purge_there_and_back(db, "coded", "a = 0", "--accept", "texts-as-numbers:coded", batch=3)


@case("postgres")
def the_roles_settings_apply(db):
    db.sql("CREATE SCHEMA tools; CREATE FUNCTION tools.day_of(date) RETURNS date LANGUAGE sql AS 'SELECT $1';")
    db.fill("dated", "id int PRIMARY KEY, day date", "n, date '2024-01-01' + n", 60)
    db.admin("ALTER ROLE drover SET DateStyle = 'German, DMY'; ALTER ROLE drover SET search_path = public, tools;")
    purge_there_and_back(db, "dated", "day_of(day) < '01.02.2024'", "--accept", "unchecked-rows:dated",
                         wanted=set(range(1, 31)))


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
