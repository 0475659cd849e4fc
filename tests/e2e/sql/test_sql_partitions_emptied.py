#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`sql purge --drop-partitions` by another column than the partition key: a partition whose rows all match is emptied
at once, and stays. A row that does not match stays too, whenever it was written, and through kills and lost replies."""
import contextlib
import json
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
from partition_facts import definition, is_pg, leftovers
from sql_site import open_site
from tcp_proxy import Rule, TcpProxy
from harness import DROVER, INNODB, IS_LONG, KILLED, POOLS, SERVERS, case, run_cases, running, until

TWO = ("mariadb", "postgres")
DUE = "created_at < '2021-01-01'"
OLD = "INSERT INTO builds (id, part, created_at, v) VALUES (-1, 100, '2020-01-01', 'old');"
LATE = (f"{OLD} INSERT INTO builds (id, part, created_at) VALUES (900, 100, '2030-01-01'), (901, 100, NULL);"
        "UPDATE builds SET created_at = '2031-01-01' WHERE id = 4;")


class Builds:
    """Partitioned by a running number. All rows of 100 and 101 are old. 102 has a young row, 103 one without a time,
    and 104 is empty."""

    def __init__(self, db, sub=False, key="PRIMARY KEY (id, part)"):
        self.db = db
        time = "timestamptz" if is_pg(db) else "datetime"
        text = (f"DROP TABLE IF EXISTS builds; CREATE TABLE builds (id int NOT NULL, part int NOT NULL,"
                f" created_at {time}, v varchar(9), twice int GENERATED ALWAYS AS (id * 2) STORED, {key})"
                " PARTITION BY LIST (part)")
        if is_pg(db):
            for n in range(100, 105):
                text += f"; CREATE TABLE builds{n} PARTITION OF builds FOR VALUES IN ({n})"
        else:
            text += " SUBPARTITION BY KEY (id) SUBPARTITIONS 2" * sub
            text += f" ({', '.join(f'PARTITION builds{n} VALUES IN ({n})' for n in range(100, 105))})"
        db.sql(f"{text}; CREATE INDEX by_time ON builds (created_at); INSERT INTO builds (id, part, created_at, v)"
               f" SELECT seq, 100 + seq % 4, '2020-01-01', 'a' FROM {db.series(200)};"
               "UPDATE builds SET created_at = '2030-01-01' WHERE id = 2;"
               "UPDATE builds SET created_at = NULL WHERE id = 3;")
        self.look()

    def look(self):
        """Takes the table as it is now for the state before the purge."""
        self.whole, self.kept = self.db.rows("builds"), self.db.rows("builds", f"({DUE}) IS NOT TRUE")
        self.definition = definition(self.db, "builds")

    def write(self, text):
        self.db.sql(text)
        self.look()

    def run(self, *options, **expected):
        return self.db.purge("builds", DUE, "--drop-partitions", *options, batch=20, **expected)

    @contextlib.contextmanager
    def stopped(self, point, then="", url=None, more=(), code=0, where=DUE):
        """The block runs while the purge stands at the point. It gets a function that goes on to the next stop."""
        job = self.db.job("builds", where, url)
        with running(DROVER, "--data", self.db.data, *job, "--drop-partitions", "--concurrency", "1", *more,
                     fault=f"{point}=stop{then}") as purge:
            def go_on():
                purge.send_signal(signal.SIGCONT)
                assert os.WIFSTOPPED(os.waitpid(purge.pid, os.WUNTRACED)[1])

            assert os.WIFSTOPPED(os.waitpid(purge.pid, os.WUNTRACED)[1])
            yield go_on
            purge.send_signal(signal.SIGCONT)
            assert purge.wait() in ((code, -signal.SIGKILL) if code == KILLED else (code,))

    def is_noted(self, number):
        return any(f"builds{number}" in note for note in json.loads(self.db.drover("--json", "report", "1"))["notes"])

    def check_purged(self):
        assert self.db.rows("builds") == self.kept
        assert definition(self.db, "builds") == self.definition and not leftovers(self.db)
        assert self.db.items()["done"] == len(self.whole) - len(self.kept)

    def roll_back(self):
        self.db.drover("rollback", "1", "--yes")
        assert self.db.rows("builds") == self.whole
        assert definition(self.db, "builds") == self.definition and not leftovers(self.db)


def emptied(db, where=DUE, *options, table="builds"):
    said = db.purge(table, where, "--drop-partitions", "--allow-all", "--dry-run", "--json", *options)
    ranges = [json.loads(step["query"])["range"] for step in json.JSONDecoder().raw_decode(said)[0]["step_list"]]
    return " ".join(sorted(r["partition"]["name"][-3:] for r in ranges if r.get("keeps_partition")))


def storage_of(db, number):
    """Changes when the partition is replaced, but not when its rows are deleted."""
    if is_pg(db):
        return db.number(f"SELECT 'builds{number}'::regclass::oid")
    tables = "INNODB_TABLES" if db.kind == "mysql" else "INNODB_SYS_TABLES"
    return db.admin(f"SELECT TABLE_ID FROM information_schema.{tables} WHERE NAME LIKE '%#builds{number}%';")


@case(*SERVERS, long=POOLS)
def a_partition_of_old_rows_is_emptied_and_takes_new_ones(db):
    b = Builds(db)
    assert emptied(db) == "100 101"
    before = [storage_of(db, n) for n in range(100, 105)]
    db.drover("sql", "purge", "--url", db.url, "--table", "builds", "--older-than", "90d", "--column", "created_at",
              "--drop-partitions", "--yes")
    assert [storage_of(db, 100 + i) != was for i, was in enumerate(before)] == [True, True, False, False, False]
    b.check_purged()
    db.sql("INSERT INTO builds (id, part) VALUES (999, 100);")
    b.whole = sorted(b.whole + db.rows("builds", "id = 999"))
    b.roll_back()
    b.look()
    b.run("--irreversible")
    b.check_purged()


@case(*TWO, long=SERVERS)
def any_condition_without_a_subquery_can_empty_a_partition(db):
    Builds(db)
    db.sql("CREATE TABLE ended (part int PRIMARY KEY); INSERT INTO ended VALUES (101), (104);")
    expected = {"builds.id <> 4": "101 102 103", "v = 'a' AND id > 200": "", "part < 101": "",
                "created_at IS NULL OR id <> 3": "100 101 102 103", "part IN (SELECT part FROM ended)": ""}
    assert {where: emptied(db, where) for where in expected} == expected


@case(*TWO, long=SERVERS)
def of_many_small_partitions_only_some_are_emptied(db):
    numbers = range(100, 140)
    text = "CREATE TABLE builds (id int, part int, created_at date, PRIMARY KEY (id, part)) PARTITION BY LIST (part)"
    if is_pg(db):
        text += "".join(f"; CREATE TABLE builds{n} PARTITION OF builds FOR VALUES IN ({n})" for n in numbers)
    else:
        text += f" ({', '.join(f'PARTITION builds{n} VALUES IN ({n})' for n in numbers)})"
    db.sql(f"{text}; INSERT INTO builds SELECT seq, LEAST(99 + seq, 139), '2020-01-01' FROM {db.series(10100)};")
    assert emptied(db).split() == [str(n) for n in (*numbers[:16], 139)]


@case(*TWO, long=SERVERS)
def a_row_written_during_the_archiving_leaves_the_partition_to_the_batches(db):
    b = Builds(db)
    before = storage_of(db, 100)
    with b.stopped("erase.archived"):
        b.write(LATE.replace("(-1,", "(0,"))
    assert storage_of(db, 100) == before
    b.check_purged()
    b.roll_back()


@case(*SERVERS, long=POOLS)
def a_row_written_after_the_inspection_never_leaves_the_table(db):
    for sub in (False,) if is_pg(db) else (False, True):
        b = Builds(db, sub=sub)
        with b.stopped("partition.inspected", ",partition.detached=stop") as go_on:
            b.write("INSERT INTO builds (id, part) VALUES (900, 100), (902, 100);")
            go_on()
            assert db.rows("builds", "id >= 900", "id") == ["900", "902"]
            db.sql("UPDATE builds SET v = 'changed' WHERE id = 900; DELETE FROM builds WHERE id = 902;")
        assert db.rows("builds", columns="id") == ["2", "3", "900"]
        assert db.rows("builds", "id = 900", "v") == ["changed"]
        assert db.items()["done"] == 198 and b.is_noted(100) and not leftovers(db)


@case("mariadb", long=INNODB)
def a_late_row_keeps_only_its_own_sub_partition(db):
    b = Builds(db, sub=True)
    db.sql(f"INSERT INTO builds (id, part, created_at) SELECT 300 + seq, 100, '2020-01-01' FROM {db.series(9)};")
    last = db.rows("builds PARTITION (builds100sp1)", columns="id")[0]
    before = storage_of(db, "100#sp#builds100sp0"), storage_of(db, "100#sp#builds100sp1")
    with b.stopped("partition.inspected"):
        b.write(f"UPDATE builds SET created_at = NULL WHERE id = {last};")
    assert storage_of(db, "100#sp#builds100sp0") != before[0] and storage_of(db, "100#sp#builds100sp1") == before[1]
    assert b.is_noted(100)
    b.check_purged()
    b.roll_back()


@case(*TWO, long=SERVERS)
def a_slow_search_under_the_lock_leaves_the_partition_to_the_batches(db):
    b = Builds(db)
    before = storage_of(db, 100), storage_of(db, 101)
    slow = f"{DUE} AND md5(lpad('x', id * id, 'x')) <> ''"
    with b.stopped("partition.inspected", ",partition.dropped=stop", where=slow) as go_on:
        db.sql("INSERT INTO builds (id, part, created_at)"
               f" SELECT 2000 + seq, 100, '2020-01-01' FROM {db.series(2000)};")
        go_on()
        db.sql("DELETE FROM builds WHERE id > 2000;")
    assert storage_of(db, 100) == before[0] and storage_of(db, 101) != before[1] and b.is_noted(100)
    b.check_purged()


@case(*TWO, long=SERVERS)
def an_application_that_writes_all_the_time_gets_no_error_and_loses_no_row(db):
    b = Builds(db)
    written = []

    def write_until(ended):
        while not ended.is_set():
            ids = range(1000 + len(written), 1020 + len(written))
            db.sql("".join(f"INSERT INTO builds (id, part) VALUES ({n}, 100);" for n in ids))
            written.extend(ids)

    ended = threading.Event()
    with ThreadPoolExecutor() as pool:
        try:
            with b.stopped("partition.inspected"):
                writer = pool.submit(write_until, ended)
                until(lambda: written)
        finally:
            ended.set()
        writer.result()
    assert sorted(map(int, db.rows("builds", columns="id"))) == [2, 3, *written]
    assert db.items()["done"] == 198 and not leftovers(db)


@case("mariadb", long=INNODB)
def a_partition_is_emptied_when_the_url_names_another_database(db):
    b = Builds(db)
    db.admin("CREATE DATABASE other; GRANT SELECT ON other.* TO drover;")
    with b.stopped("partition.inspected", url=db.url.removesuffix("drover") + "other", more=("--database", "drover")):
        b.write(OLD)
    b.check_purged()
    assert not b.is_noted(100)


@case(*TWO, long=SERVERS)
def a_killed_run_keeps_the_rows_that_do_not_match(db):
    points = ["partition.detached"] + ["partition.secured", "partition.dropped"] * IS_LONG
    for point in points + ["store.sql.partition.exchanged"] * (not is_pg(db)):
        for goes_on in True, False:
            b = Builds(db, sub=True)
            with b.stopped("partition.inspected", f",{point}=kill", code=KILLED):
                b.write(OLD)
            db.sql("INSERT INTO builds (id, part) VALUES (998, 100), (999, 100);")
            newest = db.rows("builds", "id >= 998")
            b.whole, b.kept = sorted(b.whole + newest), sorted(b.kept + newest)
            if goes_on:
                db.drover("run", "1", "--yes")
                b.check_purged()
            b.roll_back()


@case(*TWO)
def lost_replies_keep_the_rows_that_do_not_match(db):
    for statement in (rb"COMMIT", rb"DROP TABLE \S*(IF EXISTS )?\S*detached",
                      rb'DETACH PARTITION|EXCHANGE PARTITION "'):
        b = Builds(db)
        with contextlib.closing(TcpProxy(db.port)) as proxy:
            with b.stopped("partition.inspected", url=db.url.replace(f":{db.port}/", f":{proxy.port}/")):
                b.write(OLD)
                proxy.set(rule := Rule("cut_after", statement))
            assert rule.done == 1, statement
            b.check_purged()
            b.roll_back()


@case(*TWO, long=SERVERS)
def without_an_archive_a_kill_after_the_drop_keeps_the_count(db):
    for meanwhile in "SELECT 1;", "INSERT INTO builds (id, part) VALUES (900, 100);":
        b = Builds(db)
        b.run("--irreversible", "--concurrency", "1", code=KILLED, fault="partition.dropped=kill")
        db.sql(meanwhile)
        db.drover("run", "1", "--yes")
        assert db.rows("builds", "id < 900") == b.kept
        assert db.items()["done"] == 198, (meanwhile, db.items())


@case("postgres")
def the_new_partition_equals_the_old(db):
    b = Builds(db)
    db.admin("CREATE ROLE reader;")
    db.sql("""CREATE TABLE kinds (v varchar(9) PRIMARY KEY); INSERT INTO kinds VALUES ('a'), ('old');
        ALTER TABLE builds ADD FOREIGN KEY (v) REFERENCES kinds DEFERRABLE INITIALLY DEFERRED;
        CREATE TABLE buildsrest PARTITION OF builds DEFAULT; CREATE SEQUENCE ids START 5000;
        CREATE FUNCTION assign() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN NEW.id := nextval(''ids''); RETURN NEW; END';
        CREATE TRIGGER assign BEFORE INSERT ON builds FOR EACH ROW EXECUTE FUNCTION assign();
        CREATE INDEX own ON builds100 (lower(v)); GRANT SELECT ON builds100 TO reader;
        ALTER TABLE builds100 ADD UNIQUE (id), SET (fillfactor = 70); COMMENT ON TABLE builds100 IS 'first';
        ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO reader;""")
    before = storage_of(db, 100)
    with b.stopped("partition.inspected", more=("--irreversible", "--allow-triggers")):
        b.write(OLD)
    b.check_purged()
    assert storage_of(db, 100) != before


@case("postgres")
def what_a_replacement_would_break_leaves_a_partition_to_the_batches(db):
    Builds(db)
    for make, remove, left in (
            ("CREATE VIEW v AS TABLE builds100", "DROP VIEW v", "101"),
            ("CREATE TABLE c (id int, part int, FOREIGN KEY (id, part) REFERENCES builds)", "DROP TABLE c", ""),
            ("SET client_min_messages = error; CREATE PUBLICATION b FOR TABLE builds101 WITH (publish = 'insert')",
             "DROP PUBLICATION b", "100"),
            ("CREATE TABLE rest PARTITION OF builds DEFAULT;"
             "INSERT INTO rest (id, part) SELECT generate_series(1, 300000), 7", "DROP TABLE rest", "")):
        db.sql(make)
        assert emptied(db) == left, make
        db.sql(remove)


@case("postgres")
def sub_partitions_and_the_default_partition_are_emptied_one_by_one(db):
    b = Builds(db)
    b.write("""CREATE TABLE builds105 PARTITION OF builds FOR VALUES IN (105) PARTITION BY HASH (id);
        CREATE TABLE builds105_s0 PARTITION OF builds105 FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE builds105_s1 PARTITION OF builds105 FOR VALUES WITH (MODULUS 2, REMAINDER 1);
        CREATE TABLE buildsany PARTITION OF builds DEFAULT; INSERT INTO builds (id, part, created_at)
        SELECT n, 105 + n % 2, '2020-01-01' FROM generate_series(1, 40) n;""")
    assert emptied(db) == "100 101 _s0 _s1 any"
    before = storage_of(db, "105_s0"), storage_of(db, "any")
    b.run()
    b.check_purged()
    assert not {storage_of(db, "105_s0"), storage_of(db, "any")} & set(before)
    b.roll_back()


@case("mariadb", long=INNODB)
def on_mariadb_any_trigger_leaves_a_partition_to_the_batches(db):
    Builds(db)
    db.admin("CREATE TRIGGER g BEFORE UPDATE ON builds FOR EACH ROW SET @a = 1;")
    assert emptied(db, DUE, "--allow-triggers") == ("100 101" if db.kind == "mysql" else "")


@case(*TWO)
def a_legal_hold_leaves_every_partition_to_the_batches(db):
    b = Builds(db)
    b.run(code=KILLED, fault="partition.archived=kill")
    db.drover("legal-hold", "add", "case", "--url", db.url, "--table", "builds", "--where", "id IN (4, 5)",
              "--note", "x")
    db.drover("run", "1", "--yes", code=None)
    assert db.rows("builds", columns="id") == ["2", "3", "4", "5"] and not leftovers(db)


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
