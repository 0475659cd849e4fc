#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""`subject map` and `subject check` on real servers: what a draft proposes, asks and leaves open."""
import json
import pathlib
import re
import sqlite3
import sys
from subprocess import PIPE

import paths  # noqa: F401
import debian_libraries  # noqa: F401
import yaml
from draft_site import ENGINES, ODD, Shop, assert_has_no_password, draft, drover, fill_mongodb, save, without_reviews
from mongo_bson import Oid
from client_lib import Folder
from harness import DROVER, INPUT, PATIENCE_S, STORE, USAGE, ask_json, case, run_cases, run_drover, running, same, until

FOUND = 13
MEANINGS = ("owner", "mention", "same_person", "unrelated", "undecided")
UNMAPPED = {("unmapped", "suppliers"), ("unmapped", "parcels")}  # by the shop's draft
SHOP_LINKS = [{"owner": ["orders.user_id", "parcels.order_id"]}, {"mention": ["articles.created_by", "likes.user_id"]}]
DOUBTFUL = {
    "gifts": "user_id int, guest_email text, FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE",
    "letters": "a int NOT NULL, b int NOT NULL, body text, FOREIGN KEY (a) REFERENCES users (id), "
               "FOREIGN KEY (b) REFERENCES users (id)",
    "tags": "owner_type text, owner_id int", "admin_log": "content_type_id int, object_id text",
    "postmeta": "meta_key text, meta_value text", "hooks": "payload json"}
# Its questions are about the orders, about the clicks and visits together, and about the articles.
ASKED = """CREATE TABLE users (id int PRIMARY KEY, email text);
    CREATE TABLE orders (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users, note text, api_key text);
    CREATE TABLE clicks (id int PRIMARY KEY, user_id int); CREATE TABLE visits (id int PRIMARY KEY, user_id int);
    CREATE TABLE articles (id int PRIMARY KEY, updated_by int REFERENCES users);
    INSERT INTO users VALUES (1, 'ann@home'); INSERT INTO orders VALUES (1, 1, 'SAMPLE', 'HIDDEN');
    INSERT INTO clicks VALUES (1, 1); INSERT INTO visits VALUES (1, 1); INSERT INTO articles VALUES (1, 1);"""


def draft_map(site, url, *words):
    return draft(site.home, "map.yaml", "subject", "map", "--url", url, *words)


def draft_of(site, name, script):
    """Makes a database, and returns it with the values of its drafted map."""
    db = sqlite3.connect(f"{site.home}/{name}.db")
    db.executescript(script)
    return db, draft_map(site, f"sqlite:{name}.db")


def confirm(folder):
    """Removes the reviews of the saved draft, and returns its values."""
    path = pathlib.Path(folder, "map.yaml")
    path.write_text(without_reviews(path.read_text("utf-8")), "utf-8")
    return yaml.safe_load(path.read_text("utf-8"))


def comments(folder):
    return "".join(re.findall(r"(?m)^#.*", pathlib.Path(folder, "map.yaml").read_text("utf-8")))


def entries(values):
    return [entry for store in values["links"].values() for entry in store]


def questions(values):
    return [entry for entry in entries(values) if "review" in entry]


def links(values):
    """Each link by its name, with its "meaning", its own keys and those of its entry."""
    found = {}
    for entry in entries(values):
        meaning = next(word for word in MEANINGS if word in entry)
        for item in entry[meaning]:
            keys = item if isinstance(item, dict) else {"link": item}
            found[keys["link"]] = {**entry, **keys, "meaning": meaning}
    return found


def proposals(values):
    """The meaning of each link, with a question mark if it has a review."""
    return {name: link["meaning"] + "?" * ("review" in link) for name, link in links(values).items()}


def decide(values, name, meaning):
    """Moves a link into an entry of its own."""
    link = links(values)[name]
    items = link[link["meaning"]]
    item = next(item for item in items if name == (item["link"] if isinstance(item, dict) else item))
    items.remove(item)
    next(iter(values["links"].values())).append({meaning: [item]})


def evidence(text):
    """How many values were found and sampled."""
    return [int(number) for number in re.findall(r"\b\d+\b", text)[:2]]


def comment_on(folder, link):
    return re.search(rf"(?m)link: {re.escape(link)},.* # (.*)", pathlib.Path(folder, "map.yaml").read_text("utf-8"))[1]


def findings(folder, *words, code=FOUND):
    answer = json.loads(drover(folder, "subject", "check", *words, "--json", code=code))
    return {(finding["type"], finding["table"]) for finding in answer["findings"]}


def left_by_draft(site, *words):
    """The findings about the saved draft other than its questions, each of which must be reported once."""
    values = yaml.safe_load(pathlib.Path(site.home, "map.yaml").read_text("utf-8"))
    found = json.loads(drover(site.home, "subject", "check", "--map", "map.yaml", *words, "--json", code=FOUND))
    same([one["type"] for one in found["findings"]].count("review"), len(questions(values)))
    return {(one["type"], one["table"]) for one in found["findings"] if one["type"] != "review"}


def review(site, values, code=0):
    drover(site.home, "subject", "review", "--map", save(site.home, "m.json", values), code=code)


def verdict(site, values, person):
    save(site.home, "data/drover.json", {"stores": {"shop": site.url}})  # without "protect"
    return json.loads(drover(site.home, "subject", "erase", "--map", save(site.home, "m.json", values), person,
                             "--yes", "--quiet", "--json"))["verdict"]


@case(*ENGINES)
def a_draft_has_no_password(site):
    assert_has_no_password(site, "subject", "map")


@case(*ENGINES, long=("mysql",))
def a_drafted_map_finds_a_person_and_the_check_finds_the_rest(site):
    values = draft_map(site, "shop")
    assert values["identities"] == ["email", "user_id"] and list(values["places"]) == ["users"]
    assert values["places"]["users"]["find"] == [{"id": "user_id"}, {"email": {"from": "email", "ignore_case": True}}]
    same(proposals(values), {"articles.created_by": "mention?", "parcels.order_id": "undecided?",
                             **{f"{table}.user_id": "owner?" for table in ("orders", "likes", "events", *ODD)}})
    assert evidence(comment_on(site.home, "events.user_id")) == [2, 2]  # 0 is not an id
    same(left_by_draft(site), UNMAPPED)
    drover(site.home, "subject", "find", "--map", "map.yaml", "email=ann@example.org")
    confirm(site.home)
    found = json.loads(drover(site.home, "subject", "find", "--map", "map.yaml", "email=ann@example.org", "--json"))
    same({place["table"] for place in found["places"] if place["count"]} & {"users", "events", *ODD},
         {"users", "events", *ODD})


@case(*ENGINES)
def the_check_counts_children_other_maps_and_reasons(site):
    def map_of(name, table, find, **more):
        return save(site.home, name, {"version": 3, "identities": ["id"], **more,
                                      "places": {"a": {"store": "shop", "table": table, "find": {find: "id"}}}})
    users = map_of("users.json", "users", "id", links={"shop": SHOP_LINKS},
                   not_personal={"shop": dict.fromkeys(ODD, "test data")})
    events = map_of("events.json", "events", "user_id", not_personal={"shop": {"suppliers": "companies"}})
    assert findings(site.home, "--map", users) == {("unmapped", "events"), ("unmapped", "suppliers")}
    assert findings(site.home, "--map", users, "--map", events, "--url", site.url, code=0) == set()
    assert findings(site.home, "--map", users, "--map", events, "--map", map_of("old.json", "gone", "id")) == {
        ("missing", "gone")}


@case(*ENGINES)
def the_check_fails_on_each_doubt_until_the_map_settles_it(site):
    def check(places, *excused, code=FOUND):
        places = {"users": {"find": {"email": "email"}}, **places}
        return findings(site.home, "--map", save(site.home, "doubts.json", {
            "version": 3, "identities": ["email"], "fail_on": ["all"],
            "links": {"shop": [*SHOP_LINKS, {"owner": ["gifts.user_id", "letters.a", "letters.b"]}]},
            "places": {name: {"store": "shop", **place} for name, place in places.items()},
            "not_personal": {"shop": dict.fromkeys([*ODD, "events", "suppliers", *excused], "test data")}}), code=code)
    doubts = {("polymorphic", "tags"), ("polymorphic", "admin_log"), ("key_value", "postmeta"), ("json", "hooks")}
    settled = {"gifts": {"find": {"guest_email": "email"}}, "hooks": {"find": {"payload.to": "email"}},
               "tags": {"find": {"owner_id": "users.id"}, "when": {"owner_type": "User"}},
               "postmeta": {"find": {"meta_value": "email"}}}
    site.sql("".join(f"CREATE TABLE {name} (id int PRIMARY KEY, {columns});" for name, columns in DOUBTFUL.items()))
    assert check({}) == doubts | {("unsearched", "gifts")}
    assert check(settled, "admin_log.object_id", code=0) == set()
    settled["tags"]["review"] = "ask the team"
    assert check(settled, "admin_log") == {("review", "tags")}
    found = proposals(draft_map(site, "shop"))
    assert (found["gifts.user_id"], found["gifts.guest_email"]) == ("owner", "owner?")
    assert found["letters.a"] == found["letters.b"] == "undecided?"
    assert left_by_draft(site, "--fail-on", "all") == UNMAPPED | doubts


@case("sqlite")
def a_polymorphic_type_without_a_table_is_asked_about(site):
    site.sql("""CREATE TABLE custom_values (id int PRIMARY KEY, customized_type text, customized_id int);
        INSERT INTO custom_values VALUES (1, 'Principal', 1), (2, 'ann@example.com', 1);""")
    values = draft_map(site, "shop")
    link = links(values)["custom_values.customized_id"]
    assert (link["meaning"], link["to"], link["when"]) == ("undecided", "users.id", {"customized_type": "Principal"})
    assert "ann@" not in str(values)


@case("postgres")
def doubts_are_warnings_unless_the_map_or_an_option_asks_for_them(site):
    def check(*words, place=None, code=0, **more):
        users = {"store": "shop", "database": "blog", "find": {"email": "email"}, **(place or {})}
        excuses = dict.fromkeys([*ODD, "events", "suppliers", "users", "orders", "parcels"], "test data")
        name = save(site.home, "m.json", {"version": 3, "identities": ["email"], "places": {"users": users}, **more,
                                          "not_personal": {"shop": excuses}})
        text = drover(site.home, "subject", "check", "--map", name, *words, "--json", code=code)
        answer = json.loads(text) if code in (0, FOUND) else {}
        return [{one["table"] for one in answer.get(key, ())} for key in ("findings", "warnings")]
    site.sql("""CREATE SCHEMA blog; SET search_path = blog; CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE tags (owner_type text, owner_id int); CREATE TABLE hooks (payload json);
        CREATE TABLE carts (id_customer int); CREATE MATERIALIZED VIEW top AS SELECT email FROM users;""")
    doubts = {"tags", "hooks", "carts", "top"}
    try:
        assert check() == check(place={"people": True}) == check(fail_on=[]) == [set(), doubts]
        assert check(fail_on=["json"], code=FOUND) == [{"hooks"}, doubts - {"hooks"}]
        assert check("--fail-on", "unmapped", "--fail-on", "json", code=FOUND) == [doubts - {"tags"}, {"tags"}]
        assert check("--fail-on", "all", code=FOUND) == [doubts, set()]
        assert check(place={"review": "ask the team"}, code=FOUND) == [{"users"}, doubts]
        check("--fail-on", "jsno", code=USAGE)
        check(fail_on=["jsno"], code=INPUT)
    finally:
        site.sql("DROP SCHEMA blog CASCADE;")


@case(*ENGINES)
def the_check_reports_links_that_are_undecided_or_name_nothing(site):
    def check(*more, words=(), code=FOUND):
        name = save(site.home, "m.json", {
            "version": 3, "identities": ["email"], "places": {"users": {"store": "shop", "find": {"email": "email"}}},
            "links": {"shop": [{"owner": ["orders.user_id", "parcels.order_id", "likes.user_id"]}, *more]},
            "not_personal": {"shop": dict.fromkeys([*ODD, "events", "suppliers"], "test data")}})
        answer = json.loads(drover(site.home, "subject", "check", "--map", name, *words, "--json", code=code))
        return [[(one["type"], one["table"], *one["columns"]) for one in answer[key]]
                for key in ("findings", "warnings")]
    decided, undecided = {"mention": "articles.created_by"}, {"undecided": "articles.created_by"}
    open_link = [("undecided", "articles", "created_by")]
    same(check(decided, {"owner": "events.user_id", "to": "users.id"}, code=0), [[], []])
    same(check(), [open_link, []])
    same(check(undecided, code=0), [[], open_link])
    same(check(undecided, words=("--fail-on", "undecided")), [open_link, []])
    for link, target in (("gone.user_id", "users.id"), ("events.gone", "users.id"), ("events.user_id", "gone.id"),
                         ("events.user_id", "users.gone")):
        same(check(decided, {"owner": link, "to": target})[0], [("missing", *link.split("."))], target)
    same(check(decided, {"owner": "events.user_id"})[0], [("missing", "events", "user_id")])


@case("sqlite")
def a_second_address_is_not_overlooked(site):
    db, values = draft_of(site, "allauth", """CREATE TABLE people (id int PRIMARY KEY, email text);
        CREATE TABLE account_emailaddress (id int PRIMARY KEY, user_id int NOT NULL REFERENCES people, email text);
        CREATE TABLE reviews (id int PRIMARY KEY, user_id int REFERENCES people, email text);
        INSERT INTO people VALUES (1, 'ann@home'); INSERT INTO account_emailaddress VALUES (1, 1, 'ann@work');
        INSERT INTO reviews VALUES (1, 1, ''), (2, NULL, 'ann@work'), (3, NULL, 'bob@work');""")
    assert proposals(values) == {"account_emailaddress.user_id": "owner", "account_emailaddress.email": "same_person?",
                                 "reviews.user_id": "owner?", "reviews.email": "owner?"}
    values = confirm(site.home)
    verdict(site, values, "email=ann@home")
    assert db.execute("SELECT id FROM reviews").fetchall() == [(3,)]
    drover(site.home, "rollback", "last", "--yes")
    links(values)["account_emailaddress.email"]["same_person"].clear()
    assert [row["table"] for row in verdict(site, values, "email=ann@home")["still_found"]] == ["main.reviews"]
    assert db.execute("SELECT id FROM reviews ORDER BY id").fetchall() == [(2,), (3,)]


@case("sqlite")
def people_without_an_address_are_found_from_the_table_of_addresses(site):
    for name, key in ("loose", ""), ("tied", "REFERENCES app_users"):
        db, _ = draft_of(site, name, f"""CREATE TABLE app_users (id int PRIMARY KEY);
            CREATE TABLE user_emails (id int PRIMARY KEY, user_id int NOT NULL {key}, email text);
            INSERT INTO app_users VALUES (1), (2);
            INSERT INTO user_emails VALUES (1, 1, 'ann@home'), (2, 1, 'ann@work'), (3, 2, 'bob@home');""")
        confirm(site.home)
        drover(site.home, "subject", "erase", "--map", "map.yaml", "email=Ann@work", "--yes")
        assert db.execute("SELECT * FROM app_users, user_emails").fetchall() == [(2, 3, 2, "bob@home")]


@case("sqlite")
def an_unclear_id_is_reviewed_and_an_address_book_has_no_people(site):
    unclear = {"modified_user_id": "mention?",
               **dict.fromkeys(("provider_user_id", "uid", "wl_user", "useridfrom"), "undecided?")}
    db, values = draft_of(site, "mail", f"""CREATE TABLE users (id int PRIMARY KEY);
        CREATE TABLE contacts (id int PRIMARY KEY, user_id int NOT NULL, email text);
        CREATE TABLE addresses (id int PRIMARY KEY, user_id int);
        CREATE TABLE orders (id int PRIMARY KEY, user_id int, {" int, ".join(unclear)} int);
        CREATE TABLE history (id int PRIMARY KEY, order_id int);""")
    found = proposals(values)
    assert found["orders.user_id"] == found["history.order_id"] == "owner?" and list(values["places"]) == ["users"]
    same({name: found[f"orders.{name}"] for name in unclear}, unclear)
    assert [links(values)[name]["to"] for name in ("orders.user_id", "history.order_id")] == ["users.id", "orders.id"]
    assert evidence(comment_on(site.home, "history.order_id")) == []
    db.executescript("""INSERT INTO users VALUES (1), (2);
        INSERT INTO contacts VALUES (1, 1, 'bob@home'), (2, 2, 'bob@home');""")
    verdict(site, confirm(site.home), "user_id=1")
    assert db.execute("SELECT users.id, contacts.id FROM users, contacts").fetchall() == [(2, 2)]


@case("sqlite")
def a_role_without_a_foreign_key_is_reviewed_and_owns_nothing(site):
    _, values = draft_of(site, "forum", """CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE posts (id int PRIMARY KEY, user_id int, reply_to_user_id int, last_post_user_id int);
        CREATE TABLE links (id int PRIMARY KEY, link_owner int);
        CREATE TABLE follows (id int PRIMARY KEY, user_id int, follow_id int);
        CREATE TABLE messages (id int PRIMARY KEY, author_user_id int REFERENCES users,
                               recipient_user_id int NOT NULL REFERENCES users);""")
    same(proposals(values), {
        "posts.user_id": "owner?", "posts.reply_to_user_id": "mention?", "posts.last_post_user_id": "mention?",
        "links.link_owner": "undecided?", "follows.user_id": "owner?", "follows.follow_id": "undecided?",
        "messages.author_user_id": "mention?", "messages.recipient_user_id": "owner"})


@case("sqlite")
def a_column_that_cannot_be_linked_is_named(site):
    _, values = draft_of(site, "typed", """CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE carts (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users, gift_user_id text,
                            "old.user_id" int);
        CREATE TABLE lines (id int PRIMARY KEY, cart_id text);
        CREATE TABLE shelves (id int PRIMARY KEY, line_id text);""")
    assert proposals(values) == {"carts.user_id": "owner"}
    assert all(name in comments(site.home) for name in ("carts.gift_user_id", "old.user_id", "lines.cart_id"))
    assert "line_id" not in comments(site.home)


@case("sqlite")
def a_guess_does_nothing_until_it_is_confirmed(site):
    def ids():
        return [[row[0] for row in db.execute(f"SELECT id FROM {table}")] for table in ("cart", "line", "address")]
    db, values = draft_of(site, "loose", """CREATE TABLE customer (id int PRIMARY KEY, email text, address_id int);
        CREATE TABLE address (id int PRIMARY KEY, street text); CREATE TABLE cart (id int PRIMARY KEY, customer_id int);
        CREATE TABLE line (id int PRIMARY KEY, cart_id int);
        CREATE TABLE imports (customer_id int); CREATE TABLE charges (customer_id text);
        INSERT INTO customer VALUES (1, 'ann@home', 5), (2, 'bob@home', 6); INSERT INTO cart VALUES (3, 1), (4, 2);
        INSERT INTO address VALUES (5, 'a'), (6, 'b'); INSERT INTO line VALUES (7, 3), (8, 4);
        INSERT INTO imports VALUES (2), (80), (90); INSERT INTO charges VALUES ('2');""")
    assert proposals(values) == {"customer.address_id": "same_person?", "cart.customer_id": "owner?",
                                 "line.cart_id": "owner?", "imports.customer_id": "unrelated?"}
    decide(values, "line.cart_id", "owner")
    report = json.loads(drover(site.home, "subject", "export", "--map", save(site.home, "m.json", values),
                               "email=ann@home"))
    assert [place["place"] for place in report["places"] if place["items"]] == ["customer"]
    result = verdict(site, values, "email=ann@home")
    assert not result["verified"]
    assert {row["link"] for row in result["open_links"]} == {"cart.customer_id", "customer.address_id"}
    assert ids() == [[3, 4], [7, 8], [5, 6]]
    drover(site.home, "subject", "replay", "--map", "m.json", "--yes")
    assert ids() == [[3, 4], [7, 8], [5, 6]]
    confirmed = confirm(site.home)
    review(site, confirmed, code=FOUND)
    confirmed["not_personal"] = {"db": {"charges": "other ids"}}
    review(site, confirmed)
    assert verdict(site, confirmed, "email=ann@home")["verified"] and ids() == [[4], [8], [6]]


@case("sqlite")
def a_review_stops_a_place(site):
    values = {"version": 3, "identities": ["email"], "places": {
        "users": {"store": "shop", "find": {"email": "email"}, "mask": {"born": None}},
        "events": {"store": "shop", "find": {"user_id": "users.id"}, "review": "a guess"}}}
    result = verdict(site, values, "email=ann@example.org")
    assert not result["verified"] and "events" in [row["table"] for row in result["not_searched"]]
    assert site.number("SELECT count(*) FROM events") == 900
    del values["places"]["events"]["review"]
    verdict(site, values, "email=bob@example.org")
    assert site.number("SELECT count(*) FROM events") == 600


@case("sqlite")
def a_daemon_holds_the_rows_of_a_guess_and_erases_none(site):
    db, values = draft_of(site, "served", """CREATE TABLE customer (id int PRIMARY KEY, email text);
        CREATE TABLE cart (id int PRIMARY KEY, customer_id int);
        INSERT INTO customer VALUES (1, 'ann@home'), (2, 'bob@home'); INSERT INTO cart VALUES (3, 1), (4, 2);""")
    save(site.home, "data/subject-map.json", values)
    with Folder(DROVER, site.home).daemon("--data", f"{site.home}/data", "--no-catalog") as port:
        hold = ask_json(port, "/legal-holds", {"name": "case", "reason": "x", "person": {"email": "bob@home"}})
        same(hold["items"], 2, "Bob and his cart")
        ask_json(port, "/erasures", {"people": {"email": "ann@home"}})
        until(lambda: ask_json(port, "/erasures/1")["status"] == "done")
    assert not json.loads(pathlib.Path(site.home, "data/certificates/op-1.json").read_text())["verified"]
    assert db.execute("SELECT id FROM customer UNION SELECT id FROM cart").fetchall() == [(1,), (2,), (3,), (4,)]


@case("postgres")
def a_guess_stays_within_its_schema(site):
    for name in "north", "south":
        site.sql(f"""CREATE SCHEMA {name} CREATE TABLE users (id int PRIMARY KEY, email text)
            CREATE TABLE visits (user_id int); INSERT INTO {name}.users VALUES (1, 'one@{name}');
            INSERT INTO {name}.visits VALUES (1);""")
    assert "database" not in draft_map(site, "shop")["places"]["users"]
    verdict(site, confirm(site.home), "email=one@north")
    assert [site.number(f"SELECT count(*) FROM {name}") for name in ("north.visits", "south.visits", "events")] == [
        0, 1, 900]


@case("sqlite")
def a_child_with_a_review_keeps_its_parent_and_secrets_are_not_exported(site):
    def export(*words, code=0):
        return drover(site.home, "subject", "export", "--map", save(site.home, "m.json", values), "user_id=1", *words,
                      code=code)
    db, values = draft_of(site, "auth", """CREATE TABLE users (id int PRIMARY KEY, Password text, prefs text);
        CREATE TABLE tokens (id int PRIMARY KEY, user_id int REFERENCES users, key text);
        CREATE TABLE uses (id int PRIMARY KEY, token_id int NOT NULL REFERENCES tokens);
        INSERT INTO users VALUES (1, 'HIDDEN', '{"pin": "HIDDEN", "theme": "dark"}');
        INSERT INTO tokens VALUES (1, 1, 'HIDDEN'); INSERT INTO uses VALUES (1, 1);""")
    before = list(db.iterdump())
    assert not verdict(site, values, "user_id=1")["verified"] and list(db.iterdump()) == before
    assert [place["place"] for place in json.loads(export())["places"] if place["items"]] == ["users"]
    values = confirm(site.home)
    users = values["places"]["users"]
    users["not_exported"].append("PREFS.pin")
    for text in export(), export("--format", "html"):
        assert "HIDDEN" not in text and all(word in text for word in ("dark", "Password", "prefs.pin", "token_id"))
    users.update(action="mask", mask={"Password": None})
    assert "HIDDEN" not in export()
    users["not_exported"] = "pasword"
    export(code=INPUT)
    users.update(not_exported=["Password", "prefs"], children={"tokens": {"not_exported": "key"}})
    old = {"version": 2, "identities": ["user_id"], "stores": values["stores"], "places": {"users": users}}
    converted = drover(site.home, "subject", "convert", "--map", save(site.home, "old.json", old), "--json")
    values = json.loads(converted)["file"]
    assert "HIDDEN" not in export()
    verdict(site, values, "user_id=1")  # in an old map, listing the tokens for the report does not delete them
    assert db.execute("SELECT Password, key FROM users, tokens").fetchall() == [(None, "HIDDEN")]


@case("sqlite")
def a_text_that_names_people_is_a_link_if_its_values_are_theirs(site):
    _, values = draft_of(site, "chat", """CREATE TABLE users (name text PRIMARY KEY, email text);
        CREATE TABLE events (id int PRIMARY KEY, sender text, user_agent text, approved_by text);
        CREATE TABLE late_stream (position int PRIMARY KEY, event_id int NOT NULL REFERENCES events);
        CREATE TABLE marks (stream_id int);
        INSERT INTO users VALUES ('@ann:x', 'ann@home'), ('@bob:x', 'bob@home');
        INSERT INTO events VALUES (1, '@ann:x', 'curl', '@bob:x'), (2, '@bob:x', 'curl', NULL);""")
    same(proposals(values), {"events.sender": "owner?", "events.approved_by": "mention?",
                             "late_stream.event_id": "owner"})


@case("sqlite")
def a_column_with_the_name_of_the_key_refers_to_the_people(site):
    for key, column in ("id", "id_customer"), ("custno", "custno"):
        _, values = draft_of(site, column, f"""CREATE TABLE ps_customer ({key} int PRIMARY KEY, email text);
            CREATE TABLE carts (cart int PRIMARY KEY, {column} int, id_customer_thread int);
            CREATE TABLE lines (id int, n int); INSERT INTO lines VALUES (1, 1);
            INSERT INTO ps_customer VALUES (1, 'ann@home'); INSERT INTO carts VALUES (1, 1, 1);""")
        assert links(values)[f"carts.{column}"]["to"] == f"ps_customer.{key}"
        assert proposals(values) == {f"carts.{column}": "owner?"}
        del values["links"]
        assert list(values["places"]) == ["ps_customer"]
        assert "carts" in {table for _, table in findings(site.home, "--map", save(site.home, "m.json", values),
                                                          "--fail-on", "all")}
        assert [row["column"] for row in verdict(site, values, "email=ann@home")["still_found"]] == [column]


@case("sqlite")
def a_role_may_be_a_text_if_the_key_is_one(site):
    for kind in "text", "int":
        _, values = draft_of(site, kind, f"""CREATE TABLE users (id {kind} PRIMARY KEY, email text);
            CREATE TABLE files (id int PRIMARY KEY, creatorid text, created_by text);
            INSERT INTO users VALUES ('1', 'ann@home'); INSERT INTO files VALUES (1, '1', '1');""")
        assert ("creatorid" in str(values), "created_by" in str(values)) == (kind == "text",) * 2


@case("sqlite")
def a_further_address_of_an_account_that_stays_is_not_verified(site):
    db, values = draft_of(site, "forge", """CREATE TABLE user (id int PRIMARY KEY, email text);
        CREATE TABLE email_address (id int PRIMARY KEY, uid int NOT NULL, email text);
        INSERT INTO user VALUES (9, 'eve@work'); INSERT INTO email_address VALUES (1, 9, 'eve@home');""")
    values = confirm(site.home)
    review(site, values)
    assert not verdict(site, values, "email=eve@home")["verified"]
    assert db.execute("SELECT count(*) FROM user, email_address").fetchall() == [(1,)]
    decide(values, "email_address.uid", "same_person")
    review(site, values)
    assert verdict(site, values, "email=eve@home")["verified"]
    assert db.execute("SELECT id FROM user UNION SELECT id FROM email_address").fetchall() == []


@case("sqlite")
def a_user_id_that_cascades_is_an_owner_in_any_table(site):
    _, values = draft_of(site, "feeds", """CREATE TABLE users (id int PRIMARY KEY);
        CREATE TABLE categories (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users ON DELETE CASCADE);
        CREATE TABLE teams (id int PRIMARY KEY, owner_id int NOT NULL REFERENCES users ON DELETE CASCADE);""")
    assert proposals(values) == {"categories.user_id": "owner", "teams.owner_id": "mention?"}


@case("sqlite")
def a_table_that_joins_is_not_taken_for_the_people(site):
    db, values = draft_of(site, "tracker", """CREATE TABLE wp_users (id int PRIMARY KEY, lastname text);
        CREATE TABLE groups_users (group_id int, user_id int); CREATE TABLE admin_users (id int PRIMARY KEY);
        CREATE TABLE members (id int PRIMARY KEY, user_id int, project_id int);
        CREATE TABLE email_addresses (id int PRIMARY KEY, user_id int NOT NULL, address text);
        INSERT INTO wp_users VALUES (1, 'A'), (2, 'B'); INSERT INTO email_addresses VALUES (1, 1, 'ann@home');""")
    assert list(values["places"]) == ["wp_users"] and proposals(values)["members.user_id"] == "owner?"
    confirm(site.home)
    drover(site.home, "subject", "erase", "--map", "map.yaml", "email=ann@home", "--yes")
    assert db.execute("SELECT id FROM wp_users").fetchall() == [(2,)]


@case("sqlite")
def the_draft_has_a_link_to_a_row_that_the_person_refers_to(site):
    db, values = draft_of(site, "social", """CREATE TABLE accounts (id int PRIMARY KEY, display_name text);
        CREATE TABLE wp_users (id int PRIMARY KEY, email text, account_id int REFERENCES accounts ON DELETE CASCADE);
        INSERT INTO accounts VALUES (7, 'Ann'), (8, 'Bob');
        INSERT INTO wp_users VALUES (1, 'a@x', 7), (2, 'b@x', 8);""")
    assert proposals(values) == {"wp_users.account_id": "same_person?"}
    verdict(site, confirm(site.home), "email=a@x")
    assert db.execute("SELECT id FROM accounts").fetchall() == [(8,)]


@case("postgres")
def materialized_views_and_arrays_are_named_but_get_no_place(site):
    site.sql("""CREATE SCHEMA chat; SET search_path = chat; CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE rooms (user_ids int[], customer_id int[], cc_email text[]);
        CREATE MATERIALIZED VIEW top_users AS SELECT id AS user_id, email, now() AS at FROM users;""")
    values = draft_map(site, "shop", "--database", "chat")
    assert list(values["places"]) == ["users"] and not proposals(values)
    assert all(name in comments(site.home) for name in ("top_users", "user_ids", "customer_id"))
    assert {("unmapped", "top_users"), ("unsearched", "rooms")} <= findings(
        site.home, "--map", "map.yaml", "--fail-on", "all")


@case("postgres")
def schemas_and_partitions_are_tables_of_their_own_name(site):
    site.sql("CREATE SCHEMA crm; CREATE TABLE crm.calls (at timestamptz, phone text) PARTITION BY RANGE (at);"
             "CREATE TABLE crm.calls_all PARTITION OF crm.calls DEFAULT;")
    draft_map(site, "shop")
    same(left_by_draft(site), UNMAPPED | {("unmapped", "calls")})


@case("sqlite")
def what_cannot_be_looked_at_is_not_a_success(site):
    drover(site.home, "subject", "map", "--url", "redis://cache.invalid", code=INPUT)
    drover(site.home, "subject", "check", "--map", "absent.yaml", code=INPUT)
    absent = save(site.home, "m.json", {"version": 3, "identities": ["id"],
                                        "places": {"a": {"store": "sqlite:absent.db", "find": {"id": "id"}}}})
    drover(site.home, "subject", "check", "--map", absent, code=STORE)
    assert not pathlib.Path(site.home, "absent.db").exists()


@case("sqlite")
def forty_columns_with_one_name_are_one_question(site):
    tables = [f"things_{n}" for n in range(40)]
    _, values = draft_of(site, "alike", "CREATE TABLE users (id int PRIMARY KEY, email text);" + "".join(
        f"CREATE TABLE {table} (id int PRIMARY KEY, created_by_id int REFERENCES users);" for table in tables))
    assert [sorted(entry["mention"]) for entry in questions(values)] == [
        sorted(f"{table}.created_by_id" for table in tables)]


def answer(site, *lines):
    """Returns the proposals that are left after these answers, and what was on the screen."""
    path = pathlib.Path(site.home, "answered.yaml")
    path.unlink(missing_ok=True)
    run = run_drover("data", "subject", "map", "--url", "sqlite:asked.db", "--ask", "--output", path, cwd=site.home,
                     input="".join(f"{line}\n" for line in lines))
    text = path.read_text("utf-8")
    assert run.stdout == "" and "SAMPLE" not in text and "HIDDEN" not in text + run.stderr
    return yaml.safe_load(text), run.stderr


@case("sqlite")
def answers_become_decisions_and_the_other_questions_stay(site):
    def after(*lines):
        found = proposals(answer(site, *lines)[0])
        return [found[name] for name in ("orders.user_id", "clicks.user_id", "visits.user_id", "articles.updated_by")]
    _, unasked = draft_of(site, "asked", ASKED)
    same(after("", "", ""), ["owner", "owner", "owner", "mention"], "accepted")
    same(after("m", "unrelated", "o"), ["mention", "unrelated", "unrelated", "owner"], "other meanings")
    same(after("", "each", "u", "", ""), ["owner", "unrelated", "owner", "mention"], "each")
    same(after("later", "e", "l", "m", ""), ["owner?", "owner?", "mention", "mention"], "later")
    same(after("what?", "x" * 200, "each", "m"), ["mention", "owner?", "owner?", "mention?"], "asked again")
    same(answer(site)[0], unasked, "without input")


@case("sqlite")
def samples_are_on_the_screen_and_never_in_the_file(site):
    draft_of(site, "asked", ASKED)
    assert "SAMPLE" in answer(site, "", "", "")[1]
    run = run_drover("data", "subject", "map", "--url", "sqlite:asked.db", "--ask", "--json", cwd=site.home, input="\n")
    assert "SAMPLE" in run.stderr and "SAMPLE" not in json.loads(run.stdout)["text"]
    run = run_drover("data", "subject", "map", "--url", "sqlite:asked.db", cwd=site.home)
    assert "SAMPLE" not in run.stdout + run.stderr


@case("sqlite")
def rows_of_two_people_go_only_after_a_yes(site):
    def after(*lines):
        values = answer(site, *lines)[0]
        return proposals(values)["letters.a"], links(values)["letters.a"].get("shared")
    draft_of(site, "asked", f"""CREATE TABLE users (id int PRIMARY KEY);
        CREATE TABLE letters (id int PRIMARY KEY, {DOUBTFUL["letters"]});""")
    same(after("owner", "", "yes"), ("owner", "erase"))
    same(after("owner", "", ""), ("owner", "keep"))
    for rest in (), ("later",), ("",):  # the first answer is not lost
        same(after("owner", *rest), ("owner?", "keep"), rest)


@case("sqlite")
def the_output_never_replaces_a_file(site):
    old = save(site.home, "old.json", {"identities": ["email"],
                                       "places": {"users": {"store": "shop", "find": {"email": "email"}}}})
    path, link = pathlib.Path(site.home, "new.yaml"), pathlib.Path(site.home, "link.yaml")
    link.symlink_to("nowhere.yaml")
    for command in ("subject", "map", "--url", "shop"), ("subject", "convert", "--map", old):
        assert drover(site.home, *command, "--output", path) == ""
        assert path.read_text("utf-8") == drover(site.home, *command)
        path.write_text("mine")
        for taken in path, link:
            drover(site.home, *command, "--output", taken, code=INPUT)
        assert path.read_text() == "mine" and link.is_symlink() and not link.exists()
        path.unlink()
    drover(site.home, "subject", "map", "--url", "sqlite:absent.db", "--output", path, code=STORE)
    assert not path.exists()


@case("sqlite")
def a_file_that_appears_during_the_questions_is_not_replaced(site):
    draft_of(site, "asked", ASKED)
    path = pathlib.Path(site.home, "new.yaml")
    with running(DROVER, "--data", "data", "subject", "map", "--url", "sqlite:asked.db", "--ask", "--output", path,
                 cwd=site.home, stdin=PIPE, stdout=PIPE, stderr=PIPE) as process:
        assert any("orders.user_id" in line for line in process.stderr)
        path.write_text("mine")
        text, _ = process.communicate("\n\n\n", PATIENCE_S)
    assert (process.returncode, path.read_text()) == (INPUT, "mine")
    assert proposals(yaml.safe_load(text))["orders.user_id"] == "owner"  # the answers are not lost


def maps_on_mongodb(folder, client, url):
    fill_mongodb(client)
    places = draft(folder, "map.yaml", "subject", "map", "--url", url)["places"]
    assert {name: place["find"] for name, place in places.items()} == {
        "users": [{"_id": "user_id"}, {"contact.eMail": {"from": "email", "ignore_case": True}}],
        "carts": [{"userId": "users._id"}]}
    assert findings(folder, "--map", "map.yaml", "--fail-on", "all") == {
        ("unmapped", "leads"), ("review", "carts"), ("unmapped", "chats"), ("unsearched", "chats")}
    assert evidence(places["carts"]["review"]) == [1, 1]
    values = confirm(folder)
    values["places"]["carts"]["not_exported"] = "items.addedAt"
    report = json.loads(drover(folder, "subject", "export", "--map", save(folder, "m.json", values), "user_id=1"))
    assert report["places"][1]["items"][0]["items"] == [{}]
    client.insert("app", "notes", [{"_id": 1, "": "unnamed", "text": "call Ann@example.org"}])
    answer = drover(folder, "subject", "erase", "--map", "map.yaml", "user_id=1", "--yes", "--quiet", "--json")
    assert [(row["table"], row["column"]) for row in json.loads(answer)["verdict"]["still_found"]] == [
        ("app.notes", "text")], answer
    for name, key in ("texts", "X7kq0z3c9xw21bAnn"), ("oids", Oid(bytes.fromhex("5a" * 12))):
        client.insert(name, "users", [{"_id": key, "email": "ann@example.org"}])
        client.insert(name, "messages", [{"_id": 1, "u": {"_id": key}}, {"_id": 2, "u": {"_id": "bob"}}])
        values = draft(folder, "map.yaml", "subject", "map", "--url", url, "--database", name)
        assert evidence(values["places"]["messages"]["review"]) == [1, 2]
        answer = drover(folder, "subject", "erase", "--map", "map.yaml", "email=ann@example.org", "--yes", "--quiet",
                        "--json")
        assert [(row["column"], row["items"]) for row in json.loads(answer)["verdict"]["still_found"]] == [
            ("u._id", 1)], answer
    client.insert("own", "users", [{"_id": "a", "id": 7, "email": "ann@example.org", "address_id": 3}])
    client.insert("own", "orders", [{"_id": 1, "user_id": 7}])
    client.insert("own", "addresses", [{"_id": 3, "street": "High Street"}])
    places = draft(folder, "map.yaml", "subject", "map", "--url", url, "--database", "own")["places"]
    assert places["orders"]["find"] + places["addresses"]["find"] == [
        {"user_id": "users.id"}, {"_id": "users.address_id"}]


def people_of(values):
    return next(iter(values["places"]))


@case("sqlite")
def rows_tell_the_people_from_a_side_table_and_an_option_overrules_them(site):
    db, values = draft_of(site, "chat", """CREATE TABLE users (name text UNIQUE, password_hash text);
        CREATE TABLE erased_users (user_id text NOT NULL UNIQUE);
        CREATE TABLE devices (user_id text NOT NULL, device_id text NOT NULL, UNIQUE (user_id, device_id));
        CREATE TABLE pilots (licence text PRIMARY KEY); CREATE TABLE counters (n int);
        INSERT INTO users VALUES ('@ann:x', 'a'), ('@bob:x', 'b'); INSERT INTO devices VALUES ('@ann:x', 'A');""")
    assert people_of(values) == "users" and links(values)["devices.user_id"]["to"] == "users.name", values
    db.executescript("INSERT INTO erased_users VALUES ('@bob:x')")
    assert people_of(draft_map(site, "sqlite:chat.db")) == "users"
    assert people_of(draft_map(site, "sqlite:chat.db", "--people", "pilots")) == "pilots"
    for table in "nobody", "counters":
        assert table in run_drover("data", "subject", "map", "--url", "sqlite:chat.db", "--people", table, code=INPUT,
                                   cwd=site.home).stderr


@case("sqlite")
def a_column_belongs_to_the_table_that_has_a_key_of_its_name(site):
    _, values = draft_of(site, "press", """CREATE TABLE wp_users (ID integer PRIMARY KEY, user_email text);
        CREATE TABLE wp_wc_customer_lookup (customer_id integer PRIMARY KEY, user_id int, email text);
        CREATE TABLE wp_wc_order_stats (order_id integer PRIMARY KEY, customer_id int, total real);
        INSERT INTO wp_users VALUES (1, 'ann@x.example'), (2, 'bob@x.example'), (3, 'cy@x.example');
        INSERT INTO wp_wc_customer_lookup VALUES (1, 3, 'cy@x.example'), (2, 1, 'ann@x.example');
        INSERT INTO wp_wc_order_stats VALUES (1, 1, 5), (2, 2, 6);""")
    assert links(values)["wp_wc_order_stats.customer_id"]["to"] == "wp_wc_customer_lookup.customer_id", values
    assert "small numbers" in comment_on(site.home, "wp_wc_order_stats.customer_id")


@case("sqlite")
def a_check_sums_up_alike_findings_and_names_each_table(site):
    db, values = draft_of(site, "wide", "CREATE TABLE users (id int PRIMARY KEY, email text)")
    db.executescript("".join(f"CREATE TABLE t{n} (id int PRIMARY KEY, user_id int, payload json);" for n in range(90)))
    check = "subject", "check", "--map", save(site.home, "m.json", values)
    short, long = (drover(site.home, *check, *words, code=FOUND) for words in ([], ["--verbose"]))
    assert short.count("\n") < 40 and long.count("\n") > 90, short
    assert {f"t{n}" for n in range(90)} <= set(re.findall(r"\w+", short))
    assert len(json.loads(drover(site.home, *check, "--json", code=FOUND))["findings"]) >= 90


if __name__ == "__main__":
    sys.exit(run_cases(Shop))
