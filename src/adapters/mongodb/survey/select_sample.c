/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out from a sample what a field holds. Reads only, on the handle's thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/survey/select_private.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "base/instant.h"

constexpr int SAMPLE_DOCUMENTS = 1000;
/* read to find a field that neither the sample nor an index has */
constexpr int SEARCH_DOCUMENTS = 20000;
constexpr int TEXT_CHARACTERS = 40;
constexpr int NAMED_DOCUMENTS = 100;
constexpr int NAMED_DEPTH = 3;
constexpr int64_t CLOCK_SLACK_S = 366 * 86400;

static enum mongodb_shape shape_of_number(double n)
{
    const enum dr_time_type unit = dr_time_guess(n);
    return unit == DR_TIME_SECONDS        ? MONGODB_IS_SECONDS
           : unit == DR_TIME_MILLISECONDS ? MONGODB_IS_MILLISECONDS
           : n > 0                        ? MONGODB_IS_NUMBER
                                          : MONGODB_IS_ZERO;
}

static enum mongodb_shape shape_of(const bson_iter_t *v, int64_t now_s)
{
    bson_decimal128_t decimal;
    char text[BSON_DECIMAL128_STRING];
    if (BSON_ITER_HOLDS_NUMBER(v)) {
        return shape_of_number(bson_iter_as_double(v));
    }
    if (BSON_ITER_HOLDS_DECIMAL128(v) && bson_iter_decimal128(v, &decimal)) {
        bson_decimal128_to_string(&decimal, text);
        return shape_of_number(strtod(text, nullptr));
    }
    if (BSON_ITER_HOLDS_OID(v)) {
        int64_t made_s = (int64_t)bson_oid_get_time_t(bson_iter_oid(v));
        return made_s >= DR_TIME_PLAUSIBLE_FROM_S && made_s <= now_s + CLOCK_SLACK_S
                   ? MONGODB_IS_OBJECT_ID
                   : MONGODB_IS_RANDOM_ID;
    }
    if (BSON_ITER_HOLDS_BINARY(v)) {
        bson_iter_t copy = *v;
        bool is_uuid = bson_iter_value(&copy)->value.v_binary.subtype == BSON_SUBTYPE_UUID;
        return is_uuid ? MONGODB_IS_UUID : MONGODB_IS_OTHER;
    }
    return BSON_ITER_HOLDS_DATE_TIME(v) ? MONGODB_IS_DATE
           : BSON_ITER_HOLDS_UTF8(v)    ? MONGODB_IS_TEXT
           : BSON_ITER_HOLDS_ARRAY(v)   ? MONGODB_IS_ARRAY
                                        : MONGODB_IS_OTHER;
}

const char *mongodb_digits_of(const bson_iter_t *v, char buf[DR_AGE_TEXT_BYTES])
{
    if (BSON_ITER_HOLDS_UTF8(v)) {
        return bson_iter_utf8(v, nullptr);
    }
    buf[0] = '\0';
    if (BSON_ITER_HOLDS_NUMBER(v)) {
        (void)snprintf(buf, DR_AGE_TEXT_BYTES, "%.17g", bson_iter_as_double(v));
    }
    return buf;
}

static void count_value(const bson_iter_t *v, int64_t now_s, struct mongodb_sample *out)
{
    char buf[DR_AGE_TEXT_BYTES];
    const char *digits = mongodb_digits_of(v, buf);
    const bool is_text = BSON_ITER_HOLDS_UTF8(v);
    out->count[shape_of(v, now_s)]++;
    out->total++;
    if (dr_age_read_digits(&(struct dr_age){}, digits, 0) != 0) {
        out->digits[is_text][strlen(digits) == DR_AGE_MOMENT_DIGITS]++;
    } else if (is_text) {
        out->times_in_text += dr_parse_instant(digits, &(dr_wall_ms){});
        out->blank_texts += digits[0] == '\0';
    } else if (BSON_ITER_HOLDS_NUMBER(v)) {
        out->microseconds += dr_time_guess(bson_iter_as_double(v)) == DR_TIME_MICROSECONDS;
    }
}

/* Counts the field's values in the documents that the stage `first` gives, which it takes. Long
 * values stay on the server. */
static enum dr_code count_values(struct mongodb_store *s, bson_t *first, const char *field,
                                 int64_t now_s, struct mongodb_sample *out, struct dr_err *err)
{
    char path[MONGODB_NS_BYTES];
    bson_t reply, doc;
    bson_iter_t it, v;
    (void)snprintf(path, sizeof path, "$%s", field);
    DR_AUTO(bson)
    bson_t *value =
        BCON_NEW("$switch", "{", "branches", "[", "{", "case", "{", "$isArray", BCON_UTF8(path),
                 "}", "then", "[", "]", "}", "{", "case", "{", "$eq", "[", "{", "$type",
                 BCON_UTF8(path), "}", "string", "]", "}", "then", "{", "$substrCP", "[",
                 BCON_UTF8(path), BCON_INT32(0), BCON_INT32(TEXT_CHARACTERS), "]", "}", "}", "{",
                 "case", "{", "$eq", "[", "{", "$type", BCON_UTF8(path), "}", "object", "]", "}",
                 "then", BCON_BOOL(true), "}", "]", "default", BCON_UTF8(path), "}");
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("aggregate", BCON_UTF8(s->coll.name), "pipeline", "[", BCON_DOCUMENT(first), "{",
                 "$match", "{", field, "{", "$ne", BCON_NULL, "}", "}", "}", "{", "$limit",
                 BCON_INT32(SAMPLE_DOCUMENTS), "}", "{", "$project", "{", "_id", BCON_INT32(0), "v",
                 BCON_DOCUMENT(value), "}", "}", "]", "allowDiskUse", BCON_BOOL(true), "cursor",
                 "{", "batchSize", BCON_INT32(SAMPLE_DOCUMENTS + 1), "}");
    enum dr_code rc =
        mongodb_run(s, s->coll.database, command, false, false, &reply, "sample a field", err);
    bool has_list = rc == DR_OK && mongodb_list(&reply, "cursor.firstBatch", &it);
    while (has_list && mongodb_next_document(&it, &doc)) {
        if (bson_iter_init_find(&v, &doc, "v")) {
            count_value(&v, now_s, out);
        }
    }
    bson_destroy(&reply);
    bson_destroy(first);
    return rc;
}

static enum dr_code has_more_than(struct mongodb_store *s, int32_t count, bool *has_out,
                                  struct dr_err *err)
{
    bson_t all = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *found = nullptr;
    DR_AUTO(bson)
    bson_t *opts =
        BCON_NEW("skip", BCON_INT64(count), "projection", "{", "_id", BCON_INT32(1), "}");
    enum dr_code rc = mongodb_find_one(s, s->coll.database, s->coll.name, &all, opts, &found, err);
    *has_out = found != nullptr;
    return rc;
}

enum dr_code mongodb_is_indexed(struct mongodb_store *s, const char *field, bool *is_out,
                                struct dr_err *err)
{
    bson_t indexes = BSON_INITIALIZER, index;
    bson_iter_t it, key;
    enum dr_code rc = mongodb_read_indexes(s, &indexes, err);
    *is_out = false;
    (void)bson_iter_init(&it, &indexes);
    while (rc == DR_OK && !*is_out && mongodb_next_document(&it, &index)) {
        *is_out = mongodb_list(&index, "key", &key) && bson_iter_next(&key) &&
                  strcmp(bson_iter_key(&key), field) == 0;
    }
    bson_destroy(&indexes);
    return rc;
}

enum dr_code mongodb_sample_field(struct mongodb_store *s, const char *field, int64_t now_s,
                                  struct mongodb_sample *out, struct dr_err *err)
{
    bool has_index = false;
    *out = (struct mongodb_sample){};
    DR_TRY(count_values(s, BCON_NEW("$sample", "{", "size", BCON_INT32(SAMPLE_DOCUMENTS), "}"),
                        field, now_s, out, err));
    if (out->total > 0) {
        return DR_OK;
    }
    DR_TRY(mongodb_is_empty(s, &out->is_empty, err));
    if (out->is_empty) {
        return DR_OK;
    }
    DR_TRY(mongodb_is_indexed(s, field, &has_index, err));
    DR_TRY(count_values(s,
                        has_index ? BCON_NEW("$match", "{", "}")
                                  : BCON_NEW("$limit", BCON_INT32(SEARCH_DOCUMENTS)),
                        field, now_s, out, err));
    return out->total == 0 && !has_index ? has_more_than(s, SEARCH_DOCUMENTS, &out->is_partial, err)
                                         : DR_OK;
}

enum dr_code mongodb_search_field(struct mongodb_store *s, const char *field, int64_t now_s,
                                  struct mongodb_sample *sample, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *found = nullptr;
    bson_iter_t v;
    DR_AUTO(bson) bson_t *query = BCON_NEW(field, "{", "$ne", BCON_NULL, "}");
    enum dr_code rc =
        s->coll.kind == MONGODB_TIMESERIES
            ? mongodb_find_one(s, s->coll.database, s->coll.name, query, nullptr, &found, err)
            : mongodb_find_match(s, query, true, &found, err);
    sample->is_partial = false;
    if (found != nullptr && mongodb_find_path(found, field, &v)) {
        count_value(&v, now_s, sample);
    } else if (found != nullptr) {
        sample->count[MONGODB_IS_ARRAY]++;
        sample->total++;
    }
    return rc;
}

static void add_names(bson_iter_t *it, const char *parent, int depth, struct dr_candidates *names)
{
    while (bson_iter_next(it)) {
        bson_iter_t child;
        DR_AUTO(str) struct dr_str path = {};
        dr_str_addf(&path, "%s%s%s", parent, depth > 0 ? "." : "", bson_iter_key(it));
        dr_candidates_add(names, dr_str_text(&path));
        if (depth < NAMED_DEPTH && BSON_ITER_HOLDS_DOCUMENT(it) && bson_iter_recurse(it, &child)) {
            add_names(&child, dr_str_text(&path), depth + 1, names);
        }
    }
}

enum dr_code mongodb_sample_names(struct mongodb_store *s, struct dr_candidates *names,
                                  struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_t doc;
    bson_iter_t it, field;
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("find", BCON_UTF8(s->coll.name), "limit",
                               BCON_INT32(NAMED_DOCUMENTS), "singleBatch", BCON_BOOL(true));
    DR_TRY(mongodb_run(s, s->coll.database, command, false, false, &reply, "sample fields", err));
    const bool has_list = mongodb_list(&reply, "cursor.firstBatch", &it);
    while (has_list && mongodb_next_document(&it, &doc) && bson_iter_init(&field, &doc)) {
        add_names(&field, "", 0, names);
    }
    return DR_OK;
}

void mongodb_sample_print(const struct mongodb_sample *sample, char *to, size_t to_bytes)
{
    static const char *const names[MONGODB_SHAPES] = {
        [MONGODB_IS_DATE] = "dates",
        [MONGODB_IS_SECONDS] = "numbers like epoch seconds",
        [MONGODB_IS_MILLISECONDS] = "numbers like epoch milliseconds",
        [MONGODB_IS_OBJECT_ID] = "ObjectIds",
        [MONGODB_IS_NUMBER] = "plain numbers",
        [MONGODB_IS_ZERO] = "numbers up to 0",
        [MONGODB_IS_RANDOM_ID] = "ObjectIds without a plausible time",
        [MONGODB_IS_TEXT] = "strings",
        [MONGODB_IS_UUID] = "UUIDs",
        [MONGODB_IS_ARRAY] = "arrays",
        [MONGODB_IS_OTHER] = "other types",
    };
    to[0] = '\0';
    for (size_t i = 0; i < MONGODB_SHAPES; i++) {
        size_t used = strlen(to);
        if (sample->count[i] > 0) {
            (void)snprintf(to + used, to_bytes - used, "%s%s: %u", used > 0 ? ", " : "", names[i],
                           sample->count[i]);
        }
    }
}
