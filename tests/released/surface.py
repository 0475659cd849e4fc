# SPDX-License-Identifier: Apache-2.0
"""Tries every line of the last release's lists in surface/ on a build.

The indented words below a line are the shape of the release's answer (shape.py). A line that starts with "~" gets
its answer while a daemon works on the operation. One with "!" failed in the release, by a fault that has been fixed
since. Recording rewrites the shapes and the COMMAND_LISTS. breaks.py says which lines no longer hold.
"""
import ast
import contextlib
import functools
import json
import re
import shlex
import signal
import socket
import ssl
import string
import subprocess
import textwrap
import threading
import time

import breaks
import cases
import grpc_calls
import http_stores
import operations
import shape
import shared
import sql_database
import stores
from ports import reserve_port, reserve_ports
from program import HERE, LIMIT_S, fails, request, same, wait_for
from snapshot import DAY_MS

NAMES = {cases.LAST: ("surface-commands", "surface-daemon", "surface-answers", "mongodb-surface", "postgres-surface",
                      "qdrant-surface", "s3-surface", "opensearch-surface")}
FOLDER = HERE / cases.LAST / "surface"
SCHEMA_LISTS = {"job": ["jobs.txt"], "map": ["jobs.txt"], "config": ["config.txt"],
                "policies": ["policies.txt", "jobs.txt"]}
SERVERS = ("MONGODB", "POSTGRES", "QDRANT", "S3", "SEARCH")
TOKENS = {role: f"{role}-0123456789abcdef" for role in ("read", "operate", "admin", "peer", "rows", "holds")}
SAMPLES = {"N": "2", "S": "2", "R": "0.5", "STEP": "2", "OP": "2", "UID": "2", "PORT": "8125", "AGE": "2h",
           "DURATION": "2s", "T": "2019-12-16", "Z": "UTC", "WINDOW": "Mon-Fri 08:00-18:00", "LEVEL": "warn",
           "JSON": "{}", "EXTJSON": "{}", "FILE": "drover-data/drover.json", "URL": "sqlite:app.db", "DAYS": "2w",
           "MS": "2s", "SIZE": "4MB", "DATE": "2019-12-16", "NAME=MASK": "note=null", "TENANT=AGE": "acme=1y",
           "QUERY": "{}", "TIME": "2h"}
WRITING = threading.Lock()  # Several cases record into one list.
COMMAND_LISTS = {"commands.txt": """\
# A command and all its options, from the release's help. The line without a command has the options of every command.
# Words in capitals stand for the sample values in surface.py.
""", "other_names.txt": """\
# As commands.txt, with one line for each further name of an option. "A => B" is a further name of the command B.
"""}


# --- one line; each function returns the answer whose shape counts ---

def try_command(drover, line):
    """With --help the options are parsed and the command is not run."""
    line, _, shown = line.partition(" => ")
    words = []
    for word in line.split():
        name, _, value = word.partition("=")
        words += [name, SAMPLES.get(value, value.split("|")[0])] if value else [name]
    text = drover.run(*words, *([] if "--help" in words else ["--help"]))
    assert f"drover {shown or line.partition('--')[0].strip()}" in text, "the help is about another command"


def try_job(drover, line):
    code, job = line.split(" ", 1)
    return drover.run("plan", drover.write("job.json", job), "--json", code=int(code))


def try_config(drover, line):
    code, config = line.split(" ", 1)
    drover.run("status", "--config", drover.write("config.json", config), code=int(code))


def try_policies(drover, line):
    code, policies = line.split(" ", 1)
    return drover.run("policy", "check", drover.write("checked.json", policies), "--json", code=int(code))


def write_file(drover, line):
    name, text = line.split(" ", 1)
    drover.write(name, text.replace("\\n", "\n"))


def try_exit(drover, line):
    if line.startswith("file "):
        return write_file(drover, line.removeprefix("file "))
    if line.startswith("sqlite "):
        _, file, statement = line.split(" ", 2)
        return stores.load_sqlite(drover.folder / file, f"{statement};")
    line, _, mentioned = line.partition(" => ")
    first, _, second = line.partition(" & ")
    code, *words = shlex.split(first, comments=True)
    env = dict(word.split("=", 1) for word in words if re.match("[A-Z_0-9]+=", word))
    words = words[len(env):]
    if not second:
        return drover.run(*words, code=int(code), mentions=mentioned, **env)
    with drover.background(*words, **env) as process:
        log = drover.folder / "drover.log"
        wait_for("the start", lambda: process.poll() is not None or (
            mentioned in log.read_text() if mentioned else drover.is_holding(words[1])))
        if second == "interrupt":
            process.send_signal(signal.SIGINT)
        else:
            drover.run(*second.split())
        same("exit code", process.wait(LIMIT_S), int(code))
        assert mentioned in log.read_text(), f"the log does not mention {mentioned}"
    return None


def member_of(value, keys):
    for key in keys:
        assert isinstance(value, list) or key in (value or ()), f"the answer lacks {key}"
        value = value[int(key) if key.isdigit() else key]
    return value


def try_route(drover, lists, port, line):
    if line.startswith("file "):
        return try_exit(drover, line)
    if line.startswith("set "):
        _, name, *keys = line.split()
        lists.values[name] = member_of(json.loads(lists.answer), keys)
        return None
    if line.startswith("until "):
        _, path, wanted = line.split(" ", 2)
        wait_for(line, lambda: wanted in json.dumps(json.loads(request(port, "GET", path, None, TOKENS["read"])[1])))
        return None
    expected, role, method, path, *body = line.split(" ", 4)
    status, text = request(port, method, path, json.loads(body[0]) if body else None, TOKENS.get(role))
    same(text[:300], status, int(expected))
    return text


def try_grpc(port, line):
    expected, call, message = line.split(" ", 2)
    outcome, reply = grpc_calls.send(port, call, ast.literal_eval(message), TOKENS["admin"])
    same(reply, outcome, expected)


# --- the lists ---

def read_list(name):
    """Pairs of a line and its shape."""
    found = re.findall(r"(?m)^(\S.*)\n((?: .*\n)*)", (FOLDER / name).read_text())
    return [(line, words.split()) for line, words in found]


class Lists:
    """The lines that one case runs. A line with $NAME for one of SERVERS belongs to the case with that server."""

    def __init__(self, values, is_recording):
        self.breaks = breaks.read(FOLDER)
        self.values, self.is_recording, self.failures = values, is_recording, []
        self.answer = ""  # to the line before

    def fill(self, text):
        return string.Template(text).safe_substitute(self.values)

    def is_mine(self, line):
        return not line.startswith("#") and all(
            (f"${server}" in line) == (server in self.values) for server in SERVERS)

    def answer_to(self, line, try_line, target):
        """Returns the answer's shape."""
        self.answer = try_line(target, self.fill(line.lstrip("~! "))) or ""
        return shape.of(self.answer)

    def check_line(self, name, line, recorded, try_line, target):
        """A line with a break must break as that says, and in no other way."""
        def lost_by(text):
            return shape.lost(recorded, self.answer_to(text, try_line, target), line.startswith("~"))
        mine = [entry for entry in self.breaks if entry.concerns(name, line)]
        refusals = [entry for entry in mine if not entry.fields and not entry.edit]
        text = line
        for edit in (entry.edit for entry in mine if entry.edit):
            text = text.replace(*edit)
        for entry in refusals:
            assert fails(AssertionError, self.answer_to, text, try_line, target), f"it survives: {entry.changelog}"
            if not entry.replace:
                return
            text = text.replace(*entry.replace)
        lost = set(lost_by(text))
        listed = {word for entry in mine for word in entry.lost_of(recorded)}
        assert lost <= listed, f"the answer has lost {' '.join(sorted(lost - listed))}"
        assert listed <= lost, f"despite breaks.toml, the answer has {' '.join(sorted(listed - lost))}"

    def run(self, name, try_line, target):
        shapes = {}
        for number, (line, recorded) in enumerate(read_list(name)):
            if not self.is_mine(line):
                continue
            try:
                if self.is_recording:
                    shapes[number] = self.answer_to(line, try_line, target)
                else:
                    self.check_line(name, line, recorded, try_line, target)
            except AssertionError as error:
                if not (self.is_recording and line.startswith("!")):
                    self.failures.append(f"{name}: {line[:100]}: {error}")
        if any(shapes.values()):
            with WRITING:
                self.write(name, shapes)

    def write(self, name, shapes):
        text = ""
        for number, (line, recorded) in enumerate(read_list(name)):
            words = shape.shortest(shapes[number]) if number in shapes else recorded
            rows = textwrap.wrap(" ".join(words), 116, break_long_words=False, break_on_hyphens=False)
            text += f"{line}\n" + "".join(f"    {row}\n" for row in rows)
        (FOLDER / name).write_text(text)


def list_commands(drover):
    """The lines of commands.txt and of other_names.txt."""
    def word(option, name):
        return f"--{name}={option['placeholder']}" if option["placeholder"] else f"--{name}"
    listed = drover.json("help")
    shown, others = [], []
    for command in {"names": [""], "options": listed["options"]}, *listed["commands"]:
        name, *other_names = command["names"]
        options = command["options"]
        shown.append(" ".join([name, *(word(option, option["names"][0]) for option in options)]))
        others += [f"{other} => {name}" for other in other_names]
        others += [f"{name} {word(option, other)}" for option in options for other in option["names"][1:]]
    return shown, others


def write_commands(drover):
    for (name, head), lines in zip(COMMAND_LISTS.items(), list_commands(drover)):
        (FOLDER / name).write_text(head + "".join(f"{line.strip()}\n" for line in lines))


def unanswered_commands():
    """Every command takes --json, so each needs a line that succeeds with it, and one more if it has a dry run."""
    lines = [line for name in ("answers.txt", "daemon_answers.txt") for line, _ in read_list(name) if "--json" in line]
    for line, _ in read_list("commands.txt"):
        command = line.partition("--")[0].strip()
        if command and not line.startswith("#"):
            found = {"--dry-run" in answer for answer in lines if re.match(rf"([~!] )?0 {command} ", answer)}
            if not found >= {False, "--dry-run" in line}:
                yield f"the answers lack drover {command} --json, or its dry run"


def keys_of(schema):
    if isinstance(schema, dict):
        yield from schema.get("properties", ())
    for member in schema.values() if isinstance(schema, dict) else schema if isinstance(schema, list) else ():
        yield from keys_of(member)


def unused_keys(drover):
    """Every key in the release's JSON Schemas needs a line."""
    for schema, names in SCHEMA_LISTS.items():
        text = "".join((FOLDER / name).read_text() for name in names)
        if keys := sorted({key for key in keys_of(drover.json("schema", schema)) if f'"{key}":' not in text}):
            yield f"{names[0]} lacks the keys {' '.join(keys)}"


# --- the cases ---

def prepare(drover, lists):
    """Makes the files and the three operations that the lists refer to."""
    plain, sharded, nodes = (kind(None) for kind in (stores.Sqlite, stores.ShardedSqlite, stores.SqliteNodes))
    for store in (plain, sharded, nodes):
        store.seed(drover.folder)
    stores.load_sqlite(drover.folder / "shop.db", stores.SHOP)
    drover.write("garbage", "neither JSON nor a database\n" * 40)
    for name, job in (("none", cases.ROWS | {"table": "users", "where": "id = 0"}), ("family", cases.FAMILY),
                      ("lost", cases.ROWS | {"table": "lost", "where": "id = 1"})):
        drover.write(f"{name}.json", json.dumps(job | {"store": "sqlite:shop.db"}))
    drover.write("move.json", json.dumps(cases.ADD | {"add": [{"name": "n3", "url": "sqlite:n3.db"}]}))
    drover.run("run", operations.write_job(drover, nodes, cases.RF1), "--yes")
    drover.run("purge", "--url", sharded.url, "--database", "acme", "--collection", "orders",
               "--filter", '{"k": {"lt": 3}}', "--yes")
    drover.run("submit", operations.write_job(drover, plain, cases.DROP | {"hold_days": 7}), "--yes")
    drover.write("drover-data/drover.json", json.dumps({
        "protect": ["billing*"], "threads": 2, "log_level": "info", "defaults": {"rate": 1000}, "alerts": {},
        "named_stores_only": False, "maintenance": {},
        "redis_stats": {"store": lists.values["REDIS"], "allow_scan": True}}))
    drover.write("tokens", "".join(f"{role}:{TOKENS[role]}\n" for role in ("read", "operate", "admin")))
    stores.load_sqlite(drover.folder / "people.db", stores.SHOP + "ALTER TABLE users ADD email TEXT DEFAULT 'a@b';")
    http_stores.QdrantFolders(None).seed(drover.folder)
    lists.run("files.txt", write_file, drover)
    return drover


def damage_archives(drover):
    for segment in drover.folder.rglob("*.dra"):
        segment.write_bytes(segment.read_bytes()[::-1])


def run_commands(drover, store, lists):
    if lists.is_recording:
        write_commands(drover)
        lists.failures += unused_keys(drover)
    prepare(drover, lists)
    for name in COMMAND_LISTS:
        lists.run(name, try_command, drover)
    lists.run("jobs.txt", try_job, drover)
    lists.run("config.txt", try_config, drover)
    lists.run("policies.txt", try_policies, drover)
    damage_archives(drover)
    lists.run("exits.txt", try_exit, drover)


def run_answers(drover, store, lists):
    lists.run("answers.txt", try_exit, prepare(drover, lists))
    lists.failures += unanswered_commands()


@contextlib.contextmanager
def tls_daemon(drover, port):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "tls.key",
                    "-out", "tls.crt"], cwd=drover.folder, check=True, capture_output=True)
    with drover.background("serve", "--data", "tls", "--listen", f"127.0.0.1:{port}", "--tls-cert", "tls.crt",
                           "--tls-key", "tls.key", "--allow-anonymous"):
        context = ssl.create_default_context(cafile=drover.folder / "tls.crt")
        wait_for("the daemon", lambda: request(port, "GET", "/readyz", tls=context)[0] == 200)
        yield


def run_daemon(drover, store, lists):
    prepare(drover, lists)
    http, raft, grpc, https = reserve_ports(4)
    lists.values |= {"SERVER": f"http://127.0.0.1:{http}", "TLS_SERVER": f"https://127.0.0.1:{https}"}
    drover.write("admin", TOKENS["admin"])
    with drover.serve(http, "--tokens", "tokens", "--peer-token-file", drover.write("peer", TOKENS["peer"]),
                      "--raft-listen", f"127.0.0.1:{raft}", "--bootstrap", "--grpc-listen", f"127.0.0.1:{grpc}"):
        lists.run("routes.txt", functools.partial(try_route, drover, lists), http)
        lists.run("grpc.txt", try_grpc, grpc)
        lists.run("daemon_answers.txt", try_exit, drover)
        with tls_daemon(drover, https):
            lists.run("environment.txt", try_exit, drover)


def run_mongodb(drover, store, lists):
    drover.write("uri", store.url)
    config = drover.write("drop.json", lists.fill((FOLDER / "mongodb_config.json").read_text()))
    drover.run("mongodb", "drop", "--config", config, ROUTER=store.url)
    lists.run("jobs.txt", try_job, drover)
    lists.run("answers.txt", try_exit, drover)


def run_postgres(drover, store, lists):
    store.query((sql_database.HERE / "tokenserver_schema.postgres.sql").read_text())
    store.query("CREATE TABLE plain(id BIGINT PRIMARY KEY)")
    lists.values["POSTGRES_ADMIN"] = store.url.replace("//drover:", "//postgres:").removesuffix("/drover")
    lists.run("answers.txt", try_exit, drover)
    lists.run("environment.txt", try_exit, drover)


def run_qdrant(drover, store, lists):
    lists.run("jobs.txt", try_job, drover)
    lists.run("answers.txt", try_exit, drover)
    store.server.api_key = "qdrant-key"
    try:
        lists.run("environment.txt", try_exit, drover)
    finally:
        store.server.api_key = None


def run_opensearch(drover, store, lists):
    lists.values["SEARCH_ADDRESS"] = store.url.partition("//")[2]
    lists.run("jobs.txt", try_job, drover)
    lists.run("answers.txt", try_exit, drover)


def run_s3(drover, store, lists):
    """Also shared state, which needs a bucket."""
    stores.Sqlite(None).seed(drover.folder)
    lists.values |= store.env | {"STATE": f"{shared.servers.state().url}?schema={drover.folder.name[:20]}"}
    lists.run("environment.txt", try_exit, drover)
    drover.env |= store.env
    lists.run("config.txt", try_config, drover)
    lists.run("jobs.txt", try_job, drover)
    lists.run("answers.txt", try_exit, drover)


PARTS = {"surface-commands": ("REDIS", run_commands), "surface-answers": ("REDIS", run_answers),
         "surface-daemon": ("REDIS", run_daemon), "mongodb-surface": ("MONGODB", run_mongodb),
         "postgres-surface": ("POSTGRES", run_postgres), "qdrant-surface": ("QDRANT", run_qdrant),
         "s3-surface": ("S3", run_s3), "opensearch-surface": ("SEARCH", run_opensearch)}


def check(new_drover, store, name, is_recording=False):
    server, run = PARTS[name.split("/")[1]]
    drover = new_drover()
    store.prepare(drover.folder)
    store.seed(drover.folder)
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        ports = {"REFUSED": refusing.getsockname()[1], "FREE": reserve_port(), "FREE_TOO": reserve_port()}
        values = {key: f"127.0.0.1:{port}" for key, port in ports.items()} | {"FOLDER": drover.folder}
        lists = Lists(values | {server: store.url, "TOMORROW_MS": int(time.time() * 1000) + DAY_MS}, is_recording)
        run(drover, store, lists)
    assert not lists.failures, "\n".join(lists.failures)


def check_breaks(new_drover, store, name):
    problems = [problem for entry in breaks.read(FOLDER) for problem in entry.problems(read_list)]
    assert not problems, "\n".join(problems)


def record(new_drover, store, name):
    check(new_drover, store, name, is_recording=True)
