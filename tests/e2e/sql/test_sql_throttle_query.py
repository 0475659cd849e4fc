#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""--throttle-query makes one operation wait, and can change nothing. --max-delay reaches the tuning."""
import contextlib
import json
import pathlib
import sqlite3
import sys

import paths  # noqa: F401
from harness import IS_LONG, POOLS, ask, case, run_cases, serving, wait_for
from sql_site import open_site

ENGINES = ("sqlite", "postgres", "mariadb")
QUERY = "SELECT n FROM brake"
INPUT = 4


def create(site):
    site.fill("t", "id int PRIMARY KEY, n int", "n, 0", rows=20)
    site.sql("CREATE TABLE brake (n decimal(4, 1)); INSERT INTO brake VALUES (0), (0.5), (NULL);")


@contextlib.contextmanager
def daemon(site):
    """Yields a function that sends a request, checks its status and returns the answer."""
    tokens = pathlib.Path(site.folder + ".tokens")
    tokens.write_text("".join(f"{role}:{role}:{role}-0123456789abcdef\n" for role in ("operate", "admin")))
    tokens.chmod(0o600)
    with serving("--data", site.data, "--tokens", str(tokens)) as process:
        def call(path, body=None, role="admin", status=(200, 201, 202), **headers):
            got, text = ask(process.port, "GET" if body is None else "POST", "/operations" + path, body,
                            {"Authorization": f"Bearer {role}-0123456789abcdef", **headers})
            assert got in status, (body, got, text)
            return json.loads(text)
        yield call


def purge(site, where="id < 5", **tuning):
    return {"kind": "sql.purge", "store": site.url, "table": "t", "where": where, "allow_scan": True, "tuning": tuning}


def reaches(call, text, field="waiting", op=1):
    wait_for(text, lambda: text in (call(f"/{op}").get(field) or ""))


@case(*ENGINES, long=("mysql", *POOLS))
def only_its_own_operation_waits(site):
    create(site)
    odd = {"sqlite": "SELECT '?;' LIKE '%;'", "postgres": """SELECT '{"%s;": 1}'::jsonb ? '%s;'""",
           "mariadb": 'SELECT "?;" LIKE "%;" FROM `brake`'}[site.dialect]
    with daemon(site) as call:
        call("", purge(site, throttle_query=QUERY))
        reaches(call, "returned 0.5")
        assert '"brake": "throttle_query"' in json.dumps(call("/1"))
        call("", purge(site, "id > 18", throttle_query=QUERY + " WHERE n > 9"))
        reaches(call, "done", "status", op=2)
        site.sql("ALTER TABLE brake RENAME TO gone;")
        reaches(call, "failed")
        site.sql("ALTER TABLE gone RENAME TO brake;")
        call("/1/tune", {"throttle_query": f"/* on */ {odd}; -- why?"})
        reaches(call, "returned 1")
        assert len(site.rows("t")) == 18
        call("/1/tune", {"throttle_query": QUERY})
        site.sql("UPDATE brake SET n = -n;")
        reaches(call, "done", "status")
        assert len(site.rows("t")) == 14
        site.sql("UPDATE brake SET n = 1;")
        call("/1/rollback", {})
        wait_for("the rollback", lambda: len(site.rows("t")) == 18)


@case(*ENGINES, long=("mysql", *POOLS))
def the_plan_refuses_a_wrong_query(site):
    create(site)
    writing = "WITH a AS (SELECT 1) DELETE FROM t" if site.kind == "sqlite" else QUERY + " FOR UPDATE"
    slow = "SELECT max(a.id + j.id) FROM " + ", ".join(f"t {name}" for name in "abcdefghij")
    wrong = ["SELECT 0; DELETE FROM t", "SELECT 'on'", "SELECT 0, 1", writing,
             f"""SELECT length("\\"") INTO OUTFILE '{site.folder}-written'"""]
    for query in wrong + [slow, "DELETE FROM t", "SELECT 0 INTO u", "SELECT ?", "SELECT x", " "] * IS_LONG:
        assert "throttle query" in site.purge("t", "id < 5", "--throttle-query", query, code=INPUT), query
    assert len(site.rows("t")) == 20


@case("postgres", "mariadb", long=("mysql",))
def it_runs_in_the_zone_of_a_new_session(site):
    create(site)
    enter, leave, hours = {
        "postgres": ("ALTER ROLE ALL SET TimeZone = 'Asia/Tokyo'", "ALTER ROLE ALL RESET TimeZone",
                     "extract(timezone_hour FROM now())"),
        "mariadb": ("SET GLOBAL time_zone = '+09:00'", "SET GLOBAL time_zone = DEFAULT",
                    "timestampdiff(HOUR, utc_timestamp(), now())")}[site.dialect]
    site.admin(enter)
    try:
        site.purge("t", "id < 5", "--throttle-query", f"SELECT CASE {hours} WHEN 9 THEN '0' ELSE 'wrong' END")
    finally:
        site.admin(leave)
    assert len(site.rows("t")) == 16


@case("sqlite", long=ENGINES)
def children_wait_until_an_admin_removes_it(site):
    create(site)
    site.fill("c", "id int PRIMARY KEY, t int NOT NULL, FOREIGN KEY (t) REFERENCES t (id)", "n, n", rows=9)
    job = {"kind": "sql.run", "store": site.url, "tuning": {"throttle_query": QUERY}, "with_children": True,
           "allow_scan": True, "sql": "DELETE FROM t WHERE id < 5; UPDATE t SET n = 1 WHERE id = 9"}
    with daemon(site) as call:
        for role, status in (("operate", [403]), ("admin", [201, 202]), ("operate", [403])):
            call("", job, role, status, **{"Idempotency-Key": "k"})
        reaches(call, "returned 0.5")
        assert "returned 0.5; drover tune 1 " in site.drover("explain", "1")
        call("/1/tune", {"throttle_query": ""}, "operate", [403])
        call("/1/tune", {"throttle_query": "SELECT x"}, status=[400])
        tuning = call("/1/tune", {"max_delay_ms": "1s"}, "operate")
        assert (tuning["max_delay_ms"], tuning["throttle_query"], len(site.rows("c"))) == (1000, QUERY, 9)
        for misspelt in (purge(site, max_delay="10ms"), purge(site) | {"max_delay": "10ms"}):
            assert '"max_delay_ms"' in str(call("", misspelt, status=[400]))
        place = {"store": "s", "find": {"n": "name"}, "options": {"tuning": job["tuning"]}}
        erasure = {"kind": "subject.erase", "people": [{"name": "1"}],
                   "map": {"version": 3, "identities": ["name"], "stores": {"s": site.url}, "places": {"t": place}}}
        assert "throttle query" in str(call("", erasure, "operate", [400]))
        site.drover("tune", "1", "--throttle-query", "")
        reaches(call, "done", "status")
    assert (len(site.rows("c")), site.rows("t", "n = 1", "id")) == (5, ["9"])


@case("sqlite")
def a_throttled_rollback_waits_and_encryption_hides_the_error(site):
    create(site)
    site.drover("key", "create", site.folder + ".key")
    with daemon(site) as call:
        call("", purge(site, throttle_rollback=True))
        reaches(call, "done", "status")
        call("/1/tune", {"throttle_query": QUERY})
        site.sql("DROP TABLE brake;")
        call("/1/rollback", {})
        reaches(call, "failed")
        assert "brake" not in call("/1")["waiting"] and len(site.rows("t")) == 16
        call("/1/tune", {"throttle_query": ""})
        wait_for("the rollback", lambda: len(site.rows("t")) == 20)


@case(long=("postgres", "mariadb"))
def it_is_asked_between_the_batches_of_a_partition(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id)" + {
        "postgres": "; CREATE TABLE a PARTITION OF t FOR VALUES FROM (0) TO (30);"
                    "CREATE TABLE b PARTITION OF t FOR VALUES FROM (30) TO (99);",
        "mariadb": " (PARTITION a VALUES LESS THAN (30), PARTITION b VALUES LESS THAN (99));"}[site.dialect])
    site.sql(f"INSERT INTO t VALUES {', '.join(f'({n})' for n in range(70))};")
    site.there_and_back("t", "id < 50", "--rate", "15", "--throttle-query", "SELECT count(*) = 0 FROM t", batch=5)


@case("sqlite")
def every_node_of_a_sharded_table_is_asked(site):
    def run(path, sql):
        with contextlib.closing(sqlite3.connect(path)) as node:
            node.executescript(sql)

    nodes = [f"{site.folder}-node{n}" for n in range(2)]
    for n, node in enumerate(nodes):
        run(node, f"CREATE TABLE brake AS SELECT {n * 7} AS n")
    site.drover("table", "create", "t", "--columns", "id INTEGER PRIMARY KEY", "--shards", "2", "--rf", "1",
                "--node", f"sqlite:{nodes[0]}", "--node", f"sqlite:{nodes[1]}", "--yes")
    assert "throttle query" in site.drover("tune", "1", "--throttle-query", QUERY, code=INPUT)
    for key in (1, 9):
        place, = json.loads(site.drover("--json", "table", "route", "t", str(key)))
        run(place["holders"][0].removeprefix("sqlite:"), f"INSERT INTO {place['table']} VALUES ({key})")
    with daemon(site) as call:
        call("", purge(site, throttle_query=QUERY) | {"store": "catalog:tables"})
        reaches(call, "returned 7", op=2)
        assert call("/2")["items"]["done"] == 0
        site.drover("tune", "2", "--throttle-query", "SELECT n > 7 FROM brake")
        reaches(call, "done", "status", op=2)


@case("sqlite")
def a_run_time_that_passes_in_waiting_names_the_query(site):
    create(site)
    said = site.purge("t", "id < 5", "--throttle-query", QUERY, "--dry-run")
    assert any(line.startswith("time:") and "throttle" in line for line in said.splitlines()), said
    site.purge("t", "id < 5", "--throttle-query", QUERY, "--run-time", "2s", code=None)
    assert "returned 0.5" in site.drover("explain", "1")


sys.exit(run_cases(open_site))
