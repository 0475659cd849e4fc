/* SPDX-License-Identifier: Apache-2.0 */
/* Promises about changing: erase, probe, restore, command. Each test is named for one. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "conform/conform.h"
#include "store/identity.h"
#include "support/statements.h"

constexpr int ALLOCATIONS_MAX = 20000;

static const char other_note[] = "changed since it was read, behind our back";

/* Change one field of the row an item names, behind the adapter's back; its length stays when it
 * has one, so that only a comparison of the bytes can tell. */
static void change_row(struct conform *c, enum conform_collection of, int64_t id)
{
    struct conform_row row;
    conform_row(of, id - 1, &row);
    struct dr_value *v = &row.value[of == C_ORDERS ? 5 : conform_shape(of)->column_count - 1];
    size_t length = v->len > 0 ? v->len : sizeof other_note - 1;
    if (v->type == DR_V_INT) {
        v->i++;
    } else {
        *v = (struct dr_value){.type = DR_V_TEXT, .data = other_note, .len = length};
    }
    c->f->put(&row, conform_node(c, row.node));
}

static void assert_tally(const struct dr_tally *tally, uint64_t erased, uint64_t absent,
                         uint64_t changed)
{
    assert_int_equal(tally->erased, erased);
    assert_int_equal(tally->absent, absent);
    assert_int_equal(tally->changed, changed);
    assert_int_equal(tally->restored + tally->conflicts, 0);
}

static uint64_t count_stayed(const struct conform *c)
{
    uint64_t count = 0;
    for (uint64_t i = 0; i < c->batch->count; i++) {
        count += c->batch->item[i].has_stayed;
    }
    return count;
}

static uint64_t count_rejects(const struct conform *c)
{
    uint64_t count = 0;
    for (uint64_t i = 0; i < c->batch->count; i++) {
        count += c->batch->item[i].reject != nullptr;
    }
    return count;
}

static void assert_probe(struct conform *c, const struct dr_range *range, uint64_t same,
                         uint64_t absent, uint64_t changed)
{
    struct dr_tally tally;
    assert_ok(c, dr_store_probe(c->s, range, c->batch, &tally, &c->err));
    assert_int_equal(tally.same, same);
    assert_int_equal(tally.absent, absent);
    assert_int_equal(tally.changed, changed);
    assert_int_equal(tally.erased + tally.restored, 0);
    assert_int_equal(count_stayed(c), same + changed);
}

static void assert_restore(struct conform *c, const struct dr_range *range, uint64_t restored,
                           uint64_t same, uint64_t conflicts)
{
    struct dr_tally tally;
    assert_ok(c, dr_store_restore(c->s, range, c->batch, &tally, &c->err));
    assert_int_equal(tally.restored, restored);
    assert_int_equal(tally.same, same);
    assert_int_equal(tally.conflicts, conflicts);
    assert_int_equal(count_rejects(c), conflicts);
}

/* ---- erase ---- */

static void erase_removes_exactly_the_batch(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    FOR_EACH_COLLECTION(c, of)
    {
        struct dr_range range = conform_range(c, of, 0);
        conform_read(c, &range, 8, true);
        uint64_t count = c->batch->count;
        bool is_gone[CONFORM_ROWS_MAX] = {false};
        assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
        assert_tally(&tally, count, 0, 0);
        for (uint64_t i = 0; i < count; i++) {
            is_gone[conform_id(&c->batch->item[i]) - 1] = true;
        }
        for (uint32_t n = 0; n < conform_row_count(of); n += 1 + n % 3) {
            assert_int_equal(conform_has(c, of, n + 1), !is_gone[n]);
        }
        assert_int_equal(conform_total(c, of), conform_row_count(of) - count);
    }
}

static void a_repeated_erase_erases_nothing_more(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    for (int with_values = 0; with_values < 2; with_values++) {
        struct dr_range range = conform_range(c, C_ORDERS, 0);
        conform_read(c, &range, 9, with_values != 0);
        uint64_t count = c->batch->count;
        uint64_t before = conform_total(c, C_ORDERS);
        assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
        assert_tally(&tally, count, 0, 0);
        assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
        assert_tally(&tally, 0, count, 0);
        assert_int_equal(conform_total(c, C_ORDERS), before - count);
    }
}

static void an_item_named_twice_is_erased_once(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    for (int with_values = 0; with_values < 2; with_values++) {
        uint64_t before = conform_total(c, C_ORDERS);
        conform_read(c, &range, 1, with_values != 0);
        const struct dr_item item = c->batch->item[0];
        assert_ok(
            c, dr_batch_add(c->batch, item.key, item.key_len, item.value, item.value_len, &c->err));
        assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
        assert_tally(&tally, 1, 1, 0);
        assert_int_equal(conform_total(c, C_ORDERS), before - 1);
    }
}

static void a_scan_goes_on_after_its_rows_were_erased(void **state)
{
    struct conform *c = *state;
    struct dr_budget budget = conform_budget(7, true);
    struct dr_cursor *at = calloc(1, sizeof *at);
    struct dr_tally tally;
    assert_non_null(at);
    FOR_EACH_COLLECTION(c, of)
    {
        uint64_t erased = 0;
        for (uint64_t i = 0; i < conform_collection(c, of)->chunk_count; i++) {
            struct dr_range range = conform_range(c, of, i);
            at->len = 0;
            do {
                assert_ok(c, dr_store_scan(c->s, &range, &budget, at, c->batch, &c->err));
                *at = c->batch->after;
                assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
                assert_int_equal(tally.erased, c->batch->count);
                erased += tally.erased;
            } while (!c->batch->is_end);
        }
        assert_int_equal(erased, conform_row_count(of));
        assert_int_equal(conform_total(c, of), 0);
    }
    free(at);
}

static void a_row_changed_after_the_read_is_left_alone(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 10, true);
    uint64_t count = c->batch->count;
    int64_t id = conform_id(&c->batch->item[count / 2]);
    change_row(c, C_ORDERS, id);
    assert_probe(c, &range, count - 1, 0, 1);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_tally(&tally, count - 1, 0, 1);
    assert_true(conform_has(c, C_ORDERS, id));
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS) - (count - 1));
}

static void a_row_erased_by_others_is_absent_and_the_rest_goes(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 10, true);
    uint64_t count = c->batch->count;
    c->f->remove(C_ORDERS, range.node, conform_id(&c->batch->item[0]));
    assert_probe(c, &range, count - 1, 1, 0);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_tally(&tally, count - 1, 1, 0);
}

static void an_erase_marks_the_items_that_it_did_not_remove(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 10, true);
    change_row(c, C_ORDERS, conform_id(&c->batch->item[2]));
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_true(c->batch->item[2].has_stayed);
    assert_int_equal(count_stayed(c), 1);
    assert_probe(c, &range, 0, c->batch->count - 1, 1);
    assert_true(c->batch->item[2].has_stayed);
}

/* Reads the keys of dead orders, and takes the first one out of the selection. */
static struct dr_range read_keys_and_revive_first(struct conform *c)
{
    struct conform_row row;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_select(c, SELECT_DEAD, &range);
    conform_read(c, &range, c->f->spec != nullptr ? 1000 : 12, false);
    assert_true(c->batch->count >= 4);
    /* The first one is not dead any more; the second one changed, but still is. */
    int64_t live_id = conform_id(&c->batch->item[0]);
    conform_row(C_ORDERS, live_id - 1, &row);
    row.value[1] = (struct dr_value){.type = DR_V_TEXT, .data = "live", .len = 4};
    c->f->put(&row, conform_node(c, row.node));
    if (!c->f->has_write_times) {
        change_row(c, C_ORDERS, conform_id(&c->batch->item[1]));
    }
    return range;
}

static void a_probe_of_keys_alone_tells_what_is_no_longer_selected(void **state)
{
    struct conform *c = *state;
    const struct dr_range range = read_keys_and_revive_first(c);
    assert_probe(c, &range, c->batch->count - 1, 0, 1);
}

static void keys_alone_erase_only_what_is_still_selected(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    const struct dr_range range = read_keys_and_revive_first(c);
    const uint64_t count = c->batch->count;
    const int64_t live_id = conform_id(&c->batch->item[0]);
    assert_ok(c, dr_store_probe(c->s, &range, c->batch, &tally, &c->err));
    assert_int_equal(count_stayed(c), count);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_tally(&tally, count - 1, 0, 1);
    assert_true(conform_has(c, C_ORDERS, live_id));
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS) - (count - 1));
}

static void keys_alone_spare_a_row_that_left_the_chunk(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct conform_row row;
    struct dr_range range = conform_range(c, C_ORDERS, 1);
    conform_read(c, &range, 6, false);
    uint64_t count = c->batch->count;
    int64_t id = conform_id(&c->batch->item[0]);
    conform_row(C_ORDERS, id - 1, &row);
    row.value[0] = (struct dr_value){.type = DR_V_INT, .i = 7777};
    c->f->put(&row, range.node);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_tally(&tally, count - 1, 0, 1);
    assert_true(c->f->has(C_ORDERS, range.node, id));
}

static void an_erase_for_another_layout_is_stale_and_removes_nothing(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    for (int with_values = 0; with_values < 2; with_values++) {
        struct dr_range range = conform_range(c, C_ORDERS, 0);
        conform_read(c, &range, 10, with_values != 0);
        if (c->f->bump_epoch != nullptr) {
            c->f->bump_epoch(C_ORDERS);
        } else {
            range.epoch++; /* planned for a layout this store never had */
        }
        assert_int_equal(dr_store_erase(c->s, &range, c->batch, &tally, &c->err), DR_STALE);
        assert_tally(&tally, 0, 0, 0);
        assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS));
    }
    if (c->f->bump_epoch != nullptr) { /* under the epoch of now the very same erase works */
        struct dr_range range = conform_range(c, C_ORDERS, 0);
        assert_ok(c, dr_store_epoch(c->s, range.collection, &range.epoch, &c->err));
        assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
        assert_int_equal(tally.erased, c->batch->count);
    }
}

struct eraser {
    struct conform *c;
    struct dr_range range;
    struct dr_tally tally;
    enum dr_code rc;
};

static void *erase_in_thread(void *arg)
{
    struct eraser *e = arg;
    struct dr_store *s = nullptr;
    struct dr_err err;
    char url[512];
    (void)snprintf(url, sizeof url, "%s%s", e->c->f->prefix, e->c->f->url());
    e->rc = dr_store_open(url, &s, &err);
    if (e->rc == DR_OK) {
        e->rc = dr_store_erase(s, &e->range, e->c->batch, &e->tally, &err);
    }
    dr_store_close(s);
    return nullptr;
}

static void two_erasers_of_one_batch_erase_each_row_once(void **state)
{
    struct conform *c = *state;
    struct eraser eraser[2];
    pthread_t thread[2];
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 40, true);
    (void)c->f->url(); /* the fixtures keep it in a static buffer: fill it before the threads */
    for (int i = 0; i < 2; i++) {
        eraser[i] = (struct eraser){.c = c, .range = range};
    }
    /* The main thread is one of the two, so that only one other uses the fixture's URL at a time.
     */
    assert_int_equal(pthread_create(&thread[1], nullptr, erase_in_thread, &eraser[1]), 0);
    enum dr_code rc = dr_store_erase(c->s, &range, c->batch, &eraser[0].tally, &c->err);
    assert_int_equal(pthread_join(thread[1], nullptr), 0);
    assert_int_equal(rc, DR_OK);
    assert_int_equal(eraser[1].rc, DR_OK);
    assert_int_equal(eraser[0].tally.erased + eraser[1].tally.erased, c->batch->count);
    assert_int_equal(eraser[0].tally.absent + eraser[1].tally.absent, c->batch->count);
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS) - c->batch->count);
}

/* ---- probe ---- */

static void probe_tells_same_absent_and_changed_and_touches_nothing(void **state)
{
    struct conform *c = *state;
    FOR_EACH_COLLECTION(c, of)
    {
        struct dr_range range = conform_range(c, of, 0);
        conform_read(c, &range, 8, true);
        uint64_t count = c->batch->count;
        assert_probe(c, &range, count, 0, 0);
        change_row(c, of, conform_id(&c->batch->item[0]));
        c->f->remove(of, range.node, conform_id(&c->batch->item[1]));
        assert_probe(c, &range, count - 2, 1, 1);
        assert_int_equal(conform_total(c, of), conform_row_count(of) - 1);
    }
}

/* ---- restore ---- */

/* To a probe, a new time of writing is a change. A dry run then compares the contents instead. */
static void assert_back(struct conform *c, const struct dr_range *range, uint64_t same,
                        uint64_t changed)
{
    struct dr_range dry = *range;
    dry.restore = &(struct dr_restore){.mode = DR_RESTORE_DRY_RUN};
    if (c->f->has_write_times) {
        assert_restore(c, &dry, 0, same, changed);
    } else {
        assert_probe(c, range, same, 0, changed);
    }
}

static void restore_puts_back_and_repeating_is_harmless(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    FOR_EACH_COLLECTION(c, of)
    {
        uint64_t chunks = conform_collection(c, of)->chunk_count;
        for (uint64_t i = 0; i < chunks; i++) {
            struct dr_range range = conform_range(c, of, i);
            conform_read(c, &range, 1000, true);
            uint64_t count = c->batch->count;
            assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
            assert_int_equal(tally.erased, count);
            assert_probe(c, &range, 0, count, 0);
            assert_restore(c, &range, count, 0, 0);
            assert_back(c, &range, count, 0); /* byte for byte */
            assert_restore(c, &range, 0, count, 0);
            assert_int_equal(conform_total(c, of), conform_row_count(of));
        }
    }
}

static void restored_rows_are_found_by_every_walk(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    const enum conform_collection of = c->f->spec != nullptr ? C_ORDERS : C_EVENTS;
    uint32_t seen[CONFORM_ROWS_MAX] = {};
    struct dr_budget budget = conform_budget(10, true);
    uint64_t chunks = conform_collection(c, of)->chunk_count;
    for (uint64_t i = 0; i < chunks; i++) {
        struct dr_range range = conform_range(c, of, i);
        conform_read(c, &range, 1000, true);
        assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
        assert_restore(c, &range, c->batch->count, 0, 0);
        (void)conform_walk(c, &range, &budget, seen, conform_row_count(of));
    }
    for (uint32_t n = 0; n < conform_row_count(of); n++) {
        assert_int_equal(seen[n], 1);
    }
}

static void restore_never_overwrites(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 6, true);
    uint64_t count = c->batch->count;
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    change_row(c, C_ORDERS, conform_id(&c->batch->item[1])); /* another row of that id */
    assert_restore(c, &range, count - 1, 0, 1);
    assert_back(c, &range, count - 1, 1); /* the other one is still the other one */
    assert_restore(c, &range, 0, count - 1, 1);
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS));
}

static void a_conflict_is_rejected_with_its_key(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    json_t *key = nullptr;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 6, true);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    change_row(c, C_ORDERS, conform_id(&c->batch->item[1]));
    assert_restore(c, &range, c->batch->count - 1, 0, 1);
    const struct dr_reject *reject = c->batch->item[1].reject;
    assert_non_null(reject);
    assert_int_equal(reject->cause, DR_REJECT_KEY_TAKEN);
    assert_ok(c, dr_json_parse("key", reject->key, strlen(reject->key), &key, &c->err));
    assert_true(json_object_size(key) > 0);
    json_decref(key);
}

static void a_damaged_item_holds_back_no_other(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 3, true);
    assert_non_null(c->batch->schema);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_ok(c, dr_batch_add(c->batch, "\xff\xfe", 2, "\xff", 1, &c->err));
    assert_ok(c, dr_store_restore(c->s, &range, c->batch, &tally, &c->err));
    assert_int_equal(tally.restored, 3);
    assert_int_equal(count_rejects(c), 1);
    assert_int_equal(c->batch->item[3].reject->cause, DR_REJECT_DAMAGED);
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS));
}

static void a_dry_run_counts_like_a_restore_and_writes_nothing(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 6, true);
    const uint64_t count = c->batch->count;
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    change_row(c, C_ORDERS, conform_id(&c->batch->item[1]));
    struct dr_restore restore = {.mode = DR_RESTORE_COMPARE, .differences = json_array()};
    range.restore = &restore;
    assert_ok(c, dr_store_restore(c->s, &range, c->batch, &tally, &c->err));
    assert_int_equal(count_rejects(c), 0);
    restore.mode = DR_RESTORE_DRY_RUN;
    assert_restore(c, &range, count - 1, 0, 1);
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS) - count + 1);
    restore.mode = DR_RESTORE_WRITE;
    assert_restore(c, &range, count - 1, 0, 1);
    assert_int_equal(json_array_size(restore.differences), 0);
    json_decref(restore.differences);
}

static void identity_is_the_same_after_writes_and_for_another_handle(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_store_identity before, after;
    struct dr_store *other = nullptr;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    assert_ok(c, dr_store_identify(c->s, range.node, &before, &c->err));
    conform_read(c, &range, 6, true);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_restore(c, &range, c->batch->count, 0, 0);
    assert_ok(c, dr_store_open(dr_arena_printf(c->arena, "%s%s", c->f->prefix, c->f->url()), &other,
                               &c->err));
    assert_ok(c, dr_store_identify(other, range.node, &after, &c->err));
    dr_store_close(other);
    assert_string_equal(before.history, after.history);
    assert_true(strcmp(before.database, after.database) == 0 ||
                dr_identity_is_same(before.database, 0, after.database));
}

static void restore_without_values_is_refused(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 3, false);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    enum dr_code rc = dr_store_restore(c->s, &range, c->batch, &tally, &c->err);
    if (rc == DR_OK && c->f->spec != nullptr) { /* these stores refuse item by item */
        assert_int_equal(tally.misfits, 3);
        assert_int_equal(c->batch->item[0].reject->cause, DR_REJECT_DAMAGED);
    } else {
        assert_int_not_equal(rc, DR_OK);
        assert_int_equal(dr_code_retry(rc), DR_RETRY_NEVER);
    }
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS) - 3);
}

static void malformed_items_change_nothing(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    conform_read(c, &range, 3, true);
    assert_ok(c, dr_batch_add(c->batch, "\xff\xfe", 2, "\xff", 1, &c->err));
    assert_int_not_equal(dr_store_erase(c->s, &range, c->batch, &tally, &c->err), DR_OK);
    assert_int_not_equal(dr_store_probe(c->s, &range, c->batch, &tally, &c->err), DR_OK);
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS));
    /* Nor does the failed erase take anything along with the next one. */
    conform_read(c, &range, 1, true);
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_tally(&tally, 1, 0, 0);
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS) - 1);
}

/* ---- command ---- */

static void command_all(struct conform *c, const char *text)
{
    for (uint32_t i = 0; i < c->survey->node_count; i++) {
        assert_ok(c, run_statements(c->s, c->f->store, c->survey->node[i], text, &c->err));
    }
}

static const struct dr_index *find_index(struct conform *c, const char *name)
{
    dr_survey_destroy(c->survey);
    assert_ok(c, dr_store_survey(c->s, c->f->database, nullptr, &c->survey, &c->err));
    const struct dr_collection *orders = conform_collection(c, C_ORDERS);
    for (uint32_t i = 0; i < orders->index_count; i++) {
        if (strcmp(orders->index[i].name, name) == 0) {
            return &orders->index[i];
        }
    }
    return nullptr;
}

static void repeat_index_commands(struct conform *c)
{
    char text[512], drop[512] = "DROP INDEX \"drover_tmp\"";
    if (c->f->index_command != nullptr) {
        dr_copy_text(text, sizeof text, c->f->index_command(C_ORDERS, false));
        dr_copy_text(drop, sizeof drop, c->f->index_command(C_ORDERS, true));
    } else {
        (void)snprintf(text, sizeof text, "CREATE INDEX \"drover_tmp\" ON %s(\"kind\", \"at\")",
                       c->f->table(C_ORDERS));
    }
    assert_null(find_index(c, "drover_tmp"));
    command_all(c, text);
    command_all(c, text);
    const struct dr_index *index = find_index(c, "drover_tmp");
    assert_non_null(index);
    assert_int_equal(index->field_count, 2);
    assert_string_equal(index->field[0], "kind");
    assert_false(index->is_unique || index->is_partial);
    command_all(c, drop);
    command_all(c, drop);
    assert_null(find_index(c, "drover_tmp"));
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS));
}

static void a_command_and_its_inverse_may_be_repeated(void **state)
{
    struct conform *c = *state;
    if (c->f->command == nullptr) {
        repeat_index_commands(c);
        return;
    }
    assert_false(c->f->is_command_done());
    for (int i = 0; i < 4; i++) {
        command_all(c, i < 2 ? c->f->command : c->f->undo_command);
        assert_int_equal(c->f->is_command_done(), i < 2);
    }
}

/* So a store cannot be exempt from the promises of a call that it has. */
static void calls_are_unsupported_exactly_where_the_store_is_exempt(void **state)
{
    struct conform *c = *state;
    const bool has_items = conform_exemption(c->f, "items") == nullptr;
    const struct dr_range range =
        has_items ? conform_range(c, C_ORDERS, 0)
                  : (struct dr_range){c->survey->node[0], "main.orders", .access = DR_BY_SCAN};
    const struct dr_budget budget = conform_budget(1, true);
    const enum dr_code expected = has_items ? DR_OK : DR_UNSUPPORTED;
    DR_AUTO(survey) struct dr_survey *survey = nullptr;
    struct dr_tally tally;
    assert_int_equal(dr_store_scan(c->s, &range, &budget, &conform_start, c->batch, &c->err),
                     expected);
    assert_ok(c, has_items ? DR_OK : dr_batch_add(c->batch, "1", 1, "1", 1, &c->err));
    assert_int_equal(dr_store_probe(c->s, &range, c->batch, &tally, &c->err), expected);
    assert_int_equal(dr_store_erase(c->s, &range, c->batch, &tally, &c->err), expected);
    assert_int_equal(dr_store_restore(c->s, &range, c->batch, &tally, &c->err), expected);
    assert_int_equal(dr_store_survey(c->s, c->f->database, nullptr, &survey, &c->err),
                     conform_exemption(c->f, "items filters") == nullptr ? DR_OK : DR_UNSUPPORTED);
    assert_int_equal(dr_store_command(c->s, range.node, "make coffee", &c->err) == DR_UNSUPPORTED,
                     conform_exemption(c->f, "commands") != nullptr);
}

static void a_dropped_index_is_not_walked(void **state)
{
    struct conform *c = *state;
    struct dr_budget budget = conform_budget(10, true);
    struct dr_range range = conform_scan_range(c, C_ORDERS, conform_node(c, NODE_A));
    range.access = DR_BY_INDEX;
    range.index = "drover_gone";
    enum dr_code rc = dr_store_scan(c->s, &range, &budget, &conform_start, c->batch, &c->err);
    assert_int_not_equal(rc, DR_OK);
    assert_non_null(strstr(c->err.msg, "drover_gone"));
}

static void an_unknown_command_is_refused(void **state)
{
    struct conform *c = *state;
    const char *node = conform_node(c, NODE_A);
    enum dr_code rc = dr_store_command(c->s, node, "make coffee", &c->err);
    assert_true(rc == DR_INPUT || rc == DR_REFUSED);
    assert_string_not_equal(c->err.msg, "");
}

static void an_empty_collection_is_dropped_and_made_again(void **state)
{
    struct conform *c = *state;
    struct dr_tally tally;
    struct dr_range range = conform_range(c, C_SETTINGS, 0);
    const struct dr_collection *settings = conform_collection(c, C_SETTINGS);
    assert_true(settings->drop_text != nullptr && settings->create_text != nullptr);
    conform_read(c, &range, 1000, true);
    uint64_t count = c->batch->count;
    uint32_t indexes = settings->index_count;
    assert_ok(c, dr_store_erase(c->s, &range, c->batch, &tally, &c->err));
    assert_ok(c, dr_store_command(c->s, range.node, settings->drop_text, &c->err));
    assert_ok(c, dr_store_command(c->s, range.node, settings->drop_text, &c->err));
    assert_ok(c, dr_store_restore(c->s, &range, c->batch, &tally, &c->err));
    assert_int_equal(tally.misfits, count);
    assert_int_equal(c->batch->item[0].reject->cause, DR_REJECT_TABLE_MISSING);
    assert_ok(c, dr_store_command(c->s, range.node, settings->create_text, &c->err));
    assert_ok(c, dr_store_command(c->s, range.node, settings->create_text, &c->err));
    assert_restore(c, &range, count, 0, 0);
    assert_int_equal(conform_total(c, C_SETTINGS), SETTINGS_COUNT);
    struct dr_survey *again = nullptr;
    assert_ok(c, dr_store_survey(c->s, c->f->database, nullptr, &again, &c->err));
    const struct dr_collection *made = conform_find(again, conform_name(c, C_SETTINGS));
    assert_non_null(made);
    assert_int_equal(made->index_count, indexes);
    dr_survey_destroy(again);
}

static void a_collection_with_rows_is_not_dropped(void **state)
{
    struct conform *c = *state;
    FOR_EACH_COLLECTION(c, of)
    {
        const struct dr_collection *found = conform_collection(c, of);
        for (uint64_t i = 0; found->drop_text != nullptr && i < found->chunk_count; i++) {
            const char *node = found->chunk[i].node;
            assert_int_equal(dr_store_command(c->s, node, found->drop_text, &c->err), DR_REFUSED);
        }
        assert_int_equal(conform_total(c, of), conform_row_count(of));
    }
}

/* ---- short memory ---- */

static void short_memory_is_an_error_and_changes_nothing(void **state)
{
    struct conform *c = *state;
    struct dr_budget budget = conform_budget(20, true);
    struct dr_range range = conform_range(c, C_ORDERS, 0);
    struct dr_tally tally;
    uint64_t n = 0;

    /* Each allocation of a scan fails in turn. */
    enum dr_code rc = DR_NOMEM;
    for (n = 1; rc != DR_OK && n < ALLOCATIONS_MAX; n++) {
        (void)dr_mem_fail_at(n);
        rc = dr_store_scan(c->s, &range, &budget, &conform_start, c->batch, &c->err);
        (void)dr_mem_fail_at(0);
        assert_true(rc == DR_OK || rc == DR_NOMEM);
    }
    assert_int_equal(rc, DR_OK);
    assert_true(n > 2); /* the loop has met at least one failure */

    /* Then of an erase, which removes no row until it succeeds. */
    uint64_t count = c->batch->count;
    rc = DR_NOMEM;
    for (n = 1; rc != DR_OK && n < ALLOCATIONS_MAX; n++) {
        assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS));
        (void)dr_mem_fail_at(n);
        rc = dr_store_erase(c->s, &range, c->batch, &tally, &c->err);
        (void)dr_mem_fail_at(0);
        assert_true(rc == DR_OK || rc == DR_NOMEM);
    }
    assert_int_equal(rc, DR_OK);
    assert_int_equal(tally.erased, count);

    /* Then of a restore, which may have put some rows back before it failed. */
    rc = DR_NOMEM;
    for (n = 1; rc != DR_OK && n < ALLOCATIONS_MAX; n++) {
        (void)dr_mem_fail_at(n);
        rc = dr_store_restore(c->s, &range, c->batch, &tally, &c->err);
        (void)dr_mem_fail_at(0);
        assert_true(rc == DR_OK || rc == DR_NOMEM);
    }
    assert_int_equal(rc, DR_OK);
    assert_int_equal(tally.restored + tally.same, count);
    assert_int_equal(conform_total(c, C_ORDERS), conform_row_count(C_ORDERS));
}

const struct CMUnitTest conform_changing[] = {
    PROMISE(erase_removes_exactly_the_batch),
    PROMISE(a_repeated_erase_erases_nothing_more),
    PROMISE_IF("delete-counts", an_item_named_twice_is_erased_once),
    PROMISE(a_scan_goes_on_after_its_rows_were_erased),
    PROMISE(a_row_changed_after_the_read_is_left_alone),
    PROMISE(a_row_erased_by_others_is_absent_and_the_rest_goes),
    PROMISE(an_erase_marks_the_items_that_it_did_not_remove),
    PROMISE_IF("bare-keys selective-probes",
               a_probe_of_keys_alone_tells_what_is_no_longer_selected),
    PROMISE_IF("bare-keys", keys_alone_erase_only_what_is_still_selected),
    PROMISE_IF("chunks", keys_alone_spare_a_row_that_left_the_chunk),
    PROMISE_IF("epochs", an_erase_for_another_layout_is_stale_and_removes_nothing),
    PROMISE_IF("delete-counts", two_erasers_of_one_batch_erase_each_row_once),
    PROMISE(probe_tells_same_absent_and_changed_and_touches_nothing),
    PROMISE(restore_puts_back_and_repeating_is_harmless),
    PROMISE(restored_rows_are_found_by_every_walk),
    PROMISE(restore_never_overwrites),
    PROMISE(a_conflict_is_rejected_with_its_key),
    PROMISE_IF("misfits", a_damaged_item_holds_back_no_other),
    PROMISE(a_dry_run_counts_like_a_restore_and_writes_nothing),
    PROMISE(identity_is_the_same_after_writes_and_for_another_handle),
    PROMISE_IF("bare-keys", restore_without_values_is_refused),
    PROMISE(malformed_items_change_nothing),
    PROMISE_WITHOUT_ITEMS("commands", a_command_and_its_inverse_may_be_repeated),
    PROMISE_WITHOUT_ITEMS("", calls_are_unsupported_exactly_where_the_store_is_exempt),
    PROMISE_IF("indexes", a_dropped_index_is_not_walked),
    PROMISE_WITHOUT_ITEMS("commands", an_unknown_command_is_refused),
    PROMISE_IF("drops recreation", an_empty_collection_is_dropped_and_made_again),
    PROMISE_IF("drops", a_collection_with_rows_is_not_dropped),
    PROMISE_IF("memory-errors", short_memory_is_an_error_and_changes_nothing),
};
const size_t conform_changing_count = sizeof conform_changing / sizeof conform_changing[0];
