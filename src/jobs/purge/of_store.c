/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the kind NAME.purge from a store's description (engine/store_purge.h). Registration runs
 * before any thread starts, and the rest is pure. */
#include <assert.h>
#include <stdio.h>

#include "engine/plan/walk.h"
#include "engine/store_purge.h"
#include "jobs/purge/kind.h"
#include "store/description.h"

constexpr int STORES_MAX = 16;
constexpr size_t NAME_BYTES = 32;
constexpr size_t SCHEMA_BYTES = 128;

struct store_kind {
    struct dr_kind kind; /* first, so that a request's kind leads here */
    struct dr_form form;
    const struct dr_store_description *store;
    char name[NAME_BYTES], command[NAME_BYTES], schema[SCHEMA_BYTES];
};

static const struct dr_store_description *store_of(const struct dr_request *r)
{
    return ((const struct store_kind *)r->kind)->store;
}

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const struct dr_store_description *store = store_of(r);
    const struct dr_store_purge *own = store->purge;
    if (r->store_url == nullptr && !dr_jr_string(jr, "store", true, &(const char *){nullptr})) {
        return jr->rc; /* with `locate`, nobody else requires it */
    }
    const enum dr_code rc =
        (own->kind.parse != nullptr ? own->kind.parse : dr_purge_parse)(jr, r, err);
    if (jr->rc == DR_OK && dr_store_describe(r->store_url) != store) {
        return dr_fail(err, DR_INPUT, "%s.store: expected %s", jr->path,
                       own->expected_url != nullptr ? own->expected_url : store->title);
    }
    return rc;
}

struct steps {
    const struct dr_request *request;
    struct dr_plan_part part;
    uint64_t chunk[]; /* the index of each step's chunk */
};

static void make_step(const void *arg, uint64_t k, struct dr_plan_step *step,
                      struct dr_step_texts *texts)
{
    const struct steps *s = arg;
    const struct dr_store_description *store = store_of(s->request);
    const struct dr_chunk *chunk = &s->part.surveyed->chunk[s->chunk[k]];
    struct dr_range range = {.node = chunk->node,
                             .collection = s->part.collection,
                             .access = DR_BY_SCAN,
                             .is_spec_of_request = true,
                             .is_live = true};
    dr_str_addf(&texts->title, "%s %s of %s", dr_step_kind_word(step->kind), store->nouns.items,
                range.node);
    if (store->purge->narrow != nullptr) {
        store->purge->narrow(s->request, s->part.surveyed, s->chunk[k], &range, &texts->title);
    }
    step->node = range.node;
    if (step->kind == DR_STEP_ERASE) {
        step->is_estimate_known = s->part.is_estimate_known;
        step->estimated = chunk->rows;
    }
    dr_walk_print_query(step, &range, texts);
}

static enum dr_code plan_collection(struct dr_plan *p, const struct dr_collection *c,
                                    struct dr_err *err)
{
    const struct dr_store_purge *own = store_of(p->request)->purge;
    const char *items = p->request->kind->say.items;
    const char *item = dr_plan_text(p, "%.*s", (int)strlen(items) - 1, items);
    struct steps *s = dr_plan_alloc(p, sizeof *s + c->chunk_count * sizeof *s->chunk);
    struct dr_step_source source = {.part = &s->part, .arg = s, .make = make_step};
    s->request = p->request;
    dr_plan_add_part(p, c, &s->part);
    s->part.estimated = c->rows_matched;
    DR_TRY(dr_plan_guard_collection(p, c, err));
    DR_TRY(own->guards_whole_collection ? DR_OK : dr_plan_guard_filter(p, c, item, err));
    DR_TRY(own->plan_part(p, &s->part, err));
    for (uint64_t k = 0; k < c->chunk_count; k++) {
        if (c->chunk[k].rows > 0 || !own->skips_empty_chunks) {
            s->chunk[source.count++] = k;
        }
    }
    dr_walk_add_pairs(p, source);
    if (own->finish_part != nullptr) {
        own->finish_part(p, &s->part);
    }
    return DR_OK;
}

static enum dr_code plan(struct dr_plan *p, struct dr_err *err)
{
    for (uint32_t i = 0; i < p->survey->collection_count; i++) {
        const enum dr_code rc = plan_collection(p, &p->survey->collection[i], err);
        DR_TRY(dr_causes_defer(p->request->causes, rc, err));
    }
    dr_plan_hash_keys(p);
    return DR_OK;
}

void dr_purge_register_store(const struct dr_store_description *store)
{
    static struct store_kind kinds[STORES_MAX];
    static size_t count;
    assert(count < STORES_MAX);
    struct store_kind *k = &kinds[count++];
    *k = (struct store_kind){store->purge->kind, store->purge->form, .store = store};
    (void)snprintf(k->name, sizeof k->name, "%s.purge", store->name);
    (void)snprintf(k->command, sizeof k->command, "%s purge", store->name);
    if (k->kind.parse != nullptr) {
        k->kind.has_own_database = k->kind.needs_spec = true;
        k->kind.plan = plan;
        k->kind.schema = count > 1 && k[-1].store->purge == store->purge ? nullptr : k->kind.schema;
    } else {
        (void)snprintf(k->schema, sizeof k->schema, "%s.purge: *purge\n", store->name);
        k->kind = dr_purge_kind;
        k->kind.summary = store->purge->kind.summary;
        k->kind.schema = k->schema;
        k->kind.policy.keys = nullptr;
        k->form.options = dr_purge_kind.form->options;
        k->form.finish = dr_purge_kind.form->finish;
    }
    k->form.command = k->command;
    k->kind.name = k->name;
    k->kind.form = &k->form;
    k->kind.say = (struct dr_kind_words){"delete", "deletes", "deleted", store->nouns.items};
    k->kind.policy.engines = store->name;
    k->kind.parse = parse;
    dr_kinds_register((const struct dr_kind *[]){&k->kind, nullptr});
}
