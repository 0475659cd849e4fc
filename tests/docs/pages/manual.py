# SPDX-License-Identifier: Apache-2.0
"""The examples of the manual pages, in the order of src/cli/help/examples.txt."""
import os

import samples
import servers
from harness import same


def prepare(host):
    samples.app_db(host)
    host.db, host.redis, host.mongodb = samples.shop(host), samples.stats(host), samples.acme(host)
    host.qdrant = samples.articles(host)
    host.tokens = samples.tokenserver(host)
    host.tokens.db.sql("CREATE DATABASE shop; GRANT ALL ON shop.* TO app; CREATE TABLE shop.old_log SELECT 1 AS id;")
    os.environ["SYNC_TOKENSERVER__DATABASE_URL"] = "mysql://app@db/tokenserver"
    for name in ("db1", "db2", "db3"):
        servers.postgres(host, name)
    samples.uploads(host, "my-bucket")
    host.run("drover-sample . 200")
    host.write("job.json", '{"kind": "sql.purge", "store": "sqlite:app.db", "table": "sessions", "where": "id < 300"}')
    host.write("policies.yaml", "policies:\n  old-sessions: {store: 'sqlite:app.db', table: sessions, where: id < 0,"
                                " schedule: '@daily'}\n")
    host.write("drop.json", '{"mongo_uri": "mongodb://router", "tenant_db_name": "acme"}')
    host.daemon("drover serve --data daemon --raft-listen 127.0.0.1:8351 --bootstrap --allow-anonymous")


def marks_of(command):
    """A manual page has no place for marks."""
    if "subject check" in command or "subject review" in command:  # the draft still has its reviews
        return {"exit": "13"}
    return {"holds": ""} if "--grace-period" in command and "--grace-period 0s" not in command else {}


def check(host):
    same((samples.sessions_left(host), host.db.number("SELECT count(*) FROM sessions")), (2000, 50))
    same((host.redis("DBSIZE"), host.tokens.left()), (["2"], 0))
    if host.mongodb:
        same(host.mongodb("left", "acme"), "0")
