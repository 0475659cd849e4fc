#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""drover restore on SQL databases: selections, copies, families, kills and failovers."""
import contextlib
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys

import paths  # noqa: F401
from sql_site import Site, open_site
from harness import (ALL, BLOCKED, DAMAGED, DROVER, INPUT, IS_LONG, KILLED, NOT_FOUND, REFUSED, SERVERS, STORE, SUPPORT,
                     USAGE, case, run_cases, run_drover, running, until)


def answer(db, *args, **expected):
    return json.JSONDecoder().raw_decode(db.drover("--json", "--quiet", *args, **expected))[0]


def counts(items, restored="done"):
    return items[restored], items["conflicts"], items["misfits"], items["damaged"]


def restore(db, *options, code=0):
    """Returns the four counts, which a dry run must foresee, and sets db.listed."""
    foreseen = answer(db, "restore", "1", "--dry-run", *options, code=code)["preview"]
    db.op = answer(db, "restore", "1", "--yes", *options, code=code)
    db.listed = answer(db, "report", str(db.op["id"])).get("conflict_list", {"first": []})["first"]
    assert counts(foreseen["items"], "undone") == counts(db.op["items"]), (foreseen, db.op["items"])
    assert sorted(x["cause"] for x in foreseen["not_restored"]) == sorted(x["cause"] for x in db.listed)
    assert db.op["status"] == ("blocked" if any(counts(db.op["items"])[2:]) else "done")
    assert db.op["cause"] == ("incomplete" if code else None)
    return counts(db.op["items"])


def roll_back(db):
    return counts(answer(db, "rollback", "1", "--yes")["items"], "undone")


def new_file(db, name):
    other = Site("sqlite", f"{db.folder}-{name}")
    other.shell += ["-tabs"] * (db.kind != "sqlite")
    other.sql("PRAGMA user_version = 1;")
    return other


# ---- one table ----


@case("sqlite", "postgres", "mariadb", long=ALL)
def keys_and_filters_bring_back_only_their_rows(db):
    db.fill("picked", "id int PRIMARY KEY, note varchar(20), price decimal(8, 2)", "n, 'private', n * 0.25")
    whole = db.rows("picked")
    db.purge("picked", "id <= 500")
    plan = answer(db, "restore", "1", "--key", "7", "--dry-run", "--sample", "5")
    assert (plan["estimated"], [x["key"] for x in plan["sample"]["rows"]], len(db.rows("picked"))) == (1, ["7"], 100)
    assert restore(db, "--key", "7", "--key", "420") == (2, 0, 0, 0)
    assert db.rows("picked", "id <= 500", "id") == ["420", "7"]
    db.sql("INSERT INTO picked VALUES (9, 'newer', 0);")
    assert restore(db, "--filter", '{"price": {"le": 2.5}}', code=BLOCKED) == (9, 1, 0, 0)
    assert [(x["key"], x["cause"]) for x in db.listed] == [({"id": 9}, "key_taken")]
    assert (db.rows("picked", "id = 9", "note"), len(db.rows("picked"))) == (["newer"], 111)
    db.sql("DELETE FROM picked WHERE id = 9;")
    assert (roll_back(db), db.rows("picked")) == ((500, 0, 0, 0), whole)


@case("sqlite")
def a_wrong_request_stores_and_writes_nothing(db):
    db.fill("asked", "id int PRIMARY KEY, v int", "n, n", 20)
    db.purge("asked", "id <= 10")
    for code, name, *options in ((NOT_FOUND, "15", "--key", "3", "--key", "15"),
                                 (NOT_FOUND, "operation 1", "--filter", '{"v": 15}'),
                                 (NOT_FOUND, "asked", "--table", "other"),
                                 (INPUT, "colour", "--filter", '{"colour": 1}'),
                                 (INPUT, "--filter", "--filter", "{}"),
                                 (INPUT, "--filter", "--filter", '{"v": 1}', "--key", "1"),
                                 (INPUT, "--into", "--into", ""),
                                 (REFUSED, "sqlite_stat1", "--into", "sqlite_stat1"),
                                 (REFUSED, "--max-items", "--max-items", "9")):
        assert name in db.drover("restore", "1", "--yes", *options, code=code), options
    many = "".join(f"{n:0100}\n" for n in range(45000))
    run_drover(db.data, "restore", "1", "--yes", "--key", "-", input=many, code=INPUT)
    db.drover("restore", "2", "--yes", code=NOT_FOUND)
    db.drover("restore", "one", "--yes", code=USAGE)
    db.drover("restore", "1", "--key", "3", code=REFUSED)
    db.drover("restore", "1", "--yes", "--key", "3", "--to-step", "1", code=USAGE)
    db.drover("status", "2", code=NOT_FOUND)
    assert len(db.rows("asked")) == 10

    assert answer(db, "restore", "1", "--yes", "--key", "3")["kind"] == "archive.restore"
    for command in ("rollback", "2"), ("restore", "2"):
        db.drover(*command, "--yes", code=REFUSED)
    assert len(db.rows("asked")) == 11
    assert answer(db, "rollback", "1", "--yes")["status"] == "rolled back"
    db.drover("archive", "expire", "1", "--yes")
    db.drover("restore", "1", "--yes", code=REFUSED)


@case("sqlite", "postgres", long=ALL)
def a_changed_table_needs_the_options_of_a_rollback(db):
    db.fill("migrated", "id int PRIMARY KEY, a int, b int", "n, n, n", 20)
    db.purge("migrated", "id <= 10")
    db.sql("ALTER TABLE migrated DROP COLUMN a; ALTER TABLE migrated RENAME COLUMN b TO c;")
    assert restore(db, "--key", "1", code=BLOCKED) == (0, 0, 1, 0)
    assert db.listed[0]["cause"] == "columns_changed"
    assert restore(db, "--drop-column", "a", "--rename-column", "b=c") == (10, 0, 0, 0)
    assert len(db.rows("migrated", "id = c")) == 20
    db.drover("health")


@case("sqlite", "postgres", "mariadb", long=ALL)
def copies_go_into_a_new_table_or_database(db):
    db.fill("copied", "a int, b varchar(9), price decimal(8, 2), PRIMARY KEY (a, b)", "n, 'it''s', n + 0.25", 30)
    gone = db.rows("copied", "a <= 20")
    db.purge("copied", "a <= 20", batch=7)
    assert restore(db, "--key", "3,it's", "--into", "copied_back") == (1, 0, 0, 0)
    assert restore(db, "--into", "copied_back") == (20, 0, 0, 0)
    other = new_file(db, "copy")
    assert restore(db, "--url", other.url) == (20, 0, 0, 0)
    assert db.rows("copied_back") == other.rows("copied") == gone and len(db.rows("copied")) == 10


@case("postgres", "mariadb", long=SERVERS)
def a_url_is_a_new_password_or_another_database(db):
    db.fill("moved", "id int PRIMARY KEY", "n", 20)
    word = "PASSWORD" if db.dialect == "postgres" else "IDENTIFIED BY"
    use = "\\c second\n" if db.dialect == "postgres" else "USE second;"
    db.admin(f"CREATE USER mover {word} 'first'; GRANT ALL ON moved TO mover; CREATE DATABASE second;")
    db.admin(f"{use} CREATE TABLE moved (id int PRIMARY KEY); GRANT ALL ON moved TO mover;")
    url = db.url.replace(f"drover:{db.password_url}", "mover:first")
    db.purge("moved", "id <= 10", url=url)
    db.admin(f"ALTER USER mover {word} 'later';")
    assert "--url" in db.drover("restore", "1", "--yes", code=STORE)
    url = url.replace(":first", ":later")
    assert restore(db, "--key", "4", "--url", url) == (1, 0, 0, 0)
    assert restore(db, "--key", "5", "--url", url.rsplit("/", 1)[0] + "/second") == (1, 0, 0, 0)
    assert (db.rows("moved", "id <= 10"), db.admin(f"{use} SELECT * FROM moved;").split()) == (["4"], ["5"])
    assert ":later" not in db.drover("--json", "report", "2") + db.drover("status", "2") + db.drover("audit")


@case("sqlite")
def another_database_at_the_same_address_is_refused(site):
    db = new_file(site, "replaced")
    db.fill("t", "id int PRIMARY KEY", "n", 5)
    db.purge("t", "id <= 2")
    shutil.copy(db.folder, db.folder + ".new")
    os.rename(db.folder + ".new", db.folder)
    if subprocess.run(["stat", "-c%W", db.folder], capture_output=True, text=True, check=True).stdout == "0\n":
        print("SKIP a replaced SQLite file: this file system keeps no time of birth")
    else:
        assert "--same-database" in db.drover("restore", "1", "--yes", code=REFUSED)
    assert restore(db, "--same-database") == (2, 0, 0, 0)


@case("sqlite", "postgres", long=ALL)
def identical_rows_come_back_as_often_as_they_were_there(db):
    db.fill("twins", "a int, b int", "n % 3, 0", 30)
    whole = db.rows("twins")
    db.purge("twins", "a < 2", "--allow-no-key", batch=4)
    for _ in range(2):
        assert restore(db, "--filter", '{"a": 1}') == (10, 0, 0, 0) and len(db.rows("twins")) == 20
        assert restore(db, "--into", "twins_back") == (20, 0, 0, 0) and len(db.rows("twins_back")) == 20
    assert (roll_back(db), db.rows("twins")) == ((20, 0, 0, 0), whole)


@case("sqlite")
def damage_counts_where_it_may_hide_chosen_rows(db):
    db.fill("spoiled", "id INTEGER PRIMARY KEY, v text", "n, hex(randomblob(200))", 400)
    db.purge("spoiled", "id <= 300", "--batch-min", "100")
    segment, = pathlib.Path(db.data).glob("archive/op-1/*.dra")
    content = bytearray(segment.read_bytes())
    content[len(content) // 2] ^= 1
    segment.write_bytes(content)
    assert restore(db, "--key", "1") == (1, 0, 0, 0)
    db.drover("restore", "1", "--yes", "--key", "150", code=DAMAGED)
    assert restore(db, "--filter", '{"id": {"gt": 50}}', code=BLOCKED) == (150, 0, 0, 100)
    assert restore(db, code=BLOCKED) == (200, 0, 0, 100)


@case("sqlite", "postgres", long=ALL)
def a_killed_restore_goes_on_and_keeps_its_archive(db):
    db.fill("killed", "a int, b int", "n % 50, 0", 200)
    db.fill("keyed", "id int PRIMARY KEY, v int", "n, n", 200)
    inner = "store.sqlite" if db.kind == "sqlite" else "store.sql"
    points = ("restore.amended", f"{inner}.restore.inserted@2", "restore.after@2", "worker.saved@2",
              "restore.amended@2")
    for point in points if IS_LONG or db.kind == "sqlite" else points[1:3]:
        db.purge("keyed", "id <= 100", batch=20)
        db.sql("INSERT INTO keyed VALUES (90, 0), (70, 0), (30, 0);")
        db.drover("restore", "1", "--yes", "--filter", '{"id": {"gt": 20}}', fault=f"{point}=kill", code=KILLED)
        assert "2" in db.drover("archive", "expire", "1", "--yes", code=REFUSED)
        assert counts(answer(db, "run", "2", code=BLOCKED)["items"]) == (77, 3, 0, 0), point
        assert len(answer(db, "report", "2")["conflict_list"]["first"]) == 3
        assert len(db.rows("keyed", "id = v")) == 177
        db.sql("DELETE FROM keyed WHERE v = 0;")
        roll_back(db)
    gone = db.rows("killed", "a < 10")
    db.purge("killed", "a < 10", "--allow-no-key", batch=6)
    db.drover("restore", "1", "--yes", "--into", "killed_back", fault="restore.after@3=kill", code=KILLED)
    assert (counts(answer(db, "run", "2")["items"]), db.rows("killed_back")) == ((40, 0, 0, 0), gone)
    db.drover("archive", "expire", "1", "--yes")


@case("sqlite")
def a_slow_restore_can_be_paused_and_tuned(db):
    db.fill("slow", "id int PRIMARY KEY", "n", 300)
    db.purge("slow", "id <= 200", batch=10)
    with running(DROVER, "--data", db.data, "restore", "1", "--yes", "--rate", "5") as run:
        until(lambda: db.sql("PRAGMA busy_timeout = 60000; SELECT count(*) > 100 FROM slow;").split()[1] == "1")
        db.drover("pause", "2")
        until(lambda: answer(db, "status", "2")["status"] == "paused")
        assert len(db.rows("slow")) < 300
        db.drover("tune", "2", "--rate", "0")
        db.drover("resume", "2")
        assert run.wait(120) == 0
    assert (counts(answer(db, "status", "2")["items"]), len(db.rows("slow"))) == ((200, 0, 0, 0), 300)


@case("postgres")
def rows_that_a_restart_has_lost_are_restored_again(db):
    db.fill("lost", "id int PRIMARY KEY", "n", 200)
    db.purge("lost", "id <= 100", batch=10)
    with contextlib.closing(db.connect()) as application:
        application.query("BEGIN")
        application.query("INSERT INTO lost VALUES (1)")  # stops the restore at its last frame
        with running(DROVER, "--data", db.data, "restore", "1", "--yes") as run:
            until(lambda: len(db.rows("lost")) >= 190)
            db.sql("DELETE FROM lost WHERE id BETWEEN 51 AND 100;")
            for verb in "crash", "again":
                subprocess.run([SUPPORT / "sql_server.sh", verb, db.folder], check=True, stdout=subprocess.DEVNULL)
            assert run.wait(300) == 0
    assert (counts(answer(db, "status", "2")["items"]), len(db.rows("lost"))) == ((100, 0, 0, 0), 200)


@case("postgres", long=ALL)
def an_imported_archive_is_a_source(db):
    shop = Shop(db)
    shop.purge(batch=10)
    lost = db.data + "-lost"
    os.rename(db.data, lost)
    db.drover("archive", "import", lost)
    shutil.rmtree(lost)
    if db.kind != "sqlite":
        assert "--url" in db.drover("restore", "1", "--yes", "--key", "3", code=STORE)
    assert restore(db, "--key", "3", "--url", db.url)[1:] == (0, 0, 0)
    assert shop.dump() == shop.without(shop.gone - {3})


@case("sqlite")
def a_dropped_table_of_a_sharded_tenant_is_created_again(site):
    db = Site("sqlite", site.folder + "-cluster")
    subprocess.run([DROVER + "-sample", db.folder, "400"], check=True, stdout=subprocess.DEVNULL)

    def dump():
        return [sorted(subprocess.check_output(["sqlite3", shard, ".dump"]).splitlines())
                for shard in sorted(pathlib.Path(db.folder).glob("s?.db"))]

    whole = dump()
    erased = answer(db, "tenant", "drop", "--url", f"sqlite:{db.folder}/cluster.db", "--database", "acme",
                    "--drop-when-empty", "--yes")["items"]["done"]
    orders = restore(db, "--table", "acme.orders", "--filter", '{"id": {"le": 30}}')[0]
    other = new_file(site, "tenant")
    assert restore(db, "--url", other.url) == (erased, 0, 0, 0)
    assert len(other.rows("orders", "id <= 30", "id")) == orders > 0
    assert "--url" in db.drover("restore", "1", "--yes", "--table", "acme.orders", "--into", "back", code=INPUT)
    assert (restore(db), dump()) == ((erased, 0, 0, 0), whole)
    assert (roll_back(db), dump()) == ((erased, 0, 0, 0), whole)


# ---- families ----

TABLES = ("users", "orders", "items", "notes", "clicks", "posts", "mails")
RELATION = {"table": "notes", "column": "about", "of": "orders", "when": {"kind": "order"}}


class Shop:
    """Users with a ring, grandchildren, a polymorphic child, identical rows, and references that are reset."""

    def __init__(self, db, seed=1, heavy=0, mails=()):
        rng = random.Random(seed)
        self.db, self.users = db, range(1, 13)
        self.owner = {order: rng.choice(self.users) for order in range(1, 41)}
        self.owner.update({order: 3 for order in range(41, 41 + heavy)})
        self.boss = {user: rng.choice([None, *self.users]) for user in self.users}
        db.sql({"mariadb": "SET foreign_key_checks = 0;"}.get(db.dialect, "") + "".join(
            f"DROP TABLE IF EXISTS {table}{' CASCADE' * (db.dialect == 'postgres')};" for table in TABLES))
        link = "FOREIGN KEY ({}) REFERENCES {} (id) {}".format
        ring = link("latest", "orders", "")
        db.sql(f"""CREATE TABLE users (id int PRIMARY KEY, name varchar(9), boss int, latest int,
                       {link("boss", "users", "ON DELETE SET NULL")}{f", {ring}" * (db.kind == "sqlite")});
            CREATE TABLE orders (id int PRIMARY KEY, owner int NOT NULL, {link("owner", "users", "")});
            CREATE TABLE items (o int, n int, PRIMARY KEY (o, n), {link("o", "orders", "ON DELETE CASCADE")});
            CREATE TABLE notes (id int PRIMARY KEY, kind varchar(9), about int);
            CREATE TABLE clicks (who int NOT NULL, what int, {link("who", "users", "")});
            CREATE TABLE posts (id int PRIMARY KEY, editor int, {link("editor", "users", "ON DELETE SET NULL")});
            CREATE TABLE mails (a int, b int, PRIMARY KEY (a, b), {link("a", "users", "")}, {link("b", "users", "")});
            {f"ALTER TABLE users ADD {ring};" * (db.kind != "sqlite")}""")
        rows = {"users": [(user, "old", None, None) for user in self.users], "orders": list(self.owner.items()),
                "items": [(order, n) for order in self.owner for n in range(order % 3)],
                "notes": [(2 * order + i, kind, order) for order in self.owner
                          for i, kind in enumerate(("order", "x"))],
                "clicks": [(user, n % 2) for user in self.users for n in range(5 + heavy * (user == 3))],
                "posts": [(n, rng.choice(self.users)) for n in range(30)], "mails": [(1, 1), *mails]}
        db.sql("".join(f"INSERT INTO {table} VALUES {', '.join(map(str, values)).replace('None', 'NULL')};"
                       for table, values in rows.items()) +
               "UPDATE users SET latest = (SELECT max(id) FROM orders WHERE owner = users.id);")
        self.whole = self.dump()

    def set_bosses(self, bosses):
        self.db.sql("".join(f"UPDATE users SET boss = {boss} WHERE id = {user};" for user, boss in bosses.items()))
        self.whole = self.dump()

    def dump(self):
        text = self.db.sql("".join(f"SELECT '{table}', {table}.* FROM {table};" for table in TABLES))
        return sorted(line.replace("|", "\t").replace("NULL", "") for line in text.splitlines())

    def without(self, gone):
        """What a purge of these users leaves."""
        left = []
        for line in self.whole:
            table, *v = line.split("\t")
            users = {"users": v[:1], "orders": v[1:], "clicks": v[:1], "mails": v, "posts": [],
                     "items": [self.owner.get(int(v[0]))],
                     "notes": [self.owner[int(v[2])]] if v[1] == "order" else []}[table]
            if not set(map(int, filter(None, users))) & set(gone):
                reset = {"users": 2, "posts": 1}.get(table)
                if reset and v[reset] and int(v[reset]) in gone:
                    v[reset] = ""
                left.append("\t".join((table, *v)))
        return sorted(left)

    def purge(self, batch=100):
        self.db.purge("users", "id <= 8", "--with-children", "--relation", json.dumps(RELATION),
                      "--accept=deleted-children:users.latest", batch=batch)
        self.gone = set(range(1, 9))
        assert self.dump() == self.without(self.gone)

    def bring(self, user):
        before = len(self.dump())
        self.gone.discard(user)
        result = restore(self.db, "--key", str(user))
        after = self.dump()
        assert after == self.without(self.gone), (user, set(after) ^ set(self.without(self.gone)))
        assert result == (len(after) - before, 0, 0, 0) and self.db.op["items"]["estimated"] == result[0]


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_row_comes_back_with_all_that_belonged_to_it(db):
    for seed, batch in ((1, 10), (2, 1000)) if IS_LONG or db.kind == "sqlite" else ((1, 10),):
        shop = Shop(db, seed, heavy=25)
        shop.set_bosses({10: 3, 11: 5, 12: 6, 2: 9})
        shop.purge(batch)
        for user in 3, 5:
            shop.bring(user)
        assert restore(db, "--key", "3")[1:] == (0, 0, 0) and shop.dump() == shop.without(shop.gone)
        certificate = answer(db, "report", "1")["certificate"]
        assert (certificate["verified"], certificate["amended"]) == (False, True)
        assert [x["operation"] for x in certificate["restores"]] == [2, 3, 4]
        assert certificate["restores"][-1]["restored"] == db.op["items"]["done"]
        db.drover("archive", "verify", "1")
        assert (roll_back(db), shop.dump()) == ((db.items()["done"], 0, 0, 0), shop.whole)


@case("sqlite", "postgres", long=ALL)
def a_reference_that_was_only_reset_brings_no_row(db):
    shop = Shop(db)
    shop.set_bosses({7: 1, 2: 8})
    shop.purge(batch=1)
    for user in 1, 8, 7, 2:
        shop.bring(user)


@case("sqlite", "postgres", long=ALL)
def a_row_never_hangs_under_a_missing_or_newer_parent(db):
    shop = Shop(db, mails=[(1, 2)])
    shop.purge()
    order = min(order for order, user in shop.owner.items() if user == 4)
    item = next(order for order, user in shop.owner.items() if user <= 8 and order % 3)
    assert restore(db, "--table", "items", "--key", f"{item},0", code=BLOCKED) == (0, 0, 1, 0)
    assert "orders" in db.listed[0]["reason"]
    assert db.listed[0]["cause"] == "parent_misfit" and shop.dump() == shop.without(shop.gone)
    assert restore(db, "--key", "1", code=BLOCKED)[1:] == (0, 1, 0)
    assert [(x["table"], x["cause"]) for x in db.listed] == [("mails", "parent_misfit")]
    assert restore(db, "--key", "2")[1:] == (0, 0, 0) and shop.dump() == shop.without(shop.gone - {1, 2})
    db.sql("INSERT INTO users (id, name) VALUES (4, 'new');")
    before = shop.dump()
    assert restore(db, "--table", "orders", "--key", str(order), code=BLOCKED)[0] == 0
    assert restore(db, "--key", "4", code=BLOCKED)[0] == 0
    assert {x["cause"] for x in db.listed} == {"key_taken", "parent_conflict"} and shop.dump() == before


@case("sqlite", "mariadb", long=ALL)
def a_family_is_copied_whole_or_one_table_of_it(db):
    shop = Shop(db, heavy=25)
    orders, clicks = db.rows("orders", "owner = 3"), db.rows("clicks", "who = 3")
    shop.purge(batch=10)
    assert "--table" in db.drover("restore", "1", "--yes", "--into", "shop_back", code=INPUT)
    assert "--into" in db.drover("restore", "1", "--yes", "--key", "3", "--into", "users", code=INPUT)
    assert restore(db, "--table", "clicks", "--filter", '{"who": 3}', "--into", "clicks_back") == (30, 0, 0, 0)
    assert restore(db, "--key", "3", "--into", "users_back") == (1, 0, 0, 0)
    other = new_file(db, "family")
    assert restore(db, "--key", "3", "--url", other.url)[1:] == (0, 0, 0)
    assert other.rows("orders") == orders
    assert other.rows("clicks", columns="who, what") == db.rows("clicks_back", columns="who, what") == clicks
    assert other.rows("users", columns="id") == db.rows("users_back", columns="id") == ["3"]
    certificate = answer(db, "report", "1")["certificate"]
    assert (certificate["verified"], len(certificate["restores"]), shop.dump()) == (True, 3, shop.without(shop.gone))


@case("postgres", long=SERVERS)
def a_family_goes_into_another_engine(db):
    source = new_file(db, "source")
    source.sql("""CREATE TABLE guests (id INTEGER PRIMARY KEY, name TEXT, share REAL, photo BLOB);
        CREATE TABLE stays (guest INTEGER NOT NULL REFERENCES guests (id), nights INTEGER);
        INSERT INTO guests VALUES (1, 'a''b', 0.1, x'00ff'), (2, NULL, NULL, NULL), (3, '', 0, x'');
        INSERT INTO stays VALUES (1, 2), (1, 2), (2, 5), (3, 1);""")
    source.purge("guests", "id <= 2", "--with-children")
    for _ in range(2):
        assert restore(source, "--key", "1", "--url", db.url) == (3, 0, 0, 0)
    assert db.rows("guests", columns="name, share, length(photo)") == ["a'b\t0.1\t2"]
    assert db.rows("stays") == ["1\t2"] * 2
    assert (roll_back(source), len(source.rows("stays"))) == ((5, 0, 0, 0), 4)


@case("sqlite", "postgres", long=ALL)
def a_family_survives_kills(db):
    for point in "family.changed@2", "family.committed@2", "family.committed@5":
        shop = Shop(db, heavy=25)
        shop.purge(batch=10)
        before = len(shop.dump())
        db.drover("restore", "1", "--yes", "--key", "3", fault=f"{point}=kill", code=KILLED)
        assert answer(db, "report", "1")["certificate"]["restores"][0]["restored"] is None
        items = answer(db, "run", "2")["items"]
        assert (counts(items), shop.dump()) == ((len(shop.dump()) - before, 0, 0, 0), shop.without(shop.gone - {3}))
        if db.kind != "sqlite" and not IS_LONG:
            break
    assert (restore(db), shop.dump()) == ((db.items()["done"], 0, 0, 0), shop.whole)
    assert (roll_back(db), shop.dump()) == ((db.items()["done"], 0, 0, 0), shop.whole)


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
