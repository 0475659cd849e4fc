# SPDX-License-Identifier: Apache-2.0
"""The variants of drover that the tests build, and the environment in which builds and tests run.

As a program, it brings the tests' build of drover up to date and prints its path."""
import compileall
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from runner import Task

CORES = len(os.sched_getaffinity(0))
QUICK_PROGRAMS = "build/programs"  # first on the tests' PATH
FEWER_PAGE_FAULTS = "GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=16777216"

# Name: folder, compiler's options, CMake's options. Without -O2 the sanitizers see the same and compile faster.
VARIANTS = {
    "unoptimised": ("build/core", "-O0", []),
    "plain": ("build/test", "-O2", []),
    "asan": ("build/asan", "-Og", ["-DDROVER_SANITIZE=address"]),
    "tsan": ("build/tsan", "-O0", ["-DDROVER_SANITIZE=thread"]),
    "coverage": ("build/coverage", "-O0 --coverage", []),
}


def link(name, target):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).unlink(missing_ok=True)
    Path(name).symlink_to(target)


def prepare_programs():
    """Start-up is much of the tests' time. A version manager's script in front of Python takes several times as long
    as Python itself, and so does the Perl script that Debian puts in front of psql."""
    for folder, _, _ in VARIANTS.values():
        link(f"{folder}/as-installed/drover", "../installed/bin/drover")
        link(f"{folder}/as-installed/drover-sample", "../drover-sample")
    link(f"{QUICK_PROGRAMS}/python3", sys.executable)
    for psql in sorted(Path("/usr/lib/postgresql").glob("*/bin/psql"))[-1:]:
        link(f"{QUICK_PROGRAMS}/psql", psql)
    compileall.compile_dir("tests", quiet=1)


def set_environment(templates):
    os.environ.pop("FAILED", None)  # meant for this run, not for those that tests start
    os.environ.update(
        CMAKE_GENERATOR="Ninja",
        CMAKE_BUILD_PARALLEL_LEVEL="1",  # for tests that build something themselves
        GCOV_ERROR_FILE=os.devnull,  # programs that run as another user cannot write their counts
        MONGOC_DISABLE_SHM="1",  # killed programs would leave libmongoc's segments in /dev/shm
        PATH=f"{os.path.abspath(QUICK_PROGRAMS)}:{os.environ['PATH']}",
        SQL_SERVER_QUICK_LOGIN="1",
        SQL_SERVER_TEMPLATES=os.path.abspath(templates))
    if shutil.which("ccache"):
        os.environ.update(CMAKE_C_COMPILER_LAUNCHER="ccache", CCACHE_BASEDIR=os.getcwd(), CCACHE_NOHASHDIR="1",
                          CCACHE_DEPEND="1", CCACHE_INODECACHE="1", CCACHE_SLOPPINESS="pch_defines,time_macros")


def cmake_flags(variant):
    _, compiler, options = VARIANTS[variant]
    # As a PIE, a program under ASan would spend a third of its start on half a million relocations.
    linker = "-fuse-ld=mold" + " -no-pie" * (variant == "asan")
    return ["-DDROVER_FAULTS=ON", "-DDROVER_WERROR=ON", f"-DCMAKE_C_FLAGS_RELWITHDEBINFO={compiler} -g1",
            f"-DCMAKE_EXE_LINKER_FLAGS={linker}", *options]


def build(name, variant, targets, is_configured=False):
    """Builds take what the tests leave of the processor."""
    folder = VARIANTS[variant][0]
    commands = [] if is_configured else [["cmake", "-S", ".", "-B", folder, "-DDROVER_TESTS=ON", *cmake_flags(variant)]]
    commands += [["cmake", "--build", folder, "-j", str(CORES), "--target", "drover", "drover-sample", *targets]]
    script = " && ".join(map(shlex.join, commands))
    Path("build").mkdir(exist_ok=True)
    lock = ["flock", f"{folder}.lock"]  # `make check` may build there at the same time
    return Task(f"build {name}", [*lock, "nice", "env", FEWER_PAGE_FAULTS, "sh", "-c", script], is_test=False)


def fetch_npm_clients():
    """Tests have no network: they install their clients from npm's cache, which this fills."""
    locks = " ".join(lock for lock in map(str, sorted(Path("tests").rglob("package-lock.json")))
                     if "node_modules" not in lock)
    return Task("fetch npm clients",
                ["sh", "-c", f"mkdir -p build/npm && cd build/npm && for lock in {locks}; do "
                 "cp ../../${lock%/*}/package*.json . && "
                 "timeout 300 npm ci --ignore-scripts --no-audit --no-fund --prefer-offline || exit; done"],
                is_test=False)


def main():
    """Uses the optimised build if the tests have begun one, so that nothing is compiled twice."""
    variant = "plain" if Path(VARIANTS["plain"][0], "CMakeCache.txt").exists() else "unoptimised"
    print(f"building {VARIANTS[variant][0]}/drover; the first time takes minutes", file=sys.stderr)
    set_environment("build")
    made = subprocess.run(build("drover", variant, []).command, capture_output=True, text=True, check=False)
    if made.returncode != 0:
        sys.exit(made.stdout + made.stderr)
    print(f"{VARIANTS[variant][0]}/drover")


if __name__ == "__main__":
    main()
