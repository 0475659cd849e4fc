#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_manticore_store,test_plan_manticore long
"""Manticore's sharded tables on the command line, while writers write through the wrappers of all
nodes: test_table_manticore.py BUILD [--long] [CASE]

After each case every acknowledged row is found through every node's wrapper and in every copy, each
shard's cluster is primary and synced with exactly the catalog's holders, nothing else lies on any
node, and drover health is content."""
import contextlib
import json
import os
import pathlib
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
import table_manticore_care
import table_manticore_transfer
from table_manticore_lib import Case, Nodes
from table_lib import INPUT_OR_REFUSED, names
from manticore_real import is_available
from harness import (BLOCKED, BUILD, DONE, EARLY, IS_LONG, NAMES, REFUSED, ROLLED_BACK, UNHEALTHY, attempt, choose,
                     finish, must, run_in)

SHARDS = 3
DELAY_MS = 1200
LANES = 2  # sets of nodes that cases are run on side by side
# Of cases that come with several numbers of copies these are left to --long: each stays with one, and among those
# that stay are moves of single copies as well as of replicated ones.
LONG = {f"{name} rf {rf}" for name, rfs in {
    "drop and undo": (3,), "roll back after the switch": (3,), "add a node": (3,), "remove a node": (3,),
    "there and back again": (1,), "a creation that fails": (1,), "pause and resume": (1,), "stop": (2,),
    "stop --rollback": (1,), "roll back before the switch": (1,), "the new node killed": (2,),
    "an old node killed": (1,),
    "a node killed in a rollback": (1,), "give up a dead node": (3,)}.items() for rf in rfs} | {"long join"}
LONG |= {"make rf 1", "make rf 2", "rehearse rf 3", "drop and undo rf 1",
         "drover killed rf 1", "the new node killed rf 1", "remove a node rf 2", *table_manticore_care.LONG}
# Other cases take the same path: "stop --rollback" is a rollback, and a pause does not depend on the store.
LONG |= {"stop --rollback rf 2", "pause and resume rf 2"}
# These need the hooks or the statement log of the stand-in.
STANDIN_ONLY = ("a creation that", "pause and resume", "a node killed in a rollback", "unfit nodes", "long join",
                "source ", "cluster taken", "node still catching up", *table_manticore_transfer.STANDIN_ONLY)
SESSIONS = "SELECT * FROM @@system.sessions LIMIT 1000"
SLOW_JOIN = f"delay={DELAY_MS}:1:^JOIN CLUSTER"
HELD_JOIN = "hold:1:^JOIN CLUSTER"


def ready(case, rf, numbers=(1, 2, 3), shards=SHARDS, avoid=()):
    return case.create(shards, rf, numbers).fill().write(avoid=avoid)


# --- making and dropping -------------------------------------------------------------------------

def make(case, rf):
    ready(case, rf)
    must(all(len(set(h)) == rf for h in case.layout()), f"not so many copies as asked for: {case.layout()}")
    case.written_more()
    case.check_all()
    for one in case.drover.json("table", "route", case.TABLE, 7, 4711):
        must(one["holders"] == case.layout()[one["shard"]], "route and status differ")


def refusals(case):
    """What is there already is nobody's to take; nothing is left of what was refused."""
    case.node(2).ask("CREATE TABLE users_x (id bigint, v string)")
    case.node(2).ask("CREATE TABLE system.users_s1 (id bigint, v string)")
    case.node(2).ask("INSERT INTO system.users_s1 (id, v) VALUES (42, 'mine')")
    code, out = case.drover.run(*case.create_args(SHARDS, 3, (1, 2, 3)))
    must(code in INPUT_OR_REFUSED and "system.users_s1" in out, f"somebody else's table: exit {code}: {out[-300:]}")
    must(case.node(2).rows("system.users_s1") == {42: "mine"}, "it was touched")
    case.node(2).ask("DROP TABLE system.users_s1")
    case.node(2).ask("DROP TABLE users_x")
    code, out = case.drover.run(*case.create_args(SHARDS, 4, (1, 2, 3)))
    must(code in INPUT_OR_REFUSED, f"more copies than nodes: exit {code}: {out[-300:]}")
    case.drover.must(*case.create_args(1, 1, (1,), table="Select"), wanted=ROLLED_BACK, says="reserved keyword")
    must(not case.drover.tables(), "a refused table is in the catalog")
    case.check_all()


def creation_that_fails(case, rf):
    """No success is reported, and nothing is left: not even copies that came by replication."""
    case.node(3).hook("fail_always:1:^CREATE TABLE `?users`? ")
    code, out = case.drover.run(*case.create_args(SHARDS, rf, (1, 2, 3), "--give-up", "1s"))
    must(code == ROLLED_BACK, f"exit {code}: {out[-300:]}")
    case.node(3).hook()
    must(not case.drover.tables(), "the table is in the catalog")
    case.check_all()
    case.create(SHARDS, rf).fill().write()
    case.written_more()
    case.check_all()


def creation_that_fails_at_a_folder(case):
    """The table that makes a cluster's folder does not outlive the rollback."""
    case.node(3).hook("fail:1:^DROP TABLE IF EXISTS drover_")
    case.drover.must(*case.create_args(SHARDS, 2, (1, 2, 3)), wanted=ROLLED_BACK)
    case.node(3).hook()
    case.check_all()


def two_tables(case):
    """Tables share the cluster of a set of nodes, and are moved and dropped independently."""
    ready(case, 2)
    case.drover.must(*case.create_args(16, 2, (1, 2, 3), table="other"))
    case.drover.must(*case.rebalance_args(remove=(3,)))
    case.one_cluster_per_set()
    case.check_while_writing()
    case.drover.must("table", "drop", "other", "--grace-period", "0s", "--yes", "--quiet")
    case.written_more()
    case.check_all()


def rehearse(case, rf):
    """The undo of each step restores the state before it."""
    case.drover.must(*case.create_args(2, rf, (1, 2, 3), "--trial"))
    case.check_all()
    case.create(2, rf).fill()
    case.drover.must(*case.rebalance_args("--trial", add=(4,), remove=(1,)))
    case.drover.must(*case.drop_args("--trial"))
    case.check_all()


def released_layout(case):
    """Earlier versions gave each shard a cluster named like it, and wrote no notes."""
    case.create(1, 2, (1, 2)).fill()
    first, second = case.nodes.all[:2]
    name, = first.clusters()
    first.ask(f"DELETE CLUSTER {name}")
    for node in (first, second):
        node.ask("DROP TABLE system.users_drover")
        shutil.rmtree(os.path.join(node.folder, name))
        os.mkdir(os.path.join(node.folder, "users_s0"))
    first.ask("CREATE CLUSTER users_s0 'users_s0' as path")
    first.ask("ALTER CLUSTER users_s0 ADD system.users_s0")
    second.ask(f"JOIN CLUSTER users_s0 AT '{first.binary}' 'users_s0' as path")
    case.write().drover.must("health")
    case.drover.must(*case.rebalance_args(add=(3,), remove=(1,)))
    case.check_all()


def unusual_name(case, name, rf):
    args = case.create_args(1, rf, (1, 2), table=name)
    args[args.index("--columns") + 1] += ", `order` int"
    case.drover.must(*args)
    case.node(1).ask(f"INSERT INTO `{name}` (id, v) VALUES (7, 'seven')")
    case.drover.must("table", "rebalance", name, "--add", case.node(3).option, "--remove", "n1", "--grace-period", "0s",
                     "--yes", "--quiet")
    must(case.node(3).rows(f"`{name}`") == {7: "seven"}, "the row did not move")
    case.drover.must("health")
    case.drover.must("table", "drop", name, "--grace-period", "0s", "--yes", "--quiet")
    case.check_all()


def unfit_nodes(case):
    for settings, part in (({"version": "26.0.9"}, "26.1.0"), ({"replication_ports": 3}, "n2*4*3*:replication")):
        case.node(2).configure(**settings)
        code, out = case.drover.run(*case.create_args(6, 2, (1, 2, 3)))
        must(code != DONE and names(out, part) and not case.met("CREATE"), f"{settings}: exit {code}: {out[-300:]}")


def drop_and_undo(case, rf):
    case.create(SHARDS, rf).fill()
    run = case.drover.start(*case.drop_args(hold="1h"))
    case.until_held(2)
    must(all(not node.tables() for node in case.nodes.all), "a wrapper is still in use")
    case.drover.must("rollback", 2, "--yes", "--quiet")
    case.drover.finish(run)
    must(case.settle(2) == "rolled back", "not rolled back")
    case.write().written_more()
    case.check_all()
    case.drover.must(*case.drop_args())
    must(not case.drover.tables(), "the table is in the catalog")
    case.crowd, case.base = None, {}
    case.check_all()


# --- moving --------------------------------------------------------------------------------------

def add_a_node(case, rf):
    ready(case, rf, shards=4)
    case.read_meanwhile(lambda: case.drover.must(*case.rebalance_args(add=(4,))))
    must(case.holds(4) > 0, "the new node holds nothing")
    case.written_more()
    case.check_all()
    before = case.layout()
    case.drover.must(*case.rebalance_args())
    must(case.layout() == before, "a level table was moved again")


def remove_a_node(case, rf):
    ready(case, rf, (1, 2, 3, 4))
    case.read_meanwhile(lambda: case.drover.must(*case.rebalance_args(remove=(2,))))
    must(case.holds(2) == 0 and len(case.record()["nodes"]) == 3, "it is still a node of the table")
    case.written_more()
    case.check_all()


def source_that_fails_one_question(case):
    """It is not dead, so it is not given up while it takes writes."""
    ready(case, 2, (1, 2, 3, 4))
    case.node(4).hook("fail:2:^(SELECT|SHOW)")
    case.drover.must(*case.rebalance_args(remove=(4,)))
    must(not case.node(4).tables(is_system=True), "it was given up")
    case.check_all()


def there_and_back_again(case, rf):
    """A node that left is new when it comes back, and nothing of its first time disturbs."""
    ready(case, rf, (1, 2, 3, 4), shards=4)
    case.drover.must(*case.rebalance_args(remove=(3,)))
    case.drover.must(*case.rebalance_args(add=(3,)))
    must(case.holds(3) > 0, "it holds nothing")
    case.written_more()
    case.check_all()


def a_node_without_shards(case):
    """It is a node of the table all the same, and no new one the next time."""
    ready(case, 1, shards=2)
    before = case.layout()
    must([] in [[h for h in before if n.name in h] for n in case.nodes.all[:3]], "every node has a shard")
    case.drover.must(*case.rebalance_args(add=(4,)))
    case.drover.must(*case.rebalance_args())
    must(case.layout() == before and len(case.record()["nodes"]) == 4, "shards were moved for nothing")
    case.written_more()
    case.check_all()


def give_up_two_dead_nodes(case):
    """What lives is asked, never the other dead one."""
    ready(case, 2, (1, 2, 3, 4), shards=2, avoid=(3, 4))
    must(all(len({"n3", "n4"} & set(h)) == 1 for h in case.layout()), f"a shard lies on both: {case.layout()}")
    for number in (3, 4):
        case.node(number).die()
    case.drover.must(*case.rebalance_args(remove=(3, 4)))
    must(all(set(h) == {"n1", "n2"} for h in case.layout()), f"layout is {case.layout()}")
    case.check_while_writing(skip=(3, 4))
    for number in (3, 4):
        case.node(number).start()
        clean_node(case, number)
    case.written_more()
    case.check_all()


def give_up_a_dead_node(case, rf):
    ready(case, rf, (1, 2, 3, 4))
    case.written_more()
    case.crowd.avoided.add(4)  # as the manual says: no application uses it until it is clean
    case.node(4).die()
    code, out = case.drover.run(*case.rebalance_args())
    must(code not in (DONE, ROLLED_BACK), f"planned although a node is dead: {out[-300:]}")
    case.drover.must(*case.rebalance_args(remove=(4,)))
    must(case.holds(4) == 0 and all(len(set(h)) == rf for h in case.layout()), f"layout is {case.layout()}")
    case.written_more(30)
    case.check_while_writing(skip=(4,))
    case.node(4).start()
    case.written_more()
    clean_node(case)
    case.check_all()


def give_up_a_node_that_is_back(case, rf):
    """It returns between the plan and the run, and applications write through it again."""
    case.create(SHARDS, rf, (1, 2, 3, 4)).fill()
    job = pathlib.Path(case.dir, "job.json")
    job.write_text(json.dumps({"kind": "table.rebalance", "table": case.TABLE, "remove": ["n4"], "hold_s": 0}))
    case.node(4).die()
    case.drover.must("plan", job, "--save", says="warning: *n4*--leftovers")
    case.node(4).start()
    case.write().written_more()
    case.drover.must("run", 2, "--yes", "--quiet")
    case.written_more(60)
    clean_node(case)
    case.check_all()


def clean_node(case, number=4):
    """Its leftovers are on record, and go when it is back and has found its clusters."""
    def is_clean():
        case.drover.run("cleanup", "--leftovers", "--yes")
        node = case.node(number)
        return not (node.tables() or node.tables(True) or node.clusters())
    case.until(is_clean)


def dead_and_alone(case):
    """With one copy its rows exist nowhere else."""
    case.create(SHARDS, 1, (1, 2, 4)).fill()
    case.node(4).die()
    case.drover.must(*case.rebalance_args(remove=(4,)), wanted=REFUSED)
    code, out = case.drover.run("health")
    must(code in (DONE, UNHEALTHY) and "under_replicated" in out and "copies=0" in out,
         f"a dead node and all is well: exit {code}: {out[-300:]}")
    case.node(4).start()
    case.check_all()


def what_health_sees(case):
    """Healthy means looked at: a copy that is gone and a cluster of no move are told."""
    case.create(SHARDS, 1).fill()
    holder = case.nodes.by_name(case.layout()[0][0])
    holder.ask("DROP TABLE system.users_s0")
    code, out = case.drover.run("health")
    must(code == UNHEALTHY and "users_s0" in out, f"a lost shard: exit {code}: {out[-400:]}")
    left = "temp_move_users_s1_0123456789abc"
    os.makedirs(os.path.join(holder.folder, left))
    holder.ask(f"CREATE CLUSTER {left} '{left}' as path")
    orphans = case.drover.findings("orphaned_resources")
    must(("cluster", left) in [(o["kind"], o["name"]) for o in orphans], f"a cluster of no move: {orphans}")
    case.drover.run("cleanup", "--leftovers", "--yes")
    must(left in holder.clusters(), "a cluster was removed because of its name")
    holder.ask(f"DELETE CLUSTER {left}")
    code, out = case.drover.run(*case.rebalance_args("--give-up", "1s", add=(4,), remove=(holder.number,)))
    must(code not in (DONE,), f"moved what is not there: exit {code}: {out[-300:]}")


def most_are_dead(case):
    """Two of three holders could be at work together elsewhere: the third is not to go on alone."""
    case.create(SHARDS, 3, (1, 2, 3)).fill()
    before = case.layout()
    case.node(2).die()
    case.node(3).die()
    code, out = case.drover.run(*case.rebalance_args(add=(4,), remove=(2, 3)))
    must(code in INPUT_OR_REFUSED, f"exit {code}: {out[-300:]}")
    case.node(2).start()
    case.node(3).start()
    must(case.layout() == before, "the map has changed")
    case.until(lambda: case.drover.run("health", "--recover")[0] == DONE)
    case.check_all()


# --- control -------------------------------------------------------------------------------------

def begin_slowly(case, rf, hold="0s", join=SLOW_JOIN):
    """A rebalance that is in the middle of its first JOIN."""
    ready(case, rf, shards=4)
    case.node(4).hook(join)
    before = case.layout()
    run = case.drover.start(*case.rebalance_args(add=(4,), hold=hold))
    case.until(lambda: any("JOIN CLUSTER" in row[-1] for row in case.node(4).ask(SESSIONS).rows) or
               case.node(4).clusters())
    return run, before


def ask_during_the_join(case, *args):
    """Lets a HELD_JOIN go on only once the command's wish is stored."""
    asker = case.drover.start(*args)
    try:
        case.until(lambda: case.drover.status(2) != "running")
    finally:
        case.node(4).hook()
    code, out = case.drover.finish(asker)
    must(code == DONE, f"{args}: exit {code}: {out[-300:]}")


def steps_of(case):
    """How many steps are in which state."""
    return case.drover.json("status", 2)["steps"]


def pause_and_resume(case, rf):
    run, before = begin_slowly(case, rf, join=HELD_JOIN)
    ask_during_the_join(case, "pause", 2)
    case.until(lambda: case.drover.status(2) == "paused" and not steps_of(case)["leased"])
    done, layout = steps_of(case), case.layout()
    changes = [node.changes() for node in case.nodes.all]
    case.written_more(30)
    must(steps_of(case) == done, "it goes on while it is paused")
    must([node.changes() for node in case.nodes.all] == changes, "nodes are changed while it is paused")
    must(case.layout() == layout, "it switches while it is paused")
    case.drover.must("resume", 2)
    code, out = case.drover.finish(run)
    must(code == DONE and case.layout() != before, f"exit {code}: {out[-300:]}")
    case.check_all()


def stop(case, rf, is_now):
    run, before = begin_slowly(case, rf, join=HELD_JOIN)
    ask_during_the_join(case, "stop", 2, *(("--rollback", "--yes") if is_now else ()))
    code, out = case.drover.finish(run)
    must(code in (EARLY, ROLLED_BACK), f"exit {code}: {out[-300:]}")
    if not is_now:
        must(case.drover.status(2) not in ("done", "running"), "it goes on")
        case.drover.run("rollback", 2, "--yes", "--quiet")
    must(case.settle(2) == "rolled back" and case.layout() == before, "not as before")
    case.check_all()


def roll_back_before_the_switch(case, rf):
    run, before = begin_slowly(case, rf, join=HELD_JOIN)
    ask_during_the_join(case, "rollback", 2, "--yes", "--quiet")
    case.drover.finish(run)
    must(case.settle(2) == "rolled back" and case.layout() == before, "not as before")
    case.written_more()
    case.check_all()


def roll_back_after_the_switch(case, rf):
    """What was written at the new places is at the old ones, too."""
    ready(case, rf, shards=4)
    before = case.layout()
    run = case.drover.start(*case.rebalance_args(add=(4,), hold="1h"))
    case.until_held(2)
    must(case.layout() != before, "nothing was switched")
    case.written_more(60)
    clusters = [sorted(node.clusters()) for node in case.nodes.all]
    case.drover.run("cleanup", "--leftovers", "--yes")  # a cluster that a move is using is no leftover
    must([sorted(node.clusters()) for node in case.nodes.all] == clusters, "a cluster in use was cleaned up")
    case.drover.must("rollback", 2, "--yes", "--quiet")
    case.drover.finish(run)
    must(case.settle(2) == "rolled back" and case.layout() == before, "not as before")
    case.written_more()
    case.check_all()
    code, out = case.drover.run("rollback", 2, "--yes", "--quiet")
    must(case.drover.status(2) == "rolled back", f"rolled back twice: exit {code}: {out[-300:]}")
    case.check_all()


def long_join(case, is_undone):
    """A JOIN that outlasts the read timeout is sent once and waited for, also by its undo."""
    case.create(1, 2, (1, 2)).fill()
    new = case.node(4)
    new.hook(HELD_JOIN)
    runs = [case.drover.start(*case.rebalance_args("--add", f"n4=manticore://{new.sql}?read_timeout=2", remove=(1,)))]
    case.until(lambda: case.drover.has_step_error(2, "BRAKED", "JOIN CLUSTER"), 90)
    if is_undone:
        runs.append(case.drover.start("rollback", 2, "--yes", "--quiet"))
        case.until(lambda: case.drover.status(2) == "rolling back")
        reads = new.reads()
        case.until(lambda: new.reads() > reads + 25, 90)  # more than one attempt asks
    new.hook()
    for run in runs:
        case.drover.finish(run)
    must(case.settle(2) == ("rolled back" if is_undone else "done"), "it ended the wrong way")
    must(sum("JOIN" in sql for sql in new.changes()) == 1, "the JOIN was repeated")
    case.check_all()


def roll_back_too_late(case):
    ready(case, 2)
    case.drover.must(*case.rebalance_args(add=(4,)))
    case.drover.must_refuse_late_rollback(2)
    case.check_all()


# --- deaths --------------------------------------------------------------------------------------

def drover_killed(case, rf):
    run, before = begin_slowly(case, rf, join=HELD_JOIN)
    run.kill()
    case.drover.finish(run)
    case.node(4).hook()
    case.written_more()
    case.drover.must("run", 2, "--yes", "--quiet")
    must(case.layout() != before, "nothing was moved")
    case.check_all()


def creation_that_changes_its_cluster(case):
    """A half-built cluster is given up when a member returns late. Taking a shard out has the same effect."""
    case.node(2).hook("hold:1:^CREATE TABLE IF NOT EXISTS drover_")
    run = case.drover.start(*case.create_args(3, 3, (1, 2, 3)))
    case.until(lambda: case.node(2).is_hook_met())
    run.kill()
    case.drover.finish(run)
    case.node(2).hook()
    [first] = case.node(3).clusters()
    case.node(1).ask(f"ALTER CLUSTER {first} DROP system.users_s0")
    case.drover.must("run", 1, "--yes", "--quiet")
    must(first not in case.node(1).clusters(), "the first cluster is still there")
    case.fill().check_all()


def source_that_leaves_first(case):
    """It does so when the new holder is just returning. The only copy must not stay in a cluster of its own."""
    ready(case, 1, shards=4)
    case.node(4).hook("fail_always:1:^ALTER CLUSTER .* DROP")
    case.drover.must(*case.rebalance_args("--give-up", "1s", add=(4,)), wanted=BLOCKED)
    case.node(4).hook()
    [cluster] = case.node(4).clusters()
    next(node for node in case.nodes.all if cluster in node.clusters()).ask(f"EXIT CLUSTER {cluster}")
    must(case.settle(2) == "done" and not case.node(4).clusters(), "the cluster is still there")
    case.check_all()


def source_that_waits_for_the_holder(case):
    """A holder that is catching up may lack rows which only the old copy has."""
    ready(case, 1, shards=4)
    case.node(4).hook("fail_always:1:^ALTER CLUSTER .* DROP")
    case.drover.must(*case.rebalance_args("--give-up", "1s", add=(4,)), wanted=BLOCKED)
    case.node(4).hook()
    case.node(4).configure(is_catching_up=True)
    copies = [node.tables(is_system=True) for node in case.nodes.all]
    case.drover.must("quarantine", "retry", 2)
    said = case.drover.run("run", 2, "--yes", "--quiet")
    must([node.tables(is_system=True) for node in case.nodes.all] == copies, f"the old copy is gone: {said}")
    case.node(4).configure()
    must(case.settle(2) == "done", "the move does not end")
    case.check_all()


def cluster_taken_meanwhile(case):
    """Peers share the names of clusters, so one that was seen empty can have a table by the time it is deleted."""
    ready(case, 1, shards=4)
    for node in case.nodes.all:
        node.hook("hold:1:'deleting'")
    run = case.drover.start(*case.rebalance_args(add=(4,)))
    case.until(lambda: any(node.is_hook_met() for node in case.nodes.all))
    [cluster] = case.node(4).clusters()
    case.node(4).ask("CREATE TABLE theirs (title text)")
    case.node(4).ask(f"ALTER CLUSTER {cluster} ADD theirs")
    for node in case.nodes.all:
        node.hook()
    case.drover.finish(run)
    must(case.drover.status(2) == "done", "the move does not end")
    must([c["tables"] for c in case.node(4).clusters().values()] == [{"theirs"}], "their cluster is gone")


def node_killed(case, rf, number):
    """A short death of a node is waited for."""
    run, before = begin_slowly(case, rf)
    case.node(number).die()
    case.node(number).start()
    code, out = case.drover.finish(run)
    must(code == DONE, f"exit {code}: {out[-400:]}")
    must(case.layout() != before, "nothing was moved")
    case.check_all()


def node_killed_in_a_rollback(case, rf):
    run, before = begin_slowly(case, rf, hold="1h")
    case.until_held(2)
    case.node(4).hook("exit_before:1:^DROP TABLE IF EXISTS system")
    back = case.drover.start("rollback", 2, "--yes", "--quiet")
    case.until(case.node(4).is_dead)
    case.node(4).start()
    case.drover.finish(back)
    case.drover.finish(run)
    must(case.settle(2) == "rolled back" and case.layout() == before, "not as before")
    case.check_all()


# --- all of it -----------------------------------------------------------------------------------

def cases():
    """name -> what it does"""
    out = {**table_manticore_care.CASES, **table_manticore_transfer.CASES}
    for rf in (1, 2, 3):
        out[f"make rf {rf}"] = lambda c, rf=rf: make(c, rf)
        out[f"rehearse rf {rf}"] = lambda c, rf=rf: rehearse(c, rf)
        out[f"add a node rf {rf}"] = lambda c, rf=rf: add_a_node(c, rf)
        out[f"remove a node rf {rf}"] = lambda c, rf=rf: remove_a_node(c, rf)
        out[f"drop and undo rf {rf}"] = lambda c, rf=rf: drop_and_undo(c, rf)
        out[f"roll back after the switch rf {rf}"] = lambda c, rf=rf: roll_back_after_the_switch(c, rf)
    out["there and back again rf 1"] = lambda c: there_and_back_again(c, 1)
    out["there and back again rf 2"] = lambda c: there_and_back_again(c, 2)
    out["a node without shards"] = a_node_without_shards
    out["two tables"] = two_tables
    out["refusals"] = refusals
    out["roll back too late"] = roll_back_too_late
    out["a creation that fails at a folder"] = creation_that_fails_at_a_folder
    out["a creation that changes its cluster"] = creation_that_changes_its_cluster
    out["source that leaves first"] = source_that_leaves_first
    out["source that waits for the holder"] = source_that_waits_for_the_holder
    out["source that fails one question"] = source_that_fails_one_question
    out["cluster taken meanwhile"] = cluster_taken_meanwhile
    out["released layout"] = released_layout
    for rf in (1, 2):
        out[f"a creation that fails rf {rf}"] = lambda c, rf=rf: creation_that_fails(c, rf)
        out[f"pause and resume rf {rf}"] = lambda c, rf=rf: pause_and_resume(c, rf)
        out[f"stop rf {rf}"] = lambda c, rf=rf: stop(c, rf, False)
        out[f"stop --rollback rf {rf}"] = lambda c, rf=rf: stop(c, rf, True)
        out[f"roll back before the switch rf {rf}"] = lambda c, rf=rf: roll_back_before_the_switch(c, rf)
        out[f"drover killed rf {rf}"] = lambda c, rf=rf: drover_killed(c, rf)
        out[f"the new node killed rf {rf}"] = lambda c, rf=rf: node_killed(c, rf, 4)
        out[f"an old node killed rf {rf}"] = lambda c, rf=rf: node_killed(c, rf, 1)
        out[f"a node killed in a rollback rf {rf}"] = lambda c, rf=rf: node_killed_in_a_rollback(c, rf)
    out["give up a dead node rf 2"] = lambda c: give_up_a_dead_node(c, 2)
    out["give up a dead node rf 3"] = lambda c: give_up_a_dead_node(c, 3)
    out["give up a node that is back rf 2"] = lambda c: give_up_a_node_that_is_back(c, 2)
    out["give up a node that is back rf 3"] = lambda c: give_up_a_node_that_is_back(c, 3)
    out["give up two dead nodes"] = give_up_two_dead_nodes
    out["name: a keyword, with a capital"] = lambda c: unusual_name(c, "Cluster", 1)
    out["name: long"] = lambda c: unusual_name(c, "Long" * 10, 2)
    out["unfit nodes"] = unfit_nodes
    out["long join"] = lambda c: long_join(c, False)
    out["long join undone"] = lambda c: long_join(c, True)
    out["what health sees"] = what_health_sees
    out["dead and alone"] = dead_and_alone
    out["most are dead"] = most_are_dead
    return out


def main():
    is_real = is_available()
    print(f"table_manticore: on {'real nodes' if is_real else 'stand-ins'}", flush=True)
    chosen = [(n, w) for n, w in choose(cases()).items() if IS_LONG or NAMES or n not in LONG]
    top = tempfile.mkdtemp(prefix="drover-manticore.")
    lanes = []
    try:
        for i in range(LANES):
            lanes.append([Nodes(os.path.join(top, f"{i}{real}"), is_real=real) for real in (False, True)])
        queue = list(reversed(chosen))

        def work(lane):
            while queue:
                name, what = queue.pop()
                nodes = lane[is_real and not name.startswith(STANDIN_ONLY)]
                attempt(name, lambda: run_in(contextlib.closing(Case(BUILD, nodes, top)), what))
        with ThreadPoolExecutor(len(lanes)) as pool:
            list(pool.map(work, lanes))
    finally:
        for nodes in sum(lanes, []):
            nodes.stop()
        shutil.rmtree(top, ignore_errors=True)
    return finish()


if __name__ == "__main__":
    sys.exit(main())
