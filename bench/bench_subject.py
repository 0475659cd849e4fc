# SPDX-License-Identifier: Apache-2.0
"""Erasures in the sample shop: one person with 1,000 items, and many people against the same deletions as separate
jobs, which are handed every identifier. Before that, the statements for one user of a site with 142 tables.

bench_subject.py DROVER PEOPLE; with 0 people, the last part is left out."""
import json
import os
import pathlib
import resource
import subprocess
import sys
import tempfile
import time
from typing import Any

TESTS = pathlib.Path(__file__).resolve().parent.parent / "tests"
sys.path[:0] = str(TESTS / "support"), str(TESTS / "e2e/policies")
import wide_site  # type: ignore[import-not-found]  # noqa: E402
from draft_site import without_reviews  # type: ignore[import-not-found]  # noqa: E402
from shop import Shop, email  # type: ignore[import-not-found]  # noqa: E402
from sql_database import Database, why_missing  # type: ignore[import-not-found]  # noqa: E402

EACH = 3
NOT_VERIFIED = 13
OBJECTS_MAX = 6000


def separate_jobs(people: range) -> list[dict[str, Any]]:
    ids, items = list(people), [n * 1000 + k for n in people for k in range(EACH)]
    sql, documents = {"store": "shop"}, {"store": "docs", "database": "shop"}
    return [
        {"kind": "sql.mask", **sql, "table": "invoices", "keys": ids, "keys_columns": ["user_id"],
         "mask": {"user_id": None, "order_id": None, "name": {"text": "erased"}}},
        {"kind": "sql.purge", **sql, "table": "newsletter", "keys": [email(n) for n in ids]},
        {"kind": "sql.purge", **sql, "table": "events", "keys": ids, "keys_columns": ["actor_id"],
         "where": "actor_type = 'User'"},
        {"kind": "sql.purge-family", **sql, "table": "users", "keys": ids, "cut_chain": ["invited_by"],
         "relations": [{"table": "reviews", "column": "user_id", "of": "users"}]},
        {"kind": "mongodb.mask", **documents, "collections": ["shipments"], "mask": {"to.name": "random"},
         "filter": {"cart": {"$in": [{"$oid": f"{item:024x}"} for item in items]}}},
        {"kind": "mongodb.purge", **documents, "collections": ["carts"],
         "filter": {"owner.id": {"$in": [*ids, *map(str, ids)]}}},
        {"kind": "redis.purge", "store": "cache",
         "keys": [f"user:{n}" for n in ids] + [f"coupon:c{item}" for item in items]},
        {"kind": "redis.purge", "store": "cache", "match": [f"session:{n}:*" for n in ids]},
        {"kind": "s3.purge", "store": "s3://uploads", "prefixes": [f"users/{n}/" for n in ids]},
        {"kind": "qdrant.purge", "store": "search", "collection": "embeddings",
         "filter": {"must": [{"key": "user_id", "match": {"any": ids}}]}}]


def measure(shop: Shop, *words: object) -> tuple[float, float, int]:
    """Seconds, processor seconds and items."""
    begin, before = time.monotonic(), resource.getrusage(resource.RUSAGE_CHILDREN)
    items = shop.json(*words, "--yes")["items"]["done"]
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.monotonic() - begin, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, items


def one_user(drover: str, db: Database) -> None:
    def run(*words: str) -> str:
        done = subprocess.run([drover, "--data", f"{db.folder}-data", *words], stdout=subprocess.PIPE, text=True,
                              check=False)
        if done.returncode != NOT_VERIFIED:  # the maps have no review
            done.check_returncode()
        return done.stdout

    db.sql(wide_site.script(db.dialect))
    path = pathlib.Path(f"{db.folder}-map.yaml")
    drafted = without_reviews(run("subject", "map", "--url", db.url))
    maps = {"plain": wide_site.subject_map(db.url), "drafted": drafted,
            "seven-place": wide_site.subject_map(db.url, wide_site.PLACES)}
    for user, (title, text) in enumerate(maps.items(), 1):
        path.write_text(text.replace(db.url.replace(f":{db.password_url}@", "@"), db.url))
        begin = time.monotonic()
        with wide_site.statements(db) as statements:
            done = run("subject", "erase", f"email={wide_site.email(user)}", "--map", str(path), "--yes", "--json")
        print(f"{db.kind}, {title} map, {json.loads(done)['items']['done']} rows among {wide_site.TABLES} tables: "
              f"{len(statements)} statements, {time.monotonic() - begin:.2f} s", flush=True)


def one_person(shop: Shop) -> None:
    shop.new_data_folder()
    shop.fill(each=100)
    seconds, processor, items = measure(shop, "subject", "erase", f"email={email(4)}")
    print(f"one person, {items} items: {seconds:.2f} s, {processor:.2f} s of processor time", flush=True)


def many_people(shop: Shop, count: int) -> None:
    people, path = range(1, 2 * count, 2), shop.folder / "input"
    shop.new_data_folder()
    shop.fill(range(1, 2 * count + 1), EACH, OBJECTS_MAX)
    apart = []
    for job in separate_jobs(people):
        path.write_text(json.dumps({**job, "allow_scan": True}))
        apart.append(measure(shop, "run", path))
    seconds, processor, items = map(sum, zip(*apart))
    print(f"{count} people, {items} items, in {len(apart)} jobs: {seconds:.1f} s, {processor:.1f} s of processor time",
          flush=True)
    shop.fill(range(1, 2 * count + 1), EACH, OBJECTS_MAX)
    path.write_text("email\n" + "".join(f"{email(n)}\n" for n in people))
    together = measure(shop, "subject", "erase", "--people-from", path)
    if together[2] != items:
        raise RuntimeError(f"the erasure took {together[2]} items")
    print(f"as one erasure: {together[0]:.1f} s, {together[1]:.1f} s of processor time; "
          f"{together[0] / seconds:.2f} of the time")


def main() -> None:
    drover, people = os.path.abspath(sys.argv[1]), int(sys.argv[2])
    for kind, options in wide_site.SERVER_OPTIONS.items():
        if why_missing(kind):
            print(f"{kind} is left out: {why_missing(kind)}")
            continue
        with tempfile.TemporaryDirectory() as folder:
            os.chmod(folder, 0o755)  # the server runs as another user
            db = Database(kind, f"{folder}/{kind}", options)
            try:
                one_user(drover, db)
            finally:
                db.stop()
    with tempfile.TemporaryDirectory() as folder, Shop(drover, folder) as shop:
        one_person(shop)
        if people > 0:
            many_people(shop, people)


if __name__ == "__main__":
    main()
