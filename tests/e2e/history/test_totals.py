#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan
"""Filters and totals give what a walk over all operations would, and totals outlast the operations.

test_totals.py BUILD [NAME...]; SEED=N draws other periods."""
import collections
import contextlib
import json
import os
import pathlib
import pty
import random
import re
import shutil
import sys
import time

import paths  # noqa: F401
from harness import DROVER, KILLED, ask, ask_json, must, run_each, same, scratch_folder
from long_history import DAY_MS, ROWS_PER_RUN, LongHistory

SEED = int(os.environ.get("SEED", "1"))


def moment(ms):
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(ms // 1000))


def sums(site, *options):
    """{(table, action): (items, put back)}"""
    return {(each["table"], each["action"]): (each["items"], each["put_back"])
            for each in site.answer("status", "--totals", *options)["tables"]}


def listed(site, *options):
    return [op["id"] for op in site.answer("status", *options)]


def purge(site, table, where, *options):
    site.drover("sql", "purge", "--url", "shop", "--table", table, "--where", where, "--allow-scan", "--yes", *options)


def prune_all(site):
    for number in listed(site):
        site.drover("archive", "expire", str(number), "--yes")
    site.drover("cleanup", "--older-than", "0s")


def draw_periods(first, last):
    """From a second to the whole history, so that they cut days and spans of every length."""
    draw = random.Random(SEED)
    for _ in range(12):
        since = draw.randrange(first // 1000, last // 1000) * 1000
        yield since, since + int(10 ** draw.uniform(0, 8.4)) * 1000


def any_period_has_the_same_sums_after_pruning(folder):
    site = LongHistory(DROVER, folder, policies=2)
    site.grow(2200, 0)
    ops = site.state.query("SELECT id, target, started_at, ended_at FROM operations ORDER BY id DESC")
    expected = {}
    for since, until in draw_periods(ops[-1][2] - 5 * DAY_MS, ops[0][2]):
        options = "--since", moment(since), "--until", moment(until)
        inside = [op for op in ops if op[3] >= since and op[2] < until + 1000]
        counts = collections.Counter(op[1] for op in inside)
        expected[options] = {(table, "deleted"): (n * ROWS_PER_RUN, 0) for table, n in counts.items()}
        same(listed(site, *options, "--limit", "300"), [op[0] for op in inside[:300]], f"seed {SEED}: {options}")
        same(sums(site, *options), expected[options], f"seed {SEED}: {options}")
    whole = sums(site)
    site.drover("cleanup", "--older-than", "0s", fault="queue.prune.uncommitted@5=kill", code=KILLED)
    same(sums(site), whole, "after a kill in the cleanup")
    site.drover("cleanup", "--older-than", "0s")
    same(listed(site), [])
    for options, wanted in expected.items():
        same(sums(site, *options), wanted, f"seed {SEED}, pruned: {options}")
    own = {("main.events01", "deleted"): (2200 * ROWS_PER_RUN, 0)}
    for options in ["--table", "EVENTS01"], ["--policy", "old-events01"], ["--search", "old-events01"]:
        same(sums(site, *options, "--store", "shop"), own, options)
    for table in "terms", "term_blocks", "op_tallies":
        same(site.state.query(f"SELECT count(*) FROM {table}"), [(0,)], table)


def a_search_finds_parts_of_numbers_and_long_texts(folder):
    site = LongHistory(DROVER, folder, policies=2)
    count = site.grow(2600, 0)
    purge(site, "mails", "id = 1", "--note", "x" * 900)
    purge(site, "mails", "id = 2 OR id IN (" + ", ".join(map(str, range(10**6, 10**6 + 400))) + ") OR 'needle' = ''")
    ids = range(count + 2, 0, -1)
    for text in "#471", "520", "#5 sql", "9 sql.purge main.events0", "#52":
        kept = [n for n in ids if text in f"#{n} sql.purge " + ("main.events0" if 1 < n <= count else "")]
        same(listed(site, "--search", text), kept, text)
    same(listed(site, "--search", "NEEDLE"), [count + 2])
    same(listed(site, "--search", "ops-4711"), [1])


def deleted_updated_masked_and_put_back_are_the_same_everywhere(folder):
    site = LongHistory(DROVER, folder, policies=1)
    site.shop.query("ALTER TABLE mails ADD COLUMN sender TEXT DEFAULT 'somebody'")
    job = {"store": "shop", "table": "mails", "allow_scan": True, "approve_above": 1000, "schedule": "0 3 1 1 *"}
    policies = {"gone": {**job, "where": "id <= 7"}, "undone": {**job, "where": "id BETWEEN 8 AND 9"},
                "hidden": {**job, "where": "id BETWEEN 10 AND 14", "mask": {"sender": None}},
                "changed": {**job, "where": "id BETWEEN 20 AND 22 AND is_old = 0", "set": {"is_old": "1"}}}
    (site.data / "policies.yaml").write_text(json.dumps({"policies": policies}))
    for name in policies:
        site.drover("policy", "run", name)
    site.drover("rollback", "2", "--yes")
    site.drover("restore", "1", "--filter", '{"id": 3}', "--yes")
    expected = {"deleted": {"items": 9, "put_back": 3}, "masked": {"items": 5, "put_back": 0},
                "updated": {"items": 3, "put_back": 0}}

    def check():
        same(site.answer("status", "--totals")["actions"], expected)
        same(site.answer("policy", "report")["totals"]["actions"], expected)
        with site.serving() as daemon:
            same(ask_json(daemon.port, "/history?since=30d")["actions"], expected)
            metrics = ask(daemon.port, "GET", "/metrics")[1]
        for metric, field in ("changed", "items"), ("put_back", "put_back"):
            found = re.findall(rf'^drover_{metric}_items{{action="(\w+)"}} (\d+)', metrics, re.M)
            same({action: int(n) for action, n in found}, {action: n[field] for action, n in expected.items()})

    check()
    items = site.answer("policy", "report")["totals"]["items"]
    prune_all(site)
    same(listed(site), [])
    check()
    site.state.query("DELETE FROM policy_runs")  # as after a thousand more runs
    same(site.answer("policy", "report")["totals"]["items"], items)


def a_name_is_known_after_its_operations_are_gone(folder):
    site = LongHistory(DROVER, folder, policies=1)
    purge(site, "mails", "id <= 37")
    prune_all(site)
    answer = site.drover("status", "--since", "1y", "--table", "mails")
    must(re.search(r"main\.mails +37 +deleted", answer.stdout), answer.stdout)
    for command in ["status"], ["archive", "list"]:
        must("warning" not in site.drover(*command, "--until", "1y", "--table", "mails").stderr, "the name is right")
        must("warning" in site.drover(*command, "--table", "mail").stderr, "the name is wrong")
    with site.serving() as daemon:
        for query, count in ("until=1y&table=mails", 0), ("table=mail", 1), ("policy=none", 1), ("store=none", 1):
            same(len(ask_json(daemon.port, f"/history?{query}")["warnings"]), count, query)


def an_empty_answer_tells_of_what_was_pruned(folder):
    site = LongHistory(DROVER, folder, policies=1)
    purge(site, "mails", "id <= 37")
    prune_all(site)
    purge(site, "mails", "id = 40")
    find = "archive", "find", "--table", "mails", "id=3"
    same(site.answer(*find)["pruned_items"], 37)
    must("37" in site.drover(*find).stdout, "a search says what it could not see")
    export = site.answer("archive", "export", "--since", "1d", "--table", "mails", "--output", str(folder / "out"))
    same((export["rows"], ["37" in warning for warning in export["warnings"]]), (1, [True]))
    site.drover("archive", "expire", str(listed(site)[0]), "--yes")
    purge(site, "mails", "id = 41", "--irreversible")
    purge(site, "mails", "id = 42")
    same(site.answer(*find)["without_archive"], 2)
    site.drover("archive", "expire", str(listed(site)[0]), "--yes")
    for command in ["audit", "--until", "1y"], ["archive", "list", "--until", "1y"]:
        must("cleanup" not in site.drover(*command).stderr, "nothing was pruned in that period")
    must("cleanup" in site.drover("archive", "list", "--since", "1d").stderr, "the list is not complete")


def an_archive_from_a_backup_does_not_count_again(folder):
    site = LongHistory(DROVER, folder, policies=1)
    purge(site, "mails", "id <= 37")
    shutil.copytree(site.data / "archive", folder / "backup")
    prune_all(site)
    site.drover("archive", "import", folder / "backup", "--yes")
    same(sums(site), {("main.mails", "deleted"): (37, 0)})
    site.drover("rollback", "last", "--yes")
    same(sums(site), {("main.mails", "deleted"): (37, 37)})
    prune_all(site)
    same(sums(site), {("main.mails", "deleted"): (37, 37)})


def an_erased_person_leaves_terms_and_totals(folder):
    site = LongHistory(DROVER, folder, policies=1)
    address = "ann@example.com"
    site.shop.query("CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE, login TEXT UNIQUE)")
    site.shop.query(f"INSERT INTO users VALUES (1, '{address}', 'ann_lindqvist'), (2, 'bob@example.com', 'bob')")
    site.shop.query('CREATE TABLE "inbox-ann_lindqvist" (id INTEGER PRIMARY KEY)')
    site.shop.query('INSERT INTO "inbox-ann_lindqvist" VALUES (1), (2), (3)')
    purge(site, "inbox-ann_lindqvist", "id = 1")
    prune_all(site)
    purge(site, "mails", "id = 1", "--note", f"for {address}", "--irreversible")
    same(listed(site, "--search", address), [2])
    place = {"store": "shop", "people": True, "find": [{"email": "email"}, {"login": "login"}]}
    (folder / "map.json").write_text(json.dumps({"version": 3, "identities": ["email", "login"],
                                                 "places": {"users": place}}))
    site.drover("subject", "erase", "--map", folder / "map.json", f"email={address}", "login=ann_lindqvist", "--yes")
    site.drover("subject", "finalize", "last", "--yes")
    same(sums(site)[("main.inbox-[erased]", "deleted")], (1, 0))
    stored = b"".join(path.read_bytes() for path in site.data.glob("queue.db*"))
    for word in address, "ann_lindqvist":
        must(word.encode() not in stored, f"the queue still has {word}")


def only_a_terminal_gets_a_short_list(folder):
    site = LongHistory(DROVER, folder, policies=2)
    count = site.grow(60, 0)

    def lines_of(text):
        return len(re.findall(r"^ *\d+ +done ", text, re.M))

    def on_terminal(*options):
        own, other = pty.openpty()
        with contextlib.closing(open(own, "rb", buffering=0)) as screen:
            process = site.start("status", *options, stdout=other)
            os.close(other)
            text = b""
            with contextlib.suppress(OSError):
                while part := screen.read(1 << 16):
                    text += part
            return re.sub(r"\x1b\[[\d;]*m", "", text.decode()), process.communicate()[1]

    same(lines_of(site.drover("status").stdout), count)
    same(len(listed(site)), count)
    text, message = on_terminal("--store", "shop")
    same(lines_of(text), 100)
    must("--limit 0" in message, message)
    must(re.search(rf"main\.events00 +{60 * ROWS_PER_RUN} ", text), "the totals cover all operations")
    same(lines_of(on_terminal("--limit", "0")[0]), count)


@contextlib.contextmanager
def open_folder(_):
    with scratch_folder() as folder:
        yield pathlib.Path(folder)


sys.exit(run_each([any_period_has_the_same_sums_after_pruning, a_search_finds_parts_of_numbers_and_long_texts,
                   deleted_updated_masked_and_put_back_are_the_same_everywhere,
                   a_name_is_known_after_its_operations_are_gone, an_empty_answer_tells_of_what_was_pruned,
                   an_archive_from_a_backup_does_not_count_again,
                   an_erased_person_leaves_terms_and_totals, only_a_terminal_gets_a_short_list], open_folder))
