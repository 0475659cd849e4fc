#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""In a map, each link has one meaning, and a link without one deletes nothing.

Usage: BUILD [--long] [NAME...]"""
import json
import pathlib
import sys

import paths  # noqa: F401
from test_subject_sql import SubjectSite, refers
from harness import ALL, INPUT, KILLED, case, cases, run_cases, start_over

cases.clear()  # those of the imported suite

ENGINES = "sqlite", "postgres", "mariadb"
ANN = "email=ann@x.example"
USERS = {"store": "db", "people": True, "find": [{"id": "id"}, {"email": "email"}]}
CASCADE, SET_NULL = "ON DELETE CASCADE", "ON DELETE SET NULL"


class LinkSite(SubjectSite):
    def create(self, **tables):
        """Each table is (COLUMNS BESIDE ITS ID, ROWS)."""
        self.tables = list(tables)
        for name, (columns, rows) in tables.items():
            self.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, {columns}); INSERT INTO {name} VALUES {rows};")

    def decide(self, *links, review=True, **places):
        """Writes a map. Tables that stay out of it are excused, so that it can be reviewed."""
        places = {"users": USERS} | {name: {"store": "db"} | place for name, place in places.items()}
        self.map.write_text(json.dumps({
            "version": 3, "identities": ["email", "id"], "stores": {"db": self.url}, "places": places,
            "links": {"db": links}, "not_personal": {"db": dict.fromkeys(self.tables, "excused")}}))
        pathlib.Path(f"{self.map}.reviewed").unlink(missing_ok=True)
        self.reviews_itself = False
        if review:
            self.subject("review")

    def erase(self, *words):
        """Returns the certificate."""
        answer = json.JSONDecoder().raw_decode(self.subject("erase", *(words or [ANN]), "--yes", "--json"))[0]
        self.operation = str(answer["id"])
        return json.loads(pathlib.Path(self.data, f"certificates/op-{answer['id']}.json").read_text())

    def ids(self):
        return {table: " ".join(self.rows(table, columns="id")) for table in self.tables}

    def dump(self):
        return {table: self.rows(table) for table in self.tables}

    def erase_to(self, words=(), **expected):
        """Erases, compares the ids that stay, and rolls back. Returns the certificate."""
        before = self.dump()
        facts = self.erase(*words)
        assert self.ids() == expected, (self.ids(), facts)
        self.drover("rollback", self.operation, "--yes")
        assert self.dump() == before
        return facts

    def count(self, table, where):
        return self.number(f"SELECT count(*) FROM {table} WHERE {where}")


def counted(rows):
    return {row["link"]: row.get("rows", row.get("values")) for row in rows}


def users(more="", ann="", bob=""):
    return f"email varchar(40){more}", f"(1, 'ann@x.example'{ann}), (2, 'bob@x.example'{bob})"


def create_forum(s):
    """Ann's post 1 has Bob's comment 1. She has commented on his post 3, and edited it."""
    s.create(users=users(),
             posts=(f"user_id int NOT NULL, edited_by int, {refers('user_id', 'users')}, "
                    f"{refers('edited_by', 'users')}", "(1, 1, NULL), (2, 1, 2), (3, 2, 1)"),
             comments=(f"user_id int NOT NULL, post_id int NOT NULL, body text, {refers('user_id', 'users')}, "
                       f"{refers('post_id', 'posts', CASCADE)}", "(1, 2, 1, 'a'), (2, 1, 3, 'b'), (3, 1, 1, 'c')"),
             pictures=(f"post_id int NOT NULL, {refers('post_id', 'posts')}", "(1, 1), (2, 2), (3, 3)"),
             uploads=(f"user_id int, caption text, {refers('user_id', 'users', SET_NULL)}",
                      "(1, 1, 'passport'), (2, 2, 'cat')"))


OWNED = {"owner": ["posts.user_id", "comments.user_id", "pictures.post_id"]}
EDITED = {"mention": "posts.edited_by"}
UPLOADS = {"owner": "uploads.user_id"}
COMMENTS = {"owner": "comments.post_id", "shared": "erase"}
ERASED = {"users": "2", "posts": "3", "comments": "", "pictures": "3", "uploads": "2"}


@case(*ENGINES, long=ALL)
def the_map_decides_whatever_the_foreign_key_does(s):
    create_forum(s)
    s.decide(OWNED, EDITED, UPLOADS, COMMENTS)
    facts = s.erase_to(**ERASED)
    assert facts["verified"] and counted(facts["links"]) == {"posts.edited_by": 1}
    s.decide(OWNED, EDITED, COMMENTS, {"mention": "uploads.user_id"})
    facts = s.erase_to(**ERASED | {"uploads": "1 2"})
    assert facts["verified"] and counted(facts["links"]) == {"posts.edited_by": 1, "uploads.user_id": 1}


@case(*ENGINES, long=ALL)
def a_link_without_a_decision_deletes_nothing_and_a_later_erasure_finds_its_rows(s):
    create_forum(s)
    for undecided in [], [UPLOADS | {"review": "ask"}], [{"undecided": "uploads.user_id"}]:
        s.decide(OWNED, EDITED, COMMENTS, *undecided, review=False)
        assert counted(s.find(ANN)["open_links"]) == {"uploads.user_id": 1}
        facts = s.erase_to(**ERASED | {"users": "1 2", "uploads": "1 2"})
        assert not facts["verified"] and counted(facts["open_links"]) == {"uploads.user_id": 1}
    before = s.dump()
    s.erase()
    first = s.operation
    assert s.count("uploads", "user_id = 1") == 1
    s.decide(OWNED, EDITED, UPLOADS, COMMENTS)
    assert s.erase()["verified"] and s.ids() == ERASED
    for operation in s.operation, first:
        s.drover("rollback", operation, "--yes")
    assert s.dump() == before


@case("sqlite")
def an_undecided_link_without_rows_of_the_person_does_not_matter(s):
    create_forum(s)
    s.sql("DELETE FROM uploads WHERE id = 1")
    s.decide(OWNED, EDITED, COMMENTS, {"undecided": "uploads.user_id"})
    assert s.erase_to(**ERASED)["verified"]


@case(*ENGINES, long=ALL)
def another_persons_row_keeps_its_parent_and_all_else_goes(s):
    create_forum(s)
    for sharing in {}, {"shared": "keep"}:
        s.decide(OWNED, EDITED, UPLOADS, {"owner": "comments.post_id"} | sharing)
        facts = s.erase_to(users="1 2", posts="1 3", comments="1", pictures="3", uploads="2")
        assert not facts["verified"] and counted(facts["open_links"]) == {"comments.post_id": 1}
        assert {row["place"]: row["blocked"] for row in facts["places"] if row["blocked"]} == {"users": 1, "posts": 1}
        assert facts["deleted"] == 6


@case("sqlite", "postgres")
def one_blocked_person_of_a_list_does_not_keep_the_others(s):
    create_forum(s)
    s.sql("DELETE FROM uploads WHERE id = 2; DELETE FROM comments")
    s.decide(OWNED, EDITED, COMMENTS, {"undecided": "uploads.user_id"})
    s.erase_to([ANN, "email=bob@x.example"], users="1", posts="", comments="", pictures="", uploads="1")


@case("sqlite", "postgres")
def a_killed_erasure_with_blocked_rows_goes_on(s):
    create_forum(s)
    s.decide(OWNED, EDITED, UPLOADS, {"owner": "comments.post_id"})
    s.subject("erase", ANN, "--yes", code=KILLED, fault="subject.looks_again=kill")
    s.sql("INSERT INTO uploads VALUES (3, 1, 'late')")
    s.drover("run", "1")
    assert s.ids() == {"users": "1 2", "posts": "1 3", "comments": "1", "pictures": "3", "uploads": "2"}


@case(*ENGINES)
def what_a_masked_person_owns_goes_and_what_a_kept_row_owns_stays(s):
    create_forum(s)
    masked = USERS | {"mask": {"email": None}}
    s.decide(OWNED, EDITED, UPLOADS, COMMENTS, users=masked)
    assert s.erase()["verified"] and s.ids() == ERASED | {"users": "1 2"}
    assert s.count("posts", "edited_by IS NULL") == 1
    s.drover("rollback", s.operation, "--yes")
    s.decide(OWNED, EDITED, UPLOADS, {"owner": "comments.post_id", "shared": "keep"}, users=masked,
             posts={"action": "keep", "reason": "published"})
    facts = s.erase_to(users="1 2", posts="1 2 3", comments="1", pictures="1 2 3", uploads="2")
    assert facts["verified"] and facts["kept"] == 4, facts


def create_social(s, key=True):
    """Bob follows Ann's account 11. Cy, who has only the account 13, has invited her."""
    def to_account(column):
        return f", {refers(column, 'accounts', CASCADE)}" * key
    s.create(accounts=("username varchar(20)", "(11, 'ann'), (12, 'bob'), (13, 'cy')"),
             users=users(f", account_id int NOT NULL{to_account('account_id')}", ", 11", ", 12"),
             follows=(f"account_id int NOT NULL, target_id int NOT NULL, note text{to_account('account_id')}"
                      f"{to_account('target_id')}", "(1, 11, 12, ''), (2, 12, 11, ''), (3, 12, 13, '')"),
             invites=(f"email varchar(40), account_id int{to_account('account_id')}", "(1, 'ann@x.example', 13)"),
             posts=(f"account_id int NOT NULL, photo text{to_account('account_id')}",
                    "(1, 11, 'a'), (2, 12, 'b'), (3, 13, 'c')"))
    return ({"same_person": "users.account_id", "to": "accounts.id"},
            {"owner": ["follows.account_id", "follows.target_id"], "to": "accounts.id", "shared": "erase"},
            {"owner": ["posts.account_id", "invites.account_id"], "to": "accounts.id"},
            {"owner": "invites.email", "to": "email", "shared": "erase"})


SOCIAL = {"accounts": "12 13", "users": "2", "follows": "3", "invites": "", "posts": "2 3"}


@case(*ENGINES, long=ALL)
def the_walk_goes_up_only_through_same_person(s):
    s.decide(*create_social(s))
    assert s.erase_to(**SOCIAL)["verified"]


@case("sqlite", "postgres")
def links_need_no_foreign_keys(s):
    links = create_social(s, key=False)
    s.decide(*links)
    assert s.erase_to(**SOCIAL)["verified"]
    s.decide(*links[:2], links[3], {"owner": "invites.account_id", "to": "accounts.id"})
    facts = s.erase_to(**SOCIAL | {"posts": "1 2 3"})
    assert not facts["verified"] and [row["column"] for row in facts["still_found"]] == ["account_id"]


@case("sqlite", "postgres")
def an_account_that_another_person_has_too_stays(s):
    same, *links = create_social(s)
    s.sql("UPDATE users SET account_id = 11")
    for sharing, is_verified in ({}, False), ({"shared": "keep"}, True):
        s.decide(same | sharing, *links)
        facts = s.erase_to(accounts="11 12 13", users="2", follows="1 2 3", invites="", posts="1 2 3")
        assert (facts["verified"], facts["shared"]) == (is_verified, 1), facts


@case("sqlite", "postgres")
def an_undecided_link_up_keeps_the_row_that_leads_there(s):
    _, *links = create_social(s)
    s.decide(*links, review=False)
    facts = s.erase_to(accounts="11 12 13", users="1 2", follows="1 2 3", invites="", posts="1 2 3")
    assert counted(facts["open_links"]) == {"users.account_id": 1}


@case("sqlite", "postgres")
def same_person_leads_both_ways_between_two_tables_of_people(s):
    s.decide(*create_social(s), review=False, accounts={"people": True, "find": {"username": "name"}})
    s.map.write_text(s.map.read_text().replace('["email", "id"]', '["email", "id", "name"]'))
    s.subject("review")
    for identity in ANN, "name=ann", "id=1":
        assert s.erase_to([identity], **SOCIAL)["verified"]


@case("sqlite", "postgres")
def values_come_from_a_tables_rows_under_every_root(s):
    """Ann has ordered as a member, by her account, and as a guest. Bob shares the address 3."""
    s.create(addresses=("street text", "(1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')"),
             accounts=("nick text", "(11, 'ann'), (12, 'bob')"),
             users=users(f", account_id int, {refers('account_id', 'accounts')}", ", 11", ", 12"),
             orders=(f"account_id int, email varchar(40), address_id int NOT NULL, {refers('account_id', 'accounts')}, "
                     f"{refers('address_id', 'addresses')}",
                     "(1, 11, NULL, 1), (2, NULL, 'ann@x.example', 2), (3, 11, NULL, 3), (4, 12, NULL, 3)"),
             receipts=("order_no int", "(1, 1), (2, 2), (4, 4)"))
    s.decide({"same_person": {"link": "orders.address_id", "to": "addresses.id"}, "shared": "keep"},
             {"same_person": "users.account_id", "to": "accounts.id"},
             {"owner": ["orders.account_id", {"link": "orders.email", "to": "email"}]},
             receipts={"find": {"order_no": "orders.id"}}, orders={})
    facts = s.erase_to(addresses="3 4", accounts="12", users="2", orders="4", receipts="4")
    assert facts["verified"] and facts["shared"] == 1, facts


def create_addresses(s, confirmed=True):
    s.create(users=users(", former_email varchar(40)", ", 'old@x.example'", ", NULL"),
             emails=(f"user_id int NOT NULL, address varchar(40), verified_at date, {refers('user_id', 'users')}",
                     "(1, 1, 'work@x.example', '2020-01-01'), (2, 1, 'typo@x.example', NULL), "
                     "(3, 1, 'BOB@x.example', '2020-01-01'), (4, 2, 'cy@x.example', NULL)"),
             newsletter=("email varchar(40)", "(1, 'Old@x.example'), (2, 'work@x.example'), (3, 'bob@x.example'), "
                                              "(4, 'cy@x.example')"))
    confirmation = {"confirmed_by": "verified_at"} if confirmed else {}
    s.decide({"same_person": [{"link": "emails.user_id", "to": "users.id"},
                              {"link": "emails.address", "to": "email"} | confirmation,
                              {"link": "users.former_email", "to": "email"}]},
             {"owner": "newsletter.email", "to": "email"})


@case(*ENGINES, long=ALL)
def further_addresses_are_used_unless_they_are_unconfirmed_or_somebody_elses(s):
    create_addresses(s)
    for identity in ANN, "email=work@x.example", "id=1":
        facts = s.erase_to([identity], users="2", emails="4", newsletter="3 4")
        assert facts["verified"] and [row["values"] for row in facts["unused_identities"]] == [1, 1], facts
        assert "x.example" not in json.dumps(facts)


@case("sqlite", "postgres")
def an_unconfirmed_or_former_address_does_not_lead_to_the_account(s):
    create_addresses(s)
    assert not s.erase_to(["email=cy@x.example"], users="1 2", emails="1 2 3 4", newsletter="1 2 3")["verified"]
    assert not s.erase_to(["email=old@x.example"], users="1 2", emails="1 2 3 4", newsletter="2 3 4")["verified"]


@case("sqlite")
def archives_and_replays_know_the_former_address_but_not_the_one_that_is_bobs(s):
    for confirmed in True, False:
        start_over(s)
        create_addresses(s, confirmed)
        s.purge("newsletter", "id IN (1, 3)")
        s.erase()
        s.drover("rollback", "1", "--yes")
        assert s.ids()["newsletter"] == "3 4"
        s.sql("INSERT INTO newsletter VALUES (1, 'old@x.example')")
        s.subject("replay", "--since", "2020-01-01", "--yes")
        assert s.ids() == {"users": "2", "emails": "4", "newsletter": "3 4"}


@case("sqlite")
def an_address_that_is_only_written_in_the_persons_row_is_not_recorded_as_theirs(s):
    s.create(users=users(), gifts=("user_id int, email text", "(1, 1, 'bob@x.example')"))
    s.write_map("""
      users: {store: db, find: {email: email}}
      gifts: {store: db, find: [{user_id: users.id}, {email: {from: email, ignore_case: true}}], shared: erase}""")
    s.erase()
    s.subject("replay", "--since", "2020-01-01", "--yes")
    assert s.ids() == {"users": "2", "gifts": ""}


@case("sqlite", "postgres")
def a_polymorphic_link_has_a_decision_for_each_type(s):
    s.create(users=users(), posts=(f"user_id int NOT NULL, {refers('user_id', 'users')}", "(2, 1), (1, 2)"),
             tags=("owner_type varchar(9), owner_id int", "(1, 'User', 1), (2, 'Post', 1), (3, 'Post', 2)"))

    def tags(kind, table):
        return {"link": "tags.owner_id", "to": f"{table}.id", "when": {"owner_type": kind}}
    s.decide({"owner": ["posts.user_id", tags("User", "users"), tags("Post", "posts")]})
    assert s.erase_to(users="2", posts="1", tags="2")["verified"]
    s.decide({"owner": ["posts.user_id", tags("User", "users")]}, {"undecided": tags("Post", "posts")})
    assert counted(s.erase_to(users="1 2", posts="1 2", tags="2 3")["open_links"]) == {"tags.owner_id": 1}


@case("sqlite", "postgres")
def an_unrelated_column_is_not_taken_for_an_id_and_a_key_of_two_columns_has_one_name(s):
    s.create(users=users(", team int, UNIQUE (team, id)", ", 7", ", 7"),
             notes=("team int, user_id int, FOREIGN KEY (team, user_id) REFERENCES users (team, id)",
                    "(1, 7, 1), (2, 7, 2)"),
             imports=("user_id int", "(1, 1)"))
    s.decide({"owner": "notes.team+user_id"})
    assert not s.erase_to(users="2", notes="2", imports="1")["verified"]
    s.decide({"owner": "notes.team+user_id"}, {"unrelated": "imports.user_id"})
    assert s.erase_to(users="2", notes="2", imports="1")["verified"]


@case("sqlite", "postgres")
def a_hold_a_replay_and_an_export_follow_the_links(s):
    s.decide(*create_social(s))
    before = s.dump()
    report = json.JSONDecoder().raw_decode(s.subject("export", ANN))[0]
    assert {place["place"]: len(place["items"]) for place in report["places"] if place["items"]} == {
        "users": 1, "accounts": 1, "follows": 2, "posts": 1}, report
    s.drover("legal-hold", "add", "case", ANN, "--map", str(s.map), "--note", "x")
    s.erase()
    assert s.dump() == before
    s.drover("legal-hold", "release", "case")
    s.subject("replay", "--finish", s.operation, "--yes")
    assert s.ids() == SOCIAL
    s.sql("INSERT INTO accounts VALUES (11, 'ann'); INSERT INTO users VALUES (1, 'ann@x.example', 11);"
          "INSERT INTO posts VALUES (1, 11, 'a')")
    s.subject("replay", "--since", "2020-01-01", "--yes")
    assert s.ids() == SOCIAL


@case("sqlite")
def older_archives_keep_the_rows_of_the_persons_account_out(s):
    s.decide(*create_social(s))
    s.purge("posts", "id < 3")
    s.erase()
    s.drover("rollback", "1", "--yes")
    assert s.ids() == SOCIAL


@case("sqlite")
def mistakes_in_links_are_refused_with_their_line(s):
    create_forum(s)
    for wrong in ([{"owner": "posts"}], [OWNED, {"mention": "posts.user_id"}], [{"owner": "a.b", "mention": "a.c"}],
                  [{"same_person": "posts.user_id"}], [{"owner": "posts.user_id", "to": "nothing"}],
                  [{"owner": "posts.nope", "to": "users.id"}], [{"owner": "posts.user_id", "when": {"a": 1}}],
                  [{"same_person": "users.id", "to": "users.id"}], ["posts.user_id"],
                  [{"owner": "posts.user_id", "confirmed_by": "id"}],
                  [{"owner": "posts.user_id", "to": "users.id", "when": {"id": 1}}],
                  [{"owner": "posts.id", "to": "users.id", "when": {"edited_by": n}} for n in (1, 2, 1)]):
        s.decide(*wrong, review=False)
        assert f"{s.map.name}:1" in s.subject("find", ANN, code=INPUT)
    s.decide(OWNED, review=False, posts={"owners": ["user_id"]})
    s.subject("find", ANN, code=INPUT)
    s.decide(OWNED, review=False)
    s.map.write_text(s.map.read_text().replace('"version": 3', '"version": 2'))
    s.subject("find", ANN, code=INPUT)


# ---- places with "find" ----

@case("sqlite")
def an_erasure_is_not_verified_while_unlinked_rows_have_the_id_of_the_account_or_a_former_address(s):
    s.create(accounts=("nick text", "(11, 'ann')"), users=("email text, former_email text, account_id int",
                                                           "(1, 'ann@x.example', 'old@x.example', 11)"),
             posts=("account_id int", "(1, 11)"), newsletter=("email text", "(1, 'old@x.example')"))
    s.write_map("""
      users: {store: db, find: {email: email}}
      accounts: {store: db, find: {id: users.account_id}}""")
    facts = s.erase_to(accounts="", users="", posts="1", newsletter="1")
    assert {row["table"] for row in facts["still_found"]} == {"main.posts", "main.newsletter"}


@case("sqlite")
def a_log_entry_about_the_person_is_masked_although_its_table_has_a_key_to_people(s):
    s.create(users=users(), log=(f"user_id int NOT NULL, about int, label text, {refers('user_id', 'users')}",
                                 "(1, 2, 1, 'Ann')"))
    s.link(owner="log.user_id")
    s.write_map("""
      users: {store: db, find: {email: email}}
      about_her: {store: db, table: log, find: {about: users.id}, mask: {label: {text: erased}}, shared: erase}""")
    s.erase()
    assert s.count("log", "label = 'erased'") == 1 and s.ids()["users"] == "2"


def open_site(kind, folder):
    return LinkSite(kind, f"{folder}/{kind}")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
