# SPDX-License-Identifier: Apache-2.0
"""Moves the clock of other processes with libfaketime."""
import datetime
import glob
import os
import time


def preload():
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not library:
        raise RuntimeError("libfaketime is not installed")
    return {"LD_PRELOAD": library[0], "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0",
            "NO_FAKE_STAT": "1"}


def later(days):
    """The variables for one process that runs so many days from now."""
    return {**preload(), "FAKETIME": f"+{days}d"}


class Clock:
    """The running wall clock of every process that is started from now on."""

    def __init__(self, folder):
        self.path = folder / "clock"
        self.set(datetime.datetime.now())
        os.environ.update(preload(), FAKETIME_TIMESTAMP_FILE=str(self.path), FAKETIME_NO_CACHE="1")

    def set(self, moment):
        draft = self.path.with_suffix(".new")
        draft.write_text(f"{round(moment.timestamp() - time.time()):+d}\n")
        draft.chmod(0o644)
        draft.replace(self.path)
