/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the commands `drover table ...` that start a job. Runs in the main thread. */
#include <string.h>

#include "engine/option_shared.h"

/* clang-format off */
#define OPT_TABLE_JOB(give_up_key) \
    {"give-up", "AGE", "roll everything back if a step keeps failing this long", DR_OPT_DURATION, \
     .key = (give_up_key)}, \
    {"dry-run", nullptr, "only print the plan", .type = DR_OPT_FLAG}, \
    {"trial", nullptr, "run and undo every step, and check that nothing changed", \
     .type = DR_OPT_FLAG}, \
    {"note", "TEXT", "kept with the operation", DR_OPT_TEXT, .key = "note"}, \
    DR_OPTION_ACCEPT, \
    DR_OPTIONS_IDEMPOTENCY, \
    DR_OPTIONS_REPORT
#define OPT_SMALL_JOB \
    {"dry-run", nullptr, "only print the plan", .type = DR_OPT_FLAG}, \
    {"note", "TEXT", "kept with the operation", DR_OPT_TEXT, .key = "note"}, \
    DR_OPTION_ACCEPT, \
    DR_OPTIONS_IDEMPOTENCY
#define OPT_GRACE_PERIOD(help) \
    {"grace-period", "AGE", (help), DR_OPT_DURATION, .key = "hold_s"}
#define OPT_WRITE_PAUSE \
    {"write-pause-ms", "MS", "the longest that writes to a shard may wait (default 2000)", DR_OPT_MS, \
     .key = "fence_ms"}
/* clang-format on */

#define ABOUT_FRONTS                                                                               \
    " A router on PostgreSQL suits tables that are mostly appended to. One on MariaDB (Spider) "   \
    "is "                                                                                          \
    "experimental: it suits statements by key and plain comparisons, not a stock ORM application."

static const struct dr_option create_options[] = {
    {"columns", "DDL", "the text between the parentheses of CREATE TABLE", DR_OPT_TEXT,
     .key = "columns", .is_required = true},
    {"extra", "TEXT", "table options, after the parentheses", DR_OPT_TEXT, .key = "extra"},
    {"shards", "N", "the number of shards, 1 to 3000", DR_OPT_U64, .key = "shards",
     .is_required = true},
    {"rf", "N", "the number of copies of each shard", DR_OPT_U64, .key = "rf", .is_required = true},
    {"node", "[NAME=]URL", "a database for shards; repeat it", DR_OPT_TEXT, .key = "nodes",
     .is_many = true, .is_required = true, .is_url = true},
    {"router", "[NAME=]URL", "a database that presents the shards as one table; may be repeated",
     DR_OPT_TEXT, .key = "fronts", .is_many = true, .is_url = true},
    {"if-not-exists", nullptr, "do nothing if the table exists", DR_OPT_FLAG,
     .key = "if_not_exists"},
    OPT_TABLE_JOB("timeout_s"),
    DR_OPTIONS_SPEED,
    {},
};

static const struct dr_option rebalance_options[] = {
    {"add", "[NAME=]URL", "a new node; may be repeated", DR_OPT_TEXT, .key = "add", .is_many = true,
     .is_url = true},
    {"router", "[NAME=]URL", "a database that presents the shards as one table; may be repeated",
     DR_OPT_TEXT, .key = "fronts", .is_many = true, .is_url = true},
    {"remove", "NODE", "a node that leaves, or is given up; repeat it, or - for standard input",
     DR_OPT_NAME, .key = "remove", .is_many = true, .is_url = true},
    OPT_GRACE_PERIOD("keep the old copies this long (default 1h)"),
    OPT_WRITE_PAUSE,
    OPT_TABLE_JOB("give_up_s"),
    DR_OPTIONS_SPEED,
    {},
};

static const struct dr_option reshard_options[] = {
    {"shards", "N", "the number of shards, 1 to 3000", DR_OPT_U64, .key = "shards"},
    {"rf", "N", "the number of copies of each shard", DR_OPT_U64, .key = "rf"},
    OPT_GRACE_PERIOD("keep the old shards this long (default 1h)"),
    OPT_WRITE_PAUSE,
    OPT_TABLE_JOB("give_up_s"),
    DR_OPTIONS_SPEED,
    {},
};

/* clang-format off */
#define OPT_PLAIN_JOB \
    OPT_GRACE_PERIOD("keep what is replaced this long (default 1h)"), \
    OPT_WRITE_PAUSE, \
    OPT_TABLE_JOB("give_up_s"), \
    DR_OPTIONS_SPEED
/* clang-format on */

static const struct dr_option distribute_options[] = {
    {"url", "URL", "the table's database, which becomes its router", DR_OPT_TEXT, .key = "url",
     .is_required = true, .is_url = true},
    {"node", "[NAME=]URL", "a database for shards; repeat it", DR_OPT_TEXT, .key = "nodes",
     .is_many = true, .is_required = true, .is_url = true},
    {"shards", "N", "the number of shards, 1 to 3000", DR_OPT_U64, .key = "shards",
     .is_required = true},
    OPT_PLAIN_JOB,
    {},
};

static const struct dr_option undistribute_options[] = {
    {"url", "URL", "the database that gets a table which has no router", DR_OPT_TEXT, .key = "url",
     .is_url = true},
    OPT_PLAIN_JOB,
    {},
};

static const struct dr_option drop_options[] = {
    OPT_GRACE_PERIOD("wait this long before dropping it (default 1d)"),
    {"if-exists", nullptr, "do nothing if the table does not exist", DR_OPT_FLAG,
     .key = "if_exists"},
    OPT_TABLE_JOB("give_up_s"),
    DR_OPTIONS_SPEED,
    {},
};

static const struct dr_option exec_options[] = {
    {"do", "SQL", "one statement, with {shard} for the table's name", DR_OPT_TEXT, .key = "do",
     .is_required = true},
    {"undo", "SQL", "the statement that undoes it", DR_OPT_TEXT, .key = "undo",
     .is_required = true},
    {"on-routers", "last|first|never", "when routers get the statement (default last)", DR_OPT_TEXT,
     .key = "on_fronts"},
    OPT_GRACE_PERIOD("allow a rollback for this long (default 0s)"),
    {"lock-ms", "MS", "how long one try waits for the table's lock (default 2000)", DR_OPT_MS,
     .key = "fence_ms"},
    {"give-up", "AGE", "roll everything back if a step keeps failing this long", DR_OPT_DURATION,
     .key = "give_up_s"},
    OPT_SMALL_JOB,
    DR_OPTIONS_REPORT,
    {},
};

static const struct dr_option grace_options[] = {
    {"for", "AGE", "how much longer, from now; 0s ends it", DR_OPT_DURATION, .key = "hold_s",
     .is_required = true},
    OPT_SMALL_JOB,
    {},
};

static const struct dr_option failover_options[] = {
    {"url", "URL", "the node's new URL (default: its hosts that answer)", DR_OPT_TEXT, .key = "url",
     .is_url = true},
    OPT_SMALL_JOB,
    {},
};

static const struct dr_option small_options[] = {OPT_SMALL_JOB, {}};

/* --node NAME=URL or URL. A name has no colon, and a URL has one after its scheme. */
static json_t *node_of(const char *text)
{
    const char *equals = strchr(text, '=');
    const char *colon = strchr(text, ':');
    if (equals != nullptr && (colon == nullptr || equals < colon)) {
        return json_pack("{s:s%,s:s}", "name", text, (size_t)(equals - text), "url", equals + 1);
    }
    return json_pack("{s:s}", "url", text);
}

static enum dr_code convert_nodes(struct dr_draft *d, struct dr_err *err)
{
    static const char *const keys[] = {"nodes", "add", "fronts"};
    for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
        json_t *nodes = json_object_get(d->job, keys[k]);
        for (size_t i = 0; i < json_array_size(nodes); i++) {
            json_t *node = node_of(json_string_value(json_array_get(nodes, i)));
            if (json_array_set_new(nodes, i, node) != 0) {
                return dr_fail_text(err);
            }
        }
    }
    return DR_OK;
}

const struct dr_form dr_table_create_form = {
    .command = "table create",
    .summary = "create a sharded table on several nodes",
    .help = "Creates a table NAME_sN for each shard on --rf nodes. A failure rolls everything "
            "back. Needs --columns, --shards, --rf and --node; all nodes are of one kind: sqlite:, "
            "mysql://, postgres:// or manticore:// "
            "(docs/guides/sharding.md)." ABOUT_FRONTS,
    .options = create_options,
    .name_key = "table",
    .is_detached = true,
    .finish = convert_nodes,
};

const struct dr_form dr_table_rebalance_form = {
    .command = "table rebalance",
    .summary = "move shards to add or remove nodes, or to balance them",
    .help = "Copies each shard while it is in use, switches to the new copy within "
            "--write-pause-ms, and "
            "drops the old one after --grace-period. The operation can be paused, stopped and "
            "rolled back "
            "until that grace period is over. A node that does not answer is given up only when "
            "--remove names "
            "it." ABOUT_FRONTS,
    .options = rebalance_options,
    .name_key = "table",
    .is_detached = true,
    .finish = convert_nodes,
};

const struct dr_form dr_table_reshard_form = {
    .command = "table reshard",
    .summary = "change the number of shards or of their copies",
    .help = "Copies all rows to new shards while the table is in use, switches to them within "
            "--write-pause-ms, and drops the old ones after --grace-period. Until then the "
            "operation can be "
            "paused, stopped and rolled back, and the nodes need space for both. Needs --shards, "
            "--rf or both.",
    .options = reshard_options,
    .name_key = "table",
    .is_detached = true,
};

const struct dr_form dr_table_distribute_form = {
    .command = "table distribute",
    .summary = "shard an existing table while it is in use",
    .help = "For a table [SCHEMA.]NAME on PostgreSQL or MariaDB. Copies its rows to shards by the "
            "first column of its primary key, and puts a router in its place, with the same name, "
            "grants and numbering. It first lists what would stop working; settle that or --accept "
            "it. During the --grace-period, a rollback brings the table back with the rows "
            "written "
            "since (docs/guides/sharding.md)." ABOUT_FRONTS,
    .options = distribute_options,
    .name_key = "table",
    .is_detached = true,
    .finish = convert_nodes,
};

const struct dr_form dr_table_undistribute_form = {
    .command = "table undistribute",
    .summary = "gather a sharded table into an ordinary one",
    .help =
        "Copies all rows to one table on PostgreSQL or MariaDB, which then replaces the router. "
        "A table without a router needs --url. The shards are dropped after --grace-period; until "
        "then "
        "the operation can be rolled back (docs/guides/sharding.md).",
    .options = undistribute_options,
    .name_key = "table",
    .is_detached = true,
};

const struct dr_form dr_table_drop_form = {
    .command = "table drop",
    .summary = "drop a sharded table after a grace period",
    .help =
        "Its shards are renamed out of use first, and dropped when the grace period is over; until "
        "then drover rollback OP brings it back.",
    .options = drop_options,
    .name_key = "table",
    .is_detached = true,
};

const struct dr_form dr_table_exec_form = {
    .command = "table exec",
    .summary = "run a statement on all shards and routers",
    .help = "For columns, indexes and grants. If the statement fails anywhere, --undo runs "
            "wherever it had succeeded. Use --on-routers first to drop a column.",
    .options = exec_options,
    .name_key = "table",
};

const struct dr_form dr_table_grace_form = {
    .command = "table grace-period",
    .summary = "end a grace period early, or prolong it",
    .help = "A move or a drop keeps the old tables for a grace period. When that ends, the "
            "operation can no longer be rolled back. To protect data from deletion, use drover "
            "legal-hold add instead.",
    .options = grace_options,
    .name_key = "table",
};

const struct dr_form dr_table_adopt_form = {
    .command = "table adopt",
    .summary = "let a restored or copied data folder take over a table",
    .help = "The nodes record which data folder a table belongs to. After this command they name "
            "this folder, and the other one is refused.",
    .options = small_options,
    .name_key = "table",
};

const struct dr_form dr_table_down_form = {
    .command = "table node-down",
    .summary = "take a dead node out of the maps at once",
    .help = "Also written: table node down NAME. Writes go on with the remaining copies, and "
            "operations end without the node. drover table rebalance then makes new copies. "
            "Writers must check the version of the map (docs/guides/sharding.md).",
    .options = small_options,
    .name_key = "node",
};

const struct dr_form dr_table_up_form = {
    .command = "table node-up",
    .summary = "empty a node that was down and take it in again",
    .help = "Also written: table node up NAME. Drops its outdated copies; drover table rebalance "
            "then gives it shards again. A router is brought up to date, also if it was not down.",
    .options = small_options,
    .name_key = "node",
};

const struct dr_form dr_table_failover_form = {
    .command = "table node-failover",
    .summary = "follow a node to its new primary",
    .help = "Also written: table node failover NAME. Run it after a standby was promoted. Maps and "
            "routers then name the new primary first and forget the hosts that do not answer, so a "
            "former primary that comes back gets no writes. Use --url to add a standby.",
    .options = failover_options,
    .name_key = "node",
};
