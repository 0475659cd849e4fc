# SPDX-License-Identifier: Apache-2.0
"""The Python from conda-forge that has Django, the databases' drivers and jsonschema."""
import os
import sys

from conda import find_programs
from harness import skip_suite_if


def find_python():
    """Returns its path and None, or None and the reason why there is none."""
    folder, why_missing = find_programs("drivers")
    return (f"{folder}/python3", None) if folder else (None, why_missing)


def enter(what):
    """Starts the suite again in that Python, unless it runs there. Skips the suite without it."""
    python, why_not = find_python()
    skip_suite_if(why_not, what)
    if not os.path.samefile(sys.executable, python):
        os.execv(python, [python, *sys.argv])
