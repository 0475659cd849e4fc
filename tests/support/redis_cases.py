# SPDX-License-Identifier: Apache-2.0
"""Runs test cases on Redis and Valkey. The script's arguments are BUILD [--long] [NAME...]."""
import contextlib

from conda import find_programs
from redis_site import Site
from harness import DROVER, IS_LONG, Skipped, run_each, scratch_folder

REDIS, VALKEY = "redis", "valkey"
cases = {}


def case(*kinds, long=(REDIS, VALKEY)):
    """Runs on these kinds of server, and with --long on those of `long`."""
    def register(function):
        cases.update({f"{kind} {function.__name__}": function for kind in (long if IS_LONG else kinds)})
        return function
    return register


def main():
    valkey = find_programs("valkey")
    programs = {REDIS: "redis-server", VALKEY: f"{valkey.folder}/valkey-server"}

    @contextlib.contextmanager
    def open_site(name):
        if name.startswith(VALKEY) and valkey.why_missing:
            raise Skipped(valkey.why_missing)
        with scratch_folder() as folder, contextlib.closing(Site(DROVER, programs[name.split()[0]], folder)) as site:
            yield site
    return run_each(cases, open_site)
