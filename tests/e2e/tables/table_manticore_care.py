# SPDX-License-Identifier: Apache-2.0
"""The cases of test_table_manticore.py about recovery, dead nodes, changes of the schema and ownership."""
import contextlib
import itertools
import shutil
from functools import partial

from table_lib import Drover, names
import operations
import program
import stores
from manticore_nodes import TROUBLE
from harness import DONE, KILLED, REFUSED, ROLLED_BACK, UNHEALTHY, ask_json, must, same, serving, until

YES = ("--yes", "--quiet")
MERGE = ("health", "--recover", "--keep", "all")
LONG = {"power loss rf 3", "node down rf 3", "exec rf 1", "node down in a hold rf 2", "power loss in a hold",
        "node down rf 1", "source lost in a move", "drop with a node down", "stray write", "released creation"}


def statuses(node):
    return {c["status"] for c in node.clusters().values()}


def try_write(case, number, key):
    with contextlib.suppress(*TROUBLE):
        case.node(number).ask(f"REPLACE INTO users (id, v) VALUES ({key}, 'late')")
        case.base[key] = "late"
    return case.base.get(key) == "late"


def take_aside(case):
    """Reads and drops the rows that a recovery set aside."""
    rows = {}
    for node in case.nodes.all:
        for table in (t for t in node.tables(True) if "_aside_" in t):
            must(table in case.drover.run("health", "--json")[1], f"health does not list {table}")
            rows |= node.rows(table)
            node.ask(f"DROP TABLE {table}")
    return rows


# --- recovery ------------------------------------------------------------------------------------

def crash(case, rf):
    """The survivor of two goes on. The survivor of three may have missed writes, and does not."""
    case.create(1, rf, range(1, rf + 1)).fill()
    for node in case.nodes.all[1:rf]:
        node.die()
    case.until(lambda: statuses(case.node(1)) == {"non-primary"})
    case.drover.must("health", wanted=UNHEALTHY, says="non_primary_clusters")
    is_safe = len(next(iter(case.node(1).clusters().values()))["members"]) == 2  # it saw them die one by one
    out = case.drover.must("health", "--recover", wanted=UNHEALTHY)
    must(statuses(case.node(1)) == {"primary" if is_safe else "non-primary"}, f"recovery: {out[-600:]}")
    if rf == 2:
        case.until(lambda: try_write(case, 1, 999))
        case.node(2).start()
        case.check_all()


def must_report(case, node, status):
    case.drover.must("health", wanted=UNHEALTHY)
    flaws = case.drover.findings("non_primary_clusters")
    must((node, status) in [(flaw["node"], flaw["status"]) for flaw in flaws], f"{status} is not reported: {flaws}")


def crash_under_a_daemon(case):
    case.create(3, 2).fill()
    daemon = case.drover.start("serve", "--listen", "127.0.0.1:0", "--allow-anonymous")
    try:
        case.node(3).die()
        for key in range(100, 120):
            case.until(partial(try_write, case, 1, key))
    finally:
        daemon.terminate()
        code, out = case.drover.finish(daemon)
    must(code == DONE and names(out, "warn * clusters="), f"the daemon: exit {code}: {out[-600:]}")
    case.node(3).start()
    case.check_all()


def cut_power(case):
    for node in case.nodes.all:
        node.process.kill()
    for node in case.nodes.all:
        node.die()
    for node in case.nodes.all:
        node.start()


def power_loss(case, rf):
    case.drover.must(*case.create_args(2, rf, (1, 2, 3), table="other"))
    case.create(3, rf).fill().write(replaces=False).written_more(30)
    cut_power(case)
    case.drover.must("health", wanted=UNHEALTHY, says="recovery-required")
    case.drover.run(*MERGE, env={"DROVER_FAULT": "manticore.change.done@9=kill"})
    case.until(lambda: case.drover.run(*MERGE)[0] == DONE)
    take_aside(case)
    case.written_more()
    case.check_all()
    case.one_cluster_per_set()


def until_older(nodes):
    """Uptimes have whole seconds. After this, a node that starts is clearly younger."""
    until(lambda: all(node.uptime() >= 4 for node in nodes))


def create_pair(case, more_columns="", shards=1):
    args = case.create_args(shards, 2, (1, 2))
    args[args.index("--columns") + 1] += more_columns
    case.drover.must(*args)
    return case.nodes.all[:2]


def go_on_alone(case, is_crash=True, more_columns=""):
    """The second node changes row 1 and deletes row 2, so that the outdated copy has more rows."""
    first, second = create_pair(case, more_columns)
    case.fill(5).check_all()
    if is_crash:
        first.die()
        case.until(lambda: statuses(second) == {"non-primary"})
        case.drover.run("health", "--recover")
    else:
        first.stop()
    case.until(lambda: try_write(case, 2, 1))
    until(lambda: second.ask("DELETE FROM users WHERE id = 2").affected, ignoring=TROUBLE)
    del case.base[2]
    return first, second


def recover(case, *options, aside=None):
    case.until(lambda: case.drover.run("health", "--recover", *options)[0] == DONE)
    same(take_aside(case), {1: "base-1", 2: "base-2"} if aside is None else aside, "rows set aside")
    case.check_all()


def must_ask(case):
    before = [node.rows("system.users_s0") for node in case.nodes.all[:2]]
    case.until(lambda: names(case.drover.must("health", "--recover", wanted=UNHEALTHY), "users_s0*--keep"))
    case.drover.must("health", "--recover", "--keep", "n", wanted=UNHEALTHY, says="--keep")
    same([node.rows("system.users_s0") for node in case.nodes.all[:2]], before)


def failed_rejoin(case, is_crash=True, more_columns=""):
    first, second = go_on_alone(case, is_crash, more_columns)
    until_older([second])
    first.start_without([second])
    must_report(case, "n1", "recovery-required")
    recover(case, "--keep", "all", aside={} if more_columns else None)  # nothing is in doubt, so nothing is merged


def recovery_killed_again_and_again(case):
    """Each try gets one statement further, and the first ones destroy the evidence."""
    first, second = go_on_alone(case, is_crash=False)
    until_older([second])
    first.start_without([second])
    for number in itertools.count(1):
        if case.drover.run("health", "--recover", env={"DROVER_FAULT": f"manticore.change.done@{number}=kill"})[0] >= 0:
            break
    recover(case)


def power_loss_after_a_crash(case):
    """The outdated copy has more rows and is primary after the restart. That must not make it win."""
    first, second = go_on_alone(case)
    for step in (second.die, second.start, first.start):
        step()
    must_ask(case)
    recover(case, "--keep", "n2")

    # The next time, the other copy goes on, and the counts are equal.
    second.stop()
    case.until(lambda: try_write(case, 1, 3))
    for step in (first.die, first.start, second.start):
        step()
    must_ask(case)
    recover(case, "--keep", "n3,n1,n2", aside={3: "base-3"})


def both_copies_took_writes(case):
    first, second = go_on_alone(case)
    for step in (second.die, second.start, first.start):
        step()
    case.until(lambda: try_write(case, 1, 100))
    must_ask(case)
    with serving("--data", case.drover.data) as daemon:
        case.until(lambda: not ask_json(daemon.port, "/health/recover?keep=n2", "")["failed"])
    recover(case, aside={1: "base-1", 2: "base-2", 100: case.base.pop(100)})


def doubled_copy(case, restarts_peer=False):
    """As Manticore's own transfer or an earlier release leaves it. It must not become the source of a move."""
    first, second = create_pair(case, shards=2)
    case.fill(9).check_all()
    age = second.uptime()
    until(lambda: second.uptime() >= age + 4)
    first.stop()
    first.start()
    case.check_all()
    [cluster], rows = second.clusters(), second.rows("system.users_s1")
    for sql in (f"ALTER CLUSTER {cluster} DROP", "FLUSH RAMCHUNK", f"ALTER CLUSTER {cluster} ADD"):
        until(lambda: second.ask(sql + " system.users_s1") is not None, 30, ignoring=TROUBLE)
    case.until(lambda: first.count("system.users_s1") == 2 * len(rows))
    case.drover.must("health", wanted=UNHEALTHY, says="counts differ")
    first.hook(r"fail_always:1:^SELECT count\(\*\) FROM system.users_s0")
    said = case.drover.must("health", wanted=UNHEALTHY, says="counts unknown")
    must("counts differ" in said, "a failed count hides the next shard")
    first.hook()
    case.drover.must(*case.rebalance_args(add=(3,), remove=(2,)), wanted=ROLLED_BACK, says="health --recover")
    if restarts_peer:  # now the damaged copy's node is the older one
        until_older([first])
        second.stop()
        second.start()
        case.until(lambda: names(case.drover.must("health", "--recover", wanted=UNHEALTHY), "users_s1*--keep"))
    recover(case, *("--keep", "n2") * restarts_peer, aside=rows)


def counts_agree_under_writes(case):
    case.create(2, 3).fill().write(3, pause=0.001).written_more()
    for _ in range(10):
        case.drover.must("health")
    case.check_all()


def power_loss_in_a_hold(case):
    run = hold_a_move(case, 2)
    cut_power(case)
    run.terminate()
    case.drover.finish(run)
    case.drover.run(*MERGE)
    case.drover.must("rollback", 2, *YES)
    take_aside(case)
    case.check_all()


def split_copies(case, more_columns=""):
    first, second = create_pair(case, more_columns)
    first.ask(f"DELETE CLUSTER {next(iter(first.clusters()))}")
    first.ask("REPLACE INTO system.users_s0 (id, v) VALUES (1, 'small'), (101, 'it\\'s')")
    second.ask("REPLACE INTO system.users_s0 (id, v) VALUES (1, 'large'), (102, 'b'), (103, 'c')")
    case.base |= {1: "large", 101: "it's", 102: "b", 103: "c"}
    return first, second


def diverged(case):
    first, _ = split_copies(case, ", `order` text, f float, j json, b bool" + ", m multi" * case.nodes.is_real)
    first.ask("UPDATE system.users_s0 SET f = 0.1234567, j = '{\"a\":[1]}', b = 1" +
              ", m = (1,2)" * case.nodes.is_real + " WHERE id = 101")
    row = first.ask("SELECT * FROM system.users_s0 WHERE id = 101").rows
    first.ask("DROP TABLE users OPTION force=1")
    must_report(case, "n1", "wrapper missing")
    must_ask(case)
    case.drover.must(*MERGE, wanted=KILLED, env={"DROVER_FAULT": "manticore.change.done@6=kill"})
    must(101 not in case.node(2).rows("system.users_s0"), "it was killed too late")
    case.drover.must("health", "--recover", says="drover health")  # it finishes the merge
    aside = take_aside(case)
    must(aside == {1: "small", 101: "it's"}, f"set aside: {aside}")
    must(first.ask("SELECT * FROM users WHERE id = 101").rows == row, "the merged row has changed")
    case.check_all()


def merge_pages(case, shared, extra):
    """Both copies have `shared`, and the smaller one has `extra` on disk. Returns the rows that it looked up."""
    def insert(node, keys):
        node.ask("INSERT INTO system.users_s0 (id) VALUES " + ",".join(f"({key % 2**64})" for key in keys))

    first, second = split_copies(case)
    insert(first, [*extra, *(key for key in shared if key > 0)])
    first.ask("FLUSH RAMCHUNK system.users_s0")
    insert(first, [2, *(key for key in shared if key < 0)])
    insert(second, [*range(2, 50), *shared])
    rows, before = second.count("system.users_s0"), first.rows_looked_up()
    case.until(lambda: case.drover.run(*MERGE)[0] == DONE)
    must(first.count("users") == rows + len(extra) + 1, "rows were not merged")
    return first.rows_looked_up() - before


def comparison_is_linear(case):
    shared = [*range(1000, 9000, 2), *range(2**60, 2**60 + 3000)]
    looked_up = merge_pages(case, shared, [1001, 8999, 2**40, 2**63 - 1])
    must(looked_up < 1.3 * len(shared), f"the node sorted {looked_up} rows for {len(shared)}")


def large_ids_are_compared(case):
    merge_pages(case, [*range(-9000, -7800), *range(1000, 1500)], [-7000])


def diverged_without_stored_text(case):
    first, _ = split_copies(case, ", body text indexed")
    case.drover.must(*MERGE, wanted=UNHEALTHY, says="failed: *system.users_s0*stored")
    must(101 in first.rows("system.users_s0") and try_write(case, 1, 999), "a copy was lost, or writes fail")
    first.ask("INSERT INTO users (id, v) VALUES (101, 'it\\'s')")
    first.ask("DROP TABLE system.users_s0")
    case.drover.must("health", "--recover")
    case.check_all()


# --- dead nodes ----------------------------------------------------------------------------------

def node_down(case, rf):
    """Whatever the returning node acknowledges must not be lost."""
    case.create(3, rf).fill().write()
    case.node(3).die()
    case.node_is("down", 3)
    if rf > 1:
        case.written_more(30)
        case.check_while_writing(skip=(3,))
    case.node(3).start()
    for key in range(100, 120):
        try_write(case, 3, key)
    must_report(case, "n3", "wrapper on a node that is down")  # wording: a documented status
    case.node_is("up", 3)
    if case.nodes.is_real:  # one that has not rejoined yet looks like one that takes stray writes
        take_aside(case)
    case.drover.must(*case.rebalance_args())
    must(all(len(h) == rf for h in case.layout()), f"copies are missing: {case.layout()}")
    case.check_all()


def node_still_catching_up(case):
    """It has taken no stray writes, so no rows are saved for a review."""
    case.create(1, 3).fill(5)
    back = case.node(3)
    back.die()
    case.node_is("down", 3)
    back.start()
    case.until(lambda: [c["node_state"] for c in back.clusters().values()] == ["synced"])
    back.configure(is_catching_up=True)
    case.drover.run("health", "--recover")
    notes = back.ask("SELECT k, v FROM system.users_drover").rows
    must(not back.tables() and not any("stray" in key for key, _ in notes), f"its notes are {notes}")


def stray_write(case, has_daemon):
    """Another table keeps the old cluster alive, so the returning node's copy leaves it and takes writes."""
    case.drover.must(*case.create_args(1, 3, (1, 2, 3), table="other"))
    case.create(1, 3).fill(5).check_all()
    back = case.node(3)
    back.die()
    case.node_is("down", 3)
    case.drover.must(*case.rebalance_args(add=(4,)))
    back.start()
    case.until(lambda: [(c["node_state"], c["tables"]) for c in back.clusters().values()] ==
               [("synced", {"system.other_s0"})])
    keys = itertools.count(100)
    case.until(lambda: try_write(case, 3, key := next(keys)) and key in back.rows("system.users_s0"))
    stray = {key: case.base.pop(key) for key in back.rows("system.users_s0") if key >= 100}
    if has_daemon:
        daemon = case.drover.start("serve", "--listen", "127.0.0.1:0", "--allow-anonymous")
        try:
            case.until(lambda: not back.tables())
        finally:
            daemon.terminate()
            case.drover.finish(daemon)
    case.node_is("up", 3)
    must(take_aside(case) == stray, "an acknowledged row was lost")
    case.check_all(is_healthy=False)


def outdated_survivor(case):
    """The node that is declared down has a row that the survivor missed. It is kept for review."""
    case.create(1, 2, (1, 2)).fill().check_all()
    first, second = case.nodes.all[:2]
    first.die()
    case.until(lambda: statuses(second) == {"non-primary"})
    case.drover.run("health", "--recover")
    case.until(lambda: try_write(case, 2, 999))
    second.die()
    first.start()
    case.node_is("down", 2)
    second.start()
    case.node_is("up", 2)
    must(take_aside(case) == {999: case.base.pop(999)}, "the row was lost")
    case.drover.must(*case.rebalance_args())
    case.check_all()


def source_lost_in_a_move(case):
    """The only current copy is gone for good. An empty node in its place gets the older copy."""
    case.create(1, 2, (1, 2)).fill()
    source = case.node(2)
    source.hook("exit_before:1:^ALTER CLUSTER .* ADD")
    run = case.drover.start(*case.rebalance_args(add=(3,), remove=(1,)))
    case.until(source.is_dead)
    run.terminate()
    case.drover.finish(run)
    case.node_is("down", 2)
    must(case.settle(2) == "rolled back" and case.layout() == [["n2"]], f"layout is {case.layout()}")
    shutil.rmtree(source.folder)
    source.start()
    case.node_is("up", 2)
    case.drover.must(*case.rebalance_args())
    case.check_all()


def hold_a_move(case, rf):
    case.create(1, rf, range(1, rf + 1)).fill().write(replaces=False)
    run = case.drover.start(*case.rebalance_args(add=(4,), remove=(1,), hold="1h"))
    case.until_held(2)
    case.written_more()
    return run


def node_down_in_a_hold(case, rf):
    """The move's target dies. The end of the hold rolls back to the old holder, with all rows."""
    run = hold_a_move(case, rf)
    run.terminate()
    case.drover.finish(run)
    case.node(4).die()
    case.node_is("down", 4)
    case.drover.must("table", "grace-period", "users", "--for", "0s", *YES)
    must(case.settle(2) == "rolled back" and case.holds(1) == 1, f"layout is {case.layout()}")
    case.check_all(skip=(4,))


def failed_rejoin_in_a_hold(case, rf, number):
    """The node also fails to start the clusters in which it holds nothing, and the rollback needs those."""
    run = hold_a_move(case, rf)
    run.terminate()
    case.drover.finish(run)
    node = case.node(number)
    until_older(case.nodes.all)
    node.stop()
    node.start_without([other for other in case.nodes.all if other is not node])
    case.until(lambda: case.drover.run("health", "--recover")[0] == DONE)
    case.drover.must("rollback", 2, *YES)
    take_aside(case)
    case.check_all()


def drop_with_a_node_down(case):
    case.create(2, 2, (1, 2)).fill()
    case.node(2).die()
    case.node_is("down", 2)
    case.drover.must(*case.drop_args())
    case.node(2).start()
    case.drover.must("cleanup", "--leftovers", "--yes")
    case.check_all()


def released_creation(case, is_undone):
    """A creation that the release queued rolls back without a node that is down. Always on stand-ins."""
    drover = program.Drover(case.drover.program, case.dir)
    with contextlib.closing(stores.Manticore(case.dir)) as store:
        operations.unpack(drover, store, f"0.1.0/manticore-create-{'killed' if is_undone else 'queued'}")
        if not is_undone:
            drover.run("run", 1, *YES, code=-9, DROVER_FAULT="worker.finished@2=kill")
        store.nodes["n2"].die()
        drover.run("table", "node", "down", "n2", *YES)
        drover.run("rollback" if is_undone else "run", 1, *YES, code=DONE if is_undone else ROLLED_BACK)
        first = store.nodes["n1"]
        must(not first.clusters() and first.tables(True) <= {"system.users_drover"}, "shards or clusters are left")
        drover.run(*case.create_args(1, 1, (), "--node", first.option))


# --- schema and ownership ------------------------------------------------------------------------

def exec_args(do, undo):
    alter = "ALTER TABLE {shard} "
    return ("table", "exec", "users", "--do", alter + do, "--undo", alter + undo, *YES)


def change_schema(case, rf):
    case.drover.must(*case.create_args(2, rf, (1, 2), "--extra", "morphology='stem_en'"))
    case.fill().write()
    case.drover.must(*exec_args("ADD COLUMN v string", "DROP COLUMN v"), wanted=ROLLED_BACK)  # the undo must not run
    for node in case.nodes.all[:2]:
        node.hook("drop_after:1:^ALTER TABLE")  # a lost reply must not make it run twice
    run = case.drover.start(*exec_args("ADD COLUMN extra int", "DROP COLUMN extra"), "--grace-period", "1h")
    case.until_held(3)
    case.drover.must("rollback", 3, *YES)
    case.drover.finish(run)
    case.drover.must(*exec_args("ADD COLUMN `order` text", "DROP COLUMN `order`"))
    case.drover.must(*exec_args("min_word_len='3'", "min_word_len='1'"))
    case.drover.must(*case.rebalance_args(add=(3,), remove=(1,)))
    new = case.node(3)
    new.ask("REPLACE INTO users (id, v, `order`) VALUES (1, 'base-1', 'go running')")
    must({row[0] for row in new.ask("DESC users").rows} == {"id", "v", "order"}, "the wrapper has other columns")
    case.check_all()
    if case.nodes.is_real:
        found = [len(new.ask(f"SELECT id FROM users WHERE MATCH('{word}')").rows) for word in ("runs", "go")]
        must(found == [1, 0], f"a text setting was lost: {found}")


def exec_after_a_restart(case, is_updated=False):
    """The receiver's old RAM chunk has rows that are deleted, and rows that it is sent again."""
    first, second = create_pair(case, shards=2)
    case.fill().check_all()
    second.stop()
    second.start()
    case.check_all()
    first.ask("DELETE FROM users WHERE id = 2")
    del case.base[2]
    if is_updated:
        first.ask("UPDATE users SET v = 'base-1' WHERE id = 1")
    case.drover.must(*exec_args("min_infix_len='2'", "min_infix_len='0'"))
    case.check_all()


def copied_folder(case):
    case.create(1, 2, (1, 2)).fill()
    build = case.drover.program.removesuffix("/drover")
    copy = Drover(build, shutil.copytree(case.drover.data, case.dir + "/copy"))
    copy.must(*case.drop_args(), wanted=REFUSED, says="table adopt")
    Drover(build, case.dir + "/other").must(*case.create_args(1, 1, (1,)), wanted=REFUSED)
    case.node(1).ask("DROP TABLE users OPTION force=1")
    copy.must("health", "--recover", wanted=UNHEALTHY)
    copy.must("table", "adopt", "users", *YES)
    case.drover.must(*case.drop_args(), wanted=REFUSED)
    copy.must(*case.drop_args())
    case.drover = copy
    case.check_all()


CASES = {f"{name} rf {rf}": partial(run, rf=rf) for name, run, rfs in (
    ("recover", crash, (2, 3)), ("power loss", power_loss, (2, 3)), ("node down", node_down, (1, 2, 3)),
    ("node down in a hold", node_down_in_a_hold, (1, 2)), ("exec", change_schema, (1, 2))) for rf in rfs}
CASES |= {run.__name__.replace("_", " "): run for run in (
    crash_under_a_daemon, power_loss_in_a_hold, diverged, diverged_without_stored_text, drop_with_a_node_down,
    outdated_survivor, source_lost_in_a_move, copied_folder, comparison_is_linear, large_ids_are_compared,
    power_loss_after_a_crash, node_still_catching_up, failed_rejoin, recovery_killed_again_and_again,
    both_copies_took_writes, doubled_copy, counts_agree_under_writes, exec_after_a_restart)}
CASES |= {f"n{number} fails to rejoin in a hold rf {rf}": partial(failed_rejoin_in_a_hold, rf=rf, number=number)
          for rf, number in ((1, 1), (1, 4), (2, 1), (2, 2), (2, 4))}
CASES |= {"doubled copy whose peer restarts": partial(doubled_copy, restarts_peer=True),
          "failed rejoin without stored text": partial(failed_rejoin, is_crash=False, more_columns=", b text indexed"),
          "exec after a restart and an update": partial(exec_after_a_restart, is_updated=True),
          "stray write": partial(stray_write, has_daemon=False),
          "stray write under a daemon": partial(stray_write, has_daemon=True),
          "released creation": partial(released_creation, is_undone=False),
          "released creation undone": partial(released_creation, is_undone=True)}
