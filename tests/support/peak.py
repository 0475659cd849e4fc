# SPDX-License-Identifier: Apache-2.0
"""Checks how much memory a run of drover needs."""
import os
import subprocess
import sys
from pathlib import Path

# A small process starts drover, because a child inherits its parent's peak.
MEASURE = ("import resource, subprocess, sys; subprocess.run(sys.argv[2:], stdout=open(sys.argv[1], 'w'), check=True); "
           "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)")


def run_within(mib_max, command, output=os.devnull, env=None):
    """Runs the command, which must succeed. ASan keeps freed memory, so with it the limit is skipped."""
    run = subprocess.run([sys.executable, "-c", MEASURE, output, *command], capture_output=True, text=True, env=env)
    assert run.returncode == 0, run.stderr
    if b"__asan_init" in Path(command[0]).read_bytes():
        print("SKIP the limit on drover's memory: ASan keeps freed memory", flush=True)
    else:
        assert int(run.stdout) / 1024 < mib_max, f"{int(run.stdout) // 1024} MiB"
