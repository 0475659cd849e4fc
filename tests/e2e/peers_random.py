# SPDX-License-Identifier: Apache-2.0
"""The property: whatever happens to one peer at a time, no acknowledged point is missing or old on any."""
import itertools
import os
import pathlib
import random
import shutil
import subprocess
import threading

from cluster_lib import Asker, Cluster, Lost, same, upsert, values, wait_for
from peers_lib import HEAL_SECONDS, back_up, replace_folder, wait_healed

NAME = "random"
FAULTS = ("kill", "empty", "old", "partition", "slow")
DELETED = float("inf")  # values only grow, and a deleted id is not used again
IDS_PER_CLIENT = 12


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

    def write(self, asker):
        run, slot = self.test, self.random.randrange(IDS_PER_CLIENT)
        point, value = self.ids[slot], next(run.numbers)
        # A write without an acknowledgement may still arrive, so its id is given up.
        self.ids[slot] = next(run.numbers)
        if self.random.random() < 0.1:
            run.doomed.add(point)
            value = DELETED
            status = asker.ask("POST", f"/collections/{NAME}/points/delete", {"points": [point]})[0]
        else:
            points = [{"id": point, "vector": [1, 1], "payload": {"v": value}}]
            status = asker.ask("PUT", f"/collections/{NAME}/points", {"points": points})[0]
        if status == 200:
            run.acknowledged[point] = value
            self.writes += 1
            if value != DELETED:
                self.ids[slot] = point

    def read(self, asker):
        """A peer that is cut off may lag, but never behind the moment when all were last healed."""
        settled = self.test.settled
        self.test.bad_reads.update(violations(settled, values(asker, NAME, settled), self.test.doomed))

    def run(self):
        while not self.test.is_over.wait(0.01):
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
            self.start(victim, others[0])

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
        c.create(NAME, shards=self.random.randint(2, 4), replicas=3, write_consistency_factor=2)
        self.acknowledged.update({next(self.numbers): 0 for _ in range(40)})
        same("the first points", upsert(c.peers[0], NAME, self.acknowledged)[0], 200)
        self.check()
        faults = [f for _ in range(3) for f in self.random.sample(FAULTS, len(FAULTS))][:fault_count]
        print(f"SEED={self.seed}: {len(c.peers)} peers, {' '.join(faults)}", flush=True)
        for client in self.clients:
            client.start()
        try:
            for fault in faults:
                self.inflict(fault, self.random.choice(c.peers))
                self.check()
        finally:
            self.is_over.set()
            for client in self.clients:
                client.join()
        self.check()
        same(f"seed {self.seed}: reads that were missing or old", self.bad_reads, {})
        everything = range(next(self.numbers))
        wait_for("all peers give the same answer", lambda: 1 == len(
            {frozenset(values(p, NAME, everything).items()) for p in c.peers}), HEAL_SECONDS)
        return c
