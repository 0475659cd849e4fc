# SPDX-License-Identifier: Apache-2.0
"""A sharded table, statistics, and lists of names on standard input."""
import samples
from harness import same


def prepare(host):
    host.redis = samples.stats(host)
    host.run("echo 1006 >closed.txt; touch a.db;"
             "drover table create orders --columns 'id INTEGER PRIMARY KEY' --shards 2 --rf 1 --node sqlite:a.db")


def check(host):
    host.run("drover redis purge-stats --url redis://stats --service - --allow-scan --yes <closed.txt")
    same(host.redis("DBSIZE"), ["0"])
    same(host.run("seq 3 | drover table route orders -"), host.run("drover table route orders 1 2 3"))
