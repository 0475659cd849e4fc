/* SPDX-License-Identifier: Apache-2.0 */
/* What an object has besides its bytes: headers and tags as JSON, and as the headers of a write.
 * Any thread. */
#include <ctype.h>
#include <string.h>
#include <xxhash.h>

#include "base/json_build.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

#define METADATA "x-amz-meta-"

/* Some servers never send the count of an object's tags, so its absence means nothing until this
 * process has seen one. This is the hash of the endpoint that sent it. */
static _Atomic uint64_t endpoint_with_tag_counts;

static bool is_checksum(const char *name)
{
    return dr_is_listed(name, "x-amz-checksum-crc32 x-amz-checksum-crc32c x-amz-checksum-crc64nvme "
                              "x-amz-checksum-sha1 x-amz-checksum-sha256");
}

static bool is_copied(const char *name)
{
    static const char *const names[] = {"cache-control",
                                        "content-disposition",
                                        "content-encoding",
                                        "content-language",
                                        "content-type",
                                        "expires",
                                        "x-amz-server-side-encryption",
                                        "x-amz-server-side-encryption-aws-kms-key-id",
                                        "x-amz-storage-class",
                                        "x-amz-website-redirect-location"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    return dr_starts_with(name, METADATA);
}

static json_t *value_json(const char *value)
{
    DR_AUTO(str) struct dr_str encoded = {};
    json_t *json = json_string(value);
    if (json == nullptr) {
        dr_str_add_percent(&encoded, value);
        json = json_pack("[s]", encoded.data);
    }
    return json;
}

static enum dr_code read_tags(struct dr_s3 *s3, const struct dr_s3_piece *piece, json_t **tags,
                              struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    s3_query_add(&query, "tagging", "");
    s3_query_add(&query, "versionId", piece->version);
    const struct s3_request request = {.action = "read the tags of",
                                       .method = "GET",
                                       .name = piece->name,
                                       .query = &query,
                                       .root = "Tagging"};
    const enum dr_code rc = s3_send(s3, &request, &reply, err);
    const struct s3_xml *set = rc == DR_OK ? s3_xml_child(reply.xml, "TagSet") : nullptr;
    for (const struct s3_xml *tag = s3_xml_child(set, "Tag"); tag != nullptr; tag = tag->next) {
        dr_json_put(tags, s3_xml_text(tag, "Key"), json_string(s3_xml_text(tag, "Value")));
    }
    if (rc == DR_UNSUPPORTED) { /* a server without tags */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Takes the lines apart. Returns all headers, with their names in lower case. */
static json_t *parse_headers(char *lines)
{
    json_t *headers = json_object();
    for (char *value = nullptr; (value = strsep(&lines, "\n")) != nullptr && value[0] != '\0';) {
        char *name = strsep(&value, ":");
        for (char *at = name; *at != '\0'; at++) {
            *at = (char)tolower((unsigned char)*at);
        }
        if (value != nullptr) {
            value[strcspn(value, "\r")] = '\0';
            dr_json_put(&headers, name, value_json(value));
        }
    }
    return headers;
}

/* `count` is the answer's count of tags, or NULL. */
static enum dr_code find_tags(struct dr_s3 *s3, const struct dr_s3_piece *piece, const char *count,
                              json_t **tags, struct dr_err *err)
{
    const uint64_t endpoint = XXH3_64bits(dr_s3_endpoint(s3), strlen(dr_s3_endpoint(s3)));
    const bool has_tags = count != nullptr && strcmp(count, "0") != 0;
    if (has_tags) {
        endpoint_with_tag_counts = endpoint;
    }
    if (has_tags || piece->asks_tags) {
        return read_tags(s3, piece, tags, err);
    }
    const bool is_folder = piece->name[strlen(piece->name) - 1] == '/'; /* SeaweedFS would hang */
    if (is_folder || s3->endpoint == nullptr || endpoint == endpoint_with_tag_counts) {
        return DR_OK;
    }
    const enum dr_code rc = read_tags(s3, piece, tags, err);
    return dr_code_retry(rc) == DR_RETRY_NEVER ? DR_OK : rc;
}

/* The answer for a range has no checksum. The ETag of an upload in parts ends with their number,
 * and depends on their size. */
static enum dr_code add_upload(struct dr_s3 *s3, const struct dr_s3_piece *piece, const char *etag,
                               json_t **facts, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(str) struct dr_str lines = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    const bool has_parts = strchr(etag, '-') != nullptr;
    uint64_t part_bytes = 0;
    s3_query_add(&query, "partNumber", has_parts ? "1" : nullptr);
    s3_query_add(&query, "versionId", piece->version);
    const struct s3_request request = {.action = "read",
                                       .method = "HEAD",
                                       .name = piece->name,
                                       .query = &query,
                                       .header =
                                           has_parts ? nullptr : "x-amz-checksum-mode: ENABLED",
                                       .answer_lines = &lines};
    const enum dr_code rc = s3_send(s3, &request, &reply, err);
    if (rc != DR_OK) {
        return dr_code_retry(rc) == DR_RETRY_NEVER ? DR_OK : rc;
    }
    DR_AUTO(json) json_t *headers = parse_headers(lines.data);
    if (has_parts && dr_parse_u64(dr_json_get_string(headers, "content-length"), &part_bytes)) {
        dr_json_put(facts, "part_bytes", json_integer((json_int_t)part_bytes));
    }
    DR_JSON_MEMBERS (name, value, headers) {
        if (is_checksum(name) && !has_parts && strcmp(reply.headers[S3_ETAG].value, etag) == 0) {
            dr_json_put(facts, "checksum", json_pack("{s:O}", name, value));
        }
    }
    return DR_OK;
}

enum dr_code s3_facts_read(struct dr_s3 *s3, struct dr_s3_piece *piece, char *lines, uint64_t bytes,
                           struct dr_err *err)
{
    DR_AUTO(json) json_t *all = parse_headers(lines);
    DR_AUTO(json) json_t *headers = json_object();
    DR_AUTO(json) json_t *tags = json_object();
    const char *etag = dr_json_get_string(all, "etag");
    if (all == nullptr || json_object_get(all, "x-amz-missing-meta") != nullptr) {
        return dr_fail(err, DR_REFUSED, "%.300s has an object with metadata that HTTP cannot carry",
                       s3->url);
    }
    DR_JSON_MEMBERS (name, value, all) {
        if (is_copied(name)) {
            dr_json_put(&headers, name, json_deep_copy(value));
        }
    }
    if (piece->offset == 0) {
        DR_TRY(find_tags(s3, piece, dr_json_get_text(all, "x-amz-tagging-count"), &tags, err));
    }
    DR_AUTO(json)
    json_t *facts = json_pack("{s:s, s:s, s:I, s:O, s:O}", "etag", etag, "modified",
                              dr_json_get_string(all, "last-modified"), "bytes", (json_int_t)bytes,
                              "headers", headers, "tags", tags);
    if (piece->offset == 0 && piece->asks_upload) {
        DR_TRY(add_upload(s3, piece, etag, &facts, err));
        DR_TRY(s3_grants_add(s3, piece, &facts, err));
    }
    piece->facts = json_incref(facts);
    return facts == nullptr ? dr_fail_text(err) : DR_OK;
}

static const char *tag_line(const json_t *tags, struct dr_arena *arena)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_JSON_MEMBERS (key, value, tags) {
        dr_str_add(&text, text.len == 0 ? "x-amz-tagging: " : "&");
        dr_str_add_percent(&text, key);
        dr_str_addc(&text, '=');
        dr_str_add_percent(&text, json_is_string(value) ? json_string_value(value) : "");
    }
    return dr_arena_strdup(arena, dr_str_text(&text));
}

static void add_lines(const json_t *headers, bool (*is_allowed)(const char *name),
                      struct s3_lines *out, size_t *count)
{
    DR_JSON_MEMBERS (name, value, headers) {
        if (is_allowed(name) && json_is_string(value) &&
            strpbrk(json_string_value(value), "\r\n") == nullptr) {
            out->line[(*count)++] =
                dr_arena_printf(out->arena, "%s: %s", name, json_string_value(value));
        }
    }
}

/* The facts come from an archive, which is input: they must not add other headers. */
enum dr_code s3_lines_from_facts(const struct dr_s3 *s3, const json_t *facts, unsigned extras,
                                 struct s3_lines *out, struct dr_err *err)
{
    const json_t *tags = json_object_get(facts, "tags"), *json = nullptr;
    const char *name = nullptr;
    size_t count = 0;
    if ((extras & S3_WITH_CHECKSUM) != 0) {
        add_lines(json_object_get(facts, "checksum"), is_checksum, out, &count);
    }
    if ((extras & S3_WITH_GRANTS) != 0) {
        add_lines(json_object_get(facts, "grants"), s3_is_grant_header, out, &count);
    }
    if (json_object_size(tags) > 0) {
        out->line[count++] = tag_line(tags, out->arena);
    }
    json_object_foreach(json_object_get(facts, "headers"), name, json)
    {
        const char *text = json_string_value(json_is_array(json) ? json_array_get(json, 0) : json);
        char *value = dr_arena_strdup(out->arena, text == nullptr ? "\n" : text);
        if ((json_is_array(json) && !dr_percent_decode(value)) ||
            strpbrk(value, "\r\n") != nullptr || !is_copied(name) ||
            strpbrk(name, "\r\n:; ") != nullptr || count == S3_LINES_MAX) {
            return dr_fail(err, DR_INPUT, "the object's headers are malformed or too many");
        }
        if (((extras & S3_WITH_CLASS) == 0 && strcmp(name, "x-amz-storage-class") == 0) ||
            (s3->restore_encryption.line[0] != nullptr &&
             dr_starts_with(name, S3_ENCRYPTION_HEADER))) {
            continue;
        }
        if (strcmp(name, "content-type") == 0) {
            out->content_type = value;
        } else {
            out->line[count++] = /* libcurl drops "name:", and sends "name;" as empty */
                dr_arena_printf(out->arena, "%s%s%s", name, value[0] == '\0' ? ";" : ": ", value);
        }
    }
    return DR_OK;
}
