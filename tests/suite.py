# SPDX-License-Identifier: Apache-2.0
"""What `make test` and `make soak` build and run, and in which order."""
import argparse
import compileall
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from runner import Task, run

CORES = len(os.sched_getaffinity(0))
TEST_SECONDS_MAX, SOAK_SECONDS_MAX = 1200, 6 * 3600

# Name: folder, optimisation, options. At -O1 the sanitizers see the same and compile faster. A store handle belongs
# to one thread, so TSan needs few stores; gRPC orders its threads by atomics that are not instrumented.
NOT_IN_TSAN = "STORE_MONGODB STORE_MARIADB STORE_MANTICORE STORE_POSTGRES TOKENSERVER GRPC".split()
VARIANTS = {
    "plain": ("build/test", "-O2", []),
    "asan": ("build/asan", "-O1", ["-DDROVER_SANITIZE=address"]),
    "tsan": ("build/tsan", "-O1", ["-DDROVER_SANITIZE=thread", *(f"-DDROVER_{part}=OFF" for part in NOT_IN_TSAN)]),
}
QUICK = {"test_base", "test_plan", "test_queue", "test_step", "test_worker", "test_cli"}
# These mostly wait for servers that were killed, and would say the same a second time.
WAITING = {"test_redis_trouble", "test_redis_cluster", "test_purge_trouble"}
SINGLE_THREADED = re.compile("test_(conform|redis_|archive|keyseq|plan|request|cli|catalog_api|health|alerts|"
                             "sqlite_shard|placement|table|ring|codec|route|replicas|promote|apply|random|"
                             "step_copy|tuning)")
# TSan makes these slow, and test_queue, test_worker and test_fleet run the same threads. ASan still runs them.
TSAN_IN_SOAK = {"test_queue_sim", "test_queue_io", "test_queue_trouble", "test_account", "test_fleet_verify",
                "test_sqlite_store", "test_sqlite_store_walk"}
# These start first, so that none is left running alone at the end.
SLOW = re.compile("clean root|crash|fuzz|e2e test_(table|sql|tokenserver|mongodb|points|page|docs)|"
                  "test_(conform|shard_ops|fleet|"
                  "manticore_store|redis_trouble|redis_cluster|purge_trouble|cluster|raft|files|queue_io|sql_walk|"
                  "sql_plan|mongodb_)")
# These wait for elections and timeouts and hardly compute, so four of them count as one job.
IDLE = re.compile("(plain|asan|tsan) test_(raft|cluster|redis_trouble|redis_cluster|purge_trouble)")
WITH_LONG_FORM = {"test_cluster", "test_peers", "test_table", "test_table_life", "test_table_manticore",
                  "test_sql_servers", "test_sql_family", "test_redis_production"}
WITH_NPM = {"test_catalog", "test_cluster", "test_page"}
# These start drover hundreds of times. The installed program loads only the libraries that it needs.
ON_INSTALLED = re.compile("crash|test_(table|sql|mongodb|redis|tokenserver|week)")
INSTALLED = "build/test/as-installed"


def link(name, target):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).unlink(missing_ok=True)
    Path(name).symlink_to(target)


def prepare_programs():
    """Start-up is much of the tests' time. A version manager's Python takes several times as long as the system's."""
    link(f"{INSTALLED}/drover", "../installed/bin/drover")
    link(f"{INSTALLED}/drover-sample", "../drover-sample")
    link("build/python/python3", shutil.which("python3", path=os.defpath) or sys.executable)
    compileall.compile_dir("tests", quiet=1)


def folder_of(script):
    return INSTALLED if ON_INSTALLED.match(script) else "build/test"


def set_environment(templates):
    os.environ.update(
        CMAKE_GENERATOR="Ninja",
        CMAKE_BUILD_PARALLEL_LEVEL="1",  # for tests that build something themselves
        MONGOC_DISABLE_SHM="1",  # killed programs would leave libmongoc's segments in /dev/shm
        PATH=f"{os.path.abspath('build/python')}:{os.environ['PATH']}",
        SQL_SERVER_TEMPLATES=os.path.abspath(templates),
        TSAN_OPTIONS=f"halt_on_error=1:suppressions={os.path.abspath('tests/tsan.supp')}")
    if shutil.which("ccache"):
        os.environ.update(CMAKE_C_COMPILER_LAUNCHER="ccache", CCACHE_BASEDIR=os.getcwd(), CCACHE_NOHASHDIR="1",
                          CCACHE_DEPEND="1")


def cmake_flags(variant):
    _, level, options = VARIANTS[variant]
    return ["-DDROVER_FAULTS=ON", "-DDROVER_WERROR=ON", f"-DCMAKE_C_FLAGS_RELWITHDEBINFO={level} -g1",
            "-DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=mold", *options]


def configure(variant):
    """Returns the names of the variant's test programs."""
    folder = VARIANTS[variant][0]
    subprocess.run(["cmake", "-S", ".", "-B", folder, "-DDROVER_TESTS=ON", *cmake_flags(variant)],
                   stdout=subprocess.DEVNULL, check=True)
    listed = subprocess.check_output(["ctest", "--show-only=json-v1"], cwd=folder)
    return sorted(test["name"] for test in json.loads(listed)["tests"])


def runs_in(variant, program, is_soak):
    if variant == "tsan":
        return not SINGLE_THREADED.match(program) and (is_soak or program not in TSAN_IN_SOAK)
    return is_soak or (program in QUICK | WAITING if variant == "plain" else program not in WAITING)


def build(name, folder, targets):
    """Builds take what the tests leave of the processor."""
    return Task(f"build {name}", ["nice", "cmake", "--build", folder, "-j", str(CORES), "--target", *targets],
                is_test=False)


def scripts(is_soak, program, npm):
    """Name, command and needs of each test that is not a C program."""
    for name, option, short, long in (("crash", "random", 60, 5000),
                                      ("crash_sql", "random", 15, "2000 --long"),
                                      ("crash_table", "matrix", "small", "full"),
                                      ("crash_table_manticore", "matrix", "small", "full"),
                                      ("crash_mongodb", "random", 25, 1000)):
        command = f"python3 tests/crash/{name}.py {folder_of(name)} --{option} {long if is_soak else short}"
        command += f" --seed {int(time.time())}" if is_soak else ""
        yield name.replace("_", " "), command, [program]
    for script in sorted(Path("tests/e2e").glob("test_*.sh")):
        form = "--long" if is_soak and script.stem in WITH_LONG_FORM else ""
        needs = [program, npm] if script.stem in WITH_NPM else [program]
        yield f"e2e {script.stem}", f"{script} {folder_of(script.stem)} {form}", needs
    yield "fuzz", f"tests/fuzz/run.sh {1800 if is_soak else 20}", []
    yield "parts left out", "tests/e2e/options.sh", []
    yield "stand-in of a Manticore node", "python3 tests/support/test_manticore_standin.py", []
    yield "stand-in of a MongoDB router", "python3 tests/support/test_mongo_standin.py", []
    yield "proxy that loses things", "python3 tests/support/test_tcp_proxy.py", []


def choose_tasks(is_soak, is_wanted):
    one = ["tests/one.sh", str(SOAK_SECONDS_MAX if is_soak else TEST_SECONDS_MAX)]
    program = build("drover", "build/test", ["drover", "drover-sample", "installed"])
    # Tests have no network: they install their clients from npm's cache, which this fills.
    npm = Task("fetch npm clients",
               ["sh", "-c", "mkdir -p build/npm && cd build/npm && for lock in ../../tests/e2e/*/package-lock.json; do "
                "cp ${lock%/*}/package*.json . && "
                "timeout 300 npm ci --ignore-scripts --no-audit --no-fund --prefer-offline || exit; done"],
               is_test=False)
    builds = [npm, program]
    tests = [Task(name, one + command.split(), needs)
             for name, command, needs in scripts(is_soak, program, npm) if is_wanted(name)]
    if is_wanted("clean root"):  # not isolated, because it downloads Debian's base system
        cached = [] if is_soak else ["B=build/test", f"CMAKE_FLAGS={shlex.join(cmake_flags('plain'))}"]
        tests.append(Task("clean root", ["timeout", one[1], "tests/e2e/clean_root.sh", *cached], [program]))
    for variant, (folder, _, _) in VARIANTS.items():
        names = [n for n in configure(variant) if runs_in(variant, n, is_soak) and is_wanted(f"{variant} {n}")]
        builds.append(build(variant, folder, ["drover", "drover-sample", *names]))
        tests += [Task(f"{variant} {name}", [*one, f"{folder}/{name}"], [builds[-1]]) for name in names]
    for test in tests:
        test.load = 0.25 if IDLE.match(test.name) else 1
    tests.sort(key=lambda test: not SLOW.search(test.name))
    return [task for task in builds if any(task in test.needs for test in tests)] + tests


def main():
    parser = argparse.ArgumentParser(prog="tests/run.sh", usage="%(prog)s [soak] [--list] [PATTERN...]")
    parser.add_argument("--list", action="store_true", help="name the tests and run none")
    parser.add_argument("patterns", nargs="*", help="only tests whose name matches, such as 'asan test_raft$'")
    is_soak = sys.argv[1:2] == ["soak"]
    args = parser.parse_args(sys.argv[1 + is_soak:])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    os.makedirs("build", exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="templates-", dir="build") as templates:
        prepare_programs()
        set_environment(templates)
        tasks = choose_tasks(is_soak, re.compile("|".join(args.patterns)).search)
        if not tasks:
            parser.error("no test matches; --list names them all")
        if args.list:
            print("\n".join(task.name for task in tasks if task.is_test))
            return 0
        # Most tests wait, for servers or for time to pass, so there are twice as many jobs as cores.
        return run(tasks, int(os.environ.get("JOBS", 2 * CORES)))


if __name__ == "__main__":
    sys.exit(main())
