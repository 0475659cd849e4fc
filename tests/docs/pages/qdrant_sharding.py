# SPDX-License-Identifier: Apache-2.0
"""A reshard and a promotion, both rolled back. The promoted folders are not those of the server that is verified."""
import samples
from harness import same


def prepare(host):
    host.qdrant = samples.articles(host)
    host.before = host.qdrant.points("articles")
    samples.stopped_peers(host)


def check_reshard(host):
    same((host.statuses(), host.qdrant.points("articles_live")), (["rolled back"], host.before))
    same(host.qdrant.call("GET", "/collections")["collections"], [{"name": "articles"}])


def restart_promoted(host):
    cluster = host.qdrant.cluster
    if cluster is None:
        host.qdrant.call("POST", "/collections/articles/sharding/promote_to_custom", {})
        return
    cluster.stop()
    host.run(f"drover --data other qdrant promote --collection articles --storage {cluster.peers[0].storage}")
    cluster.start()


def check(host):
    same(host.statuses(), ["rolled back"] * 3)
