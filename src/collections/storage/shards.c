/* SPDX-License-Identifier: Apache-2.0 */
/* Opens this peer's shards, tracks their users, and does what is the same for all stores.
 * shard_file.c and shard_sql.c store the rows.
 *
 * A row is never overwritten by an older version, whatever the order of arrival. So writes may be
 * repeated, or arrive both from a client and with a copy, and replicas with the same writes are
 * equal. */
#include <assert.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/fault.h"
#include "base/file.h"
#include "base/url.h"
#include "collections/storage/shards.h"

constexpr int WALK_ROWS = 5000; /* at a time: writers wait no longer than that takes */
constexpr int CLEAN_ROWS = 1000;
/* A deletion is remembered for so long; a replica that was away longer is filled anew. */
constexpr int DELETED_KEPT_DAYS = 30;
constexpr int COUNTER_BITS = 20;
constexpr int64_t LOG_INTERVAL_MS = 30 * 1000;
constexpr int HASH_BATCH = 256;
constexpr int OPEN_MIN = 128;
constexpr int OPEN_MAX = 4096;
constexpr int FILES_PER_SHARD = 3;   /* database, WAL and its index */
constexpr int FILES_RESERVED = 2048; /* for connections and everything else */

/* --- where they are --- */

void dr_shard_table_name(const char *uuid, uint32_t shard_id, char buf[SHARD_TABLE_BYTES])
{
    char hex[33];
    size_t len = 0;
    for (const char *c = uuid; *c != '\0' && len < sizeof hex - 1; c++) {
        if (strchr("0123456789abcdef", *c) != nullptr) {
            hex[len++] = *c;
        }
    }
    hex[len] = '\0';
    (void)snprintf(buf, SHARD_TABLE_BYTES, "drover_shard_%s_%u", hex, shard_id);
}

void dr_shards_locate(const char *store, const char *uuid, uint32_t shard_id, char **store_out,
                      char **table_out)
{
    char name[SHARD_TABLE_BYTES];
    if (dr_url_is_file(store)) {
        *store_out = dr_asprintf("%s/%s/%u.db", store, uuid, shard_id);
        *table_out = dr_strdup("points");
    } else {
        dr_shard_table_name(uuid, shard_id, name);
        *store_out = dr_strdup(store);
        *table_out = dr_strdup(name);
    }
}

/* Whether the folder holds the file of any shard. */
static bool has_files(const char *dir)
{
    bool is_found = false;
    DIR *d = opendir(dir);
    const struct dirent *e = nullptr;
    while (d != nullptr && !is_found && (e = readdir(d)) != nullptr) {
        is_found = e->d_name[0] != '.';
    }
    if (d != nullptr) {
        (void)closedir(d);
    }
    return is_found;
}

static enum dr_code choose_files(struct shard_set *s, const struct shard_location *location,
                                 struct dr_err *err)
{
    if (dr_sql_pool_is_used(location->dir)) {
        return dr_fail(err, DR_CONFLICT,
                       "the points of this peer are in a database (%s/points-store.json says "
                       "which): start with the --points-store it was started with before",
                       location->dir);
    }
    s->ops = dr_shard_file_ops();
    DR_TRY(dr_dir_make(s->dir, err));
    char *real = realpath(s->dir, nullptr);
    s->store = dr_asprintf("%s%s", DR_URL_FILE, real == nullptr ? s->dir : real);
    free(real); /* libc's */
    return DR_OK;
}

static enum dr_code choose_database(struct shard_set *s, const struct shard_location *location,
                                    struct dr_err *err)
{
    if (has_files(s->dir)) {
        return dr_fail(err, DR_CONFLICT,
                       "the points of this peer are in files in %s, and --points-store does not "
                       "move them: drop this peer's replicas first, or begin with another data "
                       "folder",
                       s->dir);
    }
    s->ops = dr_shard_sql_ops();
    DR_TRY(dr_sql_pool_create(location, &s->pool, err));
    s->store = dr_sql_pool_show(s->pool);
    return DR_OK;
}

/* How many shards may stay open. Raises the soft limit of open files as far as that needs. */
static uint32_t reserve_files(void)
{
    const rlim_t wanted = (rlim_t)OPEN_MAX * FILES_PER_SHARD + FILES_RESERVED;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return OPEN_MIN;
    }
    if (limit.rlim_cur >= wanted) {
        return OPEN_MAX;
    }
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0 ||
        limit.rlim_cur < (rlim_t)OPEN_MIN * FILES_PER_SHARD + FILES_RESERVED) {
        return OPEN_MIN;
    }
    return (uint32_t)((limit.rlim_cur - FILES_RESERVED) / FILES_PER_SHARD);
}

enum dr_code dr_shards_init(struct shard_set *s, const struct shard_location *location,
                            struct dr_err *err)
{
    bool is_files = location->store == nullptr || strcmp(location->store, DR_URL_FILE) == 0;
    (void)pthread_mutex_init(&s->lock, nullptr);
    s->log = location->log;
    s->open_max = is_files ? reserve_files() : OPEN_MAX;
    s->dir = dr_asprintf("%s/shards", location->dir);
    return is_files ? choose_files(s, location, err) : choose_database(s, location, err);
}

/* --- the set of open shards --- */

static struct shard_rows **bucket_of(struct shard_set *s, const char *uuid, uint32_t shard_id)
{
    return &s->bucket[(dr_siphash(uuid, strlen(uuid)) + shard_id) % SHARD_BUCKETS];
}

static void free_rows(struct shard_rows *r)
{
    if (r->is_open) {
        r->ops->close(r);
    }
    (void)pthread_mutex_destroy(&r->lock);
    dr_free(r);
}

void dr_shards_fini(struct shard_set *s)
{
    for (unsigned i = 0; i < SHARD_BUCKETS; i++) {
        while (s->bucket[i] != nullptr) {
            struct shard_rows *r = s->bucket[i];
            s->bucket[i] = r->next;
            assert(r->refs == 0);
            free_rows(r);
        }
    }
    if (s->dir != nullptr) {
        (void)pthread_mutex_destroy(&s->lock);
    }
    dr_journal_close(s->journal);
    dr_sql_pool_destroy(s->pool);
    dr_free(s->store);
    dr_free(s->dir);
    *s = (struct shard_set){};
}

/* Closes the least recently used shard if too many are open. Called with the lock. */
static void close_idle(struct shard_set *s)
{
    struct shard_rows **oldest = nullptr;
    for (unsigned i = 0; i < SHARD_BUCKETS; i++) {
        for (struct shard_rows **at = &s->bucket[i]; *at != nullptr; at = &(*at)->next) {
            if ((*at)->refs == 0 && (oldest == nullptr || (*at)->used_at < (*oldest)->used_at)) {
                oldest = at;
            }
        }
    }
    if (oldest != nullptr) {
        struct shard_rows *r = *oldest;
        *oldest = r->next;
        s->count--;
        free_rows(r);
    }
}

/* The shard with one more reference, open or not. Only memory is touched under the set's lock: a
 * store that does not answer must not keep the others waiting. */
static struct shard_rows *acquire(struct shard_set *s, const char *uuid, uint32_t shard_id)
{
    (void)pthread_mutex_lock(&s->lock);
    struct shard_rows **bucket = bucket_of(s, uuid, shard_id);
    struct shard_rows *r = *bucket;
    while (r != nullptr && (r->shard_id != shard_id || strcmp(r->uuid, uuid) != 0)) {
        r = r->next;
    }
    if (r == nullptr) {
        if (s->count >= s->open_max) {
            close_idle(s);
        }
        r = dr_calloc(1, sizeof *r);
        (void)pthread_mutex_init(&r->lock, nullptr);
        dr_copy_text(r->uuid, sizeof r->uuid, uuid);
        r->shard_id = shard_id;
        r->ops = s->ops;
        r->set = s;
        r->next = *bucket;
        *bucket = r;
        s->count++;
    }
    r->refs++;
    r->used_at = ++s->uses;
    (void)pthread_mutex_unlock(&s->lock);
    return r;
}

void dr_shards_give(struct shard_set *s, struct shard_rows *r)
{
    if (r == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&s->lock);
    assert(r->refs > 0);
    r->refs--;
    /* Without references, is_open cannot change. Closed shards are not cached. */
    if (r->refs == 0 && !r->is_open) {
        struct shard_rows **at = bucket_of(s, r->uuid, r->shard_id);
        while (*at != r) {
            at = &(*at)->next;
        }
        *at = r->next;
        s->count--;
        free_rows(r);
    }
    (void)pthread_mutex_unlock(&s->lock);
}

enum dr_code dr_shards_take(struct shard_set *s, const char *uuid, uint32_t shard_id,
                            bool is_create, struct shard_rows **out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    *out = nullptr;
    struct shard_rows *r = acquire(s, uuid, shard_id);
    (void)pthread_mutex_lock(&r->lock);
    if (!r->is_open) {
        rc = r->ops->open(r, is_create, err);
    }
    bool is_there = rc == DR_OK && r->is_open;
    (void)pthread_mutex_unlock(&r->lock);
    if (is_there) {
        *out = r;
    } else {
        dr_shards_give(s, r);
    }
    return rc;
}

/* The removal is retried every round, so the warning is rate-limited. */
static void log_failure(struct shard_set *s, const struct dr_err *err)
{
    dr_mono_ms now = dr_mono_now();
    (void)pthread_mutex_lock(&s->lock);
    bool is_due = s->complained_at == 0 || now - s->complained_at >= LOG_INTERVAL_MS;
    s->complained_at = is_due ? now : s->complained_at;
    (void)pthread_mutex_unlock(&s->lock);
    if (is_due) {
        dr_log_err(s->log, DR_LOG_WARN, "cannot remove an unused shard, trying again later", err);
    }
}

bool dr_shards_remove(struct shard_set *s, const char *uuid, uint32_t shard_id)
{
    struct dr_err err = {};
    struct shard_rows *r = acquire(s, uuid, shard_id);
    /* Counted under the shard's lock: whoever takes it later finds it closed. */
    (void)pthread_mutex_lock(&r->lock);
    (void)pthread_mutex_lock(&s->lock);
    bool is_unused = r->refs == 1;
    (void)pthread_mutex_unlock(&s->lock);
    bool is_removed = is_unused && dr_journal_release(s->journal, r, &err) == DR_OK &&
                      r->ops->remove(r, &err) == DR_OK;
    (void)pthread_mutex_unlock(&r->lock);
    dr_shards_give(s, r);
    if (is_unused && !is_removed) {
        log_failure(s, &err);
    }
    return is_removed;
}

/* --- one shard --- */

void dr_shard_note_stored(struct staged_write *w, const struct point_op *op, uint64_t version)
{
    if (version > op->version && version > w->winner) {
        w->winner = version;
    }
}

static enum dr_code write_guarded(struct shard_rows *r, struct staged_write *w,
                                  shard_guard_fn *guard, void *arg, struct dr_err *err)
{
    DR_TRY(guard(arg, err));
    DR_TRY(dr_fault_pass("cluster.shard.write", err));
    return r->ops->write(w, err);
}

enum dr_code dr_shard_stage(struct staged_write *w, shard_guard_fn *guard, void *arg,
                            struct dr_err *err)
{
    struct shard_rows *r = w->rows;
    (void)pthread_mutex_lock(&r->lock);
    enum dr_code rc = write_guarded(r, w, guard, arg, err);
    (void)pthread_mutex_unlock(&r->lock);
    return rc;
}

enum dr_code dr_shards_commit(struct shard_set *s, const struct staged_write *write, uint32_t count,
                              struct dr_err *err)
{
    if (s->ops->sync == nullptr || dr_journal_append(s->journal, write, count)) {
        return DR_OK;
    }
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(s->ops->sync(write[i].rows, err));
    }
    return DR_OK;
}

enum dr_code dr_shard_walk(struct shard_rows *r, const struct point_key *from, point_row_fn *fn,
                           void *arg, struct dr_err *err)
{
    struct shard_query q = {.ask = SHARD_LIVE};
    if (from != nullptr) {
        q.key = *from;
    }
    return r->ops->read(r, &q, fn, arg, err);
}

enum dr_code dr_shard_walk_after(struct shard_rows *r, int64_t seq, point_row_fn *fn, void *arg,
                                 struct dr_err *err)
{
    const struct shard_query q = {.ask = SHARD_AFTER, .seq = seq};
    return r->ops->read(r, &q, fn, arg, err);
}

enum dr_code dr_shard_get(struct shard_rows *r, const struct point_key *key, point_row_fn *fn,
                          void *arg, struct dr_err *err)
{
    const struct shard_query q = {.ask = SHARD_ONE, .key = *key};
    return r->ops->read(r, &q, fn, arg, err);
}

enum dr_code dr_shard_versions(struct shard_rows *r, const struct point_key *after, uint32_t limit,
                               point_row_fn *fn, void *arg, struct dr_err *err)
{
    const struct shard_query q = {.ask = SHARD_VERSIONS, .key = *after, .limit = limit};
    return r->ops->read(r, &q, fn, arg, err);
}

/* --- whole walks in pieces --- */

struct hash_page {
    struct point_key last; /* len 0: begin */
    uint32_t rows, rows_max;
    uint32_t shard_id;
    const struct dr_ring *ring;
    uint64_t owned;
    /* Keys that belong elsewhere, for cleaning. */
    struct point_key *misplaced;
    uint32_t misplaced_count;
    /* Counting only: hashes whose owners are looked up together, for the waits for memory overlap.
     */
    uint64_t hash[HASH_BATCH];
    uint32_t hash_count;
};

static void count_owned(struct hash_page *p)
{
    uint32_t owner[HASH_BATCH];
    dr_ring_owners(p->ring, p->hash, p->hash_count, owner);
    for (uint32_t i = 0; i < p->hash_count; i++) {
        p->owned += owner[i] == p->shard_id;
    }
    p->hash_count = 0;
}

static bool take_hash(void *arg, const struct point_row *row)
{
    struct hash_page *p = arg;
    size_t len = row->key_len < IDKEY_BYTES_MAX ? row->key_len : IDKEY_BYTES_MAX;
    p->last.len = len;
    memcpy(p->last.data, row->key, len);
    p->rows++;
    if (p->misplaced == nullptr) {
        p->hash[p->hash_count++] = row->hash;
        if (p->hash_count == HASH_BATCH) {
            count_owned(p);
        }
    } else if (dr_ring_owner(p->ring, row->hash) != p->shard_id) {
        p->misplaced[p->misplaced_count++] = p->last;
    }
    return true;
}

static enum dr_code walk_hashes(struct shard_rows *r, struct hash_page *p, struct dr_err *err)
{
    const struct shard_query q = {.ask = SHARD_HASHES, .key = p->last, .limit = p->rows_max};
    p->rows = 0;
    p->misplaced_count = 0;
    return r->ops->read(r, &q, take_hash, p, err);
}

enum dr_code dr_shard_count(struct shard_rows *r, const struct dr_ring *ring, uint64_t *out,
                            struct dr_err *err)
{
    struct hash_page page = {.rows_max = WALK_ROWS, .shard_id = r->shard_id, .ring = ring};
    enum dr_code rc = DR_OK;
    *out = 0;
    if (ring == nullptr || dr_ring_shard_count(ring) == 0) {
        return DR_OK;
    }
    do {
        rc = walk_hashes(r, &page, err);
    } while (rc == DR_OK && page.rows == page.rows_max);
    count_owned(&page);
    *out = page.owned;
    return rc;
}

/* Identifies the ring that a table was cleaned for. */
static int64_t sign_ring(const struct dr_key_ring *ring)
{
    size_t bytes = (size_t)ring->shard_count * sizeof *ring->shard_id;
    return (int64_t)(dr_siphash(ring->shard_id, bytes) >> 1);
}

/* A row that is rewritten before its deletion is still misplaced, because only its id decides its
 * shard. */
static enum dr_code clean_rows(struct shard_rows *r, const struct dr_key_ring *ring,
                               struct dr_err *err)
{
    struct hash_page page = {.rows_max = CLEAN_ROWS, .shard_id = r->shard_id, .ring = ring->ring};
    enum dr_code rc = DR_OK;
    page.misplaced = dr_calloc(CLEAN_ROWS, sizeof *page.misplaced);
    do {
        rc = walk_hashes(r, &page, err);
        if (rc == DR_OK && page.misplaced_count > 0) {
            rc = dr_journal_release(r->set->journal, r, err);
        }
        if (rc == DR_OK && page.misplaced_count > 0) {
            rc = r->ops->forget(r, page.misplaced, page.misplaced_count, err);
        }
    } while (rc == DR_OK && page.rows == page.rows_max);
    dr_free(page.misplaced);
    return rc;
}

enum dr_code dr_shard_clean(struct shard_rows *r, const struct dr_key_ring *ring,
                            struct dr_err *err)
{
    int64_t last = -1;
    int64_t sign = sign_ring(ring);
    int64_t old = (dr_wall_now() - (int64_t)DELETED_KEPT_DAYS * 24 * 3600 * 1000) << COUNTER_BITS;
    DR_TRY(r->ops->get_ring(r, &last, err));
    if (last == sign) {
        return DR_OK;
    }
    DR_TRY(clean_rows(r, ring, err));
    return r->ops->set_ring(r, sign, old, err);
}
