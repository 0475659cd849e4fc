# SPDX-License-Identifier: Apache-2.0
"""Finds the programs that conda.sh has installed from conda-forge."""
import functools
import pathlib
import subprocess
from typing import NamedTuple


class Programs(NamedTuple):
    folder: pathlib.Path | None
    why_missing: str  # "" if there is a folder


@functools.cache
def find_programs(name):
    found = subprocess.run([pathlib.Path(__file__).with_name("conda.sh"), "bin", name], capture_output=True, text=True,
                           check=False)
    if found.returncode != 0:
        return Programs(None, (found.stdout + found.stderr).strip())
    return Programs(pathlib.Path(found.stdout.strip()), "")
