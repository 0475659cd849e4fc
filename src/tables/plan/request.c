/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds "table.*": sharded tables and the nodes they
 * live on. They have no single store: each node's URL comes from the job or the catalog. Pure. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <text/tables/plan/schema.yaml.h>

#include "engine/option.h"
#include "engine/request/parse.h"
#include "sql/text/sqltext.h"
#include "tables/catalog/record.h"
#include "tables/plan/plan_private.h"
#include "tables/runner/runner.h"

constexpr int NODE_NAME_BYTES_MAX = 120;
constexpr size_t NODE_URL_BYTES_MAX = 2000;
constexpr size_t COLUMNS_BYTES_MAX = 64 * 1024;
constexpr int EXTRA_BYTES_MAX = 4096;
constexpr int SHARDS_MAX = 3000;
constexpr int RF_MAX = 16;
constexpr int SECONDS_MAX = 365 * 24 * 3600;
constexpr int64_t TIMEOUT_S = 30;
constexpr int64_t REBALANCE_GRACE_S = 3600;
constexpr int64_t DROP_GRACE_S = 24 * 3600;
constexpr int64_t REBALANCE_GIVE_UP_S = 1800;
constexpr int64_t DROP_GIVE_UP_S = 600;
constexpr int64_t FAILOVER_GIVE_UP_S = 1800; /* Spider waits ten minutes for a silent node */
constexpr int64_t FENCE_MS = 2000;
constexpr int64_t FENCE_MS_MAX = 60000;
constexpr size_t PATH_BYTES = 512;

static bool is_table_name(const char *name)
{
    if (!isalpha((unsigned char)name[0]) && name[0] != '_') {
        return false;
    }
    for (const char *at = name; *at != '\0'; at++) {
        if (!isalnum((unsigned char)*at) && *at != '_') {
            return false;
        }
    }
    return strlen(name) <= DR_SHARD_TABLE_BYTES_MAX;
}

static enum dr_code check_node_name(const char *where, const char *name, struct dr_err *err)
{
    if (strcmp(name, "catalog") == 0) {
        return dr_fail(err, DR_INPUT, "%s: \"catalog\" is taken; give the node another name",
                       where);
    }
    if (name[0] == '\0' || strlen(name) > NODE_NAME_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "%s: a node's name must be 1 to %d bytes; give one with NAME=URL", where,
                       NODE_NAME_BYTES_MAX);
    }
    for (const char *at = name; *at != '\0'; at++) {
        if ((unsigned char)*at < 0x21 || *at == '"' || *at == '\'' || *at == ',' || *at == '|') {
            return dr_fail(
                err, DR_INPUT,
                "%s: a node's name must not contain spaces, quotes, commas or bars; give one "
                "with NAME=URL",
                where);
        }
    }
    return DR_OK;
}

/* One of "nodes" or "add": {"url", "name"} or a URL alone. */
static enum dr_code read_node(struct dr_request *r, const char *where, const json_t *j,
                              struct dr_table_job_node *out, struct dr_err *err)
{
    const char *url = json_is_string(j) ? json_string_value(j) : dr_json_get_text(j, "url");
    const char *name = dr_json_get_text(j, "name");
    if (url == nullptr || strlen(url) > NODE_URL_BYTES_MAX || dr_table_engine_of(url) == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "%s: expected {\"url\": a sqlite:, mysql://, postgres:// or manticore:// "
                       "URL, \"name\": optional}",
                       where);
    }
    DR_JSON_MEMBERS (key, value, j) {
        if (strcmp(key, "url") != 0 && strcmp(key, "name") != 0) {
            return dr_fail(err, DR_INPUT, "%s.%.40s: unknown key; known are: url name", where, key);
        }
    }
    out->url = dr_arena_strdup(r->arena, url);
    out->name =
        name != nullptr ? dr_arena_strdup(r->arena, name) : dr_table_name_of_url(r->arena, url);
    return check_node_name(where, out->name, err);
}

static enum dr_code check_nodes(const char *path, const struct dr_table_job *t, struct dr_err *err)
{
    for (uint32_t i = 0; i < t->node_count; i++) {
        if (strcmp(dr_table_engine_of(t->node[i].url), dr_table_engine_of(t->node[0].url)) != 0) {
            return dr_fail(err, DR_REFUSED,
                           "%s: %s is %s and %s is %s; all nodes of a table must use one engine",
                           path, t->node[0].name, dr_table_engine_of(t->node[0].url),
                           t->node[i].name, dr_table_engine_of(t->node[i].url));
        }
        for (uint32_t k = 0; k < i; k++) {
            if (strcmp(t->node[i].name, t->node[k].name) == 0) {
                return dr_fail(err, DR_INPUT, "%s: the node %s is named twice", path,
                               t->node[i].name);
            }
        }
    }
    return DR_OK;
}

static enum dr_code read_nodes(struct dr_jr *jr, struct dr_request *r, const char *key,
                               bool is_required, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    const json_t *array = nullptr;
    char where[PATH_BYTES];
    if (!dr_jr_array(jr, key, is_required, DR_TABLE_NODES_PER_JOB_MAX, &array)) {
        return jr->rc;
    }
    size_t count = json_array_size(array);
    t->node = dr_arena_array(r->arena, count + 1, sizeof *t->node);
    (void)snprintf(where, sizeof where, "%.460s.%s", jr->path, key);
    if (count == 0 && is_required) {
        return dr_fail(err, DR_INPUT, "%s: expected at least one node", where);
    }
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(where, sizeof where, "%.460s.%s[%zu]", jr->path, key, i);
        DR_TRY(read_node(r, where, json_array_get(array, i), &t->node[i], err));
        t->node_count++;
    }
    (void)snprintf(where, sizeof where, "%.460s.%s", jr->path, key);
    return check_nodes(where, t, err);
}

static enum dr_code read_fronts(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    const json_t *array = nullptr;
    struct dr_table_job_node front;
    char where[PATH_BYTES];
    (void)dr_jr_array(jr, "fronts", false, DR_TABLE_NAMES_MAX, &array);
    for (; jr->rc == DR_OK && t->front_count < json_array_size(array); t->front_count++) {
        (void)snprintf(where, sizeof where, "%.460s.fronts[%u]", jr->path, t->front_count);
        jr->rc = read_node(r, where, json_array_get(array, t->front_count), &front, err);
    }
    return jr->rc;
}

/* Reads node names. A URL stands for the default name that it was given when it was added. */
static enum dr_code read_remove(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    const json_t *array = nullptr;
    if (!dr_jr_array(jr, "remove", false, DR_TABLE_NODES_PER_JOB_MAX, &array)) {
        return jr->rc;
    }
    t->remove = dr_arena_array(r->arena, json_array_size(array) + 1, sizeof *t->remove);
    for (size_t i = 0; i < json_array_size(array); i++) {
        const char *text = json_string_value(json_array_get(array, i));
        if (text == nullptr || text[0] == '\0') {
            return dr_fail(err, DR_INPUT, "%s.remove[%zu]: expected a node's name or URL", jr->path,
                           i);
        }
        t->remove[i] = dr_table_engine_of(text) != nullptr ? dr_table_name_of_url(r->arena, text)
                                                           : dr_arena_strdup(r->arena, text);
        t->remove_count++;
    }
    return DR_OK;
}

static bool is_for_manticore(struct dr_jr *jr)
{
    const json_t *nodes = nullptr;
    (void)dr_jr_array(jr, "nodes", false, DR_TABLE_NODES_PER_JOB_MAX, &nodes);
    const json_t *first = json_array_get(nodes, 0);
    const char *engine = dr_table_engine_of(
        json_is_string(first) ? json_string_value(first) : dr_json_get_string(first, "url"));
    return engine != nullptr && strcmp(engine, "manticore") == 0;
}

/* Manticore quotes names only with backticks. What they enclose is checked as if it were bare. */
static enum dr_code check_text(struct dr_jr *jr, struct dr_arena *a, const char *where,
                               const char *text)
{
    if (strchr(text, '`') == nullptr || !is_for_manticore(jr)) {
        return dr_sql_check_expression(where, text, jr->err);
    }
    char *bare = dr_arena_strdup(a, text);
    for (char *at = strchr(bare, '`'); at != nullptr; at = strchr(at, '`')) {
        *at = ' ';
    }
    return dr_sql_check_expression(where, bare, jr->err);
}

static void read_text(struct dr_jr *jr, struct dr_request *r, const char *key, size_t bytes_max,
                      bool is_required, const char **out)
{
    char where[PATH_BYTES];
    const char *text = nullptr;
    *out = "";
    if (!dr_jr_string(jr, key, is_required, &text)) {
        return;
    }
    (void)snprintf(where, sizeof where, "%.460s.%s", jr->path, key);
    if (strlen(text) > bytes_max || (is_required && text[strspn(text, " \t\r\n")] == '\0')) {
        jr->rc = dr_fail(jr->err, DR_INPUT, "%s: expected 1 to %zu bytes", where, bytes_max);
        return;
    }
    if (text[strspn(text, " \t\r\n")] != '\0') {
        jr->rc = check_text(jr, r->arena, where, text);
    }
    *out = jr->rc == DR_OK ? dr_arena_strdup(r->arena, text) : "";
}

static void read_number(struct dr_jr *jr, const char *key, uint64_t max, uint32_t *out)
{
    uint64_t n = 0;
    (void)dr_jr_u64(jr, key, true, 1, max, &n);
    *out = (uint32_t)n;
}

static void read_span(struct dr_jr *jr, const char *key, uint64_t unit_ms, uint64_t min,
                      uint64_t max, uint64_t absent, uint32_t *out)
{
    uint64_t n = absent;
    (void)dr_jr_span(jr, key, false, unit_ms, min, max, &n);
    *out = (uint32_t)n;
}

/* Reads the keys that dr_request_resolve has added to a stored job. */
static void skip_resolved(struct dr_jr *jr)
{
    const json_t *ignored = nullptr;
    (void)dr_jr_any(jr, "operation", false, &ignored);
    (void)dr_jr_any(jr, "uuid", false, &ignored);
}

static enum dr_code parse_table(struct dr_jr *jr, struct dr_request *r, enum dr_table_what what,
                                struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    t->what = what;
    const bool is_plain = what == DR_TABLE_DISTRIBUTE || what == DR_TABLE_UNDISTRIBUTE;
    dr_request_read_name(jr, "table", r->arena, &t->table);
    if (jr->rc == DR_OK && is_plain) {
        t->table = dr_table_without_schema(t->table);
    }
    if (jr->rc == DR_OK && !is_table_name(t->table)) {
        return dr_fail(
            err, DR_INPUT,
            "%s.table: expected letters, digits and _ (no digit first), at most %d characters",
            jr->path, DR_SHARD_TABLE_BYTES_MAX);
    }
    if (jr->rc == DR_OK && r->irreversible) {
        return dr_fail(err, DR_INPUT,
                       "%s.irreversible: table jobs cannot be irreversible; use ‹hold_s›: 0",
                       jr->path);
    }
    r->database = t->table;
    r->collections = (struct dr_names){1, &t->table};
    r->has_grace_period = what == DR_TABLE_REBALANCE || what == DR_TABLE_RESHARD ||
                          what == DR_TABLE_DROP || what == DR_TABLE_EXEC || is_plain;
    r->archive_days = 0; /* what is replaced is held, nothing is archived */
    skip_resolved(jr);
    return jr->rc;
}

static enum dr_code parse_create(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    jr->rc = parse_table(jr, r, DR_TABLE_CREATE, err);
    read_text(jr, r, "columns", COLUMNS_BYTES_MAX, true, &t->columns);
    read_text(jr, r, "extra", EXTRA_BYTES_MAX, false, &t->extra);
    read_number(jr, "shards", SHARDS_MAX, &t->shards);
    read_number(jr, "rf", RF_MAX, &t->rf);
    read_span(jr, "timeout_s", DR_SECOND_MS, 1, SECONDS_MAX, TIMEOUT_S, &t->give_up_s);
    (void)dr_jr_bool(jr, "if_not_exists", false, &t->if_exists);
    DR_TRY(read_fronts(jr, r, err) == DR_OK ? read_nodes(jr, r, "nodes", true, err) : jr->rc);
    return jr->rc;
}

/* The times of a job that copies rows and switches to them. */
static void read_switch_times(struct dr_jr *jr, struct dr_request *r)
{
    struct dr_table_job *t = r->details;
    read_span(jr, "hold_s", DR_SECOND_MS, 0, SECONDS_MAX, REBALANCE_GRACE_S, &t->grace_s);
    r->grace_s = t->grace_s;
    read_span(jr, "fence_ms", 1, DR_TABLE_FENCE_MS_MIN, FENCE_MS_MAX, FENCE_MS, &t->fence_ms);
    read_span(jr, "give_up_s", DR_SECOND_MS, 0, SECONDS_MAX, REBALANCE_GIVE_UP_S, &t->give_up_s);
}

static enum dr_code parse_reshard(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    uint64_t shards = 0;
    uint64_t rf = 0;
    jr->rc = parse_table(jr, r, DR_TABLE_RESHARD, err);
    read_switch_times(jr, r);
    (void)dr_jr_u64(jr, "shards", false, 1, SHARDS_MAX, &shards);
    (void)dr_jr_u64(jr, "rf", false, 1, RF_MAX, &rf);
    t->shards = (uint32_t)shards;
    t->rf = (uint32_t)rf;
    if (jr->rc == DR_OK && shards == 0 && rf == 0) {
        return dr_fail(err, DR_INPUT, "%s.shards: give the number of shards, of copies, or both",
                       jr->path);
    }
    return jr->rc;
}

/* The keys that distribute and undistribute share. */
static enum dr_code parse_plain(struct dr_jr *jr, struct dr_request *r, enum dr_table_what what,
                                struct dr_err *err)
{
    const char *url = nullptr;
    jr->rc = parse_table(jr, r, what, err);
    read_switch_times(jr, r);
    if (dr_jr_string(jr, "url", what == DR_TABLE_DISTRIBUTE, &url)) {
        const char *engine = strlen(url) > NODE_URL_BYTES_MAX ? nullptr : dr_table_engine_of(url);
        if (engine == nullptr ||
            (strcmp(engine, "mysql") != 0 && strcmp(engine, "postgres") != 0)) {
            return dr_fail(err, DR_INPUT, "%s.url: expected a mysql:// or postgres:// URL",
                           jr->path);
        }
    }
    return jr->rc;
}

static enum dr_code parse_distribute(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    jr->rc = parse_plain(jr, r, DR_TABLE_DISTRIBUTE, err);
    read_number(jr, "shards", SHARDS_MAX, &t->shards);
    return read_nodes(jr, r, "nodes", true, err);
}

static enum dr_code parse_undistribute(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    return parse_plain(jr, r, DR_TABLE_UNDISTRIBUTE, err);
}

static enum dr_code parse_rebalance(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    jr->rc = parse_table(jr, r, DR_TABLE_REBALANCE, err);
    read_switch_times(jr, r);
    DR_TRY(read_fronts(jr, r, err) == DR_OK ? read_nodes(jr, r, "add", false, err) : jr->rc);
    return read_remove(jr, r, err);
}

static enum dr_code parse_drop(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    jr->rc = parse_table(jr, r, DR_TABLE_DROP, err);
    read_span(jr, "hold_s", DR_SECOND_MS, 0, SECONDS_MAX, DROP_GRACE_S, &t->grace_s);
    r->grace_s = t->grace_s;
    read_span(jr, "give_up_s", DR_SECOND_MS, 0, SECONDS_MAX, DROP_GIVE_UP_S, &t->give_up_s);
    (void)dr_jr_bool(jr, "if_exists", false, &t->if_exists);
    return jr->rc;
}

static void read_statement(struct dr_jr *jr, struct dr_request *r, const char *key,
                           const char **out)
{
    const char *text = nullptr;
    if (!dr_jr_string(jr, key, true, &text)) {
        return;
    }
    if (strlen(text) > EXTRA_BYTES_MAX || strstr(text, "{shard}") == nullptr) {
        jr->rc = dr_fail(
            jr->err, DR_INPUT,
            "%s.%s: expected one statement of at most %d bytes, with {shard} for the table's name",
            jr->path, key, EXTRA_BYTES_MAX);
        return;
    }
    *out = dr_arena_strdup(r->arena, text);
}

static enum dr_code parse_exec(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    const char *order = "last";
    jr->rc = parse_table(jr, r, DR_TABLE_EXEC, err);
    read_statement(jr, r, "do", &t->statement);
    read_statement(jr, r, "undo", &t->undo);
    read_span(jr, "hold_s", DR_SECOND_MS, 0, SECONDS_MAX, 0, &t->grace_s);
    r->grace_s = t->grace_s;
    read_span(jr, "fence_ms", 1, DR_TABLE_FENCE_MS_MIN, FENCE_MS_MAX, FENCE_MS, &t->fence_ms);
    read_span(jr, "give_up_s", DR_SECOND_MS, 0, SECONDS_MAX, DROP_GIVE_UP_S, &t->give_up_s);
    t->has_front_order = dr_jr_string(jr, "on_fronts", false, &order);
    t->is_fronts_first = strcmp(order, "first") == 0;
    t->skips_fronts = strcmp(order, "never") == 0;
    if (!t->is_fronts_first && !t->skips_fronts && strcmp(order, "last") != 0) {
        return dr_fail(err, DR_INPUT, "%s.on_fronts: expected last, first or never", jr->path);
    }
    return jr->rc;
}

static enum dr_code parse_grace_period(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    uint64_t seconds = 0;
    jr->rc = parse_table(jr, r, DR_TABLE_GRACE_PERIOD, err);
    (void)dr_jr_span(jr, "hold_s", true, DR_SECOND_MS, 0, SECONDS_MAX, &seconds);
    t->grace_s = (uint32_t)seconds;
    t->give_up_s = TIMEOUT_S;
    return jr->rc;
}

static enum dr_code parse_adopt(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    ((struct dr_table_job *)r->details)->give_up_s = TIMEOUT_S;
    return parse_table(jr, r, DR_TABLE_ADOPT, err);
}

static enum dr_code parse_node(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_table_job *t = r->details;
    const char *name = nullptr;
    t->what = strcmp(r->kind->name, "table.node-down") == 0 ? DR_TABLE_NODE_DOWN : DR_TABLE_NODE_UP;
    t->give_up_s = TIMEOUT_S;
    r->archive_days = 0;
    skip_resolved(jr);
    if (!dr_jr_string(jr, "node", true, &name)) {
        return jr->rc;
    }
    if (name[0] == '\0' || strlen(name) > NODE_NAME_BYTES_MAX ||
        dr_table_engine_of(name) != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "%s.node: expected a node's name, as drover table status shows it",
                       jr->path);
    }
    r->database = t->named = dr_arena_strdup(r->arena, name);
    return DR_OK;
}

static enum dr_code parse_failover(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const char *url = nullptr;
    struct dr_table_job *t = r->details;
    jr->rc = parse_node(jr, r, err);
    t->what = DR_TABLE_NODE_FAILOVER;
    t->give_up_s = FAILOVER_GIVE_UP_S;
    if (dr_jr_string(jr, "url", false, &url) &&
        (strlen(url) > NODE_URL_BYTES_MAX || dr_table_engine_of(url) == nullptr)) {
        return dr_fail(err, DR_INPUT, "%s.url: expected a mysql:// or postgres:// URL", jr->path);
    }
    return jr->rc;
}

static enum dr_code guard_table(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_table_job *t = r->details;
    for (uint32_t i = 0; i < t->remove_count; i++) {
        for (uint32_t k = 0; k < t->node_count; k++) {
            if (strcmp(t->remove[i], t->node[k].name) == 0) {
                return dr_fail(err, DR_INPUT, "the node %s is both added and removed",
                               t->remove[i]);
            }
        }
    }
    if (t->what == DR_TABLE_CREATE && t->rf > t->node_count) {
        return dr_fail(err, DR_REFUSED,
                       "%s: rf %u needs as many nodes, there are %u; add nodes or choose a lower "
                       "rf",
                       t->table, (unsigned)t->rf, (unsigned)t->node_count);
    }
    return DR_OK;
}

/* The survey makes the ids, because planning must be deterministic. */
static enum dr_code resolve_table(struct dr_request *r, const struct dr_survey *s,
                                  struct dr_err *err)
{
    static const char *const taken[] = {"operation", "uuid"};
    DR_AUTO(json) json_t *extra = nullptr;
    const char *text = s->extra == nullptr ? "{}" : s->extra;
    DR_TRY(dr_json_parse("survey", text, strlen(text), &extra, err));
    for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++) {
        json_t *value = json_object_get(extra, taken[i]);
        if (value != nullptr) {
            DR_TRY(dr_json_set(r->json, taken[i], json_incref(value), err));
        }
    }
    return DR_OK;
}

/* Their command lines, in options.c. */
extern const struct dr_form dr_table_create_form, dr_table_rebalance_form, dr_table_drop_form,
    dr_table_exec_form, dr_table_grace_form, dr_table_adopt_form, dr_table_down_form,
    dr_table_up_form, dr_table_failover_form, dr_table_reshard_form, dr_table_distribute_form,
    dr_table_undistribute_form;

/* A confirmation shows the plan's own lines instead. */
static const struct dr_option keys[] = {
    {.key = "table", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "node", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "url", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "columns", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "extra", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "shards", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "rf", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "nodes", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "add", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "remove", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "fronts", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "do", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "undo", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {.key = "accept",
     .shown = 1,
     .traits = DR_KEY_IN_TARGET | DR_KEY_PLAIN,
     .safe_edit = DR_EDIT_FEWER_ITEMS},
    {},
};

#define TABLE_KIND                                                                                 \
    .say = {"copy", "copies", "copied", "rows"}, .runner = &dr_table_runner,                       \
    .fixed_store = DR_TABLE_URL, .has_own_database = true, .needs_spec = true,                     \
    .details_bytes = sizeof(struct dr_table_job), .guard = guard_table, .resolve = resolve_table,  \
    .plan = table_plan, .keys = keys, .schema = schema_yaml

static const struct dr_kind create = {
    .name = "table.create",
    .summary = "Create a table that is sharded over several nodes",
    .form = &dr_table_create_form,
    .parse = parse_create,
    TABLE_KIND,
};

static const struct dr_kind rebalance = {
    .name = "table.rebalance",
    .summary = "Move shards while the table is in use, to add or remove nodes",
    .form = &dr_table_rebalance_form,
    .parse = parse_rebalance,
    TABLE_KIND,
};

static const struct dr_kind reshard = {
    .name = "table.reshard",
    .summary = "Change the number of shards or copies while the table is in use",
    .form = &dr_table_reshard_form,
    .parse = parse_reshard,
    TABLE_KIND,
};

static const struct dr_kind distribute = {
    .name = "table.distribute",
    .summary = "Shard an existing table while it is in use",
    .form = &dr_table_distribute_form,
    .parse = parse_distribute,
    .find_live = table_find_live, /* for all these kinds */
    TABLE_KIND,
};

static const struct dr_kind undistribute = {
    .name = "table.undistribute",
    .summary = "Gather a sharded table into one ordinary table while it is in use",
    .form = &dr_table_undistribute_form,
    .parse = parse_undistribute,
    TABLE_KIND,
};

static const struct dr_kind drop = {
    .name = "table.drop",
    .summary = "Take a sharded table out of use, then drop it",
    .form = &dr_table_drop_form,
    .parse = parse_drop,
    TABLE_KIND,
};

static const struct dr_kind exec = {
    .name = "table.exec",
    .summary = "Run a statement on all shards and routers of a table",
    .form = &dr_table_exec_form,
    .parse = parse_exec,
    TABLE_KIND,
};

static const struct dr_kind hold = {
    .name = "table.hold",
    .summary = "End the grace period of a table early, or prolong it",
    .form = &dr_table_grace_form,
    .parse = parse_grace_period,
    TABLE_KIND,
};

static const struct dr_kind adopt = {
    .name = "table.adopt",
    .summary = "Let a restored data folder take over a table",
    .form = &dr_table_adopt_form,
    .parse = parse_adopt,
    TABLE_KIND,
};

static const struct dr_kind down = {
    .name = "table.node-down",
    .summary = "Take a dead node out of the maps of all tables",
    .form = &dr_table_down_form,
    .parse = parse_node,
    TABLE_KIND,
};

static const struct dr_kind up = {
    .name = "table.node-up",
    .summary = "Empty a node that was down and take it in again",
    .form = &dr_table_up_form,
    .parse = parse_node,
    TABLE_KIND,
};

static const struct dr_kind failover = {
    .name = "table.node-failover",
    .summary = "Follow a node to the standby that has become its primary",
    .form = &dr_table_failover_form,
    .parse = parse_failover,
    TABLE_KIND,
};

const struct dr_kind *const dr_tables_kinds[] = {
    &create, &rebalance, &reshard, &distribute, &undistribute, &drop,  &exec,
    &hold,   &adopt,     &down,    &up,         &failover,     nullptr};
