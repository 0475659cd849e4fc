/* SPDX-License-Identifier: Apache-2.0 */
/* The URL that holds archives: its form, the rights on it, and its folders. No state; any thread.
 */
#include "archive/remote/remote_private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/str.h"
#include "base/words.h"

constexpr int ID_DIGITS = DR_ARCHIVE_ID_BYTES - 1;
constexpr int NUMBER_DIGITS_MAX = 18;

static const char scheme[] = "s3://";

bool dr_remote_is_url(const char *text)
{
    return dr_starts_with(text, scheme);
}

enum dr_code dr_remote_parse_url(const char *url, char out[DR_REMOTE_URL_BYTES], struct dr_err *err)
{
    size_t length = strlen(url);
    if (!dr_remote_is_url(url) || strcspn(url + strlen(scheme), "/") == 0) {
        return dr_fail(err, DR_INPUT, "expected s3://BUCKET or s3://BUCKET/PREFIX");
    }
    if (strcspn(url + strlen(scheme), "@:/") < strcspn(url + strlen(scheme), "/")) {
        return dr_fail(err, DR_INPUT,
                       "an s3:// URL has no login, host or port; set AWS_ENDPOINT_URL and the "
                       "credentials as docs/operating/protecting-archives.md says");
    }
    while (url[length - 1] == '/') {
        length--;
    }
    if (length >= DR_REMOTE_URL_BYTES) {
        return dr_fail(err, DR_INPUT, "the URL is longer than %d bytes", DR_REMOTE_URL_BYTES - 1);
    }
    dr_copy_text(out, length + 1, url);
    return DR_OK;
}

/* ---- rights ---- */

struct reading {
    struct remote_request request;
    const char *key;
    size_t got;
};

static enum dr_code run_reading(struct remote_request *r, struct dr_err *err)
{
    char data[REMOTE_NAME_BYTES];
    struct reading *g = (struct reading *)r;
    return dr_s3_get(r->s3, g->key, 0, data, sizeof data, remote_limit_ms(0), &g->got, err);
}

static enum dr_code read_back(struct dr_s3 *s3, const char *key, struct dr_err *err)
{
    char prefix[REMOTE_NAME_BYTES];
    DR_AUTO(remote_objects) struct remote_objects list = {};
    struct reading read = {.request = {.run = run_reading, .s3 = s3}, .key = key};
    (void)snprintf(prefix, sizeof prefix, "%.*s", (int)strlen(key) - 1, key);
    remote_start(&read.request);
    const enum dr_code listed = remote_list(s3, prefix, true, &list, err);
    const enum dr_code rc = remote_finish(&read.request, listed == DR_OK ? err : nullptr);
    DR_TRY(listed);
    DR_TRY(rc);
    if (read.got != strlen(key) || list.count == 0) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: does not show an object that was just written",
                       dr_s3_url(s3));
    }
    return DR_OK;
}

static enum dr_code check_bucket(const char *url, struct dr_err *err)
{
    char key[REMOTE_NAME_BYTES];
    const char *const keys[] = {key};
    struct dr_s3 *s3 = nullptr;
    DR_AUTO(remote_objects) struct remote_objects list = {};
    (void)snprintf(key, sizeof key, "check-%016" PRIx64, dr_random());
    DR_TRY(remote_client(remote_bucket_of(url), &s3, err));
    /* First, because some servers create a mistyped bucket when it is written. */
    DR_TRY(remote_list(s3, key, true, &list, err));
    DR_TRY(dr_s3_put(s3, key, key, strlen(key), remote_limit_ms(0), err));
    const enum dr_code read = read_back(s3, key, err);
    enum dr_code rc =
        remote_remove_or_hide(s3, keys, 1, remote_limit_ms(0), read == DR_OK ? err : nullptr);
    return read == DR_OK ? rc : read;
}

enum dr_code dr_remote_check(const char *url, struct dr_err *err)
{
    enum dr_code rc = check_bucket(url, err);
    if (rc != DR_OK) {
        dr_wrap(err, "the bucket for archives");
    }
    return rc;
}

/* ---- folders ---- */

struct walk {
    struct dr_s3 *s3;
    const char *root;
    dr_remote_visit visit;
    void *arg;
    struct dr_archive_location location;
    size_t found;
};

/* Whether the text begins with a whole id. That of an encrypted operation has a "k" first. */
static bool is_id(const char *text)
{
    return strspn(text, "0123456789abcdefk") == ID_DIGITS &&
           (text[ID_DIGITS] == '/' || text[ID_DIGITS] == '\0');
}

/* The number of an operation that has no uid, from its folder's name; or 0. */
static int64_t old_number(const char *name)
{
    const size_t digits = dr_starts_with(name, "op-") ? strspn(name + 3, "0123456789") : 0;
    return digits > 0 && digits <= NUMBER_DIGITS_MAX ? strtoll(name + 3, nullptr, 10) : 0;
}

static enum dr_code visit_operation(struct walk *w, const char *name, struct dr_err *err)
{
    dr_copy_text(w->location.op_uid, sizeof w->location.op_uid, is_id(name) ? name : "");
    w->location.written_op_id = old_number(name);
    if (w->location.op_uid[0] == '\0' && w->location.written_op_id == 0) {
        return DR_OK;
    }
    w->location.repository = dr_remote_repository(w->root, &w->location);
    w->found++;
    return w->visit(w->arg, &w->location, err);
}

/* `path` is "INSTALLATION", with or without "/" and the name of an operation's folder. */
static enum dr_code visit_installation(struct walk *w, const char *path, struct dr_err *err)
{
    char prefix[DR_ARCHIVE_ID_BYTES + 1];
    struct remote_objects list = {};
    dr_copy_text(w->location.installation, sizeof w->location.installation, path);
    if (strlen(path) > ID_DIGITS + 1) {
        return visit_operation(w, path + ID_DIGITS + 1, err);
    }
    (void)snprintf(prefix, sizeof prefix, "%s/", w->location.installation);
    enum dr_code rc = remote_list(w->s3, prefix, false, &list, err);
    for (size_t i = 0; rc == DR_OK && i < list.count; i++) {
        rc = visit_operation(w, list.at[i].name, err);
    }
    remote_objects_fini(&list);
    return rc;
}

static enum dr_code visit_root(struct walk *w, struct dr_err *err)
{
    DR_AUTO(remote_objects) struct remote_objects list = {};
    DR_TRY(remote_client(remote_bucket_of(w->root), &w->s3, err));
    DR_TRY(remote_list(w->s3, "", false, &list, err));
    for (size_t i = 0; i < list.count; i++) {
        DR_TRY(is_id(list.at[i].name) ? visit_installation(w, list.at[i].name, err) : DR_OK);
    }
    return DR_OK;
}

/* The slash before the installation's id, if the URL ends with one and perhaps an operation. */
static char *find_installation(char *url)
{
    char *path = url + strlen(scheme);
    char *last = strrchr(path, '/');
    char *before = last == nullptr ? nullptr : memrchr(path, '/', (size_t)(last - path));
    if (before != nullptr && is_id(before + 1) && (is_id(last + 1) || old_number(last + 1) > 0)) {
        return before;
    }
    return last != nullptr && is_id(last + 1) ? last : nullptr;
}

/* A prefix may look like an id too, so the URL is first taken as it is. */
enum dr_code dr_remote_each_folder(const char *url, dr_remote_visit visit, void *arg,
                                   struct dr_err *err)
{
    char root[DR_REMOTE_URL_BYTES];
    struct walk w = {.root = root, .visit = visit, .arg = arg};
    DR_TRY(dr_remote_parse_url(url, root, err));
    DR_TRY(visit_root(&w, err));
    char *slash = w.found == 0 ? find_installation(root) : nullptr;
    if (slash == nullptr) {
        return DR_OK;
    }
    *slash = '\0';
    DR_TRY(remote_client(remote_bucket_of(root), &w.s3, err));
    return visit_installation(&w, slash + 1, err);
}
