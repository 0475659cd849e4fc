# SPDX-License-Identifier: Apache-2.0
"""A proxy in front of a real MongoDB, for what fail points cannot do. The server answers every command.

A rule names a "command", optionally a "node" (default "router"), how many to "skip" and how many "times", and any of:

    set      {dotted path: value} to change in the reply; null removes the field
    lose     true: the server runs the command, and the connection closes before the reply
    before   a command with "$db" that another client runs first

The router's list of shards names their proxies, so that drover's own connections to shards pass through too.
"""
import collections
import socket
import struct
import threading

from mongo_bson import decode, encode
from mongo_client import Client

OP_MSG, MORE_TO_COME = 2013, 2
BODY_AT = 21  # after the header, the flags and the first section's kind


def read_message(stream):
    head = stream.read(4)
    if len(head) < 4:
        raise EOFError
    return head + stream.read(struct.unpack("<i", head)[0] - 4)


def body_of(message):
    return decode(message[BODY_AT:BODY_AT + struct.unpack_from("<i", message, BODY_AT)[0]])


def name_of(message):
    """The command's name, or None for a handshake."""
    if struct.unpack_from("<i", message, 12)[0] != OP_MSG:
        return None
    return message[BODY_AT + 5:message.index(b"\0", BODY_AT + 5)].decode()


def with_field(parent, path, value):
    """Returns a copy, because decoded documents are encoded from their original bytes."""
    name, _, rest = path.partition(".")
    if isinstance(parent, list):
        return [with_field(item, rest, value) if i == int(name) else item for i, item in enumerate(parent)]
    copy = {**parent, name: with_field(parent.get(name, {}), rest, value) if rest else value}
    if copy[name] is None:
        del copy[name]
    return copy


def with_fields(message, changes):
    body = body_of(message)
    for path, value in changes:
        body = with_field(body, path, value)
    rest = message[4:BODY_AT] + encode(body)
    return struct.pack("<i", len(rest) + 4) + rest


class WireProxy:
    def __init__(self, server_ports):
        """server_ports maps "router" and the name of each shard to its port."""
        self.router = Client(server_ports["router"])
        self.lock = threading.Lock()
        self.rules = []
        self.counters = None
        self.ports = {}
        for node, port in server_ports.items():
            listener = socket.create_server(("127.0.0.1", 0))
            self.ports[node] = listener.getsockname()[1]
            threading.Thread(target=self.accept, args=(listener, node, port), daemon=True).start()

    def control(self, request):
        """Takes {"clear": 1}, {"start_counting": 1}, {"counter": NAME} or a rule. Returns a counter's value."""
        with self.lock:
            if "counter" in request:
                return self.counters[request["counter"]]
            if "clear" in request:
                self.rules, self.counters = [], None
            elif "start_counting" in request:
                self.counters = collections.Counter()
            else:
                self.rules.append({"node": "router", "skip": 0, "times": float("inf"), **request})
            return 0

    def accept(self, listener, node, port):
        while True:
            threading.Thread(target=self.serve, args=(listener.accept()[0], node, port), daemon=True).start()

    def serve(self, client, node, port):
        with client, socket.create_connection(("127.0.0.1", port)) as server:
            with client.makefile("rb") as requests, server.makefile("rb") as replies:
                try:
                    while self.relay(node, read_message(requests), server, replies, client):
                        pass
                except (EOFError, OSError):
                    pass

    def relay(self, node, request, server, replies, client):
        """Returns False to close the connection."""
        name = name_of(request)
        rules = self.prepare(node, name, request)
        server.sendall(request)
        if name is not None and request[16] & MORE_TO_COME:
            return True
        reply = read_message(replies)
        if any(rule.get("lose") for rule in rules):
            return False
        changes = [change for rule in rules for change in rule.get("set", {}).items()]
        if name == "find" and b"\0shards\0" in request:
            shards = body_of(reply).get("cursor", {}).get("firstBatch", [])
            changes += [(f"cursor.firstBatch.{i}.host", f"127.0.0.1:{self.ports[shard['_id']]}")
                        for i, shard in enumerate(shards)]
        client.sendall(with_fields(reply, changes) if changes else reply)
        return True

    def prepare(self, node, name, request):
        """Counts the request, and returns the rules that apply to it."""
        with self.lock:
            rules = []
            for rule in self.rules:
                if (rule["node"], rule["command"]) == (node, name):
                    rule["skip"] -= 1
                    if -rule["times"] <= rule["skip"] < 0:
                        rules.append(rule)
            for rule in rules:
                if "before" in rule:
                    self.router.run("admin", rule["before"])
            if self.counters is not None and name is not None:
                self.count(name, body_of(request))
            return rules

    def count(self, name, command):
        """Counts NAME and "NAME w=CONCERN", and a delete's "statements", "hints", "targeted" and "broadcast"."""
        statements = command.get("deletes", [])
        if statements and "$comment" in statements[0]["q"]:  # it only confirms earlier writes, on every shard
            return
        self.counters[name] += 1
        self.counters[f"{name} w={command.get('writeConcern', {}).get('w')}"] += 1
        for statement in statements:
            self.counters["targeted" if self.count_shards(command, statement) == 1 else "broadcast"] += 1
            self.counters["statements"] += 1
            self.counters["hints"] += "hint" in statement

    def count_shards(self, command, statement):
        """Asks the router where it would send the statement. $expr does not route, and explain would repeat it."""
        delete = {"delete": command["delete"], "deletes": [with_field(statement, "q.$expr", None)]}
        explained = self.router.run(command["$db"], {"explain": delete, "verbosity": "queryPlanner"})
        return len(explained["queryPlanner"]["winningPlan"]["shards"])
