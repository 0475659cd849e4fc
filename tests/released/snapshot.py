# SPDX-License-Identifier: Apache-2.0
"""Turns a folder into one text and back.

Each file is a section that starts with "== FORM PATH": `sqlite` (a dump), `queue` (a dump without the schema, which
all queues share), `text`, `binary` (zlib and base64) or `folder` (an empty one). Unpacking changes only dates and
the ports of the test's servers.
"""
import base64
import contextlib
import getpass
import pathlib
import re
import socket
import sqlite3
import struct
import subprocess
import time
import zlib

FOLDERS = pathlib.Path(__file__).resolve().parent / "folders"
QUEUE_SCHEMA = FOLDERS / "queue_schema.sql"
DAY_MS = 86400000
AGE_MS = 2 * DAY_MS  # Leases and holds of one day are over; holds of a week and archives are not.
LEFT_OUT = ("-wal", "-shm", "-journal", ".lock", ".log")
RAFT_SEGMENT = re.compile(r"raft/(\d+-\d+|open-\d+)$")
RAFT_SNAPSHOT = re.compile(r"raft/snapshot[-\d]+$")


def dump_sqlite(path):
    with contextlib.closing(sqlite3.connect(path)) as db:
        pragmas = [f"PRAGMA {name}={db.execute('PRAGMA ' + name).fetchone()[0]};"
                   for name in ("application_id", "user_version", "journal_mode")]
        return pragmas + list(db.iterdump())


def dump_queue(path):
    """The rows, with dates relative to now and without the names of this user and host."""
    statements = dump_sqlite(path)
    if not QUEUE_SCHEMA.exists():
        QUEUE_SCHEMA.write_text("".join(s + "\n" for s in statements if s.startswith(("PRAGMA", "CREATE"))))
    text = "\n".join(s for s in statements if not s.startswith(("PRAGMA", "CREATE")))
    host, now = socket.gethostname(), int(time.time() * 1000)
    text = text.replace(f"{getpass.getuser()}@{host}", "user@host").replace(f"'{host}:", "'host:")

    def relative(match):
        offset = int(match[0]) - now
        return f"<ms{offset:+}>" if -DAY_MS < offset < 400 * DAY_MS else match[0]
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


def pack_file(folder, path):
    if path.is_dir():
        return "folder", ""
    data = path.read_bytes()
    if path.name == "queue.db":
        return "queue", dump_queue(path)
    if data.startswith(b"SQLite format 3"):
        return "sqlite", "\n".join(dump_sqlite(path))
    if re.fullmatch(rb"[\t\n -~]*", data):
        return "text", data.decode()
    if RAFT_SEGMENT.search(str(path)):  # An open segment ends in megabytes of zeros.
        data = data[:(len(data.rstrip(b"\0")) // 4096 + 2) * 4096]
    if RAFT_SNAPSHOT.search(str(path)):  # libraft also reads snapshots that are not compressed.
        data = subprocess.check_output(["lz4", "-dc"], input=data)
    own = bytes(folder.resolve())
    data = edit_binary(path, data, lambda raw: raw.replace(own, b"/nonexistent/".ljust(len(own), b"x")))
    return "binary", base64.encodebytes(zlib.compress(data, 9)).decode().strip()


def pack(folder, name, ports):
    """Stores `folder` under `name`. `ports` are those of the servers that it mentions."""
    text = " ".join(["ports", *map(str, ports)])
    for path in sorted(folder.rglob("*")):
        if not path.name.endswith(LEFT_OUT) and (path.is_file() or not any(path.iterdir())):
            form, body = pack_file(folder, path)
            text += f"\n== {form} {path.relative_to(folder)}\n{body}"
    assert str(folder) not in text, f"{name} mentions a path of this machine"
    (FOLDERS / f"{name}.txt").write_text(text + "\n")


def add_text(name, path, text):
    with open(FOLDERS / f"{name}.txt", "a") as file:
        file.write(f"== text {path}\n{text}\n")


def load_sqlite(path, script):
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript("PRAGMA synchronous=OFF;" + script)


def unpack(name, folder, ports):
    """Fills `folder` as if it had been left AGE_MS ago, with its servers on `ports`."""
    head, *sections = (FOLDERS / f"{name}.txt").read_text()[:-1].split("\n== ")
    new_port = {old.encode(): b"%05d" % new for old, new in zip(head.split()[1:], ports, strict=True)}
    then = int(time.time() * 1000) - AGE_MS

    def readdress(data):
        return re.sub(rb"(?<=127\.0\.0\.1:)\d{5}", lambda m: new_port.get(m[0], m[0]), data)

    for section in sections:
        title, _, body = readdress(section.encode()).decode().partition("\n")
        form, relative = title.split(" ", 1)
        path = folder / relative
        path.parent.mkdir(parents=True, exist_ok=True)
        if form == "queue":
            rows = re.sub(r"<ms([-+]\d+)>", lambda m: str(then + int(m[1])), body)
            load_sqlite(path, QUEUE_SCHEMA.read_text() + rows)
        elif form == "sqlite":
            load_sqlite(path, body)
        elif form == "text":
            path.write_text(body)
        elif form == "folder":
            path.mkdir()
        else:
            data = zlib.decompress(base64.b64decode(body))
            path.write_bytes(edit_binary(path, data, readdress))
