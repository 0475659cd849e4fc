# SPDX-License-Identifier: Apache-2.0
"""Names what the erasures of a history have met. The suite prints the counts, which show what its seeds cover."""

DELETIONS = {
    "uploads": "an upload is erased although its key is ON DELETE SET NULL",
    "profiles": "a profile is erased",
    "badges": "a row under a profile is erased without a foreign key",
    "invitations": "an invitation with a stranger's account is erased",
    "mailings": "a row under a former address is erased",
}


def shapes_of_erasure(history, erasure):
    model, job = history.model, erasure.job
    deleted = {change.key[0] for change in erasure.certain_changes() if change.after is None}
    yield from (DELETIONS[table] for table in deleted & DELETIONS.keys())
    if erasure.status == "done" and job.blocked(model.rows, erasure.subjects):
        yield "a link without a decision blocks rows"
    if "shares" in deleted:
        earlier = [each for each in model.erasures() if each.order < erasure.order and each.is_verified is False]
        if any("shares" in each.job.undecided and each.people() <= erasure.people() for each in earlier):
            yield "blocked rows are erased after the decision"
    if erasure.is_settled:
        yield "a person settles an erasure"
    if erasure.is_verified is False and model.verified_repeats(erasure):
        yield "a verified repeat follows an erasure that is not verified"
    if erasure.is_verified is False and erasure.is_expired:
        yield "an erasure is final and not verified"


def shapes_met(history):
    if "profiles" in history.database.columns:
        yield "the application has the linked tables"
    for erasure in history.model.erasures():
        yield from shapes_of_erasure(history, erasure)
