# SPDX-License-Identifier: Apache-2.0
"""Turns the tests' labels into what each size of test builds and runs, and in which order."""
import argparse
import collections
import math
import os
import re
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

import builds
import occasional
import slices
import times
from labels import Test, find_tests
from runner import Task, run

TEST_SECONDS_MAX, SOAK_SECONDS_MAX = 1200, 6 * 3600
CHANGED_CPU_SECONDS_MAX, NEW_TEST_CPU_SECONDS = 180, 20  # what a preflight gives to changed tests; a guess
STARTS_THREADS = re.compile(r"pthread_create|MHD_start_daemon")
OTHER_SERVERS = ("mysql", "valkey", "newer", "newest")  # each has a script support/on_NAME.sh
USES_SQL_SERVERS = re.compile(r"e2e/(sql|undo)/test_(?!sql_timescale|sql_update_archive|rollback\.sh)|"
                              r"e2e/\w+/test_(legal_holds_sql|subject_shop|shared_state)")


@dataclass
class Run:
    """One run of a test. Its `place` is a variant, or one of quick, preflight, changed, core, long and
    OTHER_SERVERS."""
    place: str
    test: Test
    arguments: str = ""
    part: int = 0
    is_optimised: bool = True

    @property
    def name(self):
        return f"{self.place} {self.test.name}" + f" {self.part}" * bool(self.part)

    @property
    def variant(self):
        if self.place in builds.VARIANTS:
            return self.place
        return "plain" if self.is_optimised else "unoptimised"


def short_run(place, test, cases=""):
    return Run(place, test, f"{test.value('short')} {cases}")


def is_shipped_only(test):
    """Such a script would do the same in every variant, or makes its own builds."""
    return test.has("no-build", "network")


def quick_runs(test):
    return [short_run("quick", test)] * test.has("quick")


def preflight_runs(test):
    return [short_run("preflight", test, cases) for cases in test.values("preflight")[:1]]


def core_runs(test):
    return [short_run("core", test, cases) for cases in test.values("core")[:1]]


def all_runs(test):
    chosen = {place: test.value(place) for place in ("plain", "asan", "tsan", "newer", "newest") if test.has(place)}
    if not test.has("plain", "asan", "soak-only"):
        chosen["asan" if test.is_program else "plain"] = ""
    if test.values("core") == [""]:
        chosen.pop("plain", None)  # it would be the same run
    return core_runs(test) + [short_run(variant, test, cases) for variant, cases in chosen.items()]


def long_runs(test):
    """Each commit gets other random cases, and the same ones every time. The parts of one matrix share their seed."""
    forms = test.long_forms()
    seed = int(subprocess.check_output(["git", "rev-parse", "HEAD"])[:7], 16) if "{seed}" in forms[0] else 0
    step = int("{part}" not in test.value("long"))
    return [Run("long", test, form.replace("{seed}", str(seed + n * step)), (n + 1) * (len(forms) > 1))
            for n, form in enumerate(forms)]


def uses_newest(test):
    """An SQL suite does if it has a case for MySQL."""
    if USES_SQL_SERVERS.match(test.name) and test.name.endswith(".py"):
        return re.search(r'"mysql"|\b(ALL|SERVERS|INNODB)\b', Path("tests", test.name).read_text())
    return test.has("mysql", "valkey", "newest") or re.match(r"(e2e|adapters)/(mongodb|redis)/", test.name)


def soak_runs(test):
    places = ["plain", *filter(test.has, ("mysql", "valkey"))] if test.is_program else []
    places += ["newer"] * bool(test.has("mysql", "newer") or USES_SQL_SERVERS.match(test.name))
    places += ["newest"] * bool(uses_newest(test))
    places += ["asan"] * (not is_shipped_only(test)) + ["tsan"] * test.has("tsan", "threads")
    return ([] if test.is_program else long_runs(test)) + [short_run(place, test) for place in places]


def coverage_runs(test):
    return [] if is_shipped_only(test) or test.has("no-coverage") else [short_run("coverage", test)]


SIZES = {"quick": quick_runs, "preflight": preflight_runs, "core": core_runs, "all": all_runs, "soak": soak_runs,
         "coverage": coverage_runs}


def choose_runs(size, is_as_shipped=False):
    """The small sizes would spend most of their time on optimising drover, so by default they do not."""
    is_optimised = is_as_shipped or size not in ("quick", "preflight", "core")
    return [replace(each, is_optimised=is_optimised) for test in find_tests().values() for each in SIZES[size](test)]


def measure_tests(column):
    """Maps each test to the seconds that its runs took together, by the committed times."""
    seconds = collections.Counter()
    for name, row in times.read(times.COMMITTED).items():
        seconds[name.split()[-1]] += float(row[column])
    return seconds


def list_changed_files():
    return subprocess.check_output(["tools/changed.sh", os.environ.get("BASE", "")], text=True).splitlines()


def leave_out_unchanged(runs):
    chosen = occasional.choose(runs, list_changed_files())
    if len(chosen) < len(runs):
        print(f"{len(runs) - len(chosen)} runs are left to make soak, as their code has not changed", file=sys.stderr)
    return chosen


def choose_changed(changed, is_optimised):
    """The short forms of the tests among these files, the cheapest first, as far as a preflight has time for them."""
    measured, runs, spent = measure_tests("cpu_seconds"), [], 0
    tests = [test for test in find_tests().values() if f"tests/{test.name}" in changed
             and not test.has("soak-only", "network", "npm") and test.values("preflight") != [""]]
    costs = {test.name: measured.get(test.name, NEW_TEST_CPU_SECONDS) for test in tests}
    for test in sorted(tests, key=lambda test: costs[test.name]):
        spent += costs[test.name]
        if spent <= CHANGED_CPU_SECONDS_MAX:
            runs.append(replace(short_run("changed", test), is_optimised=is_optimised))
    if len(runs) < len(tests):
        print(f"{len(tests) - len(runs)} of {len(tests)} changed tests are left to make test-all, for lack of time")
    return runs


def sort_longest_first(runs):
    """So that none is left running alone at the end. A test without a committed time may be long, and starts first."""
    rows, of_test = times.read(times.COMMITTED), measure_tests("wall_seconds")

    def seconds(each):
        if each.name in rows:
            return float(rows[each.name]["wall_seconds"])
        return of_test.get(each.test.name, math.inf)

    return sorted(runs, key=seconds, reverse=True)


def check_threads():
    """TSan sees only the threads that a test starts, so each file that starts some needs a test."""
    found = {str(source) for source in Path("src").rglob("*.c") if STARTS_THREADS.search(source.read_text())}
    named = {source for test in find_tests().values() for source in test.values("threads") if source}
    if found != named:
        sys.exit(f"the labels threads=FILE must name exactly the files that start threads; see {found ^ named}")


def command_of(each, seconds):
    test, folder = each.test, builds.VARIANTS[each.variant][0]
    limit = ["timeout" if test.has("network") else "tests/one.sh", str(seconds)]
    limit += [f"tests/support/on_{each.place}.sh"] * (each.place in OTHER_SERVERS)
    if test.is_program:
        return [*limit, f"{folder}/{test.stem}", *each.arguments.split()]
    # The installed program loads only the libraries that it needs, and starts ten times as fast.
    if each.variant != "coverage" and not test.has("whole-build", "network"):
        folder += "/as-installed"
    return [*limit, *["python3"] * test.name.endswith(".py"), f"tests/{test.name}",
            *[folder] * (not test.has("no-build")), *each.arguments.split()]


def make_tasks(runs, seconds):
    """Scripts need only drover, so every variant of it is built before the C programs."""
    def targets_of(chosen):
        return sorted({target for each in chosen
                       for target in [each.test.stem] * each.test.is_program + each.test.values("builds")})

    needed = {}
    for is_program in False, True:
        for variant in builds.VARIANTS:
            chosen = [each for each in runs if (each.variant, each.test.is_program) == (variant, is_program)]
            installed = ["installed"] * (not is_program and variant != "coverage")
            if any(not each.test.has("no-build") for each in chosen):
                needed[variant, is_program] = builds.build(f"{variant} {'programs' if is_program else 'drover'}",
                                                           variant, installed + targets_of(chosen),
                                                           is_configured=(variant, False) in needed)
    npm, tests = builds.fetch_npm_clients(), []
    for each in sort_longest_first(runs):
        test = each.test
        needs = [] if test.has("no-build") else [needed[each.variant, test.is_program]]
        needs += [npm] * test.has("npm")
        tests.append(Task(each.name, command_of(each, seconds), needs, load=0.25 if test.has("idle") else 1))
    return [task for task in (npm, *needed.values()) if any(task in test.needs for test in tests)] + tests


def main():
    parser = argparse.ArgumentParser(prog="tests/run.sh",
                                     usage=f"%(prog)s [{'|'.join(SIZES)}] [OPTION...] [PATTERN...]")
    parser.add_argument("--list", action="store_true", help="name the tests and run none")
    parser.add_argument("--as-shipped", action="store_true", help="run a small size on the optimised build")
    parser.add_argument("--failed", action="store_true", default=bool(os.environ.get("FAILED")),
                        help="only the tests that failed or were not run the last time; FAILED=1 does the same")
    parser.add_argument("--slice", choices=[*slices.SLICES, "list"], metavar="NAME", help="'list' names them")
    parser.add_argument("patterns", nargs="*", help="only tests whose name matches, such as 'asan raft/' or e2e/redis")
    words = sys.argv[1:]
    size = words.pop(0) if words and words[0] in SIZES else "all"
    args = parser.parse_args(words)
    if args.slice and size != "soak":
        parser.error("--slice belongs to soak")
    if args.slice == "list":
        print("\n".join(f"{name:18} {what}" for name, (_, what) in slices.SLICES.items()))
        return 0
    check_threads()
    matches = re.compile("|".join(args.patterns)).search
    runs = choose_runs(size, args.as_shipped)
    if size == "preflight":
        runs += choose_changed(list_changed_files(), args.as_shipped)
    if size == "all" and not (args.patterns or args.failed):
        runs = leave_out_unchanged(runs)
    runs = [each for each in runs if matches(each.name) and (not args.slice or slices.find(each.name) == args.slice)]
    if not runs:
        parser.error(f"no test of the size '{size}' matches; `tests/run.sh SIZE --list` names the tests of a size")
    if args.failed:
        if not times.LATEST.exists():
            parser.error("no test has run in this checkout yet, so none has failed")
        unfinished = times.find_unfinished(times.LATEST)
        runs = [each for each in runs if each.name in unfinished]
        if not runs:
            print("none of these tests has failed")
            return 0
    if args.list:
        print("\n".join(each.name for each in runs))
        return 0
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    os.makedirs("build", exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="templates-", dir="build") as templates:
        builds.prepare_programs()
        builds.set_environment(templates)
        # Most tests wait, for servers or for time to pass, so there are twice as many jobs as cores.
        return run(make_tasks(runs, SOAK_SECONDS_MAX if size == "soak" else TEST_SECONDS_MAX),
                   int(os.environ.get("JOBS", 2 * builds.CORES)), times.LATEST)


if __name__ == "__main__":
    sys.exit(main())
