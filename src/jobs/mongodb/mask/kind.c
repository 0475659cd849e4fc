/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "mongodb.mask": a "mongodb.purge" whose ranges have masks. The adapter's survey checks
 * them, and leaves out the documents that are masked already. */
#include "jobs/mongodb/purge/kind.h"

#include <text/jobs/mongodb/mask/schema.yaml.h>

#include "data/warning.h"
#include "engine/plan/mask.h"
#include "jobs/mongodb/purge/options.h"

static const struct dr_option options[] = {
    DR_OPTIONS_MONGODB_TARGET,    DR_OPTION_MASK,   DR_OPTIONS_AGE,
    DR_OPTIONS_MONGODB_SELECTION, DR_OPTIONS_ERASE, {},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    DR_TRY(dr_mongodb_purge_form.finish(d, err));
    return dr_draft_masks(d, err);
}

static const struct dr_form form = {
    .command = "mongodb mask",
    .summary = "mask fields in MongoDB documents",
    .help = "Builds a mongodb.mask job and runs it. The documents are selected as for mongodb "
            "purge, and stay. Each is archived, and then the values of the --mask fields are "
            "replaced. A path such as contacts.phone leads through arrays. Missing fields stay "
            "missing, and masked values are not masked again. A rollback puts the values back "
            "(docs/guides/masking.md).",
    .options = options,
    .finish = finish,
};

struct mongodb_mask {
    struct dr_mongodb_drop purge; /* first, for the functions of that kind */
    struct dr_masks masks;
};

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *elements = nullptr;
    struct mongodb_mask *m = r->details;
    DR_TRY(dr_request_read_mask(jr, r, &m->masks, err));
    if (dr_jr_object(jr, "elements", false, &elements)) {
        DR_AUTO(free) char *text = dr_json_text(elements);
        r->mask = dr_arena_printf(r->arena, "{\"$elements\":%s,%s", text, r->mask + 1);
    }
    return dr_mongodb_purge_parse(jr, r, err);
}

static enum dr_code resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = s->extra == nullptr ? nullptr : json_loads(s->extra, 0, nullptr);
    DR_TRY(dr_mongodb_purge_resolve(r, s, err));
    DR_JSON_MEMBERS (name, facts, json_object_get(json_object_get(extra, "selection"), "facts")) {
        const char *field = dr_json_get_text(facts, "absent_field");
        if (field != nullptr) {
            dr_warn(r->warnings, DR_WARN_NOT_FOUND,
                    "%s: no document with the field %s was found; check its name", name, field);
        }
    }
    return DR_OK;
}

static enum dr_code plan(struct dr_plan *p, struct dr_err *err)
{
    const struct mongodb_mask *m = p->request->details;
    dr_plan_tell_masks(p, &m->masks);
    return dr_mongodb_purge_plan(p, err);
}

const struct dr_kind dr_mongodb_mask_kind = {
    .name = "mongodb.mask",
    .summary = "Mask fields in the selected MongoDB documents",
    .say = {"mask", "masks", "masked", "documents"},
    .policy = {.engines = "mongodb",
               .keys = "mask",
               .table_key = "collections",
               .has_database_in_url = true},
    .schema = schema_yaml,
    .form = &form,
    .keys = dr_mongodb_purge_keys,
    .needs_spec = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct mongodb_mask),
    .parse = parse,
    .guard = dr_mongodb_purge_guard,
    .resolve = resolve,
    .plan = plan,
};
