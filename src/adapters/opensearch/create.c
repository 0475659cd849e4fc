/* SPDX-License-Identifier: Apache-2.0 */
/* Records an index's definition, and creates an index from it.
 *
 * The server merges today's templates into a new index. That is mostly harmless, but a template may
 * contradict the old mapping, or change what is stored of a document. No template applies to a
 * clone, so the index is then cloned from a *blank*: an empty hidden index under another name. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/hash.h"

/* The server sets the others itself, or they would keep the documents out. */
static const char copied[] =
    "*,-*.uuid,-*.creation_date*,-*.provided_name,-index.version.*,-index.blocks.*,"
    "-index.verified_*,-index.resize.*,-index.shrink.*,-*.initial_recovery.*,-index.remote_store.*";
/* These tie a searchable snapshot or a frozen index to its storage. */
static const char copied_of_snapshot[] =
    "*,-index.store.*,-index.searchable_snapshot.*,-index.frozen,-index.search.throttled,"
    "-index.recovery.type,-index.allocation.*,-index.routing.allocation.*,-index.ultrawarm.*,"
    "-index.snapshot.*,-index.archived.*,-index.cold.*,-index.routing.search_preference";
/* These decide how documents are indexed and found. */
static const char essential[] =
    "index.number_of_*,index.routing_*,index.analysis.*,index.mapping.*,index.sort.*,index."
    "similarity.*,index.max_*,index.knn,index.mode,index.*_pipeline";

static json_t *pick_settings(struct search_store *s, const json_t *settings, const char *names)
{
    json_t *picked = search_json(s, "{}");
    DR_JSON_MEMBERS (name, value, settings) {
        (void)json_object_set(picked, name, dr_opensearch_names(names, name) ? value : nullptr);
    }
    return picked;
}

json_t *search_define(const struct search_index *x)
{
    struct search_store *s = x->store;
    const json_t *settings = pick_settings(s, x->settings, copied);
    if (search_is_snapshot(x->settings)) {
        settings = pick_settings(s, settings, copied_of_snapshot);
    }
    return search_json(s, "{'settings': %j, 'mappings': %j, 'aliases': %j}", settings, x->mappings,
                       x->aliases);
}

/* ---- around a template ---- */

static const char *name_blank(struct search_store *s, const char *name)
{
    return dr_arena_printf(s->arena, "drover-blank-%016" PRIx64,
                           dr_fnv1a(DR_FNV_START, name, strlen(name)));
}

enum dr_code search_remove_blank(struct search_store *s, const char *name)
{
    const char *blank = name_blank(s, name);
    json_t *found = nullptr;
    DR_TRY(search_unless_lasting(s, search_list(s, blank, &found)));
    return found == nullptr ? DR_OK : search_ask(s, "DELETE /@", blank, nullptr, nullptr);
}

/* Whether a template would leave fields out of the sources, or run a pipeline on them. */
static enum dr_code find_lossy_template(struct search_store *s, const char *name, bool *out)
{
    json_t *answer = nullptr;
    DR_TRY(search_unless_lasting(
        s, search_ask(s, "POST /_index_template/_simulate_index/@", name, nullptr, &answer)));
    *out = dr_json_at(answer, "template/mappings/_source") != nullptr ||
           dr_json_at(answer, "template/settings/index/final_pipeline") != nullptr;
    return DR_OK;
}

/* A crash may leave the blank. The next try, or the end of the rollback, removes it. */
static enum dr_code clone_blank(struct search_store *s, const char *name, const json_t *definition)
{
    const json_t *wanted = dr_json_at(definition, "settings");
    const char *blank = name_blank(s, name);
    json_t *answer = nullptr;
    json_t *settings = pick_settings(s, wanted, "*,-index.lifecycle.*");
    json_t *changes = search_json(s, "{'index.hidden': null, 'index.blocks.write': null}");
    (void)json_object_update(settings,
                             search_json(s, "{'index.hidden': true, 'index.blocks.write': true}"));
    (void)json_object_update(
        changes,
        pick_settings(
            s, wanted,
            "index.lifecycle.*,index.hidden,index.number_of_replicas,index.auto_expand_replicas"));
    DR_TRY(search_remove_blank(s, name));
    DR_TRY(search_ask(s, "PUT /@", blank,
                      search_json(s, "{'settings': %j, 'mappings': %j}", settings,
                                  dr_json_at(definition, "mappings")),
                      nullptr));
    DR_AUTO(str) struct dr_str route = {};
    dr_str_add(&route, "POST /@/_clone/");
    dr_str_add_percent(&route, name);
    json_t *request = search_json(s, "{'settings': %j}", changes);
    (void)json_object_set(request, "aliases", dr_json_at(definition, "aliases"));
    DR_TRY(search_ask(s, route.data, blank, request, &answer));
    const bool has_started = dr_json_get_flag(answer, "shards_acknowledged");
    return has_started ? search_remove_blank(s, name) : DR_OK;
}

/* Sets *is_made_out, and fails only if a later attempt may succeed. Keeps s->err otherwise. */
static enum dr_code try_clone(struct search_store *s, const char *name, const json_t *definition,
                              bool *is_made_out)
{
    const struct dr_err earlier = *s->err;
    const enum dr_code rc = clone_blank(s, name, definition);
    *is_made_out = rc == DR_OK;
    DR_TRY(search_unless_lasting(s, rc));
    if (rc != DR_OK) {
        DR_TRY(search_unless_lasting(s, search_remove_blank(s, name)));
        *s->err = earlier;
    }
    return DR_OK;
}

/* ---- creating ---- */

enum dr_code search_create(struct search_store *s, const char *name, json_t *definition,
                           json_t *more_settings, struct dr_err *difference)
{
    json_t *wanted = dr_json_at(definition, "settings");
    bool has_lossy_template = false, is_made = false;
    (void)json_object_update(wanted, more_settings);
    DR_TRY(find_lossy_template(s, name, &has_lossy_template));
    if (has_lossy_template) {
        DR_TRY(try_clone(s, name, definition, &is_made));
    }
    const enum dr_code rc = is_made ? DR_OK : search_ask(s, "PUT /@", name, definition, nullptr);
    if (rc != DR_INPUT) {
        return rc;
    }
    DR_TRY(try_clone(s, name, definition, &is_made));
    if (is_made) {
        return search_allow(s, rc, rc);
    }
    /* The server does not accept a setting or an alias any more. */
    (void)dr_fail_from(difference, rc, s->err, "it lacks its aliases and lesser settings: %s",
                       s->err->msg);
    json_t *settings = pick_settings(s, wanted, essential);
    (void)json_object_update(settings, more_settings);
    return search_ask(s, "PUT /@", name,
                      search_json(s, "{'settings': %j, 'mappings': %j}", settings,
                                  dr_json_at(definition, "mappings")),
                      nullptr);
}

enum dr_code search_create_like(struct search_store *s, const char *name, const json_t *definition)
{
    json_t *settings = pick_settings(s, dr_json_at(definition, "settings"), essential);
    json_t *own = search_json(s, "{'settings': %j, 'mappings': %j}",
                              pick_settings(s, settings, "*,-index.*_pipeline"),
                              dr_json_at(definition, "mappings"));
    return search_create(s, name, own, nullptr, &(struct dr_err){});
}
