#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Alerts reach Slack, Teams, PagerDuty and Alertmanager in their own formats, and `alerts test` shows the answer.

Alertmanager is Debian's. The others are stand-ins, whose checks state the rules that their makers have published."""
import contextlib
import datetime
import html
import http.server
import json
import pathlib
import re
import sys
import threading
import time
import urllib.parse

import paths  # noqa: F401
from harness import (DROVER, INPUT, SUPPORT, UNHEALTHY, Skipped, ask, ask_json, case, listening, reserve_port,
                     run_cases, run_command, run_drover, same, serving, until)
from sql_site import open_site

URL_SECRET, ROUTING_KEY = "T0AAAAAAA/B0BBBBBBB/s3cretOfTheWebhook", "0123456789abcdef0123456789abcdef"
MARKUP = "<!channel> <@U1> <http://a.example|b> & *c* _d_ [e](http://f.example) :g:"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        status = 400 if self.server.rejects and self.server.rejects in text else self.server.status
        self.server.requests += 1
        if status < 300:
            self.server.bodies.append(json.loads(text))
        quoted = f"{self.path} {urllib.parse.quote(self.path, safe='')} {json.loads(text).get('routing_key')}"
        self.send_response(status)
        if self.server.retry_after:
            self.send_header("Retry-After", self.server.retry_after)
        self.end_headers()
        self.wfile.write(b"ok" if status < 300 else f"no_service {quoted}".encode())

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def receiver():
    """Yields a server with its `url` and the `bodies` that it has accepted. Its refusals quote the secrets."""
    with http.server.HTTPServer(("127.0.0.1", reserve_port()), Handler) as server:
        server.bodies, server.status = [], 202
        server.requests, server.rejects, server.retry_after = 0, None, None
        server.url = f"http://127.0.0.1:{server.server_port}/{URL_SECRET}"
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def configure(site, **config):
    pathlib.Path(site.data).mkdir(exist_ok=True)
    pathlib.Path(site.data, "drover.json").write_text(json.dumps(config))


def submit(site, table="t"):
    """Leaves work that nobody runs, which is an alert with `stuck: 1ms`."""
    site.fill(f'"{table}"', "id int PRIMARY KEY", "n", rows=9)
    job = {"kind": "sql.purge", "store": site.url, "table": table, "where": "id > 1"}
    run_drover(site.data, "submit", "-", "--yes", input=json.dumps(job))


def send_test(site, *words, code=0, **how):
    return json.loads(run_drover(site.data, "alerts", "test", "--json", *words, code=code, **how).stdout)


def outline(result):
    return [(one["receiver"], one["state"], one["accepted"], one["status"]) for one in result["messages"]]


def read_slack(body):
    """Returns the texts as Slack shows them."""
    assert re.fullmatch(r"[\w: ]+", body["text"]), "Slack reads this text as markup"
    shown = []
    for block in body["blocks"]:
        for text in block["elements"] if block["type"] == "context" else [block["text"]]:
            same(text["type"], "plain_text")
            assert 1 <= len(text["text"]) <= {"header": 150, "section": 3000, "context": 3000}[block["type"]]
            assert not re.search("[<>]|&(?!amp;|lt;|gt;)", text["text"]), text
            assert block["type"] == "header" or text["emoji"] is False
            shown.append(html.unescape(text["text"]))
    return shown


def read_teams(body):
    """Returns the texts of the card. Only a TextRun is free of Markdown."""
    assert len(json.dumps(body, ensure_ascii=False).encode()) < 28000
    (attachment,) = body["attachments"]
    card = attachment["content"]
    same((body["type"], attachment["contentType"], card["type"], card["version"]),
         ("message", "application/vnd.microsoft.card.adaptive", "AdaptiveCard", "1.2"))
    runs = [run for block in card["body"] for run in block["inlines"]]
    same({one["type"] for one in card["body"] + runs}, {"RichTextBlock", "TextRun"})
    return [run["text"] for run in runs]


def open_incidents(events):
    """Plays the events as PagerDuty would, and returns the payloads of what is open at the end."""
    incidents = {}
    for event in events:
        same(event["routing_key"], ROUTING_KEY)
        assert 1 <= len(event["dedup_key"]) <= 255
        if event["event_action"] == "resolve":
            del incidents[event["dedup_key"]]
            continue
        payload = incidents[event["dedup_key"]] = event["payload"]
        same(event["event_action"], "trigger")
        assert 1 <= len(payload["summary"]) <= 1024 and payload["source"]
        assert payload["severity"] in ("critical", "error", "warning", "info")
        assert datetime.datetime.fromisoformat(payload["timestamp"]).tzinfo
    return list(incidents.values())


CHATS = {"slack": read_slack, "teams": read_teams}


@case("sqlite")
def what_users_wrote_stays_text_in_a_chat(site):
    for number, (name, read) in enumerate(CHATS.items(), 1):
        with receiver() as server:
            hook = {"webhook": server.url, "format": name}
            configure(site, alerts=hook | {"stuck": "1ms"}, notify=hook)
            submit(site, f"{name} <!here> *a*")
            site.drover("alerts", "check", code=UNHEALTHY)
            site.drover("run", str(number), "--yes")
            site.drover("rollback", str(number), "--yes", "--note", MARKUP)
            site.drover("alerts", "check")
            shown = {title: text for title, text, _ in map(read, server.bodies)}
            assert f"{name} <!here> *a*" in shown["drover: owner_missing is firing"], shown
            assert "drover: owner_missing is resolved" in shown, shown
            assert MARKUP in shown["drover: ended"], shown


@case("sqlite")
def pagerduty_resolves_what_it_has_opened_and_no_file_has_its_key(site):
    with receiver() as server:
        pathlib.Path(f"{site.folder}-key").write_text(ROUTING_KEY + "\n")
        configure(site, alerts={"webhook_from": {"env": "HOOK"}, "format": "pagerduty", "stuck": "1ms", "repeat": "1ms",
                                "routing_key": {"file": "../sqlite-key"}, "command": f"tee {site.folder}-heard"})

        def check(data, code):
            return run_drover(data, "alerts", "check", code=code, variables={"HOOK": server.url}).stderr

        submit(site)
        server.status = 400
        said = check(site.data, UNHEALTHY)
        kept = b"".join(path.read_bytes() for path in pathlib.Path(site.data).rglob("*") if path.is_file())
        assert "400" in said and b"owner_missing" in kept, said
        assert not re.search(f"{ROUTING_KEY}|s3cret".encode(), said.encode() + kept), said
        same(set(json.loads(pathlib.Path(f"{site.folder}-heard").read_text())),
             {"alert", "state", "value", "limit", "text", "at", "host", "data"})
        server.status = 202
        check(site.data, UNHEALTHY)
        same(len(server.bodies), 4)
        same(sorted(one["class"] for one in open_incidents(server.bodies)), ["owner_missing", "stuck_operations"])
        site.drover("run", "1", "--yes")
        check(pathlib.Path(site.data).rename(f"{site.folder}-moved"), 0)
        same(open_incidents(server.bodies), [])


@case("sqlite")
def a_message_that_is_always_rejected_holds_up_no_other(site):
    with receiver() as server:
        configure(site, alerts={"webhook": server.url, "stuck": "1ms"})
        submit(site)
        server.status = 400  # for all of them, which loses none
        site.drover("alerts", "check", code=UNHEALTHY)
        same(server.requests, 2)
        server.status, server.rejects = 202, '"firing"'
        site.drover("run", "1", "--yes")
        assert "stuck_operations" in site.drover("alerts", "check")  # the log has what is dropped
        same([body["state"] for body in server.bodies], ["resolved"] * 2)
        server.requests, server.rejects = 0, None
        site.drover("alerts", "check")
        same(server.requests, 0)  # an alert must not fire after it was resolved


@case("sqlite")
def retry_after_is_honoured_by_the_next_process_too(site):
    with receiver() as server:
        configure(site, alerts={"webhook": server.url, "stuck": "1ms"})
        submit(site)
        server.status, server.retry_after = 429, "3"
        asked_at = time.time()
        site.drover("alerts", "check", code=UNHEALTHY)
        server.status, server.retry_after = 202, None
        until(lambda: site.drover("alerts", "check", code=UNHEALTHY) and server.bodies)
        assert time.time() >= asked_at + 3
        same((server.requests, len(server.bodies)), (3, 2))


@contextlib.contextmanager
def alertmanager(site, port, onward):
    """Debian's program reads its templates in /usr/share, so it gets the unpacked ones in a namespace of its own."""
    program = run_command([SUPPORT / "prometheus.sh", "prometheus-alertmanager"], code=None).stdout.strip()
    if not program:
        raise Skipped("Alertmanager is not installed; run tests/support/prometheus.sh install")
    isolated = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /usr/share && exec "$@"',
                pathlib.Path(program).parents[1] / "share"]
    if run_command([*isolated, "true"], code=None).returncode:
        raise Skipped("namespaces are not permitted")
    config = pathlib.Path(f"{site.folder}-alertmanager.yml")
    config.write_text(json.dumps({
        "global": {"resolve_timeout": "1ms"},
        "route": {"receiver": "r", "group_by": ["alertname"], "group_wait": "200ms", "group_interval": "200ms"},
        "receivers": [{"name": "r", "webhook_configs": [{"url": onward.url}]}]}))
    with listening([*isolated, program, "--config.file", config, "--storage.path", f"{site.folder}-alertmanager",
                    "--web.listen-address", f"127.0.0.1:{port}", "--cluster.listen-address="], port):
        yield


def active(port):
    """Maps the name of each active alert to the time that it has left."""
    now = datetime.datetime.now(datetime.timezone.utc)
    return {alert["labels"]["alertname"]: datetime.datetime.fromisoformat(alert["endsAt"]) - now
            for alert in ask_json(port, "/api/v2/alerts")}


def passed_on(server):
    return {(body["groupLabels"]["alertname"], body["status"]) for body in server.bodies}


@case("sqlite")
def alertmanager_keeps_an_alert_between_cron_runs_and_gets_it_again_after_a_restart(site):
    port, names = reserve_port(), {"DroverOwnerMissing", "DroverStuckOperations"}
    configure(site, alerts={"webhook": f"http://127.0.0.1:{port}/api/v2/alerts", "format": "alertmanager",
                            "stuck": "1ms", "repeat": "0s", "command": f"tee -a {site.folder}-heard"})
    submit(site)
    with receiver() as onward, alertmanager(site, port, onward):
        site.drover("alerts", "check", code=UNHEALTHY)
        until(lambda: passed_on(onward) == {(name, "firing") for name in names})
        same({name for name, left in active(port).items() if left.days >= 7}, names)
    with receiver() as onward, alertmanager(site, port, onward):
        same(active(port), {})
        site.drover("alerts", "check", code=UNHEALTHY)
        same(set(active(port)), names)
        same(pathlib.Path(f"{site.folder}-heard").read_text().count('"firing"'), 2)
        site.drover("run", "1", "--yes")
        site.drover("alerts", "check")
        same(active(port), {})


@case("sqlite")
def alertmanager_passes_on_a_resolution_and_a_test_that_ends_by_itself(site):
    port = reserve_port()
    configure(site, alerts={"webhook": f"http://127.0.0.1:{port}/api/v2/alerts", "format": "alertmanager",
                            "stuck": "1ms"})
    submit(site)
    with receiver() as onward, alertmanager(site, port, onward):
        site.drover("alerts", "check", code=UNHEALTHY)
        until(lambda: ("DroverOwnerMissing", "firing") in passed_on(onward))
        site.drover("run", "1", "--yes")
        site.drover("alerts", "check")
        until(lambda: ("DroverOwnerMissing", "resolved") in passed_on(onward))
        same(outline(send_test(site)), [("webhook", "firing", True, 200)])
        until(lambda: ("DroverTest", "firing") in passed_on(onward))
        assert active(port)["DroverTest"] <= datetime.timedelta(minutes=5)


@case("sqlite")
def a_test_alert_is_resolved_where_it_would_stay_open(site):
    with receiver() as server:
        configure(site, alerts={"webhook": server.url, "command": "true"})
        same(outline(send_test(site)), [("webhook", "firing", True, 202), ("webhook", "resolved", True, 202),
                                        ("command", "firing", True, None), ("command", "resolved", True, None)])
        same([(body["alert"], body["state"]) for body in server.bodies], [("test", "firing"), ("test", "resolved")])
        for name, read in CHATS.items():
            configure(site, alerts={"webhook": server.url, "format": name})
            same(outline(send_test(site)), [("webhook", "firing", True, 202)])
            read(server.bodies[-1])
        server.bodies.clear()
        configure(site, alerts={"webhook": server.url, "format": "pagerduty", "routing_key": ROUTING_KEY})
        assert "202: ok" in site.drover("alerts", "test")
        same((len(open_incidents(server.bodies[:1])), open_incidents(server.bodies)), (1, []))
    same([path.name for path in pathlib.Path(site.data).iterdir()], ["drover.json"])


@case("sqlite")
def a_test_alert_that_is_not_accepted_fails_and_shows_no_secret(site):
    with receiver() as server:
        server.status = 404
        pagerduty = {"format": "pagerduty", "routing_key": ROUTING_KEY}
        configure(site, alerts=pagerduty | {"webhook": server.url, "command": "true"})
        result = send_test(site, code=UNHEALTHY)
        same((result["accepted"], outline(result)[:2]),
             (False, [("webhook", "firing", False, 404), ("command", "firing", True, None)]))
        said = site.drover("alerts", "test", code=UNHEALTHY) + json.dumps(result)
        assert "404: no_service" in said
    for hook in ({"webhook": server.url}, {"webhook": f"http://127.0.0.1:port/{URL_SECRET}"},
                 {"webhook_from": {"env": "NOT_SET"}}, {"command": "false"}):
        configure(site, alerts=hook)
        same(outline(send_test(site, code=UNHEALTHY))[0][2:], (False, None))
        said += site.drover("alerts", "test", code=UNHEALTHY)
    assert not re.search(f"s3cret|{ROUTING_KEY[:10]}", said), said
    configure(site)
    site.drover("alerts", "test", code=INPUT)


@case("sqlite")
def a_webhook_takes_the_proxy_only_if_it_is_asked_to(site):
    with receiver() as server, receiver() as proxy:
        variables = {"http_proxy": f"http://127.0.0.1:{proxy.server_port}", "no_proxy": "", "NO_PROXY": ""}
        for key, more, wanted in (({}, {}, server), ({"proxy_from_environment": True}, {}, proxy),
                                  ({"proxy_from_environment": True}, {"no_proxy": "127.0.0.1"}, server)):
            configure(site, alerts={"webhook": server.url, "format": "slack"} | key)
            send_test(site, variables=variables | more)
            same((len(wanted.bodies), len(server.bodies + proxy.bodies)), (1, 1), (key, more))
            wanted.bodies.clear()


@case("sqlite")
def a_daemon_sends_the_test_with_its_own_configuration(site):
    tokens = pathlib.Path(f"{site.folder}-tokens")
    tokens.touch(0o600)
    tokens.write_text(f"read:rob:{'r' * 20}\noperate:olga:{'o' * 20}\n")
    with receiver() as server:
        configure(site, alerts={"webhook_from": {"env": "HOOK"}, "format": "slack"})
        with serving("--data", site.data, "--no-catalog", "--tokens", tokens, variables={"HOOK": server.url}) as daemon:
            def command(token, code):
                return run_command([DROVER, "--server", daemon.url, "alerts", "test", "--json"], code=code,
                                   variables={"DROVER_TOKEN": token * 20})

            def route(token):
                return ask(daemon.port, "POST", "/alerts/test", headers={"api-key": token * 20})

            assert command("r", None).returncode
            same((route("r")[0], server.bodies), (403, []))
            same(json.loads(command("o", 0).stdout), json.loads(route("o")[1]))
            same(["olga" in read_slack(body)[1] for body in server.bodies], [True, True])
            server.status = 500
            command("o", UNHEALTHY)


@case("sqlite")
def a_format_that_could_not_work_is_refused(site):
    url = f"http://127.0.0.1:{reserve_port()}/{URL_SECRET}"
    for section, hook, key in (
            ("notify", {"webhook": url, "format": "pagerduty"}, "format"),
            ("notify", {"webhook": url, "format": "alertmanager"}, "format"),
            ("alerts", {"webhook": url, "format": "pagerduty"}, "routing_key"),
            ("alerts", {"webhook": url, "routing_key": ROUTING_KEY}, "routing_key"),
            ("alerts", {"webhook": url, "format": "irc"}, "format"),
            ("alerts", {"webhook_from": {"url": url}}, "webhook_from"),
            ("alerts", {"webhook": {"env": "HOOK"}}, "webhook"),
            ("alerts", {"webhook": url, "webhook_from": {"env": "HOOK"}}, "webhook_from"),
            ("alerts", {"command": "true", "format": "slack"}, "webhook")):
        configure(site, **{section: hook})
        said = site.drover("alerts", "rules", code=INPUT)
        assert f"{section}.{key}" in said and not re.search(f"s3cret|{ROUTING_KEY}", said), said


sys.exit(run_cases(open_site))
