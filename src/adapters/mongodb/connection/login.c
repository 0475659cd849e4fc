/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which shards have rejected a login, since a user often exists on the router only and
 * each try is a failed login in the shard's log. Shared by all handles; any thread. */
#include <pthread.h>
#include <string.h>

#include "adapters/mongodb/connection/connection.h"
#include "base/hash.h"

constexpr int64_t REMEMBERED_MS = 60 * 60 * 1000;

static struct {
    pthread_mutex_t lock;
    struct {
        uint64_t login;
        dr_mono_ms until;
    } entry[MONGODB_SHARDS_MAX];
    uint32_t count; /* of all that were added; the oldest is overwritten */
} rejected = {.lock = PTHREAD_MUTEX_INITIALIZER};

static uint64_t hash_login(const struct mongodb_store *s, const struct mongodb_shard *shard)
{
    const char *uri = mongoc_uri_get_string(mongoc_client_get_uri(s->client));
    return dr_fnv1a(dr_fnv1a(DR_FNV_START, uri, strlen(uri) + 1), shard->host, strlen(shard->host));
}

bool mongodb_is_login_rejected(const struct mongodb_store *s, const struct mongodb_shard *shard)
{
    const uint64_t login = hash_login(s, shard);
    const dr_mono_ms now = dr_mono_now();
    bool is_found = false;
    pthread_mutex_lock(&rejected.lock);
    for (uint32_t i = 0; !is_found && i < rejected.count && i < MONGODB_SHARDS_MAX; i++) {
        is_found = rejected.entry[i].login == login && now < rejected.entry[i].until;
    }
    pthread_mutex_unlock(&rejected.lock);
    return is_found;
}

/* libmongoc gives a network error during the login the same code, so only the text tells. */
static bool is_rejection(const bson_error_t *e)
{
    return e->domain == MONGOC_ERROR_CLIENT && e->code == MONGOC_ERROR_CLIENT_AUTHENTICATE &&
           (strstr(e->message, "Authentication failed") != nullptr ||
            strstr(e->message, "Could not find user") != nullptr);
}

void mongodb_note_login_error(const struct mongodb_store *s, const struct mongodb_shard *shard,
                              const bson_error_t *e)
{
    if (!s->is_router || !is_rejection(e)) {
        return;
    }
    const uint64_t login = hash_login(s, shard);
    pthread_mutex_lock(&rejected.lock);
    const uint32_t at = rejected.count++ % MONGODB_SHARDS_MAX;
    rejected.entry[at].login = login;
    rejected.entry[at].until = dr_mono_now() + REMEMBERED_MS;
    pthread_mutex_unlock(&rejected.lock);
}
