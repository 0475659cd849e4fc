#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long whole-build builds=test_queue_rounds builds=test_queue_trouble builds=test_queue_sim builds=test_queue
# labels: builds=test_queue_order builds=test_queue_keep builds=test_queue_rollback builds=test_queue_undo
# labels: builds=test_queue_upgrade
"""The queue in PostgreSQL: its unit tests, lost commits, standbys, refusals, and `drover state migrate`.

test_shared_state.py BUILD [--long] [NAME...]. The kinds name the state's server.
test_daemons.py tests who does the work."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import threading
import unittest.mock
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
from client_lib import reserve_port
from daemons_site import Machine, Site, url_at
from denials import deny
from frozen import freeze
from tcp_proxy import Rule
from s3_client import why_no_bucket
from harness import (BLOCKED, BUILD, DAMAGED, DROVER, INPUT, IS_LONG, KILLED, NOT_FOUND, REFUSED, SUPPORT, UNHEALTHY,
                     ask, case, run_cases, run_command, skip_suite_if, until)

POOL = "pgbouncer-transaction"
UNREACHABLE = 5
LOCAL = ("--state", "", "--archive", "")
PLAIN = "sslmode=disable"  # so that a gate sees the statements


def open_site(kind, folder):
    folder = pathlib.Path(folder, kind)
    folder.mkdir(0o755)
    return Site(DROVER, folder, kind)


def run(machine, *args, code=0, **env):
    """Returns all that it has printed, which never has a password."""
    done = run_command([machine.site.program, *args], code, env=machine.env | env)
    said = done.stdout + done.stderr
    assert machine.site.state.password not in said and machine.site.state.password_url not in said, said
    return said


def make_table(site, name):
    site.shop.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, v text);"
                  f"INSERT INTO {name} SELECT seq, md5(seq::text) FROM {site.shop.series(200)};")
    return rows(site, name)


def rows(site, name):
    return site.shop.sql(f"SELECT * FROM {name} ORDER BY id;").splitlines()


def purge(table, url="shop"):
    return "sql", "purge", "--url", url, "--table", table, "--where", "id > 100", "--batch-max", "20", "--yes"


def submit(machine, table, *options, **expected):
    job = machine.folder / "job.json"
    job.write_text(json.dumps({"kind": "sql.purge", "store": "shop", "table": table, "where": "id > 100"}))
    return run(machine, "submit", job, "--yes", *options, **expected)


def cost(machine, *args):
    """The statements and the requests of a command."""
    seen = [], []
    for gate, sent in zip(machine.gates, seen):
        gate.watch = sent.append
    run(machine, *args, DROVER_STATE=f"{machine.env['DROVER_STATE']}?{PLAIN}")
    return [len(sent) for sent in seen]


def s3(site, path, *options):
    return subprocess.check_output([SUPPORT.parent / "support/s3_server.sh", "curl", site.root / "s3", path, *options],
                                   text=True)


def findings(machine, name, code=UNHEALTHY):
    report = machine.drover("health", code=code)
    return sorted(detail["operation"] for finding in report["issues"] + report["warnings"] if finding["type"] == name
                  for detail in finding["details"])


def check_damage_is_found(site, machine):
    def first_object(op, start):
        prefix = machine.drover("archive", "list", op)[0]["path"].removeprefix("s3://drover/") + "/" + start
        listing = s3(site, f"/drover?list-type=2&prefix={urllib.parse.quote(prefix, safe='')}")
        return "/drover/" + re.search(r"<Key>([^<]*(/key|json|-\w{16}))<", listing)[1]

    for op, start in (1, "step"), (2, "manifest"), (3, "key"):
        s3(site, first_object(op, start), "-X", "DELETE")
    assert findings(machine, "damaged_archives") == [1, 2, 3]
    s3(site, first_object(6, "manifest"), "-X", "PUT", "-H", "Content-Type: text/plain", "-d", "{}")
    assert any(6 in findings(machine, "damaged_archives") for _ in range(8))
    with unittest.mock.patch.dict(machine.env, AWS_SECRET_ACCESS_KEY="wrong"):
        assert findings(machine, "unreachable_archives") and not findings(machine, "damaged_archives")
        alerts = {alert["alert"]: alert for alert in machine.drover("alerts", "check", code=UNHEALTHY)}
        assert alerts["lost_archives"]["unknown"] and not alerts["lost_archives"]["firing"]
        assert alerts["unreachable_archives"]["firing"]
    assert findings(machine, "damaged_archives") == [1, 2, 3, 6]
    assert [found["operation"] for found in machine.drover("archive", "list") if found["damaged"]] == [6, 3, 2, 1]


@case("postgres")
def history_costs_no_more_requests_and_hides_no_damage(site):
    machine, costs = Machine(site), []
    make_table(site, "t")
    for ids in range(1, 10), range(10, 14):
        for n in ids:
            run(machine, "sql", "purge", "--url", "shop", "--table", "t", "--where", f"id = {n}", "--yes")
        costs.append([n for line in ("health", "status --json", "archive list") for n in cost(machine, *line.split())])
    assert all(later - earlier < 4 for earlier, later in zip(*costs)), costs
    assert machine.drover("archive", "list")[-1:] == machine.drover("archive", "list", 1)
    assert machine.drover("status")[-1].items() <= machine.drover("status", 1).items()
    assert findings(Machine(site, has_key=False), "locked_archives", code=0) == list(range(1, 14))
    assert [op["tables"] for op in machine.drover("status", "--since", "1h", "--table", "t")] == [
        {"public.t": {"items": 1, "put_back": 0}}] * 13
    check_damage_is_found(site, machine)


@case("postgres", long=(POOL,))
def the_unit_tests_of_the_queue_pass(site):
    names = "_rounds _trouble _upgrade _sim".split() + ["", "_order", "_keep", "_rollback", "_undo"] * IS_LONG
    for name in names:
        done = subprocess.run([f"{BUILD}/test_queue{name}"], capture_output=True, text=True, check=False,
                              env=dict(os.environ, DROVER_TEST_STATE=site.state.url,
                                       **({} if IS_LONG else {"DROVER_TEST_SEED": "1"})))
        assert done.returncode == 0, done.stdout + done.stderr
    assert site.number("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'drover-queue-%'") > len(names)


@case("postgres")
def any_machine_continues_restores_and_undoes_a_file(site):
    whole = make_table(site, "t")
    statements = "UPDATE t SET v = 'x' WHERE id <= 120;\nDELETE FROM t WHERE id > 100;"
    run(Machine(site), "sql", "run", statements, "--url", "shop", "--yes", code=KILLED,
        DROVER_FAULT="child.planned@2=kill")
    run(Machine(site), "run", 1, "--yes")
    assert [part["done"] for part in Machine(site).drover("status", 1)["by_part"]] == [120, 100]
    run(Machine(site), "restore", 1, "--key", 110, "--yes")
    assert rows(site, "t")[100:] == [whole[109]]
    run(Machine(site), "rollback", 1, "--yes", code=BLOCKED)  # the restored row is in the way of the DELETE's
    assert rows(site, "t") == whole


@case("postgres")
def a_password_in_a_url_serves_one_process_and_is_not_stored(site):
    whole = make_table(site, "t")
    giver, stranger, named = Machine(site, has_store=False), Machine(site, has_store=False), Machine(site)
    url = site.stores["shop"].replace("@", f":{site.shop.password_url}@", 1)
    run(giver, *purge("t", url), code=KILLED, DROVER_FAULT="erase.before@2=kill")
    run(stranger, "rollback", 1, "--yes", code=INPUT)
    run(named, "run", 1, "--yes")
    assert len(rows(site, "t")) == 100
    run(stranger, "rollback", 1, "--yes", "--url", url)
    assert rows(site, "t") == whole
    stored = site.state.sql("SELECT o::text, t::text FROM drover_state.operations o, drover_state.texts t;"
                            "SELECT s::text FROM drover_state.steps s; SELECT a::text FROM drover_state.audit a;")
    assert ":***@" in stored and site.shop.password_url not in stored


@case("postgres")
def the_name_of_a_node_is_not_taken_for_that_of_a_store(site):
    machine, nodes = Machine(site), []
    for name in "ab":
        (machine.folder / name).touch()
        nodes += "--node", f"{name}=sqlite:{machine.folder / name}"
    run(machine, "table", "create", "users", "--columns", "id int PRIMARY KEY", "--shards", 2, "--rf", 1, *nodes,
        "--yes")
    run(machine, "table", "rebalance", "users", "--remove", "a", "--grace-period", "0s", "--yes")
    assert machine.drover("status", 2)["status"] == "done"


@case("postgres", long=(POOL,))
def a_lost_commit_is_stored_once(site):
    machine = Machine(site, has_key=False)
    machine.env["DROVER_STATE"] += f"?{PLAIN}"
    make_table(site, "t")
    submit(machine, "t")
    for what, stored, code in ("cut_after", 2, 0), ("late", 3, 0), ("cut_before", 3, UNREACHABLE):
        rule = Rule(what, rb"INSERT INTO \S+\.audit.*COMMIT", seconds=0.3)
        machine.gates[0].set(rule)
        submit(machine, "t", code=code)
        assert (rule.done, site.number("SELECT count(*) FROM operations")) == (1, stored), what

    # Any other write is repeated. Here commits lose their answers, or never arrive.
    # How writes are grouped and sent depends on timing, but a lease, its end and one repetition are always apart.
    rules = [Rule(what, rb"COMMIT\0") for what in ("cut_after", "cut_before", "cut_after")]

    def strike_next_commit(data):
        if re.search(rb"UPDATE \S+\.steps", data):
            machine.gates[0].set(*[rule for rule in rules if not rule.done][:1])
    machine.gates[0].watch = strike_next_commit
    assert machine.drover("run", 1, "--yes")["items"]["done"] == 100
    assert all(rule.done for rule in rules)
    assert site.column(1, "steps_processed") == site.column(1, "steps") and len(rows(site, "t")) == 100


@case("postgres", long=(POOL,))
def a_client_that_freezes_with_the_lock_is_ended(site):
    frozen, other = Machine(site, has_key=False), Machine(site, has_key=False)
    frozen.env["DROVER_STATE"] += f"?{PLAIN}"
    make_table(site, "t")
    submit(other, "t")
    has_lock, may_go_on = threading.Event(), threading.Event()

    def hold_commit(data):
        if b"COMMIT" in data and b".audit" in data and not has_lock.is_set():
            has_lock.set()
            may_go_on.wait(120)
    frozen.gates[0].watch = hold_commit
    with subprocess.Popen([site.program, "tune", "1", "--priority", "7"], env=frozen.env,
                          stdout=subprocess.DEVNULL) as process:
        assert has_lock.wait(120)
        freeze(process)
        try:
            other.drover("pause", 1)
        finally:
            may_go_on.set()
            process.send_signal(signal.SIGCONT)
    assert (process.returncode, site.column(1, "priority"), site.column(1, "tuning_version")) == (0, 7, 2)


@case("postgres")
def what_cannot_work_is_refused(site):
    machine = Machine(site, has_key=False)
    whole, url = make_table(site, "t"), machine.env["DROVER_STATE"]
    run(machine, "status", code=NOT_FOUND)
    run(machine, *purge("t"), "--dry-run")
    assert site.number("SELECT count(to_regnamespace('drover_state'))") == 0, "neither has created anything"
    for command in purge("t"), (*purge("t"), "--dry-run"), ("serve", "--listen", "127.0.0.1:0"):
        assert "--archive" in run(machine, *command, code=REFUSED, DROVER_ARCHIVE="")
    for bad in "mysql://u:p@127.0.0.1/db", "/some/folder", "nowhere", url + "?schema=" + "x" * 64:
        run(machine, "--state", bad, "status", code=INPUT)
    site.state.sql("CREATE TABLE public.operations (id int);")
    run(machine, "--state", url + "?schema=public", *purge("t"), code=INPUT)
    assert rows(site, "t") == whole

    # The three spellings, an odd schema, a password from the environment, and cleanup's --history.
    odd = url_at(site.state, machine.gates[0].port, has_password=False) + "?schema=" + urllib.parse.quote("a \"b'; ?1")
    submit(machine, "t", DROVER_STATE=odd, PGPASSWORD=site.state.password)
    run(machine, "--state", odd, "status", 1, PGPASSWORD=site.state.password)
    named = Machine(site, config={"state": "ours", "stores": {"ours": {"url": odd, "password_env": "P"}}})
    run(named, "status", 1, DROVER_STATE="", P=site.state.password)
    submit(machine, "t")
    for words, parts in ((("--history",), ["state"]), (("--history", "--state", url), ["state"]),
                         (("--queue", f"--state={url}"), ["queue"])):
        assert [action["what"] for action in machine.drover("cleanup", "--dry-run", *words)["actions_taken"]] == parts

    own = f"{site.state.url}?schema=drover_state"
    run(machine, *LOCAL, "sql", "purge", "--url", own, "--table", "audit", "--where", "id > 0", "--yes", code=REFUSED)
    run(machine, "purge", "--url", site.state.url, "--database", "drover_state", "--collection", "audit",
        "--filter", '{"id": {"gt": 0}}', "--yes", code=REFUSED)
    site.ask("UPDATE shared_state SET schema_version = 99")
    assert "99" in run(machine, "status", code=DAMAGED)
    machine.gates[0].close()
    assert str(machine.gates[0].port) in run(machine, "status", code=UNREACHABLE)


@case(long=("postgres",))
def a_failover_gives_out_nothing_twice(site):
    machine = Machine(site, has_key=False)
    make_table(site, "t")
    submit(machine, "t")
    site.control_state("crash")
    site.control_state("again")
    site.copy_state()
    submit(machine, "t")
    machine.drover("run", 1, "--yes")
    given = [site.number(f"SELECT max({column}) FROM steps") for column in ("op_id", "id", "lease_token")]
    assert given[0] == 2, "a restart skips no numbers"
    site.fail_over()
    closed = Machine(site).gates[0]
    closed.close()
    machine.env["DROVER_STATE"] = site.state.url.replace("@", f"@127.0.0.1:{closed.port},")
    make_table(site, "u")
    op = machine.drover(*purge("u"))["id"]
    first = [site.number(f"SELECT min({column}) FROM steps WHERE op_id = {op}")
             for column in ("op_id", "id", "lease_token")]
    assert all(new > old for new, old in zip(first, given)), (first, given)
    site.administer("ALTER DATABASE drover SET default_transaction_read_only = on;")
    try:
        run(machine, "pause", 1, code=UNREACHABLE)
    finally:
        site.administer("SET default_transaction_read_only = off; ALTER DATABASE drover RESET ALL;")


@case(long=("postgres",))
def a_failover_is_noticed_without_wal_functions(site):
    deny(site.state, ["pg_current_wal_lsn", "pg_last_wal_replay_lsn", "pg_control_system"], "raises")
    machine = Machine(site, has_key=False)
    make_table(site, "t")
    submit(machine, "t")
    site.copy_state()
    submit(machine, "t")
    lost = site.number("SELECT max(op_id) FROM steps")
    site.fail_over()
    machine.env["DROVER_STATE"] = site.state.url
    make_table(site, "u")
    assert machine.drover(*purge("u"))["id"] > lost


@case("postgres", long=(POOL,))
def a_restored_dump_resumes_nothing_and_reuses_no_number(site):
    machine = Machine(site)
    whole = make_table(site, "t")
    submit(machine, "t")
    login = "-h127.0.0.1", f"-p{site.state.port}", "-Upostgres"
    dump = subprocess.check_output(["pg_dump", *login, "-ndrover_state", "--clean", "drover"], env=site.state.env)
    machine.drover("stop", 1, "--yes")
    make_table(site, "lost")
    assert machine.drover(*purge("lost"))["id"] == 2
    site.administer(dump.decode())
    daemon = Machine(site).start()
    until(lambda: site.column(2, "id") and machine.drover("status", 1)["status"] == "paused")
    daemon.stop()
    assert rows(site, "t") == whole and "restored_state" in run(machine, "health")
    assert machine.drover(*purge("t"))["id"] == 3
    machine.drover("rollback", 2, "--yes")
    assert rows(site, "lost") == whole
    machine.drover("archive", "expire", 2, "--yes")
    run(machine, "health", "--recover", "--yes")
    submit(machine, "lost")
    dump = subprocess.check_output(["pg_dump", *login, "-ndrover_state", "--clean", "drover"], env=site.state.env)
    site.administer(dump.decode())  # the mark is not ahead, as if the bucket had been away
    assert "restored_state" in run(machine, "health") and machine.drover("status", 4)["status"] == "paused"


def start_with_tokens(machine):
    """Returns the variables with which each role reaches the daemon."""
    tokens, port = {role: role * 4 for role in ("operate", "admin")}, reserve_port()
    (machine.folder / "tokens").touch(0o600)
    (machine.folder / "tokens").write_text("".join(f"{role}:{token}\n" for role, token in tokens.items()))
    machine.start("serve", "--listen", f"127.0.0.1:{port}", "--no-catalog", "--tokens", machine.folder / "tokens")
    until(lambda: ask(port, "GET", "/readyz")[0] == 200)
    return [{"DROVER_SERVER": f"http://127.0.0.1:{port}", "DROVER_TOKEN": token} for token in tokens.values()]


@case("postgres")
def only_admin_gets_the_login_of_the_state(site):
    url = url_at(site.state, site.state.port, has_password=False) + "?password_env=P"
    site.state.sql("CREATE TABLE public.beside (id int PRIMARY KEY);")
    plan = *purge("beside", url), "--dry-run"
    for config, code in ({}, UNREACHABLE), ({"stores": {"also": url}}, 0):
        machine = Machine(site, config=config | {"named_stores_only": False})
        machine.env.update(DROVER_STATE=url, P=site.state.password)
        operate, admin = start_with_tokens(machine)
        run(machine, *plan, **admin)
        assert ("role admin" in run(machine, *plan, code=code, **operate)) == bool(code)
        machine.stop()
    named = Machine(site, config={"stores": {"ours": url}, "named_stores_only": True})
    named.env.update(DROVER_STATE="ours", P=site.state.password)
    start_with_tokens(named)
    assert named.drover("health")["checks"]["open_access"]["count"] == 1


@case("postgres")
def only_admin_accepts_a_restored_state(site):
    machine, accept = Machine(site), ("health", "--recover", "--yes")
    operate, admin = start_with_tokens(machine)
    run(machine, *accept, **operate)
    site.ask("INSERT INTO policy_facts VALUES ('lost_erasures', '1')")
    assert "role admin" in run(machine, *accept, code=UNREACHABLE, **operate)
    run(machine, "health", code=UNHEALTHY)
    run(machine, *accept, **admin)
    run(machine, "health")


@case("postgres", long=(POOL,))
def crashes_and_races_do_not_look_like_a_restore(site):
    make_table(site, "t")
    machines = [Machine(site) for _ in range(6)]
    for nth in 1, 2:
        submit(machines[0], "t", code=KILLED, DROVER_FAULT=f"mark.advanced@{nth}=kill")
    with ThreadPoolExecutor(len(machines)) as pool:
        list(pool.map(lambda machine: submit(machine, "t"), machines))
    run(machines[0], "work")
    assert site.number("SELECT count(*) FROM operations WHERE ended_at > 0") == 7
    assert "restored_state" not in run(machines[0], "health")


def history(machine, op, *where):
    report = machine.drover(*where, "report", op)
    return report["certificate"] | {"operation": 0}, machine.drover(*where, "status", op)["items"]


@case("postgres", long=(POOL,))
def a_migration_is_killed_and_repeated(site):
    old, new = Machine(site), Machine(site)
    whole = {name: make_table(site, name) for name in ("done", "half")}
    run(old, *LOCAL, *purge("done", url_at(site.shop, site.shop_gate.port)), "--with-children", "--note", "ticket 7")
    run(old, *LOCAL, *purge("half"), code=KILLED, DROVER_FAULT="queue.save.saved=kill")
    before = history(old, 1, *LOCAL)
    copy = Machine(site)
    shutil.copytree(old.folder, copy.folder, dirs_exist_ok=True)
    run(old, "state", "migrate", code=REFUSED)  # without --yes
    assert old.drover("state", "migrate", "--dry-run")["unfinished"] == 1
    for point in "uploaded", "closed", "copying", "copied":
        run(old, "state", "migrate", "--yes", code=KILLED, DROVER_FAULT=f"migrate.{point}=kill")
        run(old, *LOCAL, "status", code=0 if point == "uploaded" else REFUSED)
    result = old.drover("state", "migrate", "--yes")
    assert [result[key] for key in ("operations", "archives", "number_shift", "needs_login")] == [2, 2, 0, []], result
    assert old.drover("state", "migrate")["was_complete"]
    run(old, *LOCAL, "run", 2, "--yes", code=REFUSED)
    run(old, "state", "migrate", "--state", old.env["DROVER_STATE"] + "?schema=other", code=REFUSED)
    run(copy, "state", "migrate", "--yes", code=REFUSED)
    old.destroy()

    dump = subprocess.check_output(["pg_dump", "-h127.0.0.1", f"-p{site.state.port}", "-Udrover", "-ndrover_state",
                                    "drover"], env=site.state.env, text=True)
    assert "ticket 7" in dump and site.shop.password_url not in dump
    assert history(new, 1) == before
    assert new.drover("run", 2, "--yes")["items"]["done"] == 100
    for op, name in (1, "done"), (2, "half"):
        assert rows(site, name) == whole[name][:100]
        new.drover("archive", "verify", op)
        new.drover("rollback", op, "--yes")
        assert rows(site, name) == whole[name]
    assert new.drover(*purge("done"))["id"] == 3


@case("postgres")
def a_second_folder_gets_new_numbers(site):
    old, new = Machine(site), Machine(site)
    whole = {name: make_table(site, name) for name in ("first", "second")}
    new.drover(*purge("first"), "--idempotency-key", "night")
    old.drover(*LOCAL, *purge("second"), "--with-children", "--idempotency-key", "night")
    before = history(old, 1, *LOCAL)
    make_table(site, "third")
    submit(old, "third", *LOCAL)
    run(old, "state", "migrate", "--yes", code=REFUSED)
    old.drover(*LOCAL, "stop", 2, "--yes")
    assert old.drover("state", "migrate", "--yes")["number_shift"] == 1
    old.destroy()
    assert history(new, 2) == before
    for op, name in (2, "second"), (1, "first"):
        new.drover("rollback", op, "--yes")
        assert rows(site, name) == whole[name]


@case("postgres")
def folders_of_both_releases_go_on(site):
    names = ("sqlite", "sharded", "postgres", "mariadb", "redis", "table") if IS_LONG else (
        "0.1.0/sqlite-purge-killed", "0.2.0/sqlite-family-certified")
    run_command([sys.executable, SUPPORT.parent / "released/released.py", "migrate", DROVER, *names], timeout=None,
                stdout=None, stderr=None)


if __name__ == "__main__":
    skip_suite_if(why_no_bucket(), "shared state")
    sys.exit(run_cases(open_site))
