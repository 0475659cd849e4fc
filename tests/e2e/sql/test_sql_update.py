#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""drover sql update changes each row once: kills, lost replies, failovers, locks and rejected rows."""
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import shutil
import signal
import subprocess
import sys

import paths  # noqa: F401
from frozen import is_frozen
from sql_site import open_site
from tcp_proxy import Rule, TcpProxy
from harness import ALL, BLOCKED, DROVER, INNODB, KILLED, REFUSED, case, run_cases, start_command, until

USUAL = ("sqlite", "mariadb", "postgres")
TWO, THREE = ("mariadb", "postgres"), ("mariadb", "postgres", "mysql")
COMMIT = rb"(?<!AUTO)COMMIT(?!T)"


def prices(site, more=""):
    shutil.rmtree(site.data, ignore_errors=True)
    site.sql("DROP TABLE IF EXISTS t;")
    site.fill("t", f"id int PRIMARY KEY, price bigint, note text{more}", "n, n, 'untouched'")


def update(site, *options, to="price = price * 100", where="price > 0 AND id <= 500", url=None, **expected):
    return site.drover("sql", "update", "--url", url or site.url, "--table", "t", "--where", where, "--set", to,
                       "--allow-scan", "--yes", "--batch-max", "100", "--target-ms", "30000", *options, **expected)


def count(site, where):
    return site.number(f"SELECT count(*) FROM t WHERE {where}")


def check_once_and_back(site):
    assert (count(site, "price = id * 100"), count(site, "price = id"), site.items()["done"]) == (500, 100, 500)
    site.drover("rollback", "1", "--yes")
    assert (count(site, "price = id"), site.items()["undone"]) == (600, 500)


def first_unchanged(site):
    return site.number("SELECT min(id) FROM t WHERE price = id")


@case(*USUAL, long=ALL)
def kills(site):
    for point in "erase.archived", "erase.after", "worker.saved":
        prices(site)
        site.sql("CREATE INDEX t_price ON t (price);")
        update(site, *["--order-by", "price"] * (point == "erase.after"), fault=f"{point}@2=kill", code=KILLED)
        site.drover("run", "1", "--yes", fault=f"{point}=kill", code=KILLED)
        site.drover("run", "1", "--yes")
        assert "untouched" not in site.drover("archive", "show", "1")
        check_once_and_back(site)


@case(*USUAL, long=ALL)
def rollback_after_a_kill(site):
    for point in "erase.archived", "erase.after":
        prices(site)
        update(site, fault=f"{point}@2=kill", code=KILLED)
        changed = first_unchanged(site) - 1
        site.sql(f"UPDATE t SET price = -1 WHERE id = {changed + 1};")
        site.drover("rollback", "1", "--yes")
        items = site.items()
        assert (count(site, "price = id"), items["undone"], items["conflicts"]) == (599, changed, 0), items


@case(*TWO, long=THREE)
def lost_replies(site):
    with contextlib.closing(TcpProxy(site.port)) as proxy:
        url = site.url.replace(f":{site.port}/", f":{proxy.port}/") + "?sslmode=disable"
        for doing in "cut_before", "cut_after", "late":
            prices(site)
            proxy.set()
            update(site, url=url, fault="worker.saved=kill", code=KILLED)
            rule = Rule(doing, COMMIT, 2)
            proxy.set(rule)
            site.drover("run", "1", "--yes")
            assert rule.done
            check_once_and_back(site)


@case(*USUAL, long=ALL)
def doubt_is_not_guessed(site):
    """The application makes the update's own change to a row of the interrupted batch."""
    prices(site)
    update(site, fault="erase.archived@2=kill", code=KILLED)
    row = first_unchanged(site)
    site.sql(f"UPDATE t SET price = price * 100 WHERE id = {row};")
    if site.dialect != "postgres":
        said = site.drover("run", "1", "--yes", code=BLOCKED)
        assert f'{{"id":{row}}}' in said and "--outcome" in said and count(site, "price <> id") == row, said
        site.drover("quarantine", "retry", "1", "--outcome", "not-committed")
    site.drover("run", "1", "--yes")
    assert count(site, "price = id * 100") == 499 and site.rows("t", "price = id * 10000", "id") == [str(row)]


@case(*USUAL, long=ALL)
def doubt_after_the_same_change_to_all_rows(site):
    prices(site)
    update(site, to="price = price + 1", fault="erase.archived@2=kill", code=KILLED)
    site.sql("UPDATE t SET price = price + 1;")
    if site.dialect != "postgres":
        site.drover("run", "1", "--yes", code=BLOCKED)
        site.drover("quarantine", "retry", "1", "--outcome", "not-committed")
    site.drover("run", "1", "--yes")
    assert count(site, "price = id + 2") == 500


@case("sqlite", "postgres", long=ALL)
def doubt_about_a_committed_batch(site):
    prices(site)
    update(site, fault="erase.after@2=kill", code=KILLED)
    row = first_unchanged(site) - 1
    site.sql(f"UPDATE t SET price = id WHERE id = {row};")
    if site.dialect != "postgres":
        site.drover("run", "1", "--yes", code=BLOCKED)
        site.drover("quarantine", "retry", "1", "--outcome", "committed")
    site.drover("run", "1", "--yes")
    assert count(site, "price = id * 100") == 499 and first_unchanged(site) == row


@case(*TWO, long=THREE)
def a_new_server_lacks_the_last_batches(site):
    """The server comes back with older files, as a replica that lagged would."""
    prices(site)
    update(site, fault="worker.saved=kill", code=KILLED)
    files, older = pathlib.Path(site.folder, "data"), pathlib.Path(site.folder, "older")
    site.tell("halt")
    subprocess.run(["cp", "-a", files, older], check=True)
    site.tell("again")
    for point in "erase.archived@3", "worker.saved@2":  # inside a transaction, and between two
        with start_command([DROVER, "--data", site.data, "run", "1", "--yes"], fault=point + "=stop") as running:
            try:
                until(lambda: is_frozen(running))
                acknowledged = first_unchanged(site)
                site.tell("halt")
                shutil.rmtree(files)
                subprocess.run(["cp", "-a", older, files], check=True)
                site.tell("again")
                assert 1 < first_unchanged(site) < acknowledged
                if point.startswith("worker"):
                    running.send_signal(signal.SIGCONT)
                    said = running.communicate(timeout=120)
                    assert running.returncode == 0, said
            finally:
                running.kill()
    check_once_and_back(site)


@case(*TWO, long=THREE)
def a_locked_row_is_waited_for(site):
    prices(site)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with site.transaction("SELECT id FROM t WHERE id IN (250, 251) FOR UPDATE") as send:
            running = pool.submit(update, site)
            until(lambda: first_unchanged(site) == 250)
            send("UPDATE t SET price = 7 WHERE id = 250; UPDATE t SET price = -1 WHERE id = 251;\n")
        running.result()
    assert count(site, "price = id * 100") == 498 and site.rows("t", "id IN (250, 251)", "price") == ["-1", "700"]
    site.drover("rollback", "1", "--yes")
    assert count(site, "price = id") == 598 and site.rows("t", "id IN (250, 251)", "price") == ["-1", "7"]


@case("postgres")
def a_partner_goes_after_its_row_is_locked(site):
    """So few rows get a statement each, and a trigger makes the first one wait."""
    prices(site)
    site.fill("other", "id int PRIMARY KEY", "n", 4)
    site.sql("CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN"
             " PERFORM pg_advisory_xact_lock(1); RETURN NEW; END $$;"
             " CREATE TRIGGER waits BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f();"
             " ALTER FUNCTION f SET lock_timeout = 0;")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with site.transaction("SELECT 1, pg_advisory_xact_lock(1)") as send:
            running = pool.submit(site.drover, "sql", "run", "--url", site.url, "--allow-triggers", "--yes",
                                  "UPDATE t SET price = -o.id FROM other o WHERE o.id = t.id")
            until(lambda: site.number("SELECT count(*) FROM pg_locks WHERE NOT granted"))
            send("DELETE FROM other WHERE id = 3;\n")
        running.result()
    assert site.rows("t", "id <= 4", "price") == ["-1", "-2", "-4", "3"]


@case("mariadb", long=INNODB)
def a_partner_in_the_same_table_goes_before_the_update(site):
    class Deleting(TcpProxy):
        def choose(self, data):
            if super().choose(data):
                site.sql("DELETE FROM t WHERE id IN (501, 507);")

    prices(site)
    with contextlib.closing(Deleting(site.port)) as proxy:
        proxy.set(Rule("delay", rb"UPDATE [^;]* SET [^;]* BETWEEN 1 AND"))
        url = site.url.replace(f":{site.port}/", f":{proxy.port}/") + "?sslmode=disable"
        site.drover("sql", "run", "--url", url, "--yes", "--allow-scan",
                    "UPDATE t a JOIN t b ON b.id = a.id + 500 SET a.price = -b.id WHERE a.id <= 20")
        assert (site.rows("t", "id IN (1, 7)", "price"), count(site, "price = -id - 500")) == (["1", "7"], 18)
        site.drover("rollback", "1", "--yes")
    assert count(site, "price = id") == 598


@case(*USUAL, long=ALL)
def a_rejected_row_is_named(site):
    prices(site, ", CHECK (price NOT IN (3000001, 33300))")
    assert '{"id":3}' in update(site, to="price = price * 1000000 + 1", code=REFUSED)
    assert count(site, "price = id") == 600
    assert '{"id":333}' in update(site, code=BLOCKED)
    assert count(site, "price = id * 100") == site.items()["done"] == first_unchanged(site) - 1 < 333
    site.sql("UPDATE t SET price = 0 WHERE id = 333;")
    site.drover("quarantine", "retry", "1")
    site.drover("run", "1", "--yes")
    assert count(site, "price = id * 100") == 499


@case(*USUAL, long=ALL)
def rollback_spares_later_writes(site):
    prices(site, ", UNIQUE (price)")
    update(site, "--set", "note = 'new'", to="price = price - 1")
    site.sql("UPDATE t SET note = 'mine' WHERE id = 1; DELETE FROM t WHERE id = 7;")
    site.drover("rollback", "1", "--yes", code=None)
    lines = pathlib.Path(site.data, "archive", "op-1", "conflicts.jsonl").read_text().splitlines()
    assert {line["key"]["id"]: line["cause"] for line in map(json.loads, lines)} == {1: "mask_changed", 7: "gone"}
    assert count(site, "price = id AND note = 'untouched'") == 598 and count(site, "price = 0 AND note = 'mine'") == 1


@case("mariadb", long=INNODB)
def stamps_move_and_come_back(site):
    prices(site)
    site.sql("ALTER TABLE t ADD at timestamp(6) NOT NULL DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP(6);")
    update(site)
    assert count(site, "at > '2021-01-01'") == 500
    site.sql("UPDATE t SET note = 'mine' WHERE id = 9;")
    check_once_and_back(site)
    assert site.rows("t", "at > '2021-01-01'", "id") == ["9"]


@case(*USUAL, long=ALL)
def a_trigger_sets_the_time(site):
    """Only SQLite and a superuser of PostgreSQL can keep the trigger from setting it in the rollback too."""
    trigger = {"sqlite": "AFTER UPDATE ON t BEGIN UPDATE t SET at = CURRENT_TIMESTAMP WHERE id = NEW.id; END",
               "mariadb": "BEFORE UPDATE ON t FOR EACH ROW SET NEW.at = now()",
               "postgres": "BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f()"}[site.dialect]
    urls = [site.url]
    if site.dialect == "postgres":
        site.sql("CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.at = now(); RETURN NEW; END $$;")
        urls.append(site.url.replace("//drover:", "//postgres:"))
    for url, options in itertools.product(urls, ((), ("--set", "at = CURRENT_TIMESTAMP"))):
        prices(site)
        define = site.admin if site.dialect == "mariadb" else site.sql
        define(f"ALTER TABLE t ADD at timestamp NULL; CREATE TRIGGER stamps {trigger};")
        update(site, "--allow-triggers", *options, url=url)
        assert "t.at" in site.drover("rollback", "1", "--yes", fault="restore.after=kill", code=KILLED)
        said = site.drover("rollback", "1", "--yes")
        assert (count(site, "price = id"), site.items()["undone"]) == (600, 500), said
        assert count(site, "at IS NULL") == (100 if url == site.url and site.kind != "sqlite" else 600)


@case(*TWO, long=THREE)
def overlapping_batches(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY, price bigint);"
             f" INSERT INTO t SELECT seq, seq FROM {site.series(26000)};")
    site.drover("sql", "update", "--url", site.url + "?drover.holdBack=0", "--table", "t", "--where", "id <> 9000",
                "--set", "price = price * 100", "--batch-max", "1000", "--target-ms", "30000", "--yes",
                fault="relay.connecting=error,erase.after@15=kill", code=KILLED)
    site.drover("run", "1", "--yes")
    assert count(site, "price = id * 100") == site.items()["done"] == 25999


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
