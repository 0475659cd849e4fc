/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the commands, and registers them with the token server's and one for each kind. Main
 * thread. */
#include "cli/options/command_table.h"

#include "cli/commands/commands.h"
#include "cli/commands/delete/delete.h"
#include "cli/commands/draft/draft.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/commands/policy/policy.h"
#include "cli/commands/reshard/reshard.h"
#include "cli/commands/service/service.h"
#include "cli/commands/steer/steer.h"
#include "cli/job/job.h"
#include "cli/state/history.h"
#include "engine/option_shared.h"
#include "engine/privacy/subject/map.h"

constexpr int FORM_WORDS_MAX = 32;

/* clang-format off */
#define OPT_UNDO_SPEED \
    {"rate", "N", "put back at most N items per second (default: no limit)", DR_OPT_U64, \
     .key = "tuning.rate"}, \
    {"throttled", nullptr, "keep the operation's rate, sleep ratio and quiet hours while rolling back", \
     DR_OPT_FLAG, .key = "tuning.throttle_rollback"}
#define OPT_NOTE \
    {"note", "TEXT", "why, for status, explain and the audit log", \
     .type = DR_OPT_TEXT}
#define OPT_REMOTE \
    {"timeout", "DURATION", "how long to wait for the cluster (default 10s)", \
     .type = DR_OPT_DURATION}
/* clang-format on */

static const struct dr_option no_options[] = {{}};
static const struct dr_option key_create_options[] = {
    {"recovery", nullptr, "make a key to keep offline; the data folder does not use it",
     .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option key_reseal_options[] = {
    {"recipient", "PUBLIC-KEY", "also seal for this key; may be repeated", DR_OPT_TEXT,
     .is_many = true},
    {"revoke", "ID", "take this key's access away; may be repeated", DR_OPT_TEXT, .is_many = true},
    {},
};
static const struct dr_option plan_options[] = {
    {"save", nullptr, "store the plan; it runs only after drover run OP", .type = DR_OPT_FLAG},
    {"steps", "N", "as --verbose, with N steps (default 20, 0 for all)", .type = DR_OPT_U64},
    DR_OPTION_SAMPLE,
    DR_OPTION_VERBOSE,
    DR_OPTIONS_IDEMPOTENCY,
    DR_OPTIONS_GUARDS,
    {},
};
static const struct dr_option run_options[] = {
    {"dry-run", nullptr, "only show the plan", .type = DR_OPT_FLAG},
    DR_OPTION_SAMPLE,
    DR_OPTION_VERBOSE,
    DR_OPTIONS_REPORT,
    DR_OPTIONS_IDEMPOTENCY,
    DR_OPTIONS_GUARDS,
    {},
};
static const struct dr_option submit_options[] = {
    DR_OPTIONS_IDEMPOTENCY,
    DR_OPTION_VERBOSE,
    DR_OPTIONS_GUARDS,
    {},
};
static const struct dr_option work_options[] = {
    {"forever", nullptr, "wait for new operations instead of exiting", .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option serve_options[] = {
    {"listen", "ADDR:PORT", "address of the HTTP API (default " DR_SERVE_LISTEN ")",
     .type = DR_OPT_TEXT},
    {"tokens", "FILE", "the API's tokens and roles (default: only DATA/owner.token)",
     .type = DR_OPT_TEXT},
    {"allow-anonymous", nullptr, "let every local user delete data without a token; loopback only",
     .type = DR_OPT_FLAG},
    {"allow-host", "NAME",
     "with --allow-anonymous, also answer for this host name; may be repeated", DR_OPT_TEXT,
     .is_many = true},
    {"allow-rows", nullptr, "with --allow-anonymous, let every local user read archived rows",
     .type = DR_OPT_FLAG},
    {"threads", "N", "number of concurrent steps", .type = DR_OPT_U64},
    {"raft-listen", "ADDR:PORT", "run as a peer of a cluster, with Raft at this address",
     .type = DR_OPT_TEXT},
    {"raft-secret-file", "FILE",
     "the secret that all peers share for Raft, on the first line (default "
     "$DROVER_RAFT_SECRET)",
     .type = DR_OPT_TEXT},
    {"raft-open", nullptr, "allow --raft-listen on a network without a secret",
     .type = DR_OPT_FLAG},
    {"raft-id", "N", "this peer's number, which cannot be changed later (default 1)",
     .type = DR_OPT_U64},
    {"bootstrap", nullptr, "start a new cluster; only for its first peer", .type = DR_OPT_FLAG},
    {"peers", "URL,...",
     "with --bootstrap: begin a cluster only if these peers answer and have none",
     .type = DR_OPT_TEXT},
    {"join", "URL", "join the cluster of the peer at this URL", .type = DR_OPT_TEXT},
    {"api-url", "URL", "how other peers reach this API (default http:// and --listen)",
     .type = DR_OPT_TEXT},
    {"peer-token-file", "FILE", "read the token for requests between peers from this file",
     .type = DR_OPT_TEXT},
    {"points-store", "URL",
     "the database of this peer's points: mysql://... or postgres://..., with ?password_env=NAME "
     "(default sqlite:, files in the data folder)",
     DR_OPT_TEXT, .is_url = true},
    {"grpc-listen", "ADDR:PORT", "answer gRPC there", .type = DR_OPT_TEXT},
    {"tls-cert", "FILE", "use TLS for HTTP, gRPC and Raft, with this certificate chain (PEM)",
     .type = DR_OPT_TEXT},
    {"tls-key", "FILE", "the private key of --tls-cert (PEM)", .type = DR_OPT_TEXT},
    {"tls-ca", "FILE",
     "trust other peers' certificates from this authority instead of the system's",
     .type = DR_OPT_TEXT},
    {"no-catalog", nullptr, "turn off the catalog of collections", .type = DR_OPT_FLAG},
    {},
};

static const struct dr_option remote_options[] = {OPT_REMOTE, {}};
static const struct dr_option collection_create_options[] = {
    {"shards", "N", "number of shards; with custom sharding, per key", .type = DR_OPT_U64},
    {"sharding-method", "auto|custom", "default auto", .type = DR_OPT_TEXT},
    {"rf", "N", "replicas of a shard (default 1)", .type = DR_OPT_U64},
    {"write-consistency", "N", "replicas that must confirm a write (default 1)",
     .type = DR_OPT_U64},
    {"vectors", "JSON", "the vectors' settings, such as {\"size\": 4, \"distance\": \"Dot\"}",
     .type = DR_OPT_TEXT},
    OPT_REMOTE,
    {},
};
static const struct dr_option collection_promote_options[] = {
    {"default-shard-key", "K", "the key all shards get (default \"default\")", .type = DR_OPT_TEXT},
    OPT_REMOTE,
    {},
};
static const struct dr_option collection_route_options[] = {
    {"shard-key", "K", "only under this key", .type = DR_OPT_TEXT},
    OPT_REMOTE,
    {},
};
static const struct dr_option collection_keys_options[] = {
    {"create", "K", "create this shard key", .type = DR_OPT_TEXT},
    {"shards", "N", "shards of the new key", .type = DR_OPT_U64},
    {"drop", "K", "drop this shard key with its points", .type = DR_OPT_TEXT},
    {"confirm-drop-promoted", nullptr, "allow dropping the key that the promotion created",
     .type = DR_OPT_FLAG},
    OPT_REMOTE,
    {},
};

static const struct dr_option note_options[] = {OPT_NOTE, {}};
static const struct dr_option stop_options[] = {
    {"rollback", nullptr, "also roll back what was done", .type = DR_OPT_FLAG},
    OPT_UNDO_SPEED,
    OPT_NOTE,
    {},
};
static const struct dr_option tune_options[] = {
    DR_OPTIONS_SPEED,
    {"max-items", "N", "pause beyond N items, 0 for no limit", DR_OPT_U64,
     .key = "tuning.max_items"},
    {"write-pause-ms", "MS", "the longest that the switch of an SQL table may block writes",
     DR_OPT_MS, .key = "tuning.fence_ms"},
    {},
};
static const struct dr_option retry_options[] = {
    {"outcome", "committed|not-committed", "what became of an update's batch, if drover asks",
     .type = DR_OPT_TEXT},
    {"accept", "NAME", "record a decision that a step has asked for; may be repeated", DR_OPT_TEXT,
     .is_many = true},
    {},
};
static const struct dr_option history_options[] = {DR_OPTIONS_HISTORY, {}};
static const struct dr_option status_options[] = {
    DR_OPTIONS_HISTORY,
    {"status", "S", "only with this status, such as open, blocked, done or rolled-back",
     .type = DR_OPT_TEXT},
    {"search", "TEXT", "only with this in the note, tables, condition or policy",
     .type = DR_OPT_TEXT},
    {"totals", nullptr, "only the sums by table, which outlast the operations",
     .type = DR_OPT_FLAG},
    DR_OPTION_LIST_LIMIT,
    {},
};
static const struct dr_option archive_list_options[] = {
    DR_OPTIONS_HISTORY, DR_OPTION_LIST_LIMIT, {}};
static const struct dr_option steps_options[] = {
    {"status", "S", "only steps with this status, such as failed", .type = DR_OPT_TEXT},
    {"limit", "N", "at most N steps (default 100, 0 for all)", .type = DR_OPT_U64},
    {},
};
static const struct dr_option cleanup_options[] = {
    {"dry-run", nullptr, "only say what would be removed", .type = DR_OPT_FLAG},
    {"older-than", "AGE", "remove operations that ended this long ago (default 30d)",
     .type = DR_OPT_DURATION},
    {"leftovers", nullptr, "leftovers of moves and creations, older than 1h", .type = DR_OPT_FLAG},
    {"failed", nullptr, "roll back and remove failed table operations, older than 1d",
     .type = DR_OPT_FLAG},
    {"queue", nullptr, "ended operations and their steps, older than 7d", .type = DR_OPT_FLAG},
    {"history", nullptr, "audit and history of removed operations, older than 30d",
     .type = DR_OPT_FLAG},
    {"archives", nullptr, "expired archives", .type = DR_OPT_FLAG},
    {"all", nullptr, "leftovers, failed and ended operations, history and archives",
     .type = DR_OPT_FLAG},
    {"same-database", "OP", "the database at this operation's address replaces its own",
     .type = DR_OPT_U64},
    {},
};
static const struct dr_option rollback_options[] = {
    {"dry-run", nullptr, "show what would come back and what would not; write nothing",
     .type = DR_OPT_FLAG},
    {"url", "URL", "a new address or password for the same database", .type = DR_OPT_TEXT,
     .is_url = true},
    {"same-database", nullptr, "accept --url although nothing shows that it is the same database",
     .type = DR_OPT_FLAG},
    DR_OPTIONS_FIT,
    DR_OPTION_ACCEPT,
    {"reset-options", nullptr, "forget the options and decisions of earlier rollbacks",
     .type = DR_OPT_FLAG},
    {"dest", "URL", "a new address or password for the history table", .type = DR_OPT_TEXT,
     .is_url = true},
    {"keep-dest", nullptr, "leave the history table as it is", .type = DR_OPT_FLAG},
    {"undo-later", nullptr, "also put back what later operations have deleted or changed",
     .type = DR_OPT_FLAG},
    {"to-step", "STEP", "undo only the steps after this one", .type = DR_OPT_U64},
    OPT_UNDO_SPEED,
    OPT_NOTE,
    {},
};
static const struct dr_option migrate_options[] = {
    {"dry-run", nullptr, "check the state and the bucket, and show what would be moved",
     .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option health_options[] = {
    {"recover", nullptr, "repair what can be repaired automatically", .type = DR_OPT_FLAG},
    {"keep", "NODE,...|all",
     "if the recovery asks: whose Manticore copies to keep, best first; all merges them",
     .type = DR_OPT_TEXT},
    {},
};
static const struct dr_option alert_options[] = {
    {"dry-run", nullptr, "send nothing", .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option stores_options[] = {
    {"connect", nullptr, "also log in to each store", .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option policy_run_options[] = {
    {"due", nullptr, "run every policy whose time has come", .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option policy_list_options[] = {
    {"measure", nullptr, "ask the stores for their oldest overdue item", .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option policy_runs_options[] = {
    {"limit", "N", "at most N runs (default 20, 0 for all)", .type = DR_OPT_U64},
    {},
};
static const struct dr_option policy_pause_options[] = {
    {"all", nullptr, "all policies, except those that a rollback has suspended",
     .type = DR_OPT_FLAG},
    OPT_NOTE,
    {},
};
static const struct dr_option policy_report_options[] = {
    {"from", "T", "start of the period (UTC), such as 2026-01-01 (default: 30 days before its end)",
     .type = DR_OPT_TEXT},
    {"to", "T", "its end, inclusive; a date means the whole day (default: now)",
     .type = DR_OPT_TEXT},
    {"output", "FILE", "write it there instead of to standard output", .type = DR_OPT_TEXT},
    {},
};
static const struct dr_option policy_approve_options[] = {OPT_NOTE, {}};
static const struct dr_option import_options[] = {
    {"dry-run", nullptr, "check the archives and show what would be imported", .type = DR_OPT_FLAG},
    {},
};
static const struct dr_option show_options[] = {
    DR_OPTIONS_LOOK,
    {"limit", "N", "at most N rows (default 20, 0 for all)", .type = DR_OPT_U64},
    {"after", "POSITION", "begin at a batch that a message names", .type = DR_OPT_TEXT},
    {},
};
static const struct dr_option find_options[] = {
    DR_OPTIONS_LOOK,
    {"value", "TEXT", "only rows with this id or address in any column", .type = DR_OPT_TEXT},
    {"limit", "N", "at most N rows (default 100, up to 10,000)", .type = DR_OPT_U64},
    {},
};
static const struct dr_option export_options[] = {
    {"format", "jsonl|csv|parquet|sql|bson", "format of the export (default jsonl)",
     .type = DR_OPT_TEXT},
    {"output", "FOLDER", "write one file for each table here, or to s3://BUCKET/PREFIX",
     .type = DR_OPT_TEXT},
    {"exact", nullptr, "CSV for a database: do not protect text from spreadsheets",
     .type = DR_OPT_FLAG},
    DR_OPTIONS_LOOK,
    DR_OPTIONS_PERIOD,
    {},
};
static const struct dr_option expire_options[] = {
    {"due", nullptr, "all expired archives", .type = DR_OPT_FLAG},
    {},
};

/* Why a command cannot go to a daemon. */
static const char describes[] = "it describes the program on this machine";
static const char drafts[] = "it works on files of this machine, and needs no daemon";
static const char has_keys[] =
    "secret keys do not travel over the API; run it where the key file is";
static const char has_hash_key[] = "its file has a secret key, which does not travel over the API";

static const struct dr_command start_commands[] = {
    {"plan", "JOB", 1, 1, "show what a job would do",
     "Reads the database, and prints how many items would go and whether they could come back. "
     "Changes nothing unless --save is given. JOB is a JSON or YAML file, or - for standard "
     "input.",
     plan_options, .action = dr_cli_plan, .owns_briefly = true,
     .reach = {DR_WAY_JOB, DR_ROLE_OPERATE, .is_heavy = true}},
    {"run", "JOB|OP", 1, 1, "run a job, or continue an operation",
     "Given a job file, plans it, asks for confirmation, stores the plan and runs it. Given the "
     "number of an operation, continues it after a crash, a pause or a stop. Ctrl-C finishes the "
     "current batch and saves the position. While the operation is paused, the command waits. If a "
     "daemon owns the data folder, the daemon does the work and this command follows it.",
     run_options, .action = dr_cli_run, .reach = {DR_WAY_JOB, DR_ROLE_OPERATE, .is_heavy = true}},
    {"submit", "JOB", 1, 1, "store a job as an operation, for a daemon to run",
     "A daemon or drover work runs submitted operations by priority and age. drover run OP runs "
     "only "
     "this one.",
     submit_options, .action = dr_cli_submit,
     .reach = {DR_WAY_JOB, DR_ROLE_OPERATE, .is_heavy = true}},
    {"work", "", 0, 0, "run all submitted operations",
     "Works until nothing is left to do or, with --forever, until it is interrupted.", work_options,
     .action = dr_cli_work, .reach.why_local = "it does the work in this process"},
    {"serve", "", 0, 0, "run as a daemon with an HTTP API and a web page",
     "Runs submitted operations and policies, and serves the HTTP API "
     "(docs/reference/http-api.md). SIGTERM or "
     "Ctrl-C ends it after the current batch. SIGHUP reloads the configuration and the tokens. "
     "Each line of the tokens file is ROLE:TOKEN or "
     "ROLE:NAME:TOKEN, with the role read, operate or admin. Only a role with +rows, such as "
     "read+rows, may read archived rows. The file must be readable only by its "
     "owner. Without tokens the daemon answers only for localhost, loopback addresses, the host of "
     "--api-url and the names of --allow-host. The daemon also keeps the catalog of collections "
     "(docs/guides/collections.md), alone or, with "
     "--raft-listen, in a cluster.",
     serve_options, .action = dr_cli_serve, .reach.why_local = "it starts a daemon"},
    {"collection list", "", 0, 0, "list the collections of a daemon's catalog",
     "Asks the daemon at --server (default http://127.0.0.1:8350).", remote_options,
     .action = dr_cli_collection_list, .reach.way = DR_WAY_ROUTE},
    {"collection create", "NAME", 1, 1, "create a collection",
     "With auto sharding the shards are created at once. With custom sharding they are created "
     "with each key.",
     collection_create_options, .action = dr_cli_collection_create, .reach.way = DR_WAY_ROUTE},
    {"collection show", "NAME", 1, 1, "show a collection, its shards and where they are",
     "--json includes the history of promotions.", remote_options, .action = dr_cli_collection_show,
     .reach.way = DR_WAY_ROUTE},
    {"collection delete", "NAME", 1, 1, "delete a collection with all its points",
     "Asks for the name first. There is no undo.", remote_options,
     .action = dr_cli_collection_delete, .reach.way = DR_WAY_ROUTE},
    {"collection promote", "NAME", 1, 1, "change from auto to custom sharding, permanently",
     "All shards get the default shard key; no point moves. Asks for the name first. Repeating it "
     "with the same key changes nothing. It can be reversed only by hand "
     "(docs/guides/collections.md).",
     collection_promote_options, .action = dr_cli_collection_promote, .reach.way = DR_WAY_ROUTE},
    {"collection route", "NAME ID...", 2, DR_ARGS_WORDS_MAX,
     "show which shard and peers hold these ids",
     "An id is a number, a UUID or a string. - reads ids from standard input, one per line.",
     collection_route_options, .action = dr_cli_collection_route, .reach.way = DR_WAY_ROUTE},
    {"collection keys", "NAME", 1, 1, "list, create or drop shard keys",
     "A key such as 12 is a number. To make it a string, write '\"12\"'. --drop asks for "
     "confirmation.",
     collection_keys_options, .action = dr_cli_collection_keys, .reach.way = DR_WAY_ROUTE},
};

/* The help lists these after the short forms of the kinds. */
static const struct dr_command other_commands[] = {
    {"table status", "[NAME]", 0, 1, "list sharded tables, or show where a table's shards are",
     "Reads the catalog in the data folder, or at the daemon that --server names.", no_options,
     .action = dr_cli_table_status, .reach.way = DR_WAY_ROUTE},
    {"table route", "NAME ID...", 2, DR_ARGS_WORDS_MAX,
     "show which shard and nodes hold these rows",
     "Write to the nodes in the order shown. If a node refuses, the shard has moved: ask again. - "
     "reads ids from standard input, one per line.",
     no_options, .action = dr_cli_table_route, .reach.way = DR_WAY_ROUTE},
    {"status", "[OP]", 0, 1, "list operations, or show one",
     "Without OP, lists the operations, newest first. With options, it lists those that were at "
     "work in that period, store, table or policy, and adds up by table what they deleted or "
     "changed. The sums include operations that the cleanup has removed.",
     status_options, .action = dr_cli_status, .prints_advice = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"watch", "[OP]", 0, 1, "follow the progress of operations",
     "Shows progress until OP ends or needs attention, and exits with its result. Without OP, "
     "shows a table of all operations until none is active.",
     no_options, .action = dr_cli_watch, .prints_advice = true,
     .reach = {DR_WAY_STEPS, DR_ROLE_READ}},
    {"explain", "OP", 1, 1, "show what an operation is doing or waiting for",
     "Describes the running steps, limits, pauses, retries and quarantined steps, and says how "
     "long a rollback remains possible.",
     no_options, .action = dr_cli_explain, .prints_advice = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"report", "OP", 1, 1, "show the results by table and node",
     "Shows steps, items, errors, the duration, the archive and the plan's warnings. --json "
     "prints what run --report writes.",
     no_options, .action = dr_cli_report, .prints_advice = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"pause", "OP", 1, 1, "pause after the current batch",
     "Takes effect within one batch or one second. Continue with drover resume OP.", note_options,
     .action = dr_cli_pause, .last = {DR_USES_OPEN}, .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"resume", "OP", 1, 1, "continue after a pause or a stop",
     "The process that owns the data folder continues the work. If there is none, use drover run "
     "OP.",
     note_options, .action = dr_cli_resume, .last = {DR_USES_RESUMABLE},
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"stop", "OP", 1, 1, "stop an operation; with --rollback, also roll it back",
     "Finishes the current batch and cancels the remaining steps. What was deleted stays deleted, "
     "and drover run OP can still continue. --rollback also puts everything back.",
     stop_options, .action = dr_cli_stop_op, .last = {DR_USES_OPEN, .other_options = "rollback"},
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"rollback", "OP", 1, 1, "put everything back",
     "Stops the operation, puts every item back from the archive, and checks it. An item whose "
     "key is taken is a conflict, and is left alone. Conflicts, items that today's store rejects "
     "or would change, and damaged items are listed, and the exit code is 9. Run it again at "
     "any time to put back what is missing then. A COLUMN may be written as TABLE.COLUMN. If "
     "another process owns the data folder, it does the work and this command follows it. After a "
     "partial rollback with --to-step, drover run OP continues from that step.",
     rollback_options, .action = dr_cli_rollback, .prints_advice = true,
     .last = {DR_USES_CHANGES, DR_PASSES_ITS_RESTORES}, .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"rollbacks", "[OP]", 0, 1, "list past rollbacks, newest first",
     "Shows who started each one, how much it undid, how long it took and what failed.", no_options,
     .action = dr_cli_rollbacks, .last = {DR_USES_UNDONE, DR_PASSES_UNUSABLE},
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"state migrate", "", 0, 0, "move a data folder into shared state",
     "Copies the operations, their history, the audit log and the certificates to --state, and the "
     "archives to --archive. Passwords stay behind. Afterwards the data folder takes no more "
     "operations, so nothing runs twice. It can be interrupted and repeated "
     "(docs/operating/daemons.md).",
     migrate_options, .action = dr_cli_state_migrate,
     .reach.why_local = "it reads a data folder on this machine"},
    {"policy check", "[FILE]", 0, 1, "find the mistakes in a policy file",
     "Needs no store and no data folder, so it suits CI. Prints each mistake with its file, line "
     "and key, and then exits with 4 (docs/guides/policies.md).",
     no_options, .action = dr_cli_policy_check,
     .reach.why_local = "it reads a file on this machine"},
    {"policy plan", "[NAME...]", 0, DR_POLICIES_MAX, "show what each policy would delete now",
     "Asks the stores and changes nothing. With one name, it prints the whole plan.", no_options,
     .action = dr_cli_policy_plan, .reach = {DR_WAY_SENT, DR_ROLE_OPERATE, .is_heavy = true}},
    {"policy list", "", 0, 0, "list the policies with their last and next run",
     "OVERDUE is how long the oldest item that the last run has left has been due.",
     policy_list_options, .action = dr_cli_policy_list, .prints_advice = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"policy runs", "[NAME]", 0, 1, "list the runs of policies, newest first",
     "Times are in each policy's zone. With --json, each run also has the policy's text.",
     policy_runs_options, .action = dr_cli_policy_runs, .prints_advice = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"policy run", "[NAME]", 0, 1, "run one policy now, or all that are due",
     "Asks only before a policy's first run, which that approves. Use --due from cron if no daemon "
     "runs. Exits with 3 if a run needs an approval or a policy is suspended.",
     policy_run_options, .action = dr_cli_policy_run,
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE, .is_heavy = true}},
    {"policy pause", "[NAME]", 0, 1, "start no more runs of a policy",
     "An operation that is under way goes on; drover stop ends it.", policy_pause_options,
     .action = dr_cli_policy_pause, .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"policy resume", "[NAME]", 0, 1, "end the pause or suspension of a policy",
     "If it has missed due times, it runs once for all of them. This approves nothing.",
     policy_pause_options, .action = dr_cli_policy_resume, .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"policy approve", "NAME[@ID]", 1, 1, "approve a wider edit or an unusually large run",
     "Shows what has changed, and asks. With @ID, it approves only the request that had this id.",
     policy_approve_options, .action = dr_cli_policy_approve,
     .reach = {DR_WAY_SENT, DR_ROLE_ADMIN}},
    {"policy reject", "NAME[@ID]", 1, 1, "end a run that waits for approval",
     "Nothing is deleted. The next run asks again if the cause remains.", policy_approve_options,
     .action = dr_cli_policy_reject, .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"policy report", "", 0, 0, "write a printable report for an auditor",
     "Says what each policy keeps and for how long, whether it ran, what it removed, and which "
     "approvals and legal holds there were. The report is one HTML page (docs/guides/policies.md).",
     policy_report_options, .action = dr_cli_policy_report,
     .reach = {DR_WAY_SENT, DR_ROLE_READ, .is_heavy = true}},
    {"daemons", "", 0, 0, "list the daemons that share the state",
     "Shows each one's host and version, when it was last seen, whether it is the leader, and the "
     "operations that it owns (docs/operating/daemons.md).",
     no_options, .action = dr_cli_daemons, .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"health", "", 0, 0, "find problems and suggest remedies",
     "Checks operations, archives, policies, legal holds, erasures and sharded tables "
     "(docs/operating/troubleshooting.md). Exits with "
     "13 if there is an issue.",
     health_options, .action = dr_cli_health, .prints_advice = true, .owns_briefly = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ, .is_heavy = true}},
    {"alerts check", "", 0, 0, "send new and resolved alerts",
     "Uses the thresholds and hooks under \"alerts\" in the configuration. Exits with 13 while an "
     "alert is firing. Run it from cron if you do not use drover serve.",
     alert_options, .action = dr_cli_alerts_check, .prints_advice = true, .owns_briefly = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ, .is_heavy = true}},
    {"alerts test", "", 0, 0, "send a test alert, and show the answer",
     "Sends it to the webhook and the command under \"alerts\" in the configuration, and resolves "
     "it at once. Slack and Teams get one message, and Alertmanager ends it after five minutes. "
     "Exits with 13 unless every receiver accepts it. With --server, the daemon sends it.",
     no_options, .action = dr_cli_alerts_test,
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE, .is_heavy = true}},
    {"alerts rules", "", 0, 0, "print alert rules for Prometheus",
     "The rules apply the configured thresholds to the metrics of drover serve. Prometheus also "
     "reads their JSON form.",
     no_options, .action = dr_cli_alerts_rules, .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"tune", "OP", 1, 1, "read or change speed, batches and quiet hours",
     "Without options, prints the tuning. A change takes effect within a second. --quiet-hours "
     "replaces all windows; an empty one removes them.",
     tune_options, .action = dr_cli_tune, .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"steps", "OP", 1, 1, "list the steps of an operation",
     "Shows each step's status, node and counts, in order.", steps_options, .action = dr_cli_steps,
     .prints_advice = true, .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"quarantine list", "[OP]", 0, 1, "list steps that keep failing",
     "Shows each step's last error. Other steps of the same stage continue; later stages wait.",
     no_options, .action = dr_cli_quarantine_list, .prints_advice = true,
     .last = {DR_USES_QUARANTINE, DR_PASSES_UNUSABLE}, .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"quarantine retry", "OP [STEP]", 1, 2, "retry quarantined steps",
     "Takes one step out of quarantine, or all of the operation's. Continue with drover run OP or "
     "drover "
     "rollback OP.",
     retry_options, .action = dr_cli_quarantine_retry, .last = {DR_USES_QUARANTINE},
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"cleanup", "", 0, 0, "remove leftovers and old operations",
     "Removes what operations left in a database, such as temporary indexes, and then old "
     "operations whose archives are gone. It names each expired archive that stays. Options such "
     "as --archives choose other parts "
     "(docs/operating/troubleshooting.md). It removes only what drover has recorded as its own.",
     cleanup_options, .action = dr_cli_cleanup, .frees_space = true, .prints_advice = true,
     .owns_briefly = true, .reach = {DR_WAY_SENT, DR_ROLE_OPERATE, .is_heavy = true}},
    {"archive list", "[OP]", 0, 1, "list the archives",
     "Shows how many items each operation has deleted or changed, when it started, and its "
     "archive's size and expiry date.",
     archive_list_options, .action = dr_cli_archive_list,
     .last = {DR_USES_ARCHIVE, DR_PASSES_UNUSABLE},
     .reach = {DR_WAY_SENT, DR_ROLE_READ, .is_heavy = true}},
    {"archive show", "OP|PATH [COLUMN=VALUE...]", 1, 1, "show the tables and rows of an archive",
     "Lists the tables with their columns and counts, and prints the first rows. PATH is an "
     "archive's folder, which needs neither a data folder nor the database "
     "(docs/guides/archives.md).",
     show_options, .action = dr_cli_archive_show, .last = {DR_USES_ROWS, DR_PASSES_UNUSABLE},
     .reach = {DR_WAY_SENT, DR_ROLE_ROWS, .is_heavy = true}},
    {"archive find", "[PATH] [COLUMN=VALUE...]", 0, 1, "find the operations that deleted a row",
     "Searches every archive of the data folder, or under PATH, and shows each match with its "
     "operation and the time of its deletion, newest first. It also says whether a rollback or a "
     "restore has put the row back. A row must match every COLUMN=VALUE.",
     find_options, .action = dr_cli_archive_find,
     .reach = {DR_WAY_SENT, DR_ROLE_ROWS, .is_heavy = true}},
    {"archive export", "[OP...|PATH] [COLUMN=VALUE...]", 0, DR_ARGS_WORDS_MAX,
     "export archived rows",
     "Writes the deleted rows in a format that other programs read (docs/guides/archives.md). Name "
     "one or more operations, or let --since, --until, --store or --table choose them; that leaves "
     "out erasures. It never "
     "replaces a file. If an archive is damaged, it exports the rest and exits with 7.",
     export_options, .action = dr_cli_archive_export, .last = {DR_USES_ROWS, DR_PASSES_UNUSABLE},
     .reach = {DR_WAY_STEPS, DR_ROLE_ROWS, .is_heavy = true}},
    {"archive verify", "OP", 1, 1, "check every checksum of an archive",
     "Reads every segment. If one is damaged or missing, names it and exits with 7.", no_options,
     .action = dr_cli_archive_verify, .last = {DR_USES_ARCHIVE, DR_PASSES_UNUSABLE},
     .reach = {DR_WAY_SENT, DR_ROLE_READ, .is_heavy = true}},
    {"archive conflicts", "OP", 1, 1, "list the rows that a rollback did not put back",
     "Prints one JSON object for each conflict, rejected row and damaged batch of the last "
     "rollback or "
     "restore, also if the list is encrypted.",
     no_options, .action = dr_cli_archive_conflicts,
     .last = {DR_USES_UNDONE_OR_RESTORE, DR_PASSES_UNUSABLE},
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"archive import", "[PATH]", 0, 1, "make archives known again after a lost data folder",
     "Copies the archives at PATH into the data folder, so that their operations can be rolled "
     "back. "
     "PATH is one operation's folder, the folder that holds those, or a data folder, and is only "
     "read. "
     "It may also be s3://BUCKET/PREFIX, whose archives are used where they are. "
     "Without PATH, takes those of --archive, or else of the data folder. An operation keeps its "
     "number if that is free, and never goes on deleting. Exits with 7 if an archive is damaged.",
     import_options, .action = dr_cli_archive_import,
     .reach = {DR_WAY_SENT, DR_ROLE_ADMIN, .is_heavy = true}},
    {"archive expire", "[OP]", 0, 1, "delete archives, which rules out their rollback",
     "Deletes the archive of OP, or with --due all expired ones. The operation must have ended. "
     "Deleting an archive early needs confirmation.",
     expire_options, .action = dr_cli_archive_expire, .frees_space = true,
     .last = {DR_USES_KEPT_ARCHIVE}, .reach = {DR_WAY_SENT, DR_ROLE_ADMIN, .is_heavy = true}},
    {"subject list", "[IDENTITY=VALUE]", 0, 1, "list erasures, or those of one person",
     "Shows when each request was received, is due, was done and becomes final. With an identity, "
     "answers whether that person was erased, by a keyed hash (docs/guides/erasure.md).",
     no_options, .action = dr_cli_subject_list, .prints_advice = true,
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"subject finalize", "[OP]", 0, 1, "end the undo period of erasures",
     "Destroys the keys and archives of the erasure OP, or with --due of all whose undo period has "
     "ended. A daemon does that by itself. Ending a period early needs confirmation.",
     dr_cli_finalize_options, .action = dr_cli_subject_finalize, .last = {DR_USES_ERASURE},
     .owns_briefly = true, .reach = {DR_WAY_SENT, DR_ROLE_ADMIN, .is_heavy = true}},
    {"subject tasks", "[OP]", 0, 1, "list what erasures still need outside the stores",
     "Shows the tasks that are due, and the commands and webhooks that have not succeeded. With "
     "OP, it also shows their identifiers, unless they wait for a legal hold "
     "(docs/guides/erasure.md).",
     no_options, .action = dr_cli_subject_tasks, .last = {DR_USES_ERASURE, DR_PASSES_UNUSABLE},
     .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"subject confirm", "OP ENTRY", 2, 2, "record that an outside system was erased",
     "Puts your name and the time into the certificate. A command or webhook is then no longer "
     "called.",
     no_options, .action = dr_cli_subject_confirm, .last = {DR_USES_ERASURE}, .owns_briefly = true,
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"subject settle", "OP", 1, 1, "accept an unverified erasure",
     "Ends its alert, and puts your name, the time and the note into the certificate, which still "
     "says that it is not verified. A rollback, or a verified erasure of the same people, needs no "
     "such command (docs/guides/erasure.md).",
     dr_cli_settle_options, .action = dr_cli_subject_settle, .last = {DR_USES_ERASURE},
     .reach = {DR_WAY_SENT, DR_ROLE_OPERATE}},
    {"subject replay", "", 0, 0, "erase people again after a database was restored",
     "Reads the identifying columns and keys in every entry of the map, and erases those whose "
     "keyed hashes are on record. Give --since the time of the backup, so that somebody who has "
     "signed up again before it stays (docs/guides/erasure.md).",
     dr_cli_replay_options, .action = dr_cli_subject_replay, .last = {DR_USES_ERASURE},
     .reach = {DR_WAY_JOB, DR_ROLE_OPERATE, .is_heavy = true}},
    {"subject backup", "FILE", 1, 1, "save the hashes of erased people",
     "Writes the keyed hashes of all erasures that are done, with their key. Keep the file secret, "
     "and apart from the data folder.",
     no_options, .action = dr_cli_subject_backup, .reach.why_local = has_hash_key},
    {"subject import", "FILE", 1, 1, "make erased people known again after a lost state",
     "Reads a file of subject backup. Its people are then left out of older archives, and subject "
     "replay finds them. Erasures that are known already are skipped.",
     no_options, .action = dr_cli_subject_import, .reach.why_local = has_hash_key},
    {"key create", "[FILE]", 0, 1, "make a key, and encrypt new archives",
     "Writes a secret key to FILE, to the file of --key-file, or else into ~/.config/drover, and "
     "prints its public key. The data folder remembers where the file is. Without that file, no "
     "encrypted archive can be rolled back (docs/operating/protecting-archives.md).",
     key_create_options, .action = dr_cli_key_create, .reach.why_local = has_keys},
    {"key show", "[FILE]", 0, 1, "print the public key",
     "Prints the public half of the newest key in FILE, or in the key file that is in use.",
     no_options, .action = dr_cli_key_show, .reach.why_local = has_keys},
    {"key list", "", 0, 0, "list the keys, and how many operations each opens",
     "A key is the current one, a recipient from the configuration, an old one of the key file, or "
     "another that only the archives name.",
     no_options, .action = dr_cli_key_list,
     .reach = {DR_WAY_SENT, DR_ROLE_ADMIN, .is_heavy = true}},
    {"key rotate", "", 0, 0, "replace the key without rewriting archives",
     "Adds a new key to the key file, and seals every data key for it instead of the old ones. The "
     "old keys stay in the file, for backups of archives.",
     no_options, .action = dr_cli_key_rotate, .reach.why_local = has_keys},
    {"key reseal", "", 0, 0, "give more keys access to existing archives, or fewer",
     "Seals every data key for the current key and the configuration's recipients. Other keys keep "
     "their access unless they are revoked.",
     key_reseal_options, .action = dr_cli_key_reseal, .reach.why_local = has_keys},
    {"policy suggest", "", 0, 0, "draft policies for a database's largest tables",
     "Prints a commented policy file, in which every policy is disabled. It changes nothing "
     "(docs/guides/policies.md).",
     dr_cli_policy_suggest_options, .action = dr_cli_policy_suggest, .reach.why_local = drafts},
    {"subject map", "", 0, 0, "draft a map of where a person is",
     "Prints a map with a proposed meaning for each link, and a question where the schema cannot "
     "tell. It changes nothing in the database (docs/guides/erasure.md).",
     dr_cli_subject_map_options, .action = dr_cli_subject_map, .reach.why_local = drafts},
    {"subject convert", "", 0, 0, "rewrite an older map as one with links",
     "Prints the map as version 3, with the meaning that it gives to each link of today's schema. "
     "Comments are lost. It changes nothing in the stores (docs/guides/erasure.md).",
     dr_cli_subject_convert_options, .action = dr_cli_subject_convert, .reach.why_local = drafts},
    {"subject check", "", 0, 0, "fail if a table that looks personal is in no map",
     "Looks at the SQL and MongoDB stores of the maps. Exits with 13 if a table is left out or "
     "missing, or if a column that touches a person is new since the review. Doubtful columns are "
     "warnings, unless --fail-on or the map's "
     "fail_on names their type: unsearched (addresses or ids without a link or entry), undecided, "
     "polymorphic, key_value, json, or changed (since the review, but not personal by its name). "
     "It changes nothing (docs/guides/erasure.md).",
     dr_cli_subject_check_options, .action = dr_cli_subject_check, .prints_advice = true,
     .reach.why_local = drafts},
    {"subject review", "", 0, 0, "record the schema that a map was written for",
     "Checks the map, shows what has changed and what stays in masked rows, and writes the tables, "
     "columns and references to MAP.reviewed. If the check has other findings, it writes nothing "
     "and exits with 13 (docs/guides/erasure.md).",
     dr_cli_subject_review_options, .action = dr_cli_subject_review, .prints_advice = true,
     .reach.why_local = drafts},
    {"legal-hold add", "NAME [IDENTITY=VALUE...]", 1, 1 + DR_SUBJECT_IDENTITIES_MAX,
     "keep selected items from every deletion",
     "Checks the selection, and says how many items it holds. Once it has returned, no operation "
     "deletes or changes them, their children or their parents, and archives that may contain them "
     "do not expire. A mark in the store refuses the jobs of other installations.",
     .action = dr_cli_legal_add, .reach = {DR_WAY_SENT, DR_ROLE_HOLDS, .is_heavy = true}},
    {"legal-hold list", "", 0, 0, "list the legal holds",
     "ITEMS is the count at the time when the legal hold was added.", dr_cli_legal_list_options,
     .action = dr_cli_legal_list, .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"legal-hold release", "NAME", 1, 1, "end a legal hold",
     "The legal hold stays on record. What no other one selects can be deleted again.",
     dr_cli_legal_release_options, .action = dr_cli_legal_release,
     .reach = {DR_WAY_SENT, DR_ROLE_HOLDS}},
    {"tier", "[FOLDER|URL]", 0, 1, "list and check the cold tiers",
     "Shows the tables that purges with --tier-to have written, and compares their files with "
     "drover's record; exits with 7 if they differ (docs/guides/cold-tier.md).",
     dr_cli_tier_options, .action = dr_cli_tier,
     .reach = {DR_WAY_SENT, DR_ROLE_READ, .is_heavy = true}},
    {"stores", "", 0, 0, "list the databases that the configuration names",
     "A name can stand wherever a database's URL is expected, as in --url shop. Checks that each "
     "password can be found, and never shows one.",
     stores_options, .action = dr_cli_stores,
     .reach = {DR_WAY_SENT, DR_ROLE_READ, .is_heavy = true}},
    {"audit", "[OP]", 0, 1, "show who did what, and when",
     "Lists the audit log of one operation or of all, oldest first. Each line ends with its "
     "operation's target and today's counts.",
     history_options, .action = dr_cli_audit, .reach = {DR_WAY_SENT, DR_ROLE_READ}},
    {"help", "[COMMAND|all]", 0, 3, "explain a command",
     "Without COMMAND, lists the main commands by task. With --json, describes the "
     "commands and their options.",
     no_options, .action = dr_cli_help, .is_about_program = true, .reach.why_local = describes},
    {"manual", "[GROUP]", 0, 1, "print the manual page",
     "Prints roff, also with --json. To read it: drover manual | man -l -", no_options,
     .action = dr_cli_manual, .is_about_program = true, .reach.why_local = describes},
    {"schema", "policies|job|config|map", 1, 1, "print the JSON Schema of a file, for editors",
     "With it an editor completes keys and marks mistakes, in YAML and in JSON "
     "(docs/reference/values.md).",
     no_options, .action = dr_cli_schema, .is_about_program = true, .reach.why_local = describes},
    {"completion", "bash|zsh|fish", 1, 1, "print a completion script for a shell",
     "Prints the script, also with --json. For bash: drover completion bash "
     ">/etc/bash_completion.d/drover",
     no_options, .action = dr_cli_completion, .is_about_program = true,
     .reach.why_local = describes},
    {"version", "", 0, 0, "print the version and the stores built in",
     "The same as drover --version.", no_options, .action = dr_cli_version,
     .is_about_program = true, .reach.why_local = describes},
};

static struct dr_command command_of(const struct dr_kind *kind)
{
    const struct dr_form *form = kind->form;
    const uint32_t words = form->name_key != nullptr ? 1 : 0;
    return (struct dr_command){
        .name = form->command,
        .args = words == 0                   ? ""
                : form->name_word != nullptr ? form->name_word
                                             : "NAME",
        .words_min = form->takes_words ? 0 : words,
        .words_max = form->takes_words ? FORM_WORDS_MAX : words,
        .summary = form->summary,
        .help = form->help,
        .options = form->options,
        .action = dr_cli_short_form,
        .kind = kind,
        .last.uses = dr_form_takes_match(form) ? DR_USES_ARCHIVE : DR_USES_ANY,
        .reach = {DR_WAY_JOB, DR_ROLE_OPERATE, .is_heavy = true},
    };
}

void dr_commands_register(void)
{
    const struct dr_kind *kind;
    uint32_t count = 0;
    (void)dr_command_table(&count);
    if (count > 0) {
        return;
    }
    for (size_t i = 0; i < sizeof start_commands / sizeof start_commands[0]; i++) {
        dr_command_add(start_commands[i]);
    }
    for (uint32_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        if (kind->form != nullptr) {
            dr_command_add(command_of(kind));
        }
    }
    dr_command_add(dr_cli_subject_find_command);
    dr_command_add(dr_cli_subject_export_command);
    dr_command_add(dr_cli_tokenserver_command);
    for (size_t i = 0; i < sizeof other_commands / sizeof other_commands[0]; i++) {
        struct dr_command one = other_commands[i];
        one.options = one.action == dr_cli_legal_add ? dr_cli_legal_add_options() : one.options;
        dr_command_add(one);
    }
}
