/* SPDX-License-Identifier: Apache-2.0 */
/* Decides about items whose outcome nobody saw. One that a later frame has again was not deleted
 * by its own frame. Of identical rows without a key, a frame has deleted as many as the table had
 * fewer at the next frame with that row. Items that were put back, and deleted again, count the
 * last time.
 *
 * One pass over the later frames settles all doubts in a window of frames. Runs on the reader's
 * thread. */
#include "archive/rows/rows_private.h"

#include "base/array.h"

constexpr int WINDOW_DOUBTS = 400 * 1000;

/* The identical items of one frame. */
struct rows_doubt {
    uint64_t frame, next_frame; /* the next one that has it, or 0 */
    uint32_t earlier;           /* the same identity in an earlier frame: its index plus 1, or 0 */
    uint32_t given;
    uint32_t count, twins, next_count, next_twins;
    bool is_open; /* it may come again in any later frame */
};

enum rows_disposition rows_disposition_of(const struct dr_rows *r, const struct rows_cursor *c,
                                          const struct dr_archive_item *item)
{
    if (r->is_for_undo) {
        const bool gives_all = r->gives_stayed || c->contents.is_family;
        return item->outcome == DR_ARCHIVE_STAYED && !gives_all ? ROWS_STAYED : ROWS_DELETED;
    }
    if (item->outcome == DR_ARCHIVE_DELETED && c->has_returned) {
        return c->contents.is_family ? ROWS_STAYED : ROWS_IN_DOUBT;
    }
    if (item->outcome == DR_ARCHIVE_DELETED || r->given_schema != nullptr) {
        return ROWS_DELETED;
    }
    if (item->outcome == DR_ARCHIVE_STAYED) {
        return ROWS_STAYED;
    }
    if (item->guess == DR_ARCHIVE_DELETED) { /* a second probe may have seen a later frame's work */
        return c->contents.is_family ? ROWS_DELETED : ROWS_IN_DOUBT;
    }
    if (c->contents.is_family) { /* its journal has settled all frames but the last */
        return item->guess == DR_ARCHIVE_STAYED ? ROWS_STAYED : ROWS_UNCERTAIN;
    }
    /* If a finished operation never met the item again, the delete may have landed late. */
    const bool may_be_late = c->segment->part->is_done && !r->trusts_probes;
    return item->guess == DR_ARCHIVE_STAYED && !may_be_late ? ROWS_STAYED : ROWS_IN_DOUBT;
}

void rows_doubts_fini(struct rows_doubts *d)
{
    dr_free(d->at);
    dr_set_fini(&d->latest);
    rows_scratch_fini(&d->scratch);
    *d = (struct rows_doubts){};
}

/* A hash that is the same for an item and for its later version, in either format. */
static uint64_t identify(const struct rows_form *form, const struct dr_archive_item *item,
                         struct rows_scratch *s, uint32_t *twins_out)
{
    const struct dr_sql_shape *shape = &form->archived.shape;
    const uint64_t table = (uint64_t)(uintptr_t)form->table;
    int64_t twins = 0;
    const struct dr_value *value =
        form->decoder != nullptr ? nullptr : rows_item_decode(form, item, s, &twins);
    bool has_key = shape->key.count > 0 || form->table->form[0]->old_key_parts > 0;
    for (uint32_t i = 0; value != nullptr && i < shape->key.count; i++) {
        has_key = has_key && value[shape->key.at[i]].type != DR_V_NULL;
    }
    *twins_out = twins < INT32_MAX ? (uint32_t)twins : INT32_MAX;
    if (value == nullptr || form->table->form[0]->old_key_parts > 0) {
        return table ^ rows_hash(item->key, item->key_len);
    }
    if (has_key) {
        (void)rows_item_key(form, item, s);
    } else {
        dr_str_clear(&s->key);
        dr_values_encode(
            value, shape->column_count - shape->column[shape->column_count - 1].is_rowid, &s->key);
    }
    return table ^ rows_hash(s->key.data, s->key.len);
}

/* The latest doubt with this identity up to `frame`, or NULL. */
static struct rows_doubt *find_doubt(const struct rows_doubts *d, uint64_t identity, uint64_t frame)
{
    uint64_t at = dr_set_get(&d->latest, &identity, sizeof identity);
    while (at != 0 && d->at[at - 1].frame > frame) {
        at = d->at[at - 1].earlier;
    }
    return at == 0 ? nullptr : &d->at[at - 1];
}

static void note_return(struct rows_doubts *d, uint64_t identity, uint64_t frame, uint32_t twins)
{
    struct rows_doubt *doubt = frame == 0 ? nullptr : find_doubt(d, identity, frame - 1);
    if (doubt != nullptr && (doubt->next_frame == 0 || doubt->next_frame == frame)) {
        d->open_count -= doubt->is_open;
        d->last_change = frame;
        doubt->is_open = false;
        doubt->next_frame = frame;
        doubt->next_count++;
        doubt->next_twins = twins > doubt->next_twins ? twins : doubt->next_twins;
    }
}

/* Returns false on a failure. */
static bool note_doubt(struct rows_doubts *d, uint64_t identity, uint64_t frame, uint32_t twins,
                       const struct dr_archive_item *item, bool is_in_doubt)
{
    uint64_t *latest = dr_set_try_put(&d->latest, &identity, sizeof identity);
    if (latest == nullptr) {
        return false;
    }
    DR_ARRAY_GROW(d->at, d->count, d->room);
    if (*latest == 0 || d->at[*latest - 1].frame != frame) {
        d->at[d->count++] = (struct rows_doubt){.frame = frame, .earlier = (uint32_t)*latest};
        *latest = d->count;
    }
    struct rows_doubt *doubt = &d->at[*latest - 1];
    const bool opens = is_in_doubt && item->guess != DR_ARCHIVE_DELETED && !doubt->is_open;
    doubt->is_open = doubt->is_open || opens;
    d->open_count += opens;
    d->last_change = frame;
    doubt->count += is_in_doubt;
    doubt->twins = twins > doubt->twins ? twins : doubt->twins;
    return true;
}

/* An identical row that is not in doubt may be the one that carries the number of twins. */
static enum dr_code take_frame(struct dr_rows *r, const struct rows_cursor *c, bool is_in_window,
                               struct dr_err *err)
{
    struct rows_doubts *d = &r->doubts;
    const uint64_t frame = c->segment->frames_before + c->frame;
    const struct dr_archive_item *item = c->item;
    bool has_failed = false;
    for (size_t i = 0; i < c->run_count; item += c->run[i++].count) {
        for (uint64_t k = 0; c->run[i].form != nullptr && !has_failed && k < c->run[i].count; k++) {
            uint32_t twins = 0;
            if (item[k].outcome == DR_ARCHIVE_STAYED) {
                continue;
            }
            const uint64_t identity = identify(c->run[i].form, &item[k], &d->scratch, &twins);
            const bool is_in_doubt = rows_disposition_of(r, c, &item[k]) == ROWS_IN_DOUBT;
            note_return(d, identity, frame, twins);
            if (is_in_window &&
                (is_in_doubt || (twins > 0 && item[k].outcome == DR_ARCHIVE_UNKNOWN))) {
                has_failed = !note_doubt(d, identity, frame, twins, &item[k], is_in_doubt);
            }
        }
    }
    return has_failed ? dr_fail_nomem(err) : DR_OK;
}

/* The pass ends when all doubts are settled. An item that a probe saw gone can only have come again
 * right after its frame, so the first frame without any such item settles it. */
static enum dr_code pass_segment(struct dr_rows *r, struct rows_segment *s, uint64_t n,
                                 bool *is_over_out, struct dr_err *err)
{
    struct rows_doubts *d = &r->doubts;
    DR_TRY(rows_cursor_open(r, &r->side, s, err));
    for (; !*is_over_out && n < s->frames; n++) {
        const bool is_in_window = d->count < WINDOW_DOUBTS;
        if ((s->flags[n] & (ROWS_FRAME_DAMAGED | ROWS_FRAME_EMPTY)) != 0) {
            continue;
        }
        DR_TRY(rows_cursor_load(r, &r->side, n, false, err));
        DR_TRY(take_frame(r, &r->side, is_in_window, err));
        d->upto = is_in_window ? s->frames_before + n + 1 : d->upto;
        *is_over_out = d->open_count == 0 && d->last_change != s->frames_before + n;
    }
    return DR_OK;
}

/* The window covers only the segments that can hold the table of the cursor's segment. */
static enum dr_code fill_window(struct dr_rows *r, struct dr_err *err)
{
    struct rows_doubts *d = &r->doubts;
    struct rows_segment *first = r->cursor.segment;
    bool is_over = false;
    enum dr_code rc = DR_OK;
    rows_doubts_fini(d);
    d->from = first->frames_before + r->cursor.frame;
    d->table = first->table;
    for (struct rows_segment *s = first;
         rc == DR_OK && !is_over && s < r->segment + r->segment_count && s->part == first->part;
         s++) {
        if (s->has_rows && (s->table == nullptr || d->table == nullptr || s->table == d->table)) {
            rc = pass_segment(r, s, s == first ? r->cursor.frame : s->first_frame, &is_over, err);
        }
    }
    if (rc != DR_OK) {
        rows_doubts_fini(d);
    }
    return rc;
}

static uint32_t count_deleted(const struct rows_doubt *doubt)
{
    const int64_t fewer =
        (int64_t)doubt->count + doubt->twins - doubt->next_count - doubt->next_twins;
    return doubt->next_frame == 0 ? doubt->count : fewer > 0 ? (uint32_t)fewer : 0;
}

/* The first round clears what an earlier reading of this frame has counted. */
static void mark_items(struct dr_rows *r, bool *is_hidden_out, bool is_first_round)
{
    const struct rows_cursor *c = &r->cursor;
    const uint64_t frame = c->segment->frames_before + c->frame;
    for (uint64_t i = 0, at = 0; i < c->run_count; at += c->run[i++].count) {
        for (uint64_t k = at; c->run[i].form != nullptr && k < at + c->run[i].count; k++) {
            uint32_t twins = 0;
            if (rows_disposition_of(r, c, &c->item[k]) != ROWS_IN_DOUBT) {
                continue;
            }
            struct rows_doubt *doubt = find_doubt(
                &r->doubts, identify(c->run[i].form, &c->item[k], &r->doubts.scratch, &twins),
                frame);
            is_hidden_out[k] = false;
            if (doubt != nullptr && doubt->frame == frame) {
                doubt->given = is_first_round ? 0 : doubt->given + 1;
                is_hidden_out[k] =
                    c->has_returned ? doubt->next_frame != 0 : doubt->given > count_deleted(doubt);
            }
        }
    }
}

enum dr_code rows_doubts_settle(struct dr_rows *r, bool *is_hidden_out, struct dr_err *err)
{
    const struct rows_doubts *d = &r->doubts;
    const struct rows_segment *s = r->cursor.segment;
    const uint64_t frame = s->frames_before + r->cursor.frame;
    if (frame < d->from || frame >= d->upto || (d->table != nullptr && d->table != s->table)) {
        DR_TRY(fill_window(r, err));
    }
    mark_items(r, is_hidden_out, true);
    mark_items(r, is_hidden_out, false);
    return DR_OK;
}
