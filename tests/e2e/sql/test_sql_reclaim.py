#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long threads=src/sql/reclaim/innodb.c
"""--reclaim shrinks the files, harms no other session, leaves nothing behind, and keeps the rollback exact."""
import contextlib
import json
import os
import shutil
import signal
import sys
from pathlib import Path

import paths  # noqa: F401
from harness import DROVER, PATIENCE_S, Skipped, case, run_cases, run_drover, running, same, until
from sql_site import open_site

REFUSED = 3
MOST = "id % 5 <> 0"
LEFTOVERS = ("SELECT relname FROM pg_class WHERE relname ~ '^(pk|log|table)_[0-9]+$'"
             " UNION ALL SELECT tgname FROM pg_trigger WHERE tgname = 'repack_trigger';")


def install(db, grants=True):
    if db.kind == "postgres":
        if not shutil.which("pg_repack") or not db.rows("pg_available_extensions", "name = 'pg_repack'"):
            raise Skipped("pg_repack is not installed for this server")
        db.admin("CREATE EXTENSION IF NOT EXISTS pg_repack;" + grants * "ALTER ROLE drover SUPERUSER;")


def fill(db, table, key="PRIMARY KEY", more=""):
    db.fill(table, f"id int {key}, body text{more}", f"n, '{'x' * 1800}'", rows=1000)


def bytes_on_disk(db, table):
    if db.kind == "postgres":
        return int(db.sql(f"SELECT pg_total_relation_size('{table}');"))
    return os.path.getsize(db.folder if db.kind == "sqlite" else next(Path(db.folder).rglob(f"{table}.ibd")))


def reclaimed(db):
    return json.loads(run_drover(db.data, "report", "1", "--json").stdout)["reclaimed"]


def outcomes(db):
    return [result["outcome"] for result in reclaimed(db)]


@case("sqlite", "postgres", "mariadb", long=("mysql",))
def a_family_shrinks_and_comes_back(db):
    install(db)
    fill(db, "t")
    fill(db, "child", more=", FOREIGN KEY (id) REFERENCES t (id)")
    tables = ["t"] if db.kind == "sqlite" else ["t", "child"]
    whole, before = (db.rows("t"), db.rows("child")), sum(bytes_on_disk(db, t) for t in tables)
    db.purge("t", MOST, "--with-children", "--reclaim", batch=1000)
    after = sum(bytes_on_disk(db, t) for t in tables)
    same(outcomes(db), ["rebuilt"] * len(tables))
    assert after < before / 2, (before, after)
    assert after / 2 < sum(result["after_bytes"] for result in reclaimed(db)) <= after
    db.drover("rollback", "1", "--yes")
    same((db.rows("t"), db.rows("child")), whole)


@case("sqlite", "postgres", "mariadb", long=("mysql",))
def little_gain_is_skipped(db):
    install(db)
    fill(db, "t")
    ending = json.loads(run_drover(db.data, *db.job("t", "id < 20"), "--reclaim", "--json").stdout)
    same([result["outcome"] for result in ending["reclaimed"]], ["skipped"])


@case("sqlite", long=("postgres", "mariadb"))
def rows_without_a_key_come_back(db):
    install(db)
    fill(db, "t", key="")
    db.sql("INSERT INTO t SELECT * FROM t WHERE id < 30;")
    db.there_and_back("t", MOST, "--reclaim", "--allow-no-key", batch=1000)
    same(outcomes(db), ["failed" if db.kind == "postgres" else "rebuilt"])


@case("sqlite")
def rowids_that_a_full_text_index_needs_stay(db):
    fill(db, "t")
    db.sql("CREATE TABLE texts (body); INSERT INTO texts (rowid, body) VALUES (2, 'two'), (3, 'three');"
           " CREATE VIRTUAL TABLE words USING fts5(body, content='texts');"
           " INSERT INTO words (words) VALUES ('rebuild');")
    db.purge("t", MOST, "--reclaim", batch=1000)
    same((outcomes(db), db.rows("words", "words MATCH 'two'")), (["failed"], ["two"]))


@case("sqlite")
def rowids_that_a_saved_plan_needs_stay(db):
    fill(db, "t")
    db.sql("CREATE TABLE log (n); INSERT INTO log (rowid, n) VALUES (7, 1), (9, 2);")
    purge, job = db.job("t", MOST), Path(f"{db.folder}-job.json")
    job.write_text(json.dumps({"kind": "sql.purge", "store": db.url, "table": "log",
                               "where": "n IN (SELECT min(n) FROM log)", "allow_scan": True,
                               "accept": ["unchecked-rows:log"]}))
    db.drover("plan", job, "--save")
    db.drover(*purge, "--reclaim")
    db.drover("run", "1", "--yes")
    same(db.rows("log"), ["2"])


@case("sqlite")
def a_policy_reclaims_under_a_legal_hold(db):
    db.sql("PRAGMA journal_mode = WAL;")
    fill(db, "t")
    db.drover("legal-hold", "add", "case", "--url", db.url, "--table", "t", "--where", "id = 1", "--note", "court")
    Path(db.data, "policies.yaml").write_text(json.dumps({"policies": {"old": {
        "store": db.url, "table": "t", "where": MOST, "approve_above": 1000, "schedule": "@daily", "allow_scan": True,
        "max_items": 1000, "reclaim": True}}}))
    db.drover("policy", "run", "old")
    same((outcomes(db), len(db.rows("t")), reclaimed(db)[0]["after_bytes"]), (["rebuilt"], 201, bytes_on_disk(db, "t")))


@case("postgres")
def the_plan_checks_the_tool_and_the_privilege(db):
    fill(db, "t")
    assert "CREATE EXTENSION" in db.purge("t", MOST, "--reclaim", code=REFUSED)
    install(db, grants=False)
    assert "superuser" in db.purge("t", MOST, "--reclaim", code=REFUSED)
    assert "missing_privilege" in db.purge("t", MOST, "--reclaim", "--dry-run", "--json")
    install(db)
    assert "PATH" in run_drover(db.data, *db.job("t", MOST), "--reclaim", variables={"PATH": db.data},
                                code=REFUSED).stderr
    same(len(db.rows("t")), 1000)


@case("postgres")
def only_the_emptied_partition_is_rebuilt(db):
    install(db)
    fill(db, '"Old one"')
    fill(db, "new")
    db.sql('UPDATE new SET id = id + 1000; VACUUM FULL new; CREATE TABLE t (LIKE new INCLUDING ALL) PARTITION BY'
           ' RANGE (id); ALTER TABLE t ATTACH PARTITION "Old one" FOR VALUES FROM (1) TO (1001);'
           ' ALTER TABLE t ATTACH PARTITION new DEFAULT;')
    file, before = db.sql("SELECT pg_relation_filenode('new');"), bytes_on_disk(db, '"Old one"')
    db.purge("t", "id < 900", "--reclaim", batch=1000)
    assert bytes_on_disk(db, '"Old one"') < before / 2
    same(db.sql("SELECT pg_relation_filenode('new');"), file)


@case("mariadb", long=("postgres", "mysql"))
def an_open_transaction_wins(db):
    install(db)
    fill(db, "t")
    with db.transaction("SELECT count(*) FROM t"):
        db.purge("t", MOST, "--reclaim", batch=1000)
    same((outcomes(db), len(db.rows("t"))), (["failed"], 200))


@case(long=("mariadb",))
def innodb_is_interrupted_and_resumed(db):
    def is_rebuilding():
        return db.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'ALTER%';").strip()

    db.sql("CREATE TABLE t (id int PRIMARY KEY, a char(200), b char(200), KEY (a), KEY (b));"
           " INSERT INTO t SELECT seq, seq, seq FROM seq_1_to_150000;")
    before = bytes_on_disk(db, "t")
    for words, number in ((*db.job("t", "id < 50000"), "--reclaim"), signal.SIGINT), (("run", "1"), signal.SIGKILL):
        with running(DROVER, "--data", db.data, *words) as drover:
            until(lambda: is_rebuilding() or drover.poll() is not None)
            drover.send_signal(number)
            drover.wait(PATIENCE_S)
        assert number == signal.SIGKILL or not is_rebuilding()
    db.drover("run", "1")
    same((outcomes(db), list(Path(db.folder).rglob("#sql*"))), (["rebuilt"], []))
    assert bytes_on_disk(db, "t") < before


def child_of(pid):
    for status in Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{pid}\n" in status.read_text():
                return int(status.parent.name)
    raise AssertionError(f"process {pid} has no child")


@contextlib.contextmanager
def repacking(db):
    """Yields drover and the process id of its pg_repack, which waits for an older transaction."""
    install(db)
    fill(db, "t")
    with db.transaction("SELECT txid_current()"), \
            running(DROVER, "--data", db.data, *db.job("t", MOST), "--reclaim") as drover:
        until(lambda: "table_" in db.sql(LEFTOVERS) or drover.poll() is not None)
        yield drover, child_of(child_of(drover.pid))


def kill_both(db):
    with repacking(db) as (drover, child):
        drover.send_signal(signal.SIGSTOP)
        os.kill(child, signal.SIGKILL)
    assert "repack_trigger" in db.sql(LEFTOVERS)


@case("postgres")
def a_resume_removes_what_a_kill_has_left(db):
    kill_both(db)
    db.sql("INSERT INTO t VALUES (5000, 'new');")
    db.drover("run", "1")
    same((db.sql(LEFTOVERS).split(), outcomes(db), len(db.rows("t"))), ([], ["rebuilt"], 201))


@case("postgres")
def so_does_a_rollback(db):
    kill_both(db)
    db.drover("rollback", "1", "--yes")
    same((db.sql(LEFTOVERS).split(), len(db.rows("t"))), ([], 1000))


@case(long=("postgres",))
def a_reader_that_comes_during_the_rebuild_is_not_cancelled(db):
    with contextlib.ExitStack() as reader:
        with repacking(db) as (drover, child):
            reader.enter_context(db.transaction("SELECT count(*) FROM t"))
            drover.kill()
            until(lambda: not Path(f"/proc/{child}").exists())
    db.drover("run", "1")
    same((db.sql(LEFTOVERS).split(), outcomes(db)), ([], ["rebuilt"]))


@case("postgres")
def pg_repack_ends_with_drover(db):
    with repacking(db) as (drover, _):
        drover.kill()
        until(lambda: not db.sql(LEFTOVERS).split())


@case("postgres")
def a_rollback_interrupts_the_rebuild(db):
    with repacking(db) as (drover, _):
        db.drover("rollback", "1", "--yes")
        drover.wait(PATIENCE_S)
    same((db.sql(LEFTOVERS).split(), len(db.rows("t"))), ([], 1000))


sys.exit(run_cases(open_site))
