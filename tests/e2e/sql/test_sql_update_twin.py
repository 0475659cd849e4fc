#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""An update equals the plain statement on a twin table, and its rollback gives the original, with kills and a writer.

Tables, expressions and joins are drawn from a seed. SEED=N repeats one, and SEED=FROM-UPTO runs several."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import sys
import threading
import time

import paths  # noqa: F401
import column_types
import sql_wire
from harness import (ALL, BLOCKED, DONE, DROVER, IS_LONG, KILLED, case, must, run_cases, run_drover, same,
                     start_command, start_over)
from sql_site import open_site

ROWS, KILLS = 240, 3
TABLES = ("ours", "twin", "original")
CONDITIONS = ("@.price > 0", "@.price < 1500000", "@.n % 3 > 0", "@.a < 60", "@.a IS NULL OR @.b > 20",
              "@.region IN (1, 2, 4)", "@.label IS NULL OR @.n > 100", "@.at < '2024-03-20 01:00:00'",
              "EXISTS (SELECT 1 FROM regions e WHERE e.code = @.region AND e.factor > 2)")


def pick(site, postgres, mariadb, sqlite):
    return {"postgres": postgres, "mariadb": mariadb, "sqlite": sqlite}[site.dialect]


def connect(site):
    return contextlib.closing(sql_wire.Sqlite(site.folder, 120) if site.kind == "sqlite" else site.connect())


def keys_of(site, draw):
    """Each key maps its columns to their type, and to a function that gives the literal of row n."""
    def binary(n):
        return pick(site, r"'\x%s'", "x'%s'", "x'%s'") % (draw.randbytes(n % 3) + bytes([n, 0])).hex()

    text = "varchar(20)" + pick(site, "", f" CHARACTER SET {draw.choice(('latin1', 'utf8mb4'))}", " COLLATE NOCASE")
    instant = pick(site, "timestamptz", "timestamp(6)", "text")
    return [{"k": (pick(site, "bigint", "bigint", "integer"), lambda n: (n - 90) ** 7)},
            {"k": (text, lambda n: "'%s%d'" % (draw.choice(("a", "B", "é", "o''", " ", "%")), n))},
            {"k": ("int", lambda n: n % 4), "k2": (text, lambda n: f"'ü{n // 4}'")},
            {"k": (pick(site, "uuid", "uuid" if site.kind == "mariadb" else "char(36)", "text"),
                   lambda n: f"'{draw.getrandbits(32):08x}-0000-1000-8000-{n:012x}'")},
            {"k": (pick(site, "bytea", "varbinary(8)", "blob"), binary)},
            {"k": (instant, lambda n: f"'2024-10-27 {n % 24:02}:30:00.{n:06}'")}]


def columns_of(site, draw):
    def or_null(literal):
        return lambda n: "NULL" if draw.random() < 0.15 else literal(n)

    return {"n": ("int NOT NULL", str), "hits": ("int", lambda n: 0), "derived": ("bigint", lambda n: -10 * n - 1),
            "price": (draw.choice(("bigint", "decimal(20,2)")), lambda n: 10 * n + 1),
            "a": ("int", or_null(lambda n: draw.randrange(99))), "b": ("int", or_null(lambda n: draw.randrange(99))),
            "region": ("int", or_null(lambda n: n % 6)),
            "ratio": (pick(site, "real", "float", "real"), or_null(lambda n: draw.random())),
            "label": ("varchar(40)" + pick(site, "", f" CHARACTER SET {draw.choice(('latin1', 'utf16'))}", ""),
                      or_null(lambda n: draw.choice(("'Zoë'", "'zoe '", "''", "'O''Hara'", "'NULL'")))),
            "doc": (pick(site, "jsonb", "json", "text"), or_null(lambda n: f"""'{{"v": {n}, "ü": [1.50]}}'""")),
            "at": (pick(site, "timestamptz", "timestamp(3) NULL", "text"),
                   or_null(lambda n: f"'2024-03-{n % 28 + 1:02} {n % 24:02}:15:00.250'")),
            "day": ("date", lambda n: "NULL")}


def assignments_of(site, draw):
    """Only `price` depends on a column that the writer changes. @ stands for the table."""
    groups = [
        draw.choice((["a = b", "b = a"], ["a = coalesce(a, 0) + 50"], ["b = NULL"], ["a = a"],
                     ["b = (SELECT max(s.factor) FROM regions s WHERE s.code <= @.region)"])),
        [draw.choice(("label = upper(label)", "label = trim(label)", "label = coalesce(label, 'a, b = ''é''; --')",
                      "label = CASE WHEN n % 2 = 0 THEN NULL ELSE replace(label, 'o', 'oo') END"))],
        ["ratio = ratio / 3"], ["day = date(@.at)"],
        ["doc = " + pick(site, "jsonb_set(doc, '{v}', to_jsonb((doc ->> 'v')::int + 1))",
                         *["json_set(doc, '$.v', json_extract(doc, '$.v') + 1)"] * 2)],
        ["at = " + draw.choice(("'2025-01-01 00:30:00'", pick(site, "@.at + interval '20 days'",
                                "@.at + INTERVAL 20 DAY", "datetime(@.at, '+20 days')")))]]
    return ["price = price * 100", *(one for group in draw.sample(groups, draw.randint(1, 4)) for one in group)]


def trigger_of(site, table):
    head = f"CREATE TRIGGER {table}_derive %s UPDATE ON {table} FOR EACH ROW "
    return pick(site, "CREATE OR REPLACE FUNCTION derive() RETURNS trigger LANGUAGE plpgsql AS"
                " 'BEGIN NEW.derived = -NEW.price; RETURN NEW; END'; " + head % "BEFORE" + "EXECUTE FUNCTION derive();",
                head % "BEFORE" + "SET NEW.derived = -NEW.price;",
                head % "AFTER" + f"BEGIN UPDATE {table} SET derived = -NEW.price WHERE n = NEW.n; END;")


def create_tables(site, draw, seed):
    """Returns the expressions that show a row, beginning with `n`."""
    key = keys_of(site, draw)[seed % 6]
    columns = key | columns_of(site, draw)
    values = ", ".join("(%s)" % ", ".join(str(literal(n)) for _, literal in columns.values()) for n in range(ROWS))
    has_partitions, has_trigger, has_stamp = (draw.random() < 0.4 for _ in range(3))
    has_stamp = has_stamp and site.dialect == "mariadb"
    indexed = draw.sample(("price", "a", "region, b", "label", "at"), draw.randint(0, 3))
    lines = [*(f"{name} {kind}" for name, (kind, _) in columns.items()),
             *["stamp datetime(6) DEFAULT '2001-01-01' ON UPDATE current_timestamp(6)"] * has_stamp,
             *["total bigint GENERATED ALWAYS AS (price + a) STORED"] * draw.randint(0, 1),
             f"PRIMARY KEY ({', '.join(key)})"]
    ending = pick(site, "PARTITION BY HASH (k)", "PARTITION BY KEY (k) PARTITIONS 2", "WITHOUT ROWID") * has_partitions
    script = ["CREATE TABLE regions (code int PRIMARY KEY, factor int);"
              "INSERT INTO regions VALUES (0, 5), (1, NULL), (2, 3), (4, 7), (5, 1);"]
    for table in TABLES:
        script.append(f"CREATE TABLE {table} ({', '.join(lines)}) {ending};")
        script += [f"CREATE TABLE {table}_{i} PARTITION OF {table} FOR VALUES WITH (MODULUS 2, REMAINDER {i});"
                   for i in range(2) if has_partitions and site.kind == "postgres"]
        script += [f"CREATE INDEX {table}_i{i} ON {table} ({names});" for i, names in enumerate(("n", *indexed))]
        script.append(f"INSERT INTO {table} ({', '.join(columns)}) VALUES {values};")
        script += [trigger_of(site, table)] * has_trigger
    site.sql("\n".join(script))
    return [*(name for name in columns if name not in key), "ratio * 1e0", *["stamp > '2002-01-01'"] * has_stamp]


def draw_change(site, draw):
    """Returns the plain statement, and drover's words for it."""
    assignments, where = assignments_of(site, draw), draw.choice(CONDITIONS)
    form = draw.choice(("options", "options", "statement", "join", "rank", "average", "limit"))
    if form == "average":  # only columns that the writer leaves alone go into kept values
        assignments = ["price = price * 100", "a = a + (SELECT top FROM (SELECT max(a) AS top FROM @) d)"]
        form = draw.choice(("options", "statement"))
    if site.kind == "mysql" and "EXISTS" in where and form == "options":  # options are assigned from left to right
        assignments = [one for one in assignments if one not in ("b = a", "day = date(@.at)")]
    statement = f"UPDATE @ SET {', '.join(assignments)} WHERE {where}"
    if form == "options":
        return statement, ["update", "--table", "@", "--where", where, *(f"--set={one}" for one in assignments)]
    if form == "rank":
        ranks = "(SELECT n AS m, row_number() OVER (PARTITION BY region ORDER BY b, n) AS place FROM @) r"
        sets = "SET price = price * 100, b = r.place"
        statement = (f"UPDATE @ JOIN {ranks} ON r.m = n {sets} WHERE {where}" if site.dialect == "mariadb" else
                     f"UPDATE @ {sets} FROM {ranks} WHERE r.m = n AND ({where})")
    if form == "limit":
        first = f"WHERE {where} ORDER BY b, n LIMIT 100"
        statement = (f"UPDATE @ SET {', '.join(assignments)} " +
                     (f"WHERE n IN (SELECT n FROM @ {first})" if site.kind == "postgres" else first))
    if form == "join":
        sets, where = "SET price = o.price * 100, b = o.b + r.factor", where.replace("@", "o")
        statement = (f"UPDATE @ o {draw.choice(('', 'LEFT'))} JOIN regions r ON r.code = o.region {sets} WHERE {where}"
                     if site.dialect == "mariadb" else
                     f"UPDATE @ AS o {sets} FROM regions r WHERE r.code = o.region AND ({where})")
    return statement, ["run", statement]


@contextlib.contextmanager
def writing(site, draw, tripled):
    """The writes commute with the update, so the other two tables can get them afterwards."""
    def write():
        with connect(site) as session:
            while not is_over.wait(0.02):
                n = draw.randrange(ROWS // 2) * 2
                triples = n not in tripled and draw.random() < 0.5
                text = f"UPDATE @ SET {'price = price * 3' if triples else 'hits = hits + 1'} WHERE n = {n};"
                session.query(text.replace("@", "ours"))
                written.append(text)
                tripled.update([n] * triples)

    is_over, written = threading.Event(), []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            is_over.set()
        writer.result()
    site.sql("BEGIN; %s COMMIT;" % "".join(text.replace("@", table) for text in written for table in TABLES[1:]))


def run_and_kill(site, draw, words, progress):
    """Kills drover at a random moment soon after `progress` has changed. Returns the exit code."""
    before = progress()
    with start_command([DROVER, "--data", site.data, *words]) as process:
        while process.poll() is None and progress() == before:
            time.sleep(0.004)
        time.sleep(draw.random() * 0.015)
        process.kill()
        said = process.communicate()
    must(process.returncode in (DONE, KILLED, BLOCKED), said)
    return process.returncode


def count_updated(session):
    return int(session.query("SELECT count(*) FROM ours WHERE price % 100 = 0")[0][0])


def update_with_kills(site, draw, session, words):
    """If the writer has hidden the outcome of a batch, answers as a person would who knows the prices."""
    def archived():
        return sum(path.stat().st_size for path in pathlib.Path(site.data).glob("archive/op-1/step-*"))

    for attempt in range(2 * KILLS + 2):
        code = (run_and_kill(site, draw, words, lambda: archived() // 1500) if attempt < KILLS
                else run_drover(site.data, *words, code=(DONE, BLOCKED)).returncode)
        status = json.loads(run_drover(site.data, "status", "1", "--json", code=None).stdout)
        if status["status"] == "done":
            print(f"{site.kind}: interrupted {attempt} times")
            return status["items"]["done"]
        if code == BLOCKED:
            print(site.drover("quarantine", "list"))
            attempted = len(run_drover(site.data, "archive", "export", "1").stdout.splitlines())
            site.drover("quarantine", "retry", "1", "--outcome",
                        "committed" if count_updated(session) == attempted else "not-committed")
        words = ["run", "1", "--yes"]
    raise AssertionError("the update does not end")


def differences(found, expected):
    return [pair for pair in zip(found, expected, strict=True) if pair[0] != pair[1]][:3]


def judge(site, seed):
    draw, tripled = random.Random(seed), set()
    if site.kind != "sqlite":
        site.admin(pick(site, "ALTER DATABASE drover SET timezone = '%s';" % draw.choice(("Europe/Berlin", "Japan")),
                        "SET GLOBAL log_bin_trust_function_creators = 1, GLOBAL time_zone = '%s';"
                        % draw.choice(("+05:45", "-08:00")), None))
    shown = ", ".join(create_tables(site, draw, seed))
    statement, words = draw_change(site, draw)
    words = ["sql", *(word.replace("@", "ours") for word in words), "--url", site.url, "--yes", "--allow-scan",
             "--allow-triggers", "--allow-all", "--batch-min", 1, "--batch-max", draw.randint(3, 9)]
    print(f"{site.kind}, SEED={seed}: {statement}", flush=True)
    site.sql(statement.replace("@", "twin") + ";")
    with connect(site) as session:
        def rows(table):
            return session.query(f"SELECT {shown} FROM {table} ORDER BY n")

        with writing(site, random.Random(seed), tripled):
            done = update_with_kills(site, draw, session, words)
        same(differences(rows("ours"), rows("twin")), [], "after the update")
        same(done, count_updated(session), "rows reported")

        code = run_and_kill(site, draw, ["rollback", "1", "--yes"], lambda: count_updated(session))
        if code == KILLED:
            code = run_drover(site.data, "rollback", "1", "--yes", code=None).returncode
        kept = {int(n) for n, in session.query("SELECT n FROM ours WHERE price % 100 = 0")}
        same(code, BLOCKED if kept else DONE, "the rollback's exit code")
        same(kept - tripled, set(), "rows that were not rolled back, although the writer has left their price alone")
        same(len(run_drover(site.data, "archive", "conflicts", "1").stdout.splitlines()), len(kept), "rows listed")
        expected = [pair[n in kept] for n, pair in enumerate(zip(rows("original"), rows("twin")))]
        same(differences(rows("ours"), expected), [], "rolled back")


def generated_updates_equal_their_twins(site):
    first = ALL.index(site.kind) * 2
    bounds = os.environ.get("SEED", "0-119" if IS_LONG else f"{first}-{first + 1}").split("-")
    for seed in range(int(bounds[0]), int(bounds[-1]) + 1):
        start_over(site)
        judge(site, seed)


for engine in ALL:  # one by one, so that MySQL is never spared
    case(engine)(generated_updates_equal_their_twins)


@case("sqlite", long=ALL)
def hard_values_of_every_type_come_back(site):
    def rows(table):
        shown = pick(site, "{0}::text", "hex({0}), hex(concat({0}))", "typeof({0}), hex({0}), hex(quote({0}))")
        return site.rows(table, columns=", ".join(("id", *(shown.format(column.name) for column in columns))))

    if site.dialect == "mariadb":
        site.admin("SET GLOBAL sql_mode = 'ALLOW_INVALID_DATES';")
    columns = column_types.columns_of(site.kind)
    for table in TABLES:
        count = column_types.create(site, table, columns)
    starts = range(0, len(columns), 16)
    for turn, source in enumerate(("original", "ours")):  # values from its own table are computed once, and kept
        for at in starts:
            sets = [f"{column.name} = (SELECT o.{column.name} FROM (SELECT * FROM # LIMIT 999) o"
                    f" WHERE o.id % {count} + 1 = @.id)" for column in columns[at:at + 16]]
            if turn == 0:
                site.sql(f"UPDATE @ SET {', '.join(sets)};".replace("@", "twin").replace("#", source))
            site.drover("sql", "update", "--url", site.url, "--table", "ours", "--where", "id > 0", "--allow-all",
                        "--yes", *("--set=" + one.replace("@", "ours").replace("#", source) for one in sets))
        same(differences(rows("ours"), rows("twin")), [], f"after the updates from {source}")
        for number, _ in enumerate(starts, turn * len(starts) + 1):
            site.drover("rollback", number, "--yes")
        same(differences(rows("ours"), rows("original")), [], "after the rollbacks")


sys.exit(run_cases(open_site))
