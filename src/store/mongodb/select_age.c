/* SPDX-License-Identifier: Apache-2.0 */
/* Turns "older_than" into a query. Reads only, on the handle's thread.
 *
 * The query has a lower end too, which keeps 0 and other placeholders. That end also makes a wrong
 * unit harmless: seconds are below every accepted number of milliseconds, and milliseconds are
 * above every cut-off in seconds. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "store/mongodb/select_private.h"

enum {
    UNCLEAR_PART = 10,      /* at most one sampled value in ten may lack a plausible time */
    YEAR_1973_S = 100000000 /* smaller numbers are more likely codes, or days such as 20240131 */
};

static const struct reading {
    const char *name; /* as in "field_type" */
    const char *words;
} readings[] = {
    [MG_IS_DATE] = {"date", "a date"},
    [MG_IS_SECONDS] = {"seconds", "epoch seconds"},
    [MG_IS_MILLISECONDS] = {"milliseconds", "epoch milliseconds"},
    [MG_IS_OBJECT_ID] = {"objectid", "the time in an ObjectId"},
};
enum { READINGS = sizeof readings / sizeof readings[0] };

/* MG_SHAPES if the sample is not clear. */
static enum mg_shape detect(const struct mg_sample *sample, bool is_id)
{
    const uint32_t *n = sample->count;
    uint32_t times = n[MG_IS_SECONDS] + n[MG_IS_MILLISECONDS];
    if (n[MG_IS_DATE] > 0 && n[MG_IS_DATE] >= times + n[MG_IS_OBJECT_ID]) {
        return MG_IS_DATE;
    }
    if (n[MG_IS_OBJECT_ID] > times) {
        return n[MG_IS_RANDOM_ID] <= n[MG_IS_OBJECT_ID] / UNCLEAR_PART ? MG_IS_OBJECT_ID
                                                                       : MG_SHAPES;
    }
    /* A number in _id may be a counter, however much it looks like a time. */
    if (is_id || times == 0 || (n[MG_IS_SECONDS] > 0 && n[MG_IS_MILLISECONDS] > 0) ||
        n[MG_IS_NUMBER] > times / UNCLEAR_PART) {
        return MG_SHAPES;
    }
    return n[MG_IS_SECONDS] > 0 ? MG_IS_SECONDS : MG_IS_MILLISECONDS;
}

static enum mg_shape find_reading(const char *name)
{
    for (size_t i = 0; i < READINGS; i++) {
        if (strcmp(readings[i].name, name) == 0) {
            return (enum mg_shape)i;
        }
    }
    return MG_SHAPES;
}

static bool may_hold(const struct mg_sample *sample, enum mg_shape shape)
{
    const uint32_t *n = sample->count;
    bool is_number = shape == MG_IS_SECONDS || shape == MG_IS_MILLISECONDS;
    return n[shape] > 0 || sample->total == n[MG_IS_ZERO] ||
           (is_number && n[MG_IS_NUMBER] > 0 && n[MG_IS_SECONDS] + n[MG_IS_MILLISECONDS] == 0) ||
           (shape == MG_IS_OBJECT_ID && n[MG_IS_RANDOM_ID] > 0);
}

static json_t *time_json(enum mg_shape shape, int64_t seconds)
{
    char text[32] = "";
    struct tm parts;
    if (shape == MG_IS_OBJECT_ID) {
        return json_pack("{s:o}", "$oid", json_sprintf("%08" PRIx32 "%016d", (uint32_t)seconds, 0));
    }
    if (shape != MG_IS_DATE) {
        return json_integer(shape == MG_IS_SECONDS ? seconds : seconds * 1000);
    }
    if (gmtime_r(&(time_t){(time_t)seconds}, &parts) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts) == 0) {
        return NULL;
    }
    return json_pack("{s:s}", "$date", text);
}

static enum dr_code settle(const struct mg_scope *c, const char *field,
                           const struct mg_sample *sample, enum mg_shape *out, struct dr_err *err)
{
    char seen[256];
    const char *ns = c->s->coll.ns;
    const char *given = json_string_value(json_object_get(c->job, "field_type"));
    bool is_id = strcmp(field, "_id") == 0;
    mg_sample_print(sample, seen, sizeof seen);
    *out = given != NULL ? find_reading(given) : detect(sample, is_id);
    if (given != NULL) {
        return *out != MG_SHAPES && may_hold(sample, *out)
                   ? DR_OK
                   : dr_fail(err, DR_REFUSED,
                             "%s: \"field_type\": %s does not fit a sample of %s (%s)", ns, given,
                             field, seen);
    }
    if (sample->is_empty) {
        *out = is_id ? MG_IS_OBJECT_ID : MG_IS_DATE;
    } else if (sample->total == 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: no %sdocument has a value in %s; check the name, or set \"field_type\" "
                       "if it is right",
                       ns, sample->is_partial ? "sampled " : "", field);
    }
    return *out != MG_SHAPES
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "%s: a sample of %s does not show how to read it as a time (%s); set "
                         "\"field_type\" to date, seconds, milliseconds or objectid, or select by "
                         "\"filter\"",
                         ns, field, seen);
}

enum dr_code mg_scope_age(struct mg_scope *c, int64_t cutoff_s, struct dr_err *err)
{
    char seen[256];
    struct mg_sample sample;
    enum mg_shape shape = MG_SHAPES;
    const char *field = json_string_value(json_object_get(c->job, "field"));
    enum dr_code rc = mg_sample_field(c->s, field, c->now_s, &sample, err);
    if (rc == DR_OK) {
        rc = settle(c, field, &sample, &shape, err);
    }
    if (rc != DR_OK || shape > MG_IS_OBJECT_ID) {
        return rc != DR_OK ? rc : dr_fail(err, DR_INTERNAL, "the field has no reading");
    }
    bool is_given = json_object_get(c->job, "field_type") != NULL;
    int64_t first_s =
        shape == MG_IS_MILLISECONDS || (shape == MG_IS_SECONDS && !is_given) ? YEAR_1973_S : 1;
    rc = mg_scope_compare(c, field,
                          json_pack("{s:o, s:o}", "$gte", time_json(shape, first_s), "$lt",
                                    time_json(shape, cutoff_s)),
                          err);
    if (rc == DR_OK &&
        json_object_set_new(c->facts, "age", json_string(readings[shape].words)) != 0) {
        rc = dr_fail_nomem(err);
    }
    sample.count[shape] = sample.count[MG_IS_ZERO] = 0;
    if (shape == MG_IS_OBJECT_ID) {
        sample.count[MG_IS_RANDOM_ID] = 0;
    } else if (shape != MG_IS_DATE) {
        sample.count[MG_IS_NUMBER] = 0;
    }
    mg_sample_print(&sample, seen, sizeof seen);
    return rc != DR_OK || seen[0] == '\0'
               ? rc
               : mg_scope_note(
                     c,
                     json_sprintf("documents stay if %s is not %s (in a sample of %u, %s)", field,
                                  readings[shape].words, sample.total, seen),
                     err);
}
