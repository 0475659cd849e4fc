/* SPDX-License-Identifier: Apache-2.0 */
/* The MongoDB adapter in trouble: chunks that move and split, orphans, lost
 * replies, documents that change, indexes that lie, and putting back what others have touched. */
#include "adapters/mongodb/walk_help.h"

static void make_ranged(void)
{
    tell("admin", "{'shardCollection': 'shop.ranged', 'key': {'k': 1}}");
    fill("shop.ranged", 0, 1000, "{'k': '$n', 'body': 'text'}");
    tell("admin", "{'split': 'shop.ranged', 'middle': {'k': 500}}");
}

static struct dr_range ranged(struct world *w, int64_t from, int64_t upto)
{
    return key_range(w, "shop.ranged", DR_BY_SHARD_RANGE, "k",
                     from < 0 ? lowest(1) : at_number(from),
                     upto < 0 ? highest(1) : at_number(upto));
}

static void move_key(int k, const char *to)
{
    char find[64];
    (void)snprintf(find, sizeof find, "'find': {'k': %d}", k);
    move_chunk("shop.ranged", find, to);
}

static enum dr_code try_erase(struct world *w, const struct dr_range *r)
{
    return dr_store_erase(w->s, r, w->batch, &w->tally, &w->err);
}

static void assert_probe(struct world *w, const struct dr_range *r, uint64_t same, uint64_t absent,
                         uint64_t changed)
{
    must(w, dr_store_probe(w->s, r, w->batch, &w->tally, &w->err));
    assert_int_equal(w->tally.same, same);
    assert_int_equal(w->tally.absent, absent);
    assert_int_equal(w->tally.changed, changed);
}

static void assert_restore(struct world *w, const struct dr_range *r, uint64_t restored,
                           uint64_t same, uint64_t conflicts)
{
    must(w, dr_store_restore(w->s, r, w->batch, &w->tally, &w->err));
    assert_int_equal(w->tally.restored, restored);
    assert_int_equal(w->tally.same, same);
    assert_int_equal(w->tally.conflicts, conflicts);
}

/* ---- chunks that move ---- */

static void a_chunk_that_moved_after_the_read_is_stale_and_whole(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, 500, -1);
    read_first(w, &r, 100, true);
    move_key(600, "b");
    assert_int_equal(try_erase(w, &r), DR_STALE);
    assert_tally(w, 0, 0, 0);
    assert_int_equal(owned("shop.ranged"), 1000);
    renew_epoch(w, &r); /* read again under the layout of now: the same batch goes */
    erase_batch(w, &r);
    assert_tally(w, 100, 0, 0);
    assert_int_equal(owned("shop.ranged"), 900);
    finish(w);
}

/* A worker's loop: on DR_STALE the layout is read again, and the batch too. */
static uint64_t erase_while_moving(struct world *w, struct dr_range *r, bool with_values,
                                   void (*disturb)(int turn))
{
    uint64_t erased = 0;
    struct dr_cursor before;
    w->at.len = 0;
    for (int turn = 0; turn < 200; turn++) {
        before = w->at;
        read_on(w, r, 80, with_values);
        disturb(turn);
        enum dr_code rc = try_erase(w, r);
        if (rc == DR_STALE) {
            renew_epoch(w, r);
            w->at = before;
            continue;
        }
        must(w, rc);
        assert_int_equal(w->tally.absent + w->tally.changed, 0);
        erased += w->tally.erased;
        if (w->batch->is_end) {
            return erased;
        }
    }
    fail_msg("the moves outran the erase");
    return 0;
}

static void move_sometimes(int turn)
{
    if (turn % 3 == 1) {
        move_key(700, turn % 2 == 0 ? "a" : "b");
    }
}

static void split_sometimes(int turn)
{
    if (turn % 4 == 1 && turn < 30) {
        tell("admin", "{'split': 'shop.ranged', 'middle': {'k': %d}}", 520 + turn * 15);
    }
    if (turn % 4 == 2 && turn < 30) { /* a part of the range now lies on the other shard */
        move_key(520 + (turn - 1) * 15, turn % 8 == 2 ? "b" : "a");
    }
}

static void a_chunk_that_moves_all_the_time_is_erased_exactly_once(void **state)
{
    (void)state;
    for (int with_values = 0; with_values < 2; with_values++) {
        struct world *w = begin();
        make_ranged();
        struct dr_range r = ranged(w, 500, -1);
        assert_int_equal(erase_while_moving(w, &r, with_values == 1, move_sometimes), 500);
        assert_int_equal(owned("shop.ranged"), 500);
        assert_int_equal(walk_all(w, &r, 100), 0);
        finish(w);
    }
}

static void a_chunk_that_splits_and_parts_is_erased_exactly_once(void **state)
{
    (void)state;
    for (int with_values = 0; with_values < 2; with_values++) {
        struct world *w = begin_with_proxy();
        make_ranged();
        struct dr_range r = ranged(w, 500, -1);
        start_counting();
        assert_int_equal(erase_while_moving(w, &r, with_values == 1, split_sometimes), 500);
        assert_int_equal(counter("broadcast"), 0);
        assert_int_equal(owned("shop.ranged"), 500);
        finish(w);
    }
}

/* A hashed range in several parts on two shards: read part by part, in the order of hashes. */
static void a_hashed_range_that_split_is_walked_part_by_part(void **state)
{
    (void)state;
    struct world *w = begin_with_proxy();
    shard_by_hash_in_one_chunk("shop.hashed", "k");
    fill("shop.hashed", 0, 600, "{'k': '$n'}");
    struct dr_range r = key_range(w, "shop.hashed", DR_BY_SHARD_HASHED, "k", lowest(1), highest(1));
    read_first(w, &r, 50, true);
    erase_batch(w, &r);
    tell("admin", "{'split': 'shop.hashed', 'middle': {'k': {'$numberLong': '0'}}}");
    tell("admin", "{'split': 'shop.hashed', 'middle': {'k': {'$numberLong': "
                  "'4611686018427387902'}}}");
    move_chunk("shop.hashed", "'bounds': [{'k': {'$numberLong': '0'}}, {'k': 4611686018427387902}]",
               "b");
    read_on(w, &r, 50, true);
    assert_int_equal(try_erase(w, &r), DR_STALE);
    renew_epoch(w, &r);
    erase_batch(w, &r);
    assert_tally(w, 50, 0, 0);
    uint64_t rest = 0;
    start_counting();
    do {
        reopen(w); /* every position alone must lead on through the parts */
        read_on(w, &r, 35, true);
        erase_batch(w, &r);
        rest += w->tally.erased;
    } while (!w->batch->is_end);
    assert_int_equal(rest, 500);
    assert_int_equal(counter("broadcast"), 0);
    assert_int_equal(owned("shop.hashed"), 0);
    finish(w);
}

static void a_range_on_two_shards_is_erased_one_by_one(void **state)
{
    (void)state;
    struct world *w = begin_with_proxy();
    make_ranged();
    move_key(100, "b");
    struct dr_range r = ranged(w, 400, 600);
    read_first(w, &r, 1000, true);
    assert_int_equal(w->batch->count, 200);
    start_counting();
    erase_batch(w, &r);
    assert_tally(w, 200, 0, 0);
    assert_int_equal(counter("delete"), 1);
    assert_int_equal(counter("statements"), 200);
    assert_int_equal(counter("broadcast"), 0);
    assert_int_equal(owned("shop.ranged"), 800);
    finish(w);
}

/* The chunk leaves between the epoch's check and the delete: the router goes where it is now. */
static void a_move_just_before_the_delete_loses_and_doubles_nothing(void **state)
{
    (void)state;
    struct world *w = begin_with_proxy();
    make_ranged();
    struct dr_range r = ranged(w, 500, -1);
    read_first(w, &r, 100, true);
    proxy("{'command': 'delete', 'times': 1, 'before': {'moveChunk': 'shop.ranged', "
          "'find': {'k': 600}, 'to': 'b'}}");
    erase_batch(w, &r);
    assert_tally(w, 100, 0, 0);
    assert_int_equal(count_on(shard_client("b"), "shop.ranged"), 400);
    assert_int_equal(owned("shop.ranged"), 900);
    finish(w);
}

static void orphans_are_never_read_counted_or_erased(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    move_key(600, "b");
    /* Left behind on a: copies of what lives on b, and a document nobody owns there. */
    tell_on(shard_client("a"), "shop",
            "{'insert': 'ranged', 'documents': [{'_id': 600, 'k': 600, 'body': 'text'}, "
            "{'_id': 5000, 'k': 700, 'body': 'orphan'}]}");
    struct dr_range r = ranged(w, 500, -1);
    assert_int_equal(walk_all(w, &r, 90), 500);
    assert_int_equal(count_of(w, &r), 500);
    struct dr_range all = ranged(w, -1, -1);
    assert_int_equal(walk_all(w, &all, 90), 1000);
    assert_int_equal(erase_all(w, &r, 90, true), 500);
    struct dr_range scan = scan_range(w, "shop.ranged");
    assert_int_equal(walk_all(w, &scan, 90), 500);
    assert_int_equal(owned("shop.ranged"), 500);
    assert_int_equal(count_on(shard_client("a"), "shop.ranged"), 502);

    finish(w);
}

/* ---- documents that change ---- */

static void a_document_changed_after_the_read_is_left(void **state)
{
    (void)state;
    static const char *const changes[] = {
        "{\"$set\": {\"body\": \"texu\"}}", "{\"$set\": {\"more\": null}}",
        "{\"$unset\": {\"body\": 1}}", "{\"$set\": {\"body\": [\"text\"]}}"};
    struct world *w = begin();
    make_ranged();
    fill("shop.plain", 0, 1000, "{'k': '$n', 'body': 'text'}");
    for (int sharded = 0; sharded < 2; sharded++) {
        struct dr_range r = sharded == 1 ? ranged(w, -1, -1) : scan_range(w, "shop.plain");
        read_first(w, &r, 50, true);
        for (int i = 0; i < 4; i++) {
            tell("shop", "{'update': '%s', 'updates': [{'q': {'_id': %d, 'k': %d}, 'u': %s}]}",
                 sharded == 1 ? "ranged" : "plain", i, i, changes[i]);
        }
        assert_probe(w, &r, 46, 0, 4);
        erase_batch(w, &r);
        assert_tally(w, 46, 0, 4);
        for (uint64_t i = 0; i < w->batch->count; i++) {
            assert_int_equal(w->batch->item[i].has_stayed, i < 4);
        }
        assert_int_equal(owned(r.collection), 954);
        assert_restore(w, &r, 46, 0, 4);
    }
    finish(w);
}

/* From 4.2 a shard key may be changed: the document has moved, and is not erased unseen. */
static void a_document_whose_shard_key_changed_is_left(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    move_key(600, "b");
    mongoc_collection_t *c = mongoc_client_get_collection(server.client, "shop", "ranged");
    for (int with_values = 0; with_values < 2; with_values++) {
        int from = 100 * with_values;
        bson_t *query = BCON_NEW("_id", BCON_INT32(from + 3), "k", BCON_INT32(from + 3));
        bson_t *update = BCON_NEW("$set", "{", "k", BCON_INT32(800), "}");
        struct dr_range r = ranged(w, from, 500);
        read_first(w, &r, 50, with_values == 1);
        /* The server needs a retryable write for this, which the driver makes here. */
        assert_true(mongoc_collection_update_one(c, query, update, nullptr, nullptr, nullptr));
        assert_probe(w, &r, 49, 0, 1);
        erase_batch(w, &r);
        assert_tally(w, 49, 0, 1);
        assert_int_equal(owned("shop.ranged"), 951 - 49 * with_values);
        bson_destroy(query);
        bson_destroy(update);
    }
    mongoc_collection_destroy(c);
    finish(w);
}

static void what_is_not_selected_any_more_is_left(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, -1, 500);
    r.spec = "{\"filter\": {\"body\": \"text\"}}";
    r.is_spec_of_request = true;
    read_first(w, &r, 50, false);
    tell("shop", "{'update': 'ranged', 'updates': [{'q': {'_id': 3, 'k': 3}, 'u': {'$set': "
                 "{'body': 'kept'}}}, {'q': {'_id': 4, 'k': 4}, 'u': {'$set': {'x': 1}}}]}");
    assert_probe(w, &r, 49, 0, 1);
    erase_batch(w, &r);
    assert_tally(w, 49, 0, 1);
    finish(w);
}

/* ---- an index that lies ---- */

static void a_lying_hash_is_said_and_never_erased(void **state)
{
    (void)state;
    struct world *w = begin();
    shard_by_hash_in_one_chunk("shop.hashed", "k");
    tell("admin", "{'split': 'shop.hashed', 'middle': {'k': {'$numberLong': '0'}}}");
    fill("shop.hashed", 0, 100, "{'k': '$n'}");
    struct dr_range low =
        key_range(w, "shop.hashed", DR_BY_SHARD_HASHED, "k", lowest(1), at_number(0));
    struct dr_range high = low;
    high.from = at_number(0);
    high.upto = highest(1);
    read_first(w, &low, 10, true);
    int64_t liar = id_number(&w->batch->item[9]);
    int32_t wrong = damage_index("a", "shop.hashed", liar, "k", 1);
    struct dr_budget budget = budget_of(1000, true);
    char wanted[32];
    (void)snprintf(wanted, sizeof wanted, "%lld", (long long)liar);
    assert_int_equal(dr_store_scan(w->s, &high, &budget, nullptr, w->batch, &w->err), DR_CORRUPT);
    assert_non_null(strstr(w->err.msg, "shop.hashed"));
    assert_non_null(strstr(w->err.msg, wanted));
    /* Within its chunk, but out of order: a position made from it could skip others. */
    repair_index("a", "shop.hashed", liar, "k", wrong);
    tell("shop", "{'delete': 'hashed', 'deletes': [{'q': {'_id': %s}, 'limit': 0}]}", wanted);
    fill("shop.hashed", (int)liar, 1, "{'k': '$n'}");
    assert_int_equal(walk_all(w, &low, 1000) + walk_all(w, &high, 1000), 100);
    wrong = damage_index("a", "shop.hashed", liar, "k", INT64_MIN);
    assert_int_equal(dr_store_scan(w->s, &low, &budget, nullptr, w->batch, &w->err), DR_CORRUPT);
    assert_int_equal(owned("shop.hashed"), 100);
    repair_index("a", "shop.hashed", liar, "k", wrong);
    finish(w);
}

/* ---- lost replies and errors ---- */

static void a_reply_lost_before_or_after_applying_is_unknown(void **state)
{
    (void)state;
    for (int after = 0; after < 2; after++) {
        struct world *w = begin_with_proxy();
        make_ranged();
        struct dr_range r = ranged(w, 500, -1);
        read_first(w, &r, 100, true);
        if (after == 0) {
            (void)fail_command(server.client, ALWAYS, "delete", "'closeConnection': true");
        } else {
            proxy("{'command': 'delete', 'lose': true}");
        }
        assert_int_equal(try_erase(w, &r), DR_UNKNOWN);
        (void)stop_failing(server.client);
        clear_proxy();
        assert_probe(w, &r, after == 0 ? 100 : 0, after == 0 ? 0 : 100, 0);
        erase_batch(w, &r); /* repeating it is harmless */
        assert_tally(w, after == 0 ? 100 : 0, after == 0 ? 0 : 100, 0);
        assert_int_equal(owned("shop.ranged"), 900);
        finish(w);
    }
}

static void a_write_concern_that_timed_out_is_unknown(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, 500, -1);
    read_first(w, &r, 100, true);
    (void)fail_command(server.client, ONCE, "delete", WRITE_CONCERN_ERROR);
    assert_int_equal(try_erase(w, &r), DR_UNKNOWN);
    assert_probe(w, &r, 0, 100, 0); /* it had happened all the same */
    (void)fail_command(server.client, ONCE, "insert", WRITE_CONCERN_ERROR);
    assert_int_equal(dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err), DR_UNKNOWN);
    assert_restore(w, &r, 0, 100, 0);
    finish(w);
}

static void nothing_counts_until_the_write_concern_is_met(void **state)
{
    static const char *const keys[] = {"k", "_id"};
    struct dr_budget budget = budget_of(10, false);
    (void)state;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        struct world *w = begin();
        tell("admin", "{'shardCollection': 'shop.c', 'key': {'%s': 1}}", keys[i]);
        fill("shop.c", 0, 20, "{'k': '$n'}");
        tell("admin", "{'split': 'shop.c', 'middle': {'%s': 10}}", keys[i]);
        move_chunk("shop.c", i == 0 ? "'find': {'k': 0}" : "'find': {'_id': 0}", "b");
        struct dr_range r =
            key_range(w, "shop.c", DR_BY_SHARD_RANGE, keys[i], lowest(1), at_number(10));
        read_first(w, &r, 10, true);
        miss_write_concern("b", "shop.c");
        assert_int_equal(try_erase(w, &r), DR_UNKNOWN);
        assert_int_equal(dr_store_probe(w->s, &r, w->batch, &w->tally, &w->err), DR_BUSY);
        (void)stop_failing(shard_client("b"));
        assert_probe(w, &r, 0, 10, 0);

        miss_write_concern("b", "shop.c");
        assert_int_equal(dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err), DR_UNKNOWN);
        assert_int_equal(dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err), DR_BUSY);
        reopen(w);
        assert_int_equal(dr_store_scan(w->s, &r, &budget, nullptr, w->batch, &w->err), DR_BUSY);
        assert_int_equal(owned("shop.c"), 20);
        finish(w);
    }
}

static void a_part_that_failed_is_unknown_and_the_probe_counts(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    move_key(100, "b");
    struct dr_range r = ranged(w, 482, 502); /* on two shards: one statement for each */
    read_first(w, &r, 100, true);
    (void)fail_command(shard_client("a"), ALWAYS, "delete",
                       "'errorCode': 13, 'namespace': 'shop.ranged', 'failInternalCommands': true");
    assert_int_equal(try_erase(w, &r), DR_UNKNOWN);
    (void)stop_failing(shard_client("a"));
    assert_probe(w, &r, 2, 18, 0);
    erase_batch(w, &r);
    assert_tally(w, 2, 18, 0);
    finish(w);
}

static const struct {
    int code;
    const char *command;
    enum dr_retry retry;
} errors[] = {
    {13, "delete", DR_RETRY_NEVER},  {13, "find", DR_RETRY_NEVER},
    {18, "find", DR_RETRY_NEVER},    {73, "find", DR_RETRY_NEVER},
    {6, "find", DR_RETRY_LATER},     {91, "find", DR_RETRY_LATER},
    {189, "find", DR_RETRY_LATER},   {11600, "find", DR_RETRY_LATER},
    {112, "delete", DR_RETRY_LATER}, {133, "find", DR_RETRY_LATER},
};

static void errors_that_cannot_heal_are_never_repeated(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, 500, -1);
    struct dr_budget budget = budget_of(100, true);
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        reopen(w);
        read_first(w, &r, 100, true);
        char data[64];
        (void)snprintf(data, sizeof data, "'errorCode': %d, 'namespace': 'shop.ranged'",
                       errors[i].code);
        (void)fail_command(server.client, ALWAYS, errors[i].command, data);
        enum dr_code rc = strcmp(errors[i].command, "find") == 0
                              ? dr_store_scan(w->s, &r, &budget, nullptr, w->batch, &w->err)
                              : try_erase(w, &r);
        assert_int_not_equal(rc, DR_OK);
        if (dr_code_retry(rc) != errors[i].retry) {
            print_error("%s with %d: %s %s\n", errors[i].command, errors[i].code, dr_code_name(rc),
                        w->err.msg);
        }
        assert_int_equal(dr_code_retry(rc), errors[i].retry);
        (void)stop_failing(server.client);
    }
    assert_int_equal(owned("shop.ranged"), 1000);
    finish(w);
}

/* The server forgets a cursor between two batches: the walk goes on from its position. */
static void a_forgotten_cursor_is_opened_again(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, -1, -1);
    uint64_t given = 0;
    w->at.len = 0;
    do {
        assert_int_equal(close_cursors("shop.ranged"), given > 0 ? 1 : 0);
        read_on(w, &r, 130, false);
        given += w->batch->count;
    } while (!w->batch->is_end);
    assert_int_equal(given, 1000);
    assert_int_equal(erase_all(w, &r, 130, true), 1000);
    finish(w);
}

/* A batch is read again from an older position: the open cursor of a later one is no help. */
static void an_older_position_is_read_again_from_there(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, -1, -1);
    read_first(w, &r, 100, false);
    struct dr_cursor older = w->at;
    read_on(w, &r, 100, false);
    int64_t first = id_number(&w->batch->item[0]);
    w->at = older;
    read_on(w, &r, 50, false);
    assert_int_equal(id_number(&w->batch->item[0]), first);
    finish(w);
}

/* ---- putting back ---- */

static void restore_tells_same_conflict_missing_and_repeated(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    move_key(600, "b");
    struct dr_range r = ranged(w, 490, 510);
    read_first(w, &r, 100, true);
    const struct dr_item twice = w->batch->item[0];
    must(w,
         dr_batch_add(w->batch, twice.key, twice.key_len, twice.value, twice.value_len, &w->err));
    erase_batch(w, &r);
    assert_tally(w, 20, 1, 0);
    tell("shop", "{'insert': 'ranged', 'documents': [{'_id': 495, 'k': 495, 'body': 'text'}, "
                 "{'_id': 505, 'k': 505, 'body': 'another'}]}");
    assert_restore(w, &r, 18, 2, 1); /* the repeated one is there by then */
    assert_restore(w, &r, 0, 20, 1);
    assert_int_equal(owned("shop.ranged"), 1000);
    finish(w);
}

static void restore_races_are_looked_at_again(void **state)
{
    (void)state;
    struct world *w = begin_with_proxy();
    make_ranged();
    struct dr_range r = ranged(w, 0, 10);
    read_first(w, &r, 100, true);
    erase_batch(w, &r);
    proxy(
        "{'command': 'insert', 'times': 1, 'before': {'insert': 'ranged', '$db': 'shop', "
        "'documents': [{'_id': 3, 'k': 3, 'body': 'text'}, {'_id': 4, 'k': 4, 'body': 'race'}]}}");
    assert_restore(w, &r, 8, 1, 1);
    finish(w);
}

static void restore_does_not_create_a_collection_that_was_just_dropped(void **state)
{
    uint64_t epoch = 0;
    (void)state;
    struct world *w = begin_with_proxy();
    fill("shop.plain", 0, 10, "{'x': 1}");
    struct dr_range r = scan_range(w, "shop.plain");
    read_first(w, &r, 100, true);
    erase_batch(w, &r);
    proxy("{'command': 'insert', 'times': 1, 'before': {'drop': 'plain', '$db': 'shop'}}");
    assert_int_equal(dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err), DR_STALE);
    assert_int_equal(dr_store_epoch(w->s, "shop.plain", &epoch, &w->err), DR_NOT_FOUND);
    finish(w);
}

/* Another document holds a value that must be unique: a conflict, not an error. */
static void restore_does_not_break_unique_indexes(void **state)
{
    (void)state;
    struct world *w = begin();
    tell("shop", "{'createIndexes': 'plain', 'indexes': [{'key': {'mail': 1}, 'name': "
                 "'mail', 'unique': true}]}");
    fill("shop.plain", 0, 10, "{'mail': '$n'}");
    struct dr_range r = scan_range(w, "shop.plain");
    read_first(w, &r, 100, true);
    erase_batch(w, &r);
    fill("shop.plain", 500, 1, "{'mail': 7}");
    assert_restore(w, &r, 9, 0, 1);
    assert_restore(w, &r, 0, 9, 1);
    assert_int_equal(owned("shop.plain"), 10);
    finish(w);
}

static void restore_of_a_lost_reply_is_repeated(void **state)
{
    (void)state;
    struct world *w = begin_with_proxy();
    make_ranged();
    struct dr_range r = ranged(w, 500, -1);
    read_first(w, &r, 60, true);
    erase_batch(w, &r);
    proxy("{'command': 'insert', 'lose': true}");
    assert_int_equal(dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err), DR_UNKNOWN);
    clear_proxy();
    assert_restore(w, &r, 0, 60, 0);
    assert_int_equal(owned("shop.ranged"), 1000);
    finish(w);
}

/* The same _id on two shards, under different keys: two documents, and the user decides. */
static void one_id_on_two_shards_is_two_documents(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    move_key(600, "b");
    tell("shop", "{'insert': 'ranged', 'documents': [{'_id': 10, 'k': 900, 'body': 'twin'}]}");
    struct dr_range r = ranged(w, -1, 500);
    read_first(w, &r, 1000, true);
    erase_batch(w, &r);
    assert_tally(w, 500, 0, 0);
    assert_int_equal(owned("shop.ranged"), 501);
    assert_restore(w, &r, 499, 0, 1);
    DR_AUTO(json) json_t *fit = json_pack("{s:[s]}", "accept", "repeated-ids");
    r.restore = &(struct dr_restore){.fit = fit};
    for (uint64_t i = 0; i < w->batch->count; i++) {
        w->batch->item[i].reject = nullptr;
    }
    assert_restore(w, &r, 1, 499, 0);
    assert_restore(w, &r, 0, 500, 0);
    assert_int_equal(owned("shop.ranged"), 1001);
    finish(w);
}

static void a_dropped_collection_is_stale_and_not_found(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, 500, -1);
    struct dr_budget budget = budget_of(100, true);
    read_first(w, &r, 100, true);
    tell("shop", "{'drop': 'ranged'}");
    assert_int_equal(try_erase(w, &r), DR_STALE);
    assert_restore(w, &r, 0, 0, 0);
    assert_int_equal(w->tally.misfits, 100);
    assert_int_equal(w->batch->item[0].reject->cause, DR_REJECT_TABLE_MISSING);
    assert_int_equal(dr_store_scan(w->s, &r, &budget, nullptr, w->batch, &w->err), DR_NOT_FOUND);
    finish(w);
}

/* The shard key was refined or made anew: the plan's ranges mean nothing any more. */
static void another_shard_key_is_a_conflict(void **state)
{
    (void)state;
    struct world *w = begin();
    make_ranged();
    struct dr_range r = ranged(w, 500, -1);
    struct dr_budget budget = budget_of(100, true);
    read_first(w, &r, 100, true);
    tell("shop", "{'drop': 'ranged'}");
    tell("admin", "{'shardCollection': 'shop.ranged', 'key': {'body': 1}}");
    fill("shop.ranged", 0, 1000, "{'k': '$n', 'body': 'text'}");
    assert_int_equal(try_erase(w, &r), DR_STALE);
    assert_int_equal(dr_store_scan(w->s, &r, &budget, nullptr, w->batch, &w->err), DR_CONFLICT);
    renew_epoch(w, &r);
    struct dr_range scan = scan_range(w, "shop.ranged");
    assert_int_equal(dr_store_scan(w->s, &scan, &budget, &w->at, w->batch, &w->err), DR_CONFLICT);
    read_first(w, &scan, 10, true);
    assert_int_equal(try_erase(w, &r), DR_CONFLICT);
    assert_int_equal(owned("shop.ranged"), 1000);
    finish(w);
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[] = {
        cmocka_unit_test(a_chunk_that_moved_after_the_read_is_stale_and_whole),
        cmocka_unit_test(a_chunk_that_moves_all_the_time_is_erased_exactly_once),
        cmocka_unit_test(a_chunk_that_splits_and_parts_is_erased_exactly_once),
        cmocka_unit_test(a_hashed_range_that_split_is_walked_part_by_part),
        cmocka_unit_test(a_range_on_two_shards_is_erased_one_by_one),
        cmocka_unit_test(a_move_just_before_the_delete_loses_and_doubles_nothing),
        cmocka_unit_test(orphans_are_never_read_counted_or_erased),
        cmocka_unit_test(a_document_changed_after_the_read_is_left),
        cmocka_unit_test(a_document_whose_shard_key_changed_is_left),
        cmocka_unit_test(what_is_not_selected_any_more_is_left),
        cmocka_unit_test(a_lying_hash_is_said_and_never_erased),
        cmocka_unit_test(a_reply_lost_before_or_after_applying_is_unknown),
        cmocka_unit_test(a_write_concern_that_timed_out_is_unknown),
        cmocka_unit_test(nothing_counts_until_the_write_concern_is_met),
        cmocka_unit_test(a_part_that_failed_is_unknown_and_the_probe_counts),
        cmocka_unit_test(errors_that_cannot_heal_are_never_repeated),
        cmocka_unit_test(a_forgotten_cursor_is_opened_again),
        cmocka_unit_test(an_older_position_is_read_again_from_there),
        cmocka_unit_test(restore_tells_same_conflict_missing_and_repeated),
        cmocka_unit_test(restore_races_are_looked_at_again),
        cmocka_unit_test(restore_does_not_create_a_collection_that_was_just_dropped),
        cmocka_unit_test(restore_does_not_break_unique_indexes),
        cmocka_unit_test(restore_of_a_lost_reply_is_repeated),
        cmocka_unit_test(one_id_on_two_shards_is_two_documents),
        cmocka_unit_test(a_dropped_collection_is_stale_and_not_found),
        cmocka_unit_test(another_shard_key_is_a_conflict),
    };
    (void)argc;
    return run_tests_on("cluster", tests, sizeof tests / sizeof tests[0], argv);
}
