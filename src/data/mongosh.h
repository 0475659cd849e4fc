/* SPDX-License-Identifier: Apache-2.0 */
/* Filters as mongosh writes them. They become Extended JSON without a server or a client library,
 * and no code is run. Pure, apart from reading the local time zone. */
#pragma once

#include "base/clock.h"
#include "base/json.h"

/* Gives a new object for `filter`, which is an object or a string. `now` is the time of new Date().
 * DR_INPUT names the place as "name:line:column". Reading the result again changes nothing. */
DR_MUST enum dr_code dr_mongosh_read(const char *name, const json_t *filter, dr_wall_ms now,
                                     json_t **out, struct dr_err *err);
/* Gives the same selection in the form of data/filter.h, whose own operators may be used
 * too. DR_UNSUPPORTED names what that form cannot express. */
DR_MUST enum dr_code dr_mongosh_to_neutral(const json_t *query, json_t **out, struct dr_err *err);
