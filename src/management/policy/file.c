/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the policy file, and the keys that make a job a policy. Any thread. */
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/file.h"
#include "base/named.h"
#include "base/url.h"
#include "data/literals.h"
#include "engine/operation/show.h"
#include "engine/request/paths.h"
#include "engine/request/tier.h"
#include "engine/schema/schema.h"
#include "management/policy/policy_private.h"

constexpr int FACTOR_MAX = 1000000;
constexpr int SPAN_DAYS_MAX = 3650;

const char *const dr_policy_own_keys[] = {
    "schedule",      "timezone",    "description",   "enabled",   "approve_factor",
    "approve_above", "alert_after", "overdue_after", "plan_time", nullptr};

/* --- the set ---------------------------------------------------------------------------------- */

struct dr_policy_set *dr_policy_set_create(void)
{
    struct dr_policy_set *set = dr_calloc(1, sizeof *set);
    set->arena = dr_arena_create(POLICY_ARENA_BYTES);
    return set;
}

void dr_policy_set_destroy(struct dr_policy_set *set)
{
    if (set != nullptr) {
        for (size_t i = 0; i < set->count; i++) {
            json_decref(set->at[i].keys);
        }
        dr_arena_destroy(set->arena);
        dr_free(set);
    }
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct dr_policy *)a)->name, ((const struct dr_policy *)b)->name);
}

const struct dr_policy *dr_policy_find(const struct dr_policy_set *set, const char *name)
{
    const struct dr_policy key = {.name = name};
    return set == nullptr || set->count == 0
               ? nullptr
               : bsearch(&key, set->at, set->count, sizeof key, compare_names);
}

/* Takes `keys`. */
static struct dr_policy *add_policy(struct dr_policy_set *set, const char *name, json_t *keys)
{
    name = dr_arena_strdup(set->arena, name);
    if (keys == nullptr) {
        return nullptr;
    }
    DR_ARRAY_GROW_IN(set->arena, set->at, set->count, set->room);
    set->at[set->count] = (struct dr_policy){.name = name,
                                             .keys = keys,
                                             .is_enabled = true,
                                             .approve_factor = POLICY_FACTOR_DEFAULT,
                                             .approve_above = POLICY_ABOVE_DEFAULT,
                                             .alert_after_ms = DR_POLICY_BY_SCHEDULE,
                                             .overdue_after_ms = DR_POLICY_BY_SCHEDULE,
                                             .plan_ms = DR_HOUR_MS};
    return &set->at[set->count++];
}

/* --- a policy's own keys ---------------------------------------------------------------------- */

static void read_schedule(struct dr_jr *jr, struct dr_policy *p)
{
    const char *text = nullptr;
    if (dr_jr_string(jr, "schedule", true, &text) &&
        (jr->rc = dr_cron_parse(text, &p->cron, jr->err)) != DR_OK) {
        dr_wrap(jr->err, "%s.schedule", jr->path);
    }
}

static void read_zone(struct dr_jr *jr, struct dr_policy_set *set, struct dr_policy *p)
{
    const char *name = "UTC";
    (void)dr_jr_string(jr, "timezone", false, &name);
    for (size_t i = 0; i < set->zone_count; i++) {
        if (strcmp(dr_zone_name(set->zone[i]), name) == 0) {
            p->zone = set->zone[i];
            return;
        }
    }
    struct dr_zone *zone = dr_arena_alloc(set->arena, sizeof *zone);
    DR_ARRAY_GROW_IN(set->arena, set->zone, set->zone_count, set->zone_room);
    if (dr_zone_load(name, zone)) {
        p->zone = set->zone[set->zone_count++] = zone;
    } else {
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.timezone: unknown time zone; write one such as Europe/Berlin, UTC or "
                         "+02:00",
                         jr->path);
    }
}

static void read_span(struct dr_jr *jr, const char *key, uint64_t min_s, uint64_t *ms)
{
    uint64_t seconds = 0;
    if (dr_jr_span(jr, key, false, DR_SECOND_MS, min_s, SPAN_DAYS_MAX * (DR_DAY_MS / 1000ULL),
                   &seconds)) {
        *ms = seconds * DR_SECOND_MS;
    }
}

constexpr int OWN_PARTS = 3;

/* In parts, so that one mistake does not hide the others. */
static enum dr_code read_own_part(struct dr_policy_set *set, struct dr_policy *p, int part,
                                  struct dr_err *err)
{
    struct dr_jr jr;
    const char *description = nullptr;
    dr_jr_init(&jr, p->keys, "policy", err);
    if (part == 0) {
        read_schedule(&jr, p);
    } else if (part == 1) {
        read_zone(&jr, set, p);
    } else {
        (void)dr_jr_string(&jr, "description", false, &description);
        (void)dr_jr_bool(&jr, "enabled", false, &p->is_enabled);
        (void)dr_jr_count(&jr, "approve_above", false, 0, INT64_MAX, &p->approve_above);
        read_span(&jr, "alert_after", 0, &p->alert_after_ms);
        read_span(&jr, "overdue_after", 0, &p->overdue_after_ms);
        read_span(&jr, "plan_time", 1, &p->plan_ms);
        if (dr_jr_real(&jr, "approve_factor", false, 0, FACTOR_MAX, &p->approve_factor) &&
            p->approve_factor > 0 && p->approve_factor < 1) {
            return dr_fail(err, DR_INPUT,
                           "policy.approve_factor: must be at least 1, or 0 for off");
        }
        const enum dr_code rc = jr.rc;
        jr.err = nullptr; /* the job's reader reports this one */
        read_span(&jr, "run_time", 1, &p->run_ms);
        return rc;
    }
    return jr.rc;
}

json_t *dr_policy_parse_stored(const char *text)
{
    dr_literals_note(DR_LITERALS_OF_POLICIES, text);
    json_t *j = nullptr;
    const size_t bytes = strlen(text);
    return bytes > 0 && dr_json_parse_upto("policy", text, bytes, bytes, &j, nullptr) == DR_OK
               ? j
               : nullptr;
}

enum dr_code dr_policy_set_add_row(struct dr_policy_set *set, const struct dr_policy_row *row,
                                   struct dr_err *err)
{
    static const struct dr_zone utc;
    struct dr_policy *p = add_policy(set, row->name, dr_policy_parse_stored(row->text));
    if (p == nullptr) {
        return dr_fail_text(err);
    }
    p->text = row->text;
    p->job = row->job;
    enum dr_code rc = read_own_part(set, p, 0, err);
    for (int part = 1; rc == DR_OK && part < OWN_PARTS; part++) {
        rc = read_own_part(set, p, part, err);
    }
    if (rc == DR_INPUT && p->zone == nullptr && p->cron.bits[DR_CRON_WEEKDAY] != 0) {
        p->zone = &utc; /* this machine lacks the zone; lists and alerts must work anyway */
        dr_err_clear(err);
        return read_own_part(set, p, OWN_PARTS - 1, err);
    }
    return rc;
}

/* --- the file --------------------------------------------------------------------------------- */

struct loading {
    struct dr_policy_set *set;
    const struct dr_job_rules *rules;
    struct dr_yaml *document;
    const char *path;
    struct dr_zone here;
    const json_t *defaults;
    json_t *stores, *mistakes;
    size_t mistake_count;
    struct dr_err first;
};

static void note_mistake(struct loading *l, const char *policy, const struct dr_err *why)
{
    const unsigned line = why->place.line;
    if (l->mistake_count++ == 0 || why->code == DR_NOMEM) {
        l->first = *why;
    }
    (void)json_array_append_new(
        l->mistakes, json_pack("{s:o, s:o, s:o, s:o}", "file", dr_show_text_json(l->path), "line",
                               line > 0 ? json_integer(line) : json_null(), "policy",
                               dr_show_text_json(policy), "message", dr_show_text_json(why->msg)));
}

/* A value that the policy takes from the defaults is wrong there. */
static void locate_mistake(struct loading *l, const char *name, const json_t *node,
                           struct dr_err *why)
{
    char key[DR_NAME_BYTES] = "";
    const char *path = dr_err_path_below(&why->place, "policy");
    if (path != nullptr) {
        (void)snprintf(key, sizeof key, "%.*s", (int)strcspn(path, ".:["), path);
    }
    const bool is_default =
        json_object_get(node, key) == nullptr && json_object_get(l->defaults, key) != nullptr;
    dr_yaml_locate(l->document, is_default ? l->defaults : node, "policy", why);
    note_mistake(l, name, why);
}

/* A daemon and cron have other working directories than the file's author. */
static int anchor_path(const struct loading *l, json_t *keys, const char *key)
{
    const char *url = dr_json_get_text(keys, key);
    const char *slash = strrchr(l->set->path, '/');
    return !dr_url_is_relative(url) || slash == nullptr
               ? 0
               : json_object_set_new(keys, key,
                                     json_sprintf(DR_URL_FILE "%.*s/%s",
                                                  (int)(slash - l->set->path), l->set->path,
                                                  strchr(url, ':') + 1));
}

static int anchor_tier(const struct loading *l, json_t *keys)
{
    const char *place = dr_json_get_text(keys, "tier_to");
    if (!dr_request_is_relative_tier(place)) {
        return 0;
    }
    DR_AUTO(free) char *path = dr_path_beside(l->set->path, place);
    return json_object_set_new(keys, "tier_to", json_string(path));
}

/* A null takes a default away. NULL if a text is not UTF-8. */
static json_t *merge_keys(const struct loading *l, json_t *node)
{
    json_t *keys = l->defaults != nullptr ? json_deep_copy(l->defaults) : json_object();
    int bad = 0;
    DR_JSON_MEMBERS (key, value, node) {
        json_t *given = json_object_get(keys, key);
        if (json_is_null(value) && (given != nullptr || strcmp(key, "description") == 0)) {
            (void)json_object_del(keys, key);
        } else if (strcmp(key, "tuning") == 0 && json_is_object(value) && json_is_object(given)) {
            bad |= json_object_update(given, value);
        } else {
            bad |= json_object_set(keys, key, value);
        }
    }
    const json_t *zone = json_object_get(keys, "timezone");
    if (zone == nullptr ||
        (json_is_string(zone) && strcmp(json_string_value(zone), "local") == 0)) {
        bad |= json_object_set_new(keys, "timezone", json_string(dr_zone_name(&l->here)));
    }
    bad |= anchor_tier(l, keys);
    if ((bad | anchor_path(l, keys, "store") | anchor_path(l, keys, "dest")) != 0) {
        json_decref(keys);
        return nullptr;
    }
    return keys;
}

static bool is_name(const char *name)
{
    for (const char *at = name; *at != '\0'; at++) {
        if (iscntrl((unsigned char)*at) != 0 || *at == '@') {
            return false;
        }
    }
    return name[0] != '\0' && strlen(name) < DR_POLICY_NAME_BYTES;
}

static void read_policy(struct loading *l, const json_t *all, const char *name, json_t *node)
{
    struct dr_err why = {};
    struct dr_policy *p = nullptr;
    if (!is_name(name)) {
        (void)dr_yaml_fail(l->document, all, name, &why,
                           "a policy's name must be 1 to %d bytes, without @ or control characters",
                           DR_POLICY_NAME_BYTES - 1);
    } else if (!json_is_object(node)) {
        (void)dr_yaml_fail(l->document, all, name, &why,
                           "expected the policy's keys, such as store and schedule");
    } else if ((p = add_policy(l->set, name, merge_keys(l, node))) == nullptr) {
        (void)dr_fail_text(&why);
    }
    if (p == nullptr) {
        note_mistake(l, name, &why);
        return;
    }
    for (int part = 0; part < OWN_PARTS; part++) {
        if (read_own_part(l->set, p, part, &why) != DR_OK) {
            locate_mistake(l, name, node, &why);
        }
    }
    if (dr_policy_check_job(p, l->rules, l->stores, l->set->arena, &why) != DR_OK) {
        locate_mistake(l, name, node, &why);
    }
}

static void read_document(struct loading *l)
{
    struct dr_err why = {};
    struct dr_jr jr;
    const json_t *all = nullptr;
    const json_t *ignored = nullptr;
    dr_jr_init(&jr, dr_yaml_root(l->document), "file", &why);
    if (dr_jr_any(&jr, "policies", true, &ignored) && !json_is_null(ignored)) {
        (void)dr_jr_object(&jr, "policies", true, &all);
    }
    (void)dr_jr_object(&jr, "defaults", false, &l->defaults);
    (void)dr_jr_any(&jr, "$schema", false, &ignored);
    if (dr_jr_finish(&jr) != DR_OK) {
        dr_yaml_locate(l->document, nullptr, "file", &why);
        note_mistake(l, nullptr, &why);
    }
    if (json_object_size(all) > DR_POLICIES_MAX) {
        (void)dr_yaml_fail(l->document, all, nullptr, &why, "at most %d policies are allowed",
                           DR_POLICIES_MAX);
        note_mistake(l, nullptr, &why);
        return;
    }
    DR_JSON_MEMBERS (name, node, all) {
        read_policy(l, all, name, node);
    }
}

/* The file itself may be a link that is replaced, so only its folder is resolved. */
const char *dr_policy_whole_path(struct dr_arena *a, const char *path)
{
    char whole[PATH_MAX];
    const char *slash = strrchr(path, '/');
    const char *name = slash != nullptr ? slash + 1 : path;
    const char *folder = dr_arena_printf(a, "%.*s.", (int)(name - path), path);
    return realpath(folder, whole) == nullptr
               ? dr_arena_strdup(a, path)
               : dr_arena_printf(a, "%s/%s", whole[1] != '\0' ? whole : "", name);
}

static enum dr_code find_file(struct loading *l, struct dr_err *err)
{
    struct stat status = {};
    if (strcmp(l->path, "-") != 0 && stat(l->path, &status) != 0) {
        return errno == ENOENT
                   ? dr_fail(err, DR_NOT_FOUND, "%s: there is no such policy file", l->path)
                   : dr_fail_errno(err, errno, "read", l->path);
    }
    l->set->changed_at = (dr_wall_ms)status.st_mtime * 1000;
    l->set->path = dr_policy_whole_path(l->set->arena, l->path);
    return DR_OK;
}

static enum dr_code load(struct loading *l, struct dr_err *err)
{
    enum dr_code rc = find_file(l, err);
    if (rc == DR_NOT_FOUND) {
        return rc;
    }
    if (rc == DR_OK) {
        rc = dr_schema_load(DR_SCHEMA_POLICIES, l->path, &l->document, err);
    }
    if (rc != DR_OK) {
        note_mistake(l, nullptr, err);
    } else {
        l->path = dr_yaml_name(l->document);
        dr_zone_here(&l->here);
        read_document(l);
    }
    if (l->mistake_count == 0) {
        return DR_OK;
    }
    rc = l->first.code == DR_NOMEM ? DR_NOMEM : DR_INPUT;
    return l->mistake_count == 1
               ? dr_fail_as(err, rc, &l->first)
               : dr_fail_from(err, rc, &l->first, "%s (and %zu more; see drover policy check)",
                              l->first.msg, l->mistake_count - 1);
}

enum dr_code dr_policy_load(const char *path, const struct dr_job_rules *rules, json_t *mistakes,
                            struct dr_policy_set **out, struct dr_err *err)
{
    struct loading l = {.set = dr_policy_set_create(),
                        .rules = rules,
                        .path = path,
                        .stores = dr_named_list(),
                        .mistakes = mistakes};
    enum dr_code rc = l.stores == nullptr ? dr_fail_text(err) : load(&l, err);
    dr_yaml_destroy(l.document);
    json_decref(l.stores);
    if (rc != DR_OK) {
        dr_policy_set_destroy(l.set);
        l.set = nullptr;
    } else if (l.set->count > 0) {
        qsort(l.set->at, l.set->count, sizeof *l.set->at, compare_names);
    }
    *out = l.set;
    return rc;
}

char *dr_policy_default_path(const char *data_dir)
{
    static const char *const endings[] = {"yaml", "yml", "json"};
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        char *path = dr_asprintf("%s/policies.%s", data_dir, endings[i]);
        if (access(path, F_OK) == 0) {
            return path;
        }
        dr_free(path);
    }
    return dr_asprintf("%s/policies.%s", data_dir, endings[0]);
}
