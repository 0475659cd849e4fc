/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a purge's tier before any row goes, and tells the plan what its files will be. Runs on the
 * planner's thread, and changes no record but for names and ages (inherit.c). */
#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "archive/tier/names.h"
#include "base/json_build.h"
#include "base/words.h"
#include "data/age.h"
#include "data/consent.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/mask_key.h"
#include "engine/plan/builder.h"
#include "engine/request/reloaded.h"
#include "engine/tier/plan_private.h"
#include "obs/log.h"
#include "sql/db/sqldb.h"

static void dr_auto_planner(struct planner *g)
{
    json_decref(g->keys);
    json_decref(g->layouts);
    json_decref(g->followed);
    json_decref(g->aged);
    dr_set_fini(&g->matched);
}

/* ---- the place ---- */

static enum dr_code check_allowed(const struct dr_job_rules *rules, const char *place,
                                  struct dr_err *err)
{
    DR_JSON_EACH (entry, dr_job_rules_now(rules)->tiers) {
        char allowed[DR_TIER_PLACE_BYTES];
        if (dr_tier_parse_place(json_string_value(entry), allowed, nullptr) == DR_OK &&
            dr_tier_is_within(place, allowed)) {
            return DR_OK;
        }
    }
    return dr_fail(err, DR_REFUSED,
                   "a daemon writes a cold tier only to the places under \"tiers\" in its "
                   "configuration; add %s there, and reload the daemon with SIGHUP",
                   place);
}

/* A daemon that owns the data folder will run this plan. It may have another configuration than
 * this process, so that is only a warning. */
static void warn_of_daemon(const struct planner *g, const struct dr_job_rules *rules)
{
    struct dr_owner owner = {};
    struct dr_err why = {};
    if (g->queue != nullptr && !dr_queue_is_shared(g->queue)) {
        dr_queue_owner(g->queue, &owner);
    }
    if (owner.is_daemon && check_allowed(rules, g->settings->place, &why) != DR_OK) {
        dr_warn(g->plan->warnings, DR_WARN_WILL_WAIT, "drover serve will run this job, but %s",
                why.msg);
    }
}

enum dr_code dr_tier_guard_daemon(const struct dr_context *context, int64_t op_id,
                                  struct dr_err *err)
{
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    if (context == nullptr || !context->is_daemon) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_op(context->queue, op_id, &tier, err));
    return check_allowed(context->rules, tier.place, err);
}

static enum dr_code check_place(const struct planner *g, struct dr_err *err)
{
    DR_AUTO(tier_place) struct dr_tier_place *place = nullptr;
    DR_TRY(dr_tier_place_open(g->settings->place, &place, err));
    DR_TRY(dr_tier_place_probe(place, err));
    DR_TRY(tier_check_owner(g->queue, place, &(bool){false}, err));
    return g->queue == nullptr ? DR_OK : tier_check_presence(g->queue, place, err);
}

static enum dr_code check_encryption(const struct planner *g, struct dr_err *err)
{
    bool is_encrypted = false;
    DR_TRY(dr_encryption_decide(g->queue, g->plan, &is_encrypted, err));
    if (is_encrypted && !g->plan->request->allow_unencrypted_tier) {
        return DR_REFUSE_WITHOUT(DR_CONSENT_UNENCRYPTED_TIER, err,
                                 "the archives are encrypted, but the files in %s would not be; "
                                 "set ‹allow_unencrypted_tier›: true if that is intended",
                                 g->settings->place);
    }
    if (is_encrypted) {
        dr_plan_add_scope(g->plan, "tier files", "not encrypted with the archive's keys");
    }
    return DR_OK;
}

/* ---- the time column ---- */

static bool looks_like_time(const struct dr_sql_column *c)
{
    static const char *const names[] = {"*_at",       "*_on",  "*_ts",  "*time",
                                        "*timestamp", "*date", "*edat", "created",
                                        "updated",    "at",    "ts",    "day"};
    const char *type = dr_or_empty(c->type);
    if (c->logical == DR_LOGICAL_DATE || c->logical == DR_LOGICAL_TIMESTAMP ||
        c->logical == DR_LOGICAL_TIMESTAMPTZ || dr_glob_match("date*", type) ||
        dr_glob_match("timestamp*", type)) {
        return true;
    }
    bool has_name = false;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        has_name |= dr_glob_match(names[i], c->name);
    }
    return has_name && c->logical != DR_LOGICAL_TIME && c->logical != DR_LOGICAL_BOOLEAN;
}

static bool is_word_character(char c)
{
    return isalnum((unsigned char)c) || c == '_';
}

static bool mentions(const char *expression, const char *name)
{
    for (const char *at = expression; (at = strcasestr(at, name)) != nullptr && *at != '\0'; at++) {
        if ((at == expression || !is_word_character(at[-1])) &&
            !is_word_character(at[strlen(name)])) {
            return true;
        }
    }
    return false;
}

/* The best of the time columns: one that the condition names, or else that of the row's creation.
 * NULL if several are equally good. */
static const char *guess_time(const struct dr_sql_shape *shape, const char *where)
{
    const char *best = nullptr;
    int best_score = 0;
    for (const struct dr_sql_column *c = shape->column; c < shape->column + shape->column_count;
         c++) {
        const int score = 1 + 2 * mentions(where, c->name) + dr_glob_match("*creat*", c->name);
        if (looks_like_time(c) && score >= best_score) {
            best = score > best_score ? c->name : nullptr;
            best_score = score;
        }
    }
    return best;
}

static const char *time_of_job(const struct dr_request *r)
{
    if (r->tier->column != nullptr || r->age == nullptr) {
        return r->tier->column;
    }
    return r->age->column != nullptr ? r->age->column : r->age->newest.by;
}

static enum dr_code choose_time(struct planner *g, const struct dr_sql_shape *shape,
                                const json_t *layout, struct dr_err *err)
{
    const struct dr_request *r = g->plan->request;
    const int recorded = dr_tier_find_column(shape, dr_json_get_text(layout, "time"));
    const int named = dr_tier_find_column(shape, time_of_job(r));
    const bool has_one_root = json_object_get(r->json, "table") != nullptr;
    if (g->settings->column != nullptr && named < 0 && has_one_root) {
        return dr_fail(err, DR_INPUT, "--tier-column: %s has no column %s", shape->table,
                       g->settings->column);
    }
    if (g->settings->column != nullptr && recorded >= 0 && named != recorded) {
        return dr_fail(err, DR_REFUSED,
                       "the files of %s in %s are laid out by %s; leave out --tier-column, or "
                       "choose another place",
                       shape->table, g->settings->place, shape->column[recorded].name);
    }
    const int chosen = recorded >= 0 ? recorded : named;
    const char *name = chosen >= 0 ? shape->column[chosen].name : g->settings->column;
    if (name == nullptr && has_one_root) {
        name = guess_time(shape, dr_json_get_string(r->json, "where"));
    }
    if (name == nullptr && dr_tier_layout_unit(layout) != DR_TIER_BY_NONE) {
        return dr_fail(err, DR_INPUT,
                       "the cold tier needs the time of each row of %s; name its column with "
                       "--tier-column, or use --tier-by none",
                       shape->table);
    }
    g->time = name == nullptr ? nullptr : dr_plan_text(g->plan, "%s", name);
    return DR_OK;
}

/* ---- columns ---- */

static void match_names(struct planner *g, const struct dr_sql_shape *shape)
{
    const struct dr_tier_settings *s = g->settings;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        DR_JSON_EACH (name, s->omitted) {
            if (dr_tier_names_column(json_string_value(name), shape->table,
                                     shape->column[i].name)) {
                (void)dr_set_add_text(&g->matched, json_string_value(name));
            }
        }
        for (uint32_t k = 0; k < s->masks.count; k++) {
            const struct dr_mask *m = &s->masks.mask[k];
            if (dr_tier_names_column(m->name, shape->table, shape->column[i].name)) {
                (void)dr_set_add_text(&g->matched, m->name);
            }
        }
    }
}

/* A mistyped name would leave the column readable. */
static enum dr_code check_names(const struct planner *g, struct dr_err *err)
{
    const struct dr_tier_settings *s = g->settings;
    DR_JSON_EACH (name, s->omitted) {
        if (!dr_set_has_text(&g->matched, json_string_value(name))) {
            return dr_fail(err, DR_INPUT, "--tier-omit: no table of this purge has the column %s",
                           json_string_value(name));
        }
    }
    for (uint32_t k = 0; k < s->masks.count; k++) {
        const struct dr_mask *m = &s->masks.mask[k];
        if (!dr_set_has_text(&g->matched, m->name)) {
            return dr_fail(err, DR_INPUT, "--tier-mask: no table of this purge has the column %s",
                           m->name);
        }
    }
    return DR_OK;
}

static void tell_new_columns(const struct planner *g, const char *folder, const json_t *layout,
                             size_t known)
{
    const json_t *columns = json_object_get(layout, "columns");
    for (size_t i = known; known > 0 && i < json_array_size(columns); i++) {
        const json_t *c = json_array_get(columns, i);
        const char *name = dr_json_get_string(c, "name");
        if (dr_json_has_text(c, "source", name)) {
            dr_warn(g->plan->warnings, DR_WARN_TIER_SCHEMA,
                    "older files of %s lack the column %s; read them with union_by_name, as the "
                    "view of drover tier --sql duckdb does",
                    folder, name);
        } else {
            dr_warn(g->plan->warnings, DR_WARN_TIER_SCHEMA,
                    "%s.%s is now %s, which older files cannot be read as, so new files have it "
                    "as %s. Print the views again with drover tier --sql, or sums will miss it",
                    folder, dr_json_get_string(c, "source"), dr_json_get_string(c, "type"), name);
        }
    }
    DR_JSON_MEMBERS (name, flag, json_object_get(layout, "unclear")) {
        if (known < json_array_size(columns)) {
            dr_warn(g->plan->warnings, DR_WARN_TIER_SCHEMA,
                    "%s has lost the column %s. If it was renamed, join both in the views with "
                    "drover tier --table %s --rename %s=NEW",
                    folder, name, folder, name);
        }
    }
}

/* ---- tables ---- */

struct other_files {
    uint64_t count, own_count; /* all, and those that some drover has written */
};

static enum dr_code count_file(void *arg, const char *name, uint64_t bytes, struct dr_err *err)
{
    struct other_files *files = arg;
    files->count++;
    files->own_count += dr_tier_is_own_name(name);
    return DR_OK;
}

/* Only before the table's first files, because a listing grows with the years. */
static enum dr_code tell_other_files(const struct planner *g, const char *folder,
                                     struct dr_err *err)
{
    DR_AUTO(tier_place) struct dr_tier_place *place = nullptr;
    struct other_files files = {};
    DR_TRY(dr_tier_place_open(g->settings->place, &place, err));
    DR_TRY(dr_tier_place_list(place, folder, count_file, &files, err));
    if (files.own_count > 0) {
        dr_require_decision(g->plan->warnings, DR_LOSS_DATA_AT_RISK, "foreign-tier-files", folder,
                            "%s/%s has files of another installation, which no rollback or erasure "
                            "of this one reaches. Choose another place, or import that "
                            "installation's archives",
                            g->settings->place, folder);
    } else if (files.count > 0) {
        dr_warn(g->plan->warnings, DR_WARN_TIER_SCHEMA,
                "%s/%s has %" PRIu64 " files that this state did not write; readers will see them "
                "too, and no rollback or erasure reaches them",
                g->settings->place, folder, files.count);
    }
    return DR_OK;
}

static enum dr_code plan_table(struct planner *g, const struct dr_sql_shape *shape,
                               const char *engine, bool loses_rows, struct dr_err *err)
{
    DR_AUTO(free) char *folder = nullptr;
    DR_AUTO(free) int *index = dr_calloc(shape->column_count + 1, sizeof *index);
    const bool is_root = g->root_folder == nullptr;
    if (!is_root && !loses_rows) {
        /* It may have rows by the time that the purge reaches it. */
        const json_t *known = dr_tier_layout_find(g->layouts, shape, INT64_MAX, &folder);
        DR_TRY(tier_plan_inherit_hidden(g, shape, known, err));
        match_names(g, shape);
        return DR_OK;
    }
    json_t *layout = tier_plan_find_layout(g, shape, &folder);
    DR_TRY(tier_plan_inherit_hidden(g, shape, layout, err));
    match_names(g, shape);
    const struct dr_tier_settings *s = g->settings;
    if (layout == nullptr) {
        layout = dr_tier_layout_create(shape, s);
        DR_TRY(dr_json_set(g->layouts, folder, layout, err));
        DR_TRY(tell_other_files(g, folder, err));
    } else {
        DR_TRY(tier_plan_check_age(g, folder, layout, is_root, err));
    }
    /* A child keeps the layout that it has, or a root without a time could never take it along. */
    const bool is_child = !is_root && json_object_get(g->plan->request->json, "table") != nullptr;
    if (s->by != nullptr && !is_child && !dr_json_has_text(layout, "by", s->by)) {
        return dr_fail(err, DR_REFUSED,
                       "the files of %s in %s are laid out by %s; leave out --tier-by, or choose "
                       "another place",
                       shape->table, s->place, dr_json_get_string(layout, "by"));
    }
    if (is_root) {
        g->root_folder = dr_plan_text(g->plan, "%s", folder);
        g->by = dr_json_get_string(layout, "by");
        g->keep = s->keep != nullptr ? s->keep : dr_json_get_text(layout, "keep");
        DR_TRY(choose_time(g, shape, layout, err));
    }
    const size_t known = dr_json_get_length(layout, "columns");
    dr_tier_layout_fit(layout, engine, shape, nullptr, s, g->plan->request->planned_at, index);
    tell_new_columns(g, folder, layout, known);
    return tier_plan_check_heirs(g, shape, layout, index, known, err);
}

static enum dr_code describe_table(struct planner *g, const struct dr_plan_table *t,
                                   struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *table = nullptr;
    DR_TRY(dr_sql_table_describe(g->db, t->schema, t->table, &table, err));
    const struct dr_sql_shape shape = dr_lineage_shape_of(table);
    return plan_table(g, &shape, dr_sql_dialect_name(table->dialect), t->rows > 0, err);
}

static enum dr_code plan_tables(struct planner *g, struct dr_err *err)
{
    const struct dr_plan *p = g->plan;

    g->layouts = g->queue == nullptr ? json_object() : nullptr;
    if (g->queue != nullptr) {
        DR_TRY(dr_queue_tier_layouts(g->queue, g->settings->place, &g->layouts, err));
    }
    DR_TRY(dr_request_connect(p->request, &g->db, err));
    enum dr_code rc = DR_OK;
    if (p->reached_count == 0 && p->request->collections.count == 1) { /* nothing is due */
        const struct dr_plan_table root = {.schema = p->request->database,
                                           .table = p->request->collections.name[0]};
        rc = describe_table(g, &root, err);
    }
    for (size_t i = 0; rc == DR_OK && i < p->reached_count; i++) {
        rc = describe_table(g, &p->reached[i], err);
    }
    dr_sqldb_close(g->db);
    return rc == DR_OK && p->reached_count > 0 ? check_names(g, err) : rc;
}

/* ---- the plan's words and facts ---- */

static void tell_hidden_columns(const struct planner *g)
{
    struct dr_str text = {};
    DR_JSON_EACH (name, g->settings->omitted) {
        dr_str_addf(&text, "%s%s", text.len > 0 ? ", " : "without ", json_string_value(name));
    }
    if (g->settings->masks.count > 0) {
        dr_str_add(&text, text.len > 0 ? "; " : "");
        dr_masks_print(&g->settings->masks, &text);
    }
    if (text.len > 0) {
        dr_plan_add_scope(g->plan, "tier columns", "%s", dr_plan_take_text(g->plan, &text));
    }
}

static void describe(const struct planner *g)
{
    struct dr_plan *p = g->plan;
    const struct dr_age *age = p->request->age;
    struct dr_age_span span = {.is_forever = true};
    struct dr_str text = {};
    dr_str_addf(&text, "Parquet in %s/%s", g->settings->place, dr_or_empty(g->root_folder));
    if (g->time != nullptr && strcmp(g->by, "none") != 0) {
        dr_str_addf(&text, ", by %s of %s", g->by, g->time);
    }
    if (g->keep != nullptr && dr_age_parse_span(g->keep, &span) && !span.is_forever) {
        dr_str_addf(&text, "; removed when older than %s", g->keep);
    }
    dr_plan_add_scope(p, "tier", "%s", dr_plan_take_text(p, &text));
    tell_hidden_columns(g);
    if (!span.is_forever && age != nullptr && age->oldest_overdue > 0 &&
        age->oldest_overdue / DR_SECOND_MS < dr_age_cutoff_s(age, span)) {
        dr_warn(p->warnings, DR_WARN_READ_AS,
                "some selected rows are older than %s already, and will not stay in the cold tier",
                g->keep);
    }
    if (json_object_get(p->request->json, "archive_days") != nullptr) {
        dr_warn(p->warnings, DR_WARN_TIER_OUTLASTS_ARCHIVE,
                "once the archive has expired, an erasure cannot take people out of these files; "
                "without --archive-days it stays as long as they do");
    }
}

static enum dr_code note_facts(const struct planner *g, const struct dr_store_identity *store,
                               struct dr_err *err)
{
    char url[DR_URL_BYTES];
    const struct dr_request *r = g->plan->request;
    json_t *keys = json_copy(g->keys);
    dr_json_put(&keys, "tier_by", json_string(g->by != nullptr ? g->by : "month"));
    DR_AUTO(json)
    json_t *facts = json_pack("{s:o, s:s?, s:s, s:s, s:I, s:b, s:O*}", "keys", keys, "time",
                              g->time, "store", dr_url_redact(r->store_url, url, sizeof url),
                              "database", store->database, "at", (json_int_t)r->planned_at,
                              "keeps_archive", json_object_get(r->json, "archive_days") == nullptr,
                              "legal_holds", g->plan->legal_holds);
    DR_AUTO(free) char *text = dr_json_text(facts);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    g->plan->tier_facts = dr_plan_text(g->plan, "%s", text);
    return DR_OK;
}

enum dr_code dr_tier_plan(const struct dr_context *context, const struct dr_job_rules *rules,
                          struct dr_plan *plan, const struct dr_store_identity *store,
                          struct dr_err *err)
{
    DR_AUTO(planner)
    struct planner g = {.queue = context == nullptr ? nullptr : context->queue,
                        .plan = plan,
                        .settings = plan->request->tier};
    if (g.settings == nullptr) {
        return DR_OK;
    }
    g.database = store->database;
    g.keys = dr_tier_copy_keys(plan->request->json);
    g.followed = json_object();
    g.aged = json_object();
    if (context != nullptr && context->is_daemon) {
        DR_TRY(check_allowed(rules, g.settings->place, err));
    } else {
        warn_of_daemon(&g, rules);
    }
    if (check_place(&g, err) != DR_OK) {
        dr_wrap(err, "the cold tier %s cannot be written", g.settings->place);
        err->code = err->code == DR_UNREACHABLE || err->code == DR_FULL ? err->code : DR_REFUSED;
        return err->code;
    }
    DR_TRY(plan_tables(&g, err));
    if (dr_masks_have(&g.settings->masks, DR_MASK_HASH)) {
        DR_TRY(dr_mask_key_check(err));
    }
    describe(&g);
    DR_TRY(check_encryption(&g, err));
    DR_TRY(tier_plan_save(&g, err));
    return note_facts(&g, store, err);
}
