/* SPDX-License-Identifier: Apache-2.0 */
/* Plans one erase and one verify step for each slice of the keys and prefixes that has objects.
 * Pure. */
#include "data/warning.h"
#include "engine/plan/walk.h"
#include "jobs/s3_purge/kind.h"

enum { SHOWN_MAX = 5, NUMBER_BYTES = 32 };

struct steps {
    const struct dr_s3_purge *job;
    struct dr_plan_part part;
    uint64_t *chosen; /* the chunks that have objects */
};

static void make_step(const void *arg, uint64_t k, struct dr_plan_step *step,
                      struct dr_step_texts *texts)
{
    const struct steps *s = arg;
    const struct dr_chunk *chunk = &s->part.surveyed->chunk[s->chosen[k]];
    const uint64_t offset = s->chosen[k] * DR_OBJECTS_SLICE,
                   left = s->job->selection.count - offset;
    const struct dr_range range = {.node = chunk->node,
                                   .collection = s->part.collection,
                                   .access = DR_BY_KEYS,
                                   .offset = offset,
                                   .length = left < DR_OBJECTS_SLICE ? left : DR_OBJECTS_SLICE,
                                   .is_spec_of_request = true,
                                   .is_live = true};
    dr_str_addf(&texts->title, "%s objects of %s", dr_step_kind_word(step->kind), range.node);
    step->node = range.node;
    if (step->kind == DR_STEP_ERASE) {
        step->is_estimate_known = true;
        step->estimated = chunk->rows;
    }
    dr_walk_print_query(step, &range, texts);
}

static void show_entries(struct dr_plan *p, const struct dr_objects_selection *s, bool is_prefix)
{
    struct dr_str text = {0};
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        const char *name = s->entry[i].text;
        if (s->entry[i].is_prefix == is_prefix && count++ < SHOWN_MAX) {
            dr_str_addf(&text, "%s%s", count > 1 ? ", " : "",
                        name[0] == '\0' ? "the whole bucket"
                                        : dr_plan_json_text(p, json_string(name)));
        }
    }
    if (count > SHOWN_MAX) {
        dr_str_addf(&text, " and %s more", dr_plan_count_text(p, count - SHOWN_MAX));
    }
    if (count > 0) {
        dr_plan_add_scope(p, is_prefix ? "below" : "keys", "%s", dr_plan_take_text(p, &text));
    }
}

static void add_scope(struct dr_plan *p, const struct dr_s3_purge *d)
{
    char size[NUMBER_BYTES];
    const char *spared = dr_json_get_text(p->request->json, "spared");
    const json_int_t bytes = dr_json_get_integer(p->extra, "bytes");
    const json_int_t versions = dr_json_get_integer(p->extra, "versions");
    const char *endpoint = dr_json_get_text(p->extra, "planned_on");
    dr_plan_add_scope(p, "server", "%s", endpoint[0] == '\0' ? "Amazon S3" : endpoint);
    show_entries(p, &d->selection, true);
    show_entries(p, &d->selection, false);
    if (spared != NULL) {
        dr_plan_add_scope(p, "except", "drover's archives in %s", spared);
    }
    const json_int_t others = dr_json_get_integer(p->extra, "of_archives");
    if (others > 0) {
        dr_plan_add_scope(p, "left out", "%s objects that belong to archives of drover",
                          dr_plan_count_text(p, (uint64_t)others));
    }
    dr_plan_add_scope(p, "size", "%s", dr_human_bytes((uint64_t)bytes, size, sizeof size));
    if (dr_json_get_flag(p->extra, "versioned")) {
        dr_plan_add_scope(p, "versions", "all %s versions and delete markers of these objects",
                          dr_plan_count_text(p, (uint64_t)versions));
    }
}

enum dr_code dr_s3_purge_plan(struct dr_plan *p, struct dr_err *err)
{
    const struct dr_collection *c = p->survey->collection;
    struct steps *s = dr_plan_alloc(p, sizeof *s);
    s->chosen = dr_plan_alloc(p, c->chunk_count * sizeof *s->chosen);
    s->job = p->request->details;
    dr_plan_add_part(p, c, &s->part);
    DR_TRY(dr_plan_guard_collection(p, c, err));
    s->part.strategy = DR_BY_KEY_LIST;
    s->part.why = "lists the objects by their names";
    s->part.estimated = c->rows_matched;
    dr_plan_hash_keys(p);
    add_scope(p, s->job);
    if (p->request->is_dry_run) {
        dr_warn(p->warnings, DR_WARN_REMARK,
                "rights were not checked: the real run needs s3:DeleteObject%s",
                p->request->irreversible ? "" : ", and its undo s3:GetObject and s3:PutObject");
    }
    if (dr_json_get_flag(p->extra, "suspended") && !p->request->irreversible) {
        dr_warn(s->part.warnings, DR_WARN_INCOMPLETE_UNDO,
                "the bucket's versioning is suspended; old versions come back only after it "
                "is enabled again");
    }
    struct dr_step_source source = {.part = &s->part, .arg = s, .make = make_step};
    for (uint64_t k = 0; k < c->chunk_count; k++) {
        if (c->chunk[k].rows > 0) {
            s->chosen[source.count++] = k;
        }
    }
    dr_walk_add_pairs(p, source);
    return DR_OK;
}
