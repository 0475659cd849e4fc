# SPDX-License-Identifier: Apache-2.0
"""One tenant's points are purged, partly restored and rolled back. So are one user's objects, without the restore."""
import samples
from harness import same


def prepare(host):
    host.qdrant = samples.articles(host)
    samples.uploads(host)


def check(host):
    same(len(host.qdrant.points("articles")), 30)
    purged = [op["items"]["undone"] for op in host.operations() if op["status"] == "rolled back"]
    same(purged, [10] if host.missing else [10, 2])
