/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the values of options and places them in a job. */
#include "engine/draft.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_write.h"
#include "base/long_text.h"
#include "base/str.h"
#include "base/text.h"
#include "base/words.h"
#include "data/age.h"
#include "store/restore.h"

constexpr size_t NAME_BYTES = 128;
constexpr size_t LIST_BYTES_MAX = 128 * 1024 * 1024;

bool dr_option_parse_number(const struct dr_option *o, const char *text, uint64_t *out)
{
    uint64_t ms = 0;
    if (o->type == DR_OPT_DAYS || o->type == DR_OPT_MS) {
        return dr_parse_span(text, o->type == DR_OPT_DAYS ? DR_DAY_MS : 1, out);
    }
    if (o->type != DR_OPT_DURATION && o->type != DR_OPT_SIGNED_DURATION) {
        return o->type == DR_OPT_SIZE ? dr_parse_size(text, out) : dr_parse_count(text, out);
    }
    if (!dr_parse_duration_ms(text, &ms)) {
        return false;
    }
    *out = ms / DR_SECOND_MS + (ms % DR_SECOND_MS != 0);
    return true;
}

/* Whether an option's name ends in a unit, as archive-days does. */
static bool names_unit(const char *name)
{
    const char *dash = strrchr(name, '-');
    return dash != nullptr && dr_is_listed(dash + 1, "ms days");
}

/* What a bare number means. */
struct bare_unit {
    const char *name, *suffix, *others;
};

static const struct bare_unit *bare_unit_of(const struct dr_option *o)
{
    static const struct bare_unit seconds = {"second", "s", "m, h, d"};
    static const struct bare_unit days = {"day", "d", "w"};
    static const struct bare_unit milliseconds = {"millisecond", "ms", "s, m"};
    if (o->type == DR_OPT_DURATION || o->type == DR_OPT_SIGNED_DURATION) {
        return &seconds;
    }
    if (o->type == DR_OPT_DAYS) {
        return &days;
    }
    return o->type == DR_OPT_MS ? &milliseconds : nullptr;
}

bool dr_option_unit_warning(const struct dr_option *o, const char *text, char *buf,
                            size_t buf_bytes)
{
    const char *name = o->name;
    const struct bare_unit *unit = bare_unit_of(o);
    uint64_t count = 0;
    if (unit == nullptr || names_unit(name) || !dr_is_bare_number(text) ||
        !dr_option_parse_number(o, text, &count) || count == 0 || count > UINT32_MAX) {
        return false;
    }
    const unsigned n = (unsigned)count;
    const char *plural = n == 1 ? "" : "s";
    (void)snprintf(buf, buf_bytes, "--%s %u means %u %s%s; write %u%s, or another unit (%s)", name,
                   n, n, unit->name, plural, n, unit->suffix, unit->others);
    return true;
}

/* The token server's options are in seconds by its specification. */
enum dr_code dr_option_check_span(const struct dr_option *o, const char *text, struct dr_err *err)
{
    if (o->type != DR_OPT_DURATION || o->is_optparse ||
        !dr_is_listed(o->name, "grace-period idle expire older-than")) {
        return DR_OK;
    }
    DR_AUTO(free) char *name = dr_asprintf("--%s", o->name);
    return dr_age_check_spelling(name, text, false, err);
}

static json_t *real_of(const char *text)
{
    char *end = nullptr;
    const double value = strtod(text, &end);
    return end != text && *end == '\0' && isfinite(value) ? json_real(value) : json_string(text);
}

static json_t *query_of(const char *text)
{
    struct dr_err ignored;
    json_t *value = nullptr;
    return dr_json_parse("", text, strlen(text), &value, &ignored) == DR_OK ? value
                                                                            : json_string(text);
}

/* The value of an option as JSON by its type. A wrong number stays a text, which the job's parser
 * refuses by name. */
static json_t *value_of(const struct dr_option *o, const char *text)
{
    uint64_t u = 0;
    int64_t i = 0;
    switch (o->type) {
    case DR_OPT_FLAG:
        return json_true();
    case DR_OPT_QUERY:
        return query_of(text);
    case DR_OPT_TEXT:
    case DR_OPT_NAME:
    case DR_OPT_JSON:
        return json_string_nocheck(text);
    case DR_OPT_REAL:
        return real_of(text);
    case DR_OPT_I64:
        return dr_parse_i64(text, &i) ? json_integer(i) : json_string(text);
    case DR_OPT_U64:
    case DR_OPT_SIZE:
    case DR_OPT_DURATION:
    case DR_OPT_SIGNED_DURATION:
    case DR_OPT_DAYS:
    case DR_OPT_MS:
        if (dr_option_parse_number(o, text, &u) && u <= INT64_MAX) {
            return json_integer((json_int_t)u);
        }
        return json_string(text);
    }
    return nullptr;
}

/* The member `key`, which `create` makes when it is missing. NULL if a text is not UTF-8. */
static json_t *member(json_t *object, const char *key, json_t *(*create)(void))
{
    if (json_object_get(object, key) == nullptr &&
        json_object_set_new(object, key, create()) != 0) {
        return nullptr;
    }
    return json_object_get(object, key);
}

json_t *dr_draft_list(json_t *given, const struct dr_option *o)
{
    return member(given, o->name, json_array);
}

/* A path or a label that stays out of the job need not be UTF-8. */
static bool takes_any_bytes(const struct dr_option *o)
{
    return o->key == nullptr && dr_is_listed(o->value, "FILE DIR FOLDER URL TEXT");
}

enum dr_code dr_draft_give(json_t *given, const struct dr_option *o, const char *text,
                           struct dr_err *err)
{
    char name[NAME_BYTES];
    json_t *value = nullptr;
    json_t *list = o->is_many ? dr_draft_list(given, o) : nullptr;
    (void)snprintf(name, sizeof name, "--%s", o->name);
    if (list != nullptr && o->skips_empty && text[0] == '\0') {
        return DR_OK;
    }
    if (o->type != DR_OPT_FLAG && !takes_any_bytes(o) && !dr_is_utf8(text, strlen(text))) {
        return dr_fail(err, DR_INPUT, "%s: the value is not valid UTF-8; convert it", name);
    }
    DR_TRY(dr_option_check_span(o, text, err));
    if (o->type == DR_OPT_JSON) {
        const enum dr_code rc = dr_json_parse(name, text, strlen(text), &value, err);
        if (rc != DR_OK && strpbrk(text, "{[") == nullptr) {
            return dr_fail(err, rc, "%s: expected JSON; the command's help has an example", name);
        }
        DR_TRY(rc);
    } else {
        value = value_of(o, text);
    }
    int failed = o->is_many ? json_array_append_new(list, value)
                            : json_object_set_new(given, o->name, value);
    return failed == 0 ? DR_OK : dr_fail_text(err);
}

static enum dr_code set_key(const struct dr_option *o, const json_t *values, json_t *job,
                            struct dr_err *err)
{
    char outer[NAME_BYTES];
    const char *dot = strchr(o->key, '.');
    (void)snprintf(outer, sizeof outer, "%.*s", (int)strcspn(o->key, "."), o->key);
    json_t *object = dot != nullptr ? member(job, outer, json_object) : job;
    const char *key = dot != nullptr ? dot + 1 : o->key;
    json_t *value = json_object_get(values, o->name);
    json_t *earlier = json_object_get(object, key);
    const bool adds_decisions =
        strcmp(o->key, "accept") == 0 && json_is_array(earlier) && earlier != value;
    int failed =
        adds_decisions ? json_array_extend(earlier, value) : json_object_set(object, key, value);
    return failed == 0 ? DR_OK : dr_fail_text(err);
}

enum dr_code dr_draft_set_keys(const struct dr_option *options, const json_t *given, json_t *job,
                               struct dr_err *err)
{
    for (const struct dr_option *o = options; o->name != nullptr; o++) {
        if (o->key != nullptr && json_object_get(given, o->name) != nullptr) {
            DR_TRY(set_key(o, given, job, err));
        }
    }
    return DR_OK;
}

/* A list that cannot be read is the user's input, whatever the cause. */
static enum dr_code as_input_error(enum dr_code rc)
{
    return rc == DR_OK || rc == DR_NOMEM ? rc : DR_INPUT;
}

enum dr_code dr_draft_load_list(const char *path, char **text_out, struct dr_err *err)
{
    return as_input_error(dr_text_load(path, LIST_BYTES_MAX, text_out, err));
}

enum dr_code dr_draft_load_long_list(const char *path, json_t **out, struct dr_err *err)
{
    return as_input_error(dr_long_text_load(path, LIST_BYTES_MAX, out, err));
}

/* ---- COLUMN=VALUE ---- */

/* Only the archive knows whether 40 or true is a text; see archive/rows/match.c. */
static json_t *match_value(const char *text)
{
    DR_AUTO(json) json_t *other = json_loads(text, JSON_DECODE_ANY, nullptr);
    return json_is_number(other) || json_is_boolean(other) ? json_pack("{s:s}", "as_typed", text)
                                                           : json_string(text);
}

enum dr_code dr_draft_add_match(json_t *filter, const char *word, const char *alternative,
                                struct dr_err *err)
{
    const size_t length = strcspn(word, "=");
    if (length == 0 || word[length] == '\0' || strchr("<>! ", word[length - 1]) != nullptr) {
        return dr_fail(err, DR_USAGE,
                       "\"%.60s\" is not COLUMN=VALUE; for other comparisons use %s, as in "
                       "{\"id\": {\"lt\": 100}}",
                       word, alternative);
    }
    if (json_object_getn(filter, word, length) != nullptr) {
        return dr_fail(err, DR_USAGE,
                       "%.*s is given twice; for several values use %s, as in "
                       "{\"id\": {\"in\": [1, 2]}}",
                       (int)length, word, alternative);
    }
    return json_object_setn_new(filter, word, length, match_value(word + length + 1)) == 0
               ? DR_OK
               : dr_fail(err, DR_INPUT, "COLUMN=VALUE is not valid UTF-8; convert it");
}

/* ---- DR_OPTIONS_FIT ---- */

static const struct fit_option {
    const char *name, *key;
    const char *pair; /* how its value is written; NULL: a name alone */
} fit_options[] = {
    {"drop-column", "drop_column", nullptr},       {"convert-column", "convert_column", nullptr},
    {"rename-column", "rename_column", "OLD=NEW"}, {"fill-column", "fill_column", "COLUMN=VALUE"},
    {"rename-table", "rename_table", "OLD=NEW"},
};

static enum dr_code add_value(json_t *values, const struct fit_option *o, const char *text,
                              struct dr_err *err)
{
    const size_t name_bytes = o->pair == nullptr ? strlen(text) : strcspn(text, "=");
    const bool may_be_empty = strcmp(o->key, "fill_column") == 0;
    if (name_bytes == 0 ||
        (o->pair != nullptr &&
         (text[name_bytes] == '\0' || (text[name_bytes + 1] == '\0' && !may_be_empty)))) {
        return dr_fail(err, DR_USAGE, "--%s: expected %s", o->name,
                       o->pair != nullptr ? o->pair : "the name of a column");
    }
    int bad = o->pair == nullptr ? json_array_append_new(values, json_string(text))
                                 : json_object_setn_new(values, text, name_bytes,
                                                        json_string(text + name_bytes + 1));
    return bad == 0 ? DR_OK : dr_fail_text(err);
}

enum dr_code dr_draft_fit(const json_t *given, json_t *fit, struct dr_err *err)
{
    for (size_t i = 0; i < sizeof fit_options / sizeof fit_options[0]; i++) {
        const struct fit_option *o = &fit_options[i];
        const json_t *texts = json_object_get(given, o->name);
        if (texts == nullptr) {
            continue;
        }
        json_t *values = o->pair == nullptr ? json_array() : json_object();
        DR_TRY(dr_json_set(fit, o->key, values, err));
        for (size_t n = 0; n < json_array_size(texts); n++) {
            DR_TRY(add_value(values, o, json_string_value(json_array_get(texts, n)), err));
        }
    }
    if (json_object_get(given, "undo-without-triggers") != nullptr) {
        DR_TRY(dr_json_set(fit, DR_FIT_WITHOUT_TRIGGERS, json_true(), err));
    }
    return DR_OK;
}
