/* SPDX-License-Identifier: Apache-2.0 */
/* The connections of one worker thread: a handle for each URL. */
#include <string.h>

#include "base/text.h"
#include "engine/encryption/encryption.h"
#include "engine/worker/worker_private.h"
#include "sql/db/sqldb_spare.h"

constexpr int64_t CONFIRM_EVERY_MS = 1000;

void dr_worker_close_store(struct worker_store *s)
{
    dr_layout_destroy(s->layout);
    dr_session_close(&s->session);
    dr_free(s->url);
    dr_text_wipe(s->ping_url);
    *s = (struct worker_store){};
}

enum dr_code dr_worker_open_store(struct worker *w, const struct dr_lease *l,
                                  struct worker_store **out, struct dr_err *err)
{
    const char *url = l->store_url;
    const struct dr_runner *runner = dr_runner_find(url, l->query);
    for (unsigned i = 0; i < w->store_count; i++) {
        if (strcmp(w->store[i].url, url) == 0 && w->store[i].session.runner == runner) {
            *out = &w->store[i];
            return DR_OK;
        }
    }
    if (w->store_count == WORKER_STORES_MAX) { /* the oldest makes room */
        dr_worker_close_store(&w->store[0]);
        memmove(&w->store[0], &w->store[1], (WORKER_STORES_MAX - 1) * sizeof w->store[0]);
        w->store_count--;
    }
    struct worker_store *s = &w->store[w->store_count];
    *s = (struct worker_store){.url = dr_strdup(url),
                               .is_for_erasure = dr_uid_is_private(l->op_uid)};
    dr_layout_create(&s->layout);
    const struct dr_pool_config *config = w->pool->config;
    w->context = config->context != nullptr ? *config->context : (struct dr_context){};
    w->context.guards = &w->guards;
    dr_sqldb_spare_pass(runner == nullptr && l->tries <= 1);
    enum dr_code rc = dr_address_open(config->queue, &w->context, l, &s->session, err);
    dr_sqldb_spare_pass(false);
    if (rc != DR_OK) {
        dr_worker_close_store(s);
        return rc;
    }
    w->store_count++;
    *out = s;
    return DR_OK;
}

/* Some clients reconnect unnoticed, and a pooler may change its server. */
enum dr_code dr_worker_confirm_store(struct worker_store *s, struct dr_err *err)
{
    const dr_mono_ms now = dr_mono_now();
    if (s->confirmed_at != 0 && now - s->confirmed_at < CONFIRM_EVERY_MS) {
        return DR_OK;
    }
    const enum dr_code rc = dr_address_confirm(&s->plan, s->session.store, err);
    s->confirmed_at = rc == DR_OK ? now : 0;
    return rc;
}

static void remove_store(struct worker *w, unsigned i)
{
    dr_worker_close_store(&w->store[i]);
    memmove(&w->store[i], &w->store[i + 1], (w->store_count - i - 1) * sizeof w->store[0]);
    w->store_count--;
}

/* After a failure that may lie in the connection, the next try makes a new one. */
void dr_worker_forget_store(struct worker *w, const char *url)
{
    for (unsigned i = w->store_count; i-- > 0;) {
        if (strcmp(w->store[i].url, url) == 0) {
            remove_store(w, i);
        }
    }
}

/* A runner needs a second connection. Under a login's limit, an idle thread could otherwise lock
 * out the one that has the next step. An erasure's many small jobs keep theirs. */
void dr_worker_close_runner_stores(struct worker *w)
{
    for (unsigned i = w->store_count; i-- > 0;) {
        if (w->store[i].session.runner != nullptr && w->store[i].session.store != nullptr &&
            !w->store[i].is_for_erasure) {
            remove_store(w, i);
        }
    }
}
