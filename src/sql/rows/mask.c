/* SPDX-License-Identifier: Apache-2.0 */
/* Masks archived rows, finds out whether they are masked, and takes the masks off. */
#include <string.h>

#include "base/json_scan.h"
#include "base/redact.h"
#include "sql/rows/mask_private.h"
#include "sql/rows/orphans.h"

/* ---- fitting the masks to today's table ---- */

static void differ(struct masking *m, struct dr_difference d)
{
    d.table = m->target.shown;
    if (sql_rows_ok(&m->run) && m->is_undo) {
        m->run.x.rc = dr_restore_differ(m->batch->range->restore, &d, &m->run.err);
    }
}

/* Only the key and the masked columns matter. Returns whether the column is still there. */
static bool fit_column(struct masking *m, uint32_t pair, bool is_key)
{
    const struct sql_pair *p = &m->target.pair[pair];
    const char *name = p->from->name;
    const struct dr_fit_location location = {m->options.fit, m->part.shape->schema,
                                             m->part.shape->table, nullptr};
    struct dr_difference d = {.column = name, .from = p->from->type, .is_settled = true};
    if (p->to == nullptr || (!is_key && !p->is_written)) {
        d.kind = DR_COLUMN_DROPPED;
        d.is_settled = !is_key && (dr_fit_drops(&location, name) || !m->is_undo);
        differ(m, d);
        if (!d.is_settled) {
            m->target.obstacle = dr_sql_format(
                &m->run.x,
                "column %s no longer exists; name its successor with --rename-column %s=NEW%s%s",
                name, name, is_key ? "" : ", or leave it out with --drop-column ",
                is_key ? "" : name);
        }
        return false;
    }
    if (p->is_retyped) {
        d.kind = DR_COLUMN_RETYPED;
        d.to = p->to->type;
        differ(m, d);
    }
    if (m->is_undo && m->batch->range->restore != nullptr) {
        sql_rows_judge_column(&m->run, &m->target, m->batch->range->restore, p);
    }
    if (strcmp(p->to->name, name) != 0) {
        differ(m,
               (struct dr_difference){DR_COLUMN_RENAMED, nullptr, name, name, p->to->name, true});
    }
    return true;
}

/* pair_count if the archive lacks it. */
static uint32_t find_pair(const struct masking *m, const char *name, size_t bytes)
{
    uint32_t pair = 0;
    while (pair < m->target.pair_count &&
           !dr_json_span_is((struct dr_json_span){name, bytes}, m->shape.column[pair].name)) {
        pair++;
    }
    return pair;
}

static void fit_masks(struct masking *m, const struct dr_masks *masks)
{
    struct sql_target *t = &m->target;
    const struct dr_sql_shape *shape = m->part.shape;
    t->key = shape->key;
    t->obstacle = nullptr;
    t->fires = dr_sql_table_fires_users(t->table, DR_SQL_ON_UPDATE);
    for (uint32_t k = 0; k < t->key.count; k++) {
        (void)fit_column(m, t->key.at[k], true);
    }
    m->column = sql_rows_alloc(&m->run, masks->count, sizeof *m->column);
    for (uint32_t i = 0; m->column != nullptr && i < masks->count; i++) {
        const char *name = masks->mask[i].name;
        uint32_t pair = find_pair(m, name, strlen(name));
        if (pair == t->pair_count) {
            masks->mask[i].path = strchr(name, '.');
            pair = find_pair(m, name, strcspn(name, "."));
        }
        if (pair == t->pair_count) {
            t->obstacle = dr_sql_format(&m->run.x, "it has no column %s", masks->mask[i].name);
        } else if (m->count > 0 && m->column[m->count - 1].pair == pair) {
            m->column[m->count - 1].more++;
        } else if (fit_column(m, pair, false)) {
            m->column[m->count++] = (struct masked_column){
                &masks->mask[i], pair, shape->column_count + i,
                json_object_get(json_object_get(m->batch->schema, "mask"), name) == nullptr, 0};
        }
    }
}

/* An update has a mask for each of the last columns, which hold its new values. */
static enum dr_code read_masks(struct masking *m, struct dr_masks *out)
{
    if (!m->is_update) {
        return dr_masks_read(m->batch->range->mask, m->run.x.arena, out, &m->run.err);
    }
    out->mask = dr_arena_array(m->run.x.arena, m->shape.column_count + 1, sizeof *out->mask);
    for (uint32_t i = 0; i < m->shape.column_count; i++) {
        const char *name = m->batch->shape.column[i].after;
        out->mask[out->count] = (struct dr_mask){name, DR_MASK_COMPUTED, .text = ""};
        out->count += name != nullptr;
    }
    m->shape.column_count -= out->count;
    return DR_OK;
}

static void make_row(struct masking *m, uint64_t i)
{
    struct sql_target *t = &m->target;
    struct dr_sql_row *row = &m->batch->row[i];
    struct sql_item *item = &m->row[i].item;
    *item = (struct sql_item){.row = row, .target = t, .value = row->value};
    m->row[i].cell = sql_rows_alloc(&m->run, m->count, sizeof(struct masked_cell));
    if (row->outcome != DR_ROW_PENDING) {
        item->state = SQL_HELD;
    } else if (t->obstacle != nullptr) {
        sql_rows_reject(item,
                        t->table == nullptr ? DR_REJECT_TABLE_MISSING : DR_REJECT_COLUMNS_CHANGED,
                        t->obstacle);
    }
}

/* Starts the run in `m`, and fits the masks to today's table. An undo also takes locks, reports
 * differences, and clears mentions in the batch's rows. Returns the items that have no outcome yet.
 * End with finish(). */
static struct sql_list begin(struct masking *m, struct dr_sql_batch *b, bool is_undo)
{
    const struct dr_restore *restore = b->range->restore;
    const bool has_rows = dr_sql_batch_mode(b) != DR_RESTORE_COMPARE;
    struct sql_run *r = &m->run;
    struct dr_masks masks = {};
    *m = (struct masking){.target = {.part = &m->part},
                          .batch = b,
                          .options = {.fit = restore == nullptr ? nullptr : restore->fit},
                          .load = {.part = &m->part, .part_count = 1, .restore = &m->options},
                          .part = {.shape = &m->shape},
                          .shape = b->shape,
                          .is_update = dr_mask_is_update(b->range->mask),
                          .is_undo = is_undo,
                          .has_same_key = dr_mask_has_same_key(b->range, b->batch)};
    sql_rows_run_init(r, b->loader, &m->load);
    sql_rows_begin_call(b->loader);
    r->target = &m->target;
    m->load.disables_triggers = is_undo && has_rows && dr_sql_batch_disables_triggers(b);
    m->load.is_rehearsal = b->is_rehearsal;
    m->load.orphans = json_object_get(b->schema, DR_SQL_ORPHANS);
    sql_rows_await_other_workers(r);
    if (sql_rows_ok(r)) {
        r->x.rc = read_masks(m, &masks);
        sql_rows_fit(r, &m->target, has_rows && is_undo);
    }
    if (sql_rows_ok(r) && m->target.table != nullptr) {
        fit_masks(m, &masks);
    } else {
        differ(m, (struct dr_difference){.kind = DR_TABLE_MISSING});
    }
    if (is_undo && restore != nullptr) { /* after the fit, which also sees the other columns */
        m->options.parents = restore->parents;
        m->options.lost = restore->lost;
        m->options.versions = restore->versions;
        m->options.differences = restore->differences;
    }
    if (is_undo && has_rows) {
        const struct dr_sql_part archived = {
            .shape = &b->shape, .row = b->row, .row_count = b->batch->count};
        dr_sql_clear_mentions(&archived, restore);
    }
    m->row = has_rows ? sql_rows_alloc(r, b->batch->count, sizeof *m->row) : nullptr;
    struct sql_list items = {sql_rows_alloc(r, b->batch->count, sizeof(struct sql_item *)), 0};
    for (uint64_t i = 0; sql_rows_ok(r) && m->row != nullptr && i < b->batch->count; i++) {
        make_row(m, i);
        items.at[items.count] = &m->row[i].item;
        items.count += m->row[i].item.state == SQL_TODO;
    }
    items.count = sql_rows_ok(r) ? items.count : 0;
    return items;
}

/* Copies the items' states to the outcomes of the batch's rows, and ends the run. */
static enum dr_code finish(struct masking *m, struct dr_err *err)
{
    for (uint64_t i = 0; sql_rows_ok(&m->run) && m->row != nullptr && i < m->batch->batch->count;
         i++) {
        const struct sql_item *item = &m->row[i].item;
        if (item->state == SQL_REJECTED) {
            item->row->outcome = DR_ROW_REJECTED;
            item->row->reject = (struct dr_reject){
                .cause = item->cause, .reason = dr_arena_strdup(m->batch->arena, item->reason)};
            if (item->hold != nullptr) {
                item->row->reject.hold = dr_arena_strdup(m->batch->arena, item->hold);
            }
        } else if (item->state == SQL_SAME || item->state == SQL_WRITTEN ||
                   item->state == SQL_ASSUMED) {
            item->row->outcome = item->state == SQL_SAME ? DR_ROW_SAME : DR_ROW_RESTORED;
        }
    }
    dr_charsets_fini(&m->charsets);
    dr_str_fini(&m->text);
    dr_str_fini(&m->key);
    dr_str_fini(&m->token);
    return sql_rows_run_fini(&m->run, err);
}

/* ---- one value ---- */

/* The value as UTF-8 in `out`, so that its hash does not depend on its column. Returns whether the
 * server takes it for text. */
static bool spell(struct masking *m, const struct sql_pair *p, const struct dr_value *v,
                  struct dr_str *out)
{
    const bool is_encoded = v->type == DR_V_BLOB && p->charset != nullptr;
    out->len = 0;
    if (v->type == DR_V_INT) {
        sql_rows_add_integer(v->i, out);
    } else if (v->type == DR_V_REAL) {
        sql_rows_add_real(v->r, out);
    } else if (v->len > 0 && !(is_encoded && dr_charsets_convert(&m->charsets, p->charset, v->data,
                                                                 v->len, out))) {
        out->len = 0;
        dr_str_addn(out, v->data, v->len);
    }
    while (p->to != nullptr && strcmp(p->to->base_type, "bpchar") == 0 && out->len > 0 &&
           out->data[out->len - 1] == ' ') {
        out->len--;
    }
    return is_encoded || v->type == DR_V_TEXT;
}

static bool is_text(const struct dr_str *s, const char *text)
{
    return s->len == strlen(text) && memcmp(dr_str_text(s), text, s->len) == 0;
}

/* What a text, a template or the time writes into this row. Uses m->key. */
static const char *text_of(struct masking *m, const struct sql_item *item,
                           const struct masked_column *c)
{
    const char *text = c->mask->kind == DR_MASK_TEMPLATE ? "" : c->mask->text;
    if (c->mask->kind == DR_MASK_NOW) {
        char when[sizeof "2000-01-31T00:00:00.000Z"];
        const struct dr_mask_keys *keys = m->batch->range->mask_keys;
        const dr_wall_ms now = keys != nullptr ? keys->now_ms : DR_DAY_MS; /* in a rehearsal */
        const struct dr_sql_column *to = m->target.pair[c->pair].to;
        (void)dr_wall_text(now, when, sizeof when);
        return to->logical == DR_LOGICAL_INTEGER
                   ? dr_sql_format(&m->run.x, "%lld", (long long)now / DR_SECOND_MS)
                   : dr_sql_format(&m->run.x,
                                   strcmp(to->base_type, "date") == 0 ? "%.10s" : "%.10s %.8s",
                                   when, strchr(when, 'T') + 1);
    }
    DR_AUTO(json) json_t *pieces = text != c->mask->text ? dr_mask_pieces(c->mask->text) : nullptr;
    for (size_t i = 0; i < json_array_size(pieces); i++) {
        const char *piece = json_string_value(json_array_get(pieces, i));
        const uint32_t pair = find_pair(m, piece, strlen(piece));
        dr_str_clear(&m->key);
        if (i % 2 == 1 && pair < m->target.pair_count) {
            (void)spell(m, &m->target.pair[pair], &item->value[pair], &m->key);
        }
        text = dr_sql_format(&m->run.x, "%s%s%.*s", text, i % 2 ? "" : piece, (int)m->key.len,
                             dr_str_text(&m->key));
    }
    return text;
}

/* Whether the mask replaces the archived value, which it leaves in m->text. */
static bool is_replaced(struct masking *m, const struct sql_item *item,
                        const struct masked_column *c)
{
    const struct dr_value *v = &item->value[c->pair];
    if (v->type == DR_V_NULL || c->mask->kind == DR_MASK_NULL || c->mask->kind == DR_MASK_NOW) {
        return (v->type == DR_V_NULL) == (c->mask->kind == DR_MASK_NOW);
    }
    const bool is_spelled = spell(m, &m->target.pair[c->pair], v, &m->text);
    return !is_spelled ||
           (!dr_mask_makes_token(c->mask) ? !is_text(&m->text, text_of(m, item, c))
                                          : !dr_mask_is_token(dr_str_text(&m->text), m->text.len));
}

/* After is_replaced. The store's own key of an item may hold a masked value, so it is not used. */
static struct dr_mask_source source_of(struct masking *m, const struct sql_item *item,
                                       const struct masked_column *c)
{
    const struct dr_sql_columns *key = &m->part.shape->key;
    m->key.len = 0;
    for (uint32_t k = 0; k < key->count; k++) {
        dr_values_encode(&item->value[key->at[k]], 1, &m->key);
    }
    if (key->count == 0) {
        dr_values_encode(item->value, m->part.shape->column_count, &m->key);
    }
    return (struct dr_mask_source){.key = dr_str_text(&m->key),
                                   .key_bytes = m->key.len,
                                   .position = c->mask->name,
                                   .value = dr_str_text(&m->text),
                                   .value_bytes = m->text.len};
}

/* What replaces the value in m->text, or NULL. */
static const char *make_text(struct masking *m, const struct sql_item *item,
                             const struct masked_column *c)
{
    if (!dr_mask_makes_token(c->mask)) {
        return c->mask->kind == DR_MASK_NULL ? nullptr : text_of(m, item, c);
    }
    const struct dr_mask_source from = source_of(m, item, c);
    m->token.len = 0;
    dr_mask_add_token(c->mask, m->batch->range->mask_keys, &from,
                      sql_mask_digits(m->target.pair[c->pair].to, c->mask), &m->token);
    return dr_arena_strdup(m->run.x.arena, dr_str_text(&m->token));
}

static struct dr_json_span find_key(const char *text, const char *path)
{
    struct dr_json_span at = dr_json_scan_value(text, strlen(text));
    for (; path != nullptr; path = strchr(path + 1, '.')) {
        DR_AUTO(free) char *key = dr_asprintf("%.*s", (int)strcspn(path + 1, "."), path + 1);
        at = dr_json_scan_member(at, key);
    }
    return at;
}

/* Masks keys in the JSON of `v`, and leaves all other bytes. With `is_overwritten_out` it puts the
 * archived values back instead. */
static struct dr_value edit_keys(struct masking *m, const struct sql_item *item,
                                 struct masked_column c, struct dr_value v,
                                 bool *is_overwritten_out)
{
    DR_AUTO(str) struct dr_str before = {}, current = {};
    (void)spell(m, &m->target.pair[c.pair], &item->value[c.pair], &before);
    (void)spell(m, &m->target.pair[c.pair], &v, &current);
    const char *text = dr_str_text(&current);
    for (const struct dr_mask *last = c.mask + c.more; c.mask <= last; c.mask++) {
        const struct dr_json_span old = find_key(dr_str_text(&before), c.mask->path),
                                  at = find_key(text, c.mask->path);
        if (old.at == nullptr || old.at[0] == 'n' ||
            (dr_mask_makes_token(c.mask) && dr_mask_is_token(old.at + 1, old.len - 1))) {
            continue;
        }
        DR_AUTO(json)
        json_t *was = json_loadb(old.at, old.len, JSON_DECODE_ANY, nullptr),
               *now = json_loadb(at.at, at.len, JSON_DECODE_ANY, nullptr);
        const char *raw = dr_sql_format(&m->run.x, "%.*s", (int)old.len, old.at);
        dr_str_clear(&m->text);
        dr_str_add(&m->text, json_is_string(was) ? json_string_value(was) : raw);
        DR_AUTO(json) json_t *mask = json_pack("s?", make_text(m, item, &c));
        DR_AUTO(free) char *written = json_dumps(mask, JSON_ENCODE_ANY);
        if (at.at != nullptr && (is_overwritten_out == nullptr || json_equal(now, mask))) {
            text = dr_sql_format(&m->run.x, "%.*s%s%s", (int)(at.at - text), text,
                                 is_overwritten_out != nullptr ? raw : written, at.at + at.len);
            v = (struct dr_value){.type = DR_V_TEXT, .data = text, .len = strlen(text)};
        } else if (is_overwritten_out != nullptr) {
            *is_overwritten_out |= !dr_json_span_equals(old, at);
        }
    }
    return v;
}

static struct dr_value make_mask(struct masking *m, const struct sql_item *item,
                                 const struct masked_column *c)
{
    if (c->mask->path != nullptr) {
        return edit_keys(m, item, *c, item->value[c->pair], nullptr);
    }
    if (!is_replaced(m, item, c)) {
        return item->value[c->pair];
    }
    const char *text = make_text(m, item, c);
    if (text == nullptr) {
        return (struct dr_value){.type = DR_V_NULL};
    }
    return (struct dr_value){.type = DR_V_TEXT, .data = text, .len = strlen(text)};
}

enum cell_state { CELL_ORIGINAL, CELL_MASKED, CELL_OVERWRITTEN };

/* A value that was not replaced counts as original, whatever became of it. Sets `wanted`. */
static enum cell_state judge_cell(struct masking *m, struct sql_item *item, uint32_t column)
{
    const struct masked_column *c = &m->column[column];
    struct masked_cell *cell = &sql_mask_row(item)->cell[column];
    const struct sql_pair *p = &m->target.pair[c->pair];
    cell->wanted = item->value[c->pair];
    if (sql_rows_is_equal(&m->run, p, &item->value[c->pair], &cell->now) ||
        (!m->is_update && !is_replaced(m, item, c))) {
        return CELL_ORIGINAL;
    }
    if (m->is_update) {
        return CELL_OVERWRITTEN; /* only a rehearsal asks, after its undo */
    }
    if (c->mask->path != nullptr) {
        bool is_overwritten = false;
        cell->wanted = edit_keys(m, item, *c, cell->now, &is_overwritten);
        return is_overwritten                        ? CELL_OVERWRITTEN
               : cell->wanted.data != cell->now.data ? CELL_MASKED
                                                     : CELL_ORIGINAL;
    }
    if (cell->now.type == DR_V_NULL || c->mask->kind == DR_MASK_NULL) {
        return cell->now.type == DR_V_NULL && c->mask->kind == DR_MASK_NULL ? CELL_MASKED
                                                                            : CELL_OVERWRITTEN;
    }
    (void)spell(m, p, &cell->now, &m->token);
    if (!dr_mask_makes_token(c->mask)) { /* a server adds fractions and a zone to a time */
        const char *text = text_of(m, item, c);
        return (c->mask->kind == DR_MASK_TEXT && cell->has_no_value) || is_text(&m->token, text) ||
                       (c->mask->kind == DR_MASK_NOW &&
                        strncmp(dr_str_text(&m->token), text, strlen(text)) == 0)
                   ? CELL_MASKED
                   : CELL_OVERWRITTEN;
    }
    const struct dr_mask_source from = source_of(m, item, c);
    return dr_mask_is_token_of(c->mask, m->batch->range->mask_keys, m->has_same_key, &from,
                               dr_str_text(&m->token), m->token.len)
               ? CELL_MASKED
               : CELL_OVERWRITTEN;
}

/* ---- masking ---- */

static void refuse(struct masking *m, const struct sql_item *item)
{
    struct sql_run *r = &m->run;
    struct dr_str masks = {};
    /* A row without a key would be shown by the values that are to be masked. */
    const char *key = m->part.shape->key.count == 0
                          ? "without a key"
                          : dr_sql_row_key(m->part.shape, item->value, r->x.arena);
    for (uint32_t i = 0; i < m->count; i++) {
        dr_str_addf(&masks, "%s%s", i == 0 ? "" : ", ", m->column[i].mask->name);
    }
    r->x.rc = dr_fail(&r->err, DR_REFUSED, "%s: %s of the row %s cannot be masked: %s; %s",
                      m->target.shown, dr_sql_keep(&r->x, &masks), dr_redact(key), item->reason,
                      item->cause == DR_REJECT_UNIQUE_TAKEN
                          ? "only the mask random is always unique"
                          : "choose masks that the table accepts, such as random with a suffix");
    (void)dr_withhold(&r->err, key, r->x.rc);
}

/* Replaces the target's key: rows that are not locked are found by all their values. Within one
 * transaction, SQLite's rowid is as good as a key. */
static void choose_key(struct masking *m, bool is_locked)
{
    struct sql_target *t = &m->target;
    m->rowid = t->pair_count - 1;
    struct sql_pair *last = &t->pair[m->rowid];
    if (!is_locked) {
        t->key.count = 0;
    } else if (t->key.count == 0 && last->from->is_rowid && last->to != nullptr) {
        last->read = last->to->quoted;
        t->key = (struct dr_sql_columns){1, &m->rowid};
    }
}

enum dr_code dr_sql_mask_apply(struct dr_sql_batch *b, bool is_locked, struct dr_err *err)
{
    struct masking m;
    for (uint64_t i = 0; i < b->batch->count; i++) {
        b->row[i].outcome = b->batch->item[i].has_stayed ? DR_ROW_SAME : b->row[i].outcome;
        if (b->row[i].outcome == DR_ROW_REJECTED) {
            return dr_fail(err, DR_CORRUPT, "%s: a row cannot be decoded", b->range->collection);
        }
    }
    const struct sql_list items = begin(&m, b, false);
    if (sql_rows_ok(&m.run) && m.target.obstacle != nullptr) {
        m.run.x.rc = dr_fail(&m.run.err, DR_REFUSED, "%s cannot be masked: %s", m.target.shown,
                             m.target.obstacle);
    } else if (sql_rows_ok(&m.run) && !b->range->allows_triggers &&
               dr_sql_table_needs_consent(m.target.table, DR_SQL_ON_UPDATE)) {
        m.run.x.rc = dr_fail(&m.run.err, DR_REFUSED,
                             "%s has got an UPDATE trigger since the plan was made; plan again",
                             m.target.shown);
    }
    for (size_t n = 0; sql_rows_ok(&m.run) && n < items.count; n++) {
        for (uint32_t i = 0; i < m.count; i++) {
            sql_mask_row(items.at[n])->cell[i] =
                (struct masked_cell){.now = items.at[n]->value[m.column[i].pair],
                                     .wanted = make_mask(&m, items.at[n], &m.column[i])};
        }
    }
    if (sql_rows_ok(&m.run)) {
        choose_key(&m, is_locked);
        sql_mask_write(&m, items);
    }
    for (size_t n = 0; sql_rows_ok(&m.run) && n < items.count; n++) {
        const struct sql_item *item = items.at[n];
        b->batch->item[item->row - b->row].has_stayed = item->state != SQL_WRITTEN;
        if (item->state == SQL_REJECTED) {
            refuse(&m, item);
        }
    }
    return finish(&m, err);
}

/* ---- looking ---- */

/* Without a key, a row counts as masked if the table lacks it, as if it had been deleted. */
static enum dr_code look_for_originals(struct dr_sql_batch *b, struct dr_err *err)
{
    const struct dr_restore options = {
        .fit = b->range->restore == nullptr ? nullptr : b->range->restore->fit};
    struct dr_sql_part part = {.shape = &b->shape, .row = b->row, .row_count = b->batch->count};
    const struct dr_sql_load load = {
        .part = &part, .part_count = 1, .restore = &options, .arena = b->arena};
    return dr_sql_look(b->loader, &load, err);
}

enum dr_code dr_sql_mask_look(struct dr_sql_batch *b, struct dr_err *err)
{
    struct masking m;
    if (b->shape.key.count == 0) {
        return look_for_originals(b, err);
    }
    const struct sql_list items = begin(&m, b, false);
    sql_mask_read(&m, items, false);
    for (size_t n = 0; sql_rows_ok(&m.run) && n < items.count; n++) {
        struct sql_item *item = items.at[n];
        uint32_t cells[CELL_OVERWRITTEN + 1] = {};
        for (uint32_t i = 0; item->found == 1 && i < m.count; i++) {
            cells[judge_cell(&m, item, i)]++;
        }
        if (cells[CELL_ORIGINAL] == m.count) {
            item->state = SQL_SAME;
        } else if (cells[CELL_MASKED] == 0) {
            sql_rows_reject(item, DR_REJECT_KEY_TAKEN, "the row has changed");
        }
    }
    return finish(&m, err);
}

enum dr_code sql_mask_count_updated(struct dr_sql_batch *b, uint64_t *rows, struct dr_err *err)
{
    struct masking m;
    struct sql_list items = begin(&m, b, false);
    items.count = m.count == b->shape.column_count - m.shape.column_count ? items.count : 0;
    rows[SQL_HAS_NEITHER] = b->batch->count - items.count;
    sql_mask_read(&m, items, true);
    for (size_t n = 0; sql_rows_ok(&m.run) && n < items.count; n++) {
        rows[sql_mask_judge_update(&m, items.at[n])]++;
    }
    return finish(&m, err);
}

/* ---- undoing ---- */

/* Sets `wanted` and `overwritten`, makes the item SAME or REJECTED, and returns whether there is
 * something to write. A row with an overwritten value may be a new one under the same key, in which
 * NULL proves nothing. */
static bool plan_undo(struct masking *m, struct sql_item *item)
{
    struct masked_row *row = sql_mask_row(item);
    bool is_masked = false;
    bool is_same_row = !row->has_other_changes;
    if (item->found != 1) {
        sql_rows_reject(item, item->found == 0 ? DR_REJECT_GONE : DR_REJECT_KEY_TAKEN,
                        item->found == 0 ? "the row has been deleted since it was masked"
                                         : "several rows have its key");
        return false;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const enum cell_state state = judge_cell(m, item, i);
        struct masked_cell *cell = &row->cell[i];
        cell->wanted = state == CELL_MASKED ? cell->wanted : cell->now;
        is_masked = is_masked || state == CELL_MASKED;
        is_same_row = is_same_row || (state == CELL_MASKED && cell->now.type != DR_V_NULL);
        if (state == CELL_OVERWRITTEN && row->overwritten == nullptr) {
            row->overwritten = m->column[i].mask->name;
        }
    }
    item->state = SQL_SAME;
    return is_masked && (row->overwritten == nullptr || is_same_row);
}

/* Rejects the held rows that are not back, and returns the rest of `due`, which it filters in
 * place. A held row that differs in another way counts too, since it may only wait for the undo of
 * a later statement. */
static struct sql_list spare_held(struct masking *m, struct sql_list items, struct sql_list due)
{
    struct sql_list asked = {sql_rows_alloc(&m->run, items.count, sizeof(struct sql_item *)), 0};
    struct sql_list left = {due.at, 0};
    for (size_t n = 0; sql_rows_ok(&m->run) && n < items.count; n++) {
        const struct masked_row *row = sql_mask_row(items.at[n]);
        const bool is_changed =
            row->overwritten != nullptr ||
            (row->item.state == SQL_REJECTED && row->item.cause == DR_REJECT_MASK_CHANGED);
        if (row->is_due || is_changed) {
            asked.at[asked.count++] = items.at[n];
        }
    }
    sql_rows_reject_held(&m->run, asked);
    for (size_t n = 0; sql_rows_ok(&m->run) && n < due.count; n++) {
        if (due.at[n]->state != SQL_REJECTED) {
            left.at[left.count++] = due.at[n];
        }
    }
    return left;
}

/* SQLite must not skip a trigger that feeds a virtual table. */
static bool may_mute_sqlite(const struct masking *m)
{
    const struct dr_sql_table *t = m->target.table;
    bool may_mute = t->dialect == DR_SQL_SQLITE && m->load.disables_triggers;
    for (const struct dr_sql_trigger *g = t->trigger; g < t->trigger + t->trigger_count; g++) {
        may_mute &= !g->is_firm || (g->events & DR_SQL_ON_UPDATE) == 0;
    }
    return may_mute;
}

/* Writes the rows that a trigger has kept out once more, with all triggers off. Adds a warning, and
 * leaves the triggers off. */
static void retry_without_triggers(struct masking *m, struct sql_list due)
{
    struct sql_run *r = &m->run;
    struct sql_target *t = &m->target;
    struct sql_list again = {sql_rows_alloc(r, due.count, sizeof(struct sql_item *)), 0};
    const bool can_be_off = t->switches.count > 0 || may_mute_sqlite(m);
    for (size_t n = 0; can_be_off && sql_rows_ok(r) && n < due.count; n++) {
        if (due.at[n]->state == SQL_REJECTED && due.at[n]->blames_trigger) {
            due.at[n]->state = t->key.count > 0 ? SQL_SAME : SQL_TODO;
            again.at[again.count++] = due.at[n];
        }
    }
    if (again.count == 0) {
        return;
    }
    sql_rows_warn_of_retry(r, t);
    t->disabled = SQL_DISABLE_ALL;
    sql_rows_switch_triggers(r, t, false);
    sql_rows_mute(r, r->x.dialect == DR_SQL_SQLITE);
    m->skips_triggers = true;
    sql_mask_write(m, again);
}

/* Writes the old values of `due`, and with a key also those that triggers have changed. Sets the
 * items' states. It may disable triggers meanwhile. A dry run that must not run them only makes the
 * items ASSUMED. */
static void write_back(struct masking *m, struct sql_list due)
{
    struct sql_run *r = &m->run;
    struct sql_target *t = &m->target;
    if (!sql_rows_ok(r) || t->table == nullptr) {
        return;
    }
    const bool is_dry_run = dr_sql_batch_mode(m->batch) == DR_RESTORE_DRY_RUN;
    if (is_dry_run && !sql_rows_may_try(r, t, DR_SQL_ON_UPDATE)) {
        for (size_t n = 0; n < due.count; n++) {
            due.at[n]->state = SQL_ASSUMED;
        }
        return;
    }
    if (due.count > 0) {
        t->disabled = SQL_DISABLE_RAISERS;
        m->skips_triggers = sql_rows_may_disable(r, t, DR_SQL_ON_UPDATE);
        sql_rows_switch_triggers(r, t, false);
        sql_mask_write(m, due);
        retry_without_triggers(m, due);
    }
    if (sql_rows_ok(r) && t->fires && m->batch->shape.key.count > 0) {
        sql_mask_restore_stamps(m, due);
    }
    sql_rows_mute(r, false);
    sql_rows_switch_triggers(r, t, true);
    sql_rows_add_remedies(r, due, DR_SQL_ON_UPDATE);
    if (is_dry_run && due.count > 0) {
        sql_rows_tell_used_numbers(r, t);
    }
}

static enum dr_code undo_keyless(struct dr_sql_batch *b, struct dr_err *err)
{
    struct masking m;
    DR_TRY(dr_sql_batch_mode(b) == DR_RESTORE_COMPARE ? DR_OK : look_for_originals(b, err));
    const struct sql_list items = begin(&m, b, true);
    for (size_t n = 0; sql_rows_ok(&m.run) && n < items.count; n++) {
        for (uint32_t i = 0; i < m.count; i++) {
            sql_mask_row(items.at[n])->cell[i] =
                (struct masked_cell){.now = make_mask(&m, items.at[n], &m.column[i]),
                                     .wanted = items.at[n]->value[m.column[i].pair]};
        }
    }
    if (items.count > 0 && m.count > 0) {
        write_back(&m, items);
    }
    for (size_t n = 0; n < items.count; n++) {
        if (items.at[n]->state == SQL_TODO) {
            sql_rows_reject(
                items.at[n], DR_REJECT_GONE,
                m.has_same_key
                    ? "the table has no key, and the masked row has been changed or deleted"
                    : "the table has no key, and the masked row was not found; its hashes were "
                      "made under a different key");
        }
    }
    return finish(&m, err);
}

enum dr_code dr_sql_mask_undo(struct dr_sql_batch *b, struct dr_err *err)
{
    struct masking m;
    if (b->shape.key.count == 0) {
        return undo_keyless(b, err);
    }
    const struct sql_list items = begin(&m, b, true);
    if (sql_mask_undo_unread(&m, items)) {
        return finish(&m, err);
    }
    struct sql_list masked = {sql_rows_alloc(&m.run, items.count, sizeof(struct sql_item *)), 0};
    sql_mask_read(&m, items, true);
    for (size_t n = 0; sql_rows_ok(&m.run) && n < items.count; n++) {
        /* A later row of an update may have taken the unique value of an earlier one. */
        struct sql_item *item = items.at[m.is_update ? items.count - 1 - n : n];
        struct masked_row *row = sql_mask_row(item);
        row->is_due = m.is_update ? sql_mask_plan_update_undo(&m, item) : plan_undo(&m, item);
        if (row->is_due) {
            masked.at[masked.count++] = item;
        }
    }
    write_back(&m, sql_mask_assume_inserted(&m, spare_held(&m, items, masked)));
    if (m.is_update && dr_sql_batch_mode(b) == DR_RESTORE_DRY_RUN) {
        sql_mask_note_tried(&m, items);
    } else {
        sql_mask_note_other_rows(&m, items);
    }
    for (uint64_t i = 0; sql_rows_ok(&m.run) && m.row != nullptr && i < b->batch->count; i++) {
        struct masked_row *row = &m.row[i];
        if (row->overwritten != nullptr && row->item.state != SQL_REJECTED) {
            sql_rows_reject(&row->item, DR_REJECT_MASK_CHANGED,
                            dr_sql_format(&m.run.x, "column %s no longer holds its mask%s",
                                          row->overwritten,
                                          row->item.state == SQL_WRITTEN
                                              ? "; the values that were still masked are back"
                                              : ""));
        }
    }
    return finish(&m, err);
}
