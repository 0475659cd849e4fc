/* SPDX-License-Identifier: Apache-2.0 */
/* The styles in which PostgreSQL writes and reads dates, intervals, floats, bytes, money and
 * arrays. A session of drover has those that its archive needs. A user's expression must mean what
 * it means to other clients, so it is evaluated with the login's own. They follow the name of its
 * time zone:
 *
 *     Europe/Berlin;DateStyle=German, DMY;extra_float_digits=0
 *
 * Whatever takes the `zone` of an expression takes this form. Pure. */
#pragma once

#include "base/mem.h"
#include "base/str.h"
#include "data/value.h"

constexpr int DR_SQL_STYLE_COUNT = 6;
constexpr size_t DR_SQL_STYLES_BYTES = 256;

struct dr_sql_style {
    const char *name;
    const char *exact; /* its value in a session of drover */
    const char *alike; /* a pattern of fnmatch for the values that give the same results */
};
extern const struct dr_sql_style dr_sql_styles[DR_SQL_STYLE_COUNT];

/* Takes a login's value of each style. Writes ";NAME=VALUE" for those that make a difference. */
void dr_sql_styles_choose(const struct dr_value *value, char out[DR_SQL_STYLES_BYTES]);
/* The zone `name` (NULL: UTC) with those styles. It is `name` itself if they are "". */
const char *dr_sql_styles_join(const char *name, const char *styles, struct dr_arena *a);
bool dr_sql_has_styles(const char *zone); /* accepts NULL */

/* Appends ";\nSET ..." for each style of the zone to `enter`, and the way back to `leave`. False
 * if the zone is malformed. */
bool dr_sql_styles_add_settings(const char *zone, struct dr_str *enter, struct dr_str *leave);
/* Appends " || " and an expression that returns to drover's styles, until the transaction ends. */
void dr_sql_styles_add_reset(struct dr_str *sql);
/* A condition that is never NULL, evaluated with drover's styles whatever the session has. */
const char *dr_sql_styles_shield(const char *condition, struct dr_arena *a);
