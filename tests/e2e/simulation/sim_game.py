# SPDX-License-Identifier: Apache-2.0
"""Draws a history from a seed, plays it, and shrinks it if it fails."""
import contextlib
import random
import time

import sim_steps
from sim_findings import Violation
from sim_history import History
from sim_jobs import ERASURES
from sql_wire import Lost

STEPS_PER_HISTORY = 24
SHARE_WITH_LINKED_TABLES = 0.5  # of the histories
SHARE_WITH_A_TIER = 0.4  # of the histories
SHARE_OF_TIER_KILLS = 0.25  # of their steps that can write to it
SHRINK_SECONDS_MAX = 120


def with_a_tier(moves, dice):
    """Few histories would make an erasure final while the tier has the person, so half of them get one more."""
    def perhaps_killed(function, choices):
        if function in sim_steps.STEPS_THAT_WRITE_A_TIER and dice.random() < SHARE_OF_TIER_KILLS:
            return function, choices | {"way": dice.choice(sim_steps.TIER_KILLS)}
        return function, choices

    if dice.choice([False, True]):
        moves = list(moves)
        erased_at, final_at = sorted(dice.sample(range(len(moves) // 2, len(moves)), 2))
        moves[erased_at] = sim_steps.erase, {"job": dice.choice(ERASURES), "way": None}
        if erased_at % 2:
            moves[erased_at] = sim_steps.erase_after_a_rename, {"job": moves[erased_at][1]["job"]}
        moves[final_at] = sim_steps.finalize, {"which": 0}
    settings = {"archive_days": dice.choice([None, None, 30]), "has_small_rounds": dice.choice([False, True])}
    return [(sim_steps.begin_with_a_tier, settings), *(perhaps_killed(*move) for move in moves)]


def draw(seed, always_has_a_tier=False):
    """A history is a list of moves, and a move is a step with its choices. As in swarm testing, each history prefers
    some steps and leaves out others, so that rare steps meet each other."""
    dice = random.Random(seed)
    weights = [step.weight * dice.choice([0, 1, 1, 1, 3]) for step in sim_steps.STEPS]
    moves = [(step.function, {name: dice.choice(values) for name, values in step.choices.items()})
             for step in dice.choices(sim_steps.STEPS, weights, k=STEPS_PER_HISTORY)]
    if dice.random() < SHARE_WITH_LINKED_TABLES:
        moves[0] = sim_steps.begin_with_linked_tables, {}
    has_a_tier = dice.random() < SHARE_WITH_A_TIER
    return with_a_tier(moves, dice) if has_a_tier or always_has_a_tier else moves


class Game:
    """Plays the moves of one history. It ends at the first violation that `goes_on(name)` does not pass."""

    def __init__(self, site, moves, goes_on, places=()):
        self.goes_on = goes_on
        self.passed, self.violation, self.moves = set(), None, []
        with contextlib.closing(History(site, self.violate, places)) as history:
            try:
                self.play(history, [*moves, (sim_steps.end, {})])
            except Violation as violation:
                self.violation = violation
            except Exception as error:
                self.violation = Violation(5, f"the simulation meets {type(error).__name__}", error)
                self.violation.__cause__ = error
            self.script, self.met = history.terminal.as_script(), history.met
            try:
                self.rows = history.read_rows()
            except Lost as error:  # the runner shows only the last exception
                raise Lost(f"{error}, after {self.violation}") from error

    def violate(self, invariant, name, detail):
        if not self.goes_on(name):
            raise Violation(invariant, name, detail)
        self.passed.add(name)

    def play(self, history, moves):
        for function, choices in moves:
            lines = len(history.terminal.script)
            self.moves.append((function, choices))
            function(history, **choices)
            if len(history.terminal.script) > lines:
                history.check_answers()
            else:
                self.moves.pop()  # it did not apply


def simpler_histories(moves):
    """Without ever smaller runs of moves, and then with the simplest value of one choice."""
    for size in sorted({len(moves) // 2, len(moves) // 4, 1} - {0}, reverse=True):
        for at in range(len(moves) - size, -size, -size):
            yield moves[:max(at, 0)] + moves[at + size:]
    for at, (function, choices) in enumerate(moves):
        if choices.get("way"):
            yield [*moves[:at], (function, choices | {"way": None}), *moves[at + 1:]]


def shrink(site, game, places=()):
    """Returns a shorter game with the same violation."""
    deadline, tried = time.monotonic() + SHRINK_SECONDS_MAX, []
    while time.monotonic() < deadline:
        moves = [move for move in game.moves if move[0] is not sim_steps.end]
        candidate = next((simpler for simpler in simpler_histories(moves) if simpler not in tried), None)
        if candidate is None:
            break
        tried.append(candidate)
        shorter = Game(site, candidate, game.goes_on, places)
        if shorter.violation and shorter.violation.name == game.violation.name:
            game = shorter
    return game
