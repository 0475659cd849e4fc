#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""What encrypted operations leave on disk: no file of a data folder shows a marked value (support/secrecy.py).
Also missing, rotated and recovered keys, and changed files whose checksums fit."""
import itertools
import json
import os
import shutil
import sqlite3
import stat
import struct
import subprocess
import sys

import paths  # noqa: F401
from sql_site import open_site
from lost_folder import edit_manifest, leave_out_steps, lose
from read_archive import checksum, read_archive
from secrecy import MARK, Vault
from harness import ALL, BLOCKED, DAMAGED, DROVER, INPUT, KILLED, NOT_FOUND, REFUSED, UNHEALTHY, USAGE, case, run_cases

numbers = itertools.count()


class Shop:
    """A table whose keys and values are marked, and a data folder of its own."""

    def __init__(self, db, key="PRIMARY KEY", has_key=True):
        self.db, self.table = db, f"t{next(numbers)}"
        self.vault = self.new_vault(has_key)
        self.folder = self.vault.data / "archive/op-1"
        marked = f"CONCAT('{MARK}', n)" if db.dialect == "mariadb" else f"'{MARK}' || n"
        db.fill(self.table, f"id VARCHAR(40) {key}, name VARCHAR(40), n INT", f"{marked}, {marked}, n", 90)
        self.before = self.rows()

    def new_vault(self, has_key=True):
        return Vault(DROVER, f"{self.db.folder}-vault{next(numbers)}", has_key=has_key)

    def rows(self):
        return {row[:3]: row for row in self.db.rows(self.table, columns="n + 100, id, name")}

    def job(self, *options, where="n <= 60"):
        return ("sql", "purge", "--url", self.db.url, "--table", self.table, "--allow-scan",
                *(("--where", where) if where else ()), *options)

    def take_key(self):
        self.db.sql(f"INSERT INTO {self.table} VALUES ('{MARK}1', 'new', 1);")

    def purge(self, *options, where="n <= 60", **more):
        return self.vault.run(*self.job(*options, where=where), "--yes", "--batch-min", 8, "--batch-max", 8, **more)

    def add_children(self):
        self.db.sql(f"CREATE TABLE {self.table}_c (parent VARCHAR(40) NOT NULL, note VARCHAR(40),"
                    f" FOREIGN KEY (parent) REFERENCES {self.table} (id)); CREATE INDEX {self.table}_i ON"
                    f" {self.table}_c (parent); INSERT INTO {self.table}_c SELECT id, name FROM {self.table};")


def warnings_of(vault, *options, code=0):
    report = vault.json("health", *options, code=code)
    return {finding["type"] for finding in report["issues"] + report["warnings"]}


# ---- no values on disk ----

@case("sqlite")
def the_search_finds_the_values_of_a_plain_operation(db):
    shop = Shop(db, has_key=False)
    shop.purge("--order-by", "id")
    shop.take_key()
    shop.vault.run("rollback", 1, "--yes", code=BLOCKED)
    assert {"manifest.json", "step-1.dra", "conflicts.jsonl", "queue.db"} <= set(shop.vault.leaks()), shop.vault.leaks()
    assert not (shop.folder / "key").exists() and not shop.vault.json("archive", "list")[0]["encrypted"]
    assert json.loads(shop.vault.run("archive", "conflicts", 1).stdout)["key"] == {"id": f"{MARK}1"}


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_walk_leaves_no_value(db):
    shop = Shop(db)
    shop.vault.journey(shop.job("--order-by", "id"), shop.rows, shop.take_key)


@case("sqlite", "postgres", long=ALL)
def lists_of_keys_leave_no_value(db):
    shop = Shop(db)
    listed = shop.vault.folder / "keys.txt"
    listed.write_text("".join(f"{MARK}{n}\n" for n in range(1, 60)))
    shop.vault.journey(shop.job("--keys-from", listed, where=None), shop.rows, shop.take_key)
    shop = Shop(db)
    where = f"id < (SELECT max(id) FROM {shop.table} x WHERE n < 70)"
    shop.vault.journey(shop.job(where=where), shop.rows, shop.take_key)


@case("sqlite", long=ALL)
def a_table_without_a_key_leaves_no_value(db):
    shop = Shop(db, key="")
    shop.vault.journey(shop.job("--allow-no-key"), shop.rows)


@case("sqlite", "postgres", long=ALL)
def a_purge_with_children_leaves_no_value(db):
    shop = Shop(db)
    shop.add_children()
    shop.vault.journey(shop.job("--with-children"), shop.rows, shop.take_key)
    assert len(db.rows(f"{shop.table}_c")) >= 89


@case("sqlite", long=ALL)
def a_move_leaves_no_value(db):
    shop = Shop(db)
    shop.vault.journey(shop.job("--dest", db.url, "--into", f"{shop.table}_old"), shop.rows, shop.take_key)


@case("postgres")
def dropped_partitions_leave_no_value(db):
    shop = Shop(db)
    t = shop.table
    db.sql(f"ALTER TABLE {t} RENAME TO {t}_was; CREATE TABLE {t} (LIKE {t}_was, PRIMARY KEY (n, id)) PARTITION BY"
           f" RANGE (n); CREATE TABLE {t}_a PARTITION OF {t} FOR VALUES FROM (0) TO (50); CREATE TABLE {t}_b PARTITION"
           f" OF {t} FOR VALUES FROM (50) TO (99); INSERT INTO {t} SELECT * FROM {t}_was;")
    shop.vault.journey(shop.job("--drop-partitions"), shop.rows)


@case("sqlite")
def bounds_of_chunks_leave_no_value(db):
    """The layout gets a chunk boundary that is a row's key."""
    vault = Vault(DROVER, f"{db.folder}-vault{next(numbers)}")
    subprocess.run([f"{DROVER}-sample", vault.folder, "200", "acme"], check=True, capture_output=True)
    with sqlite3.connect(vault.folder / "cluster.db") as layout:
        chunk, node, high = layout.execute("SELECT rowid, node, max FROM drover_chunks WHERE name = 'orders'"
                                           " ORDER BY rowid DESC").fetchone()
        layout.execute("UPDATE drover_chunks SET max = ? WHERE rowid = ?", (json.dumps([MARK]), chunk))
        layout.execute("INSERT INTO drover_chunks VALUES ('acme', 'orders', ?, ?, ?)", (node, json.dumps([MARK]), high))
    job = "tenant", "drop", "--url", f"sqlite:{vault.folder}/cluster.db", "--database", "acme", "--allow-scan"
    assert MARK in vault.run(*job, "--dry-run", "--json").stdout
    vault.purge(job)
    done = vault.json("status", 1)["items"]["done"]
    backup = lose(vault.data)
    vault.hides("archive", "import", backup, "--key-file", vault.key)
    vault.hides("rollback", 1, "--yes", "--key-file", vault.key)
    assert vault.json("status", 1)["items"]["undone"] == done > 0


@case("sqlite")
def a_restore_and_an_irreversible_purge_leave_no_value_and_no_key(db):
    shop = Shop(db)
    vault = shop.vault
    shop.add_children()
    vault.purge(shop.job("--with-children"))
    shop.take_key()
    vault.hides("restore", 1, "--table", shop.table, "--filter", '{"n": {"lt": 9}}', "--yes", code=BLOCKED)
    assert len(shop.rows()) == 38 and MARK in vault.run("archive", "conflicts", 2).stdout
    db.sql(f"DROP TABLE {shop.table}_c;")
    vault.purge(shop.job("--irreversible", where="n > 50"), code=KILLED, fault="worker.saved@2=kill")
    vault.hides("run", 3)
    assert len(shop.rows()) == 8
    vault.run("archive", "expire", 1, "--yes")
    vault.run("archive", "expire", 2, "--yes")
    vault.run("archive", "expire", "--due")
    assert not list((vault.data / "archive").iterdir()), list(vault.data.glob("archive/**/*"))


@case("postgres")
def an_error_that_quotes_a_row_is_sealed(db):
    shop = Shop(db)
    shop.vault.purge(shop.job("--allow-triggers"), code=KILLED, fault="worker.saved@2=kill")
    db.sql("CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'not %', OLD.name; END$$;"
           f" CREATE TRIGGER refuse BEFORE DELETE ON {shop.table} FOR EACH ROW EXECUTE FUNCTION refuse();")
    shop.vault.hides("run", 1, code=BLOCKED)
    assert MARK in shop.vault.hides("explain", 1).stdout
    assert MARK in shop.vault.json("steps", 1)[0]["last_error"]
    assert "sealed:" not in shop.vault.run("steps", 1, "--key-file", "none").stdout


# ---- keys ----

@case("sqlite")
def a_missing_or_wrong_key_stops_the_plan(db):
    shop = Shop(db)
    vault, other = shop.vault, shop.new_vault()
    good = vault.key.read_bytes()
    for text in None, b"", other.key.read_bytes(), good[:-9] + b"00000000\n", vault.run("key", "show").stdout.encode():
        vault.key.unlink(missing_ok=True)
        if text is not None:
            vault.key.write_bytes(text)
        shop.purge("--dry-run", code=REFUSED)
        shop.purge(code=REFUSED)
    assert shop.rows() == shop.before
    vault.key.write_bytes(good.decode().replace("\n", " \r\n").encode("utf-16"))
    shop.purge(where="n <= 10")
    vault.run("key", "rotate", code=REFUSED)
    (vault.data / "encryption.json").unlink()  # as on another machine with the same state
    shop.purge(code=REFUSED)
    shop.purge("--key-file", other.key, "--dry-run", code=REFUSED)
    assert len(shop.rows()) == 80
    shop.purge("--key-file", "none", where="n <= 20")
    shop.purge(DROVER_KEY_FILE=str(vault.key))
    assert [one["encrypted"] for one in vault.json("archive", "list")] == [True, False, True]


@case("sqlite")
def commands_without_the_key_say_so_and_change_nothing(db):
    shop = Shop(db)
    vault = shop.vault
    shop.purge(code=KILLED, fault="erase.archived@3=kill")
    left = shop.rows()
    other = "--key-file", shop.new_vault().key
    for words in (("run", 1), ("rollback", 1, "--yes"), ("restore", 1, "--key", "x", "--yes"), ("archive", "show", 1),
                  ("archive", "show", shop.folder), ("archive", "find", "--key", "x"), ("archive", "verify", 1),
                  ("archive", "export", 1, "--format", "jsonl")):
        vault.run(*words, *other, code=REFUSED)
    assert vault.json("archive", "list", *other)[0]["locked"] and shop.rows() == left
    assert shop.new_vault().json("archive", "import", vault.data, code=DAMAGED)["failed"] == 1
    vault.run("run", 1)
    assert warnings_of(vault, *other) == {"locked_archives"} and not warnings_of(vault)
    shop.take_key()
    vault.run("rollback", 1, "--yes", code=BLOCKED)
    assert vault.json("report", 1, *other)["conflict_list"]["first"][0]["key"] is None
    vault.run("archive", "expire", 1, "--yes", *other)
    assert not shop.folder.exists()


@case("sqlite")
def keys_are_rotated_recovered_and_revoked_without_rewriting_archives(db):
    shop = Shop(db)
    vault = shop.vault
    shop.purge(where="n <= 20")
    offline, old = vault.folder / "recovery.key", shutil.copy(vault.key, vault.folder / "old.key")
    recovery = vault.json("key", "create", offline, "--recovery")
    assert vault.run("key", "show", offline).stdout.strip() == recovery["public_key"]
    config = vault.data / "drover.json"
    config.write_text(json.dumps({"encryption": {"recipients": [recovery["public_key"]]}}))
    shop.purge()
    files = {path: path.read_bytes() for path in vault.data.glob("archive/*/*") if path.name != "key"}
    vault.run("archive", "verify", 1, "--key-file", offline, code=REFUSED)
    assert [vault.json("key", "reseal")["resealed"] for _ in range(2)] == [1, 0]
    vault.run("key", "rotate", code=KILLED, fault="key.resealed=kill")
    for number, rows in (1, 20), (2, 40):
        assert sum(len(f["items"]) for f in read_archive(vault.data / f"archive/op-{number}", vault.key)) == rows
    vault.run("key", "reseal", "--revoke", recovery["id"], code=REFUSED)
    config.unlink()  # a machine that does not know the recovery key must not drop it
    assert vault.json("key", "rotate")["resealed"] == 2
    assert [(key["role"], key["operations"]) for key in vault.json("key", "list")] == [
        ("current", 2), ("old", 0), ("old", 0), ("other", 2)]
    vault.run("archive", "verify", 1, "--key-file", old, code=REFUSED)
    vault.key.unlink()
    new = vault.json("key", "create")
    vault.run("key", "reseal", "--key-file", offline, "--recipient", new["public_key"])
    vault.run("key", "reseal", "--revoke", "0123", code=NOT_FOUND)
    vault.run("key", "reseal", "--revoke", recovery["id"])
    vault.run("archive", "verify", 1, "--key-file", offline, code=REFUSED)
    assert files == {path: path.read_bytes() for path in files}
    vault.run("rollback", 2, "--yes")
    vault.run("rollback", 1, "--yes")
    assert shop.rows() == shop.before


@case("sqlite")
def a_key_file_is_private_and_never_replaced(db):
    vault = Vault(DROVER, f"{db.folder}-vault{next(numbers)}", has_key=False)
    assert vault.json("key", "list") == []
    made = vault.json("key", "create")
    assert made["key_file"].startswith(f"{vault.folder}/.config/") and vault.json("key", "show") == made
    assert stat.S_IMODE(os.stat(made["key_file"]).st_mode) == 0o600
    vault.run("key", "create", code=INPUT)
    with open(made["key_file"], encoding="ascii") as file:
        secret = file.read().split()[-1]
    vault.run("status", DROVER_KEY_FILE=secret, code=USAGE)
    for recipient in secret, made["public_key"][:-8] + "00000000", 7:
        (vault.data / "drover.json").write_text(json.dumps({"encryption": {"recipients": [recipient]}}))
        vault.run("key", "list", code=INPUT)


@case("sqlite")
def expiry_destroys_the_key_first(db):
    shop = Shop(db)
    shop.purge()
    shop.vault.run("archive", "expire", 1, "--yes", code=KILLED, fault="key.destroyed=kill")
    assert {path.name for path in shop.folder.iterdir()} == {"manifest.json", "step-1.dra"}
    assert MARK not in shop.vault.run("archive", "show", shop.folder, code=DAMAGED).stdout
    shop.vault.run("archive", "expire", "--due")
    assert not shop.folder.exists()


@case("sqlite")
def a_plan_that_dies_or_is_repeated_leaves_nothing_in_the_way(db):
    shop = Shop(db)
    shop.purge(code=KILLED, fault="key.stored=kill")
    assert not warnings_of(shop.vault)
    assert len({json.loads(shop.purge("--idempotency-key", "k", "--json").stdout)["id"] for _ in range(2)}) == 1
    assert len(shop.rows()) == 30


@case("sqlite")
def an_import_seals_the_steps_that_it_takes_from_segments(db):
    shop = Shop(db)
    shop.purge()
    forged = lose(shop.vault.data)
    edit_manifest(forged / "archive/op-1", leave_out_steps)
    shop.vault.run("archive", "import", forged, "--key-file", shop.vault.key, code=DAMAGED)
    shop.vault.run("status", 1, code=NOT_FOUND)
    edit_manifest(forged / "archive/op-1", lambda manifest: None, shop.vault.key)
    shop.vault.hides("archive", "import", forged, "--key-file", shop.vault.key)
    shop.vault.hides("rollback", 1, "--yes", "--key-file", shop.vault.key)
    assert shop.rows() == shop.before


# ---- changed files ----

def split(segment):
    """The file header, and the records."""
    at = 24 + struct.unpack_from("<I", segment, 12)[0]
    parts = [segment[:at]]
    while at < len(segment):
        parts.append(segment[at:at + 56 + sum(struct.unpack_from("<II", segment, at + 32))])
        at += len(parts[-1])
    return parts


def with_checksums(record, offset=0, data=b""):
    record = record[:offset] + data + record[offset + len(data):]
    head = record[:40] + struct.pack("<Q", checksum(record[56:]))
    return head + struct.pack("<Q", checksum(head)) + record[56:]


def flipped(record, offset):
    return with_checksums(record, offset, bytes([record[offset] ^ 1]))


@case("sqlite")
def a_changed_swapped_or_shortened_object_is_detected_although_its_checksums_fit(db):
    shop, plain = Shop(db), Shop(db, has_key=False)
    vault = shop.vault
    shop.purge(where="n <= 24")
    shop.purge(where="n <= 48")
    plain.purge(where="n <= 24")
    header, *records = split((shop.folder / "step-1.dra").read_bytes())
    frame, note, second = records[:3]
    other, = vault.data.glob("archive/op-2/*.dra")

    def adopted(path):
        return [with_checksums(record, 8, frame[8:16]) for record in split(path.read_bytes())[1:]]
    segments = {
        "payload": [flipped(frame, len(frame) - 20), *records[1:]],
        "index": [flipped(frame, 90), *records[1:]],
        "note": [frame, flipped(note, len(note) - 17), *records[2:]],
        "order": [with_checksums(second, 16, frame[16:24]), note, with_checksums(frame, 16, second[16:24]),
                  *records[3:]],
        "another operation": adopted(other),
        "plain": adopted(plain.folder / "step-1.dra"),
        "shortened": records[:2],
    }
    changes = {name: ("step-1.dra", header + b"".join(parts)) for name, parts in segments.items()}
    changes.update({"plain file": ("step-1.dra", (plain.folder / "step-1.dra").read_bytes()),
                    "another key": ("key", other.with_name("key").read_bytes()), "empty key": ("key", b"")})
    whole = (shop.folder / "manifest.json").read_bytes()
    edit_manifest(shop.folder, lambda manifest: manifest.update(objects=[]))
    changes["manifest"] = "manifest.json", (shop.folder / "manifest.json").read_bytes()
    (shop.folder / "manifest.json").write_bytes(whole)
    for name, (file, data) in changes.items():
        kept = (shop.folder / file).read_bytes()
        (shop.folder / file).write_bytes(data)
        try:
            vault.run("archive", "verify", 1, code=DAMAGED)
            if name != "note":  # which costs no row
                vault.run("archive", "export", shop.folder, "--format", "jsonl", code=DAMAGED)
            if name == "plain":
                assert vault.json("rollback", 1, "--yes", code=BLOCKED)["items"]["undone"] == 0
                assert warnings_of(vault, code=UNHEALTHY) >= {"damaged_archives"}
        except AssertionError as failure:
            raise AssertionError(name) from failure
        (shop.folder / file).write_bytes(kept)
    vault.run("rollback", 1, "--yes")
    vault.run("rollback", 2, "--yes")
    assert shop.rows() == shop.before


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
