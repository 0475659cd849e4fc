# SPDX-License-Identifier: Apache-2.0
"""The steps of a history: what operators and their systems do.

A step is a function of the history and of its choices. It does nothing if it does not apply. Choices never depend on
what has happened, so any step can be left out when a history is shrunk: an operation is chosen by counting back from
the newest."""
import dataclasses
import datetime
import json
import pathlib
import shlex
import signal

from harness import BLOCKED, DONE, EARLY, INPUT, INTERRUPTED, KILLED, NOT_FOUND, REFUSED, ROLLED_BACK, UNHEALTHY
from read_archive import read_archive
from sim_application import MAP_FILE, MAP_WITH_LINKED_TABLES, NAMES, OLD_MAP, POLICY, WRITES
from sim_database import TEXT
from sim_jobs import (ERASURES, FAMILY_PURGES, FILES, HOLDS, LINKED_PURGES, LIST_PURGE, MASKS, PURGES, UPDATES, File,
                      PolicyRun, Purge, PurgeElsewhere, Replay, equal, hold_elsewhere)
from sim_operation import Operation, sequence
from sim_rows import ADDED_COLUMNS, keys_of, mentioning, with_descendants
from sim_subject import Subject
from sim_totals import check_totals

STEPS = []
DAYS_MAX = 250  # the policy's schedule comes later

# Moments at which a process can die. Each is a fault point with its twins in other code, and how often it is passed.
MOMENTS = [
    (["queue.commit.after"], 12),
    (["worker.leased", "child.stored"], 3),
    (["archive.put.synced", "restore.before"], 3),
    (["partition.detached", "partition.remade", "store.sqlite.erase.begun"], 1),
    (["partition.dropped", "store.sqlite.restore.inserted"], 1),
    (["store.sql.erase.committed", "store.sqlite.erase.committed", "erase.after", "family.committed",
      "restore.after"], 3),
    (["worker.saved"], 3),
    (["worker.finished", "subject.certified"], 2),
]
KILLS = [",".join(f"{point}@{n}=kill" for point in points) for points, count in MOMENTS for n in range(1, count + 1)]
PRUNE_KILLS = ["queue.prune.uncommitted=kill", "queue.summaries.uncommitted=kill",
               *(f"queue.commit.after@{n}=kill" for n in range(1, 5))]
MOVE_KILLS = ["migrate.closed=kill", "migrate.copied=kill"]
TIER_KILLS = ["tier.locked=kill", "tier.projected=kill",
              *(f"tier.{point}@{n}=kill" for point in ("begun", "written", "committed", "removed") for n in (1, 2))]
CTRL_C, HTTP = "Ctrl-C", "HTTP"
WAYS = [None] * 40 + KILLS + [HTTP] * 15 + [CTRL_C] * 5  # in which a command is given
BACK = [0, 0, 0, 0, 1, 1, 2, 3]  # how far an operation is from the newest that fits
LAST = "last"
SKIPPED = 14  # an exit code


@dataclasses.dataclass
class Step:
    function: object
    weight: int
    choices: dict


def step(weight, **choices):
    """Registers a step. Each choice is a list of values, with the simplest first."""
    def register(function):
        STEPS.append(Step(function, weight, choices))
        return function
    return register


def choose(operations, back):
    return operations[-1 - back % len(operations)] if operations else None


def known(history):
    return [operation for operation in history.model.operations if operation.shown]


def expect(history, answer, codes, name, invariant=5):
    if answer.code not in codes:
        history.violate(invariant, f"{name} ends with exit code {answer.code}", answer)


def fault_of(history, way):
    """One operation at a time is interrupted, or the model could not tell whose work a daemon does."""
    is_alone = not history.terminal.has_daemon() and not history.model.unfinished()
    return way if way and way.endswith("=kill") and is_alone else None


# Jobs

def give_job(history, job, way):
    terminal, words = history.terminal, [*job.words(), *history.tier.words(job)]
    job.prepare(terminal, history.database.site.dialect)
    if way == HTTP and terminal.has_daemon() and job.as_json():
        return terminal.post("/operations", job.as_json() | history.tier.keys(job))
    if way == CTRL_C and type(job) is Purge and not history.model.unfinished():
        slow_job = [*words, "--rate", "3"]
        return terminal.run_until_ctrl_c(slow_job, lambda: history.read_rows() != history.model.rows)
    return terminal.run(*words, fault=fault_of(history, way))


def takes_everything(history, operation):
    """Whether the job selects all rows of one of its tables, with or without the held ones."""
    rows = history.model.rows
    jobs = getattr(operation.job, "jobs", [operation.job])
    return len(jobs) > 1 or any(
        all(job.selection.selects(key, rows[key], history.model.now()) for key in keys_of(rows, job.selection.table))
        for job in jobs if job.selection)


def meets_children(history, operation):
    """A DELETE of a file fails on rows that have children, as it would in the database."""
    return isinstance(operation.job, File) and "reviews" in history.database.columns


def judge_emptied_table(history, operation, earlier_rows):
    """A job needs consent to take every row, unless it did so before, or selects by time and says so."""
    selection = operation.job.selection
    if not isinstance(operation.job, Purge) or keys_of(history.model.rows, selection.table):
        return
    is_usual = any(other.job == operation.job and other.took_most for other in history.model.operations[:-1])
    if keys_of(earlier_rows, selection.table) and not is_usual and not operation.shown.get("emptied"):
        how = "by time" if selection.age_days else "by a condition"
        history.violate(7, f"a purge {how} empties its table in silence", operation)


def has_only_an_account(history, person):
    rows = history.model.rows
    return ("people", person) in rows and not Subject.look_up(rows, person).emails


def name_of_job(history, job):
    """For the names of violations."""
    tables = history.database.columns.keys()
    if any(job.is_twin_of(erasure.job) and erasure.job.undecided & tables and has_only_an_account(history, job.person)
           for erasure in history.model.erasures()):
        return "the repeat of a blocked erasure"
    is_repeat = any(job.is_twin_of(erasure.job) and erasure.status == "done" and erasure.shown["items"]["held"]
                    for erasure in history.model.erasures())
    return "the repeat of an erasure that has met a hold" if is_repeat else "a job"


def code_when_done(operation):
    return UNHEALTHY if operation.is_verified is False else DONE


def run_job(history, job, way):
    model, job = history.model, job.under_map(history.application.undecided_tables())
    operation = Operation(job, model.rows, model.now())
    operation.begin(model.rows, model.spared())
    twins = [other for other in known(history)
             if job.is_twin_of(other.job) and other.status not in ("done", "planned", "rolled back")]
    may_be_refused = (takes_everything(history, operation) or (job.is_exactly_once and (twins or model.open_updates()))
                      or (isinstance(job, PolicyRun) and (model.is_policy_suspended or twins)))
    earlier_rows = model.rows
    ends_a_rollback = isinstance(job, PolicyRun) and any(twin.is_rolling_back for twin in twins)
    answer = give_job(history, job, way)
    model.was_policy_refused |= isinstance(job, PolicyRun) and answer.code == REFUSED
    if answer.code == INTERRUPTED:
        stop_after_ctrl_c(history, operation)
    else:
        history.conclude(answer, twins if isinstance(job, PolicyRun) else [], operation)
    if job.needs_decision(earlier_rows):
        return expect(history, answer, [REFUSED, KILLED], "a job without its decision", 2)
    done = code_when_done(operation)
    expect(history, answer, [done, KILLED, INTERRUPTED, -signal.SIGINT, *[REFUSED] * bool(may_be_refused),
                             *[ROLLED_BACK] * ends_a_rollback,
                             *[REFUSED, BLOCKED] * meets_children(history, operation)], name_of_job(history, job))
    if answer.code == done:
        judge_finished_job(history, operation, twins, earlier_rows)
    elif answer.code == KILLED and isinstance(job, PolicyRun) and operation.number is None:
        run_job(history, job, None)  # or a daemon would take up the run at a moment that the model cannot know


def judge_finished_job(history, operation, twins, earlier_rows):
    if operation.number is None and not isinstance(operation.job, PolicyRun):  # nothing was due
        history.reports.check_done(operation)
    elif operation.number and operation.status != "done":
        history.violate(5, "a job ends with exit code 0 and is not done", operation.shown)
    if operation.number and operation.job.selection:
        table = operation.job.selection.table
        operation.took_most = 2 * len(keys_of(history.model.rows, table)) <= len(keys_of(earlier_rows, table))
        judge_emptied_table(history, operation, earlier_rows)
    if operation.number and operation.certain_changes() and not operation.undo_line and not history.terminal.daemon:
        history.violate(3, "no undo is printed", operation)
    for twin in twins:
        twin.is_wanted &= twin.is_rolling_back  # the repeat has done its work
        if twin.is_unfinished() and not twin.is_rolling_back and not twin.subjects:
            history.violate(6, "an operation still waits after its repeat has done the work", twin)


def stop_after_ctrl_c(history, operation):
    """Once the command has ended, nothing more may happen. A daemon that is started later may continue the work."""
    at_exit = history.read_rows()
    history.conclude(None, [], operation)
    operation.is_wanted = not history.terminal.has_daemon() and operation.is_unfinished()
    if at_exit != history.model.rows:
        history.violate(2, "the work goes on after Ctrl-C", operation)


@step(10, job=PURGES, way=WAYS)
def purge(history, job, way):
    run_job(history, job, way)


@step(3, way=WAYS)
def purge_a_long_list(history, way):
    run_job(history, LIST_PURGE, way)


@step(5, job=LINKED_PURGES, way=WAYS)
def purge_a_linked_table(history, job, way):
    if job.selection.table in history.database.columns:
        run_job(history, job, way)


@step(6, job=FAMILY_PURGES, way=WAYS)
def purge_with_children(history, job, way):
    run_job(history, job, way)


@step(6, person=[1, 2])
def roll_indices_over(history, person):
    for place in history.search_places():
        place.roll_over(history.terminal)
        history.application.add_elsewhere(person)
        history.note_writes()


@step(8, place=range(3), person=[1, 2], way=WAYS)
def purge_elsewhere(history, place, person, way):
    if place := choose(history.places, place):
        run_job(history, PurgeElsewhere(equal(place.TABLE, "person_id", person), place.purge_words(person)), way)


@step(6, job=UPDATES, way=WAYS)
def update(history, job, way):
    run_job(history, job, way)


@step(5, job=MASKS, way=WAYS)
def mask(history, job, way):
    run_job(history, job, way)


@step(4, job=FILES, way=WAYS)
def run_file(history, job, way):
    run_job(history, job, way)


@step(7, job=ERASURES, way=WAYS)
def erase(history, job, way):
    run_job(history, job, way)


@step(4, way=WAYS)
def run_policy(history, way):
    run_job(history, PolicyRun(), way)


@step(7, back=BACK)
def type_again(history, back):
    """An operator repeats a command, or cron does. If one was interrupted, it is that one."""
    jobs = [operation for operation in history.model.unfinished() if operation.job and not operation.is_rolling_back]
    operation = choose(jobs or [operation for operation in history.model.operations if operation.job], back)
    if operation and not isinstance(operation.job, Replay):
        run_job(history, operation.job, None)


@step(3, job=PURGES + UPDATES)
def save_plan(history, job):
    model = history.model
    operation = Operation(job, model.rows, model.now())
    operation.begin(model.rows, model.spared())
    operation.is_wanted = False
    history.terminal.write("job.json", json.dumps(job.as_json() | history.tier.keys(job)) + "\n")
    answer = history.terminal.run("plan", "job.json", "--save")
    history.conclude(answer, [], operation)
    expect(history, answer, [DONE, REFUSED], "a plan")


@step(6, back=BACK, way=WAYS)
def resume(history, back, way):
    """Continues what was interrupted, paused or stopped, or confirms a saved plan."""
    resting = [each for each in known(history) if each.status in ("planned", "paused", "stopped", "blocked")]
    operation = choose(history.model.unfinished() or resting, back)
    if not operation:
        return
    may_be_refused = operation.is_expired or history.reports.is_past_its_date(operation) or not operation.is_wanted
    answer = history.terminal.run("run", operation.number, "--yes", fault=fault_of(history, way))
    operation.is_wanted |= answer.code != REFUSED
    history.conclude(answer, [operation])
    codes = [code_when_done(operation), KILLED, *[REFUSED, EARLY] * may_be_refused]
    if operation.is_rolling_back or operation.source or operation.has_met_changes or meets_children(history, operation):
        codes += [ROLLED_BACK, BLOCKED]
    if operation.job and operation.job.may_skip_rows():
        codes.append(SKIPPED)
    expect(history, answer, codes, "drover run OP")


@step(2)
def stop(history):
    for operation in history.model.unfinished():
        if not operation.is_rolling_back:
            answer = history.terminal.run("stop", operation.number, "--yes")
            operation.is_wanted = False
            history.conclude(answer)
            expect(history, answer, [DONE], "drover stop")


# Undoing

def meant_by(history, which, fits, passes_over=lambda newer, older: False):
    """The operation that a command acts on, and how it is named. `last` is the newest, whether or not it fits."""
    if which != LAST:
        operation = choose([operation for operation in known(history) if fits(operation)], which)
        return operation, operation and operation.number
    operations = known(history)
    if operations and operations[-1].source and passes_over(operations[-1], operations[-1].source):
        source = operations[-1].source
        if source in operations and all(each.source is source for each in operations[operations.index(source) + 1:]):
            return source, LAST
    return choose(operations, 0), LAST


def put_back(history, words, source, worker, way):
    """Looks at the plan of a rollback or a restore, and runs it. Returns both answers."""
    model, terminal = history.model, history.terminal
    plan = terminal.run(*words, "--dry-run")
    model.judge_work(history.read_rows(), [])
    if way == HTTP and terminal.has_daemon() and worker is source and LAST not in words:
        answer = terminal.post(f"/operations/{source.number}/rollback", {})
    else:
        answer = terminal.run(*words, "--yes", fault=fault_of(history, way))
    if worker is source:
        source.is_wanted |= answer.code in (DONE, BLOCKED, KILLED) and source.status != "planned"
        history.conclude(answer, [source])
    else:
        history.conclude(answer, [], worker)
    if isinstance(source.job, PolicyRun) and not model.is_policy_suspended:
        [policy] = history.reports.ask("policy", "list")["policies"]
        model.is_policy_suspended = policy["state"] == "suspended"
        if model.is_policy_suspended and "suspend" not in plan.out + plan.errors:
            history.violate(7, f"{words[0]} suspends a policy unannounced", plan)
    return plan, answer


def roll_back_operation(history, operation, name, way):
    words = shlex.split(operation.undo_line) if operation.undo_line and name != LAST else ["rollback", name]
    is_promised = operation.undo_line and not operation.is_expired and not history.reports.is_past_its_date(operation)
    was_finished = not operation.is_unfinished()
    plan, answer = put_back(history, words, operation, operation, way)
    expect(history, answer, [DONE, BLOCKED, KILLED, *[REFUSED, NOT_FOUND] * (not is_promised)], "the printed undo", 3)
    if answer.code in (DONE, BLOCKED) and was_finished and operation.is_exact and plan.code in (DONE, BLOCKED):
        promised, kept = plan.json["items"]["undone"], operation.shown["items"]["undone"]
        # The dry run of an erasure warns that it takes the parents of rows for granted.
        misfits = operation.shown["items"]["misfits"] if operation.subjects else 0
        if not kept <= promised <= kept + misfits:
            history.violate(5, f"the undo of {operation.kind()} differs from its dry run", f"{kept}, not {promised}")


@step(12, which=[*BACK, LAST, LAST], way=WAYS)
def roll_back(history, which, way):
    operation, name = meant_by(history, which, lambda each: each.job, passes_over=lambda newer, older: True)
    if operation:
        roll_back_operation(history, operation, name, way)


@step(5, which=[*BACK, LAST], row=range(4), way=WAYS)
def restore_a_row(history, which, row, way):
    def roots(operation):
        return [change for change in operation.certain_changes() if change.key[0] == operation.job.selection.table]

    def fits(operation):
        return operation.job and operation.job.can_be_restored and not operation.is_unfinished() and roots(operation)

    source, name = meant_by(history, which, fits)
    if not source or not fits(source):
        return
    key = choose(roots(source), row).key
    archived = history.model.rows | {change.key: change.before for change in reversed(source.changes)}
    family = with_descendants(archived, [key])
    restore = Operation(None, history.model.rows, history.model.now())
    restore.begin({}, ())
    restore.source, restore.scope = source, family | mentioning(archived, family)
    _, answer = put_back(history, ["restore", name, f"id={key[1]}"], source, restore, way)
    may_be_refused = source.is_expired or history.reports.is_past_its_date(source) or history.model.erasures()
    expect(history, answer, [DONE, BLOCKED, KILLED, *[REFUSED, NOT_FOUND] * bool(may_be_refused)], "a restore", 3)


@step(2)
def resume_the_policy(history):
    if history.model.is_policy_suspended:
        answer = history.terminal.run("policy", "resume", POLICY, "--yes")
        history.model.is_policy_suspended = False
        history.conclude(answer)


# The end of archives

@step(3, which=[LAST, 0, 1])
def finalize(history, which, way=None):
    """If it is killed, the operator types it again."""
    operation, name = meant_by(history, which, lambda each: each.subjects)
    if operation and history.model.erasures():
        answer = history.terminal.run("subject", "finalize", name, "--yes", fault=fault_of(history, way))
        if answer.code == KILLED:
            answer = history.terminal.run("subject", "finalize", name, "--yes")
        withdrawn = [each for each in history.model.erasures()  # their archives have the same people
                     if each.status == "rolled back" and each.people() & operation.people()]
        history.conclude(answer, expiring=[operation, *withdrawn] if operation.subjects else [])
        if answer.code == DONE and operation.subjects:
            history.reports.check_archive(operation)
            check_no_file_has(history, operation)


def check_no_file_has(history, erasure):
    """A verified person is in no file. An archive that a hold keeps, or that is in use, gets its turn later."""
    model = history.model
    if not erasure.is_verified or erasure not in model.final_erasures() or model.holds or model.unfinished():
        return
    addresses = {address.encode() for subject in erasure.subjects for address in subject.emails}
    for operation in known(history):
        folder = pathlib.Path(history.terminal.folder, f"data/archive/op-{operation.number}")
        if operation.order < erasure.order and not operation.subjects and (folder / "manifest.json").exists():
            items = [bytes.fromhex(item["key"] + (item["value"] or ""))
                     for frame in read_archive(folder) for item in frame["items"]]
            if any(address in item for address in addresses for item in items):
                history.violate(4, "a verified person is in the file of an archive", operation)


@step(1, which=[*BACK, LAST])
def expire(history, which):
    operation, name = meant_by(history, which, lambda each: each.changes)
    if operation:
        history.conclude(history.terminal.run("archive", "expire", name, "--yes"), expiring=[operation])
        history.reports.check_archive(operation)


@step(4, options=[(), ("--all",)])
def clean_up(history, options):
    if not known(history):
        return
    due = [each for each in known(history) if each.status == "done" and each.undo_line and not each.subjects
           and history.reports.is_past_its_date(each) and not each.is_expired
           and not history.tier.may_keep_archive(each)]
    if history.terminal.has_daemon():
        answer = history.terminal.post("/cleanup", {"what": ["all" if options else "archives"]})
    else:
        answer = history.terminal.run("cleanup", *options)
        named = {kept["operation"] for kept in answer.json.get("kept_archives", [])}
        due = [each for each in due if each.number not in named]
    history.conclude(answer)
    expect(history, answer, [DONE], "drover cleanup")
    is_needed = history.model.holds or any(each.is_unfinished() for each in known(history))
    if (left := [operation for operation in due if not operation.is_expired]) and not is_needed:
        history.violate(5, "a cleanup keeps an expired archive in silence", left)
    check_totals(history)


@step(7, back=[None, *BACK], way=[None] * 6 + PRUNE_KILLS)
def prune(history, back, way):
    """Removes the records of every operation whose archive is gone, perhaps after one more archive."""
    if not known(history):
        return
    if back is not None:
        expire(history, back)
    answer = history.terminal.run("cleanup", "--older-than", "0s", fault=None if history.terminal.has_daemon() else way)
    history.conclude(answer)
    expect(history, answer, [DONE, KILLED], "drover cleanup --older-than")
    check_totals(history)


# Legal holds

@step(9, hold=HOLDS)
def add_hold(history, hold):
    model = history.model
    name = f"case-{next(history.application.ids)}"
    answer = history.terminal.run("legal-hold", "add", name, *hold.words, "--note", "dispute")
    expect(history, answer, [DONE, *[NOT_FOUND] * (not hold.held(model.rows))], "drover legal-hold add")
    if answer.code == DONE:
        model.holds[name] = hold
    history.note_writes()
    history.conclude(answer)


@step(4, place=range(3), person=[1, 2])
def add_hold_elsewhere(history, place, person):
    if place := choose(history.places, place):
        add_hold(history, hold_elsewhere(place, person))


@step(5, back=BACK)
def release_hold(history, back):
    if name := choose(list(history.model.holds), back):
        answer = history.terminal.run("legal-hold", "release", name, "--note", "settled", "--yes")
        expect(history, answer, [DONE], "drover legal-hold release")
        del history.model.holds[name]
        history.note_writes()
        history.conclude(answer)


@step(3, way=WAYS)
def finish_an_erasure(history, way):
    """Erases what legal holds have kept."""
    erasure = choose([each for each in history.model.erasures_in_force() if each.shown["items"]["held"]], 0)
    if erasure:
        replay(history, Replay(erasure.subjects, "--finish", erasure.number), way)


def replay(history, job, way):
    model, job = history.model, job.under_map(history.application.undecided_tables())
    operation = Operation(job, model.rows, model.now())
    operation.begin(model.rows, model.spared())
    answer = history.terminal.run(*job.words(), fault=fault_of(history, way))
    history.conclude(answer, [], operation)
    expect(history, answer, [code_when_done(operation), KILLED, REFUSED], "drover subject replay")
    if answer.code == DONE and operation.number is None:
        history.reports.check_done(operation)


@step(3, back=BACK, way=[None, None, "erasure.settling=kill"])
def settle(history, back, way):
    """Somebody accepts an erasure that is not verified. Any other erasure has nothing to settle."""
    erasures = history.model.erasures()
    erasure = choose([each for each in erasures if each.is_verified is False] or erasures, back)
    if erasure:
        answer = history.terminal.run("subject", "settle", erasure.number, "--note", "checked by hand", fault=way)
        codes = [DONE, KILLED] if erasure.is_verified is False else [REFUSED, NOT_FOUND]
        expect(history, answer, codes, "drover subject settle")
        erasure.is_settled |= answer.code == DONE
        history.conclude(answer)


# Maps

def review_the_map(history):
    answer = history.terminal.run("subject", "review", "--quiet")
    has_unmapped_table = "newsletter" in history.database.columns
    expect(history, answer, [DONE, *[UNHEALTHY] * has_unmapped_table], "drover subject review")
    history.conclude(answer)


def begin_with_linked_tables(history):
    """Only ever the first move, because earlier archives would not have the new columns."""
    history.application.add_linked_tables()
    history.application.write_map(MAP_WITH_LINKED_TABLES)
    history.note_writes()
    review_the_map(history)


@step(3)
def convert_an_old_map(history):
    """The map is of version 2 for a while, as after an upgrade. A new erasure refuses it, and the holds by person
    convert it before a purge. It means the same as MAP, and takes the tables that exist now for the person's."""
    application = history.application
    if "profiles" in history.database.columns:  # which only links can describe
        return
    application.write_map(OLD_MAP)
    application.decided = set(history.database.columns)
    answer = history.terminal.run(*ERASURES[0].words())
    expect(history, answer, [INPUT], "an erasure with an old map")
    history.conclude(answer)
    run_job(history, PURGES[2], None)
    answer = history.terminal.run("subject", "convert", "--output", "converted.yaml")
    expect(history, answer, [DONE], "drover subject convert")
    history.terminal.move("converted.yaml", MAP_FILE)
    review_the_map(history)


@step(6, way=WAYS)
def decide_the_links(history, way):
    """Then the operator repeats the newest erasure that those links have held up."""
    tables = history.application.undecided_tables() & history.database.columns.keys()
    if not tables:
        return
    history.application.decide(tables)
    review_the_map(history)
    held_up = [each for each in history.model.erasures()
               if each.is_verified is False and each.job.is_request
               and each.job.blocked(history.model.rows, each.subjects)]
    if erasure := choose(held_up, 0):
        run_job(history, erasure.job, way)


# Daemons

@step(4, way=[None] * 40 + KILLS)
def start_daemon(history, way):
    if not history.terminal.has_daemon():
        unfinished = history.model.unfinished()
        history.terminal.start_daemon(way if unfinished else None)
        history.conclude(None, unfinished)
        if way and unfinished and history.terminal.has_daemon():  # or it would die in a later step
            stop_daemon(history, signal.SIGKILL)


@step(2, how=[signal.SIGTERM, signal.SIGKILL])
def stop_daemon(history, how):
    if history.terminal.has_daemon():
        history.terminal.stop_daemon(how)
        history.conclude()


# The cold tier

def begin_with_a_tier(history, archive_days=None, has_small_rounds=False):
    """Only ever before the first job. From now on, every SQL purge has a tier; files of statements have none."""
    history.tier.is_used, history.tier.archive_days = True, archive_days
    history.application.write_policy(history.tier.keys(PolicyRun()))
    if has_small_rounds:
        history.terminal.set_limit("tier.round_bytes=limit:100")


def erase_after_a_rename(history, job):
    """The model knows one name for each column, so the old one comes back as soon as drover has answered. Nothing
    else may use the column in between, and the erasure must become final, because its archive has the new name."""
    model, database, terminal, give = history.model, history.database, history.terminal, history.terminal.run
    if model.holds or model.erasures() or model.unfinished() or terminal.daemon or "reviews" in database.columns:
        return run_job(history, job, None)
    the_map = terminal.read(MAP_FILE)

    def rename(old, new):
        database.execute(f"ALTER TABLE orders RENAME COLUMN {old} TO {new}")
        terminal.write(MAP_FILE, the_map.replace("orders.person_id", f"orders.{new}"))
        give("subject", "review", "--quiet")

    def give_once(*words, fault=None):
        terminal.run = give
        rename("person_id", "buyer_id")
        answer = give(*words, fault=fault)
        rename("buyer_id", "person_id")
        return answer

    terminal.run = give_once
    run_job(history, job, None)
    finalize(history, 0)


STEPS_THAT_WRITE_A_TIER = (purge, purge_a_long_list, purge_a_linked_table, purge_with_children, run_policy, resume,
                           roll_back, restore_a_row, finalize, start_daemon)


# The world

@step(12, write=WRITES, person=list(NAMES))
def the_application_writes(history, write, person):
    model = history.model
    is_leaving = any(subject.person == person for erasure in model.erasures() for subject in erasure.subjects
                     if erasure.status != "rolled back")
    if ("people", person) in model.rows and not is_leaving:
        write(history.application, person, model.rows, model.spared())
        history.note_writes()


@step(1, line=range(4))
def the_application_reuses_an_id(history, line):
    model = history.model
    gone = sorted({change.key for operation in model.operations for change in operation.changes} - model.rows.keys())
    if key := choose(keys_of(gone, "log"), line):
        history.application.add_log_line("robot@home.example", id=key[1])
        history.application.flush()
        history.note_writes()


@step(3, what=["column", "child table", "table outside the map"], is_reviewed=[True, False])
def migrate(history, what, is_reviewed):
    database, application, rows = history.database, history.application, history.model.rows
    if what == "column" and "channel" not in database.columns["orders"]:
        database.add_column("orders", "channel", f"{TEXT} NOT NULL DEFAULT '{ADDED_COLUMNS['channel']}'")
    elif what == "child table" and "reviews" not in database.columns:
        database.execute(database.create_statement("reviews"))
        for _, order in keys_of(rows, "orders")[::4]:
            application.add("reviews", order_id=order, stars=5)
    elif what == "table outside the map" and "newsletter" not in database.columns:
        database.execute(database.create_statement("newsletter"))
        for key in keys_of(rows, "addresses")[::2]:
            application.add("newsletter", email=rows[key]["email"])
    else:
        return
    application.flush()
    history.copy = None  # archives would not fit the older schema
    for operation in history.model.operations:
        operation.has_met_changes = True
    history.note_writes()
    if is_reviewed:
        history.terminal.run("subject", "review", "--quiet")


@step(6, days=[1, 20, 35])
def days_pass(history, days):
    """A bucket keeps the real clock, and refuses requests from another day."""
    model = history.model
    if model.days + days <= DAYS_MAX and not history.terminal.has_daemon() and not history.shared_state:
        model.days += days
        history.clock.set(datetime.datetime.now() + datetime.timedelta(model.days))
        history.terminal.record(f"echo +{model.days}d >clock")
        history.note_writes()


@dataclasses.dataclass
class Copy:
    is_replica: bool
    order: int
    moment: datetime.datetime


@step(2, is_replica=[False, True])
def copy_the_database(history, is_replica):
    """A backup is taken, or a replica begins to lag."""
    if not history.copy:
        history.database.take_copy(is_replica)
        history.copy = Copy(is_replica, next(sequence), history.model.now())


@step(4)
def return_to_the_copy(history):
    """The backup is restored, or the replica is promoted. Then the operator erases again, as the manual says."""
    model, copy = history.model, history.copy
    if not copy or not any(operation.changes for operation in model.operations):
        return
    history.database.return_to_copy(copy.is_replica)
    history.copy, model.has_lost_rows = None, True
    history.note_writes()
    for operation in model.operations:
        must_repeat = history.database.NOTICES_PROMOTION and operation.is_unfinished()
        operation.lose_changes_since(copy.order, history.database.columns, must_repeat)
    history.note_writes()
    if model.erasures_in_force():
        # An erasure is still replayed if a repeat of it has been rolled back.
        done = [erasure for erasure in model.erasures() if erasure.status == "done"]
        replay(history, Replay([subject for erasure in done for subject in erasure.subjects]), None)


@step(3, back=BACK)
def look_back(history, back):
    """Asks the questions that are too slow for every step."""
    if operation := choose(known(history), back):
        history.reports.check_report(operation)
        history.reports.check_archive(operation)
        check_totals(history)


def move_the_state(history):
    """Only ever at the end, because the work of a killed process would wait for its lease on shared state."""
    stop_daemon(history, signal.SIGTERM)
    stop(history)
    history.terminal.export(history.shared_state.renew())
    way = choose([None, *MOVE_KILLS], len(history.model.operations))
    answer = history.terminal.run("state", "migrate", "--yes", fault=way)
    if answer.code == KILLED:
        answer = history.terminal.run("state", "migrate", "--yes")
    expect(history, answer, [DONE], "drover state migrate")
    policies = history.reports.ask("policy", "list")["policies"]
    history.model.is_policy_suspended = any(policy["state"] == "suspended" for policy in policies)
    history.conclude(answer)
    check_totals(history)


def end(history):
    """Every history ends with all the undos that are still promised, newest first."""
    check_totals(history)
    if history.shared_state and history.model.operations:
        move_the_state(history)
    for operation in reversed(known(history)):
        if operation.certain_changes() and not operation.is_expired and operation.status != "rolled back":
            roll_back_operation(history, operation, operation.number, None)
            history.check_answers()
    check_totals(history)
    prune(history, 0, None)
