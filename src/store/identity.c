/* SPDX-License-Identifier: Apache-2.0 */
/* Tells from their words whether two databases are the same. Pure. */
#include "store/identity.h"

#include <stdlib.h>
#include <string.h>

#include "base/url.h"
#include "store/description.h"

enum { RUN, INSTALLATION, HOST, SERVER_ID, STARTED, MAY_BE_STANDBY };
enum { WAL_STARTED = 1, WAL_NOW, WAL_WRITABLE_SINCE, WAL_TIMELINE, WAL_POSITION };
enum { WAL_OID = WAL_POSITION + 1, WAL_RESET, FACT_COUNT }; /* older releases lack these */
constexpr int64_t CLOCK_DOUBT_S = 600;

bool dr_identity_has_id(const char *words)
{
    return words[0] != '\0' && words[0] != ' ';
}

bool dr_identity_shares_word(const char *a, const char *b)
{
    for (struct dr_url_part x = {a, strlen(a)}; x.at != nullptr;) {
        const struct dr_url_part word = dr_url_next(&x, ' ');
        for (struct dr_url_part y = {b, strlen(b)}; word.len > 0 && y.at != nullptr;) {
            if (dr_url_part_equals(dr_url_next(&y, ' '), word)) {
                return true;
            }
        }
    }
    return false;
}

static bool read_facts(const char *words, const char *prefix, uint64_t fact_out[FACT_COUNT])
{
    const char *at = strstr(words, prefix);
    const char *end = at != nullptr ? at + 1 + strcspn(at + 1, " ") : nullptr;
    for (size_t i = 0; end != nullptr && i < FACT_COUNT; i++) {
        at = at != nullptr ? memchr(at + 1, ':', (size_t)(end - at - 1)) : nullptr;
        fact_out[i] = at != nullptr ? strtoull(at + 1, nullptr, 16) : 0;
    }
    return end != nullptr;
}

/* A server that already ran at the plan is not the planned one after a restart. */
static bool is_other_server(const uint64_t *planned, dr_wall_ms planned_at, const uint64_t *found)
{
    const bool is_older = found[HOST] != planned[HOST] &&
                          found[STARTED] + CLOCK_DOUBT_S < (uint64_t)(planned_at / DR_SECOND_MS);
    const bool may_be_standby = found[SERVER_ID] != planned[SERVER_ID] &&
                                (found[MAY_BE_STANDBY] == 1 ||
                                 found[MAY_BE_STANDBY] > (uint64_t)(planned_at / DR_SECOND_MS));
    return (found[INSTALLATION] != planned[INSTALLATION] || is_older) && !may_be_standby;
}

/* After a restart or a failover, the server has become writable since the plan, and its log goes on
 * from there. Only a promoted standby, which begins a timeline, may have lost the end of it. */
static bool is_copy(const uint64_t *planned, const uint64_t *found)
{
    if (found[WAL_STARTED] == planned[WAL_STARTED] || found[WAL_TIMELINE] == 0 ||
        planned[WAL_TIMELINE] == 0) {
        return false;
    }
    if (found[WAL_TIMELINE] == planned[WAL_TIMELINE]) {
        return found[WAL_STARTED] < planned[WAL_NOW] || found[WAL_POSITION] < planned[WAL_POSITION];
    }
    return found[WAL_TIMELINE] < planned[WAL_TIMELINE] ||
           found[WAL_WRITABLE_SINCE] < planned[WAL_NOW];
}

/* The time of the statistics' reset outlasts an orderly restart. */
bool dr_identity_is_unproven(const char *planned, const char *found)
{
    uint64_t before[FACT_COUNT], now[FACT_COUNT];
    if (!read_facts(planned, " " DR_IDENTITY_WAL, before) ||
        !read_facts(found, " " DR_IDENTITY_WAL, now) || before[WAL_OID] != now[WAL_OID]) {
        return false;
    }
    const bool ran_at_plan =
        now[WAL_STARTED] != 0 && before[WAL_STARTED] != 0 && now[WAL_STARTED] < before[WAL_NOW];
    const bool is_same_server = ran_at_plan
                                    ? now[WAL_STARTED] == before[WAL_STARTED]
                                    : now[WAL_RESET] != 0 && now[WAL_RESET] == before[WAL_RESET];
    return !is_same_server && (dr_identity_has_id(planned) != dr_identity_has_id(found) ||
                               (before[WAL_TIMELINE] == 0) != (now[WAL_TIMELINE] == 0));
}

/* An SQLite file is known by its path, since a backup that is copied there gets a new inode. */
bool dr_identity_is_other(const char *planned, dr_wall_ms planned_at, const char *found)
{
    uint64_t before[FACT_COUNT], now[FACT_COUNT];
    if (read_facts(planned, " " DR_IDENTITY_WAL, before) &&
        read_facts(found, " " DR_IDENTITY_WAL, now)) {
        const bool has_other_oid = before[WAL_OID] != 0 && before[WAL_OID] != now[WAL_OID];
        if (is_copy(before, now) || dr_identity_is_unproven(planned, found) ||
            (has_other_oid && !dr_identity_shares_word(planned, found))) {
            return true;
        }
    }
    /* Some servers report a bucket's last change, so only a time before the plan counts. */
    if (read_facts(planned, " " DR_IDENTITY_BUCKET, before) &&
        read_facts(found, " " DR_IDENTITY_BUCKET, now)) {
        return now[0] != before[0] && now[0] < (uint64_t)(planned_at / DR_SECOND_MS);
    }
    bool is_other = read_facts(planned, " " DR_IDENTITY_SERVER, before) &&
                    read_facts(found, " " DR_IDENTITY_SERVER, now) &&
                    is_other_server(before, planned_at, now);
    for (const struct dr_store_description *const *s = dr_store_descriptions(); *s != nullptr;
         s++) {
        const char *lasting = dr_or_empty((*s)->identity.lasting);
        for (struct dr_url_part rest = {lasting, strlen(lasting)}; !is_other && rest.len > 0;) {
            const struct dr_url_part prefix = dr_url_next(&rest, ' ');
            is_other = memmem(planned, strlen(planned), prefix.at, prefix.len) != nullptr &&
                       memmem(found, strlen(found), prefix.at, prefix.len) != nullptr;
        }
    }
    return is_other && !dr_identity_shares_word(planned, found);
}

bool dr_identity_is_same(const char *planned, dr_wall_ms planned_at, const char *found)
{
    return dr_identity_shares_word(planned, found) &&
           !dr_identity_is_other(planned, planned_at, found);
}

void dr_identity_drop_changing(char *text)
{
    static const char start[] = " " DR_IDENTITY_WAL;
    char *to = strstr(text, start);
    for (const char *from = to; from != nullptr;) {
        from += strlen(start);
        from += strspn(from, "0123456789abcdefABCDEF:");
        const char *next = strstr(from, start);
        const size_t bytes = next != nullptr ? (size_t)(next - from) : strlen(from) + 1;
        to = (char *)memmove(to, from, bytes) + bytes;
        from = next;
    }
}
