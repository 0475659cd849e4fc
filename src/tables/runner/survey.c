/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys a job about a sharded table: the catalog's record, the job's nodes, whether
 * each answers, and what each has of the table. A dead node costs one try to connect, unless it
 * is to be removed. */
#include <inttypes.h>
#include <string.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/json_build.h"

#include "base/shell.h"
#include "base/text.h"
#include "engine/operation/show.h"
#include "obs/log.h"
#include "sql/db/sqldb.h"
#include "tables/manticore/copies.h"
#include "tables/runner/fleet_private.h"

constexpr size_t UUID_BYTES = 37;
constexpr size_t URL_BYTES = 4096;
constexpr int64_t LEAVING_PATIENCE_MS = 2000;
constexpr int64_t LEAVING_STEP_MS = 250;
constexpr int NAMES_TRIED_MAX = 256; /* of a table that is not there yet, per node */
constexpr size_t RECORDS_BLOCK_BYTES = 16 * 1024;
constexpr size_t SHARD_NAME_BYTES = 128;

struct prober {
    struct dr_arena *arena; /* the survey's */
    const char *spec;
    json_t *request;
    const char *table;
    const char *kind;
    const char *named; /* the node that the job is about, or "" */
    struct dr_identity identity;
    bool is_create, is_failover, is_refused;
    json_t *record; /* NULL: there is none */
    json_t *nodes;
    json_t *silent; /* URL -> why it did not answer for an earlier table */
    const char *engine;
    char uuid[UUID_BYTES];
    char operation[UUID_BYTES];
};

/* Version 4, RFC 9562. */
static void make_uuid(char *out)
{
    uint64_t a = dr_random();
    uint64_t b = dr_random();
    (void)snprintf(out, UUID_BYTES, "%08" PRIx32 "-%04x-4%03x-%04x-%012" PRIx64,
                   (uint32_t)(a >> 32), (unsigned)(a >> 16) & 0xffff, (unsigned)a & 0xfff,
                   ((unsigned)(b >> 48) & 0x3fff) | 0x8000, b & UINT64_C(0xffffffffffff));
}

static void take_uuid(const json_t *from, const char *key, char *out)
{
    const char *text = dr_json_get_string(from, key);
    if (strlen(text) == UUID_BYTES - 1) {
        dr_copy_text(out, UUID_BYTES, text);
    } else {
        make_uuid(out);
    }
}

/* ---- one node ---- */

/* Takes the list. */
static void put_unless_empty(json_t **object, const char *key, json_t *list)
{
    if (json_array_size(list) > 0) {
        dr_json_put(object, key, json_incref(list));
    }
    json_decref(list);
}

static enum dr_code add_shard(struct prober *p, struct dr_store *s, const char *name, json_t *into,
                              struct dr_err *err)
{
    struct dr_shard_facts facts = {};
    const struct dr_shard_id id = {
        .name = name, .table = p->table, .owner = p->uuid, .operation = p->operation};
    DR_TRY(dr_shard_facts(s, &id, &facts, err));
    if (!facts.exists && !facts.is_soft_dropped && !facts.is_owned) {
        return DR_OK;
    }
    json_t *one = json_pack("{s:s, s:b, s:b, s:b, s:I, s:I, s:b, s:b}", "name", name, "exists",
                            facts.exists, "owned", facts.is_owned, "held", facts.is_soft_dropped,
                            "rows", (json_int_t)facts.rows, "bytes", (json_int_t)facts.bytes,
                            "captured", facts.is_captured, "fenced", facts.is_fenced);
    const bool is_reshard = strcmp(p->kind, "table.reshard") == 0;
    json_t *found = nullptr;
    enum dr_code rc = DR_OK;
    if (facts.exists && (is_reshard || strcmp(p->kind, "table.rebalance") == 0)) {
        rc = dr_shard_attachments(s, &id, &found, err);
        put_unless_empty(&one, "attached", found);
    }
    if (rc == DR_OK && facts.exists && is_reshard) {
        rc = dr_shard_fixed_names(s, &id, &found, err);
        put_unless_empty(&one, "fixed_names", found);
    }
    return json_array_append_new(into, one) == 0 ? rc : dr_fail_text(err);
}

static bool is_listed(const json_t *list, const char *name)
{
    return dr_record_find(list, "name", name) != nullptr;
}

/* Reads the node's records of this table and, for a new table, whatever already has its names. */
static enum dr_code list_shards(struct prober *p, struct dr_store *s, json_t *into,
                                struct dr_err *err)
{
    struct dr_shard_record *r = nullptr;
    uint32_t count = 0;
    char name[SHARD_NAME_BYTES];
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(RECORDS_BLOCK_BYTES);
    DR_TRY(dr_shard_records(s, a, &r, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(r[i].table, p->table) == 0 && !is_listed(into, r[i].name)) {
            DR_TRY(add_shard(p, s, r[i].name, into, err));
        }
    }
    json_int_t wanted =
        p->is_create && p->record == nullptr ? dr_json_get_integer(p->request, "shards") : 0;
    for (json_int_t i = 0; i < wanted && i < NAMES_TRIED_MAX; i++) {
        (void)snprintf(name, sizeof name, "%s%d", dr_shard_stem(p->table, "_s").text, (int)i);
        DR_TRY(is_listed(into, name) ? DR_OK : add_shard(p, s, name, into, err));
    }
    return DR_OK;
}

/* A Manticore node describes its own tables and clusters. */
static enum dr_code ask_store(struct prober *p, struct dr_store *s, json_t *node,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_TRY(dr_shard_node_facts(s, p->spec, &facts, err));
    bool is_adopt = strcmp(p->kind, "table.adopt") == 0;
    enum dr_code rc =
        dr_copies_check_owner(is_adopt ? nullptr : &p->identity, facts, p->table, p->uuid, err);
    p->is_refused = rc == DR_REFUSED;
    json_t *shards = json_object_get(facts, "shards");
    DR_TRY(rc);
    if (json_is_array(shards)) {
        DR_TRY(dr_json_set(node, "shards", json_incref(shards), err));
    }
    return dr_json_set(node, p->engine, json_incref(facts), err);
}

static bool fails_over(const struct prober *p, const char *node)
{
    return p->is_failover && strcmp(node, p->named) == 0;
}

/* A former front that stayed live could still change the shards, and nobody would look after it. */
static enum dr_code look_at_former(struct prober *p, struct dr_store *s,
                                   const struct dr_shard_id *id, json_t *node, struct dr_err *err)
{
    const char *url = dr_record_node_url(p->record, p->named);
    struct dr_store *former = nullptr;
    struct dr_err why = {};
    DR_AUTO(free) char *before = nullptr;
    DR_AUTO(free) char *after = nullptr;
    DR_TRY(dr_front_lineage(s, id, &after, err));
    const bool answers = json_object_get(p->silent, url) == nullptr &&
                         dr_shard_open(url, &former, nullptr, &why) == DR_OK &&
                         dr_front_lineage(former, id, &before, &why) == DR_OK;
    dr_store_close(former);
    if (why.code == DR_UNREACHABLE) {
        (void)json_object_set_new(p->silent, url, dr_show_text_json(why.msg));
    }
    p->is_refused = answers && before[0] != '\0' && strcmp(before, after) != 0;
    if (p->is_refused) {
        return dr_fail(
            err, DR_REFUSED,
            "the present router still works, and both would write the shards; to give it "
            "up, first run DROP TABLE %s there, which deletes no rows",
            p->table);
    }
    return answers ? DR_OK : dr_json_set(node, "is_former_silent", json_true(), err);
}

/* A change would build on the old columns and sequences of a stale front. */
static enum dr_code look_at_front(struct prober *p, struct dr_store *s, json_t *node,
                                  struct dr_err *err)
{
    const struct dr_shard_id id = {
        .name = p->table, .table = p->table, .owner = p->uuid, .operation = p->uuid};
    const char *name = dr_json_get_string(node, "name");
    bool is_stale = false;
    DR_TRY(fails_over(p, name) ? look_at_former(p, s, &id, node, err) : DR_OK);
    DR_TRY(dr_front_is_stale(s, &id, &is_stale, err));
    p->is_refused =
        is_stale && !dr_record_lists(p->request, "remove", name) &&
        strstr("table.rebalance table.reshard table.exec table.undistribute", p->kind) != nullptr;
    if (p->is_refused) {
        return dr_fail(err, DR_REFUSED,
                       "it is a stale copy of the router; run drover table node-up %s",
                       dr_shell_quote(name).text);
    }
    return is_stale ? dr_json_set(node, "is_stale", json_true(), err) : DR_OK;
}

static enum dr_code look_at_sql(struct prober *p, struct dr_store *s, json_t *node,
                                struct dr_err *err)
{
    const struct dr_shard_id id = {.table = p->table, .owner = p->uuid};
    bool is_claimed = false;
    bool is_promoted = fails_over(p, dr_json_get_string(node, "name"));
    if (dr_json_get_flag(node, "is_new") || is_promoted) {
        DR_TRY(dr_shard_check_writable(s, err));
    }
    const struct dr_sqldb *db = dr_store_connection(s);
    if (strcmp(p->kind, "table.exec") == 0 && db != nullptr && dr_sqldb_info(db)->is_mysql) {
        p->is_refused = true;
        return dr_fail(err, DR_REFUSED,
                       "table exec needs MariaDB, because MySQL cannot record a change together "
                       "with it; run the statement on each shard");
    }
    enum dr_code rc = DR_OK;
    if (strcmp(p->kind, "table.adopt") != 0) {
        rc = dr_identity_check(&p->identity, s, &id, &is_claimed, err);
        p->is_refused = rc == DR_REFUSED;
    }
    DR_TRY(rc);
    if (dr_json_get_flag(node, "is_front") && !dr_json_get_flag(node, "is_new")) {
        return look_at_front(p, s, node, err);
    }
    /* Counting rows takes time, and writes wait until a dead node is down. */
    if (dr_json_get_flag(node, "is_front") || strcmp(p->kind, "table.node-down") == 0 ||
        (p->is_failover && !is_promoted)) {
        return DR_OK;
    }
    return list_shards(p, s, json_object_get(node, "shards"), err);
}

static enum dr_code look_at(struct prober *p, const char *url, json_t *node, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_AUTO(secret) char *current = nullptr;
    if (json_object_get(p->silent, url) != nullptr) {
        return dr_fail(err, DR_UNREACHABLE, "%s", dr_json_get_string(p->silent, url));
    }
    enum dr_code rc = dr_shard_open(url, &s, &current, err);
    if (rc == DR_UNREACHABLE) { /* without the note it is only tried again */
        (void)json_object_set_new(p->silent, url, dr_show_text_json(err->msg));
    }
    DR_TRY(rc);
    if (fails_over(p, dr_json_get_string(node, "name"))) {
        rc = dr_json_set(node, "url", json_string(current), err);
    } else if (dr_json_get_flag(node, "is_new") && strcmp(current, url) != 0) {
        rc = dr_fail(err, DR_INPUT, "all of its hosts must answer, and the primary must be first");
    }
    if (rc == DR_OK) {
        rc = dr_shard_is_supported(s) ? look_at_sql(p, s, node, err) : ask_store(p, s, node, err);
    }
    dr_store_close(s);
    return rc;
}

/* A mistake in the job's own URL is reported at once. After any other failure the node counts as
 * dead. */
static bool is_mistake(enum dr_code rc)
{
    return rc == DR_INPUT || rc == DR_UNSUPPORTED || rc == DR_NOMEM;
}

/* A node that --remove names is given up if it is dead, with whatever it is still being sent. One
 * failure is too little for that. */
static enum dr_code look_patiently(struct prober *p, const char *url, json_t *node,
                                   struct dr_err *err)
{
    const bool is_leaving = dr_record_lists(p->request, "remove", dr_json_get_string(node, "name"));
    enum dr_code rc = look_at(p, url, node, err);
    const dr_mono_ms end = dr_mono_now() + LEAVING_PATIENCE_MS;
    while (rc != DR_OK && is_leaving && !p->is_refused && dr_mono_now() < end) {
        (void)dr_wait_ms(LEAVING_STEP_MS, nullptr, nullptr);
        (void)json_object_del(p->silent, url);
        (void)json_array_clear(json_object_get(node, "shards"));
        dr_err_clear(err);
        rc = look_at(p, url, node, err);
    }
    return rc;
}

static enum dr_code probe(struct prober *p, const char *name, const char *url, bool is_new,
                          bool is_front, struct dr_err *err)
{
    const char *engine = dr_table_engine_of(url);
    struct dr_err why;
    dr_err_clear(&why);
    if (engine == nullptr || (p->engine != nullptr && strcmp(engine, p->engine) != 0)) {
        return dr_fail(err, DR_REFUSED,
                       "node %s: all nodes of a table are of one engine: sqlite, mysql, postgres "
                       "or manticore%s%s",
                       name, p->engine == nullptr ? "" : "; this one's is ",
                       p->engine == nullptr ? "" : p->engine);
    }
    p->engine = engine;
    if (is_listed(p->nodes, name)) {
        return dr_fail(err, DR_EXISTS, "table %s has a node %s already", p->table, name);
    }
    json_t *node = json_pack("{s:s, s:s, s:b, s:[], s:o*}", "name", name, "url", url, "is_new",
                             is_new, "shards", "is_front", is_front ? json_true() : nullptr);
    DR_TRY(dr_json_add(p->nodes, node, err));
    bool is_left_out = dr_record_is_down(p->record, name) && strcmp(p->named, name) != 0 &&
                       strcmp(p->kind, "table.adopt") != 0;
    enum dr_code rc = is_left_out ? dr_fail(&why, DR_UNREACHABLE, "it was declared down")
                                  : look_patiently(p, url, node, &why);
    if (p->is_refused || (is_new && rc == DR_READONLY)) {
        return dr_fail_from(err, DR_REFUSED, &why, "node %s: %s", name, why.msg);
    }
    if (is_new && is_mistake(rc)) {
        return dr_fail_from(err, rc, &why, "node %s: %s", name, why.msg);
    }
    enum dr_code set_rc = dr_json_set(node, "is_alive", json_boolean(rc == DR_OK), err);
    return set_rc == DR_OK ? dr_json_set(node, "why", dr_show_text_json(why.msg), err) : set_rc;
}

/* ---- all of them ---- */

static enum dr_code probe_job(struct prober *p, const char *key, struct dr_err *err)
{
    DR_JSON_EACH (one, json_object_get(p->request, key)) {
        const char *url =
            json_is_string(one) ? json_string_value(one) : dr_json_get_string(one, "url");
        const char *given = dr_json_get_string(one, "name");
        if (strchr(url, ':') == nullptr) {
            return dr_fail(err, DR_INPUT, "%s: \"%.64s\" is not the URL of a node", key, url);
        }
        const char *name = given[0] != '\0' ? given : dr_table_name_of_url(p->arena, url);
        bool is_front = strcmp(key, "fronts") == 0;
        if (is_front && given[0] == '\0') {
            name = dr_arena_printf(p->arena, "front@%s", name);
        }
        DR_TRY(probe(p, name, url, true, is_front, err));
    }
    return DR_OK;
}

static enum dr_code probe_record(struct prober *p, struct dr_err *err)
{
    DR_JSON_EACH (one, json_object_get(p->record, "nodes")) {
        const char *name = dr_json_get_string(one, "name");
        bool is_given = fails_over(p, name) && json_object_get(p->request, "url") != nullptr;
        DR_TRY(probe(p, name, dr_json_get_string(is_given ? p->request : one, "url"), false,
                     dr_json_get_flag(one, "front"), err));
    }
    return DR_OK;
}

/* The record without secrets. */
static json_t *copy_record(const json_t *record)
{
    char shown[URL_BYTES];
    json_t *copy = record == nullptr ? json_null() : json_deep_copy(record);
    DR_JSON_EACH (one, json_object_get(copy, "nodes")) {
        const char *url = dr_url_redact(dr_json_get_string(one, "url"), shown, sizeof shown);
        if (json_object_set_new(one, "url", json_string(url)) != 0) {
            json_decref(copy);
            return nullptr;
        }
    }
    return copy;
}

static uint64_t rows_of(const struct prober *p, const char *shard)
{
    json_int_t rows = 0;
    DR_JSON_EACH (node, p->nodes) {
        DR_JSON_EACH (one, json_object_get(node, "shards")) {
            json_int_t here = dr_json_get_integer(one, "rows");
            bool is_it = strcmp(dr_json_get_string(one, "name"), shard) == 0;
            rows = is_it && here > rows ? here : rows;
        }
    }
    return (uint64_t)rows;
}

static void fill(const struct prober *p, struct dr_survey *out)
{
    struct dr_arena *a = out->arena;
    const json_t *shards = json_object_get(p->record, "shards");
    size_t count = json_array_size(shards);
    out->database = dr_arena_strdup(a, p->table);
    out->node = dr_arena_array(a, json_array_size(p->nodes) + 1, sizeof *out->node);
    out->collection = dr_arena_array(a, count + 1, sizeof *out->collection);
    DR_JSON_EACH (one, p->nodes) {
        out->node[out->node_count++] = dr_arena_strdup(a, dr_json_get_string(one, "name"));
    }
    DR_JSON_EACH (one, shards) {
        uint64_t rows = rows_of(p, dr_json_get_string(one, "table"));
        const char *name = dr_arena_printf(a, "%s.%s", p->table, dr_json_get_string(one, "table"));
        out->collection[out->collection_count++] = (struct dr_collection){
            .name = name, .rows_total = rows, .rows_matched = rows, .epoch = 1};
    }
}

/* Surveys p->record, or the table that is to be made. */
static enum dr_code survey_table(struct prober *p, json_t **out, struct dr_err *err)
{
    json_decref(p->nodes);
    p->nodes = json_array();
    p->engine = nullptr;
    take_uuid(p->record != nullptr ? p->record : p->request, "uuid", p->uuid);
    DR_TRY(probe_record(p, err));
    const bool is_made =
        p->is_create && p->record != nullptr; /* its nodes may have changed since */
    if (!is_made) {
        DR_TRY(probe_job(p, p->is_create ? "nodes" : "add", err));
    }
    if (!is_made) {
        DR_TRY(probe_job(p, "fronts", err));
    }
    struct dr_table_node home = {};
    DR_TRY(table_plain_new_node(p->arena, p->request, p->record, &home, err));
    if (home.name != nullptr) {
        DR_TRY(probe(p, home.name, home.url, true, home.is_front, err));
    }
    *out =
        json_pack("{s:s, s:s, s:I, s:s, s:o, s:O}", "operation", p->operation, "uuid", p->uuid,
                  "now", (json_int_t)dr_wall_now(), "engine", p->engine == nullptr ? "" : p->engine,
                  "record", copy_record(p->record), "nodes", p->nodes);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(fleet_fronts_survey(p->request, *out, err));
    return table_plain_survey(p->request, out, err);
}

/* {"tables": [the survey of each table that has the node]} */
static enum dr_code survey_node(struct fleet *f, struct prober *p, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    *out = json_pack("{s:s, s:[]}", "operation", p->operation, "tables");
    enum dr_code rc =
        *out == nullptr ? dr_fail_text(err) : f->catalog->list(f->catalog->arg, &all, err);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(all); i++) {
        json_t *one = nullptr;
        p->record = json_array_get(all, i);
        p->table = dr_json_get_string(p->record, "name");
        if (dr_record_node_url(p->record, p->named) != nullptr) {
            rc = survey_table(p, &one, err);
        }
        if (one != nullptr && json_array_append_new(json_object_get(*out, "tables"), one) != 0) {
            rc = dr_fail_text(err);
        }
    }
    p->record = nullptr;
    p->table = p->named;
    return rc;
}

static enum dr_code survey_job(struct fleet *f, struct prober *p, json_t **out, struct dr_err *err)
{
    p->table = dr_table_without_schema(dr_json_get_string(p->request, "table"));
    p->kind = dr_json_get_string(p->request, "kind");
    p->named = dr_json_get_string(p->request, "node");
    p->is_create = strcmp(p->kind, "table.create") == 0 || strcmp(p->kind, "table.distribute") == 0;
    p->is_failover = strcmp(p->kind, "table.node-failover") == 0;
    p->identity = dr_identity_of(f->catalog);
    take_uuid(p->request, "operation", p->operation);
    if (p->named[0] != '\0') {
        return survey_node(f, p, out, err);
    }
    if (p->table[0] == '\0') {
        return dr_fail(err, DR_INPUT, "request.table is missing");
    }
    enum dr_code rc = fleet_read_record(f, p->table, &p->record, err);
    if (rc == DR_OK && (strcmp(p->kind, "table.drop") == 0 || strcmp(p->kind, "table.exec") == 0)) {
        rc = table_guard_legal(f, p->table, dr_json_get_text(p->request, "do"), err);
    }
    return rc == DR_OK || rc == DR_NOT_FOUND ? survey_table(p, out, err) : rc;
}

static enum dr_code read_survey(void *impl, struct prober *p, const char *spec,
                                struct dr_survey *survey, struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = nullptr;
    DR_TRY(dr_json_parse("request", spec, strlen(spec), &p->request, err));
    DR_TRY(survey_job(impl, p, &extra, err));
    DR_AUTO(free) char *text = dr_json_text_in_order(extra);
    survey->extra = text == nullptr ? nullptr : dr_arena_strdup(survey->arena, text);
    if (survey->extra == nullptr) {
        return dr_fail_text(err);
    }
    fill(p, survey);
    return DR_OK;
}

static enum dr_code survey_all(void *impl, const char *spec, struct dr_survey *survey,
                               struct dr_err *err)
{
    struct prober p = {.arena = survey->arena, .spec = spec, .silent = json_object()};
    enum dr_code rc = read_survey(impl, &p, spec, survey, err);
    json_decref(p.request);
    json_decref(p.record);
    json_decref(p.nodes);
    json_decref(p.silent);
    return rc;
}

enum dr_code fleet_survey(void *impl, const char *spec, struct dr_survey **out, struct dr_err *err)
{
    struct dr_survey *survey = dr_calloc(1, sizeof *survey);
    *out = nullptr;
    survey->arena = dr_arena_create(RECORDS_BLOCK_BYTES);
    enum dr_code rc = survey_all(impl, spec, survey, err);
    if (rc != DR_OK) {
        dr_survey_destroy(survey);
        return rc;
    }
    *out = survey;
    return DR_OK;
}
