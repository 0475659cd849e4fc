/* SPDX-License-Identifier: Apache-2.0 */
/* The commands in the steps of sharded tables: the planner encodes them and the runner decodes
 * them. runner/README.md says what each does. */
#pragma once

#include "shard_admin/shard.h"

/* The node of steps that are about the catalog, or about no node at all. */
#define DR_TABLE_CATALOG_NODE "catalog"

constexpr int DR_TABLE_NAMES_MAX = DR_SHARD_TARGETS_MAX;
/* The shortest fence that a job may ask for. On Manticore it means that no shard is locked. */
constexpr int64_t DR_TABLE_FENCE_MS_MIN = 10;

enum dr_table_verb {
    DR_TC_CATALOG,
    DR_TC_ENSURE,
    DR_TC_DROP,
    DR_TC_CAPTURE,
    DR_TC_UNCAPTURE,
    DR_TC_COPY,
    DR_TC_FOLLOW,
    DR_TC_VERIFY,
    DR_TC_CUTOVER,
    DR_TC_CUTBACK,
    DR_TC_SOFT_DROP,
    DR_TC_UNDROP,
    DR_TC_WAIT_UNTIL,
    DR_TC_RETIRE,
    DR_TC_CLEAN,
    DR_TC_GIVE_UP,
    DR_TC_EXEC,
    DR_TC_UNEXEC,
    DR_TC_FRONT,
    DR_TC_UNFRONT,
    DR_TC_PUBLISH,
    DR_TC_ADOPT,
    DR_TC_SPREAD,
    DR_TC_SPREAD_LOG,
    DR_TC_SPREAD_VERIFY,
    DR_TC_SWITCH,
    DR_TC_SWITCH_BACK,
    DR_TC_PLAIN,
    DR_TC_COUNT
};

struct dr_table_names {
    uint32_t count;
    const char *name[DR_TABLE_NAMES_MAX];
};

struct dr_table_command {
    json_t *root; /* owns the texts of a decoded command */
    enum dr_table_verb verb;
    struct dr_shard_id shard;
    json_t *entry;
    const char *columns, *extra;
    const char *source; /* copy, follow, verify; ensure with `like` */
    struct dr_table_names from, to, drop;
    struct dr_table_names dead; /* of `from`: known to be gone when the step was planned */
    const char *uncapture;      /* NULL: none */
    const char *url;       /* clean: of a node that the catalog may not know any more, or NULL */
    const char *command;   /* clean: a command for the node's own store, or NULL */
    const char *statement; /* exec, unexec */
    uint64_t number, fence_ms, left_max;
    int64_t until;    /* hold-until: the earliest end */
    uint64_t grace_s; /* and its length from when it is reached; 0 in older queues */
    bool is_only_empty;
    const char *like; /* ensure: the shard on `source` whose definition it gets, or NULL */
    json_t *from_layout, *to_layout; /* see record.h; for a switch with "rf" */
};

/* Writes the fields that the verb uses. NULL if a text is not UTF-8. */
json_t *dr_table_command_encode(const struct dr_table_command *c);
/* False for any other text, which is a command for the node's own store. */
bool dr_table_is_command(const char *text);
/* Refuses unknown fields. Release *out with dr_table_command_fini, also after a failure. */
DR_MUST enum dr_code dr_table_command_decode(const char *text, struct dr_table_command *out,
                                             struct dr_err *err);
void dr_table_command_fini(struct dr_table_command *c);
#define dr_auto_table_command dr_table_command_fini

const char *dr_table_verb_name(enum dr_table_verb verb);

bool dr_table_names_has(const struct dr_table_names *names, const char *name);
json_t *dr_table_names_json(const struct dr_table_names *names); /* NULL if a text is not UTF-8 */
