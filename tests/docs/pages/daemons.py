# SPDX-License-Identifier: Apache-2.0
"""A purge and its rollback through a daemon and through shared state, and the migration of a data folder."""
import os

import samples
from servers import SUPPORT, postgres
from harness import same


def prepare(host):
    samples.app_db(host)
    if reason := host.run(f"{SUPPORT}/s3_server.sh available || true").strip():
        host.missing["s3://"] = reason


def servers(host):
    postgres(host, "ops")
    settings = host.run(f"setsid --wait {SUPPORT}/s3_server.sh start {host.top}/s3 my-bucket")
    os.environ.update(line.split("=", 1) for line in settings.split())


def old_folder(host):
    host.run("drover --data old sql purge --url sqlite:app.db"
             " --table sessions --where 'id < 9' --yes")


def check(host):
    same((host.statuses(), host.run("jq .operation purge.json").strip()), (["rolled back"], "1"))
    same(samples.sessions_left(host), 2000 if host.missing else 1992)
    if not host.missing:
        os.environ["DROVER_STATE"] = "postgres://app@ops/shop"
        same(sorted(host.statuses()), ["done", "rolled back"])
