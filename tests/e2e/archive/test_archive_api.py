#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""test_archive_api.py BUILD [NAME]: archives over HTTP.

The cases cover the role `rows`, the audit, and exports that fail or stall."""
import contextlib
import csv
import hashlib
import http.client
import io
import json
import re
import shutil
import socket
import sqlite3
import sys
import time

import paths  # noqa: F401
from client_lib import Checks, Folder, run_tests
import snapshot
from harness import PATIENCE_S, ask, wait_for

check = Checks()
ROLES = ["read", "operate", "admin", "rows", "operate+rows", "admin+rows"]
SECRET = "secret@example.test"
USERS = [(1, SECRET, None), (2, "", "=1+1"), (9007199254740993, "é\n\"", "big")]
USERS += [(n, f"u{n}", "x") for n in range(3, 31)]
BIG_ROWS = 3000
ROWS, EXPORT = "/operations/1/archive/rows", "/operations/1/archive/export"


def sql(folder, statement, rows=None, file="app.db"):
    with contextlib.closing(sqlite3.connect(folder.path / file, timeout=PATIENCE_S)) as db, db:
        return (db.execute(statement) if rows is None else db.executemany(statement, rows)).fetchall()


def purge(folder, table, where, *words):
    folder.json("sql", "purge", "--url", f"sqlite:{folder.path}/app.db", "--table", table, "--where", where, *words)


def purge_users(folder):
    """Operation 1 deletes USERS, and leaves many others."""
    sql(folder, "CREATE TABLE users (id INTEGER PRIMARY KEY, mail TEXT, note TEXT)")
    sql(folder, "INSERT INTO users VALUES (?, ?, ?)", USERS + [(-n, "stays", None) for n in range(1, 100)])
    purge(folder, "users", "id > 0")


def purge_big(folder):
    """Operation 1 has many frames, and its export is larger than what sockets can hold."""
    sql(folder, "CREATE TABLE big (id INTEGER PRIMARY KEY, body TEXT)")
    sql(folder, "INSERT INTO big VALUES (?, ?)",
        [(n, hashlib.sha512(str(n).encode()).hexdigest() * 32) for n in range(1, BIG_ROWS + 1)])
    purge(folder, "big", "id > 0", "--allow-all", "--batch-max", "200")


class Client:
    def __init__(self, port, role="admin+rows"):
        self.port, self.headers = port, {"Authorization": f"Bearer {role}=0123456789abcdef"}

    def as_role(self, role):
        return Client(self.port, role)

    def ask(self, path, body=None):
        status, text = ask(self.port, "GET" if body is None else "POST", path, body, self.headers)
        return status, json.loads(text) if text.startswith("{") and text.count("\n") == 1 else text

    def json(self, path, body=None):
        status, answer = self.ask(path, body)
        assert status in (200, 202), (path, body, answer)
        return answer

    def refusal(self, path, body=None):
        status, answer = self.ask(path, body)
        return status, answer.get("error", {}).get("code") if isinstance(answer, dict) else None

    def begin_export(self, body, path=EXPORT, **headers):
        """The response, of which nothing has been read but the headers."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)
        connection.request("POST", path, json.dumps(body),
                           {"Content-Type": "application/json", **self.headers, **headers})
        response = connection.getresponse()
        if connection.sock:
            connection.sock.close()  # the response keeps it open until it is closed itself
        return response

    def finish(self, operation):
        wait_for("the operation", lambda: self.json(f"/operations/{operation['id']}")["ended_at"])
        return self.json(f"/operations/{operation['id']}")


@contextlib.contextmanager
def serving(folder):
    lines = "".join(f"{role}:{role.replace('+', '-')}:{role}=0123456789abcdef\n" for role in ROLES)
    (folder.path / folder.write("tokens", lines)).chmod(0o600)
    config = folder.path / "data/drover.json"
    config.parent.mkdir(exist_ok=True)
    config.write_text(json.dumps(json.loads(config.read_text() if config.exists() else "{}")
                                 | {"named_stores_only": False}))
    with folder.daemon("--no-catalog", "--tokens", "tokens", "--log-level", "debug") as port:
        yield Client(port)


def audit(folder):
    return sql(folder, "SELECT op_id, by, what FROM audit WHERE by LIKE 'api:%' ORDER BY id", file="data/queue.db")


def revealing_requests(folder):
    """Each with the role that it needs beside rows."""
    store = f"sqlite:{folder.path}/app.db"
    restore = {"kind": "archive.restore", "operation": 1, "keys": [1]}
    job = {"kind": "sql.purge", "store": store, "table": "visits", "where": "id < 9"}
    return [("read", ROWS, {"keys": [1]}), ("read", EXPORT, {"filter": {"mail": SECRET}}),
            ("read", "/archives/find", {"table": "users", "keys": [1]}),
            ("operate", "/plans", {"job": job, "sample": 2}),
            ("operate", "/plans", {"job": {**restore, "into": "copy"}}),
            ("operate", "/plans", {"job": {**restore, "into": "copy"}, "keep": True}),
            ("operate", "/plans", {"job": {**job, "dest": f"sqlite:{folder.path}/n1.db"}, "keep": True}),
            ("operate", "/operations", {**restore, "store": f"sqlite:{folder.path}/n1.db", "into": "users"})]


def test_only_the_role_rows_reads_rows(folder):
    purge_users(folder)
    with serving(folder) as client:
        for needed, path, body in revealing_requests(folder):
            for role in ("read", "operate", "admin") + (("rows",) if needed == "operate" else ()):
                check.same(client.as_role(role).refusal(path, body), (403, "DENIED"), f"{role} at {path} {body}")
        check.same(audit(folder), [], "what is refused is not recorded as read")
        for needed, path, body in revealing_requests(folder):
            before = len(audit(folder))
            status, _ = client.as_role("rows" if needed == "read" else "operate+rows").ask(path, body)
            check.that(status in (200, 202) and len(audit(folder)) > before, f"allowed and in the audit: {path} {body}")
        check.same([(s["role"], s["rows"]) for s in (client.as_role(role).json("/session") for role in ROLES)],
                   [(role, rows) for rows in (False, True) for role in ROLES[:3]], "sessions")
        for planned in (2, 3):
            check.same(client.as_role("admin").refusal(f"/operations/{planned}/resume", {}), (403, "DENIED"),
                       "approving")
        check.same(client.finish(client.json("/operations/2/resume", {}))["status"], "done", "approved with the role")
        check.same(sql(folder, "SELECT * FROM copy"), USERS[:1], "the row is in the other table")
        in_place = {"kind": "archive.restore", "operation": 1, "keys": [2]}
        done = client.finish(client.as_role("operate").json("/operations", in_place))
        check.same((done["status"], sql(folder, "SELECT * FROM users WHERE id > 0")), ("done", USERS[1:2]),
                   "putting a row back where it was needs no more than operate")
    lines = audit(folder)
    check.that(any(line[:2] == (1, "api:rows") and "users" in line[2] for line in lines),
               "the audit names who and what")
    check.that(any(line[:2] == (1, "api:operate-rows") for line in lines),
               "a restore elsewhere is in the audit of its source")
    check.that(SECRET not in str(lines) + (folder.path / "serve.log").read_text(),
               "no value is in the audit or the log")


def test_a_daemon_without_tokens_must_be_told_to_serve_rows(folder):
    purge_users(folder)
    with folder.daemon("--no-catalog") as port:
        for _, path, body in revealing_requests(folder):
            status, answer = Client(port).ask(path, body)
            check.that(status == 403 and "--allow-rows" in answer["error"]["message"], f"refused: {path} {body}")
    config = folder.write("rows.json", {"allow_rows": True})
    for words in (["--allow-rows"], ["--config", config]):
        with folder.daemon("--no-catalog", *words) as port:
            check.same(Client(port).ask(ROWS, {})[0], 200, str(words))
    shutil.copy(folder.path / config, folder.path / "data/drover.json")
    with serving(folder) as client:
        check.same(client.as_role("admin").ask(ROWS, {})[0], 403, "the configuration gives tokens nothing")
    check.same(folder.run("serve", "--tokens", "tokens", "--allow-rows").returncode, 2, "nor does the option")
    for role in ("rows+read", "read+", "read+rows+rows", "readrows", "+rows"):
        folder.write("tokens", f"{role}:0123456789abcdef\n")
        done = folder.run("serve", "--no-catalog", "--listen", "127.0.0.1:0", "--tokens", "tokens")
        check.that(done.returncode != 0 and "tokens:1" in done.stderr, f"{role} is not a role")


def test_no_row_is_sent_when_the_audit_cannot_be_written(folder):
    purge_users(folder)
    with serving(folder) as client:
        sql(folder, "CREATE TRIGGER full BEFORE INSERT ON audit BEGIN SELECT raise(ABORT, 'no room'); END",
            file="data/queue.db")
        for _, path, body in revealing_requests(folder):
            status, answer = client.ask(path, body)
            check.that(status >= 400 and list(answer) == ["error"], f"{path} {body}: {status} {answer}")
        sql(folder, "DROP TRIGGER full", file="data/queue.db")
        check.same(client.ask(ROWS, {})[0], 200, "afterwards")


def test_rows_come_in_pages_and_by_key_or_filter(folder):
    purge_users(folder)
    sql(folder, "INSERT INTO users VALUES (1, 'again', NULL)")
    purge(folder, "users", "id = 1")
    purge(folder, "visits", "id < 5", "--irreversible")
    purge(folder, "visits", "id < 9")
    folder.json("archive", "expire", "4")
    with serving(folder) as client:
        archive = client.as_role("read").json("/operations/1/archive")
        tables = [(t["table"], t["rows"], t["key"], [c["name"] for c in t["columns"]]) for t in archive["tables"]]
        check.same((tables, archive["gaps"]), ([("users", len(USERS), ["id"], ["id", "mail", "note"])], []), "tables")
        pages = [client.json(ROWS, {"limit": 7, "cells": True})]
        while pages[-1]["next"]:
            pages.append(client.json(ROWS, {"limit": 7, "cells": True, "after": pages[-1]["next"]}))
        check.same([row["cells"] for page in pages for row in page["rows"]],
                   [[str(u[0]), *u[1:]] for u in sorted(USERS)], "pages")
        check.same(len(pages), 5, "their number")
        for body, ids in (({"keys": [2, "5", 77]}, [2, 5]), ({"keys": [USERS[2][0]]}, [USERS[2][0]]),
                          ({"keys": [-1]}, []),
                          ({"filter": {"note": None}}, [1]),
                          ({"match": [f"mail={SECRET}"]}, [1]), ({"match": ["id=2", "note==1+1"]}, [2]),
                          ({"table": "users", "filter": {"id": {"lt": 4}}, "keys": [3, 4]}, [3])):
            check.same([row["key"] for row in client.json(ROWS, body)["rows"]], [str(n) for n in ids], str(body))
        for body, name in (({"table": "nope"}, "nope"), ({"filter": {"nope": 1}}, "nope"),
                           ({"filter": {"id": "abc"}}, "abc"),
                           ({"keys": []}, "keys"), ({"keys": [None]}, "keys"), ({"key": 1}, "key"),
                           ({"match": []}, "match"), ({"match": [1]}, "match"), ({"match": ["id<3"]}, "id<3"),
                           ({"match": ["id=1", "id=2"]}, "twice"), ({"match": ["id=1"], "keys": [1]}, "match"),
                           ({"filter": "x"}, "filter")):
            for path in (ROWS, EXPORT):
                status, answer = client.ask(path, body)
                check.that(status == 400 and name in answer["error"]["message"], f"{path} {body}: {status} {answer}")
        for path, body in ((ROWS, {"limit": 0}), (ROWS, {"after": "x"}), (EXPORT, {"format": "xls"}),
                           ("/archives/find", {"table": "users"})):
            check.same(client.ask(path, body)[0], 400, str(body))
        for operation, refusal in ((3, (409, "REFUSED")), (4, (409, "REFUSED")), (9, (404, "NOT_FOUND"))):
            for path, body in (("", None), ("/rows", {}), ("/export", {})):
                check.same(client.refusal(f"/operations/{operation}/archive{path}", body), refusal,
                           f"operation {operation}{path}")
        before = len(audit(folder))
        found = client.json("/archives/find", {"table": "users", "keys": [1]})["found"]
        check.same([(row["operation"], row["row"]["mail"]) for row in found], [(2, "again"), (1, SECRET)], "found")
        check.same([line[0] for line in audit(folder)[before:]], [0, 2, 1],
                   "the audit has the search, and each operation")
        found = client.json("/archives/find", {"match": [f"mail={SECRET}"]})["found"]
        check.same([row["operation"] for row in found], [1], "found by COLUMN=VALUE")
        restore = {"kind": "archive.restore", "operation": 1}
        check.same(client.json("/plans", {"job": restore, "match": ["id=3"]})["estimated"], 1, "a restore takes it too")
        job = {"kind": "purge", "store": f"sqlite:{folder.path}/app.db", "collection": "users"}
        check.same(client.ask("/plans", {"job": job, "match": ["id=3"]})[0], 400, "a purge does not")


def test_an_export_is_that_of_the_command_line(folder):
    purge_users(folder)
    sql(folder, 'CREATE TABLE "a""; b/é X: y" (id INTEGER PRIMARY KEY)')
    sql(folder, 'INSERT INTO "a""; b/é X: y" SELECT id FROM visits')
    purge(folder, 'a"; b/é X: y', "id < 3")
    with serving(folder) as client:
        plain = [(name, [], {}) for name in ("jsonl", "csv", "parquet", "sql")]
        for name, words, more in plain + [("csv", ["--exact"], {"exact": True})]:
            out = folder.path / f"{name}{len(words)}"
            done = folder.run("archive", "export", "1", "--format", name, "--output", str(out), *words)
            assert done.returncode == 0, done.stderr
            with client.begin_export({"format": name, **more}) as response:
                check.same(response.read(), (out / f"users.{name}").read_bytes(), f"{name} {words}")
                check.same((response.headers.get_filename(), response.headers["Cache-Control"]),
                           (f"users.{name}", "no-store"), "headers")
        with client.begin_export({"format": "csv", "keys": [77]}) as response:
            check.same(list(csv.reader(io.StringIO(response.read().decode("utf-8-sig")))), [["id", "mail", "note"]],
                       "no match")
        with client.begin_export({}, "/operations/2/archive/export") as response:
            disposition = response.headers["Content-Disposition"]
            check.that(re.fullmatch(r'attachment; filename="[\w.%~-]+"', disposition, re.A), disposition)
        with socket.create_connection(("127.0.0.1", client.port), PATIENCE_S) as old:
            old.sendall(f"POST {EXPORT} HTTP/1.0\r\nAuthorization: {client.headers['Authorization']}\r\n"
                        "Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}".encode())
            check.same(old.makefile().readline().split()[1], "400", "HTTP/1.0 cannot tell a cut file")


def test_stalled_clients_hold_only_their_own_places(folder):
    purge_big(folder)
    with serving(folder) as client:
        stalled = [client.begin_export({}) for _ in range(4)]
        check.same([response.status for response in stalled], [200] * 4, "four exports")
        check.same(client.refusal(EXPORT, {"keys": [1]}), (503, "BUSY"), "the fifth")
        check.same(len(client.json(ROWS, {"limit": 2})["rows"]), 2, "other requests are answered")
        stalled.pop().close()
        wait_for("the place of a client that is gone", lambda: client.ask(EXPORT, {"keys": [1]})[0] == 200)
        check.same(stalled.pop().read().count(b"\n"), BIG_ROWS, "a client that goes on gets everything")
        begin = time.monotonic()
    check.that(time.monotonic() - begin < 25, "the daemon ends before its clients time out")
    for response in stalled:
        check.that(is_cut(response), "an export that the shutdown ended is not complete")


def is_cut(response):
    with response:
        try:
            response.read()
        except (http.client.IncompleteRead, ConnectionResetError):
            return True
    return False


def test_damage_never_looks_like_a_complete_file(folder):
    purge_big(folder)
    segment = max((folder.path / "data/archive/op-1").glob("*.dra"), key=lambda path: path.stat().st_size)
    data = bytearray(segment.read_bytes())
    data[len(data) * 4 // 5] ^= 0xff
    segment.write_bytes(data)
    with serving(folder) as client:
        for name, headers in (("jsonl", {}), ("csv", {"Connection": "close"}), ("parquet", {})):
            with client.begin_export({"format": name}, **headers) as response:
                check.that(response.status == 500 or is_cut(response), f"{name} fails")
        check.same(client.refusal(EXPORT, {"filter": {"body": "none"}}), (500, "CORRUPT"),
                   "a small export has a message")
        with client.begin_export({"allow_damage": True}) as response:
            check.that(BIG_ROWS - 200 <= response.read().count(b"\n") < BIG_ROWS, "only the damaged frame is left out")
        check.same([gap["code"] for gap in client.json(ROWS, {"filter": {"body": "none"}})["gaps"]], ["damaged"],
                   "gaps")


def test_format_1_says_what_is_missing(folder):
    (folder.path / "old").mkdir()
    snapshot.unpack("0.2.0/sqlite-rows-finished", folder.path / "old", [])
    (folder.path / "old/drover-data").rename(folder.path / "data")
    (folder.path / "data/drover.json").write_text('{"tend": {"enabled": false}}')
    with serving(folder) as client:
        archive = client.json("/operations/1/archive")
        check.that("no_types" in [gap["code"] for gap in archive["gaps"]], "the gaps")
        with client.begin_export({"table": archive["tables"][0]["table"]}) as response:
            check.that("no_types" in response.headers["Drover-Gaps"], "the header")
            check.same(response.read().count(b"\n"), archive["tables"][0]["rows"], "the rows")


def test_commands_with_a_server_never_read_the_local_folder(folder):
    purge_users(folder)
    elsewhere = Folder(folder.program, folder.path / "elsewhere")
    purge(elsewhere, "visits", "id < 5")
    with serving(folder) as client:
        server = ["--server", f"http://127.0.0.1:{client.port}", "--yes"]
        for words in (["show", "1"], ["export", "1"], ["find", "--key", "1"], ["import"]):
            done = elsewhere.run("archive", *words, *server)
            check.same((done.returncode, done.stdout), (5, ""), f"archive {words} needs a token, and is not run here")
        done = elsewhere.run("restore", "1", "--key", "2", *server, env={"DROVER_TOKEN": "operate=0123456789abcdef"})
        check.same((done.returncode, sql(folder, "SELECT * FROM users WHERE id > 0")), (0, USERS[1:2]),
                   "restored at the daemon")
    check.same(sql(elsewhere, "SELECT min(id) FROM visits"), [(5,)], "and not here")


def test_a_sample_shows_selected_rows_and_changes_nothing(folder):
    job = {"kind": "sql.purge", "store": f"sqlite:{folder.path}/app.db", "table": "visits",
           "where": "id between 41 and 50"}
    with serving(folder) as client:
        plan = client.json("/plans", {"job": job, "sample": 3})
        check.same([row["row"] for row in plan["sample"]["rows"]], [{"id": n} for n in (41, 42, 43)], "the sample")
        for more in ({"sample": 0}, {"sample": 1001}, {"sample": 1, "keep": True}):
            check.same(client.ask("/plans", {"job": job, **more})[0], 400, str(more))
        check.same((client.json("/operations")["operations"], sql(folder, "SELECT count(*) FROM visits")),
                   ([], [(100,)]), "no change")


def test_archives_are_imported_from_the_repository_or_a_path(folder):
    purge_users(folder)
    for file in (folder.path / "data").glob("queue.db*"):
        file.unlink()
    other = Folder(folder.program, folder.path / "other")
    purge(other, "visits", "id < 5")
    path = str(other.path / "data")
    with serving(folder) as client:
        admin = client.as_role("admin")
        check.same(client.as_role("operate+rows").ask("/archives/import", {})[0], 403, "an import needs admin")
        check.same(admin.ask("/archives/import", {"path": path})[0], 403, "a path also needs rows")
        for wrong in ("other/data", "", str(folder.path / "none")):
            check.same(client.ask("/archives/import", {"path": wrong})[0], 400, repr(wrong))
        admin.json("/archives/import", {"dry_run": True})
        check.same(client.json("/operations")["operations"], [], "a dry run stores nothing")
        for who, body, count in ((admin, {}, len(USERS)), (client, {"path": path}, 4)):
            operation = who.json("/archives/import", body)["archives"][0]["operation"]
            check.same(len(client.json(f"/operations/{operation}/archive/rows", {})["rows"]), count,
                       f"imported with {body}")


if __name__ == "__main__":
    sys.exit(run_tests(globals()))
