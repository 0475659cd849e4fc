/* SPDX-License-Identifier: Apache-2.0 */
/* What an object has besides its bytes: headers and tags as JSON, and as the headers of a write.
 * Any thread. */
#include <ctype.h>
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

#define METADATA "x-amz-meta-"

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
    DR_AUTO(str) struct dr_str encoded = {0};
    json_t *json = json_string(value);
    if (json == NULL) {
        dr_str_add_percent(&encoded, value);
        json = json_pack("[s]", encoded.data);
    }
    return json;
}

static enum dr_code read_tags(struct dr_s3 *s3, const struct dr_s3_piece *piece, json_t **tags,
                              struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {0};
    DR_AUTO(s3_reply) struct s3_reply reply = {0};
    s3_query_add(&query, "tagging", "");
    s3_query_add(&query, "versionId", piece->version);
    const struct s3_request request = {.action = "read the tags of",
                                       .method = "GET",
                                       .name = piece->name,
                                       .query = &query,
                                       .root = "Tagging"};
    const enum dr_code rc = s3_send(s3, &request, &reply, err);
    const struct s3_xml *set = rc == DR_OK ? s3_xml_child(reply.xml, "TagSet") : NULL;
    for (const struct s3_xml *tag = s3_xml_child(set, "Tag"); tag != NULL; tag = tag->next) {
        dr_json_put(tags, s3_xml_text(tag, "Key"), json_string(s3_xml_text(tag, "Value")));
    }
    if (rc == DR_UNSUPPORTED) { /* a server without tags */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code s3_facts_read(struct dr_s3 *s3, struct dr_s3_piece *piece, char *lines, uint64_t bytes,
                           struct dr_err *err)
{
    json_t *headers = json_object(), *tags = json_object();
    const char *etag = "", *modified = "";
    bool has_tags = piece->asks_tags;
    enum dr_code rc = DR_OK;
    for (char *value = NULL; (value = strsep(&lines, "\n")) != NULL && value[0] != '\0';) {
        char *name = strsep(&value, ":");
        for (char *at = name; *at != '\0'; at++) {
            *at = (char)tolower((unsigned char)*at);
        }
        if (value == NULL) {
            continue;
        }
        value[strcspn(value, "\r")] = '\0';
        etag = strcmp(name, "etag") == 0 ? value : etag;
        modified = strcmp(name, "last-modified") == 0 ? value : modified;
        has_tags =
            has_tags || (strcmp(name, "x-amz-tagging-count") == 0 && strcmp(value, "0") != 0);
        if (strcmp(name, "x-amz-missing-meta") == 0) {
            rc = dr_fail(err, DR_REFUSED,
                         "%.300s has an object with metadata that HTTP cannot carry", s3->url);
        } else if (is_copied(name)) {
            dr_json_put(&headers, name, value_json(value));
        }
    }
    if (rc == DR_OK && has_tags && piece->offset == 0) {
        rc = read_tags(s3, piece, &tags, err);
    }
    json_t *facts = json_pack("{s:s, s:s, s:I, s:o, s:o}", "etag", etag, "modified", modified,
                              "bytes", (json_int_t)bytes, "headers", headers, "tags", tags);
    if (rc != DR_OK || facts == NULL) {
        json_decref(facts);
        return rc != DR_OK ? rc : dr_fail_text(err);
    }
    piece->facts = facts;
    return DR_OK;
}

static const char *tag_line(const json_t *tags, struct dr_arena *arena)
{
    DR_AUTO(str) struct dr_str text = {0};
    DR_JSON_MEMBERS (key, value, tags) {
        dr_str_add(&text, text.len == 0 ? "x-amz-tagging: " : "&");
        dr_str_add_percent(&text, key);
        dr_str_addc(&text, '=');
        dr_str_add_percent(&text, json_is_string(value) ? json_string_value(value) : "");
    }
    return dr_arena_strdup(arena, dr_str_text(&text));
}

/* The facts come from an archive, which is input: they must not add other headers. */
enum dr_code s3_lines_from_facts(const json_t *facts, struct s3_lines *out, struct dr_err *err)
{
    const json_t *tags = json_object_get(facts, "tags"), *json = NULL;
    const char *name = NULL;
    size_t count = 0;
    out->arena = dr_arena_create(1024);
    if (json_object_size(tags) > 0) {
        out->line[count++] = tag_line(tags, out->arena);
    }
    json_object_foreach(json_object_get(facts, "headers"), name, json)
    {
        const char *text = json_string_value(json_is_array(json) ? json_array_get(json, 0) : json);
        char *value = dr_arena_strdup(out->arena, text == NULL ? "\n" : text);
        if ((json_is_array(json) && !dr_percent_decode(value)) || strpbrk(value, "\r\n") != NULL ||
            !is_copied(name) || strpbrk(name, "\r\n:; ") != NULL || count == S3_LINES_MAX) {
            return dr_fail(err, DR_INPUT, "the object's headers are malformed or too many");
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
