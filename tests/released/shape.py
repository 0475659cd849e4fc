# SPDX-License-Identifier: Apache-2.0
"""The shape of a JSON answer: a set of words such as "rows[].done:int"."""
import json
import re
import urllib.parse

TYPES = {dict: "object", list: "list", str: "text", int: "int", float: "real", bool: "bool", type(None): "null"}


def words_of(value, path):
    yield f"{path}:{TYPES[type(value)]}"
    if isinstance(value, dict):
        for key, member in value.items():
            name = "*" if key.isdigit() else urllib.parse.quote(key)  # Ids differ from run to run.
            yield from words_of(member, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for member in value:
            yield from words_of(member, f"{path}[]")


def of(text):
    """Several JSON values in a row are merged. Text that is not JSON has no shape."""
    words, text = set(), text.strip()
    while text:
        try:
            value, end = json.JSONDecoder().raw_decode(text)
        except ValueError:
            return set()
        words.update(words_of(value, ""))
        text = text[end:].lstrip()
    return words


def shortest(words):
    """Leaves out the objects and lists that their members imply."""
    parents = {re.sub(r"(\[\]|\.?[^.\]]+):\w+$", "", word) for word in words if not word.startswith(":")}
    return sorted(w for w in words if not (w.endswith((":object", ":list")) and w.rpartition(":")[0] in parents))


def lost(recorded, found, is_racing):
    """The recorded words that `found` lacks. In a race, a field may or may not have its value yet."""
    def is_kept(word):
        path, _, kind = word.rpartition(":")
        if is_racing and kind == "null":
            return any(other.startswith(f"{path}:") for other in found)
        return word in found or (is_racing and f"{path}:null" in found)
    return [word for word in recorded if not is_kept(word)]
