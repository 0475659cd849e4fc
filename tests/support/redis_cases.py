# SPDX-License-Identifier: Apache-2.0
"""Runs test cases on Redis and Valkey. The script's arguments are BUILD [--long] [NAME...]."""
import contextlib
import os

from conda import find_programs
from redis_site import Site
from harness import DROVER, IS_LONG, Skipped, run_each, scratch_folder

REDIS, VALKEY, NEWEST = "redis", "valkey", "newest-redis"
cases = {}


def case(*kinds, long=(REDIS, VALKEY)):
    """Runs on these kinds of server, and with --long on those of `long`."""
    def register(function):
        cases.update({f"{kind} {function.__name__}": function for kind in (long if IS_LONG else kinds)})
        return function
    return register


def main():
    def find_server(kind):
        if kind == REDIS:
            return os.environ.get("DROVER_TEST_REDIS_SERVER", "redis-server")
        programs = find_programs(kind)
        if programs.why_missing:
            raise Skipped(programs.why_missing)
        return f"{programs.folder}/{kind.removeprefix('newest-')}-server"

    @contextlib.contextmanager
    def open_site(name):
        server = find_server(name.split()[0])
        with scratch_folder() as folder, contextlib.closing(Site(DROVER, server, folder)) as site:
            yield site
    return run_each(cases, open_site)
