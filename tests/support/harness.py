# SPDX-License-Identifier: Apache-2.0
"""What all tests in Python share: choosing, running and counting cases, running drover, waiting, and HTTP.

A suite's arguments are [BUILD] [--long] [NAME...]. A case runs if its name matches one of the NAMEs, which are regular
expressions. A suite ends with `sys.exit(finish())`; run_each() and run_cases() return that exit code."""
import collections
import concurrent.futures
import contextlib
import functools
import http.client
import json
import multiprocessing
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import zlib

from ports import reserve_port
from sql_database import why_missing

SUPPORT = pathlib.Path(__file__).resolve().parent
IS_LONG = "--long" in sys.argv
IS_ON_NEWER = "SQL_SERVER_MARIADB" in os.environ  # see on_newer.sh
IS_ON_NEWEST = "SQL_SERVER_MYSQL" in os.environ  # see on_newest.sh
BUILD, *NAMES = [word for word in sys.argv[1:] if word != "--long"] or ["build/test"]
BUILD = os.path.abspath(BUILD)
DROVER = os.path.join(BUILD, "drover")
PATIENCE_S, COMMAND_SECONDS_MAX = 180, 300

# drover's exit codes, and what Python reports after SIGKILL.
DONE, USAGE, REFUSED, INPUT, STORE, DAMAGED, EARLY, BLOCKED, ROLLED_BACK, NOT_FOUND = 0, 2, 3, 4, 5, 7, 8, 9, 10, 11
FULL, UNHEALTHY, INTERRUPTED, KILLED = 12, 13, 130, -9

# Kinds of SQL database: "sqlite", and those of sql_server.sh.
INNODB = ("mariadb", "mysql")
SERVERS = (*INNODB, "postgres")
ALL = ("sqlite", *SERVERS)
POOLS = ("pgbouncer-session", "pgbouncer-transaction")
KINDS_AT_ONCE = 3

# What a table's first router needs, on either engine.
ROUTER_LIMITS = ("snapshots", "locks", "time-zones", "own-writes", "system-columns", "filters", "ranges", "order-limit",
                 "join-writes", "partial-rollbacks", "views-and-copies", "settings")
ROUTER_ACCEPTED = tuple(word for name in ROUTER_LIMITS for word in ("--accept", name))

cases = {}  # of each kind
outcomes = collections.Counter()
outcomes_lock = threading.Lock()


class Failed(AssertionError):
    pass


class WaitedInVain(Failed):
    pass


class Skipped(Exception):
    """The case cannot run on this machine. The text says why."""


def must(is_true, what):
    if not is_true:
        raise Failed(what)


def same(found, expected, what="values differ"):
    if isinstance(found, set) and isinstance(expected, set) and found != expected:
        raise Failed(f"{what}: missing {expected - found}, unexpected {found - expected}")
    if found != expected:
        raise Failed(f"{what}: found {found!r:.900}\nexpected {expected!r:.900}")


def returns(answer):
    """What `archive find --json` says of each key: "back", "failed", and so on, or None."""
    return {hit["key"]: hit["returned"] and hit["returned"]["state"] for hit in answer["found"]}


def add_outcomes(**numbers):
    with outcomes_lock:
        outcomes.update(numbers)


def skip(what, why, count=1):
    add_outcomes(skipped=count)
    print(f"SKIP {what}: {why}", flush=True)


def truth(what, is_true, more=""):
    """Counts one check. Unlike must(), a failure does not end the case."""
    add_outcomes(passed=int(bool(is_true)), failed=int(not is_true))
    if not is_true:
        print(f"FAIL {what} {more}", flush=True)
    return bool(is_true)


def check_same(what, found, expected):
    return truth(what, found == expected, f"(found {found!r}, not {expected!r})")


def finish(**more):
    """Prints the closing line and returns the exit code. A suite that has counted nothing fails."""
    add_outcomes(**more)
    print(f"{outcomes['passed']} passed, {outcomes['failed']} failed, {outcomes['skipped']} skipped", flush=True)
    return int(outcomes["failed"] > 0 or outcomes.total() == 0)


def skip_suite_if(reason, what, count=1):
    if reason:
        skip(what, reason, count)
        sys.exit(finish())


def is_chosen(name, names=NAMES):
    return not names or any(re.search(word, name) for word in names)


def choose(functions, names=NAMES):
    """Maps the names of the chosen cases to their functions. Takes such a map, or a list of functions."""
    named = functions if isinstance(functions, dict) else {function.__name__: function for function in functions}
    return {name: function for name, function in named.items() if is_chosen(name, names)}


def attempt(name, function, *args, is_counted=True):
    """Runs one case. A case that counts its own checks with truth() passes `is_counted=False`."""
    begun = time.monotonic()
    try:
        function(*args)
    except Skipped as reason:
        skip(name, reason)
    except Exception:
        truth(name, False, "\n" + traceback.format_exc())
    else:
        if is_counted:
            add_outcomes(passed=1)
            print(f"ok   {name} ({time.monotonic() - begun:.1f} s)", flush=True)


def run_in(site, function):
    with site as opened:
        function(opened)


def run_each(functions, open_site, is_counted=True):
    """Gives each chosen case what the context manager `open_site(name)` yields."""
    for name, function in choose(functions).items():
        attempt(name, lambda: run_in(open_site(name), function), is_counted=is_counted)
    return finish()


@contextlib.contextmanager
def scratch_folder():
    with tempfile.TemporaryDirectory(prefix="drover.") as folder:
        os.chmod(folder, 0o755)  # servers run as another user
        yield folder


def count_apart(function, kind):
    outcomes.clear()
    function(kind)
    return outcomes


def in_processes(function, kinds, at_once):
    """Calls function(kind) for each kind in another process, and adds up the outcomes."""
    sys.stdout.flush()
    with concurrent.futures.ProcessPoolExecutor(at_once, multiprocessing.get_context("fork")) as pool:
        for counted in list(pool.map(functools.partial(count_apart, function), kinds)):
            add_outcomes(**counted)


def start_aside(*names):
    """Starts this suite once more, with these NAMEs. Pass the process to read_aside()."""
    return subprocess.Popen([sys.executable, sys.argv[0], BUILD, *["--long"] * IS_LONG, *names], text=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)


def read_aside(process):
    """Prints its output and adds its outcomes."""
    counted = None
    for line in process.stdout:
        if not (counted := re.fullmatch(r"(\d+) passed, (\d+) failed, (\d+) skipped\n", line)):
            print(line, end="", flush=True)
    if counted:
        add_outcomes(**dict(zip(("passed", "failed", "skipped"), map(int, counted.groups()))))
    has_failed_cases = counted and int(counted[2]) > 0
    if (process.wait() != 0 and not has_failed_cases) or not counted:
        truth(process.args[3:], False, f"ended with exit code {process.returncode}")


def installed(kinds):
    """Those kinds of SQL database that can be started here. The others are skipped."""
    reasons = {kind: kind != "sqlite" and why_missing(kind) for kind in kinds}
    for kind in filter(reasons.get, kinds):
        count = len(cases.get(kind, [kind]))
        skip(f"{count} cases on {kind}", reasons[kind], count)
    return [kind for kind in kinds if not reasons[kind]]


def case(*kinds, long=()):
    """Registers a case for run_cases(). Its name is "KIND FUNCTION".

        @case(*SERVERS)                 on MariaDB, MySQL and PostgreSQL
        @case("postgres", long=ALL)     on PostgreSQL, and with --long on the others too

    MySQL runs only a third of the cases that it shares with MariaDB, except with --long or a NAME that has "mysql"."""
    def register(function):
        is_asked = IS_LONG or "mysql" in " ".join(NAMES)
        is_spared = not is_asked and "mariadb" in kinds and zlib.crc32(function.__name__.encode()) % 3
        spared = ["sqlite", "mysql"] if IS_ON_NEWER else ["mysql"] * bool(is_spared)
        if IS_ON_NEWEST:
            spared = set(kinds) - {"mysql"}
        for kind in dict.fromkeys((*kinds, *(long if IS_LONG else ()))):
            if is_chosen(f"{kind} {function.__name__}") and kind not in spared:
                cases.setdefault(kind, []).append(function)
        return function
    return register


def start_over(site):
    """Gives the site an empty database and data folder, and then the suite's fixtures. A case may call it too."""
    site.renew()
    site.reset()


def run_kind(open_site, kind):
    with scratch_folder() as folder, contextlib.closing(open_site(kind, folder)) as site:
        for function in cases[kind]:
            attempt(f"{kind} {function.__name__}", lambda: (start_over(site), function(site)))


def run_cases(open_site):
    """Each kind gets one process and one `open_site(kind, folder)`, which has renew(), reset() and close().

    Each case begins with start_over(), so it sees nothing of the cases before it."""
    skip_suite_if(IS_ON_NEWEST and not cases and "the suite has no case for it", "the newest MySQL")
    in_processes(functools.partial(run_kind, open_site), installed(cases), KINDS_AT_ONCE)
    return finish()


def until(condition, seconds=PATIENCE_S, pause=0.1, what="a condition", ignoring=()):
    """Returns the first true result. The exceptions in `ignoring` count as false. `pause` is the longest pause."""
    deadline, delay = time.monotonic() + seconds, 0.02
    while True:
        try:
            if result := condition():
                return result
        except ignoring as error:
            result = error
        if time.monotonic() > deadline:
            raise WaitedInVain(f"waited {seconds} s in vain for {what}; last result: {result!r}")
        time.sleep(delay)
        delay = min(delay * 1.5, pause)


def wait_for(what, condition, seconds=PATIENCE_S, **how):
    return until(condition, seconds, what=what, **how)


def start_command(command, env=None, variables=None, fault=None, **options):
    """Starts a process with pipes for its output. `variables` are added to `env`; `fault` is DROVER_FAULT."""
    env = {**(os.environ if env is None else env), **(variables or {})}
    if fault is not None:
        env["DROVER_FAULT"] = fault
    defaults = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    return subprocess.Popen([word if isinstance(word, bytes) else str(word) for word in command], env=env,
                            **defaults | options)


def is_done(returncode, errors):
    """An erasure that says it is not verified is done too. Tests read its verdict in the certificate."""
    says_so = re.search(r"^warning: operation \d+ is not verified", errors if isinstance(errors, str) else "", re.M)
    return returncode == DONE or (returncode == UNHEALTHY and bool(says_so))


def has_code(returncode, errors, code):
    codes = code if isinstance(code, tuple) else (code,)
    return returncode in codes or (DONE in codes and is_done(returncode, errors))


def run_command(command, code=0, input=None, timeout=COMMAND_SECONDS_MAX, **options):
    """Returns the CompletedProcess. `code` is the exit code that it must have, a tuple of such, or None for any."""
    with start_command(command, **({} if input is None else {"stdin": subprocess.PIPE}) | options) as process:
        try:
            out, errors = process.communicate(input, timeout)
        finally:
            process.kill()
    if code is not None and not has_code(process.returncode, errors, code):
        raise Failed(f"{process.args[1:]}: exit {process.returncode}, not {code}\n{out}{errors}")
    return subprocess.CompletedProcess(process.args, process.returncode, out, errors)


def accept(site, topic, *subjects):
    """The options that record a decision about tables, or TABLE.COLUMN, in the usual schema of an SQL site."""
    schema = {"sqlite": "main", "postgres": "public", "mariadb": "drover"}[site.dialect]
    return [word for subject in subjects for word in ("--accept", f"{topic}:{schema}.{subject}")]


def run_drover(data, *words, **how):
    return run_command([DROVER, "--data", data, *words], **how)


@contextlib.contextmanager
def running(*command, **options):
    """Yields the process, and kills it at the end of the block. Its output is dropped by default."""
    with start_command(command, **{"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL} | options) as process:
        try:
            yield process
        finally:
            process.kill()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def listening(command, port, **options):
    """Yields the process once it accepts connections. At the end of the block, stops it with SIGTERM."""
    with running(*command, **options) as process:
        try:
            wait_for(command[0], lambda: process.poll() is not None or is_listening(port), pause=0.02)
            must(process.poll() is None, f"{command} did not start")
            yield process
        finally:
            process.terminate()
            process.wait()


def with_access(words):
    """The options of a daemon that needs no token, unless they name a file of tokens."""
    return list(words) if any(str(word).startswith("--tokens") for word in words) else [*words, "--allow-anonymous"]


def for_any_store(beside):
    """The options with which every token may name any store. The file's name begins with that path."""
    with open(f"{beside}-any-store.json", "w") as file:
        json.dump({"named_stores_only": False}, file)
    return "--config", file.name


@contextlib.contextmanager
def serving(*words, **options):
    """Yields the process of `drover serve`, with its `port` and `url`."""
    port = reserve_port()
    command = [DROVER, "serve", "--listen", f"127.0.0.1:{port}", *with_access(words)]
    with listening(command, port, **options) as process:
        process.port, process.url = port, f"http://127.0.0.1:{port}"
        yield process


def ask(port, method, path, body=None, headers=(), tls=None):
    """Returns the status and the text of the answer, or the data of a stream's first event.

    A body that is not a string or bytes is sent as JSON."""
    connection = (http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=tls) if tls
                  else http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S))
    with contextlib.closing(connection):
        text = body if body is None or isinstance(body, (str, bytes)) else json.dumps(body)
        connection.request(method, path, text, {"Content-Type": "application/json", **dict(headers)})
        answer = connection.getresponse()
        if answer.headers.get_content_type() == "text/event-stream":
            return answer.status, next(line for line in answer if line.startswith(b"data:"))[5:].decode()
        return answer.status, answer.read().decode()


def ask_json(port, path, body=None):
    """GET, or POST if there is a body. The answer must be a success."""
    status, text = ask(port, "GET" if body is None else "POST", path, body)
    must(status in (200, 202), f"{path}: {status} {text}")
    return json.loads(text)
