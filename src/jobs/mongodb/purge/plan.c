/* SPDX-License-Identifier: Apache-2.0 */
/* Says what a "mongodb.purge" job selects, and leaves the steps to "mongodb.drop". Pure. */
#include "data/warning.h"
#include "engine/plan/builder.h"
#include "engine/plan/nightly.h"
#include "jobs/mongodb/purge/kind.h"

static void describe_collection(struct dr_plan *p, const char *name, const json_t *facts)
{
    json_t *where = json_object_get(facts, "where");
    const json_t *notes = json_object_get(facts, "notes");
    const char *age = dr_json_get_text(facts, "age");
    if (where != nullptr) {
        dr_plan_add_scope(p, "where", "%s%s: %s", name,
                          age == nullptr ? "" : dr_plan_text(p, ", by %s", age),
                          dr_plan_json_text(p, json_incref(where)));
    }
    if (dr_json_get_text(facts, "chunks_of") != nullptr) {
        dr_plan_add_scope(p, "where", "%s: the chunks of the files selected in %s", name,
                          dr_json_get_text(facts, "chunks_of"));
    }
    dr_warnings_add_json(p->warnings, json_object_get(facts, "warnings"));
    for (size_t i = 0; i < json_array_size(notes); i++) {
        dr_plan_add_scope(p, "note", "%s.%s: %s", p->request->database, name,
                          json_string_value(json_array_get(notes, i)));
    }
}

enum dr_code dr_mongodb_purge_plan(struct dr_plan *p, struct dr_err *err)
{
    const json_t *selection = json_object_get(p->extra, "selection");
    dr_plan_hash_keys(p); /* not the cut-off, so that the hash can confirm the plan later */
    DR_JSON_MEMBERS (name, facts, json_object_get(selection, "facts")) {
        describe_collection(p, name, facts);
    }
    for (struct dr_warning *w = dr_warnings_first(p->warnings); w != nullptr; w = w->next) {
        const bool is_absent = w->code == DR_WARN_NOT_FOUND || w->code == DR_WARN_MISSING_FIELD;
        if (is_absent && dr_warning_of_missing_field(p->request) == DR_WARN_NOT_YET_FOUND) {
            w->code = DR_WARN_NOT_YET_FOUND;
        }
    }
    return dr_mongodb_drop_plan(p, err);
}
