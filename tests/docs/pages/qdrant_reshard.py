# SPDX-License-Identifier: Apache-2.0
"""A collection is copied into a key for one tenant, switched, and rolled back."""
import samples
from harness import same


def prepare(host):
    host.qdrant = samples.articles(host)
    host.before = host.qdrant.points("articles")


def check(host):
    same((host.statuses(), host.qdrant.points("articles_live")), (["rolled back"], host.before))
    same(host.qdrant.call("GET", "/collections")["collections"], [{"name": "articles"}])
