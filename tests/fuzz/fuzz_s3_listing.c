/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the pages of an S3 listing, with a line "--" between them; the last one is repeated.
 * The linker puts this file in the place of s3_send, so nothing is sent. A listing ends, and no
 * name outside of its prefix is visited. */
#include "fuzz/harness.h"
#include "net/s3/s3_private.h"

static const char page_break[] = "\n--\n";
static const char *page;
static unsigned repeats;

enum dr_code __wrap_s3_send(struct dr_s3 *s3, const struct s3_request *request,
                            struct s3_reply *reply_out, struct dr_err *err);
enum dr_code __wrap_s3_send(struct dr_s3 *s3, const struct s3_request *request,
                            struct s3_reply *reply_out, struct dr_err *err)
{
    const char *end = strstr(page, page_break);
    *reply_out = (struct s3_reply){.arena = dr_arena_create(1), .error_code = ""};
    const char *body =
        dr_arena_printf(reply_out->arena, "%.*s",
                        (int)(end == nullptr ? strlen(page) : (size_t)(end - page)), page);
    must(strpbrk(request->query->data, " #\r\n") == nullptr);
    must(end != nullptr || ++repeats <= 2);
    page = end == nullptr ? page : end + strlen(page_break);
    reply_out->xml = s3_xml_parse(reply_out->arena, body, strlen(body));
    return s3_xml_is(reply_out->xml, request->root) ? DR_OK : dr_fail(err, DR_IO, "not a listing");
}

static enum dr_code visit(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    const struct dr_s3_listing *listing = arg;
    must(strncmp(object->name, listing->prefix, strlen(listing->prefix)) == 0);
    must(!listing->is_one_name || strcmp(object->name, listing->prefix) == 0);
    must(object->etag != nullptr && (object->version != nullptr) == listing->with_versions);
    return DR_OK;
}

FUZZ_HARNESS(s3_listing, 3000)
{
    static struct dr_s3 s3 = {.url = "s3://bucket/top", .bucket = "bucket"};
    const uint64_t choice = fuzz_hash(in);
    struct dr_s3_listing listing = {.prefix = choice & 1 ? "a/" : "",
                                    .is_recursive = choice & 2,
                                    .is_one_name = (choice & 12) == 0,
                                    .with_versions = strstr(in->text, "<ListVersions") != nullptr};
    struct dr_err err = {};
    s3.prefix = choice & 16 ? "top/" : "";
    page = in->text;
    repeats = 0;
    return is_ok(dr_s3_list(&s3, &listing, visit, &listing, &err), &err);
}
