/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a copy of each hold beside the archives, and puts back those that the state has lost. Any
 * thread; several may do the same work at once.
 *
 * A copy is the object legal-holds/INSTALLATION.ADDED_AT.NAME.added, or .released. The part after
 * the installation is its id. What it says never changes, so a listing is enough to compare. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "archive/remote/remote.h"
#include "base/json_build.h"
#include "base/version.h"
#include "base/words.h"
#include "engine/archive_registry/generation.h"
#include "engine/legal/legal_private.h"
#include "engine/queue/policies.h"

constexpr int ID_AT = DR_ARCHIVE_ID_BYTES;
constexpr size_t COPY_BYTES_MAX = 1 << 30;

#define FOLDER "legal-holds/"
#define COPY_FORMAT "{s:s, s:s, s:s, s:s, s:s, s:I, s:s, s:I, s:s, s:I, s:s}"
#define COPY_MEMBERS(r)                                                                            \
    "name", r name, "store", r store_url, "identity", r identity, "selection", r selection,        \
        "reason", r reason, "items", r items, "added_by", r added_by, "added_ms", r added_at,      \
        "released_by", r released_by, "released_ms", r released_at, "release_reason",              \
        r release_reason

struct copy_location {
    struct dr_repository repository;
    const char *installation; /* whose copies to read; "": those of all */
    bool is_own_folder;       /* so all are its own, also those of an earlier queue.db */
    const char *confirmed;    /* NULL, or a hold that must be active and have a copy in the end */
    bool is_listed;
    struct dr_set sizes; /* of the copies of all installations, by name */
    json_t *rows;        /* of the state, as copies, by id */
};

static struct dr_repository bucket_repository(const char *url)
{
    struct dr_repository r = dr_remote_repository(url, &(struct dr_archive_location){});
    (void)snprintf(r.folder, sizeof r.folder, "legal-holds");
    return r;
}

static enum dr_code take_entry(void *arg, const struct dr_repository_entry *entry,
                               struct dr_err *err)
{
    struct copy_location *s = arg;
    const char *name = entry->name + strlen(FOLDER);
    if (strlen(name) > ID_AT) {
        *dr_set_put(&s->sizes, name, strlen(name)) = entry->bytes;
    }
    return DR_OK;
}

/* The members of the hold. Release 0.6.0 wrote some copies with those inside "hold". */
static json_t *unwrap(json_t *copy)
{
    json_t *wrapped = json_object_get(copy, "hold");
    return wrapped != nullptr ? wrapped : copy;
}

static void take_row(void *arg, const struct dr_legal_row *row)
{
    char id[DR_REPOSITORY_NAME_BYTES];
    (void)snprintf(id, sizeof id, "%" PRId64 ".%.*s.%s", row->added_at,
                   (int)strcspn(row->name, "~"), row->name,
                   row->released_at == 0 ? "added" : "released");
    json_t *copy = json_pack(COPY_FORMAT, COPY_MEMBERS(row->));
    dr_json_put(&copy, "format", json_integer(DROVER_FORMAT));
    dr_json_put(arg, id, copy);
}

static enum dr_code put_back(struct dr_queue *q, const struct copy_location *s, const char *name,
                             struct dr_err *err)
{
    char path[DR_REPOSITORY_NAME_BYTES];
    char shown[DR_REPOSITORY_PATH_BYTES];
    const struct dr_repository *r = &s->repository;
    struct dr_legal_row row = {};
    size_t bytes = (size_t)dr_set_get(&s->sizes, name, strlen(name));
    DR_AUTO(free) char *text = bytes > COPY_BYTES_MAX ? nullptr : dr_try_malloc(bytes + 1);
    (void)snprintf(path, sizeof path, FOLDER "%s", name);
    DR_TRY(text == nullptr ? dr_fail_nomem(err)
                           : r->ops->get(r, path, 0, text, bytes + 1, &bytes, err));
    DR_AUTO(json) json_t *copy = json_loadb(text, bytes, 0, nullptr);
    if (dr_json_get_integer(copy, "format") > DROVER_FORMAT) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: needs a newer drover",
                       r->ops->locate(r, path, shown, sizeof shown));
    }
    if (json_unpack(unwrap(copy), COPY_FORMAT, COPY_MEMBERS(&row.)) != 0) {
        return dr_fail(err, DR_CORRUPT, "%s: is damaged; add that hold again, and remove this copy",
                       r->ops->locate(r, path, shown, sizeof shown));
    }
    return dr_queue_restore_legal_hold(q, &row, r->ops->locate(r, path, shown, sizeof shown), err);
}

/* Another installation's release is not one for this state; it only cancels its own copy. */
static bool is_lost(const struct dr_queue *q, const struct copy_location *s, const char *name,
                    const char *ending)
{
    char release[DR_REPOSITORY_NAME_BYTES];
    const char *dot = strrchr(name + ID_AT, '.');
    if (dot == nullptr || strcmp(dot, ending) != 0 ||
        json_object_get(s->rows, name + ID_AT) != nullptr) {
        return false;
    }
    if (!dr_starts_with(name, s->installation)) {
        return false;
    }
    (void)snprintf(release, sizeof release, "%.*s.released", (int)(dot - name), name);
    return strcmp(name, release) == 0
               ? s->is_own_folder || strncmp(name, dr_queue_installation(q), ID_AT - 1) == 0
               : !dr_set_has_text(&s->sizes, release) &&
                     json_object_get(s->rows, release + ID_AT) == nullptr;
}

static enum dr_code read_rows(struct dr_queue *q, struct copy_location *s, struct dr_err *err)
{
    json_decref(s->rows);
    s->rows = json_object();
    DR_TRY(dr_queue_legal_holds(q, true, take_row, &s->rows, err));
    return s->rows == nullptr ? dr_fail_text(err) : DR_OK;
}

/* Releases come first, because they free names. */
static enum dr_code read_copy_location(struct dr_queue *q, struct copy_location *s,
                                       struct dr_err *err)
{
    static const char *const endings[] = {".released", ".added"};
    bool has_restored = false;
    const enum dr_code rc = s->repository.ops->list(&s->repository, FOLDER, take_entry, s, err);
    s->is_listed = rc == DR_OK;
    DR_TRY(rc);
    DR_TRY(read_rows(q, s, err));
    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        for (size_t k = 0; k < s->sizes.count; k++) {
            const char *name = dr_set_key(&s->sizes, k, nullptr);
            if (is_lost(q, s, name, endings[i])) {
                DR_TRY(put_back(q, s, name, err));
                has_restored = true;
            }
        }
    }
    return has_restored ? read_rows(q, s, err)
                        : DR_OK; /* they need copies under this installation */
}

/* Does nothing if the copy of that name is there already. */
static enum dr_code write_copy(const struct copy_location *s, const char *name, const json_t *copy,
                               struct dr_err *err)
{
    char path[DR_REPOSITORY_NAME_BYTES];
    if (dr_set_has_text(&s->sizes, name)) {
        return DR_OK;
    }
    DR_AUTO(free) char *text = dr_json_text_in_order(copy);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    (void)snprintf(path, sizeof path, FOLDER "%s", name);
    return s->repository.ops->put(&s->repository, path, text, strlen(text), err);
}

/* The first copy of a person's hold names the person, so it goes with the release. */
static void forget_person(const struct dr_queue *q, const struct copy_location *s, const char *id)
{
    char path[DR_REPOSITORY_NAME_BYTES];
    (void)snprintf(path, sizeof path, FOLDER "%s.%.*s.added", dr_queue_installation(q),
                   (int)(strrchr(id, '.') - id), id);
    if (dr_set_has_text(&s->sizes, path + strlen(FOLDER))) {
        (void)s->repository.ops->remove(&s->repository, path, nullptr);
    }
}

/* A copy that cannot be written loses nothing yet, so only an `add` hears of it. */
static enum dr_code fill_copy_location(const struct dr_queue *q, const struct copy_location *s,
                                       struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    bool is_confirmed = s->confirmed == nullptr;
    DR_JSON_MEMBERS (id, copy, s->rows) {
        const bool is_active = dr_json_get_integer(copy, "released_ms") == 0;
        (void)snprintf(name, sizeof name, "%s.%s", dr_queue_installation(q), id);
        const enum dr_code rc = write_copy(s, name, copy, s->confirmed == nullptr ? nullptr : err);
        if (rc != DR_OK) {
            return s->confirmed == nullptr ? DR_OK : rc;
        }
        if (!is_active && dr_json_has_text(copy, "store", DR_LEGAL_PERSON)) {
            forget_person(q, s, id);
        }
        is_confirmed = is_confirmed || (is_active && dr_json_has_text(copy, "name", s->confirmed));
    }
    return is_confirmed ? DR_OK : dr_fail(err, DR_BUSY, "it was released or lost meanwhile");
}

static enum dr_code use_copy_location(struct dr_queue *q, struct copy_location *s, bool is_home,
                                      struct dr_err *err)
{
    enum dr_code rc = read_copy_location(q, s, err);
    if (rc == DR_OK && is_home && dr_remote_is_repository(&s->repository)) {
        rc = dr_registry_check_bucket(q, s->repository.location, err);
        s->is_listed = rc == DR_OK;
    }
    if (rc == DR_OK && is_home) {
        rc = fill_copy_location(q, s, err);
    }
    dr_set_fini(&s->sizes);
    json_decref(s->rows);
    return rc;
}

/* Holds that the state has lost have their copies where its archives went at the time. That bucket
 * may be gone or closed by now. */
static enum dr_code read_former_bucket(struct dr_queue *q, const char *url, struct dr_err *err)
{
    struct copy_location s = {bucket_repository(url), .installation = dr_queue_installation(q)};
    const enum dr_code rc = use_copy_location(q, &s, false, err);
    if (!s.is_listed && rc != DR_UNREACHABLE) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* A state without holds may do without its bucket, unless it could have lost one: it has worked
 * with a bucket, and has been copied or restarted since it was last compared. */
static enum dr_code compare_bucket(struct dr_queue *q, const struct dr_legal_versions *versions,
                                   const char *confirmed, struct dr_err *err)
{
    char known[DR_ERR_BYTES];
    char before[DR_ERR_BYTES];
    char now[DR_ERR_BYTES];
    struct dr_policy_versions state = {};
    const char *url = dr_queue_legal_watch(q)->archive_url;
    if (url == nullptr && !dr_queue_is_shared(q)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_legal_bucket(q, known, err));
    url = url != nullptr ? url : known;
    if (url[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_queue_policy_versions(q, &state, err));
    DR_TRY(dr_queue_policy_fact(q, "legal_compared", before, err));
    (void)snprintf(now, sizeof now, "%s %" PRId64, state.copy, versions->history);
    struct copy_location s = {bucket_repository(url), dr_queue_installation(q),
                              .confirmed = confirmed};
    const enum dr_code rc = use_copy_location(q, &s, true, err);
    if (!s.is_listed && versions->version == 0 && (known[0] == '\0' || strcmp(before, now) == 0)) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    if (known[0] != '\0' && strcmp(known, url) != 0) {
        DR_TRY(read_former_bucket(q, known, err));
    }
    if (dr_queue_set_policy_fact(q, "legal_bucket", url, nullptr) == DR_OK) {
        const enum dr_code ignored = dr_queue_set_policy_fact(q, "legal_compared", now, nullptr);
        (void)ignored; /* a plan may have only the right to read */
    }
    return DR_OK;
}

enum dr_code legal_compare(struct dr_queue *q, bool is_forced, const char *confirmed,
                           int64_t *version_out, struct dr_err *err)
{
    struct dr_legal_watch *watch = dr_queue_legal_watch(q);
    struct dr_legal_versions before = {};
    struct dr_legal_versions after = {};
    struct copy_location s = {dr_repository_folder(dr_queue_data_dir(q)), "", true,
                              .confirmed = confirmed};
    enum dr_code rc = dr_queue_legal_versions(q, &before, err);
    const int64_t stamp = 1 + before.version + before.history;
    *version_out = before.version;
    DR_TRY(rc);
    if (!is_forced && watch->compared == stamp) {
        return DR_OK;
    }
    if ((!dr_queue_is_shared(q) && (rc = use_copy_location(q, &s, true, err)) != DR_OK) ||
        (rc = compare_bucket(q, &before, confirmed, err)) != DR_OK ||
        (rc = dr_queue_legal_versions(q, &after, err)) != DR_OK) {
        watch->compared = 0;
        return rc;
    }
    *version_out = after.version;
    watch->compared = after.version == before.version ? stamp : 0;
    return after.history == before.history
               ? DR_OK
               : dr_fail(err, DR_UNREACHABLE, "the shared state has restarted meanwhile");
}

/* `path` is what the repository borrows. */
static struct dr_repository repository_at(const char *location, char path[DR_REPOSITORY_PATH_BYTES])
{
    if (dr_remote_parse_url(location, path, nullptr) == DR_OK) {
        return bucket_repository(path);
    }
    (void)snprintf(path, DR_REPOSITORY_PATH_BYTES, "%s/archive/legal-holds", location);
    if (access(path, F_OK) != 0 && errno != EACCES) {
        (void)snprintf(path, DR_REPOSITORY_PATH_BYTES, "%s/legal-holds", location);
    }
    return dr_repository_single(path);
}

enum dr_code dr_legal_hold_adopt(struct dr_queue *q, const char *location, const char *installation,
                                 struct dr_err *err)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    struct copy_location s = {repository_at(location, path), .installation = installation};
    return use_copy_location(q, &s, false, err);
}

bool dr_legal_hold_has_copies(const char *location)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    struct copy_location s = {repository_at(location, path), .installation = ""};
    const bool has =
        s.repository.ops->list(&s.repository, FOLDER, take_entry, &s, nullptr) == DR_OK &&
        s.sizes.count > 0;
    dr_set_fini(&s.sizes);
    return has;
}

enum dr_code dr_legal_hold_guard_expiry(struct dr_queue *q, const struct dr_op *op,
                                        struct dr_err *err)
{
    const struct dr_origin *from = &op->origin;
    DR_TRY(op->is_archive_expired ? DR_OK : dr_legal_hold_compare(q, err));
    if (!op->is_archive_expired && from->archive_url[0] != '\0') {
        const char *writer =
            from->installation[0] != '\0' ? from->installation : dr_queue_installation(q);
        DR_TRY(dr_legal_hold_adopt(q, from->archive_url, writer, err));
    }
    DR_TRY(dr_legal_hold_guard_archive(q, op, err));
    return dr_registry_check_removal(q, op, err);
}
