/* SPDX-License-Identifier: Apache-2.0 */
/* Rows that several option tables include, so that the same thing has the same name everywhere. */
#pragma once

#include "engine/option.h"

/* clang-format off */
#define DR_OPTION_ACCEPT \
    {"accept", "NAME", "record a decision that a refusal has asked for; may be repeated", \
     DR_OPT_TEXT, .key = "accept", .is_many = true}

#define DR_OPTIONS_GUARDS DR_OPTIONS_GUARDS_FOR(false)
#define DR_OPTIONS_GUARDS_FOR(is_update) \
    {"irreversible", nullptr, "archive nothing: faster, and no rollback", DR_OPT_FLAG, \
     .key = "irreversible", .is_hidden = (is_update)}, \
    {"max-items", "N", "refuse when more than N items are selected", DR_OPT_U64, \
     .key = "max_items"}, \
    {"allow-scan", nullptr, "allow full scans", DR_OPT_FLAG, \
     .key = "allow_scan"}, \
    DR_OPTION_ACCEPT

/* See dr_request_read_sql_consent. */
#define DR_OPTIONS_SQL_CONSENT \
    {"allow-triggers", nullptr, "let triggers run; what they change is not archived", DR_OPT_FLAG, \
     .key = "allow_triggers", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_TURN_OFF}, \
    {"allow-row-security", nullptr, "succeed even if row security shows this login no row", \
     DR_OPT_FLAG, .key = "allow_row_security", .traits = DR_KEY_PLAIN}, \
    {"allow-rejected", nullptr, "also take rows that a rollback could not put back", \
     DR_OPT_FLAG, .key = "allow_misfits", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_TURN_OFF}, \
    {"undo-without-triggers", nullptr, "let the undo disable triggers; writers wait for its batches", \
     DR_OPT_FLAG, .key = "undo_without_triggers", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_TURN_OFF}, \
    {"analyze", nullptr, "refresh the statistics of the changed tables at the end", DR_OPT_FLAG, \
     .key = "analyze", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY}, \
    {"reclaim", nullptr, "give the freed space back to the disk, by rebuilding tables at the end", \
     DR_OPT_FLAG, .key = "reclaim", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY}

#define DR_OPTION_REQUIRE_VERIFIED \
    {"require-verified", nullptr, "exit with 13 unless it is verified in the stores (the default)", \
     DR_OPT_FLAG, .key = "require_verified"}

#define DR_OPTIONS_SPEED \
    {"max-delay", "TIME", "how much longer the application's slow requests may take, as 10ms", \
     DR_OPT_MS, .key = "tuning.max_delay_ms"}, \
    {"throttle-query", "SQL", "wait while this query returns more than 0", DR_OPT_TEXT, \
     .key = "tuning.throttle_query"}, \
    {"rate", "N", "items per second over all nodes, 0 for no limit", DR_OPT_U64, \
     .key = "tuning.rate"}, \
    {"batch-min", "N", "minimum items per batch", DR_OPT_U64, \
     .key = "tuning.batch_items_min"}, \
    {"batch-max", "N", "maximum items per batch", DR_OPT_U64, \
     .key = "tuning.batch_items_max"}, \
    {"batch-bytes", "SIZE", "maximum bytes per batch", DR_OPT_SIZE, \
     .key = "tuning.batch_bytes_max"}, \
    {"target-ms", "MS", "how long a batch should take", DR_OPT_MS, \
     .key = "tuning.batch_target_ms"}, \
    {"per-node", "N", "steps at the same time on one node", DR_OPT_U64, \
     .key = "tuning.per_node"}, \
    {"concurrency", "N", "steps at the same time over all nodes, 0 for no limit", DR_OPT_U64, \
     .key = "tuning.lanes"}, \
    {"priority", "N", "-100 to 100, higher goes first", DR_OPT_I64, .key = "tuning.priority"}, \
    {"sleep-ratio", "R", "rest R times a batch's duration after it", DR_OPT_REAL, \
     .key = "tuning.sleep_ratio"}, \
    {"quiet-hours", "WINDOW", "when not to work, \"Mon-Fri 08:00-18:00\"; may be repeated", \
     DR_OPT_TEXT, .key = "tuning.quiet", .is_many = true, .skips_empty = true}, \
    {"timezone", "Z", "of the quiet hours: Europe/Berlin, UTC, +02:00 (default: local)", \
     DR_OPT_TEXT, .key = "tuning.timezone"}

#define DR_OPTION_STORE \
    {"url", "URL", "the database, as sqlite:/srv/app/main.db", DR_OPT_TEXT, .key = "store", \
     .is_required = true, .is_url = true}

#define DR_OPTIONS_REPORT \
    {"report", "FILE", "write a JSON report there at the end, however it ends", \
     .type = DR_OPT_TEXT}

#define DR_OPTIONS_IDEMPOTENCY \
    {"idempotency-key", "TEXT", "a repeat with the same key returns the first operation", \
     .type = DR_OPT_TEXT}

/* How archived rows fit today's tables; see dr_draft_fit. */
#define DR_OPTIONS_FIT \
    {"drop-column", "COLUMN", "leave out an archived column that is gone", .type = DR_OPT_TEXT, \
     .is_many = true}, \
    {"rename-column", "OLD=NEW", "name a renamed column; an enum label is COLUMN:OLD=NEW", \
     .type = DR_OPT_TEXT, .is_many = true}, \
    {"convert-column", "COLUMN", "accept the values as the column's new type stores them", \
     .type = DR_OPT_TEXT, .is_many = true}, \
    {"fill-column", "COLUMN=VALUE", "give a new column this value", .type = DR_OPT_TEXT, \
     .is_many = true}, \
    {"rename-table", "OLD=NEW", "put the rows of an archived table into one of another name", \
     .type = DR_OPT_TEXT, .is_many = true}, \
    {"undo-without-triggers", nullptr, "let the undo disable triggers; writers wait for its batches", \
     .type = DR_OPT_FLAG}

/* What a restore takes, and where it goes. */
#define DR_OPTIONS_RESTORE \
    {"table", "NAME", "restore only from this table or collection", DR_OPT_TEXT, .key = "table", \
     .shown = 2, .traits = DR_KEY_SELECTS | DR_KEY_NAMES}, \
    {"filter", "JSON", "restore only the rows that match, such as {\"status\": \"closed\"}", \
     DR_OPT_JSON, .key = "filter", .shown = 3, .traits = DR_KEY_SELECTS, \
     .safe_edit = DR_EDIT_MORE_MEMBERS}, \
    {"key", "KEY", "restore only the row with this key; may be repeated, and - reads a list", \
     DR_OPT_NAME, .key = "keys", .is_many = true, .shown = 2, .traits = DR_KEY_SELECTS, \
     .safe_edit = DR_EDIT_FEWER_ITEMS}, \
    {"into", "TABLE", "restore into this table or collection, which is created if missing", \
     DR_OPT_TEXT, .key = "into", .shown = 3, .traits = DR_KEY_SELECTS | DR_KEY_NAMES}

#define DR_OPTION_MAP \
    {"map", "FILE", "where a person is (default subject-map.yaml in the data folder)", \
     .type = DR_OPT_TEXT}
#define DR_OPTIONS_SUBJECT \
    DR_OPTION_MAP, \
    {"people-from", "FILE", "many people: a CSV file, or one a line; - for standard input", \
     .type = DR_OPT_TEXT}, \
    {"identity", "NAME", "the only identity to take from that file, such as email", DR_OPT_TEXT, \
     .key = "identity"}

#define DR_OPTION_SAMPLE \
    {"sample", "N", "with the plan, show N of the selected items", .type = DR_OPT_U64}

#define DR_OPTION_VERBOSE \
    {"verbose", nullptr, "show the whole plan: strategy, steps and hash", .type = DR_OPT_FLAG}

/* What every kind that erases has. */
#define DR_OPTIONS_ERASE DR_OPTIONS_ERASE_FOR(false)
#define DR_OPTIONS_ERASE_FOR(is_update) \
    DR_OPTIONS_REPORT, \
    DR_OPTIONS_IDEMPOTENCY, \
    {"dry-run", nullptr, "only show the plan", .type = DR_OPT_FLAG}, \
    DR_OPTION_SAMPLE, \
    DR_OPTION_VERBOSE, \
    {"archive-days", "DAYS", "keep the archive this long (default 30)", DR_OPT_DAYS, \
     .key = "archive_days"}, \
    {"max-overrun", "R", "pause when the count exceeds the plan by this share; 0.5 is 50%", DR_OPT_REAL, \
     .key = "drift"}, \
    {"run-time", "DURATION", "stop after this long, such as 2h; drover run OP continues", \
     DR_OPT_DURATION, .key = "run_time"}, \
    {"note", "TEXT", "a remark that is stored with the operation", DR_OPT_TEXT, .key = "note"}, \
    DR_OPTIONS_GUARDS_FOR(is_update), \
    DR_OPTIONS_SPEED
/* clang-format on */
