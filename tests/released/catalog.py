# SPDX-License-Identifier: Apache-2.0
"""Catalogs of collections that the released daemon left behind, with their points and Raft files."""
import contextlib
import json
import sqlite3

import snapshot
from ports import reserve_ports
from program import request, same

NAMES = {"0.1.0": ("catalog-peer", "catalog-snapshot"),
         "0.2.0": ("catalog-peer", "catalog-snapshot", "catalog-journal")}
NAMES["0.4.0"] = NAMES["0.5.0"] = NAMES["0.2.0"]
NAMES["0.6.0"] = ("catalog-peer",)
IDS = [1, 2, 3, 4, 5, 6, "550e8400-e29b-41d4-a716-446655440000"]
VECTORS = {"vectors": {"size": 2, "distance": "Dot"}}
ENTRIES_PER_SNAPSHOT = 1024


def call(port, method, path, body=None):
    status, text = request(port, method, path, body)
    assert status == 200, f"{method} {path}: {status} {text}"
    return json.loads(text)["result"]


def serve(drover, name, ports):
    peer = ["--raft-listen", f"127.0.0.1:{ports[1]}", "--bootstrap"] if name.endswith("peer") else []
    return drover.serve(ports[0], *peer)


def upsert(port, collection, ids, **more):
    points = [{"id": id_, "vector": [n, 0.5], "payload": {"n": n}} for n, id_ in enumerate(ids)]
    call(port, "PUT", f"/collections/{collection}/points?wait=true", {"points": points, **more})


def alias(port, action, **fields):
    call(port, "POST", "/collections/aliases", {"actions": [{action: fields}]})


def fill(port, name):
    for collection in ("shop", "promoted", "gone"):
        call(port, "PUT", f"/collections/{collection}", VECTORS | {"shard_number": 2})
        upsert(port, collection, IDS)
    call(port, "POST", "/collections/shop/points/delete?wait=true", {"points": [2]})
    call(port, "PATCH", "/collections/shop", {"params": {"write_consistency_factor": 1}})
    alias(port, "create_alias", collection_name="shop", alias_name="a0")
    if name.endswith("peer"):
        call(port, "POST", "/collections/promoted/sharding/promote_to_custom", {"default_shard_key": "old"})
        call(port, "PUT", "/collections/keyed", VECTORS | {"shard_number": 1, "sharding_method": "custom"})
        for key in ("eu", 12, "gone"):
            call(port, "PUT", "/collections/keyed/shards", {"shard_key": key})
        call(port, "POST", "/collections/keyed/shards/delete", {"shard_key": "gone"})
        upsert(port, "keyed", IDS[:3], shard_key="eu")
        upsert(port, "keyed", IDS[3:], shard_key=12)
    elif name.endswith("snapshot"):
        for n in range(ENTRIES_PER_SNAPSHOT):
            alias(port, "rename_alias", old_alias_name=f"a{n % 2}", new_alias_name=f"a{1 - n % 2}")
    call(port, "DELETE", "/collections/gone")
    call(port, "PUT", "/collections/shop/index?wait=true", {"field_name": "n", "field_schema": "integer"})
    call(port, "POST", "/collections/shop/points/payload?wait=true", {"points": [1], "payload": {"more": [1.5]}})
    call(port, "PUT", "/collections/wide", VECTORS | {"shard_number": 4})
    upsert(port, "wide", IDS)


def lose_unsynced_writes(folder):
    """Empties the shards that the journal names, as a loss of power may. Their points are then only in the journal."""
    with contextlib.closing(sqlite3.connect(folder / "drover-data/cluster/points-journal.db")) as journal:
        shards = journal.execute("SELECT DISTINCT uuid, shard FROM writes").fetchall()
    assert shards, "the journal is empty"
    for uuid, shard in shards:
        path, = folder.rglob(f"{uuid}/{shard}.db")
        snapshot.load_sqlite(path, "DELETE FROM points;")


def look(port):
    found = {"aliases": call(port, "GET", "/aliases")["aliases"]}
    for collection in call(port, "GET", "/collections")["collections"]:
        path = f"/collections/{collection['name']}"
        info = call(port, "GET", path)
        shards = call(port, "GET", f"{path}/cluster")["local_shards"]
        points = call(port, "POST", f"{path}/points", {"ids": IDS, "with_payload": True, "with_vector": True})
        found[path] = {
            "params": [info["config"]["params"].get(key) for key in ("vectors", "shard_number", "sharding_method")],
            "indexes": sorted(info.get("payload_schema", {})),
            "shards": [[s["shard_id"], s.get("shard_key"), s["state"], s["points_count"]] for s in shards],
            "points": {str(p["id"]): [p["vector"], p["payload"]] for p in points}}
    return found


def record(new_drover, store, name):
    drover, ports = new_drover(), reserve_ports(2)
    with serve(drover, name, ports):
        fill(ports[0], name)
        drover.write("expected.json", json.dumps(look(ports[0])))
    assert not name.endswith("snapshot") or any(drover.folder.rglob("snapshot-*")), "Raft took no snapshot"
    if name.endswith("journal"):
        lose_unsynced_writes(drover.folder)
    snapshot.pack(drover.folder, name, ports)


def check(new_drover, store, name):
    """Everything is there, and still is after the new build has added to the log and was killed."""
    drover, ports = new_drover(), reserve_ports(2)
    snapshot.unpack(name, drover.folder, ports)
    with serve(drover, name, ports):
        expected = json.loads((drover.folder / "expected.json").read_text())
        for path, found in look(ports[0]).items():
            if path != "aliases" and "indexes" not in expected.get(path, {}):  # 0.1.0 had none
                same(f"indexes of {path}", found.pop("indexes"), [])
            same(f"opened {path}", found, expected.pop(path, None))
        same("missing", expected, {})
        upsert(ports[0], "shop", [100, 101])
        same("count", call(ports[0], "POST", "/collections/shop/points/count", {})["count"], len(IDS) + 1)
        alias(ports[0], "create_alias", collection_name="promoted", alias_name="new")
        changed = look(ports[0])
    with serve(drover, name, ports):
        same("restarted", look(ports[0]), changed)
