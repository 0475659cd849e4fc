#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A final erasure leaves no trace in drover's files, and no older archive brings the person back."""
import contextlib
import json
import os
import shutil
import sys

import paths  # noqa: F401
from sql_site import Site
import daemons_site
import redis_site
from erasure_shop import ANN, QUOTED_ANN, SHOP, Shop, forum, ids, later, numbers, open_site, part_with, places
from lost_folder import lose
from secrecy import MARK, Vault, unpacked
import snapshot
from s3_client import why_no_bucket
from harness import (BLOCKED, DROVER, INPUT, IS_LONG, KILLED, NOT_FOUND, REFUSED, UNHEALTHY, case, cases, run_cases,
                     run_drover, until)


@case("sqlite")
def a_lost_erasure_blocks_archives_until_a_person_confirms_the_recovery(site):
    shop = Shop(site)
    shop.purge("letters", "year < 2020")
    queue = shop.vault.data / "queue.db"
    backup = queue.read_bytes()
    shop.erase()
    queue.write_bytes(backup)
    for command in "rollback", "restore":
        shop.json(command, 1, "--yes", code=REFUSED)
    shop.json("archive", "show", 1, code=REFUSED)
    for _ in 1, 2:
        assert '"lost_erasures": 1' in json.dumps(shop.json("health", code=UNHEALTHY))
    assert "restored_state" in json.dumps(shop.json("health", "--recover")["needs_a_person"])
    shop.json("rollback", 1, "--yes", code=REFUSED)
    shop.json("health", "--recover", "--yes")
    assert shop.json("health")["checks"]["restored_state"]["count"] == 0
    shop.json("rollback", 1, "--yes")


# ---- no trace ----

@case("sqlite")
def an_erasure_leaves_no_trace_at_any_stage_of_its_life(site):
    for has_key in False, True:
        shop = Shop(site, has_key)
        options = ("--idempotency-key", f"erase-{ANN}", "--archive-days", 3)

        # Done: it is found by the person's address, but no file has that address.
        op = shop.erase(*options)
        assert not shop.marked() and not shop.vault.leaks(), shop.vault.leaks()
        assert shop.states() == shop.states(f"email={ANN.upper()}") == ["done"]
        assert shop.states("email=bob@example.com") == []
        assert ('"open"' in (shop.vault.data / f"archive/op-{op}/key").read_text()) != has_key

        # Before its time, the archives stay.
        for number in op, op + 1:
            shop.json("archive", "expire", number, "--yes", code=REFUSED)
        shop.json("subject", "finalize", op, code=REFUSED)  # not confirmed
        assert shop.json("subject", "finalize", "--due", **later(2)) == {"erasures": []}

        # Due: the health check warns, and either kind of clean-up makes it final.
        assert "unfinalized_erasures" in {one["type"] for one in shop.json("health", **later(4))["warnings"]}
        shop.json(*(("cleanup",) if has_key else ("archive", "expire", "--due")), **later(4))
        assert shop.states(f"email={ANN}") == ["final"]
        assert not list(shop.vault.data.glob("archive/*")) and not shop.vault.leaks()

        # Final: it can be neither undone nor repeated.
        for number in op, op + 1:
            shop.json("rollback", number, "--yes", code=REFUSED)
        assert shop.erase(*options, **later(4)) == op
        assert shop.events() == [("erasure_done", op), ("erasure_final", op)]

        # Its record outlasts the operation.
        shop.json("cleanup", **later(100))
        assert shop.json("status") == [] and shop.states(f"email={ANN}") == ["final"]


@case("sqlite")
def totals_by_table_outlast_the_key(site):
    shop = Shop(site)
    op = shop.erase()

    def totals():
        text = run_drover(shop.vault.data, "status", "--since", "1d").stdout
        return sorted(line.split()[:2] for line in text[text.index("TABLE"):].splitlines())

    before = totals()
    shop.json("subject", "finalize", op, "--yes")
    assert totals() == before and len(before) > 3, before


@case("sqlite")
def a_blocked_rollback_keeps_its_list_secret_and_its_key(site):
    shop = Shop(site)
    op = shop.erase()
    shop.db.sql("DROP TABLE letters; CREATE TABLE letters (email TEXT PRIMARY KEY, year INT CHECK (year > 2020));")
    assert shop.json("rollback", op, "--yes", code=BLOCKED)["items"]["misfits"] == 1
    assert not shop.vault.leaks(), shop.vault.leaks()
    assert shop.states() == ["open"]
    shop.json("subject", "finalize", op, "--yes", code=REFUSED)


@case("sqlite")
def a_finalization_that_was_killed_is_finished_by_the_next(site):
    shop = Shop(site)
    op = shop.erase()
    for fault in "erasure.closing", "erasure.key_destroyed@2", "erasure.removed":
        shop.vault.run("subject", "finalize", op, "--yes", fault=f"{fault}=kill", code=KILLED)
        assert shop.states() == ["done"]
        shop.json("rollback", op, "--yes", code=REFUSED)
    assert [one["state"] for one in shop.json("subject", "finalize", "--due")["erasures"]] == ["final"]
    assert not list(shop.vault.data.glob("archive/*")) and not shop.marked()
    shop.json("subject", "finalize", op)
    shop.json("subject", "finalize", op + 1, code=NOT_FOUND)


def interrupt_erasure(shop, who, *options):
    shop.vault.run("subject", "erase", "--map", shop.map, f"email={who}", "--yes", *options,
                   fault="child.stored@2=kill", code=KILLED)


@case("sqlite")
def an_unfinished_erasure_does_not_become_final(site):
    shop = Shop(site)
    interrupt_erasure(shop, ANN, "--archive-days", 1)
    shop.json("subject", "finalize", 1, "--yes", code=REFUSED)
    shop.json("archive", "expire", "--due", **later(40))
    late, = shop.json("subject", "list", **later(40))["erasures"]
    assert late["state"] == "open" and late["overdue"] and late["waits_because"]
    assert "overdue_erasures" in {one["type"] for one in shop.json("health", code=UNHEALTHY, **later(40))["issues"]}


@case("sqlite")
def a_held_erasure_does_not_become_final(site):
    shop = Shop(site)
    before = shop.contents()
    interrupt_erasure(shop, ANN, "--archive-days", 1)
    shop.json("archive", "expire", "--due", **later(40))  # must not cost the rollback below anything
    shop.json("run", 1)
    shop.json("legal-hold", "add", "case", "--url", shop.db.url, "--table", "users", "--where", "id > 0",
              "--note", "court")
    assert shop.json("subject", "finalize", "--due", **later(3)) == {"erasures": []}
    shop.json("subject", "finalize", 1, "--yes", code=REFUSED)
    assert "case" in shop.json("subject", "list")["erasures"][0]["waits_because"]
    shop.json("rollback", 1, "--yes")
    assert shop.contents() == before and shop.states() == ["rolled back"]


@case("sqlite")
def earlier_attempts_go_with_the_erasure_that_becomes_final(site):
    shop = Shop(site)
    shop.purge("items", "id = 5")
    undone = shop.erase()
    shop.json("rollback", undone, "--yes")
    stopped = []
    for who in "bob@example.com", ANN:
        interrupt_erasure(shop, who)
        stopped.append(shop.json("subject", "list")["erasures"][0]["operation"])
        shop.json("stop", stopped[-1])
    op = shop.erase()
    shop.json("subject", "finalize", op, "--yes")
    assert shop.states() == ["final", "given up", "open", "rolled back"]
    shop.json("archive", "expire", stopped[0], "--yes")
    assert shop.states()[2] == "given up" and [path.name for path in shop.vault.data.glob("archive/*")] == ["op-1"]
    assert shop.replay()["nothing_due"]
    certificate = shop.certificate(op)
    assert certificate["final_on"] < certificate["due_on"]
    assert certificate["older_archives"] > 0 and certificate["older_archives_until"] > certificate["final_on"]


@case("sqlite")
def an_older_job_forgets_the_name_with_its_archive(site):
    shop = Shop(site)
    old = shop.purge("letters", f"email IN ('{QUOTED_ANN}', 'bob@example.com')", "--note", f"for {ANN}")
    family = shop.purge("orders", f"user_id IN (SELECT id FROM users WHERE email = '{QUOTED_ANN}')", "--with-children")
    shop.erase_finally()
    assert shop.json("rollback", old, "--yes")["items"]["left_out"] == 1
    shop.json("rollback", family, "--yes", code=REFUSED)  # it had nobody else, so it is gone
    (shop.vault.data / "log").unlink()
    assert shop.vault.leaks()
    shop.vault.run("archive", "expire", old, "--yes")
    assert not shop.vault.leaks(), shop.vault.leaks()
    assert shop.json("status", old)["selection"]["where"] == "email IN ([hidden], [hidden])"


# ---- older archives ----

def gap_codes(answer):
    return {gap["code"] for gap in answer["gaps"]}


@case("sqlite")
def older_archives_do_not_bring_the_person_back(site):
    shop = Shop(site)
    expected = [row for row in shop.contents() if MARK not in row]
    items = shop.purge("items", "order_id IN (1, 3)")
    orders = shop.purge("orders", "year < 2020", "--with-children")
    masked = shop.json("sql", "mask", "--url", shop.db.url, "--table", "invoices", "--where", "id > 0", "--allow-scan",
                       "--allow-all", "--mask", "name=text:old", "--yes")["id"]
    letters = shop.purge("letters", "year < 2020")
    shop.erase_finally()

    # No command that reads an archive shows her.
    for name in items, shop.vault.data / f"archive/op-{items}", masked, letters:
        shown = shop.json("archive", "show", name)
        assert len(shown["rows"]) == 1 and MARK not in json.dumps(shown) and gap_codes(shown) == {"erased"}, shown
        assert MARK not in shop.vault.run("archive", "export", name, "--format", "jsonl").stdout
    for path in (), (shop.vault.data,):
        found = shop.json("archive", "find", *path, "--table", "items", "--key", 1)
        assert found["found"] == [] and not gap_codes(found)  # no longer even in its bytes

    # A restore leaves her out, and so does its plan.
    job = shop.vault.folder / "job.json"
    job.write_text(json.dumps({"kind": "archive.restore", "operation": items}))
    assert len(shop.json("plan", job, "--sample", 5)["sample"]["rows"]) == 1
    shop.json("restore", items, "--key", 1, "--yes", code=NOT_FOUND)

    # So does each rollback, also a repeated one.
    assert shop.json("rollback", orders, "--dry-run")["items"]["left_out"] == 1
    for op, left_out in (letters, 1), (masked, 1), (orders, 1), (items, 2), (items, 2):
        counts = shop.json("rollback", op, "--yes")["items"]
        assert [counts[name] for name in ("undone", "left_out", "damaged", "conflicts")] == [1, left_out, 0, 0], counts
    assert [row for row in shop.contents() if not row.startswith("invoices 1")] == expected and not shop.marked()


@case("sqlite")
def a_repeated_rollback_undoes_neither_an_erasure_nor_a_later_purge(site):
    shop = Shop(site)
    letters = shop.purge("letters", "year < 2020")
    shop.json("rollback", letters, "--yes")

    # Even --undo-later does not undo an erasure.
    erasure = shop.erase()
    erased = shop.contents()
    shop.json("rollback", letters, "--yes", "--undo-later")
    assert shop.contents() == erased

    # The erasure's own rollback undoes a later purge only with that option.
    shop.json("rollback", erasure, "--yes")
    marked = shop.marked()
    shop.purge("letters", "year > 0")
    purged = shop.contents()
    assert shop.json("rollback", erasure, "--yes", code=BLOCKED)["items"]["conflicts"] > 0 and shop.contents() == purged
    assert shop.marked() != marked
    assert shop.json("rollback", erasure, "--undo-later", "--dry-run")["items"]["conflicts"] == 0
    shop.json("rollback", erasure, "--undo-later", "--yes")
    assert shop.marked() == marked


@case("sqlite")
def a_person_who_is_only_in_archives_stays_there(site):
    shop = Shop(site)
    before = shop.contents()
    family = shop.purge("users", "id > 0", "--with-children")
    op = shop.erase()
    counts = shop.json("rollback", family, "--yes")["items"]
    assert (counts["undone"], counts["left_out"]) == (5, 6)
    assert shop.db.rows("users", columns="id") == ["70"]
    shop.json("rollback", op, "--yes")
    counts = shop.json("rollback", family, "--yes")["items"]
    assert (counts["undone"], counts["left_out"]) == (11, 0) and shop.contents() == before


@case("sqlite")
def find_creates_no_data_folder(site):
    shop = Shop(site)
    shutil.rmtree(shop.vault.data)
    assert shop.json("subject", "find", "--map", shop.map, f"email={ANN}")["found"] == 1
    assert not shop.vault.data.exists()


@case("sqlite")
def find_and_export_use_archives_as_the_plan_does(site):
    shop = Shop(site)
    words = ("--map", shop.map, f"email={ANN}")
    shop.purge("users", "id = 7", "--with-children")
    for answer in (shop.json("subject", "erase", *words, "--dry-run")["layout"], shop.json("subject", "find", *words),
                   shop.json("subject", "export", *words)):
        assert {one["place"] for one in answer["places"] if one["count"]} == {"invoices", "letters"}


@case("sqlite")
def a_person_whom_no_store_has_is_recorded_too(site):
    shop = Shop(site)
    letters = shop.purge("letters", "year < 2020")
    family = shop.purge("users", "id > 0", "--with-children")
    shop.erase()
    assert shop.states(f"email={ANN}") == ["done"]
    assert [shop.json("rollback", op, "--yes")["items"]["left_out"] for op in (family, letters)] == [6, 1]


@case("sqlite")
def the_same_address_in_another_database_or_a_newer_row_comes_back(site):
    shop, other = Shop(site), Shop(site)
    other.vault = shop.vault
    elsewhere = other.purge("users", "id > 0", "--with-children")
    shop.erase()
    shop.db.sql(f"INSERT INTO users VALUES (7, '{QUOTED_ANN}', 'new customer');")
    newer = shop.purge("users", "id = 7", "--with-children")
    for op, rows in (elsewhere, 11), (newer, 1):
        counts = shop.json("rollback", op, "--yes")["items"]
        assert (counts["undone"], counts["left_out"]) == (rows, 0)


@case("sqlite")
def the_parts_of_two_keys_are_not_mixed(site):
    shop = Shop(site, find=lambda url: {"users": places(url)["users"]}, sql="""
        CREATE TABLE users (tenant INT, id INT, email TEXT, PRIMARY KEY (tenant, id));
        CREATE TABLE notes (id INTEGER PRIMARY KEY, tenant INT, user_id INT,
                            FOREIGN KEY (tenant, user_id) REFERENCES users (tenant, id));
        INSERT INTO users VALUES (1, 1, 'a@x'), (2, 2, 'b@x'), (1, 2, 'c@x'), (2, 1, 'd@x');
        INSERT INTO notes SELECT rowid, tenant, id FROM users;""")
    notes = shop.purge("notes", "id > 0")
    shop.erase(who="a@x")
    shop.erase(who="b@x")
    shop.json("rollback", notes, "--yes")
    assert shop.db.rows("notes", columns="id") == ["3", "4"]


@case("sqlite")
def archives_of_the_last_release_do_not_bring_the_person_back(site):
    for name, table, key in ("rows", "log", 1), ("family", "users", 1):
        vault = Vault(DROVER, f"{site.folder}-{next(numbers)}", has_key=False)
        vault.data = vault.folder / "drover-data"
        snapshot.unpack(f"0.2.0/sqlite-{name}-finished", vault.folder, [])
        db = Site("sqlite", str(vault.folder / "app.db"))
        (vault.data / "subject-map.json").write_text(json.dumps(
            {"version": 3, "identities": ["id"], "places": {table: {"store": db.url, "find": {"id": "id"}}}}))
        with contextlib.chdir(vault.folder):
            vault.run("subject", "erase", f"id={key}", "--yes")
            counts = vault.json("rollback", 1, "--yes")["items"]
        assert counts["left_out"] > 0 and counts["undone"] + counts["left_out"] == counts["done"], counts
        assert counts["undone"] > 0 and not db.rows(table, f"id = {key}")


@case("sqlite")
def a_history_table_keeps_what_is_left_out(site):
    shop = Shop(site)
    shop.db.sql("CREATE TABLE history (id INTEGER PRIMARY KEY, order_id INT, what VARCHAR(80));")
    items = shop.purge("items", "id > 0", "--dest", shop.db.url, "--into", "history")
    shop.erase()
    shop.json("rollback", items, "--yes")
    assert shop.db.rows("items", columns="id") == ["4", "5"]
    assert shop.db.rows("history", columns="id") == ["1", "2", "3"]


@case("sqlite")
def redis_keys_stay_away_and_are_replayed(site):
    with contextlib.closing(redis_site.Site(DROVER, "redis-server", os.path.dirname(site.folder))) as servers:
        redis = servers.server()
        shop = Shop(site, find=lambda url: {**places(url), "cache": {
            "store": redis.url, "keys": ["mail:{email}"], "patterns": ["session:{users.id}:*"]}})
        hers = [f"mail:{ANN}", "session:7:a", "session:7:b"]
        others = [b"mail:bob@example.com", b"session:70:a"]
        redis.many(("SET", key, "x") for key in [hers[1], *others])
        old = shop.json("redis", "purge", "--url", redis.url, "--match", "session:*", "--yes")["id"]
        redis.many(("SET", key, MARK) for key in hers)
        op = shop.erase()
        assert not shop.vault.leaks(), shop.vault.leaks()
        shop.json("subject", "finalize", op, "--yes")
        assert shop.json("rollback", old, "--yes")["items"]["left_out"] == 1
        assert sorted(redis.client.keys()) == others
        redis.many(("SET", key, MARK) for key in hers)  # only this store is restored
        shop.replay("--since", "2020-01-01")
        assert sorted(redis.client.keys()) == others and not shop.vault.leaks()


# ---- other people in older archives ----

@case("sqlite")
def a_shared_value_withholds_nothing(site):
    for purged in None, "id = 1", "id = 2", "id > 0":
        shop = forum(site)
        older = [shop.purge(table, "id > 0") for table in ("files", "carts", "calls")]
        if purged:
            users = shop.purge("users", purged, "--with-children")
        shop.erase_finally(who="ann@x")
        assert ids(shop, "thumbs") == [1], purged
        assert [shop.json("rollback", op, "--yes")["items"]["undone"] for op in older] == [1, 1, 1], purged
        if purged in ("id = 2", "id > 0"):
            shop.json("rollback", users, "--yes")
        assert ids(shop, "users") == [2], purged


@case("sqlite")
def a_row_with_another_owner_comes_back_or_is_listed(site):
    for shared, back, readable in (None, [], 1), ("keep", [1], 1), ("erase", [], 0):
        shop = forum(site, """INSERT INTO posts VALUES (1, 1, NULL, 'a'), (2, 2, NULL, 'b');
            INSERT INTO comments VALUES (1, 1, 2, 'by Bob'), (2, 2, 1, 'by Ann');
            INSERT INTO messages VALUES (1, 1, 2, 'to Bob'), (2, 1, 1, 'to herself');
            INSERT INTO orders VALUES (1, 2, 'ann@x'), (2, NULL, 'ann@x'), (3, 1, 'bob@x');
            INSERT INTO parcels VALUES (1, 1), (2, 2), (3, 3);""", messages={"shared": shared} if shared else {})
        comments, messages, orders = (shop.purge(table, "id > 0") for table in ("comments", "messages", "orders"))
        shop.erase_finally(who="ann@x")
        for op in comments, messages, orders:
            shop.json("rollback", op, "--yes")
        assert [ids(shop, table) for table in ("parcels", "orders", "messages", "comments")] == [[1], [1], back, []]
        assert [len(shop.json("archive", "show", op)["rows"]) for op in (comments, messages)] == [1, readable]
        assert "comments 1" in shop.vault.run("report", comments).stdout
    shop.json("restore", comments, "--into", "saved", "--yes")
    assert ids(shop, "saved") == [1]


@case("sqlite")
def a_child_with_another_owner_is_listed_when_its_parent_is_left_out(site):
    shop = forum(site, "INSERT INTO posts VALUES (1, 1, NULL, 'a'); INSERT INTO comments VALUES (1, 1, 2, 'by Bob');")
    posts = shop.purge("posts", "id > 0", "--with-children")
    shop.erase_finally(who="ann@x")
    assert shop.json("rollback", posts, "--yes")["items"]["left_out"] == 2
    assert "comments 1" in shop.vault.run("report", posts).stdout
    assert len(shop.json("archive", "show", posts, "--table", "comments")["rows"]) == 1


@case("sqlite")
def totals_do_not_count_rows_that_were_left_out_as_put_back(site):
    shop = forum(site, "INSERT INTO posts VALUES (1, 1, NULL, 'a'); INSERT INTO comments VALUES (1, 1, 1, 'b');")
    posts = shop.purge("posts", "id > 0", "--with-children")
    shop.erase(who="ann@x")
    assert shop.json("rollback", posts, "--yes")["items"]["undone"] == 0
    text = run_drover(shop.vault.data, "status", "--since", "1d").stdout
    lines = [line.split() for line in text[text.index("TABLE"):].splitlines()[1:]]
    assert {line[0]: line[3] for line in lines} == {"main.users": "0", "main.posts": "0", "main.comments": "0"}, text


@case("sqlite")
def an_export_does_not_follow_the_archived_row_of_another(site):
    shop = forum(site, """INSERT INTO orders VALUES (1, 2, 'ann@x'), (2, 1, 'ann@x');
        INSERT INTO parcels VALUES (1, 1), (2, 2);""", orders={"shared": "erase"})
    shop.purge("orders", "id > 0")
    report = shop.json("subject", "export", "--map", shop.map, "email=ann@x")
    assert [item["id"] for one in report["places"] if one["place"] == "parcels" for item in one["items"]] == [2]


@case("sqlite")
def a_final_erasure_leaves_the_undo_of_another(site):
    shop = forum(site, "INSERT INTO orders VALUES (1, 2, 'ann@x'); INSERT INTO parcels VALUES (1, 1);")
    bob = shop.erase(who="bob@x")
    shop.erase_finally(who="ann@x")
    shop.json("rollback", bob, "--yes")
    assert [ids(shop, table) for table in ("users", "orders", "parcels")] == [[2], [1], [1]]


@case("sqlite")
def what_is_shared_with_an_erased_person_stays_while_she_can_come_back(site):
    for is_final in False, True:
        shop = forum(site, "INSERT INTO messages VALUES (1, 1, 2, 'to Bob'), (2, 2, 9, 'to nobody');",
                     messages={"shared": "keep"})
        ann = shop.erase(who="ann@x")
        if is_final:
            shop.json("subject", "finalize", ann, "--yes")
        shop.erase_finally(who="bob@x")
        if not is_final:
            shop.json("rollback", ann, "--yes")
        for table in "users", "messages", "files", "thumbs", "calls":
            assert ids(shop, table) == ([] if is_final else [1]), table


@case("sqlite")
def the_undo_of_a_mask_brings_no_mention_back(site):
    shop = forum(site, "INSERT INTO posts VALUES (1, 2, 1, 'a'), (2, 2, 2, 'b');")
    masked = shop.json("sql", "mask", "--url", shop.db.url, "--table", "posts", "--where", "id > 0", "--allow-scan",
                       "--allow-all", "--mask", "edited_by=null", "--mask", "body=null", "--yes")["id"]
    shop.erase(who="ann@x")
    shop.json("rollback", masked, "--yes")
    assert shop.db.rows("posts", columns="body || coalesce(edited_by, '')") == ["a", "b2"]


@case("sqlite")
def a_search_for_a_value_does_not_find_a_cleared_mention(site):
    shop = forum(site, "INSERT INTO posts VALUES (5, 2, 1, 'a');")
    shop.purge("posts", "id > 0")

    def count_found(value):
        return len(shop.json("archive", "find", "--table", "posts", "--value", value)["found"])
    assert (count_found(1), count_found(2)) == (1, 1)
    shop.erase_finally(who="ann@x")
    assert (count_found(1), count_found(2)) == (0, 1)


# ---- after a restore ----

@case("sqlite")
def a_restored_person_of_a_list_is_no_longer_erased(site):
    shop = Shop(site)
    backup = shutil.copy(shop.db.folder, shop.vault.folder / "backup.db")
    items = shop.purge("items", "id IN (1, 4)")
    op = shop.erase("email=bob@example.com")
    users = part_with(shop, "users", 70)
    shop.json("restore", users, "--table", "users", "--key", 7, "--into", "copy", "--yes")
    shop.json("restore", part_with(shop, "letters", ANN), "--key", ANN, "--yes")
    shop.json("restore", users, "--table", "users", "--key", 70, "--yes")
    facts = shop.certificate(op)
    assert not facts["verified"] and len(facts["restores"]) == 3 and MARK not in json.dumps(facts)
    assert (shop.states(f"email={ANN}"), shop.states("email=bob@example.com")) == (["done"], [])
    shop.json("subject", "finalize", op, "--yes")
    shop.json("rollback", items, "--yes")
    assert ids(shop, "items") == [4, 5]
    shutil.copy(backup, shop.db.folder)
    bobs = {row for row in shop.contents() if MARK not in row}
    shop.replay("--since", "2020-01-01")
    assert not shop.marked() and bobs <= set(shop.contents())


@case("sqlite")
def a_replay_spares_what_the_kept_rows_of_a_restored_person_lead_to(site):
    shop = Shop(site, sql=SHOP + "CREATE TABLE scans (id INTEGER PRIMARY KEY, invoice INT);", find=lambda url: {
        **places(url), "invoices": {"store": url, "find": {"user_id": "users.id"}, "action": "keep", "reason": "tax"},
        "scans": {"store": url, "find": {"invoice": "invoices.id"}}})
    shop.erase("email=bob@example.com")
    shop.json("restore", part_with(shop, "users", 70), "--table", "users", "--key", 70, "--yes")
    shop.db.sql("INSERT INTO scans VALUES (1, 1), (2, 2);")
    shop.replay()
    assert ids(shop, "scans") == [2]


@case("sqlite")
def a_restored_person_does_not_take_the_tenant_off_the_record(site):
    shop = Shop(site, find=lambda url: {"users": places(url)["users"]}, sql="""
        CREATE TABLE users (tenant INT, id INT, email TEXT, PRIMARY KEY (tenant, id));
        CREATE TABLE notes (id INTEGER PRIMARY KEY, tenant INT, user_id INT,
                            FOREIGN KEY (tenant, user_id) REFERENCES users (tenant, id));
        INSERT INTO users VALUES (1, 1, 'a@x'), (1, 2, 'b@x'); INSERT INTO notes SELECT id, tenant, id FROM users;""")
    notes = shop.purge("notes", "id > 0")
    op = shop.erase("email=b@x", who="a@x")
    shop.json("restore", op + 1, "--table", "users", "--key", "1,2", "--yes")
    assert shop.json("rollback", notes, "--yes")["items"]["left_out"] == 1 and ids(shop, "notes") == [2]
    saved = shop.vault.folder / "erased.json"
    shop.json("subject", "backup", saved)
    shop.json("subject", "import", saved)


@case("sqlite")
def the_parts_of_an_erasure_can_be_imported_and_then_expire(site):
    shop = Shop(site)
    before = shop.contents()
    shop.erase()
    lost = lose(shop.vault.data)
    shop.vault.data.mkdir()
    assert shop.json("archive", "import", lost)["imported"] == 3 and not shop.vault.leaks()
    for op in shop.json("status"):
        shop.json("rollback", op["id"], "--yes")
    assert shop.contents() == before
    shop.json("archive", "expire", "--due", **later(40))
    assert not list(shop.vault.data.glob("archive/*"))


@case("sqlite")
def a_replay_erases_again_from_the_hashes_alone(site):
    shop = Shop(site)
    backup = shutil.copy(shop.db.folder, shop.vault.folder / "backup.db")
    old = shop.purge("items", "id IN (1, 4)")
    shop.erase_finally()
    assert shop.replay()["nothing_due"]

    # The backup of the records has no address.
    saved = shop.vault.folder / "erased.json"
    assert shop.json("subject", "backup", saved) == {"erasures": 1} and MARK not in saved.read_text()
    assert shop.json("subject", "import", saved) == {"erasures": 0}

    # In a new data folder, the imported records still filter older archives.
    lost = lose(shop.vault.data)
    shop.vault.data.mkdir()
    shop.json("subject", "import", shop.map, code=INPUT)
    assert [shop.json("subject", "import", saved)["erasures"] for _ in range(2)] == [1, 0]
    shop.json("archive", "import", lost)
    assert shop.json("rollback", old, "--yes")["items"]["left_out"] == 1

    # They also erase her from a restored database.
    erased = shop.contents()
    shutil.copy(backup, shop.db.folder)
    assert shop.replay("--since", "2100-01-01")["nothing_due"]
    shop.replay("--since", "2020-01-01")
    assert shop.contents() == erased and shop.states(f"email={ANN}") == ["done", "final"]


@case("sqlite")
def a_replay_spares_new_customers(site):
    shop = Shop(site)
    shop.erase()
    shop.db.sql(f"""INSERT INTO users VALUES (7, 'same-id@example.com', 'a'), (8, '{QUOTED_ANN}', 'same address');
        INSERT INTO orders VALUES (1, 7, 2026, 'a'); INSERT INTO invoices VALUES (3, 7, 'a');
        INSERT INTO letters VALUES ('{QUOTED_ANN}', 2026);""")
    before = shop.contents()
    assert shop.replay()["nothing_due"] and shop.contents() == before


# ---- shared state and a bucket ----

def migrate_an_erasure(machine, the_map):
    shared = {name: machine.env.pop(name) for name in ("DROVER_STATE", "DROVER_ARCHIVE")}
    op = machine.drover("subject", "erase", "--map", the_map, "email=bob@example.com", "--yes")["id"]
    machine.env.update(shared)
    machine.drover("state", "migrate", "--yes")
    shutil.rmtree(machine.folder / "archive")
    assert machine.drover("subject", "list", "email=bob@example.com")["erasures"][0]["state"] == "done"
    machine.drover("rollback", op, "--yes")


@case("postgres")
def the_leader_makes_it_final_in_shared_state_and_a_bucket(site):
    site.shop.sql(SHOP)
    machine = daemons_site.Machine(site, has_key=False, config={"log_level": "debug", "outside": {"x": {"task": "Do"}}})
    the_map = site.folder / "map.json"
    head = {"version": 3, "identities": ["email"], "links": {"shop": [{"owner": ["orders.user_id", "items.order_id"]}]}}
    the_map.write_text(json.dumps(head | {"places": places("shop")}))
    pattern = Vault(DROVER, site.folder / "vault", has_key=False).pattern
    if IS_LONG:
        migrate_an_erasure(machine, the_map)
    paper = {"paper": {"outside": "x", "send": {"email": "email"}}}
    the_map.write_text(json.dumps(head | {"places": places("shop") | paper}))
    old = machine.drover("sql", "purge", "--url", "shop", "--table", "items", "--where", "id IN (1, 4)", "--yes")["id"]
    machine.drover("legal-hold", "add", "case", "--map", the_map, f"email={ANN}", "--note", "x")
    machine.drover("legal-hold", "release", "case")

    def leaks():
        tables = site.ask("SELECT tablename FROM pg_tables WHERE schemaname = 'drover_state'")
        texts = [str(site.ask(f"SELECT t::text FROM {name} t")).encode() for name, in tables]
        texts += [path.read_bytes() for path in site.folder.glob("machine-*/**/*") if path.is_file()]
        return [text for text in texts for data in unpacked(text) if pattern.search(data)]

    # Only the archive has the address.
    op = machine.drover("subject", "erase", "--map", the_map, f"email={ANN}", "--yes")["id"]
    assert not leaks()
    assert MARK in json.dumps(machine.drover("archive", "show", op + 1))

    # It is due, but the leader waits for the outside task. Then it also removes the address from the audit log.
    site.ask(f"UPDATE operations SET archive_until = ended_at WHERE id = {op}")
    site.ask(f"UPDATE audit SET what = 'asked by ' || $${ANN}$$ WHERE op_id = {op}")
    machine.start()
    assert until(lambda: machine.drover("subject", "tasks", op)["tasks"])[0]["identifiers"] == {"email": [ANN]}
    machine.drover("subject", "confirm", op, "paper")
    until(lambda: machine.drover("subject", "list")["erasures"][0]["state"] == "final")
    until(lambda: not leaks())
    machine.stop()
    assert not leaks() and MARK not in machine.log.read_text()

    # Nothing brings her back.
    machine.drover("rollback", op, "--yes", code=REFUSED)
    assert machine.drover("rollback", old, "--yes")["items"]["left_out"] == 1
    machine.drover("archive", "show", f"{machine.env['DROVER_ARCHIVE']}/op-{op + 1}", code=NOT_FOUND)


if __name__ == "__main__":
    if "postgres" in cases and (reason := why_no_bucket()):
        print(f"SKIP {len(cases.pop('postgres'))} cases in a bucket: {reason}")
    sys.exit(run_cases(open_site))
