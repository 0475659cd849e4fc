# SPDX-License-Identifier: Apache-2.0
"""Cases of test_table_lifecycle.py about looking after fronts."""
import concurrent.futures
import contextlib
import os
import re
import signal
import subprocess
import sys

from table_apps import admin_url, start_gateway
from table_lib import HERE
from table_live import ask
from table_moves import layout
from table_steps import YES, kill_at
from frozen import is_frozen  # table_lib has put its folder on the path
from harness import REFUSED, ROLLED_BACK, ROUTER_ACCEPTED, UNHEALTHY, must

NUMBERED = {"postgres": "id BIGSERIAL PRIMARY KEY, n INT DEFAULT 0",
            "mariadb": "id BIGINT AUTO_INCREMENT PRIMARY KEY, n INT DEFAULT 0"}
INSERT_EIGHT = "INSERT INTO users (n) VALUES " + ", ".join(["(0)"] * 8)


def start_fronts(case, stack):
    gateway = start_gateway(case.kind, os.path.join(os.path.dirname(case.dir), "gateway"), ("f1", "f2"))
    stack.callback(gateway.stop)
    return gateway


def front(gateway, name):
    return "--router", f"{name}={admin_url(gateway, name)}", *ROUTER_ACCEPTED


def an_update_runs_once(case, gateway):
    update = ("table", "exec", "users", "--do", "UPDATE {shard} SET n = n + 1",
              "--undo", "UPDATE {shard} SET n = n - 1")
    case.drover.must(*update, *YES, wanted=REFUSED, says="--on-routers never")
    case.drover.must(*update, "--on-routers", "never", *YES, "--accept", "lost-values:users")
    must(ask(gateway, "f1", "SELECT DISTINCT n FROM users") == [("1",)], "the rows were not updated once")


def a_lost_front_is_rebuilt(case, gateway):
    ask(gateway, "f1", "DROP TABLE users")
    case.drover.must("health", wanted=UNHEALTHY, says="table node down f1")
    case.drover.must("table", "node", "down", "f1", *YES)
    case.drover.must("health", says="table node up f1")
    case.drover.must("table", "node", "up", "f1", *YES)
    ask(gateway, "f1", INSERT_EIGHT)


def a_numbering_front_is_replaced(case, gateway):
    replace = case.rebalance_args(*front(gateway, "f2"), "--remove", "f1")
    case.drover.must(*replace, wanted=ROLLED_BACK, says="f2: users *--remove")
    case.drover.must("table", "node", "down", "f1", *YES)
    case.drover.must(*replace)
    ask(gateway, "f2", INSERT_EIGHT)


def a_password_is_changed(case, gateway):
    node = case.nodes.all[0]
    change = "ALTER ROLE drover PASSWORD '%s'" if case.kind == "postgres" else "ALTER USER drover IDENTIFIED BY '%s'"
    url = re.sub(":[^:]*@", ":renewed@", node.url)
    ask(node.server, "drover", change % "renewed")
    try:
        case.drover.must("table", "node", "failover", node.name, "--url", url, *YES)
        gateway.crash()  # its open connections would hide the old password
        gateway.again()
        must(ask(gateway, "f2", "SELECT count(*) FROM users") == [("24",)], "rows are missing")
    finally:
        ask(node.server, "drover", change % node.server.password)


def a_front_is_looked_after(case):
    with contextlib.ExitStack() as stack:
        gateway = start_fronts(case, stack)
        create = case.create_args(2, 1, (1,), *front(gateway, "f1"))
        create[create.index("--columns") + 1] = NUMBERED[case.kind]
        case.drover.must(*create)
        ask(gateway, "f1", INSERT_EIGHT)
        for step in (an_update_runs_once, a_lost_front_is_rebuilt, a_numbering_front_is_replaced,
                     a_password_is_changed):
            step(case, gateway)


def a_front_counts_before_shards_change(case):
    """Until its counter has started, Spider asks the other shards for their status in every UPDATE, which then fails if
    drover is changing a trigger of one."""
    def questions():
        return sum(int(ask(server, "drover", "SHOW GLOBAL STATUS LIKE 'Com_show_table_status'")[0][1])
                   for server in {node.server for node in case.nodes.all})

    def update():
        ask(gateway, "f1", "UPDATE users SET n = n + 1 WHERE id = 1")

    def update_during(run):
        while not run.done():
            update()

    def check(rows):
        before = questions()
        for _ in range(30):
            update()
        must(questions() - before < 15, "the front asks for the status of shards in every UPDATE")
        ask(gateway, "f1", INSERT_EIGHT)
        found = ask(gateway, "f1", "SELECT count(*), max(id) FROM users")
        must(found == [(str(rows), str(rows))], f"a row was added, or a number used up: {found}")

    with contextlib.ExitStack() as stack:
        gateway = start_fronts(case, stack)
        create = case.create_args(2, 1, (1,), *front(gateway, "f1"))
        create[create.index("--columns") + 1] = NUMBERED[case.kind]
        case.drover.must(*create)
        ask(gateway, "f1", INSERT_EIGHT)
        gateway.crash()
        gateway.again()
        op = kill_at(case, "fleet.capture.done", *case.rebalance_args(add=(2,)))
        check(16)
        with concurrent.futures.ThreadPoolExecutor() as pool:  # UPDATEs that waited for the switch meet its INSERT
            run = pool.submit(kill_at, case, "fleet.cutover.held", "run", op, *YES)
            for job in [pool.submit(update_during, run) for _ in range(3)] + [run]:
                job.result()
        check(24)
        case.drover.must("run", op, *YES)
        first = case.drover.table("users")["shards"][0]
        holder = next(node for node in case.nodes.all if node.name == first["holders"][0])
        ask(holder.server, holder.database, f"ALTER TABLE {first['table']} AUTO_INCREMENT = 500")
        case.drover.must("table", "node-up", "f1", *YES)
        ask(gateway, "f1", INSERT_EIGHT)
        must(ask(gateway, "f1", "SELECT max(id) FROM users") == [("507",)], "node-up did not renew the counter")
        ask(gateway, "f1", "CREATE TABLE seen (id BIGINT) ENGINE = MyISAM")
        ask(gateway, "f1", "CREATE TRIGGER see BEFORE INSERT ON users FOR EACH ROW INSERT INTO seen VALUES (NEW.id)")
        case.drover.must(*case.rebalance_args(remove=(2,)))
        must(ask(gateway, "f1", "SELECT id FROM seen") == [], "a trigger has seen a row that nobody inserted")


def a_new_front_gets_the_grants(case, gateway):
    ask(gateway, "f1", "CREATE USER app; GRANT SELECT ON users TO app")
    case.drover.must(*case.rebalance_args(*front(gateway, "f2")))
    grants = {"postgres": "SELECT 1 WHERE has_table_privilege('app', 'users', 'SELECT')",
              "mariadb": "SELECT 1 FROM mysql.tables_priv WHERE Db = 'f2' AND User = 'app'"}
    must(ask(gateway, "f2", grants[case.kind]), "the new front lacks the grant")


def no_shard_moves_out_of_reach(case, gateway):
    """The front's account may not enter the folder with this socket, but drover may."""
    node, hidden = case.nodes.all[3], os.path.join(case.dir, "hidden")
    os.symlink(node.server.folder, hidden)
    socket = f"host={hidden}" if case.kind == "postgres" else f"socket={hidden}/sql.sock"
    url = node.url.replace(f"127.0.0.1:{node.server.proxy.port}", f"localhost:{node.server.port}")
    before = layout(case)
    case.drover.must(*case.rebalance_args("--add", f"n4={url}&{socket}", "--give-up", "1s"),
                     wanted=ROLLED_BACK, says="f1 *node n4")
    must(layout(case) == before and ask(gateway, "f1", "SELECT count(*) FROM users") == [("0",)], "a shard has moved")


def a_frozen_drover_frees_the_front(case, gateway):
    """As when its host loses power inside a switch."""
    run = case.drover.start(*case.rebalance_args(add=(2,)), env={"DROVER_FAULT": "fleet.cutover.fenced=stop"})
    case.until(lambda: is_frozen(run), 120)
    try:
        ask(gateway, "f1", "SELECT count(*) FROM users")
    finally:
        run.send_signal(signal.SIGCONT)
        code, out = case.drover.finish(run)
    must(code == 0, f"the move did not go on: {out[-500:]}")
    ask(gateway, "f1", "INSERT INTO users (id) VALUES (1), (2), (3), (4), (5), (6)")


def a_front_stays_usable(case):
    with contextlib.ExitStack() as stack:
        gateway = start_fronts(case, stack)
        case.drover.must(*case.create_args(2, 1, (1,), *front(gateway, "f1")))
        if os.geteuid() == 0:
            no_shard_moves_out_of_reach(case, gateway)
        else:
            print(f"SKIP no_shard_moves_out_of_reach on {case.kind}: "
                  "the servers need an account other than drover's; run as root", flush=True)
        a_new_front_gets_the_grants(case, gateway)
        a_frozen_drover_frees_the_front(case, gateway)
        case.check_nodes()


def a_primary_loses_power(case):
    build = os.path.dirname(case.drover.program)
    subprocess.run([sys.executable, HERE / "table_power_loss.py", build, case.kind], check=True)
