# SPDX-License-Identifier: Apache-2.0
"""Gives the stand-in what Qdrant knows about a collection: settings, indexes, and replicas on three peers.

    with described(server) as peers: ...

A real server is left as it is. As in Qdrant, a new collection takes the server's defaults for what it leaves out, and
an update cannot remove a setting."""
import contextlib
import copy
import itertools
import json
import re
import urllib.parse

PEERS = [11, 12, 13]
PARAMS = ("vectors", "sparse_vectors", "shard_number", "sharding_method", "replication_factor", "on_disk_payload")


def merge(settings, update):
    for name, value in update.items():
        if name == "metadata":
            settings[name] = {key: one for key, one in {**settings.get(name, {}), **value}.items() if one is not None}
        elif name in ("quantization_config", "max_optimization_threads"):
            settings[name] = None if value in ("Disabled", "auto") else value
        elif isinstance(value, dict):
            merge(settings.setdefault(name, {}), value)
        elif value is not None:
            settings[name] = value


class Collection:
    def __init__(self, body):
        self.config = {"params": {}, "hnsw_config": {"m": 16}, "optimizer_config": {}}
        self.indexes, self.replicas = {}, {}
        self.update(body)

    def update(self, body):
        for name, value in body.items():
            if name == "vectors" and "" in value:
                value = value[""]
            merge(self.config["params"] if name in PARAMS else self.config,
                  {name.replace("optimizers", "optimizer"): value})

    def place(self, shards, body):
        peers = itertools.cycle(body.get("placement", PEERS))
        count = body.get("replication_factor", self.config["params"]["replication_factor"])
        self.replicas = {shard["shard_id"]: self.replicas.get(shard["shard_id"]) or set(itertools.islice(peers, count))
                         for shard in shards}

    def change(self, method, route, body):
        """False if the request is not about the description."""
        if (method, route) == ("PATCH", ""):
            self.update(body)
        elif (method, route) == ("PUT", "/index"):
            schema = body["field_schema"]
            self.indexes[body["field_name"]] = ({"data_type": schema} if isinstance(schema, str)
                                                else {"data_type": schema["type"], "params": schema})
        elif route.startswith("/index/"):
            self.indexes.pop(urllib.parse.unquote(route.removeprefix("/index/")), None)
        elif (method, route) == ("POST", "/cluster"):
            (verb, order), = body.items()
            peers = self.replicas[order["shard_id"]]
            if verb != "replicate_shard":
                peers.remove(order.get("from_peer_id") or order["peer_id"])
            if verb != "drop_replica":
                peers.add(order["to_peer_id"])
        else:
            return False
        return True


def success(result):
    return 200, json.dumps({"result": result, "status": "ok"}, separators=(",", ":"))


@contextlib.contextmanager
def described(server, defaults=None):
    """Yields the peers' ids. Covers the collections that are created meanwhile, under their own names."""
    inner, collections = server.exchange, {}

    def exchange(method, path, text, key):
        def read(route):
            return json.loads(inner("GET", f"/collections/{name}{route}", b"", key)[1])["result"]

        name, route = re.match(r"(?:/collections/([^/?]+))?([^?]*)", path).groups()
        body = json.loads(text) if text else {}
        if (method, route) == ("PUT", ""):
            collections[name] = Collection({"replication_factor": 1, **copy.deepcopy(defaults or {}), **body})
        elif (method, route) == ("DELETE", ""):
            collections.pop(name, None)
        one = collections.get(name)
        if one and method == "PUT" and route in ("", "/shards"):
            known = ("vectors", "shard_number", "sharding_method", "shard_key", "shards_number")
            answer = inner(method, path, json.dumps({word: body[word] for word in known if word in body}).encode(), key)
            one.place(read("/cluster")["local_shards"], body)
            return answer
        if one and (method, route) == ("GET", ""):
            return success({**read(route), "config": one.config, "payload_schema": one.indexes})
        if one and (method, route) == ("GET", "/cluster"):
            view = read(route)
            return success({**view, "local_shards": [], "remote_shards": [
                {**shard, "peer_id": peer}
                for shard in view["local_shards"] for peer in one.replicas[shard["shard_id"]]]})
        return success(True) if one and one.change(method, route, body) else inner(method, path, text, key)

    server.exchange = inner if server.cluster else exchange
    try:
        yield [peer.id for peer in server.cluster.peers] if server.cluster else PEERS
    finally:
        server.exchange = inner


@contextlib.contextmanager
def answering(server, path, edit):
    """GET of that path returns `edit(result)`, from a real server too. The result of a failure is None."""
    inner = server.exchange

    def exchange(method, seen, text, key):
        status, reply = inner(method, seen, text, key)
        return success(edit(json.loads(reply).get("result"))) if (method, seen) == ("GET", path) else (status, reply)

    server.exchange = exchange
    try:
        yield
    finally:
        server.exchange = inner
