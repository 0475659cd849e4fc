# SPDX-License-Identifier: Apache-2.0
"""Logins. OpenSearch from conda-forge has none, so the front checks them; Elasticsearch has real roles."""
import hashlib
import hmac
import json
import re
import urllib.parse
from base64 import b64encode

from harness import INPUT, REFUSED, STORE, same
from opensearch_server import PASSWORD
from qdrant_server import make_certificate
from search_site import BY_AGE, OLD, case

TENANT = {"term": {"tenant": 1}}
DENIAL = 401, {"error": {"type": "security_exception", "reason": "unable to authenticate"}}


def purge_and_undo(site, url, **how):
    before = site.documents()
    site.purge(query=TENANT, url=url, **how)
    same(len(site.ids()), 40)
    site.roll_back()
    same(site.documents(), before)


@case("opensearch")
def each_form_of_login_is_sent(site):
    site.create()
    front = site.add_front()
    with_user = site.url.replace("://", "://ann%40home@")
    for url, header in [(with_user + "?", "Basic " + b64encode(f"ann@home:{PASSWORD}".encode()).decode()),
                        (site.url + "?auth=api_key&", f"ApiKey {PASSWORD}"),
                        (site.url + "/?auth=bearer&", f"Bearer {PASSWORD}")]:
        front.before = lambda request: None if request.headers["Authorization"] == header else DENIAL
        purge_and_undo(site, url + "password_env=SEARCH_PASSWORD")
    (site.folder / "token").write_text(PASSWORD + "\n")
    site.variables["DROVER_CONFIG"] = str(site.folder / "drover.json")
    (site.folder / "drover.json").write_text(json.dumps(
        {"stores": {"search": {"url": site.url + "?auth=bearer", "password_file": "token"}}}))
    purge_and_undo(site, "search")
    (site.folder / "token").write_text(json.dumps({"username": "bob", "password": PASSWORD}))
    (site.folder / "drover.json").write_text(json.dumps(
        {"stores": {"search": {"url": site.url, "password_file": "token", "password_format": "json"}}}))
    header = "Basic " + b64encode(f"bob:{PASSWORD}".encode()).decode()
    purge_and_undo(site, "search")
    assert "password_env" in site.purge(query=TENANT, code=STORE).stderr
    for url in (with_user, site.url + "?auth=api_key", site.url + "?auth=other", site.url + "?password_env=UNSET"):
        site.purge(query=TENANT, url=url, code=INPUT)


@case("opensearch")
def tls_checks_both_sides(site):
    site.create()
    authority, certificate, key = make_certificate(site.folder)
    site.add_front((certificate, key), authority)
    assert "ca_file" in site.purge(query=TENANT, code=INPUT).stderr
    assert "+https" in site.purge(query=TENANT, url=site.url.replace("+https", ""), code=STORE).stderr
    site.purge(query=TENANT, url=f"{site.url}?ca_file={authority}", code=STORE)
    purge_and_undo(site, f"{site.url}?ca_file={authority}&cert_file={certificate}&key_file={key}")


def is_signed(request, service="es"):
    """Signature Version 4, as Amazon describes it for services other than S3."""
    scope, names, signature = re.fullmatch(
        rf"AWS4-HMAC-SHA256 Credential=key/(\d+/eu-west-1/{service}/aws4_request), "
        r"SignedHeaders=(\S+), Signature=(\w+)",
        request.headers["Authorization"]).groups()
    path, _, query = request.path.partition("?")
    query = urllib.parse.urlencode(sorted(urllib.parse.parse_qsl(query)), quote_via=urllib.parse.quote)
    canonical = "\n".join([request.command, urllib.parse.quote(path), query,
                           *(f"{name}:{request.headers[name]}" for name in names.split(";")), "", names,
                           hashlib.sha256(request.body).hexdigest()])
    key = b"AWS4secret"
    for text in [*scope.split("/"), "\n".join(["AWS4-HMAC-SHA256", request.headers["x-amz-date"], scope,
                                               hashlib.sha256(canonical.encode()).hexdigest()])]:
        key = hmac.digest(key, text.encode(), "sha256")
    return key.hex() == signature and "x-amz-security-token" in names


@case("opensearch")
def every_request_is_signed_for_amazon(site):
    site.create(settings={"replication.type": "SEGMENT"})
    site.call("PUT", f"/{site.name}/_doc/a%2Fb?routing=c%20d", '{"tenant": 1, "at": "2020-01-01"}\n')
    before = site.documents()
    unsigned = []
    site.add_front().before = lambda request: None if is_signed(request) else unsigned.append(request.path)
    site.variables |= {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "token",
                       "AWS_REGION": "eu-west-1"}
    site.purge(*BY_AGE, index=site.name + "*", url=site.url + "?auth=aws")
    site.roll_back()
    same((site.documents(), site.counts()["done"], unsigned), (before, 46, []))


@case("elasticsearch")
def roles_are_tried_before_anything_goes(site):
    before = site.create()
    site.create({"1": {"at": OLD}}, f"{site.name}-old")
    rights = ["read", "write", "view_index_metadata", "maintenance"]
    roles = {"enough": {"privileges": rights}, "reader": {"privileges": ["read", "view_index_metadata"]},
             "deleter": {"privileges": ["delete" if right == "write" else right for right in rights]},
             "blinkered": {"privileges": rights, "field_security": {"grant": ["tenant"]}}}
    site.server.add_users({name: {"indices": [{"names": [f"{site.name}*"], **role}]} for name, role in roles.items()})
    url = {name: site.url.replace("admin@", f"{name}@") for name in roles}
    assert "missing_privilege" in site.warnings(query=TENANT, url=url["reader"])
    site.purge(query=TENANT, url=url["reader"], code=STORE)
    site.purge(query=TENANT, url=url["deleter"], code=STORE)
    site.purge(query=TENANT, url=url["blinkered"], code=REFUSED)
    site.purge(query=TENANT, url=site.url.replace("admin@", "nobody@"), code=STORE)
    site.purge("--older-than", "0", "--column", "at", "--drop-indices", "--allow-all", index=f"{site.name}-old",
               url=url["enough"], code=STORE)
    same((site.documents(), site.ids(f"{site.name}-old")), (before, {"1"}))
    purge_and_undo(site, url["enough"])
