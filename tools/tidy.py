#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""clang-tidy on source files, largest first: tidy.py PROGRAM BUILD STATES FILE...

Each process checks several files, because its start takes as long as a small file.

A clean result is remembered in ~/.cache/drover/tidy under a hash of the file, the compiler's options, the checks and
clang-tidy's version, with a hash of every header that was read. Findings are never remembered.
"""
import functools
import hashlib
import itertools
import json
import os
import shlex
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "drover/tidy"
FILES_PER_PROCESS_MAX = 16


@functools.cache
def hash_file(path: str) -> str:
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


def is_current(stamp: Path) -> bool:
    """Whether the stamp exists and all the headers that it lists are unchanged."""
    try:
        return all(hash_file(path) == digest for path, digest in json.loads(stamp.read_text()).items())
    except (OSError, ValueError):
        return False


class Tidy:
    def __init__(self, program: str, build: str, states: str) -> None:
        self.build, self.begun = Path(build).resolve(), time.time()
        extra = ["-Xclang", "-analyzer-config", "-Xclang", f"max-nodes={states}"]
        # The analyser knows only the older form of va_start, and would take every va_list for uninitialised.
        extra += ["-D__builtin_c23_va_start(list,...)=__builtin_va_start(list,0)"]
        self.command = [program, "--quiet", *(f"--extra-arg={word}" for word in extra)]
        self.version = subprocess.check_output([program, "--version"], text=True)
        entries = json.loads(Path(build, "compile_commands.json").read_text())
        self.compilers = {Path(entry["file"]).resolve(): shlex.split(entry["command"]) for entry in entries}

    def find_stamp(self, source: Path) -> Path:
        compiler = self.compilers[source]
        settings = [str(folder / ".clang-tidy") for folder in source.parents if (folder / ".clang-tidy").exists()]
        facts = "\n".join([self.version, *self.command, *compiler, *map(hash_file, [str(source), *settings])])
        return CACHE / hashlib.sha256(facts.replace(os.getcwd(), ".").encode()).hexdigest()

    def remember(self, stamp: Path, rule: str) -> None:
        """`rule` is the compiler's list of what it has read, as for make. An edit during the run is not vouched for."""
        inputs = [str(self.build / path) for path in shlex.split(rule.replace("\\\n", " "))[1:]]
        if inputs and all(os.path.getmtime(path) < self.begun for path in inputs):
            hashes = {path.replace(os.getcwd(), ".", 1): hash_file(path) for path in inputs}
            stamp.write_text(json.dumps(hashes))

    def are_clean(self, sources: tuple[Path, ...]) -> bool:
        with tempfile.TemporaryDirectory() as folder:
            rules = {source: Path(folder, f"{n}.d") for n, source in enumerate(sources)}
            entries = [{"directory": str(self.build), "file": str(source),
                        "arguments": [*self.compilers[source], f"-Wp,-MD,{rule}"]} for source, rule in rules.items()]
            Path(folder, "compile_commands.json").write_text(json.dumps(entries))
            done = subprocess.run([*self.command, "-p", folder, *sources], capture_output=True, text=True, check=False)
            if done.returncode != 0:
                print(done.stdout or done.stderr, flush=True)
                return False
            for source, rule in rules.items():
                self.remember(self.find_stamp(source), rule.read_text())
        return True


def main() -> int:
    program, build, states, *names = sys.argv[1:]
    CACHE.mkdir(parents=True, exist_ok=True)
    tidy, cores = Tidy(program, build, states), len(os.sched_getaffinity(0))
    sources = sorted((Path(name).resolve() for name in names), key=os.path.getsize, reverse=True)
    if unknown := [str(source) for source in sources if source not in tidy.compilers]:
        sys.exit(f"the build does not have {', '.join(unknown)}")
    stale = [source for source in sources if not is_current(tidy.find_stamp(source))]
    size = min(FILES_PER_PROCESS_MAX, len(stale) // (4 * cores) + 1)
    with ThreadPoolExecutor(cores) as pool:
        results = list(pool.map(tidy.are_clean, itertools.batched(stale, size)))
    return 0 if sources and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
