/* SPDX-License-Identifier: Apache-2.0 */
/* Notices a state that has come back from a backup or from elsewhere. It may have forgotten a
 * pause, a rollback or a legal hold, so its policies wait for a person. Any thread.
 *
 *     what happened                              what shows it
 *     an older queue.db or database is in use    the witness, a file beside it, is ahead
 *     a whole folder or a dump was put back      the file or table is another one
 *     operations were imported or migrated       their origin */
#include <stdio.h>

#include "base/file.h"
#include "care/policy/policy_private.h"

enum { NUMBER_BYTES = 24 };

/* Each shared state has its own, since one folder may serve several. */
static char *witness_path(const struct dr_queue *q)
{
    const bool is_shared = dr_queue_is_shared(q);
    return dr_asprintf("%s/policies%s%s.seen", dr_queue_data_dir(q), is_shared ? "-" : "",
                       is_shared ? dr_queue_installation(q) : "");
}

static int64_t read_witness(const struct dr_queue *q)
{
    char *path = witness_path(q);
    char *text = NULL;
    size_t bytes = 0;
    int64_t version = 0;
    if (path != NULL && dr_file_load(path, NUMBER_BYTES, &text, &bytes, NULL) == DR_OK &&
        !dr_parse_i64(text, &version)) {
        version = 0;
    }
    dr_free(text);
    dr_free(path);
    return version;
}

/* A folder that cannot be written only has no witness. */
void dr_policy_leave_witness(struct dr_queue *q)
{
    char text[NUMBER_BYTES];
    struct dr_policy_marks marks = {0};
    char *path = witness_path(q);
    if (path != NULL && dr_queue_policy_marks(q, &marks, NULL) == DR_OK &&
        marks.version > read_witness(q)) {
        (void)snprintf(text, sizeof text, "%lld", (long long)marks.version);
        const enum dr_code ignored = dr_file_replace(path, text, strlen(text), NULL);
        (void)ignored;
    }
    dr_free(path);
}

struct suspension {
    const char *reason;
    int64_t version;
};

static enum dr_code suspend(void *arg, struct dr_policy_change *c, DR_UNUSED struct dr_err *err)
{
    const struct suspension *s = arg;
    c->is_changed = true;
    c->policy.version = s->version;
    if (c->policy.halt[0] == '\0') {
        c->policy.halt = DR_HALT_RESTORED;
        c->policy.halt_by = c->by = DR_BY_GUARD;
        c->policy.halt_reason = s->reason;
        c->policy.halt_at = c->now;
        c->audit = dr_arena_printf(c->arena, "policy %s suspended: %s", c->policy.name, s->reason);
    }
    return DR_OK;
}

static enum dr_code suspend_all(struct dr_queue *q, struct suspension *s, struct dr_err *err)
{
    struct dr_policy_rows rows = {0};
    struct dr_arena *a = dr_arena_create(POLICY_ARENA_BYTES);
    enum dr_code rc = a == NULL ? dr_fail_nomem(err) : dr_queue_policies(q, NULL, 0, a, &rows, err);
    const char **names = rc == DR_OK ? dr_calloc(rows.count + 1, sizeof *names) : NULL;
    for (size_t i = 0; names != NULL && i < rows.count; i++) {
        names[i] = rows.at[i].name;
    }
    struct dr_policy_changes all = {
        .names = names, .count = rows.count, .change = suspend, .arg = s};
    if (rc == DR_OK) {
        rc = names == NULL ? dr_fail_nomem(err) : dr_queue_change_policies(q, &all, err);
    }
    dr_free((void *)names);
    dr_arena_destroy(a);
    return rc;
}

enum dr_code dr_policy_find_restored(struct dr_queue *q, struct policy_restored *out,
                                     struct dr_err *err)
{
    char copy[DR_ERR_BYTES];
    char imported[DR_ERR_BYTES];
    int64_t imported_op = 0;
    *out = (struct policy_restored){.witness = read_witness(q)}; /* first: both only grow */
    enum dr_code rc = dr_queue_policy_fact(q, "copy", copy, err);
    if (rc == DR_OK) {
        rc = dr_queue_policy_fact(q, "imported", imported, err);
    }
    if (rc == DR_OK) {
        rc = dr_queue_policy_marks(q, &out->marks, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    (void)dr_parse_i64(imported, &imported_op);
    if (out->witness > out->marks.version) {
        out->reason = "the state is older than it was, probably from a backup";
    } else if (out->marks.imported_op > imported_op) {
        out->reason = "operations were imported or migrated into this state";
    } else if (copy[0] != '\0' && strcmp(copy, out->marks.copy) != 0) {
        out->reason = "the state is a copy, probably from a backup";
    }
    out->is_first_look = copy[0] == '\0';
    return DR_OK;
}

enum dr_code dr_policy_accept_state(struct dr_queue *q, const struct policy_restored *found,
                                    struct dr_err *err)
{
    char number[NUMBER_BYTES];
    struct suspension s = {found->reason, found->witness};
    enum dr_code rc = found->reason != NULL ? suspend_all(q, &s, err) : DR_OK;
    if (rc != DR_OK || (found->reason == NULL && !found->is_first_look)) {
        return rc;
    }
    (void)snprintf(number, sizeof number, "%lld", (long long)found->marks.imported_op);
    rc = dr_queue_set_policy_fact(q, "imported", number, err);
    return rc == DR_OK ? dr_queue_set_policy_fact(q, "copy", found->marks.copy, err) : rc;
}

enum dr_code dr_policy_check_restored(struct dr_queue *q, struct dr_err *err)
{
    struct policy_restored found;
    enum dr_code rc = dr_policy_find_restored(q, &found, err);
    /* Without policies, it is left for dr_policy_sync to find. */
    return rc == DR_OK && found.marks.version != 0 ? dr_policy_accept_state(q, &found, err) : rc;
}
