/* SPDX-License-Identifier: Apache-2.0 */
/* What the files about sharded tables share: frozen tables, the set of them that is part of a
 * state, drafts that are checked and frozen. */
#pragma once

#include "base/str.h"
#include "tables/catalog/table.h"

constexpr int DR_TABLE_EXTRA_BYTES_MAX = 16 * 1024;
constexpr int DR_TABLE_OPTIONS_BYTES_MAX = 16 * 1024; /* as text */
constexpr size_t DR_TABLE_URL_BYTES_MAX = 4096;
constexpr int DR_TABLE_HOLDERS_MAX = 64; /* of one shard */
#define DR_TABLE_ROUTING "crc32-jump"    /* the only supported routing */

/* Immutable once frozen, and shared by all states in which it is unchanged. */
struct dr_table {
    _Atomic uint32_t refs;
    struct dr_arena *arena;
    struct dr_table_info info;
    const char *options; /* JSON text of an object, "" when none was given */
    const char
        *creator; /* the operation that created it, which alone may release it when it is ready */
};
void dr_table_unref(struct dr_table *t);
/* The table that `info` is a part of. */
const struct dr_table *dr_table_of(const struct dr_table_info *info);

/* The tables of a state, by name; states that differ elsewhere share it. NULL: none. */
struct dr_table_set {
    _Atomic uint32_t refs;
    uint32_t count;
    struct dr_table *table[];
};
/* A copy of the set in which `put` replaces the table called `name`; NULL removes that table.
 * Borrows `set`, and takes the reference to `put` even on failure. *out is NULL for an empty set.
 */
void dr_table_set_change(const struct dr_table_set *set, const char *name, struct dr_table *put,
                         struct dr_table_set **out);

/* A table being made or changed: its arrays live in the arena of the operation. */
struct dr_table_draft {
    struct dr_arena *arena;
    struct dr_table_info info; /* its arrays are not used: the fields below are */
    struct dr_table_node *node;
    struct dr_table_shard *shard;
    const char *options, *creator;
};
/* A copy of `old` with room for so many more nodes. */
void dr_table_draft_begin(struct dr_table_draft *d, struct dr_arena *arena,
                          const struct dr_table *old, uint32_t extra_nodes);
/* Sorts the nodes by name and renumbers the holders. Removes the nodes marked in `is_gone` (may be
 * NULL), which must hold no shard. */
void dr_table_draft_sort(struct dr_table_draft *d, const bool *is_gone);
/* Validates a draft. DR_INPUT, or DR_REFUSED for nodes of another engine. */
DR_MUST enum dr_code dr_table_draft_check(const struct dr_table_draft *d, struct dr_err *err);
void dr_table_draft_freeze(const struct dr_table_draft *d, struct dr_table **out);

/* [A-Za-z_][A-Za-z0-9_]*, at most DR_TABLE_NAME_BYTES_MAX: it names tables in databases and a file.
 */
DR_MUST enum dr_code dr_table_name_check(const char *name, struct dr_err *err);
bool dr_table_state_parse(const char *name, enum dr_table_state *out);
/* [[0,1],[2]] for the holders, into the arena: bounded, numbers below `nodes`. */
DR_MUST enum dr_code dr_table_read_placement(const json_t *list, uint32_t nodes,
                                             struct dr_arena *arena, struct dr_table_shard **out,
                                             struct dr_err *err);

/* Members of dr_tables_section(); a state is a struct dr_table_set. */
void dr_table_set_ref(void *state);
void dr_table_set_unref(void *state);
void dr_table_set_encode(const void *state, struct dr_str *s);
DR_MUST enum dr_code dr_table_set_decode(const json_t *list, void **out, struct dr_err *err);
DR_MUST enum dr_code dr_table_write_files(const char *dir, bool is_restore, const void *before,
                                          const void *after, uint64_t index, struct dr_err *err);

/* A stored URL with its password, or with *** if the key is missing. Free it with dr_free. */
char *table_open_url(const char *stored);
enum dr_code table_list_sealing_entries(const void *set, json_t *entries, struct dr_err *err);
