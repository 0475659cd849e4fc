/* SPDX-License-Identifier: Apache-2.0 */
/* The deterministic key sequence of a description: which keys statistics of a service can have, by
 * arithmetic. Any (offset, length) is reached without generating what lies before it. Pure.
 *
 * A description is a job's JSON (see "redis.purge-stats"): "services", "applications", "metrics",
 * "users" (lists of texts), "from", "to" (seconds UTC, from <= to), and "layout", which is optional
 * and defaults to the 3scale one:
 *   {"sections": [{"path": "stats/{service:$service}/metric:$metric",
 *                  "periods": ["eternity","month","week","day","hour"]}, ...],
 *    "values": {"code": ["200","2XX", ...]},
 *    "exclude": ["*cinstances*"], "prefix": "stats/", "marked_set": "set_with_..."}
 * A section's path may name the dimensions $service $application $metric $user and any of "values".
 * Its keys are the product of its dimensions' values with the selected buckets of time; a key
 * is PATH "/" GRANULARITY and, but for eternity, ":" PERIOD.
 *
 * Stored steps hold offsets into the sequence, so the meaning of a stored description must never
 * change. Its "selection_version" says which rules apply:
 *
 *                            1 (or absent)                    2 (every new job)
 *   buckets                  all that touch the period,       those wholly inside the period;
 *                            and eternity                     with "overlapping" as in 1
 *   list without values      all by scan, none generated      see dr_keyseq_extent()
 *   "N/A" in a layout list   found by scan only               also generated
 *   years of a service       not in the default layout        in the default layout
 *
 * Source of the key format: apisonator's stats keys (see docs/guides/3scale.md). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/json.h"
#include "store/key_selection.h"

enum dr_period { DR_P_ETERNITY, DR_P_YEAR, DR_P_MONTH, DR_P_WEEK, DR_P_DAY, DR_P_HOUR };

constexpr int DR_KEYSEQ_KEY_BYTES_MAX = 1024;
constexpr int DR_KEYSEQ_VALUES_MAX = 100000;
constexpr int DR_KEYSEQ_SECTIONS_MAX = 32;

constexpr int DR_KEYSEQ_VERSION = 2;
#define DR_KEYSEQ_VERSION_KEY "selection_version"

struct dr_keyseq;

/* Build from a job's JSON (keys of other meaning are ignored). DR_INPUT names the field: from or to
 * zero, not a number or out of order, a list that is none or holds something else than texts, an
 * unknown dimension or period, no service. `path` is shown in messages ("job.json"). */
DR_MUST enum dr_code dr_keyseq_create(const json_t *job, const char *path, struct dr_keyseq **out,
                                      struct dr_err *err);
void dr_keyseq_destroy(struct dr_keyseq *s); /* accepts NULL */
DR_DEFINE_AUTO(keyseq, struct dr_keyseq *, dr_keyseq_destroy)

/* Number of keys; saturates at INT64_MAX. 0 when the description lists nothing to generate from (no
 * period, or a dimension without values in every section): then only a scan can find the keys. */
uint64_t dr_keyseq_count(const struct dr_keyseq *s);

/* Which values of a dimension ("application", "metric", "user" or one of the layout) are selected.
 * A list that is left out means all, with one exception: a description that names applications or
 * end users selects only the named ones of both. DR_KEYSEQ_UNUSED: no section has the dimension. */
enum dr_keyseq_extent { DR_KEYSEQ_UNUSED, DR_KEYSEQ_NONE, DR_KEYSEQ_LISTED, DR_KEYSEQ_ALL };
enum dr_keyseq_extent dr_keyseq_extent(const struct dr_keyseq *s, const char *dimension);
/* True if the sequence holds every selected key, so that it can be used in place of a scan. */
bool dr_keyseq_is_complete(const struct dr_keyseq *s);
/* True if the layout has keys that belong to neither an application nor an end user. */
bool dr_keyseq_has_service_totals(const struct dr_keyseq *s);
/* False if the period is too short to hold any bucket of the layout. */
bool dr_keyseq_has_buckets(const struct dr_keyseq *s);

/* A position in the sequence. Opens at `offset` in O(sections). */
struct dr_keyseq_at {
    const struct dr_keyseq *seq;
    uint64_t offset;  /* of the key that next() gives */
    uint32_t section; /* the rest is next()'s own */
    uint64_t index[8];
    uint32_t period;
    uint64_t in_period;
    int64_t start; /* Unix seconds of the period the next key names */
    size_t stem_bytes;
    char key[DR_KEYSEQ_KEY_BYTES_MAX];
};
void dr_keyseq_seek(struct dr_keyseq_at *at, const struct dr_keyseq *s, uint64_t offset);
/* The key at the position, then one further. False at the end. *key_out is borrowed until the next
 * call, NUL-terminated. Neighbouring keys share their stem: at least 5,000,000 keys/s a core. */
bool dr_keyseq_next(struct dr_keyseq_at *at, const char **key_out, size_t *bytes_out);

/* What a key is, for scans: does it belong to the layout, and to one of the description's services,
 * applications, metrics, users (see dr_keyseq_extent) and period? Keys that the layout excludes,
 * has no section for, or whose fields or period are malformed are DR_KEY_UNRELATED and never
 * touched.
 */
enum dr_key_kind { DR_KEY_UNRELATED, DR_KEY_OTHER, DR_KEY_SELECTED };
enum dr_key_kind dr_keyseq_classify(const struct dr_keyseq *s, const char *key, size_t bytes);
/* True for an alien key that begins with a selected service and ends in a selected period: perhaps
 * a statistic whose id contains "/" or an excluded word. */
bool dr_keyseq_is_unclear(const struct dr_keyseq *s, const char *key, size_t bytes);
/* The services, for patterns and the marked set. */
uint32_t dr_keyseq_service_count(const struct dr_keyseq *s);
const char *dr_keyseq_service(const struct dr_keyseq *s, uint32_t i);
/* A SCAN pattern that all keys of service i match ("stats/{service:1006}*", glob characters of the
 * service's name escaped); i == UINT32_MAX: of the whole layout (its prefix). */
const char *dr_keyseq_pattern(const struct dr_keyseq *s, uint32_t i);
const char *dr_keyseq_marked_set(const struct dr_keyseq *s);
