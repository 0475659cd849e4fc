# SPDX-License-Identifier: Apache-2.0
"""The folders are promoted and rolled back. A separate server answers the check and the verification."""
import samples
from harness import same


def prepare(host):
    host.qdrant = samples.articles(host)
    samples.stopped_peers(host)


def restart_promoted(host):
    cluster = host.qdrant.cluster
    if cluster is None:
        host.qdrant.call("POST", "/collections/articles/sharding/promote_to_custom", {})
        return
    cluster.stop()
    host.run(f"drover --data other qdrant promote --collection articles --storage {cluster.peers[0].storage}")
    cluster.start()


def check(host):
    same(host.statuses(), ["rolled back"] * 2)
