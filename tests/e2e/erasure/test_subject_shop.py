#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Erasing people in the five stores of support/shop.py. Usage: BUILD [--long] [NAME...]

The cases have kills, an outage, late writes, odd values and holds. They compare dumps of all stores from before the
erasure, after it, and after its rollback."""
import contextlib
import json
import re
import stat
import sys
import tempfile
import time

import paths  # noqa: F401
from mongo_bson import Bin, Oid
from redis_site import wait_until
from s3_client import send
from secrecy import spellings, unpacked
from shop import MAP, Shop, email, mark, why_missing
from harness import BLOCKED, DROVER, INPUT, IS_LONG, KILLED, REFUSED, UNHEALTHY, choose, run_each, skip_suite_if

PAUSED = 8
cases = []
case = cases.append


def erase(n):
    return "subject", "erase", f"email={email(n)}", "--yes"


def run_to_the_end(shop, *words):
    """For an erasure that need not be verified."""
    with shop.start(*words, "--yes") as process:
        said = process.communicate(timeout=600)
    assert process.returncode in (0, UNHEALTHY), said


def about(lines, *customers):
    """The lines of a dump that have something of these customers."""
    return [line for line in lines if any(mark(n) in line for n in customers)]


def certificate(shop, operation=1):
    return json.loads((shop.data / f"certificates/op-{operation}.json").read_text())


def counts(found):
    return {place["place"]: place["count"] for place in found["places"] if place["count"]}


def traces(shop, n):
    """The files of the data folder that have something of customer n, in any spelling."""
    pattern = re.compile(b"|".join(map(re.escape, spellings(mark(n)))))
    return [path.name for path in shop.data.rglob("*")
            if path.is_file() and any(pattern.search(data) for data in unpacked(path.read_bytes()))]


def write_map(shop, places, identities="[id]"):
    (shop.data / "subject-map.yaml").write_text(f"version: 3\nidentities: {identities}\nplaces:\n{places}")


def put_points(shop, payloads, collection="embeddings", **more):
    shop.qdrant.call("PUT", f"/collections/{collection}/points?wait=true", {"points": [
        {"id": n, "vector": [1.0, 1.0], "payload": payload} for n, payload in payloads.items()], **more})


def first_points(shop):
    return sorted(n for _, n in shop.qdrant.points("embeddings") if n < 9)


def point_alias(shop, alias, collection):
    shop.qdrant.call("POST", "/collections/aliases",
                     {"actions": [{"create_alias": {"alias_name": alias, "collection_name": collection}}]})


def purge_old_points(shop, collection):
    shop.run("qdrant", "purge", "--url", shop.qdrant.url, "--collection", collection, "--yes",
             "--filter", '{"must": [{"key": "old", "match": {"value": true}}]}')


def erase_despite_trouble(shop):
    """Erases customer 4 through four kills, an outage and late writes. Returns what drover has said."""
    shop.run(*erase(4), "--note", "request 17", code=KILLED, fault="child.planned=kill")
    said = shop.messages
    shop.run("run", "1", code=KILLED, fault="erase.before=kill")

    # While Redis is down, the other stores go on, but nothing goes that leads to a key in Redis.
    shop.redis("SAVE")
    shop.redis.kill()
    try:
        process = shop.start("run", "1", "--log-level", "debug", fault="family.committed=kill",
                             stderr=open(shop.folder / "log", "w"))
        wait_until(lambda: shop.postgres.number("SELECT count(*) FROM newsletter") == 3 and len(shop.objects()) == 9)
        assert len(shop.documents.find("shop", "carts")) == 12, "only they lead to the coupons"
        assert shop.postgres.number("SELECT count(*) FROM users") == 4, "the identity must go last"
    finally:
        shop.redis.start()
    process.communicate(timeout=300)
    assert process.returncode == KILLED

    # The application writes to stores that are already done.
    shop.redis("SET", "session:4:late", mark(4))
    send("PUT", "/uploads/users/4/late", mark(4).encode())
    shop.run("run", "1", code=KILLED, fault="subject.certified=kill")
    return said + shop.run("run", "1") + shop.messages + (shop.folder / "log").read_text()


@case
def an_erasure_that_met_kills_and_an_outage_ends_like_any_other(shop):
    before = shop.dump()
    shop.review()
    said = erase_despite_trouble(shop)

    # Only her data has gone.
    after = shop.dump()
    assert not about(after, 4)
    assert about(after, 42, 44) == about(before, 42, 44)
    assert len(about(after, 14)) == len(about(before, 14))  # whom customer 4 had invited
    assert [line for line in before if "cust" not in line and line not in after] == []

    # The certificate counts each item once.
    facts = certificate(shop)
    assert [facts[key] for key in ("deleted", "masked", "kept", "references_cleared")] == [31, 6, 4, 1]
    assert facts["verified"]
    assert {row["store"]: row["deleted"] for row in facts["stores"]} == {
        "shop": 13, "docs": 3, "cache": 8, "s3://uploads": 4, "search": 3}
    assert {"place": "consents", "action": "keep", "reason": "proof of consent"} in facts["reasons"]

    # Nothing that drover has said or kept names her.
    assert mark(4) not in said + shop.run("audit") + shop.run("status", "--json") and not traces(shop, 4)

    # The rollback undoes all of it.
    shop.run("rollback", "1", "--yes")
    assert [line for line in shop.dump() if "late" not in line] == before
    assert not (shop.data / "certificates/op-1.json").exists()


@case
def a_rollback_gives_a_strangers_document_nothing(shop):
    cart = next(cart for cart in shop.documents.find("shop", "carts") if cart["lines"][0]["coupon"] == "c4000")
    shop.redis("SET", f"cart:{4000:024x}", mark(4))
    (shop.data / "subject-map.yaml").write_text(MAP.replace('keys: [', 'keys: ["cart:{carts._id}", '))
    before = shop.dump()
    shop.run(*erase(4))
    shop.documents.insert("shop", "carts", [{"_id": cart["_id"], "owner": {"id": 44}}])
    foreseen = shop.json("rollback", "1", "--dry-run", code=BLOCKED)["items"]
    items = shop.json("rollback", "1", "--yes", code=BLOCKED)["items"]
    assert items["conflicts"] == foreseen["conflicts"] == 3 and items["undone"] == foreseen["undone"], (items, foreseen)
    missing = sorted(set(before) - set(shop.dump()))
    assert [line.split()[0] for line in missing] == ["carts", "redis", "shipments"], missing
    shop.documents.run("shop", {"delete": "carts", "deletes": [{"q": {"_id": cart["_id"]}, "limit": 1}]})
    shop.run("rollback", "1", "--yes")
    assert shop.dump() == before


@case
def documents_that_the_map_misses_are_not_certified(shop):
    shop.documents.insert("shop", "letters", [
        {"_id": 1, "to": [{"email": f"A <{email(4).upper()}>"}], "user_id": 4},
        {"_id": 2, "to": [{"email": "x" + email(4)}], "user_id": 44}])
    shop.review()
    try:
        shop.run(*erase(4))
    finally:
        shop.documents.run("shop", {"drop": "letters"})
    facts = certificate(shop)
    assert [(row["table"], row["column"], row["items"]) for row in facts["still_found"]] == [
        ("shop.letters", "to.email", 1), ("shop.letters", "user_id", 1)], facts
    assert not facts["verified"] and not facts["not_searched"] and not traces(shop, 4)


@case
def every_field_of_every_document_is_searched(shop):
    rare = {150: {"a": [[{"gift_for": email(4)}]]}, 151: {"seen": {email(4): True}}, 152: {"b": [{"member_id": 4}]},
            153: {"c": "ann@second.example"}, 154: {"d": "eve@x.example", "amount": 4},
            155: {"filler": "x" * 2_200_000, "e": email(4)}}
    shop.documents.insert("shop", "logs", [{"_id": n, "n": n, **rare.get(n, {})} for n in range(300)])
    shop.documents.insert("shop", "members", [
        {"_id": 4, "email": email(4), "logins": [{"at": "ann@second.example"}], "friends": ["eve@x.example"],
         "story": "y" * 2_200_000}])
    write_map(shop, "  members: {store: docs, database: shop, people: true, find: [{email: email}, {_id: id}]}",
              "[email, id]")
    try:
        shop.review()
        shop.run("subject", "export", "id=4", "email=bob@x.example", code=REFUSED)
        assert len(json.loads(shop.run("subject", "export", "id=4"))["places"][0]["items"][0]["story"]) == 2_200_000
        run_to_the_end(shop, "subject", "erase", "id=4")
    finally:
        for name in "logs", "members":
            shop.documents.run("shop", {"drop": name})
    facts = certificate(shop)
    columns = {row["column"] for row in facts["still_found"] if row["table"] == "shop.logs"}
    assert columns == {"a.gift_for", "seen.*", "b.member_id", "c", "e"}, facts
    assert not facts["verified"] and not facts["not_searched"] and not traces(shop, 4), facts


@case
def a_replay_tells_a_new_document_from_a_restored_one(shop):
    def member(name, seconds, **more):
        return {"_id": Oid(seconds.to_bytes(4) + name.encode().ljust(8)), "email": f"{name}@x.example", **more}

    now = int(time.time())
    shop.documents.insert("shop", "members", [member(name, 1600000000) for name in ("ann", "bob", "cy")])
    write_map(shop, "  members: {store: docs, database: shop, people: true, find: {email: email}}", "[email]")
    try:
        run_to_the_end(shop, "subject", "erase", *(f"email={name}@x.example" for name in ("ann", "bob", "cy")))
        shop.documents.insert("shop", "members", [member("ann", now + 600), member("bob", 1600000000),
                                                  member("cy", 1600000000, createdAt=(now + 600) * 1000)])
        run_to_the_end(shop, "subject", "replay")
        assert sorted(one["email"] for one in shop.documents.find("shop", "members")) == [
            "ann@x.example", "cy@x.example"]
    finally:
        shop.documents.run("shop", {"drop": "members"})


@case
def a_value_from_a_key_or_an_object_may_be_somebody_elses_too(shop):
    shop.redis("SADD", "photos:4", "own", "default")
    shop.redis("SADD", "photos:14", "default")
    for name in "own", "default", "index-4":
        send("PUT", f"/uploads/photos/{name}", b"x")
    places = """
      lists: {store: cache, keys: "photos:{id}"}
      photos: {store: "s3://uploads", keys: "photos/{lists.value}"}
      index: {store: "s3://uploads", keys: "photos/index-{id}"}
      types: {store: cache, keys: "size:{index.bytes}"%s}"""
    write_map(shop, places % "")
    shop.run("subject", "erase", "id=4", "--yes", code=REFUSED)
    assert "shared: erase" in shop.messages
    write_map(shop, places % ", shared: erase")
    run_to_the_end(shop, "subject", "erase", "id=4")
    assert ["default" in line for line in shop.dump() if "photos/" in line] == [True]
    assert (certificate(shop)["shared"], certificate(shop)["verified"]) == (1, False)


@case
def a_list_of_people_is_one_operation_that_becomes_final(shop):
    before = shop.dump()
    people = shop.folder / "people.csv"
    people.write_bytes(f"Name;E-Mail;User ID\r\nA;{email(4)};\r\nB;;44\r\nC;{email(7)};\r\n".encode("utf-16"))
    plan = shop.json("subject", "erase", "--people-from", people, "--dry-run")
    assert (plan["layout"]["not_found"], shop.dump()) == ([3], before)
    shop.run("subject", "erase", "--people-from", people, "--yes", "--max-items", "69", code=REFUSED)
    shop.run("subject", "erase", "--people-from", people, "--yes")
    after = shop.dump()
    assert not about(after, 4, 44) and about(after, 42) == about(before, 42)
    assert [certificate(shop)[key] for key in ("people", "people_found", "deleted")] == [3, 2, 58]
    shop.run("subject", "finalize", "1", "--yes")
    shop.run("rollback", "1", "--yes", code=REFUSED)
    assert not traces(shop, 4) and not traces(shop, 7)


@case
def find_and_export_show_one_person(shop):
    shop.postgres.sql("UPDATE orders SET address = '<script>x</script>' WHERE id = 4000;")
    found = shop.json("subject", "find", "user_id=4")
    assert counts(found) == {
        "users": 1, "orders": 3, "items": 6, "reviews": 1, "invoices": 3, "invoice_lines": 3, "newsletter": 1,
        "events": 1, "consents": 1, "carts": 3, "shipments": 3, "sessions": 7, "uploads": 3, "embeddings": 3}
    folder = shop.data / "report"
    shop.run("subject", "export", f"email={email(4)}", "--output", folder)
    text, page = (folder / "report.json").read_text(), (folder / "report.html").read_text()
    assert {place["place"]: len(place["items"]) for place in json.loads(text)["places"]} == counts(found)
    assert set(re.findall(r"cust\d+x", text + page)) == {mark(4)}
    assert "<script>" in text and "<script>" not in page
    assert {stat.S_IMODE(path.stat().st_mode) for path in folder.iterdir()} == {0o600}
    shop.run("subject", "export", f"email={email(42)}", "--output", folder, code=INPUT)


@case
def an_export_leaves_out_what_the_map_excludes(shop):
    write_map(shop, """
      carts: {store: docs, database: shop, find: {owner.id: id}, not_exported: owner.name}
      profile: {store: cache, keys: "user:{id}", not_exported: name}
      sessions: {store: cache, patterns: "session:{id}:*", not_exported: value}
      uploads: {store: "s3://uploads", prefixes: "users/{id}/", not_exported: headers}
      embeddings: {store: search, find: {user_id: id}, not_exported: [text, vector]}""")
    places = shop.json("subject", "export", "id=4")["places"]
    assert mark(4) not in str(places) and all(place["items"] and "not_exported" in place for place in places), places


@case
def a_pattern_does_not_reach_a_name_that_begins_with_the_persons(shop):
    for source, kind in ("handles.name", "text"), ("name", "text"), ("handles.name", "bytea"):
        shop.postgres.sql(f"CREATE TABLE handles (id int PRIMARY KEY, name {kind} UNIQUE);"
                          "INSERT INTO handles VALUES (1, 'ann'), (2, 'ann_lee'), (3, 'an');")
        write_map(shop, """
          letters: {store: shop, table: newsletter, find: {email: name}}
          handles: {store: shop, find: [{id: id}, {name: name}]}
          carts: {store: cache, patterns: "cart_{%s}_*"}""" % source, "[id, name]")
        shop.run("subject", "find", "id=1", code=REFUSED)
        shop.run("subject", "find", "id=3")
        shop.postgres.sql("DROP TABLE handles;")


@case
def a_subdocument_that_mentions_the_person_is_cleared_whole_and_not_exported(shop):
    shop.documents.insert("shop", "chats", [
        {"_id": n, "editedBy": {"id": 4, "name": "ann"}, "starred": [{"_id": 4}], "text": "secret"} for n in (1, 2)])
    write_map(shop, """
      users: {store: shop, find: {id: id}, action: keep, reason: test}
      chats: {store: docs, database: shop, find: {editedBy.id: users.id}, mask: {editedBy: null}}
      stars: {store: docs, database: shop, collection: chats, find: {starred._id: users.id}, mask: {starred: null}}""")
    shop.run("mongodb", "purge", "--url", "docs", "--database", "shop", "--collection", "chats", "--filter",
             '{"_id": 1}', "--yes")
    assert "secret" not in shop.run("subject", "export", "id=4")
    shop.run("subject", "erase", "id=4", "--yes")
    shop.run("rollback", "1", "--yes")
    chats = shop.documents.find("shop", "chats")
    assert [(chat["editedBy"], any(chat["starred"] or ()), chat["text"]) for chat in chats] == [
        (None, False, "secret")] * 2


@case
def older_archives_give_documents_back_without_the_mention(shop):
    shop.documents.insert("shop", "pages", [
        {"_id": n, "last": {"edited_by": by}, "seen_by": [4, 14], "text": "x"} for n, by in enumerate((4, 14, 4))])
    shop.documents.insert("shop", "talks", [{"_id": 1, "with": [4]}, {"_id": 2, "with": [4, 14]}])
    write_map(shop, """
      users: {store: shop, find: {id: id}, action: keep, reason: test}
      talks: {store: docs, database: shop, find: {with: users.id}, shared: keep}
      pages:
        store: docs
        database: shop
        find: [{last.edited_by: users.id}, {seen_by: users.id}]
        mask: {last.edited_by: null, seen_by: null}""")
    for verb, collection, keys, *more in (
            ("purge", "pages", [0, 1]), ("purge", "talks", [1, 2]),
            ("mask", "pages", [2], "--mask", "last=null", "--mask", "seen_by=null")):
        shop.run("mongodb", verb, "--url", "docs", "--database", "shop", "--collection", collection, "--filter",
                 json.dumps({"_id": {"$in": keys}}), "--allow-all", "--yes", *more)
    shop.run("subject", "erase", "id=4", "--yes")
    shop.run("subject", "finalize", "4", "--yes")
    shown = shop.run("archive", "export", "1", "--format", "jsonl")
    for operation in "123":
        shop.run("rollback", operation, "--yes")
    assert sorted(shop.documents.find("shop", "pages"), key=lambda page: page["_id"]) == [
        {"_id": n, "last": {"edited_by": by}, "seen_by": [None, 14], "text": "x"}
        for n, by in enumerate((None, 14, None))]
    assert '"14"' in shown and '"4"' not in shown
    assert [talk["_id"] for talk in shop.documents.find("shop", "talks")] == [2]


@case
def documents_of_people_with_the_same_id_or_address_come_back(shop):
    def purge(collection, *keys):
        shop.run("mongodb", "purge", "--url", "docs", "--database", "shop", "--collection", collection, "--filter",
                 json.dumps({"_id": {"$in": keys}}), "--allow-all", "--yes")
    write_map(shop, """
      members: {store: docs, database: shop, find: [{_id: id}, {email: email}]}
      visits: {store: docs, database: shop, find: {member: members._id}}""", "[id, email]")
    shop.documents.insert("shop", "members", [{"_id": n, "email": f"{name}@x"} for n, name in enumerate("abb", 1)])
    purge("members", 1, 2)
    shop.documents.insert("shop", "members", [{"_id": 1, "email": "new@x"}])
    shop.documents.insert("shop", "visits", [{"_id": n, "member": n} for n in (1, 2, 3)])
    purge("visits", 1, 2, 3)
    shop.run("subject", "erase", "email=a@x", "email=b@x", "--yes")
    for operation, collection in ("1", "members"), ("2", "visits"):
        shop.run("rollback", operation, "--yes")
        assert sorted(one["_id"] for one in shop.documents.find("shop", collection)) == [1, 2]


@case
def odd_values_select_nothing_else(shop):
    write_map(shop, """
      users: {store: shop, find: [{id: id}, {email: id}], action: keep, reason: test}
      carts: {store: docs, database: shop, find: [{owner.id: id}, {owner.name: {from: id, ignore_case: true}}]}
      points: {store: search, collection: embeddings, find: {user_id: id}, keys: id}
      sessions: {store: cache, keys: "user:{id}", patterns: ["session:{id}:*", "*:x{id}"]}
      uploads: {store: "s3://uploads", prefixes: "users/{id}"}""")
    odd = ["*", "?", "[0-9]", "4*", "\\", "4abc", "04", "4.0", "' OR ''='", '"4"', "$ne", ".*", "%", "null", "é 🐑"]
    shop.redis("SET", "session:*:own", "x")
    shop.redis("SET", "user:[0-9]", "x")
    send("PUT", "/uploads/users/4*/own", b"x")
    before = shop.dump()
    shop.run("subject", "erase", *(f"id={value}" for value in odd), "--yes")
    assert len(set(before) - set(shop.dump())) == certificate(shop)["deleted"] == 3
    assert certificate(shop)["people_found"] == 3
    for value, code in (("4:0", REFUSED), ("..", REFUSED), ("4/", REFUSED), ('{"$ne":null}', REFUSED), (" ", INPUT)):
        shop.run("subject", "erase", f"id={value}", "--yes", code=code)


@case
def an_operator_of_mongodb_is_not_read_as_an_integer(shop):
    write_map(shop, "  carts: {store: docs, database: shop, find: {owner.id: {from: id, as: integer}}}")
    assert counts(shop.json("subject", "find", 'id={"$ne":null}', "id=4")) == {"carts": 2}


def create_leads(shop):
    """Their collection ignores case and accents."""
    shop.documents.run("shop", {"create": "leads", "collation": {"locale": "en", "strength": 1}})
    shop.documents.insert("shop", "leads", [{"_id": n, "name": name} for n, name in enumerate(("jose", "José"))])
    write_map(shop, "  leads: {store: docs, database: shop, find: {name: id}}")


@case
def a_person_whom_no_store_has_gets_a_certificate(shop):
    create_leads(shop)
    shop.review()
    shop.run("subject", "erase", "id=nobody", "--yes")
    assert [certificate(shop)[key] for key in ("people_found", "deleted", "verified")] == [0, 0, True]


@case
def a_collation_finds_nobody_else(shop):
    create_leads(shop)
    shop.run("subject", "erase", "id=jose", "--yes")
    assert [lead["name"] for lead in shop.documents.find("shop", "leads")] == ["José"]


@case
def a_binary_uuid_is_found_by_its_text(shop):
    shop.documents.insert("shop", "devices", [{"_id": Bin(4, bytes([n]) * 16), "name": "jose"} for n in (1, 2)])
    write_map(shop, """
      devices: {store: docs, database: shop, find: {_id: id}}
      same: {store: docs, database: shop, collection: devices, find: {_id: devices._id}}""")
    assert counts(shop.json("subject", "find", "id=01010101-0101-0101-0101-010101010101")) == {"devices": 1, "same": 1}


@case
def documents_and_objects_that_others_share_stay(shop):
    shop.documents.insert("shop", "chats", [{"_id": 1, "with": [4], "photo": "own"},
                                            {"_id": 2, "with": [4], "photo": "default"},
                                            {"_id": 3, "with": [4, 14]},
                                            {"_id": 4, "with": [14], "photo": "default"}])
    for name in ("own", "default"):
        send("PUT", f"/uploads/photos/{name}", b"x")
    write_map(shop, """
      users: {store: shop, find: {id: id}, action: keep, reason: test}
      chats: {store: docs, database: shop, find: {with: users.id}}
      photos: {store: "s3://uploads", keys: "photos/{chats.photo}"}""")
    found = shop.json("subject", "find", "id=4")
    shared = {place["place"]: place["shared"] for place in found["places"] if place["shared"]}
    assert shared == {"chats": 1, "photos": 1}, shared
    shop.run("subject", "erase", "id=4", "--yes")
    assert [chat["_id"] for chat in shop.documents.find("shop", "chats")] == [3, 4]
    assert ["default" in line for line in shop.dump() if "photos/" in line] == [True]


@case
def items_of_two_people_stay_without_a_table_of_people(shop):
    pairs = {1: (4, 4), 2: (4, 14), 3: (14, 4), 4: (0, 4), 5: (14, 14)}
    shop.documents.insert("shop", "users", [{"_id": 4}, {"_id": 14}])
    shop.documents.insert("shop", "calls", [{"_id": n, "a": a, "b": b} for n, (a, b) in pairs.items()])
    put_points(shop, {n: {"a": a, "b": b} for n, (a, b) in pairs.items()})
    write_map(shop, """
      users: {store: docs, database: shop, find: {_id: user_id}}
      calls: {store: docs, database: shop, find: [{a: users._id}, {b: users._id}]}
      embeddings: {store: search, find: [{a: user_id}, {b: user_id}]}""", "[user_id]")
    shop.run("subject", "erase", "user_id=4", "--yes")
    assert [call["_id"] for call in shop.documents.find("shop", "calls")] == [2, 3, 5]
    assert first_points(shop) == [2, 3, 5]
    assert (certificate(shop)["shared"], certificate(shop)["others"]) == (4, 1)


@case
def a_path_leads_through_the_lists_of_a_point(shop):
    ann = {"u": "ann"}
    points = {1: {"a": {"m": ann}}, 2: {"a": [{"m": ann}]}, 3: {"a": {"m": [ann]}}, 4: {"a": [{"m": [ann]}]},
              5: {"a": [{"m": {"u": "bob"}}], "old": True}, 6: {"a": [{"m": ann}], "old": True}}
    put_points(shop, points)
    write_map(shop, "  embeddings: {store: search, find: {a.m.u: id}}")
    purge_old_points(shop, "embeddings")
    assert counts(shop.json("subject", "find", "id=ann")) == {"embeddings": 4}
    shop.run("subject", "erase", "id=ann", "--yes")
    assert first_points(shop) == [] and certificate(shop, 2)["verified"]
    shop.run("subject", "finalize", "2", "--yes")
    shop.run("rollback", "1", "--yes")
    assert first_points(shop) == [5]
    put_points(shop, points)
    shop.run("subject", "replay", "--yes")
    assert first_points(shop) == [5]


@case
def lists_that_cannot_be_searched_are_not_certified(shop):
    put_points(shop, {1: {"m": {"u": "ann"}}, 2: {"m": {"u": "bob"}}})
    write_map(shop, "  embeddings: {store: search, find: {m.u: id}}")
    shop.qdrant.before = lambda method, path, body: 400 if "m[].u" in str(body) else None  # as strict mode does
    shop.run("subject", "erase", "id=ann", "--yes")
    assert certificate(shop)["verified"]
    put_points(shop, {3: {"m": [{"u": "bob"}]}})
    shop.new_data_folder()
    write_map(shop, "  embeddings: {store: search, find: {m.u: id}}")
    shop.run("subject", "erase", "id=bob", "--yes")
    facts = certificate(shop)
    assert (facts["verified"], len(facts["not_searched"]), first_points(shop)) == (False, 1, [3])


@case
def one_id_under_two_shard_keys_is_two_points(shop):
    shop.qdrant.call("DELETE", "/collections/embeddings")
    shop.qdrant.call("PUT", "/collections/embeddings",
                     {"vectors": {"size": 2, "distance": "Dot"}, "sharding_method": "custom"})
    for key, points in {"a": {1: "44", 2: "44", 3: "44"}, "b": {1: "44", 2: "55", 3: "45"}}.items():
        shop.qdrant.call("PUT", "/collections/embeddings/shards", {"shard_key": key})
        put_points(shop, {n: {"u": u, "v": v} for n, (u, v) in points.items()}, shard_key=key)
    write_map(shop, "  embeddings: {store: search, find: [{u: user_id}, {v: user_id}]}", "[user_id]")
    [place] = shop.json("subject", "find", "user_id=4")["places"]
    assert (place["count"], place["shared"]) == (3, 2), place
    assert shop.run("subject", "export", "user_id=4", "--json").count('"shard_key"') == 3
    shop.run("subject", "erase", "user_id=4", "--yes")
    assert sorted(shop.qdrant.points("embeddings")) == [("a", 3), ("b", 2), ("b", 3)]


@case
def an_erased_person_does_not_return_under_another_name(shop):
    shop.qdrant.call("PUT", "/collections/rebuilt", {"vectors": {"size": 2, "distance": "Dot"}})
    for purged, mapped, moved, back in (("embeddings", "named", "embeddings", [2]),
                                        ("named", "embeddings", "embeddings", [2]),
                                        ("embeddings", "rebuilt", "embeddings", [1, 2]),
                                        ("named", "rebuilt", "rebuilt", [2])):
        shop.new_data_folder()
        point_alias(shop, "named", "embeddings")
        put_points(shop, {1: {"u": "ann", "old": True}, 2: {"u": "bob", "old": True}})
        put_points(shop, {9: {"u": "ann"}}, mapped)
        write_map(shop, "  %s: {store: search, find: {u: id}}" % mapped)
        purge_old_points(shop, purged)
        shop.run("subject", "erase", "id=ann", "--yes")
        shop.run("subject", "finalize", "2", "--yes")
        assert ("ann" in shop.run("archive", "export", "1")) == (mapped == "rebuilt")
        point_alias(shop, "named", moved)
        shop.run("rollback", "1", "--yes")
        assert sorted(n for _, n in shop.qdrant.points(moved) if n < 9) == back, (purged, mapped)
    shop.qdrant.call("DELETE", "/collections/rebuilt")


@case
def an_erased_person_does_not_return_under_the_name_from_before_a_reshard(shop):
    target = ("--url", shop.qdrant.url, "--collection", "notes", "--yes")
    shop.qdrant.call("PUT", "/collections/notes", {"vectors": {"size": 2, "distance": "Dot"}})
    put_points(shop, {1: {"u": "ann", "old": True}, 2: {"u": "bob", "old": True}, 3: {"u": "ann"}}, "notes")
    write_map(shop, "  notes_live: {store: search, find: {u: id}}")
    purge_old_points(shop, "notes")
    shop.run("qdrant", "reshard", *target, "--alias", "notes_live", "--shards", "2", "--writes-stopped",
             "--grace-period", "0")
    shop.run("subject", "erase", "id=ann", "--yes")
    shop.run("subject", "finalize", "3", "--yes")
    shop.run("rollback", "1", "--yes")
    assert [n for _, n in shop.qdrant.points("notes_live")] == [2]


@case
def a_new_field_of_a_masked_document_needs_a_review_although_the_sample_lacks_it(shop):
    shop.documents.insert("club", "members", [
        {"_id": n, "nick": "x", "seen": {f"{n}": 1}, **({"home": [{"door": 1}]} if n == 150 else {})}
        for n in range(1, 300)])
    write_map(shop, "  members: {store: docs, database: club, find: {_id: id}, mask: {nick: null}}")
    shop.run("subject", "review")
    assert shop.json("subject", "erase", "id=149", "--yes")["verdict"]["verified"]
    assert certificate(shop, 1)["unmasked"] == [{"place": "members", "columns": ["_id", "seen"]}]
    verdict = shop.json("subject", "erase", "id=150", "--yes")["verdict"]
    assert ([row["columns"] for row in verdict["unreviewed"]], verdict["verified"]) == ([["home.door"]], False)
    shop.documents.insert("club", "members", [{"_id": 300, "nick": "Quist", "seen": {"1": ["as quist"]}}])
    verdict = shop.json("subject", "erase", "id=300", "--yes")["verdict"]
    assert ([row["column"] for row in verdict["still_found"]], verdict["verified"]) == (["seen"], False)


@case
def the_other_copy_of_a_reshard_is_not_certified(shop):
    point_alias(shop, "live", "embeddings")
    write_map(shop, "  live: {store: search, find: {user_id: id}}")
    shop.run("qdrant", "reshard", "--url", shop.qdrant.url, "--collection", "live", "--shards", "5", "--yes",
             code=PAUSED)
    shop.run("subject", "erase", "id=4", "--yes")
    facts = certificate(shop, 2)
    assert [(row["table"], row["items"]) for row in facts["still_found"]] == [("live_2", 3)] and not facts["verified"]
    shop.run("stop", "1", "--yes")
    shop.qdrant.call("DELETE", "/collections/live_2")
    assert shop.json("subject", "erase", "id=4", "--yes")["verdict"]["verified"]


@case
def a_retired_collection_is_erased_only_beside_the_live_one(shop):
    point_alias(shop, "used", "embeddings")
    old, live = (f"  {name}: {{store: search, find: {{user_id: id}}}}\n" for name in ("embeddings", "used"))
    write_map(shop, old)
    shop.run("subject", "erase", "id=14", "--yes", code=KILLED, fault="child.planned=kill")
    shop.run("qdrant", "reshard", "--url", shop.qdrant.url, "--collection", "used", "--shards", "5", "--yes",
             "--writes-stopped", code=KILLED, fault="reshard.moved=kill")
    shop.run("run", "1", code=BLOCKED)
    shop.run("subject", "erase", "id=4", "--yes", code=REFUSED)
    assert "used_2" in shop.messages
    before = len(shop.qdrant.points("used_2"))
    write_map(shop, old + live)
    assert shop.json("subject", "erase", "id=4", "--yes")["verdict"]["verified"]
    assert len(shop.qdrant.points("embeddings")) == len(shop.qdrant.points("used_2")) == before - 3
    shop.qdrant.call("DELETE", "/collections/used_2")


@case
def a_number_without_an_integer_index_is_told_to_be_a_string(shop):
    put_points(shop, {1: {"u": "42"}})
    shop.qdrant.before = lambda method, path, body: 400 if "[42]" in str(body) else None  # as strict mode does
    write_map(shop, "  embeddings: {store: search, find: {u: id}}")
    shop.run("subject", "erase", "id=42", "--yes", code=INPUT)
    assert "as: string" in shop.messages
    write_map(shop, "  embeddings: {store: search, find: {u: {from: id, as: string}}}")
    shop.run("subject", "erase", "id=42", "--yes")
    assert first_points(shop) == []


@case
def a_list_that_also_mentions_somebody_else_is_not_cleared(shop):
    shop.documents.insert("shop", "memos", [{"_id": 1, "read_by": [4]}, {"_id": 2, "read_by": [4, 14]}])
    write_map(shop, "  memos: {store: docs, database: shop, find: {read_by: id}, mask: {read_by: null}}")
    shop.review()
    shop.run("subject", "erase", "id=4", "--yes")
    assert [memo["read_by"] for memo in shop.documents.find("shop", "memos")] == [None, [4, 14]]
    assert (certificate(shop)["shared"], certificate(shop)["verified"]) == (1, False)


@case
def what_another_lookup_finds_for_somebody_else_stays_in_every_store(shop):
    shop.documents.insert("shop", "people", [
        {"_id": 4, "email": "a@p", "wrote": ["c1"]},
        {"_id": 14, "email": "b@p", "wrote": ["c2"], "photo": "users/4/1.txt", "key": "session:4:1", "point": 4001}])
    shop.documents.insert("shop", "mails", [{"_id": n, "from": "a@p", "to": n} for n in ("b@p", "shop@p")])
    shop.documents.insert("shop", "threads", [{"_id": 1, "posts": [{"id": "c1"}, {"id": "c2", "says": "secret"}]}])
    write_map(shop, """
      people: {store: docs, database: shop, people: true, find: {email: email}}
      mails: {store: docs, database: shop, find: [{from: email}, {to: email}]}
      threads: {store: docs, database: shop, find: {posts.id: people.wrote}, mask: {posts.says: null}}
      folders: {store: 's3://uploads', prefixes: 'users/{people._id}/'}
      photos: {store: 's3://uploads', keys: '{people.photo}'}
      sessions: {store: cache, patterns: 'session:{people._id}:*', keys: '{people.key}'}
      embeddings: {store: search, find: {user_id: people._id}, keys: people.point}""", "[email]")
    assert "secret" not in shop.run("subject", "export", "email=a@p")
    shop.review()
    shop.run("subject", "erase", "email=a@p", "--yes")
    assert {row["place"]: row["deleted"] + row["masked"] for row in certificate(shop)["places"] if row["shared"]} == {
        "mails": 1, "threads": 0, "folders": 2, "sessions": 2, "embeddings": 2}, certificate(shop)
    assert "users/4/1.txt" in shop.objects() and shop.redis("EXISTS", "session:4:1")
    assert not certificate(shop)["verified"]


def thread(key, *erased):
    """A document with likes, posts and replies of the customers 4 and 14, as it is after these were erased."""
    def text(n, value):
        return None if n in erased else value
    return {"_id": key, "likes": [text(n, n) for n in (14, 4)], "posts": [
        {"by": n, "says": text(n, mark(n)), "replies": [
            {"email": text(k, email(k).upper()), "says": text(k, mark(k))} for k in (4, 14)]} for n in (4, 14)]}


def create_threads(shop):
    """Two threads, a profile and a point, with a map whose places are elements of their lists."""
    shop.documents.insert("shop", "threads", [thread(1), thread(2)])
    shop.documents.insert("shop", "profiles", [{"_id": 1, "emails": [{"address": email(4)}, {"address": "a@work"}],
                                                "name": "Ann"}])
    put_points(shop, {1: {"notes": [{"by": n, "says": f"note-{n}"} for n in (4, 14)]}})
    at = "store: docs, database: shop, collection: threads"
    write_map(shop, f"""
      posts: {{{at}, elements: posts, find: {{posts.by: id}}, mask: {{posts.says: null}}}}
      likes: {{{at}, elements: likes, find: {{likes: id}}, mask: {{likes: null}}}}
      replies: {{{at}, elements: posts.replies, find: {{posts.replies.email: {{from: email, ignore_case: true}}}},
                mask: {{posts.replies.email: null, posts.replies.says: null}}}}
      names: {{store: docs, database: shop, table: profiles, find: {{emails.address: email}}, mask: {{name: null}}}}
      profiles: {{store: docs, database: shop, find: {{emails.address: email}}, mask: {{emails.address: null}}}}
      embeddings: {{store: search, elements: notes, find: {{notes.by: id}}, action: keep, reason: test}}""",
              "[id, email]")


@case
def only_the_matching_elements_are_exported(shop):
    create_threads(shop)
    report = shop.run("subject", "export", "id=4", f"email={email(4)}")
    assert "note-4" in report and "note-14" not in report and mark(14) not in report, report


@case
def only_the_matching_elements_are_masked(shop):
    def stored(key):
        return next(one for one in shop.documents.find("shop", "threads") if one["_id"] == key)

    create_threads(shop)
    shop.run("mongodb", "purge", "--url", "docs", "--database", "shop", "--collection", "threads", "--filter",
             '{"_id": 2}', "--yes")

    # By the erasure.
    shop.review()
    assert shop.json(*erase(4), "id=4")["verdict"]["verified"], certificate(shop, 2)
    assert stored(1) == thread(1, 4)
    assert shop.documents.find("shop", "profiles") == [{"_id": 1, "emails": [{"address": None}] * 2, "name": None}]
    assert shop.json("subject", "replay", "--yes")["nothing_due"]

    # In a document that an older archive gives back.
    shop.run("rollback", "1", "--yes")
    assert stored(2) == thread(2, 4), stored(2)

    # The rollback of one erasure leaves the elements of another masked.
    shop.run(*erase(14), "id=14")
    shop.run("rollback", "2", "--yes")
    assert stored(1) == thread(1, 14), stored(1)

    # By a replay.
    shop.documents.insert("shop", "threads", [thread(3)])
    shop.run("subject", "replay", "--since", "2020-01-01", "--yes")
    assert stored(3) == thread(3, 14)
    assert not [name for name in traces(shop, 14) if ".db" in name], traces(shop, 14)


@case
def held_items_stay_and_are_counted(shop):
    shop.run("legal-hold", "add", "a", "--url", "shop", "--table", "orders", "--where", "id = 4001", "--note", "x",
             "--without-children")
    shop.run("legal-hold", "add", "b", "--url", "cache", "--match", "session:4:1", "--note", "x")
    shop.run(*erase(4))
    held = {row["place"]: row["held"] for row in certificate(shop)["places"] if row["held"]}
    assert held == {"users": 1, "orders": 3, "items": 6, "reviews": 1, "sessions": 1}, held
    assert len(about(shop.dump(), 4)) == 12
    for name in "ab":
        shop.run("legal-hold", "release", name, "--note", "x", "--yes")
    shop.run(*erase(4))
    assert not about(shop.dump(), 4)


@case
def a_hold_on_a_person_covers_every_store_until_its_release(shop):
    def order(number):
        shop.postgres.sql(f"INSERT INTO orders VALUES ({number}, 4, '{mark(4)}');")
        send("PUT", f"/uploads/receipts/{number}", mark(4).encode())

    (shop.data / "subject-map.yaml").write_text(
        MAP + '  receipts: {store: "s3://uploads", keys: "receipts/{orders.id}"}')

    # The hold covers what is written after it, against purges and against the erasure.
    order(1)
    shop.run("legal-hold", "add", "case", f"email={email(4)}", "--note", "x")
    order(2)
    shop.run("s3", "purge", "--url", "s3://uploads", "--prefix", "receipts", "--yes")
    assert sum("receipts/" in line for line in shop.dump()) == 2
    order(3)
    shop.redis("SET", "session:4:late", mark(4))
    shop.documents.insert("shop", "carts", [{"_id": "late", "owner": {"id": 4, "name": mark(4)}}])
    before = shop.dump()
    shop.review()
    held = str(shop.json(*erase(4))["id"])
    shop.run("s3", "purge", "--url", "s3://uploads", "--prefix", "users/4", "--yes")
    assert shop.dump() == before

    # It does not cover other people.
    shop.run(*erase(44))
    assert not about(shop.dump(), 44)

    # After the release, the erasure can be finished.
    shop.run("legal-hold", "release", "case")
    rest = shop.json("subject", "replay", "--finish", held, "--yes")["id"]
    after = shop.dump()
    assert not about(after, 4) and about(after, 42) == about(before, 42) and certificate(shop, rest)["verified"]
    shop.run("subject", "finalize", held, "--yes")
    assert not traces(shop, 4)


def killed_at_every_point_there_and_back(shop):
    before = shop.dump()
    for point in ("child.planned", "child.stored", "archive.put.synced", "erase.before", "erase.after"):
        for nth in (1, 4):
            shop.new_data_folder()
            shop.run(*erase(4), code=KILLED, fault=f"{point}@{nth}=kill")
            shop.run("run", "1")
            assert not about(shop.dump(), 4) and certificate(shop)["deleted"] == 29, (point, nth)
            shop.run("rollback", "1", "--yes", code=KILLED, fault=f"child.turned_back@{nth}=kill")
            shop.run("rollback", "1", "--yes")
            assert shop.dump() == before, (point, nth)


@case
def older_archives_and_restored_stores_do_not_bring_a_person_back(shop):
    before = shop.dump()
    everything = {"whole_collection": True, "allow_scan": True}
    jobs = [{"kind": "mongodb.purge", "store": "docs", "database": "shop", "collections": ["carts"],
             "filter": {"owner.name": {"$gt": ""}}},
            {"kind": "redis.purge", "store": "cache", "match": ["coupon:c*", "session:*"]},
            {"kind": "s3.purge", "store": "s3://uploads", "prefixes": ["users/"]},
            {"kind": "qdrant.purge", "store": "search", "collection": "embeddings",
             "filter": {"must": [{"key": "user_id", "range": {"gt": 0}}]}},
            {"kind": "sql.purge", "store": "shop", "table": "items", "where": "line = 1"}]
    for job in jobs:
        (shop.folder / "job.json").write_text(json.dumps({**job, **everything}))
        shop.run("run", shop.folder / "job.json", "--yes")
    shop.run(*erase(4))
    shop.run("subject", "finalize", len(jobs) + 1, "--yes")
    answers = [json.loads(shop.run("rollback", n + 1, "--yes", "--json")) for n in range(len(jobs))]
    assert [answer["items"]["left_out"] for answer in answers] == [3, 6, 3, 3, 3]
    # Her shipments were found only through carts that were in an archive. A replay knows those.
    shop.run("subject", "replay", "--yes")
    after = shop.dump()
    assert not about(after, 4) and about(after, 42, 44) == about(before, 42, 44)
    shop.fill()
    shop.run("subject", "replay", "--yes")
    after = shop.dump()
    assert not about(after, 4) and about(after, 42, 44) == about(before, 42, 44)
    assert json.loads(shop.run("subject", "replay", "--yes", "--json"))["nothing_due"]


def main():
    chosen = choose(cases + [killed_at_every_point_there_and_back] * IS_LONG)
    skip_suite_if(why_missing(), "the shop", len(chosen))
    with tempfile.TemporaryDirectory() as folder, Shop(DROVER, folder) as shop:
        def refilled(_):
            shop.qdrant.before = lambda method, path, body: None
            shop.new_data_folder()
            shop.fill()
            return contextlib.nullcontext(shop)
        return run_each(chosen, refilled)


if __name__ == "__main__":
    sys.exit(main())
