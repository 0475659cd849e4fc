#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rolling drop on a cluster with access control. "defect:" is explained in test_mongodb_rolling_drop.sh."""
import contextlib
import json
import os
import sys
from unittest import mock

import paths  # noqa: F401
from mongodb_cases import STATUS, TENANT, main
from test_mongodb_faults import DELETE, Trigger, before
import mongo_tool
from harness import same
from tcp_proxy import Rule

SIZE = 60
COLLECTIONS = ("ranged", "hashed", "plain")
PASSWORD = "s3cret"
UNAUTHORIZED = "not authorized"  # the server's words


def prepare(cluster):
    mongo_tool.make_world(cluster.router, TENANT, SIZE, COLLECTIONS)


def role(name, database):
    return {"role": name, "db": database}


def privilege(database, collection, *actions):
    return {"resource": {"db": database, "collection": collection}, "actions": list(actions)}


def log_in_as(cluster, name, roles, privileges=()):
    """Refills the tenant. Returns the URI of a new user, who has a role of the same name."""
    mongo_tool.refill(cluster.router, TENANT, SIZE, COLLECTIONS)
    cluster.forget_status_documents()
    cluster.router.admin(createRole=name, roles=roles, privileges=list(privileges))
    cluster.router.admin(createUser=name, pwd=PASSWORD, roles=[name], mechanisms=["SCRAM-SHA-256"])
    return f"mongodb://{name}:{PASSWORD}@{cluster.address}"


def error_code(done):
    return json.loads(done.stderr.splitlines()[-1])["error"]["code"]


def wrong_password(cluster, drover):
    uri = log_in_as(cluster, "boss", [role("root", "admin")]).replace(PASSWORD, "mistaken")
    done = drover.run(*drover.live(uri), "--json", exit_code=5)
    same(error_code(done), "DENIED")
    assert "mistaken" not in done.stdout + done.stderr + drover.log()


def documented_roles(cluster, drover):
    """The user exists only on the router, so drover cannot ask the shards for their health or orphans."""
    uri = log_in_as(cluster, "plain", [role("readWrite", TENANT), role("read", "config")])
    whole = cluster.digest()
    assert "cleanupOrphaned" in drover.json(*drover.drop(uri, collections=["ranged"]))["parts"][0]["warning"]
    drover.run(*drover.live(uri))
    same(cluster.left(), 0)
    drover.roll_back()
    same(cluster.digest(), whole)
    assert PASSWORD not in drover.log()


def only_read_write(cluster, drover):
    uri = log_in_as(cluster, "hosted", [role("readWrite", TENANT)])
    whole, documents = cluster.digest(), cluster.left()
    refused_for(drover, uri, "--accept hidden-shards")
    same(cluster.digest(), whole)
    accepted = "--accept", "hidden-shards"
    refused_for(drover, uri, "config", drop_when_empty=True)
    assert "dropDatabase" in drover.run(*drover.drop(uri, drop_when_empty=True, irreversible=True), "--json",
                                        *accepted).stdout
    drover.run(*drover.live(uri), *accepted)
    same((cluster.left(), drover.items_done()), (0, documents))
    drover.roll_back()
    same(cluster.digest(), whole)


def failed_logins(shard):
    counts = shard.admin(serverStatus=1)["security"]["authentication"]["mechanisms"].values()
    return sum(count["authenticate"]["received"] - count["authenticate"]["successful"] for count in counts)


def rejected_by_the_shards(cluster, drover):
    uri = log_in_as(cluster, "stranger", [role("readWrite", TENANT), role("read", "config")])
    before_run = failed_logins(cluster.a)
    drover.run(*drover.live(uri))
    same(cluster.left(), 0)
    assert 0 < failed_logins(cluster.a) - before_run <= 4  # the driver tries two ways, and may do so twice


# defect: infinite retry also for errors that cannot heal; marks a shard completed although chunks failed
def no_right_to_delete(cluster, drover):
    uri = log_in_as(cluster, "partly", [role("read", TENANT), role("read", "config"), role("readWrite", STATUS)],
                    [privilege(TENANT, name, "remove", "insert") for name in ("ranged", "plain")])
    drover.run(*drover.live(uri, alcatraz_db_name=STATUS), exit_code=9)
    same((cluster.left("ranged", "plain"), cluster.left("hashed")), (0, SIZE + 3))
    same(cluster.status_documents("ranged"), {"a": "completed 32/32 2/2 -", "b": "completed 31/31 1/1 -"})
    failed = cluster.status_documents("hashed")
    same([(text.split()[0], UNAUTHORIZED in text) for text in failed.values()], [("failed", True)] * 2)
    answer = drover.json("explain", "1")
    same((answer["cause"], answer["error_code"]), ("quarantine", "DENIED"))
    assert any(UNAUTHORIZED in line for line in answer["explanation"]), answer

    cluster.router.admin(grantPrivilegesToRole="partly", privileges=[privilege(TENANT, "hashed", "remove")])
    drover.run("quarantine", "retry", "1")
    drover.run("run", "1", "--yes", "--quiet")
    same(cluster.left(), 0)
    same([text.split()[0] for text in cluster.status_documents("hashed").values()], ["completed"] * 2)


def right_revoked_during_the_run(cluster, drover):
    """The server's refusal quotes the command, which holds the documents of the batch."""
    right = [privilege(TENANT, "ranged", "remove", "insert")]
    uri = log_in_as(cluster, "fired", [role("read", TENANT), role("read", "config")], right)
    with before(cluster, DELETE, lambda _: cluster.router.admin(revokePrivilegesFromRole="fired", privileges=right),
                nth=2) as proxy:
        uri = uri.replace(cluster.address, f"127.0.0.1:{proxy.port}")
        drover.run(*drover.live(uri, collections=["ranged"]), exit_code=9)
    shown = drover.log() + drover.run("explain", "1").stdout
    same((UNAUTHORIZED in shown, "xxxx" in shown), (True, False))


def no_right_to_see_moves(cluster, drover):
    """That is an error, and must not be taken for "no chunk is moving"."""
    readable = ("shards", "databases", "collections", "chunks", "tags", "settings", "version")
    uri = log_in_as(cluster, "blind", [role("readWrite", TENANT)],
                    [privilege("config", name, "find") for name in readable])
    whole = cluster.digest()
    done = drover.run(*drover.live(uri), "--json", exit_code=5)
    same(error_code(done), "DENIED")
    assert "config.migrations" in done.stderr, done.stderr
    same(cluster.digest(), whole)


def refused_for(drover, uri, action, **keys):
    done = drover.run(*drover.live(uri, **keys), "--json", exit_code=3)
    same(error_code(done), "REFUSED")
    assert action in done.stderr, done.stderr


def no_right_to_insert(cluster, drover):
    uri = log_in_as(cluster, "eraser", [role("read", TENANT), role("read", "config")])
    whole = cluster.digest()
    assert "insert" in drover.json(*drover.drop(uri, collections=["plain"]))["parts"][0]["warning"]
    cluster.router.admin(grantPrivilegesToRole="eraser", privileges=[privilege(TENANT, "", "remove")])
    refused_for(drover, uri, "insert")
    same(cluster.digest(), whole)
    drover.run(*drover.live(uri, irreversible=True))
    same(cluster.left(), 0)


def no_right_to_bypass_validation(cluster, drover):
    uri = log_in_as(cluster, "strict", [role("readWrite", TENANT), role("read", "config")])
    cluster.router.run(TENANT, {"create": "checked"})
    cluster.router.insert(TENANT, "checked", [{"_id": i, "n": i} for i in range(10)])
    cluster.router.run(TENANT, {"collMod": "checked", "validator": {"n": {"$lt": 8}}})
    refused_for(drover, uri, "bypassDocumentValidation", collections=["checked"])
    drover.run(*drover.live(uri, collections=["checked"], filter={"_id": {"$lt": 5}}))

    cluster.router.run(TENANT, {"collMod": "checked", "validator": {"n": {"$gt": 1}}})
    for mode in ["--dry-run"], []:
        items = json.loads(drover.run("rollback", "1", "--yes", "--json", *mode, exit_code=9).stdout)["items"]
        same((items["undone"], items["misfits"]), (3, 2))
    cluster.router.admin(grantRolesToRole="strict", roles=[role("dbAdmin", TENANT)])
    drover.roll_back()
    same(cluster.left("checked"), 10)
    cluster.router.run(TENANT, {"drop": "checked"})


def no_right_to_shard(cluster, drover):
    uri = log_in_as(cluster, "dropper", [role("readWrite", TENANT), role("dbAdmin", TENANT), role("read", "config")])
    whole = cluster.digest()
    refused_for(drover, uri, "enableSharding", drop_when_empty=True)
    manager = [role("clusterManager", "admin")]
    cluster.router.admin(grantRolesToRole="dropper", roles=manager)
    drover.run(*drover.live(uri, drop_when_empty=True, collections=["ranged"]))

    cluster.router.admin(revokeRolesFromRole="dropper", roles=manager)
    drover.run("rollback", "1", "--yes", exit_code=9)
    same(cluster.left("ranged"), SIZE + 3)
    same([line["key"] for line in drover.json("report", "1")["conflict_list"]["first"]], [{"option": "shard key"}])
    cluster.router.admin(grantRolesToRole="dropper", roles=manager)
    drover.roll_back()
    same(cluster.digest(), whole)


def new_password(cluster, drover):
    uri = log_in_as(cluster, "rotated", [role("readWrite", TENANT), role("read", "config")])
    whole = cluster.digest()
    drover.run(*drover.live(uri))
    password = "n@w:/?&%41 #"
    cluster.router.admin(updateUser="rotated", pwd=password)
    by_variable = f"mongodb://rotated@{cluster.address}?password_env=DROVER_TEST_PASSWORD"
    drover.run("rollback", "1", "--yes", "--url", uri, exit_code=5)
    assert "DROVER_TEST_PASSWORD" in drover.run("rollback", "1", "--yes", "--url", by_variable, exit_code=4).stderr
    with mock.patch.dict(os.environ, DROVER_TEST_PASSWORD=password):
        drover.run("rollback", "1", "--yes", "--url", by_variable)
    same(cluster.digest(), whole)
    assert not any(b"n@w" in path.read_bytes() or b"n%40w" in path.read_bytes()
                   for path in drover.folder.rglob("*") if path.is_file())


def rotation_during_the_run(cluster, drover):
    log_in_as(cluster, "turning", [role("readWrite", TENANT), role("read", "config")])
    secret, password = drover.folder / "secret", "n@w:/?&%41 #"
    secret.write_text(PASSWORD)
    (drover.folder / "data").mkdir()
    with contextlib.closing(Trigger(cluster, Rule("cut_after", DELETE, 3),
                                    lambda _: cluster.router.admin(updateUser="turning", pwd=password))) as proxy:
        store = {"url": proxy.uri.replace("//", "//turning@"), "password_command": ["cat", str(secret)]}
        (drover.folder / "data/drover.json").write_text(json.dumps({"stores": {"tenants": store}}))
        drover.start(*drover.live("tenants", collections=["ranged"]))
        drover.wait_until_explained("Authentication", operation=1)
        secret.write_text(password)
        drover.finish()
    same(cluster.left("ranged"), 0)


def another_user_rolls_back(cluster, drover):
    secret, whole = drover.folder / "secret", cluster.digest()
    store = {"url": f"mongodb://{cluster.address}", "password_command": ["cat", str(secret)], "password_format": "json"}
    (drover.folder / "data").mkdir()
    (drover.folder / "data/drover.json").write_text(json.dumps({"stores": {"tenants": store}}))
    for user, words in ("early", drover.live("tenants", collections=["ranged"])), ("late", ("rollback", "1", "--yes")):
        log_in_as(cluster, user, [role("readWrite", TENANT), role("read", "config")])
        secret.write_text(json.dumps({"username": user, "password": PASSWORD}))
        drover.start(*words)
        drover.finish()
        cluster.router.admin(dropUser=user)
    same(cluster.digest(), whole)


CASES = {
    "the user may change with the password": another_user_rolls_back,
    "a wrong password is refused and not shown": wrong_password,
    "readWrite on the tenant and read on config are enough": documented_roles,
    "readWrite alone is enough": only_read_write,
    "a login that a shard rejects is not repeated": rejected_by_the_shards,
    "a collection without the right to delete is quarantined": no_right_to_delete,
    "a refusal does not show the documents": right_revoked_during_the_run,
    "nothing is erased without the right to see moves": no_right_to_see_moves,
    "nothing is erased that the login could not insert again": no_right_to_insert,
    "documents that only a bypass of the validator brings back": no_right_to_bypass_validation,
    "a sharded collection is dropped only by a login that can shard it again": no_right_to_shard,
    "a rollback takes a new password from a variable": new_password,
    "a run waits for a rotated password": rotation_during_the_run,
}

if __name__ == "__main__":
    sys.exit(main(CASES, prepare, KEY="onlyfortests"))
