#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight
"""The schemas against an independent validator, the documentation and the readers; and YAML files at the command
line. Usage: test_json_schemas.py BUILD [NAME...]"""
import copy
import json
import pathlib
import re
import subprocess
import sys
import tempfile

import paths
import drivers
from page import PATHS, ROOT, Page
from pages.jobs import REFUSED, WITHOUT_EXAMPLE
from harness import INPUT, attempt, choose, finish, run_drover

drivers.enter("the JSON Schemas")
import jsonschema  # noqa: E402
import yaml  # noqa: E402

UNKNOWN = "????????"
COMMANDS = {"job": ["plan"], "config": ["alerts", "rules", "--config"], "policies": ["policy", "check"],
            "map": ["subject", "check", "--map"]}
# Older spellings, which the readers accept but do not offer.
OLD_SPELLINGS = {"tend", "clusters", "clusters_every", "groups", "field", "field_type"}
JOB = {"kind": "sql.purge", "store": "sqlite:a.db", "table": "t", "where": "a = 1"}
POLICY = {"store": "sqlite:a.db", "table": "t", "where": "a = 1", "schedule": "@daily"}
PLACE = {"store": "sqlite:a.db", "find": {"id": {"from": "id"}}, "options": {}, "children": {"b": {}}}
LINKED = {"version": 3, "identities": ["id"], "stores": {"s": "sqlite:a.db"},
          "places": {"a": {"store": "s", "find": {"id": "id"}}},
          "links": {"s": [{"owner": [{"link": "b.a_id", "to": "a.id"}, "c.a_id"]}]}}
folder = tempfile.TemporaryDirectory()
HOME = pathlib.Path(folder.name)


def drover(*words, code=0, text=None):
    done = run_drover("data", *words, code=code, cwd=HOME, input=text)
    return done.stdout if code == 0 else done.stderr


SCHEMAS = {name: json.loads(drover("schema", name)) for name in COMMANDS}


class CoreLoader(yaml.SafeLoader):
    """Editors read YAML 1.2, in which no, 03:00 and 2026-01-01 are text."""
    yaml_implicit_resolvers = {
        first: [(tag, pattern) for tag, pattern in resolvers if tag.endswith(("null", "merge"))]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()}


for tag, pattern in (("bool", "true|false"), ("int", "-?(0|[1-9][0-9]*)"), ("float", r"-?[0-9]+\.[0-9]+")):
    CoreLoader.add_implicit_resolver(f"tag:yaml.org,2002:{tag}", re.compile(f"^({pattern})$"), None)


def examples():
    """(place, schema, values) of every example in the documentation that is not there as a mistake."""
    for name, path in PATHS.items():
        for block in Page(path).blocks():
            if block.language not in ("json", "yaml") or "output" in block.marks or name == "values":
                continue
            values = json.loads(block.text) if block.language == "json" else yaml.load(block.text, CoreLoader)
            keys = set(values) if isinstance(values, dict) else set()
            schema = ("config" if "config" in block.marks or block.marks.get("file", "").startswith("drover.")
                      else "job" if "kind" in keys and "apiVersion" not in keys
                      else "policies" if "policies" in keys
                      else "map" if "places" in keys else None)
            if schema:
                yield f"{name}:{block.line}", schema, values


def mistakes(schema, values):
    return [error.message[:200] for error in jsonschema.Draft7Validator(SCHEMAS[schema]).iter_errors(values)]


def refusal(schema, name, text):
    (HOME / name).write_text(text, encoding="utf-8")
    return drover(*COMMANDS[schema], name, code=INPUT)


def known_keys(schema, values, *path):
    values = copy.deepcopy(values)
    inner = values
    for key in path:
        inner = inner[key] if isinstance(inner, list) else inner.setdefault(key, {})
    inner[UNKNOWN] = 0
    said = refusal(schema, "probe.json", json.dumps(values))
    assert "(known: " in said, said
    return set(re.search(r"\(known: (.*)\)", said)[1].split(", "))


def assert_same(what, described, known):
    described = set(described) - (OLD_SPELLINGS - known)
    assert set(described) == known, f"{what}: only the schema has {set(described) - known}, " \
                                    f"only the reader {known - set(described)}"


def branch_of(kind):
    return next(b["then"] for b in SCHEMAS["job"]["allOf"] if b["if"]["properties"]["kind"]["const"] == kind)


def every_example_of_the_documentation_is_valid():
    for schema in SCHEMAS.values():
        jsonschema.Draft7Validator.check_schema(schema)
    found = list(examples())
    assert {schema for _, schema, _ in found} == set(SCHEMAS)
    assert not (wrong := {place: said for place, schema, values in found if (said := mistakes(schema, values))}), wrong
    assert not mistakes("config", json.loads((paths.TESTS.parent / "packaging/drover.json").read_text()))


def typical_mistakes_fail_both_and_drover_names_line_and_key():
    def policies(**keys):
        return {"policies": {"a": POLICY, "b": POLICY | keys}}

    def places(**keys):
        return {"version": 3, "identities": ["id"], "places": {"a": PLACE | keys}}

    def links(**keys):
        return LINKED | {"links": {"s": [{"owner": "b.a_id"} | keys]}}
    assert not mistakes("job", JOB) + mistakes("policies", policies()) + mistakes("map", places())
    assert not mistakes("map", LINKED) + mistakes("map", links())
    for schema, values, key in (
            ("job", JOB | {"wehre": "a"}, "wehre"), ("job", JOB | {"kind": "sql.prune"}, "kind"),
            ("job", JOB | {"allow_scan": "maybe"}, "allow_scan"), ("job", JOB | {"mode": "all"}, "mode"),
            ("job", JOB | {"match": ["a*"]}, "match"), ("job", JOB | {"tuning": {"lanes": 1, "rate": "fast"}}, "rate"),
            ("job", JOB | {"older_than": {"column": "a", "age": "old"}}, "age"),
            ("job", JOB | {"kind": "sql.purge-family",
                           "relations": [{"table": "a", "column": "b", "of": "t", "on_delete": "x"}]}, "on_delete"),
            ("config", {"protect": [], "threads": 0}, "threads"), ("config", {"alerts": {"stuk": "1h"}}, "stuk"),
            ("config", {"stores": {"a": {"url": "sqlite:a", "pasword_env": "B"}}}, "pasword_env"),
            ("config", {"defaults": {"rate": 1, "quiet": "never"}}, "quiet"),
            ("policies", policies(max_itmes=1), "max_itmes"), ("policies", policies(enabled=3), "enabled"),
            ("policies", policies(older_than={"column": "a", "age": "old"}), "age"),
            ("map", places(action="shred"), "action"), ("map", places(tabel="t"), "tabel"),
            ("map", links(shared="maybe"), "shared"), ("map", links(mentoin="b.c"), "mentoin"),
            ("map", links(owner={"link": "b.a_id", "ot": "a.id"}), "ot"), ("map", LINKED | {"version": 4}, "version")):
        assert mistakes(schema, values), values
        for name, text in (("f.yaml", yaml.safe_dump(json.loads(json.dumps(values)), sort_keys=False)),
                           ("f.json", json.dumps(values, indent=1))):
            line = next(n for n, line in enumerate(text.splitlines(), 1) if re.match(f'[ "-]*{key}"?:', line))
            said = refusal(schema, name, text)
            assert key in said and (f"{name}:{line}: " in said or key == "action"), f"line {line}: {said}"


def the_schema_and_each_kind_know_the_same_keys():
    added = set(Page(ROOT / "src/engine/schema/README.md").keys("Keys that drover adds"))
    jobs = {kind: {"kind": kind, **keys} for kind, keys in WITHOUT_EXAMPLE.items()}
    jobs |= {values["kind"]: values for place, schema, values in examples() if place.startswith("jobs:")}
    assert set(jobs) == set(SCHEMAS["job"]["properties"]["kind"]["enum"])
    for kind, job in jobs.items():
        described = set(branch_of(kind)["properties"])
        refused = REFUSED["sql.purge-family"] if kind in ("sql.purge-family", "sql.mask", "sql.update") else set()
        known = known_keys("job", job) - ((refused | added & {"operation", *job}) - described)
        assert_same(kind, described, known)
        assert set(branch_of(kind)["required"]) <= set(job), kind
    keys = branch_of("sql.purge")["properties"]
    job = JOB | {"older_than": {"column": "a", "age": "1d"}, "keep_newest": {"count": 1, "by": "a"}}
    for key in ("tuning", "older_than", "keep_newest"):
        assert_same(key, keys[key]["properties"], known_keys("job", job, key))


def the_schemas_and_the_other_readers_know_the_same_keys():
    def compare_sections(rule, *path):
        assert_same(path, rule["properties"], known_keys("config", {}, *path))
        for key, inner in rule["properties"].items():
            if "properties" in inner and key != "redis_stats":  # its keys are checked with each request
                compare_sections(inner, *path, key)
    compare_sections(SCHEMAS["config"])
    assert_same("store", SCHEMAS["config"]["properties"]["stores"]["additionalProperties"]["properties"],
                known_keys("config", {"stores": {"a": {"url": "sqlite:a"}}}, "stores", "a"))

    schema, values = SCHEMAS["map"], {"version": 3, "identities": ["id"], "places": {"a": PLACE}}
    place = schema["definitions"]["place"]["properties"]
    assert_same("map", schema["properties"], known_keys("map", values) - {"$schema"})
    outside = values | {"places": {"a": PLACE, "z": {"outside": "x", "send": {"id": "id"}}}}
    assert_same("place", place, known_keys("map", values, "places", "a") | known_keys("map", outside, "places", "z"))
    assert_same("party", SCHEMAS["config"]["properties"]["outside"]["additionalProperties"]["properties"],
                known_keys("config", {}, "outside", "a"))
    assert_same("options", place["options"]["properties"], known_keys("map", values, "places", "a", "options"))
    assert_same("find", place["find"]["additionalProperties"]["properties"],
                known_keys("map", values, "places", "a", "find", "id"))
    entry = schema["properties"]["links"]["additionalProperties"]["items"]["properties"]
    assert_same("entry", entry, known_keys("map", LINKED, "links", "s", 0))
    assert_same("link", entry["owner"]["items"]["properties"], known_keys("map", LINKED, "links", "s", 0, "owner", 0))

    schema, values = SCHEMAS["policies"], {"policies": {"a": POLICY}}
    policy = schema["definitions"]["policy"]["properties"]
    of_jobs = {key for kind in policy["kind"]["enum"] for key in branch_of(kind)["properties"]}
    assert_same("policies", schema["properties"], known_keys("policies", values) - {"$schema"})
    for key in set(policy) - of_jobs:  # a refusal lists only the keys of the policy's kind
        said = refusal("policies", "probe.json", json.dumps({"policies": {"a": POLICY | {key: []}}}))
        assert f"policies.a.{key}: " in said, said
    own = re.search(r'\{\s*("schedule",.*?)nullptr', (ROOT / "src/management/policy/file.c").read_text(), re.S)
    assert_same("policy", set(policy) - of_jobs, set(re.findall(r"\w+", own[1])))


def a_job_means_the_same_however_it_is_saved():
    subprocess.run(["sqlite3", HOME / "n.db", 'CREATE TABLE "010" (id INTEGER PRIMARY KEY, country TEXT);'
                    "INSERT INTO \"010\" VALUES (1, 'no'), (2, 'no'), (3, '0'), (4, 'false');"], check=True)
    text = "# größe\nkind: purge\nstore: sqlite:n.db\ndatabase: main\ncollection: 010\nallow_scan: yes\n" \
           "filter:\n  country: no\n"
    plans = [drover("plan", "-", "--json", text=text)]
    for data in (text.encode(), text.rstrip().encode(), text.replace("\n", "\r\n").encode("utf-8-sig"),
                 text.replace("\n", "\r\n").encode("utf-16"), text.replace("\n", " \r").encode()):
        (HOME / "job.yml").write_bytes(data)
        plans.append(drover("plan", "job.yml", "--json"))
    assert [json.loads(plan)["estimated"] for plan in plans] == [2] * len(plans)


def the_configuration_is_found_by_name_and_two_are_refused():
    (HOME / "data").mkdir(exist_ok=True)
    for name in ("drover.yaml", "drover.yml", "config.yaml"):
        (HOME / "data" / name).write_text("# nothing yet\n")
        assert json.loads(drover("stores", "--json"))["stores"] == []
        (HOME / "data" / name).write_text("stores:\n  no: sqlite:n.db\n")
        assert [store["name"] for store in json.loads(drover("stores", "--json"))["stores"]] == ["no"]
        (HOME / "data/drover.json").write_text("{}")
        said = drover("stores", code=INPUT)
        assert name in said and "drover.json" in said
        for path in (name, "drover.json"):
            (HOME / "data" / path).unlink()


def files_of_other_programs_are_ignored_but_broken_ones_are_not():
    data = HOME / "data"
    data.mkdir(exist_ok=True)
    for text in ("server:\n  port: 80\n", "log_level: TRACE\nthreads: 900\nport: 1\n", "- a\n- b\n",
                 "project: [a]\ndefaults: [db]\narchive: /var/old\nmodel: x\nseed: 1\n", "a: 1\n---\nb: !ref c\n",
                 "host: {{ .Host }}\n\tport: [\n", "defaults:\n  - db: mysql\n  - _self_\n"):
        (data / "config.yaml").write_text(text)
        drover("stores")
        (data / "drover.json").write_text('{"stores": {"own": "sqlite:n.db"}}')
        assert "own" in drover("stores", "--quiet"), text
        (data / "drover.json").unlink()
    for text in ("encryption:\n  key_file: k\nport: 1\nhost: h\n", "encrytpion: {key_file: k}\n", "threads: 0\n",
                 "archive: s3://b/p\na: 1\nb: [\n", "a: 1\nb: 2\nencryption:\n  key_file: 'k\n", "protcet: [a]\n",
                 "notify: {}\nbogus: 1\n", "\0\0"):
        (data / "config.yaml").write_text(text)
        assert "config.yaml" in drover("stores", code=INPUT), text
    (data / "config.yaml").unlink()
    for text, code in ('{"cipher": "aes", "key": "k"}', 0), ('{"key": "k"}', INPUT), ('{"key_fi', INPUT):
        (data / "encryption.json").write_text(text)
        drover("stores", code=code)
    (data / "encryption.json").unlink()


CASES = [every_example_of_the_documentation_is_valid, typical_mistakes_fail_both_and_drover_names_line_and_key,
         the_schema_and_each_kind_know_the_same_keys, the_schemas_and_the_other_readers_know_the_same_keys,
         a_job_means_the_same_however_it_is_saved, the_configuration_is_found_by_name_and_two_are_refused,
         files_of_other_programs_are_ignored_but_broken_ones_are_not]


def main():
    for name, case in choose(CASES).items():
        attempt(name, case)
    return finish()


if __name__ == "__main__":
    with folder:
        sys.exit(main())
