# SPDX-License-Identifier: Apache-2.0
"""Turns a folder into one text and back.

Each file is a section that starts with "== FORM PATH": `sqlite` (a dump), `queue` (a dump without the schema, which
all queues of a release share), `text`, `dated` (a text with dates), `binary` (zlib and base64) or `folder` (an empty
one). Unpacking changes only dates, ports and facts. A fact is a value that differs from run to run, such as the
folder's path. It is stored as "<name>". Archives are always `binary`, since their manifests have checksums.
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

from program import HERE

DAY_MS = 86400000
AGE_MS = 2 * DAY_MS  # Leases and holds of one day are over; holds of a week and archives are not.
LEFT_OUT = ("-wal", "-shm", "-journal", ".lock", ".log")
DATED = ("state.sql", "server.redis")
ARCHIVES = ("drover-data/archive/", "bucket/")
RAFT_SEGMENT = re.compile(r"raft/(\d+-\d+|open-\d+)$")
RAFT_SNAPSHOT = re.compile(r"raft/snapshot[-\d]+$")
PORT = re.compile(rb"(?:(?<=127\.0\.0\.1:)|(?<=port ')|(?<=PORT ))\d{5}")
DATE = re.compile(rb"\b\d{13}\b")


def path_of(name):
    """`name` is RELEASE/CASE."""
    return HERE / f"{name.replace('/', '/folders/')}.txt"


def schema_of(name, kind="queue"):
    return path_of(name).with_name(f"{kind}_schema.sql")


def format_of(release):
    return int(re.search(r"PRAGMA user_version=(\d+)", (HERE / release / "folders/queue_schema.sql").read_text())[1])


def redate_totals(schema):
    """The statement that moves the history's totals to the days of their operations, if the release has totals."""
    has_totals = re.search(r"CREATE TABLE \S*totals\b", schema)
    return f"UPDATE totals SET day = first_at / {DAY_MS} / days * days;" if has_totals else ""


def birth_of(path):
    """The inode, and the seconds and nanoseconds of the birth, by which drover tells a file from its copy."""
    return map(int, re.split("[ .,]", subprocess.check_output(["stat", "-c", "%i %.9W", path], text=True)))


def is_identified(file):
    return "/" not in file or file == "drover-data/queue.db"


def file_facts(folder, names):
    """The identities of SQLite files, which must exist."""
    def identity(name):
        return ("file {1}.{2}" if name.endswith("/queue.db") else "{}:{}.{:09}").format(*birth_of(folder / name))
    return {f"{pathlib.Path(name).stem} file": identity(name) for name in names}


def facts_of(folder):
    """The owner of a sharded table is the inode and the birth of the data folder."""
    data = folder / "drover-data"
    data.mkdir(mode=0o700, exist_ok=True)
    inode, seconds, nanoseconds = birth_of(data)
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


def make_portable(text, now):
    """Makes dates relative to `now`, and takes out the names of this user and host."""
    host = socket.gethostname()
    text = text.replace(f"{getpass.getuser()}@{host}", "user@host").replace(f"'{host}:", "'host:")
    text = text.replace(f"'{host}'", "'<host>'").replace(f" {host}'", " <host>'").replace(f"'{host}/", "'host/")

    def relative(match):
        return f"<ms{int(match[0]) - now:+}>" if is_date(int(match[0]), now) else match[0]
    return re.sub(r"\b\d{13}\b", relative, text)


def dump_queue(path, schema):
    statements = dump_sqlite(path)
    if not schema.exists():
        schema.write_text("".join(s + "\n" for s in statements if s.startswith(("PRAGMA", "CREATE"))))
    return "\n".join(s for s in statements if not s.startswith(("PRAGMA", "CREATE")))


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


def pack_file(folder, path, name, now):
    if path.is_dir():
        return "folder", ""
    data = path.read_bytes()
    if path.name == "queue.db":
        return "queue", make_portable(dump_queue(path, schema_of(name)), now)
    if path.name in DATED or path.parent.name == "legal-holds":
        return "dated", make_portable(data.decode(), now)
    if data.startswith(b"SQLite format 3"):
        text = "\n".join(dump_sqlite(path))
        return "sqlite", make_portable(text, now) if path.name.startswith("reshard-") else text
    if re.fullmatch(rb"[\t\n -~]*", data) and not str(path.relative_to(folder)).startswith(ARCHIVES):
        return "text", data.decode()
    if RAFT_SEGMENT.search(str(path)):  # An open segment ends in megabytes of zeros.
        data = data[:(len(data.rstrip(b"\0")) // 4096 + 2) * 4096]
    if RAFT_SNAPSHOT.search(str(path)):  # libraft also reads snapshots that are not compressed.
        data = subprocess.check_output(["lz4", "-dc"], input=data)
    data = edit_binary(path, data, lambda raw: raw.replace(bytes(folder), blank("folder", str(folder))))
    return "binary", base64.encodebytes(zlib.compress(data, 9)).decode().strip()


def pack(folder, name, ports, facts=None):
    """Stores `folder` under `name`. `ports` are those of the servers that it mentions."""
    now = int(time.time() * 1000)
    text = " ".join(["ports", *map(str, ports)]) + f"\nrecorded {now}"
    for path in sorted(folder.rglob("*")):
        if path.match("drover-data/mark-*"):  # it would show that the folder is a copy
            continue
        if not path.name.endswith(LEFT_OUT) and (path.is_file() or not any(path.iterdir())):
            form, body = pack_file(folder, path, name, now)
            text += f"\n== {form} {make_portable(str(path.relative_to(folder)), now)}\n{body}"
    files = filter(is_identified, (str(path.relative_to(folder)) for path in folder.rglob("*.db")))
    for fact, value in (facts_of(folder) | file_facts(folder, files) | (facts or {})).items():
        text = text.replace(value, f"<{fact}>")
    assert str(folder.parent) not in text, f"{name} mentions a path of this machine"
    path_of(name).write_text(text + "\n")


def add_text(name, path, text):
    with open(path_of(name), "a") as file:
        file.write(f"== text {path}\n{text}\n")


def load_sqlite(path, script):
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript("PRAGMA synchronous=OFF;" + script)


def unpack(name, folder, ports, facts=None, is_backdated=True):
    """Fills `folder` as if it had been left AGE_MS ago, with its servers on `ports`.

    The dates in archives cannot be moved. Unless `is_backdated`, no other date moves to before them."""
    head, *sections = path_of(name).read_text()[:-1].split("\n== ")
    head = {key: values for key, *values in map(str.split, head.splitlines())}
    new_port = {old.encode(): b"%05d" % new for old, new in zip(head["ports"], ports, strict=True)}
    files = [match[1] for section in sections
             if (match := re.match("(?:sqlite|queue) (.*)", section)) and is_identified(match[1])]
    for file in files:
        (folder / file).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        (folder / file).touch()
    facts = facts_of(folder) | file_facts(folder, files) | {"host": socket.gethostname()} | (facts or {})
    then = int(time.time() * 1000) - AGE_MS
    then = then if is_backdated else max(then, int(head["recorded"][0]))

    def absolute(text):
        return re.sub(r"<ms([-+]\d+)>", lambda m: str(then + int(m[1])), text)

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
        path = folder / absolute(relative)
        path.parent.mkdir(parents=True, exist_ok=True)
        if form == "queue":
            schema = schema_of(name).read_text()
            load_sqlite(path, schema + absolute(body) + redate_totals(schema))
        elif form == "dated":
            path.write_text(absolute(body))
        elif form == "sqlite":
            load_sqlite(path, absolute(body))
        elif form == "text" and path.parent.name == "tables":
            path.write_bytes(redate(body.encode()))
        elif form == "text":
            path.write_text(body)
            path.chmod(0o600)  # for keys and passwords
        elif form == "folder":
            path.mkdir()
        else:
            data = zlib.decompress(base64.b64decode(body))
            path.write_bytes(edit_binary(path, data, edit_raft))
