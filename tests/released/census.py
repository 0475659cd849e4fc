# SPDX-License-Identifier: Apache-2.0
"""Fails when the program has a kind of job, a kind of hold or a line that writes a file, and previous.py has no case
for it. New fields in what is stored already are the business of tools/check_stored.py."""
import json
import re

import previous
from program import HERE, same

PROJECT = HERE.parent.parent
WRITES = re.compile(r"ops->put\(|\bdr_file_replace\(|\bdr_s3_put\(|\bdr_queue_(?:save|amend)_document\(|\bO_CREAT\b")
KINDS_WITHOUT_CASE = {"elasticsearch.purge": "another name of opensearch.purge",
                      "table.hold": "it only changes a date of another operation"}
# The keys of a request for a hold that select, and their words on the command line.
HOLD_KEYS = {"database": "--database", "table": "--table", "where": "--where", "with_children": "--with-children",
             "filter": "--filter", "match": "--match", "keys": "--key", "prefixes": "--prefix",
             "person": previous.PERSON[0]}
# The beginning of a case's name, and the files whose output it reads. FILE:N has N lines that write.
WRITERS = {
    "sqlite-hold": "engine/legal/copies.c",
    "sqlite-archive": "archive/manifest.c archive/repository/folder.c:2 archive/remote/append.c "
                      "archive/remote/repository.c archive/repository/bucket.c archive/transfer/copy.c",
    "sqlite-mark": "archive/remote/generation.c:2",
    "sqlite-backup": "cli/commands/delete/erasure_cmd.c",
    "sqlite-keys": "archive/keys/data_key.c archive/keys/file.c cli/commands/get_back/key_cmd.c "
                   "engine/expiry/keys.c",
    "sqlite-notes": "engine/legal/counts.c engine/archive_view/census.c management/alerts_send.c:2 "
                    "management/health_rotation.c",
    "sqlite-operation-erase": "engine/archive_registry/certificate.c:3 jobs/subject_erase/runner.c:2",
    "sqlite-people": "jobs/subject_erase/check/certificate.c",
    "table-operation": "tables/catalog/files.c:2",
    "peers-operation": "jobs/qdrant/promote/files.c",
    "catalog": "collections/catalog/files.c:2 collections/peer/folder.c raft/node.c",
}
OTHER_WRITERS = {
    "they only pass on what others write": "base/file.c:4 engine/queue/db/documents.c:4 net/s3/objects.c "
                                           "net/s3/s3_loader.c",
    "locks, probes and empty files": "engine/queue/db/neighbours.c:2 engine/queue/db/reserve.c archive/remote/root.c "
                                     "sql/dest/dest.c",
    "the time of the last cleanup, which no release reads": "management/schedule.c",
    "logs, reports and files that users keep": "adapters/redis/prepare.c base/fault.c cli/state/open.c "
                                               "cli/commands/delete/subject_cmd.c cli/commands/draft/draft_cmd.c:2 "
                                               "cli/commands/policy/policy_report_cmd.c management/report.c "
                                               "management/draft/review.c",
    "the last release does not look for these files": "management/reloads.c jobs/sql/run/steps.c",
    "a cold tier, which the last release does not know": "archive/tier/folder.c:2 archive/tier/place.c",
    # Add nothing here. No case reads these yet.
    "untried": "collections/peer/bootstrap.c collections/peer/promotions.c collections/storage/shard_sql_pool.c "
               "engine/undo/undo.c jobs/qdrant/promote/live.c jobs/sql/family/twins.c management/access/urls.c "
               "management/notify.c raft/rejoin.c tables/identity.c",
}


def check_kinds(new_drover, store, name):
    kinds = set(new_drover().json("schema", "job")["properties"]["kind"]["enum"])
    covered = {case.job["kind"] for _, case in previous.operation_cases()}
    same("kinds of job that cases.UNRELEASED lacks", kinds - covered, set(KINDS_WITHOUT_CASE))


def check_holds(new_drover, store, name):
    route = json.loads((PROJECT / "docs/openapi.json").read_text())["paths"]["/legal-holds"]["post"]
    keys = set(route["requestBody"]["content"]["application/json"]["schema"]["properties"])
    used = {word for _, _, words in previous.HOLDS.values() for word in words}
    covered = {key for key, word in HOLD_KEYS.items() if word in used}
    same("keys of a hold that previous.HOLDS lacks", keys - covered, {"name", "store", "reason"})


def check_writers(new_drover, store, name):
    source = PROJECT / "src"
    found = {str(path.relative_to(source)): len(WRITES.findall(path.read_text())) for path in source.rglob("*.c")}
    words = " ".join((WRITERS | OTHER_WRITERS).values())
    listed = {path: int(count or 1) for path, count in re.findall(r"([\w/.]+)(?::(\d+))?", words)}
    same("writes that need a case in census.WRITERS", {path: count for path, count in found.items() if count}, listed)
    names = previous.all_cases(None)
    same("unknown cases", [case for case in WRITERS if not any(n.startswith(f"build/{case}") for n in names)], [])


CASES = {"build/version-census-kinds": check_kinds, "build/version-census-holds": check_holds,
         "build/version-census-writers": check_writers}
