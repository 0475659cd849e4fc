/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and guards a "mongodb.purge" job, and stores the queries that the survey has settled. */
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "data/warning.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "jobs/mongodb/purge/kind.h"

constexpr int TENANT_BYTES_MAX = 1000;

static bool has(const struct dr_request *r, const char *key)
{
    return json_object_get(r->json, key) != nullptr;
}

static enum dr_code check_field(const struct dr_jr *jr, const char *key, const char *name,
                                struct dr_err *err)
{
    size_t bytes = name == nullptr ? 0 : strlen(name);
    if (name == nullptr || (bytes > 0 && bytes <= DR_REQUEST_NAME_BYTES_MAX && name[0] != '$' &&
                            name[0] != '.' && name[bytes - 1] != '.' &&
                            strstr(name, "..") == nullptr && strstr(name, ".$") == nullptr)) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "%s.%s: expected the name of a field, such as createdAt or meta.at, of at most "
                   "%d bytes",
                   jr->path, key, DR_REQUEST_NAME_BYTES_MAX);
}

static enum dr_code read_age(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    DR_TRY(dr_age_read(
        jr, r, DR_AGE_COLUMN | DR_AGE_BY_TENANT | DR_AGE_NEWEST | DR_AGE_SEPARATE_KEYS, err));
    const struct dr_age *age = r->age;
    if (age == nullptr) {
        return DR_OK;
    }
    if (has(r, "field") && age->span.months == 0 && age->span.ms % DR_SECOND_MS == 0 &&
        !json_is_object(json_object_get(r->json, "older_than")) && age->has_limit) {
        DR_TRY(dr_json_set(r->json, "older_than",
                           json_integer((json_int_t)(age->span.ms / DR_SECOND_MS)), err));
    }
    const struct {
        const char *key, *name;
    } fields[] = {{has(r, "field") ? "field" : "older_than.column", age->column},
                  {"older_than.tenant", age->tenant},
                  {"keep_newest.by", age->newest.by}};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        DR_TRY(check_field(jr, fields[i].key, fields[i].name, err));
    }
    for (uint32_t i = 0; i < age->newest.per_count; i++) {
        DR_TRY(check_field(jr, "keep_newest.per", age->newest.per[i], err));
    }
    r->allow_scan |=
        age->newest.count > 0; /* it ranks all documents; the survey asks for an index */
    return DR_OK;
}

static enum dr_code read_tenant(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const char *field = nullptr;
    const json_t *value = nullptr;
    (void)dr_jr_string(jr, "tenant_field", false, &field);
    (void)dr_jr_any(jr, "tenant", field != nullptr, &value);
    if (jr->rc != DR_OK || value == nullptr) {
        return jr->rc;
    }
    if (field == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: ‹tenant› needs ‹tenant_field›", jr->path);
    }
    if (json_is_integer(value)) {
        json_t *text = json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value));
        DR_TRY(dr_json_set(r->json, "tenant", text, err));
    } else if (json_string_length(value) == 0 || json_string_length(value) > TENANT_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "%s.tenant: expected a whole number, or 1 to %d bytes of text", jr->path,
                       TENANT_BYTES_MAX);
    }
    r->whole_collection = true; /* a collection may well hold only this customer's documents */
    return check_field(jr, "tenant_field", field, err);
}

enum dr_code dr_mongodb_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_mongodb_drop *d = r->details;
    const json_t *ignored = nullptr;
    bool is_exact = false;
    (void)dr_jr_bool(jr, "exact_types", false, &is_exact);
    (void)dr_jr_object(jr, "selections", false, &ignored); /* every survey replaces it */
    (void)dr_jr_object(jr, "among", false, &ignored);
    DR_TRY(dr_mongodb_drop_parse_shared(jr, r, err));
    if (r->json == nullptr) {
        r->json = json_deep_copy(jr->object);
    }
    /* The adapter knows a purge by this key, and erases nothing in a collection that it lacks. */
    if (!has(r, "selections")) {
        DR_TRY(dr_json_set(r->json, "selections", json_object(), err));
    }
    d->has_filter = d->is_purge = d->takes_time_series = true;
    DR_TRY(read_age(jr, r, err));
    DR_TRY(read_tenant(jr, r, err));
    if (r->age == nullptr && !has(r, "tenant_field") && !has(r, "filter")) {
        return dr_fail(err, DR_INPUT,
                       "%s: select documents with ‹older_than›, ‹keep_newest›, "
                       "‹tenant_field› or ‹filter›; %s",
                       jr->path, dr_mongodb_empty_filter_remedy(r));
    }
    if (json_equal(json_object_get(r->json, "field"), json_object_get(r->json, "tenant_field"))) {
        return dr_fail(err, DR_INPUT, "%s: ‹field› and ‹tenant_field› must differ", jr->path);
    }
    return r->collections.count > 0 || has(r, "tenant_field")
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s: an age needs ‹collections›", jr->path);
}

enum dr_code dr_mongodb_purge_guard(const struct dr_request *r, struct dr_err *err)
{
    /* Each of these would be taken for text, match nothing, and look like success. */
    static const char *const wrappers[] = {"\"",    "'",           "{",         "ObjectId(",
                                           "UUID(", "NumberLong(", "NumberInt("};
    const char *tenant = dr_json_get_text(r->json, "tenant");
    for (size_t i = 0; tenant != nullptr && i < sizeof wrappers / sizeof wrappers[0]; i++) {
        if (dr_starts_with(tenant, wrappers[i])) {
            return dr_fail(err, DR_INPUT,
                           "write the tenant's value without %s: it matches the string, number, "
                           "ObjectId or UUID that is written this way",
                           wrappers[i]);
        }
    }
    return has(r, "filter") ? dr_mongodb_drop_guard(r, err) : DR_OK;
}

/* Takes the moment, the oldest document, and the queries of "keep_newest". */
static enum dr_code resolve_age(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = nullptr;
    struct dr_age *age = r->age;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    const json_t *selection = json_object_get(extra, "selection");
    DR_AUTO(json) json_t *among = json_object();
    dr_age_fix(age, dr_json_get_integer(selection, "now_ms"), 0);
    DR_JSON_MEMBERS (name, facts, json_object_get(selection, "facts")) {
        const int64_t overdue_s = dr_json_get_integer(facts, "overdue_s");
        dr_age_note_oldest(age, dr_json_get_integer(facts, "oldest_ms"),
                           (struct dr_age_span){.is_forever = true});
        age->overdue_s = overdue_s > age->overdue_s ? overdue_s : age->overdue_s;
        age->undated += (double)dr_json_get_integer(facts, "undated");
        age->has_undated |= json_object_get(facts, "undated") != nullptr;
        if (json_object_get(facts, "among") != nullptr) {
            dr_json_put(&among, name, json_incref(json_object_get(facts, "among")));
        }
    }
    if (age->newest.count > 0) {
        DR_TRY(dr_json_set(r->json, "among", json_incref(among), err));
    }
    return DR_OK;
}

/* The surveyed collections become the named ones, so that protected names are checked. */
enum dr_code dr_mongodb_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                      struct dr_err *err)
{
    const char **names = dr_arena_array(r->arena, s->collection_count + 1, sizeof *names);
    json_t *all = json_object();
    DR_TRY(dr_json_set(r->json, "selections", all, err));
    size_t bytes = 0;
    for (uint32_t i = 0; i < s->collection_count; i++) {
        const struct dr_collection *c = &s->collection[i];
        json_t *query = nullptr;
        names[i] = dr_arena_strdup(r->arena, c->name + strlen(r->database) + 1);
        if (c->filter_text == nullptr) { /* the plan refuses it, and says why */
            continue;
        }
        bytes += strlen(c->filter_text);
        if (bytes > (size_t)DR_JSON_BYTES_MAX / 4 * 3) {
            return dr_fail(err, DR_REFUSED, "%s: the selection exceeds 3 MiB; select fewer files",
                           c->name);
        }
        DR_TRY(dr_json_parse("filter", c->filter_text, strlen(c->filter_text), &query, err));
        DR_TRY(dr_json_set(all, names[i], query, err));
    }
    r->collections = (struct dr_names){.count = s->collection_count, .name = names};
    return r->age == nullptr ? DR_OK : resolve_age(r, s, err);
}
