# SPDX-License-Identifier: Apache-2.0
"""Cases of test_table_lifecycle.py: health, alerts and cleanup run at the same time as jobs, as they do from cron."""
import contextlib
import json
import pathlib
import signal

from table_steps import YES, dead
from frozen import freeze
from harness import DONE, UNHEALTHY, must

IN_USE = 6
# wording: MariaDB's
WAITING = "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for table%'"


@contextlib.contextmanager
def frozen(case, *args):
    """Starts a command and stops its process while it waits for a node."""
    with contextlib.closing(case.nodes.all[0].connect()) as link:
        link.query("LOCK TABLES drover_shards WRITE")
        process = case.drover.start(*args)
        case.until(lambda: link.query(WAITING), 120)
        freeze(process)
    try:
        yield process
    finally:
        process.send_signal(signal.SIGCONT)
        case.drover.finish(process)


@contextlib.contextmanager
def running_a_job(case):
    with case.drover.start("table", "drop", "other", "--grace-period", "1h", *YES) as job:
        try:
            case.until(lambda: case.drover.is_held(case.drover.last_op()), 120, pause=0.1)
            yield
        finally:
            job.terminate()
            case.drover.finish(job)


def set_hook(case, script):
    pathlib.Path(case.dir, "hook").write_text(script)
    pathlib.Path(case.drover.data, "drover.json").write_text(json.dumps({"alerts": {"command": f"sh {case.dir}/hook"}}))


def commands_wait_for_maintenance(case):
    case.create(1, 1, (1,)).fill(20)
    create = [word for word in case.create_args(1, 1, (1,), table="other") if word != "--quiet"]
    for first, second, ending in ((("health",), create, signal.SIGCONT),
                                  (("health", "--recover"), ("cleanup", "--leftovers"), signal.SIGCONT),
                                  (("cleanup", "--leftovers"), ("alerts", "check"), signal.SIGCONT),
                                  (("alerts", "check"), ("work",), signal.SIGKILL)):
        with frozen(case, *first) as maintenance:
            waiter = case.drover.start(*second)
            line = waiter.stdout.readline()
            must("waiting" in line and f"pid {maintenance.pid}" in line, f"{second} beside {first}: {line}")
            maintenance.send_signal(ending)
        code, out = case.drover.finish(waiter)
        must(code == DONE, f"{second} after {first}: exit {code}: {out}")
    case.check_all()


def an_alert_outlasts_a_job(case):
    def sent():
        return sorted((one["state"], one["alert"]) for one in map(json.loads, log.read_text().splitlines()))

    case.create(1, 2, (1, 4)).drover.must(*case.create_args(1, 1, (1,), table="other"))
    log = pathlib.Path(case.dir, "sent")
    set_hook(case, f'echo "$(cat)" >>{log}')
    firing = [("firing", "dead_nodes"), ("firing", "lost_copies")]
    with dead(case.nodes.all[3]):
        case.drover.must("alerts", "check", wanted=UNHEALTHY)
        with running_a_job(case):
            case.drover.must("alerts", "check", wanted=UNHEALTHY)
            must(case.drover.alerts("--dry-run").get("lost_copies") == 1, "the lost copy is not counted")
            case.drover.must("work", wanted=IN_USE)
            pathlib.Path(case.drover.data, "cluster/tables/users.json").write_text("damaged")
            alerts = {one["alert"]: one for one in case.drover.json("alerts", "check")}
        must(sent() == firing, f"while the node was dead: {sent()}")
        must(alerts["lost_copies"]["unknown"] and not alerts["queue_depth"]["unknown"], f"{alerts}")
    case.drover.must("alerts", "check")  # the held shards of the dropped table are not lost copies
    must(sent() == firing + [("resolved", name) for _, name in firing], f"after it came back: {sent()}")


def health_sees_a_lost_shard_beside_a_job(case):
    case.create(1, 1, (1,)).drover.must(*case.create_args(1, 1, (1,), table="other"))
    with running_a_job(case):
        must(not case.drover.json("health")["warnings"], "it warns of something")
        case.nodes.all[0].ask("DROP TABLE users_s0")
        out = case.drover.must("health", wanted=UNHEALTHY, says="table_mismatch")
    must("dr%40ver" not in out, "it shows a password")


def an_alert_can_run_drover(case):
    case.create(1, 2, (1, 4))
    node = case.nodes.all[3]
    drover = f"{case.drover.program} --data {case.drover.data}"
    set_hook(case, f"if grep -q dead_nodes; then {drover} table node down {node.name} --yes; fi")
    with dead(node):
        out = case.drover.must("alerts", "check", wanted=UNHEALTHY)
    must(node.name not in case.drover.table("users")["shards"][0]["holders"], f"the node is not down: {out}")
