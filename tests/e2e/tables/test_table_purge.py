#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long mysql
"""Purges of sharded tables: test_table_purge.py BUILD [--long] [ENGINE [CASE]]

The purges and their rollbacks run across moves, reshards and kills between the copies."""
import json
import os
import sys

import paths  # noqa: F401
from table_apps import admin_url
from table_live import ask
from test_table_reshard import SERVERS, create_fronted, drop_fronted, main, reshard
from table_steps import YES, kill_at, leave_held
from shard_nodes import KINDS
from tcp_proxy import Rule
from harness import BLOCKED, INPUT, REFUSED, USAGE, must

WHERE = "id <= 200 AND id % 3 <> 0"
CHOSEN = [key for key in range(1, 201) if key % 3]


def purge(*options, where=WHERE, table="users"):
    return ("sql", "purge", "--table", table, "--where", where, "--allow-scan", "--batch-max", 20, *options, *YES)


def check_purged(case):
    whole = dict(case.base)
    case.base = {key: value for key, value in whole.items() if key not in CHOSEN}
    case.check_rows()
    case.base = whole


def every_copy_loses_the_rows_and_gets_them_back(case):
    case.create(3, 2).fill(300)
    op = kill_at(case, "store.sharded.copies_erased@2", *purge())
    case.drover.must("run", op, *YES)
    check_purged(case)
    must(case.drover.json("status", op)["items"]["done"] == len(CHOSEN), "the count is wrong")
    tables = case.drover.json("archive", "show", op)["tables"]
    must([table["rows"] for table in tables] == [len(CHOSEN)], tables)
    must(case.drover.json(*purge())["nothing_due"], "rows are still due")
    case.drover.must(*case.rebalance_args(remove=(1,)))
    kill_at(case, "store.sharded.copies_restored@2", "rollback", op, *YES)
    case.drover.must("rollback", op, *YES)
    case.check_all()
    case.check_healthy()
    case.drover.must(*purge())
    case.drover.must("rollback", op, *YES, wanted=BLOCKED)
    check_purged(case)  # a repeat does not undo the second purge
    case.drover.must("rollback", op, "--undo-later", *YES)
    case.check_all()


def a_purge_that_is_killed_between_the_copies_is_rolled_back(case):
    case.create(2, 2).fill(300)
    op = kill_at(case, "store.sharded.copies_erased@3", *purge())
    case.drover.must("rollback", op, *YES)
    case.check_all()


def a_reshard_comes_between_batches_and_before_the_rollback(case):
    case.create(2, 2).fill(300)
    op = kill_at(case, "erase.after@4", *purge())
    case.drover.must(*reshard("--shards", 5, "--rf", 1))
    case.drover.must("run", op, *YES)
    check_purged(case)
    case.drover.must(*reshard("--shards", 3, "--rf", 2))
    case.drover.must("rollback", op, *YES)
    case.check_all()


def a_move_logs_what_a_purge_and_its_rollback_write(case):
    case.create(2, 2, numbers=(1, 2)).fill(300)
    move = kill_at(case, "fleet.switch", *reshard("--shards", 3))
    case.drover.must(*purge())
    op = case.drover.last_op()
    must(case.settle(move) == "done", "it was not done")
    check_purged(case)
    move = leave_held(case, *case.rebalance_args(add=(3,), remove=(1,), hold="1h"))
    case.drover.must("rollback", op, *YES)
    case.drover.must("rollback", move, *YES)
    case.check_all()


def an_irreversible_purge_runs_beside_writers(case):
    case.create(3, 2).fill(300).write(pause=0.01)
    case.drover.must(*purge("--irreversible"))
    case.stop_writing()
    check_purged(case)


def what_would_split_the_copies_is_refused(case):
    case.create(1, 2, numbers=(1, 2)).fill(300)
    node = ("--url", case.nodes.all[0].url)
    for wanted, args in ((REFUSED, purge(*node, table="users_s0")), (USAGE, purge(table="other")),
                         (REFUSED, purge(*node, "--with-children", table="users_s0")),
                         (REFUSED, purge(where="id < 9 AND rand() < 0.5" if case.kind == "mariadb"
                                         else "id < 9 AND random() < 0.5")),
                         (REFUSED, purge(where="id > 0")), (INPUT, purge("--dest", "sqlite:/none/history.db"))):
        code, out = case.drover.run(*args)
        must(code == wanted, f"{args}: exit {code}: {out}")
    case.check_rows()
    case.drover.must(*reshard("--rf", 1))
    record = case.drover.table("users")["shards"][0]
    case.drover.must(*purge("--url", case.nodes.by_name(record["holders"][0]).url, table=record["table"]))
    check_purged(case)


def purge_first_shard(case):
    shard = case.drover.table("users")["shards"][0]
    case.drover.must(*purge("--url", case.nodes.by_name(shard["holders"][0]).url, table=shard["table"]))
    return case.drover.last_op()


def the_rows_of_one_shard_follow_it(case):
    case.create(2, 1, numbers=(1,)).fill(300)
    for change, undo in ((case.rebalance_args(add=(2,), remove=(1,)), "rollback"),
                         (reshard("--shards", 3), "restore"), (reshard("--shards", 2), "rollback")):
        op = purge_first_shard(case)
        case.drover.must(*change)
        case.drover.must(undo, op, *YES)
        case.check_rows()
    if case.kind == "sqlite":  # which cannot be gathered
        op = purge_first_shard(case)
        case.drover.must("table", "drop", "users", "--grace-period", "0s", *YES)
        case.create(1, 1, numbers=(1,))
        must(case.drover.run("rollback", op, *YES)[0] != 0, "the rows went into another table of that name")
        return
    ops, home = [purge_first_shard(case)], case.nodes.all[0].url
    case.drover.must(*purge())
    ops.append(case.drover.last_op())
    case.drover.must("table", "undistribute", "users", "--url", home, "--grace-period", "0s", *YES)
    for op in ops:
        case.drover.must("rollback", op, "--url", home, *YES)
    case.drover.must(*purge("--url", home))
    must(case.drover.json("status", case.drover.last_op())["items"]["done"] == len(CHOSEN), "rows are missing")


def without_counts_one_shard_with_a_row_that_stays_is_enough(case):
    case.create(3, 1).fill(300)
    proxies = {node.server.proxy for node in case.nodes.all}
    for proxy in proxies:
        proxy.set(Rule("cut_before", rb"SELECT \(SELECT count\(\*\)", times=100))
    try:
        case.drover.must(*purge(where="id > 0"), wanted=REFUSED)
        must(not case.drover.json(*purge("--dry-run", where="id <> 150"))["estimate_known"], "it was counted")
    finally:
        for proxy in proxies:
            proxy.set()
    case.check_rows()


def an_age_is_read_on_every_shard(case):
    case.create(3, 2).fill(300)
    age = "--older-than", "30d", "--column", "id"
    case.drover.must(*purge(*age), wanted=REFUSED)
    plan = case.drover.json(*purge(*age, "--column-type", "seconds", "--dry-run"))
    must(plan["oldest_overdue"] == "1970-01-01T00:00:01.000Z", plan)
    must(case.drover.json(*purge("--older-than", "199y", *age[2:], "--column-type", "seconds"))["nothing_due"], "due")
    case.drover.must(*purge(*age, "--column-type", "seconds"))
    check_purged(case)


def archived_rows_go_into_an_ordinary_table(case):
    case.create(2, 1).fill(300)
    case.drover.must(*purge())
    op, path = case.drover.last_op(), os.path.join(case.dir, "copy.db")
    open(path, "w", encoding="utf-8").close()
    case.drover.must("restore", op, "--url", f"sqlite:{path}", "--into", "users_old", *YES)
    must(case.drover.json("status", op + 1)["items"]["done"] == len(CHOSEN), "rows are missing")
    case.drover.must("restore", op, "--filter", json.dumps({"id": 1}), *YES)
    case.base = {key: value for key, value in case.base.items() if key not in CHOSEN[1:]}
    case.check_rows()


def a_front_purges_by_name_and_the_rollback_finds_the_shards(case):
    def rows():
        return sorted(int(row[0]) for row in ask(case.gateway, "f1", "SELECT id FROM users"))

    create_fronted(case, "id BIGINT PRIMARY KEY, n INT NOT NULL DEFAULT 0", 4)
    ask(case.gateway, "f1", "INSERT INTO users (id) VALUES " + ", ".join(f"({k})" for k in range(1, 301)))
    for shards, url in ((3, ()), (5, ("--url", admin_url(case.gateway, "f1")))):
        op = kill_at(case, "erase.before@3", *purge(*url))
        case.drover.must(*case.rebalance_args(**{"add" if url else "remove": (2,)}))
        case.drover.must("run", op, *YES)
        must(rows() == sorted(set(range(1, 301)) - set(CHOSEN)), "other rows are gone")
        case.drover.must(*reshard("--shards", shards))
        case.drover.must("rollback", op, *YES)
        must(rows() == list(range(1, 301)), "rows are missing")
    op = purge_first_shard(case)
    case.drover.must(*reshard("--shards", 2))
    case.drover.must("rollback", op, *YES)
    must(rows() == list(range(1, 301)), "rows of one shard are missing")
    drop_fronted(case)


# Each case, the engines that it fits, and those of the short form.
CASES = ((every_copy_loses_the_rows_and_gets_them_back, KINDS, ("sqlite", "postgres")),
         (a_purge_that_is_killed_between_the_copies_is_rolled_back, KINDS, ("sqlite",)),
         (a_reshard_comes_between_batches_and_before_the_rollback, KINDS, ("sqlite",)),
         (a_move_logs_what_a_purge_and_its_rollback_write, KINDS, ("sqlite", "mariadb")),
         (an_irreversible_purge_runs_beside_writers, KINDS, ("sqlite",)),
         (what_would_split_the_copies_is_refused, KINDS, ("sqlite", "postgres")),
         (archived_rows_go_into_an_ordinary_table, KINDS, ("sqlite",)),
         (an_age_is_read_on_every_shard, KINDS, ("sqlite",)),
         (without_counts_one_shard_with_a_row_that_stays_is_enough, SERVERS, ("postgres",)),
         (the_rows_of_one_shard_follow_it, KINDS, ("sqlite",)),
         (a_front_purges_by_name_and_the_rollback_finds_the_shards, SERVERS, ("mariadb",)))

if __name__ == "__main__":
    sys.exit(main(CASES))
