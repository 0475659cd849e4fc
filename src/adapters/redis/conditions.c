/* SPDX-License-Identifier: Apache-2.0 */
/* A job's conditions on expiry, idle time, size and age. Only the last counts as a use of the key.
 * REDIS_LUA_FITS checks the same inside the scripts that erase. */
#include "adapters/redis/redis_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "base/words.h"

/* Idle times are in whole seconds, on a clock that the server updates now and then. */
constexpr int64_t IDLE_SLACK_S = 2;
/* Keys with the same small number share one value and its idle time, which a write does not reset.
 * Such a value has more references than this, and its keys never count as idle. */
constexpr int OWN_REFERENCES_MAX = 65535;

bool redis_has_conditions(const struct redis_spec *p)
{
    return p->no_ttl || p->idle_s > 0 || p->larger_than > 0 || p->expiry_from_ms > 0 ||
           p->age != nullptr;
}

int64_t redis_planned_expiry(const struct redis_spec *p, const struct dr_item *key)
{
    const uint64_t hash = dr_fnv1a(DR_FNV_START, key->key, key->key_len);
    const uint64_t mixed = (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    return p->expiry_from_ms + (int64_t)((mixed >> 16) % p->expiry_spread_ms);
}

/* Where reading a value has reset the idle time, the key must have been idle since that read. */
uint64_t redis_idle_at_erase(const struct redis_store *s, bool was_read)
{
    const uint64_t since_s = (uint64_t)(dr_mono_now() - s->read_ended_at) / 1000;
    const uint64_t wanted_s = since_s > IDLE_SLACK_S ? since_s - IDLE_SLACK_S : 0;
    return was_read && s->reading_touches && wanted_s < s->spec->idle_s ? wanted_s
                                                                        : s->spec->idle_s;
}

const char *redis_conditions_text(struct redis_store *s, bool was_read)
{
    const struct redis_spec *p = s->spec;
    const char *types = "";
    for (uint32_t i = 0; p->are_types_given && i < p->type_count; i++) {
        types = dr_arena_printf(s->scratch, "%s,%s,", types, p->type[i]);
    }
    return dr_arena_printf(s->scratch, "%d %" PRIu64 " %" PRIu64 " %s %s", p->no_ttl,
                           redis_idle_at_erase(s, was_read), p->larger_than, types,
                           redis_age_text(s));
}

/* A number of each key, which must be `from` to `upto`, both included, or else `other`. */
struct test {
    bool is_wanted;
    bool is_optional; /* without the right to ask, the script that erases decides */
    const char *const *words;
    int64_t from, upto, other;
};

static enum dr_code run_test(struct redis_store *s, const char *node, const struct test *t,
                             const struct dr_item *item, size_t count, bool *fits,
                             struct dr_err *err)
{
    struct redis_call *call = nullptr;
    enum dr_code rc = redis_ask_each(s, node, t->words, item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply;
        if (t->is_optional && r->type == REDIS_REPLY_ERROR && dr_starts_with(r->str, "NOPERM")) {
            continue;
        }
        if (r->type != REDIS_REPLY_INTEGER && r->type != REDIS_REPLY_NIL) {
            rc = redis_fail_reply(call[i].to, r, t->words[0], err);
        }
        fits[i] = fits[i] && r->type == REDIS_REPLY_INTEGER &&
                  ((r->integer >= t->from && r->integer <= t->upto) || r->integer == t->other);
    }
    redis_calls_free(call, count);
    return rc;
}

enum dr_code redis_check_conditions(struct redis_store *s, const char *node, uint64_t idle_s,
                                    const struct dr_item *item, size_t count, bool *fits_out,
                                    struct dr_err *err)
{
    const struct redis_spec *p = s->spec;
    const int64_t last_ms = p->expiry_from_ms + (int64_t)p->expiry_spread_ms;
    const struct test tests[] = {
        {p->no_ttl, false, REDIS_WORDS("PTTL", REDIS_THE_KEY), -1, -1, -1},
        {p->expiry_from_ms > 0 && !p->no_ttl, false, REDIS_WORDS("PEXPIRETIME", REDIS_THE_KEY),
         last_ms + 1, INT64_MAX, -1},
        {p->larger_than > 0, false, REDIS_WORDS("MEMORY", "USAGE", REDIS_THE_KEY, "SAMPLES", "64"),
         (int64_t)p->larger_than + 1, INT64_MAX, INT64_MIN},
        {idle_s > 0, false, REDIS_WORDS("OBJECT", "IDLETIME", REDIS_THE_KEY), (int64_t)idle_s,
         INT64_MAX, INT64_MIN},
        {idle_s > 0, true, REDIS_WORDS("OBJECT", "REFCOUNT", REDIS_THE_KEY), 1, OWN_REFERENCES_MAX,
         1},
    };
    memset(fits_out, true, count * sizeof *fits_out);
    for (size_t i = 0; count > 0 && i < sizeof tests / sizeof tests[0]; i++) {
        if (tests[i].is_wanted) {
            DR_TRY(run_test(s, node, &tests[i], item, count, fits_out, err));
        }
    }
    return count > 0 && p->age != nullptr ? redis_age_check(s, node, item, count, fits_out, err)
                                          : DR_OK;
}
