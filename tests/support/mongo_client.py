# SPDX-License-Identifier: Apache-2.0
"""A minimal client of the MongoDB wire protocol for tests, independent of drover's adapter."""
import base64
import hashlib
import hmac
import json
import os
import socket
import struct
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from mongo_bson import Bin, decode, ejson, encode  # noqa: E402


class Client:
    def __init__(self, port, host="127.0.0.1", timeout=120):
        self.sock = socket.create_connection((host, port), timeout)
        self.file = self.sock.makefile("rb")
        self.number = 0

    def close(self):
        self.file.close()
        self.sock.close()

    def send(self, db, command, **sequences):
        self.number += 1
        # A real server takes the first field for the command's name.
        body = b"\0" + encode({**command, "$db": command.get("$db", db)})
        for name, docs in sequences.items():
            data = name.encode() + b"\0" + b"".join(map(encode, docs))
            body += b"\1" + struct.pack("<i", len(data) + 4) + data
        payload = bytes(4) + body  # no flags
        self.sock.sendall(struct.pack("<iiii", 16 + len(payload), self.number, 0, 2013) + payload)

    def reply(self):
        head = self.file.read(16)
        if len(head) < 16:
            raise EOFError("connection closed")
        length, _, _, opcode = struct.unpack("<iiii", head)
        data = self.file.read(length - 16)
        return decode(data[5:] if opcode == 2013 else data[20:])

    def call(self, db, command, **sequences):
        """The reply, whatever it says."""
        self.send(db, command, **sequences)
        return self.reply()

    def run(self, db, command, **sequences):
        """The reply; an error raises."""
        reply = self.call(db, command, **sequences)
        if reply.get("ok") != 1 or reply.get("writeErrors"):
            raise RuntimeError("%s: %s" % (next(iter(command)), json.dumps(ejson(reply))))
        return reply

    def all(self, db, command):
        """Every document of a command that gives a cursor."""
        cursor = self.run(db, command)["cursor"]
        out = list(cursor["firstBatch"])
        while cursor["id"]:
            cursor = self.run(db, {"getMore": cursor["id"],
                                   "collection": cursor["ns"].split(".", 1)[1]})["cursor"]
            out += cursor["nextBatch"]
        return out

    def find(self, db, coll, query=None, **options):
        return self.all(db, {"find": coll, "filter": query or {}, **options})

    def insert(self, db, coll, docs, step=1000):
        for at in range(0, len(docs), step):
            self.run(db, {"insert": coll}, documents=docs[at:at + step])

    def admin(self, **command):
        return self.run("admin", command)

    def log_in(self, db, user, password):
        """SCRAM-SHA-256 (RFC 7677), for names and passwords of letters and digits. The server's proof is ignored."""
        first = f"n={user},r={os.urandom(12).hex()}"
        reply = self.run(db, {"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": Bin(0, f"n,,{first}".encode()),
                              "options": {"skipEmptyExchange": True}})
        challenge = reply["payload"].parts[1].decode()
        given = dict(part.split("=", 1) for part in challenge.split(","))
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(given["s"]), int(given["i"]))
        key = hmac.digest(salted, b"Client Key", "sha256")
        last = f"c=biws,r={given['r']}"
        signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{challenge},{last}".encode(), "sha256")
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature))).decode()
        self.run(db, {"saslContinue": 1, "conversationId": reply["conversationId"],
                      "payload": Bin(0, f"{last},p={proof}".encode())})
