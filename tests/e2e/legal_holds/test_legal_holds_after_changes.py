#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_legal_holds_sql long
"""A legal hold keeps the rows that it meant, whatever session a job has and whatever changes later.
usage: test_legal_holds_after_changes.py BUILD [--long] [NAME...]. DROVER_TEST_SEED repeats a generated history."""
import json
import os
import random
import subprocess
import sys

import paths  # noqa: F401
from legal_holds_site import open_site
from harness import (ALL, BLOCKED, DROVER, INNODB, INPUT, IS_LONG, REFUSED, SERVERS, case, run_cases, run_drover,
                     running, until)

QUICK = ("sqlite", "postgres")


def write_job(s, **keys):
    with open(s.data + ".job", "w") as job:
        json.dump({"store": s.url, "allow_scan": True, **keys}, job)
    return s.data + ".job"


def hours(s, table):
    """A row for each hour of three days."""
    if s.kind == "postgres":
        s.fill(table, "id INT PRIMARY KEY, at timestamptz, day date, code text, secs INT",
               "n, to_timestamp(1577750400 + n * 3600), date '2020-01-01' + n % 2, '2020-01-0' || n % 2 + 1,"
               " 1577750400 + n * 3600", 72)
    else:
        s.fill(table, "id INT PRIMARY KEY, at TIMESTAMP NULL, day DATE, code TEXT, secs INT",
               "n, FROM_UNIXTIME(1577750400 + n * 3600), DATE '2020-01-01' + INTERVAL n % 2 DAY,"
               " CONCAT('2020-01-0', n % 2 + 1), 1577750400 + n * 3600", 72)


@case("postgres", "mariadb", long=SERVERS)
def a_condition_keeps_its_zone(s):
    conditions = ["at >= '2020-01-01' AND at < '2020-01-01 12:00' AND code = '2020-01-01' AND day = '2020-01-01'",
                  "CAST(at AS date) = day AND EXTRACT(HOUR FROM at) < 20"]
    if s.kind == "postgres":
        conditions += ["at <@ '[2020-01-01 03:00,2020-01-01 12:00+00)'::tstzrange", "to_timestamp(secs)::date = day",
                       "jsonb_build_object('a', code) @> '{\"a\": \"2020-01-01\"}' AND at > DATE '2020-01-01'"]
    else:
        conditions += ["FROM_UNIXTIME(secs, '%d') = '01' AND HOUR(FROM_UNIXTIME(secs)) > 3",
                       "secs < UNIX_TIMESTAMP('2020-01-01') OR UNIX_TIMESTAMP(at) > 1577950000"]
    with s.zone():
        for n, condition in enumerate(conditions):
            table = f"zoned{n}"
            hours(s, table)
            meant = s.ids(table, condition)
            assert s.hold(table, table, condition)["items"] == len(meant) > 0
            s.purge(table, "id % 3 = 0", "--where-timezone=-08:00")
            s.purge(table, "id % 3 = 1", *["--with-children"] * (n == 0))
            s.drover("run", write_job(s, kind="purge", database="public" if s.kind == "postgres" else "drover",
                                      collection=table, filter={"id": {"gt": 1}}, whole_collection=True), "--yes")
            assert s.ids(table) == meant, condition


@case("postgres", "mariadb", long=SERVERS)
def a_condition_keeps_its_names(s):
    elsewhere = s.schema("elsewhere")
    home = "public" if s.kind == "postgres" else "drover"
    s.fill("letters", "id INT PRIMARY KEY, watched INT", "n, n % 10", 50)
    s.fill("watched", "id INT PRIMARY KEY", "n", 1)
    s.sql("CREATE TABLE elsewhere.watched (id INT PRIMARY KEY); INSERT INTO elsewhere.watched VALUES (7);")
    quote = '"' if s.kind == "postgres" else "`"
    s.hold("h", "letters", f"watched IN (SELECT watched.id FROM {quote}watched{quote}) -- as counsel has asked")
    s.sql("INSERT INTO letters VALUES (101, 1), (107, 7);")
    s.purge("letters", "id > 1", "--database", home, url=elsewhere)
    assert s.ids("letters") == [1, 11, 21, 31, 41, 101]


@case("postgres")
def an_operator_that_a_job_cannot_find_is_noticed(s):
    elsewhere = s.schema("without_citext")
    s.admin("CREATE EXTENSION citext;")
    s.fill("mails", "id INT PRIMARY KEY, mail citext", "n, CASE WHEN n % 2 = 0 THEN 'Ann' ELSE 'bob' END", 10)
    s.hold("h", "mails", "mail = 'ann'")
    said = s.purge("mails", "id < 9", "--database", "public", "--irreversible", url=elsewhere, code=BLOCKED)
    assert "legal hold h" in said and len(s.ids("mails", "mail = 'ann'")) == 5


@case("postgres")
def another_login_reads_the_condition_alike_or_is_refused(s):
    s.fill("dated", "id INT PRIMARY KEY, day date", "n, date '2024-01-01' + n", 70)
    s.fill("secrets", "id INT PRIMARY KEY", "n", 1)
    s.hold("day", "dated", "day = '03/02/2024' OR day = to_date('05/01/2024', 'DD/MM/YYYY')")
    s.admin("ALTER ROLE drover SET DateStyle = 'ISO, DMY';")
    s.purge("dated", "id > 2")
    s.admin("ALTER ROLE drover RESET DateStyle;")
    assert s.ids("dated") == [1, 2, 4, 61]
    s.sql("CREATE FUNCTION is_secret(int) RETURNS bool LANGUAGE plpgsql STRICT"
          " AS 'BEGIN RETURN $1 IN (SELECT id FROM secrets); END';")
    s.hold("secret", "dated", "is_secret(id)")
    s.sql("ALTER TABLE secrets ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;")
    assert "legal hold secret" in s.purge("dated", "id < 3", code=REFUSED)


@case("postgres")
def a_time_that_the_clocks_skip_keeps_its_meaning(s):
    s.fill("skipped", "id INT PRIMARY KEY, at timestamptz",
           "n, timestamptz '2018-11-04 00:30+00' + n * '1h'::interval", 4)
    with s.zone("America/Sao_Paulo"):
        s.hold("h", "skipped", "at < '2018-11-04'")
    s.purge("skipped", "id < 4")
    assert s.ids("skipped") == [1, 2, 4]


@case("sqlite")
def rows_without_a_key_stay_held_after_a_vacuum(s):
    s.fill("loose", "id INT, account INT", "n, n % 10", 30)
    s.fill("wanted", "id INT PRIMARY KEY", "2", 1)
    s.hold("h", "loose", "account IN (SELECT id FROM wanted)")
    s.sql("DELETE FROM wanted; DELETE FROM loose WHERE account = 1; VACUUM;")
    s.purge("loose", "id < 30", "--allow-no-key")
    assert s.ids("loose") == [2, 12, 22, 30]


@case(*QUICK, long=ALL)
def a_condition_on_the_clock_does_not_move_away(s):
    now = {"sqlite": "(julianday('now') - 2440587.5) * 86400", "postgres": "extract(epoch FROM now())"}.get(
        s.kind, "UNIX_TIMESTAMP(NOW(6))")
    s.fill("recent", "id INT PRIMARY KEY, at DOUBLE PRECISION", "n, 0", 4)
    s.hold("newer", "recent", f"id = 1 AND at > {now}")
    s.hold("older", "recent", f"id = 2 AND at < {now}")
    s.sql(f"UPDATE recent SET at = {now} + {int(s.kind in INNODB)};")
    while s.ids("recent", f"at >= {now} - {int(s.kind in INNODB)}"):
        pass
    s.purge("recent", "id < 4")
    assert s.ids("recent") == [1, 2, 4]


@case(*QUICK, "mariadb", long=ALL)
def deleting_what_a_condition_looks_up_releases_nothing(s):
    s.fill("folks", "id INT PRIMARY KEY, mail VARCHAR(9)", "n, CASE WHEN n IN (2, 3) THEN 'ann' ELSE 'bob' END", 9)
    s.fill("posts", "id INT PRIMARY KEY, folk INT", "n, n % 10", 40)
    s.sql("CREATE VIEW anns AS SELECT id FROM folks WHERE mail = 'ann'; CREATE VIEW named AS SELECT id FROM anns;")
    s.hold("h", "posts", "folk IN (SELECT id FROM named)")
    s.drop("folks", code=REFUSED)
    s.sql("DELETE FROM folks WHERE id = 2; INSERT INTO posts VALUES (103, 3);")
    s.purge("folks", "id > 5")
    assert "legal hold h" in s.purge("folks", "id < 5", "--irreversible", code=BLOCKED)  # it would release post 103
    s.purge("posts", "id > 1")
    assert s.ids("posts") == [1, 2, 3, 12, 13, 22, 23, 32, 33, 103] and s.ids("folks") == [1, 3, 4, 5]


@case(*QUICK, "mariadb", long=ALL)
def a_trigger_cannot_reach_held_rows(s):
    far = "" if s.kind == "sqlite" else "far."
    home = {"sqlite": "", "postgres": "public."}.get(s.kind, "drover.")
    options = ("--database", "far") if far else ()
    if far:
        s.schema("far")
    s.accounts("reached", 50)
    s.accounts("reached_copy", 50)
    s.fill(f"{far}feed", "id INT PRIMARY KEY, note VARCHAR(9)", "n, 'x'", 50)
    s.fill(f"{far}feed_parts", f"id INT PRIMARY KEY, feed INT, FOREIGN KEY (feed) REFERENCES {far}feed(id)", "n, 50", 2)
    s.trigger(f"{far}on_change", "UPDATE", f"{far}feed", f"DELETE FROM {home}reached WHERE id = OLD.id")
    s.hold("h", "reached", "id > 30")

    def mask(where):
        job = write_job(s, kind="sql.mask", table=f"{far}feed", where=where, mask={"note": None}, allow_triggers=True,
                        irreversible=True)
        return run_drover(s.data, "run", job, "--yes", code=None)
    assert mask("id <= 10").returncode == 0
    stopped = mask("id BETWEEN 30 AND 31")
    assert stopped.returncode == BLOCKED and "legal hold h" in stopped.stdout + stopped.stderr, stopped
    if far:
        s.trigger("far.on_delete", "DELETE", "far.feed", f"DELETE FROM {home}reached WHERE id = OLD.id")
        s.purge("feed", "id BETWEEN 11 AND 20", *options, "--allow-triggers", "--irreversible")
        for how in ("--irreversible",), ("--with-children", "--accept", "deleted-children:feed_parts.feed"):
            assert "legal hold h" in s.purge("feed", "id > 40", *options, "--allow-triggers", *how, code=BLOCKED)
        assert len(s.ids("far.feed")) == 40
    assert s.ids("reached") == list(range(21 if far else 11, 51))


@case("postgres", long=SERVERS)
def a_trigger_cannot_hide_what_it_deletes(s):
    s.schema("evidence")
    s.accounts("evidence.papers", 5)
    s.sql("CREATE TABLE evidence.log (id INT);")
    home = "public" if s.kind == "postgres" else "drover"
    s.fill("stubs", "id INT PRIMARY KEY", "n", 5)
    s.trigger(f"{home}.shred", "DELETE", f"{home}.stubs", "DELETE FROM evidence.papers WHERE id = OLD.id")
    s.trigger("evidence.note", "DELETE", "evidence.papers", "INSERT INTO evidence.log VALUES (OLD.id)")

    def refused(*selection):
        s.reset()
        s.sql("UPDATE evidence.papers SET account = NULL WHERE id = 1;")
        s.hold("h", *selection, "--database", "evidence")
        assert "legal hold h" in s.purge("stubs", "id = 1", "--allow-triggers", "--irreversible", code=BLOCKED)
        assert len(s.ids("evidence.papers")) == 5
        s.sql("UPDATE evidence.papers SET account = 1 WHERE id = 1;")
    refused(None, None)
    refused("papers", "account = 4")
    s.fill("names", "id INT PRIMARY KEY, account INT", "n, n", 5)
    s.trigger(f"{home}.copy", "UPDATE", f"{home}.names", "UPDATE evidence.papers SET id = 9 WHERE id = OLD.id")
    s.drover("sql", "mask", "--url", s.url, "--table", "names", "--where", "id = 4", "--mask", "account=null",
             "--allow-triggers", "--irreversible", "--yes", code=BLOCKED)
    assert s.ids("evidence.papers") == [1, 2, 3, 4, 5]
    if s.kind in INNODB:
        s.sql("ALTER TABLE evidence.papers ENGINE = MyISAM;")
        refused(None, None)


@case("postgres", long=ALL)
def many_rows_are_pinned_too(s):
    s.fill("owners", "id INT PRIMARY KEY, is_watched INT", "n, n % 2", 4)
    s.fill("digits", "d INT", "n - 1", 90)
    s.sql("CREATE TABLE rows_of (id INT PRIMARY KEY, who INT); INSERT INTO rows_of SELECT a.d * 90 + b.d,"
          " CASE WHEN a.d = 0 THEN 1 ELSE 2 + a.d % 2 END FROM digits a, digits b;"
          "CREATE VIEW watched_owners AS SELECT id FROM owners WHERE is_watched = 1;")
    meant = s.ids("rows_of", "who <> 2")
    s.hold("h", "rows_of", "who IN (SELECT id FROM watched_owners)")
    s.sql("DELETE FROM owners WHERE id = 1;")
    s.purge("owners", "id = 3", "--irreversible", code=0 if s.kind == "sqlite" else BLOCKED)
    s.purge("rows_of", "id > 0", batch=5000)
    assert s.ids("rows_of") == meant


@case("postgres", long=SERVERS)
def rows_stay_held_when_their_partition_leaves(s):
    if s.kind == "postgres":
        def add(n):
            s.sql(f"CREATE TABLE stays_{n} PARTITION OF stays FOR VALUES FROM ({n}00) TO ({n + 1}00);")

        def detach(n):
            s.sql(f"ALTER TABLE stays DETACH PARTITION stays_{n}; ALTER TABLE stays_{n} RENAME TO left_{n};")
        s.sql("CREATE TABLE stays (id INT PRIMARY KEY, account INT) PARTITION BY RANGE (id);")
    else:
        def add(n):
            s.sql(f"ALTER TABLE stays ADD PARTITION (PARTITION p{n} VALUES LESS THAN ({n + 1}00));")

        def detach(n):
            s.sql(f"CREATE TABLE left_{n} (id INT PRIMARY KEY, account INT);"
                  f" ALTER TABLE stays EXCHANGE PARTITION p{n} WITH TABLE left_{n};")
        s.sql("CREATE TABLE stays (id INT PRIMARY KEY, account INT) PARTITION BY RANGE (id)"
              " (PARTITION p VALUES LESS THAN (0));")
    add(1)
    s.sql("INSERT INTO stays VALUES (101, 4), (102, 5), (103, 5);")
    s.hold("h", "stays", "stays.account = 4")
    add(2)
    add(3)
    s.sql("INSERT INTO stays VALUES (201, 4), (202, 5), (301, 5);")
    for n in 1, 2, 3:
        detach(n)
    s.fill("unlike", "id INT PRIMARY KEY", "n", 3)
    s.purge("unlike", "id < 3")
    s.drop("left_1", code=REFUSED)
    s.drop("left_2", code=REFUSED)
    s.sql("ALTER TABLE left_2 ADD note INT; ALTER TABLE left_2 RENAME TO stays_old;")
    s.drop("stays_old", code=REFUSED)
    s.drop("left_3")
    s.purge("left_1", "id < 103")
    assert s.ids("left_1") == [101, 103]


@case(*QUICK, long=ALL)
def archives_stay_held_after_a_rename(s):
    s.accounts("bills", 20)
    s.accounts("others", 20)
    s.purge("bills", "id <= 10")
    s.purge("others", "id <= 10")
    s.sql("ALTER TABLE bills RENAME TO invoices;")
    s.hold("h", "invoices", "account = 4")
    assert "legal hold h" in s.drover("archive", "expire", "1", "--yes", code=REFUSED)
    s.drover("archive", "expire", "2", "--yes")


@case(*QUICK, "mariadb", long=ALL)
def children_are_named_or_held(s):
    s.shop("c")
    s.fill("c_replies", "id INT PRIMARY KEY, item INT, up INT, FOREIGN KEY (item) REFERENCES c_items(id),"
           " FOREIGN KEY (up) REFERENCES c_replies(id)", "n, CASE WHEN n < 3 THEN n + 11 END,"
           " CASE WHEN n > 2 THEN n - 2 END", 8)  # item 12 is of account 4
    warning, = s.hold("alone", "c_accounts", "id = 4", "--without-children")["warnings"]
    assert all(f"c_{table}" in warning for table in ("orders", "items", "notes", "replies")), warning
    s.drover("legal-hold", "release", "alone")
    added = s.hold("h", "c_accounts", "id = 4", "--with-children")
    assert (added["items"], added["warnings"], added["selection"]["with_children"]) == (1 + 5 + 10 + 5 + 4, [], True)
    assert s.hold("h", "c_accounts", "id = 4", "--with-children") == added
    s.sql("INSERT INTO c_items VALUES (200, 3), (201, 4);")
    for table in "replies", "notes", "items", "orders":
        s.purge(f"c_{table}", "id > 0", "--allow-all")
    assert s.ids("c_orders") == list(range(3, 50, 10)) == s.ids("c_notes")
    assert s.ids("c_items") == [*range(2, 100, 10), 200] and s.ids("c_replies") == [1, 3, 5, 7]
    s.drop("c_replies", code=REFUSED)
    s.fill("c_later", "id INT PRIMARY KEY, item INT, FOREIGN KEY (item) REFERENCES c_items(id)", "n, 200", 2)
    s.sql("UPDATE c_later SET item = NULL WHERE id = 2;")
    s.purge("c_later", "id > 0", "--allow-all")
    assert s.ids("c_later") == [1]
    s.sql("ALTER TABLE c_accounts ADD up INT REFERENCES c_accounts(id);" if s.kind in QUICK else
          "ALTER TABLE c_accounts ADD up INT, ADD FOREIGN KEY (up) REFERENCES c_accounts(id);")
    s.sql("UPDATE c_accounts SET up = 4 WHERE id = 5;")
    s.purge("c_accounts", "id < 7", "--with-children", "--accept=deleted-children:c_replies.item",
            "--accept=deleted-children:c_replies.up")
    assert s.ids("c_accounts") == [4, 5, 7, 8, 9, 10]
    s.drover("health")


@case("sqlite")
def a_child_with_an_unreadable_name_releases_nothing(s):
    s.fill("u_parents", "id INT PRIMARY KEY", "n", 2)
    s.hold("h", "u_parents", "id = 1", "--with-children")
    s.fill("u_later", "id INT PRIMARY KEY, parent INT REFERENCES u_parents(id)", "n, n", 2)
    shell = ["sqlite3", s.url.removeprefix("sqlite:")]
    subprocess.run([*shell, b"CREATE TABLE u_\xe9 (parent INT REFERENCES u_parents(id))"], check=True)
    s.purge("u_later", "id > 0", "--allow-all", code=INPUT)
    subprocess.run([*shell, b"DROP TABLE u_\xe9"], check=True)
    s.purge("u_later", "id > 0", "--allow-all")
    assert s.ids("u_later") == [1]


@case("sqlite", long=ALL)
def children_are_found_through_cycles_and_many_paths(s):
    s.fill("level0", "id INT PRIMARY KEY, a INT, b INT", "n, n, n", 3)
    for n in range(1, 5):
        keys = "".join(f", FOREIGN KEY ({column}) REFERENCES level{n - 1}(id)" for column in "ab")
        s.fill(f"level{n}", "id INT PRIMARY KEY, a INT, b INT" + keys, "n, n, n", 3)
    s.sql("UPDATE level2 SET b = 1 WHERE id = 2;")
    s.sql("ALTER TABLE level0 ADD back INT REFERENCES level2(id);" if s.kind in QUICK else
          "ALTER TABLE level0 ADD back INT, ADD FOREIGN KEY (back) REFERENCES level2(id);")
    s.sql("INSERT INTO level0 VALUES (4, 0, 0, 2);")
    assert s.hold("h", "level0", "id = 1", "--with-children")["items"] == 2 + 1 + 2 + 2 + 2
    s.purge("level4", "id > 0", "--allow-all")
    assert s.ids("level4") == [1, 2]


@case("postgres", long=SERVERS)
def the_applications_updates_do_not_stop_a_job_with_a_trigger(s):
    s.schema("aside")
    s.accounts("busy", 20)
    s.accounts("aside.entries", 20)
    s.sql("CREATE TABLE aside.trail (id INT);")
    s.trigger("aside.leave_trail", "DELETE", "aside.entries", "INSERT INTO aside.trail VALUES (OLD.id)")
    s.hold("h", "busy", f"{'public' if s.kind == 'postgres' else 'drover'}.busy.id > 0")
    job = *s.job("entries", "id < 20"), "--database", "aside", "--allow-triggers", "--irreversible"
    with running(DROVER, "--data", s.data, *job, env=dict(os.environ, DROVER_FAULT="store.sql.erase.deleted=delay:300")
                 ) as purge:
        until(lambda: s.sql("UPDATE busy SET account = account + 1;") or purge.poll() is not None)
    assert (purge.returncode, s.ids("aside.entries")) == (0, [20])


class History:
    """Generated tables, holds, changes and jobs. The database's own client says which rows must stay."""

    def __init__(self, s, seed):
        self.s, self.random, self.p = s, random.Random(seed), f"g{seed}_"
        self.kept = {}  # keys, by what the table was first called
        self.places = {name: [self.p + name] for name in ("people", "notes", "lines", "feed")}
        self.is_partitioned = s.kind == "postgres" and self.chance(0.4)
        self.urls = [s.url] if s.kind == "sqlite" else [s.url, s.schema(self.p + "far")]
        self.home = {"sqlite": "main", "postgres": "public"}.get(s.kind, "drover")
        self.deleted = 0
        self.create()

    def chance(self, share):
        return self.random.random() < share

    def create(self):
        s, p = self.s, self.p
        time, at = {"sqlite": ("TEXT", "datetime(1577836800 + n * 3600, 'unixepoch')"),
                    "postgres": ("timestamptz", "to_timestamp(1577836800 + n * 3600)")}.get(
            s.kind, ("TIMESTAMP NULL", "FROM_UNIXTIME(1577836800 + n * 3600)"))
        rule = self.random.choice(["", "", "CASCADE", "SET NULL", "RESTRICT"])
        key = f", FOREIGN KEY (person) REFERENCES {p}people(id) ON DELETE {rule}" * bool(rule)
        notes = f"id INT PRIMARY KEY, person INT, at {time}, body VARCHAR(9){key}"
        self.has_keys = bool(rule)
        s.fill(p + "people", "id INT PRIMARY KEY, team INT, body VARCHAR(9)", "n, n % 3, 'x'", 12)
        s.fill(p + "source", notes.replace(key, ""), f"n, NULLIF(n % 13, 0), {at}, 'x'", 60)
        s.sql(f"CREATE TABLE {p}notes ({notes})" + (" PARTITION BY RANGE (id);" + "".join(
            f"CREATE TABLE {p}notes_{n} PARTITION OF {p}notes FOR VALUES FROM ({n * 25}) TO ({n * 25 + 25});"
            for n in range(3)) if self.is_partitioned else ";") + f"INSERT INTO {p}notes SELECT * FROM {p}source;"
            f"DROP TABLE {p}source; CREATE VIEW {p}team AS SELECT id FROM {p}people WHERE team = 1;")
        s.fill(p + "lines", "id INT PRIMARY KEY, note INT, body VARCHAR(9)" + f", FOREIGN KEY (note) REFERENCES"
               f" {p}notes(id) ON DELETE CASCADE" * (not self.is_partitioned), "n, n % 60 + 1, 'x'", 60)
        far = f"{p}far." * (s.kind != "sqlite")
        self.places["feed"] = [f"{far}{p}feed"]
        s.fill(f"{far}{p}feed", "id INT PRIMARY KEY, body VARCHAR(9)", "n, 'x'", 60)
        victim = f"{self.home}." * (s.kind != "sqlite") + p + self.random.choice(["notes", "lines", "people"])
        s.trigger(f"{far}{p}reach", self.random.choice(["DELETE", "UPDATE"]), f"{far}{p}feed",
                  f"DELETE FROM {victim} WHERE id = OLD.id")
        if far:
            s.sql(f"CREATE TABLE {far}{p}people AS SELECT id, 2 - team AS team FROM {p}people;")

    def hold(self, name):
        s, p, number = self.s, self.p, self.random.randint(1, 12)
        table, where = self.random.choice([
            ("notes", f"person = {number}"), ("notes", f"person IN (SELECT id FROM {p}team)"),
            ("notes", f"person IN (SELECT id FROM {p}people WHERE team = {number % 3})"),
            ("notes", f"at BETWEEN '2020-01-01 {number + 9}:00:00' AND '2020-01-02 {number + 9}:00:00'"),
            ("notes", f"date(at) = '2020-01-02' AND id % 2 = {number % 2}"), ("people", f"id = {number}"),
            ("lines", f"EXISTS (SELECT 1 FROM {p}notes n WHERE n.id = note AND n.person = {number})")])
        has_children = self.chance(0.3)
        s.hold(name, p + table, where, *["--with-children"] * has_children)
        chosen = f"SELECT id FROM {p}{table} WHERE ({where}) IS NOT FALSE"
        self.kept.setdefault(table, set()).update(s.ids(p + table, f"id IN ({chosen})"))
        if has_children and table == "notes" and not self.is_partitioned:
            self.kept.setdefault("lines", set()).update(s.ids(p + "lines", f"note IN ({chosen})"))
        print(f"hold {table} where {where}, children: {has_children}", file=self.log)

    def change(self):
        """What an application or a migration does, without deleting held rows itself."""
        s, p, notes = self.s, self.p, self.places["notes"]
        what = self.random.choice(["forget", "forget", "detach" if self.is_partitioned else "rename"])
        print(what, file=self.log)
        if what == "forget":
            s.sql(f"UPDATE {p}people SET team = 7 WHERE id % 2 = {self.random.randint(0, 1)};")
        elif what == "detach" and len(notes) < 4:
            n = len(notes) - 1
            notes.append(f"{p}notes_{n}")
            s.sql(f"CREATE TABLE IF NOT EXISTS {notes[-1]} PARTITION OF {p}notes"  # a purge may have dropped it
                  f" FOR VALUES FROM ({n * 25}) TO ({n * 25 + 25});"
                  f"ALTER TABLE {p}notes DETACH PARTITION {notes[-1]};")
        elif what == "rename" and self.places["lines"] == [p + "lines"]:
            self.places["lines"] = [p + "older", p + "lines"]
            s.sql(f"ALTER TABLE {p}lines RENAME TO {p}older;"
                  f"CREATE TABLE {p}lines (id INT PRIMARY KEY, note INT, body VARCHAR(9));")

    def job(self):
        s, choose = self.s, self.random.choice
        schema, _, table = choose(self.places[choose(["people", "notes", "notes", "lines", "feed"])]).rpartition(".")
        where = f"id % 3 {choose(['=', '<>'])} {self.random.randint(0, 2)}"
        keys = {"kind": "sql.purge", "table": table, "where": where, "allow_triggers": True,
                "where_timezone": choose(["UTC", "-08:00", "+09:00"]), "irreversible": self.chance(0.3)}
        keys |= choose([{}, {}, {"kind": "sql.purge-family"}, {"kind": "sql.mask", "mask": {"body": None}},
                        {"where": "id < 50", "drop_partitions": self.is_partitioned}])
        keys = choose([keys] * 5 + [
            {"kind": "purge", "collection": table, "filter": {"id": {"gt": 5}}, "allow_triggers": True},
            {"kind": "sql.purge", "table": table, "mode": "drop" if s.kind == "sqlite" else "truncate",
             "irreversible": True, "allow_triggers": True, "allow_scan": None}])
        keys |= {"store": choose(self.urls), "database": schema or self.home}
        with open(s.data + ".job", "w") as job:
            json.dump({key: value for key, value in ({"allow_scan": True} | keys).items() if value}, job)
        if keys.get("mode") == "drop" and not self.kept.get(table.removeprefix(self.p)):
            return  # the judge needs the table
        run = run_drover(s.data, "--json", "run", s.data + ".job", "--yes", code=None)
        print(keys, run.returncode, run.stderr.splitlines()[-2:], file=self.log)
        assert run.returncode in (0, REFUSED, BLOCKED), run
        self.deleted += run.returncode == 0 and not json.loads(run.stdout).get("nothing_due")

    def judge(self):
        for table, keys in self.kept.items():
            there = {key for place in self.places[table] for key in self.s.ids(place, "body = 'x'")}
            assert keys <= there, f"{table} has lost {sorted(keys - there)}"

    def run(self, steps):
        with open(self.s.data + ".log", "w+") as self.log:
            try:
                for n in range(self.random.randint(1, 3)):
                    self.hold(f"h{n}")
                for _ in range(steps):
                    self.change() if self.chance(0.25) else self.job()
                self.judge()
            except Exception:
                self.log.seek(0)
                print(self.log.read())
                raise


@case(*QUICK, "mysql", long=ALL)
def generated_histories_leave_every_held_row(s):
    seed = int(os.environ.get("DROVER_TEST_SEED", random.randrange(1000, 10 ** 6) if IS_LONG else 1))
    print(f"{s.kind}: seed {seed}", flush=True)
    deleted = 0
    with s.zone():
        for n in range(seed, seed + (20 if IS_LONG else 2)):
            s.reset()
            history = History(s, n)
            history.run(12)
            deleted += history.deleted
    assert deleted > 0


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
