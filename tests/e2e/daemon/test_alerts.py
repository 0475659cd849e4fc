#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Somebody hears of a lost state, a full disk and a dead daemon, from a daemon, from cron and from Prometheus."""
import contextlib
import http.server
import json
import pathlib
import re
import sys
import threading

import paths  # noqa: F401
from harness import (IS_LONG, KILLED, STORE, SUPPORT, UNHEALTHY, Skipped, ask, case, reserve_port, run_cases,
                     run_command, run_drover, same, serving, until)
from sql_site import open_site

SECRET = "secret-of-the-hook"


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_known = self.headers["Authorization"] == f"Bearer {SECRET}"
        if is_known:
            self.server.heard.append((body.get("alert", "notification"), body.get("state")))
        self.send_response(200 if is_known else 401)
        self.end_headers()
        self.wfile.write(str(self.headers["Authorization"]).encode())

    def do_GET(self):
        """Shared state needs the address of a bucket, but these tests store nothing there."""
        self.send_error(403)

    do_HEAD = do_PUT = do_GET

    def log_message(self, *_):
        pass


def write(site, name, content):
    path = pathlib.Path(f"{site.folder}-{name}")
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    return path


@contextlib.contextmanager
def watched(site, section="alerts", **config):
    """Yields the options of drover, and a function that lists the states that the webhook has got for an alert."""
    with http.server.HTTPServer(("127.0.0.1", reserve_port()), Receiver) as server:
        server.heard = []
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        headers = {"Authorization": {"prefix": "Bearer ", "file": write(site, "token", SECRET + "\n").name}}
        config[section] = {"webhook": f"http://127.0.0.1:{server.server_port}", "headers": headers}
        config["maintenance"] = {"health_every": "100ms"}
        try:
            yield (("--config", write(site, "config.json", config)),
                   lambda alert: [state for name, state in server.heard if name == alert])
        finally:
            server.shutdown()


def policies(site):
    """The policy's table is missing."""
    policy = {"kind": "sql.purge", "store": site.url, "table": "none", "where": "id > 1", "schedule": "0 3 1 1 *"}
    return str(write(site, "policies.json", {"policies": {"p": policy}}))


def metrics(daemon):
    status, text = ask(daemon.port, "GET", "/metrics")
    same(status, 200)
    return dict(line.rsplit(" ", 1) for line in text.splitlines() if line[0] != "#")


def gauge(alert):
    return f'drover_alert_firing{{alert="{alert}"}}'


@contextlib.contextmanager
def locked_out(site):
    user = site.sql("SELECT current_user;").strip()
    site.admin(f'ALTER ROLE "{user}" NOLOGIN;'
               f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}';")
    try:
        yield
    finally:
        site.admin(f'ALTER ROLE "{user}" LOGIN;')


@case("postgres")
def a_lost_state_is_sent_once_and_resolves_nothing_else(site):
    with watched(site, state=site.url, archive="s3://empty/a", encryption={"key_file": "none"},
                 policies=policies(site)) as (options, heard):
        keys = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b",
                "AWS_ENDPOINT_URL_S3": json.loads(options[1].read_text())["alerts"]["webhook"]}
        with serving("--data", site.data, "--no-catalog", *options, variables=keys) as daemon:
            until(lambda: ask(daemon.port, "POST", "/policies/p/run", {})[0] < 300)
            until(lambda: metrics(daemon)[gauge("failed_policies")] == "1")
            before = metrics(daemon)
            with locked_out(site):
                until(lambda: metrics(daemon)[gauge("unreachable_state")] == "1")
                during = metrics(daemon)
            same(set(before) - set(during), set())
            same((during["drover_ready"], during[gauge("failed_policies")]), ("0", "1"))
            until(lambda: "resolved" in heard("unreachable_state"))
        for command in ("alerts", "check"), ("serve",):
            with locked_out(site):
                for _ in range(2):
                    run_drover(site.data, *options, *command, code=STORE, variables=keys)
            run_drover(site.data, *options, "alerts", "check", code=UNHEALTHY, variables=keys)
        same(heard("unreachable_state"), ["firing", "resolved"] * 3)
        same(heard("failed_policies"), ["firing"])


@contextlib.contextmanager
def small_disk(folder):
    pathlib.Path(folder).mkdir()
    if run_command(["mount", "-t", "tmpfs", "-o", "size=32m,mode=700", "none", folder], code=None).returncode:
        raise Skipped("only root can mount a small disk")
    try:
        yield
    finally:
        run_command(["umount", folder])


@contextlib.contextmanager
def filled(folder):
    filler = pathlib.Path(folder, "filler")
    with contextlib.suppress(OSError):
        filler.write_bytes(bytes(32 << 20))
    yield
    filler.unlink()


@case("sqlite")
def a_full_disk_is_sent_once(site):
    with small_disk(site.data), watched(site) as (options, heard):
        with serving("--data", site.data, "--no-catalog", *options) as daemon:
            until(lambda: ask(daemon.port, "GET", "/readyz")[0] == 200)
            with filled(site.data):
                until(lambda: metrics(daemon)[gauge("low_disk_space")] == "1")
            until(lambda: "resolved" in heard("low_disk_space"))
        with filled(site.data):
            for _ in range(2):
                assert run_drover(site.data, *options, "alerts", "check", code=None).returncode
        site.drover(*options, "alerts", "check")
        same(heard("low_disk_space"), ["firing", "resolved"] * 2)


@case("sqlite")
def cron_reports_work_that_a_dead_process_has_left(site):
    site.fill("t", "id int PRIMARY KEY", "n")
    site.purge("t", "id > 1", fault="archive.put.written@2=kill", code=KILLED)
    config = write(site, "config.json", {"alerts": {"stuck": "1ms"}})

    def fires(name):
        run = run_drover(site.data, "--config", config, "--json", "alerts", "check", code=UNHEALTHY)
        return any(alert["firing"] and alert["alert"] == name for alert in json.loads(run.stdout))

    site.drover("--config", config, "health", code=UNHEALTHY)
    assert fires("owner_missing")
    if IS_LONG:
        until(lambda: fires("dead_workers"), pause=2)


@case("sqlite")
def a_header_is_read_for_each_call_and_never_shown(site):
    site.fill("t", "id int PRIMARY KEY", "n")
    with watched(site, "notify") as (options, heard):
        write(site, "token", "outdated-token")
        said = site.purge("t", "id > 1", *options, "--log-level", "debug")
        assert "401" in said and "outdated-token" not in said, said
        write(site, "token", SECRET)
        site.drover(*options, "rollback", "1", "--yes")
        same(len(heard("notification")), 2)


def rule_test(series, firing):
    """A test for promtool: with these series, exactly this rule fires, or none."""
    labels = 'job="j",instance="i"'
    inputs = [{"series": name.replace("{", f"{{{labels},") if "{" in name else f"{name}{{{labels}}}", "values": values}
              for name, values in series.items()]
    samples = [{"labels": f'{{alertname="{firing}"}}', "value": 1}] if firing else []
    return {"interval": "1m", "input_series": inputs, "promql_expr_test": [
        {"expr": 'group by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "6m", "exp_samples": samples}]}


@case("sqlite")
def each_rule_fires_on_the_exported_series(site):
    promtool = run_command([SUPPORT / "prometheus.sh", "promtool"], code=None).stdout.strip()
    if not promtool:
        raise Skipped("promtool is not installed; run tests/support/prometheus.sh install")
    site.fill("t", "id int PRIMARY KEY", "n")
    with watched(site, policies=policies(site)) as (options, _), \
            serving("--data", site.data, "--no-catalog", *options) as daemon:
        until(lambda: ask(daemon.port, "GET", "/readyz")[0] == 200 and "drover_orphans" in metrics(daemon))
        site.drover("sql", "purge", "--url", site.url, "--table", "t", "--where", "id > 1", "--yes")
        run_command([promtool, "check", "metrics"], input=ask(daemon.port, "GET", "/metrics")[1])
        calm = {name: f"{value}+0x6" for name, value in metrics(daemon).items() if "route=" not in name}
        alerts = json.loads(ask(daemon.port, "GET", "/alerts")[1])["alerts"]
    file = write(site, "rules.yml", site.drover("alerts", "rules"))
    run_command([promtool, "check", "rules", file])
    rules = dict(re.findall(r"- alert: (\w+)\n +expr: (.*)", file.read_text()))
    del rules["DroverDown"]
    same(len(rules), len(alerts))
    tests = [rule_test(calm, None), rule_test({}, "DroverDown"), rule_test({"drover_ready": "0+0x6"}, "DroverDown"),
             rule_test({"drover_ready": "1 stale", "up": "1 0+0x6", 'drover_ready{pod="b"}': "1+0x6"}, "DroverDown")]
    for rule, expression in rules.items():
        read = re.findall(r"drover_\w+(?:{.*?})?", expression)
        raised = {name: "0+1000x6" for name in calm if name in read or name.split("{")[0] in read}
        tests.append(rule_test(calm | raised, rule))
    run_command([promtool, "test", "rules", write(site, "tests.yml", {"rule_files": [str(file)], "tests": tests})])


sys.exit(run_cases(open_site))
