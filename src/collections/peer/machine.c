/* SPDX-License-Identifier: Apache-2.0 */
/* The Raft state machine that holds this peer's newest catalog.
 *
 * An entry counts as applied when its files are on disk: apply makes the new state, writes what
 * changed, and then shows the state to readers. A failed write leaves the old state in place and
 * the entry unapplied. Readers take a reference under a brief lock. */
#include <pthread.h>

#include "base/mem.h"
#include "collections/peer/machine.h"

struct catalog_machine {
    const struct dr_section *section;
    char *dir;
    struct dr_log *log;
    dr_catalog_change_fn on_change;
    void *on_change_arg;
    pthread_mutex_t lock;
    struct dr_catalog *state; /* written by the node's thread, under the lock */
};

/* Takes over the reference `next`. */
static void show_state(struct catalog_machine *m, struct dr_catalog *next)
{
    (void)pthread_mutex_lock(&m->lock);
    DR_AUTO(catalog) struct dr_catalog *old = m->state;
    m->state = next;
    (void)pthread_mutex_unlock(&m->lock);
    if (m->on_change != nullptr && old != next) {
        m->on_change(m->on_change_arg, next);
    }
}

static enum dr_code apply_entry(void *arg, uint64_t index, const char *entry, size_t bytes,
                                struct dr_apply_result *result, struct dr_err *err)
{
    struct catalog_machine *m = arg;
    struct dr_catalog *next = nullptr;
    DR_TRY(dr_catalog_apply(m->state, index, entry, bytes, &next, result, err));
    enum dr_code rc = dr_catalog_write_files(m->dir, m->state, next, err);
    if (rc != DR_OK) {
        json_decref(result->value);
        result->value = nullptr;
        dr_catalog_unref(next);
        return rc;
    }
    if (result->code != DR_OK) {
        dr_log(m->log, DR_LOG_INFO, "catalog entry refused", "index=%llu code=%s msg=%s",
               (unsigned long long)index, dr_code_name(result->code), result->message);
    }
    show_state(m, next);
    return DR_OK;
}

static enum dr_code begin_snapshot(void *arg, void **captured_out, struct dr_err *err)
{
    struct catalog_machine *m = arg;
    *captured_out = dr_catalog_ref(m->state);
    return DR_OK;
}

static enum dr_code encode_snapshot(void *arg, void *captured, char **text_out, size_t *bytes_out,
                                    struct dr_err *err)
{
    return dr_catalog_encode(captured, text_out, bytes_out, err);
}

static void end_snapshot(void *arg, void *captured)
{
    dr_catalog_unref(captured);
}

/* The state is replaced as a whole; a collection whose method differs is the same collection (same
 * uuid) and keeps its files, rewritten in place. After a start the disk is compared too, because it
 * may hold what a crash left. */
static enum dr_code restore_snapshot(void *arg, uint64_t index, const char *text, size_t bytes,
                                     struct dr_err *err)
{
    struct catalog_machine *m = arg;
    DR_AUTO(catalog) struct dr_catalog *next = nullptr;
    DR_TRY(dr_catalog_decode(m->section, text, bytes, &next, err));
    if (dr_catalog_index(next) > index) {
        return dr_fail(err, DR_CORRUPT, "the snapshot of entry %llu holds a state of entry %llu",
                       (unsigned long long)index, (unsigned long long)dr_catalog_index(next));
    }
    DR_TRY(dr_catalog_check_compatible(m->state, next, err));
    DR_TRY(dr_catalog_write_files(m->dir, nullptr, next, err));
    show_state(m, next);
    next = nullptr;
    return DR_OK;
}

static void destroy_machine(void *arg)
{
    DR_AUTO(free) struct catalog_machine *m = arg;
    if (m == nullptr) {
        return;
    }
    dr_catalog_unref(m->state);
    (void)pthread_mutex_destroy(&m->lock);
    dr_free(m->dir);
}

enum dr_code dr_catalog_fsm_create(const struct dr_section *section, const char *dir,
                                   struct dr_log *log, dr_catalog_change_fn on_change,
                                   void *on_change_arg, struct dr_fsm *out, struct dr_err *err)
{
    *out = (struct dr_fsm){};
    struct catalog_machine *m = dr_calloc(1, sizeof *m);
    (void)pthread_mutex_init(&m->lock, nullptr);
    m->section = section;
    m->log = log;
    m->on_change = on_change;
    m->on_change_arg = on_change_arg;
    m->dir = dr_strdup(dir);
    enum dr_code rc = dr_catalog_create(section, &m->state, err);
    if (rc != DR_OK) {
        destroy_machine(m);
        return rc;
    }
    *out = (struct dr_fsm){
        .arg = m,
        .folder = "collections",
        .apply = apply_entry,
        .snapshot_begin = begin_snapshot,
        .snapshot_encode = encode_snapshot,
        .snapshot_end = end_snapshot,
        .restore = restore_snapshot,
        .destroy = destroy_machine,
    };
    return DR_OK;
}

struct dr_catalog *dr_catalog_fsm_state(const struct dr_fsm *fsm)
{
    struct catalog_machine *m = fsm->arg;
    (void)pthread_mutex_lock(&m->lock);
    struct dr_catalog *state = dr_catalog_ref(m->state);
    (void)pthread_mutex_unlock(&m->lock);
    return state;
}
