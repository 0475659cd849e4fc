/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the independent search share. verify.c describes its command. */
#pragma once

#include "jobs/subject_erase/kind_private.h"

enum { SAMPLE_ROWS = 10000, FREE_TEXT_ROWS_MAX = 1000000, TABLES_PER_SAMPLE = 16 };
enum { RARE_BYTES_MIN = 16, RARE_BYTES_MAX = 128 };

/* A table or collection that is searched. */
struct target {
    const json_t *table, *mapped; /* from the outline and from the command */
    /* [{"column", "class", "kind", "when", "is_free", "is_list", "is_binary", "id_bytes", "items",
     * "strays"}]. Neither the map nor its name suggests a free column. A value of "id_bytes" bytes
     * in it may be anybody's id. Strays are the items that the map does not keep. */
    json_t *probes;
    json_t *conditions; /* the SQL columns that a "when" needs, with their values in the last row */
    bool is_large, has_candidates, has_anybody, may_hide_rows; /* from the sample */
};

struct verifier {
    struct subject_search memory; /* only remembers a failure */
    const json_t *command;
    json_t *kinds; /* each gets "set", whose keys are its folded values, and one "rare" id if any */
    json_t *result;
    const struct dr_store_subject *traits;
    struct dr_sqldb *db;   /* NULL without SQL */
    const json_t *tables;  /* of the database that is being searched */
    const json_t *mapped;  /* what the command says about them */
    json_t *content_types; /* Django's: {"APP_MODEL" or "MODEL": ID} */
    struct target target[TABLES_PER_SAMPLE];
    size_t target_count;
    const struct target *current; /* the one that is being read */
    bool is_excluding; /* a value that is found belongs to a row that exists, so it is dropped */
    struct dr_str text, folded, id;
};

static inline json_t *of_kind(const struct verifier *v, const json_t *probe, const char *key)
{
    return json_object_get(json_object_get(v->kinds, dr_json_get_string(probe, "kind")), key);
}

/* Gives the kind its "set" and "rare". */
void verify_fold_values(struct verifier *v, json_t *kind);
/* Whether the text holds a value of the probe's kind. */
bool verify_holds(struct verifier *v, const json_t *probe, const char *data, size_t bytes);
/* The same for a list of ids, or bytes with text in them: tries each run between the separators. */
bool verify_holds_entry(struct verifier *v, const json_t *probe, const char *data, size_t bytes);

/* Appends to a list of the outline what only the map names, as copies of `blank`, which it takes.
 * So what is gone or hidden fails to be read, instead of being skipped. */
void verify_add_missing(struct verifier *v, json_t *list, json_t *mapped, json_t *blank);
/* Adds the table to v->target, unless there is nothing to look for in it. */
void verify_add_target(struct verifier *v, const json_t *table, const json_t *mapped);
