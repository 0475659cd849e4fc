# SPDX-License-Identifier: Apache-2.0
"""Cases of test_sql_rollback.py: migrations that the names and types of columns do not show.

Row 1 is purged. Row 2 has the same values and stays, so it is the twin."""
import json

import paths  # noqa: F401
from harness import ALL, BLOCKED, REFUSED, SERVERS, accept, case


def migrate(db, table, columns, values, migration):
    db.fill(table, f"id int PRIMARY KEY, {columns}", f"n, {values}", 3)
    db.purge(table, "id = 1")
    db.sql(migration.replace("ALTER T ", f"ALTER TABLE {table} "))


def row(db, table, number):
    return [line[1:] for line in db.rows(table, f"id = {number}")]


def comes_back(db, table, *options):
    """Returns the warnings that were shown first, which the report must have too."""
    said = db.drover("rollback", "1", "--yes", *options)
    assert row(db, table, 1) == row(db, table, 2)
    warnings = [line.removeprefix("warning: ") for line in said.splitlines() if line.startswith("warning: ")]
    assert not warnings or set(warnings) <= set(json.loads(db.drover("--json", "report", "1"))["notes"])
    return warnings


def stays_out(db, table):
    said = db.drover("rollback", "1", "--yes", code=BLOCKED)
    assert not row(db, table, 1)
    return said


def warned(db, *options):
    said = db.drover("rollback", "1", "--dry-run", "--json", *options)
    return [d["column"] for d in json.JSONDecoder().raw_decode(said)[0]["differences"] if "warning" in d]


@case("postgres")
def a_new_column_gets_what_the_rows_that_stayed_got(db):
    migrate(db, "grown", "v int", "7", """
        ALTER T ADD a bool NOT NULL DEFAULT true, ADD b text NOT NULL DEFAULT '', ADD c timestamptz DEFAULT now(),
            ADD d text[] DEFAULT '{"it''s ?",NULL}', ADD e json DEFAULT '{}',
            ADD f bytea DEFAULT '\\x00ff', ADD g int DEFAULT 4;
        ALTER T ALTER a SET DEFAULT false, ALTER b DROP DEFAULT, ALTER d DROP DEFAULT, ALTER e DROP DEFAULT,
            ALTER f DROP DEFAULT;""")
    assert not comes_back(db, "grown")
    db.sql("DELETE FROM grown WHERE id = 1; UPDATE grown SET b = 'backfilled';")
    assert "--fill-column" in stays_out(db, "grown")
    assert not comes_back(db, "grown", "--fill-column", "b=backfilled")

    db.sql("CREATE TABLE split (id int PRIMARY KEY) PARTITION BY HASH (id); CREATE TABLE split0 PARTITION OF split"
           " FOR VALUES WITH (MODULUS 1, REMAINDER 0); INSERT INTO split VALUES (1), (2);")
    db.purge("split", "id = 1")
    db.sql("ALTER TABLE split ADD a int DEFAULT 1; ALTER TABLE split ALTER a SET DEFAULT 2;")
    assert not comes_back(db, "split")


@case(*ALL)
def a_default_that_the_oldest_rows_lack_is_warned_of(db):
    migrate(db, "backfilled", "v int", "7",
            "ALTER T ADD a int; ALTER T ADD b varchar(9) DEFAULT 'x'; ALTER T ADD c int;"
            " ALTER T ADD d float DEFAULT 0.1; ALTER T ADD e text DEFAULT NULL; UPDATE backfilled SET a = 1, b = 'y';")
    assert warned(db) == ["a", "b"]
    assert not comes_back(db, "backfilled", "--fill-column", "a=1", "--fill-column", "b=y")


@case(*SERVERS)
def a_default_that_came_after_its_column_is_not_used(db):
    migrate(db, "consents", "v int", "7", "ALTER T ADD a int; ALTER T ALTER a SET DEFAULT 1;"
            " ALTER T ADD b int DEFAULT 2;"
            + "INSERT INTO consents (id) VALUES (-1), (-2), (-3);" * (db.kind == "postgres"))
    assert len(comes_back(db, "consents")) == (db.kind != "postgres")
    migrate(db, "refilled", "v int", "7", "ALTER T ADD a int; UPDATE refilled SET a = 1; ALTER T ALTER a SET DEFAULT 1;"
            " UPDATE refilled SET a = NULL WHERE id = 3;")
    assert len(comes_back(db, "refilled")) == 1
    migrate(db, "nulled", "v int", "7",
            "ALTER T ADD a int DEFAULT 1; INSERT INTO nulled (id, a) VALUES (4, NULL), (5, NULL), (6, NULL);")
    assert len(comes_back(db, "nulled")) == 1


@case(*SERVERS)
def the_id_of_a_misfit_is_not_given_out(db):
    key = "serial" if db.kind == "postgres" else "int AUTO_INCREMENT"
    db.sql(f"CREATE TABLE swapped_ids (id {key} PRIMARY KEY, v int); INSERT INTO swapped_ids VALUES (1, 1), (9, 1);")
    db.purge("swapped_ids", "id = 9")
    db.sql(f"DROP TABLE swapped_ids; CREATE TABLE swapped_ids (id {key} PRIMARY KEY, w int);")
    db.drover("rollback", "1", "--yes", code=BLOCKED)
    db.sql("INSERT INTO swapped_ids (w) VALUES (0);")
    assert db.rows("swapped_ids", columns="id") == ["10"]


@case("postgres")
def a_new_table_of_the_same_name_needs_an_option_unless_it_is_a_copy(db):
    change = "ALTER T RENAME TO {0}_old; CREATE TABLE {0} (LIKE {0}_old INCLUDING ALL);"
    migrate(db, "rotated", "v int", "7", change.format("rotated"))
    assert "rotated=rotated_old" in stays_out(db, "rotated")
    assert not comes_back(db, "rotated_old", "--rename-table", "rotated=rotated_old")
    migrate(db, "turned", "v int", "7", change.format("turned"))
    db.drover("rollback", "1", "--yes", "--rename-table", "turned=turned")
    assert row(db, "turned", 1) == row(db, "turned_old", 2)
    migrate(db, "rebuilt", "v int", "7", change.format("rebuilt") + "INSERT INTO rebuilt TABLE rebuilt_old;")
    assert len(comes_back(db, "rebuilt")) == 1


@case("postgres")
def the_fields_of_a_composite_type_follow_their_attributes(db):
    db.sql("CREATE TYPE place AS (fax text, note text, city text); CREATE TYPE pair AS (a int, b int);")
    migrate(db, "placed", "v place", """ROW(NULL, 'a,"b")\\', 'Oslo')::place""",
            "ALTER TYPE place DROP ATTRIBUTE fax; ALTER TYPE place ADD ATTRIBUTE land text;"
            "ALTER TYPE place RENAME ATTRIBUTE city TO town;")
    assert not comes_back(db, "placed")
    migrate(db, "paired", "v pair, w pair[]", "ROW(1, 2)::pair, '{}'::pair[]",
            "ALTER TYPE pair DROP ATTRIBUTE a; ALTER TYPE pair ADD ATTRIBUTE c int;")
    assert "--convert-column" in stays_out(db, "paired")
    comes_back(db, "paired", "--convert-column", "v")
    migrate(db, "listed", "w pair[]", "ARRAY[ROW(1, 2)::pair]",
            "ALTER TYPE pair DROP ATTRIBUTE b; ALTER TYPE pair ADD ATTRIBUTE d int;")
    stays_out(db, "listed")
    migrate(db, "replaced", "v pair", "ROW(1, 2)::pair",
            "ALTER TYPE pair RENAME TO old_pair; CREATE TYPE pair AS (x int, y int, z int, c int, d int);"
            "ALTER T ALTER v TYPE pair USING ROW(NULL, NULL, NULL, (v).c, (v).d)::pair;")
    comes_back(db, "replaced")


@case("postgres")
def a_conversion_by_an_expression_is_warned_of(db):
    migrate(db, "tapped", "a bool, b bool", "true, true",
            "ALTER T ALTER a TYPE text USING CASE WHEN a THEN 'tap' END, ALTER b TYPE text;")
    assert warned(db, *accept(db, "retyped-column", "tapped.a", "tapped.b")) == ["a"]


@case("postgres")
def a_sequence_that_a_default_finds_by_name_is_moved(db):
    db.sql("CREATE SEQUENCE by_name;"
           "CREATE TABLE counted_by_name (id int DEFAULT nextval('by_name'::text) PRIMARY KEY);"
           "INSERT INTO counted_by_name VALUES (1), (7);")
    db.purge("counted_by_name", "id = 7")
    db.drover("rollback", "1", "--yes")
    assert db.number("SELECT nextval('by_name')") == 8


@case("postgres")
def a_placeholder_that_a_migration_has_overwritten_is_not_used(db):
    db.fill("tokened", "id int PRIMARY KEY", "n", 5)
    db.purge("tokened", "id <= 3", batch=2)
    db.sql("ALTER TABLE tokened ADD token text NOT NULL DEFAULT ''; UPDATE tokened SET token = id;"
           "ALTER TABLE tokened ALTER token SET DEFAULT md5(random()::text), ADD UNIQUE (token);")
    db.drover("rollback", "1", "--yes")
    assert len(db.rows("tokened", "token <> ''")) == 5


@case("postgres")
def a_name_that_belongs_to_another_column_needs_an_option(db):
    migrate(db, "renamed", "token text", "'secret'", "ALTER T RENAME token TO legacy; ALTER T ADD token text;")
    assert "legacy" in stays_out(db, "renamed")
    assert not comes_back(db, "renamed", "--rename-column", "token=legacy")
    migrate(db, "emptied", "token text", "'secret'", "ALTER T DROP token; ALTER T ADD token text DEFAULT 'none';")
    assert "--drop-column" in stays_out(db, "emptied")
    assert not comes_back(db, "emptied", "--drop-column", "token")


@case("postgres")
def a_column_that_was_copied_into_its_namesake_comes_back(db):
    for table, kind in ("widened", "bigint"), ("reordered", "int"):
        migrate(db, table, "v int", "7",
                f"ALTER T ADD w {kind}; UPDATE {table} SET w = v; ALTER T DROP v; ALTER T RENAME w TO v;")
        db.drover("rollback", "1", "--yes", code=REFUSED)
        assert not comes_back(db, table, *accept(db, "replaced-column", f"{table}.v"))
    migrate(db, "swapped", "v int", "7", """
        ALTER T ADD w bigint; UPDATE swapped SET w = v; ALTER T RENAME v TO old_v; ALTER T RENAME w TO v;
        CREATE FUNCTION sync() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.old_v := NEW.v; RETURN NEW; END';
        CREATE TRIGGER sync BEFORE INSERT ON swapped FOR EACH ROW EXECUTE FUNCTION sync();""")
    assert not comes_back(db, "swapped", *accept(db, "replaced-column", "swapped.v"))
    migrate(db, "cloned", "a int, b int", "7, 8", "CREATE TABLE copy AS SELECT id, b, a FROM cloned; DROP TABLE cloned;"
            " ALTER TABLE copy RENAME TO cloned;")
    assert not comes_back(db, "cloned")


@case("postgres")
def a_label_that_was_renamed_and_added_again_needs_an_option(db):
    for table, kind, value, option in (("labelled", "", "closed", "s:closed=archived"),
                                       ("tagged", "[]", "{open,closed}", "s:{open,closed}={open,archived}")):
        db.sql(f"CREATE TYPE {table}_state AS ENUM ('open', 'closed');")
        migrate(db, table, f"s {table}_state{kind}", f"'{value}'",
                f"ALTER TYPE {table}_state RENAME VALUE 'closed' TO 'archived';"
                f"ALTER TYPE {table}_state ADD VALUE 'closed';")
        assert "s:closed=archived" in stays_out(db, table)
        comes_back(db, table, "--rename-column", option)


@case("postgres", "mariadb")
def the_zone_of_a_conversion_is_named(db):
    is_pg = db.dialect == "postgres"
    zone, change, undo = (
        ("Europe/Berlin", "ALTER ROLE drover SET timezone = '{}';", "ALTER ROLE drover RESET timezone;")
        if is_pg else ("+05:00", "SET GLOBAL time_zone = '{}';", "SET GLOBAL time_zone = DEFAULT;"))
    migrate(db, "zoned", "at timestamp" if is_pg else "at datetime", "'2023-07-01 12:00:00'",
            "SET timezone = 'UTC'; ALTER T ALTER at TYPE timestamptz;" if is_pg else
            "SET time_zone = '+00:00'; ALTER T MODIFY at timestamp NULL;")
    db.admin(change.format(zone))
    said = db.drover("rollback", "1", "--dry-run", "--json", *accept(db, "retyped-column", "zoned.at"), code=BLOCKED)
    preview = json.JSONDecoder().raw_decode(said)[0]
    assert zone in preview["not_restored"][0]["reason"] and zone in json.dumps(preview["differences"])
    db.admin(change.format("UTC" if is_pg else "+00:00"))
    assert len(comes_back(db, "zoned", "--convert-column", "at")) == 1
    db.admin(undo)
