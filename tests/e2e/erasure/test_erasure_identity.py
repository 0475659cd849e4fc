#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Older archives and replays tell a person from the next holder of their id or address."""
import json
import shutil
import sys
import time

import paths  # noqa: F401
from erasure_people import (CREATED_AT, DAN, FAMILY, ORDERS, editing_map, erase, erase_finally, is_verified, open_shop,
                            purge, roll_back)
from erasure_shop import forum, ids, open_site, part_with
from harness import BLOCKED, KILLED, REFUSED, case, run_cases, until

NEW_ADDRESS = "UPDATE users SET email = 'new@x' WHERE id = 3;"


def ids_of(shop, *tables):
    return [ids(shop, table) for table in tables]


def readable_users(shop, op):
    return len(shop.json("archive", "show", op, "--table", "users")["rows"])


def mask_email(shop, where, *options):
    return shop.json("sql", "mask", "--url", shop.db.url, "--table", "users", "--where", where, "--mask", "email=null",
                     *options, "--yes")["id"]


def hold_order(shop, key):
    """The hold is named `case`."""
    shop.json("legal-hold", "add", "case", "--url", shop.db.url, "--table", "orders", "--where", f"id = {key}",
              "--note", "x", "--without-children")


def erase_until(shop, fault_point):
    shop.json("subject", "erase", "--map", shop.map, "id=3", "--yes", fault=f"{fault_point}=kill", code=KILLED)


# ---- an id that has had several owners ----

@case("sqlite")
def the_next_owner_of_an_id_keeps_his_items(site):
    for is_dan_purged in False, True:
        shop = open_shop(site)
        hers = shop.purge("orders", "id > 0")
        purge(shop, "users", 3)
        shop.db.sql(DAN)
        his = [purge(shop, "orders", 8)] + ([purge(shop, "users", 3)] if is_dan_purged else [])
        erase_finally(shop, "email=ann@x", "email=cy@x")
        roll_back(shop, *reversed(his), hers)
        assert ids_of(shop, "users", "orders", "notes") == [[1, 3], [1, 8], [8]]


@case("sqlite")
def the_former_owner_of_an_archived_id_keeps_her_items(site):
    shop = open_shop(site)
    hers = purge(shop, "users", 3)
    shop.db.sql(DAN)
    his = purge(shop, "users", 3)
    erase(shop, "email=dan@x")
    assert roll_back(shop, his, hers) == [2, 0]


@case("sqlite")
def what_was_archived_before_the_person_signed_up_is_not_theirs(site):
    for joined, left_out in ("strftime('%Y-%m-%d %H:%M:%f')", [1, 0]), ("'2020-01-01'", [1, 1]):
        shop = open_shop(site, ORDERS + "ALTER TABLE users ADD created_at TEXT;")
        hers, second = shop.purge("orders", "id = 3"), int(time.time())
        until(lambda: time.time() >= second + 1)
        shop.db.sql(f"DELETE FROM users WHERE id = 3; INSERT INTO users VALUES (3, 'dan@x', {joined});"
                    "INSERT INTO orders VALUES (8, 3), (9, 1);")
        his = shop.purge("orders", "id > 7")
        erase(shop, "email=dan@x")
        shop.db.sql("INSERT INTO users (id) VALUES (3);")
        assert roll_back(shop, his, hers) == left_out


@case("sqlite")
def a_row_that_found_its_key_taken_is_not_its_successors(site):
    for way in "rollback", "restore":
        shop = open_shop(site)
        op = shop.purge("users", "id > 1", "--with-children")
        shop.db.sql(DAN)
        shop.json(way, op, "--yes", code=BLOCKED)
        erase(shop, "email=dan@x")
        assert (roll_back(shop, op, code=BLOCKED), readable_users(shop, op)) == ([0], 2), way


@case("sqlite")
def a_row_that_a_restore_did_not_choose_is_not_its_successors(site):
    for options in ("id=2",), ("--table", "users", "--into", "copy"):
        shop = open_shop(site)
        orders, users = shop.purge("orders", "id = 3"), shop.purge("users", "id > 1", "--with-children")
        shop.json("restore", users, *options, "--yes")
        shop.db.sql(DAN)
        erase_finally(shop, "email=dan@x")
        assert (readable_users(shop, users), len(shop.json("archive", "show", orders)["rows"])) == (2, 1), options


@case("sqlite")
def the_id_of_an_order_may_be_given_out_again(site):
    shop = open_shop(site)
    purge(shop, "orders", 3)
    shop.db.sql("INSERT INTO orders VALUES (3, 1); INSERT INTO items VALUES (1, 3);")
    bobs = purge(shop, "items", 1)
    erase_finally(shop, "email=ann@x")
    assert roll_back(shop, bobs) == [0]


@case("sqlite")
def a_rollback_gives_nothing_to_the_next_owner_of_the_id(site):
    for others in [], ["email=cy@x"]:
        shop = open_shop(site, ORDERS + "INSERT INTO notes VALUES (2, 2), (3, 3);")
        first = erase(shop, "email=ann@x", *others)
        shop.db.sql("INSERT INTO users VALUES (3, 'dan@x');")
        assert roll_back(shop, first, code=BLOCKED) == [1] and ids(shop, "notes") == [2]
        shop.db.sql("UPDATE users SET id = 4 WHERE id = 3;")
        assert roll_back(shop, first) == [0] and ids(shop, "notes") == [2, 3]


@case("sqlite")
def the_same_id_in_another_database_does_not_end_an_undo(site):
    shop, other = open_shop(site), open_shop(site)
    first = erase(shop, "id=3")
    other.write_map({"users": {"store": other.db.url, "find": {"id": "id"}, "mask": {"email": None}}}, ["id"])
    shop.map = other.map
    erase_finally(shop, "id=3")
    assert roll_back(shop, first) == [0]


@case("sqlite")
def a_requested_id_is_followed_without_its_row_unless_that_was_anothers(site):
    shop = open_shop(site, ORDERS + "INSERT INTO notes VALUES (1, 9), (2, 9), (3, 3), (4, 8);")
    older = purge(shop, "notes", 1)
    purge(shop, "users", 3)
    erase(shop, "id=3", "email=dan@x")
    shop.vault.run("subject", "erase", "--map", shop.map, "id=8", "email=cy@x", "--yes", code=REFUSED)
    erase(shop, "id=8", "email=cy@x", "--accept", "partial-match")
    erase(shop, "id=9")
    assert roll_back(shop, older) == [1] and ids(shop, "notes") == [3, 4]


@case("sqlite")
def an_id_that_nobody_has_does_not_own_an_archived_row(site):
    shop = forum(site, """INSERT INTO users (id, email) VALUES (3, 'cy@x');
        DROP TABLE orders; CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT, email TEXT);
        INSERT INTO orders VALUES (1, 9, 'ann@x'), (2, 2, 'ann@x'), (3, 3, 'ann@x'), (4, 9, 'dan@x');
        INSERT INTO parcels SELECT id, id FROM orders;""")
    orders = shop.purge("orders", "id > 0")
    purge(shop, "users", 3)
    erase_finally(shop, "email=ann@x")
    assert roll_back(shop, orders) == [1] and ids(shop, "orders") == ids(shop, "parcels") == [2, 3, 4]


@case("sqlite")
def a_person_whose_row_conflicts_in_a_restore_stays_erased(site):
    for sql in "", ORDERS:
        shop = open_shop(site, sql)
        erase(shop, "id=2", "id=3")
        shop.db.sql("INSERT INTO users VALUES (3, 'dan@x');")
        shop.json("restore", part_with(shop, "users", 2), "--table", "users", "--key", 2, "--key", 3,
                  "--yes", code=BLOCKED)
        assert (shop.states("email=cy@x"), shop.states("email=ann@x")) == ([], ["done"])


# ---- an address that has changed, or is shared ----

@case("sqlite")
def a_person_whose_address_was_masked_is_not_certified_as_absent(site):
    shop = open_shop(site)
    mask_email(shop, "id = 3", "--allow-scan")
    for person, expected in ("email=cy@x", True), ("email=ann@x", False), ("id=3", True):
        assert is_verified(shop, erase(shop, person)) == expected, person
    assert ids(shop, "orders") == [1]


@case("sqlite")
def an_earlier_address_does_not_make_another_person(site):
    for identities in ("email", "id"), ("email",):
        for way in "mask", "rollback", "restore":
            dated = CREATED_AT if way == "restore" else ""
            shop = open_shop(site, ORDERS + dated, identities)
            if way == "mask":
                op = mask_email(shop, "id > 1", "--allow-scan")
            else:
                op = shop.purge("users", "id > 1", "--with-children")
                shop.json(way, op, "--yes")
            shop.db.sql(NEW_ADDRESS)
            erase_finally(shop, "email=new@x")
            assert readable_users(shop, op) == 1, (identities, way)
            roll_back(shop, op)
            assert (ids(shop, "users"), ids(shop, "orders")) == ([1, 2], [1, 2]), (identities, way)


@case("sqlite")
def a_later_address_does_not_make_another_person(site):
    # The result says whose the later row is: hers, a newcomer's, or doubtful.
    for identities, way, change, result in (
            (("email", "id"), "mask", "", "hers"), (("email",), "mask", "", "hers"),
            (("email", "id"), "rollback", "", "hers"), (("email",), "restore", "", "hers"),
            (("email", "id"), "mask", "UPDATE users SET created_at = '2021-01-01';", "doubted"),
            (("email", "id"), "rollback", "ALTER TABLE users DROP created_at;", "doubted"),
            (("email", "id"), "purge", "DELETE FROM users WHERE id = 3; INSERT INTO users (id) VALUES (3);", "his")):
        shop = open_shop(site, ORDERS + CREATED_AT, identities)
        if way == "mask":
            mask_email(shop, "id = 3")
        else:
            shop.json("restore" if way == "restore" else "rollback", purge(shop, "users", 3), "--yes")
        if way == "purge":
            purge(shop, "users", 3)
        shop.db.sql(change + "UPDATE users SET email = 'new@x' WHERE id = 3; REPLACE INTO orders VALUES (3, 3);"
                    + "UPDATE users SET created_at = '2022-01-01' WHERE id = 3;" * (way == "purge"))
        later = shop.purge("users", "id > 1", "--with-children")
        erasure = erase(shop, "email=ann@x")
        assert is_verified(shop, erasure) == (result != "doubted"), (way, change)
        if result == "doubted":
            erasure = erase(shop, "id=3")
        shop.json("subject", "finalize", erasure, "--yes")
        roll_back(shop, later)
        back = [1, 2, 3] if result == "his" else [1, 2]
        assert ids(shop, "users") == ids(shop, "orders") == back, (identities, way, change)


@case("sqlite")
def a_later_address_is_recognised_although_the_id_has_a_new_owner(site):
    shop = open_shop(site, ORDERS + CREATED_AT)
    roll_back(shop, purge(shop, "users", 3))
    shop.db.sql(NEW_ADDRESS)
    hers = purge(shop, "users", 3)
    shop.db.sql("INSERT INTO users VALUES (3, 'dan@x', '2022-01-01'); INSERT INTO orders VALUES (8, 3);")
    his = purge(shop, "users", 3)
    assert is_verified(shop, erase(shop, "email=ann@x"))
    assert roll_back(shop, hers, his) == [2, 0]


@case("sqlite")
def a_later_address_in_a_table_that_stays_is_recognised_or_doubted(site):
    for identities, is_recognised in (("email", "id"), True), (("email",), False):
        shop = open_shop(site, ORDERS, identities)
        with editing_map(shop) as the_map:
            the_map["places"]["users"] |= {"action": "keep", "reason": "tax"}
            the_map["places"]["orders"] = {"store": shop.db.url, "find": {"user_id": "users.id"}}
        roll_back(shop, purge(shop, "users", 3))
        shop.db.sql(NEW_ADDRESS)
        later = purge(shop, "users", 3)
        result = shop.certificate(erase(shop, "email=ann@x"))["result"]  # an archive keeps her address
        assert ("Erased, except" in result) == is_recognised, (identities, result)
        if not is_recognised:
            erase(shop, "email=new@x")
        roll_back(shop, later)
        assert ids(shop, "orders") == [1, 2], identities


@case("sqlite")
def a_row_without_an_address_does_not_claim_its_later_state(site):
    shop = open_shop(site, ORDERS + CREATED_AT + "UPDATE users SET email = NULL WHERE id = 3;")
    roll_back(shop, purge(shop, "users", 3))
    shop.db.sql("UPDATE users SET email = 'dan@x' WHERE id = 3;")
    his = purge(shop, "users", 3)
    shop.db.sql("INSERT INTO users VALUES (3, 'ann@x', '2022-01-01');")
    purge(shop, "users", 3)
    erase(shop, "email=ann@x")
    assert len(shop.json("archive", "show", his, "--table", "orders")["rows"]) == readable_users(shop, his) == 1


@case("sqlite")
def a_masked_person_who_was_purged_and_restored_is_not_certified_as_absent(site):
    shop = open_shop(site)
    mask_email(shop, "id = 3")
    shop.json("restore", purge(shop, "users", 3), "--yes")
    for person, expected in ("email=ann@x", False), ("id=3", True), ("email=ann@x", True):
        assert is_verified(shop, erase(shop, person)) == expected, person


@case("sqlite")
def a_restored_person_with_a_new_address_is_not_certified_as_absent(site):
    shop = open_shop(site)
    shop.json("restore", shop.purge("users", "id > 1", "--with-children"), "id=3", "--yes")
    shop.db.sql(NEW_ADDRESS)
    assert not is_verified(shop, erase(shop, "email=ann@x"))


@case("sqlite")
def a_person_whose_erasure_was_undone_is_not_certified_as_absent_by_an_old_address(site):
    for was_purged in False, True:
        shop = open_shop(site)
        roll_back(shop, *[purge(shop, "users", 3) for _ in range(was_purged)])
        roll_back(shop, erase(shop, "email=ann@x"))
        shop.db.sql(NEW_ADDRESS)
        assert not is_verified(shop, erase(shop, "email=ann@x")), was_purged


@case("sqlite")
def an_address_does_not_claim_an_account_with_another_key(site):
    for who, is_purged, left_out in (("id=3", False, 0), ("id=3", True, 0), ("email=family@x", False, 0),
                                     ("email=family@x", True, 2)):
        shop = open_shop(site, ORDERS + FAMILY)
        other = purge(shop, "users", 2)
        if is_purged:
            purge(shop, "users", 3)
        erase(shop, who)
        assert roll_back(shop, other) == [left_out], (who, is_purged)


@case("sqlite")
def a_replay_spares_and_names_a_row_with_another_key_or_address(site):
    shop = open_shop(site, "")
    backup = shutil.copy(shop.db.folder, shop.vault.folder / "backup.db")
    erase(shop, "email=bob@x", "email=cy@x", "email=ann@x")
    shutil.copy(backup, shop.db.folder)
    shop.db.sql("UPDATE users SET id = 7 WHERE id = 2; UPDATE users SET email = 'old@x' WHERE id = 3;")
    run = shop.vault.run("subject", "replay", "--map", shop.map, "--since", "2020-01-01", "--yes")
    assert ids(shop, "users") == [3, 7] and "users 3; users 7" in run.stdout + run.stderr


# ---- addresses in a table of their own ----

def open_with_addresses(site, identities=("id",)):
    """Ann has two addresses in a table of their own, and a letter to each."""
    shop = open_shop(site, ORDERS + """
        CREATE TABLE emails (id INTEGER PRIMARY KEY, user_id INT NOT NULL REFERENCES users, email TEXT);
        CREATE TABLE letters (id INTEGER PRIMARY KEY, email TEXT);
        INSERT INTO emails SELECT id, id, email FROM users; INSERT INTO emails VALUES (4, 3, 'ann@work');
        INSERT INTO letters SELECT id, email FROM emails;""", identities)
    with editing_map(shop) as the_map:
        the_map |= {"identities": ["email", "id"]}
        the_map["places"]["users"]["find"].append({"id": "emails.user_id"})
        the_map["places"]["emails"] = {"store": shop.db.url, "find": [{"email": "email"}, {"user_id": "users.id"}]}
        the_map["places"]["letters"] = {"store": shop.db.url,
                                        "find": [{"email": "email"}, {"email": "emails.email"}]}
    return shop


@case("sqlite")
def an_archived_address_leads_to_its_archived_account(site):
    for identities, others in (["id"], []), (["id"], ["email=bob@x"]), (["id", "email"], ["email=bob@x"]):
        shop = open_with_addresses(site, identities)
        ops = [shop.purge("orders", "id > 0"), shop.purge("users", "id > 1", "--with-children")]
        erasure = erase(shop, "email=ann@work", *others)
        assert is_verified(shop, erasure)
        shop.json("archive", "export", ops[1], "--output", shop.vault.folder / "out")
        exported = "".join(path.read_text() for path in (shop.vault.folder / "out").glob("*.jsonl"))
        assert "cy@x" in exported and "ann@" not in exported
        roll_back(shop, *reversed(ops))
        left = [2] if others else [1, 2]
        assert ids_of(shop, "users", "orders", "emails", "letters") == [left] * 4


@case("sqlite")
def an_archived_address_does_not_lead_to_other_owners_of_the_id(site):
    for is_dan_purged, who in (False, "ann@x"), (True, "ann@x"), (True, "dan@x"):
        shop = open_with_addresses(site)
        ops = [purge(shop, "users", 3)]
        shop.db.sql(DAN + "INSERT INTO emails VALUES (8, 3, 'dan@x'); INSERT INTO letters VALUES (8, 'dan@x');")
        ops += [purge(shop, "users", 3)] if is_dan_purged else []
        erase(shop, f"email={who}")
        shop.replay("--since", "2020-01-01")
        roll_back(shop, *reversed(ops))
        left = [1, 2, 8] if who == "ann@x" else [1, 2, 3, 4]
        assert (ids(shop, "users"), ids(shop, "emails"), ids(shop, "letters")) == ([1, 2, 3], left, left), who


@case("sqlite")
def an_archived_address_does_not_erase_a_live_account(site):
    shop = open_with_addresses(site)
    shop.purge("emails", "id = 4")
    assert not is_verified(shop, erase(shop, "email=ann@work"))
    assert ids_of(shop, "users", "orders", "emails", "letters") == [[1, 2, 3]] * 4


@case("sqlite")
def an_address_that_was_archived_alone_does_not_lead_to_the_next_owner_of_the_id(site):
    shop = open_with_addresses(site)
    shop.purge("emails", "user_id = 3")
    shop.db.sql("DELETE FROM orders WHERE id = 3; DELETE FROM users WHERE id = 3;" + DAN)
    his = purge(shop, "users", 3)
    assert not is_verified(shop, erase(shop, "email=ann@x"))
    assert roll_back(shop, his) == [0]


@case("sqlite")
def an_archived_account_does_not_lead_to_the_next_owner_of_its_other_address(site):
    shop = open_with_addresses(site)
    purge(shop, "users", 3)
    shop.db.sql("UPDATE emails SET email = 'ann@x' WHERE id = 2;")
    erase(shop, "email=ann@work")
    shop.replay("--since", "2020-01-01")
    assert ids_of(shop, "users", "emails", "letters") == [[1, 2], [1, 2], [1, 2, 3]]


# ---- rows that only mention the person ----

def open_with_purged_edit(site, reference="REFERENCES users ON DELETE SET NULL"):
    """Operation 1 has archived an edit that mentions Ann."""
    shop = open_shop(site, f"{ORDERS} CREATE TABLE edits (id INTEGER PRIMARY KEY, editor INT {reference});"
                           "INSERT INTO edits VALUES (1, 3); INSERT INTO notes VALUES (3, 3);")
    shop.purge("edits", "id > 0")
    return shop


def editor(shop):
    return shop.db.number("SELECT coalesce(editor, 0) FROM edits")


@case("sqlite")
def a_row_that_went_with_the_person_comes_back_without_its_mention(site):
    for command, back in (("rollback",), [1, 2]), (("restore", "--table", "edits"), [1, 2]), (("restore", "id=3"), [2]):
        shop = open_shop(site, ORDERS + """
            CREATE TABLE edits (id INTEGER PRIMARY KEY, editor INT REFERENCES users);
            CREATE TABLE lines (id INTEGER PRIMARY KEY, edit INT NOT NULL REFERENCES edits);
            INSERT INTO edits VALUES (1, 3), (2, 1); INSERT INTO lines VALUES (1, 1), (2, 2);""")
        op = shop.purge("users", "id = 3", "--with-children", "--accept", "deleted-children:edits.editor")
        erase(shop, "email=ann@x")
        shop.json(command[0], op, *command[1:], "--yes")
        assert ids_of(shop, "users", "orders", "edits", "lines") == [[1, 2], [1, 2], back, back]
        assert shop.db.number("SELECT count(*) FROM edits WHERE editor = 3") == 0


@case("sqlite")
def a_mention_comes_back_until_a_killed_erasure_has_deleted_the_persons_row(site):
    for fault_point, expected in ("worker.leased", 3), ("child.stored@2", None), ("family.committed", 0):
        shop = open_with_purged_edit(site)
        erase_until(shop, fault_point)
        if expected is None:  # another worker may have taken the stored child before the kill
            expected = 3 if 3 in ids(shop, "users") else 0
        assert roll_back(shop, 1) == [0]
        assert (editor(shop), 3 in ids(shop, "users")) == (expected, expected == 3), fault_point
        shop.json("run", 2)
        assert editor(shop) == 0
        roll_back(shop, 2)
        assert editor(shop) == expected, fault_point


@case("sqlite")
def a_mention_of_an_archived_person_does_not_wait_for_a_killed_erasure(site):
    shop = open_with_purged_edit(site)
    purge(shop, "users", 3)
    erase_until(shop, "worker.leased")
    roll_back(shop, 1)
    assert editor(shop) == 0


@case("sqlite")
def a_mention_without_a_foreign_key_comes_back_only_before_the_first_change(site):
    for fault_point, expected in ("worker.leased", 3), ("subject.certified", 0):
        shop = open_with_purged_edit(site, reference="")
        with editing_map(shop) as the_map:
            the_map["places"]["edits"] = {"store": shop.db.url, "find": {"editor": "users.id"},
                                          "mask": {"editor": None}}
        erase_until(shop, fault_point)
        roll_back(shop, 1)
        assert editor(shop) == expected, fault_point
        shop.json("run", 2)
        assert editor(shop) == 0, fault_point


@case("sqlite")
def a_copy_in_another_table_loses_its_mention_too(site):
    shop = open_shop(site, """
        CREATE TABLE edits (id INTEGER PRIMARY KEY, editor INT REFERENCES users ON DELETE SET NULL);
        INSERT INTO edits VALUES (1, 3), (2, 1);""")
    op = shop.purge("edits", "id > 0")
    erase(shop, "email=ann@x")
    shop.json("restore", op, "--table", "edits", "--into", "copy", "--yes")
    assert (ids(shop, "edits"), ids(shop, "copy")) == ([], [1, 2])
    assert shop.db.number("SELECT sum(editor) FROM copy") == 1


@case("sqlite")
def a_rollback_lists_a_mention_whose_row_went_with_its_owner(site):
    shop = forum(site, "INSERT INTO posts VALUES (1, 2, 1, 'by Bob'), (2, 1, NULL, 'by Ann');")
    ann = erase(shop, "email=ann@x")
    erase_finally(shop, "email=bob@x")
    assert shop.json("rollback", ann, "--yes", code=BLOCKED)["items"]["conflicts"] == 1
    assert (ids(shop, "users"), ids(shop, "posts")) == ([1], [2])


@case("sqlite")
def a_rollback_names_the_rows_that_lose_a_reference(site):
    shop = open_shop(site, "ALTER TABLE users ADD boss INT REFERENCES users; UPDATE users SET boss = 1 WHERE id = 3;")
    ann = erase(shop, "id=3")
    erase(shop, "id=1")
    assert "users 3" in shop.vault.run("rollback", ann, "--yes").stderr
    assert "users 3" in shop.vault.run("report", ann).stdout


# ---- archives that no longer match the tables ----

@case("sqlite")
def a_rename_does_not_bring_the_person_back(site):
    for options in (), ("--with-children",):
        shop = open_shop(site, ORDERS)
        shop.db.sql("DROP TABLE notes; CREATE TABLE memos (id INTEGER PRIMARY KEY, who INT);"
                    "INSERT INTO memos VALUES (1, 1), (3, 3), (9, 1);")
        memos = shop.purge("memos", "id < 9", *options)
        shop.db.sql("ALTER TABLE memos RENAME TO notes; ALTER TABLE notes RENAME who TO user_id;")
        erase_finally(shop, "email=ann@x")
        for command in "restore", "rollback":
            shop.json(command, memos, "--rename-table", "memos=notes", "--rename-column", "who=user_id", "--yes")
            assert ids(shop, "notes") == [1, 9], (command, options)


@case("sqlite")
def a_value_that_a_trigger_had_cleared_does_not_bring_the_person_back(site):
    shop = open_shop(site, ORDERS + """INSERT INTO notes VALUES (1, 3), (2, 1);
        CREATE TABLE lines (id INTEGER PRIMARY KEY REFERENCES notes); INSERT INTO lines VALUES (1);
        CREATE TRIGGER t AFTER DELETE ON lines BEGIN UPDATE notes SET user_id = NULL WHERE id = OLD.id; END;""")
    notes = shop.purge("notes", "id = 1", "--with-children", "--allow-triggers")
    shop.db.sql("DROP TRIGGER t;")
    erase_finally(shop, "email=ann@x")
    roll_back(shop, notes)
    assert shop.db.number("SELECT count(*) FROM notes WHERE user_id = 3") == 0


@case("sqlite")
def what_outlasts_a_purged_person_is_hers_but_does_not_expire_early(site):
    shop = open_shop(site, ORDERS + "INSERT INTO notes VALUES (1, 3), (2, 3);")
    purge(shop, "users", 3)
    notes = purge(shop, "notes", 1)
    for people, missing in (["email=ann@x"], []), (["email=nobody@x", "email=ann@x"], [1]):
        assert shop.json("subject", "find", "--map", shop.map, *people)["not_found"] == missing
    erase_finally(shop, "email=ann@x")
    assert roll_back(shop, notes) == [1] and not ids(shop, "notes")


# ---- legal holds ----

@case("sqlite")
def a_held_person_is_not_listed_as_simply_erased(site):
    shop = open_shop(site)
    hold_order(shop, 3)
    erase(shop, "email=cy@x")
    ann = erase(shop, "email=ann@x")
    said = shop.vault.run("legal-hold", "release", "case", "--note", "over", "--yes").stderr
    assert said.count("erasure ") == 1 and f"erasure {ann} " in said, said
    shop.json("subject", "finalize", ann, "--yes", code=REFUSED)
    held, whole = shop.json("subject", "list")["erasures"]
    assert held["held"] > 0 and held["caveat"] in shop.vault.run("subject", "list", "email=ann@x").stdout
    assert (whole["held"], whole["caveat"]) == (0, None)


@case("sqlite")
def a_held_erasure_does_not_bring_back_whom_its_repeat_has_erased(site):
    for others in [], ["email=cy@x"]:
        shop = open_shop(site, ORDERS + "INSERT INTO notes VALUES (2, 2), (3, 3);")
        hold_order(shop, 3)
        first = erase(shop, "email=ann@x", *others)
        shop.json("legal-hold", "release", "case")
        erase(shop, "email=ann@x")
        assert roll_back(shop, first) == [1], others
        assert ids_of(shop, "users", "orders", "notes") == [[1, 2], [1, 2], [2]]


@case("sqlite", "postgres")
def a_held_erasure_does_not_lock_archived_evidence_away(site):
    shop = open_shop(site, ORDERS + "INSERT INTO orders VALUES (4, 3); CREATE TABLE logs (id INTEGER PRIMARY KEY);"
                                    "INSERT INTO logs VALUES (1), (2);")
    shop.purge("logs", "id = 1")
    shop.json("legal-hold", "add", "other", "--url", shop.db.url, "--table", "logs", "--note", "x")
    evidence = purge(shop, "orders", 4)
    shop.json("legal-hold", "add", "case", "--url", shop.db.url, "--table", "users", "--where", "id = 3",
              "--with-children", "--note", "x")
    held = erase(shop, "email=ann@x")
    shop.json("subject", "finalize", held, "--yes", code=REFUSED)
    assert "case" in shop.json("subject", "list")["erasures"][0]["waits_because"]
    assert roll_back(shop, held, evidence) == [0, 0] and ids(shop, "orders") == [1, 2, 3, 4]
    purge(shop, "orders", 1)
    held = erase(shop, "email=ann@x")
    shop.json("legal-hold", "release", "case")
    shop.replay("--finish", held)
    shop.json("subject", "finalize", held, "--yes")


@case("sqlite")
def a_held_erasure_can_be_undone_after_that_of_a_colleague(site):
    shop = open_shop(site, ORDERS + "ALTER TABLE users ADD firm INT DEFAULT 1; INSERT INTO notes VALUES (1, 3);")
    with editing_map(shop) as the_map:
        the_map |= {"identities": ["firm", "email"]}
        the_map["places"]["users"]["find"] = {"firm": "firm", "email": "email"}
    hold_order(shop, 3)
    ann = erase(shop, "firm=1", "email=ann@x")
    erase(shop, "firm=1", "email=cy@x")
    assert roll_back(shop, ann) == [0] and ids(shop, "notes") == [1]


@case("sqlite")
def a_held_erasure_keeps_what_only_its_own_masks_lead_to(site):
    shop = open_shop(site, ORDERS + """CREATE TABLE bills (id INTEGER PRIMARY KEY, who INT, address INT);
        CREATE TABLE addresses (id INTEGER PRIMARY KEY); INSERT INTO addresses VALUES (7);
        INSERT INTO bills VALUES (1, 3, 7);""")
    with editing_map(shop) as the_map:
        the_map["places"] |= {"bills": {"store": shop.db.url, "find": {"who": "users.id"}, "mask": {"who": None}},
                              "addresses": {"store": shop.db.url, "find": {"id": "bills.address"}}}
    hold_order(shop, 3)
    first = erase(shop, "email=ann@x")
    shop.json("legal-hold", "release", "case")
    erase_finally(shop, "email=ann@x")
    assert roll_back(shop, first) == [2] and not ids(shop, "addresses")
    roll_back(shop, first)
    assert not ids(shop, "addresses")


@case("sqlite", "postgres")
def what_a_hold_has_left_under_a_masked_person_is_found_by_a_repeat(site):
    for is_held in True, False:
        shop = open_shop(site)
        with editing_map(shop) as the_map:
            the_map["places"]["users"] |= {"mask": {"email": None}, "children": {"orders": "delete"}}
        hold_order(shop, 3 if is_held else 1)
        erase(shop, "email=ann@x")
        shop.json("legal-hold", "release", "case")
        assert is_verified(shop, erase(shop, "email=ann@x")) and ids(shop, "orders") == [1, 2]
        shop.replay()
        assert ids(shop, "orders") == [1, 2]


@case("sqlite")
def a_repeat_is_verified_if_a_newcomer_has_the_id_of_somebody_who_left_nothing(site):
    shop = open_shop(site, ORDERS + "CREATE TABLE mails (id INTEGER PRIMARY KEY, a INT, b INT);"
                                    "INSERT INTO mails VALUES (1, 2, 1);")
    with editing_map(shop) as the_map:
        the_map["places"]["mails"] = {"store": shop.db.url, "find": [{"a": "users.id"}, {"b": "users.id"}],
                                      "shared": "keep"}
    hold_order(shop, 2)
    erase(shop, "email=ann@x", "email=cy@x")
    shop.json("legal-hold", "release", "case")
    shop.db.sql(DAN)
    assert is_verified(shop, erase(shop, "email=ann@x", "email=cy@x"))
    assert ids(shop, "orders") == [1, 8]


# ---- several erasures ----

@case("sqlite", "postgres")
def a_person_who_was_restored_and_erased_again_stays_out_of_the_first_archive(site):
    for others in [], ["email=cy@x"]:
        shop = open_shop(site)
        first = erase(shop, "email=ann@x", *others)
        shop.json("restore", part_with(shop, "users", 3), "email=ann@x", "--yes")
        erase_finally(shop, "email=ann@x")
        assert roll_back(shop, first) == [2], others
        assert ids_of(shop, "users", "orders") == [[1, 2], [1, 2]]


@case("sqlite")
def a_stopped_erasure_with_a_wrong_map_gives_others_their_rows_back(site):
    shop = open_shop(site, ORDERS + "INSERT INTO notes VALUES (3, 1);")
    right = shop.map.read_text()
    shop.map.write_text(right.replace('{"user_id": "users.id"}', '{"id": "users.id"}'))
    shop.vault.run("subject", "erase", "--map", shop.map, "email=ann@x", "--yes", fault="child.stored@2=kill",
                   code=KILLED)
    shop.json("stop", 1)
    assert not ids(shop, "notes")
    shop.map.write_text(right)
    erase(shop, "email=ann@x")
    shop.json("rollback", 1, "--undo-later", "--yes")
    assert (ids(shop, "users"), ids(shop, "notes")) == ([1, 2], [3])


@case("sqlite")
def an_erasure_does_not_withhold_the_person_of_another(site):
    for who, sql in ("id=3", ""), ("email=family@x", NEW_ADDRESS):
        shop = open_shop(site, ORDERS + FAMILY)
        first = erase(shop, "id=2")
        shop.db.sql(sql)
        erase_finally(shop, who)
        assert roll_back(shop, first) == [0] and 2 in ids(shop, "orders")


@case("sqlite")
def an_erasure_does_not_withhold_the_former_owner_of_the_id(site):
    shop = open_shop(site, identities=["id"])
    first = erase(shop, "id=3")
    shop.db.sql(DAN)
    shop.vault.run("subject", "erase", "--map", shop.map, "id=3", "--yes", code=REFUSED)
    erase_finally(shop, "id=3", "--accept", "reused-id")
    assert roll_back(shop, first) == [0] and ids(shop, "orders") == [1, 2, 3]


@case("sqlite")
def an_earlier_attempt_does_not_bring_the_person_back(site):
    for is_stopped in False, True:
        shop = open_shop(site, ORDERS + "INSERT INTO notes VALUES (1, 3);")
        if is_stopped:
            erase_until(shop, "child.stored@2")
            shop.json("stop", 1)
        else:
            roll_back(shop, erase(shop, "id=3"))
        erase(shop, "id=3")
        shop.json("rollback", 1, "--yes", "--undo-later")
        assert (ids(shop, "users"), ids(shop, "notes")) == ([1, 2], []), is_stopped


@case("sqlite")
def a_request_after_a_final_erasure_does_not_verify_what_that_has_left(site):
    for recipient in 1, 2:
        shop = open_shop(site, "CREATE TABLE mails (id INTEGER PRIMARY KEY, sender INT, recipient INT);"
                               f"INSERT INTO mails VALUES (1, 1, {recipient});")
        with editing_map(shop) as the_map:
            the_map["places"]["mails"] = {"store": shop.db.url,
                                          "find": [{"sender": "users.id"}, {"recipient": "users.id"}]}
        erase_finally(shop, "email=bob@x")
        with editing_map(shop) as the_map:
            the_map["places"]["mails"]["shared"] = "erase"
        for _ in range(2):
            again = shop.json("subject", "erase", "--map", shop.map, "email=bob@x", "--yes")
            assert again["verdict"]["verified"] == (not ids(shop, "mails")) == (recipient == 1)
    shop.replay()
    assert not ids(shop, "mails")


@case("sqlite")
def a_request_after_a_final_erasure_spares_the_next_owner_of_the_id(site):
    shop = open_shop(site)
    erase_finally(shop, "id=3", "email=ann@x")
    shop.db.sql(DAN)
    shop.vault.run("subject", "erase", "--map", shop.map, "id=3", "email=ann@x", "--yes", code=REFUSED)


@case("sqlite")
def the_first_erasure_does_not_bring_back_whom_the_second_has_made_final(site):
    for others in [], ["email=cy@x"]:
        shop = open_shop(site)
        first = erase(shop, "email=ann@x", *others)
        shop.db.sql("INSERT INTO notes VALUES (1, 3);")
        erase_finally(shop, "email=ann@x")
        assert shop.states() == ["final", "done"] and roll_back(shop, first) == [2]
        assert ids_of(shop, "users", "orders", "notes") == [[1, 2], [1, 2], []]


@case("sqlite")
def a_repeated_id_spares_its_next_owner_but_not_the_person(site):
    shop = open_shop(site)
    erase(shop, "id=3")
    for again in (lambda: shop.replay("--since", "2020-01-01")["id"],
                  lambda: erase(shop, "id=3", "--accept", "reused-id")):
        shop.db.sql("INSERT INTO users VALUES (3, 'ann@x');")
        assert shop.certificate(again())["people"] == 1
    shop.db.sql(DAN)
    shop.vault.run("subject", "erase", "--map", shop.map, "id=3", "--yes", code=REFUSED)
    erase(shop, "id=3", "email=dan@x")


@case("sqlite")
def a_repeat_with_a_wider_map_filters_older_archives(site):
    shop = open_shop(site, ORDERS + "INSERT INTO notes VALUES (1, 3), (2, 1);")
    older, wide = shop.purge("notes", "id > 0"), shop.map.read_text()
    narrow = json.loads(wide)
    del narrow["places"]["notes"]
    shop.map.write_text(json.dumps(narrow))
    first = erase(shop, "email=ann@x")
    shop.map.write_text(wide)
    erase(shop, "email=ann@x")
    assert roll_back(shop, older, first) == [1, 0] and ids(shop, "users") == [1, 2, 3]


@case("sqlite")
def a_repeat_through_a_table_of_addresses_changes_nothing(site):
    shop = open_shop(site, "CREATE TABLE aliases (id INTEGER PRIMARY KEY, user_id INT, email TEXT);"
                           "INSERT INTO aliases SELECT id, id, email FROM users;")
    shop.write_map({
        "users": {"store": shop.db.url, "find": [{"id": "id"}, {"id": "aliases.user_id"}]},
        "aliases": {"store": shop.db.url, "find": [{"email": "email"}, {"user_id": "users.id"}]}}, ["email", "id"])
    first = erase(shop, "email=ann@x")
    erase_finally(shop, "email=ann@x")
    assert roll_back(shop, first) == [0] and ids(shop, "users") == ids(shop, "aliases") == [1, 2, 3]


@case("sqlite")
def a_person_whose_row_is_gone_does_not_share_with_her_earlier_erasure(site):
    shop = open_shop(site, "CREATE TABLE notes (id INTEGER PRIMARY KEY, user_id INT, email TEXT);"
                           "INSERT INTO notes VALUES (1, 9, 'dan@x');")
    with editing_map(shop) as the_map:
        the_map["places"]["notes"]["find"] = [{"user_id": "users.id"}, {"email": "email"}]
    erase(shop, "id=9")
    shop.db.sql("INSERT INTO notes VALUES (2, 9, 'dan@x');")
    erase(shop, "id=9", "email=dan@x")
    assert not ids(shop, "notes")


sys.exit(run_cases(open_site))
