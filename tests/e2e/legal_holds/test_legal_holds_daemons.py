#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""A legal hold reaches other machines in mid-run, and keeps their encrypted archives in a bucket. It survives the
loss of the state.
usage: test_legal_holds_daemons.py BUILD [--long] [NAME...]"""
import shutil
import subprocess
import sys

import paths  # noqa: F401
from test_daemons import POOL, ROWS, Machine, Purge, case, open_site
from s3_client import why_no_bucket
from harness import DAMAGED, DROVER, INNODB, IS_LONG, REFUSED, cases, run_cases, run_command, skip_suite_if, until

DENIED = 5

cases.clear()


@case("postgres", long=INNODB)
def running_daemons_obey_a_new_hold(site):
    daemon, counsel = Machine(site).start(), Machine(site)
    shapes = (False, True) if IS_LONG else (False,)
    purges = [Purge(site, has_children=has_children).submit(daemon, rate=20) for has_children in shapes]
    held = []
    for purge in purges:
        purge.wait_for_progress()
        table = list(purge.tables)[-1]
        counsel.drover("legal-hold", "add", table, "--url", "shop", "--table", table, "--where", "id % 3 = 0",
                       "--note", "case 17")
        query = f"SELECT id FROM {purge.name} WHERE id % 3 = 0 ORDER BY id;"
        held.append((query, site.shop.sql(query)))
        purge.hurry(counsel)
    site.wait_for_all()
    for purge, (query, rows) in zip(purges, held):
        status = counsel.drover("status", purge.id)
        assert site.shop.sql(query) == rows
        assert status["status"] == "done" and status["items"]["held"] > 0 and status["items"]["late"] == 0, status
        counsel.drover("archive", "expire", purge.id, "--yes", code=REFUSED)
        counsel.drover("rollback", purge.id, "--yes")
        assert purge.rows() == purge.whole


def hold(machine, purge, name, where="id % 3 = 0", code=0):
    return machine.drover("legal-hold", "add", name, "--url", "shop", "--table", purge.name, "--where", where,
                          "--note", "case 17", code=code)


def active(machine):
    return sorted(record["name"] for record in machine.drover("legal-hold", "list")["legal_holds"])


def delete(machine, purge, code=0):
    machine.drover("run", purge.job(machine, irreversible=True), "--yes", code=code)


def has_left(purge, divisor=3):
    """Whether the purge has ended, and has left just the multiples of `divisor`."""
    return [int(row.split()[0].split("|")[0]) for row in purge.rows()] == [
        n for n in range(1, ROWS + 1) if n % 2 or n % divisor == 0]


def with_own_folder(site, has_bucket):
    machine = Machine(site, has_key=False)
    del machine.env["DROVER_STATE"]
    if not has_bucket:
        del machine.env["DROVER_ARCHIVE"]
    return machine


def dump_state(site):
    """Returns a function that puts the dump back."""
    login = "-h127.0.0.1", f"-p{site.state.port}", "-Upostgres"
    dump = subprocess.check_output(["pg_dump", *login, "-ndrover_state", "--clean", "drover"], env=site.state.env)
    return lambda: subprocess.run(["psql", *login, "-1", "-vON_ERROR_STOP=1", "drover"], input=dump, env=site.state.env,
                                  check=True, stdout=subprocess.DEVNULL)


@case("postgres", long=(POOL,))
def a_daemon_finds_the_hold_that_a_failover_has_lost(site):
    daemon, purge = Machine(site).start(), Purge(site)
    purge.submit(daemon, rate=1).wait_for_progress()
    daemon.drover("pause", purge.id)
    until(lambda: not site.column(purge.id, "owner"))
    site.copy_state()
    counsel = Machine(site)
    hold(counsel, purge, "case")
    counsel.destroy()
    query = f"SELECT id FROM {purge.name} WHERE id % 3 = 0 ORDER BY id;"
    held = site.shop.sql(query)
    site.fail_over()
    assert site.number("SELECT count(*) FROM legal_holds") == 0
    until(lambda: not run_command([DROVER, "status"], None, env=daemon.env).returncode)
    purge.hurry(daemon)
    daemon.drover("resume", purge.id)
    site.wait_for_all()
    assert site.shop.sql(query) == held and len(purge.rows()) < ROWS * 3 / 4
    assert site.number("SELECT count(*) FROM audit WHERE what LIKE 'restored legal hold case %'") == 1


@case("postgres")
def new_machines_find_the_holds_that_a_dump_lacks(site):
    archived, purge = Purge(site), Purge(site)
    Machine(site).drover("run", archived.job(Machine(site)), "--yes")
    go_back = dump_state(site)
    hold(Machine(site), archived, "archive")
    go_back()
    stranger = Machine(site)
    del stranger.env["DROVER_ARCHIVE"]
    stranger.drover("archive", "expire", 1, "--yes", code=REFUSED)

    hold(Machine(site), purge, "twice", "id % 5 = 0")
    go_back_to_first_use = dump_state(site)
    Machine(site).drover("legal-hold", "release", "twice")
    hold(Machine(site), purge, "twice")
    go_back_to_first_use()
    assert active(Machine(site)) == ["archive", "twice"]

    go_back()
    blind = Machine(site)
    blind.env["AWS_SECRET_ACCESS_KEY"] = "wrong"
    blind.drover("legal-hold", "list")
    delete(blind, purge, code=DENIED)
    assert purge.rows() == purge.whole
    delete(Machine(site), purge)
    assert has_left(purge)


@case("postgres")
def an_import_brings_the_holds_of_another_installation(site):
    first, second = with_own_folder(site, True), with_own_folder(site, True)
    archived, purge = Purge(site), Purge(site)
    hold(first, purge, "case")
    hold(second, archived, "case", "id < 0")
    second.drover("legal-hold", "release", "case")
    heir = Machine(site, has_key=False)
    assert heir.drover("archive", "import")["imported"] == 0
    delete(heir, purge)
    assert has_left(purge)

    first.drover("run", archived.job(first), "--yes")
    assert active(second) == [], "a neighbour is not bound"
    hold(second, purge, "case")
    second.drover("archive", "import")
    assert [name.split("~")[0] for name in active(second)] == ["case", "case"]
    hold(first, archived, "later")
    second.drover("archive", "expire", 1, "--yes", code=REFUSED)
    for name in active(second):
        second.drover("legal-hold", "release", name)
    second.drover("archive", "import")
    first.drover("archive", "import")
    assert active(second) == [] and {"case", "later"} <= set(active(first))


@case("postgres")
def a_data_folder_finds_the_holds_that_its_queue_lacks(site):
    machine, purge = with_own_folder(site, False), Purge(site)
    queue, copies = machine.folder / "queue.db", machine.folder / "archive/legal-holds"

    def put_back(content):
        for path in machine.folder.glob("queue.db-*"):
            path.unlink()
        queue.write_bytes(content)

    hold(machine, purge, "old", "id < 0")
    shutil.rmtree(copies)  # as version 0.3 leaves it
    assert active(machine) == ["old"]
    backup = queue.read_bytes()
    hold(machine, purge, "new")
    put_back(backup)
    copy = next(copies.glob("*.new.added"))
    whole = copy.read_bytes()
    copy.write_bytes(whole[:-9])
    delete(machine, purge, code=DAMAGED)
    copy.write_bytes(whole)
    delete(machine, purge)
    assert has_left(purge)

    heir = with_own_folder(site, False)
    heir.drover("archive", "import", machine.folder)
    for path in machine.folder.glob("queue.db*"):
        path.unlink()
    hold(machine, purge, "new")
    assert active(machine) == active(heir) == ["new", "old"]

    put_back(backup)
    shared = Machine(site, has_key=False)
    hold(shared, purge, "shared", "id < 0")
    go_back = dump_state(site)
    shared.drover("--data", machine.folder, "state", "migrate", "--yes")
    go_back()
    assert active(shared) == ["new", "old", "shared"]


@case("postgres")
def only_jobs_under_a_hold_need_the_bucket(site):
    machine, purge = Machine(site, has_key=False), Purge(site)
    secret, machine.env["AWS_SECRET_ACCESS_KEY"] = machine.env["AWS_SECRET_ACCESS_KEY"], "wrong"
    delete(machine, purge)
    assert purge.rows() == purge.kept
    go_back = dump_state(site)
    assert not hold(machine, purge, "case")["has_copy"]
    delete(machine, purge, code=DENIED)
    machine.env["AWS_SECRET_ACCESS_KEY"] = secret
    assert hold(machine, purge, "case")["has_copy"]
    go_back()
    assert active(machine) == ["case"]


@case("postgres")
def a_hold_from_a_machine_without_keys_is_obeyed_and_copied_by_the_next_job(site):
    counsel, worker, purge = Machine(site), Machine(site), Purge(site)
    delete(worker, Purge(site))
    go_back = dump_state(site)
    for name in "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY":
        del counsel.env[name]
    counsel.env["AWS_EC2_METADATA_DISABLED"] = "true"
    record = hold(counsel, purge, "case")
    assert record["active"] and not record["has_copy"] and len(record["warnings"]) == 1, record
    delete(worker, purge)
    assert has_left(purge)
    go_back()
    assert active(worker) == ["case"]


if __name__ == "__main__":
    skip_suite_if(why_no_bucket(), "legal holds on daemons")
    sys.exit(run_cases(open_site))
