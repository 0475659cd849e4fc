/* SPDX-License-Identifier: Apache-2.0 */
/* The table of commands: those listed here, the token server's, and one for each registered kind.
 * Main thread. */
#include "cli/commands.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "cli/cli_private.h"
#include "engine/option_shared.h"

enum { WORDS_SHOWN_BYTES = 128, COMMANDS_MAX = 128 };

static const struct dr_option global_options[] = {
    {"data", "DIR", "data folder (default $DROVER_DATA, ./drover-data or the state folder)",
     .type = DR_OPT_TEXT},
    {"config", "FILE", "configuration (default DIR/drover.json when it is there)",
     .type = DR_OPT_TEXT},
    {"json", NULL, "print JSON on standard output", .type = DR_OPT_FLAG},
    {"quiet", NULL, "no progress and no talk, only errors and what was asked for",
     .type = DR_OPT_FLAG},
    {"yes", NULL, "do not ask for the target's name", .type = DR_OPT_FLAG},
    {"log-format", "human|json", "how log lines look (default human)", .type = DR_OPT_TEXT},
    {"log-level", "LEVEL", "error, warn, info or debug", .type = DR_OPT_TEXT},
    {"help", NULL, "explain the command instead of running it", .type = DR_OPT_FLAG},
    {0},
};

/* clang-format off */
#define OPT_UNDO_SPEED \
    {"rate", "N", "items a second to put back (default: no limit)", DR_OPT_U64, \
     .key = "tuning.rate"}, \
    {"throttled", NULL, "keep the operation's rate, rests and quiet hours while rolling back", \
     DR_OPT_FLAG, .key = "tuning.throttle_rollback"}
#define OPT_REASON \
    {"reason", "TEXT", "why; shown by status and explain, kept in the audit", \
     .type = DR_OPT_TEXT}
#define OPT_REMOTE \
    {"server", "URL", "the daemon's API (default http://127.0.0.1:8350)", .type = DR_OPT_TEXT}, \
    {"token-file", "FILE", "the token's file (default $DROVER_TOKEN)", .type = DR_OPT_TEXT}, \
    {"timeout", "DURATION", "how long the cluster may take (default 10s)", \
     .type = DR_OPT_DURATION}
/* clang-format on */

static const struct dr_option no_options[] = {{0}};
static const struct dr_option plan_options[] = {
    {"save", NULL, "store the plan; it runs only after drover run OP", .type = DR_OPT_FLAG},
    {"steps", "N", "show N steps (default 20, 0 for all)", .type = DR_OPT_U64},
    DR_OPTIONS_IDEMPOTENCY,
    DR_OPTIONS_GUARDS,
    {0},
};
static const struct dr_option run_options[] = {
    {"dry-run", NULL, "only show the plan", .type = DR_OPT_FLAG},
    DR_OPTIONS_REPORT,
    DR_OPTIONS_IDEMPOTENCY,
    DR_OPTIONS_DAEMON,
    DR_OPTIONS_GUARDS,
    {0},
};
static const struct dr_option submit_options[] = {
    DR_OPTIONS_IDEMPOTENCY,
    {"key", "TEXT", "the same as --idempotency-key", .type = DR_OPT_ALIAS},
    DR_OPTIONS_DAEMON,
    DR_OPTIONS_GUARDS,
    {0},
};
static const struct dr_option work_options[] = {
    {"forever", NULL, "wait for new operations instead of ending", .type = DR_OPT_FLAG},
    {0},
};
static const struct dr_option serve_options[] = {
    {"listen", "ADDR:PORT", "where to answer (default " DR_SERVE_LISTEN ")", .type = DR_OPT_TEXT},
    {"tokens", "FILE", "who may do what; without it only loopback addresses are served",
     .type = DR_OPT_TEXT},
    {"threads", "N", "steps worked on at the same time", .type = DR_OPT_U64},
    {"raft-listen", "ADDR:PORT", "be a peer of a cluster: where the others reach its Raft",
     .type = DR_OPT_TEXT},
    {"raft-secret-file", "FILE",
     "what a peer has to know to be heard by this one, its first line (default "
     "$DROVER_RAFT_SECRET)",
     .type = DR_OPT_TEXT},
    {"raft-open", NULL, "believe whoever reaches --raft-listen, with no secret and off loopback",
     .type = DR_OPT_FLAG},
    {"raft-id", "N", "this peer's number, the same for ever (default 1)", .type = DR_OPT_U64},
    {"bootstrap", NULL, "begin a cluster; only for its first peer", .type = DR_OPT_FLAG},
    {"join", "URL", "become a member of the cluster that this peer's API belongs to",
     .type = DR_OPT_TEXT},
    {"api-uri", "URI", "how other peers reach this API (default http:// and --listen)",
     .type = DR_OPT_TEXT},
    {"peer-token-file", "FILE", "the secret that peers show each other, its first line",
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
    {"no-catalog", NULL, "serve no catalog of collections", .type = DR_OPT_FLAG},
    {0},
};

static const struct dr_option remote_options[] = {OPT_REMOTE, {0}};
static const struct dr_option collection_create_options[] = {
    {"shard-number", "N", "shards: of all (auto), of each key (custom)", .type = DR_OPT_U64},
    {"sharding-method", "auto|custom", "default auto", .type = DR_OPT_TEXT},
    {"replication-factor", "N", "replicas of a shard (default 1)", .type = DR_OPT_U64},
    {"write-consistency", "N", "replicas that must confirm a write (default 1)",
     .type = DR_OPT_U64},
    {"vectors", "JSON", "kept as given, {\"size\": 4, \"distance\": \"Dot\"}", .type = DR_OPT_TEXT},
    OPT_REMOTE,
    {0},
};
static const struct dr_option collection_promote_options[] = {
    {"default-shard-key", "K", "the key all shards get (default \"default\")", .type = DR_OPT_TEXT},
    OPT_REMOTE,
    {0},
};
static const struct dr_option collection_route_options[] = {
    {"shard-key", "K", "only under this key", .type = DR_OPT_TEXT},
    OPT_REMOTE,
    {0},
};
static const struct dr_option collection_keys_options[] = {
    {"create", "K", "make this shard key", .type = DR_OPT_TEXT},
    {"shards", "N", "shards of the new key", .type = DR_OPT_U64},
    {"drop", "K", "drop this shard key with its points", .type = DR_OPT_TEXT},
    {"confirm-drop-promoted", NULL, "also when it is the key of the promotion",
     .type = DR_OPT_FLAG},
    OPT_REMOTE,
    {0},
};

static const struct dr_option table_look_options[] = {
    {"server", "URL", "ask this daemon instead of the data folder", .type = DR_OPT_TEXT},
    {"token-file", "FILE", "the daemon's token (default $DROVER_TOKEN)", .type = DR_OPT_TEXT},
    {0},
};
static const struct dr_option reason_options[] = {OPT_REASON, {0}};
static const struct dr_option stop_options[] = {
    {"now", NULL, "end the batch at hand and undo what was done", .type = DR_OPT_FLAG},
    OPT_UNDO_SPEED,
    OPT_REASON,
    {0},
};
static const struct dr_option tune_options[] = {
    DR_OPTIONS_SPEED,
    {"max-items", "N", "pause beyond N items, 0 for no limit", DR_OPT_U64,
     .key = "tuning.max_items"},
    {0},
};
static const struct dr_option steps_options[] = {
    {"status", "S", "only steps of this status, as failed", .type = DR_OPT_TEXT},
    {"limit", "N", "at most N steps (default 100, 0 for all)", .type = DR_OPT_U64},
    {0},
};
static const struct dr_option cleanup_options[] = {
    {"dry-run", NULL, "only say what would be removed", .type = DR_OPT_FLAG},
    {"older-than", "AGE", "forget operations that ended this long ago (default 30d)",
     .type = DR_OPT_DURATION},
    {"clusters", NULL, "what moves and creations left on nodes, older than 1h",
     .type = DR_OPT_FLAG},
    {"groups", NULL, "failed operations, older than 1d: rolled back, then forgotten",
     .type = DR_OPT_FLAG},
    {"queue", NULL, "ended operations and their steps, older than 7d", .type = DR_OPT_FLAG},
    {"state", NULL, "audit, history and records of what is gone, older than 30d",
     .type = DR_OPT_FLAG},
    {"archives", NULL, "archives whose time is over", .type = DR_OPT_FLAG},
    {"all", NULL, "all five", .type = DR_OPT_FLAG},
    {0},
};
static const struct dr_option rollback_options[] = {
    {"to", "STEP", "only what comes behind this step; it may run on from there",
     .type = DR_OPT_U64},
    OPT_UNDO_SPEED,
    OPT_REASON,
    {0},
};
static const struct dr_option health_options[] = {
    {"recover", NULL, "act on what is found, and say what needs a person", .type = DR_OPT_FLAG},
    {0},
};
static const struct dr_option alert_options[] = {
    {"dry-run", NULL, "send nothing", .type = DR_OPT_FLAG},
    {0},
};
static const struct dr_option expire_options[] = {
    {"due", NULL, "all archives whose time is over", .type = DR_OPT_FLAG},
    {0},
};

static const struct dr_command start_commands[] = {
    {"plan", "JOB", 1, 1, "show what a job would do",
     "Reads the database, chooses a strategy for every collection and prints steps, estimates and "
     "the undo. Touches nothing, not even a data folder, unless --save is given. JOB is a JSON "
     "file, - reads standard input.",
     plan_options, .action = dr_cli_plan},
    {"run", "JOB|OP", 1, 1, "work on a job, or go on with an operation",
     "With a job file: plans it, asks for the target's name, stores the plan durably and works on "
     "it here until it ends. With the number of an operation: goes on where it was, also after a "
     "crash, a pause or a stop. Ctrl-C ends the batch at hand and keeps everything. A pause keeps "
     "it waiting until resume. If a daemon owns the data folder, the daemon does the work and this "
     "command follows it.",
     run_options, .action = dr_cli_run},
    {"submit", "JOB", 1, 1, "store an approved job without working on it",
     "A running drover work picks it up, by priority and age; otherwise start one, or work on this "
     "operation alone with drover run OP.",
     submit_options, .action = dr_cli_submit},
    {"work", "", 0, 0, "work on everything that is waiting",
     "Owns the data folder until nothing is left to do, or with --forever until it is told to end.",
     work_options, .action = dr_cli_work},
    {"serve", "", 0, 0, "work as a daemon with an HTTP API",
     "Owns the data folder, works on everything that is waiting and answers HTTP requests: jobs, "
     "operations, /kinds, /metrics, /healthz, /readyz (docs/openapi.json). Ends "
     "after the batch at hand on SIGTERM or Ctrl-C. The tokens file has a line ROLE:TOKEN or "
     "ROLE:NAME:TOKEN each, with the roles read, operate and admin; nobody else may read it. Also "
     "keeps the catalog of collections (docs/catalog.md): alone, or as a peer with --raft-listen.",
     serve_options, .action = dr_cli_serve},
    {"collection list", "", 0, 0, "list the collections of a daemon's catalog",
     "Asks the daemon at --server.", remote_options, .action = dr_cli_collection_list},
    {"collection create", "NAME", 1, 1, "create a collection",
     "With auto sharding all shards are made at once, with custom sharding when a key is made.",
     collection_create_options, .action = dr_cli_collection_create},
    {"collection show", "NAME", 1, 1, "show a collection, its shards and where they are",
     "With --json also the promotions.", remote_options, .action = dr_cli_collection_show},
    {"collection delete", "NAME", 1, 1, "delete a collection with all its points",
     "Asks for the name first. There is no undo.", remote_options,
     .action = dr_cli_collection_delete},
    {"collection promote", "NAME", 1, 1, "turn auto sharding into custom sharding, for good",
     "All shards get the default shard key; no point moves. Asks for the name first. Repeating it "
     "with the same key changes nothing. docs/promotion-rollback.md says what a way back takes.",
     collection_promote_options, .action = dr_cli_collection_promote},
    {"collection route", "NAME ID...", 2, DR_ARGS_WORDS_MAX,
     "say which shard and peers hold these ids",
     "An id is a number, a UUID or a text. - reads ids from standard input, one per line.",
     collection_route_options, .action = dr_cli_collection_route},
    {"collection keys", "NAME", 1, 1, "list, make or drop shard keys",
     "A key of digits is a number: 12. The text of the same digits is written with quotes: "
     "'\"12\"'. --drop asks for the key first.",
     collection_keys_options, .action = dr_cli_collection_keys},
};

/* The help lists these after the short forms of the kinds. */
static const struct dr_command other_commands[] = {
    {"table status", "[NAME]", 0, 1, "list sharded tables, or show where a table's shards are",
     "As of the last change that this data folder, or the daemon at --server, knows.",
     table_look_options, .action = dr_cli_table_status},
    {"table route", "NAME ID...", 2, DR_ARGS_WORDS_MAX, "say which shard and nodes hold these rows",
     "The first node is to be written first, then the others; a refused write means that the shard "
     "moved: ask again. - reads ids from standard input, one per line.",
     table_look_options, .action = dr_cli_table_route},
    {"status", "[OP]", 0, 1, "list operations, or show one", "Without OP: newest first.",
     no_options, .action = dr_cli_status},
    {"watch", "[OP]", 0, 1, "follow operations until they rest",
     "With OP: a progress line until the operation ends or waits for a person; the exit code is "
     "that of its ending. Without: a table of all, renewed until nothing moves.",
     no_options, .action = dr_cli_watch},
    {"explain", "OP", 1, 1, "say what it does now, why not faster, and what comes next",
     "In sentences: steps at work, limits, pauses and who asked for them, retries, quarantined "
     "steps with the remedy, and until when it can be undone.",
     no_options, .action = dr_cli_explain},
    {"report", "OP", 1, 1, "what was done to which collection on which node",
     "A table of collections and nodes with chunks, items and errors, how long it took, what is "
     "kept for undo and what the plan warned of. With --json the same as run --report writes.",
     no_options, .action = dr_cli_report},
    {"pause", "OP", 1, 1, "let it rest after the batch at hand",
     "Takes effect within one batch or one second. drover resume OP goes on.", reason_options,
     .action = dr_cli_pause},
    {"resume", "OP", 1, 1, "go on after a pause or a stop",
     "The owner of the data folder goes on; if there is none, drover run OP does.", reason_options,
     .action = dr_cli_resume},
    {"stop", "OP", 1, 1, "end it; keep what is done, or undo it with --now",
     "Finishes the batch at hand, keeps what is erased and cancels the rest; drover run OP may "
     "still go on. With --now everything done so far is put back, as with rollback.",
     stop_options, .action = dr_cli_stop_op},
    {"rollback", "OP", 1, 1, "put everything back",
     "Stops the operation and puts back every item from the archive, last batch first. Works here "
     "if nobody owns the data folder, else follows the owner. An item that is there again and "
     "differs is left alone and counted as a conflict. With --to only a part goes back, and drover "
     "run OP goes on from there.",
     rollback_options, .action = dr_cli_rollback},
    {"rollbacks", "[OP]", 0, 1, "the history of rollbacks, newest first",
     "Who or what began each, how much it undid in what time, and what could not be undone.",
     no_options, .action = dr_cli_rollbacks},
    {"health", "", 0, 0, "what is stuck, failed, left over or dead, and what to do",
     "Looks at the queue, the workers and the nodes of sharded tables. Exit code 13 when there is "
     "an "
     "issue. With --recover it acts (docs/health.md).",
     health_options, .action = dr_cli_health},
    {"alerts check", "", 0, 0, "compare with the thresholds, and send what is new or over",
     "Thresholds, webhook and command hook stand in the configuration under \"alerts\". Exit code "
     "13 while one fires. For a timer; drover serve does it by itself.",
     alert_options, .action = dr_cli_alerts_check},
    {"alerts rules", "", 0, 0, "print alert rules for Prometheus",
     "With the same thresholds, over the metrics of drover serve.", no_options,
     .action = dr_cli_alerts_rules},
    {"tune", "OP", 1, 1, "read or change speed, batches and quiet hours",
     "Without options prints the tuning. With options changes it; a running operation obeys within "
     "a second. --quiet-hours replaces all windows; an empty one removes them.",
     tune_options, .action = dr_cli_tune},
    {"steps", "OP", 1, 1, "list the steps of an operation", "In the order of their numbers.",
     steps_options, .action = dr_cli_steps},
    {"quarantine list", "[OP]", 0, 1, "list steps that keep failing",
     "With their last error. Nothing else of the operation is held up by them until a later stage.",
     no_options, .action = dr_cli_quarantine_list},
    {"quarantine retry", "OP [STEP]", 1, 2, "put quarantined steps back",
     "All of the operation, or one step. drover run OP or drover rollback OP then goes on.",
     no_options, .action = dr_cli_quarantine_retry},
    {"cleanup", "", 0, 0, "remove leftovers and forget old operations",
     "Removes what operations made in the database and could not remove themselves (temporary "
     "indexes), then forgets operations that ended long ago and have no archive left. With one of "
     "the named parts only those, by records of ownership and never by names.",
     cleanup_options, .action = dr_cli_cleanup},
    {"archive list", "[OP]", 0, 1, "list what is kept for undo",
     "Bytes, frames and items of every operation, and until when they are kept.", no_options,
     .action = dr_cli_archive_list},
    {"archive verify", "OP", 1, 1, "check every checksum of an archive",
     "Reads every segment; exit code 7 names the first damaged or missing file.", no_options,
     .action = dr_cli_archive_verify},
    {"archive restore", "OP", 1, 1, "the same as rollback", "See drover help rollback.",
     rollback_options, .action = dr_cli_rollback},
    {"archive expire", "[OP]", 0, 1, "remove archives; their operations cannot be undone any more",
     "OP, or with --due all whose time is over. Only operations that have ended; before its time "
     "the target's name is asked for.",
     expire_options, .action = dr_cli_archive_expire},
    {"audit", "[OP]", 0, 1, "who did what, and when", "Of one operation or all, oldest first.",
     no_options, .action = dr_cli_audit},
    {"help", "[COMMAND]", 0, 3, "explain a command", "Without COMMAND: all of them in a line each.",
     no_options, .action = dr_cli_help},
    {"manual", "[GROUP]", 0, 1, "print the manual page", "As roff: drover manual | man -l -",
     no_options, .action = dr_cli_manual},
    {"completion", "bash|zsh|fish", 1, 1, "print a completion script for a shell",
     "For bash: drover completion bash >/etc/bash_completion.d/drover", no_options,
     .action = dr_cli_completion},
    {"version", "", 0, 0, "print the version and the stores built in", "Also drover --version.",
     no_options, .action = dr_cli_version},
};

static struct dr_command commands[COMMANDS_MAX];
static uint32_t command_count;

/* Keeps commands with the same first word together, as help and completion expect. */
static void add_command(struct dr_command command)
{
    uint32_t at = command_count;
    assert(command_count < COMMANDS_MAX);
    for (uint32_t i = 0; i < command_count; i++) {
        if (strncmp(commands[i].name, command.name, strcspn(command.name, " ") + 1) == 0) {
            at = i + 1;
        }
    }
    memmove(&commands[at + 1], &commands[at], (command_count - at) * sizeof command);
    commands[at] = command;
    command_count++;
}

static struct dr_command command_of(const struct dr_kind *kind)
{
    const struct dr_form *form = kind->form;
    const uint32_t words = form->name_key != NULL ? 1 : 0;
    return (struct dr_command){
        .name = form->command,
        .args = words > 0 ? "NAME" : "",
        .words_min = words,
        .words_max = words,
        .summary = form->summary,
        .help = form->help,
        .options = form->options,
        .action = dr_cli_short_form,
        .kind = kind,
    };
}

static void build_table_once(void)
{
    const struct dr_kind *kind;
    if (command_count > 0) {
        return;
    }
    for (size_t i = 0; i < sizeof start_commands / sizeof start_commands[0]; i++) {
        add_command(start_commands[i]);
    }
    for (uint32_t i = 0; (kind = dr_kinds_at(i)) != NULL; i++) {
        if (kind->form != NULL) {
            add_command(command_of(kind));
        }
    }
    add_command(dr_cli_tokenserver_command);
    for (size_t i = 0; i < sizeof other_commands / sizeof other_commands[0]; i++) {
        add_command(other_commands[i]);
    }
}

const struct dr_command *dr_command_table(uint32_t *count_out)
{
    build_table_once();
    *count_out = command_count;
    return commands;
}

const struct dr_option *dr_global_options(void)
{
    return global_options;
}

/* How many of the words the name takes when it matches them, else 0. */
static uint32_t match_name(const char *name, const char *const *word, uint32_t word_count)
{
    const char *blank = strchr(name, ' ');
    if (word_count == 0) {
        return 0;
    }
    if (blank == NULL) {
        return strcmp(name, word[0]) == 0 ? 1 : 0;
    }
    size_t first = (size_t)(blank - name);
    bool is_first = strlen(word[0]) == first && strncmp(name, word[0], first) == 0;
    if (!is_first || word_count < 2) {
        return 0;
    }
    size_t second = strlen(word[1]);
    if (strncmp(blank + 1, word[1], second) != 0) {
        return 0;
    }
    const char *rest = blank + 1 + second;
    if (rest[0] == '-') { /* "table node down" for "table node-down" */
        return word_count > 2 && strcmp(rest + 1, word[2]) == 0 ? 3 : 0;
    }
    return rest[0] == '\0' ? 2 : 0;
}

const struct dr_command *dr_command_find(const char *const *word, uint32_t word_count,
                                         uint32_t *used_out)
{
    build_table_once();
    for (uint32_t i = 0; i < command_count; i++) {
        *used_out = match_name(commands[i].name, word, word_count);
        if (*used_out > 0) {
            return &commands[i];
        }
    }
    return NULL;
}

/* "archive" alone, or with a second word nobody knows: list the second words. */
static bool list_second_words(const char *first, char *buf, size_t buf_bytes)
{
    size_t used = 0;
    size_t length = strlen(first);
    buf[0] = '\0';
    for (uint32_t i = 0; i < command_count && used < buf_bytes; i++) {
        const char *name = commands[i].name;
        if (strncmp(name, first, length) == 0 && name[length] == ' ') {
            int wrote = snprintf(buf + used, buf_bytes - used, "%s%s", used == 0 ? "" : ", ",
                                 name + length + 1);
            used += wrote > 0 ? (size_t)wrote : 0;
        }
    }
    return used > 0;
}

enum dr_code dr_command_unknown(const char *const *word, uint32_t word_count, struct dr_err *err)
{
    char seconds[WORDS_SHOWN_BYTES];
    build_table_once();
    if (word_count == 0) {
        return dr_fail(err, DR_USAGE, "no command given; drover help lists them");
    }
    if (list_second_words(word[0], seconds, sizeof seconds)) {
        return dr_fail(err, DR_USAGE, "drover %s needs one of: %s", word[0], seconds);
    }
    const char *nearest = NULL;
    unsigned best = UINT32_MAX;
    for (uint32_t i = 0; i < command_count; i++) {
        char first[WORDS_SHOWN_BYTES];
        (void)snprintf(first, sizeof first, "%.*s", (int)strcspn(commands[i].name, " "),
                       commands[i].name);
        unsigned score = dr_suggest_score(word[0], first);
        if (score < best) {
            best = score;
            nearest = commands[i].name;
        }
    }
    if (nearest != NULL) {
        return dr_fail(err, DR_USAGE, "unknown command \"%.60s\" (did you mean \"%s\"?)", word[0],
                       nearest);
    }
    return dr_fail(err, DR_USAGE, "unknown command \"%.60s\"; drover help lists them all", word[0]);
}
