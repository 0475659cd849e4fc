# SPDX-License-Identifier: Apache-2.0
"""One tenant's points are purged, partly restored, and then rolled back."""
import samples
from harness import same


def prepare(host):
    host.qdrant = samples.articles(host)


def check(host):
    same((host.statuses(), len(host.qdrant.points("articles"))), (["rolled back", "done"], 30))
