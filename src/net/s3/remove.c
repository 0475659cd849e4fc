/* SPDX-License-Identifier: Apache-2.0 */
/* Removes objects for good. In a versioned bucket a plain DELETE only hides an object, so there
 * every version is deleted by its id. Any thread. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/redact.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

constexpr int BULK_MAX = 1000;
constexpr size_t SETTING_BYTES = 32;

struct versions {
    struct dr_s3_version *items;
    size_t count, room;
};

struct removal {
    struct dr_s3 *s3;
    uint64_t limit_ms;
    struct dr_arena *arena;
    const char **names; /* sorted */
    size_t count, room;
    struct versions older, latest;
    bool has_current;
};

/* Reads one element of a bucket's setting, such as ?versioning. */
static enum dr_code read_setting(const struct removal *r, const char *setting, const char *element,
                                 char value_out[SETTING_BYTES], struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    s3_query_add(&query, setting, "");
    const struct s3_request request = {.action = "read the settings of",
                                       .method = "GET",
                                       .query = &query,
                                       .limit_ms = r->limit_ms};
    const enum dr_code rc = s3_send(r->s3, &request, &reply, err);
    dr_copy_text(value_out, SETTING_BYTES, rc == DR_OK ? s3_xml_text(reply.xml, element) : "");
    return rc;
}

/* Object Lock has no error code of its own. Amazon and MinIO name it in the message. */
static bool is_locked(const struct removal *r, const struct s3_reply *reply, enum dr_code rc)
{
    const char *message = s3_xml_text(reply->xml, "Message");
    char lock[SETTING_BYTES];
    if (strcasestr(message, "object lock") != nullptr || strstr(message, "WORM") != nullptr) {
        return true;
    }
    return rc == DR_DENIED && strcmp(reply->error_code, "AccessDenied") == 0 &&
           read_setting(r, "object-lock", "ObjectLockEnabled", lock, nullptr) == DR_OK &&
           lock[0] != '\0';
}

static enum dr_code delete_one(struct removal *r, struct dr_s3_version *v, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    char condition[300];
    (void)snprintf(condition, sizeof condition, "If-Match: %s", v->etag == nullptr ? "" : v->etag);
    s3_query_add(&query, "versionId", v->id);
    struct s3_request request = {.action = "remove",
                                 .header = v->etag == nullptr ? nullptr : condition,
                                 .method = "DELETE",
                                 .name = v->name,
                                 .query = &query,
                                 .limit_ms = r->limit_ms};
    enum dr_code rc = s3_send(r->s3, &request, &reply, err);
    if (rc == DR_UNSUPPORTED && request.header != nullptr) {
        request.header = nullptr;
        s3_reply_fini(&reply);
        rc = s3_send(r->s3, &request, &reply, err);
    }
    v->is_changed = rc == DR_EXISTS && v->etag != nullptr;
    if (rc == DR_NOT_FOUND || v->is_changed) {
        dr_err_clear(err);
        rc = DR_OK;
    } else if (rc != DR_OK && v->id != nullptr && is_locked(r, &reply, rc)) {
        char name[200];
        rc = dr_fail(
            err, DR_REFUSED,
            "cannot remove %.300s/%s: the bucket has Object Lock; wait until the "
            "retention ends, or lift the legal hold",
            r->s3->url,
            s3_printable(r->s3->hides_names ? dr_redact(v->name) : v->name, name, sizeof name));
        (void)dr_withhold(err, r->s3->hides_names ? v->name : nullptr, rc);
    }
    if (strcmp(reply.headers[S3_DELETE_MARKER].value, "true") == 0) {
        r->s3->versioning = S3_VERSIONED;
    }
    return rc;
}

/* XML forbids most control characters and changes line ends, which would name another object. */
static bool fits_xml(const char *key)
{
    const char *at = key;
    while ((unsigned char)*at >= ' ') {
        at++;
    }
    return *at == '\0' && at != key;
}

static enum dr_code send_bulk(struct removal *r, const struct dr_s3_version *items, size_t count,
                              struct s3_reply *reply, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(str) struct dr_str body = {};
    s3_query_add(&query, "delete", "");
    dr_str_add(&body, "<Delete xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">");
    for (size_t i = 0; i < count; i++) {
        DR_AUTO(free) char *key = dr_asprintf("%s%s", r->s3->prefix, items[i].name);
        if (fits_xml(key)) {
            dr_str_add(&body, "<Object>");
            dr_html_add(&body, "Key", key);
            if (items[i].id != nullptr) {
                dr_html_add(&body, "VersionId", items[i].id);
            }
            if (items[i].etag != nullptr) {
                dr_html_add(&body, "ETag", items[i].etag);
            }
            dr_str_add(&body, "</Object>");
        }
    }
    dr_str_add(&body, "</Delete>");
    const struct s3_request request = {.action = "remove objects in",
                                       .method = "POST",
                                       .query = &query,
                                       .body = body.data,
                                       .body_bytes = body.len,
                                       .root = "DeleteResult",
                                       .limit_ms = r->limit_ms,
                                       .is_slow = true};
    return s3_send(r->s3, &request, reply, err);
}

static bool is_confirmed(struct removal *r, const struct s3_xml *result,
                         const struct dr_s3_version *v)
{
    const size_t prefix_len = strlen(r->s3->prefix);
    for (const struct s3_xml *e = s3_xml_child(result, "Deleted"); e != nullptr; e = e->next) {
        const char *key = s3_xml_text(e, "Key");
        if (s3_xml_is(e, "Deleted") && strlen(key) >= prefix_len &&
            strcmp(key + prefix_len, v->name) == 0 &&
            (v->id == nullptr || strcmp(s3_xml_text(e, "VersionId"), v->id) == 0)) {
            if (strcmp(s3_xml_text(e, "DeleteMarker"), "true") == 0) {
                r->s3->versioning = S3_VERSIONED;
            }
            return true;
        }
    }
    return false;
}

/* What a bulk request does not confirm is deleted singly, which repeats it or explains why not.
 * Some servers have no bulk request. */
static enum dr_code delete_some(struct removal *r, struct dr_s3_version *items, size_t count,
                                struct dr_err *err)
{
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    enum dr_code rc = count > 1 ? send_bulk(r, items, count, &reply, err) : DR_OK;
    if (rc == DR_UNSUPPORTED || rc == DR_INPUT || rc == DR_DENIED) {
        rc = DR_OK;
    }
    for (size_t i = 0; i < count && rc == DR_OK; i++) {
        if (!is_confirmed(r, reply.xml, &items[i])) {
            DR_TRY(delete_one(r, &items[i], err));
        }
    }
    return rc;
}

static enum dr_code delete_all(struct removal *r, struct versions *list, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t done = 0; done < list->count && rc == DR_OK; done += BULK_MAX) {
        const size_t left = list->count - done;
        rc = delete_some(r, list->items + done, left < BULK_MAX ? left : BULK_MAX, err);
    }
    list->count = 0;
    return rc;
}

static void add_version(struct removal *r, struct versions *list, struct dr_s3_version version)
{
    DR_ARRAY_GROW_IN(r->arena, list->items, list->count, list->room);
    list->items[list->count++] = version;
}

static enum dr_code note_version(void *arg, const struct dr_s3_object *v, struct dr_err *err)
{
    struct removal *r = arg;
    const char **name = bsearch(&v->name, r->names, r->count, sizeof *r->names, dr_compare_texts);
    if (name == nullptr) {
        return DR_OK;
    }
    const struct dr_s3_version kept = {.name = *name, .id = dr_arena_strdup(r->arena, v->version)};
    add_version(r, v->is_latest ? &r->latest : &r->older, kept);
    return DR_OK;
}

static size_t folder_length(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash == nullptr ? 0 : (size_t)(slash - name) + 1;
}

/* Neighbours in one folder share one listing, of what their names have in common. */
static enum dr_code find_versions(struct removal *r, struct dr_err *err)
{
    for (size_t from = 0, upto = 0; from < r->count; from = upto) {
        const char *first = r->names[from];
        const size_t folder = folder_length(first);
        while (upto < r->count && folder_length(r->names[upto]) == folder &&
               strncmp(r->names[upto], first, folder) == 0) {
            upto++;
        }
        size_t len = 0;
        while (first[len] != '\0' && first[len] == r->names[upto - 1][len]) {
            len++;
        }
        while (len > 0 && ((unsigned char)first[len] & 0xC0) == 0x80) {
            len--; /* not inside a character */
        }
        const struct dr_s3_listing listing = {
            .prefix = dr_arena_printf(r->arena, "%.*s", (int)len, first),
            .limit_ms = r->limit_ms,
            .with_versions = true};
        DR_TRY(dr_s3_list(r->s3, &listing, note_version, r, err));
    }
    return DR_OK;
}

/* Where the setting cannot be read, the first delete marker shows that a bucket is versioned. */
static enum dr_code ask_for_versioning(struct removal *r, struct dr_err *err)
{
    char status[SETTING_BYTES];
    enum s3_versioning expected = S3_NOT_ASKED;
    const enum dr_code rc = read_setting(r, "versioning", "Status", status, err);
    if (dr_code_retry(rc) != DR_RETRY_NEVER) {
        return rc;
    }
    (void)atomic_compare_exchange_strong(&r->s3->versioning, &expected,
                                         status[0] != '\0' ? S3_VERSIONED : S3_UNVERSIONED);
    return DR_OK;
}

static enum dr_code remove_names(struct removal *r, struct dr_err *err)
{
    DR_TRY(r->s3->versioning == S3_NOT_ASKED ? ask_for_versioning(r, err) : DR_OK);
    if (r->s3->versioning != S3_VERSIONED) {
        for (size_t i = 0; i < r->count; i++) {
            add_version(r, &r->latest, (struct dr_s3_version){.name = r->names[i]});
        }
        DR_TRY(delete_all(r, &r->latest, err));
    }
    if (r->s3->versioning != S3_VERSIONED) {
        return DR_OK;
    }
    /* The latest go last, so that an interrupted removal never uncovers an old version. */
    DR_TRY(find_versions(r, err));
    DR_TRY(delete_all(r, &r->older, err));
    return delete_all(r, &r->latest, err);
}

enum dr_code dr_s3_remove(struct dr_s3 *s3, const char *const *names, size_t count,
                          uint64_t limit_ms, struct dr_err *err)
{
    if (count == 0) {
        return DR_OK;
    }
    struct removal r = {.s3 = s3,
                        .limit_ms = limit_ms,
                        .arena = dr_arena_create(16384),
                        .names = dr_memdup(names, count * sizeof *names),
                        .count = count};
    qsort(r.names, count, sizeof *r.names, dr_compare_texts);
    enum dr_code rc = remove_names(&r, err);
    dr_free(r.names);
    dr_arena_destroy(r.arena);
    return rc;
}

/* Visits nothing in a bucket without versions. They may have been turned on since the last call,
 * and a login needs no rights on versions until then. */
static enum dr_code list_if_versioned(struct removal *r, struct dr_s3_listing listing,
                                      dr_s3_visit visit, struct dr_err *err)
{
    enum dr_s3_versioning state = DR_S3_VERSIONING_ENABLED;
    const enum dr_code asked =
        r->s3->versioning == S3_VERSIONED ? DR_OK : dr_s3_versioning(r->s3, &state, err);
    if (asked == DR_OK ? state == DR_S3_NEVER_VERSIONED : dr_code_retry(asked) != DR_RETRY_NEVER) {
        return asked;
    }
    listing.with_versions = true;
    const enum dr_code rc = dr_s3_list(r->s3, &listing, visit, r, err);
    const bool must_know = rc == DR_DENIED && listing.is_one_name && r->s3->has_version_ids;
    if (asked != DR_OK && !must_know && (rc == asked || rc == DR_UNSUPPORTED)) {
        /* A login that is rejected altogether has found out nothing. */
        listing.with_versions = false;
        return dr_s3_list(r->s3, &listing, visit, r, err);
    }
    return rc;
}

static enum dr_code note_hidden(void *arg, const struct dr_s3_object *v, struct dr_err *err)
{
    struct removal *r = arg;
    if (!v->is_latest || !v->is_marker) {
        return DR_OK;
    }
    r->s3->versioning = S3_VERSIONED;
    const char *name = dr_arena_strdup(r->arena, v->name);
    DR_ARRAY_GROW_IN(r->arena, r->names, r->count, r->room);
    r->names[r->count++] = name;
    return DR_OK;
}

enum dr_code dr_s3_remove_hidden(struct dr_s3 *s3, const char *prefix, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(16384);
    struct removal r = {.s3 = s3, .arena = arena};
    const struct dr_s3_listing listing = {.prefix = prefix, .is_recursive = true};
    DR_TRY(list_if_versioned(&r, listing, note_hidden, err));
    return dr_s3_remove(s3, r.names, r.count, 0, err);
}

static enum dr_code note_older(void *arg, const struct dr_s3_object *v, struct dr_err *err)
{
    struct removal *r = arg;
    r->has_current |= v->is_latest && !v->is_marker;
    return v->version == nullptr ? DR_OK : note_version(r, v, err);
}

enum dr_code dr_s3_remove_older(struct dr_s3 *s3, const char *name, struct dr_err *err)
{
    struct removal r = {.s3 = s3, .arena = dr_arena_create(1024), .names = &name, .count = 1};
    const struct dr_s3_listing listing = {.prefix = name, .is_one_name = true};
    enum dr_code rc = list_if_versioned(&r, listing, note_older, err);
    if (rc == DR_OK && r.older.count > 0) {
        rc = r.has_current
                 ? delete_all(&r, &r.older, err)
                 : dr_fail(err, DR_CONFLICT, "%.300s/%s has no current version", s3->url, name);
    }
    dr_arena_destroy(r.arena);
    return rc;
}

enum dr_code dr_s3_delete(struct dr_s3 *s3, struct dr_s3_version *versions, size_t count,
                          struct dr_err *err)
{
    struct removal r = {.s3 = s3};
    struct versions list = {.items = versions, .count = count};
    return delete_all(&r, &list, err);
}

enum dr_code dr_s3_versioning(struct dr_s3 *s3, enum dr_s3_versioning *out, struct dr_err *err)
{
    const struct removal r = {.s3 = s3};
    char status[SETTING_BYTES];
    const enum dr_code rc = read_setting(&r, "versioning", "Status", status, err);
    *out = status[0] == '\0'                ? DR_S3_NEVER_VERSIONED
           : strcmp(status, "Enabled") == 0 ? DR_S3_VERSIONING_ENABLED
                                            : DR_S3_VERSIONING_SUSPENDED;
    if (rc == DR_UNSUPPORTED) { /* a server without versions */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_s3_locks_new_objects(struct dr_s3 *s3, bool *out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    s3_query_add(&query, "object-lock", "");
    const struct s3_request request = {
        .action = "read the Object Lock settings of", .method = "GET", .query = &query};
    const enum dr_code rc = s3_send(s3, &request, &reply, err);
    *out = s3_xml_child(s3_xml_child(reply.xml, "Rule"), "DefaultRetention") != nullptr;
    return rc == DR_UNSUPPORTED || reply.http.status == 404 ? DR_OK : rc;
}

enum dr_code dr_s3_expiring_prefixes(struct dr_s3 *s3, json_t *list, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    s3_query_add(&query, "lifecycle", "");
    const struct s3_request request = {
        .action = "read the lifecycle rules of", .method = "GET", .query = &query};
    enum dr_code rc = s3_send(s3, &request, &reply, err);
    for (const struct s3_xml *rule = rc == DR_OK ? s3_xml_child(reply.xml, "Rule") : nullptr;
         rule != nullptr; rule = rule->next) {
        const struct s3_xml *expiry = s3_xml_child(rule, "Expiration"),
                            *filter = s3_xml_child(rule, "Filter");
        const struct s3_xml *terms = s3_xml_child(filter, "And");
        const char *prefix = s3_xml_text(terms != nullptr                            ? terms
                                         : s3_xml_child(filter, "Prefix") != nullptr ? filter
                                                                                     : rule,
                                         "Prefix");
        if (strcmp(s3_xml_text(rule, "Status"), "Enabled") == 0 &&
            (s3_xml_child(expiry, "Days") != nullptr || s3_xml_child(expiry, "Date") != nullptr ||
             s3_xml_child(rule, "NoncurrentVersionExpiration") != nullptr) &&
            json_array_append_new(list, json_string(prefix)) != 0) {
            rc = dr_fail_text(err);
        }
    }
    if (rc == DR_UNSUPPORTED ||
        (rc == DR_INPUT && strcmp(reply.error_code, "NoSuchLifecycleConfiguration") == 0)) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    return rc;
}
