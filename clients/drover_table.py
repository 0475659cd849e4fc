# SPDX-License-Identifier: Apache-2.0
"""Reads and writes a table that drover has sharded without a front. Needs only a DB-API driver.

    users = Table(http_map("http://127.0.0.1:8350", "users"),
                  lambda node: psycopg2.connect(node["url"].partition("?")[0], user="app", connect_timeout=3))
    users.write(7, "INSERT INTO {shard} VALUES (%s, %s) ON CONFLICT (id) DO UPDATE SET v = excluded.v", (7, "x"))
    users.read(7, "SELECT v FROM {shard} WHERE id = %s", (7,))

Use one Table per thread. docs/guides/sharding.md describes the protocol.
"""
import contextlib
import json
import random
import subprocess
import time
import urllib.parse
import urllib.request
import zlib
from typing import Any, Callable, Optional, Sequence, TypeVar, Union

Record = dict[str, Any]
Key = Union[int, str]
Result = TypeVar("Result")


class GaveUp(Exception):
    """The time ran out. A write may have reached some holders: repeat it later."""


class NotRoutable(Exception):
    """The table has a front, or is not on an SQL database."""


class _OutdatedMap(Exception):
    pass


def shard_of(key: Key, shard_count: int) -> int:
    """CRC-32 of the key's text, then the jump consistent hash."""
    state = zlib.crc32(str(key).encode())
    shard, jump = -1, 0
    while jump < shard_count:
        shard = jump
        state = (state * 2862933555777941757 + 1) % 2**64
        jump = int((shard + 1) * (2**31 / ((state >> 33) + 1)))
    return shard


def http_map(server: str, table: str, token: Optional[str] = None,
             allow_plain_http: bool = False) -> Callable[[], Record]:
    """Gets the map from a daemon."""
    address = urllib.parse.urlsplit(server)
    is_local = address.hostname in ("localhost", "127.0.0.1", "::1")
    if token and address.scheme != "https" and not is_local and not allow_plain_http:
        raise ValueError("anybody on the network could read the token; use https://, or allow_plain_http=True")

    def fetch() -> Record:
        request = urllib.request.Request(f"{server.rstrip('/')}/tables/{table}")
        if token:
            request.add_unredirected_header("Authorization", f"Bearer {token}")
        with urllib.request.urlopen(request, timeout=5) as answer:
            return dict(json.load(answer)["result"])
    return fetch


def folder_map(data: str, table: str, program: str = "drover") -> Callable[[], Record]:
    """Gets the map from a data folder on this machine."""
    command = [program, "--data", data, "--json", "table", "status", table]
    return lambda: dict(json.loads(subprocess.run(command, capture_output=True, check=True, timeout=30).stdout))


def _is_permanent(error: Exception) -> bool:
    names = {cls.__name__ for cls in type(error).__mro__}
    permanent = {"IntegrityError", "DataError", "SyntaxError", "TypeError", "NotRoutable"}
    return bool(names & permanent) and "drover: shard moved" not in str(error)


class Table:
    """`connect` gets a node's "name" and "url" (without user and password) and returns a connection with
    time-outs and without autocommit. Reads use a map for at most `map_seconds`."""

    def __init__(self, fetch_map: Callable[[], Record], connect: Callable[[Record], Any],
                 give_up_seconds: float = 30, map_seconds: float = 5) -> None:
        self._fetch_map, self._connect = fetch_map, connect
        self._give_up_seconds, self._map_seconds = give_up_seconds, map_seconds
        self._map: Record = {}
        self._nodes: list[Record] = []
        self._fetched_at = 0.0
        self._connections: dict[str, Any] = {}

    def write(self, key: Key, sql: str, parameters: Sequence[Any] = ()) -> None:
        """Returns when all holders have committed. The statement must be safe to repeat, and must have the
        same effect on every holder: no now(), no counters."""
        def attempt(shard: Record) -> None:
            for holder in shard["holders"]:
                self._execute(holder, sql.replace("{shard}", shard["table"]), parameters)
            # The first holder commits last: its row lock puts two writers of one row in order.
            for holder in reversed(shard["holders"]):
                self._connections[holder].commit()
        self._repeat(key, attempt)

    def read(self, key: Key, sql: str, parameters: Sequence[Any] = ()) -> list[Any]:
        """Returns the rows from the first holder that answers."""
        def ask(holder: str, shard: Record) -> list[Any]:
            rows = self._execute(holder, sql.replace("{shard}", shard["table"]), parameters)
            self._connections[holder].commit()
            return rows

        def attempt(shard: Record) -> list[Any]:
            for holder in shard["holders"][:-1]:
                try:
                    return ask(holder, shard)
                except _OutdatedMap:
                    raise
                except Exception:  # the last holder's error is reported
                    self._reset()
            return ask(shard["holders"][-1], shard)

        # A node that comes back cannot know that it has left the map, and a read asks no other node.
        if time.monotonic() - self._fetched_at > self._map_seconds:
            self._map = {}
        return self._repeat(key, attempt)

    def close(self) -> None:
        while self._connections:
            with contextlib.suppress(Exception):
                self._connections.popitem()[1].close()

    def _execute(self, holder: str, sql: str, parameters: Sequence[Any]) -> list[Any]:
        if holder not in self._connections:
            self._connections[holder] = self._connect(next(n for n in self._map["nodes"] if n["name"] == holder))
        with contextlib.closing(self._connections[holder].cursor()) as cursor:
            cursor.execute(sql, parameters)
            rows = list(cursor.fetchall()) if cursor.description else []
            # After the statement, whose lock keeps a switch from coming between this check and the commit.
            cursor.execute(f"SELECT map_version FROM drover_owners WHERE owner = '{self._map['uuid']}'")
            if any(int(row[0]) > self._map["version"] for row in cursor.fetchall()):
                raise _OutdatedMap(f"{holder} knows a newer map than version {self._map['version']}")
        return rows

    def _reset(self) -> None:
        try:
            for connection in self._connections.values():
                connection.rollback()
        except Exception:
            self.close()

    def _shard(self, key: Key) -> Record:
        if not self._map:
            self._fetched_at = time.monotonic()
            self._map = self._fetch_map()
            if self._map["nodes"] != self._nodes:  # after a failover, a connection may lead to the former primary
                self._nodes = self._map["nodes"]
                self.close()
        if self._map["routing"] != "crc32-jump" or self._map["engine"] == "manticore":
            raise NotRoutable(f"send plain SQL to the table {self._map['name']} instead")
        return dict(self._map["shards"][shard_of(key, len(self._map["shards"]))])

    def _repeat(self, key: Key, attempt: Callable[[Record], Result]) -> Result:
        deadline = time.monotonic() + self._give_up_seconds
        pause = 0.01
        while True:
            try:
                return attempt(self._shard(key))
            except BaseException as error:
                self._reset()
                if not isinstance(error, Exception) or _is_permanent(error):
                    raise
                self._map = {}
                if time.monotonic() >= deadline:
                    raise GaveUp(f"key {key!r}: {error}") from error
            time.sleep(random.uniform(0, pause))
            pause = min(pause * 2, 0.5)
