# SPDX-License-Identifier: Apache-2.0
"""The Python from conda-forge that has Django, the databases' drivers and jsonschema."""
import functools
import os
import sys

from harness import SUPPORT, run_command, skip_suite_if


@functools.cache
def find_python():
    """Returns its path and None, or None and the reason why there is none."""
    found = run_command([SUPPORT / "conda.sh", "bin", "drivers"], code=None)
    if found.returncode != 0:
        return None, found.stdout.strip()
    return f"{found.stdout.strip()}/python3", None


def enter(what):
    """Starts the suite again in that Python, unless it runs there. Skips the suite without it."""
    python, why_not = find_python()
    skip_suite_if(why_not, what)
    if not os.path.samefile(sys.executable, python):
        os.execv(python, [python, *sys.argv])
