# SPDX-License-Identifier: Apache-2.0
"""Tests of test_remote_commands.py: a role gets what src/management/access/rules.txt says. Every address is a port
of the test."""
import contextlib
import json
import pathlib
import re
import socket
import sqlite3
import urllib.parse

from client_lib import reserve_port
from harness import ask, same, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[3]
ROLES = ("read", "read+holds", "read+rows", "operate", "operate+rows", "admin", "admin+rows+holds")
TOUCHES = """nothing rows client local keys job store map receiver variable login address trust file log
             statement""".split()


def read_marks():
    marks = {}
    files = ROOT / "src/management/access/rules.txt", *ROOT.glob("src/adapters/*/description/parameters.txt")
    for line in "".join(file.read_text() for file in files).splitlines():
        if line.startswith("["):
            scopes = line[1:-1].split(",")
        elif line and line[0] != "#":
            touches, role, *names = line.split(" ")
            assert touches in TOUCHES and role in ("-", "operate", "admin", "rows"), line
            for scope in scopes:
                marks[scope] = dict.fromkeys(names, (touches, role)) | marks.get(scope, {})
    return marks


MARKS = read_marks()


def has(role, needed):
    return needed in ("-", "none", "read", *role.split("+")) or (needed == "operate" and role.startswith("admin"))


def token_of(role):
    return f"{role.replace('+', '-')}-0123456789abcdef"


class Caller:
    def __init__(self, folder, port):
        self.folder, self.port = folder, port

    def ask(self, role, path, body=None, method="POST"):
        return ask(self.port, method, path, body, {"api-key": token_of(role)})

    def denies(self, *request):
        status, text = self.ask(*request)
        return status == 403 and "role" in text

    def denies_hold(self, url):
        hold = ["legal-hold", "add", "h", "--note", "x", "--table", "none", "--url", url]
        answers = {self.denies("read+holds", "/legal-holds",
                               {"name": "h", "reason": "x", "table": "none", "store": url}),
                   self.denies("read+holds", "/commands", {"arguments": hold})}
        assert len(answers) == 1, url
        return answers.pop()

    def denies_job(self, job, role="operate"):
        """All ways of sending a job must agree. Only a refused one is submitted."""
        denies = self.denies(role, "/plans", {"job": job})
        done = self.folder.run("plan", self.folder.write("job.json", job), "--server", f"http://127.0.0.1:{self.port}",
                               "--json", env={"DROVER_TOKEN": token_of(role)})
        assert denies == ('"DENIED"' in done.stderr), done
        assert not denies or self.denies(role, "/operations", job), job
        return denies

    def open_access(self):
        return [f["details"] for f in json.loads(self.ask("read", "/health", None, "GET")[1])["warnings"]
                if f["type"] == "open_access"]


@contextlib.contextmanager
def daemon(folder, stores=(), env=(), **config):
    config = {"stores": {"shop": f"sqlite:{folder.path}/app.db", **dict(stores)}, "named_stores_only": False, **config}
    folder.write("data/drover.json", config)
    folder.write("tokens", "".join(f"{role}:t{n}:{token_of(role)}\n" for n, role in enumerate(ROLES)))
    (folder.path / "tokens").chmod(0o600)
    folder.env = {name: value for name, value in folder.env.items()
                  if not name.startswith(("PG", "MYSQL", "QDRANT", "AWS"))}
    folder.env |= {"HOME": str(folder.path), **dict(env)}
    with folder.daemon("--no-catalog", "--tokens", "tokens") as port:
        wait_for("the daemon", lambda: ask(port, "GET", "/readyz")[0] == 200)
        yield Caller(folder, port)


def purge(url, **more):
    return {"kind": "sql.purge", "store": url, "table": "visits", "where": "id = 1"} | more


def every_option(folder, local):
    completion = folder.run("completion", "bash").stdout
    commands = re.findall(r"' ([a-z0-9 -]+) -'\) REPLY='(.+)'", completion)
    walked = 0
    with daemon(folder) as caller:
        for name, options in commands:
            if name in local or "--idempotency-key" in options \
                    or name.startswith(("collection", "subject replay")):
                continue  # local, a job, or sent to a route
            usage = re.search(rf"usage: drover {name}([^\n]*)", folder.run("help", *name.split()).stdout)[1]
            words = name.split() + ["9"] * len(re.sub(r"\[.*?\]", "", usage).split())
            words += ["--dry-run"] * (name == "cleanup")
            roles = [role for role in ROLES if not caller.denies(role, "/commands", {"arguments": words})]
            for option in set(options.split()) - set(words):
                marks = MARKS["command"] | MARKS.get(name, {})
                touches, needed = marks.get(option[2:], (None, None))
                assert touches, f"mark {option} of {name} in rules.txt"
                assert f"' {name} {option}') REPLY='@files'" not in completion or touches != "nothing", (name, option)
                value = ["{}" if option == "--filter" else "7"] * (f"' {name} {option}')" in completion)
                for role in roles:
                    denies = caller.denies(role, "/commands", {"arguments": [*words, option, *value]})
                    assert denies != has(role, needed), (name, option, role)
                    walked += 1
        for kind in json.loads(caller.ask("read", "/kinds", None, "GET")[1])["kinds"]:
            for option in kind["command"]["options"] if kind["command"] else ():
                marks = MARKS["job"] | MARKS.get(kind["name"], {}) if option["key"] else MARKS["form"]
                if option["key"] and option["key"].split(".")[0] not in marks:
                    continue  # its row marks it, which tests/management/test_job_keys.c checks
                touches, _ = marks[(option["key"] or option["name"]).split(".")[0]]
                assert option["placeholder"] not in ("FILE", "DIR") or touches in ("client", "file", "log"), option
                assert option["cli_only"] or touches != "client", option
        form = {"kind": "s3.purge", "options": {"url": "shop", "prefixes-from": "tokens"}}
        assert "unknown key" in caller.ask("operate", "/plans", form)[1]
    assert walked > 200 and not (folder.path / "7").exists(), walked


def every_route(folder):
    api = json.loads((ROOT / "docs/openapi.json").read_text())

    def keys(schema):
        if "$ref" in schema:
            return keys(api["components"][schema["$ref"].split("/")[2]][schema["$ref"].split("/")[3]])
        if "content" in schema:
            return keys(schema["content"]["application/json"]["schema"])
        return [*schema.get("properties", ()), *(key for one in schema.get("oneOf", ()) for key in keys(one))]

    with daemon(folder) as caller:
        for path, method, route in ((re.sub("{.*?}", "9", path), method.upper(), route) for path in api["paths"]
                                    for method, route in api["paths"][path].items() if "x-role" in route):
            if path.startswith("/internal"):
                continue
            for role in ROLES:
                if not has(role, route["x-role"]):
                    assert caller.ask(role, path, None, method)[0] == 403, (path, role)
                elif "requestBody" in route \
                        and not re.match("/(collections|cluster|tables|services|operations$)", path):
                    assert caller.ask(role, path, {"new": 1})[0] in (400, 404), path
                    for key in keys(route["requestBody"]):
                        _, needed = MARKS[route["operationId"]][key]
                        if route["operationId"] == "findErasures" and not has(role, "rows"):
                            needed = "operate"
                        assert caller.denies(role, path, {key: None}) != has(role, needed), (path, key, role)


# A route, the command that does the same, and perhaps the route's body.
PAIRS = """
    listStores|stores
    listOperations|status
    getHistory|status --since 7d
    listAudit|audit
    getOperation|status 9
    watchOperations|watch 9
    listSteps|steps 9
    explainOperation|explain 9
    pauseOperation|pause 9
    resumeOperation|resume 9
    stopOperation|stop 9
    rollbackOperation|rollback 9
    rollbackOperation|rollback 9 --dry-run|{"dry_run": true}
    rollbackOperation|rollback 9 --url shop|{"url": "shop"}
    rollbackOperation|rollback 9 --rename-table a=b|{"options": {"rename_table": ["a=b"]}}
    tuneOperation|tune 9 --rate 5|{"rate": 5}
    tuneOperation|tune 9 --max-items 5|{"max_items": 5}
    tuneOperation|tune 9 --throttle-query x|{"throttle_query": "x"}
    listRollbacks|rollbacks
    listRollbacksOfOperation|rollbacks 9
    getCertificate|report 9
    getErasureCertificate|report 9
    listItemsNotRestored|archive conflicts 9
    getArchive|archive list 9
    listArchivedRows|archive show 9
    exportArchive|archive export 9
    findArchivedRows|archive find --key 1
    importArchives|archive import --dry-run|{"dry_run": true}
    importArchives|archive import none --dry-run|{"dry_run": true, "path": "none"}
    retryQuarantinedSteps|quarantine retry 9
    retryQuarantinedSteps|quarantine retry 9 --outcome x|{"outcome": "x"}
    submitOperation|submit job.json
    planJob|plan job.json
    planJob|plan job.json --sample 1|{"sample": 1}
    listLegalHolds|legal-hold list
    addLegalHold|legal-hold add h
    releaseLegalHold|legal-hold release h
    listPolicies|policy list
    listPolicyRuns|policy runs
    getPolicyReport|policy report
    runPolicy|policy run p
    pausePolicy|policy pause p
    resumePolicy|policy resume p
    approvePolicy|policy approve p
    rejectPolicy|policy reject p
    submitErasure|subject erase email=a
    listErasures|subject list
    getErasure|subject tasks
    findErasures|subject list email=a|{"person": {"email": "a"}}
    listErasureTasks|subject tasks 9
    confirmErasureTask|subject confirm 9 p
    settleErasure|subject settle 9 --note n
    listDaemons|daemons
    getHealth|health
    recover|health --recover
    cleanUp|cleanup --queue|{"what": ["queue"]}
    cleanUp|cleanup --queue --dry-run|{"what": ["queue"], "dry_run": true}
    testAlerts|alerts test
    getAlerts|alerts check"""
WITHOUT_COMMAND = """listKinds listTablesOfStore getPlan getQuestion getMap runCommand listPolicyDays getSession isAlive
    isAliveToo isReady getMetrics"""


def every_pair(folder):
    """The commands of the catalog and of 3scale are left out, because they call their routes or send jobs."""
    paths = json.loads((ROOT / "docs/openapi.json").read_text())["paths"]
    routes = {route["operationId"]: (re.sub("{.*?}", "9", path), method.upper(), "requestBody" in route)
              for path in paths for method, route in paths[path].items()
              if "x-role" in route and not re.match("/(collections|aliases|cluster|tables|services|internal|$)", path)}
    pairs = [(*line.strip().split("|"), "{}")[:3] for line in PAIRS.strip().splitlines()]
    different = []
    with daemon(folder) as caller:
        for name, command, body in pairs:
            path, method, has_body = routes[name]
            job = {"job": {}} if name.startswith(("submit", "plan")) else {}
            different += [(command, role) for role in ROLES
                          if caller.denies(role, path, body if has_body else None, method)
                          != caller.denies(role, "/commands", {"arguments": command.split(), **job})]
    assert not different, different
    same({name for name, *_ in pairs} | set(WITHOUT_COMMAND.split()), set(routes))


def every_job_key(folder):
    kinds = json.loads(folder.run("schema", "job").stdout)["allOf"]
    for kind in kinds:
        marks = MARKS["job"] | MARKS.get(kind["if"]["properties"]["kind"]["const"], {})
        for key, schema in kind["then"]["properties"].items():
            if key not in marks:  # its row marks it, which tests/management/test_job_keys.c checks
                continue
            assert marks[key][0] != "keys" or set(schema.get("properties", ())) <= set(MARKS[f"job.{key}"]), key
    nowhere = f"127.0.0.1:{reserve_port()}"
    sql, mongodb = f"postgres://a@{nowhere}/d", f"mongodb://a@{nowhere}/"
    bad, own = "?password_env=SHOP", f"sqlite:{folder.path}/data/queue.db"
    table = {"kind": "table.create", "table": "t", "columns": "id int PRIMARY KEY", "shards": 1, "rf": 1}
    change = {"kind": "table.exec", "table": "t", "do": "ALTER TABLE {shard} ADD a int",
              "undo": "ALTER TABLE {shard} DROP a"}
    stats = {"kind": "redis.purge-stats", "store": f"redis://{nowhere}", "services": ["1"]}
    refused = {
        "store": purge(own), "dest": purge("shop", dest="sqlite:data/new.db"),
        "replicas": purge(sql, replicas=[sql + bad]),
        "url": {"kind": "table.distribute", "table": "t", "url": sql, "nodes": ["far"], "shards": 1},
        "nodes": table | {"nodes": [{"url": sql + bad, "name": "a"}]},
        "fronts": table | {"nodes": ["far"], "fronts": [sql]},
        "status_store": {"kind": "mongodb.drop", "store": mongodb, "database": "d", "status_database": "s",
                         "status_store": mongodb + bad},
        "map": {"kind": "subject.erase", "people": {"id": "1"}, "map": {
            "version": 3, "identities": ["id"],
            "places": {"p": {"store": sql + bad, "table": "t", "find": {"id": "id"}}}}},
        "log_deleted": stats | {"log_deleted": folder.write("password.txt", "invented")},
        "storage": {"kind": "qdrant.promote", "collection": "c", "storage": ["data"]},
        "do": change | {"do": "ATTACH 'n1.db' AS {shard}"}, "undo": change | {"undo": "VACUUM INTO '{shard}'"},
    }
    by_rows = {"dest", "replicas", "status_store", "log_deleted", "storage"}
    assert set(refused) - by_rows == {key for key, (touches, _) in MARKS["job"].items()
                                      if touches not in ("nothing", "keys")}
    (folder.path / "link").symlink_to("data")
    far = {"far": {"url": f"postgres://a@127.0.0.1:{reserve_port()}/d", "password_env": "SHOP"}}
    harmless = purge("sqlite:app.db"), purge(sql), change, stats | {"log_deleted": "deleted.log"}, \
        stats | {"log_deleted": "new.txt"}, change | {"do": "TRUNCATE {shard}", "undo": "SELECT ';' FROM {shard}"}
    with daemon(folder, far, {"SHOP": "invented"}) as caller:
        for key, job in refused.items():
            assert caller.denies_job(job, "operate+rows"), (key, caller.ask("operate+rows", "/plans", {"job": job}))
        for url in "sqlite:link/queue.db", "jdbc:sqlite:data/queue.db", "sqlite:///data/queue.db":
            assert caller.denies_job(purge(url)), url
        assert caller.denies_job({"kind": "table.rebalance", "table": "t", "add": [sql]})
        assert caller.denies("operate", "/plans",
                             {"kind": "sql.purge", "options": {"url": own, "table": "t", "where": "a"}})
        assert not any(map(caller.denies_job, harmless)) and not caller.denies_job(refused["log_deleted"], "admin")
        assert caller.open_access()
    with daemon(folder, named_stores_only=True) as caller:
        assert all(map(caller.denies_job, harmless)) and caller.denies_hold(sql) and not caller.open_access()
        assert caller.ask("operate", "/plans", {"job": purge("shop")})[0] == 200


def every_url_parameter(folder):
    sql = (ROOT / "src/sql/db/sqldb_url.c").read_text()
    assert set(" ".join(re.findall(r'\{" ([a-z ]+) ", [MP]', sql)).split()) <= set(MARKS["postgres"])
    redis = re.findall(r'\] = \{"(\w+)"', (ROOT / "src/adapters/redis/url.c").read_text())
    assert {name.replace("_", "") for name in redis} == set(MARKS["redis"])
    home, other = (f"127.0.0.1:{reserve_port()}" for _ in range(2))
    engines = {"postgres": "postgres", "mysql": "mysql", "redis": "redis", "mongodb": "mongodb", "qdrant": "http",
               "opensearch": "opensearch", "elasticsearch": "elasticsearch"}
    stores = {name: {"url": f"{scheme}://a@{home}/0", "password_env": "SHOP"} for name, scheme in engines.items()}
    with daemon(folder, stores, dict.fromkeys(("SHOP", "FREE", "AWS_SECRET_ACCESS_KEY"), "invented")) as caller:
        def denies(url):  # a hold without a name ends before it connects
            return caller.denies("read+holds", "/legal-holds", {"store": url})

        for engine, scheme in engines.items():
            here, there = (f"{scheme}://a@{address}/0?" for address in (home, other))
            inner = urllib.parse.quote(there + "password_env=SHOP", safe="")
            for name, (touches, role) in (MARKS[engine] | {"new": ("", "admin")}).items():
                value = {"variable": "SHOP", "store": inner}.get(touches, 1)
                given = name if "=" in name else f"{name}={value}"
                assert denies(there + given) == (role == "admin" or touches in ("variable", "store")), (engine, name)
                assert denies(f"{here}password_env=SHOP&{given}") \
                    == (role == "admin" or touches in ("address", "store")), name
                assert touches != "store" or denies(f"{there}drover.store={engine}&{given}"), name
            assert caller.denies_hold(there + "Password%5Fenv=SHOP")
            assert denies(here + "password_env=AWS_SECRET_ACCESS_KEY")
            assert not denies(there + "password_env=FREE")
            status, text = caller.ask("read+holds", "/legal-holds", {
                "name": "h", "reason": "x", "table": "none", "store": there + "password_env=%FF&password_env=SHOP"})
            assert status == 400 and "UTF-8" in text, (engine, status, text)
        assert denies(f"redis://{home}?db=@{other}?password_env=SHOP")
        assert not denies(f"jdbc:mysql://{other}/d?cachePrepStmts=1")
        with socket.create_server(("127.0.0.1", 0)) as server:
            hold = {"name": "h", "reason": "x",
                    "store": f"redis://?drover.store=redis&w=@127.0.0.1:{server.getsockname()[1]}"}
            assert home in caller.ask("read+holds", "/legal-holds", hold)[1]


def header_variables(folder):
    nowhere = f"127.0.0.1:{reserve_port()}"
    hook = {name: {"webhook": f"http://{nowhere}", "headers": {"Key": {"env": name}}} for name in "ABC"}
    pagerduty = {"webhook_from": {"env": "E"}, "format": "pagerduty", "routing_key": {"env": "F"},
                 "headers": hook["A"]["headers"]}
    with daemon(folder, env=dict.fromkeys("ABCDEF", "invented"), alerts=pagerduty, notify=hook["B"],
                outside={"crm": hook["C"]}) as caller:
        same({name for name in "ABCDEF" if caller.denies_hold(f"postgres://a@{nowhere}/d?password_env={name}")},
             set("ABCEF"))


def default_passwords(folder):
    home, other = (f"127.0.0.1:{reserve_port()}" for _ in range(2))
    forms = {"PGPASSWORD": "postgres://a@%s/d", "MYSQL_PWD": "mysql://a@%s/d", "QDRANT_API_KEY": "http://%s"}
    folder.write(".pgpass", "*:*:*:a:invented\n")
    with daemon(folder, {"a": forms["PGPASSWORD"] % home}) as caller:
        assert caller.denies_hold(forms["PGPASSWORD"] % other)
        assert caller.denies_hold(f"postgres://a:b@{other}/d?password=")
        assert not caller.denies_hold(f"postgres://a:b@{other}/d")
    with daemon(folder, env=dict.fromkeys(forms, "invented")) as caller:
        assert all(name in str(caller.open_access()) and not caller.denies_hold(url % other)
                   for name, url in forms.items())
        folder.write("data/policies.yaml", {"stores": {name: url % home for name, url in forms.items()}})
        assert all(caller.denies_hold(url % other) and not caller.denies_hold(url % home) for url in forms.values())


def errors_quote_no_rows(folder):
    job = purge("shop", where="json_extract('{}', 'v' || (id + 76542)) = 1", allow_scan=True)
    with daemon(folder) as caller:
        assert "v76543" in folder.run("plan", folder.write("job.json", job)).stderr
        status, text = caller.ask("operate", "/plans", {"job": job})
        assert status == 400 and "v76543" not in text, text
        for path, body in (("/plans", {"job": job}), ("/operations", job),
                           ("/commands", {"arguments": ["plan", "job.json"], "job": job})):
            for role in "operate+rows", "operate", "admin":
                assert ("v76543" in caller.ask(role, path, body)[1]) == has(role, "rows"), (path, role)
        assert "v76543" not in (folder.path / "serve.log").read_text()


def failure_of(caller, job):
    """Runs a job until a step fails. Returns what `read` can see of it, and the log."""
    status, text = caller.ask("operate+rows", "/operations", job)
    assert status == 202, text
    route = f"/operations/{json.loads(text)['id']}"
    wait_for("a failure", lambda: json.loads(caller.ask("read", route, None, "GET")[1])["status"] in (
        "blocked", "failed", "rolled back", "done"))
    return "".join(caller.ask("read", route + more, None, "GET")[1] for more in ("", "/steps", "/audit")) \
        + (caller.folder.path / "serve.log").read_text()


def errors_quote_no_keys(folder):
    with contextlib.closing(sqlite3.connect(folder.path / "app.db")) as db:
        db.executescript("""CREATE TABLE people (mail text PRIMARY KEY, name text);
                            CREATE TABLE history (mail text PRIMARY KEY CHECK (mail = 'a'), name text);
                            INSERT INTO people VALUES ('a', 'a'), ('zoe@example.org', 'z')""")
    with daemon(folder) as caller:
        seen = failure_of(caller, purge("shop", table="people", where="mail > 'a'", dest="shop", dest_table="history"))
        assert "withheld" in seen and "zoe@" not in seen, seen


def a_rejected_update_shows_its_row_only_with_rows(folder):
    with contextlib.closing(sqlite3.connect(folder.path / "app.db")) as db:
        db.executescript("""CREATE TABLE people (mail text PRIMARY KEY, age int CONSTRAINT is_alive CHECK (age < 150));
                            INSERT INTO people VALUES ('a', 1), ('zoe@example.org', 99)""")
    job = purge("shop", table="people", where="mail > 'a'") | {"kind": "sql.update", "set": ["age = age * 2"]}
    with daemon(folder) as caller:
        text = caller.ask("operate+rows", "/plans", {"job": job})[1]
        assert "zoe@" in text and "is_alive" in text and "withheld" not in text, text
        assert "zoe@" not in caller.ask("operate", "/plans", {"job": job})[1]


def a_trigger_that_rejects_an_update_is_quoted_only_with_rows(folder):
    with contextlib.closing(sqlite3.connect(folder.path / "app.db")) as db:
        db.executescript("""CREATE TABLE people (mail text PRIMARY KEY, age int);
                            INSERT INTO people VALUES ('a', 1), ('zoe@example.org', 99);
                            CREATE TRIGGER ages BEFORE UPDATE ON people WHEN new.age > 150
                            BEGIN SELECT RAISE(ABORT, 'too old'); END""")
    job = purge("shop", table="people", where="mail > 'a'") | {"kind": "sql.update", "set": ["age = age * 2"],
                                                               "allow_triggers": True}
    with daemon(folder) as caller:
        text = caller.ask("operate+rows", "/plans", {"job": job})[1]
        assert "zoe@" in text and "too old" in text and "withheld" not in text, text
        text = caller.ask("operate", "/plans", {"job": job})[1]
        assert "zoe@" not in text and "too old" not in text, text


def a_statement_brings_no_second_one(folder):
    """The daemon checks only the first word."""
    folder.json("table", "create", "t", "--columns", "id INTEGER PRIMARY KEY", "--shards", "1", "--rf", "1",
                "--node", "sqlite:n1.db")
    done = folder.run("table", "exec", "t", "--do", "SELECT 1 FROM {shard}; ATTACH 'copy.db' AS c",
                      "--undo", "SELECT 1 FROM {shard}", "--accept", "lost-values:t", "--yes")
    assert "another statement" in done.stdout + done.stderr and not (folder.path / "copy.db").exists(), done
