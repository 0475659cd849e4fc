/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about text in a job that looks like other text: decomposed accents, and blanks around a
 * name. The text is never changed. A store may hold both spellings, and once one of them is erased,
 * a guess would erase the other on the next night. No state; any thread. */
#include <string.h>

#include "base/unicode.h"
#include "data/warning.h"
#include "engine/key.h"
#include "engine/request/parse.h"

static const char *anomaly_of_text(const char *text, bool is_name)
{
    char composed[DR_COMPOSED_BYTES];
    const size_t length = strlen(text);
    if (dr_unicode_compose(text, composed) != text) {
        return "decomposed accents (Unicode NFD)";
    }
    if (is_name && length > 0 && (text[0] == ' ' || text[length - 1] == ' ')) {
        return "a space at the start or end of a name";
    }
    if (strstr(text, "\u00a0") != nullptr || strstr(text, "\u200b") != nullptr) {
        return "a no-break or zero-width space";
    }
    return nullptr;
}

/* NOLINTNEXTLINE(misc-no-recursion): at most DR_JSON_DEPTH_MAX deep */
static const char *anomaly_of(json_t *j, bool is_name)
{
    const char *found =
        json_is_string(j) ? anomaly_of_text(json_string_value(j), is_name) : nullptr;
    for (size_t i = 0; found == nullptr && i < json_array_size(j); i++) {
        found = anomaly_of(json_array_get(j, i), is_name);
    }
    for (void *at = json_object_iter(j); found == nullptr && at != nullptr;
         at = json_object_iter_next(j, at)) {
        found = anomaly_of_text(json_object_iter_key(at), true);
        if (found == nullptr) {
            found = anomaly_of(json_object_iter_value(at), is_name);
        }
    }
    return found;
}

void dr_request_check_spelling(struct dr_request *r)
{
    DR_AUTO(json) json_t *shown = dr_kind_key_pick_shown(r->kind, r->json);
    DR_JSON_MEMBERS (key, value, shown) {
        const char *found =
            anomaly_of(value, (dr_kind_key_find(r->kind, key)->traits & DR_KEY_NAMES) != 0);
        if (found == nullptr) {
            continue;
        }
        const struct dr_warning *w =
            dr_warn(r->warnings, DR_WARN_READ_AS,
                    "the text given with ‹%s› has %s and is used exactly so; retype it "
                    "unless it is stored that way",
                    key, found);
        if (r->spelling_hint == nullptr) {
            r->spelling_hint = w;
        }
    }
}

void dr_request_explain(const struct dr_request *r, enum dr_code rc, struct dr_err *err)
{
    if ((rc == DR_NOT_FOUND || rc == DR_INPUT) && r->spelling_hint != nullptr && err != nullptr) {
        (void)dr_fail_from(err, rc, err, "%s; %s", err->msg, r->spelling_hint->text);
        dr_cited_add_all(&err->cited, &r->spelling_hint->cited);
    }
}
