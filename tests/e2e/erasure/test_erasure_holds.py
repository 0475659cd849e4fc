#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: slow
"""An erasure that met a legal hold stays open until the rest is erased. A hold can name a person."""
import json
import sys

import paths  # noqa: F401
from test_erasure_final import ids, later, open_site
from test_erasure_identity import ORDERS, erase, open_shop, roll_back
from harness import KILLED, REFUSED, UNHEALTHY, case, cases, run_cases

cases.clear()  # those of the imported suites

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
    assert [one["alert"] for one in alerts if one["state"] == "firing"] == ["overdue_erasures"]
    part = finish(shop, op)["id"]
    assert (ids(shop, "users"), ids(shop, "notes"), shop.states()[-1]) == ([1, 2], [1, 4], "open")
    finish(shop, op, code=REFUSED)
    shop.json("legal-hold", "release", "second")
    finish(shop, op, fault="subject.certified=kill", code=KILLED)
    assert shop.states()[-1] == "open"
    rest = shop.json("subject", "list")["erasures"][0]["operation"]
    shop.json("run", rest)
    assert (ids(shop, "notes"), shop.states()) == ([1], ["done"] * 3)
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
def the_children_of_a_masked_person_go(site):
    for identities in ["email"], ["email", "id"]:
        shop = open_shop(site, identities=identities)
        the_map = json.loads(shop.map.read_text())
        the_map["places"]["users"] |= {"mask": {"email": {"random": "@y"}}, "children": {"orders": "delete"}}
        shop.map.write_text(json.dumps(the_map))
        finish(shop, erase_under_hold(shop, "orders"))
        assert (ids(shop, "orders"), shop.states()) == ([1, 2], ["done"] * 2), identities


@case("sqlite")
def erasing_again_finishes_it_too(site):
    shop = open_shop(site, NOTES)
    erase_under_hold(shop, "orders")
    erase(shop, "email=cy@x")
    assert shop.states() == ["done", "open"]
    erase(shop, "email=ann@x")
    assert shop.states() == ["done"] * 3


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
