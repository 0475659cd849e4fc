#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long='--long --seed={seed}'
"""The promises hold: test_simulation.py BUILD [--long] [--seed=N] [--histories=N] [--survey] [--tier] [NAME...]

Each seed draws one history of an installation: jobs, legal holds, erasures, rollbacks, kills, daemons, migrations,
failovers and passing days (sim_steps.py). After each step, a model judges eight invariants (sim_findings.py).

A history that breaks one is shrunk, and printed as a shell script. `--seed=N --histories=1 KIND` plays it again.
`--survey` does not stop or shrink, and lists every kind of violation with its first seed. That suits an older build.
`--tier` gives every history a cold tier.
`--long` adds the steps of sim_doubts.py to some, also when a seed is repeated."""
import argparse
import collections
import itertools
import os
import pathlib
import sys
import time
import unittest.mock

import paths  # noqa: F401

parser = argparse.ArgumentParser(allow_abbrev=False)
parser.add_argument("--seed", type=int, default=1)
parser.add_argument("--histories", type=int)
parser.add_argument("--survey", action="store_true")
parser.add_argument("--tier", action="store_true")
OPTIONS, sys.argv[1:] = parser.parse_known_args()  # the harness reads the rest when it is imported

import sim_doubts  # noqa: E402
import sim_steps  # noqa: E402
from fake_clock import Clock  # noqa: E402
from harness import BUILD, IS_LONG, Failed, case, must, run_cases, run_command, same  # noqa: E402
from sim_game import Game, draw, shrink  # noqa: E402
from sim_jobs import (EDIT_COMMENTS, ERASURES, FAMILY_PURGES, FILES, HOLDS, MASKS, PURGES, Erasure,  # noqa: E402
                      Purge, Selection)
from sim_known_faults import KNOWN_FAULTS  # noqa: E402
from sim_places import open_places, with_shared_state  # noqa: E402
from sql_site import Site  # noqa: E402

HISTORIES = {"sqlite": 24, "postgres": 10}  # of the short form
HISTORIES_THAT_MOVE = 2
LONG_SECONDS = 20 * 60
FOLDER = pathlib.Path(__file__).resolve().parents[3] / "build" / "reports"


def seeds(site, seconds):
    """Each engine gets its own, because the same history would mostly run the same code."""
    if OPTIONS.histories:
        return range(OPTIONS.seed, OPTIONS.seed + OPTIONS.histories)
    first = OPTIONS.seed + 100_000 * ["sqlite", "postgres", "mariadb"].index(site.kind)
    if site.shared_state:
        first += 50_000
    if not IS_LONG and site.shared_state:
        return range(first, first + HISTORIES_THAT_MOVE)
    if not IS_LONG:
        return range(first, first + HISTORIES[site.kind])
    deadline = time.monotonic() + seconds
    return itertools.takewhile(lambda seed: time.monotonic() < deadline, itertools.count(first))


def fail(site, seed, game):
    """The runner shows only the end of a long output, and the lines that begin with FAIL. So the script is kept."""
    path = FOLDER / f"simulation-{site.kind}-{seed}.sh"
    FOLDER.mkdir(parents=True, exist_ok=True)
    path.write_text(game.script + "\n")
    print(f"FAIL seed {seed} on {site.kind}: {game.violation.name}; the shrunk history is in {path}", flush=True)
    raise Failed(f"seed {seed} on {site.kind}:\n{game.script}\nbreaks {game.violation}") from game.violation


def simulate(site, seconds, places=()):
    first_seeds, counts, met = {}, collections.Counter(), collections.Counter()
    for seed in seeds(site, seconds):
        moves = draw(seed, OPTIONS.tier)
        if IS_LONG:
            moves = sim_doubts.with_doubts(moves, seed)
        game = Game(site, moves, lambda name: OPTIONS.survey or name in KNOWN_FAULTS, places)
        if game.violation and not OPTIONS.survey:
            fail(site, seed, shrink(site, game, places))
        for name in game.passed | ({game.violation.name} if game.violation else set()):
            first_seeds.setdefault(name, seed)
            counts[name] += 1
        counts.update(histories=1, steps=len(game.moves))
        met.update(game.met)
    print(f"{site.kind}: {counts['histories']} histories, {counts['steps']} steps")
    for shape, count in met.most_common():
        print(f"{site.kind}: in {count} histories, {shape}")
    for name, seed in first_seeds.items():
        print(f"{site.kind}: {'known' if name in KNOWN_FAULTS else 'new'} fault in {counts[name]} histories,"
              f" first with seed {seed}: {name}")
    same(set(first_seeds) - set(KNOWN_FAULTS), set(), "violations")


@case("sqlite", "postgres", long=("mariadb",))
def histories_keep_the_invariants(site):
    simulate(site, LONG_SECONDS * {"postgres": 0.5, "sqlite": 0.8}.get(site.kind, 1))


@case("sqlite")
def histories_that_move_to_shared_state_keep_them(site):
    with with_shared_state(site):
        simulate(site, LONG_SECONDS * 0.2)


@case(long=("postgres",))
def histories_with_further_places_keep_them(site):
    with open_places(os.path.dirname(site.folder)) as places:
        simulate(site, LONG_SECONDS / 2, places)


@case("sqlite", "postgres")
def known_faults_still_show(site):
    """Remove a fault from the list when it is mended, so that the simulation keeps it away."""
    for name, (kind, moves) in KNOWN_FAULTS.items():
        if kind == site.kind:
            game = Game(site, moves, lambda other: other in KNOWN_FAULTS)
            same((game.violation, name in game.passed), (None, True), name)


@case("sqlite")
def pruning_leaves_no_archive_of_a_purge_that_died_while_it_collected_keys(site):
    back = sim_steps.roll_back, {"which": 0, "way": None}
    kill = next(kill for kill in sim_steps.KILLS if kill.startswith("archive.put.synced@2="))
    moves = [(sim_steps.purge_with_children, {"job": FAMILY_PURGES[2], "way": kill}), back,
             (sim_steps.mask, {"job": MASKS[1], "way": None}), back, (sim_steps.prune, {"back": 0, "way": None})]
    game = Game(site, moves, lambda name: False)
    same(game.violation, None, game.script)


@case("sqlite", long=("postgres",))
def a_hold_by_person_outlasts_the_conversion_of_its_map(site):
    hold, convert = (sim_steps.add_hold, {"hold": HOLDS[6]}), (sim_steps.convert_an_old_map, {})
    erase = sim_steps.erase, {"job": ERASURES[0], "way": None}
    release, finish = (sim_steps.release_hold, {"back": 0}), (sim_steps.finish_an_erasure, {"way": None})
    for moves in [hold, convert, erase, release, finish], [hold, erase, convert, release, finish]:
        game = Game(site, moves, lambda name: False)
        same(game.violation, None, game.script)


@case("sqlite", "postgres", long=("mariadb",))
def every_file_meets_kills_holds_and_rollbacks(site):
    """The seeds of the short form draw few of them."""
    hold, back = (sim_steps.add_hold, {"hold": HOLDS[0]}), (sim_steps.roll_back, {"which": 0, "way": None})
    for job in FILES if site.kind == "sqlite" or IS_LONG else FILES[2::2]:
        run, killed = ((sim_steps.run_file, {"job": job, "way": way}) for way in (None, "erase.after@2=kill"))
        for moves in [run, back, back], [run, hold, back], [hold, killed, (sim_steps.resume, {"back": 0, "way": None})]:
            game = Game(site, moves, lambda name: name in KNOWN_FAULTS)
            same(game.violation, None, game.script)


@case("postgres", long=("sqlite", "mariadb"))
def shortcuts_meet_kills_holds_and_erasures(site):
    """A list of several slices is not looked up again, and an update's rows are not read before their undo."""
    hold, back = (sim_steps.add_hold, {"hold": HOLDS[4]}), (sim_steps.roll_back, {"which": 0, "way": None})
    erase, resume = (sim_steps.erase, {"job": ERASURES[0], "way": None}), (sim_steps.resume, {"back": 0, "way": None})
    for step, choices in (sim_steps.purge_a_long_list, {}), (sim_steps.update, {"job": EDIT_COMMENTS}):
        run, killed = ((step, {**choices, "way": way}) for way in (None, "erase.after=kill"))
        for moves in [run, hold, back], [run, erase, (sim_steps.roll_back, {"which": 1, "way": None})], \
                [hold, killed, resume, back]:
            game = Game(site, moves, lambda name: name in KNOWN_FAULTS)
            same(game.violation, None, game.script)


@case("sqlite", long=("postgres", "mariadb"))
def blocked_rows_are_erased_after_the_decision(site):
    """Few seeds draw these steps in this order."""
    begin = [(sim_steps.begin_with_linked_tables, {}), (sim_steps.erase, {"job": ERASURES[1], "way": None})]
    decide = sim_steps.decide_the_links, {"way": None}
    for moves in [*begin, decide], [*begin, (sim_steps.finalize, {"which": 0}), decide]:
        game = Game(site, moves, lambda name: name in KNOWN_FAULTS)
        same(game.violation, None, game.script)
        wanted = {"blocked rows are erased after the decision",
                  "a verified repeat follows an erasure that is not verified"}
        same(wanted - game.met, set(), game.script)


@case("sqlite", "postgres", "mariadb")
def doubt_stops_the_job(site):
    """A self-reference, a hidden child, row security and triggers."""
    undecided, harmless, decided = ((sim_doubts.purge_folders, {"job": job, "way": None})
                                    for job in sim_doubts.FOLDER_PURGES)
    moves = [undecided, harmless, (sim_doubts.purge_beside_a_hidden_child, {}),
             (sim_doubts.purge_under_row_security, {}), decided, (sim_doubts.purge_beside_triggers, {}),
             (sim_doubts.recount_beside_a_delete_trigger, {}),
             (sim_steps.purge, {"job": PURGES[4], "way": None})]
    game = Game(site, moves, lambda name: False)
    same(game.violation, None, game.script)
    same(sum(shape.endswith("is refused") for shape in game.met), {"postgres": 3}.get(site.kind, 1))


@case("sqlite", long=("postgres", "mariadb"))
def a_second_installation_leaves_held_rows(site):
    second = sim_doubts.purge_from_a_second_installation, {"job": PURGES[2]}
    moves = [(sim_steps.add_hold, {"hold": HOLDS[0]}), second, (sim_steps.release_hold, {"back": 0}),
             (sim_steps.add_hold, {"hold": HOLDS[6]}), second, (sim_steps.purge, {"job": PURGES[2], "way": None})]
    game = Game(site, moves, lambda name: False)
    same(game.violation, None, game.script)
    same("a purge from a second installation is refused" in game.met, True)


@case("sqlite", long=("postgres", "mariadb"))
def totals_outlast_the_records(site):
    """Few seeds prune after a rollback or a restore, or are killed while they do."""
    def run(step, **choices):
        return step, {**choices, "way": None}

    purge, family = run(sim_steps.purge, job=PURGES[0]), run(sim_steps.purge_with_children, job=FAMILY_PURGES[1])
    erase, back = run(sim_steps.erase, job=ERASURES[0]), run(sim_steps.roll_back, which=0)
    restore, finalize = run(sim_steps.restore_a_row, which=0, row=0), (sim_steps.finalize, {"which": 0})
    prunes = [(sim_steps.prune, {"back": 0, "way": way}) for way in (sim_steps.PRUNE_KILLS[0], None)]
    for moves in [purge, restore], [family, restore], [family, back], [erase, finalize], [erase, back, finalize]:
        game = Game(site, moves + prunes, lambda name: name in KNOWN_FAULTS)
        same(game.violation, None, game.script)
        must("totals are judged after records are pruned" in game.met, game.script)


@case("sqlite", long=("postgres", "mariadb"))
def the_tier_follows_undos_and_erasures(site):
    """Few seeds make an erasure final while the tier has the person."""
    def run(step, way=None, **choices):
        return step, {**choices, "way": way}

    purge, family = run(sim_steps.purge, job=PURGES[1]), run(sim_steps.purge_with_children, job=FAMILY_PURGES[1])
    killed, resume = run(sim_steps.purge, "tier.written@1=kill", job=PURGES[1]), run(sim_steps.resume, back=0)
    erase, restore = run(sim_steps.erase, job=ERASURES[0]), run(sim_steps.restore_a_row, which=0, row=0)
    finalize, expire = run(sim_steps.finalize, "tier.committed@1=kill", which=0), (sim_steps.expire, {"which": 0})
    erase_bob = run(sim_steps.erase, job=Erasure(2, has_id=True))
    rename = sim_steps.erase_after_a_rename, {"job": ERASURES[0]}
    killed_restore, stop = run(sim_steps.restore_a_row, "restore.after@1=kill", which=0, row=0), (sim_steps.stop, {})
    for moves, shape in (([family, restore, killed, resume], "rows come back from the tier"),
                         ([purge, killed_restore, stop], "rows come back from the tier"),
                         ([purge, family, erase, finalize], "an erased person leaves the tier"),
                         ([family, erase_bob, finalize], "a masked row stays in the tier"),
                         ([purge, rename], "an erased person leaves the tier"),
                         ([purge, expire, erase, finalize], "a certificate names files of the tier")):
        game = Game(site, [(sim_steps.begin_with_a_tier, {}), *moves], lambda name: name in KNOWN_FAULTS)
        same(game.violation, None, game.script)
        must(shape in game.met, game.script)
    only_theirs = run(sim_steps.purge, job=PURGES[2])
    game = Game(site, [(sim_steps.begin_with_a_tier, {}), only_theirs, erase, finalize], lambda name: False)
    same((game.violation, "drover rollback 1" in game.script), (None, False), "the archive goes with the person")


@case("sqlite")
def the_model_notices_a_wrong_meaning_of_a_link(site):
    """drover is handed a map that differs in one link from the one that the model knows."""
    lies = [("uploads.uploader_id]", "]\n    - mention: uploads.uploader_id"),
            ("edited_by, invitations.account_id]", "edited_by]\n    - {owner: invitations.account_id, shared: erase}"),
            (", {link: people.former_email, to: email}", ""),
            ("owner: {link: badges", "unrelated: {link: badges"),
            ("undecided: shares", "owner: shares")]
    moves = [(sim_steps.begin_with_linked_tables, {}), (sim_steps.erase, {"job": ERASURES[0], "way": None})]
    for truth, lie in lies:
        wrong_map = sim_steps.MAP_WITH_LINKED_TABLES.replace(truth, lie)
        with unittest.mock.patch.object(sim_steps, "MAP_WITH_LINKED_TABLES", wrong_map):
            game = Game(site, moves, lambda name: name in KNOWN_FAULTS)
        names = "a job changes a row that it does not select", "it is done with rows left"
        must(game.violation and game.violation.name in names, f"{lie}: {game.violation}")


@case("sqlite", "postgres")
def a_failure_is_shrunk_to_a_script_that_runs_as_printed(site):
    """The judge is handed a fault of its own making: a job that means something else than it says."""
    liar = Purge(Selection("orders", "status = 'open'", lambda row: row["status"] == "paid"))
    moves = [(sim_steps.mask, {"job": MASKS[0], "way": "worker.saved=kill"}), (sim_steps.days_pass, {"days": 20}),
             (sim_steps.add_hold, {"hold": HOLDS[0]}), (sim_steps.purge, {"job": liar, "way": None})]
    game = Game(site, moves, lambda name: False)
    same(game.violation.name, "a job changes a row that it does not select")
    if site.kind == "sqlite":
        same(shrink(site, game).moves, moves[-1:])
    question = 'sql "SELECT \'kept \' || id FROM orders ORDER BY id"'
    pasted = run_command(["env", "-u", "LD_PRELOAD", "bash", "-c", f"{game.script}\n{question}"],
                         variables={"PATH": f"{BUILD}:{os.environ['PATH']}", "TMPDIR": os.path.dirname(site.folder)})
    kept = [line.split()[1] for line in pasted.stdout.splitlines() if line.split()[:1] == ["kept"]]
    must(kept, pasted.stderr)
    same(kept, [str(id) for table, id in game.rows if table == "orders"], pasted.stderr)


def open_site(kind, folder):
    os.environ["TZ"] = "UTC"
    time.tzset()
    clock = Clock(pathlib.Path(folder))  # before the server starts, which shares it
    site = Site(kind, os.path.join(folder, kind))
    site.clock, site.shared_state = clock, None
    return site


sys.exit(run_cases(open_site))
