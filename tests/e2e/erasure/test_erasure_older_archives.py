#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""When an erasure becomes final, the person leaves the bytes of older archives, and everybody else stays in them."""
import contextlib
import json
import os
import sys

import paths  # noqa: F401
import daemons_site
import redis_site
from erasure_shop import ANN, QUOTED_ANN, SHOP, Shop, ids, open_site, places
from harness import DROVER, KILLED, UNHEALTHY, case, cases, run_cases, same
from read_archive import read_archive
from s3_client import send, why_no_bucket
from secrecy import MARK, Vault


def archived(folder, *key_file):
    """All bytes of the archive's items, by a reader that knows only the documented format."""
    frames = read_archive(folder, *key_file)
    return b"".join(bytes.fromhex(item["key"] + (item["value"] or "")) for frame in frames for item in frame["items"])


def has_ann(shop, *operations):
    key_file = [shop.vault.key] * shop.vault.key.exists()
    return [MARK.encode() in archived(shop.vault.data / f"archive/op-{number}", *key_file) for number in operations]


@case("sqlite")
def the_person_leaves_and_the_others_come_back(site):
    for has_key in False, True:
        shop = Shop(site, has_key=has_key, sql=SHOP + f"""
            CREATE TABLE stamps (email TEXT REFERENCES letters); INSERT INTO stamps SELECT email FROM letters;
            CREATE TABLE posts (id INTEGER PRIMARY KEY, edited_by INT REFERENCES users, body TEXT);
            INSERT INTO posts VALUES (1, 7, 'by Bob'); INSERT INTO invoices VALUES (3, 7, '{MARK}');""")
        older = [shop.purge("orders", "year < 2020", "--with-children"), shop.purge("invoices", "id < 3"),
                 shop.purge("letters", "year < 2020", "--with-children", "--accept", "deleted-children:stamps.email"),
                 shop.json("sql", "update", "--url", shop.db.url, "--table", "items", "--where", "id > 0", "--set",
                           "what = 'new'", "--allow-all", "--yes")["id"]]
        posts = shop.purge("posts", "id = 1")
        erasure = shop.erase()
        same(has_ann(shop, *older), [True] * 4, "before the erasure is final")
        for point in "archive.rewrite.begun", "archive.rewrite.written@2", "erasure.scrubbed":
            shop.json("subject", "finalize", erasure, "--yes", fault=f"{point}=kill", code=KILLED)
        shop.json("subject", "finalize", erasure, "--yes")
        same(has_ann(shop, *older), [False] * 4)
        assert shop.certificate(erasure)["verified"]
        if not has_key:
            shown = shop.vault.run("archive", "show", shop.vault.data / f"archive/op-{posts}", "--json").stdout
            assert '"edited_by":null' in shown.replace(" ", ""), shown
        for number in reversed(older):
            shop.vault.run("archive", "verify", number)
            assert shop.json("rollback", number, "--yes")["items"]["left_out"] > 0
        same((ids(shop, "orders"), ids(shop, "items"), ids(shop, "invoices")), ([3, 4], [4, 5], [2, 3]))
        same((shop.db.rows("stamps"), shop.db.rows("items", columns="what")), (["bob@example.com"], ["b", "b"]))


@case("sqlite")
def a_torn_frame_is_written_again(site):
    shop = Shop(site)
    older = shop.purge("invoices", "id > 0")
    erasure = shop.erase()
    shop.json("subject", "finalize", erasure, "--yes", fault="archive.rewrite.begun=kill", code=KILLED)
    folder = shop.vault.data / f"archive/op-{older}"
    frame, = read_archive(folder)
    with open(folder / frame["name"], "r+b") as segment:
        segment.seek(frame["end"] - 20)
        segment.write(bytes(20))
    shop.json("rollback", older, "--yes")
    same(ids(shop, "invoices"), [2])


@case("sqlite")
def a_held_archive_is_rewritten_after_the_release(site):
    shop = Shop(site)
    older = shop.purge("letters", "year < 2020")
    shop.json("legal-hold", "add", "case", "--url", shop.db.url, "--table", "letters", "--note", "x")
    shop.erase_finally()
    same(has_ann(shop, older), [True])
    shop.json("legal-hold", "release", "case", "--yes")
    shop.json("subject", "finalize", "--due", "--yes")
    same(has_ann(shop, older), [False])


@case("sqlite")
def an_address_in_another_persons_archived_row_is_found(site):
    shop = Shop(site, sql=SHOP + f"UPDATE items SET what = 'a gift for {QUOTED_ANN}' WHERE id = 4;")
    shop.purge("items", "id = 4")
    found, = shop.certificate(shop.erase(code=UNHEALTHY))["still_found"]
    same((found["table"], found["column"]), ("items in older archives", "what"))


@case("sqlite")
def a_handle_is_found_like_an_address(site):
    shop = Shop(site, sql=SHOP + """UPDATE users SET email = '@ann:example.org' WHERE id = 7;
        UPDATE items SET what = '@ann:example.org' WHERE id = 4; UPDATE items SET what = 'to @ann:example.org.'
        WHERE id = 5; INSERT INTO items VALUES (6, 4, '@ann:example.org.uk');""")
    found, = shop.certificate(shop.erase(who="@ann:example.org", code=UNHEALTHY))["still_found"]
    same((found["column"], found["items"]), ("what", 2))


@case("sqlite")
def the_parts_of_a_large_redis_key_go_too(site):
    with contextlib.closing(redis_site.Site(DROVER, "redis-server", os.path.dirname(site.folder))) as servers:
        redis = servers.server()
        shop = Shop(site, find=lambda url: {**places(url), "cache": {"store": redis.url, "keys": "feed:{users.id}"}})
        redis.many(("RPUSH", key, text * (1000000 // len(text)))
                   for key, text in (("feed:7", MARK), ("feed:70", "b")) for _ in range(6))
        older = shop.json("redis", "purge", "--url", redis.url, "--match", "feed:*", "--allow-all", "--yes")["id"]
        erasure = shop.erase()
        shop.json("subject", "finalize", erasure, "--yes", fault="archive.rewrite.written=kill", code=KILLED)
        shop.json("subject", "finalize", erasure, "--yes")
        same(has_ann(shop, older), [False])
        shop.json("rollback", older, "--yes")
        same(redis.client.keys(), {b"feed:70"})


@case("postgres")
def an_archive_in_a_bucket_is_rewritten(site):
    site.shop.sql(SHOP)
    machine = daemons_site.Machine(site, has_key=False)
    the_map = site.folder / "map.json"
    links = {"shop": [{"owner": ["orders.user_id", "items.order_id"]}]}
    the_map.write_text(json.dumps({"version": 3, "identities": ["email"], "links": links, "places": places("shop")}))
    purge = "sql", "purge", "--url", "shop", "--table", "items", "--where", "id IN (1, 4)", "--yes"
    older = machine.drover(*purge)["id"]
    machine.drover("subject", "review", "--map", the_map)
    erasure = machine.drover("subject", "erase", "--map", the_map, f"email={ANN}", "--yes")["id"]
    path = machine.drover("archive", "verify", older)["path"]
    stranger = Vault(DROVER, site.folder / "stranger", has_key=False, **site.aws)  # it knows of no erasure
    assert MARK in stranger.run("archive", "show", path).stdout
    machine.drover("subject", "finalize", erasure, "--yes")
    machine.drover("archive", "verify", older)
    assert MARK not in stranger.run("archive", "show", path).stdout
    items = machine.drover("rollback", older, "--yes")["items"]
    same((items["undone"], items["left_out"]), (1, 1))


@case("postgres")
def the_parts_of_a_large_object_go_too(site):
    os.environ.update(site.aws)
    shop = Shop(site, find=lambda url: {**places(url), "files": {"store": "s3://drover", "keys": "films/{users.id}"}})
    films = {"/drover/films/7": MARK.encode() * 500000, "/drover/films/70": b"b" * 5000000}
    for path, film in films.items():
        send("PUT", path, film)
    older = shop.json("s3", "purge", "--url", "s3://drover", "--prefix", "films/", "--allow-all", "--yes")["id"]
    shop.erase_finally()
    same(has_ann(shop, older), [False])
    same(shop.json("rollback", older, "--yes")["items"]["left_out"], 1)
    assert send("GET", "/drover/films/70")[1] == films["/drover/films/70"]


if __name__ == "__main__":
    if "postgres" in cases and (reason := why_no_bucket()):
        print(f"SKIP {len(cases.pop('postgres'))} cases in a bucket: {reason}")
    sys.exit(run_cases(open_site))
