#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""`policy suggest` on real servers."""
import contextlib
import json
import sys

import paths  # noqa: F401
from draft_site import ENGINES, ODD, Shop, assert_has_no_password, draft, drover, fill_mongodb, save
from redis_site import Site as RedisSite
from harness import DROVER, INPUT, case, run_cases


def planned(folder, policies):
    """The items that each policy would delete. Every item of the samples is old."""
    save(folder, "all.json", {"policies": policies})
    answer = json.loads(drover(folder, "--policies", "all.json", "policy", "plan", "--json"))
    return {plan["name"]: plan["plan"]["estimated"] for plan in answer["policies"]}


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
    assert_has_no_password(site, "policy", "suggest")


@case(*ENGINES)
def a_plan_counts_the_rows_without_a_time(site):
    site.sql("CREATE TABLE pings (id int PRIMARY KEY, seen date);"
             "INSERT INTO pings VALUES (1, NULL), (2, NULL), (3, '2001-01-01');")
    save(site.home, "all.json", {"policies": {"p": {"store": "shop", "table": "pings", "where": "id > 1",
                                                    "older_than": {"column": "seen", "age": "1y"},
                                                    "schedule": "@daily"}}})
    answer = json.loads(drover(site.home, "--policies", "all.json", "policy", "plan", "--json"))
    assert answer["policies"][0]["plan"]["undated"] == 1


@case("postgres")
def a_materialized_view_gets_no_policy(site):
    site.sql("""CREATE SCHEMA chat; CREATE TABLE chat.users (id int PRIMARY KEY, email text);
        CREATE MATERIALIZED VIEW chat.top_users AS SELECT id AS user_id, email, now() AS at FROM chat.users;""")
    assert "top_users" not in drover(site.home, "policy", "suggest", "--url", "shop", "--database", "chat")


@case("postgres")
def schemas_and_partitions_are_tables_of_their_own_name(site):
    site.sql("CREATE SCHEMA crm; CREATE TABLE crm.calls (at timestamptz, phone text) PARTITION BY RANGE (at);"
             "CREATE TABLE crm.calls_all PARTITION OF crm.calls DEFAULT;")
    policies = draft(site.home, "p.yaml", "policy", "suggest", "--url", "shop", "--database", "crm")["policies"]
    assert [(p["database"], p["table"]) for p in policies.values()] == [("crm", "calls")]


@case("sqlite")
def an_unknown_store_is_refused_and_the_limit_is_kept(site):
    drover(site.home, "policy", "suggest", "--url", "shpo", code=INPUT)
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


def policies_on_mongodb(folder, client, url):
    fill_mongodb(client)
    policies = draft(folder, "policies.yaml", "policy", "suggest", "--url", url)["policies"]
    assert {p["collection"]: p["older_than"]["field"] for p in policies.values()} == {
        "carts": "meta.updatedAt", "no": "_id", "werte": "wann"}
    assert planned(folder, policies) == {"old-carts": 300, "old-no": 1, "old-werte": 1}
    client.insert("app", "werte", [{"_id": 2, "price": 1}, {"_id": 3, "price": 2, "wann": None}, {"_id": 4}])
    save(folder, "all.json", {"policies": {"p": policies["old-werte"] | {"filter": {"price": {"$gt": 0}}}}})
    answer = json.loads(drover(folder, "--policies", "all.json", "policy", "plan", "--json"))
    assert answer["policies"][0]["plan"]["undated"] == 2


if __name__ == "__main__":
    sys.exit(run_cases(Shop))
