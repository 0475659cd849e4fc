#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan tsan=a_hold_that_comes threads=src/adapters/s3/objects_store.c
"""`drover s3 purge` and its undo, on a real S3 server. Usage: BUILD [NAME...]

The cases have odd names, metadata, versions, kills and conflicts."""
import contextlib
import hashlib
import json
import os
import pathlib
import random
import sys
import tempfile
import time
import xml.etree.ElementTree as ElementTree

import paths  # noqa: F401
from redis_site import wait_until
from s3_client import s3_server, send, why_no_bucket
from harness import BLOCKED, INPUT, KILLED, REFUSED, UNHEALTHY, choose, run_drover, run_each, skip_suite_if

COPIED = ("content-type", "cache-control", "content-disposition", "content-encoding", "x-amz-meta-")
cases = []
case = cases.append


class Site:
    """One case's data folder, and its folder in the buckets."""

    def __init__(self, folder, name):
        self.data, self.top, self.bucket, self.variables = f"{folder}/{name}", name + "/", "files", {}

    def put(self, name, body=b"x", **headers):
        send("PUT", f"/{self.bucket}/{self.top}{name}", body, {k.replace("_", "-"): v for k, v in headers.items()})

    def describe(self, key, version):
        query = {"versionId": version} if self.bucket == "versioned" else {}
        headers, data = send("GET", f"/{self.bucket}/{key}", **query)
        tags = ElementTree.fromstring(send("GET", f"/{self.bucket}/{key}", tagging="", **query)[1])
        return (hashlib.sha256(data).hexdigest(), {k: v for k, v in headers.items() if k.startswith(COPIED)},
                {tag.findtext("{*}Key"): tag.findtext("{*}Value") for tag in tags.iterfind(".//{*}Tag")})

    def objects(self):
        """The history of every name, the newest version first."""
        found = {}
        for entry in ElementTree.fromstring(send("GET", f"/{self.bucket}", prefix=self.top, versions="")[1]):
            if (key := entry.findtext("{*}Key")) and not key.endswith("/"):
                found.setdefault(key.removeprefix(self.top), []).append(
                    "marker" if entry.tag.endswith("Marker") else self.describe(key, entry.findtext("{*}VersionId")))
        return found

    def drover(self, *words, code=0, **variables):
        return run_drover(self.data, *words, code=code, variables=self.variables | variables)

    def json(self, *words, **more):
        return json.loads(self.drover(*words, "--json", **more).stdout)

    def purge(self, *words, prefix="", **more):
        chosen = () if prefix is None else ("--prefix", self.top + prefix)
        return self.drover("s3", "purge", "--url", f"s3://{self.bucket}", *chosen, "--yes", "--batch-min", "3",
                           "--batch-max", "3", *words, **more)

    def roll_back(self, code=0):
        self.drover("rollback", "1", "--yes", code=code)

    def erased(self):
        return self.json("status", "1")["items"]["done"]


@case
def folder_markers_and_acls_come_back(s):
    s.top = ""  # SeaweedFS cannot set the ACL of a name with a slash
    names = ["marked/", *(f"marked/{n}" for n in range(9))]
    for name in *names, "public":
        s.put(name, b"" if name.endswith("/") else b"x")
    send("PUT", "/files/public", b"", {"x-amz-acl": "public-read"}, acl="")
    s.purge("--key", "public", prefix="marked")
    s.roll_back()
    listing = ElementTree.fromstring(send("GET", "/files", prefix="marked")[1])
    assert [key.text for key in listing.iterfind(".//{*}Key")] == names
    assert b"/AllUsers" in send("GET", "/files/public", acl="")[1]


@case
def objects_come_back_with_all_they_had(s):
    names = ["a b+c%20d.txt", "a..b", "é 🐑/<x>&'\"?#", "a/b", "a-b", "a.c/d", "a0", "*", "deep/" * 9 + "x"]
    for n, name in enumerate(names):
        s.put(f"users/4/{name}", name.encode() * n, content_type=f"text/x-{n}; charset=utf-8")
    s.put("users/4/rich", x_amz_meta_user="two  spaces", x_amz_meta_user_id="4", x_amz_meta_empty="",
          cache_control="no-store", content_disposition='attachment; filename="a b"', content_type="image/png",
          x_amz_tagging="kind=a%20b%2Bc&none=")
    s.put("users/4/large", random.Random(1).randbytes(9_000_000), content_type="video/mp4", x_amz_meta_a="1",
          x_amz_tagging="size=large")
    for name in ("users/42/photo", "users/4.txt", "avatar", "avatar2"):
        s.put(name, content_type="text/plain")
    before = s.objects()
    chosen = ("--key", s.top + "avatar", "--key", s.top + "users", "--key", s.top + "users/4/a0")
    assert "a b+c%20d.txt" in s.purge("--dry-run", "--sample", "20", *chosen, prefix="users/4").stdout
    s.purge(*chosen, prefix="users/4")
    assert (set(s.objects()), s.erased()) == ({"users/42/photo", "users/4.txt", "avatar2"}, 12)
    rows = map(json.loads, s.drover("archive", "export", "1", "--format", "jsonl", "--output", "-").stdout.splitlines())
    assert {row["key"].removeprefix(s.top) for row in rows} == set(before) - set(s.objects())
    s.drover("restore", "1", "--key", s.top + "users/4/large", "--yes")
    assert len(s.objects()) == 4
    s.roll_back()
    assert s.objects() == before


@case
def a_changed_object_is_archived_anew_and_a_rollback_never_overwrites(s):
    for name in "abc":
        s.put(name, content_type="text/plain")
    s.purge(code=KILLED, DROVER_FAULT="erase.before=kill")
    s.put("a", b"changed", content_type="text/plain")
    s.put("b", content_type="text/plain", x_amz_tagging="only=tags")
    before = s.objects()
    s.drover("work")
    assert (s.objects(), s.erased()) == ({}, 3)
    s.put("c", b"new", content_type="text/plain")
    before["c"] = s.objects()["c"]
    s.roll_back(BLOCKED)
    assert s.objects() == before
    s.purge("--key", s.top + "a", prefix=None)
    send("DELETE", f"/{s.bucket}/{s.top}b")
    s.roll_back(BLOCKED)
    assert set(s.objects()) == {"b", "c"}, "a repeat leaves a later purge alone"
    s.purge("--key", s.top + "b", "--irreversible", prefix=None)
    s.roll_back(BLOCKED)
    assert set(s.objects()) == {"c"}


@case
def every_version_goes_and_comes_back_despite_a_kill(s):
    s.bucket = "versioned"
    for n in range(3):
        for name in ("4/kept", "4/hidden", "4/kept2", "4/more", "42/other"):
            s.put(name, f"{name} {n}".encode(), content_type="text/plain", x_amz_tagging=f"n={n}")
    send("DELETE", f"/versioned/{s.top}4/hidden")
    before = s.objects()
    s.purge(prefix="4")
    assert set(s.objects()) == {"42/other"}
    s.roll_back()
    assert s.objects() == before
    s.data += ".killed"
    s.purge(prefix="4", code=KILLED, DROVER_FAULT="objects.older=kill")
    s.drover("work")
    assert set(s.objects()) == {"42/other"}
    s.roll_back()
    assert {name: history[:len(before[name])] for name, history in s.objects().items()} == before


@case
def the_current_version_is_current_again_although_an_older_one_predates_versioning(s):
    s.bucket = f"late-{os.getpid()}"
    send("PUT", f"/{s.bucket}")
    s.put("contract", b"draft")
    second = int(time.time())
    wait_until(lambda: int(time.time()) > second)  # a listing has whole seconds
    send("PUT", f"/{s.bucket}", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
         versioning="")
    s.put("contract", b"signed")
    s.purge()
    assert s.objects() == {}
    s.roll_back()
    assert send("GET", f"/{s.bucket}/{s.top}contract")[1] == b"signed" and len(s.objects()["contract"]) == 2


@case
def the_marker_of_a_folder_goes_with_its_objects(s):
    s.bucket = "versioned"
    s.put("4/scans/1.pdf")
    s.put("4/scans/", b"")
    assert "tried" not in s.purge(prefix="4").stderr
    assert s.objects() == {}


@case
def a_leading_slash_does_not_select_the_name_without_it(s):
    s.put("4/photo")
    for option, name in ("--prefix", "4"), ("--key", "4/photo"):
        s.purge(option, f"/{s.top}{name}", prefix=None, code=INPUT)
    assert set(s.objects()) == {"4/photo"}


@case
def a_long_list_and_an_age_select_exactly(s):
    for n in (1, 2, 599, 1000):
        s.put(f"{n}/file")
    listed = pathlib.Path(s.data + ".txt")
    listed.write_text("".join(f"{s.top}{n}\r\n" for n in range(2, 600)))
    assert json.loads(s.purge("--older-than", "1h", "--json").stdout)["items"]["done"] == 0
    s.purge("--prefixes-from", str(listed), "--irreversible", prefix=None)
    assert set(s.objects()) == {"1/file", "1000/file"}
    second = int(time.time())
    while int(time.time()) == second:  # a cutoff is a whole second
        time.sleep(0.05)
    s.purge("--older-than", "0")
    assert s.objects() == {}


@case
def a_hold_that_comes_in_mid_run_keeps_its_objects(s):
    for name in ("4/a", "4/b", "42/a", "c", "d"):
        s.put(name)
    s.purge(code=KILLED, DROVER_FAULT="erase.before=kill")
    hold = s.json("legal-hold", "add", "case", "--url", "s3://files", "--prefix", s.top + "4", "--key", s.top + "c",
                  "--note", "a test")
    s.drover("work")
    assert (set(s.objects()), hold["items"]) == ({"4/a", "4/b", "c"}, 3)
    assert json.loads(s.purge("--dry-run", "--json").stdout)["held"] == 3
    s.drover("legal-hold", "release", "case", "--yes")
    s.purge()
    assert s.objects() == {}


@case
def a_hold_is_counted_and_a_lifecycle_rule_on_it_is_warned_of(s):
    def warnings(name, *words):
        return s.json("legal-hold", "add", name, "--url", "s3://files", "--note", "a test", *words)["warnings"]

    for name in ("4/a", "4/logs/b", "5/a"):
        s.put(name)
    assert warnings("before", "--prefix", s.top + "4") == []
    send("PUT", "/files", f"<LifecycleConfiguration><Rule><ID>logs</ID><Status>Enabled</Status><Filter><Prefix>{s.top}"
         "4/logs/</Prefix></Filter><Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>".encode(),
         lifecycle="")
    try:
        assert s.top + "4/logs/" in warnings("folder", "--prefix", s.top + "4")[0]
        assert len(warnings("inside", "--key", s.top + "4/logs/b")) == 1
        assert warnings("beside", "--prefix", s.top + "5", "--key", s.top + "4/a") == []
    finally:
        send("DELETE", "/files", lifecycle="")
    send("DELETE", f"/files/{s.top}5/a")
    (issue,) = s.json("health", code=UNHEALTHY)["issues"]
    assert [(one["hold"], one["most"], one["now"]) for one in issue["details"]] == [("beside", 2, 1)], issue
    purge = "s3", "purge", "--url", "s3://files", "--prefix", s.top + "6", "--yes"
    run_drover(f"{s.data}-other", *purge, code=REFUSED, variables=s.variables)
    for hold in s.json("legal-hold", "list")["legal_holds"]:
        s.drover("legal-hold", "release", hold["name"])


@case
def a_mistake_never_widens_the_selection(s):
    s.put("file")
    for words in (("--prefix", ""), ("--prefix", "/"), ("--key", ""), ("--prefix", s.top + "a/.."),
                  ("--keys-from", os.devnull), ("--prefix", "s3://files/x")):
        s.purge(*words, prefix=None, code=INPUT)
    s.purge(prefix=None, code=REFUSED)
    s.purge(prefix="*")
    assert set(s.objects()) == {"file"}


@case
def a_purge_does_not_continue_at_another_endpoint(s):
    s.put("file")
    s.purge(code=KILLED, DROVER_FAULT="erase.read=kill")
    s.drover("run", "1", "--yes", code=BLOCKED,
             AWS_ENDPOINT_URL=os.environ["AWS_ENDPOINT_URL"].replace("127.0.0.1", "localhost"))
    assert set(s.objects()) == {"file"}


@case
def a_rollback_does_not_write_to_another_servers_bucket_of_that_name(s):
    own, created = os.environ["AWS_ENDPOINT_URL"], int(time.time())
    wait_until(lambda: time.time() >= created + 1)
    with s3_server(s.data + "-s3", "files") as other:
        created = int(time.time())
        wait_until(lambda: time.time() >= created + 1)
        s.put("file")
        s.purge()
        s.drover("rollback", "1", "--yes", code=BLOCKED, **other)
        s.drover("restore", "1", "--key", s.top + "file", "--yes", code=REFUSED, **other)
        s.drover("rollback", "1", "--yes", AWS_ENDPOINT_URL=own.replace("127.0.0.1", "localhost"))
        assert set(s.objects()) == {"file"}
        s.drover("rollback", "1", "--yes", "--url", "s3://files", "--same-database", **other)


@case
def the_archives_in_the_bucket_are_spared(s):
    s.put("file", content_type="text/plain")
    s.variables = {"DROVER_KEY_FILE": "none", "DROVER_ARCHIVE": f"s3://files/{s.top}archives"}
    before = s.objects()
    s.purge()
    s.purge(prefix="archives/x", code=REFUSED)
    s.purge()
    s.roll_back()
    assert s.objects()["file"] == before["file"]


@case
def archives_below_any_other_prefix_are_spared(s):
    s.put("file")
    s.variables = {"DROVER_KEY_FILE": "none", "DROVER_ARCHIVE": f"s3://files/{s.top}earlier"}
    s.purge()
    s.drover("legal-hold", "add", "case", "--url", "s3://files", "--prefix", "unrelated", "--note", "test")
    s.drover("legal-hold", "release", "case")
    del s.variables["DROVER_KEY_FILE"]
    s.drover("key", "create", "--key-file", s.data + ".key")
    s.put("second")
    s.purge()
    s.put(f"third/marks/{'c' * 32}", b'{"generation":1,"last_operation":1}')
    archives = set(s.objects())
    s.put(f"{'a' * 32}/{'b' * 32}/manifest.json")  # an application's
    s.put(f"legal-holds/{'a' * 32}.pdf")
    s.put(f"marks/{'a' * 32}")
    s.data, s.variables = s.data + "-other", {}
    s.purge()
    assert set(s.objects()) == archives and any(name.endswith("/key") for name in archives)


def main():
    skip_suite_if(why_no_bucket(), "S3", len(choose(cases)))
    with tempfile.TemporaryDirectory() as folder, s3_server(folder + "/s3", "files", "versioned") as settings:
        os.environ.update(settings)
        send("PUT", "/versioned", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
             versioning="")
        return run_each(cases, lambda name: contextlib.nullcontext(Site(folder, name)))


sys.exit(main())
