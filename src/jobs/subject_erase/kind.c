/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "subject.erase" to the rest of drover, and reads its jobs. */
#include <inttypes.h>
#include <string.h>
#include <text/jobs/subject_erase/schema.yaml.h>

#include "engine/expiry/erasures.h"
#include "engine/privacy/subject/review.h"
#include "engine/queue/queue.h"
#include "jobs/subject_erase/convert/convert.h"
#include "jobs/subject_erase/kind_private.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/contradictions.h"

constexpr int TELLING_DIGITS_MIN = 6;

enum dr_code subject_read_map(const json_t *given, const char *name, struct dr_subject_map **out,
                              struct dr_err *err)
{
    if (given == nullptr || json_is_string(given)) {
        const char *text = json_string_value(given);
        if (text != nullptr && text[strspn(text, " \r\n")] != '\0' &&
            strpbrk(text, ":{") == nullptr) {
            return dr_fail(err, DR_INPUT,
                           "‹map› takes the map itself, not a path; leave it out for the default "
                           "map");
        }
        return text == nullptr ? dr_subject_map_load(nullptr, out, err)
                               : dr_subject_map_parse(name, text, out, err);
    }
    DR_AUTO(free) char *text = json_dumps(given, JSON_INDENT(1) | JSON_ENCODE_ANY);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_subject_map_parse(name, text, out, err);
}

/* The note goes into the certificate. A short number in it is more likely that of a ticket. */
static enum dr_code check_note(const json_t *job, const json_t *people, struct dr_err *err)
{
    const char *note = dr_json_get_text(job, "note");
    for (size_t i = 0; note != nullptr && i < json_array_size(people); i++) {
        DR_JSON_MEMBERS (name, value, json_array_get(people, i)) {
            if (json_string_length(value) >= TELLING_DIGITS_MIN &&
                strcasestr(note, json_string_value(value)) != nullptr) {
                return dr_fail(err, DR_INPUT,
                               "‹note› is kept in the certificate, so it must not contain the "
                               "person's %s; use the number of the request",
                               name);
            }
        }
    }
    return DR_OK;
}

/* Sets r->json, r->database and r->target. What is stored says how many people there are, and not
 * who they are. */
static enum dr_code make_stored_job(const json_t *job, uint64_t count, struct dr_request *r,
                                    struct dr_err *err)
{
    static const char *const left_out[] = {"people", "known", "map", "map_reviewed", "identity"};
    const struct subject_erasure *e = r->details;
    r->json = json_copy((json_t *)job);
    for (size_t i = 0; i < sizeof left_out / sizeof left_out[0]; i++) {
        (void)json_object_del(r->json, left_out[i]);
    }
    dr_json_put(&r->json, "people_count", json_integer((json_int_t)count));
    r->database = SUBJECT_RUNNER;
    r->target = count == 1 ? "1 person" : dr_arena_printf(r->arena, "%" PRIu64 " people", count);
    r->target = e->is_replay ? "erased people" : r->target;
    return r->json == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct subject_erasure *e = r->details;
    const json_t *people = nullptr, *known = nullptr, *map = nullptr, *ignored = nullptr;
    const char *identity = nullptr, *name = DR_SUBJECT_UNNAMED_MAP, *reviewed = nullptr;
    struct dr_date received = {}, since = {};
    uint64_t count = 0;
    const bool is_stored = dr_jr_u64(jr, "people_count", false, 0, DR_SUBJECT_PEOPLE_MAX, &count);
    (void)dr_jr_object(jr, "known", false, &known);
    (void)dr_jr_bool(jr, "replay", false, &e->is_replay);
    (void)dr_jr_bool(jr, "require_verified", false, &(bool){false}); /* see locate */
    (void)dr_jr_u64(jr, "finish", false, 1, INT64_MAX, &e->finishes);
    e->is_replay |= e->finishes != 0;
    e->job = subject_finish_job(jr->object);
    const bool has_since = dr_jr_date(jr, "since", false, &since);
    (void)dr_jr_any(jr, "people", !is_stored && known == nullptr && !e->is_replay, &people);
    (void)dr_jr_string(jr, "identity", false, &identity);
    (void)dr_jr_any(jr, "map", false, &map);
    (void)dr_jr_string(jr, "map_name", false, &name);
    (void)dr_jr_string(jr, "map_reviewed", false, &reviewed);
    (void)dr_jr_any(jr, "map_logins", false, &ignored); /* in older stored jobs */
    (void)dr_jr_date(jr, "received", false, &received);
    e->received_ms = received.seconds * DR_SECOND_MS;
    e->replay_since_ms = e->finishes != 0 ? 0 : since.seconds * DR_SECOND_MS;
    DR_TRY(jr->rc);
    if (e->is_replay ? people != nullptr || known != nullptr : has_since) {
        return dr_fail(err, DR_INPUT, "\"replay\" takes no people, and \"since\" needs \"replay\"");
    }
    if (is_stored && people == nullptr && known == nullptr) {
        return make_stored_job(jr->object, count, r, err);
    }
    e->known = e->is_replay ? json_object() : json_incref((json_t *)known);
    enum dr_code rc = subject_read_map(map, name, &e->map, err);
    if (rc != DR_OK && map == nullptr) { /* a client parses too, and only its daemon has the map */
        e->no_map = *err;
        dr_err_clear(err);
        return make_stored_job(jr->object, json_is_array(people) ? json_array_size(people) : 1, r,
                               err);
    }
    DR_TRY(rc);
    /* A replay repeats erasures that may be older than version 3, so it converts its map. */
    DR_TRY(e->is_replay ? DR_OK : dr_subject_map_check_version(e->map, err));
    DR_TRY(map != nullptr ? dr_review_parse(e->map, reviewed, err) : DR_OK);
    if (e->known != nullptr &&
        (people == nullptr || (json_is_array(people) && json_array_size(people) == 0))) {
        e->people = json_array();
    } else {
        DR_TRY(dr_subject_people_read(e->map, people, identity, &e->people, err));
        count = json_array_size(e->people);
    }
    DR_TRY(check_note(jr->object, e->people, err));
    return make_stored_job(jr->object, count, r, err);
}

static enum dr_code guard(const struct dr_request *r, struct dr_err *err)
{
    const struct subject_erasure *e = r->details;
    if (e->map == nullptr && e->no_map.code == DR_OK) {
        return dr_fail(err, DR_INPUT, "\"people_count\" belongs to a stored job; give ‹people›");
    }
    return e->received_ms > r->planned_at + DR_DAY_MS
               ? dr_fail(err, DR_INPUT, "‹received› lies in the future")
               : DR_OK;
}

/* Runs subject_erasure_prepare. What the exit code and the alert need goes into the record, which
 * outlasts the job. */
static enum dr_code locate(struct dr_request *r, const struct dr_context *context,
                           struct dr_err *err)
{
    struct subject_erasure *e = r->details;
    DR_TRY(subject_erasure_prepare(r, context, err));
    e->record.must_verify = !json_is_false(json_object_get(r->json, "require_verified"));
    if (context == nullptr || context->queue == nullptr) {
        return DR_OK;
    }
    const struct dr_erasure_request request = {.people = e->people,
                                               .places = e->search.recorded,
                                               .is_replay = e->is_replay,
                                               .is_repeat = e->repeats != nullptr,
                                               .finishes = (int64_t)e->finishes};
    return dr_erasure_note_covered(context->queue, &request, &e->record, err);
}

static void release(void *details)
{
    struct subject_erasure *e = details;
    json_decref(e->tier_rows);
    for (size_t i = 0; i < e->step_count; i++) {
        json_decref(e->step[i].job);
    }
    dr_free(e->step);
    dr_erasure_record_fini(&e->record);
    subject_search_fini(&e->search);
    dr_subject_map_destroy(e->map);
    json_decref(e->people);
    json_decref(e->known);
    json_decref(e->not_found_again);
    json_decref(e->job);
    json_decref(e->rest);
    json_decref(e->repeats);
    json_decref(e->retired);
    json_decref(e->unreviewed);
    json_decref(e->changed);
    json_decref(e->unmasked);
    json_decref(e->repeated);
}

static const struct dr_option keys[] = {
    {.key = "people_count", .shown = 1, .traits = DR_KEY_IN_TARGET},
    {},
};

const struct dr_kind dr_subject_erase_kind = {
    .name = "subject.erase",
    .schema = schema_yaml,
    .summary = "Erase people in every entry of a map",
    .say = {"erase", "erases", "erased or masked", "items"},
    .form = &subject_form,
    .runner = &subject_runner,
    .keys = keys,
    .fixed_store = SUBJECT_RUNNER ":",
    .has_own_database = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct subject_erasure),
    .parse = parse,
    .guard = guard,
    .locate = locate,
    .plan = subject_erasure_plan,
    .release = release,
};

/* ---- for the commands that only look ---- */

static enum dr_code find(struct dr_queue *q, const struct dr_subject_map *map, const json_t *people,
                         const json_t *request, enum dr_subject_detail detail, json_t **out,
                         struct dr_err *err)
{
    struct subject_search s = {.map = map,
                               .people = people,
                               .wants_items = detail == DR_SUBJECT_ITEMS,
                               .takes_shared = detail == DR_SUBJECT_HOLDS,
                               .takes_undecided = detail == DR_SUBJECT_HOLDS,
                               .keeps_connections = true};
    struct subject_archives archives = {};
    subject_archives_search(&s, q, &archives);
    subject_archives_fini(&s, &archives);
    subject_tables_close(&s);
    subject_guard_people(&s, request);
    json_t *holds = detail == DR_SUBJECT_HOLDS ? subject_holds(&s) : nullptr;
    *out = subject_ok(&s) ? subject_search_json(&s) : nullptr;
    (void)json_object_set_new(*out, "holds", holds);
    const enum dr_code rc = subject_have(&s, *out != nullptr) ? DR_OK : s.rc;
    if (rc != DR_OK && err != nullptr) {
        *err = s.err;
    }
    subject_search_fini(&s);
    return rc;
}

/* Every program that has the kinds links this file, and so has the service. */
__attribute__((constructor)) static void register_service(void)
{
    static const struct dr_subject_service service = {.kind = &dr_subject_erase_kind,
                                                      .find = find,
                                                      .convert = subject_convert_map,
                                                      .renew = subject_renew_map,
                                                      .is_empty = subject_rows_are_gone};
    dr_subject_service_register(&service);
}
