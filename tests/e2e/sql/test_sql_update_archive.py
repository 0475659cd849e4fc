#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""Everything that reads the archive of an update: looking, exports, restores, imports, later operations, legal holds,
erased people, and a person's answer about a batch in doubt."""
import contextlib
import csv
import json
import os
import pathlib
import re
import shutil
import sys
from unittest import mock

import paths  # noqa: F401
from harness import (ALL, BLOCKED, DONE, DROVER, INPUT, KILLED, NOT_FOUND, REFUSED, STORE, Skipped, ask, case,
                     run_cases, run_drover, same, serving, start_over, wait_for)
from s3_client import s3_server, why_no_bucket
from secrecy import MARK, Vault, lose
from sql_site import Site, open_site

CENTS = "price = price * 100"


def job(site, table, where, *assignments):
    return ("sql", "update", "--url", site.url, "--table", table, "--where", where, "--allow-scan", "--allow-all",
            *(f"--set={one}" for one in assignments))


def update(site, *what, **expected):
    return site.drover(*job(site, *what), "--yes", "--batch-min", 4, "--batch-max", 4, **expected)


def purge(site, table, where):
    site.drover("sql", "purge", "--url", site.url, "--table", table, "--where", where, "--allow-scan", "--yes")


def output(site, *words, **expected):
    return run_drover(site.data, *words, **expected).stdout


def exported(site, operation=1):
    return [json.loads(line) for line in output(site, "archive", "export", operation).splitlines()]


def goods(site):
    site.fill("goods", "id int PRIMARY KEY, price int, label varchar(40), other int", "n, n, 'old', n", 12)
    return site.rows("goods")


def updated_ids(site):
    same(site.rows("goods", "price > id * 100"), [], "rows that were updated twice")
    return sorted(map(int, site.rows("goods", "price = id * 100", "id")))


# ---- looking and restoring ----

@case("sqlite", long=ALL)
def readers_give_before_and_after(site):
    goods(site)
    update(site, "goods", "id <= 9", CENTS, "label = NULL")
    changes = [{"id": n, "price": n, "label": "old", "price_after": n * 100, "label_after": None} for n in range(1, 10)]
    same(exported(site), changes)
    for words in ("archive", "show", 1), ("archive", "find", "--table", "goods"), ("restore", 1, "-n", "--sample=1"):
        shown = output(site, *words, "id=7")
        assert "price_after" in shown and "700" in shown, shown
    same(json.loads(output(site, "restore", 1, "id=7", "--dry-run", "--json"))["examples"],
         [{"key": '{"id":7}', "before": {"price": 700, "label": None}, "after": {"price": 7, "label": "old"}}])
    same(json.loads(output(site, "archive", "export", 1, "price_after=300")), changes[2])
    table = csv.DictReader(output(site, "archive", "export", 1, "--format", "csv").splitlines())
    same([int(row["price_after"]) // int(row["price"]) for row in table], [100] * 9)
    site.drover("archive", "export", 1, "--format", "parquet", "--output", site.folder + "-out")
    assert b"price_after" in next(pathlib.Path(site.folder + "-out").glob("*.parquet")).read_bytes()

    site.sql("DELETE FROM goods WHERE id = 9;" + output(site, "archive", "export", 1, "--format", "sql"))
    site.drover("restore", 1, "--into", "changes", "--yes")
    same(len(site.rows("changes", "price_after = price * 100")), 9)
    same(site.rows("updated_goods"), site.rows("changes"))
    site.sql("UPDATE goods SET label = 'theirs' WHERE id = 8;")
    site.drover("restore", 1, "--filter", '{"id": {"ge": 6}}', "--yes", code=BLOCKED)
    same(updated_ids(site), [1, 2, 3, 4, 5, 8])
    same(site.rows("goods", "id BETWEEN 6 AND 9", "label"), ["old", "old", "theirs"])
    site.drover("rollback", 1, "--yes", code=BLOCKED)
    same(updated_ids(site), [8])


@case("sqlite", long=ALL)
def an_encrypted_archive_hides_values_and_is_imported(site):
    site.sql("CREATE TABLE notes (id varchar(30) PRIMARY KEY, body varchar(60)); INSERT INTO notes VALUES " +
             ", ".join(f"('{MARK}{n}', '{MARK} x')" for n in range(40)) + ";")
    vault = Vault(DROVER, site.folder + "-vault")
    vault.journey(
        job(site, "notes", "body IS NOT NULL", "body = replace(body, 'x', 'xx')"),
        lambda: dict.fromkeys(site.rows("notes", "body LIKE '% x'")))
    vault.hides("restore", 1, "--yes", "--url", site.url)


@case("sqlite")
def literals_of_set_are_kept_like_those_of_where(site):
    site.fill("goods", "id int PRIMARY KEY, label text, password text", "n, 'a', 'b'", 3)
    before = site.rows("goods")
    for n, text in enumerate(("label='%s'", "label='password=%s'", "label='pg://u:%s@h'", "password='%s'")):
        vault = Vault(DROVER, f"{site.folder}-vault{n}")
        said = vault.run(*job(site, "goods", "NOT " + text % "in_where", text % "in_set"),
                         "--yes", "--log-level", "debug")
        files = [path.read_bytes() for path in vault.data.rglob("*") if path.is_file()]
        assert all(b"in_where" in data for data in [*files, said.stderr.encode()] if b"in_set" in data)
        vault.variables["DROVER_KEY_FILE"] = str(vault.key)
        vault.run("archive", "import", lose(vault.data))
        vault.run("rollback", 1, "--yes", "--url", site.url)
        same(site.rows("goods"), before)


@contextlib.contextmanager
def bucket(site, **more):
    if reason := why_no_bucket():
        raise Skipped(reason)
    with s3_server(site.folder + "-s3", "undo") as variables, \
            mock.patch.dict(os.environ, variables | {"DROVER_KEY_FILE": "none"} | more,
                            DROVER_ARCHIVE="s3://undo/drover"):
        yield


@case(long=("sqlite", "postgres"))
def another_machine_rolls_back_from_a_bucket(site):
    before = goods(site)
    with bucket(site):
        update(site, "goods", "id > 0", CENTS, fault="erase.archived@2=kill", code=KILLED)
        site.drover("run", 1)
        same([row["id"] for row in exported(site)], updated_ids(site))
        shutil.rmtree(site.data)
        site.drover("archive", "import")
        site.drover("archive", "verify", 1)
        site.drover("rollback", 1, "--yes", "--url", site.url)
    same(site.rows("goods"), before)


@case("sqlite", long=ALL)
def a_rollback_follows_changed_columns(site):
    goods(site)
    update(site, "goods", "id > 0", CENTS, "label = 'new'")
    site.sql({"postgres": "ALTER TABLE goods ALTER price TYPE numeric(12,2);", "sqlite": "",
              "mariadb": "ALTER TABLE goods MODIFY price decimal(12,2);"}[site.dialect] +
             "ALTER TABLE goods RENAME COLUMN price TO cost; ALTER TABLE goods DROP COLUMN label;"
             "ALTER TABLE goods DROP COLUMN other; ALTER TABLE goods ADD price_after int DEFAULT 5;")
    assert "label_after" not in site.drover("rollback", 1, "--yes", code=BLOCKED)
    same(site.rows("goods", "cost = id"), [])
    site.drover("rollback", 1, "--yes", "--rename-column", "price=cost", "--drop-column", "label",
                "--accept", "retyped-column:public.goods.price", "--accept", "retyped-column:drover.goods.price")
    same(len(site.rows("goods", "cost = id AND price_after = 5")), 12)


# ---- other operations ----

@case("sqlite", long=ALL)
def a_repeated_rollback_leaves_later_operations_alone(site):
    before = goods(site)
    purge(site, "goods", "id <= 2")
    site.drover("rollback", 1, "--yes")
    update(site, "goods", "id <= 6", CENTS)
    site.drover("rollback", 2, "--yes")
    update(site, "goods", "id <= 6", CENTS)
    for operation in 2, 1:
        site.drover("rollback", operation, "--yes", code=BLOCKED)
        same(updated_ids(site), [1, 2, 3, 4, 5, 6])
    purge(site, "goods", "id IN (5, 6)")
    site.drover("rollback", 3, "--yes", code=BLOCKED)
    same((updated_ids(site), site.rows("goods", "id IN (5, 6)")), ([], []))
    for operation in 4, 3:
        site.drover("rollback", operation, "--yes")
    same(site.rows("goods"), before)


@case("sqlite", long=ALL)
def held_rows_stay_even_if_the_hold_reads_the_set_column(site):
    goods(site)
    site.drover("legal-hold", "add", "dispute", "--url", site.url, "--table", "goods", "--where",
                "price IN (2, 7, 300)", "--note", "a dispute")
    update(site, "goods", "id <= 8", CENTS)
    same(updated_ids(site), [1, 3, 4, 5, 6, 8])
    same(site.items()["done"], 6)


# ---- erased people ----

PERSONAL = ("users", "orders", "visits", "letters", "invoices")


def people(site):
    """Each table has a `secret` of three people, and another way to its person. Returns the words of an erasure."""
    user = "FOREIGN KEY (user_id) REFERENCES users (id)"
    blob, literal = ("bytea", r"'\x00f%d'") if site.kind == "postgres" else ("varbinary(4)", "x'00f%d'")
    site.sql(f"""CREATE TABLE users (id int PRIMARY KEY, email varchar(40) UNIQUE, secret text);
        CREATE TABLE orders (id int PRIMARY KEY, user_id int, secret text, {user});
        CREATE TABLE visits (day date, id {blob}, visitor int, secret text, PRIMARY KEY (id, day));
        CREATE TABLE letters (id char(8) PRIMARY KEY, address varchar(40), secret text);
        CREATE TABLE invoices (id int PRIMARY KEY, user_id int, secret text, {user});
        CREATE TABLE tasks (id int PRIMARY KEY, user_id int, {user} ON DELETE SET NULL);""" + "".join(f"""
        INSERT INTO users VALUES ({n}, '{name}@x.org', '{name}'); INSERT INTO orders VALUES ({n + 10}, {n}, '{name}');
        INSERT INTO visits VALUES ('2024-01-01', {literal % n}, {n}, '{name}'); INSERT INTO tasks VALUES ({n}, {n});
        INSERT INTO letters VALUES ('é{n}', '{name}@x.org', '{name}');
        INSERT INTO invoices VALUES ({n + 20}, {n}, '{name}');""" for n, name in enumerate(("ann", "bob", "cy"), 1)))
    path = pathlib.Path(site.folder + "-map.json")
    links = {"shop": [{"owner": ["orders.user_id", "invoices.user_id", {"link": "visits.visitor", "to": "users.id"}]},
                      {"mention": "tasks.user_id"}]}
    places = {
        "users": {"store": "shop", "find": {"email": "email"},
                  "children": {"invoices": {"mask": {"user_id": None, "secret": None}}}},
        "letters": {"store": "shop", "find": {"address": "email"}, "mask": {"address": None, "secret": None}}}
    path.write_text(json.dumps({"version": 3, "identities": ["email"], "stores": {"shop": site.url}, "links": links,
                                "places": places}))
    path.chmod(0o600)
    return "subject", "erase", "--map", path, "email=ann@x.org", "--yes"


def secrets(site, operation):
    return sorted(row["secret"] for row in exported(site, operation))


@case("sqlite", long=ALL)
def erased_people_are_hidden_and_stay_away(site):
    """The updates write what the erasure's masks write, so only the record can keep the old values away."""
    for options in (), ("--irreversible",):
        start_over(site)
        erase = people(site)
        for table in PERSONAL:
            update(site, table, "secret IS NOT NULL", "secret = NULL")
        site.drover(*erase, *options)
        if not options:
            site.drover("subject", "finalize", len(PERSONAL) + 1, "--yes")
        for words in ("archive", "show", 4), ("archive", "find", "--table", "letters"), ("restore", 4, "--dry-run"):
            shown = output(site, *words, "--key", "é1", code=(DONE, NOT_FOUND)) + output(site, *words, "--key", "é2")
            same(re.findall(r"\b(ann|bob)\b", shown), ["bob"], words)
        site.drover("restore", 4, "id=é1", "--yes", code=(DONE, NOT_FOUND))  # a rewritten archive lacks the key
        site.drover("restore", 3, "--into", "copied", "--yes")
        same(site.rows("copied", columns="secret"), ["bob", "cy"])
        for operation, table in enumerate(PERSONAL, 1):
            same(secrets(site, operation), ["bob", "cy"], table)
            site.drover("rollback", operation, "--yes")
            same(site.rows(table, "secret IS NOT NULL", "secret"), ["bob", "cy"], table)
            same(output(site, "archive", "conflicts", operation), "", table)


@case("sqlite", long=ALL)
def rows_that_left_before_the_erasure_are_hidden_too(site):
    erase = people(site)
    for table in "orders", "letters":
        update(site, table, "secret IS NOT NULL", "secret = upper(secret)")
    purge(site, "letters", "id = 'é1'")
    site.sql("DELETE FROM orders WHERE id = 11; INSERT INTO letters VALUES ('é1', 'di@x.org', 'di'), ('9', NULL, 'x');")
    update(site, "letters", "id = 'é1'", "secret = upper(secret)")
    update(site, "letters", "id = '9'", "address = 'ann@x.org'", "secret = NULL")
    site.sql("DELETE FROM letters WHERE id = '9';")
    site.drover(*erase)
    same([secrets(site, operation) for operation in (1, 2, 4)], [["bob", "cy"], ["bob", "cy"], ["di"]])
    same(output(site, "archive", "export", 5, code=None), "")
    site.drover("rollback", 6, "--yes")
    same([secrets(site, operation) for operation in (2, 5)], [["ann", "bob", "cy"], ["x"]])


@case("sqlite", long=ALL)
def a_deleted_row_without_a_foreign_key_is_hidden_too(site):
    erase = people(site)
    site.sql("CREATE TABLE notes (id int PRIMARY KEY, user_id int, secret text);"
             " INSERT INTO notes VALUES (1, 1, 'ann'), (2, 2, 'bob');")
    subject_map = json.loads(erase[3].read_text())
    subject_map["places"]["notes"] = {"store": "shop", "find": {"user_id": "users.id"}}
    erase[3].write_text(json.dumps(subject_map))
    update(site, "notes", "secret IS NOT NULL", "secret = upper(secret)")
    site.sql("DELETE FROM notes WHERE id = 1;")
    site.drover(*erase)
    same(secrets(site, 1), ["bob"])


@case("sqlite", long=ALL)
def an_erasure_that_is_half_rolled_back_hides_only_older_archives(site):
    erase = people(site)
    update(site, "users", "secret IS NOT NULL", "secret = upper(secret)")
    site.drover(*erase)
    site.drover("rollback", 2, "--yes", fault="child.turned_back@2=kill", code=KILLED)
    site.drover("sql", "update", "--url", site.url, "--table", "users", "--where", "id < 3", "--set", "secret = 'x'",
                "--yes")
    site.drover("rollback", "last", "--yes")
    same(site.rows("users", columns="secret"), ["ANN", "BOB", "CY"])
    same(secrets(site, 1), ["bob", "cy"])


@case("sqlite", long=ALL)
def mentions_of_erased_people_are_cleared_on_both_sides(site):
    erase = people(site)
    update(site, "tasks", "id > 0", "user_id = user_id % 3 + 1")
    site.drover(*erase)
    same([(row["user_id"], row["user_id_after"]) for row in exported(site)], [(None, 2), (2, 3), (3, None)])
    site.drover("restore", 1, "--into", "copied", "--yes")
    same(site.rows("copied", "1 IN (user_id, user_id_after)"), [])
    site.drover("rollback", 1, "--yes")
    same(site.rows("tasks", "id < 3", "coalesce(user_id, 0)"), ["0", "2"])


@case("sqlite")
def a_real_column_may_have_the_name_of_a_new_value(site):
    erase = people(site)
    site.sql("ALTER TABLE letters ADD address_after text; INSERT INTO letters VALUES ('9', 'old', 'x', 'a');")
    update(site, "letters", "id = '9'", "address = 'ann@x.org'", "address_after = 'b'")
    row, = json.loads(output(site, "restore", 1, "--dry-run", "--json"))["examples"]
    same(row["before"], {"address": "ann@x.org", "address_after": "b"})
    assert "nothing is overwritten" not in site.drover("restore", 1, "--dry-run", "--verbose").lower()
    site.sql("DELETE FROM letters WHERE id = '9';")
    site.drover(*erase)
    same(output(site, "archive", "export", 1, code=None), "")


# ---- a batch in doubt ----

def hide_outcome(site, first):
    """The application changes the four rows of the interrupted batch."""
    site.sql(f"UPDATE goods SET label = 'theirs', price = -price WHERE id BETWEEN {first} AND {first + 3};")
    site.drover("run", 1, code=BLOCKED)
    listed = output(site, "quarantine", "list", "--json")
    words = re.search(r"archive show \d --after \S+ --limit \d+", listed)[0].split()
    same([int(row["key"]) for row in json.loads(output(site, *words, "--json"))["rows"]], list(range(first, first + 4)))


@case("sqlite", long=("mariadb", "mysql"))
def an_answer_settles_one_batch_only(site):
    goods(site)
    retry = ("quarantine", "retry", 1)
    update(site, "goods", "id > 0", CENTS, fault="erase.archived=kill", code=KILLED)
    site.drover(*retry, "--outcome", "committed", code=REFUSED)
    hide_outcome(site, 1)
    site.drover(*retry)
    site.drover("run", 1, code=BLOCKED)
    site.drover(*retry, "--outcome", "perhaps", code=INPUT)
    site.drover(*retry, 99, "--outcome", "committed", code=REFUSED)
    site.drover(*retry, "--outcome", "not-committed")
    site.drover(*retry, "--outcome", "committed", code=REFUSED)
    site.drover("run", 1, fault="erase.after@2=kill", code=KILLED)
    hide_outcome(site, 5)

    tokens = pathlib.Path(site.folder + "-tokens")
    tokens.write_text("operate:olga:operate-0123456789\nadmin:ada:admin-0123456789\n")
    tokens.chmod(0o600)
    with serving("--data", site.data, "--no-catalog", "--tokens", tokens) as daemon:
        wait_for("the daemon", lambda: ask(daemon.port, "GET", "/readyz")[0] == 200)
        run_drover(site.data, *retry, "--outcome", "committed", "--server", daemon.url, code=STORE,
                   variables={"DROVER_TOKEN": "operate-0123456789"})
        for role, status in ("operate", 403), ("admin", 202):
            same(ask(daemon.port, "POST", "/operations/1/retry", {"outcome": "committed"},
                     {"api-key": f"{role}-0123456789"})[0], status)
        wait_for("the rest", lambda: site.items()["done"] == 12)
    same(len(site.rows("goods", "abs(price) = id * 100")), 12)
    same([row["id"] for row in exported(site)], list(range(1, 13)))
    typed, over_http = (line for line in output(site, "audit", 1).splitlines() if "committed" in line)
    assert "not-committed" in typed and "ada" in over_http


@case("sqlite")
def an_answer_reaches_a_statement_of_a_file(site):
    goods(site)
    site.drover("sql", "run", "--url", site.url, "--yes", f"UPDATE goods SET {CENTS} WHERE id <= 4;"
                f" UPDATE goods SET {CENTS} WHERE id > 4", "--batch-min", 4, fault="erase.after=kill", code=KILLED)
    hide_outcome(site, 1)
    site.drover("quarantine", "retry", 1, "--outcome", "committed")
    site.drover("run", 1)
    same(len(site.rows("goods", "abs(price) = id * 100")), 12)


@case(long=("postgres",))
def shared_state_takes_an_answer(state):
    site = Site("sqlite", state.folder + "-shop")
    goods(site)
    with bucket(site, DROVER_STATE=state.url):
        update(site, "goods", "id > 0", CENTS, fault="erase.after@2=kill", code=KILLED)
        hide_outcome(site, 5)
        site.drover("quarantine", "retry", 1, "--outcome", "committed")
        site.drover("run", 1)
    same(len(site.rows("goods", "abs(price) = id * 100")), 12)


sys.exit(run_cases(open_site))
