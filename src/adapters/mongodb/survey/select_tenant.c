/* SPDX-License-Identifier: Apache-2.0 */
/* Turns "tenant_field" and "tenant" into a query. A command line has only text, and collections may
 * disagree about the type, so the query lists every value that is written as this text. Reads only,
 * on the handle's thread. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/survey/select_private.h"
#include "base/json_build.h"
#include "base/json_form.h"
#include "data/decision.h"
#include "data/warning.h"

/* "042" and "+42" are only text. */
static bool read_integer(const char *text, json_int_t *out)
{
    char again[32];
    *out = strtoll(text, nullptr, 10);
    (void)snprintf(again, sizeof again, "%" JSON_INTEGER_FORMAT, *out);
    return strcmp(again, text) == 0;
}

static bool is_hex(const char *text, const char *pattern)
{
    bool is_ok = strlen(text) == strlen(pattern);
    for (size_t i = 0; is_ok && pattern[i] != '\0'; i++) {
        is_ok = pattern[i] == '-' ? text[i] == '-'
                                  : strchr("0123456789abcdefABCDEF", text[i]) != nullptr;
    }
    return is_ok;
}

json_t *mongodb_tenant_values(const char *text, const struct mongodb_sample *sample,
                              uint32_t *fitting_out)
{
    const uint32_t *n = sample->count;
    json_int_t number = 0;
    json_t *list = json_pack("[s]", text);
    *fitting_out = n[MONGODB_IS_TEXT];
    if (read_integer(text, &number)) {
        dr_json_push(&list, json_integer(number));
        *fitting_out += n[MONGODB_IS_NUMBER] + n[MONGODB_IS_ZERO] + n[MONGODB_IS_SECONDS] +
                        n[MONGODB_IS_MILLISECONDS];
    } else if (is_hex(text, "xxxxxxxxxxxxxxxxxxxxxxxx")) {
        dr_json_push(&list, json_pack("{s:s}", "$oid", text));
        *fitting_out += n[MONGODB_IS_OBJECT_ID] + n[MONGODB_IS_RANDOM_ID];
    } else if (is_hex(text, "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx")) {
        dr_json_push(&list, json_pack("{s:s}", "$uuid", text));
        *fitting_out += n[MONGODB_IS_UUID];
    }
    return list;
}

/* Whether the collection's collation takes texts for equal that are not. */
static enum dr_code find_loose_collation(struct mongodb_scope *c, bool *is_out, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *collation = nullptr;
    double strength = 0;
    DR_TRY(mongodb_read_collation(c->s, &collation, err));
    *is_out = collation != nullptr &&
              ((mongodb_number(collation, "strength", &strength) && strength <= 2) ||
               mongodb_is_true(collation, "numericOrdering") ||
               strcmp(mongodb_text(collation, "alternate"), "shifted") == 0);
    return DR_OK;
}

enum dr_code mongodb_warn_of_spellings(struct mongodb_scope *c, const struct mongodb_sample *sample,
                                       struct dr_err *err)
{
    bool is_loose = false;
    DR_TRY(sample->count[MONGODB_IS_TEXT] > 0 ? find_loose_collation(c, &is_loose, err) : DR_OK);
    if (!is_loose) {
        return DR_OK;
    }
    json_t *text = json_sprintf("the collation of %s ignores case or other differences, so a "
                                "tenant's value also selects other spellings",
                                c->s->coll.ns);
    return mongodb_scope_warn(
        c, dr_decision_json(DR_LOSS_SELECTS_MORE, "other-spellings", c->s->coll.ns, text), err);
}

/* A regular expression ignores the collation. The comparison beside it still uses the index. */
static enum dr_code require_spelling(struct mongodb_scope *c, const char *field, const char *text,
                                     struct dr_err *err)
{
    bool is_loose = false;
    DR_TRY(find_loose_collation(c, &is_loose, err));
    if (!is_loose) {
        return DR_OK;
    }
    DR_AUTO(str) struct dr_str pattern = {};
    dr_str_add(&pattern, "\\A");
    for (const char *at = text; *at != '\0'; at++) {
        dr_str_addf(&pattern, "%s%c", ispunct((unsigned char)*at) ? "\\" : "", *at);
    }
    dr_str_add(&pattern, "\\z");
    return mongodb_scope_require(
        c,
        dr_json_form("{'$or':[{%s:{'$not':{'$type':'string'}}},{%s:{'$regularExpression':"
                     "{'pattern':%s,'options':''}}}]}",
                     field, field, dr_str_text(&pattern)),
        err);
}

enum dr_code mongodb_scope_tenant(struct mongodb_scope *c, struct dr_err *err)
{
    char seen[256];
    struct mongodb_sample sample;
    uint32_t fitting = 0;
    const char *field = dr_json_get_text(c->job, "tenant_field");
    const char *text = dr_json_get_text(c->job, "tenant");
    DR_TRY(mongodb_sample_field(c->s, field, c->now_s, &sample, err));
    if (sample.is_partial) {
        DR_TRY(mongodb_search_field(c->s, field, c->now_s, &sample, err));
    }
    if (sample.total == 0 && !c->is_named) {
        c->is_left_out = true;
        return DR_OK;
    }
    if (sample.total == 0 && !sample.is_empty) {
        DR_TRY(mongodb_scope_lacks(c, field, err));
    }
    DR_TRY(require_spelling(c, field, text, err));
    const enum dr_code rc = mongodb_scope_compare(
        c, field, json_pack("{s:o}", "$in", mongodb_tenant_values(text, &sample, &fitting)), err);
    c->is_misfit = sample.total > 0 && fitting == 0;
    mongodb_sample_print(&sample, seen, sizeof seen);
    return rc != DR_OK || fitting == sample.total
               ? rc
               : mongodb_scope_note(
                     c,
                     json_sprintf("documents stay if %s has a type that cannot be %s (in "
                                  "a sample, %s)",
                                  field, text, seen),
                     err);
}
