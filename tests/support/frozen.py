# SPDX-License-Identifier: Apache-2.0
"""Stops a process, or tells when it has reached a fault point that is armed with `stop`."""
import os
import signal
import subprocess


def is_frozen(process: subprocess.Popen) -> bool:
    """Whether all threads of this child have stopped. Its exit code is left for Popen to collect."""
    found = os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT)
    assert found is None or found.si_code == os.CLD_STOPPED, f"it ended before its fault point: {found}"
    return found is not None


def freeze(process: subprocess.Popen) -> None:
    """Returns when all threads of this child have stopped, which they have not when SIGSTOP has just been sent."""
    process.send_signal(signal.SIGSTOP)
    if process.returncode is None:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
