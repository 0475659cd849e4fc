#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs a command that can start arm64 programs: emulate.py COMMAND...

The kernel hands those programs to qemu-user-static. It is registered in a user namespace of the command's own, so the
machine's settings stay as they are. All users keep their numbers there. Needs root, and Linux 6.7 or later."""
import os
import subprocess
import sys
from pathlib import Path

RULE = Path("/usr/lib/binfmt.d/qemu-aarch64.conf")
FORMATS = Path("/proc/sys/fs/binfmt_misc")


def enter_user_namespace() -> None:
    """Only a process outside the namespace may write its maps, so a child stays there to do that."""
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(writer)
        if os.read(reader, 1):
            for name in "uid_map", "gid_map":
                ranges = [line.split() for line in Path("/proc/self", name).read_text().splitlines()]
                same_numbers = "".join(f"{first} {first} {count}\n" for first, _, count in ranges)
                Path(f"/proc/{os.getppid()}", name).write_text(same_numbers)
        os._exit(0)
    os.unshare(os.CLONE_NEWUSER | os.CLONE_NEWNS)
    os.write(writer, b"+")
    if os.waitpid(child, 0)[1] != 0:
        sys.exit("emulate.py: cannot map the users into a namespace")


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if os.geteuid() != 0:
        sys.exit("emulate.py: run this as root")
    if not RULE.exists():
        sys.exit("emulate.py: install the package qemu-user-static")
    enter_user_namespace()
    if subprocess.run(["mount", "-t", "binfmt_misc", "binfmt_misc", FORMATS], check=False).returncode != 0:
        sys.exit("emulate.py: cannot register qemu in a namespace; that needs Linux 6.7 or later")
    (FORMATS / "register").write_text(RULE.read_text().strip())
    os.execvp(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
