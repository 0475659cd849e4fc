#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core no-build
"""tools/deps.sh asks on a terminal before it uses sudo: test_deps.py [BUILD] [NAME...]

PATH has only stand-ins for id, sudo, cmake, apt-get and dpkg-query, and a few plain tools. Nothing is installed."""
import contextlib
import fcntl
import os
import pathlib
import select
import shutil
import subprocess
import sys
import termios

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(1, str(ROOT / "tests/support"))
from harness import PATIENCE_S, must, run_command, run_each, same, scratch_folder  # noqa: E402

DEPS = ROOT / "tools/deps.sh"
QUESTION = "[y/N]"
END_OF_INPUT = "\x04"
STAND_INS = {
    "id": 'echo "$USER_ID"',
    "cmake": "",
    "sudo": 'echo sudo >>"$SITE/calls"; exec "$@"',
    "dpkg-query": 'test -e "$SITE/missing/$4" || echo installed',
    "apt-get": '''echo apt-get >>"$SITE/calls"
        if [ "$1" = install ] && [ -t 0 ]; then exit 100; fi
        for word in "$@"; do rm -f "$SITE/missing/$word"; done''',
}


class Machine:
    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.bin = self.folder / "bin"
        self.bin.mkdir()
        (self.folder / "missing").mkdir()
        (self.folder / "calls").touch()
        for name in ("find", "grep", "mkdir", "mktemp", "rm", "tail"):
            (self.bin / name).symlink_to(shutil.which(name))
        for name, script in STAND_INS.items():
            (self.bin / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.bin / name).chmod(0o755)
        self.env = {"PATH": str(self.bin), "SITE": folder, "DEPS_FOLDER": f"{folder}/build", "USER_ID": "1000"}

    def uninstall(self, *packages):
        for package in packages:
            (self.folder / "missing" / package).touch()

    def missing(self):
        return set(os.listdir(self.folder / "missing"))

    def calls(self):
        return set((self.folder / "calls").read_text().split())

    def answer_on(self, keyboard, keys):
        """Returns what the terminal showed before and after the question. Without `keys`, none may come."""
        before = screen = ""
        while True:
            must(select.select([keyboard], [], [], PATIENCE_S)[0], f"it hangs after: {screen}")
            try:
                screen += os.read(keyboard, 4096).decode()
            except OSError:  # the last process has closed the terminal
                must(before or keys is None, f"no question in: {screen}")
                return before, screen
            if QUESTION in screen:
                must(keys is not None and not before, f"an unexpected question: {screen}")
                same(self.calls(), set(), "calls before the answer")
                before, screen = screen, ""
                os.write(keyboard, keys.encode())

    def on_terminal(self, *tasks, keys=None, code=0, output=None):
        keyboard, terminal = os.openpty()
        process = subprocess.Popen([DEPS, *tasks], env=self.env, stdin=terminal, stdout=output or terminal,
                                   stderr=output or terminal, start_new_session=True,
                                   preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0))
        os.close(terminal)
        try:
            shown = self.answer_on(keyboard, keys)
            same(process.wait(PATIENCE_S), code, f"the exit code after {shown}")
            return shown
        finally:
            process.kill()
            os.close(keyboard)


def command_in(screen):
    return next(line.split() for line in screen.splitlines() if "--no-install-recommends" in line)


def yes_installs_the_packages_that_were_named(machine):
    for keys in ("y\n", "YES\n"):
        (machine.folder / "calls").write_text("")
        machine.uninstall("pkg-config", "libpq-dev")
        question, _ = machine.on_terminal("build", keys=keys)
        must({"pkg-config", "libpq-dev", "sudo"} <= set(question.split()) and "gcc" not in question, question)
        same((machine.missing(), machine.calls()), (set(), {"sudo", "apt-get"}))


def any_other_answer_prints_the_command_and_fails(machine):
    machine.uninstall("pkg-config", "libpq-dev")
    for keys in ("n\n", "\n", "yesterday\n", END_OF_INPUT):
        _, after = machine.on_terminal("build", keys=keys, code=1)
        same(command_in(after)[-2:], ["pkg-config", "libpq-dev"])
        same(machine.calls(), set())


def no_goes_on_without_optional_libraries_and_is_remembered(machine):
    machine.uninstall("libpq-dev")
    _, after = machine.on_terminal("build", "demo", keys="n\n")
    same(command_in(after)[-1], "libpq-dev")
    same(machine.on_terminal("build"), ("", ""))
    same(machine.calls(), set())


def the_tests_need_a_library_that_was_declined(machine):
    machine.uninstall("libpq-dev")
    machine.on_terminal("build", keys="n\n")
    machine.on_terminal("build", "test", keys="n\n", code=1)


def one_question_covers_all_tasks(machine):
    machine.uninstall("pkg-config", "sqlite3", "libpq-dev")
    question, _ = machine.on_terminal("build", "test", "demo", keys="y\n")
    same(question.split().count("sqlite3"), 1)
    for task in ("build", "test", "demo"):
        same(machine.on_terminal(task), ("", ""))


def the_question_is_shown_when_output_goes_to_a_file(machine):
    machine.uninstall("pkg-config")
    with open(machine.folder / "log", "w") as log:
        machine.on_terminal("build", keys="y\n", output=log)
    same(machine.missing(), set())


def without_a_terminal_it_goes_ahead(machine):
    machine.uninstall("pkg-config")
    must(QUESTION not in run_command([DEPS, "build"], env=machine.env).stderr, "it asked")
    same((machine.missing(), machine.calls()), (set(), {"sudo", "apt-get"}))


def root_is_not_asked_and_needs_no_sudo(machine):
    machine.env["USER_ID"] = "0"
    machine.uninstall("pkg-config")
    machine.on_terminal("build")
    same((machine.missing(), machine.calls()), (set(), {"apt-get"}))


def without_sudo_it_only_prints_the_command(machine):
    (machine.bin / "sudo").unlink()
    machine.uninstall("pkg-config")
    same(command_in(machine.on_terminal("build", code=1)[1])[-1], "pkg-config")


def without_cmake_it_names_the_toolchain_and_installs_nothing(machine):
    (machine.bin / "cmake").unlink()
    machine.uninstall("pkg-config")
    must("tools/toolchain.sh" in machine.on_terminal("build", code=1)[1], "it does not say where CMake comes from")
    same(machine.calls(), set())


def only_the_large_tests_need_a_browser(machine):
    clang = (ROOT / "tools/versions.sh").read_text().partition("CLANG_VERSION=")[2].split()[0]
    large = {"chromium", f"clang-{clang}", "debootstrap"}
    machine.uninstall("postgresql", *large)
    run_command([DEPS, "build", "test"], env=machine.env)
    same(machine.missing(), large)
    machine.uninstall("postgresql")
    run_command([DEPS, "build", "test-all"], env=machine.env)
    same(machine.missing(), set())


@contextlib.contextmanager
def open_machine(_name):
    with scratch_folder() as folder:
        yield Machine(folder)


if __name__ == "__main__":
    sys.exit(run_each([
        yes_installs_the_packages_that_were_named, any_other_answer_prints_the_command_and_fails,
        no_goes_on_without_optional_libraries_and_is_remembered, the_tests_need_a_library_that_was_declined,
        one_question_covers_all_tasks, the_question_is_shown_when_output_goes_to_a_file,
        without_a_terminal_it_goes_ahead, root_is_not_asked_and_needs_no_sudo,
        without_sudo_it_only_prints_the_command, without_cmake_it_names_the_toolchain_and_installs_nothing,
        only_the_large_tests_need_a_browser], open_machine))
