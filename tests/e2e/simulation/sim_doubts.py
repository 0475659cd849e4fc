# SPDX-License-Identifier: Apache-2.0
"""Steps in which drover cannot know what a job would take, and so must refuse it.

They are drawn with dice of their own, so they leave the other moves of a seed as they are."""
import random

from harness import REFUSED
from sim_jobs import FOLDER_PURGES, PURGES, Purge, Selection
from sim_rows import keys_of
from sim_steps import WAYS, expect, run_job

SHARE_WITH_DOUBTS = 0.25  # of the histories
# The state and the parent of each. Only the old ones have a descendant in another state.
FOLDERS = [("old", None), ("old", 1), ("new", 2), ("empty", None), ("empty", 4), ("empty", 5), ("new", None)]
ORDERS_OF_NOBODY = Purge(Selection("orders", "NOT EXISTS (SELECT 1 FROM people WHERE people.id = orders.person_id)"))


def is_quiet(history):
    """Other work would meet the same obstacle."""
    return not history.terminal.has_daemon() and not history.model.unfinished()


def judge_refusal(history, answer, name, cause):
    history.conclude(answer)
    expect(history, answer, [REFUSED], name, 2)
    if cause not in answer.errors:
        history.violate(5, f"{name} is refused for another cause", answer)
    history.met.add(f"{name} is refused")


def purge_folders(history, job, way):
    database = history.database
    if "folders" not in database.columns:
        database.execute(database.create_statement("folders"))
        for id, (state, parent) in enumerate(FOLDERS, 1):
            history.application.add("folders", id, state=state, parent_id=parent)
        history.application.flush()
        history.copy = None  # archives would not fit the older schema
        history.note_writes()
        history.terminal.run("subject", "review", "--quiet")
    run_job(history, job, way)


def purge_beside_a_hidden_child(history):
    """Another team's table cascades from the queue for a while, and drover's login cannot see it."""
    database, job, rows = history.database, PURGES[4], history.model.rows
    due = [key[1] for key in keys_of(rows, "queue") if job.selection.test(rows[key])]
    if database.site.kind == "sqlite" or not due or not is_quiet(history):
        return
    database.execute_as_admin(*database.HIDE_FAR,
                              f"CREATE TABLE far.pins (id int REFERENCES {database.QUEUE} (id) ON DELETE CASCADE)",
                              f"INSERT INTO far.pins VALUES ({due[0]})")
    answer = history.terminal.run(*job.words())
    pins = database.execute_as_admin("SELECT id FROM far.pins")
    database.execute_as_admin(*database.DROP_FAR)
    if not pins:
        history.violate(3, "a cascade deletes a row that no archive has", answer)
    judge_refusal(history, answer, "a purge with a hidden child",
                  "PROCESS" if database.site.kind == "mariadb" else "far.pins")


def purge_under_row_security(history):
    """A policy hides half of the people for a while, so their orders look like orphans."""
    database = history.database
    if database.site.kind != "postgres" or not is_quiet(history):
        return
    database.execute("ALTER TABLE people ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
                     "CREATE POLICY one_team ON people USING (team = 1)")
    answer = history.terminal.run(*ORDERS_OF_NOBODY.words())
    database.execute("DROP POLICY one_team ON people", "ALTER TABLE people DISABLE ROW LEVEL SECURITY")
    judge_refusal(history, answer, "a subquery under row security", "--allow-row-security")


def add_trigger(database, statement, event="INSERT"):
    """Returns the statements that remove it."""
    head = f"CREATE TRIGGER greets AFTER {event} ON queue FOR EACH ROW"
    if database.site.kind != "postgres":
        database.execute(f"{head} BEGIN {statement}; END")
        return ["DROP TRIGGER greets"]
    database.execute("CREATE FUNCTION greets() RETURNS trigger LANGUAGE plpgsql"
                     f" AS 'BEGIN {statement}; RETURN NEW; END'",
                     f"{head} EXECUTE FUNCTION greets()")
    return ["DROP FUNCTION greets CASCADE"]


def purge_beside_triggers(history):
    """For a while the queue has a trigger that writes elsewhere, and then one that checks its row."""
    database, job = history.database, PURGES[4]
    if database.site.kind == "mariadb" or not is_quiet(history):
        return
    words = [word for word in job.words() if word != "--allow-triggers"]
    removal = add_trigger(database, "DELETE FROM orders WHERE id = NEW.id")
    answer = history.terminal.run(*words)
    database.execute(*removal)
    judge_refusal(history, answer, "a purge with a trigger", "greets")
    is_muted = database.site.kind == "sqlite"  # in a rollback
    check = "SELECT RAISE(ABORT, 'no id') WHERE NEW.id < 0" if is_muted else "ASSERT NEW.id >= 0"
    removal = add_trigger(database, check)
    answer = history.terminal.run(*words, "--dry-run")
    database.execute(*removal)
    if ("greets" in answer.errors) == is_muted:
        history.violate(5, "a trigger that checks its row needs consent only if a rollback runs it", answer)


def recount_beside_a_delete_trigger(history):
    """Neither the missing WHERE nor the trigger puts anything at stake."""
    database = history.database
    if database.site.kind == "mariadb" or not is_quiet(history):
        return
    removal = add_trigger(database, "DELETE FROM orders WHERE id = OLD.id", "DELETE")
    answer = history.terminal.run(
        "sql", "run", "--url", "app", "--dry-run",
        "UPDATE queue SET state = (SELECT count(*) FROM orders WHERE orders.person_id = queue.id)")
    database.execute(*removal)
    if "--allow-all" in answer.errors or "--allow-triggers" in answer.errors:
        history.violate(5, "a recount needs consent", answer)


def purge_from_a_second_installation(history, job):
    """A colleague has the same configuration and a data folder of their own, which knows no hold."""
    terminal, model = history.terminal, history.model
    due = {key for key in keys_of(model.rows, job.selection.table) if job.selection.test(model.rows[key])}
    if not due & model.held() or not is_quiet(history):
        return
    own = "--data", "second", "--config", "data/drover.yaml", "--state", "", "--archive", ""
    answer = terminal.run(*job.words(), *own)
    judge_refusal(history, answer, "a purge from a second installation", "legal-hold")


def with_doubts(moves, seed):
    dice = random.Random(f"doubts {seed}")
    if dice.random() >= SHARE_WITH_DOUBTS:
        return moves
    moves = list(moves)
    folders = ((purge_folders, {"job": job, "way": dice.choice(WAYS)}) for job in dice.sample(FOLDER_PURGES, 2))
    guarded = ((step, {}) for step in (purge_beside_a_hidden_child, purge_under_row_security, purge_beside_triggers,
                                       recount_beside_a_delete_trigger))
    second = [(purge_from_a_second_installation, {"job": job}) for job in dice.sample(PURGES[:4], 2)]
    for move in *folders, *guarded, *second:
        moves.insert(dice.randrange(2, len(moves)), move)  # some steps must come first
    return moves
