# SPDX-License-Identifier: Apache-2.0
"""What Qdrant 1.18 refuses in requests on points, for the stand-in: strict mode, and vectors that are not finite."""
import json
import re
import time

HOLDERS = "must", "should", "must_not", "min_should", "conditions", "nested", "filter"
OVERFLOW = 70000  # beyond float16; Qdrant stores infinity, and prints null


def conditions(part):
    if isinstance(part, list):
        return [found for one in part for found in conditions(one)]
    return (conditions([part.get(name) for name in HOLDERS]) or [part]) if part else []


def is_served(condition, indexes):
    kind = indexes.get(condition["key"], {}).get("data_type")
    bounds = condition.get("range", {}).values()
    return kind and all(kind in (("datetime",) if isinstance(b, str) else ("integer", "float")) for b in bounds)


class Limits:
    """Wraps the stand-in's `exchange`, and keeps each collection's strict mode."""

    def __init__(self, exchange):
        self.exchange, self.strict, self.full_at = exchange, {}, {}

    def refusal(self, place, route, body, is_write, key):
        strict, found = self.strict[place], conditions(body.get("filter"))
        ids = body.get("points") or body.get("ids") or (found[0].get("has_id", []) if found else [])
        sizes = {"max_query_limit": body.get("limit", len(body.get("ids", []))), "filter_max_conditions": len(found),
                 "upsert_max_batchsize": len(ids) if is_write and not route else 0}
        if any(size > strict.get(name, size) for name, size in sizes.items()):
            return 400
        if body.get("exact") and strict.get("search_allow_exact") is False:
            return 400
        if strict.get("unindexed_filtering_update" if is_write else "unindexed_filtering_retrieve") is False:
            indexes = json.loads(self.exchange("GET", place, b"", key)[1])["result"]["payload_schema"]
            if not all(is_served(one, indexes) for one in found if "key" in one):
                return 400
        if rate := strict.get("write_rate_limit" if is_write else "read_rate_limit"):
            now = time.monotonic()
            full_at = max(self.full_at.get((place, is_write), 0), now) + max(len(ids), 1) * 60 / rate
            if full_at > now + 60:
                return 429
            self.full_at[place, is_write] = full_at
        return None

    def __call__(self, method, path, text, key):
        place, on_points, route = path.partition("?")[0].partition("/points")
        body = json.loads(text) if text else {}
        if method == "PATCH" and list(body) == ["strict_mode_config"]:
            self.strict.setdefault(place, {}).update(body["strict_mode_config"])
            return 200, '{"result":true}'
        if on_points and self.strict.get(place, {}).get("enabled"):
            if status := self.refusal(place, route, body, method == "PUT" or route in ("/delete", "/payload"), key):
                return status, '{"status":{"error":"refused by strict mode"}}'
        status, reply = self.exchange(method, path, text, key)
        if method == "GET" and status == 200 and place in self.strict:
            answer = json.loads(reply)
            answer["result"]["config"]["strict_mode_config"] = self.strict[place]
            reply = json.dumps(answer)
        return status, re.sub(rf"(?<=\[){OVERFLOW}(\.0)?(?=,)", "null", reply)
