# SPDX-License-Identifier: Apache-2.0
"""The documented rights are enough for a purge and its rollback."""
import samples
from harness import same


def prepare(host):
    host.redis = samples.stats(host)
    host.redis("SADD set_with_services_marked_for_deletion 1006")


def grant_and_purge(host, text):
    same(set(host.redis(text)), {"OK"})
    host.run("drover redis purge-stats --url redis://drover:secret@stats --marked")
    same(host.redis("DBSIZE"), ["0"])


def check(host):
    host.run("drover rollback 1")
    same(host.redis("DBSIZE"), ["4"])
