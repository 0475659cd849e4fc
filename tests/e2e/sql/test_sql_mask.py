#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""drover sql mask on real databases: what is written, what is refused, kills, and what a rollback puts back."""
import json
import os
import pathlib
import re
import shutil
import sys
from unittest import mock

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, BLOCKED, INNODB, INPUT, KILLED, POOLS, REFUSED, SERVERS, USAGE, case, run_cases

USUAL = ("sqlite", "mariadb", "postgres")
TOKEN = "masked-[0-9b-df-hj-np-tv-xz]"
PEOPLE = ("email=hash:@example.invalid", "login=random", "name=text:O'Hara \\ é", "phone=null")


def cat(site, *parts):
    return f"concat({', '.join(parts)})" if site.dialect == "mariadb" else " || ".join(parts)


def people(site, table, rows=300):
    """Starts with a new data folder."""
    shutil.rmtree(site.data, ignore_errors=True)
    site.fill(table, "id int PRIMARY KEY, email varchar(60) NOT NULL, login varchar(20) NOT NULL UNIQUE,"
              " name varchar(30), phone varchar(20), score int",
              ", ".join(("n", cat(site, "'u'", "(n % 100)", "'@x.org'"), cat(site, "'login'", "n"),
                         "CASE WHEN n % 7 > 0 THEN " + cat(site, "'Zoë '", "n") + " END", cat(site, "'+49'", "n"),
                         "n")), rows)
    return site.rows(table)


def mask(site, table, where, masks, *options, **expected):
    return site.drover("sql", "mask", "--url", site.url, "--table", table, *(("--where", where) if where else ()),
                       *(word for one in masks for word in ("--mask", one)), "--allow-scan", "--yes",
                       "--batch-max", "130", "--target-ms", "30000", *options, **expected)


def is_nothing_due(site, table, where, masks, *options):
    return json.JSONDecoder().raw_decode(mask(site, table, where, masks, *options, "--json"))[0]["operation"] is None


def conflicts(site, operation=1):
    lines = pathlib.Path(site.data, "archive", f"op-{operation}", "conflicts.jsonl").read_text().splitlines()
    return {line["key"]["id"]: line["cause"] for line in map(json.loads, lines)}


@case(*USUAL, long=ALL)
def masks_repeats_and_rolls_back(site):
    whole = people(site, "users")
    site.sql("CREATE TABLE logins (id int PRIMARY KEY, user_id int, who text,"
             " FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE); INSERT INTO logins VALUES"
             " (1, 5, 'u5@x.org'), (2, 6, 'u6@x.org'), (3, 5, NULL);")
    logins, others = site.rows("logins"), site.rows("users", "id > 250")
    mask(site, "users", "id <= 250", PEOPLE)
    assert site.items()["done"] == 250 and site.rows("users", "id > 250") == others and site.rows("logins") == logins
    emails, names = site.rows("users", "id <= 250", "email"), site.rows("users", "id <= 250", "login")
    assert all(re.fullmatch(TOKEN + "{17}@example.invalid", one) for one in emails) and len(set(emails)) == 100
    assert all(re.fullmatch(TOKEN + "{13}", one) for one in names) and len(set(names)) == 250
    assert len(site.rows("users", "name LIKE 'O''Hara _ é' AND phone IS NULL AND score = id")) == 250 - 250 // 7
    assert len(site.rows("users", "name IS NULL")) == 300 // 7
    assert is_nothing_due(site, "users", "id <= 250", PEOPLE)
    assert is_nothing_due(site, "users", "id <= 250", ("email=random", "login=random"))

    # The listed column is masked too, and the hash is that of the other table.
    keys = pathlib.Path(site.data, "keys.txt")
    keys.write_text("5\n")
    listed = ("logins", None, ("user_id=null", "who=hash:@example.invalid"), "--keys-from", str(keys), "--keys-column",
              "user_id")
    mask(site, *listed)
    assert site.rows("logins", "user_id IS NULL AND who IS NOT NULL", "who") == site.rows("users", "id = 5", "email")
    assert site.rows("logins", "user_id IS NULL", "id") == ["1", "3"] and is_nothing_due(site, *listed)

    # Only the new value of a masked row is masked, and only that comes back.
    masked = site.rows("users")
    site.sql("UPDATE users SET phone = 'new' WHERE id = 9;")
    mask(site, "users", "id <= 250", PEOPLE)
    assert site.rows("users") == masked
    site.drover("rollback", "3", "--yes")
    assert len(site.rows("users", "phone = 'new' AND email LIKE 'masked-%'")) == 1
    site.sql("UPDATE users SET phone = NULL WHERE id = 9;")
    for operation in "211":
        site.drover("rollback", operation, "--yes")
    assert site.rows("users") == whole and site.rows("logins") == logins


@case("sqlite", "postgres", long=ALL)
def rollback_keeps_later_changes(site):
    people(site, "later", 20)
    mask(site, "later", "id <= 10", PEOPLE)
    site.sql("UPDATE later SET score = -1 WHERE id = 1; UPDATE later SET name = 'New' WHERE id = 2;"
             " DELETE FROM later WHERE id IN (3, 4); INSERT INTO later VALUES (4, 'other', 'other', 'Other', NULL, 0);"
             " INSERT INTO later VALUES (99, 'e', 'login5', NULL, NULL, 0);")
    site.drover("rollback", "1", "--yes", "--dry-run", code=BLOCKED)
    assert len(site.rows("later", "email LIKE 'masked-%'")) == 8
    for _ in range(2):
        site.drover("rollback", "1", "--yes", code=BLOCKED)
        assert conflicts(site) == {2: "mask_changed", 3: "gone", 4: "mask_changed", 5: "unique_taken"}
        assert site.rows("later", "email LIKE 'masked-%'", "id") == ["5"] and not site.rows("later", "id = 3")
        assert site.rows("later", "score = -1 AND phone = '+491' OR name = 'New' AND login = 'login2'", "id") == ["1",
                                                                                                                  "2"]
        assert site.rows("later", "id = 4 AND phone IS NULL AND login = 'other'")


@case("postgres", long=ALL)
def rollback_knows_the_token_of_another_row_in_every_batch(site):
    people(site, "copied")
    mask(site, "copied", "id <= 280", ["email=hash"])
    token = site.rows("copied", "id = 1", "email")[0]
    site.sql(f"UPDATE copied SET email = '{token}' WHERE id IN (10, 150, 270);")
    site.drover("rollback", "1", "--yes", code=BLOCKED)
    assert set(conflicts(site)) == {10, 150, 270} and len(site.rows("copied", f"email = '{token}'")) == 3


@case("mariadb", long=ALL)
def rollback_after_a_migration(site):
    people(site, "moved", 20)
    whole = site.rows("moved", columns="id, email, login, name")
    mask(site, "moved", "id <= 10", PEOPLE)
    site.sql("ALTER TABLE moved RENAME COLUMN email TO mail; ALTER TABLE moved DROP COLUMN phone;"
             " ALTER TABLE moved DROP COLUMN score; ALTER TABLE moved ADD COLUMN extra int;"
             + {"postgres": "ALTER TABLE moved ALTER login TYPE text;", "sqlite": "",
                "mariadb": "ALTER TABLE moved MODIFY login varchar(99) CHARACTER SET latin1;"}[site.dialect])
    assert "--rename-column" in site.drover("rollback", "1", "--yes", code=BLOCKED)
    site.drover("rollback", "1", "--yes", "--rename-column", "email=mail", "--drop-column", "phone")
    assert site.rows("moved", columns="id, mail, login, name") == whole


@case("postgres", long=ALL)
def kills_and_lost_replies(site):
    whole = people(site, "killed")
    store = "store.sqlite" if site.kind == "sqlite" else "store.sql"
    key = pathlib.Path(site.data + "-key")
    key.write_text("a secret of the test\n")
    hashes = set()
    second = f"{store}.erase.deleted@2" if site.kind == "sqlite" else "store.sql.take.deleted@1"
    for fault in ("erase.archived@2=kill", f"{store}.erase.deleted@1=kill", f"{second}=kill", "erase.after@2=kill",
                  f"{store}.erase.committed@2=error"):
        shutil.rmtree(site.data, ignore_errors=True)
        with mock.patch.dict(os.environ, DROVER_MASK_KEY_FILE=str(key)):
            mask(site, "killed", "id > 10", PEOPLE, fault=fault, code=KILLED if "kill" in fault else 0)
            site.drover("run", "1", "--yes")
        assert site.items()["done"] == 290, fault
        hashes.add(tuple(site.rows("killed", columns="id, email")))
        site.drover("rollback", "1", "--yes", fault="restore.after@2=kill", code=KILLED)  # without the key
        site.drover("rollback", "1", "--yes")
        assert site.rows("killed") == whole and site.items()["undone"] == 290, fault
    assert len(hashes) == 1
    shutil.rmtree(site.data)
    mask(site, "killed", "id > 10", PEOPLE, fault="erase.after@2=kill", code=KILLED)
    site.drover("rollback", "1", "--yes")
    assert site.rows("killed") == whole


@case("postgres", long=ALL)
def plan_refuses_what_does_not_fit(site):
    site.sql("CREATE TABLE strict1 (id int PRIMARY KEY, needed varchar(40) NOT NULL, single varchar(40) UNIQUE,"
             " tenant int, paired varchar(40), tiny varchar(12), amount int,"
             " checked varchar(50) CHECK (checked LIKE '%@%'),"
             " twice int GENERATED ALWAYS AS (amount * 2) STORED, code varchar(40) UNIQUE, UNIQUE (tenant, paired));"
             " CREATE TABLE strict2 (id int PRIMARY KEY, code varchar(40),"
             " FOREIGN KEY (code) REFERENCES strict1 (code));"
             " INSERT INTO strict1 (id, needed, checked) VALUES (1, 'a', 'a@b'), (2, 'b', 'b@c');")
    whole = site.rows("strict1")
    for one in ("needed=null", "single=text:x", "paired=text:x", "tiny=random", "tiny=text:thirteen long",
                "amount=hash",
                "amount=text:many", "checked=random", "twice=null", "id=text:0", "code=null"):
        assert one.split("=")[0] in mask(site, "strict1", "id = 1", (one,), "--dry-run", code=REFUSED), one
    assert "strict1" in mask(site, "strict2", "id = 1", ("code=random",), code=REFUSED)
    for wrong in ("absent=null", "needed", "needed=text", "needed=null:x", "needed=scramble"):
        mask(site, "strict1", "id = 1", (wrong,), code=INPUT if "absent" in wrong else USAGE)
    if site.dialect != "mariadb":
        site.sql("CREATE UNIQUE INDEX strict_lower ON strict1 (lower(needed));")
        assert "strict_lower" in mask(site, "strict1", "id = 1", ("needed=text:x",), code=REFUSED)
    assert site.rows("strict1") == whole
    mask(site, "strict1", "id = 1", ("checked=random:@example.invalid", "paired=text:x", "tenant=null"))
    assert site.rows("strict1", "checked LIKE 'masked-%'", "id") == ["1"]


@case("sqlite")
def plan_warns_of_texts_that_only_sqlite_takes(site):
    site.sql("CREATE TABLE loose1 (id integer PRIMARY KEY, code text UNIQUE); INSERT INTO loose1 VALUES (1, 'a');"
             " CREATE TABLE loose3 (id PRIMARY KEY); INSERT INTO loose3 VALUES (1);"
             " CREATE TABLE loose2 (id int PRIMARY KEY, owner int REFERENCES loose1, kind REFERENCES loose1 (code),"
             " plain int REFERENCES loose3 REFERENCES gone,"
             " orphan int REFERENCES gone, joined datetime, born DATE, is_active bool, untyped);"
             " INSERT INTO loose2 (id, owner, joined) VALUES (1, 5, '2020-01-01'), (2, 1, NULL);")

    def warned(*masks):
        plan = json.JSONDecoder().raw_decode(mask(site, "loose2", "id = 1", masks, "--dry-run", "--json"))[0]
        warnings = " ".join(one["message"] for one in plan["warnings"] if one["code"] != "items_stay")
        return [one for one in masks if re.search(rf"\b{one.split('=')[0]}\b", warnings)]

    bad = ["owner=text:9", "kind=text:b", "joined=text:erased", "born=text:", "is_active=text:erased",
           "plain=text:9"]
    assert warned(*bad, "orphan=text:1", "untyped=text:erased") == bad
    assert not warned("owner=text:1", "kind=text:a", "joined=text:1970-01-01 00:00:00+00", "born=text:0",
                      "is_active=text:0", "plain=text:1")
    assert "loose1" in mask(site, "loose2", "id = 1", ("owner=text:9",), "--quiet")
    assert site.rows("loose2", "owner = 9", "id") == ["1"]


@case(*USUAL, long=ALL)
def every_type_comes_back(site):
    shutil.rmtree(site.data, ignore_errors=True)
    columns = {"date": ("'2001-02-03'", "1900-01-01"), "decimal(8,2)": ("n + 0.25", "0"),
               "double precision": ("n / 3.0", "0"),
               "boolean": ("n > 0", "false"), "char(30)": ("'pad'", "x")}
    columns |= {"postgres": {"jsonb": ("jsonb_build_array(n)", "{}"), "json": ("json_build_array(n)", "{}"),
                             "timestamptz": ("now() + n * interval '1h'", "2000-01-01"), "bytea": ("int4send(n)", ""),
                             "int[]": ("ARRAY[n]", "{}"), "inet": ("'10.0.0.1'::inet + n", "0.0.0.0"),
                             "bit(3)": ("n::bit(3)", "000")},
                "mariadb": {"json": ("json_array(n)", "{}"), "enum('a','b','c')": ("1 + n % 2", "c"),
                            "blob": ("unhex(hex(250 + n))", "x"),
                            "varchar(30) CHARACTER SET latin1": ("concat('é', n)", "ü"), "bit(3)": ("n", None),
                            "float": ("n / 7", "0"),
                            "text CHARACTER SET utf16": ("concat('é', n)", "ü"),
                            "timestamp NULL": ("now() - INTERVAL n DAY", None)},
                "sqlite": {"blob": ("randomblob(4)", "x"), "": ("n", "1")}}[site.dialect]
    stamp = ", stamp " + ("timestamp NULL ON UPDATE CURRENT_TIMESTAMP" if site.kind in INNODB else "int")
    site.fill("typed", "a varchar(9), b int" + stamp + "".join(f", c{i} {kind}" for i, kind in enumerate(columns))
              + ", PRIMARY KEY (a, b)",
              "'k', n, " + ("'2001-01-01'" if site.kind in INNODB else "1")
              + "".join(f", {value}" for value, _ in columns.values()), 6)
    shown = "a, b, stamp" + "".join(f", hex(c{i})" if site.dialect != "postgres" else f", c{i}"
                                    for i in range(len(columns)))
    whole = site.rows("typed", columns=shown)
    texts = [f"c{i}=text:{text}" for i, (_, text) in enumerate(columns.values()) if text is not None]
    tokens = [f"c{i}=hash" for i, kind in enumerate(columns) if "char" in kind.lower()]
    zone = ("--where-timezone", "+05:00")
    for operation, masks in enumerate(([f"c{i}=null" for i in range(len(columns))], texts, tokens), 1):
        mask(site, "typed", "b < 6", masks, *zone)
        assert len(set(site.rows("typed", columns=shown)) - set(whole)) == 5 and is_nothing_due(site, "typed", "b < 6",
                                                                                                masks, *zone)
        site.drover("rollback", str(operation), "--yes")
        assert site.rows("typed", columns=shown) == whole, masks


@case("sqlite", "postgres", long=ALL)
def triggers_need_consent_and_cannot_undo_a_mask(site):
    whole = people(site, "guarded", 10)
    if site.kind in INNODB:
        site.admin("SET GLOBAL log_bin_trust_function_creators = 1;")
    site.sql({"sqlite": "CREATE TRIGGER keep AFTER UPDATE ON guarded"
              " BEGIN UPDATE guarded SET name = OLD.name WHERE id = NEW.id; END;",
              "mariadb": "CREATE TRIGGER keep BEFORE UPDATE ON guarded FOR EACH ROW SET NEW.name = OLD.name;",
              "postgres": "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql"
              " AS 'BEGIN NEW.name = OLD.name; RETURN NEW; END';"
              " CREATE TRIGGER keep BEFORE UPDATE ON guarded FOR EACH ROW EXECUTE FUNCTION keep();"}[site.dialect])
    assert "keep" in mask(site, "guarded", "id < 5", ("phone=null",), code=REFUSED)
    mask(site, "guarded", "id < 5", ("phone=null",), "--allow-triggers")
    site.drover("rollback", "1", "--yes")
    assert "name" in mask(site, "guarded", "id < 5", ("name=null", "phone=null"), "--allow-triggers", code=REFUSED)
    assert site.rows("guarded") == whole


@case("postgres", long=SERVERS)
def changed_row_is_read_again(site):
    people(site, "busy", 20)
    mask(site, "busy", "id <= 10", PEOPLE, fault="erase.archived=kill", code=KILLED)
    site.sql("UPDATE busy SET phone = 'newer' WHERE id = 2; UPDATE busy SET id = 99 WHERE id = 3;")
    whole = site.rows("busy")
    site.drover("run", "1", "--yes")
    assert site.items()["done"] == 9
    site.drover("rollback", "1", "--yes")
    assert site.rows("busy") == whole


@case("sqlite", "mariadb", long=ALL)
def table_without_a_key(site):
    """Rows have twins in several batches, and some look masked from the start."""
    site.fill("keyless", "account int, ip varchar(40), agent varchar(40), amount decimal(6,2)",
              "n % 3, CASE WHEN n % 5 > 0 THEN " + cat(site, "'ip'", "(n % 4)")
              + " END, CASE WHEN n % 5 > 0 THEN 'é' END,"
              " CASE WHEN n % 5 > 0 THEN 1.5 ELSE 0 END", 300)
    whole = site.rows("keyless")
    for masks, fault in ((("ip=null", "agent=null", "amount=text:0"), "erase.after=kill"),
                         (("ip=hash", "agent=random"), "erase.archived@2=kill")):
        shutil.rmtree(site.data, ignore_errors=True)
        mask(site, "keyless", "account < 2", masks, "--allow-no-key", fault=fault, code=KILLED)
        site.sql("INSERT INTO keyless VALUES (9, 'x', 'x', 0); DELETE FROM keyless WHERE account = 9;")
        site.drover("run", "1", "--yes")
        assert site.items()["done"] == 160 and site.rows("keyless", "ip LIKE 'ip%'", "account") == ["2"] * 80
        assert is_nothing_due(site, "keyless", "account < 2", masks, "--allow-no-key")
        site.drover("rollback", "1", "--yes", fault="restore.after=kill", code=KILLED)
        for _ in range(2):
            site.drover("rollback", "1", "--yes")
            assert site.rows("keyless") == whole
    mask(site, "keyless", "account = 0", ("ip=null",), "--allow-no-key")
    site.sql("UPDATE keyless SET amount = 7 WHERE account = 0;")
    changed = site.rows("keyless")
    site.drover("rollback", "2", "--yes", code=BLOCKED)
    assert site.rows("keyless") == changed and json.loads(site.drover("--json", "status",
                                                                      "2"))["items"]["conflicts"] == 80


@case("postgres", long=(*ALL, *POOLS))
def odd_names_and_partitions(site):
    shutil.rmtree(site.data, ignore_errors=True)
    name = "e-mail ?'%s é"
    table, column = (f"`{one}`" if site.dialect == "mariadb" else f'"{one}"' for one in ("Odd one", name))
    parts = {"sqlite": "", "mariadb": " PARTITION BY HASH (id) PARTITIONS 2", "postgres": f" PARTITION BY RANGE (id);"
             f" CREATE TABLE low PARTITION OF {table} FOR VALUES FROM (0) TO (2);"
             f" CREATE TABLE high PARTITION OF {table} DEFAULT"}
    site.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, {column} varchar(50)){parts[site.dialect]};"
             f" INSERT INTO {table} VALUES (1, ''), (2, 'it''s ?'), (3, 'masked-singerfanatic@x.org'), (4, 'stays');")
    whole = site.rows(table)
    mask(site, "Odd one", "id < 4", (name + "=hash:'?%s",))
    assert len([one for one in site.rows(table, columns=column) if re.fullmatch(TOKEN + "{17}'[?]%s", one)]) == 3
    site.drover("rollback", "1", "--yes")
    assert site.rows(table) == whole


@case("postgres", long=SERVERS)
def login_needs_only_the_masked_columns(site):
    whole = people(site, "granted", 10)
    login = "masker" if site.dialect == "postgres" else "'masker'@'127.0.0.1'"
    site.admin(f"CREATE USER {login} " + ("PASSWORD" if site.dialect == "postgres" else "IDENTIFIED BY") + " 'secret';"
               f" GRANT SELECT, TRIGGER, UPDATE (phone) ON granted TO {login};")
    with mock.patch.object(site, "url", re.sub("//[^@]*@", "//masker:secret@", site.url)):
        assert "UPDATE" in mask(site, "granted", "id < 5", ("name=null",), code=REFUSED)
        mask(site, "granted", "id < 5", ("phone=null",))
    assert len(site.rows("granted", "phone IS NULL")) == 4
    site.drover("rollback", "1", "--yes")
    assert site.rows("granted") == whole


@case("sqlite", "postgres", long=ALL)
def held_rows_are_not_masked(site):
    people(site, "held", 10)
    site.drover("legal-hold", "add", "case", "--url", site.url, "--table", "held", "--where", "score = 2", "--note",
                "court")
    mask(site, "held", "id < 5", PEOPLE)
    assert site.rows("held", "phone IS NULL", "id") == ["1", "3", "4"] and is_nothing_due(site, "held", "id < 5",
                                                                                          PEOPLE)


@case("sqlite")
def spellings_of_yaml(site):
    people(site, "spelled", 10)
    job = pathlib.Path(site.data + ".yaml")
    job.write_text(f"kind: sql.mask\nstore: {site.url}\ntable: spelled\nwhere: id = 1\nmask:\n  phone:\n"
                   "  score: 'null'\n  name: {text: 010}\n  login: {random: true}\n  email: {hash: '@x.invalid'}\n")
    site.drover("run", str(job), "--yes")
    row, = site.rows("spelled", "phone IS NULL AND score IS NULL", "name || login || email")
    assert re.fullmatch(f"010{TOKEN}{{13}}{TOKEN}{{17}}@x.invalid", row)


@case("sqlite", long=ALL)
def archive_and_irreversible(site):
    people(site, "shown", 10)
    first = site.rows("shown", "id <= 2")
    mask(site, "shown", "id <= 5", PEOPLE)
    assert "login2" in site.drover("archive", "show", "1", "--key", "2")
    site.drover("restore", "1", "--filter", '{"id": {"le": 2}}', "--into", "shown_copy", "--yes")
    site.drover("restore", "1", "--key", "2", "--yes")
    assert site.rows("shown_copy") == first and site.rows("shown", "login LIKE 'masked-%'", "id") == ["1", "3", "4",
                                                                                                      "5"]
    mask(site, "shown", "id > 5", PEOPLE, "--irreversible")
    assert len(site.rows("shown", "login LIKE 'masked-%'")) == 9
    assert not any(b"login7" in path.read_bytes() for path in pathlib.Path(site.data).rglob("*") if path.is_file())


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
