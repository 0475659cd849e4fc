#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long tsan=an_application_that_waits threads=src/engine/worker/probe.c
"""Beside an application, drover yields and says so. Neither that nor distance loses a row."""
import contextlib
import json
import pathlib
import re
import subprocess
import sys
import threading

import paths  # noqa: F401
from far_link import far_port
from harness import ALL, DROVER, KILLED, case, run_cases, running, same, start_over, until
from sql_site import open_site


@contextlib.contextmanager
def application(site):
    """Commits 300 times a second."""
    site.fill("visits", "n int", "0", rows=1)
    is_over = threading.Event()
    with subprocess.Popen(site.shell, env=site.env, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True,
                          bufsize=1) as session:
        def work():
            while not is_over.wait(0.003):
                session.stdin.write("UPDATE visits SET n = n + 1;\n")
        thread = threading.Thread(target=work)
        thread.start()
        try:
            until(lambda: site.rows("visits") != ["0"])
            yield
        finally:
            is_over.set()
            thread.join()


@contextlib.contextmanager
def far_url(site, round_trip_ms):
    with far_port(site.port, round_trip_ms) as port:
        yield site.url.replace(f":{site.port}/", f":{port}/")


def batches_of(log):
    """The items, rest and measured delay of each batch that did anything."""
    return [tuple(map(float, found)) for found in re.findall(r"items=([1-9]\d*) .* rest_ms=(\S+) delay_ms=(\S+)", log)]


@case("postgres")
def the_plan_expects_the_pace(site):
    def times(*options):
        said = site.drover(*site.job("t", "id > 1"), "--dry-run", *options)
        line, = (line for line in said.splitlines() if line.startswith("time:"))
        return line

    site.fill("t", "id int PRIMARY KEY", "n", rows=30000)
    idle = times()
    assert "yielding" not in idle and "roughly" in times("--sleep-ratio", "9")
    with application(site):
        usual = until(lambda: "--max-delay 10ms" in (line := times()) and line)
        faster = until(lambda: "larger --max-delay" in (line := times("--max-delay", "100ms")) and line)
        assert not usual.startswith(idle) and faster.startswith(idle), (idle, usual, faster)
        assert times("--target-ms", "100") == idle
        assert "yielding" not in times("--rate", "100")


@case("postgres", long=("postgres", "mariadb"))
def plans_of_files_and_families_expect_it_too(site):
    site.fill("t", "id int PRIMARY KEY", "n", rows=30000)
    site.fill("child", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id)", "n", rows=30000)
    script = pathlib.Path(f"{site.data}.sql")
    script.write_text("DELETE FROM child WHERE id > 10; DELETE FROM child WHERE id = 1;")
    jobs = ("sql", "run", "--file", script, "--url", site.url), (*site.job("t", "id > 1"), "--with-children")
    assert not any("yielding" in site.drover(*job, "--dry-run") for job in jobs)
    with application(site):
        for job in jobs:
            until(lambda: "yielding" in site.drover(*job, "--dry-run"), what=job[1])


@case("postgres")
def a_sharded_table_yields(site):
    site.drover("table", "create", "t", "--columns", "id int PRIMARY KEY", "--shards", "1", "--rf", "1", "--node",
                site.url, "--yes")
    site.sql("INSERT INTO t_s0 SELECT generate_series(1, 21000);")
    job = "sql", "purge", "--table", "t", "--where", "id > 1", "--batch-max", "100"
    with application(site):
        until(lambda: "yielding" in site.drover(*job, "--dry-run"))
        assert any(rest > 0 for _, rest, _ in batches_of(site.drover("--log-level", "debug", *job, "--yes")))
    same(site.rows("t_s0"), ["1"])


@case("postgres")
def a_run_and_its_parent_say_that_they_yield(site):
    def status(number):
        return json.loads(site.drover("--json", "status", number))

    site.fill("t", "id int PRIMARY KEY", "n", rows=30000)
    script, log = pathlib.Path(f"{site.data}.sql"), pathlib.Path(f"{site.data}.log")
    script.write_text("DELETE FROM t WHERE id > 10; DELETE FROM t WHERE id = 1;")
    with log.open("w") as output, far_url(site, 20) as url, running(
            DROVER, "--data", site.data, "sql", "run", "--file", script, "--url", url, "--yes", "--batch-max", "50",
            stderr=output) as run:
        with application(site):
            until(lambda: "  yielding\n" in log.read_text() or run.poll() is not None)
            assert re.search("drover tune 1 .*--max-delay", log.read_text()), log.read_text()
            for number in "12":
                assert status(number)["yielding"] and not status(number)["waiting"] and not status(number)["cause"]
                for command in ("status", "explain"):
                    assert re.search(f"drover tune {number} .*--max-delay", site.drover(command, number))
            site.drover("tune", "1", "--max-delay", "500ms")
            until(lambda: status("1")["yielding"] is None, pause=1)
        assert status("2")["status"] == "running"


@case("postgres", "mariadb", long=("postgres", "mariadb", "mysql"))
def an_application_that_waits_for_locks_is_noticed(site):
    """Each batch holds the application's row for over 100 ms, and uses no processor meanwhile."""
    site.fill("t", "id int PRIMARY KEY", "n", rows=900)
    log = pathlib.Path(f"{site.data}.log")
    with application(site), log.open("w") as output:
        site.admin("CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE visits SET n = 1;"
                   " PERFORM pg_sleep(0.1); RETURN OLD; END' SET lock_timeout = 0;"
                   " CREATE TRIGGER hold AFTER DELETE ON t FOR EACH ROW EXECUTE FUNCTION hold();"
                   if site.dialect == "postgres" else
                   "CREATE TRIGGER hold AFTER DELETE ON t FOR EACH ROW UPDATE visits SET n = 1 + SLEEP(0.1);")
        with running(DROVER, "--data", site.data, "--log-level", "debug", *site.job("t", "id > 1"), "--allow-triggers",
                     "--max-delay", "10ms", "--batch-max", "1", stderr=output):
            until(lambda: any(rest > 100 and delay >= 100 for _, rest, delay in batches_of(log.read_text())))


@case("postgres", "mariadb", long=ALL)
def a_kill_while_yielding_loses_nothing(site):
    for kind, *options in (["purge"], ["mask", "--mask", "price=null"], ["update", "--set", "price = price + 1"],
                           ["purge", "--with-children"], ["purge", "--dest", site.url, "--into", "old"]):
        start_over(site)
        site.fill("t", "id int PRIMARY KEY, price int", "n, n")
        tables = ["t", *["child"] * ("--with-children" in options)]
        if "child" in tables:
            site.fill("child", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id)", "n")
        site.sql("CREATE TABLE old (id int PRIMARY KEY, price int);")
        before = [site.rows(table) for table in (*tables, "old")]
        site.drover("sql", kind, *site.job("t", "id <= 500")[2:], *options, "--max-delay", "20ms", "--batch-max", "40",
                    fault="archive.put.synced@7=kill", code=KILLED)
        site.drover("run", "1", "--yes")
        same(site.items()["done"], 500 * len(tables), options)
        same([len(site.rows("t", f"price = id + {n}")) for n in (0, 1)], [100, 500 * (kind == "update")], options)
        site.drover("rollback", "1", "--yes")
        same([site.rows(table) for table in (*tables, "old")], before, options)


@case("postgres")
def a_login_with_one_connection_yields_without_a_probe(site):
    site.fill("t", "id int PRIMARY KEY", "n", rows=6000)
    site.admin(f"CREATE ROLE single LOGIN CONNECTION LIMIT 1 PASSWORD $${site.password}$$ IN ROLE drover;")
    log = site.drover("--log-level", "debug", *site.job("t", "id > 1", site.url.replace("//drover", "//single")),
                      "--max-delay", "1ms", "--batch-max", "50")
    assert all(rest > 0 and delay == 0 for _, rest, delay in batches_of(log))
    same(site.rows("t"), ["1"])


@case("postgres", long=("postgres", "mariadb"))
def far_families_keep_large_batches(site):
    """The round trips of any batch take longer than its target."""
    site.fill("t", "id int PRIMARY KEY", "n", rows=900)
    for i in range(12):
        site.fill(f"child{i}", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id)", "n", rows=900)
    with far_url(site, 5) as url:
        for upto, options in (400, []), (800, ["--max-delay", "1ms"]):
            sizes = [items for items, *_ in batches_of(site.drover(
                "--log-level", "debug", *site.job("t", f"id <= {upto}", url), "--with-children", "--target-ms", "60",
                *options))]
            assert sum(sizes) == 400 * 13 and len(sizes) <= 100, sizes


sys.exit(run_cases(open_site))
