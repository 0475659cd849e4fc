#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An erasure that met a legal hold stays open until the rest is erased. A hold can name a person."""
import json
import os
import sys

import paths  # noqa: F401
from erasure_people import ORDERS, erase, open_shop, roll_back
from erasure_shop import ids, later, open_site
from client_lib import Folder
from harness import DROVER, KILLED, NOT_FOUND, REFUSED, UNHEALTHY, ask, ask_json, case, run_cases, until

NOTES = ORDERS + "INSERT INTO notes VALUES (1, 1), (3, 3), (4, 3);"


def hold(shop, name, table, where):
    shop.json("legal-hold", "add", name, "--url", shop.db.url, "--table", table, "--where", where, "--note", "x")


def finish(shop, op, **more):
    return shop.json("subject", "replay", "--finish", op, "--yes", **more)


def erase_under_hold(shop, table, *options):
    hold(shop, "case", table, "id = 3")
    op = erase(shop, "email=ann@x", *options)
    shop.json("legal-hold", "release", "case")
    return op


@case("sqlite")
def it_stays_open_through_two_holds_a_kill_and_a_rollback(site):
    shop = open_shop(site, NOTES)
    before = shop.contents(["users", "orders", "notes"])
    hold(shop, "second", "notes", "id = 4")
    op = erase_under_hold(shop, "orders")
    shop.map.unlink()
    assert not shop.json("subject", "finalize", "--due", **later(40))["erasures"]
    assert shop.json("health", code=UNHEALTHY, **later(40))["checks"]["overdue_erasures"]["count"] == 1
    alerts = shop.json("alerts", "check", code=UNHEALTHY, **later(40))
    assert [one["alert"] for one in alerts if one["firing"]] == ["overdue_erasures", "unverified_erasures"]
    part = finish(shop, op)["id"]
    assert (ids(shop, "users"), ids(shop, "notes"), shop.states()[-1]) == ([1, 2], [1, 4], "open")
    finish(shop, op, code=REFUSED)
    shop.json("legal-hold", "release", "second")
    finish(shop, op, fault="subject.certified=kill", code=KILLED)
    assert shop.states()[-1] == "open"
    rest = shop.json("subject", "list")["erasures"][0]["operation"]
    shop.json("run", rest)
    assert (ids(shop, "notes"), shop.states()) == ([1], ["done"] * 3)
    assert not shop.json("health")["warnings"]
    roll_back(shop, rest)
    assert shop.states()[-1] == "open"
    roll_back(shop, part, op)
    assert shop.contents(["users", "orders", "notes"]) == before


@case("sqlite")
def the_rest_needs_neither_the_persons_row_nor_an_archive(site):
    shop = open_shop(site, NOTES, ["email"])
    op = erase_under_hold(shop, "notes", "--irreversible")
    assert not shop.json("status", erase(shop, "email=ann@x"))["verdict"]["verified"]
    shop.db.sql("INSERT INTO users VALUES (9, 'ann@x'); INSERT INTO notes VALUES (9, 9);")
    assert finish(shop, op)["irreversible"]
    assert (ids(shop, "users"), ids(shop, "notes")) == ([1, 2, 9], [1, 9])
    shop.json("subject", "finalize", "--due")
    assert shop.states()[-1] == "final"


@case("sqlite")
def a_newcomer_with_the_id_stays_and_a_person_must_decide(site):
    for address in "dan@x", "ann@x":
        shop = open_shop(site, NOTES)
        op = erase_under_hold(shop, "notes")
        shop.db.sql(f"INSERT INTO users VALUES (3, '{address}'); INSERT INTO notes VALUES (8, 3);")
        assert not finish(shop, op)["verdict"]["verified"]
        assert (ids(shop, "users"), ids(shop, "notes")) == ([1, 2, 3], [1, 3, 8])
        shop.json("subject", "finalize", "--due", **later(40))
        assert shop.states()[-1] == "open"
        shop.json("subject", "finalize", op, "--yes")


@case("sqlite")
def the_children_of_a_masked_or_kept_person_go(site):
    mask, keep = {"mask": {"email": {"random": "@y"}}}, {"action": "keep", "reason": "x"}
    for identities, action in (["email"], mask), (["email", "id"], mask), (["email"], keep):
        shop = open_shop(site, identities=identities)
        the_map = json.loads(shop.map.read_text())
        the_map["places"]["users"] |= {**action, "children": {"orders": "delete"}}
        shop.save_map(the_map)
        finish(shop, erase_under_hold(shop, "orders"))
        assert (ids(shop, "orders"), shop.states()) == ([1, 2], ["done"] * 2), (identities, action)


@case("sqlite")
def held_children_that_are_not_found_again_are_not_verified(site):
    shop = open_shop(site, identities=["email"])
    op = erase_under_hold(shop, "orders")
    shop.db.sql("PRAGMA foreign_keys = OFF; DELETE FROM users WHERE id = 3;")
    for _ in 1, 2:
        verdict = finish(shop, op)["verdict"]
        assert not verdict["verified"] and shop.states()[-1] == "open"
        assert verdict["not_found_again"] == [{"place": "orders", "items": 1, "searched": True}], verdict


@case("sqlite")
def a_held_row_that_was_to_be_masked_keeps_its_parent_until_the_release(site):
    for table, where in (("posts", "user_id = 3"), ("posts", "user_id = 1"), ("posts", "id > 0"), ("orders", "id = 3")):
        shop = open_shop(site, ORDERS + """
            CREATE TABLE posts (id INTEGER PRIMARY KEY, user_id INT REFERENCES users,
                                editor INT REFERENCES users ON DELETE SET NULL);
            INSERT INTO posts VALUES (1, 1, 3), (3, 3, 1); INSERT INTO notes VALUES (3, 3);""")
        the_map = json.loads(shop.map.read_text())
        the_map["places"]["users"]["children"] = {"orders": "delete", "posts": {"mask": {"user_id": None}}}
        shop.save_map(the_map)
        hold(shop, "case", table, where)
        op = erase(shop, "email=ann@x")
        assert (ids(shop, "users"), ids(shop, "notes"), shop.states()) == ([1, 2, 3], [], ["open"]), where
        assert certificate_of(shop, op)["remaining"] == 0
        shop.json("legal-hold", "release", "case")
        assert finish(shop, op)["verdict"]["verified"], where
        assert (ids(shop, "users"), ids(shop, "posts"), shop.states()) == ([1, 2], [1, 3], ["done"] * 2), where
        assert shop.db.number("SELECT count(*) FROM posts WHERE 3 IN (user_id, editor)") == 0


def certificate_of(shop, op):
    return json.loads((shop.vault.data / f"certificates/op-{op}.json").read_text())


def open_forum(site):
    """Two places reach the alerts, one of which spells Ann's address differently. She and Bob share a message."""
    shop = open_shop(site, """
        CREATE TABLE alerts (id INTEGER PRIMARY KEY, user_id INT REFERENCES users, email TEXT);
        CREATE TABLE messages (id INTEGER PRIMARY KEY, sender INT REFERENCES users, recipient INT REFERENCES users);
        CREATE TABLE addresses (id INTEGER PRIMARY KEY, street TEXT);
        CREATE TABLE bills (id INTEGER PRIMARY KEY, user_id INT REFERENCES users, address_id INT REFERENCES addresses);
        INSERT INTO alerts VALUES (1, 1, ''), (3, 3, ''), (4, NULL, 'Ann@x');
        INSERT INTO messages VALUES (1, 3, 1);
        INSERT INTO addresses SELECT id, 'Street ' || id FROM users;
        INSERT INTO bills SELECT id, id, id FROM users;""")
    the_map = json.loads(shop.map.read_text())
    the_map["places"]["users"]["children"] = {"messages": {"shared": "erase"}}
    for table, place in {
        "alerts": {"find": [{"user_id": "users.id"}, {"email": {"from": "email", "ignore_case": True}}]},
        "bills": {"find": {"user_id": "users.id"}, "mask": {"user_id": None}},
        "addresses": {"find": {"id": "bills.address_id"}, "mask": {"street": None}},
    }.items():
        the_map["places"][table] = {"store": shop.db.url, **place}
    shop.save_map(the_map)
    return shop


@case("sqlite")
def a_held_person_and_one_who_shares_a_row_are_both_finished(site):
    shop = open_forum(site)
    shop.json("legal-hold", "add", "case-7", "id=3", "--map", shop.map, "--note", "x")
    plan = shop.json("subject", "erase", "--map", shop.map, "email=bob@x", "--dry-run")
    assert "case-7" in json.dumps(plan["warnings"]), plan["warnings"]
    ops = [erase(shop, "email=ann@x"), erase(shop, "email=bob@x")]
    assert ([certificate_of(shop, op)["held"] for op in ops], ids(shop, "alerts")) == ([6, 2], [3, 4])
    shop.json("legal-hold", "release", "case-7")
    for op in ops:
        facts = certificate_of(shop, finish(shop, op)["id"])
        assert [facts[key] for key in ("verified", "people", "people_found", "shared")] == [True, 1, 1, 0], facts
    assert (ids(shop, "users"), ids(shop, "alerts")) == ([2], [])
    assert {(one["state"], one["people"]) for one in shop.json("subject", "list")["erasures"]} == {("done", 1)}


@case("sqlite")
def a_held_row_that_seems_shared_or_has_lost_its_reference_is_named(site):
    for table, change in (("addresses", "UPDATE bills SET address_id = 3"),
                          ("messages", "UPDATE messages SET sender = NULL; DELETE FROM users WHERE id = 3")):
        shop = open_forum(site)
        hold(shop, "case", table, "id > 0")
        op = erase(shop, "email=ann@x")
        shop.json("legal-hold", "release", "case")
        shop.db.sql(change)
        facts = certificate_of(shop, finish(shop, op)["id"])
        assert ([row["place"] for row in facts["not_found_again"]], shop.states()[-1]) == ([table], "open"), facts
        assert [row["place"] for row in facts["places"] if not row["verified"]] == [table], facts


@case("sqlite")
def health_names_a_persons_hold_once(site):
    shop = open_forum(site)
    shop.json("legal-hold", "add", "case", "id=3", "--map", shop.map, "--note", "x")
    os.unlink(shop.db.url.removeprefix("sqlite:"))
    assert shop.json("health")["checks"]["uncounted_holds"]["count"] == 1


@case("sqlite")
def a_finish_that_finds_nothing_is_verified_only_if_it_looked_in_the_same_place(site):
    for change in "expiry", "column", "database":
        shop = open_shop(site, NOTES + "ALTER TABLE notes ADD editor INT;")
        op = erase_under_hold(shop, "notes")
        the_map = json.loads(shop.map.read_text())
        if change == "expiry":
            shop.db.sql("DELETE FROM notes WHERE id = 3")
        elif change == "column":
            the_map["places"]["notes"]["find"] = {"editor": "users.id"}
        else:
            the_map["places"]["notes"]["store"] = open_shop(site).db.url
        shop.save_map(the_map)
        outcome = shop.replay("--finish", op)["verdict"]["verified"], shop.states()[-1]
        assert outcome == ((True, "done") if change == "expiry" else (False, "open")), change


@case("sqlite")
def erasing_again_finishes_it_too(site):
    shop = open_shop(site, NOTES)
    erase_under_hold(shop, "orders")
    erase(shop, "email=cy@x")
    assert shop.states() == ["done", "open"]
    erase(shop, "email=ann@x")
    assert shop.states() == ["done"] * 3


@case("sqlite")
def erasing_a_new_account_with_the_same_address_does_not_finish_it(site):
    shop = open_shop(site, NOTES, ["email"])
    erase_under_hold(shop, "notes", "--irreversible")
    shop.db.sql("INSERT INTO users VALUES (9, 'ann@x'); INSERT INTO notes VALUES (9, 9);")
    erase(shop, "email=ann@x")
    assert (ids(shop, "notes"), shop.states()) == ([1, 3], ["done", "open"])


@case("sqlite")
def it_outlasts_the_cleanup_and_survives_a_changed_map(site):
    shop = open_shop(site, NOTES)
    op = erase_under_hold(shop, "notes", "--irreversible")
    shop.json("cleanup", **later(300))
    shop.map.write_text(shop.map.read_text().replace('"notes"', '"orders"'))
    assert not shop.replay("--finish", op)["verdict"]["verified"]
    shop.replay("--finish", 99, code=NOT_FOUND)
    assert finish(shop, op, **later(300))["verdict"]["verified"]
    assert ids(shop, "notes") == [1]


@case("sqlite")
def one_whose_held_table_was_dropped_can_be_finalized(site):
    for table in "notes", "items":
        shop = open_shop(site, NOTES + "INSERT INTO items VALUES (3, 3);")
        op = erase_under_hold(shop, table)
        shop.db.sql(f"DROP TABLE {table}")
        the_map = json.loads(shop.map.read_text())
        the_map["places"].pop(table, None)
        shop.write_map(the_map["places"], the_map["identities"])
        doubts = shop.replay("--finish", op)["verdict"]["not_found_again"]
        assert (doubts, shop.states()[-1]) == ([{"place": table, "items": 1, "searched": False}], "open")
        shop.json("subject", "finalize", op, "--yes")
        assert (ids(shop, "users"), shop.states()[-1]) == ([1, 2], "final")


@case("sqlite")
def one_that_an_older_version_made_final_is_reported_and_finished(site):
    shop = open_shop(site, NOTES)
    op = erase_under_hold(shop, "orders")
    certificate = shop.vault.data / f"certificates/op-{op}.json"
    facts = certificate.read_text()
    certificate.write_text(json.dumps(json.loads(facts) | {"held": 0}))  # which those versions ignored
    shop.json("subject", "finalize", op, "--yes")
    certificate.write_text(facts)
    assert shop.json("health")["checks"]["unfinalized_erasures"]["count"] == 1
    shop.replay("--finish", op)
    assert ids(shop, "users") == [1, 2]
    assert shop.json("health")["checks"]["unfinalized_erasures"]["count"] == 0


@case("sqlite")
def a_cleared_reference_is_not_held_but_an_unknown_value_is(site):
    shop = open_shop(site, """
        CREATE TABLE carts (id INTEGER PRIMARY KEY, user_id INT NOT NULL REFERENCES users);
        CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT REFERENCES users,
                             cart_id INT REFERENCES carts ON DELETE SET NULL);
        CREATE TABLE notes (id INTEGER PRIMARY KEY, user_id INT, country TEXT);
        INSERT INTO carts SELECT id, id FROM users;
        INSERT INTO orders VALUES (1, 1, 1), (3, 3, 3), (4, NULL, NULL);
        INSERT INTO notes VALUES (3, 3, NULL);""")
    the_map = json.loads(shop.map.read_text())
    the_map["places"]["users"]["children"] = {"carts": "delete", "orders": {"mask": {"user_id": None}}}
    shop.save_map(the_map)
    hold(shop, "bob", "orders", "user_id = 1")
    hold(shop, "germany", "notes", "country = 'DE'")
    hold(shop, "function", "carts", "sqlite_version() = '1'")
    roll_back(shop, erase(shop, "email=ann@x"))
    erase(shop, "email=ann@x", "email=bob@x")
    assert (ids(shop, "users"), ids(shop, "notes")) == ([1, 2], [3])
    shop.json("health")


@case("sqlite")
def a_persons_hold_grows_needs_its_map_and_outlasts_the_state(site):
    shop = open_shop(site, ORDERS + "CREATE TABLE parcels (id INTEGER PRIMARY KEY, order_id INT);")
    the_map = json.loads(shop.map.read_text())
    the_map["places"]["users"]["children"] = {"orders": "delete"}
    the_map["places"]["parcels"] = {"store": shop.db.url, "find": {"order_id": "orders.id"}}
    shop.save_map(the_map)
    add = "legal-hold", "add", "case", "--map", shop.map, "--note", "x"
    shop.json(*add, "email=nobody@x", code=NOT_FOUND)
    queue = shop.vault.data / "queue.db"
    backup = queue.read_bytes()
    assert shop.json(*add, "email=ann@x") == shop.json(*add, "email=ann@x")
    shop.db.sql("INSERT INTO orders VALUES (7, 3); INSERT INTO items VALUES (1, 1), (7, 7);"
                "INSERT INTO parcels SELECT * FROM items;")
    op = shop.purge("parcels", "id > 0")
    moved = shop.map.rename(shop.map.with_name("moved.json"))
    shop.json("sql", "purge", "--url", shop.db.url, "--table", "parcels", "--where", "id > 0", "--yes", code=REFUSED)
    shop.json("restore", op, "id=1", "--yes")
    shop.json("legal-hold", "add", "case", "--map", moved, "--note", "x", "email=ann@x")
    shop.db.sql("UPDATE users SET email = 'new@x' WHERE id = 3")
    shop.purge("items", "id > 0")
    assert (ids(shop, "parcels"), ids(shop, "items")) == ([1, 7], [7])
    queue.write_bytes(backup)
    assert [one["name"] for one in shop.json("legal-hold", "list")["legal_holds"]] == ["case"]
    shop.json("legal-hold", "release", "case")
    assert [one["active"] for one in shop.json("legal-hold", "list", "--all")["legal_holds"]] == [False]


@case("sqlite")
def a_persons_hold_covers_shared_items_and_later_ones_of_every_lookup(site):
    shop = open_shop(site, """
        ALTER TABLE users ADD avatar TEXT;
        CREATE TABLE messages (id INTEGER PRIMARY KEY, sender INT, recipient INT, body TEXT);
        CREATE TABLE events (id INTEGER PRIMARY KEY, payload TEXT);
        CREATE TABLE mails (id INTEGER PRIMARY KEY, address TEXT);
        CREATE TABLE files (id INTEGER PRIMARY KEY, name TEXT);
        INSERT INTO messages VALUES (1, 1, 2, 'a'), (3, 3, 1, 'b');""")
    finds = {"messages": [{"sender": "users.id"}, {"recipient": "users.id"}], "events": {"payload.user": "users.id"},
             "mails": {"address": {"from": "email", "ignore_case": True}}, "files": {"name": "users.avatar"}}
    the_map = json.loads(shop.map.read_text())
    for table, find in finds.items():
        the_map["places"][table] = {"store": shop.db.url, "find": find, "people": False}
    shop.save_map(the_map)
    shop.json("legal-hold", "add", "case", "id=3", "--map", shop.map, "--note", "x")
    shop.db.sql("""UPDATE users SET avatar = id || '.png'; INSERT INTO files SELECT id, avatar FROM users;
                   INSERT INTO events SELECT id, json_object('user', id) FROM users;
                   INSERT INTO mails SELECT id, upper(email) FROM users;""")
    for table in *finds, "users":
        shop.purge(table, "id > 0")
        assert ids(shop, table) == [3], table


@case("sqlite")
def a_daemon_holds_a_person_and_finishes_after_the_release(site):
    shop = open_shop(site, NOTES)
    shop.map.rename(shop.vault.data / "subject-map.json")
    request = {"name": "case", "reason": "x", "person": {"email": "ann@x"}}
    with Folder(DROVER, shop.vault.folder).daemon("--data", shop.vault.data, "--no-catalog") as port:
        assert ask_json(port, "/legal-holds", request)["items"] == 4
        for wrong in {"map": "map.json"}, {"table": "users"}, {"person": {}}, {"person": {"phone": "1"}}:
            assert ask(port, "POST", "/legal-holds", request | wrong)[0] == 400, wrong
        assert ask(port, "POST", "/legal-holds", request | {"person": {"id": 1}})[0] == 409
        shop.json("--server", f"http://127.0.0.1:{port}", "legal-hold", "add", "bob", "id=1", "--note", "x")
        ask_json(port, "/erasures", {"people": request["person"]})
        until(lambda: ask_json(port, "/erasures/1")["status"] == "done")
        assert (ask_json(port, "/erasures")["open"], ids(shop, "users")) == (1, [1, 2, 3])
        assert "ann@x" not in ask(port, "GET", "/legal-holds")[1]
        ask_json(port, "/legal-holds/case/release", {})
        until(lambda: ask_json(port, "/erasures/1")["state"] == "done")
    assert (ids(shop, "users"), ids(shop, "notes")) == ([1, 2], [1])


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
