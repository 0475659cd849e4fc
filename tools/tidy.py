#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""clang-tidy on source files, largest first: tidy.py PROGRAM BUILD STATES FILE...

A clean result is remembered in ~/.cache/drover/tidy under a hash of the file, the compiler's options, the checks and
clang-tidy's version, with a hash of every header that was read. Findings are never remembered.
"""
import functools
import hashlib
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
        self.command = [program, "--quiet", "-p", build, *(f"--extra-arg={word}" for word in extra)]
        self.version = subprocess.check_output([program, "--version"], text=True)
        entries = json.loads(Path(build, "compile_commands.json").read_text())
        self.compilers = {Path(entry["file"]).resolve(): shlex.split(entry["command"]) for entry in entries}

    def find_stamp(self, source: Path) -> Path | None:
        """None when the build does not have the file."""
        compiler = self.compilers.get(source)
        if compiler is None:
            return None
        settings = [str(folder / ".clang-tidy") for folder in source.parents if (folder / ".clang-tidy").exists()]
        facts = "\n".join([self.version, *self.command, *compiler, *map(hash_file, [str(source), *settings])])
        return CACHE / hashlib.sha256(facts.replace(os.getcwd(), ".").encode()).hexdigest()

    def remember(self, stamp: Path, rule: str) -> None:
        """`rule` is the compiler's list of what it has read, as for make. An edit during the run is not vouched for."""
        inputs = [str(self.build / path) for path in shlex.split(rule.replace("\\\n", " "))[1:]]
        if inputs and all(os.path.getmtime(path) < self.begun for path in inputs):
            hashes = {path.replace(os.getcwd(), ".", 1): hash_file(path) for path in inputs}
            stamp.write_text(json.dumps(hashes))

    def is_clean(self, source: str) -> bool:
        stamp = self.find_stamp(Path(source).resolve())
        if stamp and is_current(stamp):
            return True
        with tempfile.NamedTemporaryFile("r") as rule:
            done = subprocess.run([*self.command, f"--extra-arg=-Wp,-MD,{rule.name}", source], capture_output=True,
                                  text=True, check=False)
            if done.returncode != 0:
                print(done.stdout or done.stderr, flush=True)
            elif stamp:
                self.remember(stamp, Path(rule.name).read_text())
        return done.returncode == 0


def main() -> int:
    program, build, states, *sources = sys.argv[1:]
    CACHE.mkdir(parents=True, exist_ok=True)
    tidy = Tidy(program, build, states)
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = list(pool.map(tidy.is_clean, sorted(sources, key=os.path.getsize, reverse=True)))
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
