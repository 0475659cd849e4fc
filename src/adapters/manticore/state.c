/* SPDX-License-Identifier: Apache-2.0 */
/* What a node has now: clusters by SHOW STATUS (there is no other list of them), tables by SHOW
 * CREATE TABLE or DESC, folders and addresses by SHOW SETTINGS. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/manticore/manticore_private.h"
#include "base/array.h"
#include "base/words.h"

constexpr size_t PREFIX_BYTES = 8;
constexpr size_t SQL_BYTES = 512;
constexpr int TEXTS = 8;
constexpr int COUNTERS = 11;
/* the first release with type='shard' */
constexpr int MAJOR_MIN = 26;
constexpr int MINOR_MIN = 1;

struct clusters {
    struct dr_arena *arena;
    struct manticore_cluster *cluster;
    uint32_t count;
    size_t room;
    const char *only; /* name, or NULL: all */
};

static struct manticore_cluster *find_or_add(struct clusters *all, const char *name, size_t bytes)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (strlen(all->cluster[i].name) == bytes &&
            memcmp(all->cluster[i].name, name, bytes) == 0) {
            return &all->cluster[i];
        }
    }
    DR_ARRAY_GROW_IN(all->arena, all->cluster, all->count, all->room);
    char *copy = dr_arena_printf(all->arena, "%.*s", (int)bytes, name);
    struct manticore_cluster *c = &all->cluster[all->count++];
    *c = (struct manticore_cluster){copy, "", "", "", "", "", "", "-", "-", 0, 0, 0};
    return c;
}

static void set_counter(struct clusters *all, struct manticore_cluster *c, size_t which,
                        const char *value)
{
    if (which >= TEXTS) {
        uint64_t *number[COUNTERS - TEXTS] = {&c->size, &c->replicated, &c->committed};
        (void)dr_parse_u64(value, number[which - TEXTS]);
        return;
    }
    const char **to[TEXTS] = {&c->node_state, &c->nodes_set, &c->nodes_view, &c->tables,
                              &c->last_error, &c->status,    &c->sst_stage,  &c->sst_total};
    *to[which] = dr_arena_strdup(all->arena, value);
}

/* "cluster_<name>_node_state": a name may hold underscores itself, so the end is what is known. */
static enum dr_code note_counter(void *arg, const char *const *cell, const char *const *name,
                                 uint32_t count, struct dr_err *err)
{
    static const char *const ends[COUNTERS] = {
        "_node_state", "_nodes_set", "_nodes_view", "_indexes",    "_last_error",    "_status",
        "_sst_stage",  "_sst_total", "_size",       "_replicated", "_last_committed"};
    struct clusters *all = arg;
    if (count < 2 || cell[0] == nullptr || strncmp(cell[0], "cluster_", PREFIX_BYTES) != 0) {
        return DR_OK;
    }
    const char *from = cell[0] + PREFIX_BYTES;
    const char *value = cell[1] == nullptr ? "" : cell[1];
    size_t bytes = strlen(from);
    for (size_t i = 0; i < COUNTERS; i++) {
        const char *end = ends[i];
        size_t end_bytes = strlen(end);
        if (bytes <= end_bytes || strcmp(from + bytes - end_bytes, end) != 0) {
            continue;
        }
        size_t name_bytes = bytes - end_bytes;
        if (all->only != nullptr &&
            (strlen(all->only) != name_bytes || strncmp(all->only, from, name_bytes) != 0)) {
            continue;
        }
        struct manticore_cluster *c = find_or_add(all, from, name_bytes);
        set_counter(all, c, i, value);
        return DR_OK;
    }
    return DR_OK;
}

static int compare_clusters(const void *a, const void *b)
{
    return strcmp(((const struct manticore_cluster *)a)->name,
                  ((const struct manticore_cluster *)b)->name);
}

enum dr_code manticore_clusters_read(struct manticore_store *s, struct dr_arena *a,
                                     struct manticore_cluster **out, uint32_t *count_out,
                                     struct dr_err *err)
{
    struct clusters all = {.arena = a};
    *out = nullptr;
    *count_out = 0;
    DR_TRY(manticore_ask(s, "SHOW STATUS LIKE 'cluster%'", note_counter, &all, err));
    /* Some of Galera's counters have the same endings. Only a name with a state is a cluster. */
    for (uint32_t i = 0; i < all.count; i++) {
        if (all.cluster[i].node_state[0] != '\0') {
            all.cluster[(*count_out)++] = all.cluster[i];
        }
    }
    if (*count_out > 0) {
        qsort(all.cluster, *count_out, sizeof *all.cluster, compare_clusters);
    }
    *out = all.cluster;
    return DR_OK;
}

enum dr_code manticore_cluster_read(struct manticore_store *s, const char *name, struct dr_arena *a,
                                    struct manticore_cluster **out, struct dr_err *err)
{
    struct clusters all = {.arena = a, .only = name};
    *out = nullptr;
    char *sql = dr_arena_printf(a, "SHOW STATUS LIKE 'cluster_%s_%%'", name);
    DR_TRY(manticore_ask(s, sql, note_counter, &all, err));
    if (all.count > 0 && all.cluster[0].node_state[0] != '\0') {
        *out = all.cluster; /* the arena has it */
    }
    return DR_OK;
}

bool manticore_cluster_is_ready(const struct manticore_cluster *c)
{
    return strcmp(c->status, "primary") == 0 && strcmp(c->node_state, "synced") == 0;
}

enum dr_code manticore_cluster_of(struct manticore_store *s, const char *table, struct dr_arena *a,
                                  struct manticore_cluster **out, struct dr_err *err)
{
    struct manticore_cluster *all = nullptr;
    uint32_t count = 0;
    *out = nullptr;
    DR_TRY(manticore_clusters_read(s, a, &all, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        if (manticore_list_has(all[i].tables, table)) {
            *out = &all[i];
        }
    }
    return DR_OK;
}

struct shown {
    struct dr_arena *arena;
    const struct dr_manticore_table *table;
};

static enum dr_code note_shown(void *arg, const char *const *cell, const char *const *name,
                               uint32_t count, struct dr_err *err)
{
    struct shown *shown = arg;
    if (count < 2 || cell[1] == nullptr) {
        return dr_fail(err, DR_INTERNAL, "SHOW CREATE TABLE answers without a statement");
    }
    char *text = dr_arena_strdup(shown->arena, cell[1]);
    struct dr_manticore_table *table = dr_arena_alloc(shown->arena, sizeof *table);
    DR_TRY(dr_manticore_table_parse(text, shown->arena, table, err));
    /* Wrappers are dropped by force, so only what is fully understood counts as one. */
    table->is_wrapper = table->is_wrapper && manticore_is_blank(table->rest);
    shown->table = table;
    return DR_OK;
}

struct described {
    struct dr_str columns;
    bool has_agents;
};

static enum dr_code note_column(void *arg, const char *const *cell, const char *const *name,
                                uint32_t count, struct dr_err *err)
{
    struct described *d = arg;
    if (count < 2 || cell[0] == nullptr || cell[1] == nullptr) {
        return dr_fail(err, DR_INTERNAL, "DESC returned a column without a name or type");
    }
    d->has_agents = strcasecmp(name[0], "Agent") == 0;
    dr_str_addf(&d->columns, "%s %s,", cell[0], cell[1]);
    return DR_OK;
}

/* SHOW CREATE TABLE is a syntax error for tables in "system". */
static enum dr_code describe_shard(struct manticore_store *s, const char *name, struct shown *shown,
                                   struct dr_err *err)
{
    struct described d = {};
    struct dr_manticore_table *table = dr_arena_alloc(shown->arena, sizeof *table);
    const char *sql = dr_arena_printf(shown->arena, "DESC %s", name);
    enum dr_code rc = manticore_ask(s, sql, note_column, &d, err);
    if (rc == DR_OK) {
        *table = (struct dr_manticore_table){
            .name = name,
            .columns = dr_arena_strdup(shown->arena, dr_str_text(&d.columns)),
            .options = "",
            .rest = "",
            .is_wrapper = d.has_agents};
        shown->table = table;
    }
    dr_str_fini(&d.columns);
    return rc;
}

static enum dr_code show_table(struct manticore_store *s, const char *name, struct shown *shown,
                               struct dr_err *err)
{
    const char *sql = dr_arena_printf(shown->arena, "SHOW CREATE TABLE `%s` OPTION force=1", name);
    return manticore_ask(s, sql, note_shown, shown, err);
}

enum dr_code manticore_table_read(struct manticore_store *s, const char *table, struct dr_arena *a,
                                  const struct dr_manticore_table **out, struct dr_err *err)
{
    struct shown shown = {.arena = a};
    *out = nullptr;
    enum dr_code rc = dr_starts_with(table, "system.") ? describe_shard(s, table, &shown, err)
                                                       : show_table(s, table, &shown, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    *out = shown.table;
    return rc;
}

struct settings {
    struct dr_arena *arena;
    const char *data_dir, *binary;
};

/* The first listener that is neither MySQL's nor HTTP's: "[host:]port". */
static void note_listen(struct settings *t, const char *value)
{
    const char *last = strrchr(value, ':');
    const char *port = last == nullptr ? value : last + 1;
    if (t->binary[0] != '\0' || strspn(port, "0123456789") != strlen(port) || *port == '\0') {
        return;
    }
    t->binary = last == nullptr ? dr_arena_printf(t->arena, "0.0.0.0:%s", value)
                                : dr_arena_strdup(t->arena, value);
}

static enum dr_code note_setting(void *arg, const char *const *cell, const char *const *name,
                                 uint32_t count, struct dr_err *err)
{
    struct settings *t = arg;
    if (count < 2 || cell[0] == nullptr || cell[1] == nullptr) {
        return DR_OK;
    }
    if (strcmp(cell[0], "searchd.listen") == 0) {
        note_listen(t, cell[1]);
        return DR_OK;
    }
    if (strcmp(cell[0], "searchd.data_dir") == 0) {
        t->data_dir = dr_arena_strdup(t->arena, cell[1]);
        return DR_OK;
    }
    return DR_OK;
}

enum dr_code manticore_settings(struct manticore_store *s, struct dr_arena *a,
                                const char **data_dir, const char **binary, struct dr_err *err)
{
    struct settings t = {.arena = a, .data_dir = "", .binary = ""};
    enum dr_code rc = manticore_ask(s, "SHOW SETTINGS", note_setting, &t, err);
    *data_dir = t.data_dir;
    /* For a listener on all addresses, peers get the host of the node's URL. */
    if (rc == DR_OK && dr_starts_with(t.binary, "0.0.0.0:")) {
        t.binary = dr_arena_printf(a, "%s:%s", s->host, t.binary + 8);
    }
    *binary = s->binary != nullptr ? s->binary : t.binary;
    return rc;
}

/* "host:9315-9325:replication" */
static enum dr_code note_ports(void *arg, const char *const *cell, const char *const *name,
                               uint32_t count, struct dr_err *err)
{
    uint32_t *ports = arg;
    if (count < 2 || cell[0] == nullptr || strcmp(cell[0], "searchd.listen") != 0) {
        return DR_OK;
    }
    for (const char *at = cell[1]; at != nullptr; at = strchr(at, ':')) {
        char *end = nullptr;
        at += *at == ':';
        unsigned long first = strtoul(at, &end, 10);
        unsigned long last = *end == '-' ? strtoul(end + 1, &end, 10) : 0;
        if (first < last && last <= UINT16_MAX && strcmp(end, ":replication") == 0) {
            *ports += (uint32_t)(last - first + 1);
        }
    }
    return DR_OK;
}

enum dr_code manticore_replication_ports(struct manticore_store *s, uint32_t *out,
                                         struct dr_err *err)
{
    *out = 0;
    return manticore_ask(s, "SHOW SETTINGS", note_ports, out, err);
}

/* A build without a release number (0.0.0) is accepted. */
static enum dr_code note_version(void *arg, const char *const *cell, const char *const *name,
                                 uint32_t count, struct dr_err *err)
{
    const struct manticore_store *s = arg;
    const char *version = count < 2 || cell[1] == nullptr ? "" : cell[1];
    char *end = nullptr;
    unsigned long major = strtoul(version, &end, 10);
    unsigned long minor = *end == '.' ? strtoul(end + 1, nullptr, 10) : 0;
    if (major == 0 || major > MAJOR_MIN || (major == MAJOR_MIN && minor >= MINOR_MIN)) {
        return DR_OK;
    }
    return dr_fail(err, DR_UNSUPPORTED,
                   "Manticore node %s has version %.40s; upgrade it to %d.%d.0 or later", s->shown,
                   version, MAJOR_MIN, MINOR_MIN);
}

enum dr_code manticore_check_version(struct manticore_store *s, struct dr_err *err)
{
    return manticore_ask(s, "SHOW STATUS LIKE 'version'", note_version, s, err);
}

enum dr_code manticore_count_rows(struct manticore_store *s, const char *table, uint64_t *out,
                                  struct dr_err *err)
{
    char sql[SQL_BYTES];
    const char *quote = dr_manticore_quote(table);
    (void)snprintf(sql, sizeof sql, "SELECT count(*) FROM %s%s%s", quote, table, quote);
    return manticore_ask_number(s, sql, out, err);
}

struct listing {
    const char *type;
    json_t *names;
};

static enum dr_code note_table(void *arg, const char *const *cell, const char *const *name,
                               uint32_t count, struct dr_err *err)
{
    const struct listing *l = arg;
    if (count < 2 || cell[0] == nullptr || cell[1] == nullptr ||
        (l->type != nullptr && strcmp(cell[1], l->type) != 0)) {
        return DR_OK;
    }
    return dr_json_add(l->names, json_string(cell[0]), err);
}

enum dr_code manticore_table_names(struct manticore_store *s, bool is_system, const char *type,
                                   json_t *into, struct dr_err *err)
{
    struct listing l = {.type = type, .names = into};
    return manticore_ask(s, is_system ? "SHOW TABLES FROM system" : "SHOW TABLES", note_table, &l,
                         err);
}
