#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""`policy suggest`, `subject map` and `subject check` on real servers. PyYAML reads the drafts too."""
import contextlib
import json
import pathlib
import re
import sqlite3
import sys

import paths  # noqa: F401
import sql_site
import yaml
from mongo_bson import Date, Long, Oid
from redis_site import Site as RedisSite
from client_lib import Folder
from harness import DROVER, INPUT, REFUSED, STORE, USAGE, ask_json, case, run_cases, run_drover, until

FOUND = 13
ODD = ["no", "010", "a: b #c", "it's \"x\" {y}", "two\nlines\u202e", "größe"]
ENGINES = ("sqlite", "mariadb", "postgres")
SHOP = """
CREATE TABLE users (id int PRIMARY KEY, email varchar(80), born date, email_verified boolean);
CREATE TABLE orders (id int PRIMARY KEY, user_id int, placed_at bigint, total_at_risk int,
                     FOREIGN KEY (user_id) REFERENCES users (id));
CREATE INDEX placed ON orders (placed_at);
CREATE TABLE parcels (id int PRIMARY KEY, order_id int, street text, FOREIGN KEY (order_id) REFERENCES orders (id));
CREATE TABLE articles (id int PRIMARY KEY, created_by int, FOREIGN KEY (created_by) REFERENCES users (id));
CREATE TABLE likes (id int PRIMARY KEY, user_id int, FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE SET NULL);
CREATE TABLE suppliers (id int PRIMARY KEY, phone text);
CREATE VIEW people_view AS SELECT email FROM users;
INSERT INTO users VALUES (1, 'ann@example.org', '1990-01-01', true), (2, 'bob@example.org', '1991-01-01', true);
INSERT INTO orders VALUES (1, 1, 1500000000000, 5), (2, 2, 1500000000000, 7), (3, 2, 1500000000000, 7);
INSERT INTO parcels VALUES (1, 1, 'a'), (2, 2, 'b');
INSERT INTO articles VALUES (1, 1);
"""
LEFT_BY_DRAFT = {("unmapped", "suppliers"), ("unmapped", "parcels"),
                 *(("review", table) for table in ("parcels", "orders", "events", *ODD))}
DOUBTFUL = {
    "gifts": "user_id int, guest_email text, FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE",
    "letters": "a int NOT NULL, b int NOT NULL, body text, FOREIGN KEY (a) REFERENCES users (id), "
               "FOREIGN KEY (b) REFERENCES users (id)",
    "tags": "owner_type text, owner_id int", "admin_log": "content_type_id int, object_id text",
    "postmeta": "meta_key text, meta_value text", "hooks": "payload json"}


def drover(folder, *words, code=0):
    return run_drover("data", *words, code=code, cwd=folder).stdout


def draft(folder, name, *words):
    """Saves a draft, and returns its values."""
    answer = json.loads(drover(folder, *words, "--json"))
    assert yaml.safe_load(answer["text"]) == answer["file"] and "\u202e" not in answer["text"], answer["text"]
    assert "example.org" not in answer["text"]
    pathlib.Path(folder, name).write_text(answer["text"], encoding="utf-8")
    return answer["file"]


def confirm(folder):
    """Removes the reviews of the saved draft, and returns its values."""
    path = pathlib.Path(folder, "map.yaml")
    path.write_text(re.sub(r"(?m)^( +)review: >-\n(\1 .*\n)+", "", path.read_text("utf-8")), "utf-8")
    return yaml.safe_load(path.read_text("utf-8"))


def comments(folder):
    return "".join(re.findall(r"(?m)^#.*", pathlib.Path(folder, "map.yaml").read_text("utf-8")))


def evidence(place):
    """The values that were found and sampled."""
    return [int(number) for number in re.findall(r"\b\d+\b", place["review"])]


def findings(folder, *words, code=FOUND):
    answer = json.loads(drover(folder, "subject", "check", *words, "--json", code=code))
    return {(finding["type"], finding["table"]) for finding in answer["findings"]}


def decisions(place):
    """Its children, without the wording of their reviews."""
    return {name: {key: key == "review" or value for key, value in child.items()}
            for name, child in place["children"].items()}


def save(folder, name, values):
    pathlib.Path(folder, name).write_text(json.dumps(values), encoding="utf-8")
    return name


def planned(folder, policies):
    """The items that each policy would delete. Every item of the samples is old."""
    save(folder, "all.json", {"policies": policies})
    answer = json.loads(drover(folder, "--policies", "all.json", "policy", "plan", "--json"))
    return {plan["name"]: plan["plan"]["estimated"] for plan in answer["policies"]}


class Shop(sql_site.Site):
    def __init__(self, kind, folder):
        super().__init__(kind, f"{folder}/{kind}")

    def reset(self):
        self.home = self.folder + "-home"
        self.sql(SHOP)
        self.fill("events", "user_id int, ts int, body text", "n % 3, 1500000000 + n, 'some text that takes room'", 900)
        quote = "`" if self.dialect == "mariadb" else '"'
        for name in ODD:
            table = quote + name.replace(quote, quote * 2) + quote
            self.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, user_id int, {quote}on{quote} date);"
                     f"INSERT INTO {table} VALUES (1, 1, '2001-01-01');")
        pathlib.Path(self.home, "data").mkdir(parents=True)
        save(self.home, "data/drover.json", {"stores": {"shop": self.url}, "protect": ["users"]})


@case(*ENGINES, long=("mysql",))
def suggested_policies_are_disabled_and_can_be_planned(site):
    policies = draft(site.home, "policies.yaml", "policy", "suggest", "--url", "shop")["policies"]
    assert {policy["table"] for policy in policies.values()} == {"orders", "events", *ODD} - {ODD[4]}
    assert not any(policy["enabled"] for policy in policies.values())
    assert policies["old-events"]["older_than"] == {"column": "ts", "age": "2y", "type": "seconds"}
    assert policies["old-orders"]["older_than"] == {"column": "placed_at", "age": "2y", "type": "milliseconds"}
    assert "allow_scan" not in policies["old-orders"]
    drover(site.home, "policy", "check", "policies.yaml")
    counts = planned(site.home, policies)
    assert counts["old-no"] == 1 and counts["old-events"] > 1, counts
    assert len(site.rows("events")) == 900


@case(*ENGINES, long=("mysql",))
def times_are_found_by_their_values_and_people_get_no_policy(site):
    tables = {"history": ("itemid bigint, clock int, ns int", "1500000000 + n, 1500000000 + 60 * n, n"),
              "messwerte": ("wann bigint", "1500000000000 + 1000 * n"),
              "notizen": ("erfasst varchar(30), inhalt text", "'2020-01-01 10:00:00', '2020-01-01 was a good day'"),
              "mail_log": ("email text, sent date", "'a', '2020-01-01'"),
              "goods": ("nr bigint PRIMARY KEY, price bigint, sellerid bigint, crumbs bigint",
                        "1500000000 + n, 1500000000, 1500000000, 1000000000 * (n + 0.0)"),
              "pets": ("born date, wurf text", "'2020-01-01', '1995-01-01'"),
              "benutzer": ("email text, created_at date", "'a', '2020-01-01'"),
              "auth": ("password_hash text, created_at date", "'a', '2020-01-01'"),
              "django_migrations": ("applied date", "'2020-01-01'"),
              "konten": ("id int PRIMARY KEY, created_at date", "n, '2020-01-01'"),
              "things": ("owner_id int, FOREIGN KEY (owner_id) REFERENCES konten (id)", "n")}
    for name, (columns, values) in tables.items():
        site.fill(name, columns, values, 3)
    policies = draft(site.home, "p.yaml", "policy", "suggest", "--url", "shop", "--limit", "99")["policies"]
    assert {p["table"]: p["older_than"]["column"] for p in policies.values() if p["table"] in tables} == {
        "history": "clock", "messwerte": "wann", "notizen": "erfasst", "mail_log": "sent"}, policies


@case("sqlite")
def a_draft_passes_its_plan_and_prefers_an_index(site):
    site.fill("flow_run", "started date, expires date, starter_user_name text", "'2020-01-01', '2020-01-01', 'a'", 3)
    for table in "version", "watched":
        site.fill(table, "checked_on date", "'2020-01-01'", 1)
    site.sql("CREATE INDEX started ON flow_run (started);"
             "CREATE TRIGGER gone AFTER DELETE ON watched BEGIN DELETE FROM likes; END;")
    policies = draft(site.home, "p.yaml", "policy", "suggest", "--url", "shop", "--limit", "99")["policies"]
    assert policies["old-flow-run"]["older_than"]["column"] == "started"
    assert not {"old-version", "old-watched"} & set(planned(site.home, policies))


@case(*ENGINES)
def a_draft_has_no_password(site):
    for words in (("policy", "suggest"), ("subject", "map")):
        text = drover(site.home, *words, "--url", site.url)
        assert site.kind == "sqlite" or (site.password not in text and site.password_url not in text), text
        assert (site.url if site.kind == "sqlite" else f"drover@127.0.0.1:{site.port}/drover") in text


@case(*ENGINES, long=("mysql",))
def a_drafted_map_finds_a_person_and_the_check_finds_the_rest(site):
    values = draft(site.home, "map.yaml", "subject", "map", "--url", "shop")
    places = values["places"]
    assert values["identities"] == ["email", "user_id"]
    assert places["users"]["find"] == [{"id": "user_id"}, {"email": {"from": "email", "ignore_case": True}}]
    assert decisions(places["users"]) == {"articles": {"mentions": ["created_by"]}, "likes": {"mentions": ["user_id"]},
                                          "orders": {"owners": ["user_id"], "action": "delete", "review": True},
                                          "parcels": {"mentions": ["order_id"], "review": True}}, places
    assert evidence(places["events"]) == [2, 3] and list(places)[-1] == "users"
    assert {place.get("table", name) for name, place in places.items()} == {"users", "events", *ODD}
    assert findings(site.home, "--map", "map.yaml") == LEFT_BY_DRAFT
    drover(site.home, "subject", "find", "--map", "map.yaml", "email=ann@example.org")


@case(*ENGINES)
def the_check_counts_children_other_maps_and_reasons(site):
    def map_of(name, table, find, **more):
        return save(site.home, name, {"identities": ["id"], **more,
                                      "places": {"a": {"store": "shop", "table": table, "find": {find: "id"}}}})
    users = map_of("users.json", "users", "id", not_personal={"shop": dict.fromkeys(ODD, "test data")})
    events = map_of("events.json", "events", "user_id", not_personal={"shop": {"suppliers": "companies"}})
    assert findings(site.home, "--map", users) == {("unmapped", "events"), ("unmapped", "suppliers")}
    assert findings(site.home, "--map", users, "--map", events, "--url", site.url, code=0) == set()
    assert findings(site.home, "--map", users, "--map", events, "--map", map_of("old.json", "gone", "id")) == {
        ("missing", "gone")}


@case(*ENGINES)
def a_plan_counts_the_rows_without_a_time(site):
    site.sql("CREATE TABLE pings (id int PRIMARY KEY, seen date);"
             "INSERT INTO pings VALUES (1, NULL), (2, NULL), (3, '2001-01-01');")
    save(site.home, "all.json", {"policies": {"p": {"store": "shop", "table": "pings", "where": "id > 1",
                                                    "older_than": {"column": "seen", "age": "1y"},
                                                    "schedule": "@daily"}}})
    answer = json.loads(drover(site.home, "--policies", "all.json", "policy", "plan", "--json"))
    assert answer["policies"][0]["plan"]["undated"] == 1


@case(*ENGINES)
def the_check_fails_on_each_doubt_until_the_map_settles_it(site):
    def check(places, *excused, code=FOUND):
        places = {"users": {"find": {"email": "email"}}, **places}
        return findings(site.home, "--map", save(site.home, "doubts.json", {
            "identities": ["email"], "fail_on": ["all"],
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
    users = draft(site.home, "map.yaml", "subject", "map", "--url", "shop")["places"]["users"]
    assert decisions(users)["gifts"] == {"owners": ["user_id"]}
    assert findings(site.home, "--map", "map.yaml", "--fail-on", "all") == LEFT_BY_DRAFT | doubts | {
        ("review", "letters"), ("review", "gifts")}


@case("postgres")
def doubts_are_warnings_unless_the_map_or_an_option_asks_for_them(site):
    def check(*words, place=None, code=0, **more):
        users = {"store": "shop", "database": "blog", "find": {"email": "email"}, **(place or {})}
        name = save(site.home, "m.json", {"identities": ["email"], "places": {"users": users}, **more, "not_personal": {
            "shop": dict.fromkeys([*ODD, "events", "suppliers", "users", "orders", "parcels"], "test data")}})
        text = drover(site.home, "subject", "check", "--map", name, *words, "--json", code=code)
        answer = json.loads(text) if code in (0, FOUND) else {}
        return [{one["table"] for one in answer.get(key, ())} for key in ("findings", "warnings")]
    site.sql("""CREATE SCHEMA blog; SET search_path = blog; CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE tags (owner_type text, owner_id int); CREATE TABLE hooks (payload json);
        CREATE TABLE carts (id_customer int); CREATE MATERIALIZED VIEW top AS SELECT email FROM users;""")
    doubts = {"tags", "hooks", "carts", "top"}
    try:
        assert check() == check(place={"people": True}, fail_on=[]) == [set(), doubts]
        assert check(fail_on=["json"], code=FOUND) == [{"hooks"}, doubts - {"hooks"}]
        assert check("--fail-on", "unmapped", "--fail-on", "json", code=FOUND) == [doubts - {"tags"}, {"tags"}]
        assert check("--fail-on", "all", code=FOUND) == check(place={"people": True}, code=FOUND) == [doubts, set()]
        assert check(place={"review": "ask the team"}, code=FOUND) == [{"users"}, doubts]
        assert check(place={"people": True}, version=2) == [set(), doubts]
        check("--fail-on", "jsno", code=USAGE)
        check(fail_on=["jsno"], code=INPUT)
    finally:
        site.sql("DROP SCHEMA blog CASCADE;")


@case("sqlite")
def a_second_address_is_not_overlooked(site):
    with contextlib.closing(sqlite3.connect(f"{site.home}/allauth.db")) as db:
        db.executescript("""CREATE TABLE people (id int PRIMARY KEY, email text);
            CREATE TABLE account_emailaddress (id int PRIMARY KEY, user_id int NOT NULL REFERENCES people, email text);
            CREATE TABLE reviews (id int PRIMARY KEY, user_id int REFERENCES people, email text);
            INSERT INTO people VALUES (1, 'ann@home'); INSERT INTO account_emailaddress VALUES (1, 1, 'ann@work');
            INSERT INTO reviews VALUES (1, 1, ''), (2, NULL, 'ann@work');""")
        values = draft(site.home, "map.yaml", "subject", "map", "--url", "sqlite:allauth.db")
        assert "review" in values["places"]["reviews"]
        values = confirm(site.home)
        answer = drover(site.home, "subject", "erase", "--map", save(site.home, "m.json", values), "email=ann@home",
                        "--yes", "--quiet", "--json")
        assert db.execute("SELECT id FROM reviews").fetchall() == [(2,)]
        assert [row["table"] for row in json.loads(answer)["verdict"]["still_found"]] == ["main.reviews"]


@case("sqlite")
def people_without_an_address_are_found_from_the_table_of_addresses(site):
    for name, key in ("loose", ""), ("tied", "REFERENCES app_users"):
        with contextlib.closing(sqlite3.connect(f"{site.home}/{name}.db")) as db:
            db.executescript(f"""CREATE TABLE app_users (id int PRIMARY KEY); INSERT INTO app_users VALUES (1), (2);
                CREATE TABLE user_emails (id int PRIMARY KEY, user_id int NOT NULL {key}, email text);
                INSERT INTO user_emails VALUES (1, 1, 'ann@home'), (2, 1, 'ann@work'), (3, 2, 'bob@home');""")
            draft(site.home, "map.yaml", "subject", "map", "--url", f"sqlite:{name}.db")
            confirm(site.home)
            drover(site.home, "subject", "erase", "--map", "map.yaml", "email=Ann@work", "--yes")
            assert db.execute("SELECT * FROM app_users, user_emails").fetchall() == [(2, 3, 2, "bob@home")]


@case("sqlite")
def an_unclear_id_is_reviewed_and_an_address_book_has_no_people(site):
    unclear = ("provider_user_id", "modified_user_id", "uid", "wl_user", "useridfrom")
    with contextlib.closing(sqlite3.connect(f"{site.home}/mail.db")) as db:
        db.executescript(f"""CREATE TABLE users (id int PRIMARY KEY);
            CREATE TABLE contacts (id int PRIMARY KEY, user_id int NOT NULL, email text);
            CREATE TABLE addresses (id int PRIMARY KEY, user_id int);
            CREATE TABLE orders (id int PRIMARY KEY, user_id int, {" int, ".join(unclear)} int);
            CREATE TABLE history (id int PRIMARY KEY, order_id int);""")
    places = draft(site.home, "map.yaml", "subject", "map", "--url", "sqlite:mail.db")["places"]
    assert places["orders"]["find"] == [{"user_id": "users.id"}] and not places["contacts"]["people"]
    assert all(f".{name}:" in comments(site.home) for name in unclear)
    assert places["history"]["find"] == [{"order_id": "orders.id"}] and evidence(places["history"]) == []


@case("sqlite")
def a_role_without_a_foreign_key_is_reviewed_and_owns_nothing(site):
    with contextlib.closing(sqlite3.connect(f"{site.home}/forum.db")) as db:
        db.executescript("""CREATE TABLE users (id int PRIMARY KEY, email text);
            CREATE TABLE posts (id int PRIMARY KEY, user_id int, reply_to_user_id int, last_post_user_id int);
            CREATE TABLE links (id int PRIMARY KEY, link_owner int);
            CREATE TABLE follows (id int PRIMARY KEY, user_id int, follow_id int);
            CREATE TABLE messages (id int PRIMARY KEY, author_user_id int REFERENCES users,
                                   recipient_user_id int NOT NULL REFERENCES users);""")
    places = draft(site.home, "map.yaml", "subject", "map", "--url", "sqlite:forum.db")["places"]
    assert places["posts"]["find"] == [{"user_id": "users.id"}]
    assert [place["mask"] for place in places.values() if "mask" in place and "review" in place] == [
        {"reply_to_user_id": None}, {"last_post_user_id": None}]
    assert all(name in comments(site.home) for name in ("follow_id", "link_owner"))
    assert "review" in places["users"]["children"]["messages"]


def draft_of(site, name, script):
    """Makes a database, and returns it with the values of its drafted map."""
    db = sqlite3.connect(f"{site.home}/{name}.db")
    db.executescript(script)
    return db, draft(site.home, "map.yaml", "subject", "map", "--url", f"sqlite:{name}.db")


def review(site, values, code=0):
    drover(site.home, "subject", "review", "--map", save(site.home, "m.json", values), code=code)


def verdict(site, values, person):
    save(site.home, "data/drover.json", {"stores": {"shop": site.url}})  # without "protect"
    return json.loads(drover(site.home, "subject", "erase", "--map", save(site.home, "m.json", values), person,
                             "--yes", "--quiet", "--json"))["verdict"]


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
    assert list(values["places"]) == ["cart", "line", "address", "customer"]
    del values["places"]["line"]["review"]
    report = json.loads(drover(site.home, "subject", "export", "--map", save(site.home, "m.json", values),
                               "email=ann@home"))
    assert [place["items"] for place in report["places"] if place.get("pending")] == [[]] * 3
    result = verdict(site, values, "email=ann@home")
    assert not result["verified"]
    assert [row["table"] for row in result["not_searched"]] == ["cart", "line", "address", "*"]
    assert ids() == [[3, 4], [7, 8], [5, 6]]
    with db:
        db.execute("INSERT INTO customer VALUES (1, 'ann@home', 5)")  # from a backup
    drover(site.home, "subject", "replay", "--map", "m.json", "--yes")
    assert ids() == [[3, 4], [7, 8], [5, 6]]
    drover(site.home, "rollback", "last", "--yes")
    confirmed = confirm(site.home)
    review(site, confirmed, code=FOUND)
    confirmed["not_personal"] = {"db": {"imports": "other ids", "charges": "other ids"}}
    review(site, confirmed)
    assert verdict(site, confirmed, "email=ann@home")["verified"] and ids() == [[4], [8], [6]]
    del values["version"]  # then a review is only a warning
    verdict(site, values, "email=bob@home")
    assert ids() == [[], [], []]


@case("sqlite")
def a_daemon_neither_holds_nor_erases_by_a_guess(site):
    db, values = draft_of(site, "served", """CREATE TABLE customer (id int PRIMARY KEY, email text);
        CREATE TABLE cart (id int PRIMARY KEY, customer_id int);
        INSERT INTO customer VALUES (1, 'ann@home'), (2, 'bob@home'); INSERT INTO cart VALUES (3, 1), (4, 2);""")
    save(site.home, "data/subject-map.json", values)
    with Folder(DROVER, site.home).daemon("--data", f"{site.home}/data", "--no-catalog") as port:
        hold = ask_json(port, "/legal-holds", {"name": "case", "reason": "x", "person": {"email": "bob@home"}})
        assert hold["items"] == 1 and "cart" in str(hold["warnings"]), hold
        ask_json(port, "/erasures", {"people": {"email": "ann@home"}})
        until(lambda: ask_json(port, "/erasures/1")["status"] == "done")
    assert not json.loads(pathlib.Path(site.home, "data/certificates/op-1.json").read_text())["verified"]
    assert db.execute("SELECT id FROM customer UNION SELECT id FROM cart").fetchall() == [(2,), (3,), (4,)]


@case("postgres")
def a_guess_stays_within_its_schema(site):
    for name in "north", "south":
        site.sql(f"""CREATE SCHEMA {name} CREATE TABLE users (id int PRIMARY KEY, email text)
            CREATE TABLE visits (user_id int); INSERT INTO {name}.users VALUES (1, 'one@{name}');
            INSERT INTO {name}.visits VALUES (1);""")
    assert "database" not in draft(site.home, "map.yaml", "subject", "map", "--url", "shop")["places"]["users"]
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
    save(site.home, "data/drover.json", {})
    drover(site.home, "subject", "erase", "--map", "map.yaml", "user_id=1", "--yes", code=REFUSED)
    assert [place["place"] for place in json.loads(export())["places"] if place["items"]] == ["users"]
    values = confirm(site.home)
    users = values["places"]["users"]
    users["not_exported"].append("PREFS.pin")
    for text in export(), export("--format", "html"):
        assert "HIDDEN" not in text and all(word in text for word in ("dark", "Password", "prefs.pin", "token_id"))
    users.update(action="mask", mask={"Password": None}, children={"tokens": {"not_exported": "key"}})
    assert "HIDDEN" not in export()
    users["not_exported"] = "pasword"
    export(code=INPUT)
    verdict(site, values, "user_id=1")  # listing the tokens for the report does not delete them
    assert db.execute("SELECT Password, key FROM users, tokens").fetchall() == [(None, "HIDDEN")]


@case("sqlite")
def a_column_with_the_name_of_the_key_refers_to_the_people(site):
    for key, column in ("id", "id_customer"), ("custno", "custno"):
        _, values = draft_of(site, column, f"""CREATE TABLE ps_customer ({key} int PRIMARY KEY, email text);
            CREATE TABLE carts (cart int PRIMARY KEY, {column} int, id_customer_thread int);
            CREATE TABLE lines (id int, n int); INSERT INTO lines VALUES (1, 1);
            INSERT INTO ps_customer VALUES (1, 'ann@home'); INSERT INTO carts VALUES (1, 1, 1);""")
        assert values["places"].pop("carts")["find"] == [{column: f"ps_customer.{key}"}]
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
    values["places"]["user"]["find"].append({"id": "email_address.uid"})
    review(site, values)
    assert verdict(site, values, "email=eve@home")["verified"]
    assert db.execute("SELECT id FROM user UNION SELECT id FROM email_address").fetchall() == []


@case("sqlite")
def a_user_id_that_cascades_is_an_owner_in_any_table(site):
    _, values = draft_of(site, "feeds", """CREATE TABLE users (id int PRIMARY KEY);
        CREATE TABLE categories (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users ON DELETE CASCADE);
        CREATE TABLE teams (id int PRIMARY KEY, owner_id int NOT NULL REFERENCES users ON DELETE CASCADE);""")
    assert decisions(values["places"]["users"]) == {
        "categories": {"owners": ["user_id"], "action": "delete"},
        "teams": {"mentions": ["owner_id"], "review": True}}


@case("sqlite")
def a_table_that_joins_is_not_taken_for_the_people(site):
    with contextlib.closing(sqlite3.connect(f"{site.home}/tracker.db")) as db:
        db.executescript("""CREATE TABLE wp_users (id int PRIMARY KEY, lastname text);
            CREATE TABLE groups_users (group_id int, user_id int); CREATE TABLE admin_users (id int PRIMARY KEY);
            CREATE TABLE members (id int PRIMARY KEY, user_id int, project_id int);
            CREATE TABLE email_addresses (id int PRIMARY KEY, user_id int NOT NULL, address text);
            INSERT INTO wp_users VALUES (1, 'A'), (2, 'B'); INSERT INTO email_addresses VALUES (1, 1, 'ann@home');""")
        places = draft(site.home, "map.yaml", "subject", "map", "--url", "sqlite:tracker.db")["places"]
        assert "members.user_id" in places["members"]["review"]
        confirm(site.home)
        drover(site.home, "subject", "erase", "--map", "map.yaml", "email=ann@home", "--yes")
        assert db.execute("SELECT id FROM wp_users").fetchall() == [(2,)]


@case("sqlite")
def the_draft_has_a_place_for_a_row_that_the_person_refers_to(site):
    with contextlib.closing(sqlite3.connect(f"{site.home}/social.db")) as db:
        db.executescript("""CREATE TABLE accounts (id int PRIMARY KEY, display_name text);
            CREATE TABLE wp_users (id int PRIMARY KEY, email text,
                                   account_id int REFERENCES accounts ON DELETE CASCADE);
            INSERT INTO accounts VALUES (7, 'Ann'), (8, 'Bob');
            INSERT INTO wp_users VALUES (1, 'a@x', 7), (2, 'b@x', 8);""")
        values = draft(site.home, "map.yaml", "subject", "map", "--url", "sqlite:social.db")
        assert list(values["places"]) == ["accounts", "wp_users"] and "review" in values["places"]["accounts"]
        values = confirm(site.home)
        drover(site.home, "subject", "erase", "--map", save(site.home, "m.json", values), "email=a@x", "--yes")
        assert db.execute("SELECT id FROM accounts").fetchall() == [(8,)]


@case("postgres")
def materialized_views_and_arrays_are_named_but_get_no_place(site):
    site.sql("""CREATE SCHEMA chat; SET search_path = chat; CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE rooms (user_ids int[], customer_id int[], cc_email text[]);
        CREATE MATERIALIZED VIEW top_users AS SELECT id AS user_id, email, now() AS at FROM users;""")
    places = draft(site.home, "map.yaml", "subject", "map", "--url", "shop", "--database", "chat")["places"]
    assert list(places) == ["users"]
    assert all(name in comments(site.home) for name in ("top_users", "user_ids", "customer_id"))
    assert {("unmapped", "top_users"), ("unsearched", "rooms")} <= findings(
        site.home, "--map", "map.yaml", "--fail-on", "all")
    assert "top_users" not in drover(site.home, "policy", "suggest", "--url", "shop", "--database", "chat")


@case("postgres")
def schemas_and_partitions_are_tables_of_their_own_name(site):
    site.sql("CREATE SCHEMA crm; CREATE TABLE crm.calls (at timestamptz, phone text) PARTITION BY RANGE (at);"
             "CREATE TABLE crm.calls_all PARTITION OF crm.calls DEFAULT;")
    policies = draft(site.home, "p.yaml", "policy", "suggest", "--url", "shop", "--database", "crm")["policies"]
    assert [(p["database"], p["table"]) for p in policies.values()] == [("crm", "calls")]
    draft(site.home, "map.yaml", "subject", "map", "--url", "shop")
    assert findings(site.home, "--map", "map.yaml") == LEFT_BY_DRAFT | {("unmapped", "calls")}


@case("sqlite")
def what_cannot_be_looked_at_is_not_a_success(site):
    drover(site.home, "subject", "map", "--url", "redis://cache.invalid", code=INPUT)
    drover(site.home, "policy", "suggest", "--url", "shpo", code=INPUT)
    drover(site.home, "subject", "check", "--map", "absent.yaml", code=INPUT)
    absent = save(site.home, "m.json", {"identities": ["id"],
                                        "places": {"a": {"store": "sqlite:absent.db", "find": {"id": "id"}}}})
    drover(site.home, "subject", "check", "--map", absent, code=STORE)
    assert not pathlib.Path(site.home, "absent.db").exists()
    assert len(draft(site.home, "p.yaml", "policy", "suggest", "--url", "shop", "--limit", "1")["policies"]) == 1


@case("sqlite")
def on_redis_keys_that_never_expire_get_a_policy(site):
    with contextlib.closing(RedisSite(DROVER, "redis-server", site.home)) as servers:
        redis = servers.server()
        redis.many([("SET", f"cart:{n}", 1) for n in range(50)] + [("SET", "ann:1", 1), ("SET", b"\0\xff:", 1)] +
                   [("SET", f"session:{n}", 1, "EX", 9000) for n in range(50)])
        policies = draft(site.home, "p.yaml", "policy", "suggest", "--url", redis.url)["policies"]
        assert [policy["match"] for policy in policies.values()] == [["cart:*"]]
        assert planned(site.home, policies) == {"old-cart": 0}
        del policies["old-cart"]["idle"]
        assert planned(site.home, policies) == {"old-cart": 50}


def on_mongodb(folder, servers):
    client, url = servers.primary(), f"mongodb://{servers.hosts[0]}/app"
    client.insert("app", "users", [{"_id": 1, "contact": {"eMail": "ann@example.org"}}])
    client.insert("app", "carts", [{"_id": n, "userId": 1, "meta": {"updatedAt": Long(1500000000000)},
                                    "items": [{"addedAt": Date(1500000000000)}]} for n in range(300)])
    client.insert("app", "no", [{"_id": Oid(bytes.fromhex("5" * 24))}])
    client.insert("app", "members", [{"_id": Oid(bytes.fromhex("5" * 24))}])
    client.insert("app", "logins", [{"_id": Oid(bytes.fromhex("5" * 24)), "local": {"passwordHash": "x"}}])
    client.insert("app", "werte", [{"_id": 1, "price": 1500000000, "wann": 1500000000}])
    client.insert("app", "chats", [{"_id": 1, "members": [{"userId": 2}, {"userId": 3}]}])
    client.insert("app", "leads", [{"_id": n} for n in range(300)] + [{"_id": 300, "phone": "1"}])
    client.run("app", {"create": "all_users", "viewOn": "users", "pipeline": []})
    policies = draft(folder, "policies.yaml", "policy", "suggest", "--url", url)["policies"]
    assert {p["collection"]: p["older_than"]["field"] for p in policies.values()} == {
        "carts": "meta.updatedAt", "no": "_id", "werte": "wann"}
    assert planned(folder, policies) == {"old-carts": 300, "old-no": 1, "old-werte": 1}
    client.insert("app", "werte", [{"_id": 2, "price": 1}, {"_id": 3, "price": 2, "wann": None}, {"_id": 4}])
    save(folder, "all.json", {"policies": {"p": policies["old-werte"] | {"filter": {"price": {"$gt": 0}}}}})
    answer = json.loads(drover(folder, "--policies", "all.json", "policy", "plan", "--json"))
    assert answer["policies"][0]["plan"]["undated"] == 2
    places = draft(folder, "map.yaml", "subject", "map", "--url", url)["places"]
    assert {name: place["find"] for name, place in places.items()} == {
        "users": [{"_id": "user_id"}, {"contact.eMail": {"from": "email", "ignore_case": True}}],
        "carts": [{"userId": "users._id"}]}
    assert findings(folder, "--map", "map.yaml", "--fail-on", "all") == {
        ("unmapped", "leads"), ("review", "carts"), ("unmapped", "chats"), ("unsearched", "chats")}
    assert evidence(places["carts"]) == [1, 1]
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
        assert evidence(values["places"]["messages"]) == [1, 2]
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


if __name__ == "__main__":
    sys.exit(run_cases(Shop))
