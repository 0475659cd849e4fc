# SPDX-License-Identifier: Apache-2.0
"""Cases of test_sql_family.py: rollbacks after changes, damage and failovers, and what the plan promises."""
import contextlib
import json
import pathlib
import sqlite3
from collections import Counter

from checks import GO_ON, LEFT, ROLLBACK, check_restored, roll_back
from family_shop import Backup, create_shop
import operations
import program
import stores
from harness import ALL, BLOCKED, INNODB, KILLED, REFUSED, SERVERS, case, same


def causes(site):
    found = Counter()
    for line in site.listed():
        found[line["table"], line["cause"]] += line["items"]
    return dict(found)


def dry_run(site, *options):
    """The four counts. Neither rows nor files may change."""
    def state():
        files = [p for name in ("archive", "certificates") for p in pathlib.Path(site.data, name).rglob("*.*")]
        return site.content(), {path: path.read_bytes() for path in files}
    before = state()
    process = site.start(*ROLLBACK, "--dry-run", "--json", *options)
    items = json.loads(process.communicate(timeout=600)[0])["items"]
    assert state() == before
    return tuple(items[name] for name in ("undone", "conflicts", "misfits", "damaged"))


def journal(site):
    return max(pathlib.Path(site.data, "archive").rglob("*.dra"))


def plan(site, *options):
    return json.loads(site.purge(*LEFT, *options, "--dry-run", "--json"))


def warnings(site, *options):
    return " ".join(warning["message"] for warning in plan(site, *options)["warnings"])


@case(*ALL)
def test_identical_rows_are_neither_doubled_nor_left_out(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int);"
             "CREATE TABLE log (u int NOT NULL REFERENCES users (id));"
             "INSERT INTO users VALUES (1, 1), (2, 0)")
    site.insert("log", [[1]] * 11 + [[2]])
    before = site.content()
    for fault in ("family.changed@3=kill", "family.committed@2=kill", "archive.put.synced@4=kill", None):
        site.forget()
        site.purge(*LEFT, "--batch-max", "3", **(dict(code=KILLED, DROVER_FAULT=fault) if fault else {}))
        gone = 14 - sum(map(len, site.content().values()))
        same(dry_run(site), (gone, 0, 0, 0))
        site.drover(*ROLLBACK, code=KILLED, DROVER_FAULT="family.committed=kill")
        roll_back(site, before)
        roll_back(site, before)
    site.sql("DELETE FROM log WHERE u = 1; INSERT INTO log VALUES (1)")
    roll_back(site, before)


@case("sqlite", "postgres", long=ALL)
def test_children_wait_for_a_misfit_parent_without_a_foreign_key(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int, old int);"
             "CREATE TABLE events (id int PRIMARY KEY, u int); INSERT INTO users VALUES (1, 1, 7), (2, 0, 8)")
    site.insert("events", [(n, 1) for n in range(9)])
    site.purge(*LEFT, "--relation", "events.u=users", "--batch-max", "2")
    site.sql("ALTER TABLE users DROP COLUMN old")
    same(dry_run(site), (0, 0, 10, 0))
    site.drover(*ROLLBACK, code=KILLED, DROVER_FAULT="family.committed@3=kill")
    site.drover(*GO_ON, code=BLOCKED)
    same(causes(site), {("users", "columns_changed"): 1, ("events", "parent_misfit"): 9})
    same(site.numbers("SELECT id FROM events"), [])
    same(dry_run(site, "--drop-column", "old"), (10, 0, 0, 0))
    site.drover(*ROLLBACK, "--drop-column", "old")
    same((site.counts(), site.listed(), len(site.sql("SELECT id FROM events"))), ((10, 0, 0, 0), [], 9))


@case("sqlite", "mysql", "postgres", long=ALL)
def test_a_renamed_or_dropped_table_does_not_block_the_others(site):
    create_shop(site, 4)
    site.purge(*LEFT, "--batch-max", "7")
    site.sql("ALTER TABLE users RENAME TO people; DROP TABLE sessions")
    site.tables = [name for name in (*site.tables, "people") if name not in ("users", "sessions")]
    site.drover(*ROLLBACK, code=BLOCKED)
    same(site.counts(), (0, 0, 40, 0))
    same(dry_run(site, "--rename-table", "users=people"), (34, 0, 6, 0))
    site.drover(*ROLLBACK, "--rename-table", "users=people", code=BLOCKED)
    same((causes(site), len(site.sql("SELECT id FROM items"))), ({("sessions", "table_missing"): 6}, 36))


@case("mariadb", "postgres", long=ALL)
def test_a_dry_run_counts_on_parents_in_distant_batches(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); INSERT INTO users VALUES (1, 1), (2, 0);"
             "CREATE TABLE teams (id int PRIMARY KEY); INSERT INTO teams VALUES (1), (2);"
             "CREATE TABLE posts (id int PRIMARY KEY, u int NOT NULL REFERENCES users (id),"
             " team int REFERENCES teams (id));"
             "CREATE TABLE notes (id int PRIMARY KEY, u int REFERENCES users (id) ON DELETE SET NULL);"
             "INSERT INTO notes VALUES (1, 1)")
    site.insert("posts", [(n, 1, 1 + (n == 0)) for n in range(60)])
    site.purge(*LEFT, "--batch-max", "1")
    site.sql("DELETE FROM teams WHERE id = 2")
    wanted = (60, 0, 1, 0)
    same(dry_run(site), wanted)
    site.drover(*ROLLBACK, code=BLOCKED)
    same((site.counts(), site.numbers("SELECT u FROM notes")), (wanted, [1]))


@case("sqlite", "mariadb", "postgres", long=ALL)
def test_rows_that_were_reset_and_then_deleted_come_back_in_every_round(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int,"
             "inviter int REFERENCES users (id) ON DELETE SET NULL);"
             "CREATE TABLE posts (id int PRIMARY KEY, u int NOT NULL REFERENCES users (id))")
    site.insert("users", [(n, int(n < 6), n - 1 or None) for n in range(1, 8)])
    site.insert("posts", [(n, n) for n in range(1, 8)])
    before = site.content()
    site.purge(*LEFT, "--batch-max", "4")
    same(dry_run(site), (10, 0, 0, 0))
    roll_back(site, before)
    site.sql("DELETE FROM posts WHERE id < 6; UPDATE users SET inviter = NULL WHERE id = 6")
    roll_back(site, before)
    site.sql("UPDATE users SET inviter = 7 WHERE id = 6")
    site.drover(*ROLLBACK, code=BLOCKED)
    same([(line["key"], line["fate"], line["reference"]) for line in site.listed()], [({"id": 6}, "conflict", True)])


@case("sqlite")
def test_a_reset_row_without_a_key_is_found_after_vacuum(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); INSERT INTO users VALUES (1, 1), (2, 0);"
             "CREATE TABLE notes (n int, u int REFERENCES users (id) ON DELETE SET NULL);"
             "INSERT INTO notes VALUES (0, 2), (1, 1), (2, NULL); DELETE FROM notes WHERE n = 0")
    before = site.content()
    site.purge(*LEFT)
    site.sql("VACUUM")
    roll_back(site, before)


@case("sqlite", long=("postgres",))
def test_damage_costs_only_its_rows(site):
    create_shop(site, 6)
    before = site.content()
    site.purge(*LEFT, "--batch-max", "14")
    path = journal(site)
    whole = path.read_bytes()
    flips = [whole[:at] + bytes([whole[at] ^ 4]) + whole[at + 1:] for at in range(40, len(whole), len(whole) // 9)]
    partly_back = 0
    for image in (None, whole[:len(whole) // 2], *flips):
        path.write_bytes(image) if image else path.unlink()
        promised = dry_run(site)
        site.drover(*ROLLBACK, code=BLOCKED if promised[3] else 0)
        back = sum(map(len, site.content().values())) - 60
        same((site.counts(), sum(promised), promised[0]), (promised, 60, back))
        same(sum(line["items"] for line in site.listed()), 60 - back)
        same(site.numbers("SELECT id FROM items WHERE parent NOT IN (SELECT id FROM orders)"), [])
        partly_back += 40 <= back < 60
        site.sql("PRAGMA foreign_keys = ON" if site.kind == "sqlite" else "SELECT 1")
        site.sql("DELETE FROM users WHERE has_left = 1")
    site.sql("PRAGMA foreign_keys = OFF" if site.kind == "sqlite" else "SELECT 1")
    assert partly_back >= 5
    path.write_bytes(whole)
    roll_back(site, before)


@case("sqlite")
def test_a_new_user_inherits_nothing_from_a_damaged_one(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); INSERT INTO users VALUES (1, 1), (2, 0);"
             "CREATE TABLE posts (id int PRIMARY KEY, u int)")
    site.insert("posts", [(n, 1) for n in range(8)])
    site.purge(*LEFT, "--relation", "posts.u=users", "--batch-max", "3", code=KILLED,
               DROVER_FAULT="family.changed@3=kill")
    length = journal(site).stat().st_size
    site.drover(*GO_ON)
    journal(site).write_bytes(journal(site).read_bytes()[:length])
    site.insert("users", [(1, 0)])
    site.drover(*ROLLBACK, code=BLOCKED)
    same((site.counts(), site.numbers("SELECT id FROM posts")), ((0, 0, 6, 3), []))


@case("sqlite")
def test_children_in_format_1_wait_for_a_renamed_parent(site):
    drover = program.Drover(site.program, pathlib.Path(site.folder))
    operations.unpack(drover, stores.Sqlite(site.folder), "0.2.0/sqlite-family-finished")
    with contextlib.closing(sqlite3.connect(drover.folder / "app.db", isolation_level=None)) as db:
        def owners():
            return {row[0] for row in db.execute("SELECT user_id FROM orders UNION SELECT user_id FROM events")}
        left = owners()
        db.executescript("ALTER TABLE users RENAME TO people; INSERT INTO people (id) VALUES (1)")
        drover.run(*ROLLBACK, code=BLOCKED)
        same(owners(), left)
        for _ in range(2):
            drover.run(*ROLLBACK, "--rename-table", "users=people", code=BLOCKED)
            same(owners(), {row[0] for row in db.execute("SELECT id FROM people")} - {1})
        assert owners() > left
        same(db.execute("SELECT DISTINCT count(*) FROM events GROUP BY user_id").fetchall(), [(2,)])


@case("postgres", long=SERVERS)
def test_the_purge_erases_again_what_a_failover_has_lost(site):
    create_shop(site, 8)
    site.sql("CREATE TABLE log (u int NOT NULL REFERENCES users (id)); INSERT INTO log VALUES (1), (1), (3), (7)")
    before = site.content()
    site.purge(*LEFT, "--batch-max", "25", code=KILLED, DROVER_FAULT="family.changed@2=kill")
    backup = Backup(site)
    site.drover(*GO_ON, code=KILLED, DROVER_FAULT="family.changed@3=kill")
    backup.restore()
    site.drover(*GO_ON)
    report = site.report()
    same((site.numbers("SELECT id FROM users"), report["erased"], report["certificate"]["verified"]),
         ([2, 4, 6, 8], 84, True))
    roll_back(site, before)


@case("postgres", long=SERVERS)
def test_a_failover_before_the_check_is_not_certified(site):
    """The rows have no key, so no collected key shows that they are back."""
    site.sql("CREATE TABLE audit (account int); INSERT INTO audit VALUES (42), (42), (0)")
    backup = Backup(site)
    site.drover("tenant", "drop", "--url", site.url, "--yes", "--tenant", "account=42", code=KILLED,
                DROVER_FAULT="family.certified=kill")
    backup.restore()
    if site.dialect == "postgres":  # with a shorter log than at the plan, it would be refused as a copy
        site.sql("CREATE TABLE later AS SELECT generate_series(1, 50000) AS n")
    site.drover(*GO_ON, code=BLOCKED)
    assert dict(deleted=0, verified=False).items() <= site.report()["certificate"].items(), site.report()


@case("postgres")
def test_a_deferred_trigger_costs_only_the_rows_that_it_refuses(site):
    create_shop(site, 4)
    site.purge(*LEFT)
    site.db.query("CREATE FUNCTION veto() RETURNS trigger LANGUAGE plpgsql AS "
                  "$$BEGIN IF NEW.id = 1 THEN RAISE 'no'; END IF; RETURN NULL; END$$;"
                  "CREATE CONSTRAINT TRIGGER veto AFTER INSERT ON orders INITIALLY DEFERRED FOR EACH ROW "
                  "EXECUTE FUNCTION veto()")
    same(dry_run(site), (35, 0, 5, 0))
    site.drover(*ROLLBACK, code=BLOCKED)
    same(causes(site), {("orders", "refused"): 1, ("items", "parent_misfit"): 3, ("payments", "parent_misfit"): 1})


@case(*INNODB)
def test_bytes_of_old_character_sets_and_empty_enums_come_back(site):
    site.sql("SET sql_mode = ''; CREATE TABLE users (id varchar(9) CHARSET latin1 PRIMARY KEY, has_left int, "
             "state enum('a', 'b') NOT NULL, old varchar(9) CHARSET cp932);"
             "CREATE TABLE posts (id int PRIMARY KEY, u varchar(9) CHARSET latin1);"
             "INSERT INTO users VALUES ('é', 1, 'other', x'8790'), ('z', 0, 'a', ''); SET sql_mode = DEFAULT;"
             "INSERT INTO posts VALUES (1, 'é')")
    read = "SELECT id, state + 0, hex(old) FROM users ORDER BY 1"
    before = site.sql(read)
    site.purge(*LEFT, "--relation", "posts.u=users", code=KILLED, DROVER_FAULT="family.committed=kill")
    site.sql("INSERT INTO posts VALUES (2, 'é')")
    site.drover(*GO_ON)
    same(site.numbers("SELECT id FROM posts"), [])
    site.drover(*ROLLBACK)
    same((site.sql(read), site.numbers("SELECT id FROM posts")), (before, [1, 2]))


@case(*INNODB)
def test_children_of_a_conflict_are_known_whatever_their_case(site):
    site.sql("CREATE TABLE users (id varchar(9) PRIMARY KEY, has_left int);"
             "INSERT INTO users VALUES ('Ann', 1), ('b', 0);"
             "CREATE TABLE posts (id int PRIMARY KEY, u varchar(9) NOT NULL REFERENCES users (id));"
             "INSERT INTO posts VALUES (1, 'ANN'), (2, 'ann')")
    site.purge(*LEFT)
    site.insert("users", [("Ann", 0)])
    site.drover(*ROLLBACK, code=BLOCKED)
    same((site.counts(), site.numbers("SELECT id FROM posts")), ((0, 3, 0, 0), []))


@case("sqlite", "mariadb", long=INNODB)
def test_an_insert_trigger_does_not_rewrite_rows(site):
    create_shop(site, 4)
    before = site.content()
    site.purge(*LEFT)
    site.db.query("CREATE TRIGGER stamp AFTER INSERT ON payments "
                  "BEGIN UPDATE payments SET note = 'x' WHERE id = NEW.id; END" if site.kind == "sqlite" else
                  "CREATE TRIGGER stamp BEFORE INSERT ON payments FOR EACH ROW SET NEW.note = 'x'")
    roll_back(site, before)


@case(*ALL)
def test_the_plan_rehearses_and_changes_nothing(site):
    create_shop(site, 4)
    before = site.content()
    planned = plan(site)
    same((planned["rehearsed"], planned["layout"]["rehearsed_rows"], site.content()), (True, 40, before))
    same(plan(site, "--irreversible")["rehearsed"], False)


@case("postgres")
def test_the_plan_promises_only_what_can_come_back(site):
    create_shop(site, 6)
    site.sql("REVOKE INSERT ON items FROM drover")
    assert "INSERT" in site.purge(*LEFT, code=REFUSED)
    site.sql("GRANT INSERT ON items TO drover; ALTER TABLE items ADD CONSTRAINT young CHECK (id <> 1) NOT VALID;"
             "ALTER TABLE users ADD CONSTRAINT named CHECK (id <> 3) NOT VALID;"
             "ALTER TABLE orders ADD UNIQUE (note) DEFERRABLE INITIALLY DEFERRED; ALTER TABLE sessions ADD file oid;"
             "UPDATE sessions SET file = lo_from_bytea(0, 'x') WHERE parent = 5")
    before = site.content()
    decision = "unarchived-large-objects:public.sessions"
    assert decision in site.purge(*LEFT, code=REFUSED)
    text = warnings(site, "--accept", decision)
    assert "young" in text and "named" in text and "sessions" in text, text
    site.purge(*LEFT, "--accept", decision)
    same((site.numbers("SELECT id FROM users"), site.report()["certificate"]["kept"]), ([1, 2, 3, 4, 6], 2))
    site.drover(*ROLLBACK)
    check_restored(site, before)


@case("mariadb", long=INNODB)
def test_a_family_with_a_value_above_the_packet_limit_stays(site):
    create_shop(site, 4)
    site.sql("ALTER TABLE items ADD body longblob; UPDATE items SET body = repeat('x', 2000000) WHERE id = 1")
    site.as_root("SET GLOBAL max_allowed_packet = 1048576")
    try:
        assert "max_allowed_packet" in warnings(site)
        site.purge(*LEFT)
    finally:
        site.as_root("SET GLOBAL max_allowed_packet = DEFAULT")
    same((site.numbers("SELECT id FROM users"), site.report()["erased"]), ([1, 2, 4], 20))
