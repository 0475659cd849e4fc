#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Cold tiers in real SeaweedFS and MinIO: refused plans, outages, lost replies, versions and large files. DuckDB reads
the downloaded objects, and table plus tier must have each row once. A case's name begins with its server's."""
import contextlib
import itertools
import os
import re
import shutil
import sys
import urllib.parse

import paths  # noqa: F401
from conda import find_programs
from harness import (DROVER, FULL, IS_LONG, KILLED, REFUSED, STORE, attempt, choose, finish,
                     running, scratch_folder, skip, until)
from lake import Lake
from parquet_readers import find_duckdb
from s3_client import exchange, minio_server, s3_server, send
from sql_site import open_site
from tcp_proxy import Rule, TcpProxy

COLUMNS = "id, created, word"
UPLOAD, REMOVAL = rb"^PUT [^ ]*\.parquet", rb"^(DELETE [^ ]*\.parquet|POST [^ ]*\?delete)"
ALWAYS = 10**6
prefixes = (f"shop{n}" for n in itertools.count())


class BucketLake(Lake):
    """A new prefix, and a table of 120 rows with one for each day from January 2020 on."""

    def __init__(self, site, bucket="lake"):
        self.bucket, self.prefix = bucket, next(prefixes)
        super().__init__(site, f"s3://{bucket}/{self.prefix}")
        site.fill("events", "id integer PRIMARY KEY, created date, word text",
                  "n, date('2020-01-01', (n - 1) || ' days'), 'w' || n", rows=120)
        self.twin = site.rows("events")

    def keys(self, **query):
        listing = send("GET", f"/{self.bucket}", prefix=f"{self.prefix}/", **query or {"list_type": "2"})[1]
        return sorted(re.findall("<Key>([^<]*)", listing.decode()))

    def fetch(self):
        shutil.rmtree(self.folder, ignore_errors=True)
        for key in self.keys():
            path = self.folder / key.removeprefix(f"{self.prefix}/")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(send("GET", f"/{self.bucket}/{key}")[1])

    def check_events(self, in_table):
        assert self.site.number("SELECT count(*) FROM events") == in_table
        self.check("events", COLUMNS, self.twin)

    def status(self):
        return self.ask("status", "1", code=None)["status"]


@contextlib.contextmanager
def proxy_with(*rules):
    """Yields a proxy in front of the server. Its `variables` lead drover there."""
    with contextlib.closing(TcpProxy(urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"]).port)) as proxy:
        proxy.set(*rules)
        proxy.variables = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{proxy.port}", "AWS_MAX_ATTEMPTS": "1"}
        yield proxy


def rows_go_to_the_bucket_and_come_back(site):
    lake = BucketLake(site)
    lake.purge("events", "id <= 20")
    lake.purge("events", "id <= 70")
    lake.check_events(50)
    assert [key.split("/")[1:3] for key in lake.keys()] == [["_drover", "owner.json"], ["_drover", "record.json"],
                                                            *(["events", f"month=2020-0{n}"] for n in (1, 2, 3))]
    lake.run("restore", "2", "--key", "25", "--key", "65", "--yes")
    lake.check_events(52)
    lake.run("rollback", "1", "--yes")
    lake.check_events(72)
    lake.run("rollback", "2", "--yes")
    assert (site.rows("events"), lake.keys()) == (lake.twin, [])


def a_bucket_that_cannot_be_written_refuses_the_plan(site):
    lake = BucketLake(site)
    for variables in ({"AWS_SECRET_ACCESS_KEY": "mistyped"}, {"AWS_ACCESS_KEY_ID": "mistyped"}):
        lake.purge("events", "id <= 70", variables=variables, code=REFUSED)
    with proxy_with(Rule("cut_before", rb"^PUT", times=ALWAYS)) as proxy:
        lake.purge("events", "id <= 70", variables=proxy.variables, code=STORE)
    Lake(site, "s3://mistyped/shop").purge("events", "id <= 70", code=REFUSED)
    assert exchange("HEAD", "/mistyped", b"", None, {})[0] == 404
    assert (site.rows("events"), lake.keys()) == (lake.twin, [])


def the_operation_and_its_archive_wait_for_an_absent_bucket(site):
    lake = BucketLake(site)
    outage = Rule("cut_before", UPLOAD, nth=2, times=ALWAYS)
    with proxy_with(outage) as proxy:
        with running(DROVER, "--data", site.data, *lake.job("events", "id <= 70"), variables=proxy.variables) as purge:
            until(lambda: outage.done >= 2)
            assert lake.status() != "done"
            lake.run("archive", "expire", "1", "--yes", variables=proxy.variables, code=REFUSED)
            proxy.set()
            assert purge.wait(120) == 0
    assert lake.status() == "done"
    lake.check_events(50)


def the_archive_of_a_stopped_purge_stays_until_its_files_are_written(site):
    lake = BucketLake(site)
    lake.purge("events", "id <= 70", fault="tier.written=kill", code=KILLED)
    with proxy_with(Rule("cut_before", rb"^[A-Z]+ /", times=ALWAYS)) as proxy:
        lake.run("stop", "1", "--yes", variables=proxy.variables, code=None)
        assert lake.status() == "stopped"
        lake.run("archive", "expire", "1", "--yes", variables=proxy.variables, code=FULL)
    lake.run("archive", "verify", "1")
    lake.run("archive", "expire", "1", "--yes")
    lake.check_events(50)


def lost_replies_repeat_no_row(site):
    lake = BucketLake(site)
    for words, in_table, rules in (
            (lake.job("events", "id <= 70"), 50, [Rule("cut_after", UPLOAD, nth=2)]),
            (("restore", "1", "--key", "5", "--yes"), 51, [Rule("cut_after", UPLOAD), Rule("cut_after", REMOVAL)]),
            (("rollback", "1", "--yes"), 120, [Rule("cut_after", REMOVAL)])):
        with proxy_with(*rules) as proxy:
            lake.run(*words, variables=proxy.variables)
        assert all(rule.done for rule in rules)
        lake.check_events(in_table)


def no_old_version_of_a_file_remains(site):
    lake = BucketLake(site, "versioned")
    lake.purge("events", "id <= 20")
    with proxy_with(Rule("cut_after", UPLOAD)) as proxy:  # the repeated request makes a second version
        lake.purge("events", "id <= 70", variables=proxy.variables | {"AWS_MAX_ATTEMPTS": "3"})
    lake.run("restore", "2", "--key", "25", "--key", "40", "--key", "65", "--yes")
    lake.check_events(53)
    assert lake.keys(versions="") == lake.keys()
    for operation in "1", "2":
        lake.run("rollback", operation, "--yes")
    assert lake.keys(versions="") == []


def a_file_of_several_parts_is_written_and_copied(site):
    lake = BucketLake(site)
    site.sql("UPDATE events SET word = hex(randomblob(700000)) WHERE id <= 31;")
    twin = site.rows("events")
    rules = Rule("cut_after", rb"^PUT [^ ]*partNumber=2"), Rule("cut_after", rb"^POST [^ ]*uploadId=")
    with proxy_with(*rules) as proxy:
        lake.purge("events", "id <= 20", batch=4, variables=proxy.variables)
    assert all(rule.done for rule in rules)
    lake.purge("events", "id <= 40", batch=4)
    lake.check("events", COLUMNS, twin)
    assert [path.stat().st_size > 16 << 20 for path in lake.files("events")] == [True, False]
    lake.run("rollback", "2", "--yes")
    lake.check("events", COLUMNS, twin)
    assert lake.keys(uploads="") == []


def the_record_moves_to_shared_state(site):
    lake = BucketLake(site)
    lake.purge("events", "id <= 20", "--tier-keep", "50y")
    with contextlib.closing(open_site("postgres", os.path.dirname(site.folder))) as state:
        shared = ("--state", state.url, "--archive", f"s3://lake/archives-{lake.prefix}", "--key-file", "none")
        lake.run("state", "migrate", *shared, "--yes")
        lake.data = f"{site.data}-other"
        lake.options = shared
        lake.purge("events", "id <= 70", "--tier-keep", "50y")
        lake.run("restore", "1", "--key", "5", "--yes")
        lake.check_events(51)
        lake.run("rollback", "2", "--yes")
        lake.run("archive", "expire", "--due", "--yes")
        lake.run("tier", "--repair")
        lake.check_events(101)


CASES = [the_record_moves_to_shared_state,
         rows_go_to_the_bucket_and_come_back, a_bucket_that_cannot_be_written_refuses_the_plan,
         the_operation_and_its_archive_wait_for_an_absent_bucket,
         the_archive_of_a_stopped_purge_stays_until_its_files_are_written, lost_replies_repeat_no_row,
         no_old_version_of_a_file_remains, *[a_file_of_several_parts_is_written_and_copied] * IS_LONG]


def run_on(server, package, start):
    chosen = choose({f"{server} {function.__name__}": function for function in CASES})
    if not chosen:
        return
    programs = find_programs(package)
    if programs.why_missing:
        skip(server, programs.why_missing, len(chosen))
        return
    with scratch_folder() as folder, start(str(programs.folder), folder) as settings:
        os.environ.update(settings)
        for bucket in "lake", "versioned":
            exchange("PUT", f"/{bucket}", b"", None, {})
        send("PUT", "/versioned", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
             versioning="")
        site = open_site("sqlite", folder)
        for name, function in chosen.items():
            site.renew()
            attempt(name, function, site)


def main():
    find_duckdb("cold tiers in buckets")
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull,
                      AWS_EC2_METADATA_DISABLED="true")
    run_on("seaweedfs", "seaweedfs", lambda _, folder: s3_server(folder, "lake", "versioned"))
    run_on("minio", "minio", minio_server)
    return finish()


if __name__ == "__main__":
    sys.exit(main())
