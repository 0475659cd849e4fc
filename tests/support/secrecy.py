# SPDX-License-Identifier: Apache-2.0
"""A data folder with a key, and a search of its files for the values of rows."""
import base64
import ctypes
import json
import os
import pathlib
import re

from lost_folder import lose
from read_archive import unzstd
from harness import BLOCKED, KILLED, run_command

MARK = "pr1vatemark"  # tests put it into keys and other columns, and never into a job
ZSTD_MAGIC = bytes.fromhex("28B52FFD")
zstd_length = ctypes.CDLL("libzstd.so.1").ZSTD_findFrameCompressedSize
zstd_length.argtypes, zstd_length.restype = [ctypes.c_char_p, ctypes.c_size_t], ctypes.c_ssize_t


def spellings(mark):
    """As it is, in hexadecimal, and in base64 at each alignment."""
    data = mark if isinstance(mark, bytes) else mark.encode()
    shifted = (data[skip:] for skip in range(3))
    return [data, data.hex().encode(), data.hex().upper().encode(),
            *(base64.b64encode(rest[:len(rest) // 3 * 3]) for rest in shifted)]


def unpacked(data):
    yield data
    for hit in re.finditer(re.escape(ZSTD_MAGIC), data):
        rest, buffer = data[hit.start():], ctypes.create_string_buffer(1 << 22)
        size = unzstd(buffer, len(buffer), rest, max(zstd_length(rest, len(rest)), 0))
        yield buffer[:size] if size <= len(buffer) else b""


class Vault:
    def __init__(self, program, folder, marks=(MARK,), has_key=True, **variables):
        self.program, self.folder = program, pathlib.Path(folder)
        self.data, self.key = self.folder / "data", self.folder / "secret.key"
        self.pattern = re.compile(b"|".join(re.escape(one) for mark in marks for one in spellings(mark)))
        self.variables = {**os.environ, "HOME": str(self.folder), "XDG_CONFIG_HOME": "", **variables}
        self.folder.mkdir(parents=True)
        if has_key:
            self.run("key", "create", self.key)

    def run(self, *words, code=0, fault="", **variables):
        run = run_command([self.program, "--data", self.data, *words], code,
                          env={**self.variables, "DROVER_FAULT": fault, **variables})
        assert "drover-secret-" not in run.stdout + run.stderr
        return run

    def json(self, *words, **more):
        return json.loads(self.run(*words, "--json", **more).stdout)

    def leaks(self):
        """Each file that shows a marked value, with the bytes around it."""
        hits = ((path, self.pattern.search(data)) for path in self.data.rglob("*") if path.is_file()
                for data in unpacked(path.read_bytes()))
        return {path.name: hit.string[max(hit.start() - 100, 0):hit.end() + 30] for path, hit in hits if hit}

    def hides(self, *words, **more):
        run = self.run(*words, **more)
        assert not self.leaks(), f"after {words}: {self.leaks()}"
        return run

    def purge(self, job, **more):
        return self.hides(*job, "--yes", "--batch-min", 8, "--batch-max", 8, **more)

    def journey(self, job, contents, take_key=None, fault="archive.put.synced@3"):
        """Kills a purge, finishes it, loses the queue, and rolls back from an import. `contents` maps keys to rows.
        `take_key` writes one other row under a purged key."""
        before = contents()
        self.purge(job, code=KILLED, fault=f"{fault}=kill")
        self.hides("run", 1)
        purged = contents()
        assert len(purged) < len(before)
        assert self.pattern.search(self.hides("archive", "show", 1).stdout.encode())
        if take_key:
            take_key()
        expected = {**before, **contents()}
        backup = lose(self.data)
        self.variables["DROVER_KEY_FILE"] = str(self.key)
        self.hides("archive", "import", backup)
        self.hides("archive", "verify", 1)
        dest = job[job.index("--dest"):][:2] if "--dest" in job else ()
        self.hides("rollback", 1, "--yes", "--url", job[job.index("--url") + 1], *dest,
                   code=BLOCKED if take_key else 0)
        assert contents() == expected
        listed = self.hides("archive", "conflicts", 1).stdout
        assert bool(self.pattern.search(listed.encode())) == bool(take_key), listed
