# SPDX-License-Identifier: Apache-2.0
"""Runs test cases on Redis and Valkey. The script's arguments are BUILD [--long] [NAME...]."""
import contextlib

from redis_site import Site
from harness import DROVER, IS_LONG, SUPPORT, Skipped, run_command, run_each, scratch_folder

REDIS, VALKEY = "redis", "valkey"
cases = {}


def case(*kinds, long=(REDIS, VALKEY)):
    """Runs on these kinds of server, and with --long on those of `long`."""
    def register(function):
        cases.update({f"{kind} {function.__name__}": function for kind in (long if IS_LONG else kinds)})
        return function
    return register


def main():
    valkey = run_command([SUPPORT / "conda.sh", "bin", "valkey"], code=None)
    programs = {REDIS: "redis-server", VALKEY: f"{valkey.stdout.strip()}/valkey-server"}

    @contextlib.contextmanager
    def open_site(name):
        if name.startswith(VALKEY) and valkey.returncode != 0:
            raise Skipped(valkey.stdout.strip())
        with scratch_folder() as folder, contextlib.closing(Site(DROVER, programs[name.split()[0]], folder)) as site:
            yield site
    return run_each(cases, open_site)
