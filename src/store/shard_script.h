/* SPDX-License-Identifier: Apache-2.0 */
/* A script is a series of statements on one store. After its first failure it does nothing, and
 * its queries return "" or an empty list. Results live until the script ends. */
#ifndef DR_STORE_SHARD_SCRIPT_H
#define DR_STORE_SHARD_SCRIPT_H

#include "base/str.h"
#include "store/shard_admin.h"

enum adm_dialect { ADM_SQLITE, ADM_MARIADB, ADM_POSTGRES, ADM_DIALECTS };

struct adm_script {
    struct dr_store *store;
    const struct dr_shard_id *id; /* may be NULL */
    enum adm_dialect dialect;
    json_t *kept;
    enum dr_code rc;
    struct dr_err *err;
};

/* Checks the names in `id`, so that they may stand in statements. */
struct adm_script adm_begin(struct dr_store *s, const struct dr_shard_id *id, struct dr_err *err);
/* After a failure, rolls back the open transaction. */
enum dr_code adm_end(struct adm_script *x);
/* Takes a new value; NULL fails the script. */
json_t *adm_keep(struct adm_script *x, json_t *value);
void adm_put(struct adm_script *x, json_t *object, const char *key, json_t *value); /* takes it */
const char *adm_format(struct adm_script *x, const char *fmt, ...) DR_PRINTF(2, 3);
const char *adm_take(struct adm_script *x, struct dr_str *text); /* releases `text` */
const char *adm_literal(struct adm_script *x, const char *text);
const char *adm_replace(struct adm_script *x, const char *text, const char *what, const char *with);
const char *adm_fill(struct adm_script *x, const char *text); /* replaces {shard} */
void adm_exec(struct adm_script *x, const char *statement);
void adm_exec_all(struct adm_script *x, const json_t *statements); /* ignores their rows */

json_t *adm_query(struct adm_script *x, const char *statement);
const char *adm_at(const json_t *list, size_t i);
bool adm_lists(const json_t *list, const char *text);
#define adm_run(x, ...) adm_exec(x, adm_format(x, __VA_ARGS__))
#define adm_list(x, ...) adm_query(x, adm_format(x, __VA_ARGS__))
#define adm_text(x, ...) adm_at(adm_list(x, __VA_ARGS__), 0)

/* A list with the table's comment; empty when there is no such table. */
json_t *adm_comment(struct adm_script *x, const char *table);
bool adm_is_front(const struct adm_script *x); /* whether id->name is not a shard */
/* What the comment of id->name begins with. */
const char *adm_stamp(struct adm_script *x);
/* Whether the comment of id->name says that it belongs to id->owner. Not for SQLite. */
bool adm_is_stamped(struct adm_script *x);
/* Makes a table for drover's own notes unless it exists. */
void adm_ensure_table(struct adm_script *x, const char *table, const char *columns);

#endif
