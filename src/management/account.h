/* SPDX-License-Identifier: Apache-2.0 */
/* An account shows an operation's progress by collection and node. Its size does not depend on the
 * number of steps. Any thread may make one; for a running operation it is an approximate
 * snapshot. */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/json.h"
#include "base/str.h"
#include "engine/queue/queue.h"

/* clang-format off */
#define DR_ROW_STATUS_MAP(X)          \
    X(PENDING, "pending")             \
    X(IN_PROGRESS, "in_progress")     \
    X(COMPLETED, "completed")         \
    X(FAILED, "failed")
/* clang-format on */
enum dr_row_status {
#define X(name, text) DR_ROW_##name,
    DR_ROW_STATUS_MAP(X)
#undef X
};
const char *dr_row_status_name(enum dr_row_status s);

struct dr_account_row {
    char *collection; /* NULL in the totals */
    char *node;
    enum dr_row_status
        status;     /* completed: all erase and verify steps are done; failed: one is stuck */
    uint64_t total; /* items, as planned */
    uint64_t done;  /* erased and not put back */
    uint64_t erased, put_back;
    uint64_t planned;  /* the sum of its steps' estimates */
    bool has_attached; /* its counts include items of another row, such as the chunks of files */
    uint64_t steps_undone;
    uint64_t steps, steps_done; /* erase steps: the chunks */
    char *last;                 /* the chunk that was finished last, or NULL */
    char *error;                /* of the first quarantined step, or NULL */
    dr_wall_ms updated_at;      /* the last change of a step; 0: none */
    uint64_t worked_ms;         /* time that steps have taken, added up */
    uint64_t archive_bytes;
    /* The counts that decide the status. */
    uint64_t parts, parts_done, parts_idle, parts_stuck;
    dr_wall_ms last_at;
};

struct dr_account {
    uint32_t row_count;
    size_t row_room;
    struct dr_account_row *row;  /* by collection, then node */
    struct dr_account_row total; /* without names, last and error */
    bool is_interrupted;         /* set by whoever prints it */
};

/* Reads all steps of the operation, a page at a time. Destroy with dr_account_destroy. */
DR_MUST enum dr_code dr_account_make(struct dr_queue *q, int64_t op_id, struct dr_account **out,
                                     struct dr_err *err);
/* What a plan would do: everything is pending. */
DR_MUST enum dr_code dr_account_of_plan(const struct dr_plan *p, struct dr_account **out,
                                        struct dr_err *err);
void dr_account_destroy(struct dr_account *a); /* accepts NULL */
DR_DEFINE_AUTO(account, struct dr_account *, dr_account_destroy)

/* Prints at most `rows_max` rows (0: all), plus all quarantined rows and the totals. */
void dr_account_print(const struct dr_account *a, const char *store_url, const char *kind,
                      uint32_t rows_max, struct dr_str *out);
/* Whether its table has every column and a total, even where they say nothing. That is so for a
 * command that announces its runs, whose output is read as a log. */
bool dr_account_is_whole(const char *kind_name);
/* {"rows": [...], "totals": {...}}; NULL if a text is not UTF-8. */
json_t *dr_account_json(const struct dr_account *a);
/* The text that dr_store_publish takes; dr_free it, NULL if a text is not UTF-8. */
char *dr_account_state(const struct dr_account *a);
