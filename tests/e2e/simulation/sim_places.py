# SPDX-License-Identifier: Apache-2.0
"""Further places of a person: sessions in Redis, carts in MongoDB and visits in OpenSearch.

To the model, each is one more table, with the columns id and person_id. The printed script expects empty servers at
$REDIS, $MONGO and $SEARCH."""
import contextlib
import itertools
import json
import os
import shutil
import unittest.mock

import mongo_set
import opensearch_server
import redis_site
from harness import DROVER, Skipped
from s3_client import s3_server, why_no_bucket
from sql_database import Database, why_missing

FIND = "[{person_id: {from: person_id, as: integer}}, {person_id: {from: people.id, as: integer}}]"


class Sessions:
    TABLE, VARIABLE = "sessions", "REDIS"
    PLACE = '{store: sessions, patterns: ["session:{person_id}:*", "session:{people.id}:*"]}'

    def __init__(self, stack, folder):
        site = stack.enter_context(contextlib.closing(redis_site.Site(DROVER, shutil.which("redis-server"), folder)))
        self.server = site.server()
        self.url = self.server.url

    def empty(self):
        self.server("FLUSHALL")

    def add(self, terminal, id, person):
        terminal.record(f'redis-cli -u "$REDIS" SET session:{person}:{id} x')
        self.server("SET", f"session:{person}:{id}", "x")

    def read(self):
        return [self.from_export({"key": key.decode()}) for key in self.server("KEYS", "*")]

    @staticmethod
    def from_export(item):
        _, person, id = item["key"].split(":")
        return {"id": int(id), "person_id": int(person)}

    @staticmethod
    def purge_words(person):
        return "redis", "purge", "--url", "sessions", "--match", f"session:{person}:*"

    @staticmethod
    def hold_words(person):
        return "--url", "sessions", "--match", f"session:{person}:*"


class Carts:
    TABLE, VARIABLE = "carts", "MONGO"
    PLACE = f"{{store: carts, database: shop, find: {FIND}}}"

    def __init__(self, stack, folder):
        replica_set = stack.enter_context(mongo_set.ReplicaSet(f"{folder}/mongo", 1))
        self.client, self.url = replica_set.primary(), replica_set.url

    def empty(self):
        self.client.run("shop", {"dropDatabase": 1})

    def add(self, terminal, id, person):
        terminal.record(f'mongosh "$MONGO" --eval \'db.getSiblingDB("shop").carts.insertOne('
                        f"{{_id: {id}, person_id: {person}}})'")
        self.client.insert("shop", "carts", [{"_id": id, "person_id": person}])

    def read(self):
        return [{"id": cart["_id"], "person_id": cart["person_id"]} for cart in self.client.find("shop", "carts")]

    @staticmethod
    def from_export(item):
        [id], [person] = item["_id"].values(), item["person_id"].values()  # such as {"$numberInt": "7"}
        return {"id": int(id), "person_id": int(person)}

    @staticmethod
    def selection(person):
        return "--url", "carts", "--database", "shop", "--filter", f"{{person_id: {person}}}"

    def purge_words(self, person):
        return "mongodb", "purge", *self.selection(person), "--collection", "carts"

    def hold_words(self, person):
        return *self.selection(person), "--table", "carts"


class Visits:
    """Each rollover blocks writes to the old index, and gives person_id another mapping."""
    TABLE, VARIABLE, PATTERN = "visits", "SEARCH", "visits-*"
    PLACE = f"{{store: visits, index: '{PATTERN}', find: {FIND}, options: {{lift_blocks: true}}}}"
    MAPPINGS = [{"type": "long"}, {"type": "keyword"}, {"type": "text", "fields": {"keyword": {"type": "keyword"}}}]

    def __init__(self, stack, folder):
        [self.node] = stack.enter_context(opensearch_server.cluster())
        self.url, self.generation = self.node.url, 0

    def send(self, terminal, path, body):
        terminal.record(f"curl -s -X PUT \"http://${{SEARCH#*//}}{path}\" --json '{json.dumps(body)}'")
        self.node.call("PUT", path, body)

    def empty(self):
        self.node.send("DELETE", f"/{self.PATTERN}")
        self.generation = 0

    def add(self, terminal, id, person):
        self.send(terminal, f"/visits-{self.generation}/_doc/{id}?refresh", {"person_id": person})

    def roll_over(self, terminal):
        self.send(terminal, f"/visits-{self.generation}/_settings", {"index.blocks.write": True})
        self.generation += 1
        mapping = self.MAPPINGS[self.generation % len(self.MAPPINGS)]
        self.send(terminal, f"/visits-{self.generation}", {"mappings": {"properties": {"person_id": mapping}}})

    def list_unblocked(self):
        """The old indices that take writes."""
        found = self.node.call("GET", f"/{self.PATTERN}/_settings/index.blocks.write")
        return [name for name in (f"visits-{n}" for n in range(self.generation)) if name not in found]

    def read(self):
        self.node.call("POST", f"/{self.PATTERN}/_refresh")
        hits = self.node.call("GET", f"/{self.PATTERN}/_search?size=1000")["hits"]["hits"]
        return [self.from_export(hit) for hit in hits]

    @staticmethod
    def from_export(item):
        return {"id": int(item["_id"]), "person_id": item["_source"]["person_id"]}

    @staticmethod
    def query(person):
        return json.dumps({"term": {"person_id": person}})

    def purge_words(self, person):
        return "opensearch", "purge", *self.hold_words(person), "--lift-blocks"

    def hold_words(self, person):
        return "--url", "visits", "--index", self.PATTERN, "--query", self.query(person)


class SharedState:
    """PostgreSQL and a bucket, to which a data folder can move."""

    def __init__(self, stack, folder):
        self.database = Database("postgres", f"{folder}/state")
        stack.callback(self.database.stop)
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD=""):
            self.variables = stack.enter_context(s3_server(f"{folder}/s3"))
        self.prefixes = itertools.count()

    def renew(self):
        """Returns the variables that lead to an empty state."""
        self.database.renew()
        return self.variables | {"DROVER_STATE": self.database.url, "DROVER_KEY_FILE": "none",
                                 "DROVER_ARCHIVE": f"s3://drover/{next(self.prefixes)}"}


@contextlib.contextmanager
def with_shared_state(site):
    if reason := why_missing("postgres") or why_no_bucket():
        raise Skipped(reason)
    with contextlib.ExitStack() as stack:
        with unittest.mock.patch.object(site, "shared_state", SharedState(stack, os.path.dirname(site.folder))):
            yield


@contextlib.contextmanager
def open_places(folder):
    """These servers keep the real clock. No job selects their items by time."""
    if reason := opensearch_server.why_missing() or (not mongo_set.find_mongod() and "MongoDB is not installed"):
        raise Skipped(reason)
    with contextlib.ExitStack() as stack:
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD=""):
            places = [place(stack, folder) for place in (Sessions, Carts, Visits)]
        yield places
