/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (../legal_hold.h): a name that they select is never selected by a job. Runs on the
 * store's thread. */
#include <string.h>

#include "store/objects/objects_private.h"

/* As in a job, a prefix is a folder. Without keys and prefixes the whole bucket is held. */
static enum dr_code close_prefixes(json_t *selection, struct dr_err *err)
{
    json_t *prefixes = json_object_get(selection, "prefixes");
    for (size_t i = 0; i < json_array_size(prefixes); i++) {
        const char *text = json_string_value(json_array_get(prefixes, i));
        if (text[strlen(text) - 1] != '/' &&
            json_array_set_new(prefixes, i, json_sprintf("%s/", text)) != 0) {
            return dr_fail_nomem(err);
        }
    }
    return DR_OK;
}

static enum dr_code examine(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct objects_store *s = impl;
    char *spec = dr_json_text(selection);
    enum dr_code rc = spec == NULL ? dr_fail_nomem(err) : objects_begin(s, spec, err);
    if (rc == DR_OK) {
        const struct dr_range all = {
            .access = DR_BY_KEYS, .spec = spec, .length = s->selection.count};
        rc = objects_count(s, &all, &out->items, err);
    }
    dr_free(spec);
    return rc == DR_OK ? close_prefixes(selection, err) : rc;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct objects_store *)impl)->holds = holds;
}

const struct dr_legal_ops objects_legal_ops = {
    .keys = "prefixes keys", .examine = examine, .use = use};
