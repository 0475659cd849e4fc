#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Rollbacks after the data folder was lost and its archives were imported.

The cases have taken numbers, kills, damage, forged manifests and passwords."""
import datetime
import fcntl
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import paths  # noqa: F401
from sql_site import open_site
from lost_folder import edit_manifest, lose
from harness import (BLOCKED, DAMAGED, DROVER, IS_LONG, KILLED, NOT_FOUND, REFUSED, STORE, case, run_cases, run_drover,
                     running, until)

BUSY = 6
BOTH = (True, False)  # whether manifests list their steps
PLAIN, CHILDREN = (), ("--with-children",)


def answer(db, *words, **expected):
    return json.JSONDecoder().raw_decode(db.drover("--json", *map(str, words), **expected))[0]


def begin(db):
    """No data folder, 600 users and an order for each."""
    shutil.rmtree(db.data, ignore_errors=True)
    db.sql("DROP TABLE IF EXISTS orders; DROP TABLE IF EXISTS users;")
    db.fill("users", "id int PRIMARY KEY, name varchar(40)", "n, 'ann'")
    db.fill("orders", "id int PRIMARY KEY, user_id int NOT NULL, FOREIGN KEY (user_id) REFERENCES users (id)", "n, n")
    return contents(db)


def contents(db):
    return db.rows("users"), db.rows("orders")


def purge(db, where, how=PLAIN, url=None, options=(), **expected):
    db.drover("sql", "purge", "--url", url or db.url, "--table", "users" if how else "orders", "--where", where,
              "--allow-scan", "--yes", "--batch-min", "50", "--batch-max", "50", *how, *options, **expected)


def bring(db, *words, **expected):
    return answer(db, "archive", "import", *words, **expected)["archives"]


def fields(archives, *names):
    return [tuple(archive[name] for name in names) for archive in archives]


def warnings(archive):
    return [warning["code"] for warning in archive["warnings"]]


def roll_back(db, op, *options, code=0):
    """Returns how many rows are back, and how many are damaged."""
    items = answer(db, "rollback", op, "--yes", *options, code=code)["items"]
    assert (items["conflicts"], items["misfits"]) == (0, 0), items
    return items["undone"], items["damaged"]


def files(folder):
    return {path: path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def folders(db):
    return sorted(path.name for path in Path(db.data, "archive").iterdir())


def days_left(archive):
    expiry = datetime.datetime.fromisoformat(archive["expires_at"])
    return round((expiry - datetime.datetime.now(datetime.UTC)) / datetime.timedelta(days=1))


def exported(db, op):
    text = db.drover("archive", "export", str(op), "--table", "orders", "--format", "jsonl", "--quiet")
    return [json.loads(line)["id"] for line in text.splitlines() if line.startswith("{")]


def views(db, op):
    status, report = answer(db, "status", op), answer(db, "report", op)
    return ([status[name] for name in ("kind", "target", "status", "items", "created_at", "ended_at")],
            report["totals"]["done"], report.get("certificate"), answer(db, "archive", "verify", op), exported(db, op))


# ---- kinds ----

@case("sqlite")
def everything_reads_and_rolls_back_as_before(db):
    for lists_steps in BOTH:
        whole = begin(db)
        purge(db, "id > 400")
        purge(db, "id <= 200", CHILDREN)
        before = views(db, 1), views(db, 2)
        backup = lose(db.data, lists_steps)
        kept = files(backup)
        assert fields(bring(db, backup, "--dry-run"), "result", "items") == [("imported", 200), ("imported", 400)]
        assert not os.path.exists(db.data)
        assert fields(bring(db, backup), "operation", "status", "warnings") == [(1, "done", []), (2, "done", [])]
        assert (views(db, 1), views(db, 2)) == before
        assert fields(bring(db, backup / "archive"), "operation", "result") == [(1, "known"), (2, "known")]
        assert answer(db, "rollback", 2, "--dry-run")["items"]["missing"] == 400
        assert (roll_back(db, 2), roll_back(db, 1), contents(db)) == ((400, 0), (200, 0), whole)
        assert str(backup) in answer(db, "audit", 1)[0]["what"]
        db.drover("health")
        db.drover("archive", "expire", "1", "--yes")
        assert (folders(db), files(backup)) == (["op-2"], kept)


@case("postgres", "mariadb", long=["mysql"])
def the_password_must_be_given_again(db):
    whole = begin(db)
    purge(db, "id > 400")
    purge(db, "id <= 200 AND name <> 'password=x y'", CHILDREN)
    archives = bring(db, lose(db.data))
    assert [warnings(archive) for archive in archives] == [["no_password"]] * 2
    assert not any(db.password_url.encode() in data for data in files(db.data).values())
    assert "--url" in db.drover("rollback", "2", "--yes", code=STORE)
    assert answer(db, "status", 2)["status"] == "done"
    assert (roll_back(db, 2, "--url", db.url), roll_back(db, 1, "--url", db.url)) == ((400, 0), (200, 0))
    assert contents(db) == whole

    os.environ["SHOP_PASSWORD"] = db.password
    purge(db, "id > 500", url=db.url.replace(f":{db.password_url}", "") + "?password_env=SHOP_PASSWORD")
    assert warnings(bring(db, lose(db.data) / "archive/op-3")[0]) == []
    assert (roll_back(db, 3), contents(db)) == ((100, 0), whole)


@case("sqlite", "postgres", long=["mariadb", "mysql"])
def moved_rows_leave_the_history_table_again(db):
    urls = () if db.kind == "sqlite" else ("--url", db.url, "--dest", db.url)
    for fault in "", "erase.before@3=kill":
        whole = begin(db)
        db.sql("DROP TABLE IF EXISTS old_orders;")
        purge(db, "id <= 300", options=("--dest", db.url, "--into", "old_orders"), fault=fault,
              code=KILLED if fault else 0)
        backup = lose(db.data)
        purge(db, "id > 550")
        archive, = bring(db, backup)
        assert (archive["operation"], warnings(archive).count("no_password")) == (2, len(urls) // 2)
        assert db.rows("old_orders") != []
        roll_back(db, 2, *urls)
        roll_back(db, 1)
        assert (contents(db), db.rows("old_orders")) == (whole, [])


def run_job(db, job, **expected):
    Path(db.folder + ".json").write_text(json.dumps(job))
    db.drover("run", db.folder + ".json", "--yes", **expected)


@case("sqlite")
def a_tenant_comes_back_with_its_dropped_tables(db):
    cluster = Path(db.folder + "-cluster")
    subprocess.run([DROVER + "-sample", cluster, "600"], check=True, stdout=subprocess.DEVNULL)
    store = {"store": f"sqlite:{cluster}/cluster.db", "database": "acme"}

    def dump():
        return [sorted(subprocess.check_output(["sqlite3", path, ".dump"]).splitlines())
                for path in sorted(cluster.glob("s*.db"))]
    whole = dump()
    assert len(whole) == 4
    drop = {"kind": "tenant.drop", "drop_when_empty": True}
    by_filter = {"kind": "purge", "collection": "events", "filter": {"id": {"lt": 200}}, "allow_scan": True}
    for lists_steps in BOTH:
        for job, fault in (drop, ""), (drop, "erase.archived@7=kill"), (by_filter, ""):
            shutil.rmtree(db.data, ignore_errors=True)
            run_job(db, store | job, fault=fault, code=KILLED if fault else 0)
            assert dump() != whole
            bring(db, lose(db.data, lists_steps))
            roll_back(db, 1)
            assert dump() == whole


@case("sqlite")
def what_looks_like_a_password_does_not_break_the_rollback(db):
    path = db.folder + "-odd.db"
    subprocess.run(["sqlite3", path, """CREATE TABLE "a:b@c" (id int PRIMARY KEY, x DEFAULT 'say password=none');
                    INSERT INTO "a:b@c" (id) VALUES (1), (2), (3)"""], check=True)
    whole = subprocess.check_output(["sqlite3", path, ".dump"])
    for job in ({"kind": "sql.purge", "table": "a:b@c", "where": "id < 3 AND x LIKE '% password=n%'"},
                {"kind": "tenant.drop", "database": "main", "drop_when_empty": True}):
        shutil.rmtree(db.data, ignore_errors=True)
        run_job(db, {"store": f"sqlite:{path}", "allow_scan": True, **job})
        bring(db, lose(db.data))
        roll_back(db, 1)
        assert sorted(subprocess.check_output(["sqlite3", path, ".dump"]).splitlines()) == sorted(whole.splitlines())

    def hide(manifest):
        for step in manifest["commands"]:
            step["rollback"] = step["rollback"].replace("=none", "=***")
    run_job(db, {"store": f"sqlite:{path}", **job})
    folder = lose(db.data, lists_steps=False) / "archive/op-2"
    edit_manifest(folder, hide)
    assert warnings(bring(db, folder)[0]) == ["hidden_command"]
    assert answer(db, "rollback", 2, "--yes", code=BLOCKED)["items"]["misfits"] == 3


# ---- numbers ----

@case("sqlite")
def a_manifest_with_the_commands_of_the_first_release_rolls_back(db):
    path = db.folder + "-first.db"
    definition = 'CREATE TABLE t (id int PRIMARY KEY, x DEFAULT \'a;b\');\nCREATE INDEX by_x ON t (x)'
    subprocess.run(["sqlite3", path, f"{definition}; INSERT INTO t (id) VALUES (1), (2), (3)"], check=True)
    whole = subprocess.check_output(["sqlite3", path, ".dump"])
    run_job(db, {"store": f"sqlite:{path}", "kind": "tenant.drop", "database": "main", "drop_when_empty": True,
                 "allow_scan": True})

    def write_as_text(manifest):
        [drop] = [step for step in manifest["commands"] if "drop_table" in step["command"]]
        drop.update(command='DROP TABLE "t"', rollback=definition)
    folder = lose(db.data) / "archive/op-1"
    edit_manifest(folder, write_as_text)
    bring(db, folder)
    assert roll_back(db, 1) == (3, 0)
    assert subprocess.check_output(["sqlite3", path, ".dump"]) == whole


@case("sqlite")
def taken_numbers_are_replaced_and_the_files_stay_as_they_are(db):
    whole = begin(db)
    purge(db, "id <= 100", CHILDREN)
    purge(db, "id > 500")
    backup = lose(db.data)
    purge(db, "id > 400")
    assert fields(bring(db, backup, "--dry-run"), "operation") == [(None,), (2,)]
    assert fields(bring(db, backup), "was_operation", "operation") == [(1, 3), (2, 2)]
    assert answer(db, "report", 3)["certificate"]["operation"] == 3
    assert sorted(files(f"{db.data}/archive/op-3").values()) == sorted(files(backup / "archive/op-1").values())
    assert (sorted(exported(db, 3)), exported(db, 2)) == (list(range(1, 101)), list(range(501, 601)))
    assert [row["operation"] for row in answer(db, "archive", "find", "--table", "users", "--key", 7)["found"]] == [3]
    purge(db, "id > 300")
    db.drover("health")

    assert fields(bring(db, lose(db.data)), "operation") == [(1,), (2,), (3,), (4,)]  # lost a second time
    assert [roll_back(db, op) for op in (1, 2, 3, 4)] == [(100, 0), (100, 0), (200, 0), (100, 0)]
    assert contents(db) == whole
    for op in "1234":
        db.drover("archive", "verify", op)
        db.drover("archive", "expire", op, "--yes")
    assert folders(db) == []


@case("sqlite")
def archives_stay_in_place_when_only_the_queue_is_lost(db):
    whole = begin(db)
    purge(db, "id <= 100", CHILDREN)
    purge(db, "id > 500")
    lose(db.data).rename(db.data)
    purge(db, "id > 400")
    assert fields(bring(db), "operation", "result") == [(1, "imported"), (2, "imported"), (3, "known")]
    assert folders(db) == ["op-1", "op-2", "op-3"]
    assert ([roll_back(db, op) for op in (1, 2, 3)], contents(db)) == ([(200, 0), (100, 0), (100, 0)], whole)


@case("sqlite")
def a_linked_folder_is_copied_so_that_expiry_spares_it(db):
    begin(db)
    purge(db, "id > 500")
    backup = lose(db.data)
    kept = files(backup)
    Path(db.data, "archive").mkdir(parents=True)
    Path(db.data, "archive/op-1").symlink_to(backup / "archive/op-1")
    assert fields(bring(db), "operation") == [(2,)]
    db.drover("archive", "expire", "2", "--yes")
    assert files(backup) == kept


@case("sqlite")
def a_known_operation_gets_its_lost_or_expired_archive_back(db):
    whole = begin(db)
    purge(db, "id > 500")
    backup = shutil.move(f"{db.data}/archive/op-1", db.folder + " any name")
    assert fields(bring(db, backup), "operation", "result") == [(1, "imported")]
    os.truncate(f"{db.data}/archive/op-1/step-1.dra", 500)
    assert bring(db, backup, code=REFUSED)[0]["error"]["code"] == "CONFLICT"
    db.drover("archive", "expire", "1", "--yes")
    assert fields(bring(db, backup), "operation", "result") == [(2, "imported")]
    assert (roll_back(db, 2), contents(db)) == ((100, 0), whole)


# ---- interruptions ----

@case("sqlite", "postgres", long=["mariadb", "mysql"])
def an_interrupted_purge_never_goes_on_and_all_of_it_comes_back(db):
    url = () if db.kind == "sqlite" else ("--url", db.url)
    kills = [(PLAIN, "erase.archived@4=kill"), (PLAIN, "archive.put.half@4=kill"), (PLAIN, "erase.after@4=kill"),
             (CHILDREN, "family.committed@3=kill"), (CHILDREN, "archive.put.synced@6=kill")]
    for i, (how, fault) in enumerate(kills):
        for lists_steps in BOTH if IS_LONG or db.kind == "sqlite" else [i % 2 == 0]:
            whole = begin(db)
            purge(db, "id <= 500", how, fault=fault, code=KILLED)
            left = contents(db)
            gone = sum(map(len, whole)) - sum(map(len, left))
            archive, = bring(db, lose(db.data, lists_steps))
            assert (archive["status"], days_left(archive)) == ("stopped", 30) and "unfinished" in warnings(archive)
            db.drover("run", "1", "--yes", code=REFUSED)
            db.drover("resume", "1", code=REFUSED)
            assert gone > 0 and contents(db) == left
            assert (roll_back(db, 1, *url), contents(db)) == ((gone, 0), whole), fault


@case("sqlite")
def a_rollback_that_was_half_done_or_done_runs_again(db):
    for how, fault, count in (PLAIN, "restore.after@3=kill", 500), (CHILDREN, "family.committed@3=kill", 1000):
        whole = begin(db)
        purge(db, "id <= 500", how)
        db.drover("rollback", "1", "--yes", fault=fault, code=KILLED)
        bring(db, lose(db.data))
        assert contents(db) != whole and (roll_back(db, 1), contents(db)) == ((count, 0), whole)

        db.sql("DELETE FROM orders WHERE id = 7;")
        assert fields(bring(db, lose(db.data)), "status") == [("rolled back",)]
        assert db.items()["undone"] == count
        assert (roll_back(db, 1), contents(db)) == ((count, 0), whole)


@case("sqlite")
def a_killed_or_failed_import_is_finished_by_the_next(db):
    whole = begin(db)
    purge(db, "id <= 100", CHILDREN)
    purge(db, "id > 500")
    backup = lose(db.data)
    for fault in "import.copied@2=kill", "import.copied@5=kill", "import.placed=kill", "import.before_commit@2=kill":
        shutil.rmtree(db.data, ignore_errors=True)
        db.drover("archive", "import", backup, fault=fault, code=KILLED)
        assert fields(bring(db, backup), "operation", "items") == [(1, 200), (2, 100)]
        assert folders(db) == ["op-1", "op-2"] and "certificate" in answer(db, "report", 1)
    for n in range(1, 200, 1 if IS_LONG else 9):
        shutil.rmtree(db.data)
        run_drover(db.data, "archive", "import", backup, code=None, variables={"DROVER_IO_FAIL": str(n)})
        assert fields(bring(db, backup), "operation", "items") == [(1, 200), (2, 100)], n
    assert (roll_back(db, 1), roll_back(db, 2), contents(db)) == ((200, 0), (100, 0), whole)


@case("sqlite")
def a_running_daemon_keeps_an_overdue_archive_and_rolls_it_back(db):
    whole = begin(db)
    purge(db, "id > 500")
    backup = lose(db.data)
    edit_manifest(backup / "archive/op-1", lambda manifest: manifest.update(expires_at="2020-01-31T00:00:00.000Z"))
    lock = Path(db.data, "owner.lock")
    with running(DROVER, "--data", db.data, "serve", "--listen", "127.0.0.1:0"):
        until(lambda: lock.exists() and lock.stat().st_size > 0)
        with open(Path(db.data, "import.lock"), "w", encoding="utf-8") as other_import:
            fcntl.flock(other_import, fcntl.LOCK_EX)
            db.drover("archive", "import", backup, code=BUSY)
        archive, = bring(db, backup)
        assert (warnings(archive), days_left(archive)) == (["was_expired"], 7)
        assert answer(db, "archive", "expire", "--due")["archives"] == 0
        assert (roll_back(db, 1), contents(db)) == ((100, 0), whole)


# ---- damage and bad input ----

def flip(path, offset):
    data = bytearray(path.read_bytes())
    data[offset] ^= 0xFF
    path.write_bytes(data)


@case("sqlite")
def damage_costs_only_what_it_hits(db):
    for lists_steps in BOTH:
        begin(db)
        for upto in 100, 200, 300, 400, 500, 590:
            purge(db, f"id <= {upto}")
        backup = lose(db.data, lists_steps)
        segment = {op: next(backup.glob(f"archive/op-{op}/step-*.dra")) for op in range(1, 7)}
        flip(segment[1].parent / "manifest.json", 300)
        (segment[2].parent / "manifest.json").unlink()
        flip(segment[3], -250)
        segment[4].unlink()
        flip(segment[5], 30)
        archives = bring(db, backup, code=DAMAGED)
        assert [archive["error"]["code"] for archive in archives[:2]] == ["CORRUPT"] * 2
        assert [len(exported(db, segment[op].parent)) for op in (1, 2)] == [100, 100]
        assert [warnings(archive) for archive in archives[2:]] == [["damaged"]] * 3 + [[]]
        assert [roll_back(db, op, code=BLOCKED) for op in (3, 4)] == [(50, 50), (0, 100)]
        if lists_steps:
            assert roll_back(db, 5) == (100, 0)
        else:  # only the header said what the frames belong to
            assert roll_back(db, 5, code=BLOCKED) == (0, 100)
        assert roll_back(db, 6) == (90, 0)
        assert len(db.rows("orders")) == 150 + 100 * lists_steps


@case("sqlite")
def the_segment_of_another_operation_is_not_taken(db):
    begin(db)
    purge(db, "id <= 100")
    first = lose(db.data)
    purge(db, "id <= 200")
    second = lose(db.data)
    shutil.copy(first / "archive/op-1/step-1.dra", second / "archive/op-1")
    shutil.copy(first / "archive/op-1/step-1.dra", second / "archive/op-1/step-9.dra")
    assert warnings(bring(db, second, code=DAMAGED)[0]) == ["damaged"]
    assert (roll_back(db, 1, code=BLOCKED), len(db.rows("orders"))) == ((0, 100), 400)


@case("sqlite")
def a_forged_manifest_is_refused_or_harmless(db):
    whole = begin(db)
    purge(db, "id > 500")
    folder = lose(db.data) / "archive/op-1"
    db.drover("archive", "import", db.folder + "-nowhere", code=NOT_FOUND)
    assert not os.path.exists(db.data)
    original = (folder / "manifest.json").read_bytes()
    real = json.loads(original)
    step, segment = real["ranges"][0], real["objects"][0]
    for forged in ({"uid": '"'}, {"uid": None}, {"format": 999}, {"created_at": 7}, {"job": None},
                   {"job": real["job"] | {"kind": "table.create"}}, {"job": real["job"] | {"irreversible": True}},
                   {"ranges": [step, step]}, {"ranges": [step | {"step": 2**62}]}, {"ranges": [step | {"kind": "x"}]},
                   {"ranges": [7]}, {"objects": [segment | {"frames": 2**60}]}, {"objects": [segment | {"step": 0}]}):
        edit_manifest(folder, lambda manifest, members=forged: manifest.update(members))
        assert fields(bring(db, folder, code=DAMAGED), "result") == [("failed",)], forged
        (folder / "manifest.json").write_bytes(original)
    assert answer(db, "status") == []

    edit_manifest(folder, lambda manifest: manifest.update(target="\ax", expires_at="9999-01-01T00:00:00.000Z",
                                                           objects=[segment | {"name": "../../queue.db"}]))
    folder = folder.rename(folder.with_name(f"op-{2**63 - 1}"))
    assert "\a" not in db.drover("archive", "import", folder)
    assert [(archive["operation"], days_left(archive)) for archive in bring(db, folder)] == [(1, 30)]
    assert (roll_back(db, 1), contents(db)) == ((100, 0), whole)


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
