#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
""""older_than" and "keep_newest" on the SQL engines: test_sql_ages.py BUILD [--long] [NAME...]

Each row's fate is known from how it was made. No row lies within half an hour of a cutoff."""
import datetime
import json
import os
import random
import shutil
import sys
import zoneinfo

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, INPUT, KILLED, REFUSED, SERVERS, case, run_cases

USUAL = ("sqlite", "mariadb", "postgres")
FIRST_BATCH = "erase.before@2=kill,family.changed=kill"
UTC = datetime.timezone.utc
NOW = datetime.datetime.now(UTC).replace(microsecond=0)
os.environ["TZ"] = "UTC"


def ago(days=0, hours=0):
    return NOW - datetime.timedelta(days=days, hours=hours)


def epoch(days=0, hours=0, unit=1):
    return int(ago(days, hours).timestamp()) * unit


def clock(at, zone="UTC"):
    return at.astimezone(zoneinfo.ZoneInfo(zone)).strftime("%Y-%m-%d %H:%M:%S")


def literal(value):
    return "NULL" if value is None else "'" + value.replace("'", "''") + "'" if isinstance(value, str) else str(value)


def quote(site, name):
    return f"`{name}`" if site.dialect == "mariadb" else '"' + name.replace('"', '""') + '"'


def create(site, columns, rows, index="at", table="t"):
    """The ids count from 1."""
    values = ", ".join(f"({', '.join(map(literal, (n, *row)))})" for n, row in enumerate(rows, 1))
    site.sql(("SET sql_mode = ''; SET time_zone = '+00:00'; SET NAMES utf8mb4;" if site.dialect == "mariadb" else "")
             + f"DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS {table};"
             + f"CREATE TABLE {table} (id INT PRIMARY KEY, {columns});"
             + (f"CREATE INDEX {table}_index ON {table} ({index});" if index else "")
             + (f"INSERT INTO {table} VALUES {values};" if rows else ""))


def ids(site, table="t"):
    return sorted(map(int, site.rows(table, columns="id")))


def run(site, *options, code=0, fault="", **keys):
    shutil.rmtree(site.data, ignore_errors=True)
    with open(site.data + ".json", "w") as file:
        job = {"kind": "sql.purge", "store": site.url, "table": "t", **keys}
        json.dump({key: value for key, value in job.items() if value is not None}, file)
    return site.drover("run", site.data + ".json", "--yes", *options, code=code, fault=fault)


def plan(site, **keys):
    return json.JSONDecoder().raw_decode(run(site, "--dry-run", "--json", **keys))[0]


def older(age="30d", **more):
    return {"column": "at", "age": age, **more}


def seconds_between(text, moment):
    return abs((datetime.datetime.fromisoformat(text) - moment).total_seconds())


def check(site, column_type, old, kept, oldest=None, **more):
    more = {key: value for key, value in ({"timezone": "UTC"} | more).items() if value is not None}
    create(site, f"at {column_type}", [(value,) for value in (*old, *kept)])
    if oldest:
        summary = plan(site, older_than=older(**more))
        assert seconds_between(summary["oldest_overdue"], oldest) < 1, (column_type, summary)
        assert -2 < (datetime.datetime.fromisoformat(summary["cutoff"]) - ago(30)).total_seconds() < 1800, summary
    run(site, older_than=older(**more))
    assert ids(site) == list(range(len(old) + 1, len(old) + len(kept) + 1)), (column_type, more, ids(site))


@case(*USUAL, long=ALL)
def dates_are_read_by_their_type(site):
    old, young = [ago(400), ago(30, 1)], [ago(30, -1), ago(-9)]
    zero = "0000-00-00 00:00:00" if site.dialect == "mariadb" else "0001-01-01 00:00:00"
    plain = "timestamp" if site.dialect == "postgres" else "datetime"
    check(site, plain, map_clock(old), [*map_clock(young), None, zero, "1970-01-01 00:00:00"], old[0])
    for zone in "America/Los_Angeles", "Asia/Kolkata":
        check(site, plain, map_clock(old, zone), map_clock(young, zone), old[0], timezone=zone)
    check(site, "date", [clock(ago(32))[:10]], [clock(ago(30, -1))[:10], None])
    if site.dialect != "sqlite":
        zoned = "timestamptz" if site.dialect == "postgres" else "timestamp NULL"
        check(site, zoned, map_clock(old), [*map_clock(young), None], old[0], timezone="Asia/Kolkata")


def map_clock(moments, zone="UTC"):
    return [clock(at, zone) for at in moments]


@case(*USUAL, long=ALL)
def texts_are_read_with_their_offsets(site):
    def forms(at):
        return [clock(at), clock(at).replace(" ", "T") + ".250Z",
                *(at.astimezone(zoneinfo.ZoneInfo(zone)).isoformat() for zone in ("Asia/Kolkata", "Pacific/Honolulu"))]
    check(site, "varchar(40)", [clock(ago(90)), *forms(ago(30, 1)), clock(ago(32))[:10]],
          [*forms(ago(30, -1)), clock(ago(30, -1))[:10], "", "never", "1999 or so", "0", None], ago(90))
    create(site, "at varchar(40)", [("01/02/2020",), ("1600000000",)])
    run(site, older_than=older(), code=REFUSED)


@case("sqlite", long=ALL)
def epoch_numbers_show_their_unit(site):
    for unit in 1, 1000, 1000000:
        check(site, "bigint", [epoch(400, unit=unit), epoch(30, 1, unit)],
              [epoch(30, -1, unit), 0, -1, None, 253402300799, 253402300799 * unit], ago(400))
    check(site, "double precision", [epoch(31) + 0.5], [epoch(29) + 0.5])
    check(site, "bigint", [epoch(31, unit=10 ** 9)], [epoch(29, unit=10 ** 9)], type="nanoseconds")
    check(site, "int", [epoch(0, 1)], [epoch(0, -1), 0], age=0)
    check(site, "int", [epoch(6 * 31 + 1)], [epoch(6 * 30 - 1)], age="6 months")


@case(*USUAL, long=ALL)
def times_in_plain_digits_are_read(site):
    days = [int(f"{at:%Y%m%d}") for at in (ago(32), ago(29))]
    check(site, "int", days[:1], [days[1], 0, None, 99991231])
    old, young = (f"{ago(30, hours):%Y%m%d%H%M%S}" for hours in (1, -1))
    check(site, "binary(14)" if site.dialect == "mariadb" else "char(14)", [old], [young, "", "infinity"], ago(30, 1))
    create(site, "at int", [(20200101 + n,) for n in range(60)])
    run(site, older_than=older(), code=REFUSED)


@case("sqlite")
def keep_newest_hints_at_its_index(site):
    for index in "up", "up, at":
        create(site, "up int, at int", [(1, 1), (1, 2)], index)
        said = run(site, "--dry-run", keep_newest={"count": 1, "per": "up", "by": "at"})
        assert ("t (up, at)" in said) == (index == "up"), said


@case("sqlite", long=ALL)
def an_unclear_unit_is_refused(site):
    mixed = [epoch(40, unit=1000), epoch(40), epoch(1), epoch(1, unit=1000)]
    for values, index in (mixed, "at"), (mixed, None), ([20240131, 7], "at"), ([epoch(40, unit=10 ** 9)], "at"):
        create(site, "at bigint", [(value,) for value in values], index)
        assert "older_than.type" in run(site, older_than=older(), allow_scan=True, code=REFUSED)
    check(site, "bigint", mixed[:1], mixed[1:], type="milliseconds")
    create(site, "at bigint", [(epoch(1),)])
    run(site, older_than=older(type="milliseconds"), code=REFUSED)
    run(site, older_than=older(type="date"), code=INPUT)
    run(site, older_than=older(column="missing"), code=INPUT)
    for rows in [], [(0,), (None,)]:
        create(site, "at bigint", rows)
        answer = json.JSONDecoder().raw_decode(run(site, "--json", older_than=older()))[0]
        assert answer["nothing_due"] and answer["cutoff"] and answer["oldest_overdue"] is None, answer


@case(*USUAL, long=ALL)
def without_a_zone_no_row_goes_early(site):
    zone = "Etc/GMT+12"
    check(site, "timestamp" if site.dialect == "postgres" else "datetime", [clock(ago(30, 1), zone)],
          [clock(ago(30, -1), zone), clock(ago(30, 1))], ago(30, 1), timezone=None)
    assert "UTC-12" in run(site, "--dry-run", older_than=older())


@case(*SERVERS[::2], long=SERVERS)
def a_server_in_the_west_never_loses_young_rows(site):
    is_postgres = site.dialect == "postgres"
    setting = "ALTER DATABASE drover SET timezone = '{}';" if is_postgres else "SET GLOBAL time_zone = '{}';"
    site.admin(setting.format("Pacific/Honolulu" if is_postgres else "-10:00"))
    check(site, "timestamp" if is_postgres else "datetime", [clock(ago(30, 3), "Pacific/Honolulu")],
          [clock(ago(30, -1), "Pacific/Honolulu"), clock(ago(30, -1))], ago(30, 1), timezone=None)
    suffix = "+00" if is_postgres else ""
    check(site, "timestamptz" if is_postgres else "timestamp NULL", [clock(ago(30, 1)) + suffix],
          [clock(ago(30, -1)) + suffix], ago(30, 1))


@case("postgres", long=ALL)
def options_use_the_index_and_survive_a_kill(site):
    name = "when \"it' ends?"
    create(site, f"{quote(site, name)} bigint, kind int", [(epoch(40 if n < 60 else 1), n % 2) for n in range(2000)],
           quote(site, name))
    site.sql("ANALYZE TABLE t;" if site.dialect == "mariadb" else "ANALYZE t;")
    shutil.rmtree(site.data, ignore_errors=True)
    site.drover("sql", "purge", "--url", site.url, "--table", "t", "--older-than", "30d", "--column", name, "--where",
                "kind = 0 OR id < 0 -- even", "--batch-max", "10", "--yes", fault=FIRST_BATCH, code=KILLED)
    site.drover("run", "1", "--yes")
    assert ids(site) == [n + 1 for n in range(2000) if n >= 60 or n % 2]
    site.drover("rollback", "1", "--yes")
    assert len(ids(site)) == 2000


@case("sqlite", long=ALL)
def children_and_history_tables_follow_the_age(site):
    create(site, "at bigint", [(epoch(40),), (epoch(50),), (epoch(1),)])
    run(site, older_than=older(), keys=[2, 3], dest=site.url, dest_table="history")
    assert (ids(site), ids(site, "history")) == ([1, 3], [2])
    site.sql("CREATE TABLE child (id INT PRIMARY KEY, t_id INT NOT NULL, FOREIGN KEY (t_id) REFERENCES t (id));"
             "INSERT INTO child VALUES (1, 1), (3, 3);")
    family = {"kind": "sql.purge-family", "with_children": True, "older_than": older(), "allow_scan": True}
    assert seconds_between(plan(site, **family)["oldest_overdue"], ago(40)) < 1
    run(site, **family)
    assert (ids(site), ids(site, "child")) == ([3], [3])


@case(*USUAL, long=ALL)
def an_age_with_children_may_ask_a_subquery(site):
    """Such a subquery makes the plan fix the keys, and the oldest row is looked for afterwards."""
    for where in "id NOT IN (SELECT t_id FROM child WHERE id > 1)", "id < (SELECT max(id) FROM t WHERE id < 3)":
        create(site, "at bigint", [(epoch(40),), (epoch(50),), (epoch(1),)])
        site.sql("CREATE TABLE child (id INT PRIMARY KEY, t_id INT NOT NULL, FOREIGN KEY (t_id) REFERENCES t (id));"
                 "INSERT INTO child VALUES (1, 1), (2, 2);")
        family = {"kind": "sql.purge-family", "with_children": True, "older_than": older(), "where": where,
                  "allow_scan": True}
        assert seconds_between(plan(site, **family)["oldest_overdue"], ago(40)) < 1
        run(site, **family)
        assert (ids(site), ids(site, "child")) == ([2, 3], [2])


def make_parts(site):
    ends = [clock(ago(days))[:10] for days in (90, 60, -9)]
    if site.dialect == "postgres":
        site.sql("CREATE TABLE parts (id int, at timestamptz NOT NULL, PRIMARY KEY (id, at)) PARTITION BY RANGE (at);"
                 + "".join(f"CREATE TABLE p{n} PARTITION OF parts FOR VALUES FROM ({low}) TO ('{high}');"
                           for n, (low, high) in enumerate(zip(["MINVALUE", *map(literal, ends)], ends))))
    else:
        site.sql("CREATE TABLE parts (id int, at datetime NOT NULL, PRIMARY KEY (id, at))"
                 " PARTITION BY RANGE COLUMNS (at) ("
                 + ", ".join(f"PARTITION p{n} VALUES LESS THAN ('{end}')" for n, end in enumerate(ends)) + ");")
    site.sql("INSERT INTO parts VALUES " + ", ".join(f"({n}, '{clock(ago(n))}')" for n in (100, 70, 40, 20)) + ";")
    return {"table": "parts", "older_than": older(), "drop_partitions": True, "allow_scan": True}


@case(*SERVERS[::2], long=SERVERS)
def a_row_that_gets_a_zero_date_after_the_plan_is_not_dropped_with_its_partition(site):
    make_parts(site)
    site.drover("sql", "purge", "--url", site.url, "--table", "parts", "--older-than", "30d", "--column", "at",
                "--drop-partitions", "--allow-scan", "--yes", fault="worker.leased=kill", code=KILLED)
    site.sql("INSERT INTO parts VALUES (1, '1970-01-01');")
    site.drover("run", "1", "--yes")
    assert ids(site, "parts") == [1, 20]


@case(*SERVERS[::2], long=SERVERS)
def old_partitions_are_dropped(site):
    keys = make_parts(site)
    steps = plan(site, **keys)["steps"] - plan(site, **{**keys, "drop_partitions": False})["steps"]
    run(site, **keys)
    assert (steps, ids(site, "parts")) == (2, [20])


@case("mariadb", long=ALL)
def thousands_of_tenants_have_their_own_ages(site):
    draw = random.Random(1)
    for column_type, name, default in (("bigint", lambda n: 2 ** 60 + n, "30d"),
                                       ("varchar(20)", "o'r {}é".format, "forever")):
        days = {name(n): draw.choice([None, 0, draw.randrange(1, 90), 30]) for n in range(3000)}
        rows = [(epoch(draw.randrange(100), 12), draw.choice([None, *map(name, draw.sample(range(3500), 9))]))
                for _ in range(500)]
        create(site, f"at bigint, owner {column_type}", rows)
        ages = {str(tenant): "forever" if age is None else f"{age}d" for tenant, age in days.items()}
        summary = plan(site, older_than=older(default, tenant="owner", ages=ages))
        run(site, older_than=older(default, tenant="owner", ages=ages))
        limits = [days.get(owner, 30 if default == "30d" else None) for _, owner in rows]
        overdue = [-1 if limit is None else epoch(limit) - at for (at, _), limit in zip(rows, limits)]
        assert ids(site) == [n for n, seconds in enumerate(overdue, 1) if seconds < 0]
        assert 0 <= summary["overdue_seconds"] - max(overdue) < 1800, summary["overdue_seconds"]
    create(site, "at bigint, owner int", [(epoch(40), 0), (epoch(1), 1)])
    run(site, older_than=older("forever", tenant="owner", ages={"acme": "1d"}), code=INPUT)


def survivors(rows, count, counts=lambda row: True, is_old=lambda row: True):
    """Rows are (at, a, b, ...), with the parent (a, b)."""
    ranked = [(row[1:3], row[0], n) for n, row in enumerate(rows, 1) if None not in row[:3] and counts(row)]
    gone = {n for parent, at, n in ranked
            if is_old(rows[n - 1]) and sum(other[0] == parent and other[1:] > (at, n) for other in ranked) >= count}
    return [n for n in range(1, len(rows) + 1) if n not in gone]


@case("postgres", long=ALL)
def the_newest_of_each_parent_stay(site):
    draw = random.Random(2)
    rows = [(draw.choice([None, *(epoch(days, 12) for days in range(0, 60, 7))]), draw.choice([None, 1, 2, 3]),
             draw.choice("xyz"), draw.randrange(2)) for _ in range(300)]
    newest = {"count": 4, "per": ["a", "b"], "by": "at"}
    for keys, wanted in (({}, survivors(rows, 4)),
                         ({"where": "t.ok = 1"}, survivors(rows, 4, counts=lambda row: row[3])),
                         ({"older_than": older("10d")}, survivors(rows, 4, is_old=lambda row: row[0] < epoch(10))),
                         ({"kind": "sql.purge-family", "with_children": True}, survivors(rows, 4))):
        create(site, "at bigint, a int, b varchar(9), ok int", rows, "a, b, at")
        if "kind" in keys:
            site.sql("CREATE TABLE child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id));"
                     "INSERT INTO child SELECT id FROM t;")
        run(site, keep_newest=newest, **keys)
        assert ids(site) == wanted, keys
        assert plan(site, keep_newest=newest, **keys)["nothing_due"]
    assert ids(site, "child") == wanted
    run(site, keep_newest={"count": 4, "per": "ok", "by": "at"}, code=REFUSED, fault="plan.light_scan=limit:1")


@case(*ALL)
def rows_that_vanish_in_mid_run_leave_enough(site):
    for kind in "sql.purge", "sql.purge-family":
        create(site, "at int, a int", [(n % 10, n // 10) for n in range(30)], "a, at")
        run(site, kind=kind, keep_newest={"count": 3, "per": "a", "by": "at"},
            tuning={"batch_items_min": 1, "batch_items_max": 2}, fault=FIRST_BATCH, code=KILLED)
        site.sql("DELETE FROM t WHERE id IN (29, 30); INSERT INTO t VALUES (31, 99, 1);")
        site.drover("run", "1", "--yes")
        assert ids(site) == [8, 9, 10, 18, 19, 20, 26, 27, 28, 31], (kind, ids(site))


@case("sqlite", long=ALL)
def a_neutral_filter_takes_an_age(site):
    keys = {"kind": "purge", "table": None, "collection": "t", "older_than": older(), "filter": {"id": {"ne": 2}},
            "database": {"sqlite": "main", "postgres": "public"}.get(site.dialect, "drover"), "allow_scan": True}
    plain = "timestamp" if site.dialect == "postgres" else "datetime"
    for column_type, make in ("bigint", lambda days: epoch(days, unit=1000)), (plain, lambda days: clock(ago(days))):
        create(site, f"at {column_type}", [(make(32),), (make(32),), (make(29.98),), (None,)])
        run(site, **keys)
        assert ids(site) == [2, 3, 4]
    create(site, "at bigint", [(epoch(1),), (epoch(1, unit=1000),)])
    run(site, **keys, code=REFUSED)
    run(site, **{**keys, "older_than": older(column="missing")}, code=INPUT)


@case("sqlite")
def newest_rows_are_not_deleted_as_children(site):
    create(site, "at int, previous int REFERENCES t (id)", [(n, n or None) for n in range(5)])
    keys = {"kind": "sql.purge-family", "keep_newest": {"count": 2, "by": "at"}, "allow_scan": True}
    run(site, with_children=True, **keys, code=REFUSED)
    run(site, cut_chain=["previous"], **keys)
    assert ids(site) == [4, 5]


@case("sqlite")
def only_a_small_table_falls_due_as_a_whole(site):
    create(site, "at int", [(epoch(40),)] * 1001)
    run(site, older_than=older(), code=REFUSED)
    site.sql("DELETE FROM t WHERE id = 1;")
    run(site, older_than=older(), irreversible=True, code=REFUSED)
    run(site, older_than=older())
    assert ids(site) == []


@case("sqlite")
def julian_days_and_mistakes(site):
    check(site, "real", [epoch(30, 1) / 86400 + 2440587.5], [epoch(30, -1) / 86400 + 2440587.5, 0], type="julian")
    for wrong in ("30d", older(30), older("30"), older("6m"), older("-1d"), older("forever"), {"age": "1d"},
                  older(type="days"), older(timezone="Mars"), older(tenant="id"), older(ages={"1": "1d"}),
                  older(tenant="id", ages={"1": None}), older(tenant="id", ages=["1=1d", "1=2d"]), older(colum="x")):
        assert "older_than" in run(site, older_than=wrong, code=INPUT), wrong
    for wrong in 3, {"count": 0, "by": "at"}, {"count": 1}, {"count": 1, "by": "at", "per": []}:
        assert "keep_newest" in run(site, keep_newest=wrong, code=INPUT), wrong


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
