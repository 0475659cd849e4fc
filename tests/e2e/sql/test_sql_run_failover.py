#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)'
"""A file of statements stops when the database has lost earlier ones, and goes on when it has not."""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import sqlite3
import subprocess
import sys

import paths  # noqa: F401
from harness import DROVER, KILLED, case, run_cases, start_command, start_over, wait_for
from sql_site import open_site

ENGINES = ("sqlite", "postgres", "mariadb", "mysql")
BLOCKED = 9
COPY = "UPDATE people SET mobile = phone WHERE phone IS NOT NULL"
EMPTY = "UPDATE people SET phone = NULL WHERE phone IS NOT NULL"
DELETE = "DELETE FROM logs WHERE id <= 40"
FAMILY = "DELETE FROM people WHERE id > 20"
BETWEEN = "child.planned@2"
IN_SECOND = "erase.after@6"  # each statement has four batches


def create(site):
    site.fill("people", "id int PRIMARY KEY, phone varchar(20), mobile varchar(20)", "n, n, NULL", 60)
    site.sql("UPDATE people SET phone = NULL WHERE id > 40;")
    site.fill("logs", "id int PRIMARY KEY, level int", "n, 1", 60)
    site.fill("calls", "id int PRIMARY KEY, person int NOT NULL, FOREIGN KEY (person) REFERENCES people (id)", "n, n",
              60)
    site.sql("CREATE INDEX by_person ON calls (person);")
    return contents(site)


def contents(site):
    return [site.rows(table) for table in ("people", "logs", "calls")]


def words(site, statements):
    return ("sql", "run", ";\n".join(statements), "--url", site.url, "--yes", "--allow-scan", "--with-children",
            "--batch-max", "10")


def back_up(site):
    """Returns the folder or file of a copy that will receive nothing more."""
    if site.kind == "sqlite":
        return shutil.copy(site.folder, site.folder + "-copy")
    data, copy = pathlib.Path(site.folder, "data"), pathlib.Path(site.folder, "copy")
    if site.kind == "postgres":
        subprocess.run(["pg_basebackup", "-h127.0.0.1", f"-p{site.port}", "-Upostgres", "-N", "-cfast", "-D", copy],
                       env=site.env, check=True)
        (copy / "standby.signal").touch()
        subprocess.run(["chown", "-R", data.owner(), copy], check=True)
    else:
        site.tell("halt")
        subprocess.run(["cp", "-a", data, copy], check=True)
        site.tell("again")
    return copy


def switch_to(site, copy):
    if site.kind == "sqlite":
        shutil.copyfile(copy, site.folder)  # in place, so the file keeps its inode
        return
    site.tell("halt")
    shutil.rmtree(pathlib.Path(site.folder, "data"))
    copy.rename(pathlib.Path(site.folder, "data"))
    site.tell("again")
    if site.kind == "postgres":
        site.admin("SELECT pg_promote();")


@contextlib.contextmanager
def frozen(site, statements, point, code):
    """The file stands still at a fault point while the block runs."""
    with start_command([DROVER, "--data", site.data, *words(site, statements)], fault=f"{point}=stop") as process:
        try:
            stat = pathlib.Path(f"/proc/{process.pid}/stat")
            wait_for("the fault point", lambda: stat.read_text().split()[2] == "T")
            yield
            os.kill(process.pid, signal.SIGCONT)
            said = process.communicate(timeout=120)
            assert process.returncode == code, said
        finally:
            process.kill()


def lost_numbers(site):
    return site.rows("people", "id <= 40 AND phone IS NULL AND mobile IS NULL")


@case(*ENGINES)
def a_loss_while_drover_is_down_stops_the_file_and_the_rollback_works(site):
    for first, point in (COPY, IN_SECOND), (DELETE, BETWEEN), (FAMILY, BETWEEN):
        start_over(site)
        before = create(site)
        copy = back_up(site)
        site.drover(*words(site, [first, EMPTY]), fault=f"{point}=kill", code=KILLED)
        switch_to(site, copy)
        said = site.drover("run", "1", code=BLOCKED)
        assert "line 1" in said and "drover rollback 1" in said, said
        assert contents(site) == before
        site.drover("rollback", "1", "--yes")
        assert contents(site) == before


@case(*ENGINES)
def a_loss_under_a_running_file_stops_it(site):
    for point in BETWEEN, IN_SECOND, "erase.after@8":
        start_over(site)
        create(site)
        copy = back_up(site)
        with frozen(site, [COPY, EMPTY], point, BLOCKED):
            switch_to(site, copy)
        assert lost_numbers(site) == []


@case("sqlite")
def a_backup_that_is_loaded_into_the_open_file_stops_it(site):
    create(site)
    site.sql("PRAGMA journal_mode = WAL;")
    copy = back_up(site)
    with frozen(site, [COPY, EMPTY], IN_SECOND, BLOCKED):
        with contextlib.closing(sqlite3.connect(copy)) as old, contextlib.closing(sqlite3.connect(site.folder)) as now:
            old.backup(now)
    assert lost_numbers(site) == []


@case(*ENGINES)
def a_statement_that_puts_a_value_back_proves_nothing(site):
    before = create(site)
    statements = ["UPDATE logs SET level = 2 WHERE id < 9", COPY, "UPDATE logs SET level = 1 WHERE id < 9", EMPTY]
    site.drover(*words(site, statements), fault="child.planned@4=kill", code=KILLED)
    site.sql("UPDATE people SET mobile = NULL;")  # as a dump would, without a restart
    assert "line 2" in site.drover("run", "1", code=BLOCKED)
    assert contents(site) == before


@case("sqlite")
def a_few_rows_that_are_put_back_hide_no_loss(site):
    create(site)
    statements = ["UPDATE logs SET level = 2 WHERE id < 50", "UPDATE logs SET `LEVEL` = 1 WHERE id < 9", EMPTY]
    site.drover(*words(site, statements), fault="child.planned@3=kill", code=KILLED)
    site.sql("UPDATE logs SET level = 1;")
    assert "line 1" in site.drover("run", "1", code=BLOCKED)


@case(*ENGINES)
def a_failover_that_lost_nothing_goes_on_although_rows_have_changed_again(site):
    create(site)
    statements = ["UPDATE logs SET level = 2 WHERE id <= 40", "UPDATE logs SET level = 1 WHERE id <= 40", COPY, EMPTY]
    site.drover(*words(site, statements), fault="child.planned@3=kill", code=KILLED)
    switch_to(site, back_up(site))
    site.drover("run", "1", fault=f"{IN_SECOND}=kill", code=KILLED)
    site.sql("UPDATE people SET mobile = NULL WHERE id > 30; UPDATE logs SET level = 7;")
    switch_to(site, back_up(site))
    site.drover("run", "1")
    assert (site.rows("people", "phone IS NOT NULL"), len(site.rows("people", "mobile IS NOT NULL"))) == ([], 30)


@case("postgres", "mariadb", "mysql")
def a_statement_repeats_its_own_lost_batches(site):
    for second, point, table, left in ((EMPTY, "erase.after@3", "people", "phone IS NOT NULL"),
                                       (DELETE, "erase.after@3", "logs", "id <= 40"),
                                       (FAMILY, "family.committed@3", "people", "id > 20")):
        start_over(site)
        create(site)
        site.drover(*words(site, [COPY, second]), fault=f"{BETWEEN}=kill", code=KILLED)
        copy = back_up(site)
        site.drover("run", "1", fault=f"{point}=kill", code=KILLED)
        switch_to(site, copy)
        site.drover("run", "1")
        assert (site.rows(table, left), lost_numbers(site)) == ([], [])


@case("sqlite")
def a_person_can_say_that_the_application_reversed_a_statement(site):
    create(site)
    site.drover(*words(site, ["UPDATE logs SET level = 2 WHERE id = 1", COPY]), fault=f"{BETWEEN}=kill", code=KILLED)
    site.sql("UPDATE logs SET level = 1;")
    site.drover("run", "1", code=BLOCKED)
    site.drover("quarantine", "retry", "1", "--outcome", "committed")
    site.drover("run", "1")
    assert json.loads(site.drover("--json", "status", "1"))["items"]["done"] == 41


@case("sqlite")
def a_file_without_an_archive_notices_it_too(site):
    before = create(site)
    copy = back_up(site)
    site.drover(*words(site, [DELETE, "DELETE FROM calls WHERE id < 9"]), "--irreversible", fault=f"{BETWEEN}=kill",
                code=KILLED)
    switch_to(site, copy)
    site.drover("run", "1", code=BLOCKED)
    assert contents(site) == before


sys.exit(run_cases(open_site))
