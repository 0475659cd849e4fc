# SPDX-License-Identifier: Apache-2.0
"""The stores that are not databases: a bucket, OpenSearch, a running Qdrant, and stopped Qdrant peers."""
import contextlib
import json
import urllib.parse

import opensearch_server
import qdrant_folders
import qdrant_standin
import shared
from harness import Skipped
from s3_client import send
from stores import Store, digest


class Bucket(Store):
    url = "s3://uploads"
    HEADERS = ("content-type", "x-amz-meta-owner")

    def __init__(self, top):
        self.env = shared.servers.s3()
        self.ports = [urllib.parse.urlsplit(self.env["AWS_ENDPOINT_URL"]).port]

    def objects(self):
        replies = {key: send("GET", f"/uploads/{key}") for key in shared.list_objects("uploads")}
        return {key: [body.decode(), {name: headers.get(name) for name in self.HEADERS}]
                for key, (headers, body) in replies.items()}

    def replace(self, objects):
        for key in shared.list_objects("uploads"):
            send("DELETE", f"/uploads/{key}")
        for key, (body, headers) in objects.items():
            send("PUT", f"/uploads/{key}", body.encode(), headers)

    def seed(self, folder):
        keys = ["avatars/4.png", "users/42/0", *(f"users/4/{n}" for n in range(6))]
        self.replace({key: [f"this is {key}", dict(zip(self.HEADERS, ("image/png", "ann")))] for key in keys})

    def save(self, folder):
        (folder / "server.json").write_text(json.dumps(self.objects()))

    def load(self, folder):
        self.replace(json.loads((folder / "server.json").read_text()))

    def contents(self, folder):
        return {"objects": digest(self.objects().items())}


class OpenSearch(Store):
    MAPPING = {"properties": {"tenant": {"type": "keyword"}, "n": {"type": "integer"}, "at": {"type": "date"}}}
    YEARS = {"logs-old": 2020, "logs-new": 2999}

    def __init__(self, top):
        if reason := opensearch_server.why_missing():
            raise Skipped(reason)
        self.stack = contextlib.ExitStack()
        self.node, = self.stack.enter_context(opensearch_server.cluster())
        self.url, self.ports, self.call = self.node.url, [self.node.port], self.node.call
        self.uuids = {}

    def prepare(self, folder):
        """The indices must exist before a recording is unpacked, because it has their UUIDs."""
        for name in self.call("GET", "/logs-*"):
            self.call("DELETE", f"/{name}")
        for name in self.YEARS:
            self.call("PUT", f"/{name}", {"settings": {"number_of_replicas": 0}, "mappings": self.MAPPING})
        self.uuids = {f"uuid of {name[5:]}": index["settings"]["index"]["uuid"]
                      for name, index in self.call("GET", "/logs-*").items()}

    def facts(self, folder):
        return self.uuids | {"cluster": self.call("GET", "/")["cluster_uuid"]}

    def indices(self):
        self.call("POST", "/logs-*/_refresh")
        return {name: {hit["_id"]: hit["_source"]
                       for hit in self.call("GET", f"/{name}/_search?size=100")["hits"]["hits"]}
                for name in self.call("GET", "/logs-*")}

    def replace(self, indices):
        for name in self.YEARS.keys() - indices.keys():
            self.call("DELETE", f"/{name}")
        for name, documents in indices.items():
            for id_, source in documents.items():
                self.call("PUT", f"/{name}/_doc/{id_}?refresh=true", source)

    def seed(self, folder):
        self.replace({name: {str(n): {"tenant": "other" if n % 3 == 2 else "acme", "n": n, "at": f"{year}-01-02"}
                             for n in range(6)} for name, year in self.YEARS.items()})

    def seed_blocked(self, folder):
        self.seed(folder)
        self.block(self.YEARS)

    def block(self, names):
        for name in names:
            self.call("PUT", f"/{name}/_block/write")

    def blocked(self):
        return sorted(name for name, index in self.call("GET", "/logs-*/_settings?flat_settings=true").items()
                      if index["settings"].get("index.blocks.write") == "true")

    def save(self, folder):
        (folder / "server.json").write_text(json.dumps(self.indices()))
        if names := self.blocked():
            (folder / "blocked.json").write_text(json.dumps(names))

    def load(self, folder):
        self.replace(json.loads((folder / "server.json").read_text()))
        if (folder / "blocked.json").exists():
            self.block(json.loads((folder / "blocked.json").read_text()))

    def contents(self, folder):
        found = {name: digest(documents.items()) for name, documents in self.indices().items()}
        return found | {f"{name} is blocked": True for name in self.blocked()}

    def close(self):
        self.stack.close()


class Qdrant(Store):
    """The real one if it is on PATH, and otherwise the stand-in, which runs on `program`."""
    PARAMS = ("vectors", "shard_number", "sharding_method")
    program = None

    def __init__(self, top):
        self.server = qdrant_standin.Qdrant(self.program, str(top / "qdrant"))
        self.url, self.ports, self.call = self.server.url, [self.server.front.server_port], self.server.call

    def facts(self, folder):
        return {"peer": f"qdrant:{self.call('GET', '/cluster')['peer_id']}"}

    def names(self):
        return sorted(collection["name"] for collection in self.call("GET", "/collections")["collections"])

    def collections(self):
        found, aliases = {}, self.call("GET", "/aliases")["aliases"]
        for name in self.names():
            params = self.call("GET", f"/collections/{name}")["config"]["params"]
            shards = self.call("GET", f"/collections/{name}/cluster")["local_shards"]
            found[name] = {
                "params": {key: params[key] for key in self.PARAMS if params.get(key)},
                "keys": sorted({shard["shard_key"] for shard in shards if shard.get("shard_key")}),
                "aliases": sorted(alias["alias_name"] for alias in aliases if alias["collection_name"] == name),
                "points": sorted([point["id"], key, point["vector"], point["payload"]]
                                 for (key, _), point in self.server.points(name).items())}
        return found

    def replace(self, collections):
        for name in self.names():
            self.call("DELETE", f"/collections/{name}")
        for name, collection in collections.items():
            path = f"/collections/{name}"
            self.call("PUT", path, collection["params"])
            for key in collection["keys"]:
                self.call("PUT", f"{path}/shards", {"shard_key": key})
            for key in {key for _, key, _, _ in collection["points"]}:
                points = [{"id": id_, "vector": vector, "payload": payload}
                          for id_, own_key, vector, payload in collection["points"] if own_key == key]
                self.call("PUT", f"{path}/points?wait=true", {"points": points} | ({"shard_key": key} if key else {}))
            for alias in collection["aliases"]:
                self.call("POST", "/collections/aliases",
                          {"actions": [{"create_alias": {"collection_name": name, "alias_name": alias}}]})

    def seed(self, folder):
        points = [[n, None, [n + 0.5, 1.5], {"tenant": "other" if n % 2 else "acme"}] for n in range(12)]
        self.replace({"articles": {"params": {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 2},
                                   "keys": [], "aliases": ["live"], "points": points}})

    def save(self, folder):
        (folder / "server.json").write_text(json.dumps(self.collections()))

    def load(self, folder):
        self.replace(json.loads((folder / "server.json").read_text()))

    def contents(self, folder):
        return {name: {"keys": c["keys"], "aliases": c["aliases"], "shards": c["params"]["shard_number"],
                       "points": digest(json.dumps(point, sort_keys=True) for point in c["points"])}
                for name, c in self.collections().items()}

    def close(self):
        self.server.__exit__()


class QdrantFolders(Store):
    """They are in the working folder. The jobs do not try the peers' addresses."""
    PEERS = ("q1", "q2")

    def seed(self, folder):
        qdrant_folders.write_cluster([folder / peer for peer in self.PEERS], "articles",
                                     [f"http://127.0.0.1:{port}/" for port in (1, 2)], shards=2, entries=3)

    def contents(self, folder):
        """A rollback leaves the Raft log as it is."""
        found = {}
        for peer in self.PEERS:
            collection = folder / peer / "collections/articles"
            receipt = folder / peer / "drover-promote/articles/receipt.json"
            params = json.loads((collection / "config.json").read_text())["params"]
            found[peer] = {"params": params, "keys": json.loads((collection / "shard_key_mapping.json").read_text())}
            if params.get("sharding_method") == "custom":
                found[peer] |= {"log": len(qdrant_folders.read_log(folder / peer)), "has_receipt": receipt.exists()}
        return found
