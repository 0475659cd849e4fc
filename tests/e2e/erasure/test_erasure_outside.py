#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An erasure reaches commands, webhooks and people outside the stores, and only when it may."""
import http.server
import json
import sys
import threading

import paths  # noqa: F401
from erasure_shop import ANN, Shop, later, open_site
from harness import BLOCKED, INPUT, KILLED, REFUSED, UNHEALTHY, ask, ask_json, case, run_cases, serving, until
from secrecy import MARK

SQL = f"""
    CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, payer TEXT);
    CREATE TABLE notes (id INTEGER PRIMARY KEY, user_id INT);
    INSERT INTO users VALUES (1, '{ANN.replace("'", "''")}', '$(exit 1) {MARK}'), (2, 'bob@x', NULL),
        (3, 'family@x', 'both'), (4, 'family@x', 'both');
    INSERT INTO notes VALUES (1, 1);"""
OF_ANN = {"email": [ANN], "customer": [f"$(exit 1) {MARK}"]}


class Outside(Shop):
    """The place "list" names the party "mail", by default a command that records its input."""

    def __init__(self, site, party=None, has_key=False, is_valid=True, **place):
        super().__init__(site, has_key, SQL, find=None)
        self.calls = self.vault.folder / "calls"
        self.calls.touch()
        self.write_map({
            "users": {"store": self.db.url, "find": [{"email": "email"}, {"id": "id"}]},
            "notes": {"store": self.db.url, "find": {"user_id": "users.id"}},
            "list": {"outside": "mail", "send": {"email": "email", "customer": "users.payer"}, **place}},
            ["email", "id"], is_valid)
        config = self.vault.data / "drover.json"
        party = party or {"command": ["sh", "-c", '(cat; echo) >>"$0"', str(self.calls)]}
        config.write_text(json.dumps(json.loads(config.read_text()) | {"outside": {"mail": party}, "allow_rows": True}))

    def subject(self, verb, *words, **more):
        return self.json("subject", verb, "--map", self.map, *words, "--yes", **more)

    def finalize(self, op="--due", **more):
        return self.json("subject", "finalize", op, "--yes", **more)

    def told(self):
        return [json.loads(line)["identifiers"] for line in self.calls.read_text().splitlines()]

    def verdict(self, op=1):
        verdict = self.json("status", op)["verdict"]
        return verdict["verified"], verdict["outside"][0]["confirmed_by"]

    def tasks(self, *op, **more):
        return self.json("subject", "tasks", *op, **more)["tasks"]

    def waiting(self, *op, **more):
        return self.json("subject", "tasks", *op, **more)["waiting_tasks"]


@case("sqlite")
def a_command_is_told_at_the_end_and_again_after_a_kill(site):
    shop = Outside(site, has_key=True)
    for verb in "find", "export":
        assert shop.subject(verb, "id=1")["outside"][0]["values"] == 2
    shop.subject("erase", "id=1")
    shop.finalize()
    assert (shop.told(), shop.verdict()) == ([], (False, None))
    shop.finalize(fault="outside.called=kill", code=KILLED, **later(31))
    shop.json("rollback", 1, "--yes", code=REFUSED)
    assert shop.states() == ["done"] and not shop.vault.leaks()
    shop.finalize(**later(31))
    assert (shop.told(), shop.verdict(), shop.states()) == ([OF_ANN] * 2, (True, "mail"), ["final"])
    assert len(set(shop.calls.read_text().splitlines())) == 1
    assert not list(shop.vault.data.glob("archive/*")) and not shop.vault.leaks()
    shop.db.sql("DROP TABLE users; DROP TABLE notes;" + SQL)
    shop.finalize(shop.replay("--since", "2020-01-01")["id"])
    assert len(shop.told()) == 2


@case("sqlite")
def a_daemon_repeats_a_webhook_after_a_lost_reply_and_errors(site):
    replies, keys = [None, 500, 302, 200], []

    class Party(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            keys.append((self.headers["Idempotency-Key"], self.headers["Authorization"]))
            if status := replies.pop(0):
                self.wfile.write(b"HTTP/1.0 %d x\r\nLocation: /\r\n\r\n%s" % (status, body))

    server = http.server.HTTPServer(("127.0.0.1", 0), Party)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    shop = Outside(site, {"webhook": f"http://127.0.0.1:{server.server_port}/",
                          "headers": {"Authorization": {"file": "token", "prefix": "Bearer "}}})
    (shop.vault.data / "token").write_text("abc\n")
    shop.erase("--irreversible")
    for health in 0, 0, UNHEALTHY:
        shop.finalize(code=REFUSED)
        shop.json("health", code=health)
        assert not shop.vault.leaks()
    alerts = shop.json("alerts", "check", code=UNHEALTHY)
    assert [one["alert"] for one in alerts if one["firing"]] == ["overdue_erasures"]
    shop.purge("users", "id = 2")
    assert len(keys) == 3, "an automatic attempt waits"
    with serving("--data", shop.vault.data, variables=later(1)) as daemon:
        until(lambda: ask_json(daemon.port, "/erasures/1")["state"] == "final")
    assert shop.verdict() == (True, "mail") and keys == [(keys[0][0], "Bearer abc")] * 4 and keys[0][0]


@case("sqlite")
def a_task_outlives_the_archives_until_a_person_confirms_it(site):
    shop = Outside(site, {"task": "Shred the file."})
    shop.erase()
    shop.json("subject", "confirm", 1, "list", code=REFUSED)
    shop.finalize(1)
    health = shop.json("health")
    assert not health["warnings"], health["warnings"]
    shop.json("archive", "expire", 1, "--yes", code=REFUSED)
    assert shop.json("health", code=UNHEALTHY, **later(8))["checks"]["overdue_erasures"]["count"] == 1
    shop.json("archive", "expire", "--due", **later(100))
    shop.json("cleanup", **later(100))
    assert [path.name for path in shop.vault.data.glob("archive/*")] == ["op-1"]
    assert "identifiers" not in shop.tasks()[0] and shop.tasks(1)[0]["identifiers"] == OF_ANN
    with serving("--data", shop.vault.data) as daemon:
        assert ask_json(daemon.port, "/erasures/1/tasks", {})["tasks"] == shop.tasks(1)
        assert MARK not in ask(daemon.port, "GET", "/erasures")[1]
        for _ in 1, 2:
            assert ask_json(daemon.port, "/erasures/1/confirm", {"place": "list"})["state"] == "final"
        shop.json("subject", "confirm", 1, "list")
    assert shop.verdict()[0] and not shop.tasks() and not shop.vault.leaks()


def announced(shop, *words):
    return {warning["code"] for warning in shop.json(*words, "--dry-run")["warnings"]}


@case("sqlite")
def nobody_is_told_about_a_person_who_is_back(site):
    shop = Outside(site)
    first, repeated = shop.erase(), shop.erase()
    effects = {"revokes_erasure", "outside_parties", "changes_certificate"}
    assert announced(shop, "rollback", first) == effects
    shop.json("rollback", first, "--yes")
    restored, lost = shop.erase(who="bob@x"), shop.erase(who="eve@x")
    assert announced(shop, "restore", restored + 1) >= effects
    assert announced(shop, "restore", restored + 1, "--into", "copy") & effects == {"changes_certificate"}
    shop.json("restore", restored + 1, "--yes")
    (shop.vault.data / f"certificates/op-{lost}.json").unlink()
    shop.finalize(**later(31))
    assert not shop.told() and [task["operation"] for task in shop.tasks()] == [lost, restored, repeated]


@case("sqlite")
def nobody_is_told_about_a_held_person_who_was_erased_and_restored(site):
    shop = Outside(site)
    shop.json("legal-hold", "add", "case", "id=1", "--map", shop.map, "--note", "x")
    op = shop.erase()
    shop.json("legal-hold", "release", "case")
    shop.json("restore", shop.replay("--finish", op)["id"] + 2, "--yes")
    shop.finalize(**later(31))
    assert not shop.told() and [task["operation"] for task in shop.tasks()] == [op]


@case("sqlite")
def a_program_is_found_beside_the_configuration(site):
    shop = Outside(site, {"command": ["./tell"]}, early=True)
    (shop.vault.data / "tell").symlink_to("/bin/true")
    shown = shop.vault.run("subject", "erase", "--map", shop.map, "id=1", "--yes").stderr
    assert shop.verdict() == (True, "mail") and "confirmed " in shown and "pending" not in shown, shown


@case("sqlite")
def nobody_is_told_about_an_id_or_address_that_is_in_use_again(site):
    for value, newcomer in ("id", "2, 'new@x'"), ("users.id", "2, 'new@x'"), ("email", "9, 'bob@x'"):
        shop = Outside(site, send={"x": value})
        shop.erase(who="bob@x")
        shop.db.sql(f"INSERT INTO users VALUES ({newcomer}, 'new')")
        shop.finalize(code=REFUSED, **later(31))
        assert not shop.told() and shop.tasks(1), value
        shop.db.sql("DELETE FROM users WHERE payer = 'new'")
        shop.finalize(**later(31))
        assert len(shop.told()) == 1, value


@case("sqlite")
def an_early_party_waits_for_held_items(site):
    shop = Outside(site, early=True)
    shop.json("legal-hold", "add", "case", "--url", shop.db.url, "--table", "notes", "--where", "id = 1", "--note", "x")
    for op in shop.erase(), shop.erase():
        shop.finalize(op, code=REFUSED)
    shop.finalize()
    assert not shop.told() and not shop.tasks() and len(shop.waiting()) == 2
    shop.json("legal-hold", "release", "case")
    shop.replay("--finish", 1)
    shop.finalize()
    assert OF_ANN in shop.told() and "final" not in shop.states()


@case("sqlite")
def a_hold_on_a_person_counts_without_held_items(site):
    shop = Outside(site, early=True)
    the_map = json.loads(shop.map.read_text())
    the_map["places"]["users"] |= {"action": "keep", "reason": "law"}
    shop.map.write_text(json.dumps(the_map))
    shop.json("legal-hold", "add", "case", "id=2", "--map", shop.map, "--note", "x")
    shop.finalize(shop.erase(who="bob@x"), code=REFUSED)
    op = shop.erase()
    assert shop.told() == [OF_ANN]
    assert "warning: list " in shop.vault.run("rollback", op, "--yes").stderr


@case("sqlite")
def a_task_that_waits_for_a_hold_is_still_listed(site):
    for is_early, days in (True, 0), (False, 31):
        shop = Outside(site, {"task": "Shred the file."}, early=is_early)
        op = shop.erase()
        shop.json("legal-hold", "add", "case-19", "--url", shop.db.url, "--table", "users", "--where", "id < 3",
                  "--note", "x")
        assert len(shop.waiting()) == is_early
        then = later(days)
        shop.finalize(**then)
        [task] = shop.waiting(**then)
        assert "case-19" in task["waits_because"] and not shop.tasks(**then)
        assert shop.waiting(op, **then) == [task] and "identifiers" not in task
        for command in "tasks", "list":
            assert "case-19" in shop.vault.run("subject", command, **then).stdout
        warnings = {one["type"]: one["details"] for one in shop.json("health", **then)["warnings"]}
        assert warnings["waiting_tasks"] == [task] and "unverified_erasures" not in warnings
        with serving("--data", shop.vault.data, variables=then) as daemon:
            assert ask_json(daemon.port, f"/erasures/{op}/tasks", {}) == {"tasks": [], "waiting_tasks": [task]}
            assert ask_json(daemon.port, f"/erasures/{op}")["waiting_tasks"] == [task]
        shop.json("legal-hold", "release", "case-19")
        shop.finalize(**then)
        assert len(shop.tasks(**then)) == 1 and not shop.waiting(**then)


@case("sqlite")
def only_a_hold_on_the_same_person_delays_an_early_task(site):
    shop = Outside(site, {"task": "Shred the file."}, early=True)
    the_map = json.loads(shop.map.read_text())
    the_map["places"]["users"] |= {"action": "mask", "mask": {"payer": None, "email": None}}
    shop.save_map(the_map)
    op = shop.erase("--require-verified")
    shop.json("legal-hold", "add", "of-bob", "id=2", "--map", shop.map, "--note", "x")
    assert shop.tasks(op)[0]["identifiers"] == OF_ANN and not shop.waiting()
    shop.json("legal-hold", "add", "of-ann", "id=1", "--map", shop.map, "--note", "x")
    assert not shop.tasks(op) and "of-ann" in shop.waiting()[0]["waits_because"]
    shop.finalize(op, code=REFUSED)
    shop.json("legal-hold", "release", "of-ann")
    shop.finalize(op)


@case("sqlite")
def only_the_values_of_erased_people_are_sent(site):
    shop = Outside(site, early=True)
    assert "about_undo" in json.dumps(shop.subject("erase", "id=1", "--dry-run"))
    shop.subject("erase", "email=family@x", "email=bob@x", code=BLOCKED)
    assert shop.verdict(shop.subject("erase", "id=3")["id"]) == (False, None), shop.told()
    shop.purge("users", "id = 1")
    shop.erase()
    assert shop.told() == [{"email": ["bob@x"], "customer": []}, OF_ANN], shop.told()


@case("sqlite")
def a_further_address_is_sent_or_the_plan_warns(site):
    shop = Outside(site, early=True, send={"email": "email"})
    shop.db.sql("""CREATE TABLE user_emails (id INTEGER PRIMARY KEY, user_id INT REFERENCES users, email TEXT);
        INSERT INTO user_emails VALUES (1, 2, 'bob@work');""")
    assert "items_stay" in json.dumps(shop.subject("erase", "email=bob@x", "--dry-run"))
    the_map = json.loads(shop.map.read_text())
    the_map["places"]["users"]["find"].append({"id": "user_emails.user_id"})
    the_map["places"]["user_emails"] = {"store": shop.db.url, "find": [{"email": "email"}, {"user_id": "users.id"}]}
    shop.map.write_text(json.dumps(the_map))
    assert "items_stay" not in json.dumps(shop.subject("erase", "email=bob@x", "--dry-run"))
    shop.subject("erase", "email=bob@x")
    assert shop.told() == [{"email": ["bob@x", "bob@work"]}]


@case("sqlite")
def a_map_cannot_define_a_party(site):
    for place in ({"outside": "true"}, {"outside": {"command": ["true"]}}, {"command": ["true"]}, {"send": {}},
                  {"send": {"x": "phone"}}, {"send": {"x": "users.nothing"}}):
        Outside(site, is_valid=False, **place).subject("erase", "id=1", code=INPUT)


sys.exit(run_cases(open_site))
