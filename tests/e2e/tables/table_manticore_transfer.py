# SPDX-License-Identifier: Apache-2.0
"""Cases of test_table_manticore.py about how shards enter clusters: locks, ports, and writes that are on their way."""
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from table_manticore_lib import TROUBLE
from table_lib import names
from harness import BLOCKED, DONE, REFUSED, ROLLED_BACK, must

NO_LOCK = ("--write-pause-ms", 10)
LOOKS = 40  # questions to a node that show that drover is waiting there


def must_finish(case, run, wanted=DONE):
    code, out = case.drover.finish(run)
    must(code == wanted, f"exit {code}: {out[-600:]}")
    return out


def until_waiting(case, run, node):
    reads = node.reads()
    case.until(lambda: run.poll() is not None or node.reads() > reads + LOOKS)


# --- locks ---------------------------------------------------------------------------------------

def too_large_for_the_fence(case, rows, fence_ms):
    """It gets a cluster of its own, which it can enter without a lock."""
    case.create(3, 2).fill(rows)
    if rows:
        case.write()
    case.drover.must(*case.rebalance_args("--write-pause-ms", fence_ms, remove=(3,)))
    must(len(case.node(1).clusters()) > 1, "a shard was locked")
    case.check_all()


def is_acknowledged(case, sql):
    try:
        case.node(1).ask(sql)
        return True
    except TROUBLE:
        return False


def update_rows(case, ending, has_begun):
    """Updates each row once, so that no later UPDATE hides one that was skipped."""
    for key in list(case.base):
        case.until(partial(is_acknowledged, case, f"UPDATE {case.TABLE} SET v = 'new' WHERE id = {key}"))
        case.base[key] = "new"
        has_begun.set()
        if ending.wait(0.005):
            return


def updates_during_a_move(case):
    """An UPDATE skips a locked shard without an error, and can deadlock one that a JOIN is sending."""
    case.create(3, 2).fill(1500)
    ending, has_begun = threading.Event(), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        updating = pool.submit(update_rows, case, ending, has_begun)
        try:
            case.until(has_begun.is_set)
            case.drover.must(*case.rebalance_args(*NO_LOCK, "--dry-run", remove=(3,)), says="UPDATE*--write-pause-ms")
            case.read_meanwhile(lambda: case.drover.must(*case.rebalance_args(add=(4,), remove=(3,))))
        finally:
            ending.set()
        updating.result()
    case.check_all()
    case.one_cluster_per_set()


def stopped_while_read_only(case, is_killed):
    """Searches go on. Writes return when the step fails, or with the rollback after drover's death."""
    case.create(1, 2, (1, 2)).fill(5)
    update, source = f"UPDATE {case.TABLE} SET v = 'base-1' WHERE id = 1", case.node(1)
    source.ask(update)
    source.hook("hold:1:^ALTER CLUSTER .* ADD")
    run = case.drover.start(*case.rebalance_args(add=(3,), remove=(2,)))
    case.until(source.is_hook_met)
    must(not is_acknowledged(case, update) and source.rows(case.TABLE) == case.base, "the table is not read-only")
    if is_killed:
        run.kill()
        case.drover.finish(run)
        source.hook()
        case.drover.must("rollback", 2, "--yes", "--quiet")
    else:
        case.node(3).die()
        source.hook()
        case.until(partial(is_acknowledged, case, update))
        case.node(3).start()
        must_finish(case, run)
    case.check_all()


def first_update_during_a_lock(case):
    """It is the one that nothing foretells, and the operator hears of it."""
    case.create(3, 2).fill()
    for node in case.nodes.all[:2]:
        node.hook("hold:1:^ALTER CLUSTER .* ADD")
    run = case.drover.start(*case.rebalance_args(remove=(3,)))
    case.until(lambda: any(node.is_hook_met() for node in case.nodes.all[:2]))
    case.node(1).ask(f"UPDATE {case.TABLE} SET v = 'new' WHERE id = 0")
    for node in case.nodes.all[:2]:
        node.hook()
    must(names(must_finish(case, run, ROLLED_BACK), "UPDATE*users_s"), "the reason is not given")
    case.drover.must(*case.rebalance_args(remove=(3,)))
    case.check_all()


# --- ports ---------------------------------------------------------------------------------------

def one_cluster_per_new_set(case):
    """Shards that go to one set of nodes enter its cluster together, so even large ones need only one."""
    case.create(12, 2).fill().write()
    case.drover.must(*case.rebalance_args("--dry-run", add=(4,)), says="size: ")
    case.drover.must(*case.rebalance_args(*NO_LOCK, "--trial", add=(4,)))
    case.drover.must(*case.rebalance_args(*NO_LOCK, add=(4,)))
    sets = [frozenset(c["members"]) for c in case.node(4).clusters().values()]
    must(len(sets) == len(set(sets)) < case.holds(4), f"{len(sets)} clusters for {len(set(sets))} sets of nodes")
    case.written_more()
    case.check_all()


def ports_of_additional_clusters(case):
    """The plan asks for exactly the ports that the move takes."""
    case.create(6, 2).fill()
    node, args = case.node(1), case.rebalance_args(*NO_LOCK, remove=(3,))
    node.configure(replication_ports=2 * len(node.clusters()))
    needed = int(re.search(r"\bn1\D+(\d+).*:replication", case.drover.must(*args, wanted=REFUSED))[1])
    node.configure(replication_ports=needed)
    node.changes(clear=True)
    before = len(node.clusters())
    case.drover.must(*args, says=f"warning: *rollback*n1*{needed}")
    taken = sum(sql.startswith(("CREATE CLUSTER", "JOIN CLUSTER")) for sql in node.changes())
    must(needed == 2 * (before + taken), f"{needed} ports were asked for, for {before} + {taken} clusters")
    case.check_all()


# --- writes on their way -------------------------------------------------------------------------

def is_waiting_for_writes(case):
    return case.drover.has_step_error(2, "BUSY", "writes*cluster")


def late_writes(case):
    """A real node aborts if a write arrives for a copy that it has dropped."""
    case.create(1, 1, (1,)).fill(5)
    old = case.node(1)
    old.configure(lag=1)
    run = case.drover.start(*case.rebalance_args(add=(2,), remove=(1,)))
    case.until(lambda: run.poll() is not None or is_waiting_for_writes(case))
    must("system.users_s0" in old.tables(True), "the copy was dropped while writes were on their way")
    old.configure()
    must_finish(case, run)
    case.check_all()


def slow_write_before_a_join(case):
    """A write that began before its shard entered the cluster is not replicated."""
    case.create(1, 1, (1,)).fill(5)
    old = case.node(1)
    old.hook("hold:1:^ALTER CLUSTER .* ADD")
    run = case.drover.start(*case.rebalance_args(add=(2,), remove=(1,)))
    case.until(old.is_hook_met)
    old.configure(is_commit_stuck=True)
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(old.ask, f"INSERT INTO {case.TABLE} (id, v) VALUES (77, 'slow')")
        case.until(lambda: any("'slow'" in row[-1] for row in old.ask("SELECT * FROM @@system.sessions").rows))
        old.hook()
        until_waiting(case, run, old)
        old.configure()
        writing.result()
    case.base[77] = "slow"
    must_finish(case, run)
    case.check_all()


def lagging_new_member(case):
    """Rows that it has yet to apply are not missing, however long that takes."""
    case.create(1, 1, (1,)).fill(5)
    old, new = case.nodes.all[:2]
    new.hook("hold:1:^SELECT \\* FROM system.users_s0 ORDER")
    run = case.drover.start(*case.rebalance_args(add=(2,), remove=(1,)))
    case.until(new.is_hook_met)
    new.configure(is_applier_stuck=True)
    old.ask(f"INSERT INTO {case.TABLE} (id, v) VALUES (77, 'late')")
    case.base[77] = "late"
    new.hook()
    case.until(lambda: run.poll() is not None or is_waiting_for_writes(case))
    new.configure()
    must_finish(case, run)
    case.check_all()


def send_back_a_different_copy(case, loser):
    """Returns the move, and its rollback just before it compares."""
    run = case.drover.start(*case.rebalance_args(add=(3,), remove=(2,), hold="1h"))
    case.until_held(2)
    case.node(3).hook("hold:1:^DROP TABLE IF EXISTS system.users_s0")
    back = case.drover.start("rollback", 2, "--yes", "--quiet")
    case.until(case.node(3).is_hook_met)
    case.node(loser).lose("system.users_s0", 3)
    return run, back


def copy_sent_back_without_a_row(case, loser, is_deleting=False):
    """A rollback compares what it sends, as the move did. A retry sends it again, and loses no row of either copy."""
    case.create(1, 2, (1, 2)).fill(5)
    run, back = send_back_a_different_copy(case, loser)
    if is_deleting:  # the row differs too, and goes just before it would be saved
        case.node(loser).lose("system.users_s0", 1)
        case.node(2).hook("hold:1:^DESC system.users_s0")
    case.node(3).hook()
    if is_deleting:
        case.until(case.node(2).is_hook_met)
        case.node(2).lose("system.users_s0", 1)
        del case.base[1]
        case.node(2).hook()
    must_finish(case, back, BLOCKED)
    must(case.drover.has_step_error(2, "CONFLICT", "drover health"), "it does not say where the rows are")
    case.drover.finish(run)
    case.drover.must("quarantine", "retry", 2)
    case.drover.must("rollback", 2, "--yes", "--quiet")
    if loser == 1:
        [aside] = [table for table in case.node(1).tables(True) if "_aside_" in table]
        must(case.node(1).rows(aside) == {3: case.base.pop(3)}, "the other copy's row is lost")
        case.node(1).ask(f"DROP TABLE {aside}")
    case.check_all()


def copy_sent_back_without_stored_text(case):
    """Its row cannot be set aside, so no retry may overwrite it. Writing the row again makes the copies equal."""
    args = case.create_args(1, 2, (1, 2))
    args[args.index("--columns") + 1] += ", body text indexed"
    case.drover.must(*args)
    run, back = send_back_a_different_copy(case.fill(5), 1)
    case.node(3).hook()
    must_finish(case, back, BLOCKED)
    must(case.drover.has_step_error(2, "CONFLICT", "row 3*stored*retry"), "the advice does not fit")
    case.drover.finish(run)
    must(3 in case.node(2).rows("system.users_s0"), "the other copy's row is lost")
    case.node(1).ask(f"REPLACE INTO {case.TABLE} (id, v) VALUES (3, 'base-3')")
    case.drover.must("quarantine", "retry", 2)
    case.drover.must("rollback", 2, "--yes", "--quiet")
    case.check_all()


def send_only_copies_back(case, shards):
    """The old copies leave the cluster during the hold, as in a recovery. Returns the rollback before it compares."""
    case.create(shards, 1, (1,)).fill(5)
    old, new = case.nodes.all[:2]
    run = case.drover.start(*case.rebalance_args(add=(2,), remove=(1,), hold="1h"))
    case.until_held(2)
    run.kill()
    case.drover.finish(run)
    for name, cluster in new.clusters().items():
        for shard in cluster["tables"]:
            new.ask(f"ALTER CLUSTER {name} DROP {shard}")
    old.hook("hold:1:^SELECT \\* FROM system.users_s0 ORDER")
    back = case.drover.start("rollback", 2, "--yes", "--quiet")
    case.until(lambda: back.poll() is not None or old.is_hook_met())
    return back


def only_copies_sent_back_under_writes(case):
    back = send_only_copies_back(case, 3)
    case.write().written_more()
    case.node(1).hook()
    must_finish(case, back)
    case.check_all()


def only_copy_sent_back_without_a_row(case, trouble=None):
    """Neither a kill nor a lagging node spares the copy its comparison."""
    back, old = send_only_copies_back(case, 1), case.node(1)
    old.lose("system.users_s0", 3)
    if trouble == "kill":
        back.kill()
        case.drover.finish(back)
        back = case.drover.start("rollback", 2, "--yes", "--quiet")
    if trouble == "lag":
        old.configure(is_applier_stuck=True)
        case.node(2).ask(f"INSERT INTO {case.TABLE} (id, v) VALUES (77, 'late')")
        case.base[77] = "late"
        old.hook()
        case.until(lambda: back.poll() is not None or is_waiting_for_writes(case))
        old.configure()
    old.hook()
    must_finish(case, back, BLOCKED)
    case.drover.must("quarantine", "retry", 2)
    case.drover.must("rollback", 2, "--yes", "--quiet")
    case.check_all()


def drop_with_a_lagging_holder(case):
    """It still lists the shard that the other holder has detached, also for the next try."""
    case.create(1, 2, (1, 2)).fill(5)
    for number in (1, 2):
        case.node(number).configure(is_applier_stuck=True)
    run = case.drover.start(*case.drop_args())
    case.until(lambda: run.poll() is not None or is_waiting_for_writes(case), 30)
    case.until(lambda: any("system.users_s0" not in case.node(number).tables(True) for number in (1, 2)), 30)
    for number in (1, 2):
        case.node(number).configure()
    must_finish(case, run)
    must(all("system.users_s0" not in case.node(number).tables(True) for number in (1, 2)), "a copy is left")


STANDIN_ONLY = {
    "a drop with a lagging holder": drop_with_a_lagging_holder,
    "the first update during a lock": first_update_during_a_lock,
    "drover killed while read-only": partial(stopped_while_read_only, is_killed=True),
    "a node killed while read-only": partial(stopped_while_read_only, is_killed=False),
    "ports of additional clusters": ports_of_additional_clusters,
    "a copy sent back without a row": partial(copy_sent_back_without_a_row, loser=2),
    "a copy sent back with one more row": partial(copy_sent_back_without_a_row, loser=1),
    "a copy sent back while a row goes": partial(copy_sent_back_without_a_row, loser=1, is_deleting=True),
    "a copy sent back without stored text": copy_sent_back_without_stored_text,
    "the only copy sent back without a row": only_copy_sent_back_without_a_row,
    "the only copy sent back before a kill": partial(only_copy_sent_back_without_a_row, trouble="kill"),
    "the only copy sent back with a lag": partial(only_copy_sent_back_without_a_row, trouble="lag"),
    "only copies sent back under writes": only_copies_sent_back_under_writes,
    "late writes": late_writes,
    "a slow write before a join": slow_write_before_a_join,
    "a lagging new member": lagging_new_member,
}
CASES = {
    "too large for the fence": lambda c: too_large_for_the_fence(c, 2000, 11),
    "the shortest fence locks nothing": lambda c: too_large_for_the_fence(c, 0, 10),
    "updates during a move": updates_during_a_move,
    "one cluster per new set": one_cluster_per_new_set,
    **STANDIN_ONLY,
}
