/* SPDX-License-Identifier: Apache-2.0 */
/* Plans a "mongodb.drop" job. The survey's `extra` says how a filter can be served (see
 * tests/jobs/test_mongodb_plan.c for its form). One router reaches all shards, so each command is
 * one step. Pure. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/words.h"
#include "data/consent.h"
#include "data/document.h"
#include "data/warning.h"
#include "engine/plan/nightly.h"
#include "engine/plan/walk.h"
#include "jobs/mongodb/drop/chunk_table.h"
#include "jobs/mongodb/drop/kind.h"
#include "jobs/mongodb/drop/remains.h"

constexpr int NAMES_SHOWN = 6;

static const struct dr_mongodb_drop *wants(const struct dr_plan *p)
{
    return p->request->details;
}

/* What the survey says of one collection in the adapter's own words, or NULL. */
static json_t *fact(const struct dr_plan *p, const struct dr_collection *c, const char *key)
{
    return json_object_get(json_object_get(json_object_get(p->extra, "collections"), c->name), key);
}

/* Takes the reference to `command`. */
static const char *command_text(struct dr_plan *p, const char *database, json_t *command)
{
    const struct dr_store_command c = {
        .action = DR_DO_DOCUMENT, .schema = database, .document = dr_plan_json_text(p, command)};
    return dr_plan_command_text(p, &c);
}

/* Spreads the uncounted rows over the chunks of unknown size, so that the total stays right. */
static void share_rows(struct dr_plan *p, struct dr_walk *w, bool is_counted)
{
    uint64_t sum = 0;
    uint64_t unknown = 0;
    for (uint64_t k = 0; k < w->count; k++) {
        const struct dr_chunk *work = dr_walk_chunk(w, k);
        sum += work->rows;
        unknown += !work->is_rows_known;
    }
    uint64_t matched = w->part.surveyed->rows_matched;
    if (unknown > 0 && matched > sum) {
        w->share = (matched - sum + unknown - 1) / unknown;
    }
    w->part.estimated = unknown > 0 && matched > sum ? matched : sum;
    w->part.is_estimate_known = unknown == 0 || is_counted;
    p->is_shared = p->is_shared || unknown > 0;
}

/* --- everything of a collection -------------------------------------------------------------- */

/* Adds "shard (when)" to a list, once. */
static void note_completed(const char *shard, const char *when, struct dr_str *names,
                           unsigned *count)
{
    char marker[256];
    (void)snprintf(marker, sizeof marker, "%.100s (%.60s)", shard, when != nullptr ? when : "?");
    if (*count <= NAMES_SHOWN && strstr(dr_str_text(names), marker) == nullptr) {
        dr_str_addf(names, "%s%s", *count == 0 ? "" : ", ", *count < NAMES_SHOWN ? marker : "...");
        (*count)++;
    }
}

/* Leaves out the shards that status documents call completed and that are still empty. */
static void leave_out_completed(struct dr_plan *p, struct dr_walk *w)
{
    const struct dr_collection *c = w->part.surveyed;
    json_t *completed = fact(p, c, "completed"); /* {"SHARD": "when"} */
    struct dr_str names = {};
    unsigned name_count = 0;
    /* A status document describes an earlier run: what was written since is this run's work. */
    for (uint64_t i = 0; i < c->chunk_count; i++) {
        if (c->chunk[i].rows > 0 || !c->chunk[i].is_rows_known) {
            (void)json_object_del(completed, c->chunk[i].node);
        }
    }
    if (json_object_size(completed) == 0) {
        return;
    }
    uint64_t *open = dr_plan_alloc(p, dr_array_bytes(c->chunk_count, sizeof *open));
    w->chosen = open;
    w->count = 0;
    for (uint64_t i = 0; i < c->chunk_count; i++) {
        const char *shard = c->chunk[i].node;
        if (json_object_get(completed, shard) == nullptr) {
            open[w->count++] = i;
        } else {
            note_completed(shard, dr_json_get_text(completed, shard), &names, &name_count);
        }
    }
    const char *why =
        dr_plan_text(p, "completed on %s per status documents; --again (\"again\": true) takes it",
                     dr_plan_take_text(p, &names));
    if (w->count == 0) {
        dr_walk_skip(p, w, why);
    } else if (name_count > 0) {
        dr_warn(w->part.warnings, DR_WARN_SKIPPED, "%s", why);
    }
}

static bool is_series(const struct dr_plan *p, const struct dr_collection *c)
{
    return dr_is_same_text(json_string_value(fact(p, c, "kind")), "timeseries");
}

static enum dr_code plan_whole(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    DR_TRY(dr_walk_whole(p, w, err));
    if (w->count == 0) {
        return DR_OK;
    }
    if (w->part.surveyed->sharding == DR_UNSHARDED) {
        w->part.strategy = DR_BY_FULL_SCAN; /* needs no consent: all of it goes in any case */
    }
    /* A drop needs every shard verified by this run. */
    if (!wants(p)->again && !wants(p)->drop_when_empty) {
        leave_out_completed(p, w);
    }
    share_rows(p, w, false);
    return wants(p)->drop_when_empty && !is_series(p, w->part.surveyed) ? dr_walk_drop(p, w, err)
                                                                        : DR_OK;
}

/* --- what a filter selects ------------------------------------------------------------------- */

/* One step for the whole collection: by `index`, or by reading it if that is NULL. */
static void walk_once(struct dr_plan *p, struct dr_walk *w, const char *index, const char *why)
{
    const struct dr_collection *c = w->part.surveyed;
    bool is_sharded = c->sharding != DR_UNSHARDED;
    struct dr_chunk *all = dr_plan_alloc(p, sizeof *all);
    bool is_counted = !dr_plan_is_estimate(p, c);
    *all = (struct dr_chunk){.node = is_sharded ? p->survey->node[0] : c->chunk[0].node,
                             .rows = c->rows_matched,
                             .is_rows_known = is_counted};
    p->is_shared = p->is_shared || !is_counted;
    w->chunk = all;
    w->count = 1;
    w->range.index = index;
    w->range.access = index == nullptr ? DR_BY_SCAN : DR_BY_INDEX;
    w->part.strategy = index == nullptr ? DR_BY_FULL_SCAN : DR_BY_INDEXED;
    w->part.why = why;
    w->part.estimated = c->rows_matched;
    w->part.is_estimate_known = is_counted;
}

/* One step per chunk. Only the sum of the matches was counted. */
static void walk_chunks(struct dr_plan *p, struct dr_walk *w, enum dr_strategy strategy,
                        const char *why)
{
    bool is_hashed = w->part.surveyed->sharding == DR_SHARDED_HASHED;
    w->part.strategy = strategy;
    w->part.why = why;
    w->range.access = is_hashed ? DR_BY_SHARD_HASHED : DR_BY_SHARD_RANGE;
    share_rows(p, w, !dr_plan_is_estimate(p, w->part.surveyed));
    if (w->count == 0) {
        dr_walk_skip(p, w, "no chunk can hold a match: there is nothing to do");
    }
}

/* The first field that the filter compares, also inside of its $and. */
static const char *first_field(const json_t *filter)
{
    DR_JSON_MEMBERS (key, value, filter) {
        const char *inner = nullptr;
        if (key[0] != '$') {
            return key;
        }
        for (size_t i = 0; strcmp(key, "$and") == 0 && i < json_array_size(value); i++) {
            inner = first_field(json_array_get(value, i));
            if (inner != nullptr) {
                return inner;
            }
        }
    }
    return nullptr;
}

static const char *index_statement(struct dr_plan *p, const struct dr_collection *c)
{
    const char *name = dr_plan_short_name(p, c);
    const char *field = first_field(dr_mongodb_filter_of(p->request, name));
    return dr_plan_text(
        p, "db.getCollection(%s).createIndex(%s)", dr_plan_json_text(p, json_string(name)),
        field == nullptr ? "..." : dr_plan_json_text(p, json_pack("{s:i}", field, 1)));
}

static enum dr_code need_consent(struct dr_plan *p, const struct dr_collection *c, const char *why,
                                 struct dr_err *err)
{
    char rows[40];
    if (p->request->allow_scan || (c->rows_total == 0 && c->is_counted && c->rows_matched == 0)) {
        dr_plan_advise_index(p, index_statement(p, c));
        return DR_OK;
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_REPEATED_SCAN, err,
        "%s: %s, so a full scan would go through %s documents on %" PRIu32
        " shard%s. Set ‹allow_scan›: true to accept that, or set ‹temp_index›: "
        "true, or create an index: %s",
        c->name, why, dr_human_count(c->rows_total, rows, sizeof rows),
        c->sharding == DR_UNSHARDED ? 1 : p->survey->node_count,
        c->sharding == DR_UNSHARDED || p->survey->node_count == 1 ? "" : "s",
        index_statement(p, c));
}

/* The server refuses a second index with the key of one that cannot serve, such as a hidden one.
 * A further field, which no document has, makes the key differ. */
static json_t *temp_index(const struct dr_collection *c, const char *field, const char *name)
{
    json_t *key = json_pack("{s:i}", field, 1);
    for (uint32_t i = 0; i < c->index_count; i++) {
        const struct dr_index *x = &c->index[i];
        if (x->field_count == 1 && strcmp(x->field[0], field) == 0 && strcmp(x->name, name) != 0) {
            (void)json_object_set_new(key, "drover_tmp", json_integer(1));
        }
    }
    /* Walks of a sharded collection compare text exactly, whatever its default collation. */
    return c->sharding == DR_UNSHARDED ? json_pack("{s:o, s:s}", "key", key, "name", name)
                                       : json_pack("{s:o, s:s, s:{s:s}}", "key", key, "name", name,
                                                   "collation", "locale", "simple");
}

static enum dr_code plan_temp_index(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    const char *collection = dr_plan_short_name(p, c);
    const char *field = first_field(dr_mongodb_filter_of(p->request, collection));
    const uint32_t bits = DR_CAN_INDEX | DR_CAN_COMMAND; /* DR_CAN_TEMP_INDEX is about SQL */
    if (field == nullptr) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_REPEATED_SCAN, err,
            "%s: no index can serve this filter, it compares no field that every "
            "match has; set ‹allow_scan›: true to read all documents",
            c->name);
    }
    if ((p->can & bits) != bits) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store cannot make a temporary index",
                       c->name);
    }
    uint64_t hash = XXH64(field, strlen(field), XXH64(collection, strlen(collection), 0));
    const char *name = dr_plan_text(p, "drover_tmp_%016" PRIx64, hash);
    json_t *create = json_pack("{s:s, s:[o], s:{s:s}}", "createIndexes", collection, "indexes",
                               temp_index(c, field, name), "writeConcern", "w", "majority");
    json_t *drop = json_pack("{s:s, s:s, s:{s:s}}", "dropIndexes", collection, "index", name,
                             "writeConcern", "w", "majority");
    w->temporary[w->temporary_count++] = (struct dr_temporary){
        .make = command_text(p, p->request->database, create),
        .remove = command_text(p, p->request->database, drop),
        .make_title = "create temporary index on",
        .remove_title = "drop temporary index on",
    };
    walk_once(p, w, name,
              dr_plan_text(p, "temporary index on (%s), made and removed by this plan", field));
    dr_warn(w->part.warnings, DR_WARN_SLOW,
            "making the temporary index reads every document once: low");
    return DR_OK;
}

static enum dr_code fail_facts(const struct dr_collection *c, const char *use, struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "%s: the survey's way \"%.40s\" does not fit the collection",
                   c->name, use);
}

/* Uses the strategy that the survey chose. */
static enum dr_code plan_surveyed(struct dr_plan *p, struct dr_walk *w, const char *use,
                                  const json_t *evidence, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    const char *index = dr_json_get_text(evidence, "index");
    const char *why = dr_json_get_text(evidence, "why");
    bool is_sharded = c->sharding != DR_UNSHARDED;
    bool is_scan = strcmp(use, "scan") == 0;
    if (strcmp(use, "shard-range") == 0 && c->sharding == DR_SHARDED_RANGE) {
        walk_chunks(p, w, DR_BY_CHUNK_RANGE, why);
    } else if (strcmp(use, "shard-hashed") == 0 && c->sharding == DR_SHARDED_HASHED) {
        walk_chunks(p, w, DR_BY_CHUNK_HASHED, why);
    } else if (strcmp(use, "indexed") == 0 && index != nullptr) {
        walk_once(p, w, index, why);
    } else if (is_scan && is_sharded) {
        walk_chunks(p, w, DR_BY_FULL_SCAN, why);
    } else if (is_scan) {
        walk_once(p, w, nullptr, why);
    } else {
        return fail_facts(c, use, err);
    }
    return is_scan ? need_consent(p, c, why, err) : DR_OK;
}

/* Where no index can serve the filter, the consent to a scan applies. */
static bool takes_temp_index(const struct dr_plan *p, const struct dr_collection *c)
{
    const json_t *filter = dr_mongodb_filter_of(p->request, dr_plan_short_name(p, c));
    return wants(p)->temp_index && (first_field(filter) != nullptr || !p->request->allow_scan);
}

static enum dr_code plan_filtered(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    const json_t *evidence = fact(p, c, "filter");
    const char *use = dr_json_get_text(evidence, "use");
    if (use == nullptr || dr_json_get_text(evidence, "why") == nullptr ||
        p->survey->node_count == 0 || (c->sharding == DR_UNSHARDED && c->chunk_count != 1)) {
        return fail_facts(c, use == nullptr ? "none" : use, err);
    }
    DR_TRY(dr_plan_guard_filter(p, c, "document", err));
    w->range.is_spec_of_request = true;
    bool is_served = dr_json_get_flag(evidence, "has_index") || dr_starts_with(use, "shard-") ||
                     strcmp(use, "indexed") == 0;
    if (is_series(p, c)) {
        walk_once(p, w, nullptr, dr_json_get_text(evidence, "why"));
    } else {
        DR_TRY(!is_served && takes_temp_index(p, c) ? plan_temp_index(p, w, err)
                                                    : plan_surveyed(p, w, use, evidence, err));
    }
    if (c->is_counted && c->rows_matched == 0) {
        dr_walk_skip(p, w, "nothing matches the filter");
    }
    return DR_OK;
}

/* --- the balancer ---------------------------------------------------------------------------- */

static json_t *no_balance_command(const char *ns, bool is_on)
{
    json_t *change = is_on ? json_pack("{s:{s:b}}", "$set", "noBalance", 1)
                           : json_pack("{s:{s:s}}", "$unset", "noBalance", "");
    return json_pack("{s:s, s:[{s:{s:s}, s:o}], s:{s:s}}", "update", "collections", "updates", "q",
                     "_id", ns, "u", change, "writeConcern", "w", "majority");
}

/* Only where nobody else has stopped it, because it is started again at the end. */
static enum dr_code stop_balancer(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    if (c->sharding == DR_UNSHARDED || json_is_true(fact(p, c, "no_balance"))) {
        return DR_OK;
    }
    if ((p->can & DR_CAN_COMMAND) == 0) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: this store runs no commands; leave out ‹stop_balancer›", c->name);
    }
    w->temporary[w->temporary_count++] = (struct dr_temporary){
        .make = command_text(p, "config", no_balance_command(c->name, true)),
        .remove = command_text(p, "config", no_balance_command(c->name, false)),
        .make_title = "stop balancing",
        .remove_title = "balance again",
    };
    return DR_OK;
}

/* Work on a collection waits until its chunks have stopped moving. */
static void warn_of_moves(struct dr_plan *p, struct dr_plan_part *part)
{
    const json_t *moving = json_object_get(json_object_get(p->extra, "balancer"), "moving");
    size_t length = strlen(part->collection);
    for (size_t i = 0; i < json_array_size(moving); i++) {
        const char *text = json_string_value(json_array_get(moving, i));
        if (text != nullptr && strncmp(text, part->collection, length) == 0 &&
            text[length] == ':') {
            dr_warn(part->warnings, DR_WARN_WILL_WAIT,
                    "rebalancing now (%s): waits until that has ended",
                    text + length + 1 + (text[length + 1] == ' '));
            return;
        }
    }
}

/* --- the whole ------------------------------------------------------------------------------- */

/* Why the collection cannot be erased, or NULL. */
static const char *find_obstacle(const struct dr_plan *p, const struct dr_collection *c)
{
    if (c->is_view && !is_series(p, c)) {
        return "a view holds no documents: left alone";
    }
    if (c->is_system) {
        return "belongs to the database system: left alone";
    }
    return json_string_value(fact(p, c, "why_not"));
}

static enum dr_code plan_collection(struct dr_plan *p, const struct dr_collection *c,
                                    struct dr_walk *w, struct dr_err *err)
{
    const char *obstacle = find_obstacle(p, c);
    dr_walk_init(p, c, w);
    w->is_routed = true;
    /* The database cannot go, and its measurements would outlast a run that ends well. */
    if (obstacle != nullptr && is_series(p, c) &&
        (p->request->collections.count > 0 ||
         (wants(p)->drop_when_empty && !wants(p)->takes_time_series))) {
        return dr_fail(err, DR_REFUSED, "%s: %s; or name the other collections", c->name, obstacle);
    }
    if (obstacle != nullptr && p->request->collections.count == 0) {
        dr_walk_skip(p, w, obstacle);
        return DR_OK;
    }
    DR_TRY(dr_plan_guard_collection(p, c, err));
    if (obstacle != nullptr) {
        return dr_fail(err, DR_REFUSED, "%s cannot be deleted document by document: %s", c->name,
                       obstacle);
    }
    DR_TRY(wants(p)->has_filter ? plan_filtered(p, w, err) : plan_whole(p, w, err));
    if (w->count == 0) {
        return DR_OK;
    }
    warn_of_moves(p, &w->part);
    return wants(p)->stop_balancer ? stop_balancer(p, w, err) : DR_OK;
}

/* The database goes after its last collection, unless one is left alone. There is nothing to undo:
 * it comes back with its first collection. */
static void drop_database(struct dr_plan *p, struct dr_walk *walks, uint32_t count)
{
    const char *database = p->request->database;
    for (uint32_t i = 0; i < count; i++) {
        if (!walks[i].is_dropped) {
            dr_warn(walks[i].part.warnings, DR_WARN_ITEMS_STAY, "the database stays because of it");
            return;
        }
    }
    if (dr_json_get_flag(p->extra, "is_drop_denied")) {
        dr_warn(
            p->warnings, DR_WARN_MISSING_PRIVILEGE,
            "the operation will delete everything and then be blocked, because the login may not "
            "drop the database; grant dropDatabase (role dbAdmin), or name the collections");
    }
    struct dr_walk *last = &walks[count - 1];
    struct dr_plan_step step = dr_walk_step(p, DR_STEP_COMMAND, DR_STAGE_DROP_DATABASE);
    step.node = dr_walk_chunk(last, 0)->node;
    const struct dr_store_command drop = {.action = DR_DO_DROP_DATABASE, .schema = database};
    step.query = dr_plan_command_text(p, &drop);
    step.title = dr_plan_text(p, "drop empty database %s on %s", database, step.node);
    (void)dr_plan_add_steps(
        p, &(struct dr_step_source){.count = 1, .step = step, .part = &last->part});
}

/* Drivers make that index. Without it, each batch of a drop would read all chunks. */
static bool is_indexed_by_file(const struct dr_collection *c)
{
    bool is_indexed = false;
    for (uint32_t i = 0; i < c->index_count; i++) {
        is_indexed |= !c->index[i].is_partial && c->index[i].field_count > 0 &&
                      strcmp(c->index[i].field[0], "files_id") == 0;
    }
    return is_indexed;
}

/* GridFS chunks go in the batches of their files. A drop then takes those that have none, and so
 * does a purge without an archive, because nothing else finds what a crash has left. */
static void attach_chunks(struct dr_plan *p, struct dr_walk *files, struct dr_walk *chunks)
{
    const json_t *facts = json_object_get(json_object_get(p->extra, "selection"), "facts");
    const char *name = dr_plan_short_name(p, chunks->part.surveyed);
    const bool is_whole = !wants(p)->has_filter && files->count > 0 && chunks->count > 0 &&
                          is_indexed_by_file(chunks->part.surveyed);
    if (is_whole || dr_json_get_text(json_object_get(facts, name), "chunks_of") != nullptr) {
        files->attached = chunks->part.estimated;
        files->range.spec = is_whole ? DR_DOCUMENT_WITH_ATTACHED : files->range.spec;
        chunks->is_attached = true;
        chunks->is_swept = is_whole || p->request->irreversible;
    }
}

static void join_buckets(struct dr_plan *p, struct dr_walk *walks, uint32_t count)
{
    for (struct dr_walk *w = walks; w < walks + count; w++) {
        const char *chunks =
            dr_document_attached_name(dr_plan_short_name(p, w->part.surveyed), p->arena);
        for (uint32_t i = 0; chunks != nullptr && i < count; i++) {
            if (strcmp(dr_plan_short_name(p, walks[i].part.surveyed), chunks) == 0) {
                attach_chunks(p, w, &walks[i]);
            }
        }
    }
}

static void describe(struct dr_plan *p)
{
    p->print_details = dr_chunk_table_print;
    p->add_details = dr_chunk_table_add;
    if (wants(p)->is_purge) {
        return;
    }
    if (wants(p)->has_filter) {
        p->selection =
            dr_plan_json_text(p, json_incref(json_object_get(p->request->json, "filter")));
        dr_plan_add_scope(p, "where", "%s", p->selection);
        return;
    }
    dr_plan_add_scope(p, "documents", "all, in %s%s",
                      p->request->collections.count == 0 ? "every collection"
                                                         : "the named collections",
                      wants(p)->drop_when_empty ? "; emptied collections are dropped" : "");
}

enum dr_code dr_mongodb_drop_plan(struct dr_plan *p, struct dr_err *err)
{
    struct dr_walk *walks =
        dr_plan_alloc(p, dr_array_bytes(p->survey->collection_count, sizeof *walks));
    uint32_t count = 0;
    bool has_data = false;
    describe(p);
    DR_TRY(dr_plan_guard_names(p, err));
    for (uint32_t i = 0; i < p->survey->collection_count; i++) {
        const struct dr_collection *c = &p->survey->collection[i];
        if (dr_plan_is_wanted(p, c)) {
            has_data = has_data || find_obstacle(p, c) == nullptr;
            const enum dr_code rc = plan_collection(p, c, &walks[count++], err);
            DR_TRY(dr_causes_defer(p->request->causes, rc, err));
        }
    }
    DR_TRY(dr_causes_raise(p->request->causes, err));
    if (!has_data && !wants(p)->is_purge) { /* a purge has checked its names in the survey */
        return dr_fail(err, DR_NOT_FOUND, "%s: no collection to delete in this database",
                       p->request->database);
    }
    join_buckets(p, walks, count);
    dr_walk_add_steps(p, walks, count);
    dr_mongodb_plan_remains(p, walks, count);
    if (wants(p)->drop_when_empty && p->request->collections.count == 0) {
        drop_database(p, walks, count);
    }
    return DR_OK;
}
