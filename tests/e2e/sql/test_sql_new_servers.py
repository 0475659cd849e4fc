#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: newer newest
"""What only the newest servers have in their catalogs: hidden keys, vectors, and constraints that do not hold."""
import contextlib
import json
import pathlib
import re
import sys

import paths  # noqa: F401
from harness import (BLOCKED, INNODB, IS_ON_NEWER, IS_ON_NEWEST, REFUSED, SERVERS, SUPPORT, UNHEALTHY, case,
                     run_cases, run_drover, same)
from sql_site import Site, open_site
from tcp_proxy import TcpProxy

POSTGRES_18 = ["postgres"] * IS_ON_NEWER
WITH_VECTORS = ["mariadb"] * IS_ON_NEWER + ["mysql"] * IS_ON_NEWEST


def run(db, statements, *options, **expected):
    return db.drover("sql", "run", "--url", db.url, statements, "--yes", *options, **expected)


@case("mysql")
def plans_are_read_whatever_their_default_format(db):
    db.admin("SET GLOBAL explain_format = TREE;")
    db.fill("t", "id int PRIMARY KEY, v int", "n, n", rows=900)
    db.sql("CREATE INDEX by_v ON t (v);")
    plan = db.purge("t", "v < 9", "--dry-run", "--verbose")
    assert "by_v" in plan and "no index" not in plan, plan
    run(db, "DELETE FROM t WHERE id = 5")
    same(db.number("SELECT count(*) FROM t"), 899)


@case("mysql")
def a_hidden_generated_key_comes_back(db):
    db.admin("SET GLOBAL show_gipk_in_create_table_and_information_schema = OFF;"
             "SET sql_generate_invisible_primary_key = ON; CREATE TABLE t (v int);"
             "INSERT INTO t VALUES (1), (2), (2), (3);")
    db.there_and_back("t", "v < 3", columns="my_row_id, v")


def fill_vectors(db):
    from_text = "STRING_TO_VECTOR" if db.kind == "mysql" else "VEC_FromText"
    db.fill("docs", "id int PRIMARY KEY", "n", rows=300)
    db.fill("chunks", "id int PRIMARY KEY, doc int NOT NULL, e VECTOR(3), note text, "
            "FOREIGN KEY (doc) REFERENCES docs (id)",
            f"n, n, IF(n = 2, NULL, {from_text}(CONCAT('[', n, ',0.1,-2.5e-30]'))), 'x'", rows=300)
    return lambda table="chunks": db.rows(table, columns="id, HEX(e), note")


@case(*WITH_VECTORS)
def vectors_come_back_from_every_job(db):
    state = fill_vectors(db)
    whole = state()
    on_chunks = "--url", db.url, "--table", "chunks", "--where", "id < 250"
    for job in (("purge", *on_chunks), ("purge", *on_chunks, "--dest", db.url, "--into", "history"),
                ("purge", "--url", db.url, "--table", "docs", "--where", "id < 250", "--with-children"),
                ("update", *on_chunks, "--set", "e = NULL"), ("update", *on_chunks, "--set", "note = 'y'"),
                ("mask", *on_chunks, "--mask", "e=null")):
        db.drover("sql", *job, "--yes")
        assert state() != whole, job
        db.drover("rollback", "last", "--yes")
        same(state(), whole, job)


@case(*WITH_VECTORS)
def vectors_come_back_without_a_key(db):
    state = fill_vectors(db)
    db.sql("CREATE TABLE loose AS SELECT * FROM chunks; INSERT INTO loose SELECT * FROM chunks;")
    whole = state("loose")
    db.purge("loose", "id < 9", "--allow-no-key")
    db.drover("rollback", "last", "--yes")
    same(state("loose"), whole)


@case(*WITH_VECTORS)
def a_runbook_may_show_a_vector_or_fails_at_once(db):
    fill_vectors(db)
    said = run(db, "SELECT * FROM chunks WHERE id = 1; DELETE FROM chunks WHERE id = 1;", code=None)
    assert " in_ms=" not in said, said  # the log line of a retry


@case(*INNODB)
def a_table_is_resharded(db):
    db.admin("CREATE DATABASE one; CREATE DATABASE two; GRANT ALL ON one.* TO drover; GRANT ALL ON two.* TO drover;"
             "SET GLOBAL log_bin_trust_function_creators = 1;")
    vector = ", e VECTOR(1) DEFAULT (x'0000803F')" * (db.kind in WITH_VECTORS)
    nodes = [word for name in ("one", "two") for word in ("--node", f"{name}={db.url.removesuffix('drover')}{name}")]
    db.drover("table", "create", "t", "--columns", f"id BIGINT PRIMARY KEY, body TEXT{vector}", "--shards", "1",
              "--rf", "1", *nodes, "--yes")

    def rows():
        shards = db.sql("SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables "
                        "WHERE table_schema IN ('one', 'two') AND table_name REGEXP '^t_.*s[0-9]+$';").split()
        columns = "id, body" + ", HEX(e)" * bool(vector)
        return shards, sorted(row for shard in shards for row in db.rows(shard, columns=columns))

    (shard,), _ = rows()
    db.sql(f"INSERT INTO {shard} (id, body) SELECT seq, REPEAT('x', seq) FROM {db.series(90)};")
    _, whole = rows()
    db.drover("table", "reshard", "t", "--shards", "3", "--grace-period", "0s", "--yes")
    same((len(rows()[0]), rows()[1]), (3, whole))
    db.drover("table", "exec", "t", "--do", "ALTER TABLE {shard} ADD n int", "--undo", "ALTER TABLE {shard} DROP n",
              "--yes", code=REFUSED if db.kind == "mysql" else 0)


@case("mysql")
def the_first_login_after_a_restart_works_without_tls(db):
    db.fill("t", "id int PRIMARY KEY", "n")
    with contextlib.closing(TcpProxy(db.port)) as proxy:  # it withholds the offer of TLS
        db.tell("halt")
        db.tell("again")
        db.purge("t", "id = 1", url=db.url.replace(f":{db.port}/", f":{proxy.port}/"))


@case(*POSTGRES_18)
def a_not_null_that_is_not_valid_makes_no_key(db):
    db.fill("t", "code int UNIQUE, v int", "CASE WHEN n NOT IN (200, 201) THEN n END, n", rows=300)
    db.sql("ALTER TABLE t ADD CONSTRAINT has_code NOT NULL code NOT VALID;")
    db.there_and_back("t", "v < 150")
    assert "has_code" in db.purge("t", "v < 250", code=BLOCKED)  # two rows could not come back
    db.purge("t", "v < 250", "--irreversible")
    same(db.number("SELECT count(*) FROM t"), 51)


@case(*POSTGRES_18)
def a_dropped_table_comes_back_with_its_virtual_column(db):
    db.sql("CREATE SCHEMA acme; CREATE TABLE acme.t (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (id * 2));"
           "INSERT INTO acme.t VALUES (1), (2);")
    before = db.rows("acme.t")
    db.drover("tenant", "drop", "--url", db.url, "--database", "acme", "--drop-when-empty", "--yes")
    same(db.number("SELECT count(*) FROM pg_tables WHERE schemaname = 'acme'"), 0)
    db.drover("rollback", "last", "--yes")
    same(db.rows("acme.t"), before)
    same(db.rows("pg_attribute", "attname = 'twice'", "attgenerated"), ["v"])


def fill_unenforced(db):
    db.fill("users", "id int PRIMARY KEY, email text UNIQUE", "n, 'u' || n || '@example.com'", rows=9)
    db.fill("notes", "id int PRIMARY KEY, writer int REFERENCES users ON DELETE CASCADE NOT ENFORCED", "n, n", rows=12)
    db.sql("CREATE INDEX ON notes (writer);")


@case(*POSTGRES_18)
def a_key_that_is_not_enforced_keeps_and_takes_no_row(db):
    fill_unenforced(db)
    db.there_and_back("users", "id < 4")
    db.there_and_back("users", "id < 4", "--with-children")
    db.there_and_back("notes", "id > 8")  # some have no parent
    run(db, "DELETE FROM users WHERE id = 1")
    same((len(db.rows("users")), len(db.rows("notes"))), (8, 12))


@case(*POSTGRES_18)
def a_key_that_is_not_enforced_still_leads_a_hold(db):
    fill_unenforced(db)
    db.drover("legal-hold", "add", "user", "--url", db.url, "--table", "users", "--where", "id = 1", "--note", "r")
    db.drover("legal-hold", "add", "note", "--url", db.url, "--table", "notes", "--where", "id = 2", "--note", "r")
    for table in "notes", "users":
        db.drover("sql", "purge", "--url", db.url, "--table", table, "--where", "id < 4", "--yes")
        same(db.rows(table, "id < 4", "id"), ["1", "2"])


@case(*POSTGRES_18)
def a_key_that_is_not_enforced_still_leads_an_erasure(db):
    fill_unenforced(db)
    assert "notes.writer" in db.drover("subject", "map", "--url", db.url)
    people = pathlib.Path(db.folder + "-map.json")

    def erase(links, **expected):
        people.write_text(json.dumps({
            "version": 3, "identities": ["email"], "stores": {"shop": db.url}, "links": {"shop": links},
            "places": {"users": {"store": "shop", "people": True, "find": {"email": "email"}, "action": "delete"}}}))
        db.drover("subject", "review", "--map", people, "--yes", code=None)
        return db.drover("subject", "erase", "--map", people, "email=u1@example.com", "--yes", **expected)

    assert "notes.writer" in erase([], code=UNHEALTHY)
    erase([{"owner": "notes.writer"}])
    same((db.rows("users", "id = 1"), db.rows("notes", "id = 1")), ([], []))
    db.drover("rollback", "last", "--yes")
    same((len(db.rows("users")), len(db.rows("notes"))), (9, 12))


def connect(db):
    config = pathlib.Path(db.folder + "-config.json")
    config.write_text(json.dumps({"stores": {"shop": {"url": db.url}}}))
    return json.loads(run_drover(db.data, "stores", "--connect", "--json", "--config", config).stdout)["stores"][0]


@case(*SERVERS)
def a_tested_server_gets_no_remark(db):
    assert "untested" not in connect(db)


@case("mariadb")
def a_newer_server_gets_a_remark_that_agrees_with_the_manual(db):
    with contextlib.closing(Site("mariadb", db.folder + "-newer", ("--version=12.0.3-MariaDB",))) as newer:
        same(connect(newer)["untested"], {"product": "MariaDB", "version": "12.0.3", "newest_tested": "11.8"})
    manual = (SUPPORT.parents[1] / "docs/operating/install.md").read_text()
    tested = re.findall(r'\{"(\w+)", "([\d.]+)"\}', (SUPPORT.parents[1] / "src/store/tested.c").read_text())
    assert len(tested) > 5
    for product, version in tested:
        assert re.search(rf"^\| {product} \|[^|]*\b{re.escape(version)} \|", manual, re.M), product


sys.exit(run_cases(open_site))
