# SPDX-License-Identifier: Apache-2.0
"""The Python from conda-forge that has Django and the databases' drivers."""
import functools

from harness import SUPPORT, run_command


@functools.cache
def find_python():
    """Returns its path and None, or None and the reason why there is none."""
    found = run_command([SUPPORT / "conda.sh", "bin", "drivers"], code=None)
    if found.returncode != 0:
        return None, found.stdout.strip()
    return f"{found.stdout.strip()}/python3", None
