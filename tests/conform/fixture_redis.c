/* SPDX-License-Identifier: Apache-2.0 */
/* The fixtures of Redis. An order is a string, which is archived as it is, or a hash, which is
 * dumped. The dead ones have no expiry. */
#include "conform/conform.h"

#ifdef DROVER_STORE_REDIS

#include "adapters/redis/redis_help.h"

static bool uses_hashes;
static char address[64];

static bool start(const struct conform_fixture *f)
{
    uses_hashes = f == &conform_redis_hashes;
    (void)snprintf(address, sizeof address, "redis://%s", start_server(nullptr)->name);
    return true;
}

static void stop(void)
{
    (void)stop_servers(nullptr);
}

static const char *url(void)
{
    return address;
}

static const char *spec_of(enum conform_selection selection)
{
    static const char *const specs[] = {
        [SELECT_ALL] = "{\"kind\": \"redis.purge\", \"match\": [\"order:*\"]}",
        [SELECT_DEAD] = "{\"kind\": \"redis.purge\", \"match\": [\"order:*\"], \"no_ttl\": true}",
        [SELECT_NONE] = "{\"kind\": \"redis.purge\", \"match\": [\"other:*\"]}",
    };
    return specs[selection];
}

static void put_row(const struct conform_row *row, const char *node)
{
    tell(servers, uses_hashes ? "HSET order:%d row %s" : "SET order:%d %s", (int)row->id,
         conform_row_text(row));
    if (!conform_is_dead(row)) {
        tell(servers, "EXPIREAT order:%d 4102444800", (int)row->id);
    }
}

static void make_rows(void)
{
    tell(servers, "FLUSHALL");
    for (uint32_t n = 0; n < conform_row_count(C_ORDERS); n++) {
        struct conform_row row;
        conform_row(C_ORDERS, n, &row);
        put_row(&row, nullptr);
    }
}

static void remove_row(enum conform_collection of, const char *node, int64_t id)
{
    tell(servers, "DEL order:%d", (int)id);
}

static bool has_row(enum conform_collection of, const char *node, int64_t id)
{
    return number(servers, "EXISTS order:%d", (int)id) == 1;
}

static uint64_t count_rows(enum conform_collection of, const char *node)
{
    return (uint64_t)number(servers, "DBSIZE");
}

static bool has_member(void)
{
    return number(servers, "SISMEMBER marked shop") == 1;
}

#define MEMBER(change) "{\"action\":\"" change "_member\",\"set\":\"marked\",\"member\":\"shop\"}"

#define REDIS_FIXTURE                                                                              \
    .store = "redis", .start = start, .stop = stop, .prefix = "", .database = "db0",               \
    .collection = "db0.keys", .plain_node = servers[0].name, .make = make_rows, .url = url,        \
    .put = put_row, .remove = remove_row, .has = has_row, .count = count_rows,                     \
    .id = conform_id_in_text, .spec = spec_of, .order_count = 60, .command = MEMBER("add"),        \
    .undo_command = MEMBER("remove"), .is_command_done = has_member

const struct conform_fixture conform_redis_strings = {.name = "redis, strings", REDIS_FIXTURE};
const struct conform_fixture conform_redis_hashes = {.name = "redis, hashes", REDIS_FIXTURE};

#endif
