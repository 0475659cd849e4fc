/* SPDX-License-Identifier: Apache-2.0 */
/* The fixture of S3, on SeaweedFS. Writes are slow, so only the objects that a promise has changed
 * are written again. */
#include "conform/conform.h"

#ifdef DROVER_S3

#include "base/backoff.h"
#include "net/s3/s3.h"
#include "support/s3_server.h"

constexpr int OBJECTS = 20;

static struct {
    struct dr_s3 *client;
    struct dr_err err;
    bool is_changed[OBJECTS + 1], is_listed[OBJECTS + 1]; /* by id */
} bucket;

static const char *url(void)
{
    return "s3://drover";
}

static bool start(const struct conform_fixture *f)
{
    if (!s3_server_is_available()) {
        return false;
    }
    assert_int_equal(s3_server_start(nullptr), 0);
    assert_ok(&bucket, dr_s3_create(url(), &bucket.client, &bucket.err));
    return true;
}

static void stop(void)
{
    dr_s3_destroy(bucket.client);
    assert_int_equal(s3_server_stop(nullptr), 0);
}

static const char *name_of(int64_t id)
{
    static char name[32];
    (void)snprintf(name, sizeof name, "orders/%s/%d", id % 4 == 1 ? "dead" : "other", (int)id);
    return name;
}

static bool has_passed(void *moment)
{
    return dr_wall_now() > *(dr_wall_ms *)moment;
}

/* The dead objects are those of one folder that exist by now. S3 keeps times in whole seconds. */
static const char *spec_of(enum conform_selection selection)
{
    static char spec[96];
    if (selection != SELECT_DEAD) {
        return selection == SELECT_ALL ? "{\"prefixes\": [\"orders\"]}"
                                       : "{\"prefixes\": [\"order\"]}";
    }
    dr_wall_ms before = (dr_wall_now() / 1000 + 1) * 1000;
    assert_true(dr_wait_ms(60000, has_passed, &before));
    (void)snprintf(spec, sizeof spec, "{\"prefixes\": [\"orders/dead\"], \"before_ms\": %lld}",
                   (long long)before);
    return spec;
}

static void complete_range(struct dr_range *range)
{
    range->access = DR_BY_KEYS;
    range->length = 1;
}

static enum dr_code note_object(void *count, const struct dr_s3_object *object, struct dr_err *err)
{
    const int64_t id = conform_id_in_text(
        &(struct dr_item){.key = object->name, .key_len = (uint32_t)strlen(object->name)});
    assert_in_range(id, 1, OBJECTS);
    bucket.is_listed[id] = true;
    ++*(uint64_t *)count;
    return DR_OK;
}

static uint64_t count_rows(enum conform_collection of, const char *node)
{
    const struct dr_s3_listing all = {.prefix = "", .is_recursive = true};
    uint64_t count = 0;
    memset(bucket.is_listed, 0, sizeof bucket.is_listed);
    assert_ok(&bucket, dr_s3_list(bucket.client, &all, note_object, &count, &bucket.err));
    return count;
}

static bool has_row(enum conform_collection of, const char *node, int64_t id)
{
    return count_rows(of, node) > 0 && bucket.is_listed[id];
}

static void put_row(const struct conform_row *row, const char *node)
{
    const char *text = conform_row_text(row);
    assert_ok(&bucket,
              dr_s3_put(bucket.client, name_of(row->id), text, strlen(text), 0, &bucket.err));
    bucket.is_changed[row->id] = true;
}

static void remove_row(enum conform_collection of, const char *node, int64_t id)
{
    struct dr_s3_version object = {.name = name_of(id)};
    assert_ok(&bucket, dr_s3_delete(bucket.client, &object, 1, &bucket.err));
}

static void make_rows(void)
{
    (void)count_rows(C_ORDERS, nullptr);
    for (int64_t id = 1; id <= OBJECTS; id++) {
        if (bucket.is_changed[id] || !bucket.is_listed[id]) {
            struct conform_row row;
            conform_row(C_ORDERS, id - 1, &row);
            put_row(&row, nullptr);
            bucket.is_changed[id] = false;
        }
    }
}

const struct conform_fixture conform_s3 = {
    .name = "s3",
    .store = "s3",
    .start = start,
    .stop = stop,
    .prefix = "",
    .database = "s3",
    .collection = "s3.drover",
    .plain_node = "drover",
    .make = make_rows,
    .url = url,
    .put = put_row,
    .remove = remove_row,
    .has = has_row,
    .count = count_rows,
    .id = conform_id_in_text,
    .spec = spec_of,
    .order_count = OBJECTS,
    .complete_range = complete_range,
    .has_write_times = true,
    .skips_folders = true,
};

#endif
