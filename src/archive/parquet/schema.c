/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a column's type in a file's schema. Pure. */
#include "archive/parquet/parquet_private.h"

enum { NONE = -1, OPTIONAL = 1, UNIT_MICROS = 2 };

/* Old readers know only the ConvertedType. The LogicalType is a union, given by its field's id. */
static const struct {
    enum parquet_physical physical;
    int converted, logical;
} annotations[] = {
    [PARQUET_BOOLEAN] = {PHYSICAL_BOOLEAN, NONE, NONE},
    [PARQUET_INT32] = {PHYSICAL_INT32, NONE, NONE},
    [PARQUET_INT64] = {PHYSICAL_INT64, NONE, NONE},
    [PARQUET_UINT64] = {PHYSICAL_INT64, 14, 10},
    [PARQUET_FLOAT] = {PHYSICAL_FLOAT, NONE, NONE},
    [PARQUET_DOUBLE] = {PHYSICAL_DOUBLE, NONE, NONE},
    [PARQUET_DECIMAL] = {PHYSICAL_FIXED, 5, 5},
    [PARQUET_DATE] = {PHYSICAL_INT32, 6, 6},
    [PARQUET_TIME] = {PHYSICAL_INT64, 8, 7},
    [PARQUET_TIMESTAMP] = {PHYSICAL_INT64, 10, 8},
    [PARQUET_INSTANT] = {PHYSICAL_INT64, 10, 8},
    [PARQUET_UUID] = {PHYSICAL_FIXED, NONE, 14},
    [PARQUET_JSON] = {PHYSICAL_BYTE_ARRAY, 19, 12},
    [PARQUET_STRING] = {PHYSICAL_BYTE_ARRAY, 0, 1},
    [PARQUET_BINARY] = {PHYSICAL_BYTE_ARRAY, NONE, NONE},
};

enum parquet_physical parquet_physical(const struct parquet_type *type)
{
    bool is_narrow = type->kind == PARQUET_DECIMAL && type->precision <= PARQUET_INT64_DIGITS;
    return is_narrow ? PHYSICAL_INT64 : annotations[type->kind].physical;
}

static void add_logical_type(struct thrift *t, const struct parquet_type *type)
{
    enum parquet_kind kind = type->kind;
    thrift_begin(t, annotations[kind].logical);
    if (kind == PARQUET_DECIMAL) {
        thrift_i32(t, 1, type->scale);
        thrift_i32(t, 2, type->precision);
    } else if (kind == PARQUET_UINT64) {
        thrift_byte(t, 1, 64);    /* bitWidth */
        thrift_bool(t, 2, false); /* isSigned */
    } else if (kind == PARQUET_TIME || kind == PARQUET_TIMESTAMP || kind == PARQUET_INSTANT) {
        thrift_bool(t, 1, kind == PARQUET_INSTANT); /* isAdjustedToUTC */
        thrift_begin(t, 2);                         /* unit */
        thrift_empty(t, UNIT_MICROS);
        thrift_end(t);
    }
    thrift_end(t);
}

void parquet_add_schema_element(struct thrift *t, const struct parquet_column *c)
{
    const struct parquet_type *type = &c->type;
    thrift_begin(t, THRIFT_ELEMENT);
    thrift_i32(t, 1, (int32_t)c->physical);
    if (c->physical == PHYSICAL_FIXED) {
        thrift_i32(t, 2, PARQUET_FIXED_BYTES); /* type_length */
    }
    thrift_i32(t, 3, OPTIONAL); /* repetition_type */
    thrift_text(t, 4, c->name);
    if (annotations[type->kind].converted != NONE) {
        thrift_i32(t, 6, annotations[type->kind].converted);
    }
    if (type->kind == PARQUET_DECIMAL) {
        thrift_i32(t, 7, type->scale);
        thrift_i32(t, 8, type->precision);
    }
    if (annotations[type->kind].logical != NONE) {
        thrift_begin(t, 10); /* logicalType */
        add_logical_type(t, type);
        thrift_end(t);
    }
    thrift_end(t);
}
