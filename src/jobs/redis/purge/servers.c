/* SPDX-License-Identifier: Apache-2.0 */
/* Joins and reads the URLs of Redis jobs, and reads what a survey says about the servers. Pure. */
#include "jobs/redis/purge/servers.h"

#include <inttypes.h>
#include <string.h>

#include "base/named.h"
#include "base/url.h"
#include "data/warning.h"

constexpr int DATABASE_MAX = 65535;

/* One store of several servers: redis://[user:password@]host:port,host:port[/db]. */
static enum dr_code join_urls(const json_t *urls, struct dr_str *out, struct dr_err *err)
{
    const char *first = json_string_value(json_array_get(urls, 0));
    const char *hosts = first == nullptr ? nullptr : strstr(first, "://");
    const char *text;
    if (dr_named_is_name(first) && json_array_size(urls) == 1) {
        dr_str_add(out, first);
        return DR_OK;
    }
    if (hosts == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "--url: URLs like redis://host:6379, or one store's name, are needed");
    }
    const char *at = strchr(hosts + 3, '@');
    size_t head = (size_t)((at != nullptr ? at + 1 : hosts + 3) - first);
    size_t body = strcspn(first + head, "/?");
    dr_str_addn(out, first, head + body);
    for (uint32_t n = 1; (text = json_string_value(json_array_get(urls, n))) != nullptr; n++) {
        size_t own = strlen(text) > head ? strcspn(text + head, "/?") : 0;
        if (own == 0 || strncmp(text, first, head) != 0 ||
            strcmp(text + head + own, first + head + body) != 0) {
            return dr_fail(
                err, DR_USAGE,
                "--url: several servers must agree in user, password, database and options");
        }
        dr_str_addc(out, ',');
        dr_str_addn(out, text + head, own);
    }
    dr_str_add(out, first + head + body);
    return DR_OK;
}

enum dr_code dr_redis_join_urls(struct dr_draft *d, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str url = {};
    DR_TRY(join_urls(json_object_get(d->given, "url"), &url, err));
    return dr_json_set(d->job, "store", json_string(dr_str_text(&url)), err);
}

enum dr_code dr_redis_read_database(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    uint64_t number = 0;
    const struct dr_url url = dr_url_split(r->store_url, false);
    const char *engine = dr_url_engine(r->store_url);
    if (engine == nullptr || strcmp(engine, "redis") != 0 || url.hosts.at == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "%s.store: this kind needs a redis:// URL (rediss:// for TLS)", jr->path);
    }
    struct dr_url_part query = {url.hosts.at, strlen(url.hosts.at)};
    struct dr_url_part path = dr_url_next(&query, '?');
    char digits[24] = "";
    (void)dr_url_next(&path, '/');
    while (query.at != nullptr) {
        struct dr_url_part value = dr_url_next(&query, '&');
        path = dr_url_part_is(dr_url_next(&value, '='), "db") ? value : path;
    }
    if (path.len > 0 && path.len < sizeof digits) {
        memcpy(digits, path.at, path.len);
    }
    if (path.len > 0 && (!dr_parse_u64(digits, &number) || number > DATABASE_MAX)) {
        return dr_fail(err, DR_INPUT,
                       "%s.store: after the hosts only \"/\" and the number of a "
                       "database may follow",
                       jr->path);
    }
    r->database = dr_arena_printf(r->arena, "db%u", (unsigned)number);
    return DR_OK;
}

static bool owns_slot(const json_t *ranges, uint32_t slot)
{
    DR_JSON_EACH (range, ranges) {
        const json_t *from = json_array_get(range, 0);
        const json_t *upto = json_array_get(range, 1);
        if (json_is_integer(from) && json_is_integer(upto) && slot >= json_integer_value(from) &&
            slot <= json_integer_value(upto)) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_redis_find_owner(const struct dr_plan *p, uint32_t slot, uint32_t *out,
                                 struct dr_err *err)
{
    const struct dr_collection *c = p->survey->collection;
    const json_t *slots = json_object_get(p->extra, "slots");
    for (uint32_t i = 0; i < c->chunk_count; i++) {
        if (owns_slot(json_object_get(slots, c->chunk[i].node), slot)) {
            *out = i;
            return DR_OK;
        }
    }
    return dr_fail(err, DR_STALE,
                   "%s: no primary owns slot %" PRIu32
                   " now; repair the cluster, or wait until its failover has ended",
                   c->name, slot);
}

void dr_redis_warn_of_servers(struct dr_plan *p, struct dr_plan_part *part)
{
    const json_t *down = json_object_get(p->extra, "down");
    const char *needs = dr_json_get_string(p->extra, "run_needs");
    if (needs[0] != '\0') {
        dr_warn(p->warnings, DR_WARN_NOT_CHECKED, "%s", needs);
    }
    if (json_is_false(json_object_get(p->extra, "info"))) {
        dr_warn(part->warnings, DR_WARN_HEALTH_UNWATCHED,
                "INFO is not available: forks and lagging replicas go unnoticed, and an "
                "interrupted scan starts over");
    }
    for (size_t i = 0; i < json_array_size(down); i++) {
        const char *node = json_string_value(json_array_get(down, i));
        dr_warn(part->warnings, DR_WARN_WILL_WAIT,
                "%s does not answer: its steps wait, the others go on",
                node == nullptr ? "a server" : node);
    }
}
