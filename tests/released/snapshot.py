# SPDX-License-Identifier: Apache-2.0
"""Turns a folder into one text and back.

Each file is a section that starts with "== FORM PATH": `sqlite` (a dump), `queue` (a dump without the schema, which
all queues of a release share), `text`, `binary` (zlib and base64) or `folder` (an empty one). Unpacking changes only
dates, ports and facts. A fact is a value that differs from run to run, such as the folder's path. It is stored as
"<name>".
"""
import base64
import contextlib
import getpass
import re
import socket
import sqlite3
import struct
import subprocess
import time
import zlib

from program import HERE

DAY_MS = 86400000
AGE_MS = 2 * DAY_MS  # Leases and holds of one day are over; holds of a week and archives are not.
LEFT_OUT = ("-wal", "-shm", "-journal", ".lock", ".log")
RAFT_SEGMENT = re.compile(r"raft/(\d+-\d+|open-\d+)$")
RAFT_SNAPSHOT = re.compile(r"raft/snapshot[-\d]+$")
PORT = re.compile(rb"(?:(?<=127\.0\.0\.1:)|(?<=port ')|(?<=PORT ))\d{5}")
DATE = re.compile(rb"\b\d{13}\b")


def path_of(name):
    """`name` is RELEASE/CASE."""
    return HERE / f"{name.replace('/', '/folders/')}.txt"


def schema_of(name):
    return path_of(name).with_name("queue_schema.sql")


def facts_of(folder):
    """The owner of a sharded table is the inode and the birth of the data folder."""
    data = folder / "drover-data"
    data.mkdir(mode=0o700, exist_ok=True)
    inode, seconds, nanoseconds = map(int, re.split("[ .,]", subprocess.check_output(
        ["stat", "-c", "%i %.9W", data], text=True)))
    return {"folder": str(folder), "owner": f"{inode:x}-{seconds:x}.{nanoseconds:x}"}


def blank(fact, value):
    """The name of a fact in a binary file, where it must be as long as the value."""
    return f"<{fact}>".ljust(len(value), "_").encode()


def is_date(number, now):
    return -DAY_MS < number - now < 400 * DAY_MS


def dump_sqlite(path):
    with contextlib.closing(sqlite3.connect(path)) as db:
        pragmas = [f"PRAGMA {name}={db.execute('PRAGMA ' + name).fetchone()[0]};"
                   for name in ("application_id", "user_version", "journal_mode")]
        statements = list(db.iterdump())
    has_sequences = any("AUTOINCREMENT" in s for s in statements)  # sqlite_sequence outlives the last such table.
    return pragmas + [s for s in statements if has_sequences or '"sqlite_sequence"' not in s]


def dump_queue(path, schema):
    """The rows, with dates relative to now and without the names of this user and host."""
    statements = dump_sqlite(path)
    if not schema.exists():
        schema.write_text("".join(s + "\n" for s in statements if s.startswith(("PRAGMA", "CREATE"))))
    text = "\n".join(s for s in statements if not s.startswith(("PRAGMA", "CREATE")))
    host, now = socket.gethostname(), int(time.time() * 1000)
    text = text.replace(f"{getpass.getuser()}@{host}", "user@host").replace(f"'{host}:", "'host:")

    def relative(match):
        return f"<ms{int(match[0]) - now:+}>" if is_date(int(match[0]), now) else match[0]
    return re.sub(r"\b\d{13}\b", relative, text)


def raft_checksum(data):
    """libraft's CRC-32, which unlike zlib's takes the highest bit first."""
    crc = 0
    for byte in data:
        crc ^= byte << 24
        for _ in range(8):
            crc = crc << 1 ^ (0x104C11DB7 if crc >> 31 else 0)
    return crc


def edit_segment(data, edit):
    """A batch of a Raft segment is: two checksums, a count, 16 bytes per entry, the entries."""
    out, at = bytearray(edit(data)), 8
    while any(data[at:at + 16]):
        count, = struct.unpack_from("<Q", data, at + 8)
        begin = at + 16 + 16 * count
        end = begin + sum(struct.unpack_from("<I", data, at + 28 + 16 * i)[0] for i in range(count))
        if out[begin:end] != data[begin:end]:
            struct.pack_into("<I", out, at + 4, raft_checksum(out[begin:end]))
        at = end
    return out


def edit_binary(path, data, edit):
    """Applies `edit`, which keeps the length, to Raft's files. All other files stay as they are."""
    if RAFT_SEGMENT.search(str(path)):
        return edit_segment(data, edit)
    return edit(data) if RAFT_SNAPSHOT.search(str(path)) else data


def pack_file(folder, path, name):
    if path.is_dir():
        return "folder", ""
    data = path.read_bytes()
    if path.name == "queue.db":
        return "queue", dump_queue(path, schema_of(name))
    if data.startswith(b"SQLite format 3"):
        return "sqlite", "\n".join(dump_sqlite(path))
    if re.fullmatch(rb"[\t\n -~]*", data):
        return "text", data.decode()
    if RAFT_SEGMENT.search(str(path)):  # An open segment ends in megabytes of zeros.
        data = data[:(len(data.rstrip(b"\0")) // 4096 + 2) * 4096]
    if RAFT_SNAPSHOT.search(str(path)):  # libraft also reads snapshots that are not compressed.
        data = subprocess.check_output(["lz4", "-dc"], input=data)
    data = edit_binary(path, data, lambda raw: raw.replace(bytes(folder), blank("folder", str(folder))))
    return "binary", base64.encodebytes(zlib.compress(data, 9)).decode().strip()


def pack(folder, name, ports, facts=None):
    """Stores `folder` under `name`. `ports` are those of the servers that it mentions."""
    text = " ".join(["ports", *map(str, ports)]) + f"\nrecorded {int(time.time() * 1000)}"
    for path in sorted(folder.rglob("*")):
        if not path.name.endswith(LEFT_OUT) and (path.is_file() or not any(path.iterdir())):
            form, body = pack_file(folder, path, name)
            text += f"\n== {form} {path.relative_to(folder)}\n{body}"
    for fact, value in (facts_of(folder) | (facts or {})).items():
        text = text.replace(value, f"<{fact}>")
    assert str(folder.parent) not in text, f"{name} mentions a path of this machine"
    path_of(name).write_text(text + "\n")


def add_text(name, path, text):
    with open(path_of(name), "a") as file:
        file.write(f"== text {path}\n{text}\n")


def load_sqlite(path, script):
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript("PRAGMA synchronous=OFF;" + script)


def unpack(name, folder, ports, facts=None):
    """Fills `folder` as if it had been left AGE_MS ago, with its servers on `ports`."""
    head, *sections = path_of(name).read_text()[:-1].split("\n== ")
    head = {key: values for key, *values in map(str.split, head.splitlines())}
    new_port = {old.encode(): b"%05d" % new for old, new in zip(head["ports"], ports, strict=True)}
    facts = facts_of(folder) | (facts or {})
    then = int(time.time() * 1000) - AGE_MS

    def readdress(data):
        return PORT.sub(lambda m: new_port.get(m[0], m[0]), data)

    def redate(data):
        """The catalog has the ends of holds, except in 0.1.0."""
        recorded = int(head.get("recorded", [then])[0])
        return DATE.sub(lambda m: b"%d" % (int(m[0]) + then - recorded) if is_date(int(m[0]), recorded) else m[0], data)

    def edit_raft(data):
        return redate(readdress(data)).replace(blank("folder", str(folder)), bytes(folder))

    for section in sections:
        section = re.sub(r"<([\w ]+)>", lambda m: facts.get(m[1], m[0]), readdress(section.encode()).decode())
        title, _, body = section.partition("\n")
        form, relative = title.split(" ", 1)
        path = folder / relative
        path.parent.mkdir(parents=True, exist_ok=True)
        if form == "queue":
            rows = re.sub(r"<ms([-+]\d+)>", lambda m: str(then + int(m[1])), body)
            load_sqlite(path, schema_of(name).read_text() + rows)
        elif form == "sqlite":
            load_sqlite(path, body)
        elif form == "text" and path.parent.name == "tables":
            path.write_bytes(redate(body.encode()))
        elif form == "text":
            path.write_text(body)
        elif form == "folder":
            path.mkdir()
        else:
            data = zlib.decompress(base64.b64decode(body))
            path.write_bytes(edit_binary(path, data, edit_raft))
