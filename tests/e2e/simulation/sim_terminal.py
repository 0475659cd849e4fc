# SPDX-License-Identifier: Apache-2.0
"""The operator's terminal. It runs commands in the folder of one history, and records them as a shell script."""
import contextlib
import dataclasses
import json
import os
import shlex
import signal
import subprocess

from harness import DROVER, KILLED, ask, is_listening, reserve_port, run_command, start_command, until

OPEN = "--allow-anonymous", "--allow-rows"
COMMAND_SECONDS_MAX = 90
OPENING = 'cd "$(mktemp -d)" && mkdir data && export DROVER_DATA=$PWD/data TZ=UTC'
CLOCK = ("echo +0 >clock; export FAKETIME_TIMESTAMP_FILE=$PWD/clock FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1"
         " FAKETIME_FORCE_MONOTONIC_FIX=0 NO_FAKE_STAT=1 LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1)")
EXIT_CODE_OF_STATUS = {200: 0, 202: 0, 400: 4, 404: 11, 409: 3}


@dataclasses.dataclass
class Answer:
    code: int
    out: str
    errors: str = ""

    @property
    def json(self):
        return json.loads(self.out) if self.out.strip() else {}

    def __str__(self):
        return f"exit code {self.code}: {self.errors.strip()[-700:] or self.out[:700]}"


class Terminal:
    def __init__(self, folder):
        self.folder = folder
        self.script = []
        self.variables = {"DROVER_DATA": f"{folder}/data", "TZ": "UTC"}
        self.daemon, self.port = None, None
        self.has_seen_a_kill = False
        self.limit = None  # a fault that every command gets
        os.makedirs(f"{folder}/data")

    def record(self, *lines):
        self.script.extend(lines)

    def as_script(self):
        has_clock = any(line.endswith(">clock") for line in self.script)
        return "\n".join([OPENING, *[CLOCK] * has_clock, *self.script])

    def write(self, name, text, addresses=None):
        """`text` names the addresses of servers as $NAME, so that the script works with other servers."""
        self.record(f"cat >{name} <<END", text.rstrip("\n").replace(self.folder, "$PWD"), "END")
        for variable, value in (addresses or {}).items():
            text = text.replace(f"${variable}", value)
        with open(f"{self.folder}/{name}", "w") as file:
            file.write(text)

    def write_output(self, name, commands):
        """For a file that is too long to stand in the script."""
        line = f"({commands}) >{name}"
        self.record(line)
        subprocess.run(["sh", "-c", line], cwd=self.folder, check=True)

    def export(self, variables):
        """The script expects them under the same names, after SHARED_."""
        self.record(*(f"export {name}=$SHARED_{name}" for name in variables))
        self.variables |= variables

    def read(self, name):
        with open(f"{self.folder}/{name}") as file:
            return file.read()

    def move(self, name, new_name):
        self.record(f"mv {name} {new_name}")
        os.replace(f"{self.folder}/{name}", f"{self.folder}/{new_name}")

    def set_limit(self, limit):
        self.record(f"export DROVER_FAULT={limit}")
        self.limit = limit

    def with_limit(self, fault):
        return ",".join(filter(None, (self.limit, fault))) or None

    def start(self, words, fault=None, **options):
        fault = self.with_limit(fault)
        return start_command([DROVER, *words], variables=self.variables, fault=fault, cwd=self.folder, **options)

    def ask(self, *words, fault=None):
        """Runs a command without recording it. That is for questions, which change nothing."""
        run = run_command([DROVER, *words], code=None, timeout=COMMAND_SECONDS_MAX, variables=self.variables,
                          fault=self.with_limit(fault), cwd=self.folder)
        return Answer(run.returncode, run.stdout, run.stderr)

    def run(self, *words, fault=None):
        self.record(command_line(words, fault and self.with_limit(fault)))
        answer = self.ask(*words, "--json", fault=fault)
        self.has_seen_a_kill |= answer.code == KILLED
        if answer.code != 0:
            self.script[-1] += "  # killed" if answer.code == KILLED else f"  # exit code {answer.code}"
        return answer

    def run_until_ctrl_c(self, words, has_begun):
        self.record(f"timeout --signal INT 1 {command_line(words)}")
        with self.start([*words, "--json"]) as process:
            until(lambda: process.poll() is not None or has_begun(), pause=0.02)
            process.send_signal(signal.SIGINT)
            out, errors = process.communicate(timeout=COMMAND_SECONDS_MAX)
        return Answer(process.returncode, out, errors)

    def start_daemon(self, fault=None):
        self.port = reserve_port()
        self.record(f"{command_line(['serve', *OPEN], fault and self.with_limit(fault))} & sleep 2")
        with open(f"{self.folder}/daemon.log", "a") as log:
            self.daemon = self.start(["serve", *OPEN, "--listen", f"127.0.0.1:{self.port}"], fault,
                                     stdout=log, stderr=log)
        until(lambda: not self.has_daemon() or is_listening(self.port), pause=0.02)

    def has_daemon(self):
        return self.daemon is not None and self.daemon.poll() is None

    def stop_daemon(self, how):
        self.record(f"kill -s {how.name.removeprefix('SIG')} $!; wait")
        self.daemon.send_signal(how)
        self.daemon.wait(COMMAND_SECONDS_MAX)

    def get(self, path):
        return json.loads(ask(self.port, "GET", path)[1])

    def post(self, path, body):
        text = shlex.quote(json.dumps(body)).replace(self.folder, "'$PWD'")
        self.record(f"curl -s 127.0.0.1:8350{path} --json {text}; sleep 1")
        status, text = ask(self.port, "POST", path, body)
        return Answer(EXIT_CODE_OF_STATUS.get(status, status), text)

    def close(self):
        if self.daemon:
            with contextlib.suppress(ProcessLookupError):
                self.daemon.kill()
            self.daemon.wait()


def quote(word):
    """A condition has single quotes, and reads better between double ones."""
    return f'"{word}"' if "'" in word and not set(word) & set('"$`\\!') else shlex.quote(word)


def command_line(words, fault=None):
    variable = f"DROVER_FAULT={fault} " if fault else ""
    return f"{variable}drover {' '.join(quote(str(word)) for word in words)}"
