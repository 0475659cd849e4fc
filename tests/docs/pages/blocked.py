# SPDX-License-Identifier: Apache-2.0
"""A purge whose login loses a privilege between the plan and the run."""
import samples
from harness import same


def prepare(host):
    host.db = samples.shop(host)


def block(host):
    host.write("job.yaml",
               "{kind: sql.purge, store: 'postgres://app@db/shop', table: sessions, where: expires < now()}")
    host.run("drover plan job.yaml --save")
    host.db.sql("REVOKE DELETE ON sessions FROM app;")
    host.run("drover run 1 --yes", code=9)


def check(host):
    same((host.statuses(), host.db.number("SELECT count(*) FROM sessions")), (["done"], 50))
