# SPDX-License-Identifier: Apache-2.0
"""Whoever does what a refusal says gets a plan. See support/advice.py."""
from advice import Advice, dry_runs, follow_all
from search_site import OLD, case

TENANT = """--query '{"term": {"tenant": 1}}'"""
EVERY_DOCUMENT = '{"match_all": {}}'
PURGE = "opensearch purge --url $URL --index"

TABLE = [
    Advice("engine/plan/guard.c", "whole_collection", f"{PURGE} $PLAIN --query '{EVERY_DOCUMENT}'"),
    Advice("adapters/opensearch/description/pasted_body.c", "--query", f"{PURGE} $PLAIN --query {{}}", EVERY_DOCUMENT),
    Advice("adapters/opensearch/description/plan.c", "irreversible", f"{PURGE} $BARE {TENANT}"),
    Advice("adapters/opensearch/description/plan.c", "allow_misfits", f"{PURGE} $PARTIAL {TENANT}"),
    Advice("adapters/opensearch/description/plan.c", "whole_collection", f"{PURGE} $CLOSED {TENANT} --open-closed"),
    Advice("adapters/opensearch/survey.c", "--open-closed", f"{PURGE} $CLOSED {TENANT}"),
    Advice("adapters/opensearch/survey.c", "--lift-blocks", f"{PURGE} $BLOCKED --older-than 90d --column at"),
    Advice("adapters/opensearch/survey.c", "--drop-indices",
           f"{PURGE} $BLOCKED --older-than 90d --column at --allow-all"),
]


@case("opensearch")
def advice_leads_on(s):
    names = {word: f"{s.name}-{word.lower()}" for word in ("PLAIN", "BARE", "PARTIAL", "BLOCKED", "CLOSED")}
    s.create(index=names["PLAIN"])
    s.create(index=names["BARE"], mappings={"_source": {"enabled": False}})
    s.create(index=names["PARTIAL"], mappings={"_source": {"excludes": ["email"]}})
    s.create({"1": {"at": OLD}}, names["BLOCKED"])
    s.call("PUT", f"/{names['BLOCKED']}/_settings", {"index.blocks.write": True})
    s.create(index=names["CLOSED"])
    s.call("POST", f"/{names['CLOSED']}/_close")
    follow_all("opensearch", dry_runs(s.data, **s.variables), TABLE, URL=s.url, **names)
