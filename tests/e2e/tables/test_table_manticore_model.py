#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A Manticore table meets writes, flushes, restarts, crashes, moves and rollbacks in a seeded order:
test_table_manticore_model.py BUILD [--long]

A dictionary models the rows. After each event, once `drover health` is content, every wrapper and every copy must have
exactly those rows, each of them once. The nodes are real if searchd is on PATH. SEED=N,N,... chooses the seeds."""
import collections
import contextlib
import os
import random
import sys
import tempfile

import paths  # noqa: F401
from table_manticore_care import YES, exec_args, take_aside, until_older
from table_manticore_lib import TROUBLE, Case, Nodes
from manticore_real import is_available
from harness import BUILD, DONE, IS_LONG, attempt, finish, must, until

SEEDS = os.environ.get("SEED", "1,2,3,4" if IS_LONG else "1").split(",")
ROUNDS = 2 if IS_LONG else 1  # each has every event once
counts = collections.Counter()


class Life:
    def __init__(self, case, seed):
        self.case, self.drover, self.random = case, case.drover, random.Random(seed)
        self.rf, self.setting = (3, 2, 2, 1)[seed % 4], 1
        case.create(3, self.rf).fill()

    def members(self):
        return [self.case.nodes.by_name(node["name"]) for node in self.case.record()["nodes"]]

    def write(self):
        """Repeats a statement that fails, as applications must."""
        nodes, rows = [node for node in self.members() if not node.is_dead()], self.case.base
        for _ in range(self.random.randint(2, 6)):
            node, what = self.random.choice(nodes), self.random.choice(("inserts", "deletes", "flushes"))
            if what == "inserts":
                new = {key: f"v{self.random.randrange(10**6)}" for key in self.random.sample(range(1, 400), 12)}
                statements = [f"REPLACE INTO users (id, v) VALUES {row}" for row in new.items()]
                rows |= new
            elif what == "deletes":
                keys = self.random.sample(sorted(rows), len(rows) // 8)
                statements = [f"DELETE FROM users WHERE id = {key}" for key in keys if rows.pop(key)]
            else:
                how = self.random.choice(("RAMCHUNK", "RTINDEX"))
                statements = [f"FLUSH {how} {table}" for table in sorted(node.tables(True))]
            for sql in statements:
                until(lambda: node.ask(sql) is not None, 60, 0.02, sql, TROUBLE)
            counts[what] += len(statements)

    def recover(self, survivors, may_ask=False):
        """drover may ask for the `survivors` only after all nodes have stopped, or about a copy that has rejoined."""
        def is_recovered():
            code, out = self.drover.run("health", "--recover")
            counts["copies found to differ"] += "counts differ" in out
            counts["shards repaired"] += out.count("done: replicated")
            if "--keep" in out:
                must(may_ask or "counts differ" in out, f"it asks although a copy went on serving: {out[-900:]}")
                counts["questions"] += 1
                code, _ = self.drover.run("health", "--recover", "--keep", ",".join(node.name for node in survivors))
            return code == DONE
        until(is_recovered, 120, 0.3, "the recovery")
        take_aside(self.case)

    def lose_a_node(self, is_crash):
        """Returns it and the others, which have taken writes since."""
        others = self.members()
        gone = others.pop(self.random.randrange(len(others)))
        until_older(others)
        if self.rf == 1:  # Manticore loses rows in a crash after a merge of chunks, and no other copy has them
            for table in gone.tables(True):
                gone.ask(f"FLUSH RTINDEX {table}")
        gone.die() if is_crash else gone.stop()

        def goes_on():
            self.drover.run("health", "--recover")
            return all(gone.binary not in c["members"] for node in others for c in node.clusters().values())
        if is_crash:
            until(goes_on, 60, 0.5, "a new quorum")
        if self.rf > 1:
            self.write()
        return gone, others

    def restart(self, is_crash=False):
        gone, others = self.lose_a_node(is_crash)
        gone.start()
        self.recover(others)

    def crash(self):
        self.restart(is_crash=True)

    def failed_rejoin(self):
        gone, others = self.lose_a_node(self.random.random() < 0.5)
        gone.start_without(others)
        self.recover(others)

    def outage(self):
        gone, others = self.lose_a_node(self.random.random() < 0.5)
        for node in others:
            node.stop()
        nodes = self.random.sample([gone, *others], len(others) + 1)
        if self.rf > 2:  # as the manual says, because the second node to start overwrites the third
            nodes.sort(key=lambda node: node is not others[0])
        for node in nodes:
            node.start()
        self.recover(others, may_ask=True)

    def move_args(self, hold):
        members = self.members()
        [free] = [node for node in self.case.nodes.all if node not in members]
        return self.case.rebalance_args("--write-pause-ms", self.random.choice((10, 2000)), add=(free.number,),
                                        remove=(self.random.choice(members).number,), hold=hold)

    def change_args(self):
        self.setting += 1
        return exec_args(f"min_word_len='{self.setting}'", "min_word_len='1'")

    def move(self):
        self.drover.must(*self.move_args("0s"))

    def change(self):
        self.drover.must(*self.change_args())

    def roll_back(self, args):
        op = self.drover.last_op() + 1
        run = self.drover.start(*args)
        try:
            self.case.until_held(op)
        finally:
            run.kill()
            self.drover.finish(run)
        self.write()
        if self.random.random() < 0.5:
            node, *others = self.random.sample(members := self.members(), len(members))
            until_older(others)
            node.stop()
            node.start_without(self.random.choice((others, [])))
            self.recover(others)
        self.drover.must("rollback", op, *YES)

    def move_rolled_back(self):
        self.roll_back(self.move_args("1h"))

    def change_rolled_back(self):
        self.roll_back([*self.change_args(), "--grace-period", "1h"])


EVENTS = (Life.restart, Life.crash, Life.failed_rejoin, Life.outage, Life.move, Life.change, Life.move_rolled_back,
          Life.change_rolled_back)


def live(seed):
    with tempfile.TemporaryDirectory(prefix="drover-manticore.") as top, contextlib.ExitStack() as stack:
        nodes = Nodes(top, is_real=is_available())
        stack.callback(nodes.stop)
        life = Life(Case(BUILD, nodes, top), seed)
        for event in life.random.sample(EVENTS * ROUNDS, len(EVENTS) * ROUNDS):
            name = event.__name__.replace("_", " ")
            print(f"seed {seed}: {name}", flush=True)
            life.write()
            event(life)
            life.case.check_all()
            counts[name] += 1


if __name__ == "__main__":
    for one in SEEDS:
        attempt(f"seed {one}", live, int(one))
    print(f"on {'real nodes' if is_available() else 'stand-ins'}:", dict(sorted(counts.items())))
    sys.exit(finish())
