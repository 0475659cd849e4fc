#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: tsan=a_daemon_leaves_what_it_cannot_run long threads=src/engine/worker/member.c
"""Several daemons on one state, with encrypted archives in S3, while machines die, freeze and are cut off.

test_daemons.py BUILD [--long] [NAME...]. The kinds name the server of the purged tables, or the pool before the state.
SEED=N repeats the random case."""
import functools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import threading
import time

import paths  # noqa: F401
from daemons_site import HERE, Machine, Site
from secrecy import MARK, Vault
import harness
from s3_client import why_no_bucket
from harness import BLOCKED, DROVER, INNODB, REFUSED, run_cases, skip_suite_if, until

POOL = "pgbouncer-transaction"
ROWS, HALF = 800, "id % 2 = 0"


def open_site(kind, folder):
    folder = pathlib.Path(folder, kind)
    folder.mkdir(0o755)
    return Site(DROVER, folder, *((kind, "postgres") if kind == POOL else ("postgres", kind)))


def case(*kinds, long=()):
    """A failed case shows the ends of the daemons' logs."""
    def register(function):
        @functools.wraps(function)
        def run(site):
            try:
                function(site)
            except Exception:
                for log in sorted(site.folder.glob("*.log")):
                    print(log.name, *log.read_text().splitlines()[-12:], sep="\n  ")
                raise
        return harness.case(*kinds, long=long)(run)
    return register


class Purge:
    """Fresh tables, and a job that takes half of their rows. With children, one of the tables has twins and no key."""
    count = 0

    def __init__(self, site, has_children=False):
        Purge.count += 1
        self.site, self.name, self.id = site, f"t{Purge.count}_", None
        name, series = self.name, site.shop.series(ROWS)
        self.tables = {name: HALF}
        sql = (f"CREATE TABLE {name} (id int PRIMARY KEY, v text);"
               f"INSERT INTO {name} SELECT seq, md5(concat(seq)) FROM {series};")
        if has_children:
            self.tables[name + "notes"] = HALF
            sql += (f"CREATE TABLE {name}notes (id int NOT NULL, v int, FOREIGN KEY (id) REFERENCES {name}(id));"
                    f"CREATE INDEX {name}by_id ON {name}notes (id);"
                    + f"INSERT INTO {name}notes SELECT seq, 1 FROM {series};" * 2)
        site.shop.sql(sql)
        self.whole = self.rows()
        self.kept = self.rows(only_kept=True)

    def rows(self, only_kept=False):
        return self.site.shop.sql("".join(f"SELECT * FROM {table} WHERE {f'NOT ({where})' if only_kept else '1 = 1'}"
                                          " ORDER BY 1, 2;" for table, where in self.tables.items())).splitlines()

    def job(self, machine, rate=0, **more):
        job = {"kind": "sql.purge-family" if len(self.tables) > 1 else "sql.purge", "store": "shop", "table": self.name,
               "where": HALF, "allow_scan": True,
               "tuning": {"rate": rate, "batch_items_max": 50, "per_node": 16, **more.pop("tuning", {})}, **more}
        path = machine.folder / f"{self.name}.json"
        path.write_text(json.dumps(job))
        return path

    def submit(self, machine, *options, rate=2, **more):
        """Slowly by default, so that it is still running when the test strikes."""
        self.id = machine.drover("submit", self.job(machine, rate, **more), "--yes", *options)["operation"]
        return self

    def wait_for_progress(self):
        """Returns its owner."""
        before = self.site.column(self.id, "items_done")
        until(lambda: self.site.column(self.id, "items_done") > before)
        return until(lambda: self.site.owner(self.id))

    def hurry(self, machine):
        machine.drover("tune", self.id, "--rate", "0")

    def check_and_roll_back(self, machine):
        assert self.rows() == self.kept
        status = machine.drover("status", self.id)
        assert (status["status"], status["items"]["done"]) == ("done", len(self.whole) - len(self.kept)), status
        machine.drover("rollback", self.id, "--yes")
        assert self.rows() == self.whole


def freeze_inside_transaction(site, purge):
    """Freezes the owner when its next DELETE is on the way, so that it holds the rows' locks. Returns it."""
    owner, is_frozen = purge.wait_for_progress(), threading.Event()

    def watch(data):
        if re.search(rb"DELETE[^;]*" + purge.name.encode(), data):
            site.shop_gate.watch = None
            owner.freeze()
            is_frozen.set()

    site.shop_gate.watch = watch
    assert is_frozen.wait(120)
    return owner


def wait_for_return(site, machine):
    machine.revive()
    until(lambda: machine.process.pid in site.live_pids())


def finish_and_roll_back_elsewhere(site, purges):
    """The rollbacks run on a machine that never saw the operations, with no daemon left to help."""
    stranger = Machine(site)
    for purge in purges:
        if not site.column(purge.id, "ended_at"):
            purge.hurry(stranger)
    site.wait_for_all()
    for machine in site.machines:
        if machine is not stranger:
            assert machine.process is None or machine.process.poll() is not None or machine.stop() == 0
            machine.destroy()
    for purge in purges:
        purge.check_and_roll_back(stranger)


@case("postgres", long=(POOL, *INNODB))
def daemons_are_killed_frozen_and_cut_off(site):
    daemons = [Machine(site).start() for _ in range(3)]
    purges = [Purge(site, has_children=n % 2 == 1).submit(daemons[n % 3]) for n in range(4)]
    owners = [purge.wait_for_progress() for purge in purges]
    assert len(set(owners)) > 1, "the work is spread"
    undone = purges.pop(1)
    frozen = freeze_inside_transaction(site, undone)
    killed, cut_off = (daemon for daemon in daemons if daemon is not frozen)
    killed.destroy()
    cut_off.cut_off()

    spare = Machine(site).start()
    spare.drover("rollback", undone.id, "--yes")
    assert undone.rows() == undone.whole
    until(lambda: all(site.owner(purge.id) is spare for purge in purges))
    until(lambda: site.live_pids() == {spare.process.pid})
    assert [w["count"] for w in spare.drover("health")["warnings"] if w["type"] == "dead_workers"] == [3]
    paused = purges[0]
    spare.drover("pause", paused.id)
    until(lambda: not site.column(paused.id, "owner"))
    left = paused.rows()
    wait_for_return(site, frozen)
    wait_for_return(site, cut_off)
    purges[1].wait_for_progress()
    assert paused.rows() == left and left != paused.kept
    spare.drover("resume", paused.id)
    finish_and_roll_back_elsewhere(site, purges)
    assert undone.rows() == undone.whole


@case("postgres")
def what_is_shared(site):
    sent = site.folder / "sent"
    config = {"notify": {"command": f"tee -a {sent}"}}
    daemons = [Machine(site, config=config).start() for _ in range(2)]
    first, second = Purge(site, has_children=True), Purge(site)
    one_at_a_time = {"tuning": {"per_node": 1}}
    first.submit(daemons[0], "--idempotency-key", "night", **one_at_a_time)
    assert first.submit(daemons[1], "--idempotency-key", "night", **one_at_a_time).id == 1
    owner = first.wait_for_progress()
    second.submit(daemons[1], **one_at_a_time)
    first.wait_for_progress()
    assert site.column(second.id, "started_at") == 0, "the node is taken"
    daemons[0].drover("tune", second.id, "--priority", "5")
    second.wait_for_progress()
    second.hurry(owner)
    until(lambda: sent.exists() and '"ended"' in sent.read_text())

    leader = until(site.leader)
    other = next(daemon for daemon in daemons if daemon is not leader)
    assert leader.stop() == 0
    leader.destroy()
    assert site.number("SELECT count(*) FROM daemons WHERE ending = 'left'") == 1
    assert first.wait_for_progress() is other and until(site.leader) is other
    assert site.number("SELECT max(deaths) FROM steps") == 0, "handed over in order"
    first.hurry(other)
    until(lambda: sent.read_text().count('"ended"') >= 2)
    assert other.stop() == 0
    assert sorted(re.findall(r'"(\d)-ended-', sent.read_text())) == ["1", "2"]

    other.destroy()
    stranger = Machine(site)
    assert stranger.drover("report", first.id)["certificate"]["verified"]
    site.shop.sql(f"INSERT INTO {second.name} VALUES (2, 'taken');")
    assert stranger.drover("rollback", second.id, "--yes", code=BLOCKED)["items"]["conflicts"] == 1
    stranger.destroy()
    assert [line["key"] for line in Machine(site).drover("report", second.id)["conflict_list"]["first"]] == [{"id": 2}]


@case("postgres", long=(POOL, *INNODB))
def a_daemon_leaves_what_it_cannot_run(site):
    planner, purge = Machine(site), Purge(site)
    purge.submit(planner, rate=0)
    unable = [Machine(site, has_key=False).start(), Machine(site, has_store=False).start()]
    until(lambda: site.number("SELECT count(*) FROM declines") == 2)
    status = planner.drover("status", purge.id)
    assert (status["status"], status["cause"]) == ("queued", "no_daemon"), status
    Machine(site, has_store=False).drover("work")
    Machine(site, has_store=False).drover("run", purge.id, "--yes", code=REFUSED)
    assert purge.rows() == purge.whole
    planner.drover("run", purge.id, "--yes")
    assert all(daemon.process.poll() is None for daemon in unable)
    purge.check_and_roll_back(Machine(site))


@case("postgres")
def a_killed_command_is_superseded_and_ctrl_c_halts_the_daemon(site):
    user, purge = Machine(site), Purge(site)
    user.start("run", purge.job(user, rate=10), "--yes")
    until(lambda: purge.rows() != purge.whole)
    user.process.kill()
    site.shop.sql(f"DELETE FROM {purge.name} WHERE {HALF};")
    repeat = Machine(site).drover("run", purge.job(user), "--yes")  # usually before the lease has ended
    assert [other["operation"] for other in repeat["same_job"]] == [1], repeat
    site.shop.sql(f"INSERT INTO {purge.name} VALUES ({ROWS - 2}, 'new');")
    before = purge.rows()
    Machine(site).start()
    until(lambda: site.column(1, "ended_at"))
    assert (user.drover("status", "1")["cause"], purge.rows()) == ("superseded", before)

    purge = Purge(site)
    user.start("run", purge.job(user, rate=10), "--yes")
    until(lambda: purge.rows() != purge.whole)
    user.process.send_signal(signal.SIGINT)
    assert (user.process.wait(), user.drover("status", "2")["status"]) == (130, "paused")


@case("postgres")
def the_last_batch_of_a_killed_command_is_counted_once(site):
    user, purge = Machine(site), Purge(site)
    harness.run_command([DROVER, "run", purge.job(user, rate=0), "--yes"], harness.KILLED, env=user.env,
                        fault="erase.after@1=kill")
    user.drover("stop", "1")
    Machine(site).start()
    until(lambda: site.column(1, "ended_at"))
    assert not user.drover("status", "1")["count_certain"]
    status, gone = user.drover("stop", "1"), len(purge.whole) - len(purge.rows())
    assert (status["items"]["done"], status["count_certain"]) == (gone, True), status
    assert user.drover("report", "1")["totals"]["done"] == gone
    assert (user.drover("rollback", "1", "--yes")["items"]["done"], purge.rows()) == (gone, purge.whole)


@case(long=("postgres",))
def guards_hold_after_a_takeover(site):
    daemon, limit = Machine(site).start(), 200
    purge = Purge(site).submit(daemon, rate=10)
    daemon.drover("tune", purge.id, "--max-items", limit)
    purge.wait_for_progress()
    drift_limit = site.column(purge.id, "drift_limit")
    daemon.gates[0].is_open.clear()  # it goes on until its lease ends, and saves nothing
    spare = Machine(site).start()
    until(lambda: site.owner(purge.id) is spare)
    until(lambda: spare.drover("status", purge.id)["status"] == "paused")
    assert spare.drover("status", purge.id)["cause"] == "max_items"
    assert ROWS - len(purge.rows()) == limit
    assert site.column(purge.id, "drift_limit") == drift_limit


@case(long=("postgres", POOL))
def a_frozen_rollback_is_taken_over(site):
    daemons = [Machine(site).start() for _ in range(2)]
    purge = Purge(site, has_children=True).submit(daemons[0], rate=0)
    site.wait_for_all()
    asker = Machine(site).start("rollback", str(purge.id), "--yes", "--rate", "40", "--throttled")
    until(lambda: site.column(purge.id, "items_undone"))
    frozen = site.owner(purge.id)
    frozen.freeze()
    until(lambda: site.owner(purge.id) not in (None, frozen))
    frozen.revive()
    purge.hurry(daemons[0])
    assert asker.process.wait(180) == 0
    assert purge.rows() == purge.whole


@case(long=("postgres", POOL))
def the_state_restarts(site):
    daemons = [Machine(site).start() for _ in range(3)]
    purges = [Purge(site, has_children=n == 1).submit(daemons[n]) for n in range(3)]
    for purge in purges:
        purge.wait_for_progress()
    site.control_state("crash")
    time.sleep(20)  # longer than every lease, and than the queue of a data folder is waited for
    site.control_state("again")
    for purge in purges:
        purge.wait_for_progress()
    assert all(daemon.process.poll() is None for daemon in daemons)
    finish_and_roll_back_elsewhere(site, purges)


@case(long=("postgres", POOL))
def a_failover_loses_commits(site):
    daemons = [Machine(site).start() for _ in range(3)]
    running, finished, undone = (Purge(site, has_children=n == 0).submit(daemons[n]) for n in range(3))
    for purge in running, finished, undone:
        purge.wait_for_progress()
    site.copy_state()
    finished.hurry(daemons[0])
    daemons[0].drover("rollback", undone.id, "--yes")
    lost, half_lost = Purge(site, has_children=True).submit(daemons[1], rate=0), Purge(site).submit(daemons[2])
    half_lost.wait_for_progress()
    until(lambda: site.column(lost.id, "manifest_ended_at") and site.column(finished.id, "ended_at"))
    site.fail_over()

    until(lambda: site.number("SELECT count(*) FROM operations") == 5)
    for purge in lost, half_lost:
        purge.id = site.number(f"SELECT id FROM operations WHERE target LIKE '%{purge.name[:-1]}\\_'")
    assert daemons[0].drover("status", undone.id)["status"] == "paused" and undone.rows() == undone.whole
    for purge in running, finished:
        until(lambda: daemons[0].drover("status", purge.id)["status"] == "paused")
        daemons[0].drover("resume", purge.id)
    for purge in undone, half_lost:
        Machine(site).drover("rollback", purge.id, "--yes")
        assert purge.rows() == purge.whole
    finish_and_roll_back_elsewhere(site, [running, finished, lost])


@case("postgres")
def state_and_bucket_show_no_value_of_a_row(site):
    def fetch(path):
        return subprocess.check_output([HERE / "s3_server.sh", "curl", site.root / "s3", f"/drover{path}"])

    def objects():
        return re.findall("<Key>([^<]*)", fetch(f"?list-type=2&prefix={site.folder.name}%2F").decode())
    copies = Vault(DROVER, site.folder / "copies", has_key=False)
    site.shop.sql(f"CREATE TABLE marked (id text PRIMARY KEY, n int); INSERT INTO marked SELECT '{MARK}' || seq, seq"
                  f" FROM {site.shop.series(60)};")
    Machine(site).drover("sql", "purge", "--url", "shop", "--table", "marked", "--where", "n > 10", "--order-by", "id",
                         "--allow-scan", "--batch-max", 20, "--yes")
    assert Machine(site).drover("key", "rotate")["resealed"] == 1
    site.shop.sql(f"INSERT INTO marked VALUES ('{MARK}11', 0);")
    machine = Machine(site)
    assert machine.drover("rollback", 1, "--yes", code=BLOCKED)["items"]["undone"] == 49
    assert machine.drover("archive", "conflicts", 1)["key"] == {"id": f"{MARK}11"}
    shutil.copytree(machine.folder, copies.data)
    subprocess.run(["pg_dump", "-h127.0.0.1", f"-p{site.state.port}", "-Upostgres", "-ndrover_state", "-f",
                    copies.data / "state.sql", "drover"], env=site.state.env, check=True)
    for number, name in enumerate(objects()):
        (copies.data / str(number)).write_bytes(fetch(f"/{name}"))
    assert len(objects()) > 3 and not copies.leaks(), copies.leaks()
    machine.drover("archive", "expire", 1, "--yes")
    assert all("/marks/" in name for name in objects())


@case(long=("postgres", POOL, "mariadb"))
def random_trouble(site):
    seed = int(os.environ.get("SEED", "1"))
    dice = random.Random(seed)
    daemons = [Machine(site).start() for _ in range(3)]
    purges = [Purge(site, has_children=n % 3 == 0).submit(daemons[n % 3]) for n in range(9)]
    for _ in range(6):
        victim = daemons.pop(dice.randrange(3))
        trouble = dice.choice([victim.destroy, victim.stop, victim.freeze, victim.cut_off,
                               victim.gates[0].is_open.clear, victim.gates[1].is_open.clear])
        trouble()
        time.sleep(dice.choice([1, 6, 9, 14]))  # around the ends of its right to work and of its lease
        if victim.process.poll() is None:
            victim.revive()
        daemons.append(victim if victim.process.poll() is None else Machine(site).start())
    finish_and_roll_back_elsewhere(site, purges)


if __name__ == "__main__":
    skip_suite_if(why_no_bucket(), "daemons")
    sys.exit(run_cases(open_site))
