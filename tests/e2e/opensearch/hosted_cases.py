# SPDX-License-Identifier: Apache-2.0
"""Servers that lack an API, a setting or sequence numbers. The front answers as the services' manuals and users'
reports say, and passes the rest to the real server. No hosted service is contacted."""
import hashlib
import json
import re

from harness import INPUT, REFUSED, STORE, UNHEALTHY, same
from login_cases import TENANT, is_signed, purge_and_undo
from product_cases import ANN, add_hold
from search_site import BY_AGE, NEW, OLD, case

DROP = (*BY_AGE, "--drop-indices", "--allow-all")


def failure(status, kind, reason):
    error = {"type": kind, "reason": reason}
    return status, {"error": {"root_cause": [error], **error}, "status": status}


# wording: the answers of foreign servers
NO_ROUTE = 404, b""
GONE = failure(410, "api_not_available_exception",
               "Request for uri [/x] with method [GET] exists but is not available when running in serverless mode")
NOT_ALLOWED = 401, {"Message": "Your request: '/x' is not allowed."}
NO_HANDLER = 400, {"error": "no handler found for uri [/x] and method [PUT]"}
NO_REFRESH = failure(400, "status_exception", "true refresh policy is not supported.")
NO_SEQ_NO = failure(400, "illegal_argument_exception",
                    "_seq_no cannot be queried when [index.disable_sequence_numbers] is [true]")


def without(pattern, answer):
    """The front's rule for a server that lacks the requests which match."""
    return lambda request: answer if re.search(pattern, f"{request.command} {request.path}") else None


def with_settings(request, change):
    """Answers a request for definitions or settings after change(index, settings), or returns None."""
    if request.command != "GET" or "flat_settings" not in request.path:
        return None
    status, body = request.forward()
    if status != 200:
        return status, body
    indices = json.loads(body)
    for name, index in indices.items():
        change(name, index["settings"])
    return status, {name: index for name, index in indices.items() if index["settings"] or "mappings" in index}


def amazon_serverless(request):
    if not is_signed(request, "aoss"):
        return failure(403, "Forbidden", "403 Forbidden")
    same(request.headers["x-amz-content-sha256"], hashlib.sha256(request.body).hexdigest())
    return without(r"^GET /$|/_(refresh|cluster|cat/count|cat/thread_pool|stats|block|data_stream)", NO_ROUTE)(request)


def elastic_serverless(request):
    def hide(_, settings):
        for name in ("index.uuid", "index.number_of_shards", "index.number_of_replicas"):
            settings.pop(name, None)
    return without(r"/_(cluster|cat/thread_pool|stats|open|close)", GONE)(request) or with_settings(request, hide)


def write_map(site, index):
    site.data.mkdir(exist_ok=True)
    (site.data / "subject-map.yaml").write_text(json.dumps({"version": 3, "identities": ["email"], "places": {
        "users": {"store": site.url, "index": index, "find": {"email": "email"}}}}))


def is_verified(site):
    return any(json.loads(path.read_text())["verified"] for path in site.data.glob("certificates/op-*.json"))


def check_that_everything_names(site, missing):
    """Patterns matter here, because one that matches nothing is not an error in a policy or an erasure."""
    before = site.create({"1": {"email": ANN, "at": OLD}, "2": {"email": "bob@example.com", "at": NEW}})
    pattern = f"{site.name}*"
    write_map(site, pattern)
    (site.data / "policies.yaml").write_text(json.dumps({"policies": {"logs": {
        "store": site.url, "index": pattern, "approve_above": 1000,
        "schedule": "@daily", "older_than": {"column": "at", "age": "90d"}}}}))
    site.drover("subject", "review", code=None)
    for run in (site.purge(*BY_AGE, code=REFUSED),
                site.purge(*BY_AGE, "--dry-run", index=pattern, code=REFUSED),
                site.drover("policy", "run", "logs", code=REFUSED),
                add_hold(site, "dispute", pattern, code=INPUT),
                site.drover("subject", "erase", f"email={ANN}", "--yes", code=(REFUSED, INPUT))):
        assert missing in run.stdout + run.stderr, run
    same((site.documents(), is_verified(site)), (before, False))


@case("opensearch")
def amazon_serverless_is_refused_by_name(site):
    site.add_front().before = amazon_serverless
    site.url = site.url.replace("127.0.0.1", "id.eu-west-1.aoss.amazonaws.com.localhost") + "?auth=aws"
    site.variables |= {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "token",
                       "AWS_REGION": "eu-west-1"}
    check_that_everything_names(site, "POST /INDEX/_refresh")


@case("opensearch")
def hidden_settings_are_not_a_missing_index(site):
    site.add_front().before = elastic_serverless
    check_that_everything_names(site, "index.uuid")


@case("opensearch")
def the_plan_meets_every_api_of_the_run_and_its_undo(site):
    before = site.create({"1": {"at": OLD}})
    front = site.add_front()
    for pattern, answer, named in [("/_bulk", (403, b""), "POST /INDEX/_bulk"),
                                   ("/_mget", NO_ROUTE, "POST /INDEX/_mget"),
                                   ("preference=", (501, b""), "preference"),
                                   ("refresh=true", NO_REFRESH, "refresh=true"),
                                   ("/_create/", GONE, "PUT /INDEX/_create/ID"),
                                   ("/_block/", NO_HANDLER, "PUT /INDEX/_block/write"),
                                   ("^PUT .*/_settings", NOT_ALLOWED, "PUT /INDEX/_settings"),
                                   ("^DELETE", (405, b"<html>"), "DELETE /INDEX"),
                                   ("^PUT /[^/]*$", NO_ROUTE, "PUT /INDEX")]:
        front.before = without(pattern, answer)
        assert named in site.purge(*DROP, code=REFUSED).stderr, named
    same((site.documents(), list(site.call("GET", f"/{site.name}*"))), (before, [site.name]))
    front.before = without("/_mget", NO_ROUTE)
    site.purge(*BY_AGE, "--allow-all", "--irreversible", code=REFUSED)
    front.before = without("refresh=true|/_create/|^PUT /[^/]*$", NO_ROUTE)
    site.purge(*DROP, "--irreversible")
    assert not site.exists(site.name)


@case("opensearch")
def a_job_runs_without_the_apis_that_it_does_not_need(site):
    site.create()
    front = site.add_front()
    for answer in (NO_ROUTE, GONE, NOT_ALLOWED):
        front.before = without(r"^GET /$|^DELETE|/_(cluster|cat|stats|block)", answer)
        purge_and_undo(site, site.url)
    front.before = without(f" /(?!{site.name}[/?])", NO_ROUTE)  # a gateway for this one index
    purge_and_undo(site, site.url)
    site.put({"ann": {"email": ANN}})
    write_map(site, site.name)
    front.before = without("/_bulk|^PUT|^DELETE", (405, b""))
    assert ANN in site.drover("subject", "export", f"email={ANN}", "--json").stdout


@case("opensearch")
def a_wrong_login_or_url_is_not_a_missing_api(site):
    front = site.add_front()
    for answer, code in [((403, b""), STORE), (failure(403, "Forbidden", "403 Forbidden"), STORE), (NO_ROUTE, INPUT)]:
        front.before = without("", answer)
        site.purge(query=TENANT, code=code)


@case("opensearch")
def an_erasure_is_not_verified_without_its_second_search(site):
    site.create({"1": {"email": ANN}})
    site.create({"1": {"email": ANN}}, f"{site.name}-other")
    site.add_front().before = without("-other/_search", NO_ROUTE)
    write_map(site, site.name)
    site.drover("subject", "review", code=None)
    site.drover("subject", "erase", f"email={ANN}", "--yes", code=(0, UNHEALTHY))
    same((site.ids(), is_verified(site)), (set(), False))


@case("opensearch")
def an_index_without_sequence_numbers_stops_only_its_own_work(site):
    metrics, empty, pattern = f"{site.name}-metrics", f"{site.name}-metrics-empty", f"{site.name}*"
    site.create({"1": {"at": OLD, "tenant": 1}, "2": {"at": NEW, "tenant": 2}})
    site.create({"1": {"at": OLD, "tenant": 2}}, metrics)
    site.create({}, empty, mappings={"properties": {"at": {"type": "date"}}})
    before = site.documents(pattern)
    front = site.add_front()
    for shown in ({"index.disable_sequence_numbers": "true"}, {"index.mode": "time_series"}):
        def answer(request):
            if request.path.startswith(f"/{metrics}") and re.search(b'"_seq_no"|if_seq_no', request.body):
                return NO_SEQ_NO
            return with_settings(request, lambda name, settings: settings.update(shown if metrics in name else {}))
        front.before = answer
        for words in (BY_AGE, (*BY_AGE, "--irreversible"), DROP):
            assert metrics in site.purge(*words, "--allow-rejected", index=pattern, code=REFUSED).stderr
        site.purge(query=TENANT, index=pattern)
        same(site.counts()["done"], 1)
        site.roll_back()
        same(site.documents(pattern), before)
    site.purge("--older-than", "0", "--column", "at", "--drop-indices", "--allow-all", index=empty)
    assert site.exists(empty)
    site.purge(*DROP, "--irreversible", index=metrics)
    assert not site.exists(metrics)


@case("elasticsearch")
def an_index_mode_that_keeps_sequence_numbers_is_purged(site):
    fields = {"@timestamp": {"type": "date"}, "host": {"type": "keyword", "time_series_dimension": True}}
    site.create({}, settings={"mode": "time_series", "routing_path": ["host"]}, mappings={"properties": fields})
    for host in "ab":
        site.call("POST", f"/{site.name}/_doc", {"@timestamp": OLD, "host": host})
    site.purge("--irreversible", query={"term": {"host": "a"}})
    same(len(site.ids()), 1)
