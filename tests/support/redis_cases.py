# SPDX-License-Identifier: Apache-2.0
"""Runs test cases on Redis and Valkey. The script's arguments are BUILD [--long] [NAME...]."""
import os
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

from redis_site import Site

SUPPORT = Path(__file__).resolve().parent
REDIS, VALKEY = "redis", "valkey"
cases = []


def case(*kinds):
    """Runs on these kinds of server, and with --long on both."""
    def register(function):
        cases.extend((kind, function) for kind in ((REDIS, VALKEY) if "--long" in sys.argv else kinds))
        return function
    return register


def main():
    drover = os.path.abspath(f"{sys.argv[1]}/drover")
    names = [word for word in sys.argv[2:] if word != "--long"] or [""]
    valkey = subprocess.run([SUPPORT / "conda.sh", "bin", "valkey"], stdout=subprocess.PIPE, text=True, check=False)
    programs = {REDIS: "redis-server", VALKEY: f"{valkey.stdout.strip()}/valkey-server"}
    passed = failed = skipped = 0
    for kind, function in cases:
        title = f"{kind} {function.__name__}"
        if not any(name in title for name in names):
            continue
        if kind == VALKEY and valkey.returncode != 0:
            print(f"SKIP {title}: {valkey.stdout.strip()}")
            skipped += 1
            continue
        with tempfile.TemporaryDirectory() as folder:
            site = Site(drover, programs[kind], folder)
            try:
                function(site)
                passed += 1
            except Exception:
                failed += 1
                print(f"FAIL {title}\n{traceback.format_exc()}", flush=True)
            finally:
                site.close()
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return int(failed > 0 or passed + skipped == 0)
