# SPDX-License-Identifier: Apache-2.0
"""Cases of test_table_distribute.py with real applications: pgbench, sysbench and Django."""
import concurrent.futures
import os
import re
import shutil
import threading

from table_distribute_site import PATIENT
from table_lib import HERE
from table_standby import postgres_program
from table_steps import YES, kill_at
import drivers
from harness import Skipped, must, run_command

SYSBENCH_ROWS = 20000
# oltp_write_only cannot tell a lost write, so this runs a transfer like pgbench's on sysbench's table.
TRANSFER = f"""
function thread_init() link = sysbench.sql.driver():connect() end
function event()
  local id, delta = sysbench.rand.uniform(1, {SYSBENCH_ROWS}), sysbench.rand.uniform(1, 9)
  link:query("BEGIN")
  link:query(string.format("UPDATE sbtest1 SET k = k + %d WHERE id = %d", delta, id))
  link:query(string.format("INSERT INTO history VALUES (%d, %d)", id, delta))
  link:query("COMMIT")
end
"""


def run(*command, **options):
    return run_command(command, timeout=None, **options).stdout


def pgbench(site):
    """Returns the table, the command of three seconds of load, and the query that counts wrong balances. Two updates
    of one row at a time are repeated, as a front on PostgreSQL requires."""
    program, url = postgres_program("pgbench"), site.url("shop")
    run(program, "-i", "-q", url)
    wrong = """SELECT count(*) FILTER (WHERE abalance IS DISTINCT FROM coalesce(total, 0)), count(*) = 100000
               FROM pgbench_accounts FULL JOIN (SELECT aid, sum(delta) AS total FROM pgbench_history GROUP BY aid) h
               USING (aid)"""
    return "pgbench_accounts", (program, "-n", "-c3", "-T3", "-R60", "-Mprepared", "--max-tries=5", url), wrong


def sysbench(site):
    if not shutil.which("sysbench"):
        raise Skipped("install the package sysbench")
    command = ("sysbench", "--mysql-host=127.0.0.1", f"--mysql-port={site.server.port}", "--mysql-user=root",
               f"--mysql-password={site.server.password}", "--mysql-db=shop", "--mysql-ignore-errors=0")
    run(*command, "oltp_write_only", f"--table-size={SYSBENCH_ROWS}", "prepare")
    site.ask("CREATE TABLE history AS SELECT id, k AS delta FROM sbtest1")
    script = os.path.join(site.dir, "transfer.lua")
    with open(script, "w") as file:
        file.write(TRANSFER)
    wrong = f"""SELECT count(*) - sum(k <=> total), IF(count(*) = {SYSBENCH_ROWS}, 't', 'f')
                FROM sbtest1 LEFT JOIN (SELECT id, sum(delta) AS total FROM history GROUP BY id) h USING (id)"""
    return "sbtest1", (*command, "--threads=3", "--time=3", "--rate=60", script, "run"), wrong


def keep_running(command, is_ending):
    outputs = []
    while not is_ending.is_set():
        outputs.append(run(*command))
    return "".join(outputs)


def a_benchmark_keeps_its_balances(site):
    table, load, wrong = pgbench(site) if site.kind == "postgres" else sysbench(site)
    reshard = ("table", "reshard", table, "--shards", 16, "--grace-period", "0s", *PATIENT, *YES)
    is_ending = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        output = pool.submit(keep_running, load, is_ending)
        try:
            for job, point in ((site.distribute(table, shards=4), "fleet.swap.renaming"),
                               (reshard, "fleet.switch.done"), (site.undistribute(table), "fleet.swap.drained")):
                op = kill_at(site, "store.shard.spread.committed@2", *job)
                kill_at(site, point, "run", op, *YES)
                site.drover.must("run", op, *YES)
        finally:
            is_ending.set()
    must(not re.search("failed transactions: [1-9]|ignored errors: *[1-9]", output.result()), output.result()[-900:])
    must(site.ask(wrong) == [("0", "t")], f"balances differ: {site.ask(wrong)}")
    site.check_tidy()


def django_keeps_working(site):
    python, why_not = drivers.find_python()
    if why_not:
        raise Skipped(why_not)

    def django(phase):
        run(python, HERE / "table_distribute_django.py", site.url("shop"), phase)

    django("create")
    django("plain")
    refusal = site.drover.run(*site.distribute("shop_order"))[1]
    names = re.findall(r"--accept (foreign-key:\w+)  -- ", refusal)
    must(len(names) == 2, f"not two foreign keys: {refusal}")
    site.drover.must(*site.distribute("shop_order", *names, shards=4))
    django("front")
    site.drover.must(*site.undistribute("shop_order"))
    django("plain")
    django("migrate")
