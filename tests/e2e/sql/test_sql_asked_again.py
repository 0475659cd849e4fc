#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A row that stops matching during a run stays, whatever the form of the condition, and the run's own deletions change
nothing. The server's client says which rows match. A short run tries some of the forms; SEED=N chooses another."""
import os
import random
import shutil
import signal
import subprocess
import sys

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, DROVER, KILLED, REFUSED, case, run_cases

SEED = int(os.environ.get("SEED", "1"))
CHILDREN = "--with-children"
ACCEPT = "--accept", "unchecked-rows:threads"
LAST = "SELECT thread_id, max(at) AS latest FROM messages GROUP BY thread_id"
JOINED = "SELECT t.id FROM threads t LEFT JOIN messages m ON m.thread_id = t.id AND m.at > 500 WHERE m.id IS NULL"
IDLE = (
    "id IN (SELECT thread_id FROM messages GROUP BY thread_id HAVING max(at) < 500)",
    f"id IN ({JOINED})",
    "id IN (SELECT * FROM idle)",
    "id NOT IN (SELECT thread_id FROM messages WHERE at > 0 OR at IS NULL GROUP BY 1 HAVING max(at) > 500)",
    # MySQL 8.4.2 itself ignores an EXCEPT that stands directly in IN (...).
    "id IN (SELECT * FROM (SELECT id FROM threads EXCEPT SELECT thread_id FROM messages WHERE at > 500) x)",
    "id = 1 OR NOT (threads.id IN (SELECT DISTINCT m.thread_id FROM messages AS m WHERE at > 500))",
    "id IN (SELECT thread FROM activity WHERE latest < 500)",
    "(SELECT latest FROM activity a WHERE a.thread = threads.id) < 500",
    f"id IN (WITH a(k, v) AS ({LAST}), b AS (SELECT * FROM a WHERE v < 500) SELECT k FROM b)",
    f"id IN (WITH a AS ({LAST}) SELECT thread_id FROM a WHERE latest < 9"
    " UNION SELECT thread_id FROM a WHERE latest < 500)",
    f"id IN (SELECT t.id FROM threads t, ({LAST}) x WHERE x.thread_id = t.id AND latest BETWEEN 0 AND 500)",
    "(SELECT at FROM messages WHERE thread_id = threads.id ORDER BY id DESC LIMIT 1) < 500",
    "id IN (SELECT thread_id FROM (SELECT m.*, row_number() OVER (PARTITION BY thread_id ORDER BY id DESC) AS n"
    " FROM messages m) x WHERE n = 1 AND at < 500)",
    "id IN (SELECT m.thread_id FROM messages m LEFT JOIN likes l ON l.message_id = m.id GROUP BY m.thread_id"
    " HAVING count(l.id) = 0)",
    "(id, 2) IN (SELECT thread_id, count(*) FROM messages GROUP BY thread_id) AND id < 28",
    f"id IN (SELECT m.thread_id FROM messages m JOIN ({LAST}) x USING (thread_id) WHERE latest < 500)",
    "id < 28 AND NOT EXISTS (SELECT 1 FROM visits v WHERE v.thread_id = threads.id)",
)
# The first batch makes each of these false for rows that are still to go.
ENTANGLED = (
    "id IN (SELECT thread_id FROM messages GROUP BY thread_id HAVING max(at) < 8 * (SELECT count(*) - 55 FROM messages)"
    " + 10)",
    "topic IN (SELECT topic FROM threads GROUP BY topic HAVING count(*) > 7)",
    "id IN (SELECT b.id FROM threads a JOIN threads b ON a.topic = b.topic WHERE a.id = 1)",
    "id IN (SELECT id FROM (SELECT id, count(*) OVER (PARTITION BY topic) AS n FROM threads) x WHERE n > 7)",
    "id IN (SELECT id FROM (SELECT id, row_number() OVER (ORDER BY id) AS n FROM threads) x WHERE n % 4 = 1)",
    "id IN (SELECT * FROM (SELECT id FROM threads ORDER BY id LIMIT 20 OFFSET 4) x) OR id < 4",
    "id < 20 AND EXISTS (SELECT 1 FROM messages m WHERE m.thread_id = threads.id AND at < 0 OR m.id = 1)",
    "id < 20 AND EXISTS (SELECT 1 FROM messages m LEFT JOIN likes l ON m.thread_id = threads.id WHERE m.id = 1)",
    "id < 20 AND EXISTS (SELECT 1 FROM threads, messages m WHERE m.thread_id = threads.id AND m.id = 1)",
    "id - 1 IN (SELECT thread FROM activity WHERE thread < 20) OR id = 1",
    "id < 20 AND id IN (SELECT thread_id + 1 FROM messages UNION SELECT 1)",
)
# Each selects those of three copies that are not the first.
DUPLICATES = (
    "id NOT IN (SELECT min(id) FROM copies GROUP BY name)",
    "id NOT IN (SELECT * FROM (SELECT min(c.id) AS id FROM copies c GROUP BY c.name) x)",
    "id > (SELECT min(id) FROM copies c WHERE c.name = copies.name)",
    "EXISTS (SELECT 1 FROM copies c WHERE abs(c.name) = abs(copies.name) AND c.id < copies.id)",
    "id IN (SELECT a.id FROM copies a JOIN copies b ON a.name = b.name AND a.id > b.id)",
    "id IN (SELECT id FROM (SELECT id, row_number() OVER (PARTITION BY name ORDER BY id) AS n FROM copies) x"
    " WHERE n > 1)",
    "id IN (WITH r AS (SELECT id, rank() OVER (PARTITION BY name ORDER BY id) n FROM copies)"
    " SELECT id FROM r WHERE n <> 1)",
)


def share(db, forms):
    if "--long" in sys.argv or db.kind == "sqlite":
        return forms
    return (forms[0], *random.Random(f"{SEED} {db.kind}").sample(forms[1:], 2))


def ids(db, table, where="1 = 1"):
    return set(map(int, db.rows(table, where, "id")))


def create(db, has_keys=True):
    def refers(column, parent):
        return f", FOREIGN KEY ({column}) REFERENCES {parent}" if has_keys else ""
    db.sql("CREATE TABLE threads (id int PRIMARY KEY, topic int, title varchar(9));"
           f"CREATE TABLE messages (id int PRIMARY KEY, thread_id int NOT NULL, at int"
           f"{refers('thread_id', 'threads (id)')});"
           f"CREATE TABLE likes (id int PRIMARY KEY, message_id int NOT NULL"
           f"{refers('message_id', 'messages (id)')});"
           "CREATE TABLE visits (id int PRIMARY KEY, thread_id int"
           f"{refers('thread_id', 'threads (id) ON DELETE SET NULL')});"
           f"CREATE VIEW activity (thread, latest) AS {LAST}; CREATE VIEW idle AS {JOINED};")


def refill(db):
    """Of 30 threads, the last three are active."""
    threads = ", ".join(f"({n}, {n % 4}, 'a')" for n in range(1, 31))
    messages = ", ".join(f"({n}, {(n + 1) // 2}, {n if n < 55 else 900})" for n in range(1, 61))
    db.sql("DELETE FROM visits; DELETE FROM likes; DELETE FROM messages; DELETE FROM threads;"
           f"INSERT INTO threads VALUES {threads}; INSERT INTO messages VALUES {messages};"
           "INSERT INTO likes VALUES (1, 60);")


def post(db, thread):
    db.sql(f"INSERT INTO messages VALUES (99, {thread}, 999); INSERT INTO likes VALUES (99, 99);"
           f"INSERT INTO visits VALUES (99, {thread});")


def purge_around_a_post(db, where, *options):
    refill(db)
    others = ids(db, "threads") - ids(db, "threads", where)
    db.purge("threads", where, CHILDREN, *options, batch=30, fault="family.committed=kill", code=KILLED)
    post(db, 22)
    assert 22 not in others | ids(db, "threads", where), where
    db.drover("run", "1", "--yes")
    assert ids(db, "threads") == others | {22}, where
    assert ids(db, "messages", "thread_id = 22") == {43, 44, 99}, where


@case(*ALL)
def a_thread_with_a_new_message_stays_with_its_children(db):
    create(db)
    for where in share(db, IDLE):
        purge_around_a_post(db, where)
    purge_around_a_post(db, ENTANGLED[0], *ACCEPT)


@case("sqlite", long=ALL)
def the_purges_own_deletions_change_nothing_and_need_a_decision(db):
    create(db)
    for where in ENTANGLED:
        refill(db)
        others = ids(db, "threads") - ids(db, "threads", where)
        assert ACCEPT[1] in db.purge("threads", where, CHILDREN, code=REFUSED), where
        db.purge("threads", where, CHILDREN, *ACCEPT, batch=10)
        assert ids(db, "threads") == others and 0 < len(others) < 25, where


@case(*ALL)
def a_row_that_was_already_read_stays_in_a_purge_a_move_and_a_mask(db):
    create(db, has_keys=False)
    jobs = ("purge",), ("purge", "--dest", db.url, "--into", "old"), ("mask", "--mask", "title=null")
    for job, where in zip(jobs, IDLE):
        refill(db)
        # A server masks the rows of a slice as it reads them, so there the thread is of a later batch.
        point, thread = ("erase.before", 22) if db.kind != "sqlite" and job[0] == "mask" else ("erase.read", 2)
        shutil.rmtree(db.data, ignore_errors=True)
        words = [DROVER, "--data", db.data, "sql", *job, "--url", db.url, "--table", "threads", "--where", where]
        with subprocess.Popen([*words, "--allow-scan", "--batch-max", "9", "--yes", "--quiet"],
                              env=os.environ | {"DROVER_FAULT": f"{point}=stop"}) as run:
            assert os.WIFSTOPPED(os.waitpid(run.pid, os.WUNTRACED)[1])
            try:
                post(db, thread)
            finally:
                run.send_signal(signal.SIGCONT)
        assert run.returncode == 0 and ids(db, "threads", "title = 'a'") == {thread, 28, 29, 30}, job


@case("sqlite", long=ALL)
def a_new_row_keeps_its_group(db):
    create(db, has_keys=False)
    refill(db)
    db.purge("messages", "thread_" + IDLE[0], batch=9, fault="erase.after=kill", code=KILLED)
    post(db, 22)
    db.drover("run", "1", "--yes")
    assert ids(db, "messages") == {43, 44, 99, *range(55, 61)}


@case(*ALL)
def the_last_copy_stays_if_its_twin_has_gone(db):
    for where in share(db, DUPLICATES):
        db.fill("copies", "id int PRIMARY KEY, name int", "n, n % 10", 30)
        db.purge("copies", where, batch=4, fault="erase.after=kill", code=KILLED)
        db.sql("DELETE FROM copies WHERE id = 9;")
        db.drover("run", "1", "--yes")
        assert ids(db, "copies") == {*range(1, 9), 10, 19}, where
        db.sql("DROP TABLE copies;")


@case("sqlite")
def an_update_whose_condition_would_see_its_own_changes_is_refused(db):
    db.fill("copies", "id integer PRIMARY KEY, name int, is_first int", "n, n % 10, 0", 30)
    statement = ("UPDATE copies SET is_first = 1 WHERE id > 1 AND NOT EXISTS"
                 " (SELECT 1 FROM copies c WHERE c.name = copies.name AND c.is_first = 1)")
    assert "unchecked-rows:copies" in db.drover("sql", "run", "--url", db.url, statement, "--yes", code=REFUSED)


@case("sqlite", "postgres", long=ALL)
def a_tree_is_still_purged_to_its_root(db):
    db.fill("tree", "id int PRIMARY KEY, up int, FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE",
            "n, CASE WHEN n IN (2, 3) THEN n - 1 END", 9)
    db.there_and_back("tree", "id IN (SELECT t.id FROM tree t WHERE t.id < 5)")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
