#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""What stays under a map of version 3: other people's rows, kept rows, and the way back to an open link.

Usage: BUILD [--long] [NAME...]"""
import json
import sys

import paths  # noqa: F401
from test_subject_links import ANN, USERS, counted, open_site, users
from test_subject_sql import refers
from harness import ALL, INPUT, case, cases, run_cases, start_over

cases.clear()  # those of the imported suites

ENGINES = "sqlite", "postgres", "mariadb"
MASKED = USERS | {"mask": {"email": None}}
TAX = {"action": "keep", "reason": "tax"}
BY_USER = f"user_id int NOT NULL, {refers('user_id', 'users')}"
ONE_EACH = BY_USER, "(1, 1), (2, 2)"


def typed(link, to, kind):
    return {"link": link, "to": to, "when": {"kind": kind}}


def addresses(confirmed_by):
    return {"same_person": [{"link": "emails.user_id", "to": "users.id"},
                            {"link": "emails.address", "to": "email", "confirmed_by": confirmed_by}]}


# ---- other people ----

@case(*ENGINES, long=ALL)
def shared_is_decided_for_each_link(s):
    """Bob has answered Ann's post 1, and her comment 2. His comment 4 notifies her."""
    s.create(users=users(), posts=ONE_EACH,
             comments=(f"post_id int, parent_id int, notify varchar(40), body text, {BY_USER}, "
                       f"{refers('post_id', 'posts')}, {refers('parent_id', 'comments')}",
                       "(1, 1, NULL, NULL, 'a', 2), (2, 2, NULL, 'ann@x.example', 'b', 1), (3, 2, 2, NULL, 'c', 2), "
                       "(4, 2, NULL, 'ann@x.example', 'd', 2)"))
    s.decide({"owner": ["posts.user_id", "comments.user_id"]},
             {"owner": "comments.notify", "to": "email", "shared": "erase"},
             {"owner": ["comments.post_id", "comments.parent_id"], "shared": "keep"})
    facts = s.erase_to(users="1 2", posts="1 2", comments="1 2 3")
    assert counted(facts["open_links"]) == {"comments.post_id": 1, "comments.parent_id": 1}


@case("sqlite")
def a_links_keep_outweighs_its_tables_erase_and_decides_no_other_link(s):
    s.create(users=users(), messages=(f"a int, b int, c int, body text, {refers('a', 'users')}, "
                                      f"{refers('b', 'users')}, {refers('c', 'users')}", "(1, 2, 1, NULL, 'x')"))
    s.decide({"owner": ["messages.a", "messages.b"]}, {"owner": "messages.c", "shared": "keep"}, users=MASKED)
    assert counted(s.erase_to(users="1 2", messages="1")["open_links"]) == {"messages.b": 1}
    for sharing, left in ({"shared": "keep"}, "1"), ({}, ""):
        s.decide({"owner": ["messages.a", "messages.c"]}, {"owner": "messages.b"} | sharing, users=MASKED,
                 messages={"shared": "erase"})
        assert s.erase_to(users="1 2", messages=left)["verified"]


@case("sqlite", "postgres")
def an_owner_link_never_makes_a_second_person(s):
    """Dan's boss is Ann. Her guest order makes drover read the staff a second time."""
    s.create(users=users(), orders=("email varchar(40)", "(1, 'ann@x.example')"),
             staff=(f"email varchar(40), order_no int, boss int, {refers('boss', 'staff')}",
                    "(1, 'ann@x.example', NULL, NULL), (2, 'dan@x.example', NULL, 1)"))
    s.decide({"owner": [{"link": "orders.email", "to": "email"}, "staff.boss"]}, orders={},
             staff={"people": True, "find": [{"email": "email"}, {"order_no": "orders.id"}]})
    assert not s.erase_to([ANN, "--accept", "two-accounts"], users="2", orders="", staff="1 2")["verified"]


@case(*ENGINES, long=ALL)
def somebody_who_has_typed_the_persons_address_stays_and_the_certificate_names_the_link(s):
    s.create(users=users(", new_email varchar(40)", ", NULL", ", 'ann@x.example'"), posts=ONE_EACH,
             emails=(f"address varchar(40), ok int, {BY_USER}", "(1, 'ann@x.example', 0, 2)"))
    for meaning, more in ("owner", {"shared": "keep"}), ("unrelated", {}), ("same_person", {}):
        s.decide({"owner": "posts.user_id"}, addresses("ok"), {meaning: "users.new_email", "to": "email"} | more)
        facts = s.erase_to(users="2", posts="2", emails="1")
        assert facts["verified"] and counted(facts["links"]) == {"users.new_email": 1, "emails.address": 1}, facts


@case("sqlite", "postgres")
def only_a_value_that_its_own_column_confirms_leads_to_an_account(s):
    s.create(users=users(), emails=(f"address varchar(40), state varchar(20), phone varchar(20), ok int, {BY_USER}",
                                    "(1, 'b@x.example', 'true', '5551234', 0, 2), "
                                    "(2, 'cy@x.example', 'unconfirmed', '5559876', 1, 2)"))
    s.decide(addresses("state"), {"same_person": "emails.phone", "to": "phone", "confirmed_by": "ok"}, review=False)
    s.map.write_text(s.map.read_text().replace('["email", "id"]', '["email", "id", "phone"]'))
    for identity in "phone=5551234", "email=cy@x.example":
        s.erase(identity)
        assert s.ids() == {"users": "1 2", "emails": "1 2"}
    for identity in "phone=5559876", "email=b@x.example":
        s.erase_to([identity], users="1", emails="")


@case("sqlite")
def a_strangers_unconfirmed_entry_comes_back_from_an_archive(s):
    s.create(users=users(), emails=(f"address varchar(40), ok int, {BY_USER}",
                                    "(1, 'ann@x.example', 0, 2), (2, 'work@x.example', 1, 1), (3, 'b@x', 1, 2)"))
    s.decide(addresses("ok"))
    s.purge("emails", "id IN (1, 2)")
    s.erase()
    s.drover("rollback", "1", "--yes")
    assert s.ids() == {"users": "2", "emails": "1 3"}


@case("sqlite", "postgres")
def an_undecided_author_protects_a_comment(s):
    s.create(users=users(), posts=ONE_EACH,
             comments=(f"post_id int, kind varchar(9), author_id int, email varchar(40), {refers('post_id', 'posts')}",
                       "(1, 1, 'User', 2, NULL), (2, 1, NULL, NULL, 'guest@x.example'), (3, 1, 'User', 1, NULL)"))
    s.decide({"owner": ["posts.user_id", "comments.post_id"]},
             {"undecided": [typed("comments.author_id", "users.id", "User"),
                            {"link": "comments.email", "to": "email"}]})
    assert counted(s.erase_to(users="1 2", posts="1 2", comments="1 2")["open_links"]) == {"comments.post_id": 2}


@case("sqlite", "postgres")
def another_persons_row_keeps_its_parent_under_a_polymorphic_link(s):
    s.create(users=users(), posts=ONE_EACH, comments=(f"kind varchar(9), of_id int, {BY_USER}", "(1, 'Post', 1, 2)"))
    owned = {"owner": ["posts.user_id", "comments.user_id"]}
    s.decide(owned, {"owner": typed("comments.of_id", "posts.id", "Post"), "shared": "keep"})
    assert counted(s.erase_to(users="1 2", posts="1 2", comments="1")["open_links"]) == {"comments.of_id": 1}
    s.decide(owned, {"owner": typed("comments.of_id", "posts.id", "Post"), "shared": "erase"})
    assert s.erase_to(users="2", posts="2", comments="")["verified"]
    assert "not verified" not in s.subject("export", ANN)


# ---- rows that the map keeps ----

@case(*ENGINES, long=ALL)
def what_a_kept_row_owns_stays_under_a_polymorphic_link(s):
    s.create(users=users(), posts=ONE_EACH, invoices=ONE_EACH,
             items=(f"invoice_id int, {refers('invoice_id', 'invoices')}", "(1, 1)"),
             files=("kind varchar(9), of_id int", "(1, 'Post', 1), (2, 'Invoice', 1), (3, 'Item', 1), (4, 'User', 1)"))
    files = [typed("files.of_id", f"{kind.lower()}s.id", kind) for kind in ("Post", "Invoice", "Item", "User")]
    s.decide({"owner": ["posts.user_id", "invoices.user_id", "items.invoice_id", *files]}, users=MASKED, invoices=TAX)
    facts = s.erase_to(users="1 2", posts="2", invoices="1 2", items="1", files="2 3")
    assert facts["verified"] and facts["kept"] == 4, facts


@case("sqlite", "postgres")
def a_place_with_find_speaks_only_for_what_it_finds(s):
    s.create(users=users(), invoices=ONE_EACH,
             items=(f"invoice_id int, gift varchar(40), {refers('invoice_id', 'invoices')}", "(1, 1, NULL)"),
             posts=(f"about int, label text, {BY_USER}", "(1, NULL, 'a', 1), (2, 1, 'Ann', 2)"))
    owned = {"owner": ["invoices.user_id", "items.invoice_id", "posts.user_id"]}
    places = {"users": MASKED, "invoices": TAX, "gifts": {"table": "items", "find": {"gift": "email"}},
              "about": {"table": "posts", "find": {"about": "users.id"}, "mask": {"label": {"text": "x"}},
                        "shared": "erase"}}
    s.decide(owned, **places)
    facts = s.erase_to(users="1 2", invoices="1 2", items="1", posts="1 2")
    assert counted(facts["open_links"]) == {"posts.user_id": 1}
    s.decide(owned, {"owner": "posts.label", "to": "email"}, review=False, **places)
    assert 'without "find"' in s.subject("find", ANN, code=INPUT)
    s.decide(owned, posts={}, **places)
    assert s.erase_to(users="1 2", invoices="1 2", items="1", posts="2")["verified"]


@case(*ENGINES)
def rows_can_pass_to_a_placeholder(s):
    s.create(users=users(), posts=ONE_EACH)
    s.sql("INSERT INTO users VALUES (9, 'ghost')")
    s.decide({"owner": "posts.user_id"}, posts={"mask": {"user_id": {"text": "9"}}})
    assert json.JSONDecoder().raw_decode(s.subject("erase", ANN, "--dry-run", "--json"))[0]["estimated"] == 2
    assert s.erase()["verified"] and s.ids() == {"users": "2 9", "posts": "1 2"}
    assert s.count("posts", "user_id = 9") == 1
    s.drover("rollback", s.operation, "--yes")
    assert s.count("posts", "user_id = 1") == 1


# ---- the way back ----

@case(*ENGINES, long=ALL)
def an_open_link_keeps_the_addresses_that_lead_to_it(s):
    for undecided in "posts.user_id", {"link": "newsletter.email", "to": "email"}, typed("tags.of_id", "posts.id", "P"):
        for person in USERS, MASKED:
            start_over(s)
            s.create(users=users(), posts=ONE_EACH, tags=("kind varchar(9), of_id int", "(1, 'P', 1)"),
                     emails=(f"address varchar(40), ok int, {BY_USER}", "(1, 'work@x.example', 1, 1)"),
                     newsletter=("email varchar(40)", "(1, 'work@x.example')"))
            links = ["posts.user_id", {"link": "newsletter.email", "to": "email"}, typed("tags.of_id", "posts.id", "P")]
            s.decide(addresses("ok"), {"owner": [link for link in links if link != undecided]},
                     {"undecided": undecided}, users=person)
            assert not s.erase(ANN, "--irreversible")["verified"]
            assert s.count("users", "email = 'ann@x.example'") == 1 and s.ids()["emails"] == "1"
            s.decide(addresses("ok"), {"owner": links}, users=person)
            assert s.erase("email=work@x.example")["verified"]
            assert s.ids() == {"users": "2" if person is USERS else "1 2", "posts": "2", "tags": "", "emails": "",
                               "newsletter": ""}


@case("sqlite")
def a_mention_of_a_blocked_row_is_not_reported_as_cleared(s):
    s.create(users=users(), posts=(f"edited_by int, {BY_USER}, {refers('edited_by', 'users')}",
                                   "(1, NULL, 1), (2, 1, 2)"))
    s.decide({"undecided": "posts.user_id"}, {"mention": "posts.edited_by"})
    assert s.erase_to(users="1 2", posts="1 2")["links"] == []


@case("sqlite")
def another_persons_row_blocks_a_long_chain(s):
    rows = ", ".join(f"({n}, {n - 1 or 'NULL'}, {1 + (n == 3000)})" for n in range(1, 3001))
    s.create(users=users(), versions=(f"previous int, {BY_USER}, {refers('previous', 'versions')}", rows))
    s.decide({"owner": ["versions.user_id", "versions.previous"]})
    assert [place["blocked"] for place in s.find(ANN)["places"]] == [1, 2999]


@case(*ENGINES)
def rows_of_the_person_that_refer_to_each_other_do_not_keep_each_other(s):
    s.create(users=users(", pinned_id int", ", NULL", ", NULL"),
             posts=(f"parent_id int, thread_id int NOT NULL, {BY_USER}, {refers('parent_id', 'posts')}, "
                    f"{refers('thread_id', 'posts')}", "(1, 1, 1, 1), (2, 1, 1, 1), (3, NULL, 3, 2)"))
    s.sql("UPDATE users SET pinned_id = 1 WHERE id = 1")
    s.decide({"owner": "posts.user_id"}, {"unrelated": "posts.thread_id"},
             {"undecided": ["posts.parent_id", {"link": "users.pinned_id", "to": "posts.id"}]})
    assert s.erase_to(users="2", posts="3")["verified"]


@case("sqlite")
def the_erasure_of_a_new_account_does_not_settle_an_open_link(s):
    s.create(users=users(), posts=("user_id int", "(1, 1)"))
    s.decide({"undecided": "posts.user_id", "to": "users.id"})
    s.erase(ANN, "--irreversible")
    s.sql("DELETE FROM users WHERE id = 1; INSERT INTO users VALUES (3, 'ann@x.example')")
    s.erase()
    listed = json.JSONDecoder().raw_decode(s.drover("subject", "list", "--json"))[0]["erasures"]
    assert [erasure["needs_settling"] for erasure in listed if erasure["operation"] == 1] == [True]


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
