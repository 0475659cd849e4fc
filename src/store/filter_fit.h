/* SPDX-License-Identifier: Apache-2.0 */
/* Fits a filter's values to the types of the columns they are compared with. A value of another
 * type would match nothing, or everything with "ne", so it is converted when that is exact and
 * refused otherwise. Adapters call this during a survey. Pure. */
#pragma once

#include "store/store.h"

enum dr_field_class {
    DR_FIELD_ANY, /* unknown or mixed: values stay as they are */
    DR_FIELD_NUMBER,
    DR_FIELD_MOSTLY_NUMBER, /* declared numeric, but holds other values too: nothing is refused */
    DR_FIELD_TEXT,
    DR_FIELD_LITERAL, /* dates, UUIDs and the like, which a filter writes as text */
    DR_FIELD_BLOB,
    DR_FIELD_BOOL,
    DR_FIELD_TAGGED,
};

struct dr_field_type {
    enum dr_field_class class;
    const char *name; /* the store's name for the type */
};

/* The class of columns that `v` matches without conversion. */
enum dr_field_class dr_filter_value_class(const struct dr_value *v);
/* Converts *v in place, with memory from the arena. DR_INPUT names the column and its type. */
DR_MUST enum dr_code dr_filter_fit_value(const char *field, enum dr_filter_op op,
                                         const struct dr_field_type *type, struct dr_arena *a,
                                         struct dr_value *v, struct dr_err *err);
/* Turns DR_INPUT into c->filter_error, since a survey also covers collections that the job does
 * not name. Returns any other code unchanged. */
DR_MUST enum dr_code dr_filter_keep_error(enum dr_code rc, struct dr_arena *a,
                                          struct dr_collection *c, struct dr_err *err);
/* Sets c->filter to the converted filter, which borrows from `f`; or to `f` itself, with
 * c->filter_error. `type` has one entry per term. */
DR_MUST enum dr_code dr_filter_fit(const struct dr_filter *f, const struct dr_field_type *type,
                                   struct dr_arena *a, struct dr_collection *c, struct dr_err *err);
