/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the rows of a selection: segment by segment, frame by frame, and item by item. Runs on the
 * reader's thread. */
#include "archive/rows/rows_private.h"

#include <string.h>

#include "archive/rows/cell.h"

struct rows_walk {
    struct dr_arena *arena; /* owns the matches */
    json_t *filter;
    const char **typed; /* the keys of the query */
    bool *is_found;
    size_t typed_count;
    const char *any_value;          /* the value of the query */
    struct dr_str cell;             /* for comparing with it */
    const struct rows_table *table; /* NULL: all */
    struct dr_archived_position after;
    dr_wall_ms from, upto;
    bool has_hints;
    bool is_counting; /* only the frames that sure_count lacks, and one row for each item */
    bool may_finish;  /* a filter alone, from the start, that has matched nothing so far */
    /* What comes next. */
    size_t segment;
    uint64_t frame, item;
    /* The cursor's frame, while it has items left. */
    bool has_frame, is_settled;
    size_t run;
    uint64_t run_upto;
    bool *is_hidden;
    size_t hidden_room;
    const struct rows_form *decoding; /* the item has more rows */
    struct rows_key *key;             /* the item's, among those of the query */
    struct dr_parts parts;
    struct rows_scratch scratch;
    struct dr_value *value; /* for a form that differs from its table */
    struct dr_str texts;
    struct dr_archived_row row;
};

/* ---- selecting ---- */

void rows_walk_destroy(struct dr_rows *r)
{
    DR_AUTO(free) struct rows_walk *w = r->walk;
    if (w == nullptr) {
        return;
    }
    for (size_t i = 0; i < r->tables.form_count; i++) {
        rows_match_release(r->tables.form[i]);
    }
    dr_arena_destroy(w->arena);
    json_decref(w->filter);
    rows_scratch_fini(&w->scratch);
    dr_str_fini(&w->texts);
    dr_str_fini(&w->cell);
    dr_free(w->is_hidden);
    dr_free(w->value);
    r->walk = nullptr;
}

/* *out stays NULL for an archive without tables. */
static enum dr_code find_root(const struct rows_tables *t, struct rows_table **out,
                              struct dr_err *err)
{
    DR_AUTO(str) struct dr_str list = {};
    size_t roots = 0;
    for (size_t i = 0; i < t->count; i++) {
        if (t->at[i]->shown.is_root) {
            *out = t->at[i];
            roots++;
        }
        rows_list_name(&list, t->at[i]->shown.shown);
    }
    if (roots != 1 && t->count != 0) {
        return dr_fail(err, DR_INPUT, "a filter or key needs a table; name one of %s",
                       dr_str_text(&list));
    }
    return DR_OK;
}

static void copy_keys(struct rows_walk *w, const struct dr_rows_query *query)
{
    w->typed = dr_arena_array(w->arena, query->key_count + 1, sizeof *w->typed);
    w->is_found = dr_arena_alloc(w->arena, query->key_count + 1);
    for (; w->typed_count < query->key_count; w->typed_count++) {
        w->typed[w->typed_count] = dr_arena_strdup(w->arena, query->key[w->typed_count]);
    }
}

static bool is_candidate(const struct dr_rows_query *query, const struct dr_archived_table *table)
{
    return query->table != nullptr ? dr_rows_are_namesakes(query->table, table) : table->is_root;
}

/* An update has only some columns, so a table that the query does not fit is left out. One must
 * fit. */
static enum dr_code compile_parts(struct dr_rows *r, const struct dr_rows_query *query,
                                  struct dr_err *err)
{
    struct dr_err misfit = {};
    bool has_table = false;
    for (size_t i = 0; i < r->tables.count; i++) {
        struct rows_table *table = r->tables.at[i];
        if (!is_candidate(query, &table->shown)) {
            continue;
        }
        table->uncertain = table->left_out = 0;
        const enum dr_code rc = rows_match_compile(table, query, r->walk->arena, err);
        has_table |= rc == DR_OK;
        if (rc != DR_INPUT) {
            DR_TRY(rc);
            continue;
        }
        (void)dr_fail_as(&misfit, rc, err != nullptr ? err : &(struct dr_err){});
        dr_err_clear(err);
        for (size_t k = 0; k < table->form_count; k++) {
            rows_match_release(table->form[k]);
        }
    }
    copy_keys(r->walk, query);
    return has_table || misfit.code == DR_OK ? DR_OK : dr_fail_as(err, DR_INPUT, &misfit);
}

static enum dr_code compile(struct dr_rows *r, struct dr_rows_query query, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    struct rows_table *table = (struct rows_table *)query.table;
    if (query.key_count > DR_ROWS_KEYS_MAX) {
        return dr_fail(err, DR_INPUT, "%zu keys are given, and at most %d are allowed",
                       query.key_count, DR_ROWS_KEYS_MAX);
    }
    const bool needs_root = table == nullptr && (query.filter != nullptr || query.key_count > 0);
    query.filter = w->filter;
    if (r->tables.has_parts && (needs_root || query.with_namesakes)) {
        return compile_parts(r, &query, err);
    }
    const enum dr_code rc = needs_root ? find_root(&r->tables, &table, err) : DR_OK;
    w->table = table;
    DR_TRY(rc);
    for (size_t i = 0; i < r->tables.count; i++) {
        if (table == nullptr || table == r->tables.at[i]) {
            r->tables.at[i]->uncertain = r->tables.at[i]->left_out = 0;
            DR_TRY(rows_match_compile(r->tables.at[i], &query, w->arena, err));
        }
    }
    for (size_t i = 0; table != nullptr && i < table->form_count; i++) {
        w->has_hints = w->has_hints || table->form[i]->match->has_hints;
    }
    copy_keys(w, &query);
    return DR_OK;
}

static enum dr_code get_part(void *arg, uint64_t number, const void **data_out, size_t *bytes_out,
                             struct dr_err *err)
{
    struct dr_rows *r = arg;
    struct rows_cursor *c = &r->side;
    enum dr_code rc = rows_cursor_open(r, c, r->cursor.segment, err);
    c->count = 0;
    DR_TRY(rc);
    if (number < c->segment->frames) {
        DR_TRY(rows_cursor_read(r, c, number, err));
    }
    if (c->count != 1 || c->schema == nullptr ||
        strcmp(c->schema, "{\"encoding\":\"part\"}") != 0) {
        return dr_fail(err, DR_CORRUPT, "frame %" PRIu64 " is not a part of a big value", number);
    }
    *data_out = c->item->value;
    *bytes_out = c->item->value_len;
    return DR_OK;
}

enum dr_code dr_rows_select(struct dr_rows *r, const struct dr_rows_query *query,
                            struct dr_err *err)
{
    rows_walk_destroy(r);

    struct rows_walk *w = dr_calloc(1, sizeof *w);
    r->walk = w;
    w->arena = dr_arena_create(ROWS_ARENA_BYTES);
    w->filter = query->filter == nullptr ? nullptr : json_deep_copy(query->filter);
    w->any_value = query->value == nullptr ? nullptr : dr_arena_strdup(w->arena, query->value);
    w->value = dr_calloc(r->tables.columns_max + 1, sizeof *w->value);
    w->parts = (struct dr_parts){.get = get_part, .arg = r};
    w->after = query->after;
    w->from = query->from;
    w->upto = query->upto;
    w->may_finish = query->filter != nullptr && query->key_count == 0 && w->after.step_id == 0;
    while (w->segment < r->segment_count && r->segment[w->segment].known.id < w->after.step_id) {
        w->segment++;
    }
    if (w->segment < r->segment_count && r->segment[w->segment].known.id == w->after.step_id) {
        w->frame = w->after.frame;
    }
    enum dr_code rc = compile(r, *query, err);
    if (rc != DR_OK) {
        rows_walk_destroy(r);
        return rows_refuse(err, rc);
    }
    return DR_OK;
}

/* ---- frames ---- */

/* Looks at the frame's index if that can spare unpacking the frame. */
static enum dr_code want_frame(struct dr_rows *r, uint64_t n, bool *is_wanted_out,
                               struct dr_err *err)
{
    const struct rows_walk *w = r->walk;
    struct rows_cursor *c = &r->cursor;
    struct rows_index index;
    const unsigned unwanted =
        ROWS_FRAME_DAMAGED | ROWS_FRAME_EMPTY | (w->is_counting ? ROWS_FRAME_COUNTED : 0);
    *is_wanted_out = n >= c->segment->first_frame && (c->segment->flags[n] & unwanted) == 0;
    if (!*is_wanted_out || w->table == nullptr || (!w->has_hints && c->segment->table != nullptr)) {
        return DR_OK;
    }
    enum dr_code rc = rows_cursor_peek(r, c, n, w->has_hints, &index, err);
    *is_wanted_out = c->run_count == 0;
    for (size_t i = 0; !*is_wanted_out && i < c->run_count; i++) {
        const struct rows_form *form = c->run[i].form;
        *is_wanted_out = form != nullptr && form->match != nullptr &&
                         (!form->match->has_hints ||
                          rows_index_may_contain(&index, form->hash, form->match->keys));
    }
    return rc;
}

static enum dr_code enter_frame(struct dr_rows *r, struct rows_segment *s, uint64_t n,
                                struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    const struct rows_cursor *c = &r->cursor;
    bool is_wanted = false;
    w->has_frame = false;
    DR_TRY(rows_cursor_open(r, &r->cursor, s, err));
    DR_TRY(want_frame(r, n, &is_wanted, err));
    if (is_wanted) {
        DR_TRY(rows_cursor_load(r, &r->cursor, n, false, err));
    }
    const bool is_in_period = c->archived_at == 0 || (c->archived_at >= w->from &&
                                                      (w->upto == 0 || c->archived_at < w->upto));
    w->has_frame = is_wanted && c->count > 0 && is_in_period;
    if (w->has_frame) {
        w->item = s->known.id == w->after.step_id && n == w->after.frame ? w->after.item : 0;
        w->run = 0;
        w->run_upto = c->run[0].count;
        w->is_settled = false;
        w->row = (struct dr_archived_row){.schema = c->schema,
                                          .archived_at = c->archived_at,
                                          .position = {.step_id = s->known.id, .frame = n},
                                          .part = &s->part->shown};
    }
    return DR_OK;
}

/* Leaves has_frame false after the last. */
static enum dr_code next_frame(struct dr_rows *r, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && !w->has_frame && w->segment < r->segment_count) {
        struct rows_segment *s = &r->segment[w->segment];
        if (w->frame < s->frames && s->has_rows &&
            (w->table == nullptr || s->table == nullptr || s->table == w->table)) {
            rc = enter_frame(r, s, w->frame, err);
            w->frame += rc == DR_OK;
        } else {
            w->segment++;
            w->frame = 0;
        }
    }
    return rc;
}

/* ---- items ---- */

/* An item counts once, however often its frame is read. */
static enum dr_code note_bad_item(struct dr_rows *r, struct dr_err *err)
{
    const struct dr_archived_position *at = &r->walk->row.position;
    const uint64_t location[] = {(uint64_t)at->step_id, at->frame, at->item};
    dr_err_clear(err);
    if (dr_set_has(&r->bad_items, location, sizeof location)) {
        return DR_OK;
    }
    r->gaps.damaged_items++;
    return r->bad_items.count >= ROWS_BAD_ITEMS_MAX
               ? DR_OK
               : dr_set_try_add(&r->bad_items, location, sizeof location, err);
}

/* Sets row.is_uncertain too. Format 1 says for the whole archive that it has no outcomes. */
static enum dr_code check_disposition(struct dr_rows *r, enum rows_disposition disposition,
                                      bool *is_given_out, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    w->row.is_uncertain = disposition != ROWS_DELETED &&
                          w->row.item->outcome == DR_ARCHIVE_UNKNOWN &&
                          w->row.item->guess != DR_ARCHIVE_DELETED && w->row.schema != nullptr;
    *is_given_out = disposition != ROWS_IN_DOUBT;
    if (*is_given_out) {
        return DR_OK;
    }
    if (!w->is_settled && r->cursor.count > w->hidden_room) {
        dr_free(w->is_hidden);
        w->is_hidden = dr_calloc(r->cursor.count, sizeof *w->is_hidden);
        w->hidden_room = r->cursor.count;
    }
    enum dr_code rc = w->is_hidden == nullptr ? dr_fail_nomem(err)
                      : w->is_settled         ? DR_OK
                                              : rows_doubts_settle(r, w->is_hidden, err);
    w->is_settled = rc == DR_OK;
    *is_given_out = rc == DR_OK && !w->is_hidden[w->row.position.item];
    return rc;
}

/* Returns the values as the form's table has them. */
static const struct dr_value *arrange(struct rows_walk *w, const struct rows_form *form,
                                      const struct dr_value *value)
{
    const struct dr_value null = {.type = DR_V_NULL};
    const uint32_t count = form->table->shown.shape.column_count;
    dr_str_clear(&w->texts);
    for (uint32_t i = 0; i < count; i++) {
        const struct rows_position *position = &form->position[i];
        struct dr_value *v = &w->value[i];
        *v = position->column == ROWS_ABSENT ? null : value[position->column];
        if (position->becomes_text && v->type != DR_V_NULL) {
            const size_t from = w->texts.len;
            dr_cell_add_text(&form->archived, position->column, v, &w->texts);
            *v = (struct dr_value){.type = DR_V_TEXT, .len = w->texts.len - from};
        }
    }
    const char *text = dr_str_text(&w->texts);
    for (uint32_t i = 0; i < count; i++) {
        if (form->position[i].becomes_text && w->value[i].type != DR_V_NULL) {
            w->value[i].data = text;
            text += w->value[i].len;
        }
    }
    return w->value;
}

static enum dr_code take_sql_item(struct dr_rows *r, const struct rows_form *form,
                                  enum rows_disposition disposition, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    bool is_given = false;
    const struct dr_value *value = rows_item_decode(form, w->row.item, &w->scratch, nullptr);
    if (value == nullptr) {
        return note_bad_item(r, err);
    }
    enum dr_code rc = rows_match_row(form, value, &w->scratch.room)
                          ? check_disposition(r, disposition, &is_given, err)
                          : DR_OK;
    if (is_given) {
        w->row.value = form->is_direct ? value : arrange(w, form, value);
    }
    return rc;
}

static enum dr_code start_decoding(struct dr_rows *r, const struct rows_form *form,
                                   enum rows_disposition disposition, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    bool is_given = false;
    enum dr_code rc = check_disposition(r, disposition, &is_given, err);
    if (is_given && w->is_counting) {
        w->row.value = w->value;
    } else if (is_given) {
        rc = form->decoder->start(form->match->state, w->row.item,
                                  r->given_schema == nullptr ? &w->parts : nullptr, err);
        w->decoding = rc == DR_OK ? form : nullptr;
    }
    return rc == DR_CORRUPT ? note_bad_item(r, err) : rc;
}

static enum dr_code go_on_decoding(struct dr_rows *r, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    enum dr_code rc = w->decoding->decoder->next(w->decoding->match->state, &w->row.value, err);
    w->row.position.part++;
    if (rc != DR_OK || w->row.value == nullptr) {
        w->row.value = nullptr;
        w->decoding = nullptr;
    }
    return rc == DR_CORRUPT ? note_bad_item(r, err) : rc;
}

/* Sets row.value if the frame's next item gives a row at once. */
static enum dr_code take_item(struct dr_rows *r, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    const struct rows_cursor *c = &r->cursor;
    if (w->item >= c->count) {
        w->has_frame = false;
        return DR_OK;
    }
    while (w->item >= w->run_upto) {
        w->run_upto += c->run[++w->run].count;
    }
    const struct rows_form *form = c->run[w->run].form;
    if (form == nullptr || form->match == nullptr) {
        w->item = w->run_upto;
        return DR_OK;
    }
    w->row.table = &form->table->shown;
    w->row.item = &c->item[w->item];
    w->row.position.item = w->item++;
    w->row.position.part = form->decoder == nullptr; /* rows count from 1; 0 is before the item */
    const enum rows_disposition disposition = rows_disposition_of(r, c, w->row.item);

    if (w->row.item->is_erased) {
        const bool selects_all =
            w->filter == nullptr && w->typed_count == 0 && w->any_value == nullptr;
        form->table->left_out += selects_all && w->row.item->was_taken;
        return DR_OK;
    }
    const bool needs_key = form->match->needs_key;
    w->key = needs_key && rows_item_key(form, w->row.item, &w->scratch)
                 ? rows_keys_find(form->match->keys, w->scratch.key.data, w->scratch.key.len)
                 : nullptr;
    if (disposition == ROWS_STAYED || (needs_key && w->key == nullptr)) {
        return DR_OK;
    }
    return form->decoder == nullptr ? take_sql_item(r, form, disposition, err)
                                    : start_decoding(r, form, disposition, err);
}

static bool was_given(const struct rows_walk *w)
{
    const struct dr_archived_position *at = &w->row.position;
    return at->step_id == w->after.step_id && at->frame == w->after.frame &&
           at->item == w->after.item && at->part <= w->after.part;
}

/* A decoder may know better after a filter has matched nothing. */
static enum dr_code finish(struct dr_rows *r, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    const struct rows_table *table = w->may_finish && !w->has_hints ? w->table : nullptr;
    enum dr_code rc = DR_OK;
    w->may_finish = false;
    for (size_t i = 0; table != nullptr && i < table->form_count && (i == 0 || rc != DR_OK); i++) {
        const struct rows_form *form = table->form[i];
        dr_err_clear(err);
        rc = form->decoder == nullptr || form->decoder->finish == nullptr
                 ? DR_OK
                 : form->decoder->finish(form->match->state, err);
    }
    return rc;
}

/* An item that is left out counts once, and gives no further rows. Its key counts as found. */
static enum dr_code sift(struct dr_rows *r, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    bool is_rejected = false;
    const enum dr_code rc = r->sieve.rejects(r->sieve.arg, &w->row, &is_rejected, err);
    if (is_rejected) {
        ((struct rows_table *)w->row.table)->left_out++;
        w->row.value = nullptr;
        w->decoding = nullptr;
        w->may_finish = false;
    }
    if (is_rejected && w->key != nullptr) {
        w->key->is_found = true;
    }
    return rc;
}

/* Applies the query's value, if it has one. */
static void drop_row_without_value(struct rows_walk *w)
{
    if (w->row.value != nullptr && w->any_value != nullptr &&
        !rows_has_value(&w->row, w->any_value, &w->cell)) {
        w->row.value = nullptr;
    }
}

enum dr_code dr_rows_next(struct dr_rows *r, const struct dr_archived_row **out, struct dr_err *err)
{
    struct rows_walk *w = r->walk;
    *out = nullptr;
    while (w != nullptr) {
        w->row.value = nullptr;
        if (w->decoding == nullptr && !w->has_frame && w->segment == r->segment_count) {
            return finish(r, err);
        }
        DR_TRY(w->decoding != nullptr ? go_on_decoding(r, err)
               : w->has_frame         ? take_item(r, err)
                                      : next_frame(r, err));
        drop_row_without_value(w);
        if (w->row.value != nullptr && r->sieve.rejects != nullptr && !w->is_counting) {
            DR_TRY(sift(r, err));
            drop_row_without_value(w); /* it may have been a mention, which the sieve has cleared */
        }
        if (w->row.value != nullptr && !was_given(w)) {
            ((struct rows_table *)w->row.table)->uncertain += w->row.is_uncertain;
            if (w->key != nullptr) {
                w->key->is_found = true;
            }
            w->may_finish = false;
            *out = &w->row;
            break;
        }
    }
    return DR_OK;
}

void dr_rows_add_changed_value(struct dr_rows *r, const uint32_t *column, size_t count,
                               struct dr_str *out)
{
    const struct rows_walk *w = r->walk;
    const struct rows_form *form = r->cursor.run[w->run].form;
    const struct dr_archive_item *item = &r->cursor.item[w->row.position.item];
    struct rows_scratch scratch = {};
    const uint32_t value_count = rows_scratch_decode(&scratch, item->value, item->value_len,
                                                     form->archived.shape.column_count + 1);
    for (size_t i = 0; i < count; i++) {
        const uint32_t at = form->position[column[i]].column;
        if (at < value_count) {
            scratch.value[at] = w->row.value[column[i]];
        }
    }
    dr_values_encode(scratch.value, value_count, out);
    rows_scratch_fini(&scratch);
}

void dr_rows_add_parts(const struct dr_rows *r, struct dr_str *out)
{
    const struct rows_decoder *decoder = r->cursor.run[r->walk->run].form->decoder;
    if (decoder != nullptr && decoder->add_parts != nullptr) {
        decoder->add_parts(&r->cursor.item[r->walk->row.position.item], out);
    }
}

const char *dr_rows_missing_key(const struct dr_rows *r)
{
    const struct rows_walk *w = r->walk;
    if (w == nullptr || (r->tables.has_parts && w->table != nullptr && r->tables.count > 1)) {
        return nullptr;
    }
    memset(w->is_found, 0, w->typed_count);
    for (size_t i = 0; i < r->tables.form_count; i++) {
        const struct rows_match *match = r->tables.form[i]->match;
        const struct rows_keys *keys = match != nullptr ? &match->own_keys : nullptr;
        for (size_t k = 0; keys != nullptr && k < keys->meaning_count; k++) {
            w->is_found[keys->meaning[k].typed] |= keys->at[keys->meaning[k].key].is_found;
        }
    }
    for (size_t i = 0; i < w->typed_count; i++) {
        if (!w->is_found[i]) {
            return w->typed[i];
        }
    }
    return nullptr;
}

enum dr_code dr_rows_count(struct dr_rows *r, const struct dr_archived_table *table,
                           uint64_t *count_out, struct dr_err *err)
{
    const struct rows_table *counted = (const struct rows_table *)table;
    const struct dr_archived_row *row = nullptr;
    const bool is_sifted = r->sieve.concerns != nullptr && r->sieve.concerns(r->sieve.arg, table);
    const bool needs_scan = is_sifted || counted->needs_scan;

    enum dr_code rc = DR_OK;
    *count_out = is_sifted ? 0 : counted->sure_count;
    if (needs_scan) {
        rc = dr_rows_select(r, &(struct dr_rows_query){.table = table}, err);
    }
    if (needs_scan && rc == DR_OK) {
        r->walk->is_counting = !is_sifted;

        while ((rc = dr_rows_next(r, &row, err)) == DR_OK && row != nullptr) {
            *count_out += row->position.part <= 1;
        }
    }
    rows_walk_destroy(r);
    return rc;
}
