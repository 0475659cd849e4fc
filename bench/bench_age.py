# SPDX-License-Identifier: Apache-2.0
"""Time and memory of everyday commands and routes, in an installation with 1,000 operations and in one with 100,000.
Both have twenty nightly policies and keep 200 archives. The rounds alternate between the two."""
import argparse
import contextlib
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import time
from typing import Callable

from memory_bucket import MemoryBucket

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "support"))
from harness import ask  # type: ignore[import-not-found]  # noqa: E402
from long_history import OVERVIEW, LongHistory  # type: ignore[import-not-found]  # noqa: E402
from sql_database import Database  # type: ignore[import-not-found]  # noqa: E402

POLICIES, NIGHTS_TODAY, IDLE_SECONDS, IDLE_ROUNDS = 20, 10, 5, 3
Cost = tuple[float, float]  # milliseconds, MiB


class Installation:
    def __init__(self, program: str, folder: pathlib.Path, operations: int, is_shared: bool,
                 stack: contextlib.ExitStack) -> None:
        folder.mkdir(parents=True)
        stack.callback(shutil.rmtree, folder)
        shared = None
        if is_shared:
            state, bucket = Database("postgres", str(folder / "state")), MemoryBucket()
            stack.callback(state.stop)
            shared = state, {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{bucket.server_port}", "AWS_REGION": "us-east-1",
                             "AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench",
                             "AWS_EC2_METADATA_DISABLED": "true", "DROVER_ARCHIVE": "s3://drover/bench",
                             "DROVER_KEY_FILE": "none"}
        self.site = LongHistory(program, folder, POLICIES, shared)
        self.site.grow(operations // POLICIES - NIGHTS_TODAY, NIGHTS_TODAY)
        indexing_ms, _ = self.command("status --totals")
        print(f"{operations:,} operations: the first command takes {indexing_ms / 1000:.1f} s", flush=True)
        if is_shared:
            self.site.state.query("VACUUM ANALYZE")
        self.pid = self.port = 0

    def command(self, words: str) -> Cost:
        """GNU time starts it, because a child inherits its parent's peak."""
        begun = time.monotonic()
        run = subprocess.run(["/usr/bin/time", "-f%M", self.site.program, *words.split()], env=self.site.env,
                             stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=True)
        return (time.monotonic() - begun) * 1000, int(run.stderr.split()[-1]) / 1024

    def run(self) -> Cost:
        self.site.age_rows(self.site.tables[0])
        return self.command(f"policy run old-{self.site.tables[0]}")

    def serve(self, stack: contextlib.ExitStack) -> None:
        daemon = stack.enter_context(self.site.serving())
        self.pid, self.port = daemon.pid, daemon.port

    def daemon_mib(self) -> float:
        return int(re.findall(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[0]) / 1024

    def get(self, routes: list[str]) -> Cost:
        begun = time.monotonic()
        for route in routes:
            if ask(self.port, "GET", route)[0] != 200:
                raise RuntimeError(f"{route} has failed")
        return (time.monotonic() - begun) * 1000, self.daemon_mib()

    def idle(self) -> Cost:
        """The daemon's processor time in one second."""
        clock = ~self.pid << 3 | 2  # as clock_getcpuclockid(3) gives it; it counts threads that have ended
        before = time.clock_gettime(clock)
        time.sleep(IDLE_SECONDS)
        return (time.clock_gettime(clock) - before) * 1000 / IDLE_SECONDS, self.daemon_mib()


def median_of(costs: list[Cost]) -> Cost:
    return statistics.median(ms for ms, _ in costs), statistics.median(mib for _, mib in costs)


def compare(name: str, sites: list[Installation], rounds: int, measure: Callable[[Installation], Cost]) -> None:
    costs = [[measure(site) for site in sites] for _ in range(rounds)]
    young_ms, young_mib = median_of([young for young, _ in costs])
    old_ms, old_mib = median_of([old for _, old in costs])
    print(f"{name:52} {young_ms:7.1f} {old_ms:7.1f} {old_ms / young_ms:6.2f} "
          f"{young_mib:7.1f} {old_mib:7.1f} {old_mib / young_mib:6.2f}", flush=True)


def measure_all(sites: list[Installation], rounds: int, stack: contextlib.ExitStack) -> None:
    print(f"{'median':52} {'ms':>7} {'ms':>7} {'ratio':>6} {'MiB':>7} {'MiB':>7} {'ratio':>6}")
    for words in sites[0].site.commands():
        compare(words, sites, rounds, lambda site: site.command(words))
    compare("policy run, of three rows", sites, rounds, Installation.run)
    for site in sites:
        site.serve(stack)
    compare("/metrics", sites, rounds, lambda site: site.get(["/metrics"]))
    compare("the overview", sites, rounds, lambda site: site.get(OVERVIEW))
    compare("an idle daemon's second", sites, IDLE_ROUNDS, Installation.idle)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover", help="the installed program, since build/drover spends most of this time starting")
    parser.add_argument("folder", type=pathlib.Path)
    parser.add_argument("--operations", type=int, nargs=2, default=[1000, 100000])
    parser.add_argument("--states", nargs="+", choices=["sqlite", "postgres"], default=["sqlite", "postgres"])
    parser.add_argument("--rounds", type=int, default=9)
    args = parser.parse_args()
    for state in args.states:
        print(f"the state is in {state}")
        with contextlib.ExitStack() as stack:
            sites = [Installation(os.path.abspath(args.drover), args.folder.resolve() / f"age-{operations}", operations,
                                  state == "postgres", stack) for operations in args.operations]
            measure_all(sites, args.rounds, stack)


if __name__ == "__main__":
    main()
