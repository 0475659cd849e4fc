# SPDX-License-Identifier: Apache-2.0
"""A session is purged and restored, an old cart goes, and a new one expires. The documented rights are enough."""
import samples
import servers
from harness import same


def prepare(host):
    host.cache, host.stats = servers.redis(host, "cache"), samples.stats(host)
    host.cache("MSET session:1 a session:admin b\nHSET cart:1 updated 1600000000\nHSET cart:2 updated 4000000000")
    host.stats("SADD set_with_services_marked_for_deletion 1006")


def grant_and_purge(host, text):
    same(set(host.stats(text)), {"OK"})
    host.run("drover redis purge-stats --url redis://drover:secret@stats --marked")
    same(host.stats("DBSIZE"), ["0"])
    host.run("drover rollback 4")
    same(host.stats("DBSIZE"), ["4"])


def check(host):
    same(host.statuses(), ["rolled back", "done", "done", "rolled back"])
    same(sorted(host.cache("KEYS *")), ["cart:2", "session:1", "session:admin"])
    same(int(host.cache("TTL cart:2")[0]) // 86400 in (6, 7), True)
    host.run("drover rollback 3")
    same(host.cache("TTL cart:2"), ["-1"])
