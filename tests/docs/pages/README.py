# SPDX-License-Identifier: Apache-2.0
"""A year of events on PostgreSQL, for the terminal at the top of README. The first use must leave
the reader's own operations and app.db alone."""
import os
import re
import select
import subprocess

import samples
import servers
from harness import must, same
from host import WAIT_S

# Rows are half a day from the cutoff, so the count does not depend on how long the test takes.
EVENTS = """CREATE TABLE events (id bigint, created timestamptz NOT NULL, kind text);
INSERT INTO events SELECT n, now() - interval '24 hours' * ((250000 - n) / 687 + 0.5), 'page_view'
    FROM generate_series(1, 250000) n;
ALTER TABLE events ADD PRIMARY KEY (id); CREATE INDEX ON events (created); ANALYZE events;"""
DIGEST = "SELECT count(*), sum(hashtext(events::text)) FROM events"
QUESTION = "to go on: "
TIMES = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d|(?<=took ).+"


def prepare(host):
    host.db = servers.postgres(host, "db")
    host.db.sql(EVENTS)


def run_on_terminal(command, answer):
    """Returns the text that stays on the screen, without colours and overwritten progress lines."""
    keyboard, terminal = os.openpty()
    process = subprocess.Popen(command, shell=True, stdin=terminal, stdout=terminal, stderr=terminal)
    os.close(terminal)
    screen = b""
    while select.select([keyboard], [], [], WAIT_S)[0]:
        try:
            screen += os.read(keyboard, 65536)
        except OSError:  # the command has ended
            break
        if screen.endswith(QUESTION.encode()):
            os.write(keyboard, f"{answer}\n".encode())
    os.close(keyboard)
    same(process.wait(WAIT_S), 0, f"the exit code after {screen.decode()}")
    text = re.sub(r"\x1b\[[\d;?]*[A-Za-z]", "", screen.decode()).replace("\r\n", "\n")
    return re.sub(r".*\r", "", text)


def pattern_of(shown):
    """Only dates and durations may differ. `...` stands for a part of a line or, alone, for whole lines."""
    def in_line(text):
        return f"(?:{TIMES})".join(map(re.escape, re.split(TIMES, text))).replace(r"\.\.\.", ".*")
    return "".join(r"(?:.*\n)+" if line == "..." else in_line(line) + "\n" for line in shown.splitlines())


def play(command, shown):
    """Runs the command and compares the whole screen."""
    answer = re.search(f"{QUESTION}(.*)", shown)
    screen = run_on_terminal(command, answer and answer[1])
    must(re.fullmatch(pattern_of(shown), screen), f"it printed:\n{screen}")


def terminal(host, text):
    """Runs the statement, and then the undo that its screen offers."""
    statement, undo = re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", text, re.M)
    before = host.db.sql(DIGEST)
    play(*statement)
    deleted = int(re.search(r"deletes ([\d,]+)", statement[1])[1].replace(",", ""))
    same(host.run("psql postgres://app@db/shop -Atc \"SELECT count(*), min(created) > now() - interval '90 days' "
                  "FROM events\"").strip(), f"{250000 - deleted}|t")
    same(undo[0], re.search("undo until .*: (.*)", statement[1])[1])
    play(*undo)
    same(host.db.sql(DIGEST), before)
    samples.app_db(host)
    host.run("drover sql purge --url sqlite:app.db --table sessions --where 'id <= 500' --yes")


def check(host):
    same((host.statuses(), samples.sessions_left(host)), (["rolled back", "done"], 1500))
    (folder,) = host.top.glob("tmp.*")
    os.chdir(folder)
    os.environ["DROVER_DATA"] = "data"
    same(host.statuses(), ["rolled back", "done"])  # the purge and the restore
    same(samples.sessions_left(host), 20000)
