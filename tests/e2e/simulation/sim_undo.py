# SPDX-License-Identifier: Apache-2.0
"""The model of a rollback or a restore, by the rules of docs/guides/undo.md.

For each row it finds the forms that the row may have afterwards, and the one that it must have once drover says that
it has finished. Where the manual allows two outcomes, there is no such one form."""
import collections
import dataclasses

from sim_rows import ANYTHING, MASK, MASKED_TABLE, STAMP, matches, mention_in, parents, unlink, with_values


@dataclasses.dataclass
class Outcome:
    allowed: list
    is_certain: bool = True  # the row must end as the last of `allowed`
    forbidden: tuple = None  # why it must not come back: the invariant and the name of the violation
    undone: list = dataclasses.field(default_factory=list)  # (change, the row's form once that is undone)


def old_values(change):
    return {column: change.before[column] for column in change.columns()}


def has_values(row, values):
    return all(row[column] == value for column, value in values.items())


class Undo:
    """What `operation`, a restore or one that is rolled back, does to the model's present rows."""

    def __init__(self, model, operation):
        self.model, self.operation = model, operation
        self.source = operation.source or operation
        self.held, self.spared = model.held(), model.spared()
        by_key = collections.defaultdict(list)
        for change in sorted(self.source.changes, key=lambda change: -change.order):
            if operation.scope is None or change.key in operation.scope:
                by_key[change.key].append(change)
        self.outcomes = {key: self.outcome(key, changes) for key, changes in by_key.items()}

    def outcome(self, key, changes):
        """`changes` begin with the newest."""
        row = self.model.rows.get(key)
        outcome = Outcome([row])
        if len(changes) > 1 and all(change.after and change.is_undone for change in changes):
            first_values = {column: value for change in changes for column, value in old_values(change).items()}
            if row and has_values(row, first_values):  # even if one statement has written just those
                return outcome
            outcome.is_certain = False
        is_untouched = row == changes[0].after
        for change in changes:
            earlier = self.step_back(change, outcome.allowed[-1], outcome)
            if earlier is outcome.allowed[-1]:
                continue
            if outcome.forbidden or self.is_forbidden(change, row, earlier, outcome):
                break
            if change.is_doubtful or (change.stage.sets_stamp and not is_untouched):
                outcome.is_certain = False
            if change.is_doubtful:  # the changes before it come back with it or without it
                outcome.allowed += [self.step_back(older, outcome.allowed[-1], Outcome([])) for older in changes]
            if change.after and change.first_attempt:  # its archive has the row twice
                outcome.is_certain = False
                first = dataclasses.replace(change, before=change.first_attempt)
                outcome.allowed.append(with_values(earlier, old_values(first)))
            outcome.allowed.append(earlier)
            outcome.undone.append((change, earlier))
        masked = not row and masked_form(self.model, self.source, changes[-1])
        if masked:
            outcome.allowed.append(masked)
            outcome.undone.append((changes[-1], masked))
            outcome.is_certain = False
        if row and key in self.spared:
            outcome.is_certain = False
        return outcome

    def step_back(self, change, row, outcome):
        """Returns the row without the change, or `row` itself if it stays as it is."""
        if change.after is None:
            return row or change.before
        if row is None:
            if self.operation.source:  # a restore may insert the whole archived row
                outcome.is_certain = False
                return change.before
            return row
        if has_values(row, {column: change.after[column] for column in change.columns()}):
            return with_values(row, old_values(change))
        if self.operation.source:
            outcome.is_certain = False
        return row

    def is_forbidden(self, change, row, earlier, outcome):
        """Whether `row` must not become `earlier`. Also notes in `outcome` if the manual leaves it open."""
        if row and change.key in self.held:
            outcome.forbidden = 1, "a held row changes"
        for erasure in self.model.erasures():
            if erasure is self.source or erasure.status == "rolled back":
                continue
            if any(subject.truly().owns(change.key, change.before) for subject in erasure.subjects):
                outcome.is_certain = False
            if any(subject.owns(change.key, earlier) for subject in erasure.subjects):
                is_there = row and any(subject.owns(change.key, row) for subject in erasure.subjects)
                is_final_word = erasure in self.model.erasures_in_force() and erasure.order > change.order
                if is_final_word and not is_there and not self.source.subjects:
                    name = self.model.name_of_leak(erasure, "an erased person returns")
                    outcome.forbidden = outcome.forbidden or (4, name)
        for other, later in self.model.changes_after(change, self.source):
            is_in_force = not (later.is_doubtful or other.is_expired or other.is_rolling_back)
            is_same_row = later.before.get("created") == change.before.get("created")
            is_judged_by_values = change.after is not None and not change.is_undone  # whoever has written them
            if (is_in_force and is_same_row and later.columns() & change.columns() and not self.operation.source
                    and not is_judged_by_values):
                what = "the rollback of a batch in doubt" if change.is_doubtful else "a rollback"
                outcome.forbidden = outcome.forbidden or (2, f"{what} undoes a later operation")
            outcome.is_certain = False
        if self.may_be_taken_again(change):
            outcome.is_certain = False
        return bool(outcome.forbidden)

    def may_be_taken_again(self, change):
        """Rows have been back, and the archive of a later operation on their table is gone. The manual calls that
        `later_unknown`."""
        later_tables = {later.key[0] for other in self.model.operations if other.is_expired
                        for later in other.changes if later.order > change.order}
        return change.key[0] in later_tables and any(each.is_undone for each in self.source.changes)

    def explain(self, key, row):
        """Records the change of a row to `row`, if that is one of its allowed forms."""
        outcome = self.outcomes.get(key)
        if not outcome or not any(self.fits(form, row) for form in outcome.allowed[1:]):
            return False
        for change, form in outcome.undone:
            change.is_undone = True
            change.has_new_stamp = row.get(STAMP) != change.before.get(STAMP)
            if self.fits(form, row):
                break
        return True

    def note_rows_in_place(self, rows):
        for change in self.source.changes:
            if change.key in self.outcomes:
                change.was_in_place |= is_back(change, with_mention(self.model, change.before, rows.get(change.key)))

    @staticmethod
    def fits(form, row):
        """A row may come back without a mention of somebody who has not."""
        return matches(form, row) or bool(mention_in(form) and matches(form | unlink(form), row))

    def has_parents(self, key, row, rows):
        """A parent that differs from its archived form may be another row with the same key."""
        for parent in parents(key, row).values():
            archived = [change.before for change in self.source.changes if change.key == parent and not change.after]
            if parent not in rows or not all(matches(form, rows[parent]) for form in archived):
                return False
        return True

    def is_plain(self, rows):
        """Whether every row can simply come back."""
        return all(outcome.is_certain and not outcome.forbidden and self.is_as_archived(key, outcome.allowed[-1])
                   and self.has_parents(key, outcome.allowed[-1], rows) for key, outcome in self.outcomes.items())

    def is_as_archived(self, key, row):
        first = min((change for change in self.source.changes if change.key == key), key=lambda change: change.order)
        return is_back(first, row)

    def missing(self, rows):
        """The rows that should be back and are not. What depends on a row that stays out may stay out too."""
        if self.operation.is_disturbed:
            return {}
        if self.source.subjects and not self.is_plain(rows):
            return {}
        return {key: outcome.allowed[-1] for key, outcome in self.outcomes.items()
                if outcome.is_certain and len(outcome.allowed) > 1
                and not matches(outcome.allowed[-1], with_mention(self.model, outcome.allowed[-1], rows.get(key)))
                and self.has_parents(key, outcome.allowed[-1], rows)}


def with_mention(model, archived, row):
    """A row comes back without its mention of somebody who is gone or erased. Returns it as if it had that."""
    column = mention_in(archived)
    mentioned = column and archived[column]
    if not row or not mentioned or row[column] is not None:
        return row
    person = "people", mentioned
    erased = [subject.truly() for erasure in model.erasures_in_force() for subject in erasure.subjects]
    is_kept_out = person not in model.rows or any(subject.owns(person, model.rows[person]) for subject in erased)
    return row | {column: mentioned} if is_kept_out else row


def masked_form(model, source, change):
    """The row as a final erasure may have left it in the archive of a cold tier, if it is one that the maps keep."""
    is_masked = change.key[0] == MASKED_TABLE and change.key in model.perhaps_erased(source)
    return change.before | MASK if is_masked else None


def is_back_with_mask(model, source, change):
    masked, row = masked_form(model, source, change), model.rows.get(change.key)
    return bool(masked and row) and Undo.fits(masked, row)


def is_back(change, row):
    if row is None:
        return False
    if change.after is None:
        return matches(change.before, row | ({STAMP: change.before[STAMP]} if row.get(STAMP) is ANYTHING else {}))
    return has_values(row, old_values(change))
