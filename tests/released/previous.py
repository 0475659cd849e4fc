# SPDX-License-Identifier: Apache-2.0
"""The other direction: the build stores something, and an older release must honour or refuse it.

To honour is to leave the data that the build would leave. To refuse is to fail and leave the data as it was."""
import functools
import json
import shutil

import cases
import catalog
import operations
import people
import shared
import snapshot
import standing
from lost_folder import lose
from program import same
from standing import STORE, column
from harness import DAMAGED, KILLED

# The stores that start most quickly come first.
GROUP_ORDER = ("sqlite", "table", "sharded", "peers", "redis", "qdrant", "s3", "postgres", "mariadb", "fdw", "mongodb",
               "opensearch")
EVENTS = {"kind": "sql.purge", "table": "events", "where": "user_id < 5", "allow_scan": True}
PERSON = ("name=it's 2",)


def honoured_or_refused(drover, store, words, expected):
    before = store.contents(drover.folder)
    code = drover.exit_code(*words, "--yes")
    assert code >= 0, f"drover {words} died of signal {-code}"
    same(f"data after drover {words} exited {code}", store.contents(drover.folder), expected if code == 0 else before)
    return code == 0


def older(new_drover, program):
    drover = new_drover()
    drover.program = program
    return drover


# --- the state as the build leaves it ---

def check_operation(program, new_drover, store, name, case):
    operations.record(new_drover, store, name, case)
    drover = older(new_drover, program)
    operations.unpack(drover, store, name, case.place)
    op = json.loads((drover.folder / "expected.json").read_text())["op"]
    before = store.contents(drover.folder)
    verb = "run" if case.futures[0].startswith("run") else "rollback"
    if drover.exit_code(verb, op, "--yes") == 0:
        operations.check(functools.partial(older, new_drover, program), store, name, case)
    else:
        same("data after the refusal", store.contents(drover.folder), before)
        print(f"     {name} is refused")


def opens_state(program, new_drover):
    drover = new_drover()
    snapshot.load_sqlite(drover.folder / "app.db", "CREATE TABLE t(id INTEGER PRIMARY KEY);")
    drover.run("legal-hold", "add", "case", "--url", STORE, "--note", "why")
    drover.program = program
    return drover.exit_code("status") != DAMAGED


def check_recording(program, new_drover, store, name, module):
    module.record(new_drover, store, name)
    if opens_state(program, new_drover):
        module.check(functools.partial(older, new_drover, program), store, name)


def check_people(program, new_drover, store, name):
    people.record(new_drover, store, name)
    if opens_state(program, new_drover):
        drover = older(new_drover, program)
        operations.unpack(drover, store, name, is_backdated=False)
        people.check_state(drover)


def members_of(groups):
    return [(group, case) for group in GROUP_ORDER for case in groups.get(group, ())]


def operation_cases():
    """Pairs of a group and a case: one for each set of keys of a kind of job, and for each place. Earlier releases
    supply only the kinds that the last one has no case for."""
    found = {}
    last, *earlier = reversed(cases.RELEASES.values())
    for group, case in (*members_of(cases.UNRELEASED), *members_of(last)):
        found.setdefault(case.place or (case.job["kind"], *sorted(case.job)), (group, case))
    for group, case in (pair for groups in earlier for pair in members_of(groups)):
        if all(other.job["kind"] != case.job["kind"] for _, other in found.values()):
            found[case.job["kind"]] = group, case
    return list(found.values())


# --- what lies beside the state ---

class Upgraded:
    """A data folder that the older release has made, with a copy of its queue. The build is at work in it."""

    def __init__(self, program, new_drover, store, seed, place=""):
        self.drover, self.store = new_drover(), store
        self.old, self.new = program, self.drover.program
        self.data, self.copy = self.drover.folder / "drover-data", self.drover.folder / "copy"
        store.prepare(self.drover.folder)
        self.drover.env |= store.env
        getattr(store, seed)(self.drover.folder)
        self.drover.program = self.old
        shared.Place(self.drover, place).configure({})
        self.drover.write("drover-data/subject-map.yaml", json.dumps(standing.MAP))
        snapshot.load_sqlite(self.drover.folder / "side.sqlite", "CREATE TABLE t(id INTEGER PRIMARY KEY);"
                                                                 "INSERT INTO t VALUES (1), (2), (3), (4), (5);")
        self.purge_aside(1)
        shutil.copytree(self.data, self.copy)
        self.drover.program = self.new

    def purge_aside(self, row):
        self.drover.run("sql", "purge", "--url", "sqlite:side.sqlite", "--table", "t", "--where", f"id = {row}",
                        "--yes")

    def job(self, job):
        return "run", operations.write_job(self.drover, self.store, job)

    def contents(self):
        return self.store.contents(self.drover.folder)

    # The ways in which the older release comes to the folder. Each returns false if that is refused.

    def keep_state(self):
        self.drover.program = self.old
        return True

    def lose_state(self):
        for path in self.data.glob("queue.db*"):
            path.unlink()
        return self.keep_state()

    def restore_state(self):
        """The documented downgrade."""
        self.lose_state()
        for path in self.copy.glob("queue.db*"):
            shutil.copy(path, self.data)
        return True

    def downgrade(self):
        """The user also lists the holds, and accepts the restored state."""
        self.restore_state()
        self.drover.exit_code("legal-hold", "list")
        self.drover.exit_code("health", "--recover", "--yes")
        return True

    def import_backup(self):
        backup = lose(self.data)
        self.drover.make_data_folder()
        self.keep_state()
        return self.drover.exit_code("archive", "import", backup) == 0


def check_superseded(program, new_drover, store, name):
    site = Upgraded(program, new_drover, store, "seed")
    site.drover.run(*site.job(cases.ROWS), "--yes", code=KILLED, DROVER_FAULT="erase.after@1=kill")
    site.drover.run(*site.job(cases.ROWS), "--yes")
    same("the cause", site.drover.json("status", 2)["cause"], "superseded")
    snapshot.load_sqlite(site.drover.folder / "app.db", "INSERT INTO log (id, age, note) VALUES (8, 0, 'new');")
    site.keep_state()
    honoured_or_refused(site.drover, store, ("work",), site.contents())


def check_hold(program, new_drover, store, name, seed, job, words, place=""):
    def held():
        site = Upgraded(program, new_drover, store, seed, place)
        site.drover.run("legal-hold", "add", "case", *("--url", store.url) * (words != PERSON), *words, "--note", "why")
        return site
    twin = held()
    assert twin.drover.json(*twin.job(job), "--dry-run")["held"] > 0, "the hold keeps nothing from this job"
    twin.drover.run(*twin.job(job), "--yes")
    expected = twin.contents()
    ways = [Upgraded.downgrade] if place else [Upgraded.keep_state, Upgraded.downgrade, Upgraded.lose_state,
                                               Upgraded.import_backup]
    for way in ways:
        site = held()
        if way(site) and not honoured_or_refused(site.drover, store, site.job(job), expected):
            # The first attempt may have left half of the hold in the state.
            honoured_or_refused(site.drover, store, site.job(job), expected)
            print(f"     {name} is refused after {way.__name__}")


def check_released_hold(program, new_drover, store, name):
    """The way to downgrade without a refusal."""
    site = Upgraded(program, new_drover, store, "seed_shop")
    site.drover.run("legal-hold", "add", "case", *PERSON, "--note", "why")
    site.drover.run("legal-hold", "release", "case", "--yes")
    site.downgrade()
    if honoured_or_refused(site.drover, store, (*site.job(EVENTS), "--dry-run"), site.contents()):
        same("active holds", standing.entries(site.drover.json("legal-hold", "list")), [])


def undo_imported(drover):
    """Returns false if the import is refused. Each statement of a file has an archive of its own."""
    if drover.exit_code("archive", "import", "--dry-run") != 0:
        assert drover.exit_code("archive", "import") != 0, "only the dry run is refused"
        return False
    archives = drover.json("archive", "import")["archives"]
    for op in sorted((archive["operation"] for archive in archives if archive["result"] == "imported"), reverse=True):
        drover.run("rollback", op, "--yes")
    return True


def check_archive(program, new_drover, store, name, seed, job, place=""):
    """The older release may undo the operation. Otherwise it must leave the archive for the build."""
    site = Upgraded(program, new_drover, store, seed, place)
    before = site.contents()
    site.drover.run(*site.job(job), "--yes")
    after = site.contents()
    assert after != before, "the job has changed nothing"
    site.downgrade()
    if not undo_imported(site.drover):
        print(f"     {name} is refused")
        same("data after the refusal", site.contents(), after)
        site.purge_aside(2)
        site.drover.exit_code("cleanup", "--all", "--yes")
        site.drover.program = site.new
        assert undo_imported(site.drover), "the build cannot import its archive any more"
    same("data after the rollback", site.contents(), before)


def check_mark(program, new_drover, store, name, place=""):
    """Only the mark tells of an erasure that the restored state lacks. An older archive has rows of that person."""
    site = Upgraded(program, new_drover, store, "seed_shop", place)
    site.drover.program = site.old
    site.drover.run(*site.job(EVENTS), "--yes")
    shutil.copytree(site.data, site.copy, dirs_exist_ok=True)
    site.drover.program = site.new
    site.drover.run("subject", "erase", *PERSON, "--irreversible", "--yes")
    site.restore_state()
    site.drover.exit_code("rollback", 2, "--yes")
    same("events of the erased person", column(site.drover, "SELECT user_id FROM events WHERE user_id = 2"), [])


def check_backup(program, new_drover, store, name):
    site = Upgraded(program, new_drover, store, "seed_shop")
    site.drover.run("subject", "erase", *PERSON, "--irreversible", "--yes")
    site.drover.run("subject", "backup", "erased.json")
    erased = site.contents()
    snapshot.load_sqlite(site.drover.folder / "app.db", "INSERT INTO users (id, name) VALUES (2, 'it''s 2');")
    site.downgrade()
    if site.drover.exit_code("subject", "import", "erased.json") == 0:
        honoured_or_refused(site.drover, store, ("subject", "replay"), erased)


def check_keys(program, new_drover, store, name):
    """The build's key file, its note in the data folder, and a data key that it has sealed again."""
    site = Upgraded(program, new_drover, store, "seed")
    before = site.contents()
    site.drover.run("key", "create", "archive.key")
    site.drover.run(*site.job(cases.MASK), "--yes")
    site.drover.run("key", "rotate", "--yes")
    site.downgrade()
    site.drover.exit_code("archive", "import")
    honoured_or_refused(site.drover, store, ("rollback", 2), before)
    known = set(site.data.glob("archive/op-*/*.dra"))
    if site.drover.exit_code(*site.job(cases.ROWS), "--yes") == 0:
        folders = {path.parent for path in set(site.data.glob("archive/op-*/*.dra")) - known}
        assert folders and all((folder / "key").exists() for folder in folders), "an archive is not encrypted"


def check_notes(program, new_drover, store, name):
    """What `health` and the alerts remember must not hide a loss. If the older release cannot read the hold, the
    build must find the loss again."""
    site = Upgraded(program, new_drover, store, "seed")
    site.drover.run("legal-hold", "add", "case", "--url", STORE, "--table", "log", "--where", "id < 3", "--note", "why")
    snapshot.load_sqlite(site.drover.folder / "app.db", "DELETE FROM log WHERE id = 1;")
    for command in ("health",), ("alerts", "check"):
        assert site.drover.exit_code(*command) != 0, "the build does not notice the loss"
    site.downgrade()
    if site.drover.exit_code("health") == 0:
        assert site.drover.exit_code(*site.job(cases.ROWS), "--yes") != 0, "it neither knows the hold nor refuses"
        site.drover.program = site.new
        site.drover.run("legal-hold", "list")
        report = json.loads(site.drover.run("health", "--json", code=None))
        assert report["checks"]["shrunken_holds"]["count"], "the loss of a held row is forgotten"


# Name: the store's seed, a job, and the selection of a hold.
HOLDS = {
    "sqlite-hold-where": ("seed", cases.ROWS, cases.HELD_ROW),
    "sqlite-hold-table": ("seed", cases.ROWS, ("--database", "main", "--table", "log")),
    "sqlite-hold-null": ("seed", cases.ROWS, ("--table", "log", "--where", "f = 0.25")),
    "sqlite-hold-children": ("seed_shop", cases.ITEMS, cases.HELD_FAMILY),
    "sqlite-hold-person": ("seed_shop", EVENTS, PERSON),
    "redis-hold-match": ("seed_sessions", cases.SESSIONS, ("--match", "session:[0-4]")),
    "s3-hold-keys": ("seed", cases.OBJECTS, ("--key", "users/4/5")),
    "s3-hold-prefixes": ("seed", cases.OBJECTS, ("--prefix", "users/4")),
    "qdrant-hold-filter": ("seed", cases.POINTS, ("--table", *cases.HELD_POINT[1:])),
}
ARCHIVES = {"rows": ("seed", cases.ROWS), "mask": ("seed", cases.TEMPLATE), "update": ("seed", cases.UPDATE),
            "statements": ("seed", cases.STATEMENTS), "family": ("seed_shop", cases.UNLINK),
            "tier": ("seed", cases.ROWS | {"tier_to": "lake", "tier_by": "none"})}


def all_cases(program):
    """Maps build/GROUP-CASE to a function of (new_drover, store, name)."""
    def case_of(function, **more):
        return functools.partial(function, program, **more)
    found = {f"{group}-operation-{case.name}": case_of(check_operation, case=case) for group, case in operation_cases()}
    for module in catalog, standing:
        found |= {name: case_of(check_recording, module=module) for name in module.NAMES[max(module.NAMES)]}
    found["sqlite-people"] = case_of(check_people)
    for name, (seed, job, words) in HOLDS.items():
        found[name] = case_of(check_hold, seed=seed, job=job, words=words)
    for name, (seed, job) in ARCHIVES.items():
        found[f"sqlite-archive-{name}"] = case_of(check_archive, seed=seed, job=job)
    found |= {"sqlite-hold-released": case_of(check_released_hold), "sqlite-mark": case_of(check_mark),
              "sqlite-backup": case_of(check_backup), "sqlite-keys": case_of(check_keys),
              "sqlite-notes": case_of(check_notes), "sqlite-superseded": case_of(check_superseded)}
    for name in "sqlite-hold-where", "sqlite-hold-person", "sqlite-archive-update", "sqlite-mark":
        found[f"{name}-bucket"] = functools.partial(found[name], place="bucket")
    return {f"build/{name}": function for name, function in found.items()}
