# SPDX-License-Identifier: Apache-2.0
"""Helps a test to write a subject map, and to have it reviewed."""
import json
import pathlib
import re

from harness import DONE, UNHEALTHY, run_drover


def links(**names_by_meaning):
    """The entries of one store, from names such as owner="posts.user_id likes.post_id".

    The meanings `erase` and `keep` are owners with that decision about shared rows."""
    def entry(meaning, names):
        return {"owner": names, "shared": meaning} if meaning in ("erase", "keep") else {meaning: names}
    return [entry(meaning, names.split()) for meaning, names in names_by_meaning.items() if names]


def with_excuses(text, excuses):
    """A map in YAML must have its own `not_personal` on one line."""
    if text.startswith("{"):
        return json.dumps(json.loads(text) | {"not_personal": excuses})
    return re.sub(r"(?m)^not_personal:.*$", "", text) + f"\nnot_personal: {json.dumps(excuses)}\n"


def review(data, path, **how):
    """Records today's schema as reviewed, so that an erasure can be verified.

    Many tests leave personal tables out of the map on purpose. Those are excused, but only during the review."""
    path = pathlib.Path(path)
    text, excuses = path.read_text(), {}
    try:
        while True:
            done = run_drover(data, "subject", "review", "--map", path, "--json", code=(DONE, UNHEALTHY), **how)
            findings = json.loads(done.stdout)["findings"]
            if not findings:
                return
            before = json.dumps(excuses)
            for each in findings:
                name = ".".join(filter(None, (each["database"], each["table"])))
                excuses.setdefault(each["store"], {})[name] = "a test leaves it out"
            assert json.dumps(excuses) != before, f"the map cannot be reviewed: {findings}"
            path.write_text(with_excuses(text, excuses))
    finally:
        path.write_text(text)
