#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Archives in S3: kills, lost replies, the brake, locks, a lost piece, and rollbacks and exports on a new machine.
The bucket is in SeaweedFS, behind a proxy that delays and cuts."""
import contextlib
import glob
import itertools
import json
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
import urllib.parse
from xml.etree import ElementTree

import paths  # noqa: F401
from sql_site import open_site
from subject_maps import review
from redis_site import Site as RedisSite
from s3_client import s3_server, send, why_no_bucket
from tcp_proxy import Rule, TcpProxy
from harness import (ALL, BLOCKED, DAMAGED, DROVER, INPUT, KILLED, REFUSED, SERVERS, STORE, SUPPORT, UNHEALTHY, case,
                     cases, run_cases, running, skip_suite_if, until)

PIECE = rb"^PUT [^ ]*\.dra/[0-9a-f]+-"
numbers = itertools.count()


def s3(path, *options):
    return subprocess.check_output([SUPPORT / "s3_server.sh", "curl", os.environ["S3_DIR"], path, *options])


def objects(are_marks=False):
    prefix = os.environ["DROVER_ARCHIVE"].removeprefix("s3://drover/")
    names = re.findall("<Key>([^<]*)", s3(f"/drover?list-type=2&prefix={prefix}%2F").decode())
    return [name for name in names if ("/marks/" in name) == are_marks]


def begin(db, columns="id int PRIMARY KEY, v varchar(20)", values="n, 'x'"):
    """A new table and a new prefix. Returns the table's name and its rows."""
    table = f"t{next(numbers)}"
    os.environ["DROVER_ARCHIVE"] = f"s3://drover/{db.kind}-{table}"
    os.environ["DROVER_KEY_FILE"] = "none"
    db.fill(table, columns, values)
    return table, db.rows(table)


def ask(db, *words, **expected):
    return json.JSONDecoder().raw_decode(db.drover("--json", *words, **expected))[0]


def roll_back_elsewhere(db):
    shutil.rmtree(db.data)
    assert ask(db, "archive", "import")["imported"] == 1
    db.drover("rollback", "1", "--yes", "--url", db.url)
    db.drover("archive", "verify", "1")


@contextlib.contextmanager
def variables(**values):
    before = dict(os.environ)
    os.environ.update(values)
    try:
        yield
    finally:
        os.environ.clear()
        os.environ.update(before)


@contextlib.contextmanager
def proxy_with(*rules):
    with contextlib.closing(TcpProxy(urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"]).port)) as proxy:
        proxy.set(*rules)
        with variables(AWS_ENDPOINT_URL=f"http://127.0.0.1:{proxy.port}", AWS_MAX_ATTEMPTS="1"):
            yield proxy


def is_braked(db):
    with contextlib.suppress(AssertionError):
        return ask(db, "status", "1")["brake"] == "archive" and "s3://" in db.drover("explain", "1")
    return False


def family(db):
    table, _ = begin(db)
    db.fill(f"{table}c", f"id int PRIMARY KEY, up int NOT NULL, FOREIGN KEY (up) REFERENCES {table} (id)", "n, n")
    return table, lambda: (db.rows(table), db.rows(f"{table}c"))


@case("postgres")
def a_yielding_purge_resumes_and_is_undone(db):
    """Its batches change their size while later ones are on their way to the bucket."""
    table, whole = begin(db)
    db.drover(*db.job(table, "id <= 500"), "--max-delay", "5ms", "--batch-max", "24", fault="erase.after@10=kill",
              code=KILLED)
    db.drover("run", "1", "--yes")
    assert (len(db.rows(table)), db.items()["done"]) == (100, 500)
    roll_back_elsewhere(db)
    assert db.rows(table) == whole


@case("sqlite")
def a_new_machine_needs_only_the_bucket_and_the_key(db):
    table, whole = begin(db, values="n, 'secret' || n")
    url, key = os.environ["DROVER_ARCHIVE"], db.folder + ".key"
    db.drover("key", "create", "--key-file", key)
    with variables(DROVER_KEY_FILE=key):
        db.purge(table, "id <= 500")
        assert not glob.glob(f"{db.data}/archive/*/*")
        shutil.rmtree(db.data)
        [found] = ask(db, "archive", "list")
        assert (found["items"], found["known"], found["encrypted"], found["damaged"]) == (500, False, True, 0)
        assert len(ask(db, "archive", "show", found["path"], "--limit", "0")["rows"]) == 500
        assert len(ask(db, "archive", "find", "--table", table, "--key", "77")["found"]) == 1
        [file] = ask(db, "archive", "export", "1", "--format", "parquet", "--output", f"{url}-out")["files"]
        assert re.fullmatch(rf"{url}-out/{table}/day=\d{{4}}-\d\d-\d\d/op-1-\w+\.parquet", file["path"])
        db.drover("archive", "export", "1", "--format", "parquet", "--output", f"{url}-out", code=REFUSED)
        db.drover("archive", "export", "1", "--format", "parquet", "--output", db.folder + "-out")
        with open(f"{db.folder}-out/{table}.parquet", "rb") as local:
            assert s3(urllib.parse.quote(file["path"][4:])) == local.read()
        assert not os.path.exists(db.data)
        stored, [owner] = objects(), objects(are_marks=True)
        assert [ask(db, "archive", "import", url)[result] for result in ("imported", "known")] == [1, 1]
        assert objects() == stored
        with variables(DROVER_ARCHIVE=""):  # the operation knows its place
            db.drover("restore", "1", "--key", "77", "--yes")
            assert len(db.rows(table)) == 101
            db.drover("rollback", "1", "--yes")
            assert db.rows(table) == whole
            db.drover("health")
            assert owner in db.drover("archive", "expire", "1", "--yes", code=REFUSED)
            db.drover("archive", "verify", "1")
            s3(f"/drover/{owner}", "-X", "DELETE")
            db.drover("archive", "expire", "1", "--yes")
        assert objects() == []


@case("sqlite")
def a_wrong_bucket_or_login_stops_the_plan(db):
    table, whole = begin(db)
    db.purge(table, "id <= 500", "--archive", "s3://missing/x", code=INPUT)
    db.purge(table, "id <= 500", "--archive", "/tmp", code=INPUT)
    with variables(AWS_SECRET_ACCESS_KEY="wrong"):
        db.purge(table, "id <= 500", code=STORE)
    for request in rb"^PUT", rb"^GET [^ ?]*check-", rb"^GET [^ ]*list-type", rb"^DELETE|^POST":
        with proxy_with(Rule("cut_before", request, times=99)):
            db.purge(table, "id <= 500", code=STORE)
    assert db.rows(table) == whole and not os.path.exists(db.data)
    db.purge(table, "id <= 500", "--archive", "s3://missing/x", "--irreversible")


@case("postgres", long=ALL)
def a_killed_purge_is_resumed_or_rolled_back_elsewhere(db):
    table, whole = begin(db)
    points = "remote.put.before@5", "remote.put.after@6", "erase.before@3", "erase.after@3", "worker.saved@2"
    for n, point in enumerate(points):
        os.environ["DROVER_ARCHIVE"] += "x"
        db.purge(table, "id <= 500", batch=50, fault=f"{point}=kill", code=KILLED)
        if n % 2:
            db.drover("run", "1", "--yes")
            assert len(db.rows(table)) == 100 and db.items()["done"] == 500
        roll_back_elsewhere(db)
        assert db.rows(table) == whole, point


@case("postgres", long=SERVERS)
def batches_are_sent_ahead_but_erased_only_when_acknowledged(db):
    table, whole = begin(db)
    held = Rule("hang", PIECE, nth=2)  # the first has the header
    later = Rule("delay", PIECE, nth=2, times=999, seconds=0)
    with proxy_with(held, later), running(DROVER, "--data", db.data, *db.job(table, "id <= 500"), "--batch-max", "50"):
        until(lambda: is_braked(db))
        assert later.seen > 1 or held.seen > 2
        assert len(db.rows(table)) in (600, 550)  # the first two uploads may overtake each other
        db.sql(f"UPDATE {table} SET v = 'changed' WHERE id = 75;")  # would wait for a lock
        whole = db.rows(table, "id > 50") + [row for row in whole if int(row.split()[0].split("|")[0]) <= 50]
    db.drover("run", "1", "--yes")
    roll_back_elsewhere(db)
    assert db.rows(table) == sorted(whole)


@case("postgres", long=SERVERS)
def batches_that_are_sent_ahead_do_not_end_at_the_count_of_the_plan(db):
    """Two due rows lie far behind the others, and more become due after the plan."""
    table, _ = begin(db)
    db.sql(f"DELETE FROM {table}; ALTER TABLE {table} ADD at int; CREATE INDEX {table}_at ON {table} (at);"
           f"INSERT INTO {table} SELECT seq, 'x', CASE WHEN seq IN (700, 900) THEN 1 ELSE seq END"
           f" FROM {db.series(900)};")
    db.purge(table, "at <= 400", fault="erase.after@1=kill", code=KILLED)
    db.sql(f"UPDATE {table} SET at = 1 WHERE id BETWEEN 750 AND 899;")
    db.drover("run", "1")
    assert db.number(f"SELECT count(*) FROM {table}") == 348
    roll_back_elsewhere(db)
    assert db.number(f"SELECT count(*) FROM {table}") == 900


@case("sqlite", long=ALL)
def an_absent_bucket_is_a_brake_and_lost_replies_lose_nothing(db):
    table, whole = begin(db)
    with proxy_with(Rule("cut_after", PIECE, nth=4, times=999)) as proxy:
        with running(DROVER, "--data", db.data, *db.job(table, "id <= 500"), "--batch-max", "50") as purge:
            until(lambda: is_braked(db))
            proxy.set(Rule("cut_before", rb"^GET", times=999))
            assert "unreachable_archives" in db.drover("--json", "health", code=UNHEALTHY)
            proxy.set()
            assert purge.wait(120) == 0
    assert len(db.rows(table)) == 100 and db.items()["done"] == 500
    assert [found["items"] >= 500 for found in ask(db, "archive", "list")] == [True]
    roll_back_elsewhere(db)
    assert db.rows(table) == whole


@case("sqlite")
def identical_rows_of_a_table_without_a_key_come_back(db):
    table, whole = begin(db, "a int, b int", "n % 7, 1")
    db.purge(table, "a < 5", batch=50)
    roll_back_elsewhere(db)
    assert db.rows(table) == whole


@case("sqlite")
def a_lost_piece_costs_one_frame(db):
    table, _ = begin(db)
    db.purge(table, "id <= 500")
    s3("/drover/" + [name for name in objects() if name.count("-") > 5][2], "-X", "DELETE")
    db.drover("archive", "verify", "1", code=DAMAGED)
    assert ask(db, "archive", "list")[0]["damaged"] == 1
    assert "damaged_archives" in db.drover("--json", "health", code=UNHEALTHY)
    db.drover("rollback", "1", "--yes", code=BLOCKED)
    assert len(db.rows(table)) == 500


@case("postgres", long=SERVERS)
def a_purge_with_children_gives_up_its_locks_and_keeps_its_certificate(db):
    table, rows = family(db)
    whole = rows()
    held = Rule("hang", rb"^PUT [^ ]*step-2\.dra/[0-9a-f]+-", nth=2, times=999)
    with proxy_with(held) as proxy:
        with running(DROVER, "--data", db.data, *db.job(table, "id <= 500"), "--with-children") as purge:
            until(lambda: held.done > 0)
            begun = time.monotonic()
            db.sql(f"UPDATE {table} SET v = 'x' WHERE id = 1;")
            assert time.monotonic() - begun < 8 and rows() == whole  # an ordinary request may take 10 s
            proxy.set()
            assert purge.wait(120) == 0
    assert [len(found) for found in rows()] == [100, 100]
    shutil.rmtree(db.data)
    db.drover("archive", "import")
    assert ask(db, "report", "1")["certificate"]["deleted"] == 1000
    roll_back_elsewhere(db)
    assert rows() == whole


@case("sqlite", long=ALL)
def a_killed_purge_with_children_is_rolled_back_elsewhere(db):
    table, rows = family(db)
    whole = rows()
    for point in "family.committed@3", "remote.put.after@9":
        os.environ["DROVER_ARCHIVE"] += "x"
        db.purge(table, "id <= 500", "--with-children", fault=f"{point}=kill", code=KILLED)
        assert rows() != whole
        roll_back_elsewhere(db)
        assert rows() == whole
    os.environ["DROVER_ARCHIVE"] += "x"
    db.purge(table, "id <= 500", "--with-children", "--irreversible")
    db.drover("archive", "expire", "--due")
    assert objects() == []


@case("postgres")
def a_dropped_partition_comes_back(db):
    table, _ = begin(db)
    db.sql(f"CREATE TABLE parted (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);"
           f" CREATE TABLE old PARTITION OF parted FOR VALUES FROM (0) TO (400);"
           f" CREATE TABLE new PARTITION OF parted FOR VALUES FROM (400) TO (900); INSERT INTO parted TABLE {table};")
    for point in "partition.secured", "partition.dropped":
        os.environ["DROVER_ARCHIVE"] += "x"
        db.purge("parted", "id < 400", "--drop-partitions", fault=f"{point}=kill", code=KILLED)
        roll_back_elsewhere(db)
        assert db.rows("parted") == db.rows(table)


@case("sqlite")
def a_move_is_taken_back(db):
    table, whole = begin(db)
    db.purge(table, "id <= 500", "--dest", db.url + "-history", fault="erase.after@2=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    roll_back_elsewhere(db)
    assert db.rows(table) == whole


@case("sqlite")
def a_row_that_changes_after_it_was_sent_comes_back_changed(db):
    table, whole = begin(db)
    with running(DROVER, "--data", db.data, *db.job(table, "id <= 500"), "--batch-max", "50", "--max-items", "500",
                 env=dict(os.environ, DROVER_FAULT="erase.after@3=stop")) as purge:
        os.waitpid(purge.pid, os.WUNTRACED)
        db.sql(f"UPDATE {table} SET v = 'changed' WHERE id = 175;")  # archived already, in its old form
        whole = sorted(db.rows(table) + [row for row in whole if int(row.split("|")[0]) <= 150])
        purge.send_signal(signal.SIGCONT)
        assert purge.wait(120) == 0
    roll_back_elsewhere(db)
    assert db.rows(table) == whole


@case("postgres", long=SERVERS)
def a_batch_with_locked_rows_commits_only_when_the_bucket_knows(db):
    table, whole = begin(db)
    with db.transaction(f"SELECT count(*) FROM (SELECT id FROM {table} WHERE id > 3 FOR UPDATE) locked"):
        db.purge(table, "id <= 500", "--batch-min", "100", fault="store.sql.erase.committed=kill", code=KILLED)
    assert len(db.rows(table)) == len(whole) - 3
    db.sql(f"DELETE FROM {table} WHERE id = 150;")  # of a batch that may have been sent ahead
    db.drover("rollback", "1", "--yes")
    db.drover("archive", "verify", "1")
    assert db.rows(table) == [row for row in whole if not row.startswith("150")]


@case("sqlite")
def an_import_follows_an_archive_to_another_prefix(db):
    table, whole = begin(db)
    db.purge(table, "id <= 500", batch=500)
    for name in objects():
        s3(f"/drover/moved-{name}", "-X", "PUT", "-H", f"x-amz-copy-source: /drover/{name}")
        s3(f"/drover/{name}", "-X", "DELETE")
    assert ask(db, "archive", "import", os.environ["DROVER_ARCHIVE"].replace("drover/", "drover/moved-"))["imported"]
    db.drover("rollback", "1", "--yes")
    assert db.rows(table) == whole


@case("postgres")
def shared_state_that_has_lost_an_operation_gets_its_key_back(db):
    table, _ = begin(db)
    with variables(DROVER_STATE=db.url):
        db.purge(table, "id <= 500", "--idempotency-key", "night")
        db.sql("UPDATE drover_state.operations SET uid = md5('other'), idempotency_key = NULL;")
        [found] = ask(db, "archive", "import")["archives"]
        again = json.JSONDecoder().raw_decode(db.purge(table, "id <= 500", "--idempotency-key", "night", "--json"))[0]
    assert again["id"] == found["operation"] == 2


@case("sqlite")
def installations_share_a_prefix(db):
    table, whole = begin(db)
    db.purge(table, "id <= 100")
    db.purge(table, "id <= 300")  # in a new data folder
    shutil.rmtree(db.data)
    db.drover("archive", "show", "1", code=INPUT)
    assert sorted(found["operation"] for found in ask(db, "archive", "import")["archives"]) == [1, 2]
    for number in "1", "2":
        db.drover("rollback", number, "--yes")
    assert db.rows(table) == whole


def sweep_later(db, code=0):
    """Expires what the queue would find due in 40 days. Returns whether the bucket is then empty."""
    with contextlib.closing(sqlite3.connect(f"{db.data}/queue.db")) as queue, queue:
        queue.execute("UPDATE operations SET archive_until = archive_until - 40 * 86400000")
    db.drover("archive", "expire", "--due", code=code)
    return objects() == []


@case("sqlite")
def an_imported_archive_expires_on_its_date(db):
    table, _ = begin(db)
    db.purge(table, "id <= 100")
    shutil.rmtree(db.data)
    db.drover("archive", "import")
    assert ask(db, "archive", "expire", "--due")["archives"] == 0
    db.drover("archive", "expire", "1", "--yes", code=REFUSED)
    assert sweep_later(db) and len(objects(are_marks=True)) == 2
    db.drover("health")


@case("sqlite")
def an_importer_keeps_what_the_owner_holds_or_has_gone_on_with(db):
    table, whole = begin(db)
    db.purge(table, "id <= 500", fault="remote.put.after@5=kill", code=KILLED)
    owner, importer = db.data, f"{db.folder}-{table}-importer"
    try:
        db.data = importer
        db.drover("archive", "import")
        db.fill("other", "id int PRIMARY KEY", "n")
        db.drover("sql", "purge", "--url", db.url, "--table", "other", "--where", "id = 1", "--irreversible", "--yes")
        assert not sweep_later(db, code=REFUSED)
        db.data = owner
        db.drover("run", "1")
        db.data = importer
        assert not sweep_later(db, code=(0, REFUSED))
        shutil.rmtree(importer)
        db.drover("archive", "import")
        db.data = owner
        db.drover("legal-hold", "add", "case", "--url", db.url, "--table", table, "--note", "case 17")
        db.data = importer
        assert not sweep_later(db, code=(0, REFUSED))
    finally:
        db.data = owner
    db.drover("rollback", "1", "--yes")
    assert db.rows(table) == whole


@case("sqlite")
def an_importer_waits_for_the_date_of_an_operation_that_its_owner_stopped_later(db):
    table, whole = begin(db)
    db.purge(table, "id <= 500", fault="remote.put.after@5=kill", code=KILLED)
    owner, importer = db.data, f"{db.folder}-importer"
    db.data = importer
    db.drover("archive", "import")
    db.data = owner
    db.drover("stop", "1")
    assert ask(db, "status", "1")["status"] == "stopped"
    db.data = importer
    assert not sweep_later(db, code=(0, REFUSED))
    db.data = owner
    db.drover("rollback", "1", "--yes")
    assert db.rows(table) == whole


def use_versioned_bucket(is_locked):
    """Moves the case's prefix there. With is_locked, new objects have a retention of one day."""
    if b"<Name>vault<" not in s3("/"):
        send("PUT", "/vault", headers={"x-amz-bucket-object-lock-enabled": "true"})
    rule = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>" * is_locked
    send("PUT", "/vault", f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}"
         "</ObjectLockConfiguration>".encode(), object_lock="")
    os.environ["DROVER_ARCHIVE"] = os.environ["DROVER_ARCHIVE"].replace("//drover/", "//vault/")


def versions(suffix="", kind="*"):
    """The paths and ids of the versions and delete markers in the operations' folders."""
    prefix = os.environ["DROVER_ARCHIVE"].removeprefix("s3://vault/") + "/"
    entries = ElementTree.fromstring(send("GET", "/vault", prefix=prefix, versions="")[1]).iterfind("{*}" + kind)
    found = [(entry.findtext("{*}Key", ""), entry.findtext("{*}VersionId")) for entry in entries]
    return [(f"/vault/{key}", version) for key, version in found
            if re.search(r"/\w{32}/\w{32}/.*[^/]$", key) and key.endswith(suffix)]


def end_retention():
    for path, version in versions(kind="Version"):
        end = int(time.time()) + 2
        when = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(end))
        body = f"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{when}</RetainUntilDate></Retention>".encode()
        send("PUT", path, body, {"x-amz-bypass-governance-retention": "true"}, retention="", versionId=version)
    until(lambda: time.time() > end)


def warnings(db):
    return {found["type"] for found in ask(db, "health")["warnings"]}


@case("sqlite")
def rotation_and_expiry_leave_no_old_version(db):
    table, whole = begin(db)
    use_versioned_bucket(False)
    with variables(DROVER_KEY_FILE=f"{db.folder}-{table}.key"):
        db.drover("key", "create")
        db.purge(table, "id <= 200")
        db.drover("key", "rotate")
        assert len(versions("/key")) == 1
        db.drover("key", "rotate", fault="key.resealed=kill", code=KILLED)
        assert warnings(db) == {"old_key_versions"}
        db.drover("archive", "expire", "--due")
        assert len(versions("/key")) == 1 and not warnings(db)
        db.drover("rollback", "1", "--yes")
        assert db.rows(table) == whole
        send("PUT", versions("/key")[0][0], b"damaged")
        db.drover("key", "reseal", code=DAMAGED)
        assert len(versions("/key")) == 2
        for path, _ in versions():
            send("DELETE", path)
        db.drover("archive", "expire", "1", "--yes")
        assert versions() == []


@case("sqlite")
def what_object_lock_keeps_is_reported_until_it_is_gone(db):
    table, rows = family(db)
    whole = rows()
    use_versioned_bucket(True)
    db.purge(table, "id <= 100", "--with-children", fault="family.collected=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    db.drover("rollback", "1", "--yes")
    assert rows() == whole
    db.drover("archive", "expire", "1", "--yes", code=REFUSED)
    db.drover("cleanup", "--queue", "--older-than", "0s")
    assert warnings(db) == {"overdue_archives"}
    with variables(DROVER_KEY_FILE=f"{db.folder}-{table}.key"):
        db.drover("key", "create")
        purge = "sql", "purge", "--url", db.url, "--table", table, "--with-children", "--allow-scan", "--yes"
        db.drover(*purge, "--where", "id = 1")
        db.drover(*purge, "--where", "id = 2", "--irreversible")
        with open(db.folder + "-map.json", "w") as file:
            json.dump({"version": 3, "identities": ["user"], "stores": {"app": db.url},
                       "links": {"app": [{"unrelated": f"{table}c.up"}]},
                       "places": {f"{table}c": {"store": "app", "find": [{"id": "user"}]}}}, file)
        review(f"{db.data}-review", file.name)
        db.drover("subject", "erase", "--map", file.name, "user=7", "--yes")
        db.drover("subject", "finalize", "4", "--yes", code=REFUSED)
        [erasure] = ask(db, "subject", "list")["erasures"]
        assert erasure["state"] != "final" and erasure["waits_because"]
        db.drover("key", "rotate", code=REFUSED)
        db.drover("archive", "expire", "--due", code=REFUSED)
        assert warnings(db) == {"overdue_archives", "old_key_versions"}
        db.drover("archive", "list")
        end_retention()
        db.drover("archive", "expire", "--due")
        assert ask(db, "subject", "list")["erasures"][0]["state"] == "final"
        assert len(versions("/key")) == 1 and not warnings(db)
        db.drover("archive", "expire", "2", "--yes")
        assert versions() == []


@case("sqlite")
def an_importer_cannot_take_the_owners_key_away(db):
    table, _ = begin(db)
    key = f"{db.folder}-{table}.key"
    with variables(DROVER_KEY_FILE=key):
        db.drover("key", "create", key)
        db.purge(table, "id <= 100")
        shutil.copy(key, key + ".owner")
        shutil.rmtree(db.data)
        db.drover("archive", "import")
        db.drover("key", "rotate", code=REFUSED)
        assert "old_key_versions" in warnings(db)
    db.drover("archive", "show", "1", "--key-file", key + ".owner")


@case("sqlite")
def a_copy_of_the_data_folder_leaves_the_original_alone(db):
    table, _ = begin(db)
    db.purge(table, "id <= 100")
    original, copy = db.data, f"{db.folder}-{table}-copy"
    shutil.copytree(original, copy)
    db.drover(*db.job(table, "id <= 200"))
    db.data = copy
    try:
        assert warnings(db) == {"restored_state"}
        db.drover("archive", "expire", "1", "--yes", code=REFUSED)
    finally:
        db.data = original
    assert not warnings(db)


@case("sqlite")
def a_restore_is_noticed_under_a_new_prefix_and_lost_archives_stay_reported(db):
    table, _ = begin(db)
    jobs = {upto: db.job(table, f"id <= {upto}") for upto in (200, 300)}
    db.purge(table, "id <= 100")
    shutil.copytree(db.data, backup := f"{db.folder}-{table}-backup")
    db.drover("legal-hold", "add", "x", "--url", db.url, "--table", table, "--where", "id = 250", "--note", "x")
    db.drover(*jobs[200])
    shutil.rmtree(db.data)
    os.rename(backup, db.data)
    with variables(DROVER_ARCHIVE=os.environ["DROVER_ARCHIVE"] + "-new"):
        assert ask(db, *jobs[300])["id"] == 3
        assert db.rows(table, "id <= 300", "id") == ["250"]
        db.drover("health", "--recover", "--yes")
        [found] = ask(db, "health")["warnings"]
        [lost] = found["details"]
        assert (found["type"], lost["operation"]) == ("orphaned_archives", 2)
        db.drover("archive", "import", lost["path"])
        assert not warnings(db)


@case("sqlite")
def a_bucket_that_is_gone_holds_up_no_other(db):
    table, _ = begin(db)
    job = db.job(table, "id <= 200")
    s3("/former", "-X", "PUT")
    with variables(DROVER_ARCHIVE="s3://former"):
        db.purge(table, "id <= 100")
    for name in re.findall("<Key>([^<]*)", s3("/former?list-type=2").decode()):
        s3(f"/former/{name}", "-X", "DELETE")
    s3("/former", "-X", "DELETE")
    db.drover(*job)
    assert table in db.drover("archive", "list", code=INPUT)


@case("sqlite")
def another_server_without_the_mark_is_refused(db):
    table, whole = begin(db)
    jobs = {upto: db.job(table, f"id <= {upto}") for upto in (200, 300, 500)}
    db.purge(table, "id <= 100", fault="worker.leased=kill", code=KILLED)
    [mark] = objects(are_marks=True)
    s3(f"/drover/{mark}", "-X", "DELETE")
    with proxy_with():
        db.drover(*jobs[200], code=REFUSED)
        db.drover("run", "1", "--yes", code=BLOCKED)
        assert not ask(db, "legal-hold", "add", "x", "--url", db.url, "--table", table, "--where", "id = 999",
                       "--note", "x")["has_copy"]
        assert db.rows(table) == whole and not objects() + objects(are_marks=True)
        s3(f"/drover/{mark}", "-X", "PUT", "-d", "")  # as the message advises
        db.drover(*jobs[200])
    for name in mark, *objects():  # a lifecycle rule
        s3(f"/drover/{name}", "-X", "DELETE")
    db.drover(*jobs[300])
    requests = Rule("delay", rb"^[A-Z]+ [^ ]*/marks/", times=999, seconds=0)
    with proxy_with(requests):
        db.drover(*jobs[500], "--batch-max", "10")
    assert 0 < requests.seen < 10, requests.seen


@case(long=("sqlite",))
def keys_of_redis_come_back(db):
    begin(db)
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(RedisSite(DROVER, "redis-server", folder)) as site:
        server = site.server()
        server.many(("SET", f"old:{n}", n) for n in range(3000))
        server.many(("RPUSH", "old:big", "x" * 1000) for _ in range(20000))
        whole = server.contents()
        site.run("redis", "purge", "--url", server.url, "--match", "old:*", "--allow-scan", "--yes")
        assert server.contents() == {}
        shutil.rmtree(f"{folder}/data")
        site.run("archive", "import")
        site.run("rollback", "1", "--yes")
        assert server.contents() == whole


def main():
    skip_suite_if(why_no_bucket(), "S3", sum(map(len, cases.values())))
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    with tempfile.TemporaryDirectory() as folder, s3_server(folder) as settings:
        os.environ.update(settings, S3_DIR=folder, AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)
        return run_cases(open_site)


if __name__ == "__main__":
    sys.exit(main())
