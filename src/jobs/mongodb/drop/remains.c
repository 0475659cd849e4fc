/* SPDX-License-Identifier: Apache-2.0 */
/* Plans for what deleting documents leaves behind. Each collection gets a warning with the details,
 * which the report repeats. Each topic gets one note, which is also shown at the end. Pure. */
#include "jobs/mongodb/drop/remains.h"

#include <string.h>

#include "data/warning.h"
#include "jobs/mongodb/drop/kind.h"

constexpr int NAMES_SHOWN = 20;
constexpr size_t STORAGE_BYTES_MIN = 1024 * 1024;
constexpr size_t NUMBER_BYTES = 32;

static bool is_emptied(const struct dr_plan *p, const struct dr_walk *w, const json_t *facts)
{
    return !dr_mongodb_drop_of(p->request)->has_filter && !w->is_dropped &&
           json_object_get(facts, "why_not") == nullptr;
}

/* Each of the following handles one topic and returns whether the note names this collection. */

static bool plan_series(struct dr_plan *p, struct dr_walk *w, const json_t *facts)
{
    return dr_json_has_text(facts, "kind", "timeseries") &&
           !dr_mongodb_drop_of(p->request)->takes_time_series;
}

static bool plan_undropped(struct dr_plan *p, struct dr_walk *w, const json_t *facts)
{
    return dr_mongodb_drop_of(p->request)->drop_when_empty && !w->is_dropped;
}

/* Writes its own note, which names the other collection. A purge takes the chunks along. */
static bool plan_files(struct dr_plan *p, struct dr_walk *w, const json_t *facts)
{
    const char *ns = w->part.collection;
    const char *suffix = strrchr(dr_plan_short_name(p, w->part.surveyed), '.');
    if (dr_mongodb_drop_of(p->request)->is_purge || w->count == 0 || suffix == nullptr ||
        strcmp(suffix, ".files") != 0) {
        return false;
    }
    const char *chunks = dr_plan_text(p, "%.*s.chunks", (int)(suffix - ns), ns);
    if (p->request->collections.count > 0 &&
        json_object_get(json_object_get(p->extra, "collections"), chunks) == nullptr) {
        dr_plan_add_scope(
            p, "note",
            "%s: the contents of GridFS files stay there; drover mongodb purge deletes "
            "files with their chunks",
            chunks);
    }
    return false;
}

static bool plan_kept(struct dr_plan *p, struct dr_walk *w, const json_t *facts)
{
    const char *kind = dr_json_get_text(facts, "kind");
    const struct dr_collection *c = w->part.surveyed;
    if (json_object_get(facts, "why_not") == nullptr || c->is_system || kind == nullptr ||
        strcmp(kind, "view") == 0 || plan_series(p, w, facts)) {
        return false;
    }
    if (c->rows_total > 0) {
        dr_warn(w->part.warnings, DR_WARN_REMARK, "documents left: %s",
                dr_plan_count_text(p, c->rows_total));
    }
    return true;
}

static void add_cleanup(struct dr_plan *p, struct dr_walk *w)
{
    const char *ns = w->part.collection;
    const struct dr_store_command cleanup = {
        .action = DR_DO_DOCUMENT,
        .schema = "admin",
        .document = dr_plan_json_text(p, json_pack("{s:s}", "cleanupOrphaned", ns))};
    struct dr_plan_step step = dr_walk_step(p, DR_STEP_COMMAND, DR_STAGE_DROP);
    step.node = p->survey->node[0];
    step.query = dr_plan_command_text(p, &cleanup);
    step.title = dr_plan_text(p, "remove orphans of %s from all shards", ns);
    (void)dr_plan_add_steps(p,
                            &(struct dr_step_source){.count = 1, .step = step, .part = &w->part});
}

static bool plan_orphans(struct dr_plan *p, struct dr_walk *w, const json_t *facts)
{
    const json_t *found = json_object_get(facts, "orphans"); /* a count, or why there is none */
    uint64_t orphans = (uint64_t)json_integer_value(found);
    if (found == nullptr || !is_emptied(p, w, facts)) {
        return false;
    }
    if (json_is_string(found)) {
        dr_warn(w->part.warnings, DR_WARN_ITEMS_STAY,
                "orphans cannot be counted or removed (%s); run "
                "cleanupOrphaned on each shard",
                json_string_value(found));
        return true;
    }
    if (orphans > 0) {
        dr_warn(w->part.warnings, DR_WARN_REMARK,
                "orphans of moved chunks: %s, removed by the last step",
                dr_plan_count_text(p, orphans));
    }
    if (orphans > 0 || w->count > 0) { /* chunks may yet move while the operation runs */
        add_cleanup(p, w);
    }
    return false;
}

static bool plan_storage(struct dr_plan *p, struct dr_walk *w, const json_t *facts)
{
    char size[NUMBER_BYTES];
    uint64_t bytes = dr_json_get_count(facts, "storage_bytes");
    if (w->count == 0 || !is_emptied(p, w, facts) || bytes < STORAGE_BYTES_MIN) {
        return false;
    }
    json_t *compact = json_pack("{s:s}", "compact", dr_plan_short_name(p, w->part.surveyed));
    dr_warn(w->part.warnings, DR_WARN_REMARK,
            "up to %s stay allocated on disk until db.runCommand(%s) is run "
            "on each member",
            dr_human_bytes(bytes, size, sizeof size), dr_plan_json_text(p, compact));
    return true;
}

static bool plan_ttl(struct dr_plan *p, struct dr_walk *w, const json_t *facts)
{
    const char *index = dr_json_get_text(facts, "ttl_index");
    if (index == nullptr || w->count == 0 || p->request->irreversible) {
        return false;
    }
    dr_warn(w->part.warnings, DR_WARN_ABOUT_UNDO,
            "a rollback leaves out documents that the TTL index %s would "
            "delete at once",
            index);
    return true;
}

static const struct topic {
    bool (*plan)(struct dr_plan *p, struct dr_walk *w, const json_t *facts);
    const char *note;
} topics[] = {
    {plan_kept, "not emptied, because documents cannot be deleted one by one"},
    {plan_series, "time series are emptied only with --time-series, from MongoDB 7.0"},
    {plan_undropped, "not dropped, so the database stays too"},
    {plan_files, nullptr},
    {plan_orphans, "orphans may stay, because they could not be counted"},
    {plan_storage, "disk space comes back only with compact"},
    {plan_ttl, "a rollback leaves out documents that have expired by a TTL index"},
};

void dr_mongodb_plan_remains(struct dr_plan *p, struct dr_walk *walks, uint32_t count)
{
    const json_t *facts = json_object_get(p->extra, "collections");
    for (size_t t = 0; t < sizeof topics / sizeof topics[0]; t++) {
        struct dr_str names = {};
        uint32_t named = 0;
        for (struct dr_walk *w = walks; w < walks + count; w++) {
            const char *ns = w->part.collection;
            if (topics[t].plan(p, w, json_object_get(facts, ns)) && named <= NAMES_SHOWN) {
                dr_str_addf(&names, "%s%s", named > 0 ? ", " : "",
                            named < NAMES_SHOWN ? ns : "...");
                named++;
            }
        }
        const char *list = dr_plan_take_text(p, &names);
        if (named > 0) {
            dr_plan_add_scope(p, "note", "%s: %s", list, topics[t].note);
        }
    }
}
