# SPDX-License-Identifier: Apache-2.0
"""Live scenarios for test_table_lifecycle.py: two applications work while nodes join, leave, die and come back, and
while columns are added."""
import contextlib
import os
import time

from test_table import Daemon
from table_apps import Application, admin_url, client, drover_table, latencies, put, start_gateway
from table_lib import INPUT_OR_REFUSED
from table_moves import holds, layout
from table_standby import Pair
from table_steps import ADD_AGE, YES, dead, fails, kill_at, leave_held
from harness import IS_LONG, REFUSED, ROLLED_BACK, ROUTER_ACCEPTED, must

DROP_AGE = (*ADD_AGE[:3], "--do", ADD_AGE[6], "--undo", ADD_AGE[4], "--on-routers", "first", *YES,
            "--accept", "lost-values:users")
FAILOVER = ("table", "node", "failover", Pair.name, *YES)


def let_work(case, apps, rounds=900 if IS_LONG else 4):
    goals = [len(app.seconds) + rounds for app in apps]
    case.until(lambda: all(len(app.seconds) >= goal for app, goal in zip(apps, goals)), 600)


def run_under_load(case, apps, *commands):
    for args in commands:
        case.drover.must(*args)
        let_work(case, apps)


def acknowledged(apps, excused=()):
    """Stops the applications. They may have seen errors only for the excused keys."""
    for app in apps:
        app.stop()
        errors = [(key, text) for key, text in app.errors.items() if key not in excused]
        must(not errors, f"the application saw {len(errors)} errors: {errors[:2]}")
        must(not app.missed, f"rows could not be read back: {app.missed[:5]}")
    keys = set().union(*(app.acknowledged for app in apps))
    print(f"     {len(keys)} rows; an insert and a read: {latencies(s for app in apps for s in app.seconds)}")
    return keys


def live_with_the_client(case):
    def start(first_key):
        table = stack.enter_context(contextlib.closing(client(case, 300, drover_table.http_map(daemon.url, "users"))))
        app = Application(lambda key: put(case, table, key, "x"),
                          lambda key: table.read(key, f"SELECT v FROM {{shard}} WHERE id = {key}"), first_key)
        stack.callback(app.stop)
        return app

    node = case.nodes.all[3]
    case.create(3, 2, (1, 2, 3))
    with contextlib.ExitStack() as stack:
        daemon = Daemon(case)
        stack.callback(daemon.stop)
        apps = [start(n * 1000000) for n in (1, 2)]
        let_work(case, apps)
        run_under_load(case, apps, case.rebalance_args(add=(4,), remove=(1,)))
        with dead(node):
            run_under_load(case, apps, ("table", "node", "down", node.name, *YES), case.rebalance_args(), ADD_AGE)
        let_work(case, apps)
        run_under_load(case, apps, ("table", "node", "up", node.name, *YES), case.rebalance_args())
        case.base = dict.fromkeys(acknowledged(apps), "x")
    must(holds(case, 4) == 2, "the node was not taken in again")
    case.check_all()


def ask(gateway, database, query):
    with contextlib.closing(gateway.connect(database, is_admin=True)) as link:
        return link.query(query)


def create_with_fronts(case, gateway):
    fronts = [word for name in ("f1", "f2") for word in ("--router", f"{name}={admin_url(gateway, name)}")]
    fronts += ROUTER_ACCEPTED
    case.drover.must(*case.create_args(3, 2, (1, 2), *fronts), wanted=REFUSED)
    ask(gateway, "f2", "CREATE TABLE users (id INT)")
    case.drover.must(*case.create_args(3, 1, (1, 2), *fronts), wanted=ROLLED_BACK)
    ask(gateway, "f2", "DROP TABLE users")
    case.drover.must(*case.create_args(3, 1, (1, 2), *fronts))
    case.drover.must("table", "route", "users", 1, wanted=REFUSED)
    if case.kind == "postgres":
        must("shard key" in str(fails(ask, gateway, "f1", "UPDATE users SET id = 2")), "a key can be updated")


def lose_the_primary(case, apps, gateway, pair):
    """Returns the keys whose statements failed before the standby had taken over."""
    must(not any(app.errors for app in apps), f"the applications saw {[app.errors for app in apps]}")
    pair.primary.crash()
    begin = time.monotonic()
    pair.promote()
    if case.kind == "mariadb":  # a PostgreSQL front finds the new primary by itself
        case.drover.must(*FAILOVER)
    seconds = time.monotonic() - begin
    let_work(case, apps, 1)
    failed = {key for app in apps for key in list(app.errors)}
    print(f"     {len(failed)} statements failed in the {seconds:.1f} s without a primary")
    let_work(case, apps)
    if case.kind == "postgres":
        ask(gateway, "f1", "SELECT count(*) FROM users")
        case.drover.must("health", says="table node failover pair")
        case.drover.must(*FAILOVER)
    pair.primary.again()  # and it believes that it is the primary
    code, out = case.drover.run(*FAILOVER, "--url", pair.url(pair.primary, pair.standby))
    must(code != 0 and "failover NODE" in out, f"two primaries were accepted: {out}")
    case.drover.must(*FAILOVER, "--url", case.nodes.all[2].url, wanted=REFUSED, says="node pair: *users_s")
    let_work(case, apps)
    for key in failed - set().union(*(app.acknowledged for app in apps)):
        ask(gateway, "f1", f"DELETE FROM users WHERE id = {key}; INSERT INTO users (id, v) VALUES ({key}, 'x')")
    node = pair.node(pair.standby)
    there = {key for table, _ in node.records() for key in node.rows(table)}
    must(failed <= there, f"statements for other nodes failed: {[app.errors for app in apps]}")
    return failed


def use_fronts(case, gateway, pair, stack):
    """Returns the keys that the table must have."""
    def start(number):
        link = stack.enter_context(contextlib.closing(gateway.connect(f"f{number}", is_admin=True)))
        app = Application(lambda key: link.query(f"INSERT INTO users (id, v) VALUES ({key}, 'x')"),
                          lambda key: link.query(f"SELECT v FROM users WHERE id = {key}"), number * 1000000)
        stack.callback(app.stop)
        return app

    apps = [start(1), start(2)]
    let_work(case, apps)
    before = layout(case)
    case.drover.must(*case.rebalance_args("--add", pair.url(pair.standby, pair.primary)), wanted=INPUT_OR_REFUSED)
    add = ("--add", f"{pair.name}={pair.url(pair.primary, pair.standby)}")
    op = leave_held(case, *case.rebalance_args(*add, hold="1h"))
    must(layout(case) != before, "nothing has moved")
    let_work(case, apps)
    run_under_load(case, apps, ("rollback", op, *YES), ADD_AGE, DROP_AGE, case.rebalance_args(*add, remove=(1,)))
    failed = lose_the_primary(case, apps, gateway, pair)
    run_under_load(case, apps, ADD_AGE)
    return acknowledged(apps, failed) | failed


def replace_a_front(case, gateway, pair):
    with dead(pair.node(pair.standby)):
        case.drover.must("table", "node", "down", pair.name, *YES)
    case.drover.must("table", "node", "up", pair.name, *YES)
    case.drover.must("table", "node", "down", "f2", *YES)  # so that it misses the next move
    replace = ("--router", admin_url(gateway, "f3"), "--remove", "f1", "--remove", pair.name, *ROUTER_ACCEPTED)
    op = kill_at(case, "fleet.cutover.switched", *case.rebalance_args(*replace))
    must(case.settle(op) == "done", "the move was not resumed")
    case.drover.must("table", "node", "up", "f2", *YES)


def live_with_fronts(case):
    with contextlib.ExitStack() as stack:
        gateway = start_gateway(case.kind, os.path.join(os.path.dirname(case.dir), "gateway"), ("f1", "f2", "f3"))
        stack.callback(gateway.stop)
        pair = Pair(case, stack)
        create_with_fronts(case, gateway)
        keys = use_fronts(case, gateway, pair, stack)
        replace_a_front(case, gateway, pair)
        for name in ("f2", "f3"):
            rows = sorted(int(row[0]) for row in ask(gateway, name, "SELECT id FROM users WHERE age = 7"))
            must(rows == sorted(keys), f"{name} has other rows")
        case.check_healthy()
        case.drover.must("table", "drop", "users", "--grace-period", "0s", *YES)
        servers = "mysql.servers" if case.kind == "mariadb" else "pg_foreign_server"
        for name in ("f1", "f2", "f3"):
            ask(gateway, name, "CREATE TABLE users (id INT)")
            must(not ask(gateway, name, f"SELECT 1 FROM {servers}"), f"{name} still has a server")
        case.check_nodes()
