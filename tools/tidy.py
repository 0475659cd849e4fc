#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""clang-tidy on source files, largest first: tidy.py BUILD STATES FILE...

A clean result is remembered in ~/.cache/drover/tidy under a hash of all it depends on: the file, every header
it reads, the compiler's options, the checks and clang-tidy's version. Findings are never remembered.
"""
import functools
import hashlib
import json
import os
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "drover/tidy"


@functools.cache
def hash_file(path: str) -> str:
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


class Tidy:
    def __init__(self, build: str, states: str) -> None:
        extra = ["-Xclang", "-analyzer-config", "-Xclang", f"max-nodes={states}"]
        self.command = ["clang-tidy", "--quiet", "-p", build, *(f"--extra-arg={word}" for word in extra)]
        self.version = subprocess.check_output(["clang-tidy", "--version"], text=True)
        entries = json.loads(Path(build, "compile_commands.json").read_text())
        self.compilers = {Path(entry["file"]).resolve(): shlex.split(entry["command"]) for entry in entries}

    def find_stamp(self, source: Path) -> Path | None:
        """None when it is not known what the file reads."""
        compiler = self.compilers.get(source)
        if compiler is None:
            return None
        options = compiler[:compiler.index("-o")]
        # gcc lists the headers in half the time. Those that come with clang change only with its version.
        rule = subprocess.run(["gcc", *options[1:], "-M", str(source)], capture_output=True, text=True, check=False)
        if rule.returncode != 0:
            return None
        inputs = shlex.split(rule.stdout.replace("\\\n", " "))[1:]
        inputs += [str(folder / ".clang-tidy") for folder in source.parents if (folder / ".clang-tidy").exists()]
        facts = "\n".join([self.version, *self.command, *options, *inputs, *map(hash_file, inputs)])
        return CACHE / hashlib.sha256(facts.replace(os.getcwd(), ".").encode()).hexdigest()

    def is_clean(self, source: str) -> bool:
        stamp = self.find_stamp(Path(source).resolve())
        if stamp and stamp.exists():
            return True
        done = subprocess.run([*self.command, source], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            print(done.stdout or done.stderr, flush=True)
        elif stamp:
            stamp.touch()
        return done.returncode == 0


def main() -> int:
    build, states, *sources = sys.argv[1:]
    CACHE.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = list(pool.map(Tidy(build, states).is_clean, sorted(sources, key=os.path.getsize, reverse=True)))
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
