#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_opensearch no-coverage
"""A purge on three OpenSearch nodes deletes exactly its documents when a node is killed, and its rollback returns them.

    test_opensearch_cluster.py BUILD [NAME...]"""
import contextlib
import sys

import paths  # noqa: F401
from harness import (BLOCKED, DONE, DROVER, PATIENCE_S, STORE, choose, must, run_each, running, same, scratch_folder,
                     skip_suite_if, wait_for)
from opensearch_server import Refusal, cluster, why_missing
from search_site import Site, make_documents

DOCUMENTS, SELECTED, TENANT = 3000, 1000, {"term": {"tenant": 1}}
THROTTLE = ("--rate", "50", "--batch-min", "10", "--batch-max", "10")


class ClusterSite(Site):
    def __init__(self, nodes, folder, name):
        super().__init__(nodes[0], folder, name)
        self.nodes = nodes

    def close(self):
        self.heal()
        super().close()

    def wait_for_health(self, condition):
        """Asks a node that is running."""
        node = next(node for node in self.nodes if node.process.poll() is None)
        return wait_for(condition, lambda: node.call("GET", f"/_cluster/health?timeout=2s&{condition}"),
                        ignoring=(OSError, Refusal))

    def heal(self):
        for node in self.nodes:
            if node.process.poll() is not None:
                node.start()
                node.wait(len(self.nodes))
        self.wait_for_health("wait_for_status=green&wait_for_no_relocating_shards=true")

    def fill(self, replicas):
        """Returns the nodes that hold a primary shard, in the order of the shards."""
        self.before = self.create(make_documents(DOCUMENTS), shards=3, settings={"number_of_replicas": replicas})
        self.heal()
        shards = self.call("GET", f"/_cat/shards/{self.name}?format=json&s=shard")
        by_name = {node.folder.name: node for node in self.nodes}
        return [by_name[shard["node"]] for shard in shards if shard["prirep"] == "p"]

    @contextlib.contextmanager
    def purging(self, entry, victim):
        """Starts a purge through `entry`, and kills `victim` in the middle of it. Yields drover's process."""
        words = self.purge_words(*THROTTLE, query=TENANT, url=entry.url)
        with running(DROVER, "--data", self.data, *words, stderr=None) as process:
            wait_for("the first deletes", lambda: self.counts()["done"] > 0, ignoring=(AssertionError,))
            victim.kill()
            must(self.counts()["done"] < SELECTED / 2, "the node was killed too late")
            self.wait_for_health("wait_for_nodes=2")
            yield process

    def finish(self, process):
        """Resumes the purge if it has given up."""
        code = process.wait(PATIENCE_S)
        must(code in (DONE, STORE, BLOCKED), f"the purge ended with exit code {code}")
        if code != DONE:
            print(f"the purge ended with exit code {code}, and is resumed", flush=True)
            self.drover("run", "last")

    def check_purge(self):
        kept = {key: source for key, source in self.before.items() if int(key[1]) % 3 != 1}
        same(set(self.documents().items()), set(kept.items()), "remaining documents")
        same(self.counts()["done"], SELECTED, "the count of deleted documents")

    def check_rollback(self):
        self.roll_back()
        same(set(self.documents().items()), set(self.before.items()), "restored documents")


def a_purge_outlives_a_primary(site):
    victim = next(node for node in site.fill(replicas=1) if node is not site.server)
    with site.purging(site.server, victim) as process:
        site.finish(process)
    site.check_purge()
    site.heal()
    site.check_rollback()


def a_purge_outlives_the_node_in_its_url(site):
    victim = site.fill(replicas=1)[0]
    with site.purging(victim, victim) as process:
        site.heal()
        site.finish(process)
    site.check_purge()
    site.check_rollback()


def a_red_index_is_never_reported_as_purged(site):
    victim = next(node for node in reversed(site.fill(replicas=0)) if node is not site.server)
    with site.purging(site.server, victim) as process:
        same(site.call("GET", f"/_cluster/health/{site.name}")["status"], "red")
        wait_for("the purge to wait or fail",
                 lambda: process.poll() is not None or site.json("status", "last")["brake"] == "replica_down")
        must(process.poll() != DONE, "the purge succeeded without a shard")
        site.heal()
        site.finish(process)
    site.check_purge()
    site.check_rollback()


CASES = [a_purge_outlives_a_primary, a_purge_outlives_the_node_in_its_url, a_red_index_is_never_reported_as_purged]
skip_suite_if(why_missing(), "purges on a cluster of OpenSearch", len(choose(CASES)))
with scratch_folder() as folder, cluster(count=3) as nodes:
    sys.exit(run_each(CASES, lambda name: contextlib.closing(ClusterSite(nodes, folder, name))))
