#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long tsan="outgrow large_periods" threads=src/archive/tier/writers.c threads=src/archive/tier/spill.c
# labels: threads=src/archive/tier/packer.c
"""A cold tier in a folder has each deleted row once, among kills, stops, rollbacks, erasures, holds and ages.
DuckDB reads the files."""
import json
import os
import pathlib
import shutil
import sys

import paths  # noqa: F401
from advice import Advice, dry_runs, follow
from sql_site import Site
from subject_maps import review
from fake_clock import later
from parquet_readers import duckdb, find_duckdb
from harness import (ALL, BLOCKED, DAMAGED, DROVER, INPUT, KILLED, REFUSED, USAGE, ask, ask_json, case, run_cases,
                     run_drover, same, serving, start_command, until)

ROWS = 600
OLD = "created < '2020-05-01'"  # 484 rows, in four months
ANNS = range(10, ROWS + 1, 10)
TIER_POINTS = ("tier.locked", "tier.begun", "tier.written@2", "tier.committed", "tier.projected")


class Events(Site):
    """Four events a day from 1 January 2020 on. Every tenth is Ann's."""

    def reset(self):
        self.place = pathlib.Path(f"{self.folder}-lake")
        created = {"sqlite": "datetime('2020-01-01', '+' || ((n - 1) * 6) || ' hours')",
                   "postgres": "timestamp '2020-01-01' + (n - 1) * interval '6 hours'",
                   "mariadb": "'2020-01-01' + INTERVAL (n - 1) * 6 HOUR"}[self.dialect]
        time = "DATETIME" if self.dialect == "mariadb" else "TIMESTAMP"
        self.fill("events", f"id INTEGER PRIMARY KEY, created {time}, email VARCHAR(40)",
                  f"n, {created}, CASE WHEN n % 10 = 0 THEN 'ann@example.org' ELSE 'bob@example.org' END", ROWS)
        self.sql("CREATE INDEX by_time ON events (created); CREATE INDEX by_email ON events (email);")

    def add_notes(self):
        """Two for every fifth of the first 500 events."""
        self.fill("notes", "id INTEGER PRIMARY KEY, event_id INTEGER NOT NULL,"
                  " FOREIGN KEY (event_id) REFERENCES events (id)",
                  "n, 5 * ((n - 1) % 100 + 1)", 200)
        self.sql("CREATE INDEX by_event ON notes (event_id);")

    def run(self, *words, days=0, **how):
        return run_drover(self.data, *words, variables=later(days) if days else None, **how)

    def json(self, *words, **how):
        return json.loads(self.run(*words, "--json", **how).stdout)

    def words(self, where=OLD, place=None):
        return ("sql", "purge", "--url", self.url, "--table", "events", "--where", where, "--allow-scan", "--yes",
                "--batch-max", "100", "--tier-to", place or self.place)

    def move(self, *options, where=OLD, **how):
        return self.run(*self.words(where), *options, **how)

    def files(self, table="events"):
        return sorted(self.place.glob(f"{table}/**/*.parquet"))

    def read(self, columns="id", table="events"):
        source = f"read_parquet('{self.place}/{table}/**/*.parquet', hive_partitioning = true, union_by_name = true)"
        return duckdb(f"SELECT {columns} FROM {source} ORDER BY ALL") if self.files(table) else []

    def tiered(self, table="events"):
        return [number for number, in self.read(table=table)]

    def check(self, table="events", count=ROWS, without=()):
        """Table plus tier has each row once, and the files match the record."""
        live = [int(text) for text in self.rows(table, columns="id")]
        same(sorted(live + self.tiered(table)), [n for n in range(1, count + 1) if n not in without])
        same(self.json("tier", "--verify")["tiers"][0]["problems"], [])
        same([path for path in self.place.rglob(".*")], [])

    def erase_ann(self, child=None, **how):
        """`child` is a table that refers to the events. Returns the certificate."""
        path = pathlib.Path(f"{self.folder}-map.json")
        places = {"events": {"store": self.url, "find": {"email": "email"}}}
        links = {self.url: [{"owner": f"{child}.event_id"}] if child else []}
        path.write_text(json.dumps({"version": 3, "identities": ["email"], "links": links, "places": places}))
        review(self.data, path)
        run = self.run("subject", "erase", "email=ann@example.org", "--map", path, "--yes", "--json", **how)
        return run.stdout and self.certificate(json.loads(run.stdout)["id"])

    def certificate(self, number):
        return json.loads(pathlib.Path(f"{self.data}/certificates/op-{number}.json").read_text())

    def archive(self, operation=1):
        return self.json("status", operation)


def open_events(kind, folder):
    return Events(kind, os.path.join(folder, kind))


# ---- each row once ----

@case(*ALL)
def rows_go_to_their_month_and_come_back(site):
    site.move()
    same(site.read("DISTINCT month, count(*) OVER (PARTITION BY month)"),
         [["2020-01", 124], ["2020-02", 116], ["2020-03", 124], ["2020-04", 120]])
    same(len(site.files()), 4)
    site.check()
    before = site.files()
    site.run("restore", 1, "id=7", "--yes")
    same(len(set(site.files()) - set(before)), 1, "only January is written again")
    site.check()
    site.run("restore", 1, "id=8", "--into", "copies", "--yes")
    assert 8 in site.tiered()
    site.move()
    site.check()
    site.run("rollback", 1, "--yes", code=BLOCKED)
    same(site.tiered(), [7])
    site.check()
    assert "kept_for_tier" not in site.archive(1) and site.archive(4)["kept_for_tier"]


@case("sqlite")
def rows_that_outgrow_the_memory_wait_in_a_temporary_file(site):
    site.sql("UPDATE events SET email = hex(randomblob(3000));")
    twin = sorted(site.rows("events", OLD, "email"))
    site.move(fault="tier.piles_bytes=limit:100000")
    same([email for email, in site.read("email")], twin)


@case("sqlite")
def large_periods_are_encoded_while_the_archive_is_read(site):
    site.sql("UPDATE events SET email = hex(randomblob(500));")
    twin = sorted(site.rows("events", OLD, "email"))
    site.move(fault="tier.piles_bytes=limit:100000,tier.round_bytes=limit:300000")
    same([email for email, in site.read("email")], twin)
    groups = f"SELECT count(DISTINCT (file_name, row_group_id)) FROM parquet_metadata('{site.place}/**/*.parquet')"
    assert duckdb(groups)[0][0] > 2 * len(site.files()), "no file has several packs"
    site.check()
    before = site.files()
    site.run("restore", 1, "id=7", "--yes")
    same(len(set(site.files()) - set(before)), 1, "the other parts are known to be equal")
    site.check()


@case("sqlite", long=["postgres"])
def a_killed_purge_and_a_killed_rollback_go_on(site):
    for point in TIER_POINTS:
        shutil.rmtree(site.data, ignore_errors=True)
        site.move(fault=f"{point}=kill,tier.round_bytes=limit:8000", code=KILLED)
        assert site.archive()["status"] != "done"
        site.run("archive", "expire", 1, "--yes", code=REFUSED)
        site.run("run", 1, "--yes", fault="tier.round_bytes=limit:8000")
        site.check()
        site.run("restore", 1, "id=300", "--yes", fault=f"{point.removesuffix('@2')}=kill", code=KILLED)
        site.run("run", 2, "--yes")
        site.check()
        site.run("rollback", 1, "--yes", fault="tier.removed=kill", code=KILLED)
        site.run("rollback", 1, "--yes")
        same(site.files(), [])


def kill_and_stop(site, point, *options):
    """The last batch is in the archive, and nobody knows whether it was deleted."""
    site.move(*options, fault=f"{point}@2=kill", code=KILLED)
    site.run("stop", 1, "--yes")
    site.run("cleanup", "--yes")
    assert site.tiered()
    site.check()
    site.run("run", 1, "--yes")
    same(len(site.tiered()), 484)
    site.check()
    site.run("rollback", 1, "--yes")
    shutil.rmtree(site.data)


@case("sqlite", "postgres", long=ALL)
def a_stopped_purge_has_the_rows_that_it_deleted(site):
    kill_and_stop(site, "erase.archived")
    kill_and_stop(site, "erase.after")
    site.add_notes()
    kill_and_stop(site, "family.changed", "--with-children")
    kill_and_stop(site, "family.committed", "--with-children")


def kill_and_stop_a_restore(site, point, *options):
    """Returns how many events the restore has put back."""
    site.move(*options)
    site.run("restore", 1, "--table", "events", "--yes", fault=f"{point}@2=kill", code=KILLED)
    site.run("stop", 2, "--yes")
    site.run("cleanup", "--yes")
    site.check()
    back = 484 - len(site.tiered())
    if options:
        site.check("notes", 200)
    else:
        same(site.json("status", 2)["items"]["done"], back)
    site.run("run", 2, "--yes")
    same(site.tiered(), [])
    site.check()
    shutil.rmtree(site.data)
    return back


@case("sqlite", "postgres", long=ALL)
def a_stopped_restore_takes_out_the_rows_that_it_put_back(site):
    uncommitted = kill_and_stop_a_restore(site, "restore.before")
    assert 0 < uncommitted < kill_and_stop_a_restore(site, "restore.after") < 484
    site.add_notes()
    uncommitted = kill_and_stop_a_restore(site, "family.changed", "--with-children")
    assert uncommitted < kill_and_stop_a_restore(site, "family.committed", "--with-children") < 484


@case("sqlite")
def a_purge_whose_run_time_is_over_writes_what_it_has_deleted(site):
    site.move("--run-time", "1s", "--rate", 100)
    assert 0 < len(site.tiered()) < 484
    site.check()


@case("sqlite")
def a_row_that_stopped_matching_after_a_crash_is_not_in_the_tier(site):
    site.move(fault="erase.archived=kill", code=KILLED)
    site.sql("UPDATE events SET created = '2030-01-01' WHERE id = 3;")
    site.run("run", 1, "--yes")
    site.check()
    site.run("restore", 1, "id=7", "--yes")
    site.check()


@case("sqlite", "postgres", long=ALL)
def children_leave_the_tier_with_their_parent(site):
    site.add_notes()
    site.move("--with-children")
    site.check("notes", 200)
    site.run("restore", 1, "id=5", "--yes")
    same(len(site.rows("notes", "event_id = 5")), 2)
    site.check("notes", 200)
    site.check()
    site.run("rollback", 1, "--yes")
    same(site.files("notes") + site.files(), [])


@case("sqlite")
def a_row_that_cannot_come_back_stays_in_the_tier(site):
    site.move()
    site.sql("INSERT INTO events VALUES (9, '2026-01-01', 'other');")
    site.run("rollback", 1, "--yes", code=None)
    same(site.read("id, email"), [[9, "bob@example.org"]])


@case("postgres")
def two_purges_write_to_one_place_at_once(site):
    site.sql("CREATE TABLE visits AS TABLE events; ALTER TABLE visits ADD PRIMARY KEY (id);")
    site.move(where="id = 1")
    words = [site.words(), [word if word != "events" else "visits" for word in site.words()]]
    both = [start_command([DROVER, "--data", site.data, *w], fault="tier.begun=delay:500") for w in words]
    same([process.communicate()[1] if process.wait() else 0 for process in both], [0, 0])
    site.check()
    site.check("visits")


# ---- refusals ----

@case("sqlite")
def a_plan_that_cannot_be_kept_is_refused(site):
    site.run(*site.words(place=f"{site.folder}/lake"), code=REFUSED)
    for options in (("--irreversible",), ("--tier-by", "week"), ("--tier-omit", "emial"), ("--tier-keep", "7m"),
                    ("--tier-mask", "mail=hash"), ("--tier-column", "made"), ("--dest", f"{site.url}-old")):
        site.move(*options, code=INPUT)
    site.run(*site.words(place="s3://lake/../other"), code=INPUT)
    site.run("redis", "purge", "--url", "redis://cache", "--match", "a*", "--tier-to", site.place, code=USAGE)
    job = pathlib.Path(f"{site.folder}-job.json")
    job.write_text(json.dumps({"kind": "sql.mask", "store": site.url, "table": "events", "where": OLD,
                               "mask": {"email": None}, "tier_to": str(site.place)}))
    site.run("run", job, "--yes", code=INPUT)
    job.write_text(json.dumps({"kind": "sql.purge", "store": "catalog:tables", "table": "events", "where": OLD,
                               "tier_to": str(site.place)}))
    assert "cold tier" in site.run("run", job, "--yes", code=INPUT).stderr, "a sharded table"
    same(len(site.rows("events")), ROWS)
    assert not site.place.exists()
    site.move(where="id < 9")
    site.move("--tier-by", "day", code=REFUSED)
    site.place.rename(f"{site.place}-unmounted")
    site.move(code=REFUSED)
    same(len(site.rows("events")), ROWS - 8)


@case("sqlite")
def encrypted_archives_need_consent_and_columns_can_be_hidden(site):
    key = f"{site.folder}-key"
    site.run("key", "create", key)
    advice = Advice("engine/tier/plan.c", "allow_unencrypted_tier",
                    "sql purge --url $URL --table events --where 'id < 9' --tier-to $PLACE")
    follow(dry_runs(site.data), advice, URL=site.url, PLACE=site.place)
    site.move("--key-file", key, "--allow-unencrypted-tier", "--tier-mask", "events.email=hash",
              "--tier-omit", "created")
    same([name for name, *_ in duckdb(f"FROM (DESCRIBE FROM '{site.files()[0]}')")],
         ["id", "email", "drover_raw", "month"])
    tokens = site.read("DISTINCT email")
    assert len(tokens) == 2 and all(token.startswith("masked-") for token, in tokens)
    site.run("restore", 1, "id=10", "--yes", "--key-file", key)
    same(site.rows("events", "id = 10", "email"), ["ann@example.org"])
    same(site.read("DISTINCT email"), tokens)


# ---- erasures ----

@case("sqlite", long=["postgres"])
def an_erased_person_leaves_when_the_erasure_is_final(site):
    site.move()
    site.erase_ann()
    site.run("rollback", 2, "--yes")
    site.check()
    erasure = site.erase_ann()
    assert erasure["verified"], erasure
    site.run("archive", "expire", 1, "--yes", code=REFUSED)
    site.run("subject", "finalize", erasure["operation"], "--yes", fault="tier.committed=kill", code=KILLED)
    site.run("subject", "finalize", "--due", "--yes")
    site.check(without=ANNS)
    site.run("restore", 1, "id=11", "--yes", days=400)
    site.check(without=ANNS)


@case(*ALL)
def an_erasure_waits_for_a_hold_on_rows_that_are_only_in_the_tier(site):
    site.move()
    for name, where in (("of-bob", "id = 11 AND created < '2021-01-01'"), ("of-ann", "id = 20")):
        site.run("legal-hold", "add", name, "--url", site.url, "--table", "events", "--where", where, "--note", "a")
    erasure = site.erase_ann()["operation"]
    site.run("subject", "finalize", erasure, "--yes", code=REFUSED)
    assert 20 in site.tiered()
    site.run("legal-hold", "release", "of-ann", "--yes")
    site.run("subject", "finalize", erasure, "--yes")
    site.check(without=ANNS)


@case("sqlite")
def children_leave_with_a_person_after_their_table_was_renamed(site):
    site.add_notes()
    site.move("--with-children")
    site.sql("ALTER TABLE notes RENAME TO remarks;")
    site.erase_ann("remarks", code=REFUSED)  # two columns do not tell which table it is
    site.run("tier", "--table", "notes", "--rename-to", "remarks")
    site.sql("DELETE FROM remarks; DELETE FROM events WHERE email = 'ann@example.org';")  # the account is closed
    erasure = site.erase_ann("remarks")
    assert erasure["verified"], erasure
    site.run("subject", "finalize", erasure["operation"], "--yes")
    site.check(without=ANNS)
    same([number for number, in site.read("event_id", "notes") if number in ANNS], [])


@case("sqlite")
def a_masked_column_that_is_renamed_does_not_become_readable(site):
    site.add_notes()
    site.sql("ALTER TABLE notes ADD email TEXT;")
    site.move("--with-children", "--tier-mask", "email=hash", where="id < 50")
    site.sql("ALTER TABLE events RENAME email TO contact;")
    site.move("--with-children", "--tier-mask", "email=hash", code=REFUSED)
    site.move("--with-children", "--tier-mask", "email=hash", "--tier-omit", "contact")


@case("sqlite")
def without_the_archive_the_certificate_names_the_files(site):
    site.move("--archive-days", 1)
    site.run("archive", "expire", "--due", "--yes", days=2)
    certificate = site.erase_ann(days=2)
    assert not certificate["verified"]
    same([row["file"] for row in certificate["tier_files"]], list(map(str, site.files())))


@case("sqlite")
def an_imported_archive_does_not_hide_a_tier_that_cannot_be_adopted(site):
    site.move()
    shutil.rmtree(site.place / "_drover")  # as version 0.6.0 has left it
    lost = f"{site.data}-lost"
    os.rename(site.data, lost)
    site.run("archive", "import", f"{lost}/archive", "--yes")
    assert not site.erase_ann()["verified"]
    before = site.files()
    for words in ("restore", 1, "id=7"), ("rollback", 1):
        assert any(str(site.place) in str(warning) for warning in site.json(*words, "--dry-run")["warnings"]), words
    site.run("restore", 1, "id=7", "--yes")
    same(site.files(), before)


# ---- years ----

@case("sqlite")
def old_months_go_unless_they_are_held(site):
    site.sql("UPDATE events SET created = datetime('now', 'start of month', '-' || (id % 3 + 1) || ' months');")
    site.move("--tier-keep", "1y", where="id <= 300")
    site.move("--archive-days", 1, where="id <= 450")
    site.run("legal-hold", "add", "case", "--url", site.url, "--table", "events", "--where", "id = 5", "--note", "a")
    site.run("archive", "expire", "--due", "--yes", days=500)
    site.check()
    site.run("legal-hold", "release", "case", "--yes")
    site.run("archive", "expire", "--due", "--yes", days=2)
    site.run("legal-hold", "add", "again", "--url", site.url, "--table", "events", "--where", "id = 400", "--note", "b")
    assert site.archive(2)["archive_expired"]
    site.run("archive", "expire", "--due", "--yes", days=500)
    site.check()
    site.run("legal-hold", "release", "again", "--yes")
    site.run("sql", "purge", "--url", site.url, "--table", "events", "--where", "id = 600", "--yes", days=5000)
    same(len(site.tiered()), 450, "a clock that is years ahead removes nothing by itself")
    site.run("archive", "expire", "--due", "--yes", days=500)
    same(site.files(), [])
    assert site.archive(1)["archive_expired"]


@case("sqlite")
def a_longer_age_counts_even_if_nothing_is_due(site):
    site.sql("UPDATE events SET created = datetime('now', '-40 days');")
    site.move("--tier-keep", "1y", where="id <= 300")
    site.move("--tier-keep", "3y", where="id <= 300")
    site.run("restore", 1, "id=7", "--yes")
    site.run("archive", "expire", "--due", "--yes", days=500)
    site.check()
    site.run("sql", "purge", "--url", site.url, "--table", "events", "--where", "id = 600", "--yes", days=1200)
    same(site.files(), [])
    assert site.archive()["archive_expired"]


@case("sqlite")
def a_damaged_archive_takes_nothing_out_of_the_tier(site):
    site.move()
    erasure = site.erase_ann()["operation"]
    segment = max(pathlib.Path(site.data, "archive/op-1").glob("*.dra"), key=lambda path: path.stat().st_size)
    with segment.open("r+b") as file:
        file.seek(segment.stat().st_size // 2)
        file.write(bytes(200))
    site.run("subject", "finalize", erasure, "--yes", code=None)
    same(len(site.tiered()), 484)
    certificate = site.certificate(erasure)
    same((certificate["verified"], len(certificate["tier_files"])), (False, 4))


@case("sqlite")
def nightly_files_are_joined_and_can_be_cut_again(site):
    for night in range(1, 14):
        site.move("--archive-days", 1 if night == 2 else 90, where=f"id <= {night * 20}")
    same([len(list(folder.iterdir())) for folder in sorted((site.place / "events").iterdir())], [1, 1, 1])
    site.run("archive", "expire", "--due", "--yes", days=2)
    site.run("rollback", 3, "--yes", days=2)
    same(site.rows("events", "id <= 260", "min(id), max(id)"), ["41|60"])
    site.check()


@case("sqlite")
def lost_and_changed_files_are_found_and_written_again(site):
    site.move()
    first, second, third, _ = site.files()
    first.unlink()
    with second.open("r+b") as file:
        file.seek(40)
        file.write(b"damage")
    stranger = shutil.copy(third, third.with_name("copy.parquet"))

    def codes(*options):
        return sorted(one["code"] for one in site.json("tier", *options, code=DAMAGED)["tiers"][0]["problems"])

    same(codes(), ["missing", "unknown"])
    same(codes("--verify"), ["changed", "missing", "unknown"])
    same(codes("--repair", "--verify"), ["unknown"])
    stranger.unlink()
    site.check()
    site.run("archive", "expire", 1, "--yes")
    site.files()[0].unlink()
    same(site.json("tier", site.place, "--repair")["lost_rows"], 124)


@case("sqlite")
def views_without_a_tier_are_empty_and_get_a_warning(site):
    run = site.run("tier", "--sql", "duckdb")
    same((run.stdout, "--tier-to" in run.stderr), ("", True))


# ---- daemons and policies ----

@case("sqlite")
def a_daemon_writes_only_where_it_may(site):
    config = pathlib.Path(f"{site.folder}-config.json")
    config.write_text(json.dumps({"tiers": [str(site.place.parent / "other"), str(site.place)]}))
    job = {"kind": "sql.purge", "store": site.url, "table": "events", "where": OLD}
    with serving("--data", site.data, "--config", config) as daemon:
        for place in (f"{site.place}2", f"{site.place}/../x", "s3://lake/shop"):
            status, text = ask(daemon.port, "POST", "/operations", {**job, "tier_to": place})
            assert status in (400, 409, 422), (status, text)
        for place, is_warned in (f"{site.place}2", True), (site.place, False):
            plan = site.run(*site.words(place=place), "--config", config, "--dry-run")
            same('"tiers"' in plan.stdout + plan.stderr, is_warned, place)
        site.run(*site.words(place=f"{site.place}2"), code=(BLOCKED, REFUSED))  # planned here, and left to the daemon
        same(len(site.rows("events")), ROWS)
        site.run("stop", "last", "--yes", code=None)
        options = {"url": site.url, "table": "events", "where": OLD, "tier-to": str(site.place),
                   "tier-mask": ["email=null"]}
        planned = ask_json(daemon.port, "/plans", {"kind": "sql.purge", "options": options})
        assert planned, planned
        number = ask_json(daemon.port, "/operations", {**job, "tier_to": str(site.place)})["id"]
        until(lambda: ask_json(daemon.port, f"/operations/{number}")["status"] == "done")
        same(site.json("tier", "--server", daemon.url)["tiers"][0]["tables"][0]["rows"], 484)
    site.check()


@case("sqlite")
def a_policy_has_its_tier_beside_its_file(site):
    policies = pathlib.Path(f"{site.folder}-policies.yaml")
    policies.write_text(f"""policies:
      old-events: {{store: "{site.url}", table: events, where: "{OLD}", schedule: "@daily", approve_above: 1000,
                    tier_to: {site.place.name}, tier_by: year, tier_mask: {{email: null}}}}""")
    site.run("policy", "run", "old-events", "--policies", policies, "--yes")
    same(site.read("DISTINCT year, email"), [[2020, None]])
    site.check()


if __name__ == "__main__":
    find_duckdb("the cold tier, read by DuckDB")
    sys.exit(run_cases(open_events))
