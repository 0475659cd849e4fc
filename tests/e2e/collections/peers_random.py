# SPDX-License-Identifier: Apache-2.0
"""The property: whatever happens to one peer at a time, no acknowledged point is missing or old on any."""
import itertools
import os
import pathlib
import random
import shutil
import subprocess
import threading

from cluster_lib import Asker, Cluster, Lost, promote, routes, upsert, values, wait_for
from peers_lib import HEAL_SECONDS, back_up, replace_folder, wait_healed
from harness import check_same as same

NAME = "random"
FAULTS = ("kill", "empty", "old", "partition", "slow")
DELETED = float("inf")  # values only grow, and a deleted id is not used again
IDS_PER_CLIENT = 12
IDS_PER_READ = 20000
PAUSE_SECONDS = 0.05


def violations(acknowledged, found, doomed):
    """Ids in `doomed` were asked to be deleted, so they may be gone."""
    return {i: (v, found.get(i)) for i, v in acknowledged.items()
            if found.get(i, DELETED if i in doomed else -1) < v}


class Client(threading.Thread):
    """Writes ids of its own and reads them, each time through another peer."""

    def __init__(self, run, seed):
        super().__init__(daemon=True)
        self.test, self.random = run, random.Random(seed)
        self.askers = [Asker(p.host, p.port) for p in run.cluster.peers]
        self.ids = [next(run.numbers) for _ in range(IDS_PER_CLIENT)]
        self.writes = self.calls = 0

    def send(self, asker, points, value):
        path = f"/collections/{NAME}/points"
        if value == DELETED:
            return asker.ask("POST", f"{path}/delete", {"points": points})[0]
        if all(p in self.test.acknowledged for p in points) and self.random.random() < 0.3:
            return asker.ask("POST", f"{path}/payload", {"points": points, "payload": {"v": value}})[0]
        return upsert(asker, NAME, points, value)[0]

    def write(self, asker):
        run = self.test
        slots = self.random.sample(range(IDS_PER_CLIENT), self.random.choice((1, 1, 6)))
        points = [self.ids[slot] for slot in slots]
        value = DELETED if self.random.random() < 0.1 else next(run.numbers)
        for slot in slots:  # a write without an acknowledgement may still arrive, so its ids are given up
            self.ids[slot] = next(run.numbers)
        if value == DELETED:
            run.doomed.update(points)
        if self.send(asker, points, value) != 200:
            return
        run.acknowledged.update(dict.fromkeys(points, value))
        self.writes += 1
        if value != DELETED:
            for slot, point in zip(slots, points):
                self.ids[slot] = point

    def read(self, asker):
        """A peer that is cut off may lag, but never behind the moment when all were last healed."""
        settled = self.test.settled
        self.test.bad_reads.update(violations(settled, values(asker, NAME, settled), self.test.doomed))

    def run(self):
        while not self.test.is_over.wait(PAUSE_SECONDS):
            act = self.read if self.random.random() < 0.2 else self.write
            try:
                act(self.random.choice(self.askers))
            except Lost:
                pass
            self.calls += 1
        for asker in self.askers:
            asker.close()


class Run:
    def __init__(self, seed):
        self.seed, self.random = seed, random.Random(seed)
        self.cluster = Cluster(5 if seed % 2 == 0 else 3)
        self.numbers = itertools.count(1)
        self.acknowledged, self.settled, self.bad_reads, self.doomed = {}, {}, {}, set()
        self.is_over = threading.Event()
        self.clients = [Client(self, self.random.random()) for _ in range(4)]
        self.shim = f"{self.cluster.top}/trouble.so"
        source = os.path.join(os.path.dirname(__file__), "peers_trouble.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", self.shim, source], check=True)

    def start(self, peer, join=None):
        peer.start(join, env={"LD_PRELOAD": self.shim, "PEER_TROUBLE": f"{peer.dir}.trouble"})

    @staticmethod
    def trouble(peer, *names):
        os.makedirs(f"{peer.dir}.trouble", exist_ok=True)
        for name in names:
            pathlib.Path(f"{peer.dir}.trouble/{name}").touch()

    def wait_writes(self):
        wanted = sum(c.writes for c in self.clients) + self.random.randint(4, 12)
        wait_for("writes go on", lambda: sum(c.writes for c in self.clients) >= wanted, HEAL_SECONDS)

    def change_layout(self):
        """Begins a move or a promotion for the next fault to hit. Either may be refused."""
        peer, target = self.random.sample(self.cluster.peers, 2)
        point, is_move = self.random.randrange(100), self.random.random() < 0.8
        shard, holders = routes(peer, NAME, [point])[point]
        if is_move:
            move = {"shard_id": shard, "from_peer_id": holders[point % len(holders)], "to_peer_id": target.number}
            peer.ask("POST", f"/collections/{NAME}/cluster", {"move_shard": move}, HEAL_SECONDS)
        else:
            promote(peer, NAME, seconds=HEAL_SECONDS)

    def inflict(self, fault, victim):
        others = [p for p in self.cluster.peers if p is not victim]
        if fault == "kill":
            victim.kill()
        elif fault == "empty":
            replace_folder(victim)
        elif fault == "old":
            backup = back_up(victim)
            self.start(victim)
            self.wait_writes()
            self.check()
            replace_folder(victim, backup)
        elif fault == "slow":
            self.trouble(victim, "slow")
        else:
            for other in others:
                self.trouble(other, victim.port, victim.raft)
                self.trouble(victim, other.port, other.raft)
        if victim.is_alive() or self.random.random() < 0.5:
            self.wait_writes()
        for p in self.cluster.peers:
            shutil.rmtree(f"{p.dir}.trouble", ignore_errors=True)
        if not victim.is_alive():
            self.start(victim, None if victim.number == 1 else others[0])

    def check(self):
        # A call that began during the fault may still declare replicas dead.
        begun = [(c, c.calls) for c in self.clients if c.is_alive()]
        wait_for("the calls end", lambda: all(c.calls > calls for c, calls in begun), HEAL_SECONDS)
        acknowledged = self.acknowledged.copy()
        wait_healed(self.cluster, NAME)
        for p in self.cluster.peers:
            same(f"seed {self.seed}: points missing or old at {p}",
                 violations(acknowledged, values(p, NAME, acknowledged), self.doomed), {})
        self.settled = acknowledged

    def play(self, fault_count):
        c = self.cluster
        for p in c.peers:
            self.start(p, None if p.number == 1 else c.peers[0])
            wait_for(f"{p} is ready", p.is_ready)
        wait_for("the first peer notes the others", lambda: os.path.exists(f"{c.peers[0].dir}.peers"))
        c.create(NAME, shards=self.random.randint(2, 6), replicas=3, write_consistency_factor=2)
        self.acknowledged.update({next(self.numbers): 0 for _ in range(40)})
        same("the first points", upsert(c.peers[0], NAME, self.acknowledged)[0], 200)
        self.check()
        faults = [f for _ in range(3) for f in self.random.sample(FAULTS, len(FAULTS))][:fault_count]
        print(f"SEED={self.seed}: {len(c.peers)} peers, {' '.join(faults)}", flush=True)
        for client in self.clients:
            client.start()
        try:
            for fault in faults:
                self.change_layout()
                self.inflict(fault, self.random.choice(c.peers))
                self.check()
        finally:
            self.is_over.set()
            for client in self.clients:
                client.join()
        self.check()
        same(f"seed {self.seed}: reads that were missing or old", self.bad_reads, {})
        everything = range(next(self.numbers))
        for ids in (everything[at:at + IDS_PER_READ] for at in everything[::IDS_PER_READ]):
            wait_for("all peers give the same answer", lambda: 1 == len(
                {frozenset(values(p, NAME, ids).items()) for p in c.peers}), HEAL_SECONDS)
        return c
