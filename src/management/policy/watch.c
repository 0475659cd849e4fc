/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a daemon's policies in step with their file. The runner's thread. */
#include <sys/stat.h>

#include "base/hash.h"
#include "base/words.h"
#include "engine/request/reloaded.h"
#include "management/policy/policy_private.h"

/* It follows links, so it changes when Kubernetes swaps the folder of a ConfigMap. */
static uint64_t signature_of(const char *path)
{
    struct stat s;
    if (path == nullptr || stat(path, &s) != 0) {
        return 0;
    }
    const int64_t facts[] = {(int64_t)s.st_dev, (int64_t)s.st_ino, s.st_size,
                             s.st_mtim.tv_sec,  s.st_mtim.tv_nsec, s.st_ctim.tv_sec,
                             s.st_ctim.tv_nsec};
    return dr_fnv1a_numbers(DR_FNV_START, facts, sizeof facts / sizeof facts[0]) | 1;
}

bool dr_policy_watch_look(struct policy_watch *w, const struct dr_policy_runner_config *c)
{
    struct dr_policy_set *set = nullptr;
    struct dr_err why = {};
    char *path = c->path != nullptr ? dr_strdup(c->path)
                                    : dr_policy_default_path(dr_queue_data_dir(c->queue));
    dr_free(w->path);
    w->path = path;
    const uint64_t before = w->seen;
    w->seen = signature_of(path);
    const struct dr_job_rules *rules = dr_job_rules_now(c->rules);
    if (w->has_looked && (w->seen != before || (w->seen == w->loaded && w->rules == rules))) {
        return false;
    }
    const enum dr_code rc = dr_policy_load(path, rules, nullptr, &set, &why);
    if (rc == DR_NOMEM || signature_of(path) != w->seen) { /* it is still being written */
        dr_policy_set_destroy(set);
        return false;
    }
    w->has_looked = true;
    w->loaded = w->seen;
    w->rules = rules;
    w->wrong = why;
    w->is_missing = rc == DR_NOT_FOUND && c->path == nullptr;
    const bool had_set = w->set != nullptr;
    dr_policy_set_destroy(w->set);
    w->set = set;
    if (rc == DR_OK) {
        dr_log(c->log, DR_LOG_INFO, "policies loaded", "file=%s count=%zu", set->path, set->count);
    } else if (!w->is_missing || had_set) {
        dr_log_err(c->log, DR_LOG_ERROR, "the policy file is wrong; no run starts", &why);
    }
    return true;
}

/* The file may have had any of its default names. */
static bool is_beside(const char *source, const char *path)
{
    const char *name = strrchr(path, '/');
    const size_t folder_bytes = name == nullptr ? 0 : (size_t)(name + 1 - path);
    return strncmp(source, path, folder_bytes) == 0 &&
           dr_starts_with(source + folder_bytes, "policies.");
}

/* Whether the queue has policies that should be in the file. */
static enum dr_code find_policies(const struct policy_watch *w, struct dr_queue *q, bool *has_out,
                                  struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(POLICY_ARENA_BYTES);
    const char *path = dr_policy_whole_path(arena, w->path);
    DR_TRY(dr_queue_policies(q, nullptr, 0, arena, &rows, err));
    for (const struct dr_policy_row *row = rows.at; row < rows.at + rows.count; row++) {
        *has_out |= !row->is_removed && (dr_queue_is_shared(q) || is_beside(row->source, path));
    }
    return DR_OK;
}

enum dr_code dr_policy_watch_publish(struct policy_watch *w,
                                     const struct dr_policy_runner_config *c, struct dr_err *err)
{
    struct dr_queue *q = c->queue;
    bool has_any = false;
    if (w->wrong.code == DR_OK) {
        const struct dr_policy_sight sight = {.new_upto = dr_policy_minute_before(dr_queue_now(q))};
        return w->set == nullptr ? DR_OK : dr_policy_sync(q, w->set, &sight, err);
    }
    DR_TRY(find_policies(w, q, &has_any, err));
    if (w->is_missing && !has_any) {
        return DR_OK;
    }
    w->set = w->set != nullptr ? w->set : dr_policy_set_create();
    return dr_policy_note_wrong_file(q, w->path, w->wrong.msg, err);
}

void dr_policy_watch_fini(struct policy_watch *w)
{
    dr_policy_set_destroy(w->set);
    dr_free(w->path);
}
