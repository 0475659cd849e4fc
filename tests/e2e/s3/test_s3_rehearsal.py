#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: plain='^(?!limited)' long
"""The undo of a purge on MinIO, and on servers that lack a part of S3. Usage: BUILD [NAME...]

A relay in front of MinIO plays those servers. Logins, encryption and Object Lock are MinIO's own."""
import base64
import contextlib
import hashlib
import itertools
import json
import os
import pathlib
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote
from xml.etree import ElementTree

import paths  # noqa: F401
from conda import find_programs
from harness import (BLOCKED, KILLED, REFUSED, STORE, ask, returns, run_command, run_drover, run_each,
                     same, scratch_folder, serving, skip_suite_if)
from pasting import follow_printed_lines
from s3_client import exchange, minio_server, send

MINIO = find_programs("minio")
SCRATCH, SSE = "a/.drover-rehearsal", "x-amz-server-side-encryption"
numbers = itertools.count()
cases = []
case = cases.append


class Relay(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def answer(self):
        site = self.server.site
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path, _, query = self.path.partition("?")
        dropped = "host", "authorization", "expect", "x-amz-date", "x-amz-content-sha256", *site.ignored
        headers = {name.lower(): value for name, value in self.headers.items() if name.lower() not in dropped}
        site.methods.add(self.command)
        if error := site.refuse(self.command, headers):
            status, headers, data = error[0], {}, f"<Error><Code>{error[1]}</Code></Error>".encode()
        elif own := site.answer(self.command, path, query, headers):
            status, headers, data = own[0], {}, own[1].encode()
        else:
            status, headers, data = exchange(self.command, unquote(path), body, headers, dict(parse_qsl(query, True)))
            headers |= site.edit(path)
        self.send_response_only(status)
        for name, value in {"content-length": len(data), **headers, "transfer-encoding": None}.items():
            if value is not None:
                self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = answer


def digest(name, data):
    return base64.b64encode(hashlib.new(name, data).digest()).decode()


class Site:
    """A data folder, and a versioned bucket with three objects."""

    def __init__(self, folder, relay):
        relay.site, self.bucket = self, f"bucket-{next(numbers)}"
        self.data, self.ignored, self.methods = f"{folder}/{self.bucket}", (), set()
        self.refuse, self.edit = lambda method, headers: None, lambda path: {}
        self.answer = lambda method, path, query, headers: None
        self.variables = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{relay.server_port}"}
        self.send("PUT", "", x_amz_bucket_object_lock_enabled="true")
        for n in range(3):
            self.send("PUT", f"a/{n}", b"x", x_amz_tagging=f"n={n}", x_amz_checksum_sha256=digest("sha256", b"x"))

    def send(self, method, name, body=b"", query=(), **headers):
        headers = {key.replace("_", "-"): value for key, value in headers.items()}
        return send(method, f"/{self.bucket}/{name}", body, headers | {"content-md5": digest("md5", body)},
                    **dict(query))

    def versions(self):
        listing = ElementTree.fromstring(self.send("GET", "", query={"versions": ""})[1])
        return [key.text for key in listing.iterfind(".//{*}Key")]

    def facts(self, *headers):
        return [(name, self.send("GET", name, query={"tagging": ""})[1],
                 *map(self.send("HEAD", name, x_amz_checksum_mode="ENABLED")[0].get, ("etag", *headers)))
                for name in self.versions()]

    def drover(self, *words, **how):
        return run_drover(self.data, *words, "--json", variables=self.variables, **how)

    def purge(self, *words, **how):
        return self.drover("s3", "purge", "--url", f"s3://{self.bucket}", "--prefix", "a", "--yes", *words, **how)

    def plan(self, *accepted):
        """Whether a plan that is saved was rehearsed, and the codes of its warnings."""
        job = pathlib.Path(self.data + ".json")
        job.write_text(json.dumps({"kind": "s3.purge", "store": f"s3://{self.bucket}", "prefixes": ["a"],
                                   "accept": accepted}))
        plan = json.loads(run_drover(f"{self.data}.{next(numbers)}", "plan", job, "--save", "--json",
                                     variables=self.variables).stdout)
        same("undo_untested" in plan, not plan["rehearsed"])
        return plan["rehearsed"], [warning["code"] for warning in plan["warnings"]]

    def count(self):
        return json.loads(self.drover("status", "last").stdout)["items"]["done"]

    def round_trip(self, *words, headers=()):
        before = self.facts(*headers)
        self.purge(*words)
        same(self.versions(), [])
        self.drover("rollback", "last", "--yes")
        same(self.facts(*headers), before)

    def log_in(self, *actions):
        """As a user who may read the bucket, and do these things below a/."""
        name, bucket, policy = f"user-{next(numbers)}", f"arn:aws:s3:::{self.bucket}", pathlib.Path(self.data + ".iam")
        policy.write_text(json.dumps({"Version": "2012-10-17", "Statement": [
            {"Effect": "Allow", "Action": ["s3:List*", "s3:GetBucket*"], "Resource": bucket},
            {"Effect": "Allow", "Action": ["s3:GetObject*", *actions], "Resource": bucket + "/a/*"}]}))
        run_command([MINIO.folder / "mc", "admin", "user", "svcacct", "add", "own", "drover-test",
                     "--access-key", name, "--secret-key", "secret-of-a-user", "--policy", policy])
        self.variables = {"AWS_ACCESS_KEY_ID": name, "AWS_SECRET_ACCESS_KEY": "secret-of-a-user"}

    def hold(self, status):
        self.send("PUT", "a/1", f"<LegalHold><Status>{status}</Status></LegalHold>".encode(), {"legal-hold": ""})

    def put_parts(self, name, *sizes):
        begun = ElementTree.fromstring(self.send("POST", name, query={"uploads": ""})[1])
        upload, parts = {"uploadId": begun.findtext("{*}UploadId")}, ""
        for n, size in enumerate(sizes, 1):
            etag = self.send("PUT", name, bytes(size), upload | {"partNumber": str(n)})[0]["etag"]
            parts += f"<Part><PartNumber>{n}</PartNumber><ETag>{etag}</ETag></Part>"
        self.send("POST", name, f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode(), upload)


@case
def checksums_etags_and_classes_come_back(s):
    s.send("PUT", "a/whole", bytes(9_000_000), x_amz_storage_class="REDUCED_REDUNDANCY")
    s.put_parts("a/two-parts", 5 << 20, 1)
    s.put_parts("a/one-part", 1)
    same(s.plan(), (True, []))
    s.round_trip(headers=("x-amz-checksum-sha256", "x-amz-storage-class"))


@case
def a_server_without_conditions_and_checksums_takes_objects_and_archives(s):
    s.put_parts("a/one-part", 1)
    s.refuse = lambda _, headers: any(name.startswith(("if-", "x-amz-checksum")) for name in headers) and (501, "")
    s.purge(code=REFUSED)
    same(s.plan("no-conditional-writes"), (True, ["incomplete_undo"]))
    s.round_trip("--accept", "no-conditional-writes", "--archive", "s3://vault/plain", "--accept", "plain-archive")


@case
def an_ignored_condition_is_reported_and_overwrites_nothing(s):
    s.ignored = ["if-none-match"]
    s.purge(code=REFUSED)
    s.purge("--accept", "no-conditional-writes")
    s.send("PUT", "a/1", b"newer")
    same(json.loads(s.drover("rollback", "1", "--yes", code=BLOCKED).stdout)["items"]["conflicts"], 1)
    same(s.send("GET", "a/1")[1], b"newer")
    same(returns(json.loads(s.drover("archive", "find", "--key", "a/1", "--key", "a/2").stdout)),
         {"a/1": "failed", "a/2": "back"})


@case
def the_name_of_a_tier_is_not_sent_back(s):
    s.edit = lambda path: {} if path.endswith(SCRATCH) else {"x-amz-storage-class": "WARM"}
    same(s.plan(), (True, ["about_undo"]))
    s.round_trip(headers=["x-amz-checksum-sha256"])


@case
def tags_are_kept_although_their_count_is_not_sent(s):
    s.edit = lambda _: {"x-amz-tagging-count": None, "cache-control": "added by the server"}
    s.round_trip()


@case
def a_server_that_loses_tags_is_refused_if_the_objects_have_some(s):
    s.ignored = ["x-amz-tagging"]
    s.purge(code=REFUSED)
    same(len(s.versions()), 3)
    for name in s.versions():
        s.send("DELETE", name, query={"tagging": ""})
    s.round_trip("--accept", "tags-lost")


@case
def lost_tags_need_a_decision_if_the_first_object_has_none(s):
    s.ignored = ["x-amz-tagging"]
    s.send("DELETE", "a/0", query={"tagging": ""})
    s.purge(code=REFUSED)
    s.purge("--accept", "tags-lost")


@case
def a_full_bucket_can_be_purged(s):
    s.refuse = lambda method, _: method == "PUT" and (400, "XMinioAdminBucketQuotaExceeded")
    same(s.plan(), (False, ["not_checked"]))


@case
def a_dry_run_names_the_scratch_object_and_only_reads(s):
    assert ".drover-rehearsal" in s.purge("--dry-run").stdout
    same(s.methods, {"GET", "HEAD"})


@case
def the_next_run_removes_what_a_kill_has_left(s):
    before = s.versions()
    s.purge(code=KILLED, fault="objects.rehearsed=kill")
    assert SCRATCH in s.versions()
    s.purge()
    s.drover("rollback", "last", "--yes")
    same((s.versions(), s.count()), (before, 3))


@case
def nothing_is_written_under_a_default_retention(s):
    s.send("PUT", "", b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
           b"<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>",
           {"object-lock": ""})
    same(s.plan(), (False, ["not_checked"]))
    s.round_trip()


@case
def limited_logins_are_not_refused_and_leave_nothing(s):
    for actions in ["s3:PutObject*"], ["s3:DeleteObject*"], ["s3:PutObject*", "s3:DeleteObject*"]:
        s.log_in(*actions)
        same((s.plan()[0], len(s.versions())), (len(actions) == 2, 3))
    s.round_trip()


@case
def a_policy_that_demands_encryption_leads_to_the_settings(s):
    s.refuse = lambda method, headers: method == "PUT" and SSE not in headers and (403, "AccessDenied")
    assert "DROVER_ARCHIVE_SSE" in s.purge("--archive", "s3://vault/secret", code=STORE).stderr
    s.variables["DROVER_ARCHIVE_SSE"] = "AES256"
    assert "DROVER_RESTORE_SSE" in s.purge("--archive", "s3://vault/secret", "--key-file", "none").stderr
    s.variables |= {"DROVER_RESTORE_SSE": "aws:kms", "DROVER_RESTORE_SSE_KEY_ID": "own"}
    s.drover("rollback", "last", "--yes")
    same([fact[-1] for fact in s.facts(SSE + "-aws-kms-key-id")], ["arn:aws:kms:own"] * 3)


@case
def a_failing_bucket_is_a_bad_gateway(s):
    with serving("--data", s.data, "--archive", "s3://vault/away",
                 variables=s.variables | {"AWS_MAX_ATTEMPTS": "1"}) as daemon:
        s.refuse = lambda method, _: method == "PUT" and (503, "ServiceUnavailable")
        job = {"kind": "s3.purge", "store": f"s3://{s.bucket}", "prefixes": ["a"]}
        status, text = ask(daemon.port, "POST", "/operations", job)
        same(status, 502, text)


@case
def a_blocked_batch_is_counted_once_when_it_is_retried(s):
    for words in [], ["--archive", "s3://vault/blocked", "--key-file", "none"], ["--irreversible"]:
        for n in range(3):
            s.send("PUT", f"a/{n}")
        s.hold("ON")
        op = str(json.loads(s.purge(*words, code=BLOCKED).stdout)["id"])
        same((s.count(), s.versions()), (2, ["a/1"]))
        s.hold("OFF")
        s.drover("quarantine", "retry", op)
        s.drover("work")
        same((s.count(), s.versions()), (3, []))


@case
def a_blocked_batch_is_stopped_and_rolled_back(s):
    before = s.facts()
    s.hold("ON")
    s.purge(code=BLOCKED)
    s.drover("stop", "1", "--yes")
    items = json.loads(s.drover("rollback", "1", "--yes").stdout)["items"]
    same((items["done"], items["undone"], s.facts()), (2, 2, before))


@case
def old_versions_come_back_although_no_object_counts_as_deleted(s):
    s.purge("--irreversible")
    for body in b"old", b"new":
        s.send("PUT", "a/1", body)
    s.hold("ON")
    s.purge(code=BLOCKED)
    same((s.count(), len(s.versions())), (0, 1))
    s.drover("rollback", "last", "--yes")
    same((len(s.versions()), s.send("GET", "a/1")[1]), (3, b"new"))


class Acls:
    """Adds Amazon's ACLs to the relay. MinIO has none."""
    OWNER, EVERYBODY = "<ID>own</ID>", "http://acs.amazonaws.com/groups/global/AllUsers"

    def __init__(self, ownership="ObjectWriter", is_denied=False):
        self.ownership, self.is_denied, self.reads, self.written = ownership, is_denied, 0, {}
        self.private = {"a/0"}

    def __call__(self, method, path, query, headers):
        name, asked = path.split("/", 2)[-1], dict(parse_qsl(query, True))
        if grants := {key: headers.pop(key) for key in list(headers) if key.startswith("x-amz-grant-")}:
            self.written[name] = grants
        elif method == "PUT" and not query:
            self.private.add(name)
        if "ownershipControls" in asked:
            return 200, (f"<OwnershipControls><Rule><ObjectOwnership>{self.ownership}</ObjectOwnership></Rule>"
                         "</OwnershipControls>")
        if "acl" not in asked:
            return None
        self.reads += 1
        if self.is_denied:
            return 403, "<Error><Code>AccessDenied</Code></Error>"
        others = [(f"<URI>{self.EVERYBODY}</URI>", "READ"), ("<ID>partner</ID>", "READ")] * (name not in self.private)
        listed = "".join(f"<Grant><Grantee>{grantee}</Grantee><Permission>{permission}</Permission></Grant>"
                         for grantee, permission in [(self.OWNER, "FULL_CONTROL"), *others])
        return 200, (f"<AccessControlPolicy><Owner>{self.OWNER}</Owner><AccessControlList>{listed}"
                     "</AccessControlList></AccessControlPolicy>")


@case
def objects_come_back_with_their_acls(s):
    upload = ElementTree.fromstring(s.send("POST", "a/parts", query={"uploads": ""})[1]).findtext("{*}UploadId")
    etag = s.send("PUT", "a/parts", b"x", {"uploadId": upload, "partNumber": "1"})[0]["etag"]
    s.send("POST", "a/parts", f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
           "</CompleteMultipartUpload>".encode(), {"uploadId": upload})
    s.answer = Acls()
    s.round_trip()
    shared = {"x-amz-grant-full-control": 'id="own"', "x-amz-grant-read": f'uri="{Acls.EVERYBODY}", id="partner"'}
    same(s.answer.written, dict.fromkeys(("a/1", "a/2", "a/parts"), shared))


@case
def an_object_whose_acl_is_refused_comes_back_private_and_is_listed(s):
    before, s.answer = s.facts(), Acls()
    s.purge()
    s.refuse = lambda method, headers: "x-amz-grant-read" in headers and (403, "AccessDenied")
    for _ in range(2):
        items = json.loads(s.drover("rollback", "last", "--yes", code=BLOCKED).stdout)["items"]
        same((items["undone"], items["misfits"], s.facts()), (1, 2, before))


@case
def hidden_acls_need_a_decision_unless_the_bucket_has_none(s):
    s.answer = Acls(is_denied=True)
    refusals = json.loads(s.purge(code=REFUSED).stderr.splitlines()[-1])["error"]["refusals"]
    same(([refusal["accept"] for refusal in refusals], len(s.versions())), (["acls-lost"], 3))
    s.round_trip("--accept", "acls-lost")
    s.answer = Acls("BucketOwnerEnforced", is_denied=True)
    s.round_trip()
    same(s.answer.reads, 0)


@case
def printed_lines_work_as_printed(s):
    words = ("s3", "purge", "--url", f"s3://{s.bucket}", "--prefix", "a", "--yes")
    follow_printed_lines("s3.purge", s.data, words, s.facts, variables=s.variables)


def main():
    skip_suite_if(MINIO.why_missing, "MinIO", len(cases))
    with scratch_folder() as folder, minio_server(str(MINIO.folder), folder) as settings:
        os.environ.update(settings)
        send("PUT", "/vault")
        relay = ThreadingHTTPServer(("127.0.0.1", 0), Relay)
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        return run_each(cases, lambda _: contextlib.nullcontext(Site(folder, relay)))


sys.exit(main())
