#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""A map before version 3 is refused in new requests, and converted for what an earlier release has stored.

The rows that stay in each case are those that 0.6.0 left with the old map, unless the case says otherwise.
Usage: BUILD [--long] [NAME...]"""
import json
import pathlib
import sys

import paths  # noqa: F401
from test_subject_links import ANN, CASCADE, ENGINES, ERASED, LinkSite, create_forum, create_social, users
from test_subject_sql import refers
from harness import ALL, INPUT, ask, case, cases, run_cases, same, serving, start_over
from pasting import paste, suggested
from subject_maps import review

cases.clear()  # those of the imported suites


class OldSite(LinkSite):
    def write_old(self, places, version=1):
        """Version 1 is what a map without `version` has."""
        self.map.write_text(f"identities: [email, id]\nstores: {{db: '{self.url}'}}\nplaces:{places}\n"
                            + f"version: {version}\n" * (version > 1))
        pathlib.Path(f"{self.map}.reviewed").unlink(missing_ok=True)

    def convert(self, places, version=1):
        """Saves the converted map, and returns the meaning of each link."""
        self.write_old(places, version)
        answer = json.JSONDecoder().raw_decode(self.subject("convert", "--json"))[0]
        self.map.write_text(answer["text"])
        meanings = {link if isinstance(link, str) else link["link"]: meaning
                    for entry in answer["file"].get("links", {}).get("db", [])
                    for meaning, links in entry.items() if meaning != "shared" for link in links}
        if "undecided" not in meanings.values():
            review(f"{self.data}-review", self.map)
        return meanings

    def purge(self, table):
        self.drover("sql", "purge", "--url", self.url, "--table", table, "--where", "id > 0", "--allow-scan",
                    "--allow-all", "--yes")


USERS = "\n  users: {store: db, find: {email: email}, %s}"


# ---- the refusal ----

@case("sqlite")
def new_requests_are_refused_with_the_command_that_converts_the_map(s):
    create_forum(s)
    before = s.dump()
    for version in 1, 2:
        s.write_old(USERS % "shared: erase", version)
        for words in (("subject", "erase", ANN, "--yes"), ("subject", "erase", ANN, "--dry-run"),
                      ("subject", "find", ANN), ("subject", "export", ANN), ("subject", "check"),
                      ("subject", "review"), ("legal-hold", "add", "case", ANN, "--note", "x")):
            said = s.drover(*words, "--map", str(s.map), code=INPUT)
            assert str(s.map) in suggested(said, "subject convert"), said
    same(s.dump(), before)
    assert not pathlib.Path(f"{s.map}.reviewed").exists() and "case" not in s.drover("legal-hold", "list", code=None)


@case("sqlite")
def the_printed_command_works_for_a_given_map_and_for_the_default(s):
    create_forum(s)
    s.write_old(USERS % "shared: erase")
    folder = pathlib.Path(s.data)
    folder.mkdir(mode=0o700)
    for name, is_default in ("Ann's map.yml", False), ("subject-map.yaml", True):
        old = folder / name
        old.write_text(s.map.read_text())
        words = "subject", "erase", ANN, "--dry-run", *([] if is_default else ["--map", str(old)])
        paste(suggested(s.drover(*words, code=INPUT), "subject convert"))
        old.with_suffix(".v3.yaml").replace(old)
        s.drover(*words)


@case("sqlite")
def jobs_and_http_requests_are_refused(s):
    create_forum(s)
    before = s.dump()
    s.write_old(USERS % "shared: erase")
    folder, people = pathlib.Path(s.data), {"email": "ann@x.example"}
    folder.mkdir(mode=0o700)
    (folder / "subject-map.yaml").write_text(s.map.read_text())
    job = {"kind": "subject.erase", "people": people}
    for each in job, job | {"map": s.map.read_text()}:
        (folder / "job.json").write_text(json.dumps(each))
        assert "drover subject convert" in s.drover("run", str(folder / "job.json"), "--yes", code=INPUT)
    with serving("--data", s.data) as daemon:
        for route, body in (("/erasures", {"people": people}), ("/operations", job | {"map": s.map.read_text()})):
            status, text = ask(daemon.port, "POST", route, body)[:2]
            assert status == 400 and "drover subject convert" in str(text), (route, status, text)
    same(s.dump(), before)


# ---- the meanings ----

@case(*ENGINES)
def a_converted_map_erases_the_same_rows(s):
    create_forum(s)
    s.sql("CREATE TABLE notes (id int PRIMARY KEY, who int); INSERT INTO notes VALUES (1, 1), (2, 2);")
    s.tables.append("notes")
    guessed = ERASED | {"uploads": "1 2", "notes": "1 2"}
    masked = {"users": "1 2", "posts": "1 2 3", "comments": "1 2 3", "pictures": "1 2 3", "uploads": "2",
              "notes": "1 2"}
    for keys, left in (("children: {comments: delete}", guessed), ("shared: erase", guessed),
                       ("shared: erase, relations: [{table: notes, column: who, of: users}],"
                        " children: {uploads: {owners: user_id}, posts: {mentions: edited_by}}",
                        ERASED | {"notes": "2"}),
                       ("mask: {email: null}, children: {uploads: delete, posts: {mask: {edited_by: null}}}", masked)):
        s.convert(USERS % keys)
        same(s.erase_to(**left)["open_links"], [], keys)


@case("sqlite", long=("postgres",))
def a_nullable_key_that_the_map_does_not_name_takes_no_rows(s):
    s.create(users=users(), drafts=("user_id int REFERENCES users, email text", "(1, 1, NULL), (2, 2, NULL)"),
             draft_files=("draft_id int REFERENCES drafts", "(1, 1)"),
             boards=("last_draft_id int REFERENCES drafts", "(1, 1)"),
             prints=("draft_id int REFERENCES drafts", "(1, 1)"))
    left = {"users": "2", "drafts": "2", "draft_files": "", "boards": "1"}
    same(s.convert(USERS % "people: true")["boards.last_draft_id"], "mention")
    same(s.erase_to(**left, prints="")["references_cleared"], 1)

    # With "owners", 0.6.0 refused until the map had decided.
    children = "children: {drafts: {owners: user_id}%s}"
    meanings = s.convert(USERS % children % "")
    same((meanings["boards.last_draft_id"], meanings["prints.draft_id"]), ("undecided", "undecided"))
    places = USERS % children % ", boards: {mentions: last_draft_id}, prints: {mentions: draft_id}"
    s.convert(places)
    s.erase_to(**left, prints="1")
    s.write_old(places + "\n  again: {store: db, table: drafts, find: {email: email}, mentions: user_id}")
    assert ":5:" in s.subject("convert", code=INPUT)


def create_blog(s, rule):
    """Bob has commented on Ann's novel, and each has written to the other."""
    s.create(users=("email varchar(40)", "(1, 'ann@x.example'), (2, 'bob@x.example'), (3, 'cy@x.example')"),
             novels=(f"user_id int NOT NULL, {refers('user_id', 'users', CASCADE)}", "(1, 1), (2, 2)"),
             remarks=(f"novel_id int NOT NULL, user_id int NOT NULL, body text, {refers('novel_id', 'novels', rule)}, "
                      f"{refers('user_id', 'users', CASCADE)}", "(1, 1, 2, 'of bob'), (2, 2, 1, 'a'), (3, 2, 3, 'b')"),
             whispers=(f"sender_id int NOT NULL, recipient_id int NOT NULL, body text, "
                       f"{refers('sender_id', 'users', CASCADE)}, {refers('recipient_id', 'users', rule)}",
                       "(1, 1, 2, 'a'), (2, 2, 1, 'b'), (3, 2, 3, 'c')"))


BLOG_WITHOUT_ANN = {"users": "2 3", "novels": "2", "remarks": "3", "whispers": "3"}
WHISPERS = "\n  whispers: {store: db, find: [{sender_id: users.id}%s]}"


@case(*ENGINES, long=ALL)
def shared_rows_of_a_table_that_is_listed_as_delete_go_with_their_parent(s):
    listed = USERS % "children: {remarks: delete, whispers: {action: delete}}"
    looked_up = USERS % "children: {remarks: delete}" + WHISPERS % ", {recipient_id: users.id}"
    for rule, places in (CASCADE, listed), ("", listed), (CASCADE, looked_up):
        start_over(s)
        create_blog(s, rule)
        s.convert(places)
        facts = s.erase_to(**BLOG_WITHOUT_ANN)
        assert facts["verified"] and facts["others"] == 1, facts


@case("sqlite")
def shared_rows_stay_where_the_old_map_was_refused(s):
    create_blog(s, CASCADE)
    for places, table, key in (
            (USERS % "children: {whispers: delete}", "remarks", "1"),
            (USERS % "children: {whispers: delete, remarks: {action: delete, owners: [novel_id, user_id]}}",
             "remarks", "1"),
            (USERS % "shared: keep, children: {whispers: delete, remarks: delete}", "remarks", "1"),
            (USERS % "children: {remarks: delete}" + WHISPERS % "", "whispers", "2")):
        s.convert(places)
        assert not s.erase()["verified"] and key in s.ids()[table].split(), places
        s.drover("rollback", s.operation, "--yes")


@case("sqlite", long=("postgres", "mariadb"))
def a_child_that_only_lists_mentions_shares_the_fate_of_its_owner(s):
    s.create(users=users(), rentals=(f"user_id int, {refers('user_id', 'users')}", "(1, 1), (2, 2)"),
             notes=(f"rental_id int NOT NULL, clerk int, body text, {refers('rental_id', 'rentals')}, "
                    f"{refers('clerk', 'users')}", "(1, 1, 2, 'hers'), (2, 2, 1, 'his')"))
    notes, mask = "notes: {mentions: [clerk]}", "mask: {user_id: null}, reason: tax"
    for places in (USERS % f"children: {{{notes}}}"
                   + f"\n  rentals: {{store: db, find: {{user_id: users.id}}, {mask}}}",
                   USERS % f"children: {{{notes}, rentals: {{{mask}}}}}"):
        s.convert(places)
        report = s.subject("export", ANN)
        assert '"hers"' in report and '"his"' not in report
        same(s.erase_to(users="2", rentals="1 2", notes="1 2")["kept"], 1)


@case("sqlite")
def others_keep_their_mention_of_a_masked_person(s):
    create_forum(s)
    s.convert(USERS % "mask: {email: null}")
    same(s.erase()["open_links"], [])
    same((s.rows("users", "email IS NULL", "id"), s.rows("posts", "edited_by = 1", "id")), (["1"], ["3"]))


@case("sqlite")
def a_review_stops_a_place_only_from_version_2_on(s):
    s.create(users=users(), events=("user_id int", "(1, 1), (2, 2)"))
    places = USERS % "mask: {email: null}" + "\n  events: {store: db, find: {user_id: users.id}, review: a guess}"
    s.convert(places)
    s.erase_to(users="1 2", events="2")
    s.write_old(places, 2)
    assert "a guess" in s.subject("convert")


@case("sqlite")
def a_profile_that_others_follow_stays(s):
    create_social(s)
    s.sql("DELETE FROM invites; CREATE UNIQUE INDEX one_account ON users (account_id)")
    s.convert(USERS % "people: true" + "\n  accounts: {store: db, find: {id: users.account_id}, shared: keep}")
    s.erase()
    assert "11" in s.ids()["accounts"].split()


def create_meals(s):
    """Remarks are listed under the user, but only the masked meals lead to them."""
    s.create(users=users(), meals=(f"user_id int, {refers('user_id', 'users')}", "(1, 1), (2, 2)"),
             remarks=(f"meal_id int NOT NULL, user_id int, body text, {refers('meal_id', 'meals')}, "
                      f"{refers('user_id', 'users')}", "(1, 1, 2, 'nuts'), (2, 2, 1, 'fish')"),
             scans=(f"remark int NOT NULL, {refers('remark', 'remarks')}", "(1, 1), (2, 2)"))


MEALS = (USERS % "children: {remarks: {owners: meal_id, mentions: user_id}}"
         + "\n  meals: {store: db, find: {user_id: users.id}, mask: {user_id: null}, reason: tax}")


@case("sqlite", long=ALL)
def a_listed_child_applies_under_every_root_only_from_version_2_on(s):
    create_meals(s)
    same(s.convert(MEALS, 2)["remarks.meal_id"], "owner")
    s.erase_to(users="2", meals="1 2", remarks="2", scans="2")
    same(s.convert(MEALS)["remarks.meal_id"], "undecided")
    facts = s.erase()
    same(([row["link"] for row in facts["open_links"]], s.ids()["remarks"]), (["remarks.meal_id"], "1 2"))


@case("sqlite")
def a_child_of_deleted_rows_stays_with_the_rows_that_another_place_keeps(s):
    s.create(quotes=("email text, paid int", "(1, 'ann@x.example', 0), (2, 'ann@x.example', 1)"),
             quote_lines=("quote_id int NOT NULL REFERENCES quotes", "(1, 1), (2, 2)"))
    meanings = s.convert("""
  quotes: {store: db, find: {email: email}, when: {paid: 0}, children: {quote_lines: delete}}
  paid: {store: db, table: quotes, find: {email: email}, when: {paid: 1}, mask: {email: null}}""", 2)
    same(meanings["quote_lines.quote_id"], "undecided")
    assert not s.erase()["verified"] and "2" in s.ids()["quote_lines"].split()


# ---- what an earlier release has stored ----

@case(*ENGINES)
def a_stored_hold_converts_its_map_and_finds_later_rows(s):
    s.create(users=users(), orders=(f"email varchar(40), user_id int, {refers('user_id', 'users')}", "(1, NULL, 2)"),
             items=(f"order_id int NOT NULL, {refers('order_id', 'orders')}", "(1, 1)"))
    orders = "\n  orders: {store: db, find: {email: {from: email, ignore_case: true}}%s}"
    s.write_map(USERS % "people: true" + orders % "")
    s.drover("legal-hold", "add", "case", ANN, "--map", str(s.map), "--note", "x")
    s.write_old(USERS % "people: true" + orders % ", mask: {email: null}, children: {items: delete}")
    s.sql("INSERT INTO orders VALUES (2, 'ANN@x.example', NULL); INSERT INTO items VALUES (2, 2);")
    s.purge("items")
    same(s.ids()["items"], "2")
    assert "version" not in s.map.read_text()


@case("sqlite")
def a_stored_hold_keeps_the_rows_of_a_link_that_an_erasure_leaves_undecided(s):
    create_meals(s)
    meals = "\n  meals: {store: db, find: {user_id: users.email}}"  # so the hold looks again before each job
    s.write_map(USERS % "people: true" + meals)
    s.drover("legal-hold", "add", "case", ANN, "--map", str(s.map), "--note", "x")
    s.write_old(MEALS.replace("find: {user_id: users.id}", "find: [{user_id: users.id}, {user_id: users.email}]"))
    s.purge("scans")
    same(s.ids()["scans"], "1")


@case("sqlite", long=ALL)
def a_hold_keeps_those_rows_after_the_converted_map_has_replaced_the_old_one(s):
    create_meals(s)
    s.write_map(USERS % "people: true" + "\n  meals: {store: db, find: {user_id: users.email}}")
    s.drover("legal-hold", "add", "case", ANN, "--map", str(s.map), "--note", "x")
    meanings = s.convert(MEALS.replace("find: {user_id: users.id}",
                                       "find: [{user_id: users.id}, {user_id: users.email}]"))
    same(meanings["remarks.meal_id"], "undecided")
    s.purge("scans")
    same(s.ids()["scans"], "1")


def erase_under_a_hold(s, table):
    """With the default map, which a finish reads again. Returns its path, after the release of the hold."""
    folder = pathlib.Path(s.data)
    folder.mkdir(mode=0o700)
    default = folder / "subject-map.yaml"
    default.write_text(s.map.read_text())
    s.drover("legal-hold", "add", "case", "--url", s.url, "--table", table, "--where", "id > 0", "--note", "x")
    s.drover("subject", "erase", ANN, "--yes")
    s.drover("legal-hold", "release", "case")
    return default


@case(*ENGINES)
def a_waiting_erasure_and_a_replay_convert_their_map(s):
    create_forum(s)
    places = USERS % "shared: erase"
    s.convert(places)
    default = erase_under_a_hold(s, "pictures")
    s.write_old(places)
    default.write_text(s.map.read_text())
    s.drover("subject", "replay", "--finish", "1", "--yes")
    same(s.ids(), ERASED | {"uploads": "1 2"})
    s.sql("INSERT INTO users VALUES (1, 'ann@x.example'); INSERT INTO posts VALUES (1, 1, NULL);")
    s.subject("replay", "--yes")
    same(s.ids(), ERASED | {"uploads": "1 2"})


@case("sqlite")
def a_waiting_erasure_takes_no_values_that_its_old_map_did_not(s):
    """Today a child gives the values of all the person's rows in its table, and so would lead to the scan 2."""
    s.create(users=users(), orders=("user_id int REFERENCES users, email text", "(1, 1, NULL)"),
             scans=("of_order int", "(1, 1), (2, 2)"))
    places = USERS % "children: {orders: delete}" + """
  guest_orders: {store: db, table: orders, find: {email: email}}
  scans: {store: db, find: {of_order: orders.id}}"""
    s.convert(places, 2)
    default = erase_under_a_hold(s, "orders")
    s.sql("INSERT INTO orders VALUES (2, NULL, 'ann@x.example');")
    s.write_old(places, 2)
    default.write_text(s.map.read_text())
    s.drover("subject", "replay", "--finish", "1", "--yes")
    same(s.ids(), {"users": "2", "orders": "", "scans": "2"})


@case("sqlite")
def a_link_that_an_erasure_would_refuse_becomes_undecided(s):
    """The masked files would keep their reference to the deleted user. Ann has none."""
    s.create(users=users(), orders=("user_id int NOT NULL REFERENCES users", "(1, 1), (2, 2)"),
             receipts=("of_order int", "(1, 1), (2, 2)"),
             files=("body text, receipt_id int REFERENCES receipts, user_id int NOT NULL REFERENCES users",
                    "(1, 'his', 2, 2)"))
    places = USERS % "children: {orders: delete}" + """
  receipts: {store: db, find: {of_order: orders.id}, children: {files: {mask: {body: {text: x}}}}}"""
    same(s.convert(places, 2)["files.user_id"], "undecided")
    default = erase_under_a_hold(s, "users")
    s.write_old(places, 2)
    default.write_text(s.map.read_text())
    s.drover("subject", "replay", "--finish", "1", "--yes")
    same(s.ids(), {"users": "2", "orders": "2", "receipts": "2", "files": "1"})


def open_site(kind, folder):
    return OldSite(kind, f"{folder}/{kind}")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
