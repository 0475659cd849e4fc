/* SPDX-License-Identifier: Apache-2.0 */
/* A plain `drover cleanup` makes erasures final, and names the expired archives that stay. It does
 * not remove those: it may run without the configuration that says to keep them. Main thread, or
 * that of a client's connection. */
#include "cli/commands/service/cleanup_archives.h"

#include <stdio.h>

#include "base/json_build.h"
#include "cli/output/output.h"
#include "cli/work/work.h"
#include "engine/expiry/erasures.h"
#include "engine/operation/show.h"
#include "engine/queue/reserve.h"

void dr_cli_expired_fini(struct dr_cli_expired *x)
{
    json_decref(x->removed);
    json_decref(x->kept);
}

static void note_kept(void *arg, const struct dr_op *op, const char *cause, const char *why)
{
    struct dr_cli_expired *x = arg;
    DR_AUTO(free) char *id = dr_asprintf("%lld", (long long)op->id);
    if (json_object_get(x->removed, id) == nullptr) {
        dr_json_put(&x->kept, id,
                    json_pack("{s:I, s:s, s:o}", "operation", (json_int_t)op->id, "cause", cause,
                              "message", dr_show_text_json(why)));
    }
}

static enum dr_code note_removal(void *arg, const struct dr_op *op, uint64_t bytes,
                                 const struct dr_err *failure, struct dr_err *err)
{
    struct dr_cli_expired *x = arg;
    DR_AUTO(free) char *id = dr_asprintf("%lld", (long long)op->id);
    if (failure != nullptr) {
        x->failure = x->failure.code == DR_OK ? *failure : x->failure;
        note_kept(x, op, "failed", failure->msg);
    } else if (bytes > 0 || !(op->is_archive_expired || op->is_irreversible)) {
        dr_json_put(&x->removed, id, json_integer(op->id));
    }
    return DR_OK;
}

static struct dr_expiry expiry_of(const struct dr_cli *c, struct dr_cli_expired *x)
{
    return (struct dr_expiry){.now = dr_queue_now(c->queue),
                              .by = c->who,
                              .is_dry_run = c->is_dry_run,
                              .tell = note_removal,
                              .tell_kept = note_kept,
                              .arg = x};
}

enum dr_code dr_cli_cleanup_erasures(struct dr_cli *c, struct dr_cli_expired *x, struct dr_err *err)
{
    const struct dr_expiry expiry = expiry_of(c, x);
    x->removed = json_object();
    x->kept = json_object();
    if (!c->is_dry_run) {
        dr_queue_use_reserve(c->queue);
    }
    DR_TRY(dr_cli_close_erasures(c, &expiry, err));
    if (x->failure.code != DR_OK) {
        *err = x->failure;
    }
    return x->failure.code;
}

static enum dr_code note_due(void *arg, const struct dr_op *op, uint64_t bytes,
                             const struct dr_err *failure, struct dr_err *err)
{
    if (failure != nullptr) {
        note_kept(arg, op, "failed", failure->msg);
    } else if (!op->is_irreversible) {
        note_kept(arg, op, "not_asked", "drover cleanup --archives removes it");
    }
    return DR_OK;
}

enum dr_code dr_cli_find_kept_archives(struct dr_cli *c, struct dr_cli_expired *x,
                                       struct dr_err *err)
{
    struct dr_expiry expiry = expiry_of(c, x);
    expiry.is_dry_run = true;
    expiry.skips_erasures = true;
    expiry.tell = note_due;
    return dr_registry_expire_due(c->queue, &expiry, err);
}

void dr_cli_expired_add_json(const struct dr_cli_expired *x, json_t **result)
{
    json_t *list = json_array();
    DR_JSON_MEMBERS (id, kept, x->kept) {
        dr_json_push(&list, json_incref(kept));
    }
    dr_json_put(result, "kept_archives", list);
}

void dr_cli_expired_print_kept(const struct dr_cli_expired *x)
{
    DR_JSON_MEMBERS (id, kept, x->kept) {
        dr_cli_put_line("the expired archive of operation %s stays: %s", id,
                        dr_json_get_string(kept, "message"));
    }
}
