/* SPDX-License-Identifier: Apache-2.0 */
/* The ACL of an object, as the headers that give a new object the same one. Any thread. */
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

static const struct {
    const char *permission, *header;
} permissions[] = {{"FULL_CONTROL", "x-amz-grant-full-control"},
                   {"READ", "x-amz-grant-read"},
                   {"READ_ACP", "x-amz-grant-read-acp"},
                   {"WRITE", "x-amz-grant-write"},
                   {"WRITE_ACP", "x-amz-grant-write-acp"}};
constexpr size_t PERMISSION_COUNT = sizeof permissions / sizeof *permissions;

bool s3_is_grant_header(const char *name)
{
    size_t i = 0;
    while (i < PERMISSION_COUNT && strcmp(name, permissions[i].header) != 0) {
        i++;
    }
    return i < PERMISSION_COUNT;
}

/* One request spares one for each object where the bucket has ACLs turned off, as new buckets at
 * Amazon have. Any failure leaves the question to the objects. */
static bool may_have_acls(struct dr_s3 *s3)
{
    if (s3->acls == S3_ACLS_UNASKED) {
        DR_AUTO(str) struct dr_str query = {};
        DR_AUTO(s3_reply) struct s3_reply reply = {};
        s3_query_add(&query, "ownershipControls", "");
        const struct s3_request request = {
            .action = "read the ownership settings of", .method = "GET", .query = &query};
        const bool is_read = s3_send(s3, &request, &reply, &(struct dr_err){}) == DR_OK;
        const char *ownership = s3_xml_text(s3_xml_child(reply.xml, "Rule"), "ObjectOwnership");
        s3->acls =
            is_read && strcmp(ownership, "BucketOwnerEnforced") == 0 ? S3_ACLS_OFF : S3_ACLS_ON;
    }
    return s3->acls == S3_ACLS_ON;
}

static void add_grantee(const struct s3_xml *grantee, struct dr_str *list)
{
    static const char *const kinds[][2] = {
        {"ID", "id"}, {"URI", "uri"}, {"EmailAddress", "emailAddress"}};
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        const char *name = s3_xml_text(grantee, kinds[i][0]);
        if (name[0] != '\0') {
            dr_str_addf(list, "%s%s=\"%s\"", list->len > 0 ? ", " : "", kinds[i][1], name);
            return;
        }
    }
}

/* Whether somebody has access whom a new object would not give it. */
static bool is_shared(const struct s3_xml *first, const char *owner)
{
    for (const struct s3_xml *grant = first; grant != nullptr; grant = grant->next) {
        const struct s3_xml *grantee = s3_xml_child(grant, "Grantee");
        if (strcmp(s3_xml_text(grantee, "ID"), owner) != 0 ||
            s3_xml_child(grantee, "URI") != nullptr) {
            return true;
        }
    }
    return false;
}

static json_t *headers_of(const struct s3_xml *first)
{
    json_t *headers = json_object();
    for (size_t i = 0; i < PERMISSION_COUNT; i++) {
        DR_AUTO(str) struct dr_str list = {};
        for (const struct s3_xml *grant = first; grant != nullptr; grant = grant->next) {
            if (strcmp(s3_xml_text(grant, "Permission"), permissions[i].permission) == 0) {
                add_grantee(s3_xml_child(grant, "Grantee"), &list);
            }
        }
        if (list.len > 0) {
            dr_json_put(&headers, permissions[i].header, json_string(list.data));
        }
    }
    return headers;
}

enum dr_code s3_grants_add(struct dr_s3 *s3, const struct dr_s3_piece *piece, json_t **facts,
                           struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    if (!may_have_acls(s3)) {
        return DR_OK;
    }
    s3_query_add(&query, "acl", "");
    s3_query_add(&query, "versionId", piece->version);
    const struct s3_request request = {.action = "read the ACL of",
                                       .method = "GET",
                                       .name = piece->name,
                                       .query = &query,
                                       .root = "AccessControlPolicy"};
    const enum dr_code rc = s3_send(s3, &request, &reply, err);
    if (rc == DR_DENIED) {
        dr_json_put(facts, DR_S3_HIDES_GRANTS, json_true());
    }
    if (rc != DR_OK && dr_code_retry(rc) == DR_RETRY_NEVER) { /* also a server without ACLs */
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    const struct s3_xml *first =
        s3_xml_child(s3_xml_child(reply.xml, "AccessControlList"), "Grant");
    if (is_shared(first, s3_xml_text(s3_xml_child(reply.xml, "Owner"), "ID"))) {
        dr_json_put(facts, "grants", headers_of(first));
    }
    return DR_OK;
}

static enum dr_code is_private(struct dr_s3 *s3, const char *name, bool *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *today = json_object();
    DR_TRY(s3_grants_add(s3, &(struct dr_s3_piece){.name = name}, &today, err));
    *out = json_object_size(today) == 0;
    return DR_OK;
}

/* The usual ACL has a name, and some servers take only that. */
static bool is_public_read(const json_t *grants)
{
    const char *owners = dr_json_get_string(grants, "x-amz-grant-full-control");
    return json_object_size(grants) == 2 && dr_starts_with(owners, "id=") &&
           strchr(owners, ',') == nullptr &&
           dr_json_has_text(grants, "x-amz-grant-read",
                            "uri=\"http://acs.amazonaws.com/groups/global/AllUsers\"");
}

enum dr_code dr_s3_check_grants(struct dr_s3 *s3, const char *name, const json_t *facts,
                                bool may_write, bool *are_lost_out, struct dr_err *err)
{
    json_t *grants = json_object_get(facts, "grants");
    *are_lost_out = false;
    DR_TRY(grants != nullptr ? is_private(s3, name, are_lost_out, err) : DR_OK);
    if (!*are_lost_out || !may_write) {
        return DR_OK;
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    DR_AUTO(json) json_t *only = json_pack("{s:O}", "grants", grants);
    DR_AUTO(str) struct dr_str query = {};
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    struct s3_lines lines = {.arena = arena};
    if (is_public_read(grants)) {
        lines.line[0] = "x-amz-acl: public-read";
    } else {
        DR_TRY(s3_lines_from_facts(s3, only, S3_WITH_GRANTS, &lines, err));
    }
    s3_query_add(&query, "acl", "");
    const struct s3_request request = {.action = "write the ACL of",
                                       .method = "PUT",
                                       .name = name,
                                       .query = &query,
                                       .lines = &lines,
                                       .body = "",
                                       .is_setting = true};
    return s3_send(s3, &request, &reply, &(struct dr_err){}) == DR_OK
               ? is_private(s3, name, are_lost_out, err)
               : DR_OK;
}
