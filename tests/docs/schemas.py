# SPDX-License-Identifier: Apache-2.0
"""Reads the descriptions in drover's JSON Schemas, which are the reference of keys."""
import re


def undescribed(schema, path):
    """The paths of all keys that have no description."""
    if isinstance(schema, list):
        for item in schema:
            yield from undescribed(item, path)
    elif isinstance(schema, dict):
        for key, inner in schema.get("properties", {}).items():
            forms = inner.get("anyOf", [inner])
            if key != "kind" and not all("description" in form or "$ref" in form for form in forms):
                yield f"{path}.{key}"
            yield from undescribed(inner, f"{path}.{key}")
        for word in ("additionalProperties", "items", "allOf", "anyOf", "then"):
            yield from undescribed(schema.get(word), path)
        yield from undescribed(list(schema.get("definitions", {}).values()), path)


def defaults(schema):
    """Maps each key whose description ends in "(default VALUE)" to that value."""
    found = {key: re.search(r"\(default (\S+)\)$", inner["description"]) for key, inner in schema["properties"].items()}
    return {key: value_of(match[1]) for key, match in found.items() if match}


def value_of(text):
    return int(text) if text.isdigit() else float(text) if re.fullmatch(r"\d+\.\d+", text) else text
