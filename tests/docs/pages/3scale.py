# SPDX-License-Identifier: Apache-2.0
"""Each example has a key to delete. Only a lifetime total remains."""
import samples
from harness import same, wait_for


def prepare(host):
    host.redis = samples.stats(host)
    host.redis("MSET stats/{service:7}/metric:1/eternity 1 stats/{service:1006}/country:de/day:20210101 1\n"
               "SADD set_with_services_marked_for_deletion 7")


def keys_are_purged(host, text):
    host.redis("\n".join(f"SET {key} 1" for key in text.split()))
    host.run("drover redis purge-stats --url redis://stats --service s1 --allow-scan")
    same(host.redis("KEYS *service:s1*"), [])


def check(host):
    wait_for("the daemon", lambda: set(host.statuses()) == {"done"})
    same(host.redis("KEYS *"), [samples.STAT + "eternity"])
