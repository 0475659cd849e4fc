#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""`sql run` leaves the tables as the plain statements leave their twins, and its rollback restores them.

In the statements, ~ stands for the prefix of either set of tables. SEED=N chooses other joins.
"""
import json
import os
import pathlib
import random
import signal
import subprocess
import sys

import paths  # noqa: F401
from harness import BLOCKED, DROVER, IS_LONG, KILLED, ask, case, run_cases, serving, start_over, wait_for
from sql_site import open_site

ENGINES = ("sqlite", "postgres", "mariadb", "mysql")
TABLES = {
    "users": ("id int PRIMARY KEY, region varchar(9), level int", "n, nullif(n % 4, 0), n % 5", 20),
    "orders": ("id int PRIMARY KEY, uid int, area varchar(9), price int DEFAULT 7", "n, nullif(n % 25, 0), 'x', n", 60),
    "tags": ("tid int PRIMARY KEY, uid int, weight int", "n, n % 10, n % 10 * 2", 30),
}
COMMON = (
    "WITH low AS (SELECT id FROM ~users WHERE level < 2) DELETE FROM ~orders WHERE uid IN (SELECT id FROM low)",
    "DELETE FROM ~orders AS o WHERE EXISTS (SELECT 1 FROM ~users o WHERE o.id = uid AND o.level = 1) AND o.id > 9",
)
STANDARD = COMMON + (
    "DELETE FROM ~orders AS o WHERE o.id > (SELECT min(~orders.id) FROM ~orders WHERE ~orders.uid = o.uid)",
    'UPDATE ~ORDERS AS "o" SET "area" = "region" FROM ~users u WHERE u.id = O.uid AND "level" > 1',
    "UPDATE ~users SET level = s.n FROM (SELECT uid, sum(price) n FROM ~orders GROUP BY uid) s WHERE s.uid = id",
    "UPDATE ~orders AS o SET (area, price) = (SELECT region, level FROM ~users u WHERE u.id = o.uid) WHERE id < 40",
    "UPDATE ~orders AS o SET price = ~orders.uid FROM ~orders WHERE ~orders.id = o.id + 1",
    "WITH v(k, a) AS (VALUES (1, 'a;'), (2, 'b')) UPDATE ~orders SET area = v.a FROM v WHERE v.k = uid",
)
MYSQL = (
    "DELETE a FROM ~orders a JOIN ~orders b ON a.uid = b.uid AND a.id > b.id",
    "DELETE o.* FROM ~orders o LEFT JOIN ~users u ON u.id = o.uid WHERE u.id IS NULL # orphans",
    "UPDATE ~orders a JOIN ~orders b ON b.id = a.id + 1 SET a.price = b.uid",
    "DELETE FROM o USING ~users u, ~orders AS o WHERE u.id = o.uid AND level = 1",
    'UPDATE `~orders` o JOIN ~users u ON u.id = o.uid SET o.uid = u.level, price = u.id, `area` = "price"',
    "UPDATE ~orders LEFT JOIN ~tags USING (uid) SET price = coalesce(weight, uid), area = DEFAULT WHERE id > 3",
    "UPDATE ~users u JOIN (SELECT uid, sum(price) n FROM ~orders GROUP BY uid) s ON s.uid = u.id SET u.level = s.n",
    "UPDATE ~orders o SET o.price = o.price + 1, area = price WHERE o.id < 30",
    "UPDATE ~orders o JOIN ~users u ON u.id = uid SET area = region, price = level WHERE area <> region OR price < 9",
)
FORMS = {"sqlite": STANDARD, "mariadb": MYSQL, "mysql": MYSQL + COMMON, "postgres": (
    "DELETE FROM ONLY public.~orders a USING ~orders b WHERE a.uid = b.uid AND a.id > b.id",
    "UPDATE ~orders o SET area = v.a, price = DEFAULT, uid = '3' FROM (VALUES (1, $$a';$$), (2, NULL)) AS v(k, a)"
    " WHERE o.uid = v.k AND o.area IS DISTINCT FROM v.a AND o.id <> ALL (ARRAY[1, 2]) AND '{\"a\": 1}'::jsonb ? 'a'",
) + STANDARD}


def create(site, prefix):
    site.sql("".join(
        f"DROP TABLE IF EXISTS {prefix}{name}; CREATE TABLE {prefix}{name} ({columns}); INSERT INTO {prefix}{name}"
        f" WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {rows}) SELECT {values} FROM s;"
        for name, (columns, values, rows) in TABLES.items()))
    return site.sql(dump(prefix))


def dump(prefix=""):
    return "".join(f"SELECT * FROM {prefix}{name} ORDER BY 1;" for name in TABLES)


def run(site, *words, **expected):
    return site.drover("sql", "run", "--url", site.url, "--yes", "--allow-scan", "--batch-max", "16", *words,
                       **expected)


def on_twin(site, sql):
    return site.sql(f"BEGIN; {sql.replace('~', 'twin_')}\n; {dump('twin_')} ROLLBACK;")


@case(*ENGINES)
def a_repeated_rollback_leaves_no_value_from_the_middle_of_a_file(site):
    """The last statement gives a column its first value again. A hold makes the rollback need a second run."""
    before = create(site, "")
    run(site, "UPDATE orders SET area = 'y', price = 0 WHERE id <= 5; DELETE FROM orders WHERE id = 9;"
              "UPDATE orders SET area = 'x' WHERE id <= 5;")
    site.drover("legal-hold", "add", "case", "--url", site.url, "--table", "orders", "--where", "id = 1", "--note", "x")
    site.drover("rollback", "1", "--yes", code=BLOCKED)
    assert site.sql(dump()) != before
    site.drover("legal-hold", "release", "case", "--yes")
    for _ in 1, 2:
        site.drover("rollback", "1", "--yes")
        assert site.sql(dump()) == before


def generate(site, dice):
    o = dice.choice(("o", "~orders", "~users"))
    target = "~orders" if o == "~orders" else f"~orders AS {o}"
    partner, on, value = dice.choice((
        ("~users p", f"p.id = {o}.uid", "level"), ("~tags p", f"{o}.uid = p.uid", "p.weight"),
        ("(SELECT uid, max(tid) AS top FROM ~tags GROUP BY uid) p", f"p.uid = {o}.uid", "top")))
    terms = (f"{o}.id BETWEEN 5 AND 50", f"({value} > 2 OR price < 9)", f"coalesce({value}, 0) <> 4",
             f"CASE WHEN price > 3 AND {value} > 0 THEN 1 END = 1", "area = 'x' /* ; */")
    where = " AND ".join((*dice.sample(terms, 2), "price <> 2"))
    change = dice.choice((f"price = price * 10 + {value}", f"area = NULL, price = {value}", f"price = -{o}.id"))
    deletes = site.kind != "sqlite" and dice.random() < 0.4
    if site.dialect != "mariadb":
        head = f"DELETE FROM {target} USING" if deletes else f"UPDATE {target} SET {change} FROM"
        return f"{head} {partner} WHERE {on} AND {where}"
    join = dice.choice((" JOIN ", " LEFT OUTER JOIN ")).join(dice.sample((target, partner), 2)) + f" ON {on}"
    return (f"DELETE {o} FROM {join}" if deletes else f"UPDATE {join} SET {change}") + f" WHERE {where}"


@case(*ENGINES)
def tables_equal_their_twins(site):
    seed = int(os.environ.get("SEED", 1))
    dice = random.Random(f"{seed} {site.kind}")
    if site.kind != "sqlite":
        site.admin("ALTER DATABASE drover SET timezone = 'Japan';" if site.kind == "postgres" else
                   "SET GLOBAL time_zone = '+05:45';")
    create(site, "twin_")
    before = create(site, "")
    forms = FORMS[site.kind][:None if IS_LONG else 4]
    for sql in (*forms, *(generate(site, dice) for _ in range(40 if IS_LONG else 1))):
        said = run(site, sql.replace("~", ""))
        assert before != site.sql(dump()) == on_twin(site, sql), (seed, sql, said)
        site.drover("rollback", "last", "--yes")
        assert site.sql(dump()) == before, (seed, sql)
    said = run(site, "UPDATE orders o, tags t SET price = tid WHERE t.uid = o.uid" if site.dialect == "mariadb" else
               "UPDATE orders AS o SET price = tid FROM tags t WHERE t.uid = o.uid", code=3)
    assert "several partners" in said and site.sql(dump()) == before


@case("sqlite", long=ENGINES)
def a_file_is_one_operation(site):
    sql = ("-- it's a fix\r\nUPDATE ~orders SET price = price * 100 WHERE id < 40;\r\n"
           "UPDATE ~orders SET price = price + 1, area = 'a \nb' WHERE price > 1000;\r\n"
           "DELETE FROM ~orders WHERE price > 3000")
    path = pathlib.Path(site.folder + ".sql")
    path.write_text(f"BEGIN;\r\n{sql.replace('~', '')};\r\nCOMMIT;", encoding="utf-8-sig")
    create(site, "twin_")
    before = create(site, "")
    run(site, "--file", str(path), fault="child.stored@2=kill", code=KILLED)
    site.drover("run", "1", "--yes")
    after = site.sql(dump())
    assert after == on_twin(site, sql)
    assert json.loads(site.drover("rollback", "1", "--dry-run", "--json"))["items"]["conflicts"] == 0
    assert site.sql(dump()) == after
    for _ in range(2):
        site.drover("rollback", "last", "--yes")
        assert site.sql(dump()) == before


@case("sqlite", long=ENGINES)
def a_delete_never_leaves_parents(site):
    site.fill("p", "id int PRIMARY KEY", "n", rows=9)
    site.fill("c", "id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE", "n, n", rows=4)
    assert "--with-children" in run(site, "DELETE FROM p WHERE id > 2", code=3)
    for words in (("DELETE FROM p WHERE id < 3", "--with-children"),
                  ("DELETE FROM c WHERE p < 3; DELETE FROM p WHERE id < 3",)):
        run(site, *words)
        assert (len(site.rows("p")), len(site.rows("c"))) == (7, 2)
        site.drover("rollback", "last", "--yes")
        assert (len(site.rows("p")), len(site.rows("c"))) == (9, 4)


@case("sqlite")
def a_later_failure_stops_the_file(site):
    site.fill("t", "id int PRIMARY KEY, n int CHECK (n < 100)", "n, n", rows=9)
    before = site.rows("t")
    run(site, "UPDATE t SET n = 99 WHERE id = 1;\nUPDATE t SET n = n + 1 WHERE id = 1;\nDELETE FROM t WHERE id = 2",
        code=9)
    assert site.rows("t", "id < 3", "n") == ["2", "99"]
    site.drover("rollback", "last", "--yes")
    assert site.rows("t") == before


@case("sqlite")
def every_statement_is_checked_first(site):
    before = create(site, "")
    site.sql("CREATE TABLE drover_own (id int PRIMARY KEY);")
    for sql, code in (("DROP TABLE tags", 4), ("DELETE FROM tags", 3), ("DELETE FROM orders WHERE nope = 1", 4),
                      ("UPDATE orders SET id = -id WHERE id = 5", 3), ("DELETE FROM drover_own WHERE id = 1", 3),
                      ("DELETE FROM tags WHERE tid > 1 /* AND", 4), ("BEGIN", 4)):
        assert "line 2" in run(site, f"DELETE FROM orders WHERE id = 1;\n{sql}", code=code), sql
    assert site.sql(dump()) == before
    job = pathlib.Path(site.folder + ".json")
    job.write_text(json.dumps({"kind": "sql.run", "store": site.url, "sql": "DELETE FROM tags",
                               "whole_collection": True}))
    site.drover("run", str(job), "--yes")
    assert site.rows("tags") == []


@case("sqlite", long=ENGINES)
def a_daemon_runs_statements_under_its_guards(site):
    create(site, "")
    config = pathlib.Path(site.folder + ".json")
    config.write_text(json.dumps({"stores": {"shop": site.url}, "protect": ["users"]}))
    config.chmod(0o600)
    site.drover("legal-hold", "add", "h", "--url", site.url, "--table", "tags", "--where", "tid = 2", "--note", "x")
    with serving("--data", site.data, "--config", str(config)) as daemon:
        command = ("--server", daemon.url, "sql", "run", "--url", "shop", "--yes", "--allow-scan")
        for sql in ("", "DELETE FROM tags WHERE tid = 1;"):
            site.drover(*command, sql + "DELETE FROM users WHERE id = 1", code=3)
        site.drover(*command, "UPDATE tags SET uid = 0 WHERE tid < 4; DELETE FROM tags WHERE tid > 1")
    assert site.rows("tags", columns="uid") == ["0", "2"]


def fill(site, rows=9):
    for name in "tuv":
        site.fill(name, "id int PRIMARY KEY, n int", "n, 1", rows=rows)


def counts(site, where="n = 100"):
    return [len(site.rows(name, where)) for name in "tuv"]


def scale(*tables):
    return "".join(f"UPDATE {name} SET n = n * 100 WHERE id > 1;" for name in tables)


@case("sqlite")
def the_archives_of_all_statements_expire_with_the_file(site):
    for fault in "", "archive.expired@1=kill", "archive.expired@3=kill":
        start_over(site)
        fill(site)
        run(site, scale(*"tuv"))
        if fault:
            site.drover("archive", "expire", "1", "--yes", fault=fault, code=KILLED)
        site.drover("archive", "expire", "1", "--yes")
        assert not list(pathlib.Path(site.data).glob("archive/op-*")), fault


@case("sqlite", long=ENGINES)
def an_unfinished_file_is_not_repeated(site):
    fill(site)
    run(site, "-- a = b\n" + scale(*"tu"), fault="child.stored@2=kill", code=KILLED)
    for tables in ("tu", "t", "u", "vt"):
        assert "drover run 1" in run(site, scale(*tables), code=3)
    run(site, "--\n" + scale("v"), fault="erase.after@1=kill", code=KILLED)
    site.drover("run", "1", "--yes")
    assert "drover run 4" in run(site, scale(*"tv"), code=3)
    site.drover("run", "4", "--yes")
    site.drover("rollback", "4", "--to-step", "5", "--yes", code=3)
    assert counts(site) == [8, 8, 8]
    for words in (("archive", "show"), ("archive", "export"), ("restore", "--yes")):
        site.drover(*words, "3")
    assert counts(site) == [8, 0, 8]


@case("sqlite")
def every_ending_names_the_exact_way_on(site):
    fill(site, rows=40)
    assert "drover run 1" in run(site, scale("v"), "--run-time", "1s", "--rate", "4", "--accept", "repeated-changes:v")
    site.drover("tune", "1", "--rate", "0")
    wait_for("the rest", lambda: "is done" in site.drover("run", "1", "--yes"))
    run(site, scale(*"tu"), "--rate", "4", fault="child.stored@1=kill", code=KILLED)
    for end in (lambda p: p.send_signal(signal.SIGINT), lambda p: site.drover("stop", "2")):
        before = counts(site)
        with subprocess.Popen([DROVER, "--data", site.data, "run", "2"], stderr=subprocess.PIPE, text=True) as process:
            wait_for("a batch", lambda: counts(site) != before)
            end(process)
            assert "drover run 2" in process.communicate()[1]
    site.drover("tune", "2", "--rate", "0")
    site.drover("run", "2", "--yes")
    assert counts(site) == [39, 39, 39]


@case("sqlite", "mariadb", long=ENGINES)
def only_a_replacement_of_texts_needs_no_where(site):
    site.fill("posts", "id int PRIMARY KEY, body varchar(40), title varchar(40)", "n, 'see old', 'old'", rows=9)
    for values in ("body = 'new'", "body = replace(title, 'old', 'new')", "body = upper(replace(body, 'old', 'new'))",
                   "body = replace(body, 'old', 'new'), title = NULL", "body = replace(body, 'old', title)",
                   "body = replace(body, body, 'new')"):
        assert "--allow-all" in run(site, f"UPDATE posts SET {values}", code=3), values
    run(site, "UPDATE posts SET body = REPLACE(replace(body, 'old', 'new'), 'see', 'a'),"
        " title = replace(title, 'o', '')")
    assert len(site.rows("posts", "body = 'a new' AND title = 'ld'")) == 9


@case("sqlite", "postgres", long=ENGINES)
def a_recount_needs_no_where(site):
    site.fill("topics", "id int PRIMARY KEY, replies int, last int", "n, 7, 7", rows=9)
    site.fill("answers", "id int PRIMARY KEY, topic int", "n, n % 3 + 1", rows=6)
    for query in ("max(id) FROM answers WHERE topic = topics.id", "count(*) FROM answers",
                  "count(*) FROM answers WHERE topic = id", "count(*) FROM answers WHERE topics.id = topics.id",
                  "count(*) FROM answers WHERE topic = topics.id OR 1 = 1",
                  "count(*) FROM answers WHERE topic = topics.id GROUP BY topic"):
        assert "--allow-all" in run(site, f"UPDATE topics SET replies = (SELECT {query})", code=3), query
    if site.dialect != "mariadb":
        both = "UPDATE topics SET (replies, last) = (SELECT count(*), max(id) FROM answers WHERE topic = topics.id)"
        assert "--allow-all" in run(site, both, code=3)
    run(site, "UPDATE topics SET replies = (SELECT count(*) FROM answers WHERE id > 0 AND topic = topics.id)")
    assert sorted(site.rows("topics", columns="replies")) == ["0"] * 6 + ["2"] * 3


@case("sqlite")
def limits_hold_for_the_whole_file(site):
    fill(site)
    sql = "".join(f"UPDATE t SET n = n + 1 WHERE n = {n} AND id < 5;" for n in (1, 2, 3))
    assert "4 rows" in run(site, sql, "--max-items", "3", code=3)
    said = run(site, sql, "--max-items", "5", code=8)
    assert "drover run 1" in said and "counts" in said
    for limit, code, before in ((8, 8, 5), (12, 0, 8)):
        assert site.rows("t", columns="sum(n - 1)") == [str(before)]
        site.drover("tune", "1", "--max-items", str(limit))
        site.drover("run", "1", "--yes", code=code)
    assert site.rows("t", "id < 5", "n") == ["4"] * 4
    run(site, "DELETE FROM u WHERE id < 5; DELETE FROM u WHERE id > 2", "--irreversible", code=9)
    assert len(site.rows("u")) == 5


@case("sqlite", long=ENGINES)
def only_an_update_of_the_foreign_key_frees_parents(site):
    site.fill("g", "id int PRIMARY KEY", "n", rows=9)
    site.fill("k", "id int PRIMARY KEY, n int, gid int, FOREIGN KEY (gid) REFERENCES g (id)", "n, 0, n", rows=4)
    sql = "UPDATE k SET n = gid WHERE id < 3; DELETE FROM g WHERE id < 3"
    assert "--with-children" in run(site, sql, code=3) and site.rows("k", "n > 0") == []
    run(site, "UPDATE k SET GID = NULL WHERE id < 3;" + sql)
    assert len(site.rows("g")) == 7


@case("sqlite", long=ENGINES)
def a_row_without_its_partner_stays(site):
    fill(site, rows=40)
    is_mysql = site.dialect == "mariadb"
    sql = "UPDATE t, ({}) x SET t.n = x.n + 99" if is_mysql else "UPDATE t SET n = x.n + 99 FROM ({}) x"
    sql += " WHERE x.id = t.id"
    run(site, sql.format("SELECT * FROM u WHERE id > 0"), fault="erase.after@1=kill", code=KILLED)
    site.sql("DELETE FROM u WHERE id = 35;")
    site.drover("run", "1", "--yes")
    assert (counts(site)[0], site.rows("t", "id = 35", "n")) == (39, ["1"])


@case("sqlite")
def consent_roles_and_encryption_apply(site):
    site.fill("t", "id int PRIMARY KEY, n text", "n, 'hidden-value'", rows=9)
    before = site.rows("t")
    key, tokens = (pathlib.Path(site.folder + end) for end in (".key", ".tokens"))
    tokens.write_text("".join(f"{role}:{role}:{role}-0123456789abcdef\n" for role in ("read", "operate", "admin")))
    tokens.chmod(0o600)
    site.drover("key", "create", key)
    update, delete = "UPDATE t SET n = 'x' WHERE id = 1;", "DELETE FROM t WHERE id = 2;"
    with serving("--data", site.data, "--tokens", str(tokens)) as daemon:
        def post(path, role, **job):
            job["store"] = site.url
            status, text = ask(daemon.port, "POST", path, {"job": job} if path == "/plans" else job,
                               {"Authorization": f"Bearer {role}-0123456789abcdef"})
            assert "hidden-value" not in text
            return status

        for job in ({"kind": "sql.purge", "table": "t", "where": "id = 2"},
                    {"kind": "sql.run", "sql": delete}, {"kind": "sql.run", "sql": delete * 2}):
            got = [post("/operations", "read", **job), post("/operations", "operate", **job, irreversible=True),
                   post("/plans", "admin", **job)]
            assert got == [403, 403, 200], (job, got)
        assert [post("/plans", "admin", kind="sql.run", sql=update * n) for n in (1, 2)] == [200, 200]
    policies = pathlib.Path(site.folder + ".yaml")  # statements offer no way around a policy's approval
    policy = {"schedule": "0 3 * * *", "kind": "sql.run", "store": site.url, "sql": delete}
    policies.write_text(json.dumps({"policies": {"p": policy}}))
    assert "kind" in site.drover("policy", "run", "p", "--policies", policies, "--yes", code=4)
    for sql in (delete, delete * 2):
        assert "--yes" in site.drover("sql", "run", "--url", site.url, sql, "--irreversible", code=3)
    assert site.rows("t") == before
    run(site, update + delete)
    assert not any(b"hidden-value" in f.read_bytes() for f in pathlib.Path(site.data).rglob("*") if f.is_file())
    moved = key.rename(site.folder + ".moved")
    for part in "23":
        assert "--key-file" in site.drover("archive", "show", part, code=3)
    site.drover("rollback", "last", "--yes", "--key-file", moved)
    assert site.rows("t") == before


sys.exit(run_cases(open_site))
