/* SPDX-License-Identifier: Apache-2.0 */
/* Records the policies of a file in the queue. A new name may be an old policy: it then takes over
 * the runs, the pause and the accepted job, so that renaming gets around nothing. Any thread. */
#include <unistd.h>

#include "base/backoff.h"
#include "management/policy/policy_private.h"

/* What happens to one name. */
struct entry {
    const struct dr_policy *policy; /* NULL: it has left the file */
    struct entry *successor;        /* of a removed one */
    const char *accepted;           /* for a new one without a predecessor */
    struct dr_policy_row inherited; /* set inside the transaction */
    /* Of a removed one: */
    const struct dr_policy_row *row;
    json_t *job;
};

struct sync {
    const struct dr_policy_set *set;
    const struct policy_restored *restored;
    dr_wall_ms new_upto;
    bool is_looking;
    struct entry *entry; /* the removed ones come first */
    const char **name;
    size_t count, removed_count;
};

dr_wall_ms dr_policy_minute_before(dr_wall_ms now)
{
    return now - now % DR_MINUTE_MS - 1;
}

dr_wall_ms dr_policy_new_upto(const struct dr_policy_set *set, dr_wall_ms now)
{
    const dr_wall_ms hour_before = dr_policy_minute_before(now - DR_HOUR_MS);
    const dr_wall_ms written = set->changed_at < hour_before ? set->changed_at : hour_before;
    return written > now - DR_DAY_MS ? written : now - DR_DAY_MS;
}

/* Until a policy could first have run, its edits need no approval. */
static bool is_draft(const struct sync *s, const struct dr_policy *p)
{
    return s->is_looking || !p->is_enabled;
}

/* --- inside the transaction ------------------------------------------------------------------- */

static int64_t new_lineage(void)
{
    return (int64_t)(dr_random() >> 2) + 1;
}

static void audit(struct dr_policy_change *c, const char *what, const char *name)
{
    c->is_changed = true;
    c->by = DR_BY_GUARD;
    c->audit = dr_arena_printf(c->arena, "policy %s %s %s", c->policy.name, what, name);
}

static void remove_policy(const struct sync *s, const struct entry *e, struct dr_policy_change *c)
{
    if (e->successor != nullptr) {
        e->successor->inherited = c->policy;
        c->policy.lineage = new_lineage();
        c->policy.job = ""; /* it has only one successor */
        audit(c, "renamed to", e->successor->policy->name);
    } else if (!c->policy.is_removed) {
        audit(c, "removed from", s->set->path);
    }
    c->policy.is_removed = true;
    if (e->successor == nullptr && c->run.id != 0 && c->run.ended_at == 0 && c->run.op_id == 0) {
        dr_policy_end_run(c, DR_RUN_SUPERSEDED, "the policy was removed");
    }
}

static bool has_new_schedule(const struct dr_policy_row *row, const struct dr_policy *p)
{
    DR_AUTO(json) json_t *old = dr_policy_parse_stored(row->text);
    return row->is_removed || (p->is_enabled && json_is_false(json_object_get(old, "enabled"))) ||
           json_equal(json_object_get(old, "schedule"), json_object_get(p->keys, "schedule")) ==
               0 ||
           json_equal(json_object_get(old, "timezone"), json_object_get(p->keys, "timezone")) == 0;
}

static void begin_policy(const struct sync *s, const struct entry *e, struct dr_policy_change *c)
{
    const struct dr_policy_row fresh = {.lineage = new_lineage(),
                                        .text = e->policy->text,
                                        .accepted = e->accepted,
                                        .halt = "",
                                        .first_seen_at = c->now,
                                        .due_upto = s->new_upto};
    c->policy = e->inherited.lineage != 0 ? e->inherited : fresh;
    c->policy.name = e->policy->name;
    if (s->restored->reason != nullptr && !policy_is_halted(&c->policy)) {
        c->policy.halt = DR_HALT_RESTORED;
        c->policy.halt_by = DR_BY_GUARD;
        c->policy.halt_reason = s->restored->reason;
        c->policy.halt_at = c->now;
    }
    audit(c, "added in", s->set->path);
}

static void update_policy(const struct sync *s, const struct entry *e, struct dr_policy_change *c)
{
    char key[DR_NAME_BYTES];
    const struct dr_policy *p = e->policy;
    struct dr_policy_row *row = &c->policy;
    if (row->lineage == 0) {
        begin_policy(s, e, c);
    } else if (row->is_removed || strcmp(row->text, p->text) != 0) {
        audit(c, row->is_removed ? "added again in" : "changed in", s->set->path);
    }
    if (row->job != nullptr) {
        row->accepted = dr_policy_complete_job(row, row->accepted, c->arena);
        c->run.job = c->run.id != 0 ? dr_policy_complete_job(row, c->run.job, c->arena) : nullptr;
    }
    if (has_new_schedule(row, p)) { /* its past times were not missed */
        row->due_upto = row->due_upto > s->new_upto ? row->due_upto : s->new_upto;
        row->first_seen_at = c->now;
    }
    if (row->job == nullptr || p->job[0] != '\0' || strcmp(row->text, p->text) != 0) {
        row->job = p->job;
    }
    row->text = p->text;
    row->accepted = row->accepted[0] != '\0' || is_draft(s, p) ? row->accepted : p->job;
    row->source = s->set->path;
    row->is_removed = false;
    c->is_changed = true;
    if (c->run.id != 0 && c->run.status == DR_RUN_WAITING && p->job[0] != '\0' &&
        strcmp(c->run.cause, POLICY_WIDENED) == 0 &&
        !dr_policy_is_wider(row->accepted, p->job, key)) {
        c->run.status = DR_RUN_QUEUED; /* the edit was taken back */
        c->run.cause = c->run.reason = "";
        row->waiting_since = 0;
    }
}

static enum dr_code apply(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    const struct sync *s = arg;
    const struct entry *e = &s->entry[c->index];
    if (e->policy != nullptr) {
        update_policy(s, e, c);
    } else {
        remove_policy(s, e, c);
    }
    return DR_OK;
}

/* --- finding the changes ---------------------------------------------------------------------- */

enum likeness { SAME_JOB, SAME_TARGET, LIKENESSES };

static void find_predecessor(struct sync *s, struct entry *e, enum likeness likeness)
{
    DR_AUTO(json)
    json_t *job = likeness == SAME_TARGET ? dr_policy_parse_stored(e->policy->job) : nullptr;
    for (struct entry *old = s->entry; e->accepted == nullptr && old < s->entry + s->removed_count;
         old++) {
        if (old->successor == nullptr && old->job != nullptr &&
            (likeness == SAME_JOB ? strcmp(old->row->job, e->policy->job) == 0
                                  : dr_policy_has_same_target(old->job, job))) {
            old->successor = e;
            e->accepted = old->row->accepted;
        }
    }
}

/* A new name that comes in the same edit in which another one goes may be that policy with another
 * table, so it is compared with that one. */
static void match_new_names(struct sync *s)
{
    struct entry *const first = s->entry + s->removed_count;
    const char *gone = "";
    for (enum likeness l = SAME_JOB; s->removed_count > 0 && l < LIKENESSES; l++) {
        for (struct entry *e = first; e < s->entry + s->count; e++) {
            if (e->accepted == nullptr) {
                find_predecessor(s, e, l);
            }
        }
    }
    for (const struct entry *old = s->entry; old < first; old++) {
        gone = old->successor == nullptr && !old->row->is_removed ? old->row->accepted : gone;
    }
    for (struct entry *e = first; e < s->entry + s->count; e++) {
        e->accepted = e->accepted != nullptr ? e->accepted : gone;
    }
}

/* Another file's policies stay as long as that file does. */
static bool has_left(const struct sync *s, const struct dr_policy_row *row)
{
    return dr_policy_find(s->set, row->name) == nullptr &&
           (row->is_removed || strcmp(row->source, s->set->path) == 0 ||
            access(row->source, F_OK) != 0);
}

static bool is_current(const struct sync *s, const struct dr_policy_row *row,
                       const struct dr_policy *p)
{
    const bool has_job = p->job[0] == '\0' || (strcmp(row->job, p->job) == 0 &&
                                               (row->accepted[0] != '\0' || is_draft(s, p)));
    return !row->is_removed && has_job && strcmp(row->text, p->text) == 0 &&
           strcmp(row->source, s->set->path) == 0;
}

/* Returns whether there is anything to write. Both lists are in the order of their names. */
static bool list_changes(struct sync *s, const struct dr_policy_rows *rows)
{
    bool has_removal = false;
    for (const struct dr_policy_row *row = rows->at; row < rows->at + rows->count; row++) {
        if (has_left(s, row)) {
            s->name[s->count] = row->name;
            s->entry[s->count++] =
                (struct entry){.row = row, .job = dr_policy_parse_stored(row->job)};
            has_removal = has_removal || !row->is_removed;
        }
    }
    s->removed_count = s->count;
    size_t k = 0;
    for (const struct dr_policy *p = s->set->at; p < s->set->at + s->set->count; p++) {
        while (k < rows->count && strcmp(rows->at[k].name, p->name) < 0) {
            k++;
        }
        const bool is_known = k < rows->count && strcmp(rows->at[k].name, p->name) == 0;
        if (!is_known || !is_current(s, &rows->at[k], p)) {
            s->name[s->count] = p->name;
            s->entry[s->count++] = (struct entry){.policy = p, .accepted = is_known ? "" : nullptr};
        }
    }
    match_new_names(s);
    return has_removal || s->count > s->removed_count;
}

static enum dr_code write_changes(struct dr_queue *q, struct sync *s, struct dr_arena *a,
                                  struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    enum dr_code rc = dr_queue_policies(q, nullptr, 0, a, &rows, err);
    const size_t room = rows.count + s->set->count + 1;
    s->entry = dr_arena_array(a, room, sizeof *s->entry);
    s->name = dr_arena_array(a, room, sizeof *s->name);
    if (rc == DR_OK && list_changes(s, &rows)) {
        struct dr_policy_changes all = {
            .names = s->name, .count = s->count, .change = apply, .arg = s};
        rc = dr_queue_change_policies(q, &all, err);
    }
    for (size_t i = 0; i < s->removed_count; i++) {
        json_decref(s->entry[i].job);
    }
    return rc;
}

enum dr_code dr_policy_is_recorded(struct dr_queue *q, const struct dr_policy_set *set,
                                   bool *is_out, struct dr_err *err)
{
    char path[DR_ERR_BYTES] = "";
    struct dr_policy_rows rows = {};
    enum dr_code rc = dr_queue_policy_fact(q, POLICY_FACT_PATH, path, err);
    *is_out = strcmp(path, set->path) == 0;
    if (rc == DR_OK && !*is_out) {
        rc = dr_queue_policies(q, nullptr, 0, set->arena, &rows, err);
    }
    for (const struct dr_policy_row *row = rows.at; row < rows.at + rows.count; row++) {
        *is_out = *is_out || (!row->is_removed && strcmp(row->source, set->path) == 0);
    }
    return rc;
}

enum dr_code dr_policy_note_wrong_file(struct dr_queue *q, const char *path, const char *why,
                                       struct dr_err *err)
{
    DR_TRY(path == nullptr ? DR_OK : dr_queue_set_policy_fact(q, POLICY_FACT_PATH, path, err));
    return dr_queue_set_policy_fact(q, POLICY_FACT_ERROR, why, err);
}

enum dr_code dr_policy_sync(struct dr_queue *q, const struct dr_policy_set *set,
                            const struct dr_policy_sight *sight, struct dr_err *err)
{
    struct policy_restored restored;
    struct sync s = {.set = set,
                     .restored = &restored,
                     .new_upto = sight->new_upto,
                     .is_looking = sight->is_looking};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(POLICY_ARENA_BYTES);
    DR_TRY(dr_policy_find_restored(q, &restored, err));
    if (restored.versions.version != 0) {
        DR_TRY(dr_policy_accept_state(q, &restored, err));
    }
    DR_TRY(write_changes(q, &s, a, err));
    if (restored.versions.version == 0) { /* only now are there rows to show it */
        DR_TRY(dr_policy_accept_state(q, &restored, err));
    }
    return dr_policy_note_wrong_file(q, set->path, "", err);
}
