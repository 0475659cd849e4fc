/* SPDX-License-Identifier: Apache-2.0 */
/* Lists objects and their versions, page by page. Any thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/instant.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

constexpr int ONE_NAME_KEYS = 8;
constexpr int64_t BUCKETS_LIMIT_MS = 3000;

struct walk {
    struct dr_s3 *s3;
    const struct dr_s3_listing *listing;
    dr_s3_visit visit;
    void *arg;
    char *prefix, *after; /* whole keys */
    struct s3_reply page;
    bool is_encoded; /* the page's keys */
    bool is_past;    /* the one name that is wanted */
};

/* Returns a key of the page, or NULL. XML cannot hold every key, so they come form-encoded. */
static char *read_key(const struct walk *w, const struct s3_xml *parent, const char *element)
{
    char *key = dr_arena_strdup(w->page.arena, s3_xml_text(parent, element));
    if (!w->is_encoded) {
        return key;
    }
    for (char *plus = key; (plus = strchr(plus, '+')) != nullptr;) {
        *plus = ' ';
    }
    return dr_percent_decode(key) ? key : nullptr;
}

static enum dr_code fail_listing(const struct walk *w, const char *fault, struct dr_err *err)
{
    return dr_fail(err, DR_IO, "the listing of %.300s has %s", w->s3->url, fault);
}

static enum dr_code visit_entry(struct walk *w, const struct s3_xml *entry, struct dr_err *err)
{
    const bool is_folder = !w->listing->with_versions && s3_xml_is(entry, "CommonPrefixes");
    const bool is_version = s3_xml_is(entry, "Version") || s3_xml_is(entry, "DeleteMarker");
    if (!is_folder && !(!w->listing->with_versions ? s3_xml_is(entry, "Contents") : is_version)) {
        return DR_OK;
    }
    const char *key = read_key(w, entry, is_folder ? "Prefix" : "Key");
    if (key != nullptr && key[0] != '\0' && key[strlen(key) - 1] == '/' &&
        dr_starts_with(w->prefix, key) && strcmp(key, w->prefix) != 0) {
        return DR_OK; /* SeaweedFS also lists the marker of the enclosing folder */
    }
    if (key == nullptr || !dr_starts_with(key, w->prefix)) {
        return w->prefix[0] != '/'
                   ? fail_listing(w, "a key outside the prefix", err)
                   : dr_fail(err, DR_INPUT,
                             "%.300s drops the / at the start of a name; write names without it",
                             w->s3->url);
    }
    const char *name = key + strlen(w->s3->prefix);
    if (w->listing->is_one_name && strcmp(key, w->prefix) != 0) {
        w->is_past = true;
        return DR_OK;
    }
    const char *class = s3_xml_text(entry, "StorageClass");
    struct dr_s3_object object = {.name = name,
                                  .etag = s3_xml_text(entry, "ETag"),
                                  .is_cold = strcmp(class, "GLACIER") == 0 ||
                                             strcmp(class, "DEEP_ARCHIVE") == 0};
    const bool has_size = dr_parse_u64(s3_xml_text(entry, "Size"), &object.bytes);
    const bool has_date = dr_parse_instant(s3_xml_text(entry, "LastModified"), &object.modified_at);
    if (w->listing->with_versions) {
        const char *id = s3_xml_text(entry, "VersionId");
        object.version = id[0] == '\0' ? "null" : id;
        object.is_latest = strcmp(s3_xml_text(entry, "IsLatest"), "true") == 0;
        object.is_marker = s3_xml_is(entry, "DeleteMarker");
        return w->visit(w->arg, &object, err);
    }
    /* Consoles make an empty object for a folder. A folder is not inside itself. */
    const char *rest = key + strlen(w->prefix);
    if (name[0] == '\0' || (!w->listing->is_recursive && rest[0] == '\0' && rest[-1] == '/')) {
        return DR_OK;
    }
    if (!is_folder && !(has_size && has_date)) {
        return fail_listing(w, "an object without a size or a date", err);
    }
    return w->visit(w->arg, &object, err);
}

static const char *unless_empty(const char *text)
{
    return text == nullptr || text[0] == '\0' ? nullptr : text;
}

/* Builds the query for the page after w->page, or for the first. False if it names no next one. */
static bool build_query(const struct walk *w, struct dr_str *query)
{
    const struct s3_xml *page = w->page.xml;
    const bool is_objects = !w->listing->with_versions;
    const char *next = nullptr;
    const uint32_t page_keys = w->listing->is_one_name ? ONE_NAME_KEYS : w->listing->page_keys;
    char keys[16];
    (void)snprintf(keys, sizeof keys, "%" PRIu32, page_keys);
    if (page != nullptr) {
        next = unless_empty(is_objects ? s3_xml_text(page, "NextContinuationToken")
                                       : read_key(w, page, "NextKeyMarker"));
    }
    s3_query_add(query, "continuation-token", is_objects ? next : nullptr);
    s3_query_add(query, "delimiter", w->listing->is_recursive ? nullptr : "/");
    s3_query_add(query, "encoding-type", "url");
    s3_query_add(query, "key-marker", is_objects ? nullptr : page == nullptr ? w->after : next);
    s3_query_add(query, "list-type", is_objects ? "2" : nullptr);
    s3_query_add(query, "max-keys", page == nullptr && page_keys > 0 ? keys : nullptr);
    s3_query_add(query, "prefix", unless_empty(w->prefix));
    s3_query_add(query, "start-after", is_objects && page == nullptr ? w->after : nullptr);
    s3_query_add(query, "version-id-marker",
                 unless_empty(s3_xml_text(page, "NextVersionIdMarker")));
    s3_query_add(query, "versions", is_objects ? nullptr : "");
    return page == nullptr || next != nullptr;
}

static enum dr_code visit_page(struct walk *w, const struct dr_str *query, struct dr_err *err)
{
    const struct s3_request request = {
        .action = !w->listing->with_versions ? "list" : "list the versions in",
        .method = "GET",
        .query = query,
        .root = !w->listing->with_versions ? "ListBucketResult" : "ListVersionsResult",
        .limit_ms = w->listing->limit_ms};
    s3_reply_fini(&w->page);
    DR_TRY(s3_send(w->s3, &request, &w->page, err));
    w->is_encoded = strcmp(s3_xml_text(w->page.xml, "EncodingType"), "url") == 0;
    for (const struct s3_xml *e = w->page.xml->child; e != nullptr; e = e->next) {
        DR_TRY(visit_entry(w, e, err));
    }
    return DR_OK;
}

/* Only IsTruncated tells the last page: a short or empty one may be followed by more. */
static enum dr_code walk(struct walk *w, struct dr_err *err)
{
    const struct dr_s3_listing *l = w->listing;
    const bool has_after = unless_empty(l->after) != nullptr;
    DR_AUTO(str) struct dr_str previous = {};
    w->prefix = dr_asprintf("%s%s", w->s3->prefix, l->prefix == nullptr ? "" : l->prefix);
    w->after = has_after ? dr_asprintf("%s%s", w->s3->prefix, l->after) : nullptr;
    enum dr_code rc = DR_OK;
    for (bool has_more = true; rc == DR_OK && has_more;) {
        struct dr_str query = {};
        if (!build_query(w, &query) || strcmp(dr_str_text(&query), dr_str_text(&previous)) == 0) {
            rc = fail_listing(w, "a page that does not lead to the next one", err);
        } else {
            rc = visit_page(w, &query, err);
        }
        has_more = !w->is_past && strcmp(s3_xml_text(w->page.xml, "IsTruncated"), "true") == 0;
        dr_str_fini(&previous);
        previous = query;
    }
    s3_reply_fini(&w->page);
    dr_free(w->prefix);
    dr_free(w->after);
    return rc;
}

enum dr_code dr_s3_list(struct dr_s3 *s3, const struct dr_s3_listing *listing, dr_s3_visit visit,
                        void *arg, struct dr_err *err)
{
    struct walk w = {.s3 = s3, .listing = listing, .visit = visit, .arg = arg};
    return walk(&w, err);
}

enum dr_code dr_s3_created_at(struct dr_s3 *s3, int64_t *seconds_out, struct dr_err *err)
{
    const struct s3_request request = {.action = "list the buckets beside",
                                       .method = "GET",
                                       .is_for_server = true,
                                       .root = "ListAllMyBucketsResult",
                                       .limit_ms = BUCKETS_LIMIT_MS};
    struct s3_reply reply;
    dr_wall_ms at = 0;
    *seconds_out = 0;
    if (s3->endpoint == nullptr || strstr(s3->endpoint, ".amazonaws.") != nullptr) {
        return DR_OK;
    }
    enum dr_code rc = s3_send(s3, &request, &reply, err);
    const struct s3_xml *b = s3_xml_child(s3_xml_child(reply.xml, "Buckets"), "Bucket");
    while (b != nullptr && strcmp(s3_xml_text(b, "Name"), s3->bucket) != 0) {
        b = b->next;
    }
    if (rc == DR_OK && !(dr_parse_instant(s3_xml_text(b, "CreationDate"), &at) && at > 0)) {
        rc = dr_fail(err, DR_NOT_FOUND, "the server does not list the bucket %s", s3->bucket);
    }
    *seconds_out = at / DR_SECOND_MS;
    s3_reply_fini(&reply);
    return rc;
}
