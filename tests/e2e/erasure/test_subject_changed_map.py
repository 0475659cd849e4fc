#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""After a map has changed, a person is erased again without a rollback. Rows count once, and previews work beside
the daemon.

Usage: BUILD [--long] [NAME...]"""
import sys

import paths  # noqa: F401
from test_subject_links import ANN, ENGINES, USERS, open_site, users
from test_subject_sql import refers
from harness import ALL, case, cases, run_cases, serving

cases.clear()  # those of the imported suite

ORDERS = {"owner": "orders.user_id"}
PARCELS = {"owner": [{"link": "parcels.order_id", "to": "orders.id"}]}
HOME = {"same_person": [{"link": "users.address_id", "to": "addresses.id"}]}
AS_GUEST = {"mask": {"user_id": None}}


def create_shop(s):
    s.create(users=users(),
             orders=(f"user_id int, street varchar(20), total int, {refers('user_id', 'users')}",
                     "(1, 1, 'High St', 5), (2, 2, 'Low St', 6), (3, NULL, 'Guest St', 7)"),
             parcels=("order_id int, label varchar(20)", "(1, 1, 'a'), (2, 2, 'b'), (3, 3, 'c')"))


def erase_twice(s, change_map):
    """Returns the second certificate, and the rows and ids after it. Then rolls both erasures back."""
    before = s.dump()
    s.erase()
    first = s.operation
    change_map()
    result = s.erase(), s.dump(), s.ids()
    for operation in s.operation, first:
        s.drover("rollback", operation, "--yes")
    assert s.dump() == before
    return result


@case("sqlite", "postgres", long=ALL)
def more_columns_and_tables_are_reached_behind_a_masked_link(s):
    create_shop(s)
    s.decide(ORDERS, orders=AS_GUEST)
    facts, rows, ids = erase_twice(
        s, lambda: s.decide(ORDERS, PARCELS, orders={"mask": {"user_id": None, "street": None}}, parcels={
            "action": "delete"}))
    assert facts["verified"] and (facts["masked"], facts["deleted"]) == (1, 1), facts
    assert ids["parcels"] == "2 3" and ["St" in row for row in rows["orders"]] == [False, True, True], rows


@case(*ENGINES, long=ALL)
def rows_with_a_masked_link_are_deleted_later(s):
    create_shop(s)
    s.decide(ORDERS, orders=AS_GUEST)
    facts, _, ids = erase_twice(s, lambda: s.decide(ORDERS, PARCELS))
    assert facts["verified"] and ids == {"users": "2", "orders": "2 3", "parcels": "2 3"}, (ids, facts)


@case("sqlite", long=ALL)
def a_masked_person_is_found_by_the_former_address(s):
    create_shop(s)
    s.decide(ORDERS, users=USERS | {"mask": {"email": None}}, orders={"action": "keep", "reason": "tax"})
    facts, _, ids = erase_twice(s, lambda: s.decide(ORDERS, PARCELS))
    assert facts["verified"] and ids == {"users": "2", "orders": "2 3", "parcels": "2 3"}, (ids, facts)


@case("sqlite", long=ALL)
def a_new_link_is_followed_from_deleted_rows(s):
    create_shop(s)
    s.decide(ORDERS)
    facts, _, ids = erase_twice(s, lambda: s.decide(ORDERS, PARCELS))
    assert facts["verified"] and ids == {"users": "2", "orders": "2 3", "parcels": "2 3"}, (ids, facts)


@case("sqlite", long=ALL)
def a_parent_of_a_deleted_row_is_added_later(s):
    s.create(addresses=("street varchar(20)", "(7, 'High St'), (8, 'Low St')"),
             users=users(f", address_id int, {refers('address_id', 'addresses')}", ", 7", ", 8"))
    s.decide({"unrelated": "users.address_id"})
    facts, _, ids = erase_twice(s, lambda: s.decide(HOME))
    assert facts["verified"] and ids == {"addresses": "8", "users": "2"}, (ids, facts)


@case("sqlite")
def a_masked_row_that_is_somebody_elses_now_stays(s):
    create_shop(s)
    s.decide(ORDERS, orders=AS_GUEST)
    s.erase()
    s.decide(ORDERS, PARCELS)
    s.sql("UPDATE orders SET user_id = 2 WHERE id = 1")
    s.erase()
    assert s.ids()["orders"] == "1 2 3"
    s.sql("DELETE FROM orders WHERE id = 1; INSERT INTO orders VALUES (1, NULL, 'New St', 9)")
    facts = s.erase()
    assert s.ids()["orders"] == s.ids()["parcels"] == "1 2 3" and not facts["verified"], facts


@case("sqlite")
def rows_that_only_a_rollback_leads_to_are_reported(s):
    s.create(users=users(), notes=(f"user_id int, {refers('user_id', 'users')}", "(1, 1), (2, 2)"))
    s.decide({"mention": "notes.user_id"})
    facts, _, ids = erase_twice(s, lambda: s.decide({"owner": "notes.user_id"}))
    assert ids["notes"] == "1 2" and not facts["verified"] and "roll it back" in str(facts["not_searched"]), facts


@case("sqlite", "postgres")
def a_row_with_two_masked_references_stays_and_counts_once(s):
    s.create(users=users(), orders=(f"buyer int, payer int, {refers('buyer', 'users')}, {refers('payer', 'users')}",
                                    "(1, 1, 1), (2, 1, 1), (3, 2, 2)"))
    s.decide({"owner": ["orders.buyer", "orders.payer"]}, orders={"mask": {"buyer": None, "payer": None}})
    assert "2 to mask" in s.subject("erase", ANN, "--dry-run")
    facts = s.erase_to(users="2", orders="1 2 3")
    assert facts["verified"] and (facts["deleted"], facts["masked"]) == (1, 2), facts


@case("sqlite")
def previews_work_beside_the_daemon(s):
    create_shop(s)
    s.decide(ORDERS)
    s.erase("email=bob@x.example")
    s.sql("INSERT INTO users VALUES (2, 'bob@x.example')")
    before = s.dump()
    with serving("--data", s.data):
        for words in (("erase", ANN, "--dry-run"), ("replay", "--since", "2020-01-01", "--dry-run"), ("find", ANN),
                      ("export", ANN), ("review",)):
            s.subject(*words)
    assert s.dump() == before


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
